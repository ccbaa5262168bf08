"""Tests for the sentences that describe events."""

from pathlib import Path

import pytest
from support.timelines import traced

from base.diagnostics.tracing import read_run
from scripts.dev.driver import run
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline


def test_marked_events_are_narrated(sessions: RunTimeline) -> None:
    sentences = [event.narration for event in sessions.events if event.narration and event.kind != "printed"]
    for sentence in (
        "Line 201 starts server 0.",
        "Server 0 starts with an empty store.",
        "Line 203 starts client 10, with a connection to server 0.",
        "Line 205 tells client 10 to put password = swordfish.",
        "Server 0 stores password = swordfish.",
        "Client 10 receives the acknowledgement for password = swordfish.",
        "Server 1 receives password = swordfish from server 0.",
        "stabilize is done: the stores in each partition are identical.",
        "Line 207 breaks the connection between server 0 and server 1.",
        "Server 0 stores password = mellon, replacing swordfish.",
        "Line 210 connects client 10 and server 1.",
        "Server 1 answers that password is swordfish. Client 10 has seen a later write, so it will reject this answer.",
        "Client 10 rejects the answer of server 1, and gets ERR_DEP: it wrote password = mellon in line 208, "
        "and no server that answered has that write or a later one.",
        "Server 1 answers that password is swordfish.",
        "Server 1 has no value for shoesize, so it answers ERR_KEY.",
        "Client 10 gets ERR_KEY: server 1 has no value for shoesize.",
    ):
        assert sentences.count(sentence) == 1, sentence
    (split,) = [sentence for sentence in sentences if "partitions" in sentence]
    assert split.endswith("The servers are now in 2 partitions: server 0; server 1.")
    calls = ("call", "called", "answer", "answered", "issued", "run")
    assert all(bool(event.narration) == (event.kind not in calls) for event in sessions.events)


def test_only_the_clocks_say_replaced(tmp_path: Path) -> None:
    """Release 0.4.0 dropped the loser of two concurrent writes, which the winner has not replaced."""
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k a\nput 6 k b\nstabilize\n"
    run(script, "--gossip-interval=0", f"--trace={tmp_path}")
    traces = read_run(tmp_path)
    next(event for event in traces["master"] if event.name == "run").details["version"] = "0.4.0"
    sentence = "Server 0 receives k = b from server 1, which is concurrent with a and wins by its timestamp."
    assert sentence in [event.narration for event in build_timeline(traces).events]


@pytest.mark.long
def test_gossip_command(tmp_path: Path) -> None:
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\ngossip 1 0\ngossip 0 1\ngossip 0 2\n"
    timeline = traced(script, tmp_path)[0]
    assert [timeline.events[line.result or line.event].narration for line in timeline.lines[4:]] == [
        "Line 5 has server 0 pull from server 1, which has nothing new for it.",
        "Server 1 receives k = v from server 0.",
        "The master reports an error: line 7: gossip: server 2 is not running.",
    ]
    assert [message.merged for message in timeline.messages if message.is_commanded] == [False, True]
