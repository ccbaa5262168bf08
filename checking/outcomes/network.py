"""Answer the path search's questions about the links of a plan."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from functools import cache
from operator import attrgetter

from checking.outcomes.knowledge import first_after
from checking.outcomes.plan import Interval, Plan, Stabilize

_start, _end = attrgetter("start"), attrgetter("end")


class Network:
    """The links between the servers over time, without those that broke before there was anything to send."""

    def __init__(self, plan: Plan) -> None:
        self._first_put = plan.puts[0].time if plan.puts else 0
        self.links = {
            server: {other: link for other, link in neighbours.items() if link[-1].end > self._first_put}
            for server, neighbours in plan.links.items()
        }
        self.servers = plan.servers
        self._stabilizes = [step.time for step in plan.replications if isinstance(step, Stabilize)]
        self._breaks = sorted({one.end for links in self.links.values() for link in links.values() for one in link})
        self.onward_relays = cache(self._find_onward_relays)

    def intervals(self, one: int, other: int, start: int, end: float) -> Iterator[Interval]:
        """Yield the intervals of a link that end after *start* and begin before *end*."""
        link = self.links.get(one, {}).get(other, ())
        return map(link.__getitem__, range(bisect_right(link, start, key=_end), bisect_left(link, end, key=_start)))

    def is_linked(self, one: int, other: int, first: int, last: int) -> bool:
        """Return whether a link is up all the time from *first* to *last*."""
        return any(self.intervals(one, other, last, first))

    def count_neighbours(self, server: int, start: int, end: float) -> int:
        """Count the servers that are linked to *server* at some time from *start* until just before *end*."""
        return sum(any(self.intervals(server, other, start, end)) for other in self.links[server])

    def next_break(self, time: int) -> float:
        """Return the first time after *time* at which any link breaks, or infinity."""
        return first_after(self._breaks, time)

    def breaks(self, start: int, end: int) -> list[int]:
        """Return the times between two others at which any link breaks."""
        return self._breaks[bisect_right(self._breaks, start) : bisect_left(self._breaks, end)]

    def last_stabilize(self, time: int) -> int:
        """Return the time of the last stabilize up to *time*, or 0."""
        count = bisect_right(self._stabilizes, time)
        return self._stabilizes[count - 1] if count else 0

    def _find_onward_relays(self, server: int) -> list[int]:
        """Return the servers that at some time have a neighbour which *server* can't reach directly."""
        start = max(self._first_put, self.servers[server][0].start)
        return [
            relay
            for relay, neighbours in self.links.items()
            if any(
                not self.is_linked(server, neighbour, max(start, interval.start + 1), interval.end - 1)
                for neighbour, intervals in neighbours.items()
                for interval in intervals
                if neighbour != server and interval.end > start
            )
        ]
