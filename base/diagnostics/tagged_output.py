"""What a process prints: whole lines on the master's stderr, each tagged with the process, as in `[server 0] …`.

The product itself never prints this way, and nothing that is printed can mix with the answers on stdout.
"""

import io
import threading
from contextlib import suppress
from typing import Any

from base.system.descriptors import write_fully

process = "master"
"""The name of this process. Each fork sets it."""


def write_lines(text: str) -> None:
    """Write each line of *text* to stderr, with the tag. Write errors are ignored."""
    _write_tagged(text.removesuffix("\n").encode("utf-8", "backslashreplace"))


def _write_tagged(lines: bytes) -> None:
    data = b"".join(b"[%s] %s\n" % (process.encode(), line) for line in lines.split(b"\n"))
    with suppress(OSError):
        write_fully(2, data)


class _ThreadState(threading.local):
    unfinished = b""


class _TaggedBytes(io.BufferedIOBase):
    """A binary stream that holds back each thread's line until it ends or is flushed."""

    name = "<stderr>"

    def __init__(self) -> None:
        self._thread = _ThreadState()

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 2  # for faulthandler and subprocesses, whose lines get no tag

    def write(self, data: Any) -> int:
        lines, newline, self._thread.unfinished = (self._thread.unfinished + data).rpartition(b"\n")
        if newline:
            _write_tagged(lines)
        return len(data)

    def flush(self) -> None:
        if self._thread.unfinished:  # this also runs at exit, when the globals of this module are gone
            self.write(b"\n")


stream = io.TextIOWrapper(_TaggedBytes(), "utf-8", "backslashreplace", write_through=True)
"""The replacement for `sys.stdout` and `sys.stderr`."""
