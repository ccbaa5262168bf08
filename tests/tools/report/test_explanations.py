"""Tests for the report's explanations of gets."""

from __future__ import annotations

import os
import re
import shutil
import signal
from pathlib import Path

import pytest
from support.timelines import operation_at, traced

from base.diagnostics.tracing import read_run
from scripts.dev.driver import MasterProcess, wait_until
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline


def test_err_dep(sessions: RunTimeline) -> None:
    asked = operation_at(sessions, 211)
    assert (asked.outcome, sessions.processes[asked.client]) == ("ERR_DEP", "client 10")
    assert asked.why == [
        "Client 10 wrote password = mellon in line 208. It must never read an older value (Read Your Writes).",
        "Server 1 had swordfish, written by client 10 in line 205. "
        "That write has an earlier timestamp, so the client must not read it.",
        "At that moment, server 0 could have answered.",
        "A network partition kept the write from reaching the client's servers.",
    ]


def test_value_and_err_key(sessions: RunTimeline) -> None:
    assert operation_at(sessions, 212).why == [
        "Client 11 had not read or written password before, so its session accepts any answer.",
        "Server 1 had swordfish, written by client 10 in line 205.",
    ]
    assert operation_at(sessions, 213).why[1:] == ["Server 1 had no value for the key: ERR_KEY."]


@pytest.mark.long
def test_gossip_is_named_unless_stabilize_has_run(tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval", "0.01", "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v")
        wait_until(lambda: master.do("get 6 k").lines == ["k:v"], "gossip")
        master.do("get 5 k\nstabilize\nget 6 k")
    gets = build_timeline(read_run(tmp_path)).operations[-3:]
    assert [get.why[-1].startswith("Gossip had brought that write from server 0") for get in gets] == [
        True,
        False,
        False,
    ]


def test_no_running_server(tmp_path: Path) -> None:
    timeline, _, _ = traced("joinServer 0\njoinClient 5 0\nkillServer 0\nget 5 k\n", tmp_path)
    (get,) = timeline.operations
    why = "Client 5 has only server 0, which is not running; it had been killed in line 3."
    assert get.why == [why]
    assert get.event is not None
    assert timeline.events[get.event].narration == f"Client 5 gets no answer. {why}"


@pytest.mark.long
def test_get_finds_server_dead(tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval", "0", "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\ncreateConnection 5 1\nput 5 k v")
        os.kill(master.pids()["server 0"], signal.SIGKILL)
        assert master.do("get 5 k").lines == ["k:ERR_DEP"]
    assert build_timeline(read_run(tmp_path)).operations[-1].why[-2:] == [
        "At that moment, no running server could have answered.",
        "Server 0 had the write, but had died.",
    ]


ONE_COPY = """\
joinServer 0
joinServer 1
joinServer 2
joinClient 5 0
createConnection 5 1
put 5 k v
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("then", "why"),
    [
        (
            "breakConnection 5 0\n",
            [
                "At that moment, server 0 could have answered.",
                "The client's servers could reach server 0, "
                "but the write had not yet been replicated by gossip or stabilize.",
            ],
        ),
        (
            "breakConnection 0 1\nbreakConnection 2 1\nstabilize\nbreakConnection 5 0\n",
            [
                "At that moment, server 0 and server 2 could have answered.",
                "A network partition kept the write from reaching the client's servers.",
            ],
        ),
        (
            "breakConnection 0 1\nbreakConnection 2 0\nbreakConnection 5 0\nput 5 other v\ncreateConnection 5 2\n",
            [
                "At that moment, server 0 could have answered.",
                "A network partition kept the write from reaching the client's servers.",
            ],
        ),
        (
            "killServer 0\n",
            [
                "At that moment, no running server could have answered.",
                "Server 0 had the write, but had been killed (line 7).",
            ],
        ),
        (
            "breakConnection 0 1\nbreakConnection 2 1\nstabilize\nkillServer 2\nkillServer 0\n",
            [
                "At that moment, no running server could have answered.",
                "Server 0 had the write, but had been killed (line 11).",
                "Server 2 had the write, but had been killed (line 10).",
            ],
        ),
    ],
    ids=["links", "partition", "two servers asked", "killed", "two killed"],
)
def test_where_the_write_was(then: str, why: list[str], tmp_path: Path) -> None:
    timeline, printed, errors = traced(f"{ONE_COPY}{then}get 5 k\n", tmp_path)
    assert (printed, errors) == (["k:ERR_DEP"], [])
    assert timeline.operations[-1].why[-len(why) :] == why


@pytest.mark.long
@pytest.mark.parametrize("other", [False, True], ids=["the only copy", "another one is down"])
def test_lost_disk(other: bool, tmp_path: Path) -> None:
    stores = tmp_path / "stores"
    with MasterProcess("--gossip-interval", "0", "--data-dir", str(stores), "--trace", str(tmp_path / "t")) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v")
        if other:
            master.do("stabilize\nkillServer 1")
        master.do("killServer 0")
        shutil.rmtree(stores / "server-0")
        master.do("joinServer 0\nget 5 k")
    timeline = build_timeline(read_run(tmp_path / "t"))
    assert timeline.operations[-1].outcome == "ERR_DEP"
    lost = "Server 0 had the write, but restarted without it: its disk was lost."
    assert [re.sub(r" \(line \d+\)", "", sentence) for sentence in timeline.operations[-1].why[2:]] == [
        "At that moment, no running server could have answered.",
        *(
            ["Server 1 had the write, but had been killed.", lost]
            if other
            else [lost, "No server has the write any more, so this client gets ERR_DEP until k is written again."]
        ),
    ]


@pytest.mark.long
def test_each_dead_server_is_named(tmp_path: Path) -> None:
    """Client 5 has left server 1, and its attempt to connect to server 3 failed."""
    script = ONE_COPY + "breakConnection 1 5\ncreateConnection 2 5\njoinServer 3\n"
    script += "killServer 3\ncreateConnection 5 3\nkillServer 0\nkillServer 1\nkillServer 2\nget 5 k\n"
    (why,) = traced(script, tmp_path)[0].operations[-1].why
    assert why.endswith("; server 0 had been killed in line 12; server 2 had been killed in line 14.")
