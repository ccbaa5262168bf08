"""The file descriptors of this process: their limit, and which are open."""

import os
import resource
import sys
from collections.abc import Iterable
from contextlib import suppress

MAX_DESCRIPTORS = 10_240 if sys.platform == "darwin" else 65_536
"""The highest descriptor limit that a run requests."""


def raise_descriptor_limit() -> None:
    """Raise the descriptor limit for this process and its children. The usual 1,024 allows about 500 servers."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = MAX_DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, MAX_DESCRIPTORS)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def possible_descriptors() -> Iterable[int]:
    """Return numbers that include all open descriptors. A sandbox may have neither directory that lists them."""
    for directory in ("/proc/self/fd", "/dev/fd"):
        with suppress(OSError):
            return [*map(int, os.listdir(directory))] or range(MAX_DESCRIPTORS + 1)
    return range(MAX_DESCRIPTORS + 1)


def open_files() -> set[tuple[int, int]]:
    """Return each open descriptor with the inode of its file."""
    files = set()
    for descriptor in possible_descriptors():
        with suppress(OSError):
            files.add((descriptor, os.fstat(descriptor).st_ino))
    return files
