"""Sub-batches for tests that call a server directly."""

import msgpack

from base.formats.messages import Columns, Operation
from node.protocol.batches.messages import END
from vector_clock import NodeClock

ONLY, FIRST_OF_TWO, SECOND_OF_TWO = (0, END), (0, 0), (1, END)
"""The turns of a server's sub-batches in a batch without moves."""


def pack_columns(operations: list[Operation]) -> Columns:
    """Pack one or more operations of one session, as the master and a client do together."""
    keys, values, timestamps, _, clocks = zip(*operations, strict=True)
    clock = next(filter(None, clocks), NodeClock())
    return Columns(*map(msgpack.packb, (keys, (values, timestamps), clock.to_wire())))
