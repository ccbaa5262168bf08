"""Read a script from a file descriptor, and parse its lines as they arrive."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from control.language import grammar
from control.language.line_reader import LineReader, OversizedLine

MAX_TAKEN_LINES = 10_000
"""The most lines that one `Script.take` returns, so that a flood of comments can't delay pending output."""


class ScriptStep(NamedTuple):
    """A parsed line: a command, an inspection, a syntax error, or none of these if it is blank or a comment."""

    where: str
    """The location, for example "line 12"."""
    command: grammar.Command | None
    error: str = ""
    number: int = 0
    """The line number, or 0 for an inspection that does not count as a line."""
    text: bytes = b""
    """The stripped line. It is kept only for `--json`, inspections and errors, and only up to `MAX_LINE` bytes."""
    inspection: grammar.Inspection | None = None


def parse_step(line: bytes, where: str, number: int = 0, for_programs: bool = False) -> ScriptStep:
    """Parse a line. A syntax error is returned in the step, not raised."""
    text = line.strip(grammar.SPACE_OR_TAB) if len(line) <= grammar.MAX_LINE else b""
    try:
        parsed = grammar.parse_for_programs(line) if for_programs else grammar.parse_script_line(line)
    except grammar.CommandError as error:
        return ScriptStep(where, None, str(error), number, text)
    if isinstance(parsed, grammar.Inspection):
        return ScriptStep(where, None, "", number, text, parsed)
    return ScriptStep(where, parsed, "", number, text if for_programs else b"")


class RawLines(NamedTuple):
    """Consecutive lines of a script that have not been parsed."""

    first_number: int
    lines: list[bytes]


class Script:
    """A script that is read and parsed incrementally."""

    def __init__(
        self, fd: int, name: str, show: Callable[[bytes], None] | None = None, for_programs: bool = False
    ) -> None:
        """Read from *fd*. *name* precedes the line number in `ScriptStep.where`.

        *show* is called with every line that `next` reads, including comments. *for_programs* selects the grammar of
        `--json`, in which blank lines and comments are steps too.
        """
        self.reader = LineReader(fd, allow_json=for_programs)
        self._name = name
        self._show = show
        self._for_programs = for_programs
        self.number = 0
        """The number of the last line read."""
        self.position = 0
        """The approximate number of bytes consumed."""

    @property
    def failure(self) -> str:
        """The error that stopped reading, or ""."""
        return self.reader.failure

    def next(self) -> ScriptStep | None:
        """Wait for the next step and return it, or None at the end of the script."""
        while (line := self.reader.next()) is not None:
            if (step := self._consume(line)) is not None:
                return step
        return None

    def take(self, accept: Callable[[bytes], bool], limit: int = MAX_TAKEN_LINES) -> RawLines:
        """Take up to *limit* lines that have already arrived, until *accept* rejects one. Never blocks."""
        taken: list[bytes] = []
        first_number = self.number + 1
        buffered = self.reader.lines
        while len(taken) < limit and (buffered or self.reader.ready()):
            line = buffered[0]
            if not isinstance(line, bytes) or not accept(line):
                break
            taken.append(line)
            buffered.popleft()
        self.number += len(taken)
        self.position += len(taken) + sum(map(len, taken))
        return RawLines(first_number, taken)

    def put_back(self, raw: RawLines) -> None:
        """Undo the latest `take`, which returned *raw*, so that its lines are read again."""
        self.reader.lines.extendleft(reversed(raw.lines))
        self.number -= len(raw.lines)
        self.position -= len(raw.lines) + sum(map(len, raw.lines))

    def steps(self, raw: RawLines) -> Iterator[ScriptStep]:
        """Parse lines that `take` returned."""
        for number, line in enumerate(raw.lines, raw.first_number):
            if (step := self._parse(number, line)) is not None:
                yield step

    def _consume(self, line: bytes | OversizedLine) -> ScriptStep | None:
        self.number += 1
        if isinstance(line, OversizedLine):
            self.position += line.limit + 1
            return ScriptStep(f"{self._name} {self.number}", None, line.error, self.number)
        self.position += len(line) + 1
        if self._show is not None:
            self._show(line)
        step = self._parse(self.number, line)
        if step is not None and step.inspection is not None and not step.inspection.is_line:
            self.number -= 1  # observing the cluster must not change the numbers of later lines
            return step._replace(number=0)
        return step

    def _parse(self, number: int, line: bytes) -> ScriptStep | None:
        if line[:1] in (b"", b"#") and not self._for_programs:
            return None
        step = parse_step(line, f"{self._name} {number}", number, self._for_programs)
        return step if step.command or step.inspection or step.error or self._for_programs else None
