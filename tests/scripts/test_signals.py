"""A tool that is stopped by a signal leaves no process, and no half of an output."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from support import tiers
from support.grades import SCRIPT, grade, hand_in

from base.system.process_table import activity, children, descendants
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run_directory, send_signal, state, wait_until

pytestmark = pytest.mark.long

STATUSES = {signal.SIGINT: 130, signal.SIGTERM: -signal.SIGTERM, signal.SIGHUP: -signal.SIGHUP}
"""The exit status of a tool, as `subprocess` reports it."""

ENDLESS = "joinServer 0\njoinServer 1\njoinClient 5 0\nshapeConnection 0 1 500ms\n" + "put 5 k v\nstabilize\n" * 5000

each_tool = pytest.mark.parametrize("tool", ["many", "lesson"])
only_linux = pytest.mark.skipif(sys.platform != "linux", reason="not applicable: only Linux has a parent-death signal")


def has_ended(*pids: int) -> bool:
    return all(state(pid) in "xXZ" for pid in pids)


@contextmanager
def started(*command: str | Path, cwd: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Start a command in a process group of its own, and kill that group at the end."""
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd=cwd, stdin=pipe, stdout=pipe, stderr=pipe, process_group=0) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def running(tool: str, folder: Path, *wrapper: str) -> Iterator[tuple[subprocess.Popen[bytes], list[int]]]:
    """Start a tool on a script that takes hours, and yield it and its masters once they have started servers.

    At the end, wait until those runs have left nothing.
    """
    (folder / "endless.txt").write_text(ENDLESS)
    more = ["endless.txt", "--jobs=2", "--time-limit=9999"] if tool == "many" else []
    with started(
        *wrapper, sys.executable, ROOT / "scripts" / f"{tool}.py", "endless.txt", *more, cwd=folder
    ) as process:

        def masters() -> list[int]:
            return [pid for pid in children(process.pid) if len(descendants(pid)) >= 6]

        wait_until(lambda: len(masters()) == (2 if more else 1), "the clusters")
        pids, directories = descendants(process.pid), [*map(run_directory, masters())]
        yield process, masters()
        wait_until(lambda: has_ended(*pids) and not any(map(Path.exists, directories)), "the end of the runs")


@pytest.mark.parametrize(
    ("tool", "signum", "send"),
    [
        ("many", signal.SIGINT, os.killpg),
        ("many", signal.SIGTERM, os.kill),
        ("lesson", signal.SIGINT, os.kill),
        ("lesson", signal.SIGHUP, os.killpg),
    ],
    ids=["many, Ctrl-C", "many, SIGTERM", "lesson, SIGINT", "lesson, SIGHUP to the group"],
)
def test_masters_end_before_the_tool(tool: str, signum: signal.Signals, send, tmp_path: Path) -> None:
    with running(tool, tmp_path) as (process, masters):
        directories = [*map(run_directory, masters)]
        send(process.pid, signum)
        assert process.wait(LIMIT_SECONDS) == STATUSES[signum]
        assert has_ended(*masters) and not any(map(Path.exists, directories))
        assert process.communicate() == (b"", b"")


def test_master_that_does_not_react_is_killed(tmp_path: Path) -> None:
    with running("lesson", tmp_path) as (process, (master,)):
        send_signal(master, signal.SIGSTOP, "the master")
        process.terminate()
        assert process.wait(LIMIT_SECONDS) == -signal.SIGTERM
        assert has_ended(master)


@each_tool
def test_ignored_sighup_stays_ignored(tool: str, tmp_path: Path) -> None:
    with running(tool, tmp_path, "sh", "-c", 'trap "" HUP; exec "$@"', "sh") as (process, masters):
        os.killpg(process.pid, signal.SIGHUP)
        for master in masters:
            os.kill(master, signal.SIGTERM)
        output, _ = process.communicate(timeout=LIMIT_SECONDS)
        assert (process.returncode, output.count(b"status 143")) == ((1, 2) if tool == "many" else (143, 0))


