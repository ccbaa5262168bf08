"""Describing a finding as text: its headline, its explanation, and its script with the program's answers."""

from collections.abc import Iterator, Mapping, Sequence

from base.system.display import printable
from base.system.text import from_text
from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.stdin_hint import STDIN_HINT, needs_stdin_hint
from tools.grading.judging.excerpts import MAX_SHORT_SCRIPT, relevant_lines
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import NOTHING, summarize
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.verdict import check_run
from tools.grading.results.reporters import limits_of_reruns

_MAX_RAW_LINES = 12
_MAX_WIDTH = 60

_EXPECTED_FORM = (
    "Expected on stdout: one line key:value, key:ERR_KEY or key:ERR_DEP for each get, one line key:value per key for "
    "each printStore, and nothing else."
)


def describe(finding: Finding, location: str) -> Iterator[str]:
    """Yield the headline, the explanation, and remarks on the run and its shrinking. *location* ends the headline."""
    violation, (_, run, mark) = finding.violation, finding.trial
    frequency = f" (reproduced {finding.reproduced} of {finding.repetitions} times)" if finding.repetitions > 1 else ""
    yield f"{violation.headline}{frequency}{location}"
    yield printable(violation.message, 2000)
    if violation.hint and not run.port_taken:  # The run's own hint then names a cause that was seen.
        yield violation.hint
    if run.hint not in violation.message:
        yield run.hint
    yield from (f"Also: {printable(summarize(other, run), 500)}" for other in mark.violations if other != violation)
    if finding.repetitions > 1 and not finding.reproduced:
        yield "The script failed once but passed when it was repeated. Is there a race, or a wait that is too short?"
    yield from limits_of_reruns([mark])
    if finding.out_of_time:
        yield "Shrinking ran out of time, so a shorter script may exist. Raise --shrink-time to look for it."
    if violation.kind is Kind.MISSING_ERR_DEP:
        yield "If your course accepts ERR_KEY here, add --allow-err-key."


def details(finding: Finding) -> Iterator[str]:
    """Yield the script with the program's answers, and the raw output unless those show it."""
    violation, (case, run, _) = finding.violation, finding.trial
    yield ""
    answers = _answers(finding)
    yield from _script(finding, answers)
    output, stderr = ParsedOutput(case, run.stdout), read_lines(run.stderr)
    if violation.kind is Kind.FORMAT or (violation.unanswered and output.noise):
        yield from _excerpt("Its output:", output.raw, violation.output_line)
        yield ""
        yield _EXPECTED_FORM
        if needs_stdin_hint(run):
            yield STDIN_HINT
    elif not answers or output.noise:
        yield from _excerpt("Its output:", output.raw, limit=MAX_SHORT_SCRIPT)
    if violation.kind in (Kind.FORMAT, Kind.CRASH, Kind.HANG) and len(stderr) > 1:  # The message quotes one line.
        yield from _excerpt("End of stderr:", stderr[-_MAX_RAW_LINES:])


def _answers(finding: Finding) -> dict[int, list[bytes]]:
    """Return the answers that can be quoted, by script line."""
    case, run, mark = finding.trial
    if mark.is_closest_match:
        return {}
    answers = {wrong.line: from_text(wrong.got or NOTHING).split(b"\n") for wrong in mark.differences}
    if {Kind.FORMAT, Kind.UNCLEAR}.isdisjoint(finding.trial.kinds):
        for line, answer in check_run(case, run).answers.items():
            answers[line] = [b":".join(pair) for pair in answer.items()] or answers.get(line, [])
    return answers


def _script(finding: Finding, answers: Mapping[int, Sequence[bytes]]) -> Iterator[str]:
    """Yield the numbered script, or the relevant part of a long one, with the answers. Mark the lines at fault."""
    violation, (case, run, _) = finding.violation, finding.trial
    finished = run.ending == "ended" and Kind.CRASH not in finding.trial.kinds
    relevant = set(relevant_lines(case, violation))
    shown = {number: line for number, line in zip(case.numbers, case.script, strict=True) if number in relevant}
    width = max((len(printable(line, _MAX_WIDTH)) for line in shown.values()), default=0)
    yield from (f" {number:3}  {printable(line, _MAX_WIDTH)}" for number, line in enumerate(finding.header, 1))
    for number, line in shown.items():
        answer = "  ".join(map(printable, answers.get(number, ())))
        if not answer and number in answers and finished:
            answer = "(empty)"
        elif len(line) > _MAX_WIDTH:
            answer = answer or f"({len(line):,} characters)"
        marker = ">" if number in violation.at_fault else " "
        yield f"{marker}{number:3}  {printable(line, _MAX_WIDTH):{width}}   {answer}".rstrip()
    if len(shown) < len(case.script):
        yield f"      ({len(shown)} of the script's {len(case.script):,} lines are shown)"


def _excerpt(title: str, lines: Sequence[bytes], marked: int = 0, limit: int = _MAX_RAW_LINES) -> Iterator[str]:
    """Yield the first lines of an output, or those up to the *marked* one, which counts from 1."""
    if not lines:
        return
    yield ""
    yield title
    start = max(0, marked - limit)
    if start:
        yield "      ..."
    for number, line in enumerate(lines[start : start + limit], start + 1):
        yield f"{'>' if number == marked else ' '}     {printable(line, 100)}"
    if start + limit < len(lines):
        yield "      ..."
