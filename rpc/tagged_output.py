"""What a process prints: whole lines on the master's stderr, each tagged with the process, as in `[server 0] …`.

The product itself never prints this way, and nothing that is printed can mix with the answers on stdout.
"""

from __future__ import annotations

import io
import os
import select
import threading
from contextlib import suppress

process = "master"
"""The name of this process. Each fork sets it."""


def write_lines(text: str) -> None:
    """Write each line of *text* to stderr, with the tag. Write errors are ignored."""
    lines = "".join(f"[{process}] {line}\n" for line in text.removesuffix("\n").split("\n"))
    data = lines.encode("utf-8", "backslashreplace")
    with suppress(OSError):
        while data:
            try:
                data = data[os.write(2, data) :]
            except BlockingIOError:
                select.select([], [2], [])


class TaggedOutput(io.TextIOBase):
    """A replacement for `sys.stdout` and `sys.stderr`. It holds back each thread's line until it ends or is flushed."""

    def __init__(self) -> None:
        self._unfinished: dict[int, str] = {}  # by thread

    def write(self, text: str) -> int:
        lines, newline, rest = (self._unfinished.pop(threading.get_ident(), "") + text).rpartition("\n")
        if newline:
            write_lines(lines + newline)
        if rest:
            self._unfinished[threading.get_ident()] = rest
        return len(text)

    def flush(self) -> None:
        if threading.get_ident() in self._unfinished:
            self.write("\n")
