"""Versions of writes, for tests that make some of their own."""

from __future__ import annotations

from collections.abc import Iterable

from vector_clock import Dot, VectorClock, Version


def version_of(timestamp: int, dot: Dot, past: Iterable[Dot] = ()) -> Version:
    """The version of a write with this dot, whose author had seen these others."""
    clock = VectorClock(past).with_dot(dot)
    return Version(timestamp, *dot.replica, dot.counter, () if clock.entries == (dot,) else clock.to_wire())
