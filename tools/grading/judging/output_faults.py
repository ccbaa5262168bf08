"""Saying what an output proves about its faults, without guessing which line answers which command.

A malformed output gets no finding about the guarantees, and an answer is quoted only if all divisions agree on it.
prefixes.py finds out more, by running the program again.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from base.formats.omissions import abridged
from base.system.display import printable
from tools.grading.judging.case import Case, Line
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.divisions import ANY_LINE, Divisions
from tools.grading.judging.findings import ADDED_KEY_HINT, means_no_value
from tools.grading.judging.format_faults import describe_noise, describe_unknown_value, has_extra_err_key, name_line
from tools.grading.judging.guarantees import Access, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.readings import valid_reading
from tools.grading.judging.witness import accepted_values, find_witness

_MAX_LISTED = 4

_MAX_SIZE = 200_000
"""Questions times lines of output. In a larger output, faults are neither counted nor repaired."""


class OutputVerdict(NamedTuple):
    """The result of checking one output."""

    violation: RunViolation | None
    answers: dict[int, Answer]
    """Those on which all divisions agree, by script line."""
    unanswered: int
    """If the output was cut off too early, a script line at or before which the first missing answer is."""
    answers_correct: bool
    """Whether every answer is there and correct, even if there are other lines too."""
    is_misaligned: bool
    """Whether answers are missing or extra, however the output is divided."""


def check_output(case: Case, output: ParsedOutput, may_repair: bool = True) -> OutputVerdict:
    """Check an output against the guarantees, as configured by the case's settings.

    With *may_repair*, a violation is only one possible fault if an omitted or repeated line would explain it too.
    """
    divisions = Divisions(case, output.answers, output.cut_off)
    violation, answers, unanswered = None, {}, 0
    if reading := valid_reading(case, divisions):
        answers, unanswered = divisions.agreed_answers(divisions.ends), reading.unanswered
    elif divisions.is_well_formed:
        unanswered = Divisions(case, output.answers, cut_off=False).unreached
    if output.noise:  # A dying program may print anything.
        violation = None if output.cut_off else describe_noise(case, output, output.noise)
    elif not reading:
        violation = describe_unknown_value(case, output, divisions.pairs)
        if not violation or _stores_key_without_value(case, divisions):
            violation = _explain(case, output, divisions, may_repair)
        answers = divisions.agreed_answers(divisions.ends) if violation.line else {}
    answers_correct = bool(reading) and not unanswered
    return OutputVerdict(violation, answers, unanswered, answers_correct, not divisions.is_well_formed)


def _stores_key_without_value(case: Case, divisions: Divisions) -> bool:
    """Check whether the first value that no put wrote is in a store, and stands for none. No format explains that."""
    key, value = next(pair for pair in divisions.pairs if pair[1] not in case.values)
    if not (divisions.is_well_formed and means_no_value(value)):
        return False
    reads = (read for read in divisions.agreed_reads(divisions.ends) if (read.key, read.value) == (key, value))
    return next((read.command == "printStore" for read in reads), False)


def _with_right_answers(
    case: Case, witness: RunViolation, reads: list[Access], earlier: Sequence[Line]
) -> RunViolation:
    """If a witness blames its last line, a get, add what that could have printed after the *earlier* output."""
    key, start = case.commands[witness.line].key, case.start(case.numbers.index(witness.line) + 1)
    if not key or witness.line not in witness.lines:
        return witness
    lines = [key + b":" + value for value in accepted_values(case, reads, witness.line, key)]
    right = [printable(line) for line in lines if is_valid(start, [*earlier, (key, line)])]
    sentence = f"After the earlier answers, {_either(right)} would have been right in line {witness.line}."
    return witness.with_details(sentence) if right else witness


def _explain(case: Case, output: ParsedOutput, divisions: Divisions, may_repair: bool) -> RunViolation:
    """Describe an output that has only lines in the form of an answer, but no valid reading."""
    is_small = len(case.questions) * len(output.answers) <= _MAX_SIZE
    count = divisions.fewest_edits() if is_small and not divisions.is_well_formed else 1
    repairs = dict(_repairs(case, output, divisions)) if may_repair and is_small and count == 1 else {}
    lines = tuple(filter(None, repairs.values()))
    if not divisions.is_well_formed:
        subject = f"At least {count:,} lines are" if count > 1 else "At least one line is"
        bound = f", and the first is at or before {name_line(case, line)}" if (line := divisions.unreached) else ""
        fault = RunViolation(Kind.FORMAT, 0, f"{subject} missing, extra or malformed{'' if repairs else bound}.")
        if repairs:
            fault = fault.with_details(f"If only one line is wrong, it is {_either([*repairs])}.")
        return fault._replace(lines=lines, hint=ADDED_KEY_HINT if has_extra_err_key(case, output) else "")
    reads = divisions.agreed_reads(divisions.ends)
    if not repairs and (witness := find_witness(case, reads)):
        return _with_right_answers(case, witness, reads, output.answers[: divisions.ends[witness.line][0] - 1])
    message = "However the output is divided into answers, it violates a guarantee."
    if repairs:
        message = f"Either a guarantee is violated, or the only fault is {_either([*repairs])}."
    unclear = RunViolation(Kind.UNCLEAR, 0, message)
    if example := find_witness(case, divisions.agreed_reads(divisions.natural_division()), blames_all=True):
        unclear = unclear.with_details(f"One possible division violates {example.kind.value}: {example.message}")
        unclear = unclear._replace(evidence=example.evidence)
        lines += example.lines
    return unclear._replace(lines=tuple(sorted({*lines})))


def _repairs(case: Case, output: ParsedOutput, divisions: Divisions) -> Iterator[tuple[str, int]]:
    """Yield each single fault of the format that would explain an output, with its script line or 0.

    Any wrong answer could be called a malformed line, so in a well-formed output only omissions and repetitions count.
    """
    lines, cut_off = output.answers, output.cut_off
    for number, question in enumerate(case.questions[: len(divisions.ends) + 1]):
        others = case.questions[:number] + case.questions[number + 1 :]
        if question.key and is_valid(replace(case, questions=others), lines, cut_off):
            yield f"a missing answer to {name_line(case, question.line)}", question.line
    for position, line in enumerate(lines):
        before, after = lines[:position], lines[position + 1 :]
        if divisions.is_well_formed:
            if before[-1:] == [line] and is_valid(case, before + after, cut_off):
                yield f"a repetition in {output.name_line(output.positions[position])}", 0
        elif is_valid(case, before + after, cut_off) or is_valid(case, [*before, ANY_LINE, *after], cut_off):
            yield output.name_line(output.positions[position]), 0


def is_valid(case: Case, lines: Sequence[Line], cut_off: bool = False) -> bool:
    """Check whether some division of these lines into answers keeps the guarantees."""
    return valid_reading(case, Divisions(case, lines, cut_off)) is not None


def _either(alternatives: Sequence[str]) -> str:
    limit = _MAX_LISTED + (len(alternatives) == _MAX_LISTED + 1)  # A single other one is named, not counted.
    return " or ".join(abridged(alternatives, limit, mark="one of {}"))
