"""Finding the positions at which the answers in an output can end, and choosing among them.

Theory of operation
-------------------
Nothing marks the end of a printStore, so an output has many *divisions* into answers. The format allows a store to end
anywhere before it would repeat a key or contain an error.

Some faults follow from the script alone, whatever the other answers are: a value that can't be there, or a missing key
that must be. Each of them costs a division the same. A store's cost is then a sum over its lines, so prefix sums and a
sliding minimum find the cheapest divisions in one step per question and position.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Container, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, pairwise
from typing import NamedTuple

from tools.grading.judging.case import ERRORS, Case, Line
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.guarantees import Access
from tools.grading.judging.witness import reads_of

Ends = dict[int, list[int]]
"""The positions at which each question's answer can end, in ascending order. Its keys are script lines, in order."""

ANY_LINE: Line = b"", b"\n"
"""Stands for a line that is unknown, and makes its answer unknown. No program can print it."""

_UNUSUAL_END, _CUT_OFF, _FAULT = 1, 1 << 20, 1 << 40
"""What a division pays for a store that ends although it could go on, for an incomplete answer, and for a fault."""

_Costs = dict[int, int]
"""The lowest cost of the remaining answers, by position."""


class _Faults(NamedTuple):
    """The faults that an answer has whatever the other answers are."""

    if_empty: int
    sums: dict[int, int]
    """By position. An answer from *start* to *end* has `if_empty + sums[end] - sums[start]` faults."""


