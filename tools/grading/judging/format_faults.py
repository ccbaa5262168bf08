"""Describing answers that are missing, extra or malformed. Each message names a script line."""

import re
from bisect import bisect_left
from collections.abc import Mapping
from functools import cached_property

from base.formats.omissions import more
from base.system.display import capital, printable
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import TIE, UNKNOWN_DATA_HINT, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers

Spans = Mapping[int, tuple[int, int]]
"""The positions at which answers begin and end, by script line. A position is an index in `ParsedOutput.answers`."""

_MAX_EXAMINED_LINES = 200
"""How many lines that aren't answers are compared with the script."""

_MAX_LISTED = 8
"""Possibilities in the message of a tie."""

_SHOWN_LENGTH = 60
"""Messages shorten longer values, so they don't show that one is truncated."""

_NO_VALUE = re.compile(
    rb"(?i)none|null|nil|undefined|nothing|empty|unset|no(such)?(key|value)"
    rb"|(key)?(err.*|notfound|missing|absent|unknown)(key)?"
)
"""What programs print by mistake instead of ERR_KEY."""


def name_line(case: Case, line: int) -> str:
    """Name a script line with its command."""
    return f"line {line} ({printable(case.commands[line].line)})"


def tie_of(faults: list[RunViolation]) -> RunViolation:
    """Report equally good explanations as one violation. A single one is returned as it is."""
    if len(faults) == 1:
        return faults[0]
    faults = sorted(faults, key=lambda fault: (fault.at_fault, fault.message))
    messages = [*dict.fromkeys(f"{one.kind.value}: {one.message}" if one.line else one.message for one in faults)]
    listed = [f"({number}) {message}" for number, message in enumerate(messages[:_MAX_LISTED], 1)]
    if len(messages) > _MAX_LISTED:
        listed.append(f"… and {more(len(messages) - _MAX_LISTED, 'possible fault')}.")
    return RunViolation(
        Kind.FORMAT if all(fault.kind is Kind.FORMAT for fault in faults) else Kind.UNCLEAR,
        0,
        " ".join([f"{TIE} which of these happened:", *listed]),
        unanswered=min(fault.unanswered for fault in faults),
        output_line=min((fault.output_line for fault in faults if fault.output_line), default=0),
        lines=tuple(sorted({line for fault in faults for line in fault.at_fault})),
        evidence=tuple(sorted({line for fault in faults for line in fault.evidence})),
    )


def _locate(case: Case, spans: Spans, position: int) -> tuple[int, str]:
    """Return the answer next to an extra line that comes before this position, and words that say where the line is."""
    answered = [(line, start, end) for line, (start, end) in spans.items() if end > start]
    for line, start, end in reversed(answered):
        if start < position:
            return line, f"{'within' if position < end else 'after'} the answer to {name_line(case, line)}, "
    if answered:
        return answered[0][0], f"before the answer to {name_line(case, answered[0][0])}, "
    if case.questions:
        return case.questions[0].line, f"before it answered {name_line(case, case.questions[0].line)}, "
    return 0, ""


