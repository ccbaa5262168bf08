"""Dividing an output into answers for the guarantee checker."""

import cProfile

import pytest
from support.cases import marked

from tools.grading.judging import readings
from tools.grading.judging.guarantees import Kind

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


def test_answers_without_keys() -> None:
    settings = {"check": "guarantees", "pattern": "^(?P<value>.*)$"}
    assert marked(b"red\nbig\nbig\nred\nERR_KEY\nred", **settings).correct
    assert marked(b"red\nbig\nbig\nERR_KEY\nred", **settings).violations[0].kind is Kind.CONVERGENCE
    assert marked(b"ERR_KEY\nbig\nbig\nred\nERR_KEY\nred", **settings).violations[0].kind is Kind.READ_YOUR_WRITES


def test_store_of_bare_values_that_fit_several_keys_is_unknown() -> None:
    script = START + b"put 5 x a\nput 5 y a\nprintStore 0\nget 5 z\nget 5 x"
    result = marked(b"a\na\nERR_KEY\nERR_KEY", script=script, check="guarantees", pattern="^(?P<value>.*)$")
    assert [line for line, _ in result.answers] == [7, 8] and result.violations[0].lines == (8,)
    pattern = r"^(?:(?P<key>\w):)?(?P<value>.*)$"
    assert not marked(b"a\nx:junk\nERR_KEY\na", script=script, check="guarantees", pattern=pattern).correct


@pytest.mark.long
def test_flood_of_answers_costs_little_per_line() -> None:
    def count_calls(lines: int) -> int:
        script = START + b"put 5 x a" + b"\nget 5 x\nprintStore 0" * 5
        with cProfile.Profile() as profile:
            assert not marked(b"x:a\n" * lines, script=script, check="guarantees").correct
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls(4000) - count_calls(2000) < 2000 * 100
