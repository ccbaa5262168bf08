"""Explaining a wrong output by the readings with the fewest faults.

Theory of operation
-------------------
A missing, repeated or malformed line is one fault, and so is each key of an answer that violates a guarantee. Answers
that all contradict the same earlier answer are one fault together, since that one may be the wrong one.

A beam search follows the steps of steps.py through the script, with a checker for each reading. Their least costs tell
early which readings can't win. It finds every reading with a single fault. With more faults, it may miss the best.

The faults that all of the best readings share are facts. The others are reported together, as a tie. If the beam is
full, a reading absorbs its equals at the same position, and keeps their faults for the tie.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

from base.formats.omissions import more
from tools.grading.judging.blame import assign_blame, check_answers
from tools.grading.judging.case import Case, Question
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.format_faults import FormatFaults, Spans
from tools.grading.judging.guarantees import TIE, GuaranteeChecker, Kind, RunViolation
from tools.grading.judging.steps import FAULT, Level, Step, Steps, cost_of

_MAX_READINGS = 8
_MAX_LISTED = 8
"""Possibilities in the message of a tie."""

_MAX_FORMAT_FAULTS = 3
"""With more, the lines may be assigned to the wrong commands, so no violation of a guarantee is reported."""

_FORMAT_FIRST = "Only the first faults of the format are shown. Fix them, so that the guarantees can be checked."

_Fault = tuple[RunViolation, bytes]
"""A violation, and its key if it violates a guarantee."""


class Explanation(NamedTuple):
    """What is wrong with an output."""

    violations: list[RunViolation]
    answers: dict[int, Answer]
    """Those that are known and not part of a tie, by script line."""
    spans: Spans
    unanswered: int
    """The script line at which the output ends too early, or else the first without an answer, or 0."""


class _Read(NamedTuple):
    """The lines that a reading gives to one question."""

    line: int
    start: int
    end: int
    answer: Answer | None
    """None if it is missing or can't be checked."""
    is_malformed: bool = False


class _Reading(NamedTuple):
    """One way to read the output up to a position."""

    position: int
    cost: int
    checker: GuaranteeChecker
    reads: tuple[_Read, ...] = ()
    faults: tuple[_Fault, ...] = ()
    contradicted: frozenset[tuple[int, bytes]] = frozenset()
    """The lines and keys of the answers that a later one contradicts."""
    ends_at: int = 0
    """The script line at which the output ends too early."""
    doubtful: frozenset[_Fault] = frozenset()
    """The faults on which it differs from the readings that it has absorbed."""
    disputed: frozenset[int] = frozenset()
    """The lines on whose answers it differs from them."""


def explain_output(case: Case, divisions: Divisions, describe: FormatFaults) -> Explanation:
    """Explain an output that has no valid reading."""
    first, *others = sorted(_Search(case, divisions, describe).best(), key=lambda one: -(one.ends_at or math.inf))
    reading = _absorb(first, others)
    reads = [read for read in reading.reads if read.line not in reading.disputed]
    answers = {read.line: read.answer for read in reads if read.answer is not None}
    violations = _violations(case, reading, answers)
    missing = [violation.unanswered for violation in violations if violation.unanswered]
    spans = {read.line: (read.start, read.end) for read in reads}
    return Explanation(violations, answers, spans, reading.ends_at or min(missing, default=0))


