"""Dividing a program's output into answers, and checking them against the guarantees.

Theory of operation
-------------------
Nothing marks the end of a printStore, so an output can have several *readings*: if two stores print one line between
them, either may be the empty one. An output is wrong only if every reading is.

A first pass uses the format alone to find the positions at which each answer can end. A second pass follows the
readings through the script, and drops those that violate a guarantee. Keys are checked independently, so one walk along
a store checks all of its possible ends. If too many readings reach the same position, they are merged into one in which
the disputed answers are unknown. That keeps the time polynomial, and can only make the check more lenient.

Most readings of a correct output take lines that a later store needs. None of them stays valid, so they are followed
only if all others fail too.

If the program was stopped, its output may end at any question, or in the middle of a store. The answers from there on
are unknown, and violate nothing.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator
from copy import copy
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

from formats.text import printable
from tools.grading.judging.case import ERRORS, Case
from tools.grading.judging.guarantees import ERR_KEY, UNKNOWN_DATA_HINT, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers
from tools.grading.judging.shared_checkers import Answer, AnswerCheck, Checkpoint, Reading, answer_checks

_MAX_READINGS = 8
"""Per position in the output."""

_MAX_EXAMINED_LINES = 200
"""How far to look for the first malformed answer."""

_SHOWN_LENGTH = 60
"""Messages shorten longer values, so they don't show that one is truncated."""

_NO_VALUE = re.compile(
    rb"(?i)none|null|nil|undefined|nothing|empty|unset|no(such)?(key|value)"
    rb"|(key)?(err.*|notfound|missing|absent|unknown)(key)?"
)
"""What programs print by mistake instead of ERR_KEY."""

_Ends = dict[int, list[int]]
"""The positions at which each question's answer can end, in ascending order, by script line."""


class OutputVerdict(NamedTuple):
    """The result of checking one output."""

    violations: list[RunViolation]
    answers: dict[int, list[bytes]]
    """The lines of each answer, by script line, as far as the output could be read."""
    unanswered: int
    """The first script line whose answer is missing or incomplete, or 0."""
    answers_correct: bool
    """Whether every answer is there and correct, even if there are other lines too."""


class _Option(NamedTuple):
    """One way to extend a reading by the next answer."""

    reading: Reading
    end: int
    is_known: bool
    """False if the answer was cut off, or has a bare value that could belong to several keys."""
    wrong_keys: int
    unanswered: int


def check_output(case: Case, output: ParsedOutput) -> OutputVerdict:
    """Check an output against the guarantees, as configured by the case's settings."""
    return _OutputReader(case, output).check()


