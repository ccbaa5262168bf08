"""A crash beside frozen processes.

Most set --timeout to an hour, so a command that waited for it would fail. scripts/bench.py checks the 5 s bound.
"""

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.errors import died, timed_out
from support.faults import wait_until_read

from daadkvs import Run
from scripts.dev.driver import MasterProcess, send_signal

pytestmark = pytest.mark.long


@contextmanager
def faulty_cluster(frozen: list[str], killed: list[str], *options: str) -> Iterator[MasterProcess]:
    """Start five servers with a client and a put each, and then freeze and kill the named processes."""
    with MasterProcess("--gossip-interval=0", "--timeout=3600", *options) as master:
        script = "".join(f"joinServer {n}\njoinClient 1{n} {n}\nput 1{n} k{n} v\n" for n in range(5))
        assert master.do(script).errors == []
        for name in frozen:
            master.signal(name, signal.SIGSTOP)
        for name in killed:
            master.signal(name, signal.SIGKILL)
        yield master


def stabilize_during_pause(master: MasterProcess, name: str, seconds: float) -> list[str]:
    """Resume a frozen process some time after stabilize has begun, and return the errors."""
    master.send("stabilize")
    wait_until_read(master)
    time.sleep(seconds)
    master.signal(name, signal.SIGCONT)
    return master.do().errors


@pytest.mark.parametrize(
    ("frozen", "killed", "reports"),
    [
        (["server 2"], ["server 3", "client 10"], [died("server 3"), died("client 10"), timed_out("server 2", 2)]),
        (["watchdog 2"], ["server 2", "server 3"], ["server 2 died", died("server 3")]),
        pytest.param(
            ["server 2"],
            ["watchdog 3"],
            ["server 3 died with its watchdog (SIGKILL)", timed_out("server 2", 2)],
            marks=pytest.mark.search,
        ),
    ],
    ids=["frozen neighbour", "frozen watchdog", "killed watchdog"],
)
def test_stabilize_reports_crashes_first(frozen: list[str], killed: list[str], reports: list[str]) -> None:
    with faulty_cluster(frozen, killed) as master:
        assert master.do("stabilize").errors == [f"stabilize: {report}" for report in reports]
        assert master.do("printStore 0\nprintStore 1\nprintStore 4") == (b"k0:v\nk1:v\nk4:v\n" * 3, [])
        revived = master.do("joinServer 2\njoinServer 3\nstabilize\nprintStore 0")
        assert revived == (b"k0:v\nk1:v\nk2:v\nk3:v\nk4:v\n", [])


def test_earlier_crashes_leave_a_slow_server_its_time() -> None:
    """Two losses during stabilize would leave it 0.75 s."""
    with faulty_cluster(["server 2"], ["server 3", "server 4"]) as master:
        assert stabilize_during_pause(master, "server 2", 1.2) == [f"stabilize: {died(f'server {n}')}" for n in (3, 4)]
        assert master.do("printStore 2") == (b"k0:v\nk1:v\nk2:v\n", [])


def test_watchdog_that_may_be_syncing_keeps_its_time() -> None:
    with faulty_cluster(["watchdog 3"], ["server 3"], "--fsync=interval") as master:
        assert stabilize_during_pause(master, "watchdog 3", 1.2) == [f"stabilize: {died('server 3')}"]


def test_kill_server_waits_for_its_neighbours() -> None:
    with faulty_cluster(["server 2"], [], "--timeout=1") as master:
        assert master.do("killServer 3").errors == [f"killServer: {timed_out('server 2', 1)}"]


@pytest.mark.parametrize(
    "query", [Run.status, Run.snapshot, lambda run: run.versions(0, "k")], ids=["status", "snapshot", "versions"]
)
def test_queries_report_a_crash_and_spare_a_frozen_server(query, tmp_path: Path) -> None:
    with Run("--timeout=2", f"--trace={tmp_path}", gossip_interval=0) as run:
        run.script("joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 1\nput 5 k v")
        servers = run.status().servers
        send_signal(servers[1].pid, signal.SIGSTOP, "server 1")
        send_signal(servers[2].pid, signal.SIGKILL, "server 2")
        query(run)
        assert [(event.ids, event.text) for event in run.events] == [((2,), died("server 2"))]
        send_signal(servers[1].pid, signal.SIGCONT, "server 1")
        assert run.store(1) == {"k": "v"}
        assert b"unlinked" in (tmp_path / "server-1.trace").read_bytes(), "it has learnt of the crash"
        run.script("joinServer 2\nstabilize")
        assert (run.store(2), len(run.events)) == ({"k": "v"}, 1)


def test_crash_during_a_query_spares_a_frozen_server() -> None:
    with Run("--timeout=5", gossip_interval=0, trace=False) as run:
        run.script("joinServer 0\njoinServer 1")
        pids = [server.pid for server in run.status().servers.values()]
        for pid in pids:
            send_signal(pid, signal.SIGSTOP, "a server")
        crash = threading.Timer(0.5, os.kill, (pids[0], signal.SIGKILL))  # the result is the same if it comes first
        crash.start()
        run.script("versions 0", check=False)
        crash.join()
        assert [event.ids for event in run.events] == [(0,)]
