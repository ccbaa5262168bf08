"""The master's remote calls for batches and stabilize, simulated with injected faults.

The real code in node/protocol/batches/ and node/protocol/stabilize.py decides how to react to them.
"""

from collections import deque
from collections.abc import Collection
from contextlib import suppress
from random import Random

import router
from base.formats.commands import Command
from base.formats.messages import ServerLoss, Write
from base.formats.store_folder import cut_batch
from base.formats.wal import StorageError
from checking.simulator.cluster import GOSSIP_INTERVAL
from checking.simulator.ghost_state import InvariantError
from checking.simulator.nodes import CrashError, SimulatedClient, SimulatedServer
from checking.simulator.world import World
from node.protocol.batches.client_side import ClientBatch
from node.protocol.batches.master_side import ClientAnswer
from node.protocol.batches.messages import WireSubBatch
from node.protocol.batches.server_side import ServerBatch
from node.protocol.peer import ExchangesPausedError, IdlePassError

LATE, LOST_BEFORE, LOST_AFTER, STRAY = range(4)
"""Client faults in a batch, selected by the second argument of the `late` step.

A sub-batch arrives too late; the client dies before sending it; it dies after sending it; or it dies, and the sub-batch
arrives after the batch has been discarded. The rest of the argument selects the sub-batch.
"""
BEFORE, AFTER, AFTER_ONE_REPLY, AT_THE_END = range(4)
"""When a server hangs in a batch, selected by the second argument of the `freeze` step.

Before deciding; after deciding but before replying; after one reply; or just before it is told to commit or discard.
The rest of the argument says how many such moments pass first.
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
        self._random = Random(self._bits)

    def next(self) -> None:
        """Run the tick and the deliveries that the next two bits select."""
        self._bits, ticks, delivers = self._bits >> 2, self._bits & 1, self._bits & 2
        if ticks:
            self._world.tick(GOSSIP_INTERVAL)
        if delivers:
            for message in [message for message in self._world.network if not self._world.has_to_wait(message)][:3]:
                self._world.network.remove(message)
                self._world.arrive(message)

    def shuffled(self, clients: list[BatchingClient]) -> list[BatchingClient]:
        """Return the order in which clients send their next sub-batches."""
        return self._random.sample(clients, len(clients))


class BatchingClient:
    """A client's progress through its sub-batches."""

    def __init__(self, client: SimulatedClient, sub_batches: tuple[WireSubBatch, ...]) -> None:
        self.client = client
        self.batch = ClientBatch(client.session)
        self.unsent = deque(sub_batches)
        self.awaited: int | None = None
        """The server that has its latest sub-batch, until that replies."""
        self.waits_in: ServerBatch | None = None
        """That server's batch, or None if it has rejected the sub-batch."""
        self._faults: dict[int, int] = {}  # the number of unsent sub-batches -> the fault that strikes then
        if client.late is not None:
            position, fault = divmod(client.late, 4)
            self._faults[len(sub_batches) - position % len(sub_batches)] = fault
            client.late = None

    def take_fault(self) -> int | None:
        """Return the fault that strikes at the next sub-batch, if any."""
        return self._faults.pop(len(self.unsent), None)


