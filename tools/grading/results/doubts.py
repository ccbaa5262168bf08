"""Finds the signs that a submission's points may not reflect its work, and decides which of them withhold the mark."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from base.system.display import listed
from tools.grading.intake.submissions import Cause, Submission
from tools.grading.judging.marking import Mark
from tools.grading.judging.patterns import as_setting
from tools.grading.results.scoring import CaseResult

_MAX_NAMES = 3

_NO_ANSWER = "it answered no get"


class Doubt(NamedTuple):
    """Why lost points may not be the author's fault, so that there is no mark."""

    text: str
    cause: Cause | None = None


def doubt(submission: Submission, tests: Sequence[CaseResult]) -> Doubt | None:
    """Find the reason to withhold the mark, if there is one."""
    failed = [test for test in tests if test.share < 1]
    if silent := _tests_without_answers(tests):
        visible = [test for test in silent if test.case.settings.visibility == "visible"]  # Students read this too.
        return Doubt(_with_error(_NO_ANSWER, visible), Cause.NO_ANSWER)
    if failed and submission.doubts:
        return Doubt("; ".join(submission.doubts))
    if failed and submission.guess and not any(map(_has_right_answer, tests)):
        return Doubt(_check_guess(submission))
    return None


def _tests_without_answers(tests: Sequence[CaseResult]) -> list[CaseResult]:
    """Return the tests with a get, if the program has answered none of them."""
    asking = [test for test in tests if any(question.key is not None for question in test.case.questions)]
    if any(test.has_answers for test in asking):
        return []
    return asking


def _with_error(text: str, tests: Sequence[CaseResult]) -> str:
    """Append the symptoms of the first test that has any."""
    return next((f"{text}. {' '.join(test.symptoms)}" for test in tests if test.symptoms), text)


def _check_guess(submission: Submission) -> str:
    return f"it printed no answer that earned points, so check that the intended program ran. {submission.guess}"


def _has_right_answer(test: CaseResult) -> bool:
    """Check for points that a program has earned by printing something. An empty store is right without that."""
    has_printed_right = any(mark.correct or mark.has_right_line for mark in test.marks)
    return test.share > 0 and bool(test.case.awaited) and has_printed_right


def concerns(submission: Submission, tests: Sequence[CaseResult]) -> Iterator[str]:
    """Yield what the teacher should check about a submission and its results, each as a clause."""
    yield from _doubts_about_the_program(submission, tests)
    has_points = any(test.score for test in tests)
    has_forked = any(mark.forked for test in tests for mark in test.marks)
    if submission.rules.separate_processes and has_points and not has_forked:
        yield "no second process was seen in any run, so check that it has real servers and clients"
    if starved := [test for test in tests if any(mark.starved for mark in test.marks)]:
        yield f"it failed {_names(starved)} while the machine was busy"
    if misprinted := [test for test in tests if test.share < 1 and any(map(_has_only_wrong_format, test.marks))]:
        pattern = next(mark.suggested_pattern for mark in misprinted[0].marks if mark.suggested_pattern)
        finding = f"its output in {_names(misprinted)} would be correct under a pattern"
        yield f"{finding}; to accept it, set {as_setting(pattern)}"
    if unrewarded := [test for test in tests if test.shown.sole_fault]:
        cause = unrewarded[0].shown.sole_fault
        yield f"all answers were correct in {_names(unrewarded)}, but earned no points. {cause}"


def _doubts_about_the_program(submission: Submission, tests: Sequence[CaseResult]) -> Iterator[str]:
    """Yield the signs that the wrong program ran, or that the machine kept it from working. None is repeated."""
    reason, shown = doubt(submission, tests), ""
    if silent := _tests_without_answers(tests):  # The teacher may see the errors of hidden tests too.
        shown = _with_error(_NO_ANSWER, silent)
        yield shown
        if submission.guess:
            yield _check_guess(submission)
    if reason and not silent:
        yield reason.text  # It has all of the submission's doubts.
    else:
        yield from submission.doubts
    causes = [mark.environment_cause for test in tests for mark in test.marks if mark.environment_cause]
    if causes and causes[0] not in shown:
        yield f"is the setup at fault, or the program? {causes[0]}"


def _has_only_wrong_format(mark: Mark) -> bool:
    return bool(mark.suggested_pattern) and not mark.sole_fault  # which has an entry of its own


def _names(tests: Sequence[CaseResult]) -> str:
    return listed(test.case.name for test in tests) if len(tests) <= _MAX_NAMES else f"{len(tests)} tests"
