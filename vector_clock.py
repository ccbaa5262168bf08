"""Vector clocks, versions and contexts: how writes are ordered, and which of them a replica knows about.

This module does no I/O. Timestamps come from the master (control/hybrid_clock.py).

Three mechanisms share the work. *Vector clocks* decide whether one write replaces another or conflicts with it.
*Timestamps* pick the winner of a conflict. *Version vectors* tell gossip what a replica is missing.

Vector clocks
-------------
A *replica* is one *incarnation* of one server: its id, plus a unique number that the master issues with each
joinServer. A replica numbers the puts that it accepts 1, 2, 3 and so on. The pair of a replica and such a counter is
called a *dot*. A dot identifies one write and is never reused. (A replica may skip counters after a failed batch.)

A *vector clock* maps replicas to counters. Every server and every client has one, across all keys, which counts the
puts that it has heard of. To *merge* two clocks is to take the larger counter in each entry.

1. A put carries its client's clock. The server merges it, increments its own entry, and gives the result to the write.
2. Every reply to a client carries the server's clock, which the client merges.
3. So does every answer to a pull, and the server that pulls merges it.
4. Nothing else changes a clock. The requests of gets and pulls carry none.

Write A *happened before* write B if A's clock is at most B's in every entry. If neither happened before the other, they
are *concurrent*. `happened_before` is this definition.

The order of writes
-------------------
A write is *obsolete* once another write to its key happened after it, and only the clocks decide that. The writes that
remain are concurrent, and are called *siblings*. The *winner* is the sibling with the largest timestamp
(last-writer-wins). Neither rule depends on the order of arrival, so replicas that received the same writes agree.

Two dots share a timestamp only if a client failed over and two servers stored the same put. Each may have replaced
other writes, so a replica keeps both. They are shown as one, and neither is older than the other.

What a replica knows
--------------------
A replica summarizes the writes that it knows about in its *context*, so that a peer can send just the rest. A context
is a set of dots, stored in two parts. The *version vector* holds, for each replica, a counter up to which all writes
are known. The *dot cloud* holds the ranges of dots beyond a gap. When the gap closes, they move into the vector:

    A's writes 1 to 3 and 5 to 9 are known       vector {A: 3}   cloud {A: 5 to 9}
    A's write 4 arrives                          vector {A: 9}   cloud {}

The safety of replication rests on one invariant:

    If a replica's context covers a dot, the replica holds that write or one to the same key that happened after it.

A replica may therefore merge a peer's context into its own only after it has received all of that peer's writes. A
replica's vector clock has no such invariant: it may count writes that the replica has heard of but does not hold.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from functools import lru_cache
from itertools import filterfalse
from operator import attrgetter, lt
from typing import Any, NamedTuple, Protocol

import msgpack

# -- replicas and dots -------------------------------------------------------------------------------------


WireDot = tuple[int, int, int]
"""A dot in a message or on disk: server, incarnation, counter."""


class Replica(NamedTuple):
    """One incarnation of one server. Replicas are sorted by server id, then by incarnation."""

    server: int
    incarnation: int


class Dot(NamedTuple):
    """The unique id of a write: the replica that accepted it, and that replica's counter, which starts at 1."""

    replica: Replica
    counter: int

    @classmethod
    def from_wire(cls, wire: WireDot) -> Dot:
        """Build a dot from `(server, incarnation, counter)`."""
        server, incarnation, counter = wire
        return cls(Replica(server, incarnation), counter)


# -- vector clocks -----------------------------------------------------------------------------------------


class Causality(Enum):
    """The relation of one vector clock to another."""

    BEFORE = "before"
    AFTER = "after"
    EQUAL = "equal"
    CONCURRENT = "concurrent"


