"""Matching a program's output lines to the commands that they answer.

Theory of operation
-------------------
A script's gets and printStores, its *questions*, are answered in order. If the output has exactly the expected keys,
each line answers its own question, whatever its value. (A program that always prints the previous value therefore has
no correct answer.) Otherwise lines are missing or *extra*, and the output is aligned with the questions as in a diff,
so that a missing line doesn't shift the rest. The alignment with the best mark counts.

A beam search finds it, question by question. A partial *alignment* records which lines answer the questions so far, its
cost in lost lines, and the states of the keys' automata (see `Allowed`). Only the cheapest alignments are extended, and
lines that are bound to be missing or extra later are charged at once. Costs never decrease, so the result is optimal if
it costs no more than any alignment that was dropped. Otherwise the search is repeated with a wider beam.

The search starts from the alignment that a person would see, and drops every alignment that is bound to cost more than
the best one so far.

An empty store prints nothing. If a signal or a limit ended a program, it gets credit for an empty store only if it
printed something later, since nothing else shows that it got that far. A program that should print something, and
prints nothing at all, gets no credit.

The test's pattern may allow answers without keys. A bare value then answers any get, and in a store it belongs to the
next key that may have it.
"""

import math
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from heapq import heapify, heappop, heappush
from itertools import accumulate, count, groupby, pairwise
from operator import or_
from typing import Any, NamedTuple

from tools.grading.judging.allowed import Allowed
from tools.grading.judging.case import ERRORS, Line, Question
from tools.grading.judging.write_order import bits

_INITIAL_BEAM = 30
"""The beam is widened tenfold until the result is known to be optimal."""

_MAX_STEPS = 300_000
"""The work limit for a wider search; reaching it takes a few seconds."""


class Matched(NamedTuple):
    """A program's output, divided into answers."""

    answers: list[tuple[bytes, ...] | None]
    """The lines that answer each question, or None if it is unanswered."""
    extra: list[bytes]
    """Lines that look like answers but belong to no question."""
    spans: list[Span]


def match(
    questions: Sequence[Question],
    printed: Sequence[Line],
    allowed: Allowed,
    free: bool = False,
    finished: bool = True,
    guess: Iterable[int] = (),
    only_flawless: bool = False,
) -> Matched:
    """Assign lines to questions. With *free*, a store may be in any order. *finished* means that the program exited.

    *guess* is where the answers probably end. The better it is, the less is searched. With *only_flawless*, nothing but
    an assignment without faults is searched for, so a wrong output may not get its best one.
    """
    spans = _in_place(printed, allowed, free)
    if spans is None:
        spans = _Aligner(questions, printed, allowed, free, finished).best(guess, only_flawless)
    return divide(questions, printed, allowed, spans, finished)


def divide(
    questions: Sequence[Question], printed: Sequence[Line], allowed: Allowed, spans: list[Span], finished: bool
) -> Matched:
    """Give each question the lines in its span."""
    found = Matched([], [], spans)
    last = 0
    for question, correct, (start, end) in zip(questions, allowed.lines, spans, strict=True):
        found.extra.extend(line for _, line in printed[last:start])
        empty_store = question.key is None and (finished or start < len(printed))
        found.answers.append(
            restore_keys(question, printed[start:end], correct) if end > start or empty_store else None
        )
        last = end
    found.extra.extend(line for _, line in printed[last:])
    return found


def spans_as_printed(questions: Sequence[Question], printed: Sequence[Line], spans: list[Span]) -> list[Span]:
    """Divide consecutive stores where their keys start over, if that gives the right number of stores."""
    spans = [*spans]
    for is_store, group in groupby(range(len(questions)), lambda number: questions[number].key is None):
        numbers = [*group]
        first, stop = numbers[0], numbers[-1] + 1
        if is_store and len(numbers) > 1:
            start, end = spans[first - 1][1] if first else 0, spans[stop][0] if stop < len(spans) else len(printed)
            if starts := _store_starts([key for key, _ in printed[start:end]], len(numbers)):
                spans[first:stop] = pairwise([*(start + index for index in starts), end])
    return spans


def spans_with_whole_stores(questions: Sequence[Question], printed: Sequence[Line], spans: list[Span]) -> list[Span]:
    """Give each store the extra lines next to it that have a value for another key."""
    spans = [*spans]
    for number in (number for number, question in enumerate(questions) if question.key is None):
        start, end = spans[number]
        first, stop = (
            spans[number - 1][1] if number else 0,
            spans[number + 1][0] if number + 1 < len(spans) else len(printed),
        )
        keys = {b"", *(key for key, _ in printed[start:end])}
        while end < stop and _is_new_entry(printed, end, keys):
            end += 1
        while start > first and _is_new_entry(printed, start - 1, keys):
            start -= 1
        spans[number] = start, end
    return spans


