"""Which line of an output answers which command of a script.

May live here: reading lines that programs decorate, and finding for each question the lines that answer it. May not:
what these are worth (tools/grading/scoring.py).

Theory of operation
-------------------
The gets and printStores of a script are answered in their order. If the output has as many lines as are right, and
about the right keys, each line answers its own question, whatever its value. (So a program that always answers with the
value before has no right answer.) Otherwise lines are missing, or there are *extra* ones, which nobody has asked for.
Then the output is laid beside the questions, as in a comparison of two texts, so that a missing line shifts nothing. Of
all ways to do that, the one with the best mark counts.

It is found question by question. A *way* says which lines answer the questions so far, how many lines it has lost, and
in which states the automata of the keys are then (see `Allowed`). Only the ways that lose least are followed, and what
must be missing or extra later is counted at once. No way gets back what it has lost, so the best one is found once it
has lost no more than any way that was dropped. Until then, the search is repeated with more ways.

An empty store is answered by silence. A program that has *not ended in order* (it crashed, or had to be killed) has
answered so only if it printed something later: nothing else shows that it got so far. A program that prints nothing,
although it is asked for something, hasn't answered at all.

Programs may leave out the keys of their answers, if the teacher's pattern says so. Then a value answers any get, and
in a store it stands for the next key that may have it. Only what a script puts, and errors, are such values: whatever
else is printed without a key answers nothing.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from heapq import heapify, heappop, heappush
from itertools import accumulate, count
from typing import Any, NamedTuple

from tools.grading.allowed import Allowed
from tools.grading.case import Line, Question, from_text, to_text

_FEW = 30
"""How many ways are followed at first; if that isn't enough, ten times as many."""

_MOST_STEPS = 300_000
"""How many steps a search with more ways may take; that is some seconds."""


class Matched(NamedTuple):
    """What a program has answered."""

    answers: list[tuple[bytes, ...] | None]
    """For each question its lines; None where nothing answers it."""
    extra: list[bytes]
    """Lines that look like answers, but nobody had asked."""


def read_lines(output: bytes, pattern: str = "") -> list[bytes]:
    """The lines of an output as `key:value`: those that aren't empty and, if there is a *pattern*, match it.

    Where the pattern finds no key, that is `:value`.
    """
    lines = [line.rstrip(b" \t\r") for line in output.split(b"\n")]  # no value ends in a blank
    lines = [line for line in lines if line]
    if not pattern:
        return lines
    found = (re.search(pattern, to_text(line)) for line in lines)
    return [from_text(f"{one.groupdict().get('key') or ''}:{one['value'] or ''}") for one in found if one]


def with_keys(
    lines: Iterable[bytes], keys: frozenset[bytes], values: frozenset[bytes] = frozenset()
) -> tuple[list[Line], list[bytes]]:
    """Lines that may be answers, with their keys, and all others.

    *values*: what may be printed as `:value`. The key of such a line is empty.
    """
    said, others = [], []
    for line in lines:
        if values and line.startswith(b":"):
            line = line[1:]
            if line in values:
                said.append((b"", line))
                continue
        key = _key(line, keys)
        if key is None:
            others.append(line)
        else:
            said.append((key, line))
    return said, others


def _key(line: bytes, keys: frozenset[bytes]) -> bytes | None:
    """The longest key that a line may be about. A key may have colons in it."""
    end = line.rfind(b":")
    while end >= 0:
        if line[:end] in keys:
            return line[:end]
        end = line.rfind(b":", 0, end)
    return None


def match(
    questions: Sequence[Question], said: Sequence[Line], allowed: Allowed, free: bool = False, in_order: bool = True
) -> Matched:
    """Find who answers what. *free*: the order within a store doesn't count. *in_order*: how the program has ended."""
    parts = _in_place(said, allowed, free)
    if parts is None:
        parts = _Search(questions, said, allowed, free, in_order).best()
    found = Matched([], [])
    last = 0
    for question, right, (start, end) in zip(questions, allowed.lines, parts, strict=True):
        found.extra.extend(line for _, line in said[last:start])
        silent = question.key is None and (in_order or start < len(said))
        found.answers.append(_whole(question, said[start:end], right) if end > start or silent else None)
        last = end
    found.extra.extend(line for _, line in said[last:])
    return found


_Right = Mapping[bytes, Collection[bytes | None]]
"""For each key of an answer the lines that may be right, in the order in which they are printed."""


