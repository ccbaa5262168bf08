"""However a run ends, it leaves no process or file behind."""

import ctypes
import os
import select
import signal
import subprocess
import sys
import threading
import time
from itertools import product
from pathlib import Path

import pytest
from support import tiers
from support.faults import wait_until_read
from support.small_cluster import CLUSTER, assert_all_exited, cluster, is_gone

from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, command, processes, run_directory, wait_until

MASTER_DEATH_SECONDS = 2.0
SLACK_SECONDS = 4.0
"""Extra time for a busy machine."""


@pytest.mark.long
@tiers.parametrize("turn", ci=[0], search=range(5))
def test_simultaneous_signals(turn: int) -> None:
    with cluster() as (master, _):
        for signum in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            master.process.send_signal(signum)
        assert master.process.wait(LIMIT_SECONDS) in {128 + signum for signum in SIGNALS}
        assert master._errors.get(timeout=LIMIT_SECONDS) is None


IN_A_FINALIZER = """
import os, signal, sys
from control.console import signals

class Finalized:
    def __del__(self):
        os.kill(os.getpid(), signal.SIGTERM)
        for _ in range(1000):
            pass

sys.unraisablehook = signals.unraisable
signal.signal(signal.SIGTERM, signals.stop)
try:
    Finalized()
    signal.pause()
except signals.Stop as stop:
    print("stopped by", stop.signum)
"""


def test_signal_in_finalizer() -> None:
    """Python drops an exception that is raised there, and shows a traceback."""
    done = subprocess.run(
        [sys.executable, "-c", IN_A_FINALIZER],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        check=False,
    )
    assert (done.stdout, done.stderr) == ("stopped by 15\n", "")


SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def stop_master(master: MasterProcess, how: signal.Signals | None) -> None:
    """Send a signal, or end of file for None, and check the exit status."""
    assert master.process.stdin is not None
    if how is None:
        master.process.stdin.close()
        assert master.process.wait(LIMIT_SECONDS) == 1  # the driver's marks are errors
    else:
        master.process.send_signal(how)
        assert master.process.wait(LIMIT_SECONDS) == 128 + how


def assert_clean_shutdown(master: MasterProcess, pids: dict[str, int], how: signal.Signals | None) -> None:
    directory = run_directory(master.process.pid)
    assert directory is not None
    stop_master(master, how)
    assert_all_exited(master, pids, directory, 0.0)
    errors = []
    while (line := master._errors.get(timeout=LIMIT_SECONDS)) is not None:
        errors.append(line)
    assert not any("Traceback" in line or "internal" in line for line in errors), errors


@pytest.mark.long
@tiers.parametrize("how", ci=[None, signal.SIGHUP], search=SIGNALS, ids=str)
def test_clean_shutdown(how: signal.Signals | None) -> None:
    with cluster() as (master, pids):
        assert_clean_shutdown(master, pids, how)


@pytest.mark.long
@tiers.parametrize(
    ("how", "frozen"),
    ci=[(None, "watchdog 0"), (signal.SIGTERM, "spawner")],
    search=product([None, signal.SIGTERM], ["server 0", "client 5", "watchdog 0", "spawner"]),
    ids=str,
)
def test_shutdown_with_frozen_process(how: signal.Signals | None, frozen: str) -> None:
    with cluster() as (master, pids):
        master.signal(frozen, signal.SIGSTOP)
        assert_clean_shutdown(master, pids, how)


@pytest.mark.long
@tiers.parametrize(
    ("line", "how"),
    ci=[("stabilize", signal.SIGTERM), ("put 5 k w", signal.SIGINT)],
    search=[
        *(("stabilize", how) for how in SIGNALS),
        ("get 5 k", signal.SIGTERM),
        ("printStore 0", signal.SIGHUP),
        ("breakConnection 0 1", signal.SIGTERM),
    ],
)
def test_signal_while_waiting(line: str, how: signal.Signals) -> None:
    with cluster() as (master, pids):
        master.signal("server 0", signal.SIGSTOP)
        master.send(line)
        wait_until_read(master)
        assert_clean_shutdown(master, pids, how)


