"""Mutation tests: every deliberate bug must be caught.

Each mutant changes one line in a copy of the project, where a test or the simulator must then fail. The simulator has
to report a violated invariant; a crash doesn't count. It replays the mutant's shrunk schedule from tests/schedules/,
and with --search it must also find the bug among a few thousand random schedules.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from mutants import (
    batches,
    checkers,
    clocks,
    explanations,
    gossip,
    grading,
    persistence,
    replication,
    runtime,
    siblings,
)
from mutants.mutant import SIMULATOR, Mutant, pytest_run
from support.sources import FOLDERS

from tools.dev.driver import ROOT

SCHEDULES = ROOT / "tests" / "schedules"
PARTS = ("*.py", "__pycache__", *FOLDERS, "tests", "pyproject.toml")


MUTANTS = [
    *replication.MUTANTS,
    *batches.MUTANTS,
    *gossip.MUTANTS,
    *clocks.MUTANTS,
    *siblings.MUTANTS,
    *runtime.MUTANTS,
    *persistence.MUTANTS,
    *explanations.MUTANTS,
    *checkers.MUTANTS,
    *grading.MUTANTS,
]


def copy(folder: Path) -> None:
    """Copy the source and the tests, including compiled files and their timestamps."""
    for pattern in PARTS:
        for path in ROOT.glob(pattern):
            if path.is_dir():
                shutil.copytree(path, folder / path.name, copy_function=link)
            else:
                link(str(path), str(folder / path.name))


def link(path: str, to: str) -> None:
    """Hard-link a file if possible. Unlink the copy before changing it."""
    try:
        os.link(path, to)
    except OSError:  # another file system
        shutil.copy2(path, to)


def run(folder: Path, catcher: tuple[str, ...]) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"DAADKVS_PATIENCE": "15"}  # a mutant may hang
    command = [sys.executable, *catcher]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    "mutant",
    [
        # Replaying a schedule takes a second; running a test takes longer.
        pytest.param(mutant, marks=() if mutant.catcher is SIMULATOR else pytest.mark.long)
        for mutant in MUTANTS
    ],
    ids=lambda mutant: mutant.name.replace(" ", "-"),
)
def test_mutant_is_caught(mutant: Mutant, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    make(mutant, tmp_path)
    if mutant.catcher is not SIMULATOR or request.config.getoption("--search"):
        assert_catches(tmp_path, mutant.catcher)
    if mutant.catcher is SIMULATOR:
        done = run(tmp_path, ("scripts/simulate.py", "--replay", str(schedule_of(mutant))))
        assert done.returncode == 1, done.stdout + done.stderr
        assert re.search("^InvariantError: ", done.stdout, re.MULTILINE), done.stdout


@pytest.mark.long
@pytest.mark.parametrize(
    "mutant", [mutant for mutant in MUTANTS if mutant.differential], ids=lambda mutant: mutant.name.replace(" ", "-")
)
def test_random_scripts_catch_batch_mutants(mutant: Mutant, tmp_path: Path) -> None:
    make(mutant, tmp_path)
    assert_catches(tmp_path, mutant.differential)


def make(mutant: Mutant, folder: Path) -> None:
    """Copy the project and apply the mutant."""
    copy(folder)
    file = folder / mutant.file
    text = file.read_text()
    assert text.count(mutant.right) == 1, f"{mutant.file} has {text.count(mutant.right)} times {mutant.right!r}"
    file.unlink()
    file.write_text(text.replace(mutant.right, mutant.wrong))


def assert_catches(folder: Path, catcher: tuple[str, ...]) -> None:
    done = run(folder, catcher)
    assert done.returncode == 1, done.stdout + done.stderr
    assert re.search("^(seed .*: InvariantError: |FAILED tests/)", done.stdout, re.MULTILINE), done.stdout


def schedule_of(mutant: Mutant) -> Path:
    """Return the path of the mutant's shrunk schedule."""
    return SCHEDULES / (re.sub("[^a-z0-9]+", "-", mutant.name) + ".txt")


def test_every_schedule_has_a_mutant() -> None:
    assert sorted(SCHEDULES.iterdir()) == sorted(schedule_of(m) for m in MUTANTS if m.catcher is SIMULATOR)


@pytest.mark.long
def test_unmodified_copy_passes(tmp_path: Path) -> None:
    """Otherwise a broken copy would appear to catch every mutant."""
    copy(tmp_path)
    for catcher in (("scripts/simulate.py", "--schedules", "100"), pytest_run("tests/test_router.py")):
        done = run(tmp_path, catcher)
        assert done.returncode == 0, done.stdout + done.stderr


def test_every_mutant_applies() -> None:
    """Detect quickly that the code or the test file that a mutant names has changed."""
    assert [one.name for one in MUTANTS if (ROOT / one.file).read_text().count(one.right) != 1] == []
    paths = {arg.partition("::")[0] for one in MUTANTS for arg in (*one.catcher, *one.differential) if ".py" in arg}
    assert [path for path in paths if not (ROOT / path).exists()] == []
