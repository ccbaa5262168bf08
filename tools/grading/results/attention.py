"""Finds the signs that a submission's mark may not reflect its work. None of them changes the mark."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from formats.text import listed
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import Mark
from tools.grading.judging.patterns import as_setting
from tools.grading.results.scoring import CaseResult

_MAX_NAMES = 3


def concerns(submission: Submission, tests: Sequence[CaseResult]) -> Iterator[str]:
    """Yield what the teacher should check about a submission and its results, each as a clause."""
    yield from submission.doubts
    marks = [mark for test in tests for mark in test.marks]
    if cause := next((mark.environment_cause for mark in marks if mark.environment_cause), ""):
        yield f"the setup may be at fault. {cause}"
    if submission.choice and tests and not any(test.passed for test in tests):
        yield f"no test passed, so check that the intended program ran. {submission.choice}"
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
