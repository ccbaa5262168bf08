"""The master's remote calls for batches and stabilize, simulated with injected faults.

The real code in node/protocol/batch.py and node/protocol/stabilize.py decides how to react to them.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from typing import NamedTuple

import router
from base.formats.commands import Command
from base.formats.messages import ServerLoss, Write
from base.formats.store_folder import cut_batch
from base.formats.wal import StorageError
from checking.simulator.cluster import GOSSIP_INTERVAL
from checking.simulator.ghost_state import InvariantError
from checking.simulator.nodes import CrashError, SimulatedClient, SimulatedServer
from checking.simulator.world import World
from node.protocol.batch import MemberAnswer, ServerBatch, SubBatch
from node.protocol.peer import ExchangesPausedError, IdlePassError

LATE, LOST_BEFORE, LOST_AFTER, STRAY = range(4)
"""Client faults in a batch, selected by the second argument of the `late` step.

Its sub-batch arrives too late; it dies before sending; it dies after the reply; or its sub-batch arrives after the
batch has been discarded.
"""
BEFORE, AFTER, AFTER_ONE_REPLY, AT_THE_END = range(4)
"""When a server hangs in a batch, selected by the second argument of the `freeze` step.

Before preparing it; after preparing it but before any reply; after replying to one client; or just before it is told
to commit or discard.
"""

MAX_PASSES = 10
"""The number of passes after which stabilize is considered stuck."""


class Interleaving:
    """The clock ticks and message deliveries that happen during a batch.

    The bits of the schedule step's two arguments select them.
    """

    def __init__(self, world: World, first: int, second: int) -> None:
        self._world = world
        self._bits = first ^ second << 3

    def next(self) -> None:
        """Run the tick and the deliveries that the next two bits select."""
        self._bits, ticks, delivers = self._bits >> 2, self._bits & 1, self._bits & 2
        if ticks:
            self._world.tick(GOSSIP_INTERVAL)
        if delivers:
            for message in [message for message in self._world.network if not self._world.has_to_wait(message)][:3]:
                self._world.network.remove(message)
                self._world.arrive(message)


class SentSubBatch(NamedTuple):
    """A sub-batch on its way to a client."""

    client: SimulatedClient
    batch_id: int
    members: int
    keys: bytes
    payload: bytes


class SimulatedBatchCalls:
    """The implementation of `node.protocol.batch.Calls` for one simulated batch."""

    def __init__(
        self, world: World, interleaving: Interleaving, server_of: dict[int, int], commands: list[Command]
    ) -> None:
        self._commands = commands
        self._server_of = server_of
        self._world = world
        self._interleaving = interleaving
        self._sent: list[SentSubBatch] = []
        self._sub_batches: dict[int, SubBatch] = {}
        self._answers: dict[int, MemberAnswer] = {}
        self._batches: dict[int, ServerBatch] = {}
        self.stores: dict[int, dict[bytes, Write]] = {}
        """Server -> its store when the master decided to commit, which is when the batch must appear to run."""
        self.lost: list[SimulatedClient] = []
        """Clients that have died."""
        self._strays: list[SentSubBatch] = []  # from clients that have died
        self._frozen: set[int] = set()  # servers

    def send(self, client: int, batch_id: int, members: int, keys: bytes, payload: bytes) -> None:
        self._sent.append(SentSubBatch(self._world.clients[client], batch_id, members, keys, payload))

    def wait(self, client: int) -> MemberAnswer | None:
        """Return a client's reply. The first call delivers all sub-batches."""
        sent, self._sent = self._sent, []
        if sent:
            self._submit_all(sent)
        return self._answers.get(client)

    def _submit_all(self, sent: list[SentSubBatch]) -> None:
        late = []
        for sub_batch in sent:
            self._interleaving.next()
            fault, sub_batch.client.late = sub_batch.client.late, None
            if fault == LATE:
                late.append(sub_batch)
            elif fault in (LOST_BEFORE, STRAY):
                self.lost.append(sub_batch.client)
                if fault == STRAY:
                    self._strays.append(sub_batch)
            else:
                self._submit(sub_batch)
                if fault == LOST_AFTER:
                    self.lost.append(sub_batch.client)
        self._interleaving.next()
        for client in [sub_batch.client for sub_batch in sent]:
            if client not in self.lost and self._server_of[client.id] in self._batches:
                self._batches[self._server_of[client.id]].close()  # its wait for the others times out
        for sub_batch in late:
            self._submit(sub_batch)
        for client in [sub_batch.client for sub_batch in sent]:
            if client not in self.lost:
                self._answers[client.id] = self._answer(client)

    def _submit(self, sent: SentSubBatch) -> None:
        """Deliver a sub-batch to its server, if that is still responsive."""
        client, batch_id, members, keys, payload = sent
        sub_batch = self._sub_batches[client.id] = SubBatch(client.session, keys, payload)
        server = self._world.servers[self._server_of[client.id]]
        if server.freeze == BEFORE:
            self._freeze(server)
        if not server.running or server.id in self._frozen:
            return
        operations = sub_batch.columns.operations(client.id)
        batch = server.peer.batches.open(batch_id, members)
        if batch is not None:
            self._batches[server.id] = batch
            if batch.add(client.id, operations):
                self._prepare(server, batch)

    def _freeze(self, server: SimulatedServer) -> None:
        server.freeze = None
        self._frozen.add(server.id)

    def _prepare(self, server: SimulatedServer, batch: ServerBatch) -> None:
        self._world.touched.add(server)
        try:
            if server.peer.prepare_batch(batch) is not None and server.stray_put is not None:
                stray, server.stray_put = server.stray_put, None
                with suppress(ExchangesPausedError):  # it waits, and times out
                    server.peer.execute([stray], self._world.now)
        except StorageError:
            pass
        except CrashError:
            self._world.kill(server)
            return
        if server.fsync_fails:
            server.fsync_fails = False
            self._world.fail_to_sync(server)
        if server.freeze == AFTER:
            self._freeze(server)

    def _answer(self, client: SimulatedClient) -> MemberAnswer:
        """Deliver the server's reply to a client, and return the client's reply to the master."""
        server = self._world.servers[self._server_of[client.id]]
        batch = self._batches.get(server.id)
        if not server.running:
            return MemberAnswer(None, ServerLoss("died"))
        if server.id in self._frozen:
            return MemberAnswer(None, ServerLoss("unresponsive"))
        reply = batch.replies.get(client.id) if batch is not None else None
        if server.freeze == AFTER_ONE_REPLY and reply is not None:
            self._freeze(server)  # no other client gets a reply
        return MemberAnswer(None if reply is None else self._sub_batches[client.id].receive(reply), None)

    def commit(self, servers: Collection[int], batch_id: int) -> None:
        self.stores = {server: self._world.servers[server].store() for server in servers}
        self._world.ghost.end_batch(commits=True)
        for command in self._commands:  # as if they had run one at a time
            client, server = command.ids[0], self._server_of[command.ids[0]]
            if (write := self._world.ghost.write_of(command.value)) is not None:
                self._world.causality.put(client, server, write)
            self._world.causality.reply(server, client)
        for server in servers:
            if self._reaches(server):
                self._world.peers[server].commit_batch(batch_id, self._world.now)

    def discard(self, servers: Collection[int], batch_id: int) -> Collection[int]:
        self._world.ghost.end_batch(commits=False)
        unconfirmed = [server for server in servers if not self._discard(server, batch_id)]
        for stray in self._strays:
            self._submit(stray)
        return unconfirmed

    def _discard(self, server: int, batch_id: int) -> bool:
        """Make one server discard the batch. Return False, having killed it, if it fails."""
        if not self._reaches(server):
            return False
        try:
            self._world.peers[server].discard_batch(batch_id)
        except StorageError:
            self.kill_server(server, ServerLoss("died"))
            return False
        return True

    def _reaches(self, server_id: int) -> bool:
        """Let gossip run, and return whether the master's next call reaches a server. If it hangs, kill it."""
        self._interleaving.next()
        server = self._world.servers[server_id]
        if server.freeze == AT_THE_END or server_id in self._frozen:
            self._world.kill(server)
        return server.running

    def kill_server(self, server: int, loss: ServerLoss) -> None:
        self._world.kill(self._world.servers[server])

    def truncate(self, server: int, batch_id: int) -> None:
        cut_batch(self._world.servers[server].folder, batch_id, persistent=True)
        self._world.servers[server].unsynced.clear()

    def undo(self, client: int) -> None:
        self._sub_batches[client].undo()


