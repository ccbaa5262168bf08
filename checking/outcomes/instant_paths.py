"""Find the gossip paths that a script can force: those whose exchanges have no delay, and lie between two commands.

search.py's argument for one path per answer holds for these too, but most of its rules for dropping paths don't, since
they rely on delays. One rule remains. Postponing an exchange makes no server know more, until it passes a put, a
stabilize, a `gossip` command, a broken link or another exchange. So only the instants just before those are tried.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Iterator
from operator import attrgetter

from checking.outcomes.knowledge import Chain, Knowledge, Projection, ScheduledExchange
from checking.outcomes.network import Network
from checking.outcomes.plan import GAP, Plan


def between_commands(plan: Plan, time: int) -> int:
    """Return *time* if it lies between two commands, and otherwise the last instant before its command."""
    while plan.event_lines[time // GAP] == plan.event_lines[time // GAP + 1]:
        time = time // GAP * GAP - 1
    return time


def is_instant(plan: Plan, exchange: ScheduledExchange) -> bool:
    """Return whether a gossip command can stand for an exchange."""
    is_delayed = exchange.sent != exchange.received
    return not is_delayed and not exchange.only_put and between_commands(plan, exchange.sent) == exchange.sent


def serialize_times(exchanges: Chain) -> Chain:
    """Like `normalize_times` for instant exchanges, but give each a time of its own, so that others fit in between."""
    serialized: list[ScheduledExchange] = []
    time = 0
    for exchange in sorted(exchanges, key=attrgetter("sent")):
        time = max(time, exchange.sent // GAP * GAP) + 2
        serialized.append(exchange._replace(sent=time, received=time))
    return tuple(serialized)


class InstantPathFinder[Result]:
    """Like `PathFinder`, for instant exchanges. *exchanges* are those that the run has already."""

    def __init__(
        self,
        network: Network,
        projection: Projection,
        knowledge: Knowledge,
        attempt: Callable[[Chain], Result | None],
        exchanges: Chain,
    ) -> None:
        self._network = network
        self._projection = projection
        self._knowledge = knowledge
        self._attempt = attempt
        self._before_exchanges = {exchange.sent - 1 for exchange in exchanges}

    def to(self, server: int, time: int, wanted: int) -> Iterator[Result]:
        """Yield the result of each path that brings one of the puts *wanted* to *server*, the shortest first."""
        instants = self._instants(max(self._projection.first_time(wanted), self._projection.epoch_at(time).start), time)
        suffixes: deque[Chain] = deque([()])
        while suffixes:
            suffix = suffixes.popleft()
            target, until = (suffix[0].source, suffix[0].sent) if suffix else (server, time)
            visited = {server, *(exchange.source for exchange in suffix)}
            for instant in reversed(instants[: bisect_right(instants, until)]):
                for source in self._network.links[target]:
                    if source not in visited and self._network.is_linked(source, target, instant, instant):
                        path = (ScheduledExchange(source, instant, target, instant), *suffix)
                        if (result := self._attempt(path)) is not None:
                            suffixes.append(path)
                            if self._knowledge.at(source, instant) & wanted:
                                yield result

    def _instants(self, start: int, end: int) -> list[int]:
        """Return the instants worth trying between two times, in order."""
        plan = self._projection.plan
        events = [end, *self._projection.put_times(start, end), *self._network.breaks(start, end)]
        first, last = (bisect_left(plan.replications, time, key=attrgetter("time")) for time in (start, end))
        events += [step.time for step in plan.replications[first:last]]
        instants = {between_commands(plan, time - 1) for time in events} | self._before_exchanges
        return sorted(instant for instant in instants if start < instant < end)
