"""Reading a script: the lines that arrive on a descriptor, and the steps that they contain.

May live here: reading, splitting into lines, and checking whether more input is waiting; where the scripts are that
come with Daadkvs. May not: what a command means (control/grammar.py) or does; printing.
"""

from __future__ import annotations

import os
import select
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from control import grammar
from formats.text import MARK, Decoder, NotTextError, may_hide, unseen

READ_BYTES = 64 << 10  # larger buffers are handed out page by page, which takes 40 µs for each read
READY_READS = 64
READY_LINES = 10_000
"""How many reads and lines may be spent on finding out whether another command is waiting, since answers may be waiting
to be printed meanwhile."""


class Step(NamedTuple):
    """A line that contains a command, or an error; or, for programs, a line with neither."""

    where: str
    """The place in the script, for example "line 12"."""
    command: grammar.Command | None
    error: str = ""
    number: int = 0
    """The number of the line; 0 for a `snapshot`, which is none."""
    text: bytes = b""
    """The line without the blanks around it, for programs and for advice about an error."""


def step_of(line: bytes, where: str, number: int = 0, for_programs: bool = False) -> Step:
    """The step in a line that stands at *where*. That of an empty line or a comment has no command, and no error."""
    try:
        text = line.strip(grammar.BLANKS) if for_programs else b""
        return Step(where, grammar.parse(line, for_programs), "", number, text)
    except grammar.CommandError as error:
        return Step(where, None, str(error), number, line.strip(grammar.BLANKS))


class Lines(NamedTuple):
    """Lines of a script that were taken as they are."""

    first: int
    """The number of the first of them."""
    taken: list[bytes]


class Script:
    """The steps of a script, as they are read."""

    def __init__(
        self, fd: int, name: str, show: Callable[[bytes], None] | None = None, for_programs: bool = False
    ) -> None:
        """*fd*: the descriptor to read from. *name*: the beginning of `Step.where`, before the line number.

        *show* is called with each line that is read, including comments and empty lines. *for_programs*: each line is a
        step.
        """
        self._lines = LineReader(fd)
        self._name = name
        self._show = show
        self._for_programs = for_programs
        self._number = 0
        self._waiting: Step | None = None
        self.position = 0
        """How many bytes of the script have been read as lines so far, approximately."""

    def next(self) -> Step | None:
        """The next step; None at the end of the script. Blocks until one has arrived."""
        step, self._waiting = self._waiting, None
        try:
            while step is None:
                step = self._parse(self._lines.next())
        except EOFError:
            return None
        return step

    @property
    def number(self) -> int:
        """The number of the line that was read last."""
        return self._number

    @property
    def failure(self) -> str:
        """Why reading has failed; empty if it has not."""
        return self._lines.failure

    @property
    def is_over(self) -> bool:
        """Whether it has no steps at all, as far as that is known already. Never blocks."""
        return not self.ready() and self._lines.is_over

    def wait(self) -> None:
        """Wait until a line has arrived that has not been taken, or the end of the script."""
        if self._waiting is None:
            self._lines.wait()

    def take(self, accept: Callable[[bytes], bool]) -> Lines:
        """Take the lines that have arrived, as long as *accept* says so. Never blocks."""
        taken: list[bytes] = []
        first, arrived = self._number + 1, self._lines.arrived
        while self._waiting is None and len(taken) < READY_LINES and (arrived or self._lines.ready()):
            line = arrived[0]
            if line is None or (self._lines.may_hide and unseen(line)) or not accept(line):
                break
            taken.append(line)
            arrived.popleft()
        self._number += len(taken)
        self.position += len(taken) + sum(map(len, taken))
        return Lines(first, taken)

    def steps(self, lines: Lines) -> Iterator[Step]:
        """The steps in lines that were taken."""
        for number, line in enumerate(lines.taken, lines.first):
            step = self._step(number, line)
            if step is not None:
                yield step

    def ready(self) -> bool:
        """Whether another step has already arrived. Never blocks, and gives up after `READY_LINES` comments."""
        for _ in range(READY_LINES):
            if self._waiting is not None or not self._lines.ready():
                break
            self._waiting = self._parse(self._lines.next())
        return self._waiting is not None

    def _parse(self, line: bytes | None) -> Step | None:
        self._number += 1
        self.position += 1 + (grammar.MAX_LINE if line is None else len(line))
        if line is not None and self._show is not None:
            self._show(line)
        step = self._step(self._number, line)
        if step is not None and step.command is not None and step.command.name == grammar.SNAPSHOT:
            self._number -= 1  # a program looks, and does nothing: the lines are numbered as if it had not
            return step._replace(number=0)
        return step

    def _step(self, number: int, line: bytes | None) -> Step | None:
        if line is not None and line[:1] in (b"", b"#") and not self._for_programs:
            return None  # at once, since scripts may have many such lines
        where = f"{self._name} {number}"
        if line is None:
            return Step(where, None, f"the line is longer than {grammar.MAX_LINE} bytes", number)
        step = step_of(line, where, number, self._for_programs)
        return step if step.command or step.error or self._for_programs else None