def _violations(case: Case, reading: _Reading, answers: dict[int, Answer]) -> list[RunViolation]:
    """Report the faults that are certain, and one tie of the others."""
    faults = {*reading.faults, *reading.doubtful}
    facts = [one for one, key in reading.faults if not key and (one, key) not in reading.doubtful]
    format_faults = [one for one, key in faults if not key]
    if _format_faults(reading) > _MAX_FORMAT_FAULTS:
        possible = [one for one in format_faults if one not in facts]
        *first, last = _in_order([*facts, tie_of(possible)] if possible else facts)[:_MAX_FORMAT_FAULTS]
        return [*first, last._replace(message=f"{last.message} {_FORMAT_FIRST}")]
    sound = {read.line: answers[read.line] for read in reading.reads if read.line in answers and not read.is_malformed}
    found = {(one.line, key): one for one, key in reading.faults if key and (one, key) not in reading.doubtful}
    if reading.doubtful and len(format_faults) < len(faults):
        found = check_answers(case, sound)  # A violation is a fact only if it needs no disputed answer.
    facts += assign_blame(case, sound, {(line, key): one for (line, key), one in found.items() if line in sound})
    facts += [one for (line, _), one in found.items() if line not in sound]
    possible = [one for one, key in faults if one not in facts and (one.line, key) not in found]
    return _in_order([*facts, tie_of(possible)] if possible else facts)


def _format_faults(reading: _Reading) -> int:
    return sum(not key for _, key in reading.faults)


def _in_order(violations: list[RunViolation]) -> list[RunViolation]:
    """Sort by the line at which a prefix of the script shows each violation."""
    return sorted(violations, key=lambda one: max(one.line, one.contradicts) or min(one.lines, default=0))


def tie_of(faults: list[RunViolation]) -> RunViolation:
    """Report faults of which each of the best readings has only some."""
    faults = sorted(faults, key=lambda fault: (fault.at_fault, fault.message))
    messages = [*dict.fromkeys(f"{one.kind.value}: {one.message}" if one.line else one.message for one in faults)]
    listed = [f"({number}) {message}" for number, message in enumerate(messages[:_MAX_LISTED], 1)]
    if len(messages) > _MAX_LISTED:
        listed.append(f"… and {more(len(messages) - _MAX_LISTED, 'possible fault')}.")
    kinds = {fault.kind for fault in faults}
    return RunViolation(
        kinds.pop() if len(kinds) == 1 else Kind.UNCLEAR,
        0,
        " ".join([f"{TIE} which of these happened:", *listed]),
        unanswered=min(fault.unanswered for fault in faults),
        output_line=min((fault.output_line for fault in faults if fault.output_line), default=0),
        lines=tuple(sorted({line for fault in faults for line in fault.at_fault})),
        evidence=tuple(sorted({line for fault in faults for line in fault.evidence})),
    )


def _absorb(reading: _Reading, equals: Iterable[_Reading]) -> _Reading:
    """Let a reading stand for others that are equally good."""
    doubtful, disputed = reading.doubtful, reading.disputed
    for other in equals:
        doubtful |= other.doubtful
        disputed |= other.disputed
        if differing := {*reading.faults} ^ {*other.faults}:
            doubtful |= differing
            pairs = zip(reading.reads, other.reads, strict=True)
            disputed |= {ours.line for ours, theirs in pairs if ours.answer != theirs.answer}
    return reading._replace(doubtful=doubtful, disputed=disputed)


