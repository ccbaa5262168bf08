"""With `check = "outputs"`, feedback names a fault that was planted in a correct output, and claims nothing else."""

from collections.abc import Iterator
from random import Random
from typing import NamedTuple

import pytest
from submissions.variants import RandomGossip
from support.ready_made import Answers, answers_of, marked, named_lines, ready_made, values_of

from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.marking import TIE
from tools.grading.judging.settings import CONFLICTS
from tools.grading.judging.suite import make_case

pytestmark = pytest.mark.long

SAMPLE = 64
"""How many faults of one output are tried, unless pytest runs with --search."""


class Planted(NamedTuple):
    how: str
    line: int
    answer: list[str]


def single_faults(case: Case, answers: Answers) -> Iterator[Planted]:
    for line, answer in answers.items():
        if len(answer) > 1:
            yield Planted("drop", line, [])
            yield Planted("repeat", line, answer * 2)
        for index, text in enumerate(answer):
            before, after, key = answer[:index], answer[index + 1 :], text.partition(":")[0]
            yield Planted("drop", line, before + after)
            yield Planted("repeat", line, [*before, text, text, *after])
            yield Planted("garble", line, [*before, f"{key}:null?", *after])
            for value in values_of(case, key):
                yield Planted("alter", line, [*before, f"{key}:{value}", *after])


def false_claim(case: Case, correct: Answers, fault: Planted) -> str:
    """Say what is wrong with the feedback on an output with one fault."""
    answers = correct | {fault.line: fault.answer}
    result = marked(case, answers)
    if result.correct:
        return ""
    rows = {row.line: " ".join(row.why) for row in result.differences}
    text = " ".join([*result.notes, *rows.values()])
    is_quoted = len(fault.answer) > len(correct[fault.line]) + 1 and f"('{fault.answer[0][:50]}" in text
    if fault.line not in {*rows, *named_lines(text)} and not is_quoted:
        is_ambiguous = fault.how == "alter" and len(rows) == 1
        return "" if is_ambiguous else f"the line is not named: {rows} {text}"
    if fault.how == "alter":  # test_witness.py checks the rest.
        return ""
    if any(line != fault.line and TIE not in why for line, why in rows.items()):
        return f"another answer is blamed: {rows}"
    if len(result.notes) > 1:
        return f"several faults are claimed: {text}"
    return ""


def test_single_fault_is_named(pytestconfig: pytest.Config) -> None:
    failures = []
    for case in ready_made():
        if is_long(case) or case.expected_output:
            continue
        case = make_case(case.name, case.script, case.settings.changed({"check": "outputs", "conflicts": CONFLICTS[1]}))
        correct = answers_of(RandomGossip(), case)
        assert marked(case, correct).correct
        faults = [*single_faults(case, correct)]
        if not pytestconfig.getoption("search"):
            faults = Random(case.name).sample(faults, min(len(faults), SAMPLE))
        failures += [
            f"{case.name}, {fault}"[:150] + f": {claim}"[:600]
            for fault in faults
            if (claim := false_claim(case, correct, fault))
        ]
    assert not failures, "\n".join([f"{len(failures)} false claims", *failures[:: 1 + len(failures) // 20]])
