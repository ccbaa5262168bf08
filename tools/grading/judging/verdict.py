"""Checking a whole run against the guarantees: how the program ended, and what it printed until then."""

from typing import NamedTuple

from base.system.display import capital, printable
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import describe_ending, has_crashed, notes_of_stderr
from tools.grading.judging.excerpts import since_last_answer
from tools.grading.judging.format_faults import name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.patterns import resemble_answers
from tools.grading.judging.readings import OutputVerdict, check_output
from tools.grading.running.program import RunResult


class RunVerdict(NamedTuple):
    """The result of checking one run."""

    violations: list[RunViolation]
    answers: dict[int, list[bytes]]
    """The lines of each answer, by script line, as far as the output could be read."""
    notes: list[str]
    """Remarks about the end of the run. They are part of the message of a crash or a hang."""
    answers_correct: bool
    """Whether every answer is there and correct, whatever else went wrong."""


def check_run(case: Case, run: RunResult) -> RunVerdict:
    """Check a run. Output that a crash or a kill cut off is not held against the program."""
    if has_crashed(run, answers_missing=False):
        return _report_crash(case, run, check_output(case, ParsedOutput(case, run.stdout, cut_off=True)))
    output = ParsedOutput(case, run.stdout)
    verdict = check_output(case, output)
    if run.status and not verdict.answers_correct and not resemble_answers(case, output.noise):
        partial = check_output(case, ParsedOutput(case, run.stdout, cut_off=True))
        if has_crashed(run, answers_missing=bool(partial.unanswered)):
            return _report_crash(case, run, partial)
    violations = [*verdict.violations]
    if malformed := [index for index, violation in enumerate(violations) if violation.kind is Kind.FORMAT]:
        last = violations[malformed[-1]]
        violations[malformed[-1]] = last._replace(message=" ".join([last.message, *_stderr_notes(case, run)]))
    return RunVerdict(violations, verdict.answers, describe_ending(run, answers_missing=False), verdict.answers_correct)


def _report_crash(case: Case, run: RunResult, verdict: OutputVerdict) -> RunVerdict:
    """Report the violations in the output of a run that crashed or hung, and then the crash or hang."""
    notes = describe_ending(run, answers_missing=bool(verdict.unanswered))
    # A dying program may print anything, so other faults of the format are left out.
    earlier = [
        violation
        for violation in verdict.violations
        if violation.kind is not Kind.FORMAT or (violation.unanswered and violation.at_fault != (verdict.unanswered,))
    ]
    notes.insert(1, _progress(case, verdict, is_hang=run.ending == "time", is_first=all(one.line for one in earlier)))
    notes = [*filter(None, notes)]
    message = " ".join(notes + _stderr_notes(case, run))
    kind = Kind.HANG if run.ending == "time" else Kind.CRASH
    suspects = since_last_answer(case, verdict.answers, verdict.unanswered)
    failure = RunViolation(kind, 0, message, unanswered=verdict.unanswered, evidence=suspects)
    return RunVerdict([*earlier, failure], verdict.answers, notes, verdict.answers_correct)


def _progress(case: Case, verdict: OutputVerdict, is_hang: bool, is_first: bool) -> str:
    """Say how far a program got. *is_first* means that no answer before the unanswered line may be missing."""
    if line := verdict.unanswered:
        if is_first:
            return f"{capital(name_line(case, line))} is the first without an answer."
        return f"The output doesn't reach {name_line(case, line)}." if line > max(verdict.answers, default=0) else ""
    last = max((line for line, answer in verdict.answers.items() if answer), default=0)
    if not is_hang:
        return describe_last_answer(case, last) if last else ""
    if last == max(case.commands, default=0):
        return "It printed every answer, but did not exit at the end of its input."
    if last:
        return f"It printed every answer, but did not exit at the end of its input, or is stuck after line {last}."
    return "It did not exit at the end of its input, or is stuck in a command that prints nothing."


def describe_last_answer(case: Case, line: int) -> str:
    """Say which line a program answered last before it crashed."""
    return f"The last line that it answered is {name_line(case, line)}."


def _stderr_notes(case: Case, run: RunResult) -> list[str]:
    """Quote stderr, and point it out if the answers went there."""
    lines = [] if run.stdout else read_lines(run.stderr)
    may_be_answers = ParsedOutput(case, run.stderr).answers or (run.ending == "ended" and not run.status)
    misplaced = next((line for line in lines if resemble_answers(case, [line])), None) if may_be_answers else None
    if misplaced is None:
        return notes_of_stderr(run)
    return [f"Answers belong on stdout, but it printed '{printable(misplaced, 100)}' on stderr.", *notes_of_stderr(run)]
