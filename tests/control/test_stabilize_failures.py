"""stabilize with frozen processes and hung disks.

Most set --timeout to an hour, so a stabilize that waited for it would fail. scripts/bench.py checks the 5 s bound.
"""

import os
import re
import signal
import sys
import time
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.errors import timed_out
from support.faults import assert_clear, master_with_hanging_disks, wait_until_read

from scripts.dev.driver import ROOT, MasterProcess

pytestmark = pytest.mark.long

OPTIONS = ("--gossip-interval", "0", "--timeout", "3600")


def warm_up(master: MasterProcess, servers: int) -> None:
    """Start servers and stabilize once with updates on each, so that their connections are open."""
    lines = [f"joinServer {server}\njoinClient {50 + server} {server}" for server in range(servers)]
    lines += [f"put {50 + server} warm v" for server in range(servers)]
    assert master.do("\n".join([*lines, "stabilize"])).errors == []


@pytest.mark.search
@pytest.mark.parametrize("frozen", [(1,), (0, 1, 2)], ids=str)
def test_frozen_before_first_stabilize(frozen: tuple[int, ...]) -> None:
    with MasterProcess(*OPTIONS) as master:
        assert master.do("joinServer 0\njoinServer 1\njoinServer 2").errors == []
        for server in frozen:
            master.signal(f"server {server}", signal.SIGSTOP)
        errors = master.do("stabilize").errors
        assert errors == ["stabilize: " + timed_out(f"server {server}", 2) for server in frozen]


@pytest.mark.search
def test_server_freezes_midway() -> None:
    """The other servers still converge."""
    rng = Random(1)
    with MasterProcess(*OPTIONS) as master:
        warm_up(master, 5)
        lines = [f"joinClient {10 + server} {server}" for server in range(5)]
        value = "x" * (1 << 20)
        lines += [f"put {10 + server} k{server}-{number} {value}" for server in range(5) for number in range(6)]
        assert master.do("\n".join(lines)).errors == []
        victim = rng.randrange(5)
        pid = master.pids()[f"server {victim}"]
        master.send("stabilize")
        time.sleep(rng.random() * 0.4)  # any moment will do
        master.signal(f"server {victim}", signal.SIGSTOP)
        output = master.do()
        assert_clear(output)
        others = [server for server in range(5) if server != victim]
        stores = [master.do(f"printStore {server}") for server in others]
        assert all(store.stdout == stores[0].stdout and store.errors == [] for store in stores)
        for server in others:
            for number in range(6):
                assert f"k{server}-{number}:".encode() in stores[0].stdout
        if output.errors:
            assert [error.partition(" made")[0] for error in output.errors] == [f"stabilize: server {victim}"]
            assert master.pids().get(f"server {victim}") is None
            assert master.do(f"joinServer {victim}\nstabilize").errors == []
            store = master.do(f"printStore {victim}").stdout
            assert store == master.do(f"printStore {others[0]}").stdout
            assert store.count(b"\n") == 31
        else:  # stabilize finished before the freeze
            assert master.pids()[f"server {victim}"] == pid
            master.signal(f"server {victim}", signal.SIGCONT)
            assert master.do(f"printStore {victim}").stdout == stores[0].stdout


@tiers.parametrize("frozen", ci=[(4,)], search=[(0, 1, 2, 3, 4)], ids=str)
def test_frozen_servers(frozen: tuple[int, ...]) -> None:
    with MasterProcess(*OPTIONS) as master:
        warm_up(master, 5)
        lines = [f"joinClient {10 + server} {server}" for server in range(5)]
        lines += [f"put {10 + server} k{server} v" for server in range(5)]
        assert master.do("\n".join(lines)).errors == []
        for server in frozen:
            master.signal(f"server {server}", signal.SIGSTOP)
        output = master.do("stabilize")
        reported = sorted(error.partition(" made")[0] for error in output.errors)
        assert reported == [f"stabilize: server {server}" for server in frozen]
        running = [server for server in range(5) if server not in frozen]
        expected = "".join(f"k{server}:v\n" for server in running).encode() + b"warm:v\n"
        for server in running:
            assert master.do(f"printStore {server}") == (expected, [])
        for server in frozen:
            assert master.do(f"joinServer {server}").errors == []
        output = master.do("stabilize\nprintStore 0")
        assert output.lines == [*(f"k{server}:v" for server in range(5)), "warm:v"]


@pytest.mark.search
def test_frozen_watchdog_and_server() -> None:
    """The watchdogs that would kill the frozen servers are frozen as well."""
    with MasterProcess(*OPTIONS) as master:
        warm_up(master, 3)
        lines = [f"joinClient {10 + server} {server}" for server in range(3)]
        lines += [f"put {10 + server} k{server} v" for server in range(3)]
        assert master.do("\n".join(lines)).errors == []
        master.signal("watchdog 1", signal.SIGSTOP)
        master.signal("server 1", signal.SIGSTOP)
        output = master.do("stabilize")
        assert_clear(output)
        assert master.do("printStore 0\nprintStore 2") == (b"k0:v\nk2:v\nwarm:v\n" * 2, [])
        assert master.do("joinServer 1\nstabilize\nprintStore 1") == (b"k0:v\nk1:v\nk2:v\nwarm:v\n", [])


