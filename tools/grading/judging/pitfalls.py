"""Finding the lines of a test that may cost a correct program points, whichever check is used."""

from __future__ import annotations

from collections.abc import Iterator

from formats.text import printable
from tools.grading.judging.case import Case
from tools.grading.judging.output import with_keys

_CONSEQUENCE = "so a correct program may fail this test"


def find_pitfalls(case: Case) -> Iterator[str]:
    """Describe the first line with each kind of pitfall."""
    for found in (_unusual_spellings(case), _ambiguous_answers(case)):
        if pitfall := next(found, ""):
            yield f"{pitfall}, {_CONSEQUENCE}"


def _unusual_spellings(case: Case) -> Iterator[str]:
    for number, line in zip(case.numbers, case.script, strict=True):
        if (command := case.commands.get(number)) and line != command.line:
            yield f"line {number} is sent as written, '{printable(line)}', and not as '{printable(command.line)}'"


def _ambiguous_answers(case: Case) -> Iterator[str]:
    longest = max(map(len, case.keys), default=0)
    for number, command in case.commands.items():
        if command.name == "put":
            answer = command.key + b":" + command.value
            [(key, _)], _ = with_keys([answer[: longest + 1]], case.keys)
            if key != command.key:
                problem = f"the grader takes '{printable(answer)}' for an answer about the key '{printable(key)}'"
                yield f"line {number} ({printable(command.line)}) is ambiguous: {problem}"
