"""The programs in tests/submissions/mistakes.py get the marks listed in marks.toml."""

import json
import shutil
import sys
import tomllib
from fractions import Fraction
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support import forking
from support.grades import require_namespaces

from scripts.dev.driver import LIMIT_SECONDS, ROOT

FOLDER = ROOT / "tests" / "submissions"
SCRIPTS = sorted(path.stem for path in (FOLDER / "scripts").glob("*.txt"))
MARKS = tomllib.loads((FOLDER / "marks.toml").read_text())
HANGING = [name for name in MARKS if name.startswith("Hangs")]
TERMINATING = [name for name in MARKS if name not in HANGING]


def expected_marks(name: str) -> dict[str, tuple[float, bool]]:
    """Return, for each script, the expected share of its points and whether it passes."""
    marks = {}
    for script in () if "no_mark" in MARKS[name] else SCRIPTS:
        mark = MARKS[name].get(script, MARKS[name].get("others", "passed")).partition(":")[0]
        share = {"passed": 1, "all": 1, "none": 0}.get(mark)
        marks[script] = round(float(Fraction(mark) if share is None else share), 4), mark == "passed"
    return marks


def grade(*options: str) -> list[dict[str, Any]]:
    """Run the grader and return the submissions from its JSON."""
    require_namespaces()
    done = forking.run(
        [sys.executable, str(ROOT / "scripts" / "grade.py"), str(FOLDER / "scripts"), "--json", "-", *options],
        capture_output=True,
        text=True,
        timeout=10 * LIMIT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    found: list[dict[str, Any]] = json.loads(done.stdout)["submissions"]
    return found


def graded(names: list[str], folder: Path, *options: str) -> dict[str, dict[str, tuple[float, bool]]]:
    """Grade these programs, and return their marks in the form of `expected_marks`."""
    for name in names:
        submission = folder / name
        shutil.copytree(ROOT / "tests" / "support" / "peers", submission)
        shutil.copy(FOLDER / "mistakes.py", submission)
        (submission / "master.py").write_text(f"import mistakes\n\nmistakes.start({name!r})\n")
    found = grade("--submissions", *(str(folder / name) for name in names), *options)
    return {one["name"]: {test["name"]: (test["score"], test["passed"]) for test in one["tests"]} for one in found}


def assert_marks(names: list[str], folder: Path, *options: str) -> None:
    assert graded(names, folder, *options) == {name: expected_marks(name) for name in names}


@pytest.mark.long
def test_marks(tmp_path: Path) -> None:
    assert_marks(Random(0).sample(TERMINATING, len(TERMINATING)), tmp_path, "--jobs", "7")


@pytest.mark.long
def test_marks_are_independent_of_order_and_jobs(tmp_path: Path) -> None:
    assert_marks(TERMINATING[::8], tmp_path, "--jobs", "1")


@pytest.mark.long
def test_hanging_programs(tmp_path: Path) -> None:
    assert_marks(HANGING, tmp_path, "--jobs", "16", "--timeout", "5")


@pytest.mark.long
def test_daadkvs_passes_with_fast_gossip(tmp_path: Path) -> None:
    command = f"{ROOT / 'master.py'} --gossip-interval 0.001 --no-pipeline"
    done = grade("--master", command, "--per-line", "0.01")
    assert [test["passed"] for test in done[0]["tests"]] == [True] * len(SCRIPTS)
