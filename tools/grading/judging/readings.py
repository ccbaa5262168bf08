"""Dividing a program's output into answers, and checking them against the guarantees.

Theory of operation
-------------------
Nothing marks the end of a printStore, so an output can have several *readings*: if two stores print one line between
them, either may be the empty one. An output is wrong only if every reading is.

The readings that a person would see come first (divisions.py). They are followed through the script, and those that
violate a guarantee are dropped. Other readings are followed only if they could be valid, or more complete. If none is
valid, the output is wrong, and output_faults.py explains it. That explanation never changes a mark.

Keys are checked independently, so one walk along a store checks all of its possible ends. If too many readings reach
the same position, they are merged into one in which the disputed answers are unknown. That keeps the time polynomial,
and can only make the check more lenient.

If the program was stopped, its output may end at any question, or in the middle of a store. The answers from there on
are unknown, and violate nothing.
"""

import math
from collections.abc import Iterator
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.divisions import ANY_LINE, Divisions, Ends
from tools.grading.judging.guarantees import ERR_KEY
from tools.grading.judging.witness import all_reads, first_violation

_MAX_READINGS = 8
"""Per position in the output."""


class Reading(NamedTuple):
    """A division of the output up to a position, with a checker that learns its answers."""

    position: int
    answers: dict[int, Answer]
    """By script line."""
    checkpoint: Checkpoint
    """Readings that differ only in their last answer share it."""
    unanswered: int = 0


class _Option(NamedTuple):
    """One valid way to extend a reading by the next answer."""

    reading: Reading
    end: int
    is_known: bool
    """False if the answer was cut off, or has a bare value that could belong to several keys."""
    unanswered: int


def valid_reading(case: Case, divisions: Divisions) -> Reading | None:
    """Return a reading without faults, and the most complete one if the output is cut off."""
    values = (pair[1] for pair in divisions.pairs if pair != ANY_LINE)
    is_readable = divisions.is_well_formed and case.values.issuperset(values)
    return _OutputReader(case, divisions).read() if is_readable else None


class _OutputReader:
    def __init__(self, case: Case, divisions: Divisions) -> None:
        self._case = case
        self.divisions = divisions

    def read(self) -> Reading | None:
        divisions = self.divisions
        reading = self._follow(divisions.natural_ends)
        if (reading and not reading.unanswered) or divisions.natural_ends == divisions.ends:
            return reading
        ends, faults = divisions.least_faulty(most_complete=bool(reading))
        if ends == divisions.natural_ends:
            return reading
        undisputed = all_reads(self._case, divisions.agreed_answers(ends))
        if not reading and (faults or first_violation(self._case, undisputed)):
            return None
        return max(filter(None, (reading, self._follow(ends))), key=_progress, default=None)

    def _follow(self, ends: Ends) -> Reading | None:
        """Return the valid reading with these ends that gets furthest."""
        readings = [Reading(0, {}, Checkpoint(self._case))]
        for line in ends:
            if not (readings := self._extend(readings, line, ends[line])):
                return None
        return max(readings, key=_progress)

    def _extend(self, readings: list[Reading], line: int, ends: list[int]) -> list[Reading]:
        """Extend readings by one answer, in each valid way."""
        taken: set[Checkpoint] = set()
        options: list[_Option] = []
        for reading in readings:
            if reading.checkpoint in taken:  # It has learned another reading's last answer.
                reading = reading._replace(checkpoint=Checkpoint(self._case))
            taken.add(reading.checkpoint)
            options += reversed([*self._options(reading, line, ends)])
        by_end: dict[int, list[_Option]] = {}
        for option in options:
            by_end.setdefault(option.end, []).append(option)
        extended = []
        merged = None
        for end, rivals in by_end.items():
            if len(rivals) > _MAX_READINGS:
                merged = self._merge(rivals, line, merged)
                extended.append(merged)
                continue
            for option in rivals:
                answers = dict(option.reading.answers) if len(options) > 1 else option.reading.answers
                if (answer := self._known_answer(line, option)) is not None:
                    answers[line] = answer
                extended.append(Reading(end, answers, option.reading.checkpoint, option.unanswered))
        return extended

    def _options(self, reading: Reading, line: int, ends: list[int]) -> Iterator[_Option]:
        """Check each answer that can continue a reading, shortest first. Only the added keys are checked again."""
        checker = reading.checkpoint.advance(self._case, reading.answers, line)
        keys, is_wrong = checker.keys, partial(checker.is_wrong, line, self._case.commands[line])
        is_store = self._case.commands[line].name == "printStore"
        ends = self.divisions.ends_after(line, reading.position, ends)
        answer = dict.fromkeys(keys if is_store else (), ERR_KEY) | self.divisions.answer(
            line, reading.position, ends[0]
        )
        wrong = {key for key, value in answer.items() if not key or is_wrong(key, value)}
        for previous, end in pairwise([ends[0], *ends]):
            for key, value in self.divisions.entries[previous:end]:
                if not key or is_wrong(key, value):
                    wrong.add(key)
                else:
                    wrong.discard(key)
            if b"" in wrong:  # a bare value that could belong to several keys
                yield _Option(reading, end, False, reading.unanswered)
            elif self.divisions.is_cut_off_at(end) and (
                wrong - self.divisions.answer(line, reading.position, end).keys() if is_store else not answer
            ):
                yield _Option(reading, end, False, reading.unanswered or line)
            elif not wrong:
                yield _Option(reading, end, True, reading.unanswered)

    def _known_answer(self, line: int, option: _Option) -> Answer | None:
        return self.divisions.answer(line, option.reading.position, option.end) if option.is_known else None

    def _merge(self, options: list[_Option], line: int, previous: Reading | None) -> Reading:
        """Make one reading from the answers that all options share. The *previous* merge often had the same."""
        first, *others = options
        shared = {
            number: answer
            for number, answer in first.reading.answers.items()
            if all((theirs := option.reading.answers.get(number)) is answer or theirs == answer for option in others)
        }
        answer = self._known_answer(line, first)
        if answer is not None and all(self._known_answer(line, option) == answer for option in others):
            shared[line] = answer
        checkpoint = previous.checkpoint if previous and previous.answers == shared else Checkpoint(self._case)
        checkpoint.advance(self._case, shared, line + 1)
        unanswered = [option.unanswered for option in options]
        return Reading(first.end, shared, checkpoint, max(unanswered) if all(unanswered) else 0)


def _progress(reading: Reading) -> float:
    """Return the first line without a complete answer, or infinity."""
    return reading.unanswered or math.inf
