"""A report shows the siblings that each server held, and tells a conflict from an overwrite."""

import shutil
from itertools import permutations
from pathlib import Path
from xml.etree import ElementTree

import pytest
from support.scripts import FAULTS, generated
from support.timelines import CARTS, operation_at, traced

from base.diagnostics.tracing import read_run
from base.formats.messages import Write
from daadkvs import Run
from scripts.dev.driver import ROOT
from tools.report.builder import build_timeline
from tools.report.siblings import Stores
from tools.report.svg import PURPLE, draw
from tools.report.timeline import RunTimeline, TimelineEvent
from vector_clock import VectorClock

STORED = ROOT / "tests/promises/stored"


@pytest.fixture(scope="module")
def carts(tmp_path_factory: pytest.TempPathFactory) -> RunTimeline:
    timeline, printed, errors = traced(CARTS, tmp_path_factory.mktemp("carts"))
    assert (printed, errors) == (["cart:egg"], [])
    return timeline


def events_at(timeline: RunTimeline, server: int) -> list[TimelineEvent]:
    """Return the events in which a server started, or handled writes or operations."""
    return [
        event
        for event in timeline.events
        if timeline.processes[event.process] == f"server {server}"
        and (event.writes or event.kind in ("started", "executed"))
    ]


def final_siblings(timeline: RunTimeline) -> dict[tuple[int, str], list[str]]:
    """Return the values of each key at each server at the end of a run, the winner first."""
    held = {(server, key): [write] for _, server, key, write in timeline.changes if write is not None}
    last = {(event.process, one.key): one.siblings for event in timeline.events for one in event.conflicts}
    held |= {place: list(siblings) for place, siblings in last.items() if len(siblings) > 1}
    return {
        (timeline.id_of(server), key): [timeline.writes[write].value for write in writes]
        for (server, key), writes in held.items()
    }


def test_conflict_differs_from_overwrite(carts: RunTimeline) -> None:
    assert [(event.text, event.conflict_mark) for event in events_at(carts, 1)] == [
        ("starts empty", ""),
        ("receives cart = tea", ""),
        ("receives cart = milk", ""),
        ("cart = egg", ""),
        ("receives cart = jam", "conflict"),
        ("revived with 1 write and 1 sibling", ""),
        ("receives cart = jam+egg", "resolved"),
    ]


def test_narration(carts: RunTimeline) -> None:
    assert events_at(carts, 1)[2].narration == "Server 1 receives cart = milk from server 0, replacing tea."
    assert [event.narration for event in events_at(carts, 0)[-3:]] == [
        "Server 0 receives cart = egg from server 1. There is a conflict on cart: egg and jam are concurrent, so the "
        "server keeps them as siblings. A get returns egg, which has the latest timestamp.",
        "Server 0 answers that cart is egg, which wins over its sibling jam.",
        "Server 0 stores cart = jam+egg. This resolves the conflict on cart at this server: jam+egg happened after "
        "egg and jam.",
    ]


def test_loser_is_not_a_new_entry_of_the_store(carts: RunTimeline) -> None:
    """jam reaches server 1 after its winner, is recovered with it, and reaches server 2 together with it."""
    jam = operation_at(carts, 9).write
    assert jam is not None
    assert [carts.id_of(change.server) for change in carts.changes if change.write == jam] == [0]
    assert [(carts.id_of(one.server), one.won) for one in carts.writes[jam].arrivals][:3] == [
        (0, True),
        (1, False),
        (2, False),
    ]


@pytest.mark.long
def test_restart_on_an_empty_disk_resolves_nothing(tmp_path: Path) -> None:
    with Run(f"--trace={tmp_path / 'trace'}", gossip_interval=0, data_dir=tmp_path / "data", trace=False) as run:
        run.script(CARTS[: CARTS.index("joinServer 1\njoinServer 2")])
        shutil.rmtree(tmp_path / "data/server-1")
        run.script("joinServer 1\n")
    timeline = build_timeline(read_run(tmp_path / "trace"))
    assert events_at(timeline, 1)[-1].narration == (
        "Server 1 is revived with an empty store. It no longer has egg and jam as siblings of cart."
    )
    assert "resolves" not in draw(timeline)


