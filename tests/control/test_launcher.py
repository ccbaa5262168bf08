"""Joins that fail, one after another or by the thousand: nothing of them is left, and the run goes on."""

from __future__ import annotations

import os
import shutil
import signal
from pathlib import Path

import pytest

from tools.dev.driver import MasterProcess, run, send_signal, states, wait_until

NO_GOSSIP = ("--gossip-interval", "0")

FAILING = """joinServer 0
joinClient 7 3
joinServer 0
joinClient 0 0
joinClient 6 0
joinServer 6
joinServer 5
joinClient 5 0
"""

ERRORS = [
    "joinClient: server 3 is not running",
    "joinServer: server 0 is already running",
    "joinClient: id 0 is taken by a server",
    "joinServer: id 6 is taken by a client",
    "joinClient: id 5 is taken by a server",
]


def test_joins_that_fail_leave_no_process() -> None:
    with MasterProcess(*NO_GOSSIP) as conversation:
        assert conversation.do(FAILING).errors == ERRORS
        assert conversation.pids().keys() == {
            "spawner", "watchdog 0", "server 0", "client 6", "watchdog 5", "server 5",
        }  # fmt: skip
        again = conversation.do("joinServer 7\nput 6 k v\nstabilize\nprintStore 7\njoinClient 3 7\nget 3 k")
        assert again == (b"k:v\nk:v\n", [])


@pytest.mark.long
def test_thousands_of_joins_that_fail() -> None:
    """The process that starts all others answers afterwards as before."""
    failing = "".join(f"joinClient {ident} 7\nget 5 colour\n" for ident in range(100, 2100))
    script = f"joinServer 0\njoinClient 5 0\nput 5 colour red\n{failing}joinServer 1\nstabilize\nprintStore 1\n"
    result = run(script, *NO_GOSSIP)
    assert result.stdout == b"colour:red\n" * 2001
    assert len(result.errors) == 2000 and all(error.endswith("server 7 is not running") for error in result.errors)


def test_what_fails_leaves_no_trace(tmp_path: Path) -> None:
    result = run(f"{FAILING}put 6 k v\njoinClient 9 3\njoinClient 8 3\n", *NO_GOSSIP, "--trace", str(tmp_path))
    assert len(result.errors) == len(ERRORS) + 2
    assert {path.stem for path in tmp_path.glob("*.trace")} == {"master", "server-0", "client-6", "server-5"}


def test_a_trace_that_cannot_be_begun_is_told_of(tmp_path: Path) -> None:
    with MasterProcess(*NO_GOSSIP, "--trace", str(tmp_path / "trace")) as conversation:
        assert conversation.do("joinServer 0\njoinClient 5 0\nput 5 k v").errors == []
        shutil.rmtree(tmp_path / "trace")
        server, client, *more = conversation.do("joinServer 1\njoinClient 6 0\nget 5 k").errors
        assert server.endswith(f"{tmp_path}/trace/server-1.trace: No such file or directory")
        assert client == "joinClient: client 6 failed, and was killed: FileNotFoundError: No such file or directory"
        assert more == ["joinClient: client 6 is not running"]
        wait_until(lambda: "server 1" not in conversation.pids(), "the end of server 1")


def test_a_kill_between_joins() -> None:
    """Server 1 comes back with its store."""
    before = "joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v\n"
    assert run(before + "killServer 1\njoinServer 1\njoinServer 2\nprintStore 1\n", *NO_GOSSIP) == (b"k:v\n", "", 0)


def test_all_of_it_ends_where_master_and_spawner_are_killed_in_a_join() -> None:
    """Server 0 is frozen, and server 1 has only just been forked."""
    with MasterProcess(*NO_GOSSIP) as conversation:
        assert conversation.do("joinServer 0\njoinClient 9 0").errors == []
        frozen = conversation.pids()["server 0"]
        send_signal(frozen, signal.SIGSTOP, "server 0")
        conversation.send("joinServer 1")
        wait_until(lambda: "server 1" in conversation.pids(), "server 1")
        pids = conversation.pids()
        for name in ("spawner", "server 0"):
            send_signal(pids[name], signal.SIGKILL, name)
        os.kill(conversation.process.pid, signal.SIGKILL)
        conversation.process.wait()
        wait_until(lambda: not any(set(states(pid)) - set("ZXx") for pid in pids.values()), "the end of all", 5.0)
        assert conversation.run_directory is not None
        shutil.rmtree(conversation.run_directory)  # as cleanup.sh would


def test_two_roles_for_one_id() -> None:
    result = run("joinServer 0\njoinClient 0 0\njoinClient 5 0\njoinServer 5\nput 5 k v\nget 5 k\n", *NO_GOSSIP)
    assert (result.stdout, len(result.errors), result.status) == (b"k:v\n", 2, 1)
