"""Whether the tests run as root, and how to run a command without root's privileges."""

import os

IS_ROOT = os.geteuid() == 0

WITHOUT_PRIVILEGES = ("setpriv", "--bounding-set=-all", "--inh-caps=-all") if IS_ROOT else ()
"""A command prefix. Without capabilities, root is subject to file permissions."""
