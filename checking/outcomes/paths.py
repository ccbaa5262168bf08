"""Find the gossip paths by which a put can reach a server.

A *path* is a chain of exchanges that carries a put from a server that knows it to one that needs it. Only some paths
must be tried to find every answer; search.py says which, and why they suffice. The search for the shortest schedule
tries the others too. Paths are built backwards, from the server that needs the put.
"""

from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from checking.outcomes.knowledge import Chain, Knowledge, Projection, ScheduledExchange, after_newest
from checking.outcomes.network import Network
from checking.outcomes.plan import Interval


class _Suffix(NamedTuple):
    """The final part of a path. Its first server, *path[-1]*, must receive the put between *since* and *until*."""

    path: tuple[int, ...]
    """The servers, from the destination backwards."""
    since: int
    until: int
    exchanges: Chain = ()
    link_start: int = 0
    """The time at which the link of the first exchange came up."""

    def prepend(self, exchange: ScheduledExchange) -> Chain:
        """Return the exchanges with another before them. The following one is sent as early as possible."""
        if not self.exchanges:
            return (exchange,)
        following = self.exchanges[0]._replace(sent=max(exchange.received, self.link_start + 1))
        return (exchange, following, *self.exchanges[1:])


class PathFinder[Result]:
    """Finds the gossip paths by which some of a set of puts can reach a server."""

    def __init__(
        self,
        network: Network,
        projection: Projection,
        knowledge: Knowledge,
        attempt: Callable[[Chain], Result | None],
        spend: Callable[[int], None],
        *,
        longest: float,
        with_surplus: bool,
    ) -> None:
        """Search for paths of at most *longest* exchanges, charging each step to *spend*.

        *attempt* returns the result of a path, or None if it makes a server know too much. *with_surplus* adds paths
        that deliver more than necessary, which may make other exchanges unnecessary.
        """
        self._projection = projection
        self._network = network
        self._knowledge = knowledge
        self._attempt = attempt
        self._spend = spend
        self._longest = longest
        self._with_surplus = with_surplus

    def to(self, server: int, time: int, wanted: int) -> Iterator[Result]:
        """Yield the result of each path worth trying that brings one of the puts *wanted* to *server* before *time*."""
        return self._before(_Suffix((server,), 0, time - 1), wanted, self._network.servers)

    def _before(self, end: _Suffix, wanted: int, sources: Collection[int]) -> Iterator[Result]:
        """Yield the results of the paths that finish with an exchange from one of *sources*, and then *end*."""
        if len(end.path) > self._longest:
            return
        written = self._projection.first_time(wanted)
        indirect = self._indirect_sources(end, written)
        for source in self._network.links.get(end.path[-1], ()):
            if source in sources and source not in end.path:
                for interval in self._network.intervals(source, end.path[-1], max(written, end.since), end.until):
                    sent, received = max(written, interval.start + 1), min(end.until, interval.end - 1)
                    if max(sent, end.since) <= received:
                        sent = max(sent, self._network.last_stabilize(received))
                        hop = ScheduledExchange(source, sent, end.path[-1], received)
                        yield from self._over(hop, interval, end, wanted, indirect - {source})

    def _indirect_sources(self, end: _Suffix, written: int) -> set[int]:
        """Return the servers that may need a relay to reach the first server of *end* with a put of this time."""
        return {
            server
            for server, runs in self._network.servers.items()
            if server not in end.path and runs[0].start < end.until and written < runs[-1].end
            if self._with_surplus or not self._network.is_linked(server, end.path[-1], written, end.until)
        }

    def _over(
        self, hop: ScheduledExchange, interval: Interval, end: _Suffix, wanted: int, indirect: set[int]
    ) -> Iterator[Result]:
        """Yield the results of the paths that reach *end* by *hop*, or by the same exchange sent later.

        The source of *hop* may relay what it gets from the servers *indirect*.
        """
        self._spend(1)
        source, _, target, received, _ = hop
        if not indirect and not (wanted := wanted & self._knowledge.at(source, received)):
            return
        unsent, since = wanted, 0  # sending each put as early as possible is enough
        for start, last, known in self._periods(hop, is_relay=bool(indirect)):
            exchange = ScheduledExchange(source, start, target, received)
            if not self._is_needed(exchange, end):
                break  # nor is any that is sent later
            delivered = known & (wanted if self._with_surplus else unsent)
            unsent = wanted & ~known if self._with_surplus else after_newest(unsent, known)
            relayed = unsent & self._projection.written(last) if indirect else 0
            if delivered or relayed:
                result = self._attempt(self._restrict(end.prepend(exchange), delivered))
                if result is None and not self._projection.is_chunked:
                    break  # one that is sent later, or relays something, carries even more
                if delivered and result is not None:
                    yield result
            exchange = ScheduledExchange(source, last, target, received)
            if relayed and self._is_needed(exchange, end):
                longer = _Suffix((*end.path, source), since, last, end.prepend(exchange), interval.start)
                yield from self._before(longer, relayed, indirect)
            if not (unsent or self._with_surplus):
                break
            since = last + 1

    def _periods(self, hop: ScheduledExchange, is_relay: bool) -> Iterator[tuple[int, int, int]]:
        """Split the time of *hop* wherever its source learns something. Yield (start, last instant, knowledge).

        A relay's time is also split at the deadlines of other paths that may cross it. Those need a third neighbour.
        """
        source, start, target, until, _ = hop
        while start <= until:
            end = min(self._knowledge.next_change(source, start), until + 1)
            if is_relay and self._network.count_neighbours(source, start, end) > 2:
                others = (other for other in self._network.onward_relays(source) if other != target)
                changes = (self._knowledge.next_change(other, start) for other in others)
                end = min(end, self._network.next_break(start), *changes)
            yield start, int(end) - 1, self._knowledge.at(source, start)
            start = int(end)

    def _is_needed(self, exchange: ScheduledExchange, end: _Suffix) -> bool:
        """Return False if the source could skip this hop and send directly to the next target at the same times."""
        if self._with_surplus or not end.exchanges:
            return True
        onward = end.exchanges[0]
        return not self._network.is_linked(exchange.source, onward.target, exchange.sent, onward.received)

    def _restrict(self, chain: Chain, puts: int) -> Chain:
        """Restrict a path to the newest of *puts* if exchanges are split into chunks."""
        if not self._projection.is_chunked or not puts:
            return chain
        return tuple(exchange._replace(only_put=1 << puts.bit_length() - 1) for exchange in chain)
