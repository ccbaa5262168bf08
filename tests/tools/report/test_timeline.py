"""Tests for the data derived from a timeline: script listing, opening event, colours and concurrency."""

from pathlib import Path

import pytest
from support.scripts import SESSIONS
from support.timelines import CONFLICTS, operation_at, traced

from base.diagnostics.tracing import read_run
from scripts.dev.driver import run
from tools.report.assessment import assess_script
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline


def test_script_listing(sessions: RunTimeline) -> None:
    lines = [(line.where, line.text, line.answer) for line in sessions.lines]
    assert [text for _, text, _ in lines] == SESSIONS.splitlines()
    assert [where for where, _, _ in lines] == [f"line {number}" for number in range(201, 214)]
    assert [answer for _, _, answer in lines[10:]] == ["password:ERR_DEP", "password:swordfish", "shoesize:ERR_KEY"]
    assert not any(line.error for line in sessions.lines)
    assert sessions.opening == operation_at(sessions, 211).event


def test_listing_of_errors_and_stores(tmp_path: Path) -> None:
    script = "joinServer 0\nnonsense\njoinClient 5 0\nput 5 k v\nprintStore 0\nkillServer 3\n"
    timeline, _, errors = traced(script, tmp_path)
    assert len(errors) == 2
    listed = {line.where: (line.text, line.answer, line.error) for line in timeline.lines}
    assert listed["line 2"][0] == ""
    assert "unknown command" in listed["line 2"][2]
    assert listed["line 5"] == ("printStore 0", "k:v", "")
    assert listed["line 6"][::2] == ("killServer 3", errors[1].removeprefix("error: line 6: "))
    assert [line.where for line in timeline.lines] == [f"line {number}" for number in range(1, 7)]


@pytest.mark.long
@pytest.mark.parametrize(
    ("script", "opens_on"),
    [
        ("joinServer 0\n", None),
        ("joinServer 0\njoinClient 5 0\nput 5 k v\n", "put k v"),
        ("joinServer 0\njoinServer 1\nbreakConnection 0 1\njoinClient 5 0\nput 5 k v\n", "cut from"),
        (
            "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\nput 6 k w\nstabilize\n",
            "receives k =",
        ),
    ],
    ids=["nothing", "a put", "a partition", "a conflict"],
)
def test_opening_event(script: str, opens_on: str | None, tmp_path: Path) -> None:
    timeline, _, _ = traced(script, tmp_path)
    if opens_on is None:
        assert timeline.opening is None
    else:
        assert timeline.opening is not None
        assert timeline.events[timeline.opening].text.startswith(opens_on)


SPLITS = """\
joinServer 0
joinServer 1
joinServer 2
joinServer 3
breakConnection 0 1
breakConnection 0 2
breakConnection 0 3
breakConnection 1 2
breakConnection 1 3
breakConnection 2 3
createConnection 0 1
createConnection 1 3
breakConnection 0 1
createConnection 1 2
killServer 0
joinServer 0
"""


@pytest.mark.long
def test_partition_keeps_its_colour(tmp_path: Path) -> None:
    timeline, _, _ = traced(SPLITS, tmp_path)
    phases = [
        {
            "".join(timeline.processes[server][-1] for server in part): colour
            for part, colour in zip(parts, found, strict=True)
        }
        for (_, parts), found in zip(timeline.partitions, timeline.colours, strict=True)
    ]
    for phase in phases:
        assert len({*phase.values()}) == len(phase)
    split = next(index for index, phase in enumerate(phases) if set(phase) == {"0", "1", "2", "3"})
    zero, one, two, three = (phases[split][server] for server in "0123")
    alone = phases[split + 3]["0"]
    assert phases[split + 1 :] == [
        {"01": zero, "2": two, "3": three},
        {"013": zero, "2": two},
        {"0": alone, "13": zero, "2": two},
        {"0": alone, "123": zero},
        {"123": zero},
        {"0123": zero},  # server 0 is back
    ]
    assert one != zero


@pytest.mark.long
def test_concurrent_writes(tmp_path: Path) -> None:
    timeline, _, _ = traced(CONFLICTS, tmp_path)
    assert {write.value: [other.value for other in timeline.concurrent_with(write)] for write in timeline.writes} == {
        "red": ["green", "blue"],
        "green": ["red", "blue", "white"],
        "blue": ["red", "green"],
        "white": ["green"],
        "round": [],
    }


@pytest.mark.long
def test_writes_of_one_replica_are_ordered(tmp_path: Path) -> None:
    """Server 2 accepts white, [1, 0, 2], and then black, [1, 0, 3]."""
    timeline, _, _ = traced(CONFLICTS + "put 12 colour black\n", tmp_path)
    (black,) = (write for write in timeline.writes if write.value == "black")
    assert [other.value for other in timeline.concurrent_with(black)] == ["green"]


@pytest.mark.long
def test_listing_of_warnings(tmp_path: Path) -> None:
    """A warning of start-up has its own entry and shifts no comment. One about a key stays with its command."""
    script = tmp_path / "script"
    script.write_text("joinServer 0\n# a client\njoinClient 5 0\nput 5 k\u200b v\n", "utf-8")
    (tmp_path / "clock").write_text("garbage")
    run(script.read_bytes(), f"--data-dir={tmp_path}", f"--trace={tmp_path / 'trace'}")
    timeline = build_timeline(read_run(tmp_path / "trace"))
    assess_script(timeline, script)
    assert [(line.text.partition(" ")[0], bool(line.error)) for line in timeline.lines] == [
        ("", True),
        ("joinServer", False),
        ("#", False),
        ("joinClient", False),
        ("put", True),
    ]