@pytest.mark.long
def test_signal_during_startup() -> None:
    left = []
    for how in SIGNALS * 2:
        process = subprocess.Popen(command(), stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        wait_until(lambda pid=process.pid: run_directory(pid), "the start", poll_seconds=0.0)
        directory = run_directory(process.pid)
        process.send_signal(how)
        process.communicate()
        if directory is not None and directory.exists():
            left.append(directory)
            wait_until(lambda d=directory: not processes(d), "the end")
            subprocess.run(["rm", "-rf", directory], check=True)
    assert left == []


@pytest.mark.long
@tiers.parametrize("how", ci=[signal.SIGINT], search=SIGNALS, ids=str)
def test_signal_during_puts(how: signal.Signals) -> None:
    with cluster() as (master, pids):
        stream = b"".join(b"put %d k%d %d\n" % (5 + n % 2, n % 100, n) for n in range(200_000))

        def feed() -> None:
            try:
                master.send(stream)
            except OSError:
                pass  # the master is gone

        feeder = threading.Thread(target=feed)
        feeder.start()
        time.sleep(0.2)  # any moment will do
        assert_clean_shutdown(master, pids, how)
        feeder.join()


@pytest.mark.long
@tiers.parametrize(
    ("frozen", "line"),
    ci=[(None, ""), ("client 5", ""), ("watchdog 0", "stabilize")],
    search=product([None, "server 0", "client 5", "watchdog 0"], ["", "stabilize"]),
)
def test_master_killed(frozen: str | None, line: str) -> None:
    with cluster() as (master, pids):
        if frozen:
            master.signal(frozen, signal.SIGSTOP)
        master.send(line)
        wait_until_read(master)
        master.process.kill()
        master.process.wait()
        limit = MASTER_DEATH_SECONDS + SLACK_SECONDS
        wait_until(lambda: all(map(is_gone, pids.values())), f"the end of {pids}", limit)


@pytest.mark.long
def test_master_killed_during_joins() -> None:
    for milliseconds in range(0, 400, 40):
        process = subprocess.Popen(command(), stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)
        assert process.stdin is not None
        process.stdin.write(("".join(f"joinServer {n}\njoinClient {n + 50} {n}\n" for n in range(20))).encode())
        process.stdin.flush()
        time.sleep(milliseconds / 1000)  # any moment will do
        directory = run_directory(process.pid)
        process.kill()
        process.wait()
        if directory is not None:
            wait_until(lambda d=directory: not processes(d), "the end", MASTER_DEATH_SECONDS + SLACK_SECONDS)
            subprocess.run(["rm", "-rf", directory], check=True)


# -- standard streams that are closed ----------------------------------------------------------------------


@pytest.mark.long
@tiers.parametrize("closed", ci=["2>&-", "<&- >&- 2>&-"], search=["<&-", ">&-", "<&- >&-", ">/dev/full"])
def test_closed_standard_streams(closed: str, tmp_path: Path) -> None:
    """Nothing hangs, nothing is left, and no store contains what was written to a stream."""
    script = tmp_path / "script"
    script.write_text(CLUSTER + "nonsense\nget 5 k\nstabilize\nprintStore 1\n")
    folder = tmp_path / "temporary"
    folder.mkdir()
    given = "" if "<" in closed else f"<{script}"
    done = subprocess.run(
        ["sh", "-c", f'exec "$@" {given} {closed}', "sh", *command(*([str(script)] if "<" in closed else []))],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=LIMIT_SECONDS,
        env={**os.environ, "TMPDIR": str(folder)},
        check=False,
    )
    assert b"Traceback" not in done.stderr
    assert done.stdout == (b"" if ">&-" in closed.replace("2>&-", "") or "full" in closed else b"k:v\nk:v\n")
    assert done.returncode in ((1,) if "full" not in closed else (128 + signal.SIGPIPE, 1))
    assert list(folder.iterdir()) == []


@pytest.mark.long
@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_broken_pipe(stream: str) -> None:
    """The reader behaves like `head -1`. Nothing hangs, and everything is cleaned up."""
    process = subprocess.Popen(
        command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0
    )
    assert process.stdin is not None and process.stdout is not None and process.stderr is not None
    reader, other = (process.stdout, process.stderr) if stream == "stdout" else (process.stderr, process.stdout)
    try:
        process.stdin.write(CLUSTER.encode() + (b"get 5 k\n" if stream == "stdout" else b"nonsense\n"))
        assert select.select([reader], [], [], LIMIT_SECONDS)[0]
        directory = run_directory(process.pid)
        assert directory is not None
        pids = processes(directory)
        os.read(reader.fileno(), 1000)
        reader.close()
        try:
            process.stdin.write(b"get 5 k\nnonsense\n" * 500)
            process.stdin.close()
        except BrokenPipeError:
            pass
        reported = other.read()
        status = process.wait(LIMIT_SECONDS)
        assert b"Traceback" not in reported
        if stream == "stdout":
            assert status == 128 + signal.SIGPIPE
        else:
            assert (status, reported) == (1, b"k:v\n" * 500)
        wait_until(lambda: all(map(is_gone, pids.values())), f"the end of {pids}", 0.0)
        assert not directory.exists()
    finally:
        process.kill()
        process.wait()


PTRACE_SEIZE = 0x4206


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="not applicable without PTRACE_SEIZE")
def test_fork_server_that_outlasts_sigkill() -> None:
    """Only its debugger can reap a traced process. To the master, that looks like uninterruptible sleep."""
    with MasterProcess() as master:
        master.do()
        wait_until(lambda: "spawner" in master.pids(), "the fork server")
        pid = master.pids()["spawner"]
        if ctypes.CDLL(None).ptrace(PTRACE_SEIZE, pid, None, None):
            pytest.skip("not applicable where ptrace is forbidden")
        try:
            assert master.end() == 1  # the sentinel of `do` is an error
        finally:
            os.waitpid(pid, 0)
