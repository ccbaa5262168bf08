"""The quick part of the measurement in docs/reliability.md: the design slips, without the mechanical mutants."""

from itertools import islice

import pytest

from scripts.dev.suite_strength import HELD_OUT, TRAINING, Trap, choose, ready_made_suite, survivors
from scripts.dev.variants import STORES, Variant, correct_store, mutants, slips
from tools.grading.hidden_tests import hidden_scripts
from tools.grading.random_scripts import random_scripts


def passing_slips(designs: tuple[str, ...], traps: list[Trap]) -> list[str]:
    """Name the slips that pass the scripts, which the correct stores must all do."""
    assert len(survivors(map(correct_store, designs), traps)) == len(designs)
    return [store.name for store in survivors((slip for design in designs for slip in slips(design)), traps)]


def test_each_design_is_on_one_side() -> None:
    assert sorted((*TRAINING, *HELD_OUT)) == sorted(path.stem for path in STORES.glob("*.toml"))


@pytest.mark.long
def test_suite_catches_the_slips() -> None:
    suite: list[Trap] = [*ready_made_suite()]
    assert passing_slips(TRAINING, suite) == [
        "commit_graph: a session skips an equal value",
        "commit_graph: a session skips an equal height",
        "outboxes: stabilize flushes three times",
        "siblings: a session remembers the first sibling",
        "write_log: a restart keeps only the winners in the log",
    ]
    assert len(passing_slips(HELD_OUT, suite)) <= 2


@pytest.mark.long
def test_random_scripts_catch_most_slips() -> None:
    """Of 60. The bounds leave room for the luck of a seed."""
    assert len(passing_slips(HELD_OUT, [*map(Trap, hidden_scripts(10, seed=0))])) <= 10
    assert len(passing_slips(HELD_OUT, [*map(Trap, islice(random_scripts(0), 40))])) <= 6


@pytest.mark.long
def test_generators_catch_reused_versions() -> None:
    """Dense scripts miss the two slips that need a lost write, or a read after a later stabilize."""
    stores = [slip for design in TRAINING for slip in slips(design) if " reuses " in slip.name]
    short = [Trap(script) for script in islice(random_scripts(0), 300) if len(script) < 100]
    assert len(stores) == 9
    assert [store.name for store in survivors(stores, short)] == []
    assert len(survivors(stores, [*map(Trap, hidden_scripts(30, seed=0))])) <= 2


@pytest.mark.long
def test_mutants_differ_in_one_place() -> None:
    sources = [mutant.source for mutant in mutants("counters")]
    assert len(set(sources)) == len(sources) > 50
    assert sum("found[:2] <= floor[:2]" in source for source in sources) == 1


def test_endless_loop_is_caught() -> None:
    source = correct_store("counters").source.replace("pending.pop()", "pending[0]")
    assert Trap(next(random_scripts(0))).catches(Variant("counters", "endless", source))


def test_choice_prefers_a_new_catch_to_repeated_ones() -> None:
    first, similar, different = Trap(()), Trap(()), Trap(())
    assert {*choose({first: {*"abcd"}, similar: {*"abc"}, different: {"e"}}, 2)} == {first, different}
