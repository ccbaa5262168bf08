"""Tests for replaying schedules with the real protocol code."""

from random import Random

import pytest
from support.brute_force_outcomes import tiny_script

from checking.outcomes.analysis import outcomes
from checking.outcomes.instant_paths import is_instant
from checking.outcomes.schedules import play


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(2, 4))])
def test_schedules_reproduce_outputs(seed: int) -> None:
    played = 0
    for number in range(10):
        script = tiny_script(Random(f"replay {seed} {number}"), gossip_rate=number % 2 / 3)
        for deaths in (0, 1):
            for outcome in outcomes(script.encode(), deaths=deaths).outcomes:
                assert b"".join(play(outcome.plan, outcome.exchanges).values()) == outcome.stdout, script
                schedule = outcome.schedule().exchanges
                assert b"".join(play(outcome.plan, schedule).values()) == outcome.stdout, script
                is_forced = all(is_instant(outcome.plan, exchange) for exchange in schedule)
                assert is_forced or len(schedule) <= len(outcome.exchanges)
                played += 1
    assert played > 10


@pytest.mark.long
def test_schedule_is_shortened_without_a_search(monkeypatch) -> None:
    monkeypatch.setattr("checking.outcomes.schedules.STEPS", 0)
    scripts = [tiny_script(Random(f"replay {number}")) for number in range(10)]
    found = [outcome for script in scripts for outcome in outcomes(script.encode()).outcomes]
    for outcome in found:
        assert b"".join(play(outcome.plan, outcome.schedule().exchanges).values()) == outcome.stdout
    assert sum(len(outcome.schedule().exchanges) for outcome in found) < sum(
        len(outcome.exchanges) for outcome in found
    )
