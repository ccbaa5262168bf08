"""A run's finding about the guarantees is its first, and a minimal set of answers that can't all be right."""

import re
from collections.abc import Collection, Iterator
from random import Random

import pytest
from submissions import variants
from submissions.variants import BUGS, MISSING, Plain
from support.cases import case as make_case
from support.ready_made import Answers, answers_of, marked, named_lines, ready_made, values_of

from tools.grading.judging.case import Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.findings import STABILIZE_HINT
from tools.grading.judging.guarantees import GuaranteeChecker, Kind, RunViolation
from tools.grading.judging.witness import describe_conflict, witness_lines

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
    ("script", "values", "lines", "is_conditional", "blamed"),
    [
        ("put 5 x a, stabilize, get 6 x, printStore 2", "ERR_KEY a", [9], False, [9]),
        ("put 5 x a, put 5 x b, stabilize, get 6 x, get 7 x, get 5 x", "a a b", [10], False, [10]),
        (CONFLICT + "get 5 x, get 6 x, get 7 x", "c b c", [11, 12], False, [12]),
        (CONFLICT + "get 5 x, get 6 x, get 7 x", "a b b", [11, 12], False, [11]),
        (CONFLICT + "get 5 x, get 6 x, get 7 x", "a b c", [11, 12], False, [12, 11]),
        ("put 5 x a, put 5 x b, get 6 x, get 6 x", "b a", [9, 10], False, [10, 9]),
        ("put 5 x a, put 6 x b, get 5 x, stabilize, get 6 x, printStore 2", "b a a", [9, 11], True, [9]),
        ("put 5 x a, put 5 x b, get 6 x, get 5 x, printStore 1", "b b a", [9, 11], True, [11, 9]),
        ("put 5 x a, put 5 x b, printStore 1, get 6 x", "b a", [9, 10], False, [10, 9]),
        ("put 5 x a, put 5 x b, joinClient 8 0, get 8 x, get 8 x", "b a", [11], False, [11]),
    ],
)
def test_witness(script: str, values: str, lines: list[int], is_conditional: bool, blamed: list[int]) -> None:
    case = make_case((THREE + script).replace(", ", "\n").encode(), check="guarantees")
    result = marked(case, {number: [f"x:{value}"] for number, value in enumerate(values.split())})
    (witness,) = result.violations
    assert (witness_lines(case, witness), [row.line for row in result.differences]) == (lines, blamed)
    assert result.differences[0].why == (witness.message, witness.hint) and not result.notes
    assert all(row.why == (describe_conflict(lines),) for row in result.differences[1:])
    assert (witness.headline == "Contradictory answers") == ("is violated if" in witness.message) == is_conditional
    assert ("would have been right" in witness.message) == (
        lines[-1] in blamed and "get" in script.split(", ")[lines[-1] - 7]
    )


@pytest.mark.parametrize("later", [b"", b"\nput 6 y c\nget 6 y"], ids=["alone", "before another violation"])
def test_only_possible_answer_is_evidence(later: bytes) -> None:
    (test,) = (case for case in ready_made() if case.name == "14-monotonic-reads")
    case = make_case(b"\n".join(test.script) + later, check="guarantees")
    (wrong,) = marked(case, answers_of(StaleReads(), case) | ({17: ["y:ERR_KEY"]} if later else {})).differences
    assert wrong.line == 15 and re.findall(r"read x = (\w+) in line (\d+)", wrong.why[0]) == [("v2", "10")]


def test_last_answer_is_blamed_if_no_single_value_corrects_any() -> None:
    assert witness_of("put 5 x a, put 5 y b, printStore 1, get 7 z, printStore 1", "x:a y:b z:ERR_KEY").lines == (11,)


@pytest.mark.parametrize(
    ("script", "answers", "sentences"),
    [
        (
            "put 5 x a, put 6 x b, get 5 x, stabilize, get 6 x, get 7 x",
            "x:b x:a x:a",
            ["Client 5 read x = b in line 9. ", "With x:a in line 9, this contradiction would be gone."],
        ),
        ("put 5 x a, printStore 1, get 7 z, get 6 x", "x:a z:ERR_KEY x:ERR_KEY", ["Without x in line 8, this"]),
        ("put 5 x a, get 6 x, get 6 x", "x:a x:ERR_KEY", ["With x:ERR_KEY in line 8, this"]),
    ],
)
def test_earlier_answer_is_quoted_with_its_correction(script: str, answers: str, sentences: list[str]) -> None:
    message = witness_of(script, answers).message
    assert [sentence for sentence in sentences if sentence not in message] == []


