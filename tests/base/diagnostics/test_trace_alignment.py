"""Tests for aligning traces from hosts whose clocks differ."""

from pathlib import Path
from random import Random

import pytest

from base.diagnostics import tracing
from base.diagnostics.tracing import TraceEvent


def call(time: int, caller: str, number: int, called: str, other: int) -> tuple[TraceEvent, TraceEvent]:
    """Return a send event, and its receive event a microsecond later."""
    return (
        TraceEvent(time, number, "call", {"name": "x"}),
        TraceEvent(time + 1000, other, "called", {"name": "x", "by": caller, "number": number}),
    )


def write(folder: Path, traces: dict[str, list[TraceEvent]]) -> None:
    for process, events in traces.items():
        tracing.write(folder / f"{process.replace(' ', '-')}.trace", events)


def read(folder: Path) -> dict[str, list[TraceEvent]]:
    return {path.stem.replace("-", " "): list(tracing.read(path)) for path in folder.glob("*.trace")}


def random_traces(seed: int) -> dict[str, list[TraceEvent]]:
    """Generate random calls between three processes that share a clock."""
    rng = Random(seed)
    traces: dict[str, list[TraceEvent]] = {"master": [], "server 0": [], "client 5": []}
    for step in range(200):
        caller, called = rng.sample(sorted(traces), 2)
        begin, end = call(step * 10_000, caller, len(traces[caller]) + 1, called, len(traces[called]) + 1)
        traces[caller].append(begin)
        traces[called].append(end)
    return traces


@pytest.mark.parametrize("seed", range(20))
def test_causes_precede_effects(tmp_path: Path, seed: int) -> None:
    original = random_traces(seed)
    rng = Random(-seed)
    offsets = {"server-0.trace": rng.randrange(10**12), "client-5.trace": -rng.randrange(10**12)}
    errors = {name: rng.randrange(-50_000, 50_000) for name in offsets}

    def skewed(process: str) -> list[TraceEvent]:
        offset = offsets.get(f"{process.replace(' ', '-')}.trace", 0)
        return [event._replace(time=event.time - offset) for event in original[process]]

    write(tmp_path, {process: skewed(process) for process in original})
    tracing.align_clocks(tmp_path, {name: offset + errors[name] for name, offset in offsets.items()})
    traces = read(tmp_path)
    assert {process: [event._replace(time=0) for event in events] for process, events in traces.items()} == {
        process: [event._replace(time=0) for event in events] for process, events in original.items()
    }
    times = {(process, number): event.time for process in traces for number, event in enumerate(traces[process], 1)}
    for process, events in traces.items():
        assert [event.time for event in events] == sorted(event.time for event in events)
        for event in events:
            if "by" in event.details:
                assert times[event.details["by"], event.details["number"]] < event.time
        moved = [abs(now.time - then.time) for now, then in zip(events, original[process], strict=True)]
        assert max(moved) <= 400_000  # the offset errors, and the delays that they cause


def test_zero_offsets_change_nothing(tmp_path: Path) -> None:
    original = random_traces(1)
    write(tmp_path, original)
    before = {path: path.stat().st_mtime_ns for path in tmp_path.iterdir()}
    tracing.align_clocks(tmp_path, {"server-0.trace": 0, "client-5.trace": 0})
    assert {path: path.stat().st_mtime_ns for path in tmp_path.iterdir()} == before


def test_missing_trace(tmp_path: Path) -> None:
    original = random_traces(2)
    del original["client 5"]
    write(tmp_path, original)
    tracing.align_clocks(tmp_path, {"server-0.trace": 10**9})
    assert {process: len(events) for process, events in read(tmp_path).items()} == {
        process: len(events) for process, events in original.items()
    }
