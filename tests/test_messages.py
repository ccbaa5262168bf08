"""`Run.messages`: the rules on made-up traces, and the result for real runs."""

from collections import Counter
from pathlib import Path

import pytest

from base.diagnostics.tracing import TraceError, TraceEvent, read_run
from daadkvs import Run
from tools.report.messages import list_messages

MASTER, CLIENT, SERVER = "master", "client 5", "server 0"


def listed(*events: tuple[str, str, dict], until: int = 10**12) -> list[tuple]:
    """List the messages of events that are a second apart. Each process numbers its events from 1."""
    traces = {process: [] for process, _, _ in events}
    for second, (process, name, details) in enumerate(events, 100):
        traces[process].append(TraceEvent(second * 10**9, len(traces[process]) + 1, name, {"name": "get", **details}))
    fields = "time", "sender", "receiver", "kind", "lost", "line"
    return [tuple(map(message.get, fields)) for message in list_messages(traces, until)]


GET_REACHES_CLIENT = (
    (MASTER, "command", {"line": 7}),
    (MASTER, "call", {"within": 1}),
    (CLIENT, "called", {"by": MASTER, "number": 2}),
)


def test_late_unread_answer_belongs_to_its_call() -> None:
    assert listed(*GET_REACHES_CLIENT, (MASTER, "command", {"line": 8}), (CLIENT, "answer", {"within": 1})) == [
        (1, MASTER, CLIENT, "call", False, 7),
        (4, CLIENT, MASTER, "answer", False, 7),
    ]


def test_each_transmission_is_a_message() -> None:
    call, answer = {"way": "call", "peer": SERVER, "number": 2}, {"way": "answer", "peer": SERVER, "number": 2}
    assert listed(
        *GET_REACHES_CLIENT,
        (CLIENT, "call", {"within": 1}),
        (CLIENT, "lost", call),
        (CLIENT, "lost", call),
        (CLIENT, "delayed", call),
        (SERVER, "called", {"by": CLIENT, "number": 2}),
        (SERVER, "answer", {"within": 1}),
        (CLIENT, "lost", answer),
        (CLIENT, "delayed", answer),
        (CLIENT, "answered", {"by": SERVER, "number": 2}),
    )[1:] == [
        (3, CLIENT, SERVER, "call", True, 7),
        (5, CLIENT, SERVER, "call", True, 7),
        (6, CLIENT, SERVER, "call", False, 7),
        (8, SERVER, CLIENT, "answer", True, 7),
        (10, SERVER, CLIENT, "answer", False, 7),
    ]


def test_gossip_during_a_command_has_no_line() -> None:
    assert listed(*GET_REACHES_CLIENT, (SERVER, "call", {"within": 0}))[1:] == [(3, SERVER, "", "call", False, 0)]


def test_forwarded_call_is_not_addressed_to_the_caller() -> None:
    assert listed(*GET_REACHES_CLIENT, (CLIENT, "call", {"within": 1}))[1:] == [(3, CLIENT, "", "call", False, 7)]


def test_batch_has_its_first_line_and_a_watchdog_no_name() -> None:
    assert listed(
        (MASTER, "group", {"lines": [3, 4]}), (MASTER, "call", {"within": 1}), (MASTER, "answered", {"by": ""})
    ) == [(1, MASTER, "", "call", False, 3), (2, "", MASTER, "answer", False, 3)]


def test_later_events_are_ignored() -> None:
    assert listed(*GET_REACHES_CLIENT, until=101 * 10**9) == [(1, MASTER, "", "call", False, 7)]


def test_trace_that_has_ended_early() -> None:
    assert listed(
        (SERVER, "started", {}),
        (CLIENT, "lost", {"way": "answer", "peer": SERVER, "number": 9}),
        (CLIENT, "called", {"by": SERVER, "number": 10}),
        (CLIENT, "answer", {"within": 2}),
    ) == [(3, CLIENT, SERVER, "answer", False, 0)]


def test_trace_on_another_host() -> None:
    with pytest.raises(TraceError, match="the trace of server 0 is not on this machine"):
        listed((MASTER, "answered", {"by": SERVER, "number": 1}))


@pytest.mark.long
def test_real_run(tmp_path: Path) -> None:
    with Run(f"--trace={tmp_path}", "--seed=2", gossip_interval=0) as run:
        run.script("joinServer 0\njoinServer 1\njoinClient 5 0\nshapeConnection 0 1 0ms 70%")
        batched = run.script("put 5 key value\n" * 1000)
        stabilize = run.stabilize()
        run.stores()
        put = run.put(5, "key", "value")
        run.kill_server(0)  # the master looks at the server first
        messages = run.messages()

    def count(line: int, **fields: object) -> Counter[str]:
        return Counter(one["name"] for one in messages if one["line"] == line and fields.items() <= one.items())

    events = [event for events in read_run(tmp_path).values() for event in events]
    losses = sum(event.name == "lost" for event in events)
    assert count(stabilize.line, lost=True) == {"pull": losses} and losses
    assert count(stabilize.line, lost=False)["pull"] == 2
    assert count(stabilize.line).keys() == {"context", "stabilize", "pull"}
    assert count(0)["print_store"] == 4, "a query is not part of the command before it"
    assert count(put.line) == {"put": 4}
    firsts = [event.details["lines"][0] for event in events if event.name == "group"]
    assert firsts and {*firsts} <= {answer.line for answer in batched}
    assert all(count(first, sender=CLIENT, receiver=SERVER) == {"prepare_batch": 1} for first in firsts)
