"""The clocks that a report shows follow from the textbook rules, and its verdicts from the clocks."""

import re
import signal
from collections import Counter, defaultdict
from itertools import combinations
from pathlib import Path

import pytest
from support.batches import PADDING
from support.scripts import FAULTS, generated
from support.timelines import CLOCK_ONLY, process_index, traced

from base.diagnostics.tracing import count_batches, read_run
from scripts.dev.driver import ROOT, MasterProcess
from scripts.dev.lesson_pages import run_lesson, scripts
from tools.report.builder import build_timeline
from tools.report.clocks import format_clock
from tools.report.svg import draw
from tools.report.timeline import RunTimeline
from vector_clock import Causality, Replica, VectorClock

Counts = Counter[Replica]


def counts(clock: VectorClock) -> Counts:
    return Counter(dict(clock.entries))


def assert_follows_the_rules(timeline: RunTimeline) -> None:
    """Predict every clock from the operations and pulls alone, with Counter's | as the merge."""
    clocks: dict[int, Counts] = defaultdict(Counter)
    shown = {step.event: step for step in timeline.steps}
    expected: dict[int, Counts] = {}
    for number, event in enumerate(timeline.events):
        if event.recovery and not event.recovery.writes:
            clocks[event.process] = Counter()
        elif event.kind == "learnt":
            clocks[event.process] = clocks[event.process] | clocks[timeline.processes.index(f"server {event.peers[0]}")]
        elif event.command and event.operation is not None:  # a batch must look like one operation at a time
            operation = timeline.operations[event.operation]
            for answer in operation.asked:
                if operation.is_write:
                    assert operation.write is not None
                    write = timeline.writes[operation.write]
                    assert [counts(one.clock) for one in shown[answer.event].received] == [clocks[operation.client]]
                    merged = clocks[answer.server] | clocks[operation.client]
                    clocks[answer.server] = merged + Counter([write.version.dot.replica])
                    assert counts(write.clock) == clocks[answer.server]
                expected[answer.event] = clocks[answer.server]
                clocks[operation.client] = clocks[operation.client] | clocks[answer.server]
            assert operation.event is not None
            expected[operation.event] = clocks[operation.client]
        if event.kind in ("started", "learnt"):
            expected[number] = clocks[event.process]
    assert {event: counts(step.after) for event, step in shown.items()} == expected


def assert_rivals_give_all_concurrent_pairs(timeline: RunTimeline) -> None:
    """Look pairs up as page/clocks.js does."""
    writes = timeline.writes
    for earlier, later in combinations(sorted(writes, key=lambda write: write.rank), 2):
        if earlier.key == later.key:
            found = any(writes[one].chain == earlier.chain and writes[one].rank <= earlier.rank for one in later.rivals)
            assert found == earlier.is_concurrent_with(later)


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--no-pipeline",)], ids=["pipeline", "one by one"])
def test_random_run(options: tuple[str, ...], tmp_path: Path) -> None:
    script = generated("--operations", "200", "--keys", "3", "--seed", "1", "--move-every", "10", *FAULTS)
    timeline, _, _ = traced(PADDING + script, tmp_path, *options)
    assert bool(count_batches(tmp_path)) == (not options)
    assert_follows_the_rules(timeline)
    assert any(write.rivals for write in timeline.writes)
    assert_rivals_give_all_concurrent_pairs(timeline)


def test_old_trace_has_only_the_clocks_of_writes() -> None:
    timeline = build_timeline(read_run(ROOT / "tests/promises/stored/4a4d5ae/moved/trace"))
    assert not timeline.steps
    assert any(write.rivals for write in timeline.writes)
    assert_rivals_give_all_concurrent_pairs(timeline)


@pytest.mark.long
@pytest.mark.parametrize("script", [one for one in scripts() if one.stem != "8-rumours"], ids=lambda path: path.stem)
def test_lesson(script: Path, tmp_path: Path) -> None:
    timeline = run_lesson(script, tmp_path).timeline
    assert timeline is not None
    assert_follows_the_rules(timeline)
    answers = "".join(re.findall(r"# Answer: .*?(?:\n\n|\Z)", script.read_text(), re.DOTALL))
    assert {*re.findall(r"\[[\d, ]+\]", answers)} <= {format_clock(timeline, step.after) for step in timeline.steps}


def test_exchange_without_a_write() -> None:
    timeline = build_timeline(read_run(CLOCK_ONLY))
    assert_follows_the_rules(timeline)
    (event,) = (event for event in timeline.events if event.kind == "learnt" and not event.writes)
    assert event.narration == "Server 1 receives no writes from server 0, but merges its clock."
    assert re.search(r"merges a clock<tspan[^>]*>, now \[3, 3, 0\]", draw(timeline))


def test_restarted_client_has_an_empty_clock(tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval", "0", "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k old")
        master.signal("client 5", signal.SIGKILL)
        master.do("get 5 k")
        assert master.do("joinClient 5 1\nget 5 k\nput 5 k new").lines == ["k:ERR_KEY"]
    timeline = build_timeline(read_run(tmp_path))
    steps = [step for step in timeline.steps if step.process == process_index(timeline, "client 5")]
    old, new = (write.clock for write in timeline.writes)
    assert [step.after for step in steps] == [old, VectorClock(), VectorClock(), new]
    assert old.compare(new) is Causality.CONCURRENT
