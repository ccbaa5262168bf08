"""What the three sides of a batch agree on: its sizes, and the form of a sub-batch."""

from base.formats.validation import MAX_NUMBER

BATCH_BYTES = 1 << 20
"""The approximate maximum size of the keys and values in a batch."""

ANSWER_BYTES = 16 << 20
"""The approximate limit on the values and clocks that one server returns for a batch. Above it, the server aborts."""

Turn = tuple[int, int]
"""A sub-batch's place at its server: (number, until). A server's sub-batches are numbered from 0, in script order.

Once this one and all with lower numbers have arrived, the server may decide the commands with timestamps below `until`.
"""

END = MAX_NUMBER
"""The `until` of a server's last sub-batch, which lets it decide everything."""

WireSubBatch = tuple[int, Turn, bytes, bytes]
"""A sub-batch as its client gets it: its server, its turn, and the keys and the payload of `messages.Columns`."""
