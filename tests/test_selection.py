"""Which tests each way of calling pytest selects, tried with conftest.py in a small copy of the suite."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.sources import copy_sources

from tools.dev.driver import ROOT

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Make a suite of a quick test, a long one, and two pairs in tests/commands/, one with a wrong output."""
    folder = tmp_path_factory.mktemp("project")
    copy_sources(folder)
    shutil.copytree(ROOT / "tests/support", folder / "tests/support", ignore=shutil.ignore_patterns("*.pyc.*"))
    for name in ("pyproject.toml", "tests/conftest.py"):
        shutil.copy(ROOT / name, folder / name)
    (folder / "tests/test_two.py").write_text("import pytest\ndef test_a(): ...\n@pytest.mark.long\ndef test_b(): ...")
    (folder / "tests/commands").mkdir()
    for name, output in (("right", "k:ERR_KEY\n"), ("wrong", "k:v\n")):
        (folder / f"tests/commands/{name}.txt").write_text("joinServer 0\njoinClient 5 0\nget 5 k\n")
        (folder / f"tests/commands/{name}.out").write_text(output)
    return folder


@pytest.mark.parametrize(
    ("arguments", "summary"),
    [
        ("tests", "1 failed, 2 passed, 1 deselected"),
        (".", "1 failed, 2 passed, 1 deselected"),
        ("tests --all", "1 failed, 3 passed"),
        ("tests/test_two.py", "2 passed"),
        ("tests/commands", "1 failed, 1 passed"),
    ],
)
def test_selection(project: Path, arguments: str, summary: str) -> None:
    command = [sys.executable, "-m", "pytest", *arguments.split()]
    printed = subprocess.run(command, cwd=project, capture_output=True, text=True).stdout
    assert printed.splitlines()[-1].startswith(f"{summary} in "), printed
    assert ("--all adds" in printed) == ("deselected" in summary)


def test_missing_packages_are_named(project: Path) -> None:
    program = "import sys, pytest; sys.modules.update(pyte=None, tqdm=None); pytest.main([])"
    done = subprocess.run([sys.executable, "-c", program], cwd=project, capture_output=True, text=True)
    (line,) = (done.stdout + done.stderr).splitlines()
    assert ("tqdm, pyte" in line, done.returncode) == (True, 1)
