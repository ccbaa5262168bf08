"""Whether this process may draw on its terminal. Uses only the standard library, because every script imports it."""

import os


def is_in_foreground(fd: int) -> bool:
    """Check whether this process is in the foreground of the terminal *fd*. If that is unknown, assume that it is."""
    try:
        return os.tcgetpgrp(fd) in (os.getpgrp(), 0)  # 0 stands for no group, or one in another PID namespace
    except OSError:  # it is not our controlling terminal
        return True
