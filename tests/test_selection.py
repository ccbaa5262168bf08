"""Which tests each way of calling pytest selects, tried with conftest.py in a small copy of the suite."""

from __future__ import annotations

import shutil
import subprocess
import sys
from importlib import import_module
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


def pytest_without(packages: list[str], project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    program = f"import sys, pytest; sys.modules.update(dict.fromkeys({packages})); sys.exit(pytest.main())"
    return subprocess.run([sys.executable, "-c", program, *arguments], cwd=project, capture_output=True, text=True)


def test_missing_required_packages_are_named(project: Path) -> None:
    done = pytest_without(["rpyc", "msgpack", "tqdm"], project)
    (line,) = (done.stdout + done.stderr).splitlines()
    assert ("rpyc, msgpack;" in line, done.returncode) == (True, 1)


IMPORTS = {
    "skipped_file": "import support.terminal",
    "skipped_fixture": "import pytest\n@pytest.fixture\ndef bar(): import tqdm\ndef test(bar): ...",
    "skipped_lookup": "from tools.dev import driver\ndef test(tmp_path): assert not driver.processes(tmp_path)",
    "wrong_module": "import control.misspelt",
    "wrong_name": "def test(): from jsonschema import misspelt",
    "wrong_package": "def test(): import misspelt",
    "wrong_submodule": "def test(): import jsonschema.misspelt",
}


def test_only_missing_packages_are_skipped(project: Path) -> None:
    import_module("jsonschema")  # the one that is not missing
    arguments = ["--continue-on-collection-errors"]
    for name, text in IMPORTS.items():  # without the prefix test_, the other runs don't collect them
        (project / f"tests/{name}.py").write_text(text)
        arguments.append(f"tests/{name}.py")
    missing = ["pyte", "setproctitle", "tqdm"]
    *_, advice, summary = pytest_without(missing, project, *arguments).stdout.splitlines()
    assert summary.startswith("3 failed, 3 skipped, 1 error in ")
    assert "pyte, setproctitle, tqdm; run `pip install -r requirements.txt`" in advice
    assert "\n4 failed, 3 errors in " in pytest_without(missing, project, *arguments, "--fail-on-skip").stdout
