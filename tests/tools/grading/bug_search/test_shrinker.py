"""Random scripts find each typical bug, and the shrinker makes them short."""

from collections.abc import Callable
from itertools import islice

import pytest
from submissions.variants import BUGS, LeakAcrossCut, Plain, SmallerIdMustComeFirst
from support.cases import guarantee_case, run_variant

from tools.grading.bug_search.portable import Commands
from tools.grading.bug_search.shrinker import shrink
from tools.grading.judging.marking import check_guarantees
from tools.grading.judging.script_rules import first_problem
from tools.grading.random_scripts import random_scripts

IN_CI = {kind: bug for bug, kind in reversed(BUGS.items())}.values()
"""The first bug of each kind of violation."""


def failure_check(bug: type[Plain]) -> Callable[[Commands], bool]:
    def fails(script: Commands) -> bool:
        test = guarantee_case(script)  # raises if the script has an error
        assert first_problem(test.commands) == ""
        violations = check_guarantees(test, run_variant(bug(), test)).violations
        return any(violation.kind.value == BUGS[bug] for violation in violations)

    return fails


def shrunk(bug: type[Plain]) -> Commands:
    fails = failure_check(bug)
    script = shrink(next(filter(fails, islice(random_scripts(0), 300))), fails)
    assert fails(script)
    return script


@pytest.mark.long
@pytest.mark.parametrize("bug", [bug if bug in IN_CI else pytest.param(bug, marks=pytest.mark.search) for bug in BUGS])
def test_bug_is_found_and_shrunk(bug: type[Plain]) -> None:
    assert len(shrunk(bug)) <= 15


@pytest.mark.long
def test_only_what_matters_stays_unusual() -> None:
    assert b", ".join(command.line for command in shrunk(SmallerIdMustComeFirst)).count(b"createConnection 1 0") == 1
    assert {(command.key, command.value) for command in shrunk(LeakAcrossCut) if command.value} == {(b"x", b"v1")}