class SimulatedStabilize:
    """The implementation of `stabilize.Servers` for one simulated stabilize."""

    def __init__(self, world: World, between: int) -> None:
        """Prepare a stabilize. If *between* is odd, it selects a gossip message to deliver after each pull."""
        self._world = world
        self._between = between
        self._passes = 0

    def graph(self) -> router.Graph:
        return self._world.links

    def contexts(self) -> dict[int, bytes]:
        self._passes += 1
        if self._passes > MAX_PASSES:
            raise InvariantError("stabilize does not terminate")
        return self._world.contexts()

    def pull(self, step: dict[int, list[int]]) -> dict[int, bytes] | None:
        """Run the pulls of one step. Raises StorageError."""
        contexts: dict[int, bytes] = {}
        for server_id, neighbours in step.items():
            for neighbour in neighbours:
                if not self._pull(self._world.servers[server_id], self._world.servers[neighbour]):
                    return None
                contexts |= self._world.contexts_of([server_id])
                if self._between % 2:
                    self._world.deliver(self._between)
        return contexts

    def _pull(self, server: SimulatedServer, neighbour: SimulatedServer) -> bool:
        """Make one server pull from one neighbour. Return False if either has died."""
        if not (server.running and neighbour.running):
            return False
        self._world.touched.add(server)
        try:
            self._world.fetch(server.id, neighbour.id)
        except IdlePassError:
            pass  # stabilize compares the contexts afterwards
        except CrashError:
            self._world.kill(server)
            return False
        return True
