"""The file descriptors of this process: their limit, which are open, waiting for one, and writing to one."""

import os
import resource
import select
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


def wait_for(fd: int, event: int, timeout: float | None = None) -> bool:
    """Wait for an event such as `select.POLLIN` on a descriptor. Return False after *timeout* seconds."""
    poller = select.poll()  # select.select accepts no descriptor above 1,023
    poller.register(fd, event)
    events = dict(poller.poll(None if timeout is None else timeout * 1000)).get(fd, 0)
    if events & select.POLLNVAL and os.isatty(fd):  # macOS can't poll /dev/tty
        readers, writers = ([fd], []) if event == select.POLLIN else ([], [fd])
        return any(select.select(readers, writers, [], timeout))
    return bool(events)


def write_fully(fd: int, data: bytes) -> None:
    """Write all of *data*, even if whoever shares the descriptor has made it non-blocking. Raises OSError."""
    rest = memoryview(data)
    while rest:
        try:
            rest = rest[os.write(fd, rest) :]
        except BlockingIOError:
            wait_for(fd, select.POLLOUT)
