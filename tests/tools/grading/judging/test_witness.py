"""A run's finding about the guarantees is its first, and a minimal set of answers that can't all be right."""

from collections.abc import Collection, Iterator
from random import Random

import pytest
from submissions import variants
from submissions.variants import BUGS, MISSING, Plain
from support.cases import case as make_case
from support.ready_made import Answers, answers_of, marked, named_lines, ready_made, values_of

from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.guarantees import GuaranteeChecker, Kind, RunViolation

THREE = "joinServer 0, joinServer 1, joinServer 2, joinClient 5 0, joinClient 6 1, joinClient 7 2, "
CONFLICT = "put 5 x a, put 6 x b, put 7 x c, stabilize, "

OF_SERVERS = Kind.CONVERGENCE, Kind.RETENTION, Kind.DURABILITY, Kind.ISOLATION


class StaleReads(Plain):
    """A get returns an old value instead of ERR_DEP."""

    def refusal(self, client: int, key: str) -> str:
        version = self.stores[self.servers(client)[0]].get(key, MISSING)
        return "ERR_DEP" if version == MISSING else version[2]


CORRECT_SERVERS = StaleReads, variants.NoReadYourWrites, variants.NoMonotonicReads, variants.ErrKeyForErrDep


@pytest.mark.parametrize(
    ("script", "values", "lines", "is_conditional", "causes"),
    [
        ("put 5 x a, stabilize, get 6 x, printStore 2", "ERR_KEY a", (9,), False, ""),
        ("put 5 x a, put 5 x b, stabilize, get 6 x, get 7 x, get 5 x", "a a b", (10,), False, ""),
        (CONFLICT + "get 5 x, get 6 x, get 7 x", "c b c", (11, 12), False, "line 12"),
        (CONFLICT + "get 5 x, get 6 x, get 7 x", "a b c", (11, 12), False, ""),
        ("put 5 x a, put 5 x b, get 6 x, get 6 x", "b a", (9, 10), False, "line 9 or line 10"),
        ("put 5 x a, put 6 x b, get 5 x, stabilize, get 6 x, printStore 2", "b a a", (9, 11), True, "line 9"),
        ("put 5 x a, put 5 x b, get 6 x, get 5 x, printStore 1", "b b a", (9, 11), True, "line 9 or line 11"),
        ("put 5 x a, put 5 x b, printStore 1, get 6 x", "b a", (9, 10), False, "line 9 or line 10"),
    ],
)
def test_witness(script: str, values: str, lines: tuple[int, ...], is_conditional: bool, causes: str) -> None:
    case = make_case((THREE + script).replace(", ", "\n").encode(), check="guarantees")
    result = marked(case, {number: [f"x:{value}"] for number, value in enumerate(values.split())})
    (witness,) = result.violations
    assert witness.at_fault == lines
    assert tuple(row.line for row in result.differences) == lines and len({row.why for row in result.differences}) == 1
    assert (witness.message in result.notes) == (len(lines) > 1)
    assert (witness.headline == "Contradictory answers") == ("is violated if" in witness.message) == is_conditional
    assert witness.message.partition("If the answer to ")[2].partition(" is ignored")[0] == causes


def witness_of(script: str, answers: str) -> RunViolation:
    case = make_case((THREE + script).replace(", ", "\n").encode(), check="guarantees")
    return marked(case, {0: answers.split()}).violations[0]


def test_witness_needs_no_earlier_answer_if_another_key_is_wrong_alone() -> None:
    assert witness_of("put 5 x a, put 6 y b, get 6 x, get 6 z, printStore 1", "x:a z:ERR_KEY").lines == (11,)


def test_witness_of_three_answers() -> None:
    message = witness_of(CONFLICT.removesuffix("stabilize, ") + "get 5 x, get 6 x, get 7 x", "x:b x:c x:a").message
    assert message.startswith("The answers to lines 10, 11 and 12 can't all be right. Read Your Writes is violated if ")
    assert "if the answers to lines 10 and 11 are right: " in message


def test_evidence_has_the_earlier_puts_and_the_needed_stabilizes() -> None:
    script = "stabilize, put 5 x a, put 5 x b, breakConnection 0 2, breakConnection 0 1, createConnection 0 1, "
    script += "breakConnection 1 2, stabilize, killServer 0, createConnection 1 2, stabilize, get 7 x, put 7 x a"
    assert witness_of(script, "x:a").evidence == (4, 6, 8, 9, 14, 16, 17)


