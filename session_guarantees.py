"""What a session may read: Read Your Writes and Monotonic Reads.

May live here: when a server may answer a get, and what the session has seen afterwards (Terry et al., 1994, "Session
guarantees for weakly consistent replicated data"). May not: which server is asked (protocol/session.py), and what it
holds (model.py).

Theory of operation
-------------------
A server may be behind others. A session must never read a value of a key that is older than one that it has written
(Read Your Writes) or read (Monotonic Reads). Therefore the session remembers, for each key, the *largest* version that
it has seen, in the total order of versions (vector_clock.py), and sends it along with each operation. The server must
hold this version or a larger one. Otherwise it does not answer a get, and the session tries the next server; if none
can answer, that is ERR_DEP. Keys are independent of each other.

In this version, the past is that of all versions of the key that the session has seen: their merged vector clocks. They
are the causal past of its next write to that key. The session never looks into any of it: the server that carries an
operation out says what the session has seen afterwards.
"""

from __future__ import annotations

from formats.messages import Missing, Write
from vector_clock import Version, clock_of, dot_of, flat_past


def readable(standing: Write | None, seen: Version | None) -> Write | Missing:
    """What a session that has *seen* this of a key may read at a server where this write is standing."""
    if standing is None:
        return Missing.KEY if seen is None else Missing.DEPENDENCY
    # Only timestamps are compared: two dots with the same timestamp are the same write, so neither is older.
    if seen is not None and standing.timestamp < seen[0]:
        return Missing.DEPENDENCY
    return standing


def seen_after(seen: Version | None, version: Version) -> Version:
    """What a session has seen of a key once it has read *version* as well."""
    if seen is None or seen == version:
        return version
    largest = max(seen, version)
    return *largest[:4], flat_past(clock_of(seen).merge(clock_of(version)), dot_of(largest))
