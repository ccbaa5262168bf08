"""Decode the trace event `executed`: the operations that a server ran, and the vector clock of each put."""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Any, NamedTuple

import msgpack

from base.formats.messages import Write
from vector_clock import VectorClock


class Executed(NamedTuple):
    """One operation at a server."""

    timestamp: int
    key: bytes
    result: Write | bytes | str
    """The write of a put. For a get, the value or "ERR_KEY"; in releases up to 0.4.0 also "ERR_DEP"."""


def read_clock(numbers: Sequence[int]) -> VectorClock:
    """Decode a clock in a trace. Raises ValueError or TypeError if it is malformed."""
    return _read_clock(tuple(numbers))


_read_clock = lru_cache(maxsize=256)(VectorClock.from_wire)  # a clock passes through several processes unchanged


def read_executed(details: Mapping[str, Any]) -> list[Executed]:
    """Return the operations of an `executed` event in script order."""
    read_part = _read_part if "clock" in details else _read_old_part
    operations = [
        executed
        for _, asked, answers in details["parts"]
        for executed in read_part(msgpack.unpackb(asked), msgpack.unpackb(answers))
    ]
    return sorted(operations, key=lambda executed: executed.timestamp)


def _read_part(operations: list[Any], answers: list[Any]) -> Iterator[Executed]:
    """Decode the operations of one client."""
    past = VectorClock()
    for (key, value, timestamp, *_), answer in zip(operations, answers, strict=True):  # 0.4.0 has a fourth field
        if value is None:
            yield Executed(timestamp, key, answer if isinstance(answer, str) else answer[0])
            continue
        *dot, numbers = answer
        if numbers is not None:  # otherwise it is the same as in the previous put
            past = read_clock(numbers)
        yield _put(timestamp, key, value, dot, past)


def _put(timestamp: int, key: bytes, value: bytes, dot: Sequence[int], past: VectorClock) -> Executed:
    server, incarnation, counter = dot
    return Executed(timestamp, key, Write(key, value, timestamp, server, incarnation, counter, past.pack()))


# -- traces of releases up to 0.3.0 ------------------------------------------------------------------------
#
# They have only the dot of a put. In those releases, servers and clients had no clocks. A write's clock was its dot,
# merged with the clocks of the versions of its key that its session had seen, and then pruned.

MAX_OLD_ENTRIES = 20
"""The size above which a clock was pruned."""


def _read_old_part(operations: list[Any], answers: list[Any]) -> Iterator[Executed]:
    """Decode the operations of one client, and rebuild the clocks of its puts."""
    session: dict[bytes, VectorClock] = {}  # key -> the merged clocks of the versions seen
    for (key, value, timestamp, seen), answer in zip(operations, answers, strict=True):
        if key not in session:
            session[key] = VectorClock() if seen is None else _old_clock(seen[1:4], seen[4])
        if value is not None:
            session[key] = _pruned(session[key].merge(VectorClock.from_wire(answer)))
            yield _put(timestamp, key, value, answer, session[key])
        elif isinstance(answer, str):
            yield Executed(timestamp, key, answer)
        else:
            found, _, dot, past = answer
            session[key] = _pruned(session[key].merge(_old_clock(dot, past)))
            yield Executed(timestamp, key, found)


def _old_clock(dot: Sequence[int], past: Sequence[int]) -> VectorClock:
    """Return the clock of a version. An empty *past* stood for the dot alone."""
    return VectorClock.from_wire(past or dot)


def _pruned(clock: VectorClock) -> VectorClock:
    """Drop the oldest past incarnations from a clock that has too many entries."""
    surplus = len(clock.entries) - MAX_OLD_ENTRIES
    if surplus <= 0:
        return clock
    ended = [dot for dot, following in pairwise(clock.entries) if dot.replica.server == following.replica.server]
    dropped = set(sorted(ended, key=lambda dot: dot.replica.incarnation)[:surplus])
    return VectorClock(dot for dot in clock.entries if dot not in dropped)