class SimulatedBatchCalls:
    """The implementation of `master_side.BatchCalls` for one simulated batch."""

    def __init__(self, world: World, interleaving: Interleaving, operations: list[tuple[Command, int]]) -> None:
        """Prepare for a batch of these *operations*, each with the server that a serial run would send it to."""
        self._operations = operations
        self._world = world
        self._interleaving = interleaving
        self._batch_id = 0
        self._clients: dict[int, BatchingClient] = {}
        self._active: list[BatchingClient] = []  # those that have neither finished nor died
        self._answers: dict[int, ClientAnswer] = {}
        self.stores: dict[int, dict[bytes, Write]] = {}
        """Server -> its store when the master decided to commit, which is when the batch must appear to run."""
        self.lost: list[SimulatedClient] = []
        """Clients that have died."""
        self.stranded: list[int] = []
        """Dead servers whose logs keep the batch, although it was discarded."""
        self._late: list[BatchingClient] = []
        self._strays: list[BatchingClient] = []  # they have died
        self._frozen: set[int] = set()  # servers

    def send(self, client: int, batch_id: int, sub_batches: tuple[WireSubBatch, ...]) -> None:
        self._batch_id = batch_id
        self._clients[client] = BatchingClient(self._world.clients[client], sub_batches)
        self._active.append(self._clients[client])

    def wait(self, client: int) -> ClientAnswer | None:
        """Return a client's reply. The first call runs all clients to their end."""
        while self._active:
            sent = [self._send_next(one) for one in self._interleaving.shuffled(self._active)]
            self._interleaving.next()
            received = [self._receive(one) for one in [*self._active]]
            if not any(sent + received):
                self._time_out()
        return self._answers.get(client)

    def _send_next(self, sender: BatchingClient) -> bool:
        """Let a client send its next sub-batch, or suffer its fault. Return False if it is waiting."""
        if sender.awaited is not None or sender in self._late:
            return False
        self._interleaving.next()
        fault = sender.take_fault()
        if fault == LATE:
            self._late.append(sender)
        elif fault == STRAY:
            self._strays.append(sender)
        elif fault != LOST_BEFORE:
            self._submit(sender)
        if fault not in (None, LATE):
            self._active.remove(sender)
            self.lost.append(sender.client)
        return True

    def _time_out(self) -> None:
        """End the servers' waits, now that all clients are waiting. Only a fault may have caused that."""
        has_failed = any(answer.answers is None for answer in self._answers.values())
        if not (has_failed or self._late or self.lost):
            raise InvariantError("a batch has deadlocked")
        for sender in self._active:
            if sender.awaited is not None and sender.waits_in is not None:
                sender.waits_in.close()
        self._late.clear()

    def _submit(self, sender: BatchingClient) -> None:
        """Deliver a client's next sub-batch to its server, if that is still responsive."""
        sender.awaited, turn, keys, payload = sender.unsent.popleft()
        operations = sender.batch.begin(keys, payload).operations(sender.client.id)
        server = self._world.servers[sender.awaited]
        self._may_freeze(server, BEFORE)
        if not server.running or server.id in self._frozen:
            return
        batch = server.peer.batches.open(self._batch_id)
        sender.waits_in = batch
        if batch is not None and batch.add(sender.client.id, turn, operations):
            self._prepare(server, batch)

    def _may_freeze(self, server: SimulatedServer, moment: int) -> None:
        """Make a server hang if that is planned for this moment."""
        if server.freeze == moment:
            server.freeze = None
            self._frozen.add(server.id)
        elif server.freeze is not None and server.freeze % 4 == moment:
            server.freeze -= 4

    def _prepare(self, server: SimulatedServer, batch: ServerBatch) -> None:
        self._world.touched.add(server)
        try:
            server.peer.prepare_batch(batch)
            if batch.decision is not None and server.stray_put is not None:
                stray, server.stray_put = server.stray_put, None
                with suppress(ExchangesPausedError):  # it waits, and times out
                    server.peer.execute([stray], self._world.now)
        except StorageError:
            batch.close()
        except CrashError:
            self._world.kill(server)
            return
        if server.fsync_fails:
            server.fsync_fails = False
            self._world.fail_to_sync(server)
        self._may_freeze(server, AFTER)

    def _receive(self, sender: BatchingClient) -> bool:
        """Deliver a server's reply or its failure to a client. Return False if there is none yet."""
        if sender.awaited is None:
            return False
        server, batch = self._world.servers[sender.awaited], sender.waits_in
        if not server.running or server.id in self._frozen:
            loss = ServerLoss("unresponsive" if server.running else "died")
            self._finish(sender, ClientAnswer(None, {server.id: loss}))
        elif batch is not None and sender.client.id in batch.replies:
            self._may_freeze(server, AFTER_ONE_REPLY)
            sender.batch.receive(batch.replies[sender.client.id])
            sender.awaited = None
            if not sender.unsent:
                self._finish(sender, ClientAnswer(sender.batch.answers, {}))
        elif batch is None or batch.closed:
            self._finish(sender, ClientAnswer(None, {}))
        else:
            return False
        return True

    def _finish(self, sender: BatchingClient, answer: ClientAnswer) -> None:
        self._active.remove(sender)
        self._answers[sender.client.id] = answer

    def commit(self, servers: Collection[int], batch_id: int) -> None:
        self.stores = {server: self._world.servers[server].store() for server in servers}
        self._world.ghost.end_batch(kept_by=servers)
        for command, server in self._operations:  # as if they had run one at a time
            client = command.ids[0]
            if (write := self._world.ghost.write_of(command.value)) is not None:
                self._world.causality.put(client, server, write)
            self._world.causality.reply(server, client)
        for server in servers:
            if self._reaches(server):
                self._world.peers[server].commit_batch(batch_id, self._world.now)

    def discard(self, servers: Collection[int], batch_id: int) -> Collection[int]:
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
        self._may_freeze(server, AT_THE_END)
        if server_id in self._frozen:
            self._world.kill(server)
        return server.running

    def kill_server(self, server: int, loss: ServerLoss) -> None:
        self._world.kill(self._world.servers[server])

    def truncate(self, server: int, batch_id: int) -> None:
        if self._world.servers[server].keeps_discarded_batch:
            self.stranded.append(server)
            return
        cut_batch(self._world.servers[server].folder, batch_id, persistent=True)
        self._world.servers[server].unsynced.clear()

    def skip_dots(self, servers: Collection[int], count: int) -> None:
        for server in servers:
            if self._reaches(server):
                self._world.peers[server].model.clock.skip(count)

    def undo(self, client: int) -> None:
        self._clients[client].batch.undo()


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
