"""Printing and saving the findings of a search."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from formats.text import printable
from tools.grading.bug_search.search import Finding
from tools.grading.feedback import failure_page
from tools.grading.guarantees import Kind
from tools.grading.output import ParsedOutput
from tools.grading.readings import check_output

_MAX_RAW_LINES = 12


def describe(finding: Finding, location: str) -> Iterator[str]:
    """Yield the headline, the explanation, and the script with the program's answers. *location* ends the headline."""
    violation, (case, run, _), reproduced, repetitions = finding
    frequency = f" (reproduced {reproduced} of {repetitions} times)" if repetitions > 1 else ""
    yield f"{violation.kind.headline}{frequency}{location}"
    yield printable(violation.message, 1000)
    yield ""
    output = ParsedOutput(case, run.stdout)
    answers = {} if violation.kind is Kind.FORMAT else check_output(case, output).answers
    finished = run.ending == "ended" and not finding.trial.violation(Kind.CRASH)
    width = max((len(printable(line)) for line in case.script), default=0)
    for number, line in zip(case.numbers, case.script, strict=True):
        answer = "  ".join(map(printable, answers.get(number, ())))
        if not answer and number in answers and finished:
            answer = "(empty)"
        yield f"{'>' if number == violation.line else ' '}{number:3}  {printable(line):{width}}   {answer}".rstrip()
    if violation.kind is Kind.FORMAT and output.raw:
        yield ""
        yield "Its output starts with:" if len(output.raw) > _MAX_RAW_LINES else "Its output:"
        yield from (f"      {printable(line, 100)}" for line in output.raw[:_MAX_RAW_LINES])


def save(finding: Finding, folder: Path) -> Path:
    """Save the script, its expected output if it has one, and a page. Return the script's path. Raises OSError."""
    kind, (case, _, mark) = finding.violation.kind, finding.trial
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{kind.value.lower().replace(' ', '-')}.txt"
    path.write_bytes(b"".join(line + b"\n" for line in case.script))
    if case.expected_output is None:
        path.with_suffix(".out").unlink(missing_ok=True)  # left by an earlier search
    else:
        path.with_suffix(".out").write_bytes(case.expected_output + b"\n")
    path.with_suffix(".html").write_text(failure_page(kind.headline, case, mark), "utf-8")
    return path
