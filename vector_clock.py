"""Vector clocks and versions: in which order writes happened, and which of them somebody knows.

May live here: the names of writes (replicas, dots), their order (vector clocks, versions, timestamps), sets of them
(contexts), and the rules for all of these. May not: keys, values and stores of them, sockets, threads, files. The time
of day is handed in.

The order of writes
-------------------
A *replica* is one incarnation of one server. It is named by the server's id and by the stamp that the master issues
with each joinServer. Each replica numbers the writes that it takes: 1, 2, 3, … A *dot* is a replica with one of its
numbers. It names one write for ever (Almeida et al., 2012, "Dotted version vectors").

A *vector clock* (Fidge, 1988; Mattern, 1988) maps replicas to counters. Clock A happened before clock B if B covers
everything that A covers, and more. If neither covers everything that the other covers, the two are concurrent.

A *version* belongs to one write. It is a plain tuple:

    (timestamp, server, incarnation, counter, past)

The timestamp comes from the master's clock (see below), and is larger than all timestamps that were issued before. The
next three numbers are the write's dot. The *past* is the write's vector clock. It covers what the author's session had
seen of that key, and the dot with all smaller ones of the same replica. So writes that one server took always follow
each other; of others, the clock says whether the author knew them, whatever its server held. It stands there as plain
numbers (`VectorClock.flat`), and is empty where it has no entry but the dot, as most do.

Versions are compared as Python compares tuples. Of two versions of which one happened before the other, the later one
has the larger timestamp, so this is a total order that extends happened-before. Every replica applies it, in whatever
order writes arrive. That is why replicas converge. (Two dots have the same timestamp only if a put was stored twice, by
two servers, because the client failed over. They are the same write, and the version with the larger dot is kept.)

The store itself never compares vector clocks: the timestamp and the dot decide before. The clocks travel with the
writes so that this can be verified: tests check that the order never contradicts the clocks, and the report of a run
uses `VectorClock.compare` to show which writes were concurrent.

Each incarnation of a server adds an entry to the clocks of its writes, so the clocks would grow without limit if
servers were killed and revived again and again. A clock with more than `MAX_ENTRIES` entries therefore drops those of
incarnations that have ended, the oldest first (Riak prunes its clocks in a similar way). It never drops its own dot. As
a consequence, a write may seem concurrent with a very old write that it followed. The opposite error can't occur, and
the order of versions does not change.

What a replica knows
--------------------
A replica must be able to describe in few bytes which writes it knows, so that a peer sends it only the others. This
description is its *context*, a set of dots in two parts. The *version vector* holds, for each replica, a counter up to
which all writes of that replica are known. The *cloud* holds single dots above that counter (Almeida et al., 2018,
"Delta state replicated data types"). Dots of the cloud that follow the vector without a gap move into the vector:

    A's writes 1, 2, 3 and 5 are known       vector {A: 3}   cloud {A: {5}}
    A's write 4 becomes known as well        vector {A: 5}   cloud {}

All safety rests on one invariant:

    a replica whose context covers a dot holds the write with that dot, or one that stands over it.

Therefore a replica may join a peer's context with its own only after it has received all writes that the peer held.

The master's clock
------------------
One *hybrid logical clock* issues all timestamps. A timestamp is the time of day in microseconds, or the last timestamp
plus one, whichever is larger (Kulkarni et al., 2014, "Logical physical clocks"). Timestamps therefore increase
strictly, even within one microsecond, and even if the system's clock is set back. If the stores are kept, this must
hold over several runs. Therefore, before a timestamp is issued, a bound that is not below it is reserved on disk, and
the next master starts above that bound. The bound is reserved well ahead, so that it is rarely written.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from itertools import pairwise
from typing import Any, NamedTuple

MAX_ENTRIES = 20
"""The largest number of entries of a vector clock; but the newest entry of each server is kept in any case."""

RESERVE_AHEAD = 10_000_000
"""How far above the present timestamp the master's clock reserves its bound, in microseconds."""


# -- replicas and dots -------------------------------------------------------------------------------------


class Replica(NamedTuple):
    """One incarnation of one server. Replicas are sorted by server id, then by incarnation."""

    server: int
    incarnation: int