def _whole(question: Question, said: Sequence[Line], right: _Right) -> tuple[bytes, ...]:
    """The lines that answer a question, each with its key if that can be found out."""
    if question.key is not None:
        return tuple(line if key else question.key + b":" + line for key, line in said)
    if all(key for key, _ in said):
        return tuple(line for _, line in said)
    having, places = _having(right), {key: place for place, key in enumerate(right)}
    shown: set[bytes] = set()
    keys = []
    last = 0
    for key, line in said:
        key = key or _key_of(having.get(line, ()), places, shown, last)
        keys.append(key)
        shown.add(key)
        last = places.get(key, last)
    missing = (key for key, lines in right.items() if key not in shown and lines != {None})
    found = []
    for (printed, line), key in zip(said, keys, strict=True):
        key = key or next(missing, b"")  # a wrong value stands for a key that is missing
        found.append(line if printed or not key else key + b":" + line)
    return tuple(found)


def _having(right: _Right) -> dict[bytes, list[bytes]]:
    """For each value the keys of a store that may have it, in their order."""
    found: dict[bytes, list[bytes]] = {}
    for key, lines in right.items():
        for line in lines:
            if line is not None:
                found.setdefault(line[len(key) + 1 :], []).append(key)
    return found


def _key_of(keys: Iterable[bytes], places: Mapping[bytes, int], shown: Container[bytes], last: int) -> bytes:
    """Which of these keys a value is about: the next one that isn't shown yet, or else one before; empty if none is."""
    left = [key for key in keys if key not in shown]
    return next((key for key in left if places[key] >= last), left[0] if left else b"")


_Part = tuple[int, int]
"""From where to where the lines answer a question."""


def _in_place(said: Sequence[Line], allowed: Allowed, free: bool) -> list[_Part] | None:
    """The lines for each question, if it is known about which keys there must be lines, and there are exactly these."""
    parts = []
    end = 0
    for lines in allowed.lines:
        keys = [key for key, right in lines.items() if right != {None}]
        start, end = end, end + len(keys)
        came = [key or wanted for (key, _), wanted in zip(said[start:end], keys, strict=False)]
        if any(None in lines[key] for key in keys) or (sorted(came) != sorted(keys) if free else came != keys):
            return None
        parts.append((start, end))
    return parts if end == len(said) else None


_States = tuple[frozenset[int], ...]
"""In which states the automata may be, of those keys about which different lines may be right."""


class _Way(NamedTuple):
    """How the questions so far are answered."""

    parts: tuple[Any, _Part] | None
    """The lines for the last question, behind those for the questions before."""
    read: int
    """How many lines are read, with extra ones behind the last answer."""
    lost: int
    """What that costs."""
    states: _States


class _Possible(NamedTuple):
    """What is right for a question in certain states."""

    lines: dict[bytes, dict[bytes | None, frozenset[int]]]
    """For each key the lines that are right, None for no line, and the states after each."""
    needed: int
    """How many keys must have a line."""
    silent: _States
    """The states if there is no line."""


