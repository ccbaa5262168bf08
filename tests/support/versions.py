"""Build versions for tests."""

from __future__ import annotations

from collections.abc import Iterable

from vector_clock import Dot, VectorClock, Version


def version_of(timestamp: int, dot: Dot, past: Iterable[Dot] = ()) -> Version:
    """Return the version of a write with this dot, by a session that had seen the dots in *past*."""
    clock = VectorClock(past).with_dot(dot)
    return Version(timestamp, *dot.replica, dot.counter, () if clock.entries == (dot,) else clock.to_wire())
