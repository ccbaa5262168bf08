"""The ways through a faulty output: where each answer may begin and end if lines can be missing or extra.

Theory of operation
-------------------
A *step* reads the answer to one question, or skips an extra line. Its cost counts the faults that follow from the
script alone, whatever the other answers are, so it is a lower bound. One pass follows the cheapest steps through the
script, and a pass backwards gives each position the least cost of the rest. fewest_faults.py searches these steps.

Only a few positions are kept for each question, so the time is linear. They are ranked by their cost so far plus the
lines that are bound to be missing or extra later.

If an output has the right format, each of its lines is an answer or repeats the line before. A program that always
prints the previous value is therefore told that its answers are stale, and not that it printed one line too many at the
start and one too few at the end.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Container, Iterator
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Checkpoint
from tools.grading.judging.divisions import Divisions

FAULT = 1 << 20
"""The cost of one wrong, missing or extra line."""

_MARGIN = 3 * FAULT - FAULT // 2
"""How far a position may fall behind the best."""

_MAX_POSITIONS = 32

_MAX_SKIPPED = 16
"""Extra lines in a row, except at the end of the output."""

_MAX_FAULTS_OF_END = 2
"""An output that just stops is more likely than one that leaves out many answers here and there."""


def cost_of(faults: int) -> int:
    """Return the cost of an answer with faults. One answer with two faults is cheaper than two with one each."""
    return faults and faults * FAULT + 1


class Step(NamedTuple):
    """One way to go on from a position."""

    end: int
    cost: int
    copied: int = 0
    """How many of its last lines repeat a whole store."""


class Level(NamedTuple):
    """The steps for one question, by the position at which they start. Skips come before the answer."""

    skips: dict[int, Step]
    answers: dict[int, list[Step]]
    rest: dict[int, float]
    """The least cost from each position to the end of the script."""


class Steps:
    """The steps through one output. `levels` has one item for each question, and one for the lines after the last."""

    def __init__(self, case: Case, divisions: Divisions, garbled: Container[int]) -> None:
        """*garbled* has the positions before which a line looks like an answer in another format."""
        self._case = case
        self._divisions = divisions
        self._garbled = garbled
        self._size = len(divisions.pairs)
        self.ended = self._size + 1
        """The position after a step in which the output ends too early."""
        self._is_cut_off = divisions.is_cut_off_at(self._size)
        self._is_malformed = not divisions.is_well_formed
        self._gets_left = _totals_from([question.key is not None for question in case.questions])
        self._required: list[set[bytes]] = []
        most, checkpoint = [], Checkpoint(case)
        for question in case.questions:
            checker = None if question.key else checkpoint.advance(case, {}, question.line)
            self._required.append(checker.required_keys(case.commands[question.line].ids[0]) if checker else set())
            most.append(len(checker.keys) if checker else 1)
        self._required_left = _totals_from([*map(len, self._required)])
        self._most_left = _totals_from(most)
        self.levels = [*self._find_levels()]
        self._add_least_costs()

    def cost_of_copy(self, lines: int) -> int:
        """Return the cost of printing a store with this many lines a second time."""
        return cost_of(min(lines, 1) if self._is_malformed else lines)

    def _find_levels(self) -> Iterator[Level]:
        case, checkpoint = self._case, Checkpoint(self._case)
        natural = self._divisions.natural_ends
        costs = {0: 0}
        for number, (line, key) in enumerate((question.line, question.key) for question in case.questions):
            level = Level(self._skips(number, costs), {}, {})
            is_wrong = partial(checkpoint.advance(case, {}, line).is_wrong, line, case.commands[line])
            verdicts = _Verdicts(is_wrong)
            reached: dict[int, int] = {}
            for start, cost in costs.items():
                if start == self.ended:
                    steps = [Step(start, 0)]
                elif key:
                    steps = self._get_steps(number, key, start, verdicts)
                else:
                    steps = [*self._store_steps(number, start, verdicts)]
                level.answers[start] = steps
                for step in steps:
                    if cost + step.cost < reached.get(step.end, math.inf):
                        reached[step.end] = cost + step.cost
            costs = self._promising(number + 1, reached, natural.get(line, ()))
            yield level
        repeats = self._size  # where the repetitions at the end begin
        while self._is_repeated(repeats - 1):
            repeats -= 1
        skips = {
            start: Step(self._size, (self._size - start) * cost_of(1) + (start < repeats))
            for start in costs
            if (0 if self._is_malformed else repeats) <= start < self._size
        }
        yield Level(skips, {}, {self._size: 0, self.ended: 0})

    def _rank(self, number: int, position: int, cost: int) -> int:
        """Add the lines that are bound to be missing or extra from this question and position on."""
        left = self._size - position
        missing = 0 if self._is_cut_off else self._gets_left[number] + self._required_left[number] - left
        return cost + FAULT * max(0, missing, left - self._most_left[number])

    def _promising(self, number: int, costs: dict[int, int], natural: Container[int]) -> dict[int, int]:
        """Keep the best positions, those that a person would see, and an early end."""
        ranked = sorted((self._rank(number, end, cost), cost, end) for end, cost in costs.items() if end != self.ended)
        kept = {
            end: cost
            for index, (rank, cost, end) in enumerate(ranked)
            if (index < _MAX_POSITIONS and rank <= ranked[0][0] + _MARGIN) or end in natural
        }
        return kept | {self.ended: costs[self.ended]} if self.ended in costs else kept

    def _skips(self, number: int, costs: dict[int, int]) -> dict[int, Step]:
        """Return the skips from these positions, and add the positions that they reach to *costs*."""
        skips = {}
        firsts = sorted(start for start in costs if self._may_skip(start))
        limit = _MARGIN + min(self._rank(number, start, cost) for start, cost in costs.items()) if firsts else 0
        for first in firsts:
            for start in range(first, min(first + _MAX_SKIPPED, self._size)):
                step = Step(start + 1, cost_of(1) + (not self._is_repeated(start)))  # A repetition wins a tie.
                cost = costs[start] + step.cost
                if start in skips or not self._may_skip(start) or self._rank(number, start + 1, cost) > limit:
                    break
                skips[start] = step
                costs[start + 1] = min(cost, costs.get(start + 1, cost))
        return skips

    def _may_skip(self, start: int) -> bool:
        return self._is_malformed or self._is_repeated(start)

    def _is_repeated(self, position: int) -> bool:
        return 0 < position < self._size and self._divisions.pairs[position] == self._divisions.pairs[position - 1]

    def _get_steps(self, number: int, key: bytes, start: int, is_wrong: _Verdicts) -> list[Step]:
        missing = Step(start, cost_of(1) - (start in self._garbled))
        if start == self._size:
            return [self._early_end(number, 0), *[missing] * (start in self._garbled)]
        printed, value = self._divisions.pairs[start]
        if printed in (key, b""):
            return [Step(start + 1, cost_of(is_wrong[key, value])), missing]
        return [missing, Step(start + 1, cost_of(1))] if self._is_malformed else [missing]

    def _store_steps(self, number: int, start: int, is_wrong: _Verdicts) -> Iterator[Step]:
        """Yield each end of a store. Its lines may be malformed, and a key may have several in a row."""
        entries, required = self._divisions.entries, self._required[number]
        must_be_sorted = self._divisions.sorts_stores and self._has_store_beside(number)
        shown: set[bytes] = set()
        wrong, lacking, last = 0, len(required), b""
        for end in range(start, min(self._size, start + 2 * len(self._case.keys) + _MAX_POSITIONS) + 1):
            size = end - start
            cost = 0 if b"" in shown else cost_of(wrong + lacking)
            yield Step(end, cost)
            if end == self._size:
                if self._is_cut_off or (lacking and self._is_malformed and self._gets_left[number]):
                    yield self._early_end(number, lacking)
                return
            key, value = entries[end]
            if size > 1 and entries[end] == entries[start] and entries[end : end + size] == entries[start:end]:
                yield Step(end + size, cost + self.cost_of_copy(size), size)
            if key and key == last:
                if entries[end] != entries[end - 1] and not self._is_malformed:
                    return
                wrong += 1
                continue
            if (key and key in shown) or size - wrong >= len(self._case.keys) or (must_be_sorted and b"" < key < last):
                return
            is_error = self._divisions.is_error(value)
            if is_error and not (self._is_malformed or key in required):
                return
            shown.add(key)
            wrong += is_error or (bool(key) and is_wrong[key, value])
            lacking -= key in required
            last = key

    def _has_store_beside(self, number: int) -> bool:
        return sum(not question.key for question in self._case.questions[max(0, number - 1) : number + 2]) > 1

    def _early_end(self, number: int, lacking: int) -> Step:
        """Return the step in which the output ends at this question, whose answer is *lacking* some keys."""
        faults = lacking + self._gets_left[number] + self._required_left[number + 1]
        if self._is_malformed:
            faults = min(faults, _MAX_FAULTS_OF_END)
        return Step(self.ended, 0 if self._is_cut_off else cost_of(faults))

    def _add_least_costs(self) -> None:
        later: dict[int, float] = {}
        for skips, answers, rest in reversed(self.levels):
            for start, steps in answers.items():
                rest[start] = min([step.cost + later.get(step.end, math.inf) for step in steps])
            for start in sorted(skips, reverse=True):
                rest[start] = min(rest.get(start, math.inf), skips[start].cost + rest[skips[start].end])
            later = rest


class _Verdicts(dict[tuple[bytes, bytes], bool]):
    """Whether each key and value is wrong in the answer to one question. Each is checked once."""

    def __init__(self, is_wrong: Callable[[bytes, bytes], bool]) -> None:
        self._is_wrong = is_wrong

    def __missing__(self, entry: tuple[bytes, bytes]) -> bool:
        return self.setdefault(entry, self._is_wrong(*entry))


def _totals_from(counts: list[int]) -> list[int]:
    """Return the sum from each index to the end, and then 0."""
    return [*accumulate(reversed(counts), initial=0)][::-1]
