"""Dividing a program's output into answers, and checking them against the guarantees.

Theory of operation
-------------------
Nothing marks the end of a printStore, so an output can have several *readings*: if two stores print one line between
them, either may be the empty one. An output is wrong only if every reading is.

A first pass uses the format alone to find the spans of lines that can answer each question. A second pass follows the
readings through the script, each with its own checker, and drops those that violate a guarantee. If too many readings
reach the same position, they are merged into one in which the disputed answers are unknown. That keeps the time
polynomial, and can only make the check more lenient.

If the program was stopped, its output may end at any question, or in the middle of a store. The answers from there on
are unknown, and violate nothing.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator
from copy import copy, deepcopy
from typing import NamedTuple

from formats.text import printable
from tools.grading.judging.case import ERRORS, Case, Question
from tools.grading.judging.guarantees import GuaranteeChecker, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers

_MAX_READINGS = 8
"""Per position in the output."""

_MAX_EXAMINED_LINES = 200
"""How far to look for the first malformed answer."""

_SHOWN_LENGTH = 60
"""Messages shorten longer values, so they don't show that one is truncated."""

_Answer = dict[bytes, bytes]
"""Values by key."""

_Spans = dict[int, list[int]]
"""The possible ends of one question's answer, by its start."""


class OutputVerdict(NamedTuple):
    """The result of checking one output."""

    violations: list[RunViolation]
    answers: dict[int, list[bytes]]
    """The lines of each answer, by script line, as far as the output could be read."""
    unanswered: int
    """The first script line whose answer is missing or incomplete, or 0."""
    answers_correct: bool
    """Whether every answer is there and correct, even if there are other lines too."""


class _Reading(NamedTuple):
    position: int
    answers: dict[int, _Answer]
    checker: GuaranteeChecker
    unanswered: int = 0


