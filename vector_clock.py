"""Vector clocks, versions and contexts: how writes are ordered, and which of them a replica knows about.

This module does no I/O. The wall clock is passed in.

The order of writes
-------------------
A *replica* is one *incarnation* of one server: its id, plus a unique timestamp that the master issues with each
joinServer. A replica numbers the writes that it accepts 1, 2, 3 and so on. The pair of a replica and such a counter is
called a *dot*. A dot identifies one write and is never reused. (A running server also starts a new incarnation if a
retried put reaches it out of order; see protocol/batch.py.)

A *vector clock* maps replicas to counters. It *covers* a dot if its counter for that replica is at least as large.
Write A *happened before* write B if B's clock covers A's dot. If neither clock covers the other write's dot, the two
writes are *concurrent*.

Every write has a *version*:

    (timestamp, server, incarnation, counter, past)
                '--------- the dot --------'

`past` is the write's vector clock. It covers the versions of the key that the writing session had seen, the write's own
dot, and all earlier dots of the same replica. Two writes accepted by one replica are therefore never concurrent. For
writes of other replicas, the clock records what the *session* had seen, regardless of what the server held. So a write
does not inherit the clocks of other sessions' writes to its replica, and a causal chain through one goes unrecorded.

Conflicts are resolved by *last-writer-wins*: versions compare as tuples, so the larger timestamp wins. If one write
happened before another, it also has the smaller timestamp, so this total order extends happened-before. Replicas
converge because they all apply this order, no matter when each write arrives. Two dots share a timestamp only if a
client failed over and two servers stored the same put; the larger dot is then kept.

The store itself never needs to compare vector clocks. They travel with the writes so that tests can check that the
order never contradicts them, and so that the HTML report can show which writes were concurrent.

Every incarnation can add an entry to a clock, so repeated restarts would make clocks grow without limit. A clock with
more than `MAX_ENTRIES` entries is therefore *pruned*: it drops past incarnations, oldest first, but never its own dot.
A write may then appear concurrent with a very old write that it really followed. The opposite error cannot occur, and
the order of versions is unaffected.

What a replica knows
--------------------
A replica summarizes the writes that it knows about in its *context*, so that a peer can send just the rest. A context
is a set of dots, stored in two parts. The *version vector* holds, for each replica, a counter up to which all writes
are known. The *dot cloud* holds individual dots beyond a gap. When the gap closes, they move into the vector:

    A's writes 1, 2, 3 and 5 are known       vector {A: 3}   cloud {A: {5}}
    A's write 4 arrives                      vector {A: 5}   cloud {}

The safety of replication rests on one invariant:

    If a replica's context covers a dot, the replica holds that write or one that supersedes it.

A replica may therefore merge a peer's context into its own only after it has received all of that peer's writes.

The master's clock
------------------
One *hybrid logical clock* issues all timestamps. Each is the wall-clock time in microseconds or the previous timestamp
plus one, whichever is larger. Timestamps thus increase strictly, even within one microsecond or when the system clock
is set back. With persisted data this must also hold across runs, so the clock saves an upper bound to disk before it
issues a timestamp, and the next master starts above it. The bound is reserved well ahead and rarely needs rewriting.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from itertools import pairwise
from typing import Any, NamedTuple, Protocol

MAX_ENTRIES = 20
"""The size above which a vector clock is pruned. The newest entry of each server is always kept."""

RESERVE_AHEAD = 10_000_000
"""How far ahead of the current timestamp the master's clock reserves its bound, in microseconds."""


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
    """An immutable, hashable map from replicas to counters. A missing entry counts as 0.

    The entries are a sorted tuple. Most clocks have one to five, for which a tuple is smaller and faster than a dict.
    """

    __slots__ = ("entries",)
    entries: tuple[Dot, ...]

    def __init__(self, counters: Mapping[Replica, int] | Iterable[tuple[Replica, int]] = ()) -> None:
        """Create a clock. Raises ValueError if a counter is below 1."""
        pairs: dict[Replica, int] = dict(counters)
        if any(counter < 1 for counter in pairs.values()):
            raise ValueError("the counters of a vector clock begin at 1")
        self.entries = tuple(sorted(Dot(replica, counter) for replica, counter in pairs.items()))

    @classmethod
    def _from_sorted(cls, entries: tuple[Dot, ...]) -> VectorClock:
        clock = cls.__new__(cls)
        clock.entries = entries
        return clock

    @classmethod
    def from_wire(cls, numbers: Sequence[int]) -> VectorClock:
        """Build a clock from the result of `to_wire`."""
        entries = zip(numbers[0::3], numbers[1::3], numbers[2::3], strict=True)
        return cls._from_sorted(tuple([Dot.from_wire(entry) for entry in entries]))

    def to_wire(self) -> tuple[int, ...]:
        """Flatten the clock for messages and the log: server, incarnation, counter, server, and so on."""
        return tuple([number for replica, counter in self.entries for number in (*replica, counter)])

    def counter(self, replica: Replica) -> int:
        """Return how many writes of *replica* the clock covers."""
        for known, counter in self.entries:
            if known == replica:
                return counter
        return 0

    def covers(self, dot: Dot) -> bool:
        """Return whether *dot* is in this clock's causal past, which includes the clock's own write."""
        return self.counter(dot.replica) >= dot.counter

    def with_dot(self, dot: Dot) -> VectorClock:
        """Return the smallest clock that covers both this clock and *dot*, pruned if it is too large."""
        entries = self.entries
        if not entries or (len(entries) == 1 and entries[0] <= dot and entries[0].replica == dot.replica):
            return VectorClock._from_sorted((dot,))
        return self.merge(VectorClock._from_sorted((dot,)))

    def merge(self, other: VectorClock) -> VectorClock:
        """Return the entry-wise maximum of both clocks, pruned if it is too large."""
        if not other.entries or self.entries == other.entries:
            return self
        counters: dict[Replica, int] = dict(self.entries)
        for replica, counter in other.entries:
            if counters.get(replica, 0) < counter:
                counters[replica] = counter
        return VectorClock._from_sorted(_pruned(tuple(sorted(Dot(r, c) for r, c in counters.items()))))

    def __le__(self, other: VectorClock) -> bool:
        counters: dict[Replica, int] = dict(other.entries)
        return all(counters.get(replica, 0) >= counter for replica, counter in self.entries)

    def compare(self, other: VectorClock) -> Causality:
        """Return whether this clock is before, after, equal to or concurrent with *other*."""
        below, above = self <= other, other <= self
        if below:
            return Causality.EQUAL if above else Causality.BEFORE
        return Causality.AFTER if above else Causality.CONCURRENT

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VectorClock) and self.entries == other.entries

    def __hash__(self) -> int:
        return hash(self.entries)

    def __repr__(self) -> str:
        inner = ", ".join(f"{server}/{incarnation}: {counter}" for (server, incarnation), counter in self.entries)
        return f"VectorClock({{{inner}}})"


