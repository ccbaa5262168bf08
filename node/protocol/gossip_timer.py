"""The timer that decides when a server gossips.

Gossip is triggered by updates: a server that has learned something new contacts its neighbours, and an idle server
sends nothing. The timer is debounced. It waits for one interval without further updates, so that a burst of writes
causes one exchange and not a thousand. It fires after five intervals at the latest, so that a steady stream of writes
cannot postpone gossip forever.

Times are passed in, as seconds on a monotonic clock.
"""

INTERVAL_SECONDS = 1.0
"""The default for --gossip-interval."""

MAX_DELAY_INTERVALS = 5
"""The number of intervals after which updates are forwarded even if more keep arriving."""


class GossipTimer:
    """The deadline for forwarding a server's pending updates."""

    def __init__(self, interval: float) -> None:
        """Create a timer with no pending updates. *interval* is in seconds."""
        self._interval = interval
        self._first: float | None = None  # when the oldest pending update arrived
        self._last = 0.0

    def record_update(self, now: float) -> None:
        """Record that the server has learned something new."""
        if self._first is None:
            self._first = now
        self._last = now

    def due(self) -> float | None:
        """Return the time of the next gossip round, or None if no update is pending."""
        if self._first is None:
            return None
        return min(self._last + self._interval, self._first + MAX_DELAY_INTERVALS * self._interval)

    def clear(self) -> None:
        """Record that a gossip round has started for all pending updates."""
        self._first = None
