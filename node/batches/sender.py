"""A client's calls in a batch."""

import time
from collections.abc import Callable, Mapping, Sequence

import msgpack

from base.formats.limits import LAST_SUB_BATCH_TIMEOUTS
from base.formats.messages import WireLosses, losses_to_wire
from base.rpc import transport
from base.rpc.probe import ProbingRemote, loss_of
from base.rpc.stubs import SERVER, Call
from node import store_events
from node.protocol.batches.client_side import ClientBatch
from node.protocol.batches.messages import WireSubBatch
from node.protocol.session import Session

MAX_EXTRA_SOCKETS = 8
"""How many sockets a client keeps to the servers that it moves to within a batch. Each costs its server a thread."""


class BatchSender:
    """Sends a client's sub-batches, and undoes them."""

    def __init__(self, client_id: int, session: Session, remote_of: Callable[[int], transport.Remote]) -> None:
        """*remote_of* returns the socket of one of the session's connections, or raises CallError."""
        self._id = client_id
        self._session = session
        self._remote_of = remote_of
        self._batch = ClientBatch(session)
        self._extra: dict[int, transport.Remote] = {}  # by server, oldest first

    def prepare(
        self, batch_id: int, sub_batches: Sequence[WireSubBatch], addresses: Mapping[int, str], timeout: float
    ) -> tuple[bytes | None, WireLosses]:
        """Prepare each sub-batch in turn. *addresses* has the servers that the client isn't connected to yet.

        Return the packed answers to the gets, or None if the batch must be discarded, and the server that failed if one
        did. The master kills that server, and tells its clients when a command reports the death.
        """
        batch = self._batch = ClientBatch(self._session)
        last_start = time.monotonic() + LAST_SUB_BATCH_TIMEOUTS * timeout
        try:
            for number, (server, turn, keys, payload) in enumerate(sub_batches):
                if number and (batch.is_full or time.monotonic() > last_start):
                    return None, ()
                columns = batch.begin(keys, payload)
                call = Call(SERVER.exposed_prepare_batch, batch_id, self._id, turn, columns[:])
                if (reply := self._remote(server, addresses, timeout).call(call)) is None:
                    return None, ()
                store_events.operated_batch(columns, server, batch.receive(reply), self._session.clock)
        except transport.ResourceLimitError:
            return None, ()  # a command that runs alone will report the reason
        except transport.CallError as failure:
            return None, losses_to_wire({server: loss_of(failure)})
        finally:
            self._close_extra(keep=0)
        return msgpack.packb(batch.answers), ()

    def _remote(self, server: int, addresses: Mapping[int, str], timeout: float) -> transport.Remote:
        if server not in addresses:
            return self._remote_of(server)
        if server not in self._extra:
            self._close_extra(keep=MAX_EXTRA_SOCKETS - 1)
            self._extra[server] = ProbingRemote(addresses[server], timeout)
        return self._extra[server]

    def _close_extra(self, keep: int) -> None:
        while len(self._extra) > keep:
            self._extra.pop(next(iter(self._extra))).close()

    def undo(self) -> None:
        """Restore the session to its state before the last batch."""
        self._batch.undo()
