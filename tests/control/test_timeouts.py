"""Timeouts don't kill healthy servers: pauses of the whole run don't count, and a server is probed first."""

import fcntl
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path

import pytest
from support import tiers
from support.batches import batching_master
from support.errors import timed_out
from support.faults import master_with_hanging_disks, wait_until_idle

from base.system.process_table import descendants, descriptors
from scripts.dev.driver import MasterProcess, wait_until

pytestmark = pytest.mark.long

TIMEOUT = 2
OPTIONS = ("--gossip-interval", "0", "--timeout", str(TIMEOUT))
CLUSTER = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 0\nput 5 k v\nget 6 k"


def signal_all(pids: Iterable[int], signum: int) -> None:
    for pid in pids:
        os.kill(pid, signum)


def pause_run(master: MasterProcess, resumed_last: int) -> None:
    """Stop all processes for longer than any timeout. One resumes late, so the others find no answer waiting."""
    wait_until_idle(master)  # the call has reached its last hop
    pids = {master.process.pid, *descendants(master.process.pid)}
    signal_all(pids, signal.SIGSTOP)
    try:
        time.sleep(2.5 * TIMEOUT)  # the pause itself
        signal_all(pids - {resumed_last}, signal.SIGCONT)
        wait_until_idle(master)
    finally:
        signal_all(descendants(master.process.pid), signal.SIGCONT)


@pytest.mark.parametrize(
    ("awaited", "script", "stdout"),
    [
        pytest.param("server 0", "get 5 k", b"k:v\n", id="single", marks=pytest.mark.search),
        pytest.param("server 0", "put 5 k w\nget 6 k", b"k:w\n", id="batch", marks=pytest.mark.search),
        pytest.param("server 0", f"put 5 k {'x' * (1 << 20)}", b"", id="mid-message"),
        pytest.param("server 0", "stabilize\nprintStore 1", b"k:v\n", id="stabilize", marks=pytest.mark.search),
        pytest.param("spawner", "joinServer 2", b"", id="join", marks=pytest.mark.search),
    ],
)
def test_paused_run(awaited: str, script: str, stdout: bytes, request: pytest.FixtureRequest) -> None:
    start = batching_master if request.node.callspec.id == "batch" else MasterProcess
    with start(*OPTIONS) as master:
        assert master.do(CLUSTER).errors == []
        pids = master.pids()
        master.signal(awaited, signal.SIGSTOP)
        master.send(script)
        pause_run(master, pids[awaited])
        assert master.do() == (stdout, [])
        assert pids.items() <= master.pids().items()


def test_pause_while_waiting_for_lock(tmp_path: Path) -> None:
    (tmp_path / "server-0").mkdir()
    with MasterProcess(*OPTIONS, "--data-dir", str(tmp_path)) as master:
        with (tmp_path / "server-0" / "lock").open("w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            master.send("joinServer 0")
            wait_until(lambda: "server 0" in master.pids(), "the server to start")
            pause_run(master, master.pids()["watchdog 0"])
        assert master.do() == (b"", [])


@tiers.parametrize(
    ("caller", "script"),
    ci=[("client 5", "get 5 k"), ("master", "printStore 0")],
    search=[("client 5", "put 5 k v\nget 5 k")],
)
def test_server_that_answers_probe_survives(caller: str, script: str) -> None:
    """The server is stopped until its caller times out and opens the probe connection."""
    with MasterProcess(*OPTIONS) as master:
        assert master.do(CLUSTER).errors == []
        pids = {"master": master.process.pid, **master.pids()}
        before = descriptors(pids[caller])
        master.signal("server 0", signal.SIGSTOP)
        master.send(script)
        wait_until(lambda: descriptors(pids[caller]) != before, "the probe")
        os.kill(pids["server 0"], signal.SIGCONT)
        assert master.do() == (b"k:v\n", [])


def test_hung_disk_fails_probe(tmp_path: Path) -> None:
    """The server answers pings, but is killed anyway. Its client survives."""
    with master_with_hanging_disks(tmp_path, *OPTIONS) as master:
        assert master.do(f"{CLUSTER}\ncreateConnection 5 1").errors == []
        (tmp_path / "server-0").touch()
        assert master.do("put 5 k w").errors == ["put: " + timed_out("server 0", TIMEOUT)]
        assert master.do("get 5 k") == (b"k:w\n", [])
