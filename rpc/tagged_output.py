"""What a process prints: whole lines on the master's stderr, each tagged with the process, as in `[server 0] …`.

The product itself never prints this way, and nothing that is printed can mix with the answers on stdout.
"""

from __future__ import annotations

import io
import os
import select
import threading
from contextlib import suppress
from typing import Any

process = "master"
"""The name of this process. Each fork sets it."""


def write_lines(text: str) -> None:
    """Write each line of *text* to stderr, with the tag. Write errors are ignored."""
    _write_tagged(text.removesuffix("\n").encode("utf-8", "backslashreplace"))


def _write_tagged(lines: bytes) -> None:
    data = b"".join(b"[%s] %s\n" % (process.encode(), line) for line in lines.split(b"\n"))
    with suppress(OSError):
        while data:
            try:
                data = data[os.write(2, data) :]
            except BlockingIOError:
                select.select([], [2], [])


class _TaggedBytes(io.BufferedIOBase):
    """A binary stream that holds back each thread's line until it ends or is flushed."""

    name = "<stderr>"

    def __init__(self) -> None:
        self._unfinished: dict[int, bytes] = {}  # by thread

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 2  # for faulthandler and subprocesses, whose lines get no tag

    def write(self, data: Any) -> int:
        lines, newline, rest = (self._unfinished.pop(threading.get_ident(), b"") + data).rpartition(b"\n")
        if newline:
            _write_tagged(lines)
        if rest:
            self._unfinished[threading.get_ident()] = rest
        return len(data)

    def flush(self) -> None:
        if threading.get_ident() in self._unfinished:
            self.write(b"\n")


stream = io.TextIOWrapper(_TaggedBytes(), "utf-8", "backslashreplace", write_through=True)
"""The replacement for `sys.stdout` and `sys.stderr`."""
