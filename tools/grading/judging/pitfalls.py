"""Finding the lines of a script that would cost even Daadkvs points."""

from collections.abc import Iterator

from base.system.display import printable
from tools.grading.judging.case import Case, Line
from tools.grading.judging.output import with_keys


def find_ambiguity(case: Case) -> str:
    """Describe the first correct answer that the grader would take for one about another key, or return ""."""
    longest = max(map(len, case.keys), default=0)
    for number, (key, answer) in _possible_answers(case):
        [(other, _)], _ = with_keys([answer[: longest + 1]], case.keys)
        if other != key:
            keys = f"'{printable(key)}' and '{printable(other)}'"
            return f"line {number} is ambiguous: the answer '{printable(answer)}' fits both keys {keys}; rename one"
    return ""


def _possible_answers(case: Case) -> Iterator[tuple[int, Line]]:
    """Yield each line that a correct program may print, with the number of a script line that leads to it."""
    if case.settings.check == "outputs":
        for question, lines in zip(case.questions, case.allowed.lines, strict=True):
            yield from ((question.line, (key, line)) for key, correct in lines.items() for line in correct if line)
        return
    last_asked = {question.key: question.line for question in case.questions}  # A printStore has no key.
    for number, (name, _, key, value, _) in case.commands.items():
        if name == "put" and number < max(last_asked.get(key, 0), last_asked.get(None, 0)):
            yield number, (key, key + b":" + value)
