"""Dividing an output into answers for the guarantee checker."""

import cProfile

import pytest
from support.cases import CORRECT, marked

from tools.grading.judging import readings
from tools.grading.judging.guarantees import TIE, UNKNOWN_DATA_HINT, Kind

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\n"


@pytest.mark.parametrize("stores", [b"printStore 0\nprintStore 1", b"printStore 1\nprintStore 0"])
def test_either_store_may_be_the_empty_one(stores: bytes) -> None:
    script = START + b"breakConnection 0 1\nput 5 x a\n" + stores
    assert [marked(b"x:a\n" * n, script=script, check="guarantees").correct for n in range(3)] == [False, True, False]


def test_exponentially_many_readings() -> None:
    """Any 6 of the 12 stores may be the empty ones. A later violation is still found."""
    script = START + b"put 5 x a\n" + b"killServer 1\njoinServer 1\nprintStore 1\n" * 12 + b"get 5 x"
    assert marked(b"x:a\n" * 7, script=script, check="guarantees").correct
    (violation,) = marked(b"x:a\n" * 6 + b"x:ERR_KEY", script=script, check="guarantees").violations
    assert violation.kind is Kind.READ_YOUR_WRITES


def test_merged_reading_keeps_the_undisputed_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(readings, "_MAX_READINGS", 0)  # merge after every answer
    script = START + b"joinClient 6 1\nput 5 x a\nput 5 x b\nget 6 x\nget 6 x"
    (violation,) = marked(b"x:b\nx:a\n", script=script, check="guarantees").violations
    assert violation.kind is Kind.MONOTONIC_READS


@pytest.mark.long
@pytest.mark.parametrize(("lost", "growth"), [(0, 2.5), (1, 4)])
def test_cost_of_consecutive_stores(lost: int, growth: float) -> None:
    """Twice the keys take about twice the calls if the output is correct, and at most four times if it is wrong."""

    def count_calls(keys: int) -> int:
        stores = b"\nprintStore 0" + b"\nprintStore 1" * 2
        script = START + b"\n".join(b"put 5 k%d v" % key for key in range(keys)) + stores + b"\nstabilize" + stores
        lines = [b"k%d:v\n" % key for key in range(keys)]
        with cProfile.Profile() as profile:
            result = marked(b"".join(lines * 3 + lines[lost:]), script=script, check="guarantees")
        assert result.correct == (not lost)
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls(40) < growth * count_calls(20)


def test_cost_of_many_small_stores() -> None:
    """Two readings stay valid to the end, because either of the first two stores may be the empty one."""

    def count_calls(stores: int) -> int:
        script = START + b"joinServer 2\nput 5 x a\nprintStore 1\nprintStore 2" + b"\nprintStore 0" * stores
        with cProfile.Profile() as profile:
            assert marked(b"x:a\n" * (1 + stores), script=script, check="guarantees").correct
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls(80) < 2.5 * count_calls(40)


def test_each_reading_remembers_its_own_stores() -> None:
    """Once server 1 has shown a key, it must keep it."""
    script = START + b"put 5 x a\nput 5 y b" + b"\nprintStore 1" * 4
    verdicts = [marked(b"x:a\ny:b\n" + b"x:a\n" * n, script=script, check="guarantees").correct for n in (1, 2)]
    assert verdicts == [True, False]


def test_truncated_value() -> None:
    script = START + b"put 5 x " + b"a" * 2000 + b"\nget 5 x"
    (violation,) = marked(b"x:" + b"a" * 1022, script=script, check="guarantees").violations
    assert violation.message.endswith("only the first 1,022 of the value's 2,000 characters.")


@pytest.mark.parametrize(("first", "unanswered"), [(b"Client 5 x:a", 5), (b"x: a", 0)])
def test_first_malformed_line_is_marked(first: bytes, unanswered: int) -> None:
    """Reading fails only later, at the well-formed y:b."""
    script = START + b"put 5 x a\nget 5 x\nput 5 y b\nget 5 x\nget 5 x\nprintStore 0"
    (violation,) = marked(first + b"\nx:a\ny:b\n", script=script, check="guarantees").violations
    assert (violation.output_line, violation.unanswered) == (1, unanswered)


def test_answers_without_keys() -> None:
    settings = {"check": "guarantees", "pattern": "^(?P<value>.*)$"}
    assert marked(b"red\nbig\nbig\nred\nERR_KEY\nred", **settings).correct
    assert marked(b"red\nbig\nbig\nERR_KEY\nred", **settings).violations[0].kind is Kind.CONVERGENCE