@pytest.mark.parametrize(
    ("script", "has_question"),
    [
        ("put 5 x a, put 5 x b, get 6 x, get 6 x", False),
        ("stabilize, put 5 x a, put 5 x b, get 6 x, get 6 x, stabilize", False),
        ("put 5 x a, put 6 x b, get 5 x, stabilize, get 6 x", True),
        ("put 5 x a, put 6 x b, stabilize, get 5 x, get 6 x", True),
        ("put 5 x a, put 6 x b, stabilize, put 7 y c, get 5 x, get 6 x", False),
        ("put 5 x a, stabilize, put 6 x b, get 6 x, get 6 x", True),
        ("put 5 x a, put 6 x b, stabilize, get 6 x, get 5 x", True),
        ("put 5 x a, put 6 x b, stabilize, get 7 z, get 5 x, get 6 x", True),
    ],
)
def test_question_about_stabilize(script: str, has_question: bool) -> None:
    witness = witness_of(script, "z:ERR_KEY " * script.count("get 7 z") + "x:b x:a")
    assert "can't both be right" in witness.message and witness.hint.count(STABILIZE_HINT) == has_question


def witness_of(script: str, answers: str) -> RunViolation:
    case = make_case((THREE + script).replace(", ", "\n").encode(), check="guarantees")
    return marked(case, {0: answers.split()}).violations[0]


def test_witness_needs_no_earlier_answer_if_another_key_is_wrong_alone() -> None:
    assert witness_of("put 5 x a, put 6 y b, get 6 x, get 6 z, printStore 1", "x:a z:ERR_KEY").lines == (11,)


def test_witness_of_three_answers() -> None:
    message = witness_of(CONFLICT.removesuffix("stabilize, ") + "get 5 x, get 6 x, get 7 x", "x:b x:c x:a").message
    assert message.startswith("The answers to lines 10, 11 and 12 can't all be right. Client 5 read x = b in line 10.")
    assert "Read Your Writes is violated if the answers to lines 10 and 11 are right: " in message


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


def can_be_corrected(case: Case, answers: Answers, line: int, last: int) -> bool:
    """Check whether another value for one key of a *line* lets the checker get past the *last* line."""
    asked, earlier = case.commands[line].key, [number for number in answers if number <= last]
    for key in map(bytes.decode, [asked] if asked else case.keys):
        others = [text for text in answers[line] if not text.startswith(f"{key}:")]
        options = (answers | {line: [*others, f"{key}:{value}"]} for value in values_of(case, key))
        if any(not rejection(case, option, earlier) for option in options):
            return True
    return False


def checked_witness(case: Case, answers: Answers) -> RunViolation | None:
    """Mark some answers, and check the finding against a checker that is told where each answer ends."""
    result = marked(case, answers)
    if result.correct:
        return None
    (witness,) = result.violations
    first, lines = rejection(case, answers, answers), {*witness_lines(case, witness)}
    if not result.differences:  # A get and the store after it may have shared their lines differently.
        assert first in lines, (case.name, witness)
        return witness
    context = case.name, witness
    assert witness.line == first == rejection(case, answers, lines), context
    assert not any(rejection(case, answers, lines - {line}) for line in lines), context
    assert [row.line for row in result.differences] == [*witness.lines] and lines >= {*witness.lines}, context
    for line in witness.lines if len(lines) > 1 else ():
        assert line == first or can_be_corrected(case, answers, line, first), context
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


@pytest.mark.parametrize(("dense", "count"), [(1, 3), pytest.param(8, 12, marks=pytest.mark.search)])
def test_witness_has_the_altered_answer(dense: int, count: int) -> None:
    for case in guarantee_tests(dense, "altered"):
        outputs = altered(case, answers_of(Plain(), case), Random(case.name))
        for _ in range(count):
            line, answers = next(outputs)
            if witness := checked_witness(case, answers):
                assert line in witness.at_fault, (case.name, line, witness)


@pytest.mark.parametrize(
    ("bug", "dense"),
    [
        (StaleReads, 1),
        *(pytest.param(bug, 1, marks=pytest.mark.long) for bug in BUGS),
        *(pytest.param(bug, 8, marks=pytest.mark.search) for bug in (StaleReads, *BUGS)),
    ],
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
            assert any(answers[line] != correct[line] for line in witness_lines(case, witness)), (case.name, witness)
            if bug in CORRECT_SERVERS:
                assert witness.kind not in OF_SERVERS or witness.is_conditional, (case.name, witness)