class Dot(NamedTuple):
    """The name of one write: the *counter*-th write that *replica* took, counted from 1."""

    replica: Replica
    counter: int

    @classmethod
    def from_wire(cls, flat: list[int]) -> Dot:
        """A dot from plain numbers: server, incarnation, counter."""
        server, incarnation, counter = flat
        return cls(Replica(server, incarnation), counter)


# -- vector clocks -----------------------------------------------------------------------------------------


class Causality(Enum):
    """The relation of one vector clock to another."""

    BEFORE = "before"
    AFTER = "after"
    EQUAL = "equal"
    CONCURRENT = "concurrent"


class VectorClock:
    """An immutable, hashable map from replicas to counters. The counter of a replica without an entry is 0.

    The entries are kept as a sorted tuple of (replica, counter). Most clocks have one to five entries, for which a
    tuple is both smaller and faster than a dict.
    """

    __slots__ = ("entries",)
    entries: tuple[Dot, ...]

    def __init__(self, counters: Mapping[Replica, int] | Iterable[tuple[Replica, int]] = ()) -> None:
        """Raises ValueError if a counter is below 1."""
        pairs: dict[Replica, int] = dict(counters)
        if any(counter < 1 for counter in pairs.values()):
            raise ValueError("the counters of a vector clock begin at 1")
        self.entries = tuple(sorted(Dot(replica, counter) for replica, counter in pairs.items()))

    @classmethod
    def _of_sorted(cls, entries: tuple[Dot, ...]) -> VectorClock:
        clock = cls.__new__(cls)
        clock.entries = entries
        return clock

    @classmethod
    def from_wire(cls, numbers: Sequence[int]) -> VectorClock:
        """The inverse of `flat`."""
        entries = zip(numbers[0::3], numbers[1::3], numbers[2::3], strict=True)
        return cls._of_sorted(tuple([Dot(Replica(server, stamp), counter) for server, stamp, counter in entries]))

    def to_wire(self) -> tuple[int, ...]:
        """The clock as plain numbers, for messages and the log: server, incarnation, counter, server, …"""
        return tuple([number for (server, stamp), counter in self.entries for number in (server, stamp, counter)])

    def counter(self, replica: Replica) -> int:
        """How many writes of *replica* the clock covers; 0 if it has no entry for this replica."""
        for known, counter in self.entries:
            if known == replica:
                return counter
        return 0

    def covers(self, dot: Dot) -> bool:
        """Whether the write named *dot* is in the causal past that the clock describes (its own write included)."""
        return self.counter(dot.replica) >= dot.counter

    def with_dot(self, dot: Dot) -> VectorClock:
        """The smallest clock that covers both this clock and *dot*; entries may be dropped, as in `merge`."""
        entries = self.entries
        if not entries or (len(entries) == 1 and entries[0] <= dot and entries[0].replica == dot.replica):
            return VectorClock._of_sorted((dot,))
        return self.merge(VectorClock._of_sorted((dot,)))

    def merge(self, other: VectorClock) -> VectorClock:
        """The least upper bound of both clocks, except that entries of old incarnations may have been dropped."""
        if not other.entries or self.entries == other.entries:
            return self
        counters: dict[Replica, int] = dict(self.entries)
        for replica, counter in other.entries:
            if counters.get(replica, 0) < counter:
                counters[replica] = counter
        return VectorClock._of_sorted(_pruned(tuple(sorted(Dot(r, c) for r, c in counters.items()))))

    def __le__(self, other: VectorClock) -> bool:
        counters: dict[Replica, int] = dict(other.entries)
        return all(counters.get(replica, 0) >= counter for replica, counter in self.entries)

    def compare(self, other: VectorClock) -> Causality:
        """Whether this clock happened before or after *other*, is equal to it, or is concurrent with it."""
        below, above = self <= other, other <= self
        if below:
            return Causality.EQUAL if above else Causality.BEFORE
        return Causality.AFTER if above else Causality.CONCURRENT

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VectorClock) and self.entries == other.entries

    def __hash__(self) -> int:
        return hash(self.entries)

    def __repr__(self) -> str:
        inner = ", ".join(f"{server}/{stamp}: {counter}" for (server, stamp), counter in self.entries)
        return f"VectorClock({{{inner}}})"


