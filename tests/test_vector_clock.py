"""Vector clocks form a lattice, and they alone decide which writes are siblings.

Clocks are checked against plain dicts of counters, and contexts against plain sets.
"""

from collections.abc import Iterable
from itertools import permutations, product

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule
from support.versions import History, causal_writes, version_of

from vector_clock import (
    Causality,
    CausalOrder,
    Context,
    Dot,
    LatePutError,
    NodeClock,
    Ranges,
    Replica,
    ReplicaClock,
    VectorClock,
    _counters_of_past,
    clock_of,
    happened_before,
    is_older,
)

# Few replicas and small counters, so that clocks often are equal or one above the other.
REPLICAS = st.builds(Replica, st.integers(0, 2), st.integers(1, 2))
COUNTERS = st.dictionaries(REPLICAS, st.integers(1, 3), max_size=4)
CLOCKS = COUNTERS.map(VectorClock)
DOTS = st.builds(Dot, REPLICAS, st.integers(1, 4))


def naive_le(one: dict[Replica, int], other: dict[Replica, int]) -> bool:
    return all(counter <= other.get(replica, 0) for replica, counter in one.items())


# -- the partial order -------------------------------------------------------------------------------------


@given(CLOCKS)
def test_order_is_reflexive(clock: VectorClock) -> None:
    assert clock <= clock
    assert clock.compare(clock) is Causality.EQUAL


@given(CLOCKS, CLOCKS)
def test_order_is_antisymmetric(one: VectorClock, other: VectorClock) -> None:
    assert (one <= other and other <= one) == (one == other)


@given(CLOCKS, CLOCKS, CLOCKS)
def test_order_is_transitive(a: VectorClock, b: VectorClock, c: VectorClock) -> None:
    for x, y, z in permutations((a, b, c)):
        if x <= y and y <= z:
            assert x <= z
    assert a <= a.merge(b) <= a.merge(b).merge(c)


@given(COUNTERS, COUNTERS)
def test_compare_matches_dicts(one: dict[Replica, int], other: dict[Replica, int]) -> None:
    expected = {
        (True, True): Causality.EQUAL,
        (True, False): Causality.BEFORE,
        (False, True): Causality.AFTER,
        (False, False): Causality.CONCURRENT,
    }[naive_le(one, other), naive_le(other, one)]
    assert VectorClock(one).compare(VectorClock(other)) is expected


@given(CLOCKS, CLOCKS)
def test_compare_reversed(one: VectorClock, other: VectorClock) -> None:
    opposite = {Causality.BEFORE: Causality.AFTER, Causality.AFTER: Causality.BEFORE}
    causality = one.compare(other)
    assert other.compare(one) is opposite.get(causality, causality)


def test_compare_examples() -> None:
    a, b = Replica(0, 1), Replica(1, 1)
    assert VectorClock().compare(VectorClock({a: 1})) is Causality.BEFORE
    assert VectorClock({a: 2, b: 1}).compare(VectorClock({a: 1, b: 1})) is Causality.AFTER
    assert VectorClock({a: 1}).compare(VectorClock({b: 1})) is Causality.CONCURRENT
    assert VectorClock({a: 1, b: 2}).compare(VectorClock({b: 2, a: 1})) is Causality.EQUAL


def test_incarnations_are_distinct() -> None:
    assert VectorClock({Replica(0, 1): 9}).compare(VectorClock({Replica(0, 2): 1})) is Causality.CONCURRENT


# -- merge: the least upper bound --------------------------------------------------------------------------


@given(CLOCKS, CLOCKS)
def test_merge_is_upper_bound(one: VectorClock, other: VectorClock) -> None:
    merged = one.merge(other)
    assert one <= merged
    assert other <= merged


@given(CLOCKS, CLOCKS, CLOCKS)
def test_merge_is_least_upper_bound(one: VectorClock, other: VectorClock, bound: VectorClock) -> None:
    assert (one <= bound and other <= bound) == (one.merge(other) <= bound)


