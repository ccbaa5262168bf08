"""Dividing a program's output into answers, and checking them against the guarantees.

Theory of operation
-------------------
Nothing marks the end of a printStore, so an output can have several *readings*: if two stores print one line between
them, either may be the empty one. An output is wrong only if every reading is.

The readings that a person would see come first (divisions.py). They are followed through the script, and those that
violate a guarantee are dropped. If none is left, the least wrong one goes on. Other readings are followed only if they
could be valid, or more complete, or less wrong. That last reason doesn't count if the program evidently sorts its
stores, because a store may seem less wrong with lines from its neighbour.

Keys are checked independently, so one walk along a store checks all of its possible ends. If too many readings reach
the same position, they are merged into one in which the disputed answers are unknown. That keeps the time polynomial,
and can only make the check more lenient.

If the program was stopped, its output may end at any question, or in the middle of a store. The answers from there on
are unknown, and violate nothing.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

from base.system.display import printable
from tools.grading.judging.blame import Violations, assign_blame
from tools.grading.judging.case import Case
from tools.grading.judging.divisions import Divisions, Ends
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
        self._divisions = Divisions(case, output.answers, output.cut_off)

    def check(self) -> OutputVerdict:
        problem = self._format_problem(len(self._divisions.ends), self._divisions.furthest)
        found, reading = self._best_reading()
        violations = assign_blame(self._case, reading.answers, found)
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

    def _format_problem(self, answered: int, end: int) -> RunViolation | None:
        raw, positions = self._output.raw, self._output.positions
        if answered < len(self._case.questions):
            return self._missing_answer(answered, positions[end - 1] + 1 if end else 0)
        if end < len(positions):
            problem = f"It printed more answers than the script asks for, such as '{printable(raw[positions[end]])}'."
            return _wrong_format(problem, positions[end])
        for position, (_, value) in zip(positions, self._divisions.pairs, strict=True):
            if value not in self._case.values:
                return self._value_problem(position, value)
        return None

    def _earlier_problem(self, problem: RunViolation) -> RunViolation | None:
        """Find a malformed answer before the line at which the reading failed, since later lines took its place."""
        raw, positions, noise = self._output.raw, self._output.positions, set(self._output.noise)
        values = dict(zip(positions, (value for _, value in self._divisions.pairs), strict=True))
        for position, line in enumerate(raw[: min((problem.output_line or len(raw) + 1) - 1, _MAX_EXAMINED_LINES)]):
            if position in values and values[position] not in self._case.values:
                return self._value_problem(position, values[position])
            if line in noise and resemble_answers(self._case, [line]):
                earlier = self._output.answers[: bisect_left(positions, position)]
                answered = len(Divisions(self._case, earlier, self._output.cut_off).ends)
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
        values = (command.value for command in self._case.commands.values())
        if longer := [full for full in values if len(value) > _SHOWN_LENGTH and full.startswith(value)]:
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

    def _best_reading(self) -> tuple[Violations, Reading]:
        """Return a valid reading if there is one, or else the most plausible one with its violations."""
        natural, is_sorted = self._divisions.natural()
        violations, reading = self._follow(natural)
        if not (violations or reading.unanswered):
            return violations, reading
        to_beat = 1 if is_sorted and _has_similar_stores(reading) else len(violations)
        ends, faults = self._divisions.least_faulty(most_complete=not violations)
        if ends == natural or (violations and self._must_have(to_beat, ends, faults)):
            return violations, reading
        others, other = self._follow(ends)
        is_better = len(others) < to_beat if violations else not others and _progress(other) > _progress(reading)
        return (others, other) if is_better else (violations, reading)

    def _must_have(self, count: int, ends: Ends, faults: int) -> bool:
        """Check whether all these readings have *count* violations: in their *faults*, or in the answers they share."""
        if faults >= count:
            return True
        answers, checkpoint = self._divisions.undisputed_answers(ends), Checkpoint(self._case)
        return count <= sum(
            len(checkpoint.advance(self._case, answers, line).check(line, self._case.commands[line], answer))
            for line, answer in answers.items()
        )

    def _follow(self, ends: Ends) -> tuple[Violations, Reading]:
        """Return the violations of the reading that stays valid longest, and that reading."""
        violations: Violations = {}
        readings = [Reading(0, {}, Checkpoint(self._case))]
        for line in ends:
            readings, found = self._extend(readings, line, ends[line])
            violations |= found
        return violations, max(readings, key=_progress)

    def _extend(self, readings: list[Reading], line: int, ends: list[int]) -> tuple[list[Reading], Violations]:
        """Extend readings by one answer. If none stays valid, continue with the least wrong one."""
        checks = answer_checks(self._case, readings, line)
        options = _best([option for check in checks for option in _best([*self._options(check, line, ends)][::-1])])
        by_end: dict[int, list[_Option]] = {}
        for option in options:
            by_end.setdefault(option.end, []).append(option)
        violations = self._violations(line, options[0]) if options[0].wrong_keys else {}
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
        ends = self._divisions.ends_after(line, reading.position, ends)
        answer = dict.fromkeys(keys if is_store else (), ERR_KEY) | self._divisions.answer(
            line, reading.position, ends[0]
        )
        wrong = {key for key, value in answer.items() if not key or is_wrong(key, value)}
        for previous, end in pairwise([ends[0], *ends]):
            for key, value in self._divisions.entries[previous:end]:
                if not key or is_wrong(key, value):
                    wrong.add(key)
                else:
                    wrong.discard(key)
            if b"" in wrong:  # a bare value that could belong to several keys
                yield _Option(reading, end, False, 0, reading.unanswered)
            elif self._divisions.is_cut_off_at(end) and (
                wrong - self._divisions.answer(line, reading.position, end).keys() if is_store else not answer
            ):
                yield _Option(reading, end, False, 0, reading.unanswered or line)
            else:
                yield _Option(reading, end, True, len(wrong), reading.unanswered)

    def _violations(self, line: int, option: _Option) -> Violations:
        """Describe the wrong keys of the only option that is left."""
        start, answers, checkpoint, _ = option.reading
        checker = checkpoint.advance(self._case, answers, line)
        found = checker.check(line, self._case.commands[line], self._divisions.answer(line, start, option.end))
        return {(line, key): violation for key, violation in found.items()}

    def _known_answer(self, line: int, option: _Option) -> Answer | None:
        return self._divisions.answer(line, option.reading.position, option.end) if option.is_known else None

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


def _has_similar_stores(reading: Reading) -> bool:
    """Check whether two stores in a row share several keys. They can't then be two sorted parts of an unsorted one."""
    stores = [answer.keys() for answer in reading.answers.values() if len(answer) > 1]
    return any(len(one & other) > 1 for one, other in pairwise(stores))


def _progress(reading: Reading) -> float:
    """Return the first line without a complete answer, or infinity."""
    return reading.unanswered or math.inf


def _best(options: list[_Option]) -> list[_Option]:
    """Return the valid options, or else the first of the least wrong ones."""
    return [option for option in options if not option.wrong_keys] or [min(options, key=attrgetter("wrong_keys"))]


def _wrong_format(message: str, position: int) -> RunViolation:
    return RunViolation(Kind.FORMAT, 0, message, output_line=position + 1)
