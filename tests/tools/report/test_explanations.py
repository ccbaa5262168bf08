"""Tests for the report's explanations of gets."""

import os
import signal
from pathlib import Path

import pytest
from support.timelines import operation_at, traced

from base.diagnostics.tracing import read_run
from scripts.dev.driver import MasterProcess
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline


def test_err_dep(sessions: RunTimeline) -> None:
    asked = operation_at(sessions, 211)
    assert (asked.outcome, sessions.processes[asked.client]) == ("ERR_DEP", "client 10")
    assert asked.why == [
        "Client 10 wrote password = mellon in line 208. It must never read an older value (Read Your Writes).",
        "Server 1 had swordfish, written by client 10 in line 205. "
        "That write has an earlier timestamp, so the client must not read it.",
        "At that moment, server 0 could have answered, but the client was not connected to it.",
        "Server 0 had the write. A network partition separated server 1 from that server.",
    ]


def test_value_and_err_key(sessions: RunTimeline) -> None:
    assert operation_at(sessions, 212).why == [
        "Client 11 had not read or written password before, so its session accepts any answer.",
        "Server 1 had swordfish, written by client 10 in line 205.",
        "This is a stale read: the last acknowledged put to password was mellon (by client 10 in line 208).",
        "Server 0 had that put. A network partition separated server 1 from that server.",
        "The guarantees allow this answer: they forbid only a value older than one that the client has seen.",
    ]
    assert operation_at(sessions, 213).why[1:] == ["Server 1 had no value for the key: ERR_KEY."]


def test_no_running_server(tmp_path: Path) -> None:
    timeline, _, _ = traced("joinServer 0\njoinClient 5 0\nkillServer 0\nget 5 k\n", tmp_path)
    (get,) = timeline.operations
    why = "Client 5 has only server 0, which is not running; it had been killed in line 3."
    assert get.why == [why]
    assert get.event is not None
    assert timeline.events[get.event].narration == f"Client 5 gets no answer. {why}"


@pytest.mark.long
@pytest.mark.parametrize("failed_kill", ["", "killServer 0\n"])
def test_server_is_found_dead(failed_kill: str, tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval", "0", "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\ncreateConnection 5 1\nput 5 k v")
        master.signal("server 0", signal.SIGKILL)
        assert master.do(f"{failed_kill}get 5 k").lines == ["k:ERR_DEP"]
    assert build_timeline(read_run(tmp_path)).operations[-1].why[-2:] == [
        "At that moment, no running server could have answered.",
        "Server 0 had the write, but had died.",
    ]


@pytest.mark.long
def test_dead_server_is_named_only_if_connected(tmp_path: Path) -> None:
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\nkillServer 1\ncreateConnection 5 1\nkillServer 0\nget 5 k\n"
    (why,) = traced(script, tmp_path)[0].operations[-1].why
    assert why.endswith("; it had been killed in line 6.")


@pytest.mark.long
def test_server_found_dead_links_nobody(tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval", "0", "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\njoinClient 5 0\nput 5 k v")
        master.do("createConnection 5 1\ncreateConnection 5 2\nbreakConnection 5 0")
        os.kill(master.pids()["server 1"], signal.SIGKILL)
        assert master.do("get 5 k").lines == ["k:ERR_DEP"]
    why = build_timeline(read_run(tmp_path)).operations[-1].why
    assert why[-1] == "Server 0 had the write. A network partition separated server 2 from that server."


@pytest.mark.long
def test_line_of_another_script(tmp_path: Path) -> None:
    (fill := tmp_path / "fill").write_text("joinServer 0\njoinClient 5 0\nput 5 k v\n")
    timeline, _, _ = traced("get 5 k\n", tmp_path / "trace", str(fill), "-")
    assert timeline.operations[-1].why[0].startswith("Client 5 wrote k = v in line 3 of fill. ")
