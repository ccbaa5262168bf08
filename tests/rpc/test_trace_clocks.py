"""rpc/tracing.py: the vector clock of each event, from who sent each message and in which event."""

from __future__ import annotations

from pathlib import Path
from random import Random

import msgpack
import pytest

from rpc.tracing import TraceError, TraceEvent, read_run, with_vector_clocks

PROCESSES = ("master", "client 5", "server 0", "server 1")


def talk(seed: int) -> tuple[dict[str, list[TraceEvent]], dict[tuple[str, int], set[tuple[str, int]]]]:
    """What processes did, and for each event all that can be a cause of it, itself included.

    Messages arrive in any order, or never.
    """
    random = Random(seed)
    traces: dict[str, list[TraceEvent]] = {process: [] for process in PROCESSES}
    causes: dict[tuple[str, int], set[tuple[str, int]]] = {}
    under_way: list[tuple[str, int]] = []
    for time in range(300):
        process = random.choice(PROCESSES)
        number = len(traces[process]) + 1
        known = causes.get((process, number - 1), set()) | {(process, number)}
        kind = random.choice(("call", "answer", "called", "answered", "stable", "lost"))
        details: dict[str, object] = {}
        if kind in ("called", "answered", "lost"):
            if not under_way:
                continue
            by = under_way.pop(random.randrange(len(under_way)))
            if kind == "lost":
                continue
            details = {"by": by[0], "number": by[1]}
            known |= causes[by]
        elif kind != "stable":
            under_way.append((process, number))
        causes[process, number] = known
        traces[process].append(TraceEvent(time, number, kind, details))
    return traces, causes


@pytest.mark.parametrize("seed", range(20))
def test_clocks_name_the_last_cause_in_each_process(seed: int) -> None:
    traces, causes = talk(seed)
    clocks: dict[str, dict[str, int]] = {process: {} for process in PROCESSES}
    times = []
    for process, event, new in with_vector_clocks(traces):
        times.append(event.time)
        assert all(number > clocks[process].get(other, 0) for other, number in new.items())
        clocks[process] |= new
        known = causes[process, event.number]
        last = {other: max((number for of, number in known if of == other), default=0) for other in PROCESSES}
        assert clocks[process] == {other: number for other, number in last.items() if number}
    assert times == sorted(times)
    assert len(times) == len(causes)


def test_a_message_whose_sender_left_no_trace_is_known_by_its_number() -> None:
    arrived = TraceEvent(5, 1, "called", {"name": "execute", "by": "client 5", "number": 7})
    assert list(with_vector_clocks({"server 0": [arrived]})) == [("server 0", arrived, {"server 0": 1, "client 5": 7})]


def test_a_message_of_a_process_that_is_not_traced_brings_nothing() -> None:
    arrived = TraceEvent(5, 1, "answered", {"name": "start", "by": "", "number": 0})
    assert list(with_vector_clocks({"master": [arrived]})) == [("master", arrived, {"master": 1})]


def test_an_event_with_a_clock_has_the_number_of_its_own_process(tmp_path: Path) -> None:
    """This is the older format; tests/promises/ has whole traces in it."""
    trace = tmp_path / "server-0.trace"
    trace.write_bytes(msgpack.packb([5, {"master": 9, "server 0": 3}, "answer", {"name": "state"}]))
    assert read_run(tmp_path) == {"server 0": [TraceEvent(5, 3, "answer", {"name": "state"})]}
    trace.write_bytes(msgpack.packb([5, {"master": 9}, "answer", {"name": "state"}]))
    with pytest.raises(TraceError, match="this is not a trace: an event without a number"):
        read_run(tmp_path)
