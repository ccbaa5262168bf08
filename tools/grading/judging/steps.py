"""Aligning a faulty output with the script: where each answer may begin and end if lines can be missing or extra.

Theory of operation
-------------------
A *step* reads the answer to one question, or skips extra lines. An *alignment* is a path of steps from the start of the
output to its end. A step's cost counts only the faults that follow from the script alone, whatever the other answers
are, so the cheapest alignments are shortest paths.

Only a few positions are kept for each question, so the time is linear. They are ranked by their faults so far plus the
lines that are bound to be missing or extra later.

An output that has the right format is taken as it is, unless a single missing or repeated line explains it. A program
that always prints the previous value is therefore told that its answers are stale, and not that it printed one line too
many at the start and one too few at the end.
"""

import math
from collections.abc import Callable, Container, Iterator
from functools import cache, partial
from itertools import accumulate
from typing import NamedTuple

from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Checkpoint
from tools.grading.judging.divisions import Divisions

FAULT = 1 << 20
"""The cost of one wrong, missing or extra line. Costs of 1 only break ties."""

_MAX_FAULTS_BEHIND = 2
"""How far a position may fall behind the best."""

_MAX_POSITIONS = 32

_MAX_SKIPPED = 16
"""Extra lines in a row, except at the end of the output."""

_MAX_FAULTS_OF_END = 2
"""An output that just stops is more likely than one that leaves out many answers here and there."""

_Node = tuple[int, int]
"""The number of the next question, and a position in the output."""

_IsWrong = Callable[[bytes, bytes], bool]
"""Checks a key and its value in the answer to one question."""


class Step(NamedTuple):
    """One way to go on from a position."""

    number: int
    """The question that it answers, or that follows the lines that it skips."""
    start: int
    end: int
    cost: int
    is_skip: bool = False
    copied: int = 0
    """How many of its last lines repeat a whole store."""

    @property
    def source(self) -> _Node:
        return self.number, self.start

    @property
    def target(self) -> _Node:
        return self.number + (not self.is_skip), self.end


