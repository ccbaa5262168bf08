"""Consecutive and concurrent runs on one --data-dir."""

import fcntl
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support import tiers
from support.batches import PADDING, run_batched
from support.errors import store_in_use
from support.small_cluster import CLUSTER, cluster

from scripts.dev.driver import MasterProcess, run, wait_until


@pytest.mark.long
def test_data_survives_runs(tmp_path: Path) -> None:
    expected = {}
    for turn in range(5):
        lines = ["joinServer 0", "joinServer 1", "joinClient 5 0"]
        for number in range(turn, 100, turn + 1):
            lines.append(f"put 5 k{number:03} {turn}")
            expected[f"k{number:03}"] = turn
        lines += ["stabilize", "printStore 0", "printStore 1"]
        result = run_batched(PADDING + "\n".join(lines), "--data-dir", str(tmp_path))
        assert result.status == 0, result.stderr
        assert result.stdout == 2 * "".join(f"{key}:{expected[key]}\n" for key in sorted(expected)).encode()


def test_second_master_is_refused(tmp_path: Path) -> None:
    options = ("--data-dir", str(tmp_path))
    with MasterProcess(*options) as master:
        assert master.do(CLUSTER).errors == []
        for path in (tmp_path, tmp_path / ".", tmp_path.parent / tmp_path.name / ".." / tmp_path.name):
            second = run("joinServer 0\nprintStore 0\n", "--data-dir", str(path))
            assert (second.stdout, second.status) == (b"", 2)
            assert len(second.errors) == 1
            assert "in use" in second.stderr
        assert master.do("put 5 k w\nkillServer 0\njoinServer 0\nget 5 k").lines == ["k:w"]
    assert run("joinServer 0\nprintStore 0\n", *options) == (b"k:w\n", "", 0)


@pytest.mark.long
def test_lock_files_are_deleted(tmp_path: Path) -> None:
    """The second run can't use the store, and the first goes on, even to restart its server."""
    options = ("--data-dir", str(tmp_path))
    with MasterProcess(*options) as master:
        assert master.do(CLUSTER).errors == []
        for name in ("lock", "server-0/lock", "server-1/lock"):
            (tmp_path / name).unlink()
        refused = f"error: line 1: joinServer: server 0 could not be started: {store_in_use(tmp_path / 'server-0')}\n"
        assert run("joinServer 0\n", *options, "--timeout", "1") == (b"", refused, 1)
        assert master.do("put 5 l w\nkillServer 0\njoinServer 0\nput 5 m x").errors == []
    assert run("joinServer 0\nprintStore 0\n", *options) == (b"k:v\nl:w\nm:x\n", "", 0)


def test_user_may_flock_the_directory(tmp_path: Path) -> None:
    """As in `flock DIR ./master --data-dir DIR`."""
    directory = os.open(tmp_path, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        assert run("joinServer 0\n", "--data-dir", str(tmp_path)) == (b"", "", 0)
    finally:
        os.close(directory)


@pytest.mark.long
def test_reopen_after_master_is_killed(tmp_path: Path) -> None:
    """The previous run's server may still exist, even frozen. joinServer waits for it."""
    options = ("--data-dir", str(tmp_path))
    for turn in range(5):
        with cluster(*options) as (master, _):
            master.do(f"put 5 turn {turn}")
            master.signal("server 0", signal.SIGSTOP)
            master.process.kill()
            master.process.wait()
            result = run("joinServer 0\nprintStore 0\n", *options)
            assert result == (f"k:v\nturn:{turn}\n".encode(), "", 0)


HOLDER = """
import fcntl, sys
file = open(sys.argv[1], "w")
fcntl.lockf(file, fcntl.LOCK_EX)
print("held", flush=True)
sys.stdin.read()
"""


@pytest.mark.long
@pytest.mark.parametrize("releases", [True, False])
def test_join_waits_for_locked_folder(releases: bool, tmp_path: Path) -> None:
    (tmp_path / "server-0").mkdir()
    holder = subprocess.Popen(
        [sys.executable, "-c", HOLDER, tmp_path / "server-0" / "lock"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert holder.stdout is not None and holder.stdin is not None
    holder.stdout.readline()
    with MasterProcess("--data-dir", str(tmp_path), "--timeout", "30" if releases else "1") as master:
        if releases:
            master.send("joinServer 0")
            wait_until(lambda: "server 0" in master.pids(), "the server's start")
            holder.stdin.close()
            holder.wait()
            assert master.do().errors == []
        else:
            (error,) = master.do("joinServer 0").errors
            assert error.startswith("joinServer: server 0 could not be started: ")
            assert "in use" in error
            holder.stdin.close()
            holder.wait()
            assert master.do("joinServer 0").errors == []
        output = master.do("joinServer 1\njoinClient 5 0\nput 5 k v\nstabilize\nprintStore 1")
        assert output == (b"k:v\n", [])


# -- the clock ---------------------------------------------------------------------------------------------

FUTURE = 10**17  # in microseconds: about the year 5138


@pytest.mark.long
def test_timestamps_never_go_backwards(tmp_path: Path) -> None:
    """Even if an earlier run's clock was far ahead, a later put wins."""
    options = ("--data-dir", str(tmp_path))
    (tmp_path / "clock").write_text(f"{FUTURE}\n")
    script = "joinServer 0\njoinServer 1\njoinClient 5 {}\nput 5 k {}\nstabilize\nprintStore 0\nprintStore 1\n"
    for turn in range(4):
        assert run(script.format(turn % 2, turn), *options) == (f"k:{turn}\n".encode() * 2, "", 0)
        assert int((tmp_path / "clock").read_text()) > FUTURE


@pytest.mark.long
@tiers.parametrize("content", ci=[None, "soon\n"], search=["", "\x00\x00\x00", f"{1 << 62}\n"])
def test_lost_clock_is_rebuilt(content: str | None, tmp_path: Path) -> None:
    """The server with the larger timestamp joins only after the put, which must still win."""
    options = ("--data-dir", str(tmp_path))
    clock = tmp_path / "clock"
    clock.write_text(f"{FUTURE}\n")
    assert run("joinServer 0\njoinClient 5 0\nput 5 k old\n", *options) == (b"", "", 0)
    clock.unlink()
    if content is not None:
        clock.write_text(content)
    script = "joinServer 1\njoinClient 5 1\nput 5 k new\njoinServer 0\nstabilize\nprintStore 0\nprintStore 1\n"
    result = run(script, *options, "--history", str(tmp_path / "history"), "--trace", str(tmp_path / "trace"))
    assert (result.stdout, result.status) == (b"k:new\n" * 2, 0)
    what = (
        "missing, although there are stores; "
        if content is None
        else "not a valid timestamp; the file is set aside, and "
    )
    warning = f"{clock}: {what}timestamps continue above the largest one in all stores there"
    assert result.stderr == f"warning: {warning}\n"
    aside = [path.read_text() for path in tmp_path.glob("clock.damaged-*")]
    assert aside == ([] if content is None else [content])
    assert int(clock.read_text()) > FUTURE
    assert warning in (tmp_path / "history").read_text()
    assert any(warning in path.read_text("utf-8", "replace") for path in (tmp_path / "trace").iterdir())
    assert run("joinServer 0\njoinClient 5 0\nget 5 k\n", *options) == (b"k:new\n", "", 0)
