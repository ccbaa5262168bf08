"""From marks to scores, and which outputs count as having answers."""

import pytest
from support.cases import case

from tools.grading.execution.grader import collect, has_answers
from tools.grading.execution.inputs import input_of
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.marking import Mark
from tools.grading.results.scoring import CaseResult, SubmissionResult

START = b"joinServer 0\njoinClient 5 0\nput 5 a b\nput 5 c d\nget 5 a\n"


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


def test_each_submission_is_collected_once() -> None:
    faults = Fault.EMPTY, Fault.REVIEW
    submissions = [Submission(fault.name, problem="no", fault=fault) for fault in faults]
    submissions += [Submission(fault.name, fault=fault) for fault in faults] + [Submission("stopped")]
    graded = [(index, result(1, 1)) for index in (3, 2, 2, 3)]
    found = collect(submissions, iter([*graded, (4, "a bug")]), [case()] * 2)
    assert [(index, len(one.cases), one.is_empty, one.advice) for index, one in found] == [
        (0, 0, True, ()),
        (1, 0, False, ("no",)),
        (2, 2, False, ()),
        (3, 2, False, ()),
        (4, 0, False, ("a bug",)),
    ]


def test_input_is_held_back_only_with_per_line() -> None:
    assert [input_of(case(per_line=seconds)).pause for seconds in (0, 0.5)] == [None, 0.5]


@pytest.mark.parametrize(
    ("rest", "pattern", "output", "expected"),
    [
        (b"", "", b"c:wrong", True),
        (b"printStore 0", "", b"a:wrong", True),
        (b"printStore 0", "", b"c:d", False),
        (b"printStore 0", "^(?P<value>.*)$", b"d", True),
        (b"", "", b"a is b", True),
        (b"", "", b"plan b", False),
    ],
)
def test_has_answers(rest: bytes, pattern: str, output: bytes, expected: bool) -> None:
    assert has_answers(case(START + rest, pattern=pattern), output) == expected