def _pruned(entries: tuple[Dot, ...]) -> tuple[Dot, ...]:
    """Drop the oldest past incarnations from a clock that has more than `MAX_ENTRIES` entries."""
    surplus = len(entries) - MAX_ENTRIES
    if surplus <= 0:
        return entries
    ended = [dot for dot, following in pairwise(entries) if dot.replica.server == following.replica.server]
    dropped = set(sorted(ended, key=lambda dot: dot.replica.incarnation)[:surplus])
    return tuple(dot for dot in entries if dot not in dropped)


# -- versions ----------------------------------------------------------------------------------------------


class Version(NamedTuple):
    """The version of a write. Versions compare as tuples, and the larger one wins.

    A session uses the same type to remember a key: the largest version that it has seen, with the merged clocks of all
    versions that it has seen as `past`.
    """

    timestamp: int
    server: int
    incarnation: int
    counter: int
    past: tuple[int, ...]
    """The vector clock in wire form, or () if its only entry is the write's own dot."""

    @property
    def dot(self) -> Dot:
        """The unique id of the write."""
        return Dot(Replica(self.server, self.incarnation), self.counter)


def dot_of(version: Version) -> Dot:
    """Return the dot of a version."""
    return Dot(Replica(version.server, version.incarnation), version.counter)


def clock_of(version: Version) -> VectorClock:
    """Return the vector clock of a version."""
    return VectorClock.from_wire(version.past) if version.past else VectorClock([dot_of(version)])


def past_of(seen: Version | None, server: int, incarnation: int, counter: int) -> tuple[int, ...]:
    """Return `Version.past` for a new write with this dot, by a session that has *seen* that version of the key."""
    if seen is None or (seen.server == server and seen.incarnation == incarnation and not seen.past):
        return ()  # the dot already covers the earlier writes of its own replica
    dot = Dot(Replica(server, incarnation), counter)
    return past_to_wire(clock_of(seen).with_dot(dot), dot)


def past_to_wire(clock: VectorClock, dot: Dot) -> tuple[int, ...]:
    """Encode *clock* as `Version.past` for the write with this dot."""
    return () if clock.entries == (dot,) else clock.to_wire()


# -- the order of writes -----------------------------------------------------------------------------------


class Versioned(Protocol):
    """A version, or a write that has one."""

    @property
    def timestamp(self) -> int: ...

    @property
    def dot(self) -> Dot: ...


def is_older(timestamp: int, other: int) -> bool:
    """Return whether the write with *timestamp* is older than the write with the *other* timestamp.

    Timestamps extend happened-before, so this one comparison orders causally related and concurrent writes alike.
    """
    return timestamp < other


