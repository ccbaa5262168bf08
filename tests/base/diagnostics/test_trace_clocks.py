"""Tests for reconstructing tracing clocks from the stamps on messages."""

from pathlib import Path
from random import Random

import msgpack
import pytest

from base.diagnostics.tracing import TraceError, TraceEvent, read_run, with_vector_clocks

PROCESSES = ("master", "client 5", "server 0", "server 1")


def random_traces(seed: int) -> tuple[dict[str, list[TraceEvent]], dict[tuple[str, int], set[tuple[str, int]]]]:
    """Generate random traces, and the causal past of each event (including itself).

    Messages arrive in any order, or never.
    """
    rng = Random(seed)
    traces: dict[str, list[TraceEvent]] = {process: [] for process in PROCESSES}
    causes: dict[tuple[str, int], set[tuple[str, int]]] = {}
    in_flight: list[tuple[str, int]] = []
    for time in range(300):
        process = rng.choice(PROCESSES)
        number = len(traces[process]) + 1
        known = causes.get((process, number - 1), set()) | {(process, number)}
        kind = rng.choice(("call", "answer", "called", "answered", "stable", "lost"))
        details: dict[str, object] = {}
        if kind in ("called", "answered", "lost"):
            if not in_flight:
                continue
            by = in_flight.pop(rng.randrange(len(in_flight)))
            if kind == "lost":
                continue
            details = {"by": by[0], "number": by[1]}
            known |= causes[by]
        elif kind != "stable":
            in_flight.append((process, number))
        causes[process, number] = known
        traces[process].append(TraceEvent(time, number, kind, details))
    return traces, causes


@pytest.mark.parametrize("seed", range(20))
def test_clocks_match_causal_past(seed: int) -> None:
    traces, causes = random_traces(seed)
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


def test_sender_trace_missing() -> None:
    arrived = TraceEvent(5, 1, "called", {"name": "execute", "by": "client 5", "number": 7})
    assert list(with_vector_clocks({"server 0": [arrived]})) == [("server 0", arrived, {"server 0": 1, "client 5": 7})]


def test_untraced_sender() -> None:
    arrived = TraceEvent(5, 1, "answered", {"name": "start", "by": "", "number": 0})
    assert list(with_vector_clocks({"master": [arrived]})) == [("master", arrived, {"master": 1})]


def test_oldest_format(tmp_path: Path) -> None:
    """tests/promises/ has complete traces in this format."""
    trace = tmp_path / "server-0.trace"
    trace.write_bytes(msgpack.packb([5, {"master": 9, "server 0": 3}, "answer", {"name": "state"}]))
    assert read_run(tmp_path) == {"server 0": [TraceEvent(5, 3, "answer", {"name": "state"})]}
    trace.write_bytes(msgpack.packb([5, {"master": 9}, "answer", {"name": "state"}]))
    with pytest.raises(TraceError, match="this is not a trace: an event without a number"):
        read_run(tmp_path)
