"""When a server gossips: how long it waits with its news, so that a burst of writes is passed on at once.

May live here: the decision whether it is time, and how long a silent neighbour is waited for. May not: with whom to
gossip (router.py); what is exchanged (protocol/peer.py); sockets, threads or the time of day. Times are handed in, in seconds
of any clock that does not go backwards.

Gossip is driven by news, as in rumour mongering (Demers et al., 1987, "Epidemic algorithms for replicated database
maintenance"). A server that has learnt something new exchanges updates with its neighbours, and a server without news
stays silent. It waits until nothing new has reached it for one interval, so that a burst of writes leads to one
exchange and not to a thousand. It gossips after five intervals at the latest, so that a stream of writes that never
pauses does not hold it up for ever.
"""

from __future__ import annotations

INTERVAL_SECONDS = 1.0
"""The gossip interval, unless --gossip-interval says otherwise."""

PATIENCE_INTERVALS = 5
"""After how many intervals news is passed on, even if there is still more arriving."""

GOSSIP_TIMEOUT_SECONDS = 2.0
"""How long a neighbour may be silent in gossip before it is the turn of the others. It is asked again later."""


class GossipTimer:
    """Decides when the news of a server is to be passed on."""

    def __init__(self, interval: float) -> None:
        """*interval* is in seconds, and above 0."""
        self._interval = interval
        self._first: float | None = None  # when the oldest news that is still to be passed on has arrived
        self._last = 0.0

    def add_news(self, now: float) -> None:
        """Note that something new has reached the server."""
        if self._first is None:
            self._first = now
        self._last = now

    def due(self) -> float | None:
        """The time at which the news is to be passed on; None if there is no news."""
        if self._first is None:
            return None
        return min(self._last + self._interval, self._first + PATIENCE_INTERVALS * self._interval)

    def clear(self) -> None:
        """Note that the news is being passed on. Only what arrives from now on is news."""
        self._first = None
