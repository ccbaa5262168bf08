"""Give a test a few cases for CI, and further ones that run only with --search."""

from collections.abc import Iterable, Sequence
from typing import Any

import pytest


def parametrize(
    names: str | tuple[str, ...], *, ci: Sequence[Any], search: Iterable[Any], **options: Any
) -> pytest.MarkDecorator:
    """Like `pytest.mark.parametrize`. *search* may repeat the cases of *ci*, so it can be a whole list or a product."""
    further = [[case] if isinstance(names, str) else case for case in search if case not in ci]
    marked = [pytest.param(*values, marks=pytest.mark.search) for values in further]
    return pytest.mark.parametrize(names, [*ci, *marked], **options)


def seeds(config: pytest.Config) -> range:
    """Return the seeds for random whole runs: all of --seeds with --search, and otherwise the first half."""
    count = config.getoption("seeds")
    return range(count if config.getoption("search") else max(1, count // 2))
