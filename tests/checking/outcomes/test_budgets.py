"""Whichever budget runs out, the analysis ends with a true result. `--seeds 600` tries 6,000 scripts."""

import argparse
import cProfile
from itertools import combinations
from pkgutil import resolve_name
from random import Random

import pytest

from checking.outcomes.analysis import outcomes
from checking.outcomes.render import heading, page, text
from checking.outcomes.schedules import play
from scripts.generate import add_options
from tools.workload import Workload, WorkloadPlan

SCRIPTS_PER_SEED = 10

BUDGETS = (
    "analysis.STEPS",
    "scenario.STEPS_PER_LINE",
    "scenario.STEPS_FOR_ALL_LINES",
    "scenario.FEW_STEPS",
    "walk.STEPS_FOR_EXAMPLES",
    "schedules.STEPS",
    "schedules.STEPS_PER_EXAMPLE",
)


def cluster(servers):
    return "".join(f"joinServer {server}\njoinClient {10 + server} {server}\n" for server in range(servers))


def unstable_script(rng, length):
    """Draw a topology and *length* commands, which mostly read before they stabilize."""
    servers = rng.randint(2, 5)
    pairs = list(combinations(range(servers), 2))
    lines = [f"breakConnection {a} {b}" for a, b in rng.sample(pairs, rng.randrange(len(pairs)))]
    keys = rng.randint(1, 4)
    for number in range(length):
        client, server, key = 10 + rng.randrange(servers), rng.randrange(servers), rng.randrange(keys)
        a, b = rng.choice(pairs)
        weights = {
            f"put {client} k{key} {rng.choice((number, number, 'same'))}": 12,
            f"get {client} k{key}": 6,
            f"printStore {server}": 3,
            f"createConnection {client} {server}": 3,
            f"breakConnection {client} {server}": 1,
            f"createConnection {a} {b}": 1,
            f"breakConnection {a} {b}": 1,
            f"killServer {server}": 1,
            f"joinServer {server}": 2,
            "stabilize": 1,
        }
        lines += rng.choices(list(weights), weights.values())
    return (cluster(servers) + "\n".join(lines) + "\n").encode()


def distinct_puts(count):
    return cluster(5) + "".join(f"put {10 + n % 5} k{n} v\n" for n in range(count))


def store_before_stabilize(puts):
    return (distinct_puts(puts) + "printStore 0\n").encode()


def calls(script, **options):
    """Count the function calls of an analysis and its report, and return the result too."""
    with cProfile.Profile() as profile:
        found = outcomes(script, **options)
        list(text(found, 20))
    return sum(entry.callcount for entry in profile.getstats()), found


def assert_is_true(found):
    """Check the examples with the real protocol code, and the summary against the lines."""
    assert found.is_exact and 1 <= len(found.outcomes) <= found.at_least
    for outcome in found.outcomes:
        for schedule in (outcome.exchanges, outcome.schedule().exchanges):
            assert b"".join(play(outcome.plan, schedule).values()) == outcome.stdout
        assert found.allows(outcome.stdout)
    if any(answers.depends for answers in found.lines):
        assert found.at_least > 1 and heading(found).startswith("It can print")
    summary, *_ = text(found, 2)
    assert summary in page(found, 2, "title")


@pytest.mark.long
def test_tiny_budgets_give_true_results(pytestconfig, monkeypatch):
    count = SCRIPTS_PER_SEED * pytestconfig.getoption("--seeds")
    compared = 0
    for seed in range(count):
        rng = Random(seed)
        script, deaths = unstable_script(rng, rng.randint(10, 24)), int(seed % 10 == 0)
        print(f"seed {seed}")
        whole = outcomes(script, deaths=deaths, steps=5000)
        with monkeypatch.context() as patch:
            for budget in BUDGETS:
                patch.setattr(f"checking.outcomes.{budget}", rng.choice((0, 3, 20, 200)))
            part = outcomes(script, deaths=deaths, limit=rng.choice((1, 3, 1000)), steps=rng.choice((0, 3, 20, 200)))
            assert_is_true(part)
            assert part.allows(whole.outcomes[-1].stdout) is not False
            assert part.allows(whole.outcomes[-1].stdout + b"k0:never written\n") is not True
        if whole.is_complete:
            assert part.at_least <= len(whole.outcomes)
            assert part.stdouts == whole.stdouts if part.is_complete else part.stdouts <= whole.stdouts
            compared += not part.is_complete
    assert compared > count // 4


def test_line_with_several_answers_shows_that_the_output_varies():
    found = outcomes(store_before_stabilize(5), steps=0)
    assert heading(found) == "It can print more than 1 output, depending on how gossip runs."


def test_allows_goes_on_when_its_steps_run_out(monkeypatch):
    script = cluster(2) + "".join(f"put 10 k{n} v\nget 11 k{n}\n" for n in range(10))
    found = outcomes(script.encode(), limit=1)
    monkeypatch.setattr("checking.outcomes.analysis.STEPS", 20)
    assert found.allows(b"".join(b"k%d:v\n" % n for n in range(10))) is True


@pytest.mark.long
@pytest.mark.parametrize("deaths", [0, 1])
def test_search_stops_once_the_list_is_incomplete(deaths):
    """Twice the puts give ten times the outputs."""

    (few, _), (many, found) = (calls(store_before_stabilize(puts), limit=10, deaths=deaths) for puts in (20, 40))
    assert found.at_least > 10
    assert many <= 5 * few


def test_store_of_many_keys_reaches_the_limit():
    assert outcomes(store_before_stabilize(100), limit=100, steps=2000).at_least > 100


@pytest.mark.parametrize(
    "reads",
    [[f"printStore {n}" for n in range(4)], [f"get {10 + n % 4} k{n}" for n in range(50)]],
    ids=["printStore", "get"],
)
def test_lost_puts_are_counted_exactly(reads):
    """The first 0 to 10 of the dead server's puts have survived."""
    script = distinct_puts(50) + "\n".join(["killServer 4", "stabilize", *reads])
    found = outcomes(script.encode(), steps=5000)
    assert (found.is_complete, found.at_least) == (True, 11)


@pytest.mark.long
@pytest.mark.parametrize(
    "readers",
    [range(10, 15), pytest.param([19], marks=pytest.mark.search)],
    ids=["writers read", "another client reads"],
)
def test_work_for_one_key_grows_linearly(readers, monkeypatch):
    """With the real budgets, the constant part of the work would hide a quadratic one in scripts of this length."""
    for budget in (f"checking.outcomes.{name}" for name in BUDGETS):
        monkeypatch.setattr(budget, resolve_name(budget) // 25)

    def script(length):
        rng = Random(1)
        pairs = (f"put {10 + rng.randrange(5)} k {n}\nget {rng.choice(readers)} k\n" for n in range(length))
        return (cluster(5) + "joinClient 19 0\n" + "".join(pairs)).encode()

    (few, _), (many, found) = calls(script(200), limit=10), calls(script(800), limit=10)
    assert found.at_least > 10
    assert many <= 4 * few


@pytest.mark.long
def test_many_states_do_not_keep_the_search_from_its_limit():
    options = "--operations 200 --keys 20 --servers 4 --clients 4 --seed 3"
    faults = "--stabilize-every 50 --partition-every 70 --move-every 40 --kill-every 150"
    add_options(parser := argparse.ArgumentParser())
    script = "\n".join(Workload(WorkloadPlan(**vars(parser.parse_args(f"{options} {faults}".split())))).lines())
    assert outcomes(script.encode()).at_least > 1000
