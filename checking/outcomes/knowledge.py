"""Model which writes each server knows over time, given the gossip exchanges of a run.

Theory of operation
-------------------
In an exchange, a server merges everything that a neighbour held at one instant, for all keys at once. The reply may
arrive late, or twice, as long as the link stays up. An *exchange* is therefore a pair of times within one interval of a
link: when the source sends its state, and when the target receives it. A server's *knowledge* is a set of puts: those
that it accepted, and those that exchanges and *replications* (stabilize and the command `gossip`) delivered. For each
key it holds the latest of them.

A set of puts is a bit mask in which later puts have higher bits. Union is "or", and the winning version of a key is the
highest bit among that key's puts. A *version* is the number of a put, or 0 for none.

The search builds a `Knowledge` for every schedule that it tries, so that must be cheap however long the script is. It
therefore has layers: a server's own puts, what the replications add to those, and what the exchanges add.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import compress
from operator import attrgetter
from typing import NamedTuple

from checking.outcomes.plan import GAP, Plan, Pull, Put, ReplicationStep, Stabilize

_time, _number = attrgetter("time"), attrgetter("number")

_DIGIT_VALUES = bytes.maketrans(b"01", b"\0\1")


class ScheduledExchange(NamedTuple):
    """At the time *received*, *target* merges what *source* held at the time *sent*.

    If *only_put* is not 0, the exchange is one chunk of a large transfer and delivers only the put in that set.
    """

    source: int
    sent: int
    target: int
    received: int
    only_put: int = 0


Chain = tuple[ScheduledExchange, ...]
"""A sequence of exchanges in an order in which they can happen, such as a path or a schedule."""


class Epoch(NamedTuple):
    """The time between two stabilizes that make all servers identical, or the start or end of the script.

    All *members* know *base* at the start. Servers that join later start empty.
    """

    start: int
    members: frozenset[int]
    base: int
    end: float


class _OwnKnowledge(NamedTuple):
    """What each server knows during an epoch if nothing is replicated."""

    projection: Projection
    epoch: Epoch

    def at(self, server: int, time: int) -> int:
        accepted = self.projection.accepted(server, time)
        return accepted | self.epoch.base if server in self.epoch.members else accepted

    def next_change(self, server: int, time: int) -> float:
        return self.projection.next_put(server, time)


class Knowledge:
    """What each server knows at each time, if some replication *steps* and exchanges are added to a *lower* layer."""

    def __init__(self, lower: Knowledge | _OwnKnowledge, steps: Iterable[ReplicationStep], exchanges: Chain) -> None:
        self._lower = lower
        self._times: dict[int, list[int]] = {}
        self._sets: dict[int, list[int]] = {}
        points: list[tuple[int, int, ReplicationStep | ScheduledExchange]] = [(step.time, -1, step) for step in steps]
        for number, exchange in enumerate(exchanges):
            points += [(exchange.sent, 2 * number, exchange), (exchange.received, 2 * number + 1, exchange)]
        self.size = len(points)
        carried: dict[int, int] = {}
        for time, number, event in sorted(points):
            if isinstance(event, Stabilize):
                for partition in event.components:
                    self._merge(partition, time)
            elif isinstance(event, Pull):  # this counts as a change even if it brings nothing: with more gossip it may
                self._record(event.target, time, self.at(event.target, time) | self.at(event.source, time))
            elif number % 2:
                self._learn(event.target, time, self.at(event.target, time), carried[number - 1])
            else:
                carried[number] = event.only_put or self.at(event.source, time)

    def _merge(self, partition: frozenset[int], time: int) -> None:
        before = {server: self.at(server, time) for server in partition}
        merged = 0
        for known in before.values():
            merged |= known
        for server, known in before.items():
            self._learn(server, time, known, merged)

    def _learn(self, server: int, time: int, known: int, received: int) -> None:
        if known | received != known:
            self._record(server, time, known | received)

    def _record(self, server: int, time: int, known: int) -> None:
        self._times.setdefault(server, []).append(time)
        self._sets.setdefault(server, []).append(known)

    def at(self, server: int, time: int) -> int:
        """Return what a server knows at *time*, including what it receives at that instant."""
        known = self._lower.at(server, time)
        count = bisect_right(self._times.get(server, ()), time)
        return known | self._sets[server][count - 1] if count else known

    def next_change(self, server: int, time: int) -> float:
        """Return the first time after *time* at which a server may learn something, or infinity."""
        return min(self._lower.next_change(server, time), first_after(self._times.get(server, ()), time))


class Projection:
    """A plan restricted to some of its puts.

    There is one for each key that a script reads, so creating one costs only as much as its own puts.
    """

    def __init__(self, plan: Plan, live: Iterable[Put], gossip: bool, is_chunked: bool) -> None:
        """Keep the puts in *live*, given in script order. If *is_chunked*, an exchange may deliver a single put."""
        self.plan = plan
        self.live = list(live)
        self.gossip = gossip
        self.is_chunked = is_chunked
        self._times = [put.time for put in self.live]
        self._of_key: dict[bytes, int] = {}
        self._of_server: dict[int, int] = {}
        self._times_at_server: dict[int, list[int]] = {}
        self._overwriting = 0  # the puts that aren't the first of their key
        for position, put in enumerate(self.live):
            bit = 1 << position
            if put.key in self._of_key:
                self._overwriting |= bit
            self._of_key[put.key] = self._of_key.get(put.key, 0) | bit
            self._of_server[put.server] = self._of_server.get(put.server, 0) | bit
            self._times_at_server.setdefault(put.server, []).append(put.time)
        self._barrier_count = self._count_barriers()
        self._epochs: dict[int, Epoch] = {}
        self._baselines: dict[int, Knowledge] = {}  # by the start of the epoch

    # -- epochs and knowledge ------------------------------------------------------------------------------

    def _count_barriers(self) -> int:
        """Count the plan's barriers that start an epoch.

        If a put's server is gone for good by the next barrier, whether the put survives depends on earlier gossip.
        From then on, no stabilize leads to a known state.
        """
        barriers = self.plan.barriers
        for put in self.live:
            index = bisect_left(barriers, put.time, key=_time)
            if index < len(barriers) and put.server not in barriers[index].components[0]:
                return index
        return len(barriers)

    def epoch_at(self, time: int) -> Epoch:
        """Return the last epoch that starts at or before *time*."""
        index = bisect_right(self.plan.barriers, time, hi=self._barrier_count, key=_time)
        if index not in self._epochs:
            self._epochs[index] = self._make_epoch(index)
        return self._epochs[index]

    def _make_epoch(self, index: int) -> Epoch:
        barriers = self.plan.barriers
        start = barriers[index - 1].time if index else 0
        members = barriers[index - 1].components[0] if index else frozenset()
        end = barriers[index].time if index < self._barrier_count else math.inf
        return Epoch(start, members, self.written(start), end)

    def uncertain_barrier(self, time: int) -> Stabilize | None:
        """Return the first barrier that starts no epoch, if it lies before *time*."""
        barriers = self.plan.barriers[self._barrier_count : self._barrier_count + 1]
        return barriers[0] if barriers and barriers[0].time < time else None

    def knowledge(self, exchanges: Chain, time: int) -> Knowledge:
        """Return what the servers know up to *time*, given the exchanges of that time's epoch."""
        epoch = self.epoch_at(time)
        if (baseline := self._baselines.get(epoch.start)) is None:
            baseline = Knowledge(_OwnKnowledge(self, epoch), self._replications(epoch.start, epoch.end), ())
            self._baselines[epoch.start] = baseline
        if not exchanges:
            return baseline
        first = min(exchange.received for exchange in exchanges)
        return Knowledge(baseline, self._replications(first, time), exchanges)

    def knowledge_of_run(self, schedule: Chain) -> Knowledge:
        """Return what the servers know at any time of the script, given all exchanges."""
        return Knowledge(_OwnKnowledge(self, self.epoch_at(0)), self.plan.replications, schedule)

    def _replications(self, start: int, end: float) -> Sequence[ReplicationStep]:
        """Return the replications that lie strictly between two times."""
        steps = self.plan.replications
        return steps[bisect_right(steps, start, key=_time) : bisect_left(steps, end, key=_time)]

    # -- sets of puts --------------------------------------------------------------------------------------

    def written(self, time: int) -> int:
        """Return the set of the puts up to *time*."""
        return (1 << bisect_right(self._times, time)) - 1

    def accepted(self, server: int, time: int) -> int:
        """Return the set of the puts that a server has accepted up to *time*."""
        own = self._of_server.get(server)
        return own & self.written(time) if own else 0

    def next_put(self, server: int, time: int) -> float:
        """Return the time of a server's first put after *time*, or infinity."""
        return first_after(self._times_at_server.get(server, ()), time)

    def put_times(self, start: int, end: int) -> Sequence[int]:
        """Return the times of the puts between two times."""
        return self._times[bisect_right(self._times, start) : bisect_left(self._times, end)]

    def first_time(self, puts: int) -> int:
        """Return the time of the oldest put of a set."""
        return self._times[(puts & -puts).bit_length() - 1]

    def newer(self, key: bytes, version: int) -> int:
        """Return the set of the puts to *key* after *version*."""
        older = bisect_right(self.live, version, key=_number)
        return self._of_key.get(key, 0) >> older << older

    def version(self, known: int, key: bytes) -> int:
        """Return the winning version of *key* in the set *known*."""
        length = (known & self._of_key.get(key, 0)).bit_length()
        return self.live[length - 1].number if length else 0

    def updates(self, puts: int, known: int) -> int:
        """Return those of *puts* that are neither in the set *known* nor superseded by one of *puts* in it."""
        winners = puts & known & self._overwriting
        while length := winners.bit_length():
            superseded = self._of_key[self.live[length - 1].key] & ((1 << length) - 1)
            puts &= ~superseded
            winners &= ~superseded
        return puts & ~known


def select[T](items: Iterable[T], puts: int) -> Iterator[T]:
    """Given one item for each live put, yield those of a set of puts, oldest first."""
    return compress(items, f"{puts:b}".encode()[::-1].translate(_DIGIT_VALUES))


def after_newest(puts: int, known: int) -> int:
    """Return those of *puts* that are newer than all of them in the set *known*."""
    length = (puts & known).bit_length()
    return puts >> length << length


def first_after(times: Sequence[int], time: int) -> float:
    """Return the first of the sorted *times* after *time*, or infinity."""
    index = bisect_right(times, time)
    return times[index] if index < len(times) else math.inf


def normalize_times(exchanges: Sequence[ScheduledExchange]) -> Chain:
    """Renumber the times between two script events as 2, 4, 6, …, so that equivalent schedules compare equal."""
    times = sorted({time for exchange in exchanges for time in (exchange.sent, exchange.received)})
    new: dict[int, int] = {}
    gap, rank = -1, 0
    for time in times:
        gap, rank = (gap, rank + 2) if time // GAP == gap else (time // GAP, 2)
        new[time] = gap * GAP + rank
    return tuple(
        ScheduledExchange(source, new[sent], target, new[received], only_put)
        for source, sent, target, received, only_put in exchanges
    )
