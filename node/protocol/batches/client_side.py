"""A client's side of a batch: it updates the session from each reply, and can undo that."""

from __future__ import annotations

import msgpack

from base.formats.messages import Columns, GetAnswer, Reply
from node.protocol.batches.messages import ANSWER_BYTES
from node.protocol.session import Session


class SubBatch:
    """Consecutive commands of one session that go to one server."""

    def __init__(self, session: Session, keys: bytes, payload: bytes) -> None:
        """Add the session's clock to the columns from the master. Only the keys are unpacked."""
        self._session = session
        self._keys: list[bytes] = list(msgpack.unpackb(keys))
        self._versions, self._clock = session.versions(self._keys), session.clock
        self.columns = Columns(keys, payload, msgpack.packb(self._clock.to_wire()))

    def receive(self, reply: bytes) -> list[GetAnswer]:
        """Update the session from the server's packed reply, and return the answers to the gets."""
        return self._session.receive(self._keys, Reply.unpack(reply))

    def undo(self) -> None:
        """Restore the session to its state before this sub-batch."""
        self._session.restore(self._keys, self._versions)
        self._session.clock = self._clock


class ClientBatch:
    """One session's share of a batch. For each sub-batch in turn, call `begin`, send the columns, and `receive`."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._begun: list[SubBatch] = []
        self._reply_bytes = 0
        self.answers: list[GetAnswer] = []
        """The answers to the gets so far."""

    @property
    def is_full(self) -> bool:
        """Whether the batch must be aborted rather than continued, since all answers must fit in one message."""
        return self._reply_bytes > ANSWER_BYTES

    def begin(self, keys: bytes, payload: bytes) -> Columns:
        """Return the columns of the next sub-batch, with the clock that the replies so far have left."""
        self._begun.append(SubBatch(self._session, keys, payload))
        return self._begun[-1].columns

    def receive(self, reply: bytes) -> list[GetAnswer]:
        """Update the session from the packed reply to the latest sub-batch, and return the answers to its gets."""
        gets = self._begun[-1].receive(reply)
        self.answers += gets
        self._reply_bytes += len(reply)
        return gets

    def undo(self) -> None:
        """Restore the session to its state before the batch."""
        while self._begun:
            self._begun.pop().undo()
