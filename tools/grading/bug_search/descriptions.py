"""Describing a finding as text: its headline, its explanation, and its script with the program's answers."""

from collections.abc import Iterator, Sequence

from base.system.display import printable
from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.stdin_hint import STDIN_HINT, needs_stdin_hint
from tools.grading.judging.excerpts import relevant_lines
from tools.grading.judging.guarantees import UNKNOWN_DATA_HINT, Kind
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
    message = printable(violation.message, 2000)
    yield message.replace(f"; {UNKNOWN_DATA_HINT}", ".") if run.port_taken else message  # The hint names the cause.
    if run.hint not in violation.message:
        yield run.hint
    yield from (f"Also: {printable(summarize(other, run), 500)}" for other in mark.violations if other != violation)
    if finding.repetitions > 1 and not finding.reproduced:
        yield "The script failed once but passed when it was repeated, so this is probably a race condition."
    yield from limits_of_reruns([mark])
    if finding.out_of_time:
        yield "Shrinking ran out of time, so a shorter script may exist. Raise --shrink-time to look for it."
    if violation.kind is Kind.MISSING_ERR_DEP:
        yield "If your course accepts ERR_KEY here, add --allow-err-key."


def details(finding: Finding) -> Iterator[str]:
    """Yield the script with the program's answers, and its raw output where that may help."""
    violation, (case, run, _) = finding.violation, finding.trial
    yield ""
    yield from _script(finding)
    output, stderr = ParsedOutput(case, run.stdout), read_lines(run.stderr)
    if violation.kind is Kind.FORMAT or (violation.unanswered and output.noise):
        yield from _excerpt("Its output:", output.raw, violation.output_line)
        yield ""
        yield _EXPECTED_FORM
        if needs_stdin_hint(run):
            yield STDIN_HINT
    if violation.kind in (Kind.FORMAT, Kind.CRASH, Kind.HANG) and len(stderr) > 1:  # The message quotes one line.
        yield from _excerpt("End of stderr:", stderr[-_MAX_RAW_LINES:])


def _script(finding: Finding) -> Iterator[str]:
    """Yield the numbered script, or the relevant part of a long one, with the answers. Mark the lines at fault."""
    violation, (case, run, mark) = finding.violation, finding.trial
    answers, accused = {}, {}
    if not mark.is_closest_match:
        accused = {difference.line: difference.got or NOTHING for difference in mark.differences}
        if {Kind.FORMAT, Kind.UNCLEAR}.isdisjoint(finding.trial.kinds):
            answers = check_run(case, run).answers
    finished = run.ending == "ended" and Kind.CRASH not in finding.trial.kinds
    relevant = set(relevant_lines(case, violation))
    shown = {number: line for number, line in zip(case.numbers, case.script, strict=True) if number in relevant}
    width = max((len(printable(line, _MAX_WIDTH)) for line in shown.values()), default=0)
    yield from (f" {number:3}  {printable(line, _MAX_WIDTH)}" for number, line in enumerate(finding.header, 1))
    for number, line in shown.items():
        printed = [b":".join(pair) for pair in answers.get(number, {}).items()] or accused.get(number, "").splitlines()
        answer = "  ".join(map(printable, printed))
        if not answer and number in answers and finished:
            answer = "(empty)"
        elif len(line) > _MAX_WIDTH:
            answer = answer or f"({len(line):,} characters)"
        marker = ">" if number in violation.at_fault else " "
        yield f"{marker}{number:3}  {printable(line, _MAX_WIDTH):{width}}   {answer}".rstrip()
    if len(shown) < len(case.script):
        yield f"      ({len(shown)} of the script's {len(case.script):,} lines are shown)"


def _excerpt(title: str, lines: Sequence[bytes], marked: int = 0) -> Iterator[str]:
    """Yield the first lines of an output, or those up to the *marked* one, which counts from 1."""
    if not lines:
        return
    yield ""
    yield title
    start = max(0, marked - _MAX_RAW_LINES)
    if start:
        yield "      ..."
    for number, line in enumerate(lines[start : start + _MAX_RAW_LINES], start + 1):
        yield f"{'>' if number == marked else ' '}     {printable(line, 100)}"
    if start + _MAX_RAW_LINES < len(lines):
        yield "      ..."