class _Search:
    """Lays one output beside the questions."""

    def __init__(
        self, questions: Sequence[Question], said: Sequence[Line], allowed: Allowed, free: bool, in_order: bool
    ) -> None:
        self._questions = questions
        self._said = said
        self._steps = allowed.steps
        self._free = free
        self._in_order = in_order
        several = {key for steps in allowed.steps for key, step in steps.items() if len(step) > 1 or len(step[0]) > 1}
        self._places = {key: place for place, key in enumerate(several)}  # in `_States`
        self._known: dict[tuple[int, _States], _Possible] = {}
        # What it costs to lose a line. A wrong one costs 1 more, and so does each question that isn't wholly answered:
        # of equal ways, that one is chosen in which a line answers a get, and not a small part of a store.
        self._answer = 2 * len(said) + len(questions) + 1
        self._number = count()  # so that ways are never compared themselves
        least = [sum(None not in right for right in lines.values()) for lines in allowed.lines]
        most = [sum(right != {None} for right in lines.values()) for lines in allowed.lines]
        self._least = [*accumulate(least[::-1], initial=0)][::-1]  # how many lines are right from each question on
        self._most = [*accumulate(most[::-1], initial=0)][::-1]

    def best(self) -> list[_Part]:
        """The lines for each question, so that the mark is best."""
        steps = 1 + sum(1 + len(steps) for steps in self._steps) * (1 + len(self._places) // 100)
        most = max(1, min(_FEW, _MOST_STEPS // steps))
        while True:
            way, dropped = self._follow(most)
            most *= 10
            if way.lost <= dropped or most * steps > _MOST_STEPS:
                break
        found, parts = [], way.parts
        while parts is not None:
            parts, part = parts
            found.append(part)
        return found[::-1]

    def _follow(self, most: int) -> tuple[_Way, float]:
        """The best way if so many are followed, and the least that a way loses that was dropped."""
        dropped = math.inf
        ways = [self._ranked(0, _Way(None, 0, 0, (frozenset([0]),) * len(self._places)))]
        for number in range(len(self._questions)):
            found: dict[tuple[int, _States], _Way] = {}
            done: set[tuple[int, _States]] = set()
            while ways and len(done) < most:
                way = heappop(ways)[-1]
                if (way.read, way.states) in done:
                    continue
                done.add((way.read, way.states))
                if way.read < len(self._said):
                    heappush(
                        ways, self._ranked(number, way._replace(read=way.read + 1, lost=way.lost + self._answer + 2))
                    )
                for end, lost, states in self._answers(number, way.read, way.states):
                    if (end, states) not in found or way.lost + lost < found[end, states].lost:
                        found[end, states] = _Way((way.parts, (way.read, end)), end, way.lost + lost, states)
            dropped = min([dropped, *(loss for loss, *_ in ways[:1])])
            ways = [self._ranked(number + 1, way) for way in found.values()]
            heapify(ways)
        lost, *_, way = ways[0]
        return way._replace(lost=lost), dropped

    def _ranked(self, number: int, way: _Way) -> tuple[int, int, int, _Way]:
        """A way to this question, behind what it loses at least, and how many lines it has left."""
        left = len(self._said) - way.read
        gap = max(0, self._least[number] - left, left - self._most[number])  # lines that will be missing or extra
        return way.lost + gap * self._answer, left, next(self._number), way

    def _answers(self, number: int, start: int, states: _States) -> Iterator[tuple[int, int, _States]]:
        """How lines from *start* on may answer a question: where they end, what is lost, and the states then."""
        question, (right, needed, silent) = self._questions[number], self._right(number, states)
        got_there = self._in_order or start < len(self._said)
        missing = needed or int(not got_there)
        yield start, missing * self._answer + bool(missing), silent
        after = [*silent]
        places = {key: place for place, key in enumerate(right)}
        shown: dict[bytes, bool] = {}  # whether there is a right line
        found = last = 0
        unsorted = False
        having: dict[bytes, list[bytes]] = {}
        most = 2 * len(right) + 1 if question.key is None else 1  # whatever is longer loses more than it can be worth
        for size, (key, line) in enumerate(self._said[start : start + most], 1):
            if not key:
                having = having or _having(right)
                key = question.key or _key_of(having.get(line, ()), places, shown, last)
                line = key + b":" + line
            elif question.key not in (None, key):
                break
            lines = right.get(key, {})
            values = [states for other, states in lines.items() if other is not None]
            if values and not shown.get(key):
                needed -= key not in shown and None not in lines
                shown[key] = line in lines
                if shown[key]:
                    found += 1
                    unsorted = unsorted or (places[key] < last and not self._free)
                    last = places[key]
                if key in self._places:
                    after[self._places[key]] = lines.get(line) or frozenset().union(*values)
            lost = lines_lost(len(shown) + needed, size, found, unsorted)
            yield start + size, lost * self._answer + bool(lost) + size - found, tuple(after)

    def _right(self, number: int, states: _States) -> _Possible:
        """What is right for a question in these states."""
        if (number, states) not in self._known:
            lines: dict[bytes, dict[bytes | None, frozenset[int]]] = {}
            silent = [*states]
            for key, step in self._steps[number].items():
                place = self._places.get(key)
                right: dict[bytes | None, frozenset[int]] = {}
                lines[key] = right
                for state in states[place] if place is not None else (0,):
                    for line, after in step[state].items():
                        right[line] = right.get(line, frozenset()) | {after}
                if place is not None:
                    silent[place] = right.get(None) or frozenset().union(*right.values())
            needed = sum(None not in right for right in lines.values())
            self._known[number, states] = _Possible(lines, needed, tuple(silent))
        return self._known[number, states]


def lines_lost(expected: int, size: int, found: int, unsorted: bool) -> int:
    """How much an answer of this *size* has lost: lines that are wrong or missing, its order, and lines too many."""
    return max(1, expected) - found + unsorted + max(0, size - max(1, expected))
