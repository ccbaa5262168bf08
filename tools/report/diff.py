"""Compare two runs line by line, and find where their output and their stores first differ.

Everything is compared as bytes, because different keys or values can look alike once they are shortened and escaped.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any

from base.formats.omissions import excerpts, first_difference
from base.system.display import SHOWN_BYTES, shown
from control.why.explain import format_key, format_value
from tools.report.timeline import RunTimeline, ScriptLine, StoreChange

MAX_ALIGNED_LINES = 3_000
"""If more lines than this remain between the scripts' common beginning and end, they are paired by position."""

Pair = tuple[int | None, int | None]
"""The indexes of corresponding lines, with None for a line that one run does not have."""


def differences(one: RunTimeline, other: RunTimeline) -> dict[str, Any]:
    """Compare two timelines, for the side-by-side report. The result has these fields:

    - pairs: the corresponding lines.
    - differing: the positions of the pairs whose command, output or error differs.
    - first: the position and description of the first such pair, or None.
    - stores: the position and description of the first difference between the stores, or None.
    - unaligned: the position and description of the lines that were too many to align, or None.
    """
    pairs, unaligned = _align([line.command for line in one.lines], [line.command for line in other.lines])
    differing = [number for number, pair in enumerate(pairs) if not _same_result(one, other, *pair)]
    return {
        "pairs": pairs,
        "differing": differing,
        "first": (differing[0], _describe(one, other, *pairs[differing[0]])) if differing else None,
        "stores": _first_store_difference(one, other, pairs),
        "unaligned": unaligned,
    }


# -- lines -------------------------------------------------------------------------------------------------


def _align(one: Sequence[object], other: Sequence[object]) -> tuple[list[Pair], tuple[int, str] | None]:
    """Pair the commands of two scripts. Return the fields `pairs` and `unaligned`."""
    head = first_difference(one, other)
    tail = first_difference(one[head:][::-1], other[head:][::-1])
    left, right = range(head, len(one) - tail), range(head, len(other) - tail)
    blocks, unaligned = [(left, right)], None
    if len(left) + len(right) <= MAX_ALIGNED_LINES:
        matcher = SequenceMatcher(None, one[head : left.stop], other[head : right.stop], autojunk=False)
        blocks = [(left[a:b], right[c:d]) for _, a, b, c, d in matcher.get_opcodes()]
    elif left and right:
        sizes = f"{len(left):,} in A and {len(right):,} in B"
        unaligned = head, f"Too many lines to align ({sizes}) are paired by position, so equal ones may be mismatched."
    blocks = [(range(head), range(head)), *blocks, (range(left.stop, len(one)), range(right.stop, len(other)))]
    return [pair for in_a, in_b in blocks for pair in zip_longest(in_a, in_b)], unaligned


def _same_result(one: RunTimeline, other: RunTimeline, left: int | None, right: int | None) -> bool:
    if left is None or right is None:
        return False
    in_a, in_b = one.lines[left], other.lines[right]
    return (in_a.command, in_a.output, in_a.error) == (in_b.command, in_b.output, in_b.error)


def _describe(one: RunTimeline, other: RunTimeline, left: int | None, right: int | None) -> str:
    if left is None or right is None:
        only, line = ("A", one.lines[left]) if left is not None else ("B", other.lines[right or 0])
        return f"{_where(line)} ran only in {only}: {line.text or line.error}"
    in_a, in_b = one.lines[left], other.lines[right]
    if in_a.command != in_b.command:
        texts = in_a.text, in_b.text
        if in_a.command and in_b.command:
            texts = _contrast(in_a.command.line, in_b.command.line, texts)
        return f"{_where(in_a)} is {texts[0]} in A, and {texts[1]} in B."
    answers = _contrast(in_a.output, in_b.output, (_one_line(in_a), _one_line(in_b)))
    return f"{_where(in_a)} ({in_a.text}) {_result(in_a, answers[0])} in A, and {_result(in_b, answers[1])} in B."


def _one_line(line: ScriptLine) -> str:
    text = line.answer if len(line.output) <= SHOWN_BYTES else shown(line.output, multiline=True)
    return text.replace("\n", " ")


def _result(line: ScriptLine, answer: str) -> str:
    if line.error:
        return f"was an error ({line.error})"
    return f"printed {answer}" if line.output else "printed nothing"


def _contrast(one: bytes, other: bytes, texts: tuple[str, str]) -> tuple[str, str]:
    """Return the usual *texts* of two strings if they show the difference, and otherwise excerpts that do."""
    is_hidden = texts[0] == texts[1] or first_difference(one, other) >= SHOWN_BYTES
    return excerpts(one, other) if is_hidden and one != other else texts


def _where(line: ScriptLine) -> str:
    return f"Line {line.line}" if line.line else "A line"


# -- stores ------------------------------------------------------------------------------------------------


class _StoreReplay:
    """Replays the changes to a run's stores in script order. A change belongs to the last line that had started."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._keys = {name: key for key, name in timeline.key_names.items()}
        self._changes: dict[int, list[StoreChange]] = defaultdict(list)  # by the index of their line
        self.held: dict[tuple[str, bytes], bytes | None] = {}
        for position, change in timeline.changes_in_script_order():
            started = bisect_right(timeline.lines, position, key=lambda line: timeline.events[line.event].position)
            self._changes[max(0, started - 1)].append(change)

    def run_line(self, index: int | None) -> Iterator[tuple[str, bytes]]:
        """Apply the changes of a line, if there is one, yielding each (server, key) that changes."""
        for _, process, name, write in () if index is None else self._changes[index]:
            slot = self._timeline.processes[process], self._keys[name]
            self.held[slot] = None if write is None else self._timeline.writes[write].data
            yield slot


def _first_store_difference(one: RunTimeline, other: RunTimeline, pairs: list[Pair]) -> tuple[int, str] | None:
    """Find the first line after which a server's store differs between the runs."""
    in_a, in_b = _StoreReplay(one), _StoreReplay(other)
    for number, (left, right) in enumerate(pairs):
        for server, key in sorted({*in_a.run_line(left), *in_b.run_line(right)}):
            values = in_a.held.get((server, key)), in_b.held.get((server, key))
            if values[0] != values[1]:
                where = _where(one.lines[left] if left is not None else other.lines[right or 0]).lower()
                side = " of B" if left is None else " of A" if right is None else ""
                has = _describe_values(format_key(key), *values)
                return number, f"After {where}{side}, {server} {has[0]} in A, and {has[1]} in B."
    return None


def _describe_values(key: str, one: bytes | None, other: bytes | None) -> list[str]:
    if one is None or other is None:
        return [f"has no {key}" if value is None else f"has {key} = {format_value(value)}" for value in (one, other)]
    return [f"has {key} = {text}" for text in _contrast(one, other, (format_value(one), format_value(other)))]
