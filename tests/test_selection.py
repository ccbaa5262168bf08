"""Which tests each way of calling pytest selects, tried with conftest.py in a small copy of the suite."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
from support.sources import copy_sources

from tools.dev.driver import ROOT

pytestmark = pytest.mark.long

SCRIPT, RIGHT, WRONG = "joinServer 0\njoinClient 5 0\nget 5 k\n", "k:ERR_KEY\n", "k:v\n"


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
    for name, output in (("right", RIGHT), ("wrong", WRONG)):
        (folder / f"tests/commands/{name}.txt").write_text(SCRIPT)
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


def test_no_pair_is_skipped(project: Path, tmp_path: Path) -> None:
    copy = shutil.copytree(project, tmp_path / "project")
    wrong = [f"{folder}/wrong" for folder in ("mine", "mine/deeper", "build", ".hidden")]  # pytest skips the last two
    files = {f"{name}.txt": SCRIPT for name in wrong} | {f"{name}.out": WRONG for name in wrong}
    files |= {"mine/test_bytes.txt": f"# caf\xe9\n{SCRIPT}", "mine/test_bytes.out": RIGHT, "mine/README.md": ""}
    files |= {"a.in": SCRIPT, "a.out": RIGHT, "mine/b.txt": SCRIPT}
    files |= {"c.TXT": SCRIPT, "c.out": WRONG, "d.TXT": SCRIPT, "d.OUT": WRONG}  # wrong even if the disk ignores case
    for name, text in files.items():
        path = copy / "tests/commands" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text, "latin-1")
    printed = subprocess.run([sys.executable, "-m", "pytest", "-rfEp"], cwd=copy, capture_output=True, text=True).stdout
    failed, passed = (
        {*re.findall(rf"(?m)^{word} tests/commands/(.*?)\.\w+::", printed)} for word in ("FAILED", "PASSED")
    )
    assert (failed, passed) == ({"wrong", *wrong, "a", "mine/b", "c", "d"}, {"right", "mine/test_bytes"}), printed
    assert "commands/a.txt is missing" in printed and "commands/mine/b.out is missing" in printed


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
