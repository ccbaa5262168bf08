"""The master's remote calls for one batch."""

from collections.abc import Collection
from contextlib import suppress

import msgpack

from base.formats.limits import BATCH_TIMEOUTS
from base.formats.messages import ServerLoss, WireLosses, losses_from_wire
from base.formats.wal import StorageError
from base.rpc import transport
from base.rpc.stubs import CLIENT, SERVER, Call
from control.batches.discarded import DiscardedBatches
from control.concurrent_calls import CallResults, await_answers, await_failure, send
from control.membership import ClientEntry, Membership
from control.settings import Settings
from control.supervisor import Supervisor
from node.protocol.batches.master_side import ClientAnswer
from node.protocol.batches.messages import WireSubBatch

_WireAnswer = tuple[bytes | None, WireLosses]


class RemoteBatchCalls:
    """The master's calls for one batch. `master_side.BatchCalls` documents each method.

    A process that fails is killed here, but reported by a later command, as it would be without batches.
    """

    def __init__(
        self, settings: Settings, members: Membership, supervisor: Supervisor, discarded: DiscardedBatches
    ) -> None:
        """Prepare for one batch. It is added to *discarded* if it can't be removed from a dead server's log."""
        self._settings = settings
        self._members = members
        self._supervisor = supervisor
        self._discarded = discarded
        self._pending: dict[int, transport.Pending[_WireAnswer] | transport.CallError] = {}
        self._results: CallResults[_WireAnswer] | None = None
        self._is_committed = False
        self._batch_id = 0
        self._servers_of: dict[int, set[int]] = {}  # by client

    def send(self, client_id: int, batch_id: int, sub_batches: tuple[WireSubBatch, ...]) -> None:
        client = self._members.clients[client_id]
        assert client.remote is not None
        servers = self._servers_of[client_id] = {server for server, *_ in sub_batches}
        addresses = tuple((one, self._members.servers[one].address) for one in servers.difference(client.connections))
        self._batch_id = batch_id
        call = Call(CLIENT.exposed_prepare_batch, batch_id, sub_batches, addresses)
        self._pending |= send({client_id: (client.remote, call)})

    def wait(self, client_id: int) -> ClientAnswer | None:
        timeout = BATCH_TIMEOUTS * self._settings.timeout
        if self._results is None:  # wait for all clients together, so that their timeouts don't add up
            self._abort_at_first_failure()
            pids = self._supervisor.server_pids
            self._results = await_answers(self._pending, timeout, lambda client: pids(self._servers_of[client]))
        if client_id in self._results.interrupted:
            raise transport.CallInterruptedError
        if client_id not in self._results.answers:
            failure = self._results.failures.get(client_id, transport.UnresponsiveError(timeout))
            self._supervisor.kill_failed({client_id: failure})
            self._supervisor.postpone_report(self._members.clients[client_id])
            return None
        answers, losses = self._results.answers[client_id]
        return ClientAnswer(None if answers is None else msgpack.unpackb(answers), losses_from_wire(losses))

    def _abort_at_first_failure(self) -> None:
        """In a batch with moves, abort on all servers as soon as one client fails.

        That client will never send its remaining sub-batches, for which their servers would wait until a timeout.
        """
        has_moves = any(len(servers) > 1 for servers in self._servers_of.values())
        if has_moves and await_failure(self._pending, lambda answer: answer[0] is None, self._settings.timeout / 2):
            servers = set().union(*self._servers_of.values())
            self._supervisor.notify_servers(dict.fromkeys(servers, Call(SERVER.exposed_abort_batch, self._batch_id)))

    def commit(self, server_ids: Collection[int], batch_id: int) -> None:
        self._is_committed = True  # every log has its part, so it no longer matters how far these calls get
        self._ask_servers(server_ids, Call(SERVER.exposed_commit_batch, batch_id))

    def discard(self, server_ids: Collection[int], batch_id: int) -> Collection[int]:
        return self._ask_servers(server_ids, Call(SERVER.exposed_discard_batch, batch_id))

    def skip_dots(self, server_ids: Collection[int], count: int) -> None:
        self._ask_servers(server_ids, Call(SERVER.exposed_skip_dots, count))

    def _ask_servers(self, server_ids: Collection[int], call: Call[None]) -> Collection[int]:
        """Make one call on each server. Kill and return those that don't answer."""
        answers, failures = self._supervisor.try_servers(dict.fromkeys(server_ids, call))
        self._supervisor.kill_failed(failures)
        return [server_id for server_id in server_ids if server_id not in answers]

    def kill_server(self, server_id: int, loss: ServerLoss) -> None:
        self._supervisor.kill_failed(self._supervisor.diagnose({server_id: loss}))

    def truncate(self, server_id: int, batch_id: int) -> None:
        server = self._members.servers[server_id]
        self._supervisor.postpone_report(server)
        try:
            assert server.host is not None
            server.host.cut_batch(server_id, batch_id, self._settings.data_directory is not None)
        except (transport.CallError, StorageError) as error:
            self._discarded.add(server_id, batch_id)
            if isinstance(error, StorageError) and self._settings.fsync == "interval":
                server.sync_error = str(error)  # the cut syncs the log, so the watchdog may never see this error

    def abandon(self, server_ids: Collection[int], batch_id: int) -> None:
        """Remove an undecided batch from persisted stores, because the run is stopping. This kills its servers.

        The signal may have cut a call to them short, and they may be frozen, so they are not asked.
        """
        if self._is_committed or self._settings.data_directory is None:
            return
        for server_id in server_ids:
            self._supervisor.kill_without_watchdog(self._members.servers[server_id])
            self.truncate(server_id, batch_id)

    def undo(self, client_id: int) -> None:
        notify_client(self._members.clients[client_id], Call(CLIENT.exposed_undo_batch))


def notify_client(client: ClientEntry, call: Call[None]) -> None:
    assert client.remote is not None
    with suppress(transport.CallError):  # the client has died, which the next command reports
        client.remote.notify(call)