def _pruned(entries: tuple[Dot, ...]) -> tuple[Dot, ...]:
    """The entries without those of the oldest incarnations that have ended, if there are too many entries."""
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


def dot_of(version: Version) -> Dot:
    """The name of the write that has this version."""
    _, server, incarnation, counter, _ = version
    return Dot(Replica(server, incarnation), counter)


def clock_of(version: Version) -> VectorClock:
    """What is covered by a version, or by what a session has seen."""
    past = version[4]
    return VectorClock.from_wire(past) if past else VectorClock([dot_of(version)])


def past_of(seen: Version | None, server: int, incarnation: int, counter: int) -> tuple[int, ...]:
    """The past of a new write with this dot, whose author has *seen* this of the key."""
    if seen is None or (seen[1] == server and seen[2] == incarnation and not seen[4]):
        return ()  # nothing but earlier writes of the same replica, which the dot covers
    dot = Dot(Replica(server, incarnation), counter)
    return past_to_wire(clock_of(seen).with_dot(dot), dot)


def past_to_wire(clock: VectorClock, dot: Dot) -> tuple[int, ...]:
    """A clock as the past of the write with this dot."""
    return () if clock.entries == (dot,) else clock.to_wire()


# -- what a replica knows ----------------------------------------------------------------------------------


class Context:
    """A mutable set of dots, kept as a version vector and a cloud. Adding is the only change."""

    __slots__ = ("cloud", "vector")

    def __init__(self) -> None:
        self.vector: dict[Replica, int] = {}
        self.cloud: dict[Replica, set[int]] = {}

    def covers(self, dot: Dot) -> bool:
        """Whether *dot* is known."""
        replica, counter = dot
        return counter <= self.vector.get(replica, 0) or counter in self.cloud.get(replica, ())

    def includes(self, other: Context) -> bool:
        """Whether this context covers every dot that *other* covers."""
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

    def to_wire(self) -> list[Any]:
        """The context as plain lists, for messages and the log; equal contexts give equal lists.

        The lists are `[[server, incarnation, counter], …]` and `[[server, incarnation, [counter, …]], …]`, all sorted.
        """
        vector = [[server, incarnation, counter] for (server, incarnation), counter in sorted(self.vector.items())]
        cloud = [[server, incarnation, sorted(dots)] for (server, incarnation), dots in sorted(self.cloud.items())]
        return [vector, cloud]

    @classmethod
    def from_wire(cls, flat: list[Any]) -> Context:
        """The inverse of `flat`."""
        context = cls()
        vector, cloud = flat
        context.vector = {Replica(server, incarnation): counter for server, incarnation, counter in vector}
        context.cloud = {Replica(server, incarnation): set(dots) for server, incarnation, dots in cloud}
        return context

    def copy(self) -> Context:
        """An independent copy."""
        twin = Context()
        twin.vector = dict(self.vector)
        twin.cloud = {replica: set(dots) for replica, dots in self.cloud.items()}
        return twin

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Context) and self.vector == other.vector and self.cloud == other.cloud

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"Context({self.to_wire()})"


# -- the master's clock ------------------------------------------------------------------------------------


class HybridClock:
    """Issues timestamps. Each is larger than all before it, and not below the microseconds since 1970."""

    def __init__(
        self,
        now: Callable[[], int],
        bound: int = 0,
        reserve: Callable[[int], None] | None = None,
    ) -> None:
        """*now* returns the time of day in microseconds.

        *bound*: the bound that an earlier clock has reserved, or 0. *reserve* writes a new bound to disk before it
        returns; None if the timestamps need not be larger than those of earlier runs.
        """
        self._now = now
        self._last = bound
        self._bound = bound
        self._reserve = reserve

    def next(self, count: int = 1) -> int:
        """Issue a timestamp, or *count* of them that follow each other; returns the first.

        Raises what *reserve* raises; then no timestamp has been issued.
        """
        first = max(self._last + 1, self._now())
        last = first + count - 1
        if self._reserve is not None and last > self._bound:
            bound = last + RESERVE_AHEAD
            self._reserve(bound)
            self._bound = bound
        self._last = last
        return first

    def observe(self, timestamp: int) -> None:
        """From now on, issue only timestamps that are larger than this one."""
        self._last = max(self._last, timestamp)
