"""The master's side of batches: their routes, timestamps and calls. node/protocol/batch.py has the logic."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

import msgpack

from base.diagnostics import tracing
from base.formats.limits import BATCH_TIMEOUTS
from base.formats.messages import ServerLoss, WireLosses, losses_from_wire
from base.formats.wal import StorageError
from base.rpc import transport
from base.rpc.stubs import CLIENT, SERVER, Call
from control import trace_events
from control.concurrent_calls import CallResults, await_answers, send
from control.discarded_batches import DiscardedBatches
from control.hybrid_clock import HybridClock
from control.language.script_reader import ScriptStep
from control.membership import Membership, State
from control.settings import Settings
from control.supervisor import Supervisor
from node.protocol.batch import Batch, Committed, Discarded, MemberAnswer, Route

_ClientAnswer = tuple[bytes | None, WireLosses]


class Batches:
    """Runs the batches of a cluster, one at a time."""

    def __init__(
        self,
        settings: Settings,
        members: Membership,
        supervisor: Supervisor,
        clock: HybridClock,
        discarded: DiscardedBatches,
    ) -> None:
        self._settings = settings
        self._members = members
        self._supervisor = supervisor
        self._clock = clock
        self._discarded = discarded
        self._calls: BatchCalls
        self._unfinished: tuple[set[int], int] | None = None  # that batch's servers and its id

    def new(self, explains_err_dep: bool, predicts_misses: bool) -> Batch:
        """Return an empty batch that knows which commands it can accept.

        With *explains_err_dep*, every ERR_DEP is a miss, since the explanation needs the stores as that get left them.
        With *predicts_misses*, the gets of a client whose last get missed are not accepted.
        """
        return Batch(lambda client_id: self._route(client_id, explains_err_dep, predicts_misses))

    def _route(self, client_id: int, explains_err_dep: bool, predicts_misses: bool) -> Route | None:
        """Return where a client's sub-batch goes, or None if its commands must run alone."""
        client = self._members.clients.get(client_id)
        servers = list(self._members.servers_of(client)) if client is not None and client.is_presumed_alive else []
        if client is None or not servers or State.POSTPONED in (client.state, servers[0].state):
            return None
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client_id, client.connections):
            return None  # one slow client would keep all the others waiting
        can_miss = explains_err_dep or len(servers) > 1
        return Route(servers[0].id, can_miss, can_miss and predicts_misses and client.first_server_was_stale)

    def report_new_deaths(self) -> None:
        """Report new deaths. Those found in a discarded batch still wait for a command that uses the dead process."""
        self._supervisor.report_deaths(used=())

    def start(self, batch: Batch, steps: list[ScriptStep]) -> bool:
        """Send a batch without waiting. Return False, having sent nothing, if a failure now rules the batch out.

        Its *steps* are needed only in a traced run.
        """
        routes = batch.routes()
        if routes is None:
            return False
        try:
            first = self._clock.next(batch.size)
            batch_id = self._clock.next()
            while batch_id in self._discarded.earlier_ids:
                batch_id = self._clock.next()
        except StorageError:
            return False
        if tracing.on:
            trace_events.record_batch(steps)
            tracing.event("issued", timestamps=list(range(first, first + batch.size)))
        self._calls = BatchCalls(self._settings, self._members, self._supervisor, self._discarded)
        self._unfinished = {route.server for route in routes.values()}, batch_id
        batch.start(self._calls, batch_id, first, routes)
        return True

    def finish(self, batch: Batch) -> Committed | Discarded:
        """Wait for a batch, and commit or discard it. Processes that fail are reported by later commands."""
        result = batch.finish(self._calls)
        self._unfinished = None
        if isinstance(result, Discarded):
            tracing.event("discarded", first=batch.timestamps.start, count=batch.size, cause=result.cause)
        return result

    def abandon(self) -> None:
        """Remove an undecided batch from persisted stores, if there is one. Call this when the run stops."""
        if self._unfinished is not None:
            self._calls.abandon(*self._unfinished)


class BatchCalls:
    """The master's calls for one batch. `node.protocol.batch` documents each method.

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
        self._pending: dict[int, transport.Pending[_ClientAnswer] | transport.CallError] = {}
        self._results: CallResults[_ClientAnswer] | None = None
        self._is_committed = False

    def send(self, client_id: int, batch_id: int, members: int, keys: bytes, payload: bytes) -> None:
        remote = self._members.clients[client_id].remote
        assert remote is not None
        call = Call(CLIENT.exposed_prepare_batch, batch_id, members, keys, payload)
        self._pending |= send({client_id: (remote, call)})

    def wait(self, client_id: int) -> MemberAnswer | None:
        timeout = BATCH_TIMEOUTS * self._settings.timeout
        if self._results is None:  # wait for all clients together, so that their timeouts don't add up
            self._results = await_answers(self._pending, timeout)
        if client_id in self._results.interrupted:
            raise transport.CallInterruptedError
        if client_id not in self._results.answers:
            failure = self._results.failures.get(client_id, transport.UnresponsiveError(timeout))
            self._supervisor.kill_failed({client_id: failure})
            self._supervisor.postpone_report(self._members.clients[client_id])
            return None
        answers, losses = self._results.answers[client_id]
        loss = next(iter(losses_from_wire(losses).values()), None)  # there is at most one
        return MemberAnswer(None if answers is None else msgpack.unpackb(answers), loss)

    def commit(self, server_ids: Collection[int], batch_id: int) -> None:
        self._is_committed = True  # every log has its part, so it no longer matters how far these calls get
        self._ask_servers(server_ids, Call(SERVER.exposed_commit_batch, batch_id))

    def discard(self, server_ids: Collection[int], batch_id: int) -> Collection[int]:
        return self._ask_servers(server_ids, Call(SERVER.exposed_discard_batch, batch_id))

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
        remote = self._members.clients[client_id].remote
        assert remote is not None
        with suppress(transport.CallError):  # the client has died, and its session with it
            remote.notify(Call(CLIENT.exposed_undo_batch))