@given(COUNTERS, COUNTERS)
def test_merge_takes_maximum(one: dict[Replica, int], other: dict[Replica, int]) -> None:
    larger = {replica: max(one.get(replica, 0), other.get(replica, 0)) for replica in one | other}
    assert VectorClock(one).merge(VectorClock(other)) == VectorClock(larger)


@given(CLOCKS, CLOCKS, CLOCKS)
def test_merge_laws(a: VectorClock, b: VectorClock, c: VectorClock) -> None:
    assert a.merge(b) == b.merge(a)
    assert a.merge(b).merge(c) == a.merge(b.merge(c))
    assert a.merge(a) == a
    assert a.merge(VectorClock()) == a == VectorClock().merge(a)


# -- dots --------------------------------------------------------------------------------------------------


@given(CLOCKS, REPLICAS)
def test_next_dot_advances_clock(clock: VectorClock, replica: Replica) -> None:
    after = clock.with_dot(Dot(replica, clock.counter(replica) + 1))
    assert after.compare(clock) is Causality.AFTER
    assert after.counter(replica) == clock.counter(replica) + 1
    assert all(after.counter(other) == counter for other, counter in clock.entries if other != replica)


@given(COUNTERS, DOTS)
def test_covers(counters: dict[Replica, int], dot: Dot) -> None:
    clock = VectorClock(counters)
    assert clock.covers(dot) == (dot.counter <= counters.get(dot.replica, 0))
    assert clock.counter(dot.replica) == counters.get(dot.replica, 0)


@given(CLOCKS, DOTS)
def test_with_dot(clock: VectorClock, dot: Dot) -> None:
    more = clock.with_dot(dot)
    assert more == clock.merge(VectorClock([dot]))
    assert more.covers(dot)
    assert (more == clock) == clock.covers(dot)


@pytest.mark.parametrize("counter", [0, -1])
def test_counter_below_one(counter: int) -> None:
    with pytest.raises(ValueError, match="counters of a vector clock begin at 1"):
        VectorClock({Replica(0, 1): counter})


# -- clocks are values -------------------------------------------------------------------------------------


@given(CLOCKS, CLOCKS, DOTS)
def test_clocks_are_immutable(one: VectorClock, other: VectorClock, dot: Dot) -> None:
    before = one.to_wire(), other.to_wire()
    one.merge(other)
    one.with_dot(dot)
    one.compare(other)
    assert (one.to_wire(), other.to_wire()) == before


@given(st.permutations([(Replica(0, 1), 1), (Replica(1, 1), 2), (Replica(1, 2), 3)]))
def test_clocks_are_hashable(pairs: list[tuple[Replica, int]]) -> None:
    sorted_clock = VectorClock(sorted(pairs))
    assert VectorClock(pairs) == VectorClock(dict(pairs)) == sorted_clock
    assert len({VectorClock(pairs), VectorClock(dict(pairs)), sorted_clock}) == 1


@given(CLOCKS, CLOCKS)
def test_equal_clocks_hash_equally(one: VectorClock, other: VectorClock) -> None:
    assert hash(one.merge(other)) == hash(other.merge(one))
    assert one.merge(other).to_wire() == other.merge(one).to_wire()


def test_clock_equality_checks_type() -> None:
    assert VectorClock() != ()
    assert VectorClock() != {}
    assert VectorClock() == VectorClock()


@given(CLOCKS)
def test_clock_round_trip(clock: VectorClock) -> None:
    numbers = clock.to_wire()
    assert all(type(number) is int for number in numbers)
    assert len(numbers) == 3 * len(clock.entries)
    assert VectorClock.from_wire(numbers) == clock
    assert VectorClock.unpack(clock.pack()) == clock
    assert NodeClock.from_wire(NodeClock(clock, 7).to_wire()) == (clock, 7)


@pytest.mark.parametrize(
    "numbers", [[0, 1], [0, 1, 0], [-1, 1, 1], [0, 1, 1 << 63], [0, 1, True], [0, 1, 1.0], b"abc", 0]
)
@pytest.mark.parametrize("read", [VectorClock.unpack, VectorClock.validate], ids=["unpack", "validate"])
def test_malformed_clock(read, numbers: object) -> None:
    with pytest.raises(ValueError, match="vector clock"):
        read(msgpack.packb(numbers))