@pytest.mark.search
def test_frozen_clients() -> None:
    with MasterProcess(*OPTIONS) as master:
        warm_up(master, 3)
        master.do("joinClient 60 1\njoinClient 61 1\nput 60 k v")
        for name in ("server 1", "client 60", "client 61"):
            master.signal(name, signal.SIGSTOP)
        output = master.do("stabilize")
        assert [error.partition(" made")[0] for error in output.errors] == ["stabilize: server 1"]


@pytest.mark.search
def test_servers_freeze_in_turn() -> None:
    """Some servers freeze after they have already answered."""
    lines = ["joinServer 0"]
    for server in range(1, 5):
        lines += [f"joinServer {server}", *(f"breakConnection {server} {other}" for other in range(server - 1))]
    lines += ["joinClient 9 0", *(f"put 9 k{number} {'x' * 200000}" for number in range(40))]
    with MasterProcess(*OPTIONS) as master:
        assert master.do("\n".join(lines)).errors == []
        pids = master.pids()
        os.kill(pids["server 2"], signal.SIGSTOP)
        master.send("stabilize")
        for server in (0, 4):
            time.sleep(1.4)  # they freeze while others are waited for
            os.kill(pids[f"server {server}"], signal.SIGSTOP)
        output = master.do()
        assert_clear(output)
        frozen = [server for server in (0, 2, 4) if f"server {server}" in master.pids()]
        assert "server 2" not in master.pids()
        for server in frozen:  # those that froze too late to matter
            master.signal(f"server {server}", signal.SIGCONT)
        assert master.do("joinServer 2\nstabilize").errors == []


def test_everything_frozen() -> None:
    """The master kills the servers without help from their watchdogs."""
    with MasterProcess(*OPTIONS) as master:
        master.do("".join(f"joinServer {number}\n" for number in range(5)))
        for name in master.pids():
            master.signal(name, signal.SIGSTOP)
        errors = master.do("stabilize").errors
        assert errors == ["stabilize: " + timed_out(f"server {number}", 2) for number in range(5)]
        assert [name for name in master.pids() if name.startswith("server")] == []


@tiers.parametrize("hung", ci=[(0, 2, 4)], search=[(1,)])
def test_hung_disks(hung: tuple[int, ...], tmp_path: Path) -> None:
    """These servers answer pings. Without --timeout, they get no more time than frozen ones."""
    with master_with_hanging_disks(tmp_path, "--gossip-interval", "0") as master:
        joins = "".join(f"joinServer {server}\n" for server in range(5))
        master.do(f"{joins}joinClient 9 0\nput 9 k v\njoinClient 8 3\nput 8 l w\nput 8 k x\n")
        for server in hung:
            (tmp_path / f"server-{server}").touch()
        output = master.do("stabilize")
        assert_clear(output)
        reported = {error.partition("server ")[2].partition(" ")[0] for error in output.errors}
        assert reported <= {str(server) for server in hung}, output
        assert all(re.search(r"made no progress for (2|0\.\d) s", error) for error in output.errors), output
        left = [server for server in range(5) if str(server) not in reported]
        stores = [master.do(f"printStore {server}").lines for server in left]
        assert all(store == stores[0] for store in stores), output


@tiers.parametrize("slow", ci=[1], search=[0])
def test_explicit_timeout_applies_to_a_slow_disk(slow: int, tmp_path: Path) -> None:
    with master_with_hanging_disks(tmp_path, *OPTIONS) as master:
        warm_up(master, 2)
        assert master.do("put 50 k v\nput 51 l w").errors == []
        (tmp_path / f"server-{slow}").touch()
        master.send("stabilize")
        wait_until_read(master)
        time.sleep(3.5)  # the duration of the write: more than the timeout of stabilize and a probe
        (tmp_path / f"server-{slow}").unlink()
        assert master.do(f"printStore {slow}") == (b"k:v\nl:w\nwarm:v\n", [])


STUCK = """
import sys, threading
sys.path.insert(0, {root!r})
import master, node.protocol.peer, server

def spin():
    while True:
        pass

def deadlock():
    threading.Event().wait()

real = {method}
def stuck(self, *args):
    if getattr(self, "_peer", self).router.server == 1:
        {fault}()
    return real(self, *args)
{method} = stuck
sys.exit(master.main())
"""


@tiers.parametrize(
    ("method", "fault", "seconds"),
    ci=[("server.Server.exposed_context", "deadlock", 4), ("node.protocol.peer.Peer.answer_pull", "deadlock", 2)],
    search=[("node.protocol.peer.Peer.answer_pull", "spin", 2)],
)
def test_stuck_server_that_answers_pings(method: str, fault: str, seconds: int) -> None:
    """It gets at most one extension, and the neighbour that waits for it survives."""
    program = STUCK.format(root=str(ROOT), method=method, fault=fault)
    with MasterProcess(*OPTIONS, begin=(sys.executable, "-c", program)) as master:
        output = master.do("joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v\nstabilize")
        assert output.errors == ["stabilize: " + timed_out("server 1", seconds)]