class VectorClock:
    """An immutable, hashable map from replicas to counters. A missing entry counts as 0."""

    __slots__ = ("_counters", "_hash", "_packed")

    def __init__(self, counters: Mapping[Replica, int] | Iterable[tuple[tuple[int, int], int]] = ()) -> None:
        """Create a clock. Raises ValueError if a counter is below 1."""
        self._counters: dict[Any, int] = dict(counters)  # by replica; a plain pair is faster to build, and equal
        self._packed: bytes | None = None
        self._hash: int | None = None
        if min(self._counters.values(), default=1) < 1:
            raise ValueError("the counters of a vector clock begin at 1")

    @property
    def entries(self) -> tuple[Dot, ...]:
        """Each replica with its counter, sorted by replica."""
        return tuple(Dot(Replica(*replica), counter) for replica, counter in sorted(self._counters.items()))

    @property
    def counters(self) -> Mapping[tuple[int, int], int]:
        """The counter of each replica, unsorted. A replica may be a plain pair, which is equal to a `Replica`."""
        return self._counters

    def counter(self, replica: Replica) -> int:
        """Return the counter of the latest put of *replica* that the clock has heard of, or 0."""
        return self._counters.get(replica, 0)

    def covers(self, dot: Dot) -> bool:
        """Return whether the clock counts the put with this dot."""
        return self.counter(dot.replica) >= dot.counter

    def merge(self, other: VectorClock) -> VectorClock:
        """Return the entry-wise maximum of both clocks. If it equals one of them, that object is reused."""
        if other <= self:
            return self
        if self <= other:
            return other
        mine = self._counters
        ahead = {replica: counter for replica, counter in other._counters.items() if counter > mine.get(replica, 0)}
        return VectorClock(mine | ahead)

    def with_dot(self, dot: Dot) -> VectorClock:
        """Return the smallest clock that covers both this clock and *dot*."""
        return self if self.covers(dot) else VectorClock(self._counters | {dot.replica: dot.counter})

    def __le__(self, other: VectorClock) -> bool:
        if self is other:
            return True
        theirs = other._counters
        for replica, counter in self._counters.items():  # noqa: SIM110 (`all` is slower)
            if counter > theirs.get(replica, 0):
                return False
        return True

    def compare(self, other: VectorClock) -> Causality:
        """Return whether the write with this clock happened before, after or concurrently with the *other*."""
        below, above = self <= other, other <= self
        if below:
            return Causality.EQUAL if above else Causality.BEFORE
        return Causality.AFTER if above else Causality.CONCURRENT

    def to_wire(self) -> tuple[int, ...]:
        """Flatten the clock: server, incarnation, counter, server, and so on, sorted by replica."""
        return tuple([number for replica, counter in sorted(self._counters.items()) for number in (*replica, counter)])

    @classmethod
    def from_wire(cls, numbers: Sequence[int]) -> VectorClock:
        """Build a clock from the result of `to_wire`. Raises ValueError if it is malformed."""
        _check_clock(numbers)
        return cls(_counters_in(numbers).items())

    def pack(self) -> bytes:
        """Return `to_wire` as msgpack, the form in which clocks are sent and stored."""
        if self._packed is None:
            self._packed = msgpack.packb(self.to_wire())
        return self._packed

    @staticmethod
    @lru_cache(maxsize=16)  # a clock usually arrives many times before it changes
    def unpack(packed: bytes) -> VectorClock:
        """Build a clock from the result of `pack`. Raises ValueError or TypeError if it is malformed."""
        clock = VectorClock.from_wire(msgpack.unpackb(packed))
        clock._packed = packed
        return clock

    @staticmethod
    @lru_cache(maxsize=16)
    def validate(packed: bytes) -> None:
        """Raise as `unpack` would, without the cost of building the clock."""
        _check_clock(msgpack.unpackb(packed))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VectorClock) and self._counters == other._counters

    def __hash__(self) -> int:
        if self._hash is None:
            self._hash = hash(frozenset(self._counters.items()))
        return self._hash

    def __repr__(self) -> str:
        inner = ", ".join(f"{server}/{incarnation}: {counter}" for (server, incarnation), counter in self.entries)
        return f"VectorClock({{{inner}}})"


def _check_clock(numbers: Sequence[Any]) -> None:
    if type(numbers) not in (list, tuple) or len(numbers) % 3 or not {*map(type, numbers)} <= {int}:
        raise ValueError("not a vector clock")
    if numbers and (min(numbers) < 0 or max(numbers) >= 1 << 63 or 0 in numbers[2::3]):
        raise ValueError("not a vector clock")


def _counters_in(numbers: Sequence[int]) -> dict[tuple[int, int], int]:
    return dict(zip(zip(numbers[0::3], numbers[1::3], strict=True), numbers[2::3], strict=True))


WireClock = tuple[bytes, int]
"""A `NodeClock` in a message or on disk."""


