"""Checking a whole run against the guarantees: how the program ended, and what it printed until then."""

from typing import NamedTuple

from base.system.display import printable
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.crashes import describe_ending, describe_status, has_crashed, notes_of_stderr
from tools.grading.judging.format_faults import describe_binary_data, describe_noise, name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.output_faults import OutputVerdict, check_output
from tools.grading.judging.patterns import resemble_answers
from tools.grading.running.program import RunResult


class RunVerdict(NamedTuple):
    """The result of checking one run."""

    violations: list[RunViolation]
    answers: dict[int, Answer]
    """Those on which all divisions of the output agree, by script line."""
    notes: list[str]
    """Remarks about the end of the run. They are part of the message of a crash or a hang."""
    answers_correct: bool
    """Whether every answer is there and correct, whatever else went wrong."""
    is_misaligned: bool
    """Whether answers are missing or extra, apart from those that a crash cut off."""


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
    violations = [verdict.violation] if verdict.violation else []
    if violations and violations[0].kind is Kind.FORMAT:
        violations = [violations[0].with_details(*describe_status(run), *_stderr_notes(case, run))]
    notes = describe_ending(run, answers_missing=False)
    return RunVerdict(violations, verdict.answers, notes, verdict.answers_correct, verdict.is_misaligned)


def describe_symptoms(case: Case, run: RunResult) -> list[str]:
    """Describe a run that answered no get, for a reader who has no script: its end, its output and its stderr."""
    output = ParsedOutput(case, run.stdout, cut_off=run.cut_off)
    noise = [describe_noise(case, output, output.noise).message] if output.noise else []
    ending = describe_ending(run, answers_missing=True)
    return [*ending, *describe_binary_data(run.stdout), *noise, *_stderr_notes(case, run._replace(hint=""))]


def _report_crash(case: Case, run: RunResult, verdict: OutputVerdict) -> RunVerdict:
    """Report the violation in the output of a run that crashed or hung, and then the crash or hang."""
    ending, *notes = describe_ending(run, answers_missing=not verdict.answers_correct)
    notes = [*filter(None, [ending, _progress(case, run, verdict), describe_lost_output(run), *notes])]
    kind = Kind.HANG if run.ending == "time" else Kind.CRASH
    failure = RunViolation(kind, 0, ending, unanswered=verdict.unanswered)
    failure = failure.with_details(*notes[1:], *_stderr_notes(case, run))
    violations = [*filter(None, [verdict.violation]), failure]
    return RunVerdict(violations, verdict.answers, notes, verdict.answers_correct, verdict.is_misaligned)


def _progress(case: Case, run: RunResult, verdict: OutputVerdict) -> str:
    """Say how far a program's output got."""
    if verdict.unanswered:
        return f"The first missing answer is at or before {name_line(case, verdict.unanswered)}."
    if run.ending != "time" or not verdict.answers_correct:
        return ""
    return (
        "It printed every answer, but did not exit in time. Does it miss the end of its input, wait for a process or a "
        "thread, hang in a command that prints nothing, or is it too slow?"
    )


def describe_lost_output(run: RunResult) -> str:
    """Return a warning about the output of a program that died of a signal or at a limit other than time, or ""."""
    is_killed = run.ending != "time" and (run.status < 0 or run.cut_off)
    return "Any output that it had not flushed is lost, so it may have got further." if is_killed else ""


def _stderr_notes(case: Case, run: RunResult) -> list[str]:
    """Quote stderr, and point it out if the answers went there."""
    lines = [] if run.stdout else read_lines(run.stderr)
    may_be_answers = ParsedOutput(case, run.stderr).answers or (run.ending == "ended" and not run.status)
    misplaced = next((line for line in lines if resemble_answers(case, [line])), None) if may_be_answers else None
    if misplaced is None:
        return notes_of_stderr(run)
    return [f"Answers belong on stdout, but it printed '{printable(misplaced, 100)}' on stderr.", *notes_of_stderr(run)]
