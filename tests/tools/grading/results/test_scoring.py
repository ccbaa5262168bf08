"""From marks to scores."""

from dataclasses import MISSING, fields

import pytest
from support.cases import case

from tools.grading.judging.marking import Mark
from tools.grading.results.scoring import CaseResult, SubmissionResult, combine_runs
from tools.grading.running.program import RunResult


def result(gained: int, total: int, **settings: object) -> CaseResult:
    return CaseResult(case(**settings), 1, (Mark(gained == total, gained, total),), 0)


def test_score_of_a_test() -> None:
    scores = [result(1, 3).score, result(1, 3, credit="script").score, result(1, 1, points=0.123456).score]
    assert scores == [0.3333, 0, 0.123456]


@pytest.mark.parametrize(
    ("submission", "reached", "missed"),
    [
        (SubmissionResult("rounded down", (result(1, 3),)), 33.333, 33.334),
        (SubmissionResult("rounded up", (result(2, 3),)), 66.67, 66.671),
        (SubmissionResult("by hand", (result(1, 1),), hand_mark=0.5), 50, 51),
        (SubmissionResult("only by hand", (), possible=1, hand_mark=0.5), 50, 51),
        (SubmissionResult("empty", (), possible=1, is_empty=True), 0, 1),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_threshold(submission: SubmissionResult, reached: float, missed: float) -> None:
    assert submission.has_mark and submission.reaches(reached) and not submission.reaches(missed)


def test_combining_runs_loses_no_field() -> None:
    """No field has its default here, so a new one fails this test until it is set, and `combine_runs` keeps it."""
    failed = Mark(False, 0, 1)
    run = CaseResult(case(), 2, (failed,), 0.5, False, {failed: RunResult(b"", b"", "ended")}, ("It crashed.",))
    for field in fields(CaseResult):
        default = field.default if field.default_factory is MISSING else field.default_factory()
        assert getattr(run, field.name) != default
    assert combine_runs(run.case, 2, [run]) == run
    assert combine_runs(run.case, 2, [run, result(1, 1)]).has_answers