class NodeClock(NamedTuple):
    """The vector clock of a server or client, as it is sent and stored."""

    vector: VectorClock = VectorClock()
    latest: int = 0
    """The largest timestamp of the puts that the vector clock counts."""

    def merge(self, other: NodeClock) -> NodeClock:
        """Return the clock of a node that has heard of the puts of both clocks."""
        return NodeClock(self.vector.merge(other.vector), max(self.latest, other.latest))

    def to_wire(self) -> WireClock:
        """Encode the clock for messages and the log."""
        return self.vector.pack(), self.latest

    @classmethod
    def from_wire(cls, wire: Sequence[Any]) -> NodeClock:
        """Build a clock from the result of `to_wire`. Raises ValueError or TypeError if it is malformed."""
        packed, latest = wire
        if type(latest) is not int or not 0 <= latest < 1 << 63:
            raise ValueError("not a timestamp")
        return cls(VectorClock.unpack(packed), latest)


# -- versions ----------------------------------------------------------------------------------------------


class Version(NamedTuple):
    """The timestamp, the dot and the vector clock of a write."""

    timestamp: int
    server: int
    incarnation: int
    counter: int
    past: bytes
    """The packed vector clock, in which the write's own entry may lag behind its dot. See `clock_of`."""

    @property
    def dot(self) -> Dot:
        """The unique id of the write."""
        return Dot(Replica(self.server, self.incarnation), self.counter)


class Versioned(Protocol):
    """A version, or a write that has its fields."""

    @property
    def timestamp(self) -> int: ...

    @property
    def server(self) -> int: ...

    @property
    def incarnation(self) -> int: ...

    @property
    def counter(self) -> int: ...

    @property
    def past(self) -> bytes: ...

    @property
    def dot(self) -> Dot: ...


def clock_of(version: Versioned) -> VectorClock:
    """Return the vector clock of a write.

    Taking the write's own entry from its dot lets consecutive writes of a replica share one `past`.
    """
    return VectorClock.unpack(version.past).with_dot(version.dot)


class LatePutError(Exception):
    """A put has arrived after the server heard of a later one. Nobody waits for it: the master has moved on."""

    def __init__(self) -> None:
        super().__init__("the put arrived after a later one")


class ReplicaClock:
    """A replica's vector clock, which stamps the puts that the replica accepts."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._counter = 0  # the replica's own entry
        self._last_used = 0  # the last counter that was given to a write, or skipped
        self._past = VectorClock()  # the clock as of the last merge that changed it
        self._latest = 0
        self._vector: VectorClock | None = self._past  # both parts together, computed on demand

    def read(self) -> NodeClock:
        """Return the current value."""
        if self._vector is None:
            self._vector = self._past.with_dot(Dot(self._replica, self._counter))
        return NodeClock(self._vector, self._latest)

    def merge(self, other: NodeClock) -> None:
        """Merge the clock of a client or of another replica."""
        before = self.read()
        self._vector, self._latest = before.merge(other)
        if self._vector is not before.vector:
            self._past = self._vector

    def stamp(self, timestamp: int) -> Version:
        """Increment the replica's own entry, and return the version of a new write.

        Raises LatePutError if the write would replace one with a larger timestamp, which came later in the script.
        """
        if timestamp < self._latest:
            raise LatePutError
        self._counter = self._last_used = self._last_used + 1
        self._latest, self._vector = timestamp, None
        return Version(timestamp, *self._replica, self._counter, self._past.pack())

    def skip(self, count: int) -> None:
        """Leave the next *count* dots unused. The replica's own entry jumps over them with the next write."""
        self._last_used += count


# -- the order of writes -----------------------------------------------------------------------------------


wire_dot_of = attrgetter("server", "incarnation", "counter")
past_of = attrgetter("past")
rank = attrgetter("timestamp", "server", "incarnation", "counter")
"""The sort key of last-writer-wins: the timestamp, and then the dot.

This is the whole conflict rule: servers pick the winner among siblings with it, and sessions check that with
`is_older`. Any other key must also rank a write above those that happened before it.
"""


def happened_before(version: Versioned, other: Versioned) -> bool:
    """Return whether one write happened before the *other*: its clock is at most the other's, and not the same.

    Sessions use this function. Merges don't: they use `CausalOrder`, which compares whole sets of writes.
    """
    return clock_of(version).compare(clock_of(other)) is Causality.BEFORE


def is_older(version: Versioned, other: Versioned) -> bool:
    """Return whether a write is older than the *other*: it happened before it, or is concurrent and loses to it."""
    if version.timestamp == other.timestamp:  # the same put, perhaps stored by two servers during a fail-over
        return False
    if happened_before(other, version):
        return False
    return happened_before(version, other) or rank(version) < rank(other)