class FormatFaults:
    """Makes the violations of the format in one output."""

    def __init__(self, case: Case, output: ParsedOutput) -> None:
        self._case = case
        self._output = output

    @cached_property
    def garbled(self) -> dict[int, int]:
        """The lines that look like answers in another format: the index in `raw` of the first before each position."""
        case, output = self._case, self._output
        lines = {line for line in output.noise[:_MAX_EXAMINED_LINES] if resemble_answers(case, [line])}
        indexes = [index for index, line in enumerate(output.raw) if line in lines] if lines else []
        return {bisect_left(output.positions, index): index for index in reversed(indexes)}

    def missing(self, line: int, position: int) -> RunViolation:
        """Describe a get without an answer, which would have been at this position."""
        output = self._output
        index = self.garbled.get(position, output.positions[position - 1] + 1 if position else 0)
        problem = f"{name_line(self._case, line)} has no answer"
        if index == len(output.raw):
            fault = _fault(line, f"{problem}; the output ends before it.")
        elif index in output.positions[position : position + 1]:
            fault = _fault(line, f"{problem}.")
        else:
            next_line = printable(output.raw[index])
            fault = _fault(line, f"{problem} of the form key:value; the next output is '{next_line}'.", index)
        return fault._replace(unanswered=line)

    def several_missing(self, first: list[RunViolation], count: int, is_exact: bool) -> RunViolation:
        """Say how many gets have no answer. *first* has the possibilities for the first of them."""
        total = f"{'' if is_exact else 'at least '}{count:,} gets have no answer"
        if len(first) == 1:
            return first[0]._replace(message=f"{first[0].message} In all, {total}.")
        line = min(fault.unanswered for fault in first if fault.unanswered)
        message = f"{total}. {TIE} which, but those before {name_line(self._case, line)} have one."
        return _fault(line, message)._replace(unanswered=line)

    def incomplete(self, line: int) -> RunViolation:
        """Describe a store at which the output ends."""
        problem = f"{name_line(self._case, line)} has no complete answer; the output ends there."
        return _fault(line, problem)._replace(unanswered=line)

    def repeated(self, line: int, position: int, whole: bool = False) -> RunViolation:
        """Describe a line that repeats the one before it, or the first line of the copy of a *whole* store."""
        if whole or self._case.commands[line].key:
            return self._at(line, position, f"it printed the answer to {name_line(self._case, line)} more than once.")
        return self._in_answer(line, position, " more than once.")

    def extra(self, spans: Spans, position: int, count: int) -> RunViolation:
        """Describe lines in a row that answer no question."""
        line, where = _locate(self._case, spans, position)
        subject = f"{count:,} extra answers, such as" if count > 1 else "an extra answer:"
        return self._at(line, position, f"{where}it printed {subject} '{self._quote(position)}'.")

    def other_key(self, line: int, position: int) -> RunViolation:
        """Describe the answer to a get that has the wrong key."""
        return self._in_answer(line, position, ", which has another key.")

    def second_value(self, line: int, position: int) -> RunViolation:
        """Describe a line of a store whose key has a value already."""
        return self._in_answer(line, position, ", a second value for that key.")

    def error_in_store(self, line: int, position: int) -> RunViolation:
        """Describe ERR_KEY or ERR_DEP in a store."""
        return self._in_answer(line, position, ", but a store lists only keys with values.")

    def unknown_value(self, line: int, position: int, value: bytes) -> RunViolation:
        """Describe an answer whose value is not in the script."""
        reason = f"'{printable(value)}' is not ERR_KEY, ERR_DEP or a value from the script"
        commands = self._case.commands.values() if len(value) > _SHOWN_LENGTH else ()
        if longer := [command.value for command in commands if command.value.startswith(value)]:
            reason = f"that is only the first {len(value):,} of the value's {len(longer[0]):,} characters"
        ending = f"; {UNKNOWN_DATA_HINT}" if value.isalnum() and not (longer or _NO_VALUE.fullmatch(value)) else "."
        return self._in_answer(line, position, f", but {reason}{ending}")

    def noise(self, spans: Spans, index: int) -> RunViolation:
        """Describe a line that is not an answer, given its index in `raw`."""
        text = self._output.raw[index]
        line, where = _locate(self._case, spans, bisect_left(self._output.positions, index))
        problem = f"{where}it printed a line that is not an answer: '{printable(text)}'."
        entry = re.fullmatch(rb"([A-Za-z0-9]+):[A-Za-z0-9]+", text)
        if entry and entry[1].lower() not in map(bytes.lower, self._case.keys):
            problem += f" The script has no key {printable(entry[1])}; {UNKNOWN_DATA_HINT}"
        return _fault(line, problem, index)

    def _in_answer(self, line: int, position: int, rest: str) -> RunViolation:
        problem = f"for {name_line(self._case, line)}, it printed '{self._quote(position)}'{rest}"
        return self._at(line, position, problem)

    def _quote(self, position: int) -> str:
        return printable(self._output.raw[self._output.positions[position]])

    def _at(self, line: int, position: int, message: str) -> RunViolation:
        return _fault(line, message, self._output.positions[position])


def _fault(line: int, message: str, index: int = -1) -> RunViolation:
    return RunViolation(Kind.FORMAT, 0, capital(message), output_line=index + 1, lines=(line,) if line else ())