class _OutputReader:
    def __init__(self, case: Case, output: ParsedOutput) -> None:
        self._case = case
        self._output = output
        self._pairs = [(key, line[len(key) + 1 :] if key else line) for key, line in output.answers]
        self._keys_with: dict[bytes, set[bytes]] = {}  # by value
        for command in case.commands.values():
            if command.name == "put":
                self._keys_with.setdefault(command.value, set()).add(command.key)
        self._entries = [(key or self._only_key_with(value), value) for key, value in self._pairs]  # as part of a store
        self._store_limits = self._find_store_limits()

    def check(self) -> OutputVerdict:
        ends, furthest = self._find_ends()
        likely = self._without_short_stores(ends)
        violations, reading = self._follow(likely)
        if violations and likely != ends:  # the least wrong reading may have a short store
            violations, reading = self._follow(ends)
        problem = self._format_problem(len(ends), furthest)
        unanswered = problem.unanswered if problem else reading.unanswered
        answers_correct = not (problem or violations or unanswered)
        if problem:
            violations = [self._earlier_problem(problem) or problem]  # don't blame answers that may be misaligned
        elif self._output.noise:
            if resemble_answers(self._case, self._output.noise):  # a store may only seem incomplete
                violations = []
            violations.insert(0, self._noise_problem(self._output.noise[0]))
        answers = {line: [b":".join(pair) for pair in answer.items()] for line, answer in reading.answers.items()}
        return OutputVerdict(violations, answers, unanswered, answers_correct)

    # -- the format ----------------------------------------------------------------------------------------

    def _find_ends(self) -> tuple[_Ends, int]:
        """Return where the answers end in the readings that get furthest, and the position that those reach."""
        starts: dict[int, list[int]] = {}  # by script line
        positions = [0]
        for question in self._case.questions:
            reached: list[int] = []
            for start in positions:
                possible = self._possible_ends(question.line, start)
                reached += range(max(possible.start, reached[-1] + 1 if reached else 0), possible.stop)
            if not reached:
                break
            starts[question.line], positions = positions, reached
        furthest = positions[-1]
        ends: _Ends = {}
        positions = [furthest]
        for line in reversed(starts):  # leave out dead ends
            ends[line] = positions
            positions = [start for start in starts[line] if _indexes(positions, self._possible_ends(line, start))]
        return ends, furthest

    def _possible_ends(self, line: int, start: int) -> range:
        """Return the positions at which a well-formed answer that begins at *start* can end."""
        command = self._case.commands[line]
        if command.name == "printStore":
            return range(start, min(self._store_limits[start], start + len(self._case.keys), len(self._pairs)) + 1)
        if start < len(self._pairs) and self._pairs[start][0] in (command.key, b""):
            return range(start + 1, start + 2)
        return range(start, start + 1) if self._is_cut_off_at(start) else range(0)

    def _find_store_limits(self) -> list[int]:
        """Return, for each position, where a store that begins there would meet an error or repeat a key."""
        limits = [len(self._entries)]
        next_with: dict[bytes, int] = {}  # the next position of each key
        for position in reversed(range(len(self._entries))):
            key, value = self._entries[position]
            is_error = value in ERRORS and value not in self._keys_with
            limits.append(position if is_error else min(limits[-1], next_with.get(key, limits[-1])))
            if key:
                next_with[key] = position
        return limits[::-1]

    def _is_cut_off_at(self, position: int) -> bool:
        return self._output.cut_off and position == len(self._pairs)

    def _only_key_with(self, value: bytes) -> bytes:
        keys = self._keys_with.get(value, set())
        return min(keys) if len(keys) == 1 else b""

    def _answer(self, line: int, start: int, end: int) -> Answer:
        """Return the answer in a span. A bare value that could belong to several keys has the empty key."""
        if asked := self._case.commands[line].key:
            return {asked: self._pairs[start][1]} if end > start else {}
        return dict(self._entries[start:end])

    def _format_problem(self, answered: int, end: int) -> RunViolation | None:
        raw, positions = self._output.raw, self._output.positions
        if answered < len(self._case.questions):
            return self._missing_answer(answered, positions[end - 1] + 1 if end else 0)
        if end < len(positions):
            problem = f"It printed more answers than the script asks for, such as '{printable(raw[positions[end]])}'."
            return _wrong_format(problem, positions[end])
        for position, (_, value) in zip(positions, self._pairs, strict=True):
            if value not in self._case.values:
                return self._value_problem(position, value)
        return None

    def _earlier_problem(self, problem: RunViolation) -> RunViolation | None:
        """Find a malformed answer before the line at which the reading failed, since later lines took its place."""
        raw, positions, noise = self._output.raw, self._output.positions, set(self._output.noise)
        values = dict(zip(positions, (value for _, value in self._pairs), strict=True))
        for position, line in enumerate(raw[: min((problem.output_line or len(raw) + 1) - 1, _MAX_EXAMINED_LINES)]):
            if position in values and values[position] not in self._case.values:
                return self._value_problem(position, values[position])
            if line in noise and resemble_answers(self._case, [line]):
                reader = copy(self)
                reader._pairs = self._pairs[: bisect_left(positions, position)]
                answered = len(reader._find_ends()[0])
                is_missing = answered < len(self._case.questions)
                return self._missing_answer(answered, position) if is_missing else self._noise_problem(line)
        return None

    def _missing_answer(self, number: int, position: int) -> RunViolation:
        """Describe a question without an answer. *position* is that of the line in its place."""
        raw, question = self._output.raw, self._case.questions[number]
        problem = f"Line {question.line} ({printable(question.text)}) has no answer of the form key:value"
        if position == len(raw):
            return RunViolation(Kind.FORMAT, 0, f"{problem}; the output ends before it.", unanswered=question.line)
        problem += f"; the next output is '{printable(raw[position])}'."
        return _wrong_format(problem, position)._replace(unanswered=question.line)

    def _value_problem(self, position: int, value: bytes) -> RunViolation:
        reason = f"'{printable(value)}' is not ERR_KEY, ERR_DEP or a value from the script"
        if longer := [full for full in self._keys_with if len(value) > _SHOWN_LENGTH and full.startswith(value)]:
            reason = f"that is only the first {len(value):,} of the value's {len(longer[0]):,} characters"
        ending = f"; {UNKNOWN_DATA_HINT}" if value.isalnum() and not (longer or _NO_VALUE.fullmatch(value)) else "."
        return _wrong_format(f"It printed '{printable(self._output.raw[position])}', but {reason}{ending}", position)

    def _noise_problem(self, line: bytes) -> RunViolation:
        problem = f"It printed a line that is not an answer: '{printable(line)}'."
        entry = re.fullmatch(rb"([A-Za-z0-9]+):[A-Za-z0-9]+", line)
        if entry and entry[1].lower() not in map(bytes.lower, self._case.keys):
            problem += f" The script has no key {printable(entry[1])}; {UNKNOWN_DATA_HINT}"
        return _wrong_format(problem, self._output.raw.index(line))

    # -- the guarantees ------------------------------------------------------------------------------------

    def _without_short_stores(self, ends: _Ends) -> _Ends:
        """Leave out the ends after which too few lines remain for the keys that later stores must have.

        Return all ends if they are few, if none would be left, or if a bare value may leave a store unchecked.
        """
        if all(len(found) <= _MAX_READINGS for found in ends.values()) or not all(key for key, _ in self._entries):
            return ends
        checkpoint, sizes = Checkpoint(self._case), dict.fromkeys(sorted(ends), 0)
        for line in sizes:
            if (command := self._case.commands[line]).name == "printStore":
                sizes[line] = len(checkpoint.advance(self._case, {}, line).check(line, command, {}))
        kept = dict(ends)
        for later, line in pairwise(reversed(sizes)):
            kept[line] = []
            for start in ends[line]:
                indexes = _indexes(kept[later], self._possible_ends(later, start))
                if indexes and ((end := kept[later][indexes[-1]]) - start >= sizes[later] or self._is_cut_off_at(end)):
                    kept[line].append(start)
        return kept if all(kept.values()) else ends

    def _follow(self, ends: _Ends) -> tuple[list[RunViolation], Reading]:
        """Return the violations of the reading that stays valid longest, and that reading."""
        violations: list[RunViolation] = []
        readings = [Reading(0, {}, Checkpoint(self._case))]
        for line in sorted(ends):
            readings, found = self._extend(readings, line, ends[line])
            violations += found
        return violations, max(readings, key=lambda reading: (not reading.unanswered, reading.unanswered))

    def _extend(self, readings: list[Reading], line: int, ends: list[int]) -> tuple[list[Reading], list[RunViolation]]:
        """Extend readings by one answer. If none stays valid, continue with the least wrong one."""
        checks = answer_checks(self._case, readings, line)
        options = _best([option for check in checks for option in _best([*self._options(check, line, ends)][::-1])])
        by_end: dict[int, list[_Option]] = {}
        for option in options:
            by_end.setdefault(option.end, []).append(option)
        violations = self._violations(line, options[0]) if options[0].wrong_keys else []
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
        return extended, violations

    def _options(self, check: AnswerCheck, line: int, ends: list[int]) -> Iterator[_Option]:
        """Check each answer that can continue a reading, shortest first. Only the added keys are checked again."""
        reading, keys, is_wrong = check
        is_store = self._case.commands[line].name == "printStore"
        ends = [ends[index] for index in _indexes(ends, self._possible_ends(line, reading.position))]
        answer = dict.fromkeys(keys if is_store else (), ERR_KEY) | self._answer(line, reading.position, ends[0])
        wrong = {key for key, value in answer.items() if not key or is_wrong(key, value)}
        for previous, end in pairwise([ends[0], *ends]):
            for key, value in self._entries[previous:end]:
                if not key or is_wrong(key, value):
                    wrong.add(key)
                else:
                    wrong.discard(key)
            if b"" in wrong:  # a bare value that could belong to several keys
                yield _Option(reading, end, False, 0, reading.unanswered)
            elif self._is_cut_off_at(end) and (
                wrong - self._answer(line, reading.position, end).keys() if is_store else not answer
            ):
                yield _Option(reading, end, False, 0, reading.unanswered or line)
            else:
                yield _Option(reading, end, True, len(wrong), reading.unanswered)

    def _violations(self, line: int, option: _Option) -> list[RunViolation]:
        """Describe the wrong keys of the only option that is left."""
        start, answers, checkpoint, _ = option.reading
        checker = checkpoint.advance(self._case, answers, line)
        return checker.check(line, self._case.commands[line], self._answer(line, start, option.end))

    def _known_answer(self, line: int, option: _Option) -> Answer | None:
        return self._answer(line, option.reading.position, option.end) if option.is_known else None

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


def _best(options: list[_Option]) -> list[_Option]:
    """Return the valid options, or else the first of the least wrong ones."""
    return [option for option in options if not option.wrong_keys] or [min(options, key=attrgetter("wrong_keys"))]


def _indexes(positions: list[int], within: range) -> range:
    """Return the indexes of those sorted *positions* that lie *within* a range."""
    return range(bisect_left(positions, within.start), bisect_left(positions, within.stop))


def _wrong_format(message: str, position: int) -> RunViolation:
    return RunViolation(Kind.FORMAT, 0, message, output_line=position + 1)
