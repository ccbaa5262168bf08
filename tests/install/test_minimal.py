"""The store runs with rpyc and msgpack alone, and without the tools that are built on it. Its tests add pytest."""

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from support.interpreters import small_environment
from support.sources import HIDDEN_OR_COMPILED, copy_sources
from support.stray_files import add_backups, add_hidden_files
from support.terminal import Terminal

from base.system.process_table import descendants
from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, run_directory, state

pytestmark = pytest.mark.long

SCRIPT = ROOT / "tests" / "commands" / "all-nine-commands.txt"


@pytest.fixture
def python(tmp_path: Path) -> str:
    """Copy the sources, and return the interpreter of an environment with only rpyc, its dependencies, and msgpack."""
    copy_sources(tmp_path)
    return small_environment(tmp_path / "small")


def test_piped_script_without_the_tools(python: str, tmp_path: Path) -> None:
    for folder in ("tools", "checking", "control/remote", "scripts"):
        shutil.rmtree(tmp_path / folder)
    done = subprocess.run([python, tmp_path / "master.py"], input=SCRIPT.read_bytes(), capture_output=True)
    assert (done.stdout, done.stderr, done.returncode) == (SCRIPT.with_suffix(".out").read_bytes(), b"", 0)


def test_prompt_names_the_missing_packages_once(python: str, tmp_path: Path) -> None:
    with Terminal(tmp_path, program=[python, str(tmp_path / "master.py")]) as terminal:
        for line in ("reset", "joinServer 0", "joinClient 5 0", "put 5 k v"):
            terminal.do(line)
        assert terminal.do("get 5 k") == ["k:v"]
        assert [terminal.raw.count(name) for name in (b"prompt_toolkit", b"setproctitle", b"tqdm")] == [1, 1, 1]


@pytest.mark.parametrize("keys", ["\x1b[A", "printStore 1\x1bOD"], ids=["up", "left"])
def test_arrow_key_hint(python: str, tmp_path: Path, keys: str) -> None:
    with Terminal(tmp_path, program=[python, str(tmp_path / "master.py")]) as terminal:
        terminal.do("reset")
        terminal.end(f"{keys}\r\x1b[31mstabilize\rexit\r")
        arrow, colour = terminal.raw.split(b"error:")[1:]
        assert (b"line editing needs prompt_toolkit" in arrow, b"colour codes" in colour) == (True, True)


def test_bug_search(python: str, tmp_path: Path) -> None:
    """It runs on a terminal, where it would show a progress bar."""
    (tmp_path / "program").mkdir()
    in_folder = ["sh", "-c", 'cd "$0" && exec "$@"', str(tmp_path / "program")]
    daadkvs = [*in_folder, python, str(tmp_path / "scripts" / "subcommands.py")]
    with Terminal(tmp_path, "test", "--master", "cat", str(SCRIPT), program=daadkvs) as terminal:
        terminal.end("")
        assert b"Found failures in 1 of 1 script." in terminal.raw


@pytest.mark.parametrize("options", [[], ["--orphans"]], ids=["all", "orphans"])
def test_cleanup_without_titles(python: str, tmp_path: Path, options: list[str]) -> None:
    with MasterProcess(begin=(python, str(tmp_path / "master.py"))) as master:
        assert master.do("joinServer 0\njoinClient 5 0").errors == []
        pids, directory = descendants(master.process.pid), run_directory(master.process.pid)
        assert (len(pids), master.pids()) == (4, {})
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        if options:
            master.process.kill()
            master.process.wait()
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=directory) as visitor:
            command = [python, tmp_path / "scripts" / "subcommands.py", "cleanup", *options]
            subprocess.run(command, check=True, timeout=LIMIT_SECONDS)
            assert visitor.poll() is None
        assert ({*map(state, pids)} <= {"x", "X", "Z"}, directory.exists()) == (True, False)


@pytest.mark.parametrize("folders", [("commands", "master", "storage"), pytest.param(None, marks=pytest.mark.search)])
def test_quick_suite(folders: tuple[str, ...] | None, tmp_path: Path) -> None:
    """Collect all quick tests, and run those in these folders, or all.

    If a test fails only here, its subprocess probably needs a package; see support/missing_packages.py. Or else
    it reads files that tools have left among the scripts.
    """
    pytest_modules = ("pytest", "_pytest", "py", "iniconfig", "packaging", "pluggy", "pygments")
    python = small_environment(tmp_path / "small", extra_modules=pytest_modules)
    copy = tmp_path / "checkout"
    copy.mkdir()
    copy_sources(copy)
    for name in ("docs", "examples", "tests"):
        shutil.copytree(ROOT / name, copy / name, ignore=HIDDEN_OR_COMPILED, dirs_exist_ok=True)
    stored = "tests/promises/stored"  # records of marks are hidden files
    shutil.copytree(ROOT / stored, copy / stored, dirs_exist_ok=True)
    for pattern in ("Makefile", "pyproject.toml", "requirements*.txt", "*.md"):
        for file in ROOT.glob(pattern):
            shutil.copy2(file, copy)
    for folder in ("commands", "schedules", "transcripts"):
        add_hidden_files(copy / "tests" / folder, "mine")
    add_backups(copy / "tests" / "commands", "lines-that-end-in-crlf")
    others = [path.name for path in (copy / "tests").iterdir() if folders and path.name not in folders]
    command = [python, "-m", "pytest", "-rfEp", "--skip-logic", *(f"--deselect=tests/{name}" for name in others)]
    done = subprocess.run(command, cwd=copy, capture_output=True, text=True)
    assert done.returncode == 0, re.sub(r"(?m)^PASSED .*\n", "", done.stdout) + done.stderr
    passed = {ROOT / name for name in re.findall(r"(?m)^PASSED (.*?)::", done.stdout)}
    assert passed >= {*SCRIPT.parent.glob("[!.]*.txt")}
    assert {file.parent.name for file in passed} >= {"storage", "master"}
    assert re.search("hypothesis.*pyte.*pip install -r requirements.txt", done.stdout.splitlines()[-2])
