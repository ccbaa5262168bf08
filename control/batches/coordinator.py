"""Start and finish a run's batches, and make the changes of connections that they span."""

from collections.abc import Collection, Iterable

from base.diagnostics import tracing
from base.formats.wal import StorageError
from base.rpc import transport
from base.rpc.stubs import CLIENT, SERVER, Call
from control import trace_events
from control.batches.calls import RemoteBatchCalls, notify_client
from control.batches.discarded import DiscardedBatches
from control.batches.draft import BatchDraft
from control.concurrent_calls import Calls, await_answers, send
from control.hybrid_clock import HybridClock
from control.language.script_reader import ScriptStep
from control.membership import ClientEntry, Membership
from control.settings import Settings
from control.supervisor import Supervisor
from node.protocol.batches.connection_changes import ConnectionChange
from node.protocol.batches.master_side import Batch, Committed, Discarded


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
        self._calls: RemoteBatchCalls
        self._unfinished: tuple[set[int], int] | None = None  # the servers and the id of the batch in flight

    def report_new_deaths(self) -> None:
        """Report new deaths. Those found in a discarded batch still wait for a command that uses the dead process."""
        self._supervisor.report_deaths(used=())

    def ping_untried(self, draft: BatchDraft) -> None:
        """Ping the members in `draft.untried`, and kill those that don't answer. The draft is then outdated."""
        pings: Calls[object] = {
            member.id: (member.remote, Call(CLIENT.exposed_ping))
            for member in draft.untried
            if isinstance(member, ClientEntry) and member.remote is not None
        }
        results = await_answers(send(pings), self._settings.timeout)
        servers = [member.id for member in draft.untried if not isinstance(member, ClientEntry)]
        _, failures = self._supervisor.try_servers(dict.fromkeys(servers, Call(SERVER.exposed_ping)))
        failures |= results.failures
        failures |= dict.fromkeys(results.unresponsive, transport.UnresponsiveError(self._settings.timeout))
        self._supervisor.kill_failed(failures)
        for node_id in failures:
            self._supervisor.postpone_report(self._members.member(node_id))

    def start(self, batch: Batch, steps: list[ScriptStep]) -> bool:
        """Send a batch without waiting. Return False, having sent nothing, if it can't get its timestamps.

        Its *steps* are needed only in a traced run.
        """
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
        self._calls = RemoteBatchCalls(self._settings, self._members, self._supervisor, self._discarded)
        self._unfinished = batch.servers, batch_id
        batch.start(self._calls, batch_id, first)
        return True

    def finish(self, draft: BatchDraft) -> Committed | Discarded:
        """Wait for a batch, and commit or discard it. Processes that fail are reported by later commands."""
        batch = draft.batch
        result = batch.finish(self._calls)
        self._unfinished = None
        if isinstance(result, Discarded):
            tracing.event("discarded", first=batch.timestamps.start, count=batch.size, cause=result.cause)
        elif draft.change_count:
            self._change_connections(draft.changes.net_for_clients())
            self._change_links(draft.changes.net_for_links())
        return result

    def _change_connections(self, changes: Iterable[ConnectionChange]) -> None:
        """Connect and disconnect clients. Nothing waits for them, since each runs its calls in order."""
        for client_id, server_id, connects in changes:
            client, address = self._members.clients[client_id], self._members.servers[server_id].address
            if connects:
                client.connections.append(server_id)
                notify_client(
                    client, Call(CLIENT.exposed_create_connection, server_id, address, self._settings.timeout)
                )
            else:
                client.connections.remove(server_id)
                notify_client(client, Call(CLIENT.exposed_break_connection, server_id))

    def _change_links(self, changes: Collection[ConnectionChange]) -> None:
        """Restore and cut links, with at most two calls to each server."""
        links, unsent = self._members.links, self._members.unsent_changes
        for restores, method in (True, SERVER.exposed_create_connection), (False, SERVER.exposed_break_connection):
            neighbours: dict[int, list[int]] = {}
            for one, other, connects in changes:
                if connects == restores:
                    (links.restore if connects else links.cut)(one, other)
                    neighbours.setdefault(one, []).append(other)
                    neighbours.setdefault(other, []).append(one)
            calls = {one: Call(method, tuple(others), unsent(one)) for one, others in neighbours.items()}
            _, failures = self._supervisor.try_servers(calls)
            self._supervisor.kill_failed(failures)

    def abandon(self) -> None:
        """Remove an undecided batch from persisted stores, if there is one. Call this when the run stops."""
        if self._unfinished is not None:
            self._calls.abandon(*self._unfinished)
