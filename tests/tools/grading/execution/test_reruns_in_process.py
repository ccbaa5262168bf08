"""What the reruns of a submission conclude from given runs. No process is started."""

from dataclasses import replace

import pytest
from support.cases import case

from tools.grading.execution.reruns import Reruns, withdraw_if_misaligned
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import Mark, RerunLimit, mark
from tools.grading.results.reporters import failure_details
from tools.grading.results.scoring import CaseResult
from tools.grading.running.program import Limits, RunResult

LOSES_X = b"joinServer 0\njoinClient 5 0\nput 5 x a\nget 5 x"
STUB = RunResult(b"x:ERR_KEY\n", b"", "ended")
"""The run of a program that prints this whatever it reads."""


def result(script: bytes = LOSES_X, name: str = "loses", number: int = 1, **settings: object) -> CaseResult:
    test = replace(case(script, check="guarantees", **settings), name=name)
    marked = mark(test, STUB)
    return CaseResult(test, number, (marked,), 0, failed_runs={marked: STUB})


def test_rerun_that_the_budget_cuts_short_is_no_evidence() -> None:
    """Whichever rerun is killed at the end of the budget, the result is as if it had never started."""

    def after(count: int, is_next_cut: bool) -> Mark:
        reruns = Reruns(Submission("ann", command=("stub",)), [result(timeout=10)], Limits(), seconds=5)
        job = reruns.next_job(None)
        for _ in range(count):
            job = reruns.next_job(STUB)
        if job and is_next_cut:
            assert reruns.next_job(RunResult(b"", b"", "time", seconds=job.limits.seconds, cut_off=True)) is None
        return reruns.results()[0].shown

    total = next(count for count in range(50) if after(count, False).rerun_limit is not RerunLimit.OUT_OF_TIME)
    assert total > 3
    for count in range(total):
        assert after(count, is_next_cut=True) == after(count, is_next_cut=False), count


@pytest.mark.parametrize(
    ("visibilities", "cause"),
    [
        (["visible", "visible"], "the test omits-2"),
        (["hidden", "visible"], "the test omits-3"),
        (["after_published", "visible"], "the test omits-3"),
        (["after_published"], "a test that may not be shown yet"),
    ],
)
def test_withdrawn_finding_names_the_misaligned_test_and_shows_the_output(visibilities: list[str], cause: str) -> None:
    omits = LOSES_X + b"\nget 5 y"
    others = [result(omits, f"omits-{at}", at, visibility=one) for at, one in enumerate(visibilities, 2)]
    *_, withdrawn = withdraw_if_misaligned([*reversed(others), result()])
    note, *output = failure_details(withdrawn)
    assert f"because in {cause}, answers are missing" in note and output == ["its output:", "    x:ERR_KEY"]
