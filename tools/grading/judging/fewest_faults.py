"""Explaining a wrong output by its alignments with the fewest faults (steps.py).

What all of those alignments agree on is a fact. Where they part, their faults are reported together, as a tie. The
guarantees are checked on the answers that they agree on, and only the first finding about them is reported.
"""

from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.format_faults import FormatFaults, Spans, tie_of
from tools.grading.judging.guarantees import Access, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.steps import FAULT, Step, Steps
from tools.grading.judging.witness import find_witness, first_violation, reads_of, with_single_cause

_MAX_FORMAT_FAULTS = 3
"""With more, the lines may be assigned to the wrong commands, so the answers after the first aren't checked."""

_FORMAT_FIRST = "Only the first faults of the format are shown. Fix them, so that the guarantees can be checked."

_Finding = list[RunViolation]
"""One fault, or the possibilities of a tie."""


class Explanation(NamedTuple):
    """What is wrong with an output."""

    violations: list[RunViolation]
    answers: dict[int, Answer]
    """Those that are known and not part of a tie, by script line."""
    spans: Spans
    unanswered: int
    """The script line at which the output ends too early, or else the first without an answer, or 0."""


class _Parsed(NamedTuple):
    """What the lines of one step say."""

    answer: Answer | None
    """None if it is missing or can't be checked."""
    reads: list[Access]
    """The part of the answer that the guarantees apply to."""
    format_faults: list[RunViolation]


