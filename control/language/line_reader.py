"""Read script lines from a file descriptor as they arrive, and discard those that are too long."""

import os
import select
import termios
import time
import tty
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from base.system.descriptors import wait_for
from base.system.text import LineSplitter, NotTextError
from control.language import grammar

READ_BYTES = 64 << 10  # a larger buffer is freshly mapped for each read, which takes 40 µs

MAX_READY_READS = 64
"""The most reads that `LineReader.ready` makes, so that a huge line can't delay pending output."""

TERMINAL_LINE_BYTES = 4094
"""The longest line that has certainly survived a terminal's own line editing. Linux keeps one byte more."""


class OversizedLine(NamedTuple):
    """A placeholder for a line that was discarded because it has more than *limit* bytes."""

    limit: int
    advice: str = ""

    @property
    def error(self) -> str:
        """The error message."""
        return f"the line is longer than {self.limit} bytes{self.advice and '; '}{self.advice}"


CUT_LINE = OversizedLine(TERMINAL_LINE_BYTES, "a terminal without the line editor cuts such lines, so use a file")


class LineReader:
    """An incremental line reader whose memory use is bounded by the line limit."""

    def __init__(self, fd: int, allow_json: bool = False) -> None:
        """Read from *fd*. With *allow_json*, lines that hold a JSON object have a higher size limit."""
        self.fd = fd
        self._allow_json = allow_json
        self._splitter = LineSplitter()
        self._oversized: OversizedLine | None = None  # stands for the line whose end has not arrived
        self._at_eof = False
        self.lines: deque[bytes | OversizedLine] = deque()
        """The complete lines that have been read but not consumed."""
        self.failure = ""
        """The error that stopped reading, or ""."""
        self.last_read_bytes = 0
        self.last_read_time = time.monotonic()
        self.before_wait: Callable[[], None] = lambda: None
        """Called when all lines have been consumed, before a read that may block."""

    def wait(self) -> None:
        """Wait until a line is available or the input has ended."""
        while not self.lines and not self._at_eof:
            self.before_wait()
            self._read()

    def next(self) -> bytes | OversizedLine | None:
        """Wait for the next line and return it without its line ending, or None at the end of the input."""
        self.wait()
        return self.lines.popleft() if self.lines else None

    def ready(self) -> bool:
        """Check whether a complete line has already arrived. Never blocks."""
        for _ in range(MAX_READY_READS):
            if self.lines or self._at_eof or not wait_for(self.fd, select.POLLIN, timeout=0):
                break
            self._read()
        return bool(self.lines)

    def has_backlog(self) -> bool:
        """Check whether anything beyond the next line has been read."""
        return len(self.lines) > 1 or self.is_within_line

    @property
    def consumed(self) -> int:
        """How many lines have been consumed."""
        return self._splitter.count - len(self.lines)

    @property
    def is_within_line(self) -> bool:
        """Whether a line has begun whose end has not been read."""
        return bool(self._splitter.partial or self._oversized)

    def _read(self) -> None:
        try:
            data = os.read(self.fd, READ_BYTES)
        except BlockingIOError:
            wait_for(self.fd, select.POLLIN)
            return
        except OSError as error:  # a line without its ending is dropped, since it may have only half of its value
            self.failure, self._at_eof = str(error.strerror), True
            return
        self.last_read_bytes, self.last_read_time = len(data), time.monotonic()
        self._at_eof = not data
        if may_be_cut(self.fd, data):
            self._oversized = CUT_LINE
        try:
            self._add(self._splitter.feed(data))
        except NotTextError as error:
            self.failure, self._at_eof = str(error), True

    def _add(self, lines: Iterator[bytes]) -> None:
        """Queue the lines of one read. Only the first can be too long, since it may have begun in an earlier read."""
        if (first := next(lines, None)) is not None:
            self.lines.append(self._oversized or self._check_size(first) or first)
            self._oversized = None
            self.lines.extend(lines)
        self._oversized = self._oversized or self._check_size(self._splitter.partial)
        if self._oversized:
            self._splitter.partial.clear()
            if self._at_eof:
                self.lines.append(self._oversized)

    def _check_size(self, line: bytes | bytearray) -> OversizedLine | None:
        """Return a placeholder if a line, or the start of one, is too long."""
        if len(line) <= grammar.MAX_LINE:
            return None
        is_json = self._allow_json and grammar.is_json(line[:READ_BYTES])
        limit = grammar.MAX_JSON_LINE if is_json else grammar.MAX_LINE
        return OversizedLine(limit) if len(line) > limit else None


def may_be_cut(fd: int, data: bytes) -> bool:
    """Check whether a terminal may have dropped part of *data*, the result of one read. It then is a single line."""
    if len(data) <= TERMINAL_LINE_BYTES or b"\n" in data[: TERMINAL_LINE_BYTES + 1]:
        return False
    try:
        return bool(termios.tcgetattr(fd)[tty.LFLAG] & termios.ICANON)
    except termios.error:  # not a terminal
        return False
