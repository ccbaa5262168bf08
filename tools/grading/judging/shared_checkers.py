"""Checking the next answer for many readings of an output with few checkers.

Theory of operation
-------------------
A store with n keys may end in n places. Teaching each of these readings' answers to a checker of its own would take
n copies of the checker, and n² checks. Instead, readings keep sharing the checker from before they diverged.

Until the next get, what a checker knows of one key doesn't depend on the answers about other keys. Each key has only a
few *histories* among the readings, such as "in the first store" and "in the second". So one *stand-in* checker learns
the first history of every key, another the second, and so on. For each key, a reading asks the stand-in with its
history.

A get does depend on other keys, through ERR_DEP, so it needs a checker for each reading. But its answer names its key,
which leaves few readings.

A shared checker can't advance, so its stand-ins must learn all the stores since then again for each new one. Once those
stores outnumber the readings, a checker for each reading is cheaper.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import copy
from functools import cache, partial
from typing import NamedTuple

from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import GuaranteeChecker

Answer = dict[bytes, bytes]
"""Values by key."""

_History = tuple[bytes | None, ...]
"""A key's value in each of several stores, or None where it is missing."""

_Numbering = dict[bytes, dict[_History, int]]
"""Key -> history -> the number of the stand-in that learns it."""

_FEW_STORES = 5
"""Readings share a checker for at least this many stores, however few the readings are."""


class Checkpoint:
    """A checker that has followed the script up to some line."""

    def __init__(self, case: Case) -> None:
        settings = case.settings
        self.checker = GuaranteeChecker(settings.durable, settings.client_cache, settings.allow_err_key)
        self.next_line = 1

    def copy(self) -> Checkpoint:
        """Return a checkpoint that advances independently."""
        twin = copy(self)
        twin.checker = self.checker.copy()
        return twin

    def advance(self, case: Case, answers: Mapping[int, Answer], stop: int) -> GuaranteeChecker:
        """Apply the commands before line *stop*, with their answers if those are known. Return the checker."""
        for line in range(self.next_line, stop):
            if line in case.commands:
                self.checker.apply(line, case.commands[line], answers.get(line))
        self.next_line = stop
        return self.checker


class Reading(NamedTuple):
    """One way to divide the output into answers, up to a position."""

    position: int
    answers: dict[int, Answer]
    """By script line."""
    checkpoint: Checkpoint
    """Other readings may share it. The answers that it has yet to learn are then all stores."""
    unanswered: int = 0


class AnswerCheck(NamedTuple):
    """Checks the next answer of a reading, key by key."""

    reading: Reading
    keys: Collection[bytes]
    """The keys that a store may be required to have."""
    is_wrong: Callable[[bytes, bytes], bool]
    """Takes a key and its value."""


def answer_checks(case: Case, readings: Sequence[Reading], line: int) -> list[AnswerCheck]:
    """Return the check of the answer to *line* for each reading. Continue with the readings in the result."""
    command = case.commands[line]
    users = Counter(reading.checkpoint for reading in readings)
    checks: dict[int, AnswerCheck] = {}
    groups: dict[tuple[Checkpoint, tuple[int, ...]], dict[int, Reading]] = {}
    for index, reading in enumerate(readings):
        checkpoint = reading.checkpoint
        if users[checkpoint] > 1 and command.name == "printStore":
            stores = tuple(number for number in reading.answers if number >= checkpoint.next_line)
            if len(stores) <= max(_FEW_STORES, len(readings)):
                groups.setdefault((checkpoint, stores), {})[index] = reading
                continue
        if users[checkpoint] > 1:
            reading = reading._replace(checkpoint=checkpoint.copy())
        checker = reading.checkpoint.advance(case, reading.answers, line)
        checks[index] = AnswerCheck(reading, checker.keys, partial(checker.is_wrong, line, command))
    for (_, stores), group in groups.items():
        checks.update(zip(group, _stand_in_checks(case, [*group.values()], stores, line), strict=True))
    return [checks[index] for index in range(len(readings))]


def _stand_in_checks(case: Case, readings: list[Reading], stores: Sequence[int], line: int) -> Iterator[AnswerCheck]:
    """Yield the checks of readings that share a checkpoint, and have since read the answers to the same *stores*."""
    numbering: _Numbering = {key: {} for key in case.keys}
    choices = [_choose_stand_ins(reading, stores, numbering) for reading in readings]
    checkpoint = readings[0].checkpoint
    stand_ins = [checkpoint.copy().advance(case, answers, line) for answers in _answers_to_learn(stores, numbering)]
    checks = [cache(partial(stand_in.is_wrong, line, case.commands[line])) for stand_in in stand_ins]

    def ask_stand_in(choice: dict[bytes, int], key: bytes, value: bytes) -> bool:
        return checks[choice[key]](key, value)

    for reading, choice in zip(readings, choices, strict=True):
        yield AnswerCheck(reading, stand_ins[0].keys, partial(ask_stand_in, choice))


def _choose_stand_ins(reading: Reading, stores: Sequence[int], numbering: _Numbering) -> dict[bytes, int]:
    """Return the number of the stand-in that a reading asks about each key. New histories are added to *numbering*."""
    choice = {}
    for key, history in _find_histories(reading, stores, numbering.keys()):
        numbers = numbering[key]
        choice[key] = numbers.setdefault(history, len(numbers))
    return choice


def _find_histories(
    reading: Reading, stores: Sequence[int], keys: Collection[bytes]
) -> Iterator[tuple[bytes, _History]]:
    """Pair each key with its history in a reading."""
    values_by_store = [map(reading.answers[store].get, keys) for store in stores]
    values_by_key = zip(*values_by_store, strict=True) if stores else [()] * len(keys)
    return zip(keys, values_by_key, strict=True)


def _answers_to_learn(stores: Sequence[int], numbering: _Numbering) -> list[dict[int, Answer]]:
    """Return each stand-in's answers to the *stores*: the first history of every key, then the second, and so on."""
    count = max(map(len, numbering.values()), default=1)
    answers: list[dict[int, Answer]] = [{store: {} for store in stores} for _ in range(count)]
    for key, numbers in numbering.items():
        for history, number in numbers.items():
            for store, value in zip(stores, history, strict=True):
                if value is not None:
                    answers[number][store][key] = value
    return answers
