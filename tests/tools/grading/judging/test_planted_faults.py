"""Feedback names a fault that was planted in a correct output of a ready-made test, and claims nothing else."""

from collections.abc import Iterator
from random import Random
from typing import NamedTuple

import pytest
from submissions.variants import Plain, RandomGossip, UnsortedStores
from support.ready_made import Answers, answers_of, marked, named_lines, ready_made, values_of

from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import TIE
from tools.grading.judging.settings import CONFLICTS
from tools.grading.judging.suite import make_case

pytestmark = pytest.mark.long

SAMPLE = 64
"""How many faults of one output are tried (fewer of a long one), unless pytest runs with --search."""


class Planted(NamedTuple):
    how: str
    line: int
    answer: list[str]


class GossipingUnsorted(RandomGossip, UnsortedStores):
    pass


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
    if fault.line not in {*rows, *named_lines(text)}:
        is_ambiguous = fault.how == "alter" and case.settings.check == "outputs" and len(rows) == 1
        return "" if is_ambiguous else f"the line is not named: {rows} {text}"
    if fault.how == "alter":  # test_witness.py checks the rest.
        return ""
    if any(line != fault.line and TIE not in why for line, why in rows.items()):
        return f"another answer is blamed: {rows}"
    is_lost_key = fault.how == "drop" and not case.commands[fault.line].key
    if not is_lost_key and any("violated" in violation.headline for violation in result.violations):
        return f"a guarantee is said to be violated: {rows} {text}"
    if len(result.notes) > 1:
        return f"several faults are claimed: {text}"
    return ""


@pytest.mark.parametrize(("design", "check"), [(Plain, None), (GossipingUnsorted, None), (RandomGossip, "outputs")])
def test_single_fault_is_named(design: type[Plain], check: str | None, pytestconfig: pytest.Config) -> None:
    failures = []
    for case in ready_made():
        if check and (is_long(case) or case.expected_output):
            continue
        if check:
            case = make_case(case.name, case.script, case.settings.changed({"check": check, "conflicts": CONFLICTS[1]}))
        correct = answers_of(design(), case)
        if case.settings.check == "outputs":
            correct = {line: sorted(answer) for line, answer in correct.items()}
            if not marked(case, correct).correct:  # an expected output may demand that the last put wins
                continue
        assert marked(case, correct).correct
        faults = [*single_faults(case, correct)]
        if not pytestconfig.getoption("search"):
            faults = Random(case.name).sample(faults, min(len(faults), SAMPLE // 8 if is_long(case) else SAMPLE))
        failures += [
            f"{case.name}, {fault}"[:150] + f": {claim}"[:600]
            for fault in faults
            if (claim := false_claim(case, correct, fault))
        ]
    assert not failures, "\n".join([f"{len(failures)} false claims", *failures[:: 1 + len(failures) // 20]])


def test_crash_names_the_first_line_without_an_answer() -> None:
    for case in ready_made():
        correct = answers_of(Plain(), case)
        gets = [question.line for question in case.questions if question.key]
        for last in Random(case.name).sample(gets, min(3, len(gets))) if marked(case, correct).correct else ():
            result = marked(case, {line: answer for line, answer in correct.items() if line < last}, status=1)
            named = named_lines(" ".join(result.notes)) | {row.line for row in result.differences[:1]}
            answered = max((line for line in correct if line < last and correct[line]), default=0)
            assert any(answered <= line <= last for line in named), (case.name, last, result.notes)
            assert [violation.kind for violation in result.violations] in ([], [Kind.CRASH])