class Divisions:
    """The ways to divide one output."""

    def __init__(self, case: Case, lines: Sequence[Line], cut_off: bool) -> None:
        """*cut_off* means that the output may end anywhere."""
        self._case = case
        self.pairs = [(key, line[len(key) + 1 :] if key else line) for key, line in lines]  # keys and values
        self._cut = len(lines) if cut_off else -1
        self._keys_with: dict[bytes, set[bytes]] = {}  # by value
        for command in case.commands.values():
            if command.name == "put":
                self._keys_with.setdefault(command.value, set()).add(command.key)
        self.entries = [(key or self._only_key_with(value), value) for key, value in self.pairs]  # as part of a store
        self._limits = self._find_store_limits()
        self.ends, self.furthest = self._find_ends(self._limits)  # of the divisions that get furthest
        self.is_well_formed = (len(self.ends), self.furthest) == (len(case.questions), len(self.pairs))
        # The line of the first question that has no well-formed answer in any division, or 0.
        self.unreached = next((question.line for question in case.questions[len(self.ends) :]), 0)

    def _is_error(self, value: bytes) -> bool:
        """Check for ERR_KEY or ERR_DEP, unless the script puts that very text."""
        return value in ERRORS and value not in self._keys_with

    def answer(self, line: int, start: int, end: int) -> Answer:
        """Return the answer in a span. A bare value that could belong to several keys has the empty key."""
        if (asked := self._case.commands[line].key) and ANY_LINE not in self.pairs[start:end]:
            return {asked: self.pairs[start][1]} if end > start else {}
        return dict(self.entries[start:end])

    def is_cut_off_at(self, position: int) -> bool:
        """Check whether the program was stopped at this position."""
        return position == self._cut

    def ends_after(self, line: int, start: int, ends: list[int]) -> list[int]:
        """Return those of the *ends* at which a well-formed answer that begins at *start* can end."""
        first, last = self._reach(line, start, self._limits)
        return ends[bisect_left(ends, first) : bisect_right(ends, last)]

    @cached_property
    def natural_ends(self) -> Ends:
        """The divisions that a person would see.

        They have sorted stores if the format allows it, then the fewest faults, and then stores that end only where the
        keys start over.
        """
        if all(len(ends) == 1 for ends in self.ends.values()):
            return self.ends  # There is no choice, so the order doesn't matter.
        limits = self._find_store_limits(is_sorted=True)
        ends, furthest = self._find_ends(limits)
        if (len(ends), furthest) != (len(self.ends), self.furthest):
            ends, limits = self.ends, self._limits
        return self._cheapest(ends, limits, set(limits), _CUT_OFF)[0]

    def natural_division(self) -> Ends:
        """Return the one of the `natural_ends` in which each answer is as long as possible."""
        division, end = {}, 0
        for line, ends in self.natural_ends.items():
            end = self.ends_after(line, end, ends)[-1]
            division[line] = [end]
        return division

    def least_faulty(self, most_complete: bool = False) -> tuple[Ends, int]:
        """Return the divisions with the fewest faults, and that number. If any division is valid, it is among them.

        With *most_complete*, return only those of them in which the fewest answers are cut off.
        """
        ends, cost = self._cheapest(self.ends, self._limits, range(len(self.pairs) + 1), _CUT_OFF * most_complete)
        return ends, cost // _FAULT

    def agreed_answers(self, ends: Ends) -> dict[int, Answer]:
        """Return the complete answers that are the same in all these divisions."""
        answers = {
            line: self.answer(line, starts[0], stops[0])
            for line, starts, stops in _steps(ends)
            if len(starts) == len(stops) == 1
            and (not self.is_cut_off_at(stops[0]) or (self._case.commands[line].key and starts != stops))
        }
        return {line: answer for line, answer in answers.items() if b"" not in answer}

    def agreed_reads(self, ends: Ends) -> list[Access]:
        """Return the keys of each answer that all these divisions give the same value, or none."""
        reads: list[Access] = []
        for line, starts, stops in _steps(ends):
            certain = self.answer(line, starts[-1], stops[0])
            asked = self._case.commands[line].key
            possible = {asked or key for key, _ in self.entries[starts[0] : stops[-1]]}
            disputed = (self._case.keys if self.is_cut_off_at(stops[-1]) else possible) - certain.keys()
            if b"" not in possible:
                reads += (read for read in reads_of(self._case, line, certain) if read.key not in disputed)
        return reads

    def fewest_edits(self) -> int:
        """Return a lower bound of the lines that must be added, removed or replaced to get the right format."""
        costs = list(range(len(self.pairs) + 1))  # of the questions so far, by the position at which they end
        for question in self._case.questions:
            before, costs = costs, [costs[0] + bool(question.key)]
            stores = deque([(costs[0], self._limits[0])])  # the cost and the limit of a store's starts, ascending
            for end, (key, _) in enumerate(self.pairs, 1):
                extra = costs[-1] + 1
                if question.key:
                    missing = before[end] + (not self.is_cut_off_at(end))
                    costs.append(min(extra, missing, before[end - 1] + (key not in (question.key, b""))))
                    continue
                cost = min(extra, before[end])  # After an extra line, a store may start over.
                while stores and stores[-1][0] >= cost:
                    stores.pop()
                stores.append((cost, self._limits[end]))
                while stores[0][1] < end:
                    stores.popleft()
                costs.append(stores[0][0])
        return costs[-1]

    # -- the format ----------------------------------------------------------------------------------------

    def _only_key_with(self, value: bytes) -> bytes:
        keys = self._keys_with.get(value, set())
        return min(keys) if len(keys) == 1 else b""

    def _find_store_limits(self, is_sorted: bool = False) -> list[int]:
        """Return, for each position, where a store that begins there must end at the latest. Limits never decrease."""
        limit = len(self.entries)
        limits = [limit]
        next_with: dict[bytes, int] = {}  # the next position of each key
        next_key = b""
        for position in reversed(range(len(self.entries))):
            key, value = self.entries[position]
            if self._is_error(value):
                limit = position
            elif is_sorted and next_key and key > next_key:
                limit = position + 1
            limit = min(limit, next_with.get(key, limit), position + len(self._case.keys))
            limits.append(limit)
            next_key = key
            if key:
                next_with[key] = position
        return limits[::-1]

    def _reach(self, line: int, start: int, limits: list[int]) -> tuple[int, int]:
        """Return the first and the last position at which a well-formed answer can end. There may be none."""
        key = self._case.commands[line].key
        if not key:
            return start, limits[start]
        if start < len(self.pairs) and self.pairs[start][0] in (key, b""):
            return start + 1, start + 1
        return (start, start) if self.is_cut_off_at(start) else (start + 1, start)

    def _find_ends(self, limits: list[int]) -> tuple[Ends, int]:
        """Return where the answers end in the divisions that get furthest, and the position that those reach."""
        steps = []
        positions = [0]
        for question in self._case.questions:
            reaches = [self._reach(question.line, start, limits) for start in positions]
            reached = [-1]
            for first, last in reaches:
                if last > reached[-1]:
                    reached += range(max(first, reached[-1] + 1), last + 1)
            if len(reached) == 1:
                break
            steps.append((question.line, positions, reaches))
            positions = reached[1:]
        furthest = positions[-1]
        ends: Ends = {}
        positions = [furthest]
        for line, starts, reaches in reversed(steps):  # leave out dead ends
            later = ends[line] = positions
            positions = [
                start
                for start, (first, last) in zip(starts, reaches, strict=True)
                if first <= later[-1] and last >= later[bisect_left(later, first)]
            ]
        return dict(reversed(ends.items())), furthest

    # -- the costs -----------------------------------------------------------------------------------------

    @cached_property
    def _faults(self) -> dict[int, _Faults]:
        """Count faults with a checker that learns no answer. They are left out where they can't affect the choice."""
        has_bare_value = any(not key and self._limits[at] > at for at, (key, _) in enumerate(self.entries))
        checkpoint = Checkpoint(self._case)
        faults = {}
        for line, starts, stops in _steps(self.ends):
            command, positions = self._case.commands[line], range(starts[0], stops[-1] + 1)
            if len(starts) == len(stops) == 1 or has_bare_value:  # A bare value may leave its store unchecked.
                faults[line] = _Faults(0, dict.fromkeys(positions, 0))
                continue
            checker = checkpoint.advance(self._case, {}, line)
            entries = self.entries[starts[0] : stops[-1]]
            required = set() if command.key else checker.required_keys(command.ids[0])
            weights = {
                (key, value): checker.is_wrong(line, command, command.key or key, value) - (key in required)
                for key, value in set(entries)
            }
            sums = accumulate(map(weights.__getitem__, entries), initial=0)
            faults[line] = _Faults(len(required), dict(zip(positions, sums, strict=True)))
        return faults

    def _cheapest(self, ends: Ends, limits: list[int], usual: Container[int], cut_off: int) -> tuple[Ends, int]:
        """Return the cheapest divisions and their cost.

        A store pays nothing for ending at a *usual* position. An answer that is cut off pays at most *cut_off*.
        """
        steps = []
        costs: _Costs = {self.furthest: 0}
        for line, starts, stops in reversed([*_steps(ends)]):
            if_empty, sums = self._faults[line]
            is_store = not self._case.commands[line].key
            # An answer from start to end, with those after it, costs `totals[end] - _FAULT * sums[start]`.
            totals = {
                end: costs[end] + _FAULT * (if_empty + sums[end]) + _UNUSUAL_END * (is_store and end not in usual)
                for end in stops
            }
            reaches = [self._reach(line, start, limits) for start in starts]
            minima = dict(zip(starts, _sliding_minima(totals, reaches), strict=True))
            later, costs = costs, {start: minima[start] - _FAULT * sums[start] for start in starts}
            interrupted = set()  # the starts from which it is cheapest to be cut off
            if self._cut in later and is_store:
                interrupted = {
                    at for at in starts if limits[at] == self._cut and cut_off + later[self._cut] <= costs[at]
                }
                costs.update(dict.fromkeys(interrupted, cut_off + later[self._cut]))
            elif self._cut in costs:
                costs[self._cut] += cut_off
            steps.append((line, totals, minima, interrupted))
        kept: Ends = {}
        starts = [0]
        for line, totals, minima, interrupted in reversed(steps):
            reaches_by_total: dict[int, list[tuple[int, int]]] = {}
            for start in starts:
                reaches_by_total.setdefault(minima[start], []).append(self._reach(line, start, limits))
            starts = kept[line] = [
                end
                for end, total in totals.items()
                if (total in reaches_by_total and _is_within(end, reaches_by_total[total]))
                or (end == self._cut and not interrupted.isdisjoint(starts))
            ]
        return kept, costs[0]


def _steps(ends: Ends) -> Iterator[tuple[int, list[int], list[int]]]:
    """Yield each question's line, and the positions at which its answer can begin and end."""
    for line, (starts, stops) in zip(ends, pairwise([[0], *ends.values()]), strict=True):
        yield line, starts, stops


def _sliding_minima(values: dict[int, int], windows: list[tuple[int, int]]) -> Iterator[int]:
    """Yield the lowest value in each window (first, last) of positions. Both are in ascending order."""
    waiting = deque(values.items())
    candidates: deque[tuple[int, int]] = deque()  # in ascending order of both position and value
    for first, last in windows:
        while waiting and waiting[0][0] <= last:
            while candidates and candidates[-1][1] >= waiting[0][1]:
                candidates.pop()
            candidates.append(waiting.popleft())
        while candidates[0][0] < first:
            candidates.popleft()
        yield candidates[0][1]


def _is_within(position: int, windows: list[tuple[int, int]]) -> bool:
    """Check whether a position lies in one of the windows (first, last), which are in ascending order."""
    index = bisect_left(windows, (position + 1, 0))
    return index > 0 and position <= windows[index - 1][1]
