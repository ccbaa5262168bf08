"""Rounding costs nobody a mark."""

import json
from pathlib import Path

import pytest
from support.cases import case
from support.grades import SCRIPT, grade, hand_in

from tools.grading.judging.marking import Mark
from tools.grading.results.feedback import render_pages
from tools.grading.results.scoring import CaseResult, SubmissionResult


def submission(*tests: tuple[float, int, int]) -> SubmissionResult:
    """Each test is given by its points, its correct answers and all its answers."""
    results = (
        CaseResult(case(points=points), number, (Mark(gained == total, gained, total),), 0)
        for number, (points, gained, total) in enumerate(tests, 1)
    )
    return SubmissionResult("ann", tuple(results))


@pytest.mark.long
@pytest.mark.parametrize("points", [33.33333, 66.66667])
def test_passing_every_test_earns_the_total(tmp_path: Path, points: float) -> None:
    tests = hand_in(tmp_path / "tests", {f"{name}.txt": f"#: points = {points}\n{SCRIPT}" for name in "abc"})
    done = grade(tests, "--master=echo a:b", "--fail-under=100", "--json", "-")
    (result,) = json.loads(done.stdout)["submissions"]
    assert (done.returncode, result["score"]) == (0, result["max_score"])
    assert [test["score"] for test in result["tests"]] == 3 * [points]  # Gradescope adds these up


@pytest.mark.parametrize(
    ("points", "gained", "shown"), [(2, 100, "0.67 of 2"), (1, 299, "0.9967 of 1"), (0.3333, 300, "0.3333 of 0.3333")]
)
def test_title_and_rows_of_a_page_round_alike(points: float, gained: int, shown: str) -> None:
    (page,) = render_pages([submission((points, gained, 300))])
    assert f"<h1>ann: {shown} points</h1>" in page and f"<td>{shown}</td>" in page


def test_mark_at_the_threshold_is_not_under_it() -> None:
    """In floating point, 100 * 0.58 is less than 58."""
    result = submission((0.58, 1, 1), (0.42, 0, 1))
    assert result.reaches(58) and not result.reaches(58.001)


@pytest.mark.parametrize(
    ("gets", "score", "passing", "failing"),
    [(3, 1.9999, 50, 50.0001), (6, 1.5001, 37.5025, 37.5026)],
    ids=["thirds are rounded down", "sixths are rounded up"],
)
def test_exact_or_reported_score_reaches_the_threshold(gets: int, score: float, passing: float, failing: float) -> None:
    result = submission(*3 * [(1, 1, gets)], (1, 1, 1))
    assert (result.score, result.reaches(passing), result.reaches(failing)) == (score, True, False)
