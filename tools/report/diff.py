"""Compare two runs line by line, and find where their output and their stores first differ."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any

from tools.report.timeline import RunTimeline, ScriptLine, StoreChange

MAX_ALIGNED_LINES = 3_000
"""Scripts with more lines than this in total are paired by position instead of being aligned by a diff."""


def differences(one: RunTimeline, other: RunTimeline) -> dict[str, Any]:
    """Compare two timelines, for the side-by-side report. The result has these fields:

    - pairs: the indexes of corresponding lines, with None for a line that one run does not have.
    - differing: the positions of the pairs whose command, output or error differs.
    - first: the position and description of the first such pair, or None.
    - stores: the position and description of the first difference between the stores, or None.
    """
    pairs = list(_pairs(one.lines, other.lines))
    differing = [number for number, (left, right) in enumerate(pairs) if not _same_result(one, other, left, right)]
    first = None
    if differing:
        left, right = pairs[differing[0]]
        first = (differing[0], _describe(left, right, one.lines, other.lines))
    return {
        "pairs": pairs,
        "differing": differing,
        "first": first,
        "stores": _first_store_difference(one, other, pairs),
    }


def _pairs(one: list[ScriptLine], other: list[ScriptLine]) -> Iterator[tuple[int | None, int | None]]:
    texts, others = [line.text for line in one], [line.text for line in other]
    if texts == others or len(texts) + len(others) > MAX_ALIGNED_LINES:
        for number in range(max(len(texts), len(others))):
            yield (number if number < len(texts) else None, number if number < len(others) else None)
        return
    for _, begin, end, begin_other, end_other in SequenceMatcher(None, texts, others, autojunk=False).get_opcodes():
        yield from zip_longest(range(begin, end), range(begin_other, end_other))


def _same_result(one: RunTimeline, other: RunTimeline, left: int | None, right: int | None) -> bool:
    if left is None or right is None:
        return False
    in_a, in_b = one.lines[left], other.lines[right]
    return (in_a.text, in_a.answer, in_a.error) == (in_b.text, in_b.answer, in_b.error)


def _describe(left: int | None, right: int | None, one: list[ScriptLine], other: list[ScriptLine]) -> str:
    if left is None or right is None:
        only, line = ("A", one[left]) if left is not None else ("B", other[right or 0])
        return f"{_where(line)} ran only in {only}: {line.text}"
    in_a, in_b = one[left], other[right]
    if in_a.text != in_b.text:
        return f"{_where(in_a)} is {in_a.text} in A, and {in_b.text} in B."
    return f"{_where(in_a)} ({in_a.text}) {_printed(in_a)} in A, and {_printed(in_b)} in B."


def _printed(line: ScriptLine) -> str:
    if line.error:
        return f"was an error ({line.error})"
    return f"printed {' '.join(line.answer.split())}" if line.answer else "printed nothing"


def _where(line: ScriptLine) -> str:
    return f"Line {line.line}" if line.line else "A line"


class _StoreReplay:
    """Replays the changes to a run's stores."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._changes = iter([*timeline.changes, StoreChange(len(timeline.events), 0, "", None)])
        self._next = next(self._changes)
        self.held: dict[tuple[str, str], str] = {}

    def advance_to(self, event: int) -> Iterator[tuple[str, str]]:
        """Advance to just before *event*, yielding each (server, key) that changes."""
        while self._next.event < event:
            _, process, key, write = self._next
            server = self._timeline.processes[process]
            if write is None:
                self.held.pop((server, key), None)
            else:
                self.held[server, key] = self._timeline.writes[write].value
            yield server, key
            self._next = next(self._changes)


def _first_store_difference(
    one: RunTimeline, other: RunTimeline, pairs: list[tuple[int | None, int | None]]
) -> tuple[int, str] | None:
    """Find the first line after which a server's store differs between the runs."""
    in_a, in_b = _StoreReplay(one), _StoreReplay(other)
    for number, (left, right) in enumerate(pairs):
        if left is None or right is None:
            return None
        ends = [
            timeline.lines[line + 1].event if line + 1 < len(timeline.lines) else len(timeline.events)
            for timeline, line in ((one, left), (other, right))
        ]
        for server, key in sorted({*in_a.advance_to(ends[0]), *in_b.advance_to(ends[1])}):
            held, held_there = in_a.held.get((server, key)), in_b.held.get((server, key))
            if held != held_there:
                has = [f"has {key} = {value}" if value is not None else f"has no {key}" for value in (held, held_there)]
                where = _where(one.lines[left]).lower()
                return number, f"After {where}, {server} {has[0]} in A, and {has[1]} in B."
    return None
