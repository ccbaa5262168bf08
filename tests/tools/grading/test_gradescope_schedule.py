"""The sharing of Gradescope's time, on a simulated clock."""

import math

import pytest
from support.grades import SCRIPT

from tools.grading.gradescope.schedule import pause_seconds, run_tests
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.results.scoring import CaseResult

HANG = math.inf


def simulate(needs: list[float], correct: bool = True, **settings: float) -> tuple[list[bool], list[bool], int]:
    """Grade a program that needs these seconds. Return which tests passed, which are final, and the number of runs."""
    case_settings = CaseSettings(timeout=20, check="guarantees").changed(settings)
    cases = [make_case(str(index), SCRIPT.encode().splitlines(), case_settings) for index in range(len(needs))]
    left, runs = 570.0, 0

    def run(case: Case) -> CaseResult:
        nonlocal left, runs
        need, timeout = needs[int(case.name)], case.settings.timeout
        seconds = min(need, timeout) + pause_seconds(case)
        left, runs = left - seconds, runs + 1
        passed = correct and need <= timeout
        return CaseResult(case, 1, (Mark(passed, passed, 1),), seconds)

    passed, final = [False] * len(needs), [False] * len(needs)
    for result, is_final in run_tests(cases, run, lambda: left):
        if left < -0.01:
            break
        assert len(result.marks) == result.case.settings.runs == case_settings.runs
        passed[result.number - 1], final[result.number - 1] = result.passed, is_final
    return passed, final, runs


@pytest.mark.parametrize(
    "needs",
    [[19] + [1] * 44, [12] * 45, [HANG] * 10 + [8] * 35, [HANG] * 20 + [19] * 3 + [0.1] * 22],
    ids=["one slow test", "slow throughout", "slow with hangs", "slow tests that are repeated"],
)
def test_marks_are_those_of_full_timeouts(needs: list[float]) -> None:
    passed, final, _ = simulate(needs)
    assert passed == [need <= 20 for need in needs]
    assert all(final)


@pytest.mark.parametrize("settings", [{}, {"runs": 2}, {"per_line": 0.5}])
def test_hangs_leave_time_for_quick_tests(settings: dict[str, float]) -> None:
    passed, final, _ = simulate([HANG] * 40 + [2] * 5, **settings)
    assert passed[40:] == final[40:] == [True] * 5
    assert not all(final)


def test_wrong_answers_get_no_second_chance() -> None:
    assert simulate([19] * 20 + [2] * 25, correct=False) == ([False] * 45, [True] * 45, 45)


def test_result_still_says_that_no_get_was_answered() -> None:
    def run(case: Case) -> CaseResult:
        return CaseResult(case, 1, (Mark(False, 0, 1),), 0, has_answers=False)

    (progress,) = run_tests([make_case("test", SCRIPT.encode().splitlines(), CaseSettings(runs=2))], run, lambda: 600)
    assert not progress.result.has_answers
