"""The encoding of a delta: the answer to a pull, and the body of a record in a log or snapshot.

A delta is a msgpack array of four fields:

    | field   | content                                                                                          |
    |---------|--------------------------------------------------------------------------------------------------|
    | writes  | seven columns, or none: keys, values, timestamps, servers, incarnations, counters, and for each  |
    |         | write an index into `pasts`                                                                      |
    | pasts   | each distinct `Version.past`, once                                                               |
    | context | `Context.to_wire`, or nil                                                                        |
    | clock   | `NodeClock.to_wire` of a clock that covers the writes. Nil in the record of a server's own puts, |
    |         | where it would repeat the clock of the last write                                                |

No delta refers to another, so each record stays readable if an earlier one is corrupt.

Stores of format 1, and traces from the same releases, have two fields: a row for each write, with its clock as a flat
list; and a context whose cloud lists every counter. Those writes keep their clocks, which cover only one key, and
include the write's own dot. They are replayed by timestamp, since neither their clocks nor their dots order them: some
of those releases accepted late puts.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import msgpack

from base.formats.limits import MAX_KEY, MAX_VALUE
from base.formats.messages import Write, shared_past
from base.formats.validation import check_bytes, check_numbers, checker, decoder
from vector_clock import Context, Dot, NodeClock, Replica, VectorClock, WireContext


class Delta(NamedTuple):
    """Writes, with the context and the vector clock of the replica that they come from."""

    writes: list[Write]
    context: Context | None = None
    clock: NodeClock | None = None


class Format1Delta(Delta):
    """A delta of format 1. Its clocks can't tell which writes are obsolete: only its timestamps can."""


def pack_delta(writes: Iterable[Write], context: Context | None = None, clock: NodeClock | None = None) -> bytes:
    """Serialize a delta."""
    columns = list(zip(*writes, strict=True))
    indexes: dict[bytes, int] = {}
    if columns:
        indexes = {past: index for index, past in enumerate(dict.fromkeys(columns[-1]))}
        columns[-1] = tuple(map(indexes.get, columns[-1]))
    packed: bytes = msgpack.packb((columns, list(indexes), context and context.to_wire(), clock and clock.to_wire()))
    return packed


@decoder
def unpack_delta(packed: bytes, from_disk: bool = False) -> Delta:
    """Deserialize a delta. Raises ValueError or TypeError if it is malformed.

    A delta *from_disk* may have format 1. It is not validated in detail: it was validated on arrival, and a checksum
    has protected it since.
    """
    fields = msgpack.unpackb(packed, use_list=False)
    if from_disk and len(fields) == 2:
        return _from_format_1(*fields)
    columns, pasts, context, clock = fields
    if not from_disk:
        _validate(columns, pasts, context)
    writes = []
    if columns:
        keys, values, timestamps, servers, incarnations, counters, indexes = columns
        shared = list(map(shared_past, pasts))
        rows = zip(
            keys, values, timestamps, servers, incarnations, counters, map(shared.__getitem__, indexes), strict=True
        )
        writes = list(map(Write._make, rows))
    return Delta(
        writes,
        None if context is None else Context.from_wire(context),
        None if clock is None else NodeClock.from_wire(clock),
    )


def _validate(columns: Any, pasts: Any, context: Any) -> None:
    if {type(columns), type(pasts), *map(type, columns)} != {tuple} or not _is_context(context):
        raise ValueError("not a delta")
    if columns:
        keys, values, timestamps, servers, incarnations, counters, indexes = columns
        check_bytes(keys, MAX_KEY)
        check_bytes(values, MAX_VALUE)
        for column in timestamps, servers, incarnations, counters, indexes:
            check_numbers(column)
        if 0 in counters or max(indexes, default=0) >= len(pasts):
            raise ValueError("not versions")
    for past in pasts:
        VectorClock.validate(past)


_is_context = checker(WireContext | None)


def _from_format_1(rows: Sequence[Any], old_context: Sequence[Any] | None) -> Delta:
    """Convert a delta of format 1. Its clock is the merge of the clocks of all its writes."""
    writes = [Write._make((*row[:-1], shared_past(msgpack.packb(row[-1])))) for row in rows]
    vector = VectorClock(sorted(write.dot for write in writes))  # the last counter of each replica counts
    for past in {write.past for write in writes}:
        vector = vector.merge(VectorClock.unpack(past))
    context = None
    if old_context is not None:
        version_vector, cloud = old_context
        context = Context.from_wire((version_vector, ()))
        for server, incarnation, counters in cloud:
            for counter in counters:
                context.add(Dot(Replica(server, incarnation), counter))
    return Format1Delta(writes, context, NodeClock(vector, max((write.timestamp for write in writes), default=0)))


def take_chunk(writes: Iterator[Write], limit: int) -> list[Write]:
    """Take writes until a delta of them has about *limit* bytes. The chunk ends with the write that reaches it."""
    chunk: list[Write] = []
    pasts: set[bytes] = set()
    size = 0
    for write in writes:
        chunk.append(write)
        size += write.size
        if write.past not in pasts:
            pasts.add(write.past)
            size += len(write.past)
        if size >= limit:
            break
    return chunk


def largest_timestamp_in(packed: bytes) -> int:
    """Return the largest timestamp in a delta from disk, without building its writes. Raises ValueError, TypeError."""
    fields = msgpack.unpackb(packed, use_list=False)
    if len(fields) == 2:  # format 1
        return max((timestamp for _, _, timestamp, *_ in fields[0]), default=0)
    columns, _, _, clock = fields
    _, latest = clock or (None, 0)
    return int(max([latest, *(columns[2] if columns else ())]))
