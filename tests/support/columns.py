"""Sub-batches for tests that call a server directly."""

from __future__ import annotations

import msgpack

from base.formats.messages import Columns, Operation
from vector_clock import NodeClock


def pack_columns(operations: list[Operation]) -> Columns:
    """Pack one or more operations of one session, as the master and a client do together."""
    keys, values, timestamps, _, clocks = zip(*operations, strict=True)
    clock = next(filter(None, clocks), NodeClock())
    return Columns(*map(msgpack.packb, (keys, (values, timestamps), clock.to_wire())))
