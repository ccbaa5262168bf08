"""Which tests each way of calling pytest selects, tried with conftest.py in a small copy of the suite."""

import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from importlib import import_module
from pathlib import Path

import pytest
from support.nested_pytest import run_pytest
from support.sources import copy_sources, copy_test_support
from support.stray_files import add_backups, add_hidden_files

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long

SCRIPT, RIGHT, WRONG = "joinServer 0\njoinClient 5 0\nget 5 k\n", "k:ERR_KEY\n", "k:v\n"


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Make a suite with a test of each tier, and two pairs in tests/commands/, one with a wrong output."""
    folder = tmp_path_factory.mktemp("project")
    copy_sources(folder)
    copy_test_support(folder)
    marked = "".join(f"@pytest.mark.{tier}\ndef test_{tier}(): ...\n" for tier in ("long", "search"))
    (folder / "tests/test_tiers.py").write_text(f"import pytest\ndef test_quick(): ...\n{marked}")
    (folder / "tests/commands").mkdir()
    for name, output in (("right", RIGHT), ("wrong", WRONG)):
        (folder / f"tests/commands/{name}.txt").write_text(SCRIPT)
        (folder / f"tests/commands/{name}.out").write_text(output)
    return folder


@pytest.mark.parametrize(
    ("arguments", "summary"),
    [
        ("tests", "1 failed, 2 passed, 2 deselected"),
        (".", "1 failed, 2 passed, 2 deselected"),
        ("tests --all", "1 failed, 3 passed, 1 deselected"),
        ("tests --search", "1 failed, 4 passed"),
        ("tests/test_tiers.py", "2 passed, 1 deselected"),
        ("tests/commands", "1 failed, 1 passed"),
    ],
)
def test_selection(project: Path, arguments: str, summary: str) -> None:
    _, printed = run_pytest(project, *arguments.split())
    assert printed.splitlines()[-1].startswith(f"{summary} in "), printed
    assert ("--all adds" in printed) == ("2 deselected" in summary)


@pytest.fixture
def commands(project: Path, tmp_path: Path) -> Path:
    """Copy the project, and return its tests/commands/."""
    return shutil.copytree(project, tmp_path / "project") / "tests/commands"


def run_pairs(commands: Path, files: dict[str, str], *options: str) -> tuple[set[str], set[str], str]:
    """Add files to the folder, and return the pairs that fail, those that pass, and pytest's output."""
    for name, text in files.items():
        (commands / name).parent.mkdir(parents=True, exist_ok=True)
        (commands / name).write_text(text, "latin-1")
    _, printed = run_pytest(commands.parents[1], "-rfEp", *options)
    failed, passed = (
        {*re.findall(rf"(?m)^{word} tests/commands/(.*?)\.\w+::", printed)} for word in ("FAILED", "PASSED")
    )
    return failed, passed, printed


def test_no_pair_is_skipped(commands: Path) -> None:
    wrong = [f"{folder}/wrong" for folder in ("mine", "mine/deeper", "__mine", "build")]  # pytest's default skips build
    files = {f"{name}.txt": SCRIPT for name in wrong} | {f"{name}.out": WRONG for name in wrong}
    files |= {"mine/test_bytes.txt": f"# caf\xe9\n{SCRIPT}", "mine/test_bytes.out": RIGHT, "mine/README.md": ""}
    files |= {"mine/b.txt": SCRIPT}
    misnamed = {f"a{number}": suffix for number, suffix in enumerate((".in", "", ".cmd", ".txt.rtf"))}
    for name, suffix in misnamed.items():
        files |= {name + suffix: SCRIPT, f"{name}.out": RIGHT}
    files |= {"c.TXT": SCRIPT, "c.out": WRONG, "d.TXT": SCRIPT, "d.OUT": WRONG}  # wrong even if the disk ignores case
    files |= {"E.IN": SCRIPT, "e.out": RIGHT, "in/f.in": SCRIPT, "out/f.out": RIGHT}
    failed, passed, printed = run_pairs(commands, files)
    assert failed == {"wrong", *wrong, *misnamed, "mine/b", "c", "d", "e", "out/f"}, printed
    assert passed == {"right", "mine/test_bytes"}, printed
    assert "commands/e.txt is missing" in printed and "commands/mine/b.out is missing" in printed


@pytest.mark.parametrize("add", [add_hidden_files, add_backups])
def test_stray_files_are_not_tests(commands: Path, add: Callable[[Path, str], None]) -> None:
    add(commands, "right")
    failed, passed, printed = run_pairs(commands, {})
    assert (failed, passed) == ({"wrong"}, {"right"}), printed


def test_pytest_can_ignore_pairs(commands: Path) -> None:
    files = {f"{folder}/draft.txt": SCRIPT for folder in ("build", "dist", "venv")} | {"venv/pyvenv.cfg": ""}
    options = ("--ignore=tests/commands/build", "--ignore-glob=*/commands/dist", "--ignore=tests/commands/wrong.txt")
    failed, passed, printed = run_pairs(commands, files, *options)
    assert (failed, passed) == (set(), {"right"}), printed


def test_only_pairs_reach_other_tests(commands: Path) -> None:
    """A script without its output fails its own test alone, which `--ignore` can leave out."""
    add_hidden_files(commands, "right")
    (commands / "draft.txt").write_text(SCRIPT)
    other = shutil.copy(ROOT / "tests/master/test_command_files.py", commands.parent)
    *_, printed = run_pairs(
        commands, {}, f"{other}::test_no_other_output_is_possible", "--collect-only", "--verbosity=-1"
    )
    assert re.findall(r"(?m)\[(.*)\]$", printed) == ["right", "wrong"]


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
    "skipped_lookup": "from scripts.dev import driver\ndef test(tmp_path): assert not driver.processes(tmp_path)",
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
