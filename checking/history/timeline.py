"""The topology of a history over time: running servers, links, partitions, and the commands that replicate.

Time is measured in ticks, `TICKS_PER_LINE` to a line of the history. A line takes effect at its first tick, except that
a get asks its servers at successive even ticks. Gossip happens at odd ticks.
"""

from bisect import bisect_right
from collections.abc import Container
from typing import NamedTuple

TICKS_PER_LINE = 1 << 16
"""Enough for a get by a client with 30,000 connections."""

FOREVER = 1 << 62
"""Larger than every tick and every version."""


class LinkIntervals:
    """The open intervals during which two servers were linked, in order."""

    __slots__ = ("ends", "starts")

    def __init__(self) -> None:
        self.starts: list[int] = []
        self.ends: list[int] = []

    def first(self, time: int) -> int:
        """Return the first odd tick at or after *time* at which the link is up."""
        time |= 1
        position = bisect_right(self.ends, time)
        return max(time, self.starts[position] + 1) if position < len(self.starts) else FOREVER

    def first_delivery(self, sent: int, until: int, time: int) -> tuple[int, int] | None:
        """Return the earliest (send, arrival) ticks for a message, or None if it can't be delivered.

        The message must be sent in [*sent*, *until*) and arrive at or after *time*, with the link up throughout.
        """
        sent |= 1
        for position in range(bisect_right(self.ends, sent), len(self.starts)):
            begun = max(sent, self.starts[position] + 1)
            if begun >= until:
                break
            arrived = max(begun, time | 1)
            if arrived < self.ends[position]:
                return begun, arrived
        return None


class Flow(NamedTuple):
    """Each of the *targets* receives what the *sources* hold. In a stabilize, both are the same partition."""

    sources: frozenset[int]
    targets: frozenset[int]


class ReplicationEvent(NamedTuple):
    """A completed stabilize or gossip command."""

    time: int
    flows: list[Flow]
    """Stabilizes share this list as long as the topology stays the same."""


class Timeline:
    """The changes to servers and links. They must be recorded in chronological order."""

    def __init__(self, gossips: bool) -> None:
        """Start with no servers. *gossips* says whether links carry updates outside stabilize."""
        self.first_starts: dict[int, int] = {}
        self.running: set[int] = set()
        self.replications: list[ReplicationEvent] = []
        self.neighbours: dict[int, dict[int, LinkIntervals]] = {}
        """The links that may carry updates outside stabilize. With gossip off, only `burst` adds any."""
        self.gossips = gossips
        self._links: dict[int, set[int]] = {}
        self._lingering: list[tuple[LinkIntervals, int]] = []
        self._partitions: list[Flow] | None = None  # cached until a server or link changes

    def start(self, server: int, time: int) -> None:
        """Start a server and link it to all running servers."""
        self.first_starts.setdefault(server, time)
        self.neighbours.setdefault(server, {})
        self._links[server] = set()
        for other in list(self.running):
            self.link(server, other, time)
        self.running.add(server)
        self._partitions = None

    def stop(self, server: int, time: int) -> None:
        """Stop a server and remove its links."""
        for other in list(self._links[server]):
            self.unlink(server, other, time)
        self.running.discard(server)
        self._partitions = None

    def die(self, server: int, time: int) -> None:
        """Stop a server that was found dead. The time of death is unknown, so its links stay up for now."""
        neighbours = self.neighbours[server]
        lingering = [
            (neighbours[other], len(neighbours[other].ends) - 1) for other in self._links[server] if self.gossips
        ]
        self.stop(server, time)
        for links, last in lingering:
            links.ends[last] = FOREVER
        self._lingering += lingering

    def close_dead_links(self, time: int) -> None:
        """Close the links left up by `die`, at the end of the command that noticed the deaths."""
        for links, last in self._lingering:
            links.ends[last] = time
        self._lingering.clear()

    def link(self, one: int, other: int, time: int) -> None:
        """Link two servers."""
        if other not in self._links[one]:
            self._links[one].add(other)
            self._links[other].add(one)
            self._partitions = None
            if self.gossips:
                self._open(one, other, time)

    def unlink(self, one: int, other: int, time: int) -> None:
        """Break the link between two servers."""
        if self.are_linked(one, other):
            self._links[one].discard(other)
            self._links[other].discard(one)
            self._partitions = None
            if self.gossips:
                self.neighbours[one][other].ends[-1] = time

    def are_linked(self, one: int, other: int) -> bool:
        """Return whether two servers are linked."""
        return other in self._links.get(one, ())

    def burst(self, time: int, among: Container[int] | None = None) -> None:
        """Let the links *among* some servers, or all links, carry updates just before *time* even with gossip off."""
        if not self.gossips:
            for one, others in self._links.items():
                for other in others:
                    if one < other and (among is None or (one in among and other in among)):
                        self._open(one, other, time - 2).ends[-1] = time

    def stabilize(self, time: int) -> None:
        """Record a completed stabilize."""
        self.replications.append(ReplicationEvent(time, self._flows_in_partitions()))

    def pull(self, source: int, target: int, time: int) -> None:
        """Record a completed gossip command."""
        self.replications.append(ReplicationEvent(time, [Flow(frozenset({source}), frozenset({target}))]))

    def is_connected(self) -> bool:
        """Return whether all servers ever started are running and form one partition."""
        servers = len(self.first_starts)
        sizes = [len(flow.sources) for flow in self._flows_in_partitions()]
        return len(self.running) == servers and (servers == 1 or sizes == [servers])

    def _flows_in_partitions(self) -> list[Flow]:
        """Return a flow for each partition with two or more servers."""
        if self._partitions is None:
            left, self._partitions = set(self.running), []
            while left:
                part, frontier = set(), [left.pop()]
                while frontier:
                    server = frontier.pop()
                    part.add(server)
                    frontier += self._links[server] & left
                    left -= self._links[server]
                if len(part) > 1:
                    self._partitions.append(Flow(frozenset(part), frozenset(part)))
        return self._partitions

    def _open(self, one: int, other: int, time: int) -> LinkIntervals:
        links = self.neighbours[one].get(other)
        if links is None:
            links = self.neighbours[one][other] = self.neighbours[other][one] = LinkIntervals()
        links.starts.append(time)
        links.ends.append(FOREVER)
        return links
