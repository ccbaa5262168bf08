"""Alias of `checking.outcomes.analysis`."""

import sys

from checking.outcomes import analysis

sys.modules[__name__] = analysis
