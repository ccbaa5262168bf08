"""Tests for comparing two runs."""

from collections.abc import Iterable
from pathlib import Path

import pytest
from support.batches import PADDING
from support.timelines import traced

from base.diagnostics.tracing import count_batches, read_run
from base.formats.commands import Command
from scripts.dev.driver import ROOT, run
from tools.report.builder import build_timeline
from tools.report.diff import differences
from tools.report.timeline import RunTimeline, ScriptLine


@pytest.mark.long
def test_first_difference(tmp_path: Path) -> None:
    begin = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\n"
    one, _, _ = traced(begin + "stabilize\nget 6 k\n", tmp_path / "one")
    other, _, _ = traced(begin + "get 6 k\n", tmp_path / "other")
    found = differences(one, other)
    assert found["pairs"][5:] == [(5, None), (6, 5)]
    assert found["differing"] == [5, 6]
    assert found["first"] == (5, "Line 6 ran only in A: stabilize")
    again = differences(one, one)
    assert (again["differing"], again["first"], again["stores"]) == ([], None, None)
    third, _, _ = traced(begin.replace("5 k v", "5 k w") + "stabilize\nget 6 k\n", tmp_path / "third")
    found = differences(one, third)
    assert found["stores"] == (4, "After line 5, server 0 has k = v in A, and has k = w in B.")
    assert found["first"] == (4, "Line 5 is put 5 k v in A, and put 5 k w in B.")
    assert found["differing"] == [4, 6]


def test_same_line_with_another_result(tmp_path: Path) -> None:
    script = "joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 k v\n"
    data = ("--data-dir", str(tmp_path / "data"))
    one, _, _ = traced(script, tmp_path / "one", *data)
    other, _, _ = traced(script, tmp_path / "other", *data)
    assert differences(one, other)["first"] == (2, "Line 3 (printStore 0) printed nothing in A, and printed k:v in B.")


START = PADDING + "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
"""The next line is line 205."""

OPERATIONS = [f"put {5 + number % 2} k{number % 3} v{number}\nget 5 k0\n" for number in range(6)]


def batched(lines: Iterable[str], folder: Path) -> RunTimeline:
    timeline, _, _ = traced(START + "".join(lines), folder)
    assert count_batches(folder)
    return timeline


@pytest.mark.long
def test_batches_make_no_difference(tmp_path: Path) -> None:
    one = batched(OPERATIONS, tmp_path / "one")
    serial, _, _ = traced(START + "".join(OPERATIONS), tmp_path / "serial", "--no-pipeline")
    found = differences(one, serial)
    assert (found["differing"], found["stores"]) == ([], None)
    changed = batched([*OPERATIONS[:2], "put 5 z 1\nget 5 k0\n", *OPERATIONS[3:]], tmp_path / "changed")
    assert differences(one, changed)["stores"] == (8, "After line 209, server 0 has k2 = v2 in A, and has no k2 in B.")
    added = batched([*OPERATIONS[:2], "put 5 z 1\n", *OPERATIONS[2:]], tmp_path / "added")
    assert differences(one, added)["stores"] == (8, "After line 209 of B, server 0 has no z in A, and has z = 1 in B.")


@pytest.mark.parametrize("release", ["11997ae", "914c0bb"])
def test_batches_of_an_earlier_release_make_no_difference(release: str, tmp_path: Path) -> None:
    stored = ROOT / "tests" / "promises" / "stored"
    assert count_batches(stored / release / "trace")
    run((stored / "story.txt").read_bytes(), "--no-pipeline", "--gossip-interval=0", f"--trace={tmp_path}")
    found = differences(build_timeline(read_run(stored / release / "trace")), build_timeline(read_run(tmp_path)))
    assert (found["differing"], found["stores"]) == ([], None)


def test_difference_beyond_the_displayed_part(tmp_path: Path) -> None:
    one, other = (
        batched([f"put 5 k {'x' * 200}{end}\nget 5 k\nget 6 k\nprintStore 0\n"], tmp_path / end) for end in "AB"
    )
    found = differences(one, other)
    assert found["differing"] == [4, 5, 7]
    excerpt = f"…{'x' * 20}{{}} (bytes 181–201 of 201)".format
    assert (
        found["stores"][1] == f"After line 205, server 0 has k = {excerpt('A')} in A, and has k = {excerpt('B')} in B."
    )
    assert "xA (bytes 189–209 of 209) in A" in found["first"][1]


def test_keys_that_look_alike(tmp_path: Path) -> None:
    one, other = (batched([f"put 5 {'k' * 200}{end} v\nget 5 a\n"], tmp_path / end) for end in "AB")
    assert differences(one, other)["stores"][0] == 4


def listing(servers: Iterable[int]) -> RunTimeline:
    """Return a timeline that has nothing but a `joinServer` line for each id."""
    commands = (Command("joinServer", (server,)) for server in servers)
    return RunTimeline(lines=[ScriptLine(0, "", 0, command.line.decode(), command) for command in commands])


@pytest.mark.parametrize("place", [0, 1000, 2000])
@pytest.mark.parametrize("added", [1, 4000])
def test_common_beginning_and_end_are_set_aside(place: int, added: int) -> None:
    longer = [*range(place), *range(5000, 5000 + added), *range(place, 2000)]
    found = differences(listing(range(2000)), listing(longer))
    assert found["differing"] == [*range(place, place + added)]
    assert found["unaligned"] is None


def test_too_many_lines_to_align() -> None:
    found = differences(listing(range(2000)), listing([0, 1, 5000, *range(2, 1998), 5001, 1999]))
    position, sentence = found["unaligned"]
    assert position == 2
    assert "1,997 in A and 1,998 in B" in sentence
    assert found["pairs"][-2:] == [(None, 1999), (1999, 2000)]
