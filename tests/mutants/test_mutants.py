"""Mutation tests: every deliberate bug must be caught, by the failure that it should cause.

Each mutant changes a few words in a copy of the project, where a test or the simulator must then fail as it says.
Any other failure, such as a crash or a timeout, doesn't count. The simulator replays the mutant's shrunk schedule from
tests/schedules/, and with --search it must also find the bug among a few thousand random schedules. There the store
may raise an exception of its own before an invariant is violated, which counts too.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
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
    play,
    replication,
    runtime,
    siblings,
)
from mutants.mutant import Catcher, Mutant
from support import forking
from support.sources import FOLDERS, link

from scripts.dev.driver import ROOT
from tools.grading.running.folders import visible_entries

SCHEDULES = ROOT / "tests" / "schedules"
PARTS = ("*.py", "__pycache__", *FOLDERS, "examples", "tests", "pyproject.toml")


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
    *play.MUTANTS,
]


PRELOADED = ("pytest", "hypothesis.stateful", "rpyc", "msgpack", "ssl")
"""What a catcher's process has imported in advance. None of it may be ours, or the mutant would have no effect."""

HANG_SECONDS = 10


def name_of(mutant: Mutant) -> str:
    return mutant.name.replace(" ", "-")


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy the source and the tests, including compiled files and their timestamps."""
    folder = tmp_path_factory.mktemp("mutants")
    ignore = shutil.ignore_patterns(".*", "*.pyc.*")
    for path in (path for pattern in PARTS for path in ROOT.glob(pattern)):
        if path.is_dir():
            shutil.copytree(path, folder / path.name, copy_function=link, ignore=ignore)
        else:
            link(str(path), str(folder / path.name))
    return folder


@contextmanager
def applied(mutant: Mutant, project: Path) -> Iterator[None]:
    file = project / mutant.file
    text = mutated = file.read_text()
    for right, wrong in mutant.edits:
        assert mutated.count(right) == 1
        mutated = mutated.replace(right, wrong)
    replace(file, mutated)
    try:
        yield
    finally:
        replace(file, text)


def replace(file: Path, text: str) -> None:
    """Replace a hard link by a new file. Its compiled form goes too: it may have the same size and time."""
    for path in (file, *file.parent.glob(f"__pycache__/{file.stem}.*")):
        path.unlink()
    file.write_text(text)


def python(project: Path, *arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    command, environment = [sys.executable, *arguments], os.environ | variables
    return forking.run(command, preload=PRELOADED, cwd=project, env=environment, capture_output=True, text=True)


def run_catcher(mutant: Mutant, catcher: Catcher, project: Path) -> subprocess.CompletedProcess[str]:
    if catcher.test is None:
        return python(project, "scripts/simulate.py", "--replay", schedule_of(mutant))
    options = ("-x", "--tb=short", "--show-capture=no", "--disable-warnings", "--hypothesis-profile=unshrunk")
    variables = {"DAADKVS_PATIENCE": str(HANG_SECONDS)} if catcher.hangs else {}
    return python(project, "-m", "pytest", *options, f"tests/{catcher.test}", *catcher.options, **variables)


def failure_in(output: str) -> str:
    """Return the simulator's violated invariant, or the innermost statement of a test's traceback with its error."""
    found = re.search(r"^InvariantError: .*|(?:^    .*\n)+(?:^E .*\n)+", output, re.MULTILINE)
    return found[0] if found else ""


def assert_caught(mutant: Mutant, catcher: Catcher, project: Path) -> None:
    with applied(mutant, project):
        done = run_catcher(mutant, catcher, project)
    assert done.returncode == 1, done.stdout + done.stderr
    assert catcher.failure in failure_in(done.stdout), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.parametrize("mutant", MUTANTS, ids=name_of)
def test_mutant_is_caught(mutant: Mutant, project: Path, pytestconfig: pytest.Config) -> None:
    assert_caught(mutant, mutant.catcher, project)
    if mutant.catcher.test is None and pytestconfig.getoption("--search"):
        with applied(mutant, project):
            done = python(project, "scripts/simulate.py", "--schedules", "4000", "--no-shrink")
        assert re.search(r"^seed \d+: \w+Error: ", done.stdout, re.MULTILINE), done.stdout + done.stderr


@pytest.mark.long
@pytest.mark.parametrize("mutant", [mutant for mutant in MUTANTS if mutant.differential], ids=name_of)
def test_random_scripts_catch_batch_mutants(mutant: Mutant, project: Path) -> None:
    assert_caught(mutant, mutant.differential, project)


@pytest.mark.long
@pytest.mark.parametrize("mutant", MUTANTS[:2], ids=name_of)
def test_unmodified_copy_passes(mutant: Mutant, project: Path) -> None:
    done = run_catcher(mutant, mutant.catcher, project)
    assert done.returncode == 0, done.stdout + done.stderr


def schedule_of(mutant: Mutant) -> Path:
    """Return the path of the mutant's shrunk schedule."""
    return SCHEDULES / (re.sub("[^a-z0-9]+", "-", mutant.name) + ".txt")


def test_every_schedule_has_a_mutant() -> None:
    assert visible_entries(SCHEDULES) == sorted(schedule_of(one) for one in MUTANTS if one.catcher.test is None)


@pytest.mark.long
def test_every_mutant_applies() -> None:
    """The code and the test that a mutant names exist. This is marked long so that a student's edit can't fail it."""
    quoted = [(one, right) for one in MUTANTS for right, _ in one.edits]
    assert [one.name for one, right in quoted if (ROOT / one.file).read_text().count(right) != 1] == []
    tests = [catcher.test for one in MUTANTS for catcher in (one.catcher, one.differential) if catcher and catcher.test]
    for test in tests:
        file, name = re.split(r"::|\[", test)[:2]
        assert re.search(rf"\b{name}\b", (ROOT / "tests" / file).read_text()), test