class CausalOrder:
    """Happened-before between sets of writes. It caches their clocks, so use one for a delta and then drop it.

    Calling `happened_before` for each pair would be too slow with many servers. But a write happened before one of
    several others exactly if their merged clock covers its dot, and many keys share the same clocks.
    """

    def __init__(self) -> None:
        self._clocks: dict[bytes, dict[tuple[int, int], int]] = {}  # by `past`
        self._merged: dict[frozenset[bytes], _MergedClock] = {}

    def not_covered[V: Versioned](self, writes: Sequence[V], by: Sequence[Versioned]) -> list[V]:
        """Return those *writes* that are none of the concurrent writes *by*, and happened before none of them."""
        own = {}  # these dots are entries of the merged clock: no concurrent write covers them
        for other in by:
            own[other.server, other.incarnation] = other.counter
        kept, clock = [], None
        for write in writes:
            replica = write.server, write.incarnation
            if (covered := own.get(replica)) is None:
                clock = clock or self._merged_clock(frozenset(map(past_of, by)))
                covered = clock[replica]
            if write.counter > covered:
                kept.append(write)
        return kept

    def _merged_clock(self, pasts: frozenset[bytes]) -> _MergedClock:
        if pasts not in self._merged:
            self._clocks |= {past: _counters_of_past(past) for past in pasts if past not in self._clocks}
            self._merged[pasts] = _MergedClock([self._clocks[past] for past in pasts])
        return self._merged[pasts]


class _MergedClock(dict[tuple[int, int], int]):
    """The merge of several clocks, by replica. Each entry is computed when it is first read."""

    def __init__(self, clocks: list[dict[tuple[int, int], int]]) -> None:
        self._clocks = clocks

    def __missing__(self, replica: tuple[int, int]) -> int:
        counter = self[replica] = max([clock.get(replica, 0) for clock in self._clocks], default=0)
        return counter


@lru_cache(maxsize=16)
def _counters_of_past(past: bytes) -> dict[tuple[int, int], int]:
    """Unpack a write's clock, which was validated when the write arrived."""
    return _counters_in(msgpack.unpackb(past))


# -- what a replica knows ----------------------------------------------------------------------------------


class Ranges:
    """A set of counters, whose size depends only on the number of gaps."""

    __slots__ = ("bounds",)

    def __init__(self, bounds: Iterable[int] = ()) -> None:
        self.bounds = list(bounds)
        """The start and the exclusive stop of each range, in ascending order: [5, 10, 12, 13] is 5 to 9, and 12."""

    def __iter__(self) -> Iterator[tuple[int, int]]:
        return zip(self.bounds[0::2], self.bounds[1::2], strict=True)

    def has(self, start: int, stop: int) -> bool:
        """Return whether all counters from *start* up to, but excluding, *stop* are in the set."""
        after = bisect_right(self.bounds, start)
        return after % 2 == 1 and stop <= self.bounds[after]

    def add(self, start: int, stop: int) -> None:
        """Add the counters from *start* up to, but excluding, *stop*."""
        first, last = bisect_left(self.bounds, start), bisect_right(self.bounds, stop)
        # An odd position lies within an existing range, whose bound then serves instead of the new one.
        new_bounds = []
        if first % 2 == 0:
            new_bounds.append(start)
        if last % 2 == 0:
            new_bounds.append(stop)
        self.bounds[first:last] = new_bounds

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Ranges) and self.bounds == other.bounds


WireContext = tuple[list[WireDot], list[tuple[int, int, list[int]]]]
"""A context in a message or on disk: the version vector, and the cloud as (server, incarnation, `Ranges.bounds`)."""