def rejection(case: Case, answers: Answers, lines: Collection[int], skipped: Collection[int] = ()) -> int:
    """Return the first line that the checker rejects if it knows only the answers to these *lines*, or 0."""
    checker = GuaranteeChecker(case.settings.durable, case.settings.client_cache)
    for line, command in case.commands.items():
        answer = None
        if line in lines:
            answer = {key: value for key, _, value in (text.encode().partition(b":") for text in answers[line])}
            if checker.check(line, command, answer):
                return line
        if line not in skipped:
            checker.apply(line, command, answer)
    return 0


def checked_witness(case: Case, answers: Answers) -> RunViolation | None:
    """Mark some answers, and check the finding against a checker that is told where each answer ends."""
    result = marked(case, answers)
    if result.correct:
        return None
    (witness,) = result.violations
    first, lines = rejection(case, answers, answers), {*witness.at_fault}
    if not result.differences:  # A get and the store after it may have shared their lines differently.
        assert first in lines, (case.name, witness)
        return witness
    context = case.name, witness
    assert witness.line == first == rejection(case, answers, lines), context
    assert not any(rejection(case, answers, lines - {line}) for line in lines), context
    assert [row.line for row in result.differences] == sorted(lines), context
    causes = {line for line in lines if len(lines) > 1 and not rejection(case, answers, answers.keys() - {line})}
    assert named_lines(witness.message.partition("If the answer to ")[2].partition(" is ignored")[0]) == causes, context
    if is_long(case):
        shown = {line for line, _ in result.excerpt}
        omitted = [line for line, one in case.commands.items() if one.name == "stabilize" and line not in shown]
        assert named_lines(witness.message) <= shown and len(shown) <= 40, context
        assert rejection(case, answers, shown & answers.keys(), omitted), context
    return witness


def guarantee_tests(dense: int, seed: str) -> list[Case]:
    """Return the short tests that check the guarantees, and some of the dense ones."""
    cases = [case for case in ready_made() if case.settings.check == "guarantees"]
    return [case for case in cases if not is_long(case)] + Random(seed).sample([*filter(is_long, cases)], dense)


def altered(case: Case, answers: Answers, rng: Random) -> Iterator[tuple[int, Answers]]:
    """Yield outputs in which one line has another value, each with its script line."""
    while True:
        line = rng.choice([line for line in answers if answers[line]])
        answer = [*answers[line]]
        index = rng.randrange(len(answer))
        key = answer[index].partition(":")[0]
        answer[index] = f"{key}:{rng.choice(values_of(case, key)[: None if case.commands[line].key else -2])}"
        yield line, answers | {line: answer}


@pytest.mark.parametrize(("dense", "count"), [(1, 3), pytest.param(8, 12, marks=pytest.mark.long)])
def test_witness_has_the_altered_answer(dense: int, count: int) -> None:
    for case in guarantee_tests(dense, "altered"):
        outputs = altered(case, answers_of(Plain(), case), Random(case.name))
        for _ in range(count):
            line, answers = next(outputs)
            if witness := checked_witness(case, answers):
                assert line in witness.at_fault, (case.name, line, witness)


@pytest.mark.parametrize(
    ("bug", "dense"),
    [(StaleReads, 1), *(pytest.param(bug, 8, marks=pytest.mark.long) for bug in (StaleReads, *BUGS))],
    ids=lambda value: getattr(value, "__name__", None),
)
def test_witness_has_an_answer_that_the_bug_changed(bug: type[Plain], dense: int) -> None:
    for case in guarantee_tests(dense, bug.__name__):
        try:
            answers = answers_of(bug(), case)
        except KeyError, IndexError, ValueError:  # Some bugs are crashes.
            continue
        if witness := checked_witness(case, answers):
            assert witness.line, (case.name, witness)
            correct = answers_of(Plain(), case)
            assert any(answers[line] != correct[line] for line in witness.at_fault), (case.name, witness)
            if bug in CORRECT_SERVERS:
                assert witness.kind not in OF_SERVERS or witness.is_conditional, (case.name, witness)
