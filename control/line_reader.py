"""Split the input on a file descriptor into script lines, in any encoding and with any line ending."""

from __future__ import annotations

import os
import re
import select
import termios
import time
import tty
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from control import grammar
from formats.text import BOM, Decoder, NotTextError, is_blank_or_comment

READ_BYTES = 64 << 10  # a larger buffer is freshly mapped for each read, which takes 40 µs

MAX_READY_READS = 64
"""The most reads that `LineReader.ready` makes, so that a huge line can't delay pending output."""

CTRL_Z_SECONDS = 0.5
"""How long a line that ends in Ctrl-Z waits for the end of the input, since its writer may be waiting for an answer.

If the input is still open then, that Ctrl-Z wasn't final, and the line runs with it as data.
"""

TERMINAL_LINE_BYTES = 4094
"""The longest line that has certainly survived a terminal's own line editing. Linux keeps one byte more."""

_CR_LINE = re.compile(rb"[^\r]+")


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
        self._decoder = Decoder()
        self._partial: bytearray | OversizedLine = bytearray()  # the line whose end has not arrived
        self._line_feeds = 0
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
            if self._decoder.holds_line_ending and not wait_for(self.fd, select.POLLIN, CTRL_Z_SECONDS):
                self._split(self._decoder.release())
            else:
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
        """How many lines have been consumed. It is exact until the end of the input has been read."""
        return self._line_feeds - len(self.lines)

    @property
    def is_within_line(self) -> bool:
        """Whether a line has begun whose end has not been read."""
        return bool(self._partial)

    def _read(self) -> None:
        try:
            data = os.read(self.fd, READ_BYTES)
        except BlockingIOError:
            wait_for(self.fd, select.POLLIN)
            return
        except OSError as error:  # a line without its LF is dropped, since it may have only half of its value
            self.failure, self._at_eof = str(error.strerror), True
            self._split(self._decoder.release())
            return
        self.last_read_bytes, self.last_read_time = len(data), time.monotonic()
        self._at_eof = not data
        if may_be_cut(self.fd, data):
            self._partial = CUT_LINE
        try:
            data = self._decoder.decode(data, final=self._at_eof)
        except NotTextError as error:
            self.failure, self._at_eof = str(error), True
            return
        self._split(data)
        if self._at_eof:
            self._finish(self._pop_partial())

    def _split(self, data: bytes) -> None:
        first, *others = data.split(b"\n")
        self._extend(first)
        if others:
            self._line_feeds += len(others)
            line = self._pop_partial()
            self.lines.append(_trim(line) if isinstance(line, bytes) else line)
            *complete, last = others
            self.lines.extend(map(_trim, complete) if b"\r" in data or BOM in data else complete)
            self._extend(last)

    def _extend(self, data: bytes) -> None:
        if isinstance(self._partial, OversizedLine):
            return
        self._partial += data
        if len(self._partial) > grammar.MAX_LINE:
            is_json = self._allow_json and grammar.is_json(self._partial[:READ_BYTES])
            limit = grammar.MAX_JSON_LINE if is_json else grammar.MAX_LINE
            if len(self._partial) > limit + len(b"\r"):
                self._partial = OversizedLine(limit)

    def _pop_partial(self) -> bytes | OversizedLine:
        line, self._partial = self._partial, bytearray()
        return line if isinstance(line, OversizedLine) else bytes(line)

    def _finish(self, rest: bytes | OversizedLine) -> None:
        """Handle the data after the last LF: an unterminated line, or a whole script with CR line endings."""
        if isinstance(rest, OversizedLine):
            self.lines.append(rest)
            return
        if self._line_feeds and rest.endswith(b"\r"):  # a CRLF that has lost its LF
            self.lines.append(_trim(rest))
            return
        if not self._line_feeds:
            rest = rest.removesuffix(b"\r")
            if _has_command_after_cr(rest):
                if all(is_blank_or_comment(line) or grammar.leading_command(line) for line in _cr_lines(rest)):
                    self.lines.extend(map(_trim, rest.split(b"\r")))
                else:
                    self.failure = "lines end in CR alone, and some are not commands; save it with LF line endings"
                return
        if rest := rest.removeprefix(BOM):
            self.lines.append(rest)


def may_be_cut(fd: int, data: bytes) -> bool:
    """Check whether a terminal may have dropped part of *data*, the result of one read. It then is a single line."""
    if len(data) <= TERMINAL_LINE_BYTES or b"\n" in data[: TERMINAL_LINE_BYTES + 1]:
        return False
    try:
        return bool(termios.tcgetattr(fd)[tty.LFLAG] & termios.ICANON)
    except termios.error:  # not a terminal
        return False


def wait_for(fd: int, event: int, timeout: float | None = None) -> bool:
    """Wait for `select.POLLIN` or `select.POLLOUT` on a descriptor. Return False after *timeout* seconds."""
    poller = select.poll()  # select.select accepts no descriptor above 1,023
    poller.register(fd, event)
    events = dict(poller.poll(None if timeout is None else timeout * 1000)).get(fd, 0)
    if events & select.POLLNVAL and os.isatty(fd):  # macOS can't poll /dev/tty
        readers, writers = ([fd], []) if event == select.POLLIN else ([], [fd])
        return any(select.select(readers, writers, [], timeout))
    return bool(events)


def _trim(line: bytes) -> bytes:
    """Remove the CR of a CRLF and a leading byte-order mark, which concatenated files can have on any line."""
    return line.removesuffix(b"\r").removeprefix(BOM)


def _cr_lines(data: bytes) -> Iterator[bytes]:
    """Yield the non-empty parts between CRs, one at a time: a huge value may have millions."""
    return (_trim(match[0]) for match in _CR_LINE.finditer(data))


def _has_command_after_cr(data: bytes) -> bool:
    """Check whether CRs separate commands here, rather than being part of a value."""
    rest = data.partition(b"\r")[2].lower()
    if not any(name.lower().encode() in rest for name in grammar.COMMANDS):
        return False
    return any(map(grammar.leading_command, _cr_lines(rest)))
