"""Model which writes each server knows over time, and by which gossip paths a write can reach a server.

Theory of operation
-------------------
In an exchange, a server merges everything that a neighbour held at one instant, for all keys at once. The reply may
arrive late, or twice, as long as the link stays up. An *exchange* is therefore a pair of times within one interval of a
link: when the source sends its state, and when the target receives it. A server's *knowledge* is a set of puts: those
that it accepted, and those that exchanges and stabilize delivered. For each key it holds the latest of them.

A set of puts is a bit mask in which later puts have higher bits. Union is "or", and the winning version of a key is the
highest bit among that key's puts. A *version* is the number of a put, or 0 for none.

A *path* is a chain of exchanges that carries a version from a server that knows it to one that needs it. Only some
paths must be tried to find every answer; search.py says which, and why they suffice. The search for the shortest
schedule tries the others too.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from checking.outcomes.plan import GAP, Interval, Plan, Put, Stabilize


class ScheduledExchange(NamedTuple):
    """At the time *received*, *target* merges what *source* held at the time *sent*.

    If *only_put* is not 0, the exchange is one chunk of a large transfer and delivers only the put with that number.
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
    events: tuple[Put | Stabilize, ...]


class Knowledge:
    """What each server knows at each time of an epoch, given a set of exchanges."""

    def __init__(self, projection: Projection, epoch: Epoch, exchanges: Sequence[ScheduledExchange]) -> None:
        self._times: dict[int, list[int]] = {}
        self._sets: dict[int, list[int]] = {}
        self._epoch = epoch
        for server in epoch.members:
            self._times[server], self._sets[server] = [epoch.start], [epoch.base]
        points: list[tuple[int, int, Put | Stabilize | None]] = [(event.time, -1, event) for event in epoch.events]
        for number, exchange in enumerate(exchanges):
            points += [(exchange.sent, 2 * number, None), (exchange.received, 2 * number + 1, None)]
        self.size = len(points)
        points.sort(key=lambda point: point[:2])
        carried: dict[int, int] = {}
        for time, number, event in points:
            if isinstance(event, Put):
                self._learn(event.server, time, projection.bit(event.number))
            elif isinstance(event, Stabilize):
                for partition in event.components:
                    known = 0
                    for server in partition:
                        known |= self.now(server)
                    for server in partition:
                        self._learn(server, time, known)
            elif number % 2 == 0:
                exchange = exchanges[number // 2]
                carried[number] = projection.bit(exchange.only_put) if exchange.only_put else self.now(exchange.source)
            else:
                self._learn(exchanges[number // 2].target, time, carried[number - 1])

    def now(self, server: int) -> int:
        """Return what a server knows after the last event replayed."""
        sets = self._sets.get(server)
        return sets[-1] if sets else 0

    def _learn(self, server: int, time: int, known: int) -> None:
        sets = self._sets.get(server)
        if sets is None:
            self._times[server], self._sets[server] = [self._epoch.start], [0]
            sets = self._sets[server]
        if sets[-1] | known != sets[-1]:
            sets.append(sets[-1] | known)
            self._times[server].append(time)

    def at(self, server: int, time: int) -> int:
        """Return what a server knows at *time*, including what it receives at that instant."""
        times = self._times.get(server)
        return self._sets[server][bisect_right(times, time) - 1] if times else 0

    def periods(self, server: int, after: int, until: int) -> Iterator[tuple[int, int, int]]:
        """Yield (start, last instant, knowledge) for each period between two times in which a server learns nothing."""
        times = self._times.get(server)
        if not times:
            yield after + 1, until, 0
            return
        first = bisect_left(times, after + 2) - 1
        end = bisect_right(times, until)
        for index in range(max(first, 0), end):
            last = times[index + 1] - 1 if index + 1 < end else until
            yield max(times[index], after + 1), last, self._sets[server][index]


class Projection:
    """A plan restricted to some of its puts.

    There is one for each key that a script reads, so creating one costs only as much as its own puts.
    """

    def __init__(self, plan: Plan, live: Iterable[Put], gossip: bool, chunk_bytes: int) -> None:
        """Keep the puts in *live*, given in script order. An exchange delivers at most *chunk_bytes* at once."""
        self.plan = plan
        self.live = list(live)
        self.gossip = gossip
        self.is_chunked = plan.bytes_put > chunk_bytes
        self._positions = {put.number: position for position, put in enumerate(self.live)}
        self._masks: dict[bytes, int] = {}
        self._puts: dict[bytes, list[Put]] = {}
        for put in self.live:
            self._puts.setdefault(put.key, []).append(put)
            self._masks[put.key] = self._masks.get(put.key, 0) | self.bit(put.number)
        self._barrier_count = self._count_barriers()
        self._epochs: dict[int, Epoch] = {}
        self._baselines: dict[int, Knowledge] = {}  # by the start of the epoch

    def bit(self, number: int) -> int:
        """Return the set that contains only the put with this number."""
        return 1 << self._positions[number]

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
        earlier_puts = bisect_left(self.live, start, key=_time)
        events = (*_between(self.live, start, end), *_between(self.plan.stabilizes, start, end))
        return Epoch(start, members, (1 << earlier_puts) - 1, events)

    def without_gossip(self, epoch: Epoch) -> Knowledge:
        """Return what the servers know during an epoch if there are no exchanges."""
        if epoch.start not in self._baselines:
            self._baselines[epoch.start] = Knowledge(self, epoch, ())
        return self._baselines[epoch.start]

    def first_above(self, key: bytes, version: int) -> float:
        """Return the time of the first put to *key* after *version*, or infinity."""
        puts = self._puts.get(key, [])
        index = bisect_right(puts, version, key=_number)
        return puts[index].time if index < len(puts) else math.inf

    def newer(self, key: bytes, version: int) -> int:
        """Return the set of the puts to *key* after *version*."""
        older = bisect_right(self.live, version, key=_number)
        return self._masks[key] >> older << older

    def version(self, known: int, key: bytes) -> int:
        """Return the winning version of *key* in the set *known*."""
        length = (known & self._masks.get(key, 0)).bit_length()
        return self.live[length - 1].number if length else 0


def _between(steps: Sequence[Put | Stabilize], start: int, end: float) -> Sequence[Put | Stabilize]:
    """Return the steps that lie strictly between two times."""
    return steps[bisect_right(steps, start, key=_time) : bisect_left(steps, end, key=_time)]


def _time(step: Put | Stabilize) -> int:
    return step.time


def _number(put: Put) -> int:
    return put.number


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


# -- paths -----------------------------------------------------------------------------------------------


class _Suffix(NamedTuple):
    """The final part of a path. It starts at server *path[-1]*, which must hold the version by *until*."""

    path: tuple[int, ...]
    """The servers, from the destination backwards."""
    until: int
    exchanges: Chain = ()
    link_start: int = 0
    """The time at which the link of the first exchange came up."""

    def prepend(self, exchange: ScheduledExchange, interval: Interval) -> _Suffix:
        """Prepend an exchange over one interval of a link, and send the following exchange as early as possible."""
        rest = self.exchanges
        if rest:
            rest = (rest[0]._replace(sent=max(exchange.received, self.link_start + 1)), *rest[1:])
        return _Suffix((*self.path, exchange.source), exchange.sent, (exchange, *rest), interval.start)


class PathFinder:
    """Finds the gossip paths by which a newer version of a key can reach a server."""

    def __init__(
        self,
        projection: Projection,
        knowledge: Knowledge,
        key: bytes,
        spend: Callable[[int], None],
        *,
        longest: float,
        with_surplus: bool,
    ) -> None:
        """Search for paths of at most *longest* exchanges, charging each step to *spend*.

        *with_surplus* adds paths that deliver more than this version needs, which may make other exchanges unnecessary.
        """
        self._spend = spend
        self._projection = projection
        self._links = projection.plan.links
        self._knowledge = knowledge
        self._key = key
        self._longest = longest
        self._with_surplus = with_surplus

    def to(self, server: int, time: int, above: int) -> Iterator[Chain]:
        """Yield the paths worth trying that deliver a version newer than *above* to *server* before *time*."""
        if self._projection.gossip and self._is_written_by(time - 1, above):
            yield from self._before(_Suffix((server,), time - 1), above)

    def _is_written_by(self, time: int, above: int) -> bool:
        """Return whether a version newer than *above* exists at *time*."""
        return self._projection.first_above(self._key, above) <= time

    def _before(self, end: _Suffix, above: int) -> Iterator[Chain]:
        """Yield the paths that finish with *end*."""
        if len(end.path) > self._longest:
            return
        for source, intervals in self._links.get(end.path[-1], {}).items():
            if source not in end.path:
                for interval in intervals:
                    received = min(end.until, interval.end - 1)
                    if interval.start < received:
                        yield from self._over(end, above, source, interval, received)

    def _over(self, end: _Suffix, above: int, source: int, interval: Interval, received: int) -> Iterator[Chain]:
        """Yield the paths that reach *end* by an exchange from *source* that is received at the given time."""
        self._spend(1)
        found: set[int] = set()  # versions already tried: sending each as early as possible is enough
        target = end.path[-1]
        for start, last, known in self._knowledge.periods(source, interval.start, received):
            exchange = ScheduledExchange(source, start, target, received)
            if not self._is_needed(exchange, end):
                break  # nor is any that is sent later
            version = self._projection.version(known, self._key)
            if version > above and (self._with_surplus or version not in found):
                yield self._restrict(end.prepend(exchange, interval).exchanges, version)
            found.add(version)
            if last > interval.start and self._is_written_by(last, max(above, version)):
                exchange = ScheduledExchange(source, last, target, received)
                if self._is_needed(exchange, end):
                    yield from self._before(end.prepend(exchange, interval), max(above, version))

    def _is_needed(self, exchange: ScheduledExchange, end: _Suffix) -> bool:
        """Return False if the source could skip this hop and send directly to the next target at the same times."""
        if self._with_surplus or not end.exchanges:
            return True
        onward = end.exchanges[0]
        intervals = self._links.get(onward.target, {}).get(exchange.source, ())
        return not any(interval.covers(exchange.sent, onward.received) for interval in intervals)

    def _restrict(self, chain: Chain, version: int) -> Chain:
        """Restrict a path to the one version if exchanges are split into chunks."""
        if not self._projection.is_chunked:
            return chain
        return tuple(exchange._replace(only_put=version) for exchange in chain)
