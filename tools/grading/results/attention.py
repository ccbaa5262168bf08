"""Finds the signs that a submission's points may not reflect its work, and decides which of them withhold the mark."""

from collections.abc import Iterator, Sequence

from base.system.display import listed
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import Mark
from tools.grading.judging.patterns import as_setting
from tools.grading.results.scoring import CaseResult

_MAX_NAMES = 3

NO_ANSWER = "it answered no get"


def doubt(submission: Submission, tests: Sequence[CaseResult]) -> str:
    """Say why the lost points may not be the author's fault, so that there is no mark, or return ""."""
    failed = [test for test in tests if test.share < 1]
    if silent := _tests_without_answers(tests):
        visible = [test for test in silent if test.case.settings.visibility == "visible"]  # Students read this too.
        return _with_error(NO_ANSWER, [test.shown.for_student() for test in visible])
    if failed and submission.doubts:
        return "; ".join(submission.doubts)
    if failed and submission.guess and not any(map(_has_right_answer, tests)):
        return _check_guess(submission)
    return ""


def _tests_without_answers(tests: Sequence[CaseResult]) -> list[CaseResult]:
    """Return the tests with a get, if the program has answered none of them."""
    asking = [test for test in tests if any(question.key is not None for question in test.case.questions)]
    return [] if any(test.has_answers for test in asking) else asking


def _with_error(text: str, marks: Sequence[Mark]) -> str:
    return ". ".join([text, *[" ".join(mark.notes) for mark in marks if mark.notes][:1]])


def _check_guess(submission: Submission) -> str:
    return f"no test passed, so check that the intended program ran. {submission.guess}"


def _has_right_answer(test: CaseResult) -> bool:
    """Check for points that a program has earned by printing something. An empty store is right without that."""
    has_printed_right = any(mark.correct or mark.has_right_line for mark in test.marks)
    return test.share > 0 and bool(test.case.awaited) and has_printed_right


def concerns(submission: Submission, tests: Sequence[CaseResult]) -> Iterator[str]:
    """Yield what the teacher should check about a submission and its results, each as a clause."""
    marks = [mark for test in tests for mark in test.marks]
    cause = next((mark.environment_cause for mark in marks if mark.environment_cause), "")
    if silent := _tests_without_answers(tests):
        reason = _with_error(NO_ANSWER, [test.shown for test in silent])
    else:
        reason = doubt(submission, tests)
    yield from filter(None, [reason, _check_guess(submission) if silent and submission.guess else ""])
    yield from (one for one in submission.doubts if one not in reason)
    if cause not in reason:
        yield f"the setup may be at fault. {cause}"
    has_points = any(test.score for test in tests)
    if submission.rules.separate_processes and has_points and not any(mark.forked for mark in marks):
        yield "it never started another process, so check that it has real servers and clients"
    if starved := [test for test in tests if any(mark.starved for mark in test.marks)]:
        yield f"it failed {_names(starved)} while the machine was busy, so grade it again"
    if misprinted := [test for test in tests if test.share < 1 and any(_has_only_wrong_format(m) for m in test.marks)]:
        pattern = next(mark.suggested_pattern for mark in misprinted[0].marks if mark.suggested_pattern)
        yield f"only its output format was wrong in {_names(misprinted)}; to accept it, set {as_setting(pattern)}"
    if faults := [(test, mark.sole_fault) for test in tests if (mark := test.shown).sole_fault]:
        names = _names([test for test, _ in faults])
        yield f"all answers were correct in {names}, but earned no points. {faults[0][1]}"


def _has_only_wrong_format(mark: Mark) -> bool:
    return bool(mark.suggested_pattern) and not mark.sole_fault  # which has an entry of its own


def _names(tests: Sequence[CaseResult]) -> str:
    return listed(test.case.name for test in tests) if len(tests) <= _MAX_NAMES else f"{len(tests)} tests"
