"""Build versions for tests."""

from __future__ import annotations

from collections.abc import Iterable

from vector_clock import Dot, VectorClock, Version


def version_of(timestamp: int, dot: Dot, past: Iterable[Dot] = ()) -> Version:
    """Return the version of a write with this dot, by a server that had heard of the dots in *past*."""
    return Version(timestamp, *dot.replica, dot.counter, VectorClock(past).pack())