def test_clock_repr() -> None:
    assert repr(VectorClock({Replica(7, 2): 3, Replica(0, 1): 1})) == "VectorClock({0/1: 1, 7/2: 3})"


# -- a replica's clock -------------------------------------------------------------------------------------

A, B = Replica(0, 1), Replica(1, 1)


def test_only_puts_tick() -> None:
    clock = ReplicaClock(A)
    clock.merge(NodeClock(VectorClock({B: 2}), 5))
    assert clock.read() == (VectorClock({B: 2}), 5)
    version = clock.stamp(6)
    assert (version.timestamp, version.dot) == (6, Dot(A, 1))
    assert clock.read() == (clock_of(version), 6) == (VectorClock({A: 1, B: 2}), 6)


def test_consecutive_writes_share_their_past() -> None:
    clock = ReplicaClock(A)
    clock.merge(NodeClock(VectorClock({B: 2}), 5))
    first = clock.stamp(6)
    clock.merge(clock.read())  # a client returns the clock of the reply
    second = clock.stamp(7)
    assert second.past is first.past
    assert clock_of(second) == VectorClock({A: 2, B: 2})


def test_late_put_is_refused() -> None:
    clock = ReplicaClock(A)
    clock.merge(NodeClock(VectorClock({B: 2}), 5))
    with pytest.raises(LatePutError):
        clock.stamp(4)
    assert clock.stamp(5).dot == Dot(A, 1), "a put that fails over may find that its first copy is known"


def test_clocks_are_never_pruned() -> None:
    versions, heard = [], NodeClock()
    for incarnation in range(1, 101):
        clock = ReplicaClock(Replica(0, incarnation))
        clock.merge(heard)
        versions.append(clock.stamp(incarnation))
        heard = clock.read()
    assert {clock_of(version).compare(heard.vector) for version in versions[:-1]} == {Causality.BEFORE}


# -- the order of writes -----------------------------------------------------------------------------------


@given(causal_writes())
def test_happened_before(history: History) -> None:
    writes, pasts = history
    for one, other in product(writes, repeat=2):
        assert happened_before(one, other) == (one in pasts[other])


@given(causal_writes(), st.data())
def test_causal_order_agrees_with_happened_before(history: History, data: st.DataObject) -> None:
    writes, order = history[0], CausalOrder()
    for _ in range(3):
        some = data.draw(st.lists(st.sampled_from(writes), unique=True))
        others = [one for one in some if not any(happened_before(one, other) for other in some)]
        expected = [one for one in writes if not any(one == other or happened_before(one, other) for other in others)]
        assert order.not_covered(writes, by=others) == expected


def test_causal_order_reads_each_distinct_clock_once() -> None:
    dots = [Dot(Replica(server, 1), 1) for server in range(50)]
    versions, order = [version_of(1, Dot(dot.replica, 2), [dot]) for dot in dots], CausalOrder()
    _counters_of_past.cache_clear()
    for split in range(1, 50):
        assert order.not_covered(versions[split:], by=versions[:split]) == versions[split:]
    assert _counters_of_past.cache_info()[:2] == (0, 49)


@given(causal_writes())
def test_older_agrees_with_the_timestamps_of_one_master(history: History) -> None:
    writes = [write._replace(timestamp=timestamp) for timestamp, write in enumerate(history[0])]
    for one, other in product(writes, repeat=2):
        assert is_older(one, other) == (one.timestamp < other.timestamp)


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
def test_context_covers_added_dots(dots: list[Dot]) -> None:
    assert covered(context_of(dots)) == set(dots)
    assert context_of(dots).count() == len(set(dots))


@given(st.lists(THEIR_DOTS).flatmap(lambda dots: st.tuples(st.just(dots), st.permutations(dots))))
def test_add_is_commutative(orders: tuple[list[Dot], list[Dot]]) -> None:
    one, other = map(context_of, orders)
    assert one == other
    assert one.to_wire() == other.to_wire()


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_context_equality(one: set[Dot], other: set[Dot]) -> None:
    assert (context_of(one) == context_of(other)) == (one == other)
    assert (context_of(one).to_wire() == context_of(other).to_wire()) == (one == other)


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_join_is_union(one: set[Dot], other: set[Dot]) -> None:
    context, joined = context_of(one), context_of(other)
    context.join(joined)
    assert covered(context) == one | other
    assert context.to_wire() == context_of(one | other).to_wire()
    assert covered(joined) == other


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_includes_is_superset(one: set[Dot], other: set[Dot]) -> None:
    assert context_of(one).includes(context_of(other)) == (one >= other)


