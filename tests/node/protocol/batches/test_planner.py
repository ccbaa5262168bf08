"""The sizes of batches after discards."""

from collections.abc import Callable

from hypothesis import given
from hypothesis import strategies as st

from node.protocol.batches.planner import MAX_LINES, MIN_LINES, BatchPlanner


def plan(count: int, misses: set[int], aborts: Callable[[range], bool]) -> tuple[list[range], list[range], list[int]]:
    """Run *count* lines. Return the committed batches, the discarded ones, and the lines that ran alone."""
    planner, first = BatchPlanner(), 0
    committed: list[range] = []
    discarded: list[range] = []
    alone: list[int] = []
    while first < count:
        assert len(discarded) <= 10 * count, "no progress"
        lines = range(first, min(count, first + planner.max_lines(first)))
        missed = sorted(line for line in misses if line in lines)
        if not lines:
            alone.append(first)
            first += 1
        elif aborts(lines) or missed:
            planner.discarded(lines, [] if aborts(lines) else missed)
            discarded.append(lines)
        else:
            planner.committed(lines)
            committed.append(lines)
            first = lines.stop
    return committed, discarded, alone


def test_only_the_misses_run_alone() -> None:
    committed, discarded, alone = plan(2 * MAX_LINES, {100, 101, 3000}, lambda _: False)
    assert (discarded, alone) == ([range(MAX_LINES)], [100, 101, 3000])
    assert committed == [range(100), range(102, 3000), range(3001, MAX_LINES), range(MAX_LINES, 2 * MAX_LINES)]


def test_misses_are_known_only_for_lines_that_were_tried() -> None:
    planner = BatchPlanner()
    planner.discarded(range(10, 50), [20])
    assert [planner.knows_misses(line) for line in (10, 49, 50)] == [True, True, False]


def test_large_answers_waste_little() -> None:
    committed, discarded, alone = plan(200_000, set(), lambda lines: len(lines) > 4000)
    assert alone == []
    assert len(discarded) * 5 <= len(committed)


def test_line_that_always_aborts_is_isolated_and_batches_grow_again() -> None:
    committed, discarded, alone = plan(50_000, set(), lambda lines: 700 in lines)
    assert 700 in alone and len(alone) <= MIN_LINES
    assert len(discarded) < 10
    assert max(map(len, committed)) == MAX_LINES


@given(st.sets(st.integers(0, 199)), st.sets(st.integers(0, 199)))
def test_every_line_runs_once(misses: set[int], aborting: set[int]) -> None:
    committed, _, alone = plan(200, misses, lambda lines: not aborting.isdisjoint(lines))
    assert sorted([*alone, *(line for lines in committed for line in lines)]) == list(range(200))
    assert misses | aborting <= set(alone)