class Explainer:
    """Explains one output that has no valid reading."""

    def __init__(self, case: Case, output: ParsedOutput, divisions: Divisions, describe: FormatFaults) -> None:
        self._case = case
        self._output = output
        self._divisions = divisions
        self._describe = describe
        self._steps = Steps(case, divisions, describe.garbled)
        self._lines = [question.line for question in case.questions]
        self._parsed: dict[Step, _Parsed] = {}

    def explain(self) -> Explanation:
        """Return the faults in the order of the script, with the answers that are certain."""
        best = self._steps.cheapest(self._steps.all)
        violations = self._violations(best)
        at_fault = {line for violation in violations if violation.line for line in violation.lines}
        answers, spans, ends_at = {}, {}, 0
        for line, choices in self._choices(best).items():
            first, answer = choices[0], self._parse(choices[0]).answer
            if all(step.end == self._steps.ended for step in choices):
                ends_at = ends_at or line
            elif line in at_fault or all(self._parse(step).answer == answer for step in choices):
                spans[line] = first.start, first.end - first.copied
                if answer is not None:
                    answers[line] = answer
        missing = [violation.unanswered for violation in violations if violation.unanswered]
        return Explanation(violations, answers, spans, ends_at or min(missing, default=0))

    def _violations(self, best: list[Step]) -> list[RunViolation]:
        reads = self._certain_reads(best)
        findings = [*self._findings(best, reads)]
        of_format = [finding for finding in findings if _is_of_format(finding)]
        is_garbage = len(of_format) > _MAX_FORMAT_FAULTS
        of_guarantees = [finding for finding in findings if not _is_of_format(finding)]
        if is_garbage:
            reads, of_guarantees = [read for read in reads if read.line < _first_line(of_format[0])], []
        if witness := find_witness(self._case, reads):
            rivals = self._rivals(best, witness, findings)
            if not (findings or rivals or self._output.noise) and len({step.source for step in best}) == len(best):
                witness = with_single_cause(self._case, reads, witness)
            of_guarantees.append([witness, *rivals])
        shown = self._with_missing_joined(best, of_format)[:_MAX_FORMAT_FAULTS]
        shown += sorted(of_guarantees, key=_last_line)[:1]
        violations = [tie_of(finding) for finding in sorted(shown, key=_last_line)]
        if is_garbage:
            violations[-1] = violations[-1]._replace(message=f"{violations[-1].message} {_FORMAT_FIRST}")
        return violations or self._example(best)

    def _choices(self, steps: list[Step]) -> dict[int, list[Step]]:
        """Group the steps that read an answer by their script line."""
        answering = (step for step in steps if not step.is_skip)
        return {line: [*group] for line, group in groupby(answering, lambda step: self._lines[step.number])}

    def _certain_reads(self, steps: list[Step]) -> list[Access]:
        """Return the reads that all alignments of these steps have."""
        reads = []
        for first, *others in self._choices(steps).values():
            shared = set(self._parse(first).reads).intersection(*(self._parse(step).reads for step in others))
            reads += sorted(shared)
        return reads

    def _findings(self, steps: list[Step], certain: list[Access]) -> Iterator[_Finding]:
        """Yield the faults that these steps have apart from the *certain* reads."""
        checkpoint, checked = Checkpoint(self._case), set(certain)
        answers_before: dict[int, list[Step]] = {}  # by the position at which they end
        for section in _sections(steps):
            faults = []
            for step in section:
                if step.is_skip:
                    faults += self._skip_faults(step, answers_before.get(step.start, []))
                    continue
                if step.end > step.start:
                    answers_before.setdefault(step.end, []).append(step)
                parsed = self._parse(step)
                faults += parsed.format_faults
                if step.cost and (disputed := [read for read in parsed.reads if read not in checked]):
                    checker = checkpoint.advance(self._case, {}, self._lines[step.number])
                    faults += [*filter(None, map(checker.check_read, disputed))][:1]
            faults = [*dict.fromkeys(faults)]
            if len({step.source for step in section}) == len(section):  # There is only one way through it.
                yield from ([fault] for fault in faults)
            elif faults:
                yield faults

    def _rivals(self, best: list[Step], witness: RunViolation, findings: list[_Finding]) -> list[RunViolation]:
        """Return the faults of the format that would explain a witness just as well.

        No step pays for a contradiction between answers, so an alignment without it may have one more fault.
        """
        rivals: list[RunViolation] = []
        most = self._steps.fewest_faults(best) + 1
        for line in witness.lines if len(witness.lines) > 1 else ():
            answers = [self._parse(step).answer for step in self._choices(best)[line]]
            taken = {step for step in self._choices(self._steps.all)[line] if self._parse(step).answer in answers}
            others = self._steps.cheapest([step for step in self._steps.all if step not in taken])
            if self._steps.fewest_faults(others) > most:
                continue
            reads = self._certain_reads(others)
            theirs = [finding for finding in self._findings(others, reads) if finding not in findings]
            if not first_violation(self._case, reads):
                rivals += [fault for finding in theirs for fault in finding]
        return rivals

    def _with_missing_joined(self, best: list[Step], findings: list[_Finding]) -> list[_Finding]:
        """If several gets have no answer, replace the findings about them by one that says how many."""
        least, most = (
            abs(self._steps.fewest_faults([step._replace(cost=cost * self._lacks_answer(step)) for step in best]))
            for cost in (FAULT, -FAULT)
        )
        missing = [finding for finding in findings if any(fault.unanswered for fault in finding)]
        if least < 2 or not missing or self._describe.garbled:  # Garbled answers only seem to be missing.
            return findings
        joined = self._describe.several_missing(missing[0], int(least), is_exact=least == most)
        return [[joined], *(finding for finding in findings if not any(fault.unanswered for fault in finding))]

    def _lacks_answer(self, step: Step) -> bool:
        """Check for a get without an answer, other than after a crash."""
        if step.is_skip or not self._case.questions[step.number].key:
            return False
        return not self._output.cut_off if step.end == self._steps.ended else step.end == step.start

    def _example(self, best: list[Step]) -> list[RunViolation]:
        """Show the violation in one alignment, if each has another."""
        node, reads = (0, 0), []
        for step in best:
            if step.source == node:
                node = step.target
                reads += [] if step.is_skip else self._parse(step).reads
        message = "However the output is divided into answers, one of them is wrong."
        if witness := find_witness(self._case, reads):
            message += f" In one division: {witness.message}"
            return [RunViolation(Kind.UNCLEAR, 0, message, lines=witness.lines, evidence=witness.evidence)]
        return [] if self._output.cut_off else [RunViolation(Kind.UNCLEAR, 0, message)]

    def _skip_faults(self, skip: Step, previous: list[Step]) -> list[RunViolation]:
        """Describe extra lines, once for each answer that may come just before them."""
        spans = [{self._lines[step.number]: (step.start, step.end)} for step in previous]
        if spans and self._divisions.is_repetition(skip.start, skip.end):
            return [self._describe.repeated(line, skip.start) for (line,) in spans]
        return [self._describe.extra(span, skip.start, skip.end - skip.start) for span in spans or [{}]]

    def _parse(self, step: Step) -> _Parsed:
        if step not in self._parsed:
            self._parsed[step] = self._parse_answer(step)
        return self._parsed[step]

    def _parse_answer(self, step: Step) -> _Parsed:
        question, describe, divisions = self._case.questions[step.number], self._describe, self._divisions
        line, start, end = question.line, step.start, step.end - step.copied
        if start == self._steps.ended or (end == self._steps.ended and self._output.cut_off):
            return _Parsed(None, [], [])
        if end == self._steps.ended or (question.key and end == start):
            return _Parsed(None, [], [describe.missing(line, start) if question.key else describe.incomplete(line)])
        if question.key and divisions.pairs[start][0] not in (question.key, b""):
            return _Parsed(None, [], [describe.other_key(line, start)])
        answer: Answer = {}
        malformed, faults = set(), []
        for position in range(start, end):
            key, value = divisions.entries[position]
            key = question.key or key
            if key and answer.get(key) == value:
                faults.append(describe.repeated(line, position))
                continue
            if key and key in answer:
                faults.append(describe.second_value(line, position))
            elif value not in self._case.values:
                faults.append(describe.unknown_value(line, position, value))
            elif not question.key and divisions.is_error(value):
                faults.append(describe.error_in_store(line, position))
            else:
                answer[key] = value
                continue
            answer.setdefault(key, value)
            malformed.add(key)
        if step.copied:
            faults.append(describe.repeated(line, end, whole=True))
        if b"" in answer:  # a bare value that could belong to several keys
            return _Parsed(None, [], faults)
        known = (answer.keys() if divisions.is_cut_off_at(end) else self._case.keys) - malformed
        return _Parsed(answer, [read for read in reads_of(self._case, line, answer) if read.key in known], faults)


def _sections(steps: list[Step]) -> Iterator[list[Step]]:
    """Split steps at the points that all their alignments pass through."""
    section: list[Step] = []
    for _, group in groupby(steps, lambda step: step.number):
        of_question = [*group]
        section += of_question
        if len({step.end for step in of_question if not step.is_skip}) <= 1:
            yield section
            section = []
    yield section


def _is_of_format(finding: _Finding) -> bool:
    return all(fault.kind is Kind.FORMAT for fault in finding)


def _first_line(finding: _Finding) -> int:
    return min((line for fault in finding for line in fault.at_fault), default=0)


def _last_line(finding: _Finding) -> int:
    return max((line for fault in finding for line in fault.at_fault), default=0)