def _is_new_entry(printed: Sequence[Line], position: int, keys: set[bytes]) -> bool:
    """Check whether a line can join a store with these keys, and add its key."""
    key, line = printed[position]
    is_new = key not in keys and line[len(key) + 1 :] not in ERRORS
    keys.add(key)
    return is_new


def _store_starts(keys: list[bytes], stores: int) -> Sequence[int]:
    """Return where each store starts, if all have the same keys or all are sorted. Otherwise return nothing."""
    if not keys or not all(keys):
        return []
    distinct = [*dict.fromkeys(keys)]
    if keys == distinct * stores:
        return range(0, len(keys), len(distinct))
    starts = [0, *(index for index in range(1, len(keys)) if keys[index] <= keys[index - 1])]
    runs = [set(keys[start:end]) for start, end in pairwise([*starts, len(keys)])]
    are_separate = all(one & other for one, other in pairwise(runs))  # or else two may be one unsorted store
    return starts if len(starts) == stores and are_separate else []


_CorrectLines = Mapping[bytes, Collection[bytes | None]]
"""For each key of an answer, in printed order, the lines that may be correct."""


def restore_keys(question: Question, printed: Sequence[Line], correct: _CorrectLines) -> tuple[bytes, ...]:
    """Return the lines of an answer, adding omitted keys where they can be inferred."""
    if question.key is not None:
        return tuple(line if key else question.key + b":" + line for key, line in printed)
    if all(key for key, _ in printed):
        return tuple(line for _, line in printed)
    by_value, indexes = _keys_by_value(correct), {key: index for index, key in enumerate(correct)}
    shown: set[bytes] = set()
    keys = []
    last = 0
    for key, line in printed:
        key = key or _key_of(by_value.get(line, ()), indexes, shown, last)
        keys.append(key)
        shown.add(key)
        last = indexes.get(key, last)
    missing = (key for key, lines in correct.items() if key not in shown and lines != {None})
    found = []
    for (own_key, line), key in zip(printed, keys, strict=True):
        key = key or next(missing, b"")  # a wrong value is attributed to a missing key
        found.append(line if own_key or not key else key + b":" + line)
    return tuple(found)


def _keys_by_value(correct: _CorrectLines) -> dict[bytes, list[bytes]]:
    """Map each value to the keys of a store that may have it, in order."""
    found: dict[bytes, list[bytes]] = {}
    for key, lines in correct.items():
        for line in lines:
            if line is not None:
                found.setdefault(line[len(key) + 1 :], []).append(key)
    return found


def _key_of(keys: Iterable[bytes], indexes: Mapping[bytes, int], shown: Container[bytes], last: int) -> bytes:
    """Pick the key for a bare value: the next unused one, else an earlier unused one, else the empty key."""
    left = [key for key in keys if key not in shown]
    return next((key for key in left if indexes[key] >= last), left[0] if left else b"")


Span = tuple[int, int]
"""The start and end index of the lines that answer a question."""


def _in_place(printed: Sequence[Line], allowed: Allowed, free: bool) -> list[Span] | None:
    """Return each question's span if the script determines the printed keys and the output has exactly those."""
    spans = []
    end = 0
    for lines in allowed.lines:
        keys = [key for key, correct in lines.items() if correct != {None}]
        start, end = end, end + len(keys)
        got = [key or wanted for (key, _), wanted in zip(printed[start:end], keys, strict=False)]
        if any(None in lines[key] for key in keys) or (sorted(got) != sorted(keys) if free else got != keys):
            return None
        spans.append((start, end))
    return spans if end == len(printed) else None


_States = int
"""The possible automaton states of all keys: the bit set of each key that has several, side by side."""


class _Alignment(NamedTuple):
    """An assignment of lines to the questions so far."""

    spans: tuple[Any, Span] | None
    """A linked list: the earlier spans, and the span of the last question."""
    read: int
    """The number of lines consumed, including extra lines after the last answer."""
    cost: int
    states: _States
    total: int = 0
    """The number of expected lines. Of two alignments that lose as many, the one with more has the better mark."""


class _Possible(NamedTuple):
    """The correct answers to a question in given states."""

    lines: dict[bytes, dict[bytes | None, int]]
    """For each key, a map from correct line (None for no line) to a bit set of the next states."""
    needed: int
    """The number of keys that must be printed."""
    if_empty: _States
    """The next states if nothing is printed."""


