"""When each server's gossip timer runs out.

Servers don't report their timers. So the page's are computed by the same class, from the times of the puts, exchanges
and link changes that the cluster does report. Times are milliseconds since the cluster started.
"""

from collections import defaultdict
from collections.abc import Iterable

from node.protocol.gossip_timer import GossipTimer


class GossipTimers:
    """A copy of every server's gossip timer. All are paused at first."""

    def __init__(self, interval: float) -> None:
        """Create the timers. *interval* is in seconds."""
        self.are_running = False
        self._timers: dict[int, GossipTimer] = defaultdict(lambda: GossipTimer(1000 * interval))

    def restart(self, servers: Iterable[int], now: float) -> dict[int, float | None]:
        """Record that these servers have learned something new, and return when their timers run out."""
        due = {}
        for server in servers:
            timer = self._timers[server]
            if not self.are_running or _has_run_out(timer, now):
                timer.clear()
            timer.record_update(now)
            due[server] = timer.due()
        return due

    def pause(self, now: float) -> None:
        """Stop the timers, and forget those that have run out."""
        self.are_running = False
        for server in [server for server, timer in self._timers.items() if _has_run_out(timer, now)]:
            del self._timers[server]

    def resume(self, now: float) -> dict[int, float | None]:
        """Start the pending timers afresh, and return when they run out."""
        due = self.restart(self._timers, now)
        self.are_running = True
        return due


def _has_run_out(timer: GossipTimer, now: float) -> bool:
    due = timer.due()
    return due is not None and due <= now