@given(st.sets(THEIR_DOTS), st.sets(THEIR_DOTS))
def test_join_includes_both(one: set[Dot], other: set[Dot]) -> None:
    context = context_of(one)
    context.join(context_of(other))
    assert context.includes(context_of(other))
    assert context.includes(context_of(one))


@given(st.sets(THEIR_DOTS))
def test_join_is_idempotent(dots: set[Dot]) -> None:
    context = context_of(dots)
    context.join(context)
    assert context.to_wire() == context_of(dots).to_wire()


@given(st.sets(THEIR_DOTS))
def test_context_round_trip(dots: set[Dot]) -> None:
    context = context_of(dots)
    back = Context.from_wire(msgpack.unpackb(msgpack.packb(context.to_wire())))
    assert back == context
    assert covered(back) == dots


@given(st.sets(THEIR_DOTS), THEIR_DOTS)
def test_copy_is_independent(dots: set[Dot], dot: Dot) -> None:
    context = context_of(dots)
    copied = context.copy()
    assert copied == context
    copied.add(dot)
    copied.add(Dot(THREE_REPLICAS[0], 7))
    assert covered(context) == dots
    assert covered(copied) == dots | {dot, Dot(THREE_REPLICAS[0], 7)}


def test_no_cloud_without_gaps() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (3, 1, 4, 2))
    assert context.to_wire() == ([(0, 1, 4)], [])


def test_gap_creates_cloud() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (1, 3, 5, 6))
    assert context.to_wire() == ([(0, 1, 1)], [(0, 1, [3, 4, 5, 7])])
    context.add(Dot(THREE_REPLICAS[0], 2))
    assert context.to_wire() == ([(0, 1, 3)], [(0, 1, [5, 7])])


def test_add_does_not_rebuild_cloud() -> None:
    """Recovery adds dots one by one, so rebuilding a large cloud for each would take quadratic time."""
    replica = Replica(0, 1)
    context = context_of(Dot(replica, counter) for counter in (2, 5, 6))
    cloud = context.cloud[replica]
    context.add(Dot(replica, 1))
    assert context.cloud[replica] is cloud
    assert cloud == Ranges([5, 7])


def test_size_of_cloud_depends_on_gaps() -> None:
    context = context_of(Dot(A, counter) for counter in range(2, 10_000))
    assert context.to_wire() == ([], [(0, 1, [2, 10_000])])


@pytest.mark.parametrize("bounds", [[], [3], [3, 3], [5, 3], [3, 5, 5, 7]])
def test_malformed_cloud(bounds: list[int]) -> None:
    with pytest.raises(ValueError, match="not a context"):
        Context.from_wire(([], [(0, 1, bounds)]))


def test_join_compacts_cloud() -> None:
    context = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (2, 4, 6))
    context.join(context_of(Dot(THREE_REPLICAS[0], counter) for counter in (1, 2, 3)))
    assert context.to_wire() == ([(0, 1, 4)], [(0, 1, [6, 7])])


def test_includes_respects_gaps() -> None:
    mine = context_of(Dot(THREE_REPLICAS[0], counter) for counter in (2, 3))
    theirs = context_of([Dot(THREE_REPLICAS[0], 1)])
    assert not mine.includes(theirs)
    mine.add(Dot(THREE_REPLICAS[0], 1))
    assert mine.includes(theirs)


def test_context_equality_checks_type() -> None:
    assert Context() != [[], []]
    assert Context() == Context()


class ContextMachine(RuleBasedStateMachine):
    """Random adds, joins, copies and round trips, mirrored on plain sets."""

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
    def round_trip(self, which: int) -> None:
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
TestContextMachine.settings = settings(max_examples=25, stateful_step_count=30)
