"""Each program that writes applies the rule of control/output_paths.py, before any work."""

import resource
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from support import forking
from support.terminal import Terminal

from scripts.dev.driver import LIMIT_SECONDS, ROOT, run

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
IS_INPUT = "the output would overwrite an input of this run"
IS_SCRIPT = "the output would overwrite this script"
IS_USERS = "this is not an unchanged output of Daadkvs"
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
    (made / "lesson").mkdir()
    for name in ("report.html", "lesson/history", "lesson/mine.out"):
        (made / name).write_text("<!DOCTYPE html>\n<title>Three weeks of work</title>\n")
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
        ("report ours", f"report.html: {IS_USERS}; move it, or name an output"),
        ("report ours ours", f"report.html: {IS_USERS}; move it, or name an output"),
        ("lesson tour", f"lesson/history: {IS_USERS}; move it, or name another folder with -o"),
        ("outcomes - --report mine", f"mine: {IS_INPUT}"),
        ("many -o . mine", f"mine.out: {IS_SCRIPT}"),
        ("many -o lesson mine", f"lesson/mine.out: {IS_USERS}; move it, or name another folder with -o"),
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
    (folder / "lesson" / "history").unlink()
    shutil.copytree(folder / "ours", folder / "lesson" / "trace")
    (folder / "lesson" / "script").write_text("joinServer 3\n")
    (folder / "lesson" / "trace" / "syscalls.trace").write_text("execve()\n")
    assert daadkvs(folder, "lesson lesson/script").returncode == 0
    names = {path.name for path in (folder / "lesson" / "trace").iterdir()}
    assert names == {"log", "syscalls.trace", "master.trace", "server-3.trace"}


@pytest.mark.long
def test_own_output_is_replaced_until_it_is_edited(folder: Path) -> None:
    (folder / "report.html").unlink()
    for arguments in ("report ours", "report ours ours", "report ours", "lesson -o new mine", "lesson -o new tour"):
        assert daadkvs(folder, arguments).returncode == 0
    (folder / "new" / "script").write_text(edited := f"{SCRIPT}printStore 0\n")
    assert daadkvs(folder, "lesson -o new new/script").returncode == 0
    assert f"new/script: {IS_USERS}" in daadkvs(folder, "lesson -o new tour").stderr
    assert (folder / "new" / "script").read_text() == edited


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "output"),
    [
        ("report ours", "report.html"),
        ("outcomes mine --report page.html", "page.html"),
        ("autograder tests", "autograder.zip"),
        ("many -o new tests", "new/large.out"),
        ("lesson -o new tests/large.txt", "new/printed"),
    ],
)
def test_failed_write_leaves_the_earlier_output(folder: Path, arguments: str, output: str) -> None:
    (folder / "report.html").unlink()
    (folder / "tests").mkdir()
    (folder / "tests" / "large.txt").write_text(SCRIPT.replace(" v", " " + "v" * 200) + "get 5 k\n" * 10)
    assert daadkvs(folder, arguments).returncode == 0
    earlier = (folder / output).read_bytes()
    command = [sys.executable, "-B", ROOT / "scripts" / "subcommands.py", *arguments.split()]
    leave_no_room = partial(resource.setrlimit, resource.RLIMIT_FSIZE, (1000, 1000))  # fails like a full disk
    done = subprocess.run(command, cwd=folder, capture_output=True, preexec_fn=leave_no_room, timeout=LIMIT_SECONDS)
    assert done.returncode and done.stderr.endswith(b": File too large\n") and b"Traceback" not in done.stderr
    assert (folder / output).read_bytes() == earlier
    assert daadkvs(folder, arguments).returncode == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "start"),
    [
        ("mine --history /dev/stdout", '{"history"'),
        ("report ours --svg /dev/fd/1", "<svg"),
        ("outcomes mine --report /dev/stdout", "<!DOCTYPE"),
    ],
)
def test_output_to_stdout_is_appended(folder: Path, arguments: str, start: str) -> None:
    (log := folder / "log").write_text("last week\n")
    command = [sys.executable, str(ROOT / "scripts" / "subcommands.py"), *arguments.split()]
    with log.open("a") as stdout:
        subprocess.run(command, cwd=folder, stdout=stdout, check=True, timeout=LIMIT_SECONDS)
    assert log.read_text("utf-8").startswith(f"last week\n{start}")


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
        assert IS_USERS in " ".join(terminal.do("report"))
        terminal.type("report ~/mi\t")
        terminal.until_shown("report ~/mini.html")
        terminal.type("\x03")
        terminal.until_prompt()
    assert (folder / "mine").read_text() == SCRIPT