class Steps:
    """The steps through one output. In each list of steps, a step comes before those that can follow it."""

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
        self.all = [*self._find_steps()]

    def cheapest(self, steps: list[Step]) -> list[Step]:
        """Return those of the *steps* that make up their cheapest alignments."""
        if not self._is_malformed and self.fewest_faults(steps) > 1:
            steps = [*filter(self._keeps_format, steps)]
        rest = self._costs_to_end(steps)
        reached, kept = {(0, 0)}, []
        for step in steps:
            if step.source in reached and step.target in rest and step.cost + rest[step.target] == rest[step.source]:
                reached.add(step.target)
                kept.append(step)
        return kept

    def fewest_faults(self, steps: list[Step]) -> float:
        """Count the faults in the cheapest alignment of these steps. Return infinity if they form none."""
        rest = self._costs_to_end(steps)
        return rest[0, 0] // FAULT if (0, 0) in rest else math.inf

    def _costs_to_end(self, steps: list[Step]) -> dict[_Node, int]:
        count = len(self._case.questions)
        rest = {(count, self._size): 0, (count, self.ended): 0}
        for step in reversed(steps):
            if (later := rest.get(step.target)) is not None and step.cost + later < rest.get(step.source, math.inf):
                rest[step.source] = step.cost + later
        return rest

    def _keeps_format(self, step: Step) -> bool:
        if step.end == self.ended:
            return self._is_cut_off
        if step.is_skip:
            return False
        return bool(self._divisions.ends_after(self._case.questions[step.number].line, step.start, [step.end]))

    def _find_steps(self) -> Iterator[Step]:
        case, checkpoint = self._case, Checkpoint(self._case)
        costs = {0: 0}  # the least cost of reaching each position before the next question
        for number, question in enumerate(case.questions):
            line = question.line
            yield from self._skips(number, costs)
            is_wrong = cache(partial(checkpoint.advance(case, {}, line).is_wrong, line, case.commands[line]))
            steps = [step for start in costs for step in self._answers(number, start, is_wrong)]
            reached: dict[int, int] = {}
            for step in steps:
                if costs[step.start] + step.cost < reached.get(step.end, math.inf):
                    reached[step.end] = costs[step.start] + step.cost
            costs = self._promising(number + 1, reached, self._divisions.natural_ends.get(line, ()))
            yield from (step for step in steps if step.end in costs)
        last_skips = (self._skip(len(case.questions), start, self._size) for start in costs if start < self._size)
        yield from filter(None, last_skips)

    def _rank(self, number: int, position: int, cost: int) -> int:
        """Count the faults so far, and the lines that are bound to be missing or extra from this question on."""
        left = self._size - position
        missing = 0 if self._is_cut_off else self._gets_left[number] + self._required_left[number] - left
        return cost // FAULT + max(0, missing, left - self._most_left[number])

    def _promising(self, number: int, costs: dict[int, int], natural: Container[int]) -> dict[int, int]:
        """Keep the best positions, those that a person would see, and an early end."""
        ranked = sorted((self._rank(number, end, cost), cost, end) for end, cost in costs.items() if end != self.ended)
        best = {end for rank, _, end in ranked[:_MAX_POSITIONS] if rank <= ranked[0][0] + _MAX_FAULTS_BEHIND}
        return {end: cost for end, cost in costs.items() if end in best or end in natural or end == self.ended}

    def _skips(self, number: int, costs: dict[int, int]) -> Iterator[Step]:
        """Yield the skips from these positions, and add the positions that they reach to *costs*."""
        limit = _MAX_FAULTS_BEHIND + min(self._rank(number, start, cost) for start, cost in costs.items())
        for start in sorted(costs):
            for end in range(start + 1, min(start + _MAX_SKIPPED, self._size) + 1):
                step = self._skip(number, start, end)
                if step is None or self._rank(number, end, cost := costs[start] + step.cost) > limit:
                    break
                costs[end] = min(cost, costs.get(end, cost))
                yield step

    def _skip(self, number: int, start: int, end: int) -> Step | None:
        """Skip some lines. A repetition wins a tie, and is all that a well-formed output may skip."""
        is_repetition = self._divisions.is_repetition(start, end)
        if not (is_repetition or self._is_malformed):
            return None
        return Step(number, start, end, _cost_of(end - start) + (not is_repetition), is_skip=True)

    def _answers(self, number: int, start: int, is_wrong: _IsWrong) -> Iterator[Step]:
        """Yield each way to read the answer to a question from a position."""
        key = self._case.questions[number].key
        if start == self.ended:
            yield Step(number, start, start, 0)
        elif key:
            yield from self._get_steps(number, key, start, is_wrong)
        else:
            yield from self._store_steps(number, start, is_wrong)

    def _get_steps(self, number: int, key: bytes, start: int, is_wrong: _IsWrong) -> Iterator[Step]:
        if start in self._garbled:  # The garbled line is probably the missing answer, so this step wins a tie.
            yield Step(number, start, start, FAULT)
        elif start < self._size:
            yield Step(number, start, start, _cost_of(1))
        if start == self._size:
            yield self._early_end(number, start, 0)
            return
        printed, value = self._divisions.pairs[start]
        if printed in (key, b""):
            yield Step(number, start, start + 1, _cost_of(is_wrong(key, value)))
        elif self._is_malformed:
            yield Step(number, start, start + 1, _cost_of(1))

    def _store_steps(self, number: int, start: int, is_wrong: _IsWrong) -> Iterator[Step]:
        """Yield each end of a store. Its lines may be malformed, and a key may have several in a row."""
        entries, required = self._divisions.entries, self._required[number]
        must_be_sorted = self._divisions.sorts_stores and self._has_store_beside(number)
        shown: set[bytes] = set()
        wrong, lacking, last = 0, len(required), b""
        for end in range(start, min(self._size, start + 2 * len(self._case.keys) + _MAX_POSITIONS) + 1):
            size = end - start
            cost = 0 if b"" in shown else _cost_of(wrong + lacking)
            yield Step(number, start, end, cost)
            if end == self._size:
                if lacking and (self._is_cut_off or (self._is_malformed and self._gets_left[number])):
                    yield self._early_end(number, start, lacking)
                return
            key, value = entries[end]
            may_be_copy = self._is_malformed and size > 1 and entries[end] == entries[start]
            if may_be_copy and entries[end : end + size] == entries[start:end]:
                yield Step(number, start, end + size, cost + _cost_of(1), copied=size)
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
            wrong += is_error or (bool(key) and is_wrong(key, value))
            lacking -= key in required
            last = key

    def _has_store_beside(self, number: int) -> bool:
        return sum(not question.key for question in self._case.questions[max(0, number - 1) : number + 2]) > 1

    def _early_end(self, number: int, start: int, lacking: int) -> Step:
        """Return the step in which the output ends at this question, whose answer is *lacking* some keys."""
        faults = lacking + self._gets_left[number] + self._required_left[number + 1]
        if self._is_malformed:
            faults = min(faults, _MAX_FAULTS_OF_END)
        return Step(number, start, self.ended, 0 if self._is_cut_off else _cost_of(faults))


def _cost_of(faults: int) -> int:
    """Return the cost of a step with faults. One step with two faults wins a tie with two that have one each."""
    return faults and faults * FAULT + 1


def _totals_from(counts: list[int]) -> list[int]:
    """Return the sum from each index to the end, and then 0."""
    return [*accumulate(reversed(counts), initial=0)][::-1]
