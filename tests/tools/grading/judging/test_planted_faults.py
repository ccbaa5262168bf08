"""Feedback names a fault that was planted in a correct output of a ready-made test, and claims nothing else."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from random import Random
from typing import NamedTuple

import pytest
from submissions.variants import BUGS, Plain, RandomGossip, UnsortedStores

from scripts.dev.driver import ROOT
from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.guarantees import TIE, GuaranteeChecker, Kind, RunViolation
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.settings import CONFLICTS
from tools.grading.judging.suite import make_case, read_suite
from tools.grading.running.program import RunResult

pytestmark = pytest.mark.long

Answers = dict[int, list[str]]
"""The printed lines, by script line."""

SAMPLE = 64
"""How many faults of one output are tried (fewer of a long one), unless pytest runs with --search."""


class Planted(NamedTuple):
    how: str
    line: int
    answer: list[str]


class GossipingUnsorted(RandomGossip, UnsortedStores):
    pass


@cache
def ready_made() -> list[Case]:
    return [*read_suite(ROOT / "tools/grading/assignment/tests").cases]


def answers_of(store: Plain, case: Case) -> Answers:
    printed = {line: [*store.run([command.line.decode()])] for line, command in case.commands.items()}
    return {question.line: printed[question.line] for question in case.questions}


def marked(case: Case, answers: Answers, status: int = 0) -> Mark:
    stdout = "".join(f"{line}\n" for answer in answers.values() for line in answer)
    return mark(case, RunResult(stdout.encode(), b"", "ended", status))


def values_of(case: Case, key: str) -> list[str]:
    puts = (command for command in case.commands.values() if command.name == "put")
    return [*dict.fromkeys(put.value.decode() for put in puts if put.key.decode() == key), "ERR_KEY", "ERR_DEP"]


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


def named_lines(text: str) -> set[int]:
    lists = re.findall(r"\b[Ll]ines? (\d+(?:(?:, | or | and )\d+)*)", text)
    return {int(number) for numbers in lists for number in re.findall(r"\d+", numbers)}


def false_claim(case: Case, correct: Answers, fault: Planted) -> str:
    """Say what is wrong with the feedback on an output with one fault."""
    answers = correct | {fault.line: fault.answer}
    result = marked(case, answers)
    if result.correct:
        return ""
    rows = {row.line: " ".join(row.why) for row in result.differences}
    text = " ".join([*result.notes, *rows.values()])
    is_named = fault.line in {*rows, *named_lines(text)}
    if fault.how == "alter":  # An answer that is possible in itself shows only by contradicting another.
        if not is_named and not (len(rows) == 1 and can_be_repaired(case, answers, *rows)):
            return f"neither the line nor an equally good one is named: {rows} {text}"
        if any(fault.line not in {line, *named_lines(why)} for line, why in rows.items()) and len(rows) > 1:
            return f"other answers are blamed too: {rows}"
        kinds = [violation.kind for violation in result.violations if violation.line not in (0, fault.line)]
        if len(kinds) > len({*kinds}):
            return f"one fault is counted several times: {rows}"
        return ""
    if not is_named:
        return f"the line is not named: {rows} {text}"
    if any(line != fault.line and TIE not in why for line, why in rows.items()):
        return f"another answer is blamed: {rows}"
    is_lost_key = fault.how == "drop" and not case.commands[fault.line].key
    if not is_lost_key and any("violated" in violation.kind.headline for violation in result.violations):
        return f"a guarantee is said to be violated: {rows} {text}"
    if len(result.notes) > 1:
        return f"several faults are claimed: {text}"
    return ""


def can_be_repaired(case: Case, answers: Answers, line: int) -> bool:
    """Check whether another answer to one line makes an output correct."""
    return any(
        marked(case, answers | {line: other.answer}).correct for other in single_faults(case, {line: answers[line]})
    ) or not violations_in(case, {other: answer for other, answer in answers.items() if other != line})


def violations_in(case: Case, answers: Answers) -> list[RunViolation]:
    """Check answers whose script lines are known, so that no reading is needed."""
    checker = GuaranteeChecker(case.settings.durable, case.settings.client_cache)
    found: list[RunViolation] = []
    for line, command in case.commands.items():
        answer = None
        if line in answers:
            answer = {key: value for key, _, value in (text.encode().partition(b":") for text in answers[line])}
            found += checker.check(line, command, answer).values()
        checker.apply(line, command, answer)
    return found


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


@pytest.mark.parametrize("bug", [*BUGS], ids=lambda bug: bug.__name__)
def test_wrong_store_is_told_its_violation(bug: type[Plain]) -> None:
    """Its first violation is stated in every test, at least as one of several possibilities, and mostly as a fact."""
    facts = ties = 0
    long = Random(bug.__name__).sample([case for case in ready_made() if is_long(case)], 2)
    for case in [*(case for case in ready_made() if not is_long(case)), *long]:
        try:
            answers = answers_of(bug(), case)
        except (KeyError, IndexError, ValueError):  # Some bugs are crashes.
            continue
        if case.settings.check == "outputs" or (result := marked(case, answers)).correct:
            continue
        real = violations_in(case, answers)[0]
        context = case.name, real, result.violations
        if real.kind is not Kind.VALIDITY:
            assert Kind.FORMAT not in [violation.kind for violation in result.violations], context
        told = [one for one in result.violations if real.line in {one.line, *named_lines(one.message)}]
        assert told, context
        is_fact = any(not one.message.startswith(TIE) for one in told)
        facts, ties = facts + is_fact, ties + (not is_fact)
        if is_long(case):
            shown = {line for line, _ in result.excerpt}
            assert named_lines(result.violations[0].message.partition(" The answer")[0]) <= shown, context
            assert len(shown) <= 40, context
    assert facts >= ties