class Context:
    """A grow-only set of dots, stored as a version vector and a dot cloud."""

    __slots__ = ("cloud", "vector")

    def __init__(self) -> None:
        self.vector: dict[Replica, int] = {}
        self.cloud: dict[Replica, Ranges] = {}

    def covers(self, dot: Dot) -> bool:
        """Return whether *dot* is in the set."""
        replica, counter = dot
        return self._covers_range(replica, counter, counter + 1)

    def covers_write(self, write: Versioned) -> bool:
        """Return whether the dot of *write* is in the set, without the cost of building that dot."""
        replica: Any = write.server, write.incarnation  # a plain pair is equal to a `Replica`
        counter = write.counter
        return counter <= self.vector.get(replica, 0) or (
            replica in self.cloud and self.cloud[replica].has(counter, counter + 1)
        )

    def not_covered[V: Versioned](self, writes: Iterable[V]) -> Iterator[V]:
        """Yield the writes whose dots are not in the set."""
        return filterfalse(self.covers_write, writes)

    def _covers_range(self, replica: Replica, start: int, stop: int) -> bool:
        # A gap separates the vector from the cloud, so a range that is covered lies in only one of them.
        return stop <= self.vector.get(replica, 0) + 1 or (
            replica in self.cloud and self.cloud[replica].has(start, stop)
        )

    def count(self) -> int:
        """Return the number of dots."""
        return sum(self.vector.values()) + sum(stop - start for ranges in self.cloud.values() for start, stop in ranges)

    def includes(self, other: Context) -> bool:
        """Return whether this context covers every dot that *other* covers."""
        beyond = other.beyond(self)
        return not beyond.vector and not beyond.cloud

    def beyond(self, other: Context) -> Context:
        """Return the entries of the vector and of the cloud that *other* does not fully cover."""
        beyond = Context()
        known = other.vector
        beyond.vector = {
            replica: counter for replica, counter in self.vector.items() if counter > known.get(replica, 0)
        }
        for replica, ranges in self.cloud.items():
            if ranges != other.cloud.get(replica) and not all(other._covers_range(replica, *span) for span in ranges):
                beyond.cloud[replica] = Ranges(ranges.bounds)
        return beyond

    def add(self, dot: Dot) -> None:
        """Add one dot."""
        replica, counter = dot
        self.add_range(replica, counter, counter + 1)

    def add_dots_of(self, writes: Iterable[Versioned]) -> None:
        """Add the dots of these writes, a range at a time."""
        by_replica: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
        for write in writes:
            by_replica[write.server, write.incarnation].add(write.counter)
        for replica, counters in by_replica.items():
            bounds = counters ^ {counter + 1 for counter in counters}  # only a range's start and stop occur once
            for start, stop in Ranges(sorted(bounds)):
                self.add_range(Replica(*replica), start, stop)

    def join(self, other: Context) -> None:
        """Add every dot that *other* covers."""
        beyond = other.beyond(self)
        for replica, counter in beyond.vector.items():
            self.add_range(replica, 1, counter + 1)
        for replica, ranges in beyond.cloud.items():
            for start, stop in ranges:
                self.add_range(replica, start, stop)

    def add_range(self, replica: Replica, start: int, stop: int) -> None:
        """Add the dots of one replica from the counter *start* up to, but excluding, *stop*."""
        known = self.vector.get(replica, 0)
        if start > known + 1:
            self.cloud.setdefault(replica, Ranges()).add(start, stop)
        elif replica in self.cloud:  # the range may close the gap
            cloud = self.cloud[replica]
            cloud.add(1, stop)
            self.vector[replica] = max(known, cloud.bounds[1] - 1)
            del cloud.bounds[:2]
            if not cloud.bounds:
                del self.cloud[replica]
        elif stop - 1 > known:
            self.vector[replica] = stop - 1

    def to_wire(self) -> WireContext:
        """Encode the context for messages and the log. The lists are sorted, so equal contexts encode equally."""
        vector = [(server, incarnation, counter) for (server, incarnation), counter in sorted(self.vector.items())]
        cloud = [(*replica, list(self.cloud[replica].bounds)) for replica in sorted(self.cloud)]
        return vector, cloud

    @classmethod
    def from_wire(cls, wire: Sequence[Any]) -> Context:
        """Build a context from the result of `to_wire`. Raises ValueError if the ranges of its cloud are malformed."""
        context = cls()
        vector, cloud = wire
        context.vector = {Replica(server, incarnation): counter for server, incarnation, counter in vector}
        for server, incarnation, bounds in cloud:
            if not bounds or len(bounds) % 2 or not all(map(lt, bounds, bounds[1:])):
                raise ValueError("not a context")
            context.cloud[Replica(server, incarnation)] = Ranges(bounds)
        return context

    def copy(self) -> Context:
        """Return an independent copy."""
        clone = Context()
        clone.vector = dict(self.vector)
        clone.cloud = {replica: Ranges(ranges.bounds) for replica, ranges in self.cloud.items()}
        return clone

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Context) and self.vector == other.vector and self.cloud == other.cloud

    def __repr__(self) -> str:
        return f"Context({self.to_wire()})"
