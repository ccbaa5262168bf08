"""A server's side of a batch: it collects the sub-batches, and puts their operations into script order."""

from bisect import bisect_left
from operator import attrgetter

from base.formats.messages import Operation, Reply
from model import Decision
from node.protocol.batches.messages import END, Turn

_timestamp_of = attrgetter("timestamp")


class ServerBatch:
    """One server's share of a batch."""

    def __init__(self, batch_id: int) -> None:
        self.batch_id = batch_id
        self.sub_batches: dict[int, list[Operation]] = {}
        """Session -> the operations of its latest sub-batch."""
        self.has_puts = False
        self.decision: Decision | None = None
        """What has been decided, until the batch is aborted, committed or discarded."""
        self.reply_bytes = 0
        self.replies: dict[int, bytes] = {}
        """Session -> the packed reply to its latest sub-batch, once that may be sent."""
        self.is_logged = False
        self.closed = False
        """Whether the batch has been logged or aborted. A closed batch accepts no more sub-batches."""
        self._next_number = 0  # of the first sub-batch that is still missing
        self._early_turns: dict[int, int] = {}  # number -> until, for the sub-batches that have overtaken it
        self._until = 0  # all operations below this timestamp have arrived
        self._undecided: list[Operation] = []
        self._partial_replies: dict[int, Reply] = {}  # by session

    @property
    def is_complete(self) -> bool:
        """Whether all sub-batches have arrived."""
        return self._until == END

    def add(self, session: int, turn: Turn, operations: list[Operation]) -> bool:
        """Add a session's sub-batch. Return whether more operations are now ready to be decided."""
        self.sub_batches[session] = operations
        self.replies.pop(session, None)
        self.has_puts = self.has_puts or any(operation.value is not None for operation in operations)
        self._undecided += operations
        number, until = turn
        self._early_turns[number] = until
        before = self._until
        while self._next_number in self._early_turns:
            self._until = self._early_turns.pop(self._next_number)
            self._next_number += 1
        return self._until > before

    def take_ready(self) -> list[Operation]:
        """Return the undecided operations that no missing sub-batch can precede, in script order."""
        operations = self._undecided
        if len(self.sub_batches) > 1:
            operations.sort(key=_timestamp_of)
        ready = bisect_left(operations, self._until, key=_timestamp_of)
        self._undecided = operations[ready:]
        return operations[:ready]

    def record(self, decision: Decision) -> dict[int, Reply]:
        """Record the decision on the operations from `take_ready`. Return the replies that it completes."""
        self.decision = decision
        complete: dict[int, Reply] = {}
        for session, reply in decision.replies.items():
            earlier = self._partial_replies.pop(session, None) or Reply([], [], reply.clock)
            so_far = Reply([*earlier.values, *reply.values], [*earlier.versions, *reply.versions], reply.clock)
            is_whole = len(so_far.values) == len(self.sub_batches[session])
            (complete if is_whole else self._partial_replies)[session] = so_far
        self.reply_bytes += sum(map(reply_bytes, complete.values()))
        return complete

    def close(self) -> None:
        """Accept no more sub-batches. This aborts the batch unless it is logged."""
        self.closed = True
        if not self.is_logged:
            self.decision = None


def reply_bytes(reply: Reply) -> int:
    """Return the total size of the values and of the distinct clocks in a reply."""
    pasts = {version.past for version in reply.versions if version is not None}
    return sum(map(len, filter(None, reply.values))) + sum(map(len, pasts))


class ServerBatches:
    """A server's latest batch. `Peer` prepares, commits and discards it."""

    def __init__(self) -> None:
        self.latest = ServerBatch(0)  # a placeholder: real ids are above 0

    @property
    def exchanges_paused(self) -> bool:
        """Whether a batch is prepared, if only in part, so that exchanges and single operations must wait."""
        return self.latest.decision is not None

    def open(self, batch_id: int) -> ServerBatch | None:
        """Return the batch for an arriving sub-batch, or None if the sub-batch must be rejected.

        An id above the latest starts a new batch, unless the latest is still prepared.
        """
        if batch_id > self.latest.batch_id and self.latest.decision is None:
            self.latest = ServerBatch(batch_id)
        return self.latest if self.latest.batch_id == batch_id and not self.latest.closed else None

    def close(self, batch_id: int) -> Decision | None:
        """Reject a batch's sub-batches from now on, even if none has arrived. Return its decision if it is logged."""
        if (batch := self.open(batch_id)) is not None:
            batch.close()
        return self.latest.decision if self.latest.batch_id == batch_id else None