class _Option(NamedTuple):
    """One way to extend a reading by the next answer."""

    reading: _Reading
    end: int
    answer: _Answer | None
    violations: list[RunViolation]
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

    def check(self) -> OutputVerdict:
        spans, end = self._find_spans()
        violations, reading = self._follow(spans)
        problem = self._format_problem(len(spans), end)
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

    def _find_spans(self) -> tuple[dict[int, _Spans], int]:
        """Return the spans, by script line, of the readings that get furthest, and the position that they reach."""
        spans: dict[int, _Spans] = {}
        positions = {0}
        for question in self._case.questions:
            options = {start: ends for start in positions if (ends := [*self._ends(question, start)])}
            if not options:
                break
            spans[question.line] = options
            positions = {end for ends in options.values() for end in ends}
        furthest = max(positions)
        positions = {furthest}
        for options in reversed(spans.values()):  # remove dead ends
            for ends in options.values():
                ends[:] = [end for end in ends if end in positions]
            positions = {start for start, ends in options.items() if ends}
        return spans, furthest

    def _ends(self, question: Question, start: int) -> Iterator[int]:
        """Yield each position at which a well-formed answer that begins at *start* can end."""
        if question.key is not None:
            if start < len(self._pairs) and self._pairs[start][0] in (question.key, b""):
                yield start + 1
            elif self._is_cut_off_at(start):
                yield start
            return
        yield start
        keys = set()
        for position in range(start, min(len(self._pairs), start + len(self._case.keys))):
            key, value = self._pairs[position]
            key = key or self._only_key_with(value)
            if (key and key in keys) or (value in ERRORS and value not in self._keys_with):
                return
            keys.add(key)
            yield position + 1

    def _is_cut_off_at(self, position: int) -> bool:
        return self._output.cut_off and position == len(self._pairs)

    def _only_key_with(self, value: bytes) -> bytes:
        keys = self._keys_with.get(value, set())
        return min(keys) if len(keys) == 1 else b""

    def _answer(self, line: int, start: int, end: int) -> _Answer | None:
        """Return the answer in a span, or None if it has a bare value that could belong to several keys."""
        asked = self._case.commands[line].key
        answer = {key or asked or self._only_key_with(value): value for key, value in self._pairs[start:end]}
        return None if b"" in answer else answer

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
                answered = len(reader._find_spans()[0])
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
        return _wrong_format(f"It printed '{printable(self._output.raw[position])}', but {reason}.", position)

    def _noise_problem(self, line: bytes) -> RunViolation:
        problem = f"It printed a line that is not an answer: '{printable(line)}'."
        entry = re.fullmatch(rb"([A-Za-z0-9]+):[A-Za-z0-9]+", line)
        if entry and entry[1].lower() not in map(bytes.lower, self._case.keys):
            problem += f" The script has no key {printable(entry[1])}; is a data file left over from an earlier run?"
        return _wrong_format(problem, self._output.raw.index(line))

    # -- the guarantees ------------------------------------------------------------------------------------

    def _follow(self, spans: dict[int, _Spans]) -> tuple[list[RunViolation], _Reading]:
        """Return the violations of the reading that stays valid longest, and that reading."""
        violations: list[RunViolation] = []
        readings = [_Reading(0, {}, self._replay({}, 0))]
        for line, command in self._case.commands.items():
            if line in spans:
                readings, found = self._extend(readings, line, spans[line])
                violations += found
            else:
                for reading in readings:
                    reading.checker.apply(line, command)
        return violations, max(readings, key=lambda reading: (not reading.unanswered, reading.unanswered))

    def _extend(self, readings: list[_Reading], line: int, spans: _Spans) -> tuple[list[_Reading], list[RunViolation]]:
        """Extend readings by one answer. If none stays valid, continue with the least wrong one."""
        command = self._case.commands[line]
        options = [
            self._option(reading, line, end) for reading in readings for end in reversed(spans[reading.position])
        ]
        best = min(options, key=lambda option: len(option.violations))
        options = [option for option in options if not option.violations] or [best]
        by_end: dict[int, list[_Option]] = {}
        for option in options:
            by_end.setdefault(option.end, []).append(option)
        extended = []
        for end, rivals in by_end.items():
            if len(rivals) > _MAX_READINGS:
                extended.append(self._merge(rivals, line))
                continue
            for (_, answers, checker, _), _, answer, _, unanswered in rivals:
                if len(options) > 1:
                    answers, checker = dict(answers), deepcopy(checker)
                checker.apply(line, command, answer)
                if answer is not None:
                    answers[line] = answer
                extended.append(_Reading(end, answers, checker, unanswered))
        return extended, best.violations

    def _option(self, reading: _Reading, line: int, end: int) -> _Option:
        """Check the answer that ends at *end*."""
        command = self._case.commands[line]
        answer = self._answer(line, reading.position, end)
        is_missing = command.name == "get" and end == reading.position
        violations = [] if answer is None or is_missing else reading.checker.check(line, command, answer)
        if is_missing or (violations and command.name == "printStore" and self._is_cut_off_at(end)):
            return _Option(reading, end, None, [], reading.unanswered or line)
        return _Option(reading, end, answer, violations, reading.unanswered)

    def _merge(self, options: list[_Option], line: int) -> _Reading:
        """Make one reading from the answers that all options share."""
        first, *others = ({**option.reading.answers, line: option.answer} for option in options)
        shared = {
            number: answer
            for number, answer in first.items()
            if answer is not None and all(other.get(number) == answer for other in others)
        }
        unanswered = [option.unanswered for option in options]
        return _Reading(options[0].end, shared, self._replay(shared, line), max(unanswered) if all(unanswered) else 0)

    def _replay(self, answers: dict[int, _Answer], last_line: int) -> GuaranteeChecker:
        settings = self._case.settings
        checker = GuaranteeChecker(settings.durable, settings.client_cache, settings.allow_err_key)
        for line, command in self._case.commands.items():
            if line <= last_line:
                checker.apply(line, command, answers.get(line))
        return checker


def _wrong_format(message: str, position: int) -> RunViolation:
    return RunViolation(Kind.FORMAT, 0, message, output_line=position + 1)
