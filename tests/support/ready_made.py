"""The ready-made tests, with the answers of in-memory stores by script line."""

import re
from functools import cache

from submissions.variants import Plain

from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.suite import ASSIGNMENT, read_suite
from tools.grading.running.program import RunResult

Answers = dict[int, list[str]]
"""The printed lines, by script line."""


@cache
def ready_made() -> list[Case]:
    return [*read_suite(ASSIGNMENT / "tests").cases]


def answers_of(store: Plain, case: Case) -> Answers:
    printed = {line: [*store.run([command.line.decode()])] for line, command in case.commands.items()}
    return {question.line: printed[question.line] for question in case.questions}


def marked(case: Case, answers: Answers, status: int = 0) -> Mark:
    stdout = "".join(f"{line}\n" for answer in answers.values() for line in answer)
    return mark(case, RunResult(stdout.encode(), b"", "ended", status))


def values_of(case: Case, key: str) -> list[str]:
    """Return everything that an answer for this key could say."""
    puts = (command for command in case.commands.values() if command.name == "put")
    return [*dict.fromkeys(put.value.decode() for put in puts if put.key.decode() == key), "ERR_KEY", "ERR_DEP"]


def named_lines(text: str) -> set[int]:
    lists = re.findall(r"(?<!utput )\b[Ll]ines? (\d+(?:(?:, | or | and )\d+)*)", text)
    return {int(number) for numbers in lists for number in re.findall(r"\d+", numbers)}