class _Search:
    """The beam search through one output."""

    def __init__(self, case: Case, divisions: Divisions, describe: FormatFaults) -> None:
        self._case = case
        self._divisions = divisions
        self._describe = describe
        self._steps = Steps(case, divisions, describe.garbled)
        self._asked = {question.line for question in case.questions}

    def best(self) -> list[_Reading]:
        """Return the complete readings with the fewest faults."""
        case, levels = self._case, self._steps.levels
        readings = [_Reading(0, 0, Checkpoint(case).checker)]
        number = 0
        for line, command in case.commands.items():
            if line in self._asked:
                readings = self._advance(readings, case.questions[number], levels[number], levels[number + 1])
                number += 1
                if number == len(case.questions):
                    break
                if self._is_hopeless(readings):
                    return [one for one in readings if (one.position, one.cost) == readings[0][:2]]
            else:
                for reading in readings:
                    reading.checker.apply(line, command)
        complete = [self._skip(one, levels[-1].skips.get(one.position)) for one in readings]
        least = min(reading.cost for reading in complete)
        return [reading for reading in complete if reading.cost == least]

    def _is_hopeless(self, readings: list[_Reading]) -> bool:
        """Check whether the rest can't change the report. That on a crash says how far the program got."""
        is_cut_off = self._divisions.is_cut_off_at(len(self._divisions.pairs))
        return not is_cut_off and all(_format_faults(reading) > 3 * _MAX_FORMAT_FAULTS for reading in readings)

    def _advance(self, readings: list[_Reading], question: Question, level: Level, after: Level) -> list[_Reading]:
        """Extend the readings by one answer, most promising first, and keep those that may still win."""
        waiting: list[tuple[float, int, _Reading, Step | None]] = []
        order = count()
        for reading in readings:
            heappush(waiting, (reading.cost + level.rest[reading.position], next(order), reading, None))
        kept: list[_Reading] = []
        limit = math.inf
        while waiting and waiting[0][0] <= limit:
            bound, _, reading, step = heappop(waiting)
            if step is None:
                for step in level.answers[reading.position]:
                    if (rest := after.rest.get(step.end, math.inf)) < math.inf:
                        heappush(waiting, (reading.cost + step.cost + rest, next(order), reading, step))
                skip = level.skips.get(reading.position)
                if skip and (bound := reading.cost + skip.cost + level.rest[skip.end]) <= min(limit, bound + 2 * FAULT):
                    heappush(waiting, (bound, next(order), self._skip(reading, skip), None))
                continue
            if step.end == self._steps.ended and not self._may_end(reading, question):
                continue
            kept.append(longer := self._read(reading, question, step))
            least = longer.cost + after.rest[longer.position]
            limit = min(limit, least + FAULT + FAULT // 2)
            if len(kept) >= 4 * _MAX_READINGS:
                break
        if len(kept) > 1:
            kept = _select([one for one in kept if one.cost + after.rest[one.position] <= limit], after)
        return [*self._learn(kept, question)]

    def _may_end(self, reading: _Reading, question: Question) -> bool:
        """Check whether an output can end too early at this question. A store must then lack a key."""
        if question.key or reading.ends_at:
            return True
        answer = self._divisions.answer(question.line, reading.position, len(self._divisions.pairs))
        wrong = reading.checker.check(question.line, self._case.commands[question.line], answer)
        return any(key not in answer for key in wrong)

    def _learn(self, readings: list[_Reading], question: Question) -> Iterator[_Reading]:
        """Give each reading a checker of its own that knows its last answer."""
        for index, reading in enumerate(readings, 1):
            if any(later.checker is reading.checker for later in readings[index:]):
                reading = reading._replace(checker=reading.checker.copy())
            reading.checker.apply(question.line, self._case.commands[question.line], reading.reads[-1].answer)
            yield reading

    def _skip(self, reading: _Reading, step: Step | None) -> _Reading:
        """Extend a reading by lines that answer nothing."""
        if step is None:
            return reading
        start, pairs = reading.position, self._divisions.pairs
        last = next((read for read in reversed(reading.reads) if read.end > read.start), None)
        if last and all(pair == pairs[last.end - 1] for pair in pairs[last.end : step.end]):
            fault = self._describe.repeated(last.line, last.end)
        else:
            fault = self._describe.extra({last.line: (last.start, last.end)} if last else {}, start, step.end - start)
        return self._extend(reading, step, [] if (fault, b"") in reading.faults[-1:] else [(fault, b"")])

    def _read(self, reading: _Reading, question: Question, step: Step) -> _Reading:
        """Extend a reading by an answer, and check it."""
        line, start, describe = question.line, reading.position, self._describe
        if step.end == self._steps.ended:
            faults: list[_Fault] = []
            if not (reading.ends_at or self._divisions.is_cut_off_at(step.end - 1)):
                faults.append((describe.missing(line, start) if question.key else describe.incomplete(line), b""))
            reading = reading._replace(ends_at=reading.ends_at or line)
            return self._extend(reading, step, faults, _Read(line, start, start, None))
        if question.key and (step.end == start or self._divisions.pairs[start][0] not in (question.key, b"")):
            fault = describe.missing(line, start) if step.end == start else describe.other_key(line, start)
            return self._extend(reading, step, [(fault, b"")], _Read(line, start, step.end, None))
        end = step.end - step.copied
        answer, malformed, faults = self._parse(question, start, end)
        wrong = len(faults)
        is_known = b"" not in answer  # or else it has a bare value that could belong to several keys
        for key, violation in (
            reading.checker.check(line, self._case.commands[line], answer).items() if is_known else ()
        ):
            if key not in malformed:
                faults.append((violation, key))
                cited = {(earlier, key) for earlier in violation.evidence if earlier in self._asked}
                wrong += reading.contradicted.isdisjoint(cited)
                reading = reading._replace(contradicted=reading.contradicted | cited)
        if step.copied:
            faults.append((describe.repeated(line, end, whole=True), b""))
        if faults:
            step = step._replace(cost=max(step.cost, cost_of(wrong) + self._steps.cost_of_copy(step.copied)))
        return self._extend(
            reading, step, faults, _Read(line, start, end, answer if is_known else None, bool(malformed))
        )

    def _extend(self, reading: _Reading, step: Step, faults: list[_Fault], *reads: _Read) -> _Reading:
        """Take a step. A second fault of the format loses a tie, if the output can be read without any."""
        cost = reading.cost + step.cost
        if faults and self._divisions.is_well_formed:
            cost += any(not key for _, key in faults) and _format_faults(reading) > 0
        return _Reading(
            step.end, cost, reading.checker, reading.reads + reads, (*reading.faults, *faults), *reading[5:]
        )

    def _parse(self, question: Question, start: int, end: int) -> tuple[Answer, set[bytes], list[_Fault]]:
        """Return the answer in a span, the keys whose values are malformed, and the faults of its format."""
        line, describe, entries = question.line, self._describe, self._divisions.entries
        answer: Answer = {}
        malformed, faults = set(), []
        for position in range(start, end):
            key, value = question.key or entries[position][0], entries[position][1]
            if key and answer.get(key) == value:
                faults.append(describe.repeated(line, position))
                continue
            if key and key in answer:
                faults.append(describe.second_value(line, position))
            elif value not in self._case.values:
                faults.append(describe.unknown_value(line, position, value))
            elif not question.key and self._divisions.is_error(value):
                faults.append(describe.error_in_store(line, position))
            else:
                answer[key] = value
                continue
            answer.setdefault(key, value)
            malformed.add(key)
        return answer, malformed, [(fault, b"") for fault in faults]


def _select(readings: list[_Reading], after: Level) -> list[_Reading]:
    """Keep the best readings. One that is behind another at the same position stays only if it has a single fault."""
    kept: list[_Reading] = []
    for reading in sorted(readings, key=lambda one: one.cost + after.rest[one.position]):
        rivals = [index for index, other in enumerate(kept) if other.position == reading.position]
        equals = [index for index in rivals if kept[index].cost == reading.cost]
        is_single = reading.cost + after.rest[reading.position] <= cost_of(1)
        twins = [index for index in equals if _has_same_answers(kept[index], reading)]
        if twins or (equals and len(kept) >= _MAX_READINGS):
            index = (twins or equals)[0]
            kept[index] = _absorb(kept[index], [reading])
        elif len(kept) < _MAX_READINGS and (is_single or equals or not rivals):
            kept.append(reading)
    return kept


def _has_same_answers(one: _Reading, other: _Reading) -> bool:
    pairs = zip(reversed(one.reads), reversed(other.reads), strict=True)
    return all(ours.answer == theirs.answer for ours, theirs in pairs)
