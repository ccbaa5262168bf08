"""Each program that writes applies the rule of formats/output_paths.py, before any work."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support import forking
from support.terminal import Terminal

from tools.dev.driver import LIMIT_SECONDS, ROOT, run

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
IS_INPUT = "the output would overwrite an input of this run"
IS_SCRIPT = "the output would overwrite this script"
IS_FOREIGN = "the trace would overwrite this file, which is not a Daadkvs trace"


def daadkvs(folder: Path, arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a subcommand in *folder*, with its file `mine` as standard input."""
    command = [sys.executable, str(ROOT / "scripts" / "subcommands.py"), *arguments.split()]
    with (folder / "mine").open() as stdin:
        return forking.run(
            command, cwd=folder, stdin=stdin, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS
        )


def contents(folder: Path) -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = tmp_path_factory.mktemp("files")
    for name in ("mine", "mine.out", "printed"):
        (made / name).write_text(SCRIPT)
    assert run(SCRIPT, "--trace=ours", "--history=ours/log", "--data-dir=data", cwd=made).status == 0
    (made / "theirs" / "trace").mkdir(parents=True)
    (made / "theirs" / "trace" / "server-1.trace").write_text("execve()\n")
    return made


@pytest.fixture
def folder(original: Path, tmp_path: Path) -> Path:
    return shutil.copytree(original, tmp_path / "files")


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--history mine", f"mine: {IS_INPUT}"),
        ("--history mine --trace new --data-dir other tour", f"mine: {IS_SCRIPT}"),
        ("--history data/clock --data-dir data", f"data/clock: {IS_INPUT}"),
        ("--history missing/log --trace ours", "missing/log: No such file or directory"),
        ("--trace theirs/trace", f"theirs/trace/server-1.trace: {IS_FOREIGN}"),
        ("report ours --svg new.svg -o mine", f"mine: {IS_SCRIPT}"),
        ("report ours --history ours/log --svg ours/log", f"ours/log: {IS_INPUT}"),
        ("report ours --shiviz ours/master.trace", f"ours/master.trace: {IS_INPUT}"),
        ("outcomes - --report mine", f"mine: {IS_INPUT}"),
        ("many -o . mine", f"mine.out: {IS_SCRIPT}"),
        ("lesson -o . tour", f"printed: {IS_SCRIPT}"),
        ("lesson -o theirs tour", f"theirs/trace/server-1.trace: {IS_FOREIGN}"),
    ],
)
def test_refusal_changes_nothing(folder: Path, arguments: str, message: str) -> None:
    before = contents(folder)
    done = daadkvs(folder, arguments)
    assert done.stderr.endswith(f"error: {message}\n")
    assert (done.returncode, done.stdout) == (1 if arguments.startswith("report") else 2, "")
    assert contents(folder) == before


@pytest.mark.long
def test_lesson_replaces_its_results_but_no_foreign_trace(folder: Path) -> None:
    shutil.copytree(folder / "ours", folder / "lesson" / "trace")
    (folder / "lesson" / "script").write_text("joinServer 3\n")
    (folder / "lesson" / "trace" / "syscalls.trace").write_text("execve()\n")
    assert daadkvs(folder, "lesson lesson/script").returncode == 0
    names = {path.name for path in (folder / "lesson" / "trace").iterdir()}
    assert names == {"log", "syscalls.trace", "master.trace", "server-3.trace"}


def test_book_empties_only_an_earlier_site(folder: Path) -> None:
    command = [sys.executable, str(ROOT / "scripts" / "book.py"), "-o", "theirs"]
    done = forking.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.stderr.endswith("error: theirs: the site would replace the files in this directory\n")


def test_report_at_the_prompt(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(folder)
    (folder / "mini.html").touch()
    with Terminal(folder, "--history", str(folder / "log"), environment={"HOME": str(folder)}) as terminal:
        assert terminal.do("report ~/mine")[-1].endswith("this script")
        assert terminal.do("report ~/log")[-1].endswith("this run")
        terminal.type("report ~/mi\t")
        terminal.until_shown("report ~/mini.html")
        terminal.type("\x03")
        terminal.until_prompt()
    assert (folder / "mine").read_text() == SCRIPT