class LineReader:
    """The lines that arrive on a descriptor."""

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self._readable = select.poll()
        self._readable.register(fd, select.POLLIN)
        self.arrived: deque[bytes | None] = deque()
        """The lines that `next` will return, as far as they have been read."""
        self._pieces: list[bytes] = []  # the pieces of a line whose end has not arrived
        self._size = 0  # the size of that line, including what was dropped because it is too long
        self._ended = False
        self._decoder = Decoder()
        self._has_line_ends = False
        self.may_hide = False
        """Whether any character may have arrived that nobody sees."""
        self.failure = ""
        """Why reading has failed; empty if it has not. A failure ends the lines."""

    def wait(self) -> None:
        """Wait until there is a line, or until it is certain that there is none."""
        while not self.arrived and not self._ended:
            self._read()

    def next(self) -> bytes | None:
        """The next line without its line end; None for a line that is too long. Blocks. Raises EOFError at the end."""
        self.wait()
        if not self.arrived:
            raise EOFError
        return self.arrived.popleft()

    def ready(self) -> bool:
        """Whether a line has already arrived. Never blocks, and gives up after `READY_READS` reads."""
        for _ in range(READY_READS):
            if self.arrived or self._ended or not self._readable.poll(0):
                break
            self._read()
        return bool(self.arrived)

    @property
    def is_over(self) -> bool:
        """Whether `next` has reached the end of what could be read without a failure."""
        return self._ended and not self.arrived and not self.failure

    def _read(self) -> None:
        try:
            data = os.read(self._fd, READ_BYTES)
        except BlockingIOError:
            wait_for(self._fd, select.POLLIN)
            return
        except OSError as error:
            self.failure, data = str(error.strerror), b""
        self._ended = not data
        try:
            data = self._decoder.decode(data, self._ended)
        except NotTextError as error:
            self.failure, self._ended = str(error), True
            return
        self.may_hide = self.may_hide or may_hide(data)
        first, *others = data.split(b"\n")
        self._extend(first)
        if others:
            self._has_line_ends = True
            self.arrived.append(_plain(self._line()))
            *whole, last = others
            self.arrived.extend(map(_plain, whole) if b"\r" in data or MARK in data else whole)
            self._pieces, self._size = [], 0
            self._extend(last)
        if self._ended and self._size:
            self._end_with(self._line())

    def _end_with(self, line: bytes | None) -> None:
        """Take what stands behind the last line end: a line without one, or a whole script whose lines end in CR."""
        if line is None:
            self.arrived.append(None)
            return
        line = line.removesuffix(b"\x1a")  # Ctrl-Z, with which DOS ended files
        if not self._has_line_ends:
            line = line.removesuffix(b"\r")
            parts = line.split(b"\r")
            if any(map(grammar.name_in, parts[1:])):
                if all(grammar.is_idle(part) or grammar.name_in(part) for part in parts):
                    self.arrived.extend(map(_plain, parts))
                else:
                    self.failure = "its lines end in CR alone, and some are no commands; save it with LF as line ends"
                return
        if line:
            self.arrived.append(line.removeprefix(MARK))

    def _extend(self, piece: bytes) -> None:
        self._size += len(piece)
        if self._size <= grammar.MAX_LINE + 1:
            self._pieces.append(piece)
        else:
            self._pieces.clear()

    def _line(self) -> bytes | None:
        return b"".join(self._pieces) if self._size <= grammar.MAX_LINE + 1 else None


def wait_for(fd: int, event: int) -> None:
    """Wait until a descriptor is ready. *event*: `select.POLLIN` or `select.POLLOUT`."""
    poller = select.poll()  # select.select accepts no descriptor above 1,023
    poller.register(fd, event)
    poller.poll()


def _plain(line: bytes | None) -> bytes | None:
    """A line without the rest of its line end, and without a mark in front, as files have it that were put together."""
    return line and line.removesuffix(b"\r").removeprefix(MARK)


# -- examples, which have short names: `tour`, `2-sessions` -------------------------------------------------

EXAMPLES = os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(__file__))), "examples")
SCRIPT_ENDING = ".txt"


def example_names() -> list[str]:
    """The short names of examples/, in order."""
    return sorted(name.removesuffix(SCRIPT_ENDING) for name in os.listdir(EXAMPLES) if name.endswith(SCRIPT_ENDING))


def script_path(name: str) -> str:
    """The path of a script: the file of this name, or, if there is none, the example: `examples/tour.txt` or `tour`."""
    example = os.path.join(EXAMPLES, name.removeprefix("examples/").removesuffix(SCRIPT_ENDING) + SCRIPT_ENDING)
    return example if not os.path.lexists(name) and os.path.exists(example) else name
