"""Vector clocks are a lattice, the order of versions is total and extends happened-before, and timestamps increase.

Every clock is held against the plainest thing that it could be, a dict of counters, and every context against a set.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import reduce
from itertools import pairwise, permutations

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule
from support.versions import version_of

from model import seen_after
from vector_clock import (
    MAX_ENTRIES,
    RESERVE_AHEAD,
    Causality,
    Context,
    Dot,
    HybridClock,
    Replica,
    VectorClock,
    Version,
    clock_of,
    dot_of,
    past_of,
)

# Few replicas and small counters, so that clocks often are equal or one above the other.
REPLICAS = st.builds(Replica, st.integers(0, 2), st.integers(1, 2))
COUNTERS = st.dictionaries(REPLICAS, st.integers(1, 3), max_size=4)
CLOCKS = COUNTERS.map(VectorClock)
DOTS = st.builds(Dot, REPLICAS, st.integers(1, 4))
VERSIONS = st.builds(version_of, st.integers(1, 3), DOTS, st.lists(DOTS, max_size=3))


def naive_le(one: dict[Replica, int], other: dict[Replica, int]) -> bool:
    return all(counter <= other.get(replica, 0) for replica, counter in one.items())


# -- the partial order -------------------------------------------------------------------------------------


@given(CLOCKS)
def test_a_clock_is_not_above_itself(clock: VectorClock) -> None:
    assert clock <= clock
    assert clock.compare(clock) is Causality.EQUAL


@given(CLOCKS, CLOCKS)
def test_two_clocks_that_are_below_each_other_are_equal(one: VectorClock, other: VectorClock) -> None:
    assert (one <= other and other <= one) == (one == other)


@given(CLOCKS, CLOCKS, CLOCKS)
def test_what_is_below_something_below_is_below(a: VectorClock, b: VectorClock, c: VectorClock) -> None:
    for x, y, z in permutations((a, b, c)):
        if x <= y and y <= z:
            assert x <= z
    assert a <= a.merge(b) <= a.merge(b).merge(c)


@given(COUNTERS, COUNTERS)
def test_compare_gives_the_same_relation_as_comparing_dicts(one: dict[Replica, int], other: dict[Replica, int]) -> None:
    expected = {
        (True, True): Causality.EQUAL,
        (True, False): Causality.BEFORE,
        (False, True): Causality.AFTER,
        (False, False): Causality.CONCURRENT,
    }[naive_le(one, other), naive_le(other, one)]
    assert VectorClock(one).compare(VectorClock(other)) is expected


@given(CLOCKS, CLOCKS)
def test_compare_seen_from_the_other_side_is_the_opposite(one: VectorClock, other: VectorClock) -> None:
    opposite = {Causality.BEFORE: Causality.AFTER, Causality.AFTER: Causality.BEFORE}
    causality = one.compare(other)
    assert other.compare(one) is opposite.get(causality, causality)


def test_the_four_cases_by_example() -> None:
    a, b = Replica(0, 1), Replica(1, 1)
    assert VectorClock().compare(VectorClock({a: 1})) is Causality.BEFORE
    assert VectorClock({a: 2, b: 1}).compare(VectorClock({a: 1, b: 1})) is Causality.AFTER
    assert VectorClock({a: 1}).compare(VectorClock({b: 1})) is Causality.CONCURRENT
    assert VectorClock({a: 1, b: 2}).compare(VectorClock({b: 2, a: 1})) is Causality.EQUAL


def test_two_incarnations_of_one_server_are_two_replicas() -> None:
    assert VectorClock({Replica(0, 1): 9}).compare(VectorClock({Replica(0, 2): 1})) is Causality.CONCURRENT


# -- merge: the least upper bound --------------------------------------------------------------------------


@given(CLOCKS, CLOCKS)
def test_a_merge_is_above_both(one: VectorClock, other: VectorClock) -> None:
    merged = one.merge(other)
    assert one <= merged
    assert other <= merged


@given(CLOCKS, CLOCKS, CLOCKS)
def test_nothing_smaller_than_the_merge_is_above_both(one: VectorClock, other: VectorClock, bound: VectorClock) -> None:
    assert (one <= bound and other <= bound) == (one.merge(other) <= bound)


@given(COUNTERS, COUNTERS)
def test_a_merge_takes_the_larger_counter_of_each_replica(one: dict[Replica, int], other: dict[Replica, int]) -> None:
    larger = {replica: max(one.get(replica, 0), other.get(replica, 0)) for replica in one | other}
    assert VectorClock(one).merge(VectorClock(other)) == VectorClock(larger)


@given(CLOCKS, CLOCKS, CLOCKS)
def test_merging_is_commutative_associative_and_idempotent(a: VectorClock, b: VectorClock, c: VectorClock) -> None:
    assert a.merge(b) == b.merge(a)
    assert a.merge(b).merge(c) == a.merge(b.merge(c))
    assert a.merge(a) == a
    assert a.merge(VectorClock()) == a == VectorClock().merge(a)


# -- dots --------------------------------------------------------------------------------------------------


@given(CLOCKS, REPLICAS)
def test_with_the_next_dot_a_clock_is_strictly_after_by_one_write(clock: VectorClock, replica: Replica) -> None:
    after = clock.with_dot(Dot(replica, clock.counter(replica) + 1))
    assert after.compare(clock) is Causality.AFTER
    assert after.counter(replica) == clock.counter(replica) + 1
    assert all(after.counter(other) == counter for other, counter in clock.entries if other != replica)


@given(COUNTERS, DOTS)
def test_a_clock_covers_the_dots_up_to_its_counters(counters: dict[Replica, int], dot: Dot) -> None:
    clock = VectorClock(counters)
    assert clock.covers(dot) == (dot.counter <= counters.get(dot.replica, 0))
    assert clock.counter(dot.replica) == counters.get(dot.replica, 0)


@given(CLOCKS, DOTS)
def test_with_a_dot_a_clock_is_the_least_one_that_covers_it(clock: VectorClock, dot: Dot) -> None:
    more = clock.with_dot(dot)
    assert more == clock.merge(VectorClock([dot]))
    assert more.covers(dot)
    assert (more == clock) == clock.covers(dot)


@pytest.mark.parametrize("counter", [0, -1])
def test_a_counter_below_one_is_refused(counter: int) -> None:
    with pytest.raises(ValueError, match="counters of a vector clock begin at 1"):
        VectorClock({Replica(0, 1): counter})


# -- clocks are values -------------------------------------------------------------------------------------


@given(CLOCKS, CLOCKS, DOTS)
def test_no_operation_changes_a_clock(one: VectorClock, other: VectorClock, dot: Dot) -> None:
    before = one.to_wire(), other.to_wire()
    one.merge(other)
    one.with_dot(dot)
    one.compare(other)
    assert (one.to_wire(), other.to_wire()) == before


@given(st.permutations([(Replica(0, 1), 1), (Replica(1, 1), 2), (Replica(1, 2), 3)]))
def test_equal_clocks_are_one_member_of_a_set(pairs: list[tuple[Replica, int]]) -> None:
    sorted_clock = VectorClock(sorted(pairs))
    assert VectorClock(pairs) == VectorClock(dict(pairs)) == sorted_clock
    assert len({VectorClock(pairs), VectorClock(dict(pairs)), sorted_clock}) == 1


@given(CLOCKS, CLOCKS)
def test_the_same_clock_by_two_ways_has_one_hash(one: VectorClock, other: VectorClock) -> None:
    assert hash(one.merge(other)) == hash(other.merge(one))
    assert one.merge(other).to_wire() == other.merge(one).to_wire()


def test_a_clock_equals_nothing_but_clocks() -> None:
    assert VectorClock() != ()
    assert VectorClock() != {}
    assert VectorClock() == VectorClock()


@given(CLOCKS)
def test_a_clock_comes_back_from_plain_numbers(clock: VectorClock) -> None:
    numbers = clock.to_wire()
    assert all(type(number) is int for number in numbers)
    assert len(numbers) == 3 * len(clock.entries)
    assert VectorClock.from_wire(numbers) == clock


def test_the_text_of_a_clock_names_servers_incarnations_and_counters() -> None:
    assert repr(VectorClock({Replica(7, 2): 3, Replica(0, 1): 1})) == "VectorClock({0/1: 1, 7/2: 3})"


# -- the order of versions ---------------------------------------------------------------------------------


@st.composite
def histories(draw: st.DrawFn) -> list[Version]:
    """Versions as replicas issue them: rising timestamps, and some earlier versions that their authors have seen."""
    versions: list[Version] = []
    counters: dict[Replica, int] = {}
    for timestamp in range(1, draw(st.integers(2, 8)) + 1):
        replica = draw(REPLICAS)
        counters[replica] = counters.get(replica, 0) + 1
        seen = reduce(seen_after, draw(st.lists(st.sampled_from(versions), max_size=2)) if versions else (), None)
        past = past_of(seen, *replica, counters[replica])
        versions.append((timestamp, *replica, counters[replica], past))
    return versions


@given(histories())
def test_a_version_that_happened_after_another_is_larger(versions: list[Version]) -> None:
    for one in versions:
        for other in versions:
            if clock_of(one).compare(clock_of(other)) is Causality.BEFORE:
                assert one < other


@given(st.none() | VERSIONS, REPLICAS, st.integers(1, 2))
def test_a_write_covers_itself_and_all_that_its_author_has_seen(
    seen: Version | None, replica: Replica, later: int
) -> None:
    before = clock_of(seen) if seen else VectorClock()
    dot = Dot(replica, before.counter(replica) + later)
    version = 9, *replica, dot.counter, past_of(seen, *replica, dot.counter)
    assert dot_of(version) == dot
    assert clock_of(version) == before.with_dot(dot)
    assert (version[4] == ()) == (clock_of(version).entries == (dot,)), "what the dot says already is not repeated"


@given(st.lists(VERSIONS, min_size=3, max_size=3))
def test_the_order_of_versions_is_total(versions: list[Version]) -> None:
    a, b, c = versions
    assert [a < b, a == b, a > b].count(True) == 1
    assert not (a <= b <= c) or a <= c
    assert (a[:4] < b[:4]) <= (a < b), "the past decides nothing between two writes"


def test_the_timestamp_decides_before_the_dot() -> None:
    assert version_of(1, Dot(Replica(9, 9), 9)) < version_of(2, Dot(Replica(0, 1), 1))


def test_of_one_timestamp_the_larger_dot_is_kept() -> None:
    dots = [Dot(Replica(0, 1), 2), Dot(Replica(0, 2), 1), Dot(Replica(1, 1), 1), Dot(Replica(1, 1), 2)]
    versions = [version_of(5, dot, past) for dot, past in zip(dots, ([Dot(Replica(9, 9), 9)], [], [], []), strict=True)]
    assert versions == sorted(versions)
    assert len(set(versions)) == len(dots)


def test_a_clock_drops_the_oldest_incarnations_that_have_ended() -> None:
    """A server is revived a hundred times, beside one that was there all the time."""
    steady = Dot(Replica(0, 1), 1)
    clock = VectorClock().with_dot(steady)
    for life in range(2, 102):
        clock = clock.with_dot(Dot(Replica(1, life), 1))
        assert clock.covers(steady)
        assert clock.covers(Dot(Replica(1, life), 1))
    assert len(clock.entries) == MAX_ENTRIES
    assert clock.covers(Dot(Replica(1, 101 - MAX_ENTRIES + 2), 1))
    assert not clock.covers(Dot(Replica(1, 2), 1))


def test_a_clock_forgets_no_server() -> None:
    clock = VectorClock()
    for server in range(3 * MAX_ENTRIES):
        clock = clock.with_dot(Dot(Replica(server, 1), 1))
    assert len(clock.entries) == 3 * MAX_ENTRIES


def test_a_forgetful_clock_is_never_before_one_that_it_followed() -> None:
    clocks = [VectorClock().with_dot(Dot(Replica(1, 1), 1))]
    for life in range(2, 3 * MAX_ENTRIES):
        clocks.append(clocks[-1].with_dot(Dot(Replica(1, life), 1)))
    for earlier, later in pairwise(clocks):
        assert earlier.compare(later) in (Causality.BEFORE, Causality.CONCURRENT)
    assert clocks[0].compare(clocks[MAX_ENTRIES - 1]) is Causality.BEFORE
    assert clocks[0].compare(clocks[-1]) is Causality.CONCURRENT


# -- contexts: each is compared with a plain set -----------------------------------------------------------

THREE_REPLICAS = [Replica(0, 1), Replica(0, 2), Replica(3, 1)]
THEIR_DOTS = st.builds(Dot, st.sampled_from(THREE_REPLICAS), st.integers(1, 6))
ALL_THEIR_DOTS = {Dot(replica, counter) for replica in THREE_REPLICAS for counter in range(1, 8)}


def context_of(dots: Iterable[Dot]) -> Context:
    context = Context()
    for dot in dots:
        context.add(dot)
    return context


def covered(context: Context) -> set[Dot]:
    return {dot for dot in ALL_THEIR_DOTS if context.covers(dot)}


@given(st.lists(THEIR_DOTS))
def test_a_context_covers_just_the_dots_that_were_added(dots: list[Dot]) -> None:
    assert covered(context_of(dots)) == set(dots)


@given(st.lists(THEIR_DOTS).flatmap(lambda dots: st.tuples(st.just(dots), st.permutations(dots))))
def test_the_order_of_adding_makes_no_difference(orders: tuple[list[Dot], list[Dot]]) -> None:
    one, other = map(context_of, orders)
    assert one == other
    assert one.to_wire() == other.to_wire()


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_contexts_are_equal_when_their_dots_are(one: set[Dot], other: set[Dot]) -> None:
    assert (context_of(one) == context_of(other)) == (one == other)
    assert (context_of(one).to_wire() == context_of(other).to_wire()) == (one == other)


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_a_join_is_the_union(one: set[Dot], other: set[Dot]) -> None:
    context, joined = context_of(one), context_of(other)
    context.join(joined)
    assert covered(context) == one | other
    assert context.to_wire() == context_of(one | other).to_wire()
    assert covered(joined) == other


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_a_context_includes_another_exactly_if_it_is_a_superset(one: set[Dot], other: set[Dot]) -> None:
    assert context_of(one).includes(context_of(other)) == (one >= other)


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_what_was_joined_is_included(one: set[Dot], other: set[Dot]) -> None:
    context = context_of(one)
    context.join(context_of(other))
    assert context.includes(context_of(other))
    assert context.includes(context_of(one))


@given(st.sets(THEIR_DOTS))
def test_joining_itself_changes_nothing(dots: set[Dot]) -> None:
    context = context_of(dots)
    context.join(context)
    assert context.to_wire() == context_of(dots).to_wire()


@given(st.sets(THEIR_DOTS))
def test_a_context_comes_back_from_plain_lists_over_the_wire(dots: set[Dot]) -> None:
    context = context_of(dots)
    back = Context.from_wire(msgpack.unpackb(msgpack.packb(context.to_wire())))
    assert back == context
    assert covered(back) == dots


@given(st.sets(THEIR_DOTS), THEIR_DOTS)
def test_a_copy_is_independent(dots: set[Dot], dot: Dot) -> None:
    context = context_of(dots)
    copied = context.copy()
    assert copied == context
    copied.add(dot)
    copied.add(Dot(THREE_REPLICAS[0], 7))
    assert covered(context) == dots
    assert covered(copied) == dots | {dot, Dot(THREE_REPLICAS[0], 7)}


def test_dots_without_gaps_need_no_cloud() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (3, 1, 4, 2))
    assert context.to_wire() == [[[0, 1, 4]], []]


def test_a_gap_keeps_the_dots_behind_it_in_the_cloud() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (1, 3, 5, 6))
    assert context.to_wire() == [[[0, 1, 1]], [[0, 1, [3, 5, 6]]]]
    context.add(Dot(THREE_REPLICAS[0], 2))
    assert context.to_wire() == [[[0, 1, 3]], [[0, 1, [5, 6]]]]


def test_a_joined_vector_swallows_the_cloud_that_it_covers_and_what_follows() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (2, 4, 6))
    context.join(context_of(Dot(THREE_REPLICAS[0], counter) for counter in (1, 2, 3)))
    assert context.to_wire() == [[[0, 1, 4]], [[0, 1, [6]]]]


def test_a_cloud_can_include_a_vector_beyond_a_lower_one() -> None:
    mine = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (2, 3))
    theirs = context_of([Dot(THREE_REPLICAS[0], 1)])
    assert not mine.includes(theirs)
    mine.add(Dot(THREE_REPLICAS[0], 1))
    assert mine.includes(theirs)


def test_a_context_is_not_equal_to_other_things() -> None:
    assert Context() != [[], []]
    assert Context() == Context()


class ContextMachine(RuleBasedStateMachine):
    """Any sequence of adds, joins, copies and round trips, beside a set that undergoes the same."""

    def __init__(self) -> None:
        super().__init__()
        self.contexts = [Context(), Context()]
        self.sets: list[set[Dot]] = [set(), set()]

    @rule(which=st.integers(0, 1), dot=THEIR_DOTS)
    def add(self, which: int, dot: Dot) -> None:
        self.contexts[which].add(dot)
        self.sets[which].add(dot)

    @rule(which=st.integers(0, 1))
    def join(self, which: int) -> None:
        self.contexts[which].join(self.contexts[1 - which])
        self.sets[which] |= self.sets[1 - which]

    @rule(which=st.integers(0, 1))
    def go_round(self, which: int) -> None:
        self.contexts[which] = Context.from_wire(self.contexts[which].copy().to_wire())

    @rule(which=st.integers(0, 1))
    def forget(self, which: int) -> None:
        self.contexts[which] = Context()
        self.sets[which] = set()

    @invariant()
    def behaves_like_the_set(self) -> None:
        for context, dots in zip(self.contexts, self.sets, strict=True):
            assert covered(context) == dots
            assert context.to_wire() == context_of(sorted(dots)).to_wire()
        assert self.contexts[0].includes(self.contexts[1]) == (self.sets[0] >= self.sets[1])


TestContextMachine = ContextMachine.TestCase
TestContextMachine.settings = settings(max_examples=60, stateful_step_count=30)


# -- the master's clock, whatever happens to that of the system --------------------------------------------


class Wall:
    """The time of day, as a test sets it."""

    def __init__(self, now: int = 1_000_000) -> None:
        self.now = now

    def __call__(self) -> int:
        return self.now


class Disk:
    """The disk that keeps a bound. It can be full."""

    def __init__(self) -> None:
        self.bound = 0
        self.writes = 0
        self.full = False

    def __call__(self, bound: int) -> None:
        if self.full:
            raise OSError("disk full")
        self.bound = bound
        self.writes += 1


def test_a_timestamp_is_the_time_of_day() -> None:
    wall = Wall()
    clock = HybridClock(wall)
    assert clock.next() == 1_000_000
    wall.now = 2_000_000
    assert clock.next() == 2_000_000


def test_within_one_microsecond_timestamps_rise_by_one() -> None:
    clock = HybridClock(Wall())
    assert [clock.next() for _ in range(3)] == [1_000_000, 1_000_001, 1_000_002]


def test_timestamps_that_are_issued_together_follow_each_other_and_are_not_issued_again() -> None:
    wall = Wall()
    clock = HybridClock(wall)
    assert clock.next(5000) == 1_000_000
    wall.now += 1
    assert clock.next(2) == 1_005_000
    assert clock.next() == 1_005_002


def test_timestamps_that_are_issued_together_are_all_reserved_or_none_is_issued() -> None:
    wall, disk = Wall(), Disk()
    clock = HybridClock(wall, 0, disk)
    clock.next()
    wall.now = disk.bound - 1
    disk.full = True
    with pytest.raises(OSError, match="disk full"):
        clock.next(3)
    assert clock.next(2) == disk.bound - 1, "for so many the reserve lasts"


def test_a_clock_that_is_set_back_does_not_set_timestamps_back() -> None:
    wall = Wall()
    clock = HybridClock(wall)
    clock.next()
    wall.now = 5
    assert clock.next() == 1_000_001


@given(st.lists(st.integers(0, 10**16), min_size=2))
def test_timestamps_rise_strictly_under_any_time_of_day(times: list[int]) -> None:
    wall = Wall()
    clock = HybridClock(wall)
    issued = []
    for wall.now in times:
        issued.append(clock.next())
    assert all(early < late for early, late in pairwise(issued))
    assert all(timestamp >= now for timestamp, now in zip(issued, times, strict=True))


def test_what_was_observed_is_exceeded() -> None:
    clock = HybridClock(Wall())
    clock.observe(7_000_000)
    assert clock.next() == 7_000_001


def test_observing_the_past_changes_nothing() -> None:
    clock = HybridClock(Wall())
    issued = clock.next()
    clock.observe(3)
    assert clock.next() == issued + 1


def test_the_first_timestamp_is_reserved_before_it_is_issued() -> None:
    disk = Disk()
    timestamp = HybridClock(Wall(), 0, disk).next()
    assert disk.bound == timestamp + RESERVE_AHEAD


def test_the_reserve_is_not_written_for_every_timestamp() -> None:
    disk = Disk()
    clock = HybridClock(Wall(), 0, disk)
    for _ in range(1000):
        clock.next()
    assert disk.writes == 1


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["next", "observe", "restart"]),
            st.integers(0, 4 * RESERVE_AHEAD),
            st.sampled_from([1, 2, 5000, 2 * RESERVE_AHEAD]),
            st.booleans(),
        )
    )
)
def test_in_any_order_of_events_each_timestamp_is_new_and_reserved(steps: list[tuple[str, int, int, bool]]) -> None:
    wall, disk = Wall(), Disk()
    clock = HybridClock(wall, disk.bound, disk)
    largest = 0
    for action, number, count, disk.full in steps:
        if action == "observe":
            clock.observe(number)
            largest = max(largest, number)
        elif action == "restart":
            clock = HybridClock(wall, disk.bound, disk)
            clock.observe(largest)  # the stores that join tell what they hold
        else:
            wall.now = number
            try:
                first = clock.next(count)
            except OSError:
                assert disk.full
                continue
            assert first > largest
            largest = first + count - 1
            assert largest <= disk.bound


def test_a_restart_continues_above_the_bound_even_if_the_system_clock_was_set_back() -> None:
    wall, disk = Wall(), Disk()
    before = HybridClock(wall, 0, disk)
    issued = [before.next() for _ in range(5)]
    wall.now = 1
    assert HybridClock(wall, disk.bound, disk).next() > max(issued)


def test_a_restart_continues_above_everything_reserved_and_not_only_above_what_was_issued() -> None:
    wall, disk = Wall(), Disk()
    HybridClock(wall, 0, disk).next()
    reserved = disk.bound
    assert HybridClock(wall, reserved, disk).next() > reserved


def test_a_reserve_that_fails_issues_nothing() -> None:
    wall, disk = Wall(), Disk()
    clock = HybridClock(wall, 0, disk)
    disk.full = True
    for _ in range(2):
        with pytest.raises(OSError, match="disk full"):
            clock.next()
    assert disk.bound == 0
    disk.full = False
    assert clock.next() == 1_000_000
    assert disk.bound == 1_000_000 + RESERVE_AHEAD


def test_a_full_disk_does_not_matter_as_long_as_the_reserve_lasts() -> None:
    wall, disk = Wall(), Disk()
    clock = HybridClock(wall, 0, disk)
    clock.next()
    disk.full = True
    wall.now = disk.bound
    assert clock.next() == disk.bound
    with pytest.raises(OSError, match="disk full"):
        clock.next()


def test_an_observed_timestamp_beyond_the_bound_is_reserved_anew() -> None:
    disk = Disk()
    clock = HybridClock(Wall(), 0, disk)
    clock.next()
    clock.observe(disk.bound + 5)
    timestamp = clock.next()
    assert timestamp <= disk.bound
    assert disk.writes == 2
