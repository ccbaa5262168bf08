"""A server's part in the two-phase commit of a batch. This module adds the waiting to the logic.

Each client's sub-batch arrives in the thread of its connection. These threads wait for each other, and one that
fills a gap decides for all. Until the master commits or discards the batch, exchanges and single operations wait.
"""

import threading
import time
from collections.abc import Callable

from base.formats.messages import Operation
from base.formats.wal import StorageError, UncertainAppendError
from base.system.deadline import Deadline
from node import store_events
from node.protocol.batches.messages import Turn
from node.protocol.batches.server_side import ServerBatch
from node.protocol.peer import Peer
from vector_clock import LatePutError


class BatchParticipant:
    """Prepares, commits and discards a server's batches. Callers hold the server's lock, which every wait releases."""

    def __init__(
        self,
        peer: Peer,
        lock: threading.Lock,
        timeout: float,
        after_append: Callable[[], None],
        after_commit: Callable[[], None],
    ) -> None:
        """Run batches on *peer*, which *lock* guards.

        Both callbacks run with the lock held: *after_append* when the log may have grown, and *after_commit* when the
        store may have changed.
        """
        self._peer = peer
        self._timeout = timeout
        self._after_append = after_append
        self._after_commit = after_commit
        self._decided = threading.Condition(lock)
        self._ended = threading.Condition(lock)

    def prepare(
        self, batch_id: int, session: int, turn: Turn, operations: list[Operation], has_sync_failure: bool
    ) -> bytes | None:
        """Prepare a session's sub-batch together with the others, and return its reply; None if the batch is aborted.

        Blocks until the sub-batches that the reply depends on have arrived, for at most half the timeout.
        """
        batch = self._peer.batches.open(batch_id)
        if batch is None:
            return None
        try:
            if batch.add(session, turn, operations):
                self._decide(batch, has_sync_failure)
            self._wait(self._decided, lambda: batch.closed or session in batch.replies)
        finally:
            if session not in batch.replies:
                self.abort(batch_id)
        return batch.replies.get(session)

    def _decide(self, batch: ServerBatch, has_sync_failure: bool) -> None:
        """Decide the operations that are ready, or abort the batch."""
        if has_sync_failure and batch.has_puts:
            batch.close()  # only a put that runs alone can report this
            return
        try:
            self._peer.prepare_batch(batch)
        except UncertainAppendError:
            raise  # the master then kills this server, and removes the batch from its log
        except StorageError, LatePutError:
            batch.close()
        if batch.is_logged:
            self._after_append()
            store_events.executed(batch.sub_batches, batch.decision)  # a traced batch has no moves
        self._decided.notify_all()

    def abort(self, batch_id: int) -> None:
        """Stop waiting for the rest of a batch. If it is logged already, it stays prepared."""
        self._peer.batches.close(batch_id)
        self._decided.notify_all()
        self._ended.notify_all()

    def commit(self, batch_id: int) -> None:
        """Apply a prepared batch. Raises ValueError if it is not prepared."""
        self._peer.commit_batch(batch_id, time.monotonic())
        self._after_commit()
        self._ended.notify_all()

    def discard(self, batch_id: int) -> None:
        """Make sure that a batch has no effect. Raises StorageError."""
        self._peer.discard_batch(batch_id)
        self._decided.notify_all()
        self._ended.notify_all()

    def wait_or_refuse(self) -> str | None:
        """Wait while a batch is prepared, but return a refusal after half the timeout.

        Only a put or get that the master gave up on can arrive during a batch.
        """
        batches = self._peer.batches
        is_busy = batches.exchanges_paused and not self._wait(self._ended, lambda: not batches.exchanges_paused)
        return "busy with a batch" if is_busy else None

    def wait(self) -> None:
        """Wait while a batch is prepared."""
        self._ended.wait_for(lambda: not self._peer.batches.exchanges_paused)

    def _wait(self, condition: threading.Condition, is_done: Callable[[], bool]) -> bool:
        """Wait for *is_done*, or return False after half the timeout."""
        return is_done() or Deadline(self._timeout / 2).wait(lambda seconds: condition.wait_for(is_done, seconds))
