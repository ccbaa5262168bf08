"""Build versions for tests."""

from collections.abc import Iterable

from hypothesis import strategies as st

from base.formats.messages import Write
from vector_clock import Dot, Replica, VectorClock, Version

History = tuple[list[Write], dict[Write, frozenset[Write]]]
"""Writes, and for each the explicit set of those that happened before it."""


def version_of(timestamp: int, dot: Dot, past: Iterable[Dot] = ()) -> Version:
    """Return the version of a write with this dot, by a server that had heard of the dots in *past*."""
    return Version(timestamp, *dot.replica, dot.counter, VectorClock(past).pack())


@st.composite
def causal_writes(draw: st.DrawFn) -> History:
    """Draw writes to the key k by four servers that sometimes hear from each other, with arbitrary timestamps."""
    heard: list[frozenset[Write]] = [frozenset()] * 4
    merged = heard.copy()  # as of each server's last merge, so that writes share a past as real ones do
    pasts: dict[Write, frozenset[Write]] = {}
    for number in range(draw(st.integers(1, 12))):
        server = draw(st.integers(0, 3))
        for source in draw(st.lists(st.integers(0, 3), max_size=2)):
            merged[server] = heard[server] = heard[server] | heard[source]
        dot = Dot(Replica(server, 1), 1 + sum(write.server == server for write in pasts))
        past = sorted(write.dot for write in merged[server])
        write = Write(b"k", b"%d" % number, *version_of(draw(st.integers(1, 9)), dot, past))
        pasts[write] = heard[server]
        heard[server] |= {write}
    return list(pasts), pasts
