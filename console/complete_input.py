"""Decide whether the whole input of a run exists already. Such a run holds gossip back, so its output is repeatable.

A regular file is complete, and so is a pipe or socket that its writer has closed. Nothing here waits or measures time.
"""

from __future__ import annotations

import os
import select
import stat
from contextlib import suppress

_CLOSED = select.POLLHUP | getattr(select, "POLLRDHUP", 0)  # Linux reports a half-closed socket only as POLLRDHUP


def is_complete(names: list[str]) -> bool:
    """Check whether nothing more can be written to any of these scripts. "-" is standard input."""
    try:
        return all(map(_is_complete, names))
    except OSError:  # reading the script will report it
        return False


def _is_complete(name: str) -> bool:
    status = os.stat(0 if name == "-" else name)
    if stat.S_ISREG(status.st_mode) or os.path.samestat(status, os.stat(os.devnull)):
        return True
    fd = 0 if name == "-" else _descriptor_of(status)
    if fd is None:
        return False
    poller = select.poll()
    poller.register(fd, select.POLLIN | _CLOSED)  # without POLLIN, macOS misses the hang-up of a pipe that holds data
    return any(events & _CLOSED for _, events in poller.poll(0))


def _descriptor_of(pipe: os.stat_result) -> int | None:
    """Find a pipe such as `<(cat FILE)` among our descriptors. Opening and closing it would disturb its writer."""
    for name in os.listdir("/dev/fd"):
        with suppress(OSError):  # the descriptor of the listing itself is closed by now
            if os.path.samestat(pipe, os.stat(f"/dev/fd/{name}")):
                return int(name)
    return None