def purple_lines(svg: str) -> list[str]:
    return sorted(node.text or "" for node in ElementTree.fromstring(svg) if node.text and node.get("fill") == PURPLE)


def test_diagram_names_the_siblings(carts: RunTimeline) -> None:
    assert purple_lines(draw(carts)) == [
        *["conflict on cart: egg wins over sibling jam"] * 3,
        *["resolves the conflict on cart: replaces egg and jam"] * 3,
        "wins over sibling jam",
    ]
    assert PURPLE not in draw(carts, instead={})  # a student's program need not keep siblings


def write(timestamp: int, server: int, *seen: int) -> Write:
    """Return the first write of a server, which has seen the first writes of other servers."""
    return Write(b"k", b"v", timestamp, server, 1, 1, VectorClock(((other, 1), 1) for other in seen).pack())


@pytest.mark.parametrize(
    ("version", "writes", "shown"),
    [
        ("0.5.0", [write(1, 0), write(2, 1), write(3, 2, 0)], (2, 1)),
        ("0.10.0", [write(1, 0), write(2, 1), write(2, 2)], (2, 0)),
        ("0.4.0", [write(1, 0), write(2, 1), write(3, 2, 0)], (2,)),
    ],
    ids=["obsolete write", "one put under two dots", "old release"],
)
def test_order_of_arrival_does_not_matter(version: str, writes: list[Write], shown: tuple[int, ...]) -> None:
    for order in permutations(range(len(writes))):
        stores = Stores(RunTimeline(version), writes)
        stores.merge(0, b"k", [number for number in order if number])  # these are concurrent
        stores.merge(0, b"k", [0])
        for number in order:
            stores.merge(1, b"k", [number])
        assert stores.siblings(0, b"k") == stores.siblings(1, b"k") == shown


@pytest.mark.parametrize("release", ["4b365c3", "4a4d5ae", "914c0bb"])
def test_old_servers_kept_no_siblings(release: str) -> None:
    timeline = build_timeline(read_run(STORED / release / "trace"))
    assert any(
        one.held is not None and write.is_concurrent_with(timeline.writes[one.held])
        for write in timeline.writes
        for one in write.arrivals
    )
    assert not any(event.conflicts for event in timeline.events)


def assert_shows_what_servers_hold(script: str, folder: Path) -> dict[tuple[int, str], list[str]]:
    """Run a script, compare the siblings in its report with those of its running servers, and return them."""
    with Run(f"--trace={folder / 'trace'}", gossip_interval=0, data_dir=folder / "data", trace=False) as run:
        run.script(script)
        held = {
            (store["id"], key): [version.value for version in run.versions(store["id"], key)]
            for store in run.snapshot()["stores"]
            for key, *_ in store["entries"]
        }
    shown = final_siblings(build_timeline(read_run(folder / "trace")))
    assert {place: shown[place] for place in held} == held
    assert any(len(values) > 1 for values in held.values())
    return held


@pytest.mark.long
def test_random_run(tmp_path: Path) -> None:
    assert_shows_what_servers_hold(generated("--operations", "200", "--keys", "8", "--seed", "1", *FAULTS), tmp_path)


@pytest.mark.long
def test_losers_that_an_old_release_dropped_are_not_invented(tmp_path: Path) -> None:
    shutil.copytree(STORED / "914c0bb/met", tmp_path / "data")
    script = "".join(f"joinServer {server}\n" for server in range(5)) + "stabilize\n"
    held = assert_shows_what_servers_hold(script, tmp_path)
    assert any(held[0, key] != values for (_, key), values in held.items())
    assert build_timeline(read_run(tmp_path / "trace")).staleness[-1][1:] == (0, 0)  # the winners agree