class _Aligner:
    """The beam search for the best alignment of one output."""

    def __init__(
        self, questions: Sequence[Question], printed: Sequence[Line], allowed: Allowed, free: bool, finished: bool
    ) -> None:
        self._questions = questions
        self._printed = printed
        self._steps = allowed.steps
        self._free = free
        self._finished = finished
        several = {key for steps in allowed.steps for key, step in steps.items() if len(step) > 1 or len(step[0]) > 1}
        widths = dict.fromkeys(several, 1)
        for steps in allowed.steps:
            for key in several.intersection(steps):
                widths[key] = max(widths[key], *(1 + after for correct in steps[key] for after in correct.values()))
        self._offsets = dict(zip(widths, accumulate(widths.values(), initial=0), strict=False))  # in `_States`
        self._masks = {key: (1 << width) - 1 for key, width in widths.items()}
        self._start = _Alignment(None, 0, 0, sum(1 << offset for offset in self._offsets.values()))
        self._cache: dict[tuple[int, _States], _Possible] = {}
        # A wrong line costs 1 more than a missing one, and so does each incomplete answer. This breaks ties in favour
        # of a line that answers a get rather than a small part of a store.
        self._line_cost = 2 * len(printed) + len(questions) + 1
        self._number = count()  # breaks ties in the heap
        minimum = [sum(None not in correct for correct in lines.values()) for lines in allowed.lines]
        maximum = [sum(correct != {None} for correct in lines.values()) for lines in allowed.lines]
        self._min_lines = [*accumulate(minimum[::-1], initial=0)][::-1]  # from each question to the end
        self._max_lines = [*accumulate(maximum[::-1], initial=0)][::-1]
        correct = {line for lines in allowed.lines for possible in lines.values() for line in possible}
        is_wrong = [bool(key) and line not in correct for key, line in printed]  # wherever it stands
        self._wrong_lines = [*accumulate(is_wrong[::-1], initial=0)][::-1]  # from each line to the end

    def best(self, guess: Iterable[int], only_flawless: bool) -> list[Span]:
        """Return the spans that give the best mark."""
        steps = 1 + sum(1 + len(steps) for steps in self._steps) * (1 + len(self._offsets) // 100)
        limit = max(1, min(_INITIAL_BEAM, _MAX_STEPS // steps))
        alignment = self._follow(iter(guess))
        if only_flawless:  # Every fault costs more than 1, so the search drops all alignments that have one.
            alignment = alignment._replace(cost=min(alignment.cost, 1))
        while True:
            alignment, dropped = self._search(limit, alignment)
            limit *= 10
            if alignment.cost <= dropped or limit * steps > _MAX_STEPS:
                break
        found, spans = [], alignment.spans
        while spans is not None:
            spans, span = spans
            found.append(span)
        return found[::-1]

    def _follow(self, guess: Iterator[int]) -> _Alignment:
        """Let each answer end where *guess* says. Where it can't, take the end that promises the lowest cost."""
        spans, read, spent, states, total = self._start
        for number in range(len(self._questions)):
            wanted = next(guess, -1)
            answers = {end: rest for end, *rest in self._answers(number, read, states, math.inf)}
            bounds = {end: answers[end][0] + self._least_loss(number + 1, end) * self._line_cost for end in answers}
            end = wanted if wanted in answers else min(reversed(bounds), key=bounds.__getitem__)
            cost, states, lines = answers[end]
            spans, read, spent, total = (spans, (read, end)), end, spent + cost, total + lines
        return _Alignment(spans, read, spent + (len(self._printed) - read) * self._line_cost, states, total)

    def _search(self, limit: int, best: _Alignment) -> tuple[_Alignment, float]:
        """Search with a beam of width *limit*, for an alignment that is at least as good as the *best* so far.

        Return the best alignment and the lowest cost that didn't fit in the beam.
        """

        def badness(alignment: _Alignment) -> tuple[int, int]:
            return alignment.cost, -alignment.total if best.cost else 0  # A flawless output has full marks anyway.

        dropped = math.inf
        beam = [self._ranked(0, self._start)]
        for number in range(len(self._questions)):
            found: dict[tuple[int, _States], _Alignment] = {}
            done: set[tuple[int, _States]] = set()
            while beam and len(done) < limit:
                alignment = heappop(beam)[-1]
                if (alignment.read, alignment.states) in done:
                    continue
                done.add((alignment.read, alignment.states))
                skipped = alignment._replace(read=alignment.read + 1, cost=alignment.cost + self._line_cost + 2)
                spare = (best.cost - alignment.cost) / self._line_cost
                if skipped.read <= len(self._printed) and 1 + self._least_loss(number, skipped.read) <= spare:
                    heappush(beam, self._ranked(number, skipped))
                for end, cost, states, lines in self._answers(number, alignment.read, alignment.states, spare):
                    if alignment.cost + cost + self._least_loss(number + 1, end) * self._line_cost > best.cost:
                        continue
                    spans = alignment.spans, (alignment.read, end)
                    longer = _Alignment(spans, end, alignment.cost + cost, states, alignment.total + lines)
                    if (end, states) not in found or badness(longer) < badness(found[end, states]):
                        found[end, states] = longer
            dropped = min([dropped, *(loss for loss, *_ in beam[:1])])
            beam = [self._ranked(number + 1, alignment) for alignment in found.values()]
            heapify(beam)
        complete = [alignment._replace(cost=cost) for cost, *_, alignment in sorted(beam)]
        return min([*complete, best], key=badness), dropped

    def _least_loss(self, number: int, read: int) -> int:
        """Return a lower bound on the lines lost from this question and line on."""
        left = len(self._printed) - read
        return max(self._min_lines[number], left) - min(self._max_lines[number], left - self._wrong_lines[read])

    def _ranked(self, number: int, alignment: _Alignment) -> tuple[int, int, int, _Alignment]:
        """Make a heap entry, ordered by a lower bound on the final cost and then by the lines left."""
        left = len(self._printed) - alignment.read
        gap = max(
            0, self._min_lines[number] - left, left - self._max_lines[number]
        )  # lines that will be missing or extra
        return alignment.cost + gap * self._line_cost, left, next(self._number), alignment

    def _answers(
        self, number: int, start: int, states: _States, spare: float
    ) -> Iterator[tuple[int, int, _States, int]]:
        """Yield the end, cost, next states and expected lines of each possible answer that begins at *start*.

        Stop when longer answers, with those that follow them, must lose more than *spare* lines.
        """
        question, (correct, needed, if_empty) = self._questions[number], self._correct(number, states)
        reached = self._finished or start < len(self._printed)
        missing = needed or int(not reached)
        yield start, missing * self._line_cost + bool(missing), if_empty, max(1, needed)
        after = if_empty
        spare -= max(0, self._min_lines[number] - (len(self._printed) - start))  # lines that are bound to be missing
        indexes = {key: index for index, key in enumerate(correct)}
        shown: dict[bytes, bool] = {}  # whether the key has a correct line
        found = last = 0
        unsorted = False
        by_value: dict[bytes, list[bytes]] = {}
        limit = 2 * len(correct) + 1 if question.key is None else 1  # a longer answer costs more than it earns
        for size, (key, line) in enumerate(self._printed[start : start + limit], 1):
            if not key:
                by_value = by_value or _keys_by_value(correct)
                key = question.key or _key_of(by_value.get(line, ()), indexes, shown, last)
                line = key + b":" + line
            elif question.key not in (None, key):
                break
            lines = correct.get(key, {})
            values = [states for other, states in lines.items() if other is not None]
            if values and not shown.get(key):
                needed -= key not in shown and None not in lines
                shown[key] = line in lines
                if shown[key]:
                    found += 1
                    unsorted = unsorted or (indexes[key] < last and not self._free)
                    last = indexes[key]
                after = self._with_states(after, key, lines.get(line) or reduce(or_, values))
            if size - found + unsorted + self._wrong_lines[start + size] > spare:
                break
            cost = lines_lost(len(shown) + needed, size, found, unsorted)
            yield start + size, cost * self._line_cost + bool(cost) + size - found, after, max(1, len(shown) + needed)

    def _correct(self, number: int, states: _States) -> _Possible:
        """Return the correct answers to a question in these states."""
        if (number, states) not in self._cache:
            lines: dict[bytes, dict[bytes | None, int]] = {}
            if_empty = states
            for key, step in self._steps[number].items():
                correct = lines[key] = {}
                for state in bits(self._states_of(states, key)):
                    for line, after in step[state].items():
                        correct[line] = correct.get(line, 0) | 1 << after
                if_empty = self._with_states(if_empty, key, correct.get(None) or reduce(or_, correct.values(), 0))
            needed = sum(None not in correct for correct in lines.values())
            self._cache[number, states] = _Possible(lines, needed, if_empty)
        return self._cache[number, states]

    def _states_of(self, states: _States, key: bytes) -> int:
        return states >> self._offsets[key] & self._masks[key] if key in self._offsets else 1

    def _with_states(self, states: _States, key: bytes, new: int) -> _States:
        return states ^ (self._states_of(states, key) ^ new) << self._offsets[key] if key in self._offsets else states


def lines_lost(expected: int, size: int, found: int, unsorted: bool) -> int:
    """Count an answer's deductions: one per wrong, missing or extra line, and one for a wrong order."""
    return max(1, expected) - found + unsorted + max(0, size - max(1, expected))
