"""The master's hybrid logical clock, which issues all timestamps. This module does no I/O.

Each timestamp is the wall-clock time in microseconds or the previous timestamp plus one, whichever is larger.
Timestamps thus increase strictly, even within one microsecond or when the system clock is set back. With persisted data
this must also hold across runs, so the clock saves an upper bound to disk before it issues a timestamp, and the next
master starts above it. The bound is reserved well ahead and rarely needs rewriting.
"""

from collections.abc import Callable

RESERVE_AHEAD = 10_000_000
"""How far ahead of the current timestamp the master's clock reserves its bound, in microseconds."""


class HybridClock:
    """A source of strictly increasing timestamps that never lag behind the wall clock."""

    def __init__(
        self,
        now: Callable[[], int],
        bound: int = 0,
        reserve: Callable[[int], None] | None = None,
    ) -> None:
        """Create a clock that reads the wall-clock time from *now*, in microseconds since 1970.

        Timestamps start above *bound*, the upper bound that the previous run saved. *reserve* is called with each new
        bound, and must save it to disk before returning. Omit both if timestamps need not increase across runs.
        """
        self._now = now
        self._last = bound
        self._bound = bound
        self._reserve = reserve

    @property
    def latest(self) -> int:
        """An upper bound of all timestamps so far, which is less than all future ones."""
        return self._last

    def next(self, count: int = 1) -> int:
        """Issue *count* consecutive timestamps and return the first. If *reserve* raises, none is issued."""
        first = max(self._last + 1, self._now())
        last = first + count - 1
        if self._reserve is not None and last > self._bound:
            bound = last + RESERVE_AHEAD
            self._reserve(bound)
            self._bound = bound
        self._last = last
        return first

    def observe(self, timestamp: int) -> None:
        """Ensure that all future timestamps are larger than *timestamp*."""
        self._last = max(self._last, timestamp)

    def release(self) -> None:
        """Give back the unused part of the reservation, so that the next run need not start ahead of the wall clock."""
        if self._reserve is not None and self._last < self._bound:
            self._bound = self._last
            self._reserve(self._bound)