@pytest.mark.parametrize(
    ("output", "message"),
    [
        (b"a:red\n", "Line 9 (get 6 b) has no answer; the output ends before it. In all, 3 gets have no answer."),
        (b"a:red\nb=big\n", "the next output is 'b=big'."),
        (CORRECT + b"b:big\n", "line 12 (get 5 a), it printed an extra answer: 'b:big'."),
        (CORRECT + b"bye\n", "a line that is not an answer: 'bye'."),
        (CORRECT + b"old:value\n", f"The script has no key old; {UNKNOWN_DATA_HINT}"),
        (CORRECT.replace(b"ERR_KEY", b"None"), "'None' is not ERR_KEY, ERR_DEP or a value from the script."),
    ],
)
def test_wrong_format_is_one_violation(output: bytes, message: str) -> None:
    (violation,) = marked(output, check="guarantees").violations
    assert violation.kind is Kind.FORMAT and violation.message.endswith(message)


@pytest.mark.parametrize(
    ("words", "has_hint"),
    [
        (b"NotFound KeyNotFound NOKEY NoSuchKey NoValue KeyError missing MissingKey absent unknown empty unset", False),
        (b"RED re red1 v17 key found nothing2 notfoundland", True),
    ],
    ids=["no value", "stale or altered"],
)
def test_word_for_no_value_suggests_no_earlier_run(words: bytes, has_hint: bool) -> None:
    for word in words.split():
        (violation,) = marked(CORRECT.replace(b"ERR_KEY", word), check="guarantees").violations
        assert (UNKNOWN_DATA_HINT in violation.message) == has_hint, word


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
def test_equally_good_readings_are_a_tie(check: str) -> None:
    result = marked(b"x:a\n", script=START + b"put 5 x a\nget 5 x\nprintStore 0", check=check)
    (sentence,) = [*result.notes, *(why for row in result.differences for why in row.why)]
    assert sentence.startswith(TIE) and not any("violated" in one.headline for one in result.violations)


def test_stale_answers_are_not_shifted_into_place() -> None:
    script = START + b"\n".join(b"put 5 x v%d\nget 5 x" % number for number in range(5))
    violations = marked(b"x:ERR_KEY\nx:v0\nx:v1\nx:v2\nx:v3\n", script=script, check="guarantees").violations
    assert [violation.kind for violation in violations] == [Kind.READ_YOUR_WRITES]


@pytest.mark.parametrize("copies", [2, 5])
def test_many_faults_of_the_format_violate_no_guarantee(copies: int) -> None:
    """Every other get is answered that many times."""
    script = START + b"\n".join(b"put 5 x v%d\nget 5 x\nget 5 y" % number for number in range(20))
    output = b"".join(b"x:v%d\n" % number * copies + b"y:ERR_KEY\n" for number in range(20))
    result = marked(output, script=script, check="guarantees")
    assert [(one.kind, one.at_fault) for one in result.violations] == [(Kind.FORMAT, (line,)) for line in (5, 8, 11)]
    assert "Only the first faults" in result.notes[-1]


@pytest.mark.parametrize(
    ("gets", "output", "message"),
    [
        (b"x x x x x y", b"x x x y", "2 gets have no answer. The output doesn't show which, but those before line 4"),
        (b"x y x y x y", b"y y y", "Line 4 (get 5 x) has no answer. In all, 3 gets have no answer."),
    ],
)
def test_several_missing_answers_are_counted(gets: bytes, output: bytes, message: str) -> None:
    script = START + b"\n".join(b"get 5 " + key for key in gets.split())
    stdout = b"".join(key + b":ERR_KEY\n" for key in output.split())
    (violation,) = marked(stdout, script=script, check="guarantees").violations
    assert violation.message.startswith(message)


def test_missing_answer_may_look_like_a_contradiction() -> None:
    """If the line answers the get, the store has lost a key that the get showed."""
    script = START + b"put 5 x a\njoinClient 6 1\nget 6 x\nprintStore 1"
    (tie,) = marked(b"x:a\n", script=script, check="guarantees").violations
    assert tie.kind is Kind.UNCLEAR and "Line 6 (get 6 x) has no answer" in tie.message and "Retention" in tie.message


def test_each_division_has_another_violation() -> None:
    script = START + b"joinServer 2\nput 5 x a" + b"\nprintStore 1\nprintStore 2\nget 5 y" * 2
    (violation,) = marked(b"x:a\ny:ERR_KEY\ny:ERR_KEY\n", script=script, check="guarantees").violations
    assert violation.kind is Kind.UNCLEAR and "In one division: The answers to lines" in violation.message


@pytest.mark.long
def test_flood_of_answers_costs_little_per_line() -> None:
    def count_calls(lines: int) -> int:
        script = START + b"put 5 x a" + b"\nget 5 x\nprintStore 0" * 5
        with cProfile.Profile() as profile:
            assert not marked(b"x:a\n" * lines, script=script, check="guarantees").correct
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls(4000) - count_calls(2000) < 2000 * 100