def supersedes(write: Versioned, other: Versioned) -> bool:
    """Return whether *write* replaces another write to the same key (last-writer-wins)."""
    if write.timestamp == other.timestamp:  # one put, stored by two servers during a fail-over
        return write.dot > other.dot
    return is_older(other.timestamp, write.timestamp)


# -- what a replica knows ----------------------------------------------------------------------------------


WireContext = tuple[list[WireDot], list[tuple[int, int, list[int]]]]
"""A context in a message or on disk: the version vector, and the cloud as (server, incarnation, counters)."""


class Context:
    """A grow-only set of dots, stored as a version vector and a dot cloud."""

    __slots__ = ("cloud", "vector")

    def __init__(self) -> None:
        self.vector: dict[Replica, int] = {}
        self.cloud: dict[Replica, set[int]] = {}

    def covers(self, dot: Dot) -> bool:
        """Return whether *dot* is in the set."""
        replica, counter = dot
        return counter <= self.vector.get(replica, 0) or counter in self.cloud.get(replica, ())

    def includes(self, other: Context) -> bool:
        """Return whether this context covers every dot that *other* covers."""
        for replica, counter in other.vector.items():
            known = self.vector.get(replica, 0)
            if known < counter and not self.cloud.get(replica, set()).issuperset(range(known + 1, counter + 1)):
                return False
        return all(
            self.covers(Dot(replica, counter)) for replica, counters in other.cloud.items() for counter in counters
        )

    def add(self, dot: Dot) -> None:
        """Add one dot."""
        replica, counter = dot
        known = self.vector.get(replica, 0)
        if counter == known + 1:
            self.vector[replica] = counter
            if replica in self.cloud:
                self._compact(replica)
        elif counter > known:
            self.cloud.setdefault(replica, set()).add(counter)

    def join(self, other: Context) -> None:
        """Add every dot that *other* covers."""
        for replica, counter in other.vector.items():
            if self.vector.get(replica, 0) < counter:
                self.vector[replica] = counter
        for replica, counters in other.cloud.items():
            self.cloud.setdefault(replica, set()).update(counters)
        for replica, counters in list(self.cloud.items()):
            known = self.vector.get(replica, 0)
            if known and (replica in other.vector or replica in other.cloud):
                self.cloud[replica] = {counter for counter in counters if counter > known}
            self._compact(replica)

    def _compact(self, replica: Replica) -> None:
        """Move the dots that continue the version vector out of the cloud, in time proportional to their number."""
        cloud = self.cloud[replica]
        while (counter := self.vector.get(replica, 0) + 1) in cloud:
            cloud.remove(counter)
            self.vector[replica] = counter
        if not cloud:
            del self.cloud[replica]

    def to_wire(self) -> WireContext:
        """Encode the context for messages and the log. The lists are sorted, so equal contexts encode equally."""
        vector = [(server, incarnation, counter) for (server, incarnation), counter in sorted(self.vector.items())]
        cloud = [(server, incarnation, sorted(dots)) for (server, incarnation), dots in sorted(self.cloud.items())]
        return vector, cloud

    @classmethod
    def from_wire(cls, wire: Sequence[Any]) -> Context:
        """Build a context from the result of `to_wire`."""
        context = cls()
        vector, cloud = wire
        context.vector = {Replica(server, incarnation): counter for server, incarnation, counter in vector}
        context.cloud = {Replica(server, incarnation): set(dots) for server, incarnation, dots in cloud}
        return context

    def copy(self) -> Context:
        """Return an independent copy."""
        clone = Context()
        clone.vector = dict(self.vector)
        clone.cloud = {replica: set(dots) for replica, dots in self.cloud.items()}
        return clone

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Context) and self.vector == other.vector and self.cloud == other.cloud

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"Context({self.to_wire()})"


# -- the master's clock ------------------------------------------------------------------------------------


class HybridClock:
    """A source of strictly increasing timestamps that never lag behind the wall clock."""

    def __init__(
        self,
        now: Callable[[], int],
        bound: int = 0,
        reserve: Callable[[int], None] | None = None,
    ) -> None:
        """Create a clock that reads the wall-clock time from *now*, in microseconds since 1970.

        Timestamps start above *bound*, the upper bound that the previous run saved. *reserve* is called with each new
        bound, and must save it to disk before returning. Omit both if timestamps need not increase across runs.
        """
        self._now = now
        self._last = bound
        self._bound = bound
        self._reserve = reserve

    def next(self, count: int = 1) -> int:
        """Issue *count* consecutive timestamps and return the first. If *reserve* raises, none is issued."""
        first = max(self._last + 1, self._now())
        last = first + count - 1
        if self._reserve is not None and last > self._bound:
            bound = last + RESERVE_AHEAD
            self._reserve(bound)
            self._bound = bound
        self._last = last
        return first

    def observe(self, timestamp: int) -> None:
        """Ensure that all future timestamps are larger than *timestamp*."""
        self._last = max(self._last, timestamp)
