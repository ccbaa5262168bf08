"""A client's side of a batch: it updates the session from each reply, and can undo that."""

import msgpack

from base.formats.messages import Columns, GetAnswer, Reply
from node.protocol.batches.messages import ANSWER_BYTES
from node.protocol.session import Session
from vector_clock import NodeClock, Version


class ClientBatch:
    """One session's share of a batch. For each sub-batch in turn, call `begin`, send the columns, and `receive`."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._begun: list[tuple[list[bytes], dict[bytes, Version], NodeClock]] = []
        """For each sub-batch: its keys, and the session's versions of them and its clock before it."""
        self._reply_bytes = 0
        self.answers: list[GetAnswer] = []
        """The answers to the gets so far."""

    @property
    def is_full(self) -> bool:
        """Whether the batch must be aborted rather than continued, since all answers must fit in one message."""
        return self._reply_bytes > ANSWER_BYTES

    def begin(self, keys: bytes, payload: bytes) -> Columns:
        """Return the columns of the next sub-batch, with the clock that the replies so far have left."""
        unpacked: list[bytes] = list(msgpack.unpackb(keys))
        self._begun.append((unpacked, self._session.versions(unpacked), self._session.clock))
        return Columns(keys, payload, msgpack.packb(self._session.clock.to_wire()))

    def receive(self, reply: bytes) -> list[GetAnswer]:
        """Update the session from the packed reply to the latest sub-batch, and return the answers to its gets."""
        keys, _, _ = self._begun[-1]
        gets = self._session.receive(keys, Reply.unpack(reply))
        self.answers += gets
        self._reply_bytes += len(reply)
        return gets

    def undo(self) -> None:
        """Restore the session to its state before the batch."""
        while self._begun:
            keys, versions, clock = self._begun.pop()
            self._session.restore(keys, versions)
            self._session.clock = clock