@only_linux
@each_tool
def test_masters_end_with_a_killed_tool(tool: str, tmp_path: Path) -> None:
    with running(tool, tmp_path) as (process, _):
        process.kill()


@only_linux
@pytest.mark.parametrize("has_begun", [False, True], ids=["while it starts", "while it computes"])
def test_analysis_ends_with_its_caller(has_begun: bool) -> None:
    """The analysis of this script would take hours."""
    program = """if True:
        import daadkvs
        lines = [f"joinServer {n}\\njoinClient 1{n} {n}" for n in range(5)]
        lines += [f"put 1{n % 5} k{n % 3} {n}\\nget 1{n % 4} k{n % 2}" for n in range(1500)]
        daadkvs.outcomes("\\n".join(lines), limit=10**9, deaths=1)
    """
    with started(sys.executable, "-c", program, cwd=ROOT) as caller:
        wait_until(lambda: children(caller.pid), "the analysis")
        (child,) = children(caller.pid)
        if has_begun:
            wait_until(lambda: activity(child)[0] > 1, "a second of computation")
        else:
            wait_until(lambda: b"outcomes.py" in Path(f"/proc/{child}/cmdline").read_bytes(), "its program")
        caller.kill()
        wait_until(lambda: has_ended(child), "the end of the analysis")


SIGNAL_AT_OPEN = """
import os, runpy, sys
signum, opening, sys.argv = int(sys.argv[1]), sys.argv[2], sys.argv[3:]
def hook(event, arguments):
    if event == "open" and opening in "{} {}".format(*arguments):
        os.kill(os.getpid(), signum)
sys.addaudithook(hook)
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs a program, and sends it a signal when it opens a file, which is given as a part of "PATH MODE"."""


def interrupt(signum: int, opening: str, tool: str, *arguments: str | Path) -> int:
    """Run a tool, with a signal when it opens a certain file, and return its exit status."""
    command = [sys.executable, "-c", SIGNAL_AT_OPEN, f"{signum:d}", opening, ROOT / "scripts" / f"{tool}.py"]
    return subprocess.run([*command, *arguments], capture_output=True, timeout=LIMIT_SECONDS).returncode


def contents(folder: Path) -> dict[Path, bytes]:
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@tiers.parametrize("signum", ci=[signal.SIGTERM], search=[signal.SIGINT], ids=lambda signum: signum.name)
def test_assignment_is_written_whole_or_not_at_all(signum: signal.Signals, tmp_path: Path) -> None:
    options = ["--hidden=1", "--seed=0"]
    assert grade(tmp_path / "whole", *options, script="assignment.py").returncode == 0
    for opening, expected in (("assignment/handout.md", {}), ("stopped/", contents(tmp_path / "whole"))):
        assert interrupt(signum, opening, "assignment", tmp_path / "stopped", *options) == STATUSES[signum]
        assert contents(tmp_path / "stopped") == expected


@pytest.mark.parametrize(
    ("signum", "has_begun"),
    [(signal.SIGINT, False), (signal.SIGHUP, True)],
    ids=["while it packs", "while it writes"],
)
def test_autograder_is_replaced_whole(signum: signal.Signals, has_begun: bool, tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT})
    assert grade(tests, "-o", tmp_path / "new.zip", script="autograder.py").returncode == 0
    archive = hand_in(tmp_path, {"old.zip": "old"}) / "old.zip"
    status = interrupt(signum, "/.daadkvs-" if has_begun else "run_autograder", "autograder", tests, "-o", archive)
    assert status == STATUSES[signum]
    assert archive.read_bytes() == ((tmp_path / "new.zip").read_bytes() if has_begun else b"old")


def test_autograder_can_be_stopped_while_it_waits_for_a_pipe(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT})
    os.mkfifo(tmp_path / "fifo")
    assert interrupt(signal.SIGTERM, "fifo", "autograder", tests, "-o", tmp_path / "fifo") == -signal.SIGTERM
