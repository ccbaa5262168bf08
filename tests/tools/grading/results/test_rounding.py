"""Rounding costs nobody a mark."""

from pathlib import Path

import pytest
from support.grades import SCRIPT, grade, hand_in, marks

pytestmark = pytest.mark.long

MASTER = "--master=echo a:b"


@pytest.mark.parametrize("points", [33.33333, 66.66667])
def test_passing_every_test_earns_the_total(tmp_path: Path, points: float) -> None:
    tests = hand_in(tmp_path / "tests", {f"{name}.txt": f"#: points = {points}\n{SCRIPT}" for name in "abc"})
    (result,) = marks(tests, MASTER).values()
    assert result["score"] == result["max_score"]
    assert [test["score"] for test in result["tests"]] == 3 * [points]  # Gradescope adds these up
    assert grade(tests, MASTER, "--fail-under=100").returncode == 0


def test_mark_at_the_threshold_is_not_under_it(tmp_path: Path) -> None:
    """In floating point, 100 * 0.58 is less than 58."""
    files = {"a.txt": f"#: points = 0.58\n{SCRIPT}", "b.txt": f"#: points = 0.42\n{SCRIPT.replace('a b', 'a c')}"}
    tests = hand_in(tmp_path / "tests", files)
    assert [grade(tests, MASTER, f"--fail-under={percent}").returncode for percent in (58, 58.001)] == [0, 1]


@pytest.mark.parametrize(
    ("gets", "score", "passing", "failing"),
    [(3, 1.9999, 50, 50.0001), (6, 1.5001, 37.5025, 37.5026)],
    ids=["thirds are rounded down", "sixths are rounded up"],
)
def test_exact_or_reported_score_reaches_the_threshold(
    tmp_path: Path, gets: int, score: float, passing: float, failing: float
) -> None:
    partly_answered = SCRIPT + f"{SCRIPT.splitlines()[-1]}\n" * (gets - 1)
    tests = hand_in(tmp_path / "tests", {f"{name}.txt": partly_answered for name in "abc"} | {"d.txt": SCRIPT})
    assert [result["score"] for result in marks(tests, MASTER).values()] == [score]
    assert [grade(tests, MASTER, f"--fail-under={percent}").returncode for percent in (passing, failing)] == [0, 1]
