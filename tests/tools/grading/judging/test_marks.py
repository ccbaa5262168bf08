"""The programs in tests/submissions/mistakes.py get the marks listed in marks.toml."""

import json
import py_compile
import shutil
import sys
import tomllib
from collections.abc import Sequence
from fractions import Fraction
from importlib import import_module
from io import BytesIO, TextIOWrapper
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support import forking
from support.grades import require_namespaces

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.execution.grader import _mark_run
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.suite import read_suite
from tools.grading.results.doubts import doubt
from tools.grading.running.program import RunResult

FOLDER = ROOT / "tests" / "submissions"
PEERS = ROOT / "tests" / "support" / "peers"
SCRIPTS = sorted(path.stem for path in (FOLDER / "scripts").glob("*.txt"))
MARKS = tomllib.loads((FOLDER / "marks.toml").read_text())
HANGING = [name for name in MARKS if name.startswith("Hangs")]
TERMINATING = [name for name in MARKS if name not in HANGING]
NEED_A_PROCESS = [
    *("KeepsStateInTmp", "ListensOnAPort", "LeavesProcesses", "EndsWithStatusOne", "RefusesSpaces", "LosesItsBuffer"),
    *("DoesNothing", "PutsLate", "CrashesAtStart", "CrashesAtKill", "CrashesAtEnd"),
]
"""The other terminating programs only print, so they can run in this process."""


def expected_marks(name: str) -> dict[str, tuple[float, bool]]:
    """Return, for each script, the expected share of its points and whether it passes."""
    marks = {}
    for script in () if "no_mark" in MARKS[name] else SCRIPTS:
        mark = MARKS[name].get(script, MARKS[name].get("others", "passed")).partition(":")[0]
        share = {"passed": 1, "all": 1, "none": 0}.get(mark)
        marks[script] = round(float(Fraction(mark) if share is None else share), 4), mark == "passed"
    return marks


def grade(scripts: Path, *options: str) -> list[dict[str, Any]]:
    """Run the grader and return the submissions from its JSON."""
    require_namespaces()
    done = forking.run(
        [sys.executable, str(ROOT / "scripts" / "grade.py"), str(scripts), "--json", "-", *options],
        capture_output=True,
        text=True,
        timeout=10 * LIMIT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    found: list[dict[str, Any]] = json.loads(done.stdout)["submissions"]
    return found


def graded(names: list[str], folder: Path, visibility: str, *options: str) -> dict[str, dict[str, tuple[float, bool]]]:
    """Grade these programs, and return their marks in the form of `expected_marks`. Hidden tests have no reruns."""
    scripts = shutil.copytree(FOLDER / "scripts", folder / "scripts")
    (scripts / "tests.toml").write_text(f"[defaults]\nvisibility = '{visibility}'\n")
    for module in (FOLDER / "mistakes.py", PEERS / "right.py", PEERS / "by_id.py"):
        py_compile.compile(module, folder / "modules" / f"{module.stem}.pyc")  # once, instead of in every run
    for name in names:
        submission = shutil.copytree(folder / "modules", folder / name)
        (submission / "master.py").write_text(f"import mistakes\n\nmistakes.start({name!r})\n")
    found = grade(scripts, "--submissions", *(str(folder / name) for name in names), *options)
    return {one["name"]: {test["name"]: (test["score"], test["passed"]) for test in one["tests"]} for one in found}


def assert_marks(names: list[str], folder: Path, *options: str, visibility: str = "hidden") -> None:
    assert graded(names, folder, visibility, *options) == {name: expected_marks(name) for name in names}


@pytest.fixture(scope="module")
def cases() -> Sequence[Case]:
    return read_suite(FOLDER / "scripts").cases


@pytest.mark.long
@pytest.mark.parametrize("name", [name for name in TERMINATING if name not in NEED_A_PROCESS])
def test_marks_of_outputs(
    name: str, cases: Sequence[Case], monkeypatch: pytest.MonkeyPatch, capsysbinary: pytest.CaptureFixture[bytes]
) -> None:
    monkeypatch.syspath_prepend(PEERS)
    submission, tests = Submission(name), []
    for case in cases:
        monkeypatch.setattr(sys, "stdin", TextIOWrapper(BytesIO(b"\n".join(case.script))))
        import_module("submissions.mistakes").start(name)
        tests.append(_mark_run(submission, case, RunResult(*capsysbinary.readouterr(), "ended")))
    assert not doubt(submission, tests)
    assert {test.case.name: (test.score, test.passed) for test in tests} == expected_marks(name)


@pytest.mark.long
def test_marks_of_processes(tmp_path: Path) -> None:
    assert_marks(Random(0).sample(NEED_A_PROCESS, len(NEED_A_PROCESS)), tmp_path, "--jobs", "7")


@pytest.mark.search
def test_marks_are_independent_of_order_jobs_and_reruns(tmp_path: Path) -> None:
    assert_marks(TERMINATING[::8], tmp_path, "--jobs", "1", visibility="visible")


@pytest.mark.long
def test_hanging_programs(tmp_path: Path) -> None:
    assert_marks(HANGING, tmp_path, "--jobs", "16", "--timeout", "5")


@pytest.mark.search
def test_daadkvs_passes_with_fast_gossip(tmp_path: Path) -> None:
    command = f"{ROOT / 'master.py'} --gossip-interval 0.001 --no-pipeline"
    done = grade(FOLDER / "scripts", "--master", command, "--per-line", "0.01")
    assert [test["passed"] for test in done[0]["tests"]] == [True] * len(SCRIPTS)
