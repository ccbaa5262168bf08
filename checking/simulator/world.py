"""The full simulated environment: a cluster with disks, clients, an unreliable network and injected faults."""

import itertools
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random

import router
from base.formats.store_folder import folder_of
from base.formats.wal import StorageError
from checking.simulator.backups import Backup
from checking.simulator.causality import CausalHistory
from checking.simulator.cluster import GOSSIP_INTERVAL, MAX_MESSAGES_PER_SERVER, SimulatedCluster
from checking.simulator.ghost_state import GhostState, InvariantError
from checking.simulator.invariants import Invariants
from checking.simulator.nodes import (
    Background,
    CrashError,
    FaultyDisk,
    GossipMessage,
    PendingRequest,
    SimulatedClient,
    SimulatedServer,
)
from control.data_directory import DataDirectory
from control.hybrid_clock import HybridClock
from node.protocol.peer import Exchange, ExchangeAbortedError, GossipAnswer, GossipRequest, Peer, WireAnswer
from node.protocol.shaping import NO_SHAPE, Delivery, LinkChannel, Shape
from storage import Storage
from vector_clock import Replica, Version

SERVERS = 4
FIRST_CLIENT = 100
CLIENTS = 4

BATCH_LIMIT = 300
"""The limit on the answers to a batch, in bytes. It is low so that some batches are aborted."""

SHAPES = (NO_SHAPE, Shape(0.4), Shape(1.0, 0.6), Shape(0.3, 0.1, 0.2), Shape(3.0, 3.0, 0.4))
"""The shapes that links may have."""

TIMEOUT = 5.0
"""How many seconds a server waits for an answer that was lost."""

COPY_MICROSECONDS = 1_000_000
"""How long it takes to copy the data directory."""


def _unexpected_warning(text: str) -> None:
    raise InvariantError(f"the master warns about intact files: {text}")


class World(SimulatedCluster):
    """A simulated cluster with faults. Any method raises InvariantError if an invariant does not hold."""

    def __init__(self, folder: Path) -> None:
        """Start the initial cluster, with its disks in the empty directory *folder*."""
        super().__init__(SERVERS * MAX_MESSAGES_PER_SERVER)
        self.ghost = GhostState()
        self.invariants = Invariants(self.ghost)
        self.causality = CausalHistory(self.ghost.writes)
        self.now = 1000.0
        self._folder = folder
        self._data_path = folder / "data"
        self.servers = {
            server_id: SimulatedServer(server_id, folder_of(self._data_path, server_id)) for server_id in range(SERVERS)
        }
        self.clients: dict[int, SimulatedClient] = {}
        self.network: list[GossipMessage] = []
        """The messages in flight, oldest first."""
        self.touched: set[SimulatedServer] = set()
        """The servers whose state may have changed in this step."""
        self.corrupted: set[int] = set()
        """The servers whose files have been corrupted since they last ran."""
        self._wall_clock = 1_000_000_000
        self._random = Random(0)
        self._last_timestamp = 0
        self._issued: set[int] = set()  # in any copy of the data directory
        self._numbers = itertools.count(1)
        self._link_numbers: dict[frozenset[int], int] = {}
        self.shapes: dict[frozenset[int], Shape] = {}
        self._data = DataDirectory(self._data_path)
        self._data.write_clock(0)
        self.backup = self.back_up()
        """The second copy of the data directory."""
        self._start_run()

    # -- runs and their data directory ---------------------------------------------------------------------

    def _start_run(self) -> None:
        """Start a master, all servers but the last, and all clients, each connected to one of these servers."""
        self._data.close()
        self._data = DataDirectory(self._data_path, self._random.randrange)
        bound = self._data.recover_clock(lambda: self._wall_clock, _unexpected_warning)
        self._clock = HybridClock(lambda: self._wall_clock, bound, self._data.write_clock)
        self._incarnation_offset = self._data.next_incarnation_offset()
        self._earlier_writes = set(self.ghost.writes)
        self._first_timestamp = self._tick_clock()
        for server_id in range(SERVERS - 1):
            self.join(self.servers[server_id])
        for number in range(CLIENTS):
            client = SimulatedClient(FIRST_CLIENT + number)
            self.clients[client.id] = client
            self.connect(client, number % (SERVERS - 1))

    @contextmanager
    def between_runs(self, orderly: bool) -> Iterator[None]:
        """Stop the whole run, by an *orderly* exit or a crash, and start a new one after the block."""
        for server in self.servers.values():
            self.kill(server)
        if orderly:
            self._clock.release()
        for client in self.clients:
            self.ghost.forget_session(client)
            self.causality.forget(client)
        yield
        self._start_run()

    def set_wall_clock_back(self, microseconds: int) -> None:
        self._wall_clock -= microseconds

    def back_up(self) -> Backup:
        """Copy the data directory between two runs."""
        oracles = {
            server.folder: [self.ghost.save_disk(server.id), self.causality.save_disk(server.id), self._save(server.id)]
            for server in self.servers.values()
        }
        self._wall_clock += COPY_MICROSECONDS
        return Backup(self._data_path, self._folder / f"copy-{next(self._numbers)}", self._wall_clock, oracles)

    def _save(self, server: int) -> Callable[[], None]:
        """Return a function that restores whether a server's files are corrupted."""
        return partial(self.corrupted.add if server in self.corrupted else self.corrupted.discard, server)

    def restore(self, backup: Backup, servers: Iterable[SimulatedServer]) -> None:
        """Restore the master's files and these servers' folders between two runs, and the wall clock too."""
        backup.restore(server.folder for server in servers)
        self._wall_clock = backup.wall_clock
        self._last_timestamp = 0  # only the stores limit the next one, as `join` checks

    def next_timestamp(self, count: int = 1) -> int:
        """Issue *count* consecutive timestamps and return the first.

        Those that another copy of the data directory has issued are skipped, since the checks identify puts by them.
        """
        while True:
            first = self._tick_clock(count)
            timestamps = range(first, first + count)
            if self._issued.isdisjoint(timestamps):
                self._issued.update(timestamps)
                return first

    def _tick_clock(self, count: int = 1) -> int:
        timestamp = self._clock.next(count)
        if timestamp <= self._last_timestamp:
            raise InvariantError(f"the clock has issued {timestamp} after {self._last_timestamp}")
        self._last_timestamp = timestamp + count - 1
        return timestamp

    def close(self) -> None:
        """Close all files."""
        for server in self.servers.values():
            if server.disk is not None:
                server.disk.end(0)
        self._data.close()

    # -- servers, links and connections --------------------------------------------------------------------

    def join(self, server: SimulatedServer) -> None:
        """Start or restart a server, as joinServer does."""
        incarnation = self._tick_clock() + self._incarnation_offset
        peer = Peer(Replica(server.id, incarnation), GOSSIP_INTERVAL, BATCH_LIMIT)
        background = Background()
        log = Storage(
            server.folder, incarnation, persistent=True, start_executor=lambda: background, progress=background
        )
        recovery = log.recover()
        if recovery.corruptions and server.id not in self.corrupted:
            raise InvariantError(f"server {server.id} reports corruption in intact files: {recovery.corruptions}")
        self.corrupted.discard(server.id)
        deltas = list(recovery.deltas)
        self.invariants.check_files(server, deltas)
        peer.recover(deltas, bool(recovery.corruptions))
        for write in peer.model.siblings():
            if write.dot in self._earlier_writes and write.timestamp >= self._first_timestamp:
                raise InvariantError(f"this run began at {self._first_timestamp}, but an earlier one stored {write}")
        log.start(peer.model)
        server.peer, server.crash_point = peer, None
        server.disk = FaultyDisk(server, log, background, self.ghost, self.causality)
        server.freeze, server.keeps_discarded_batch, server.fsync_fails, server.asked = None, False, False, {}
        server.failing_calls, server.stray_put, server.unsynced = (), None, {}
        for server_id, shape in self._shapes_of(server.id):
            peer.shape(server_id, shape)
        for other in self.links:
            self._number_link(server.id, other)
        self.start(peer, server.disk)
        self._clock.observe(peer.model.largest_timestamp)
        self.invariants.check_recovery(server)
        self.causality.check_recovery(server.id, peer.model.clock.read().vector, peer.model.siblings())
        self.touched.add(server)
        for client in self.clients.values():
            client.session.mark(server.id, True)

    def kill(self, server: SimulatedServer, records: int = 0) -> None:
        """Kill a server if it is running. For *records*, see `FaultyDisk.end`."""
        if server.disk is None:
            return
        server.disk.end(records)
        server.disk, server.crash_point = None, None
        self.stop(server.id)
        for client in self.clients.values():
            client.session.mark(server.id, False)

    def fail_to_sync(self, server: SimulatedServer) -> None:
        """Fail an fsync of the log, and try to replace the log as the real sync thread would."""
        assert server.disk is not None
        self.touched.add(server)
        server.disk.fail_to_sync()
        with suppress(StorageError):  # the next append tries again
            server.peer.renew_log()

    def link(self, one: int, other: int) -> None:
        self._number_link(one, other)
        super().link(one, other)

    def _number_link(self, one: int, other: int) -> None:
        self._link_numbers[frozenset((one, other))] = next(self._numbers)

    def shape(self, one: int, other: int, shape: Shape) -> None:
        """Set the shape of the link between two servers, whether or not it exists."""
        if self.shapes.get(frozenset((one, other)), NO_SHAPE) == shape:
            return
        self._number_link(one, other)
        self.shapes[frozenset((one, other))] = shape
        for end, far in ((one, other), (other, one)):
            if end in self.peers:
                self.peers[end].shape(far, shape)
                self._end_exchanges(end)

    def _shapes_of(self, server: int) -> list[tuple[int, Shape]]:
        return [(other, shape) for ends, shape in self.shapes.items() if server in ends for other in ends - {server}]

    def _end_exchanges(self, server: int) -> None:
        """Fail the exchanges on links that have been cut or reshaped."""
        for neighbour, exchange in list(self.loops[server].in_flight.items()):
            if self.peers[server].link(neighbour) is not exchange.link:
                self.failed(server, exchange)

    def connect(self, client: SimulatedClient, server: int) -> None:
        client.session.connect(server)
        if server not in client.connections:
            client.connections.append(server)

    def disconnect(self, client: SimulatedClient, server: int) -> None:
        client.session.disconnect(server)
        if server in client.connections:
            client.connections.remove(server)

    # -- gossip --------------------------------------------------------------------------------------------

    def tick(self, seconds: float) -> None:
        """Advance time: write snapshots, time out exchanges, and start those that are due."""
        self.now += seconds
        self._wall_clock += int(seconds * 1e6)
        for server in self.servers.values():
            if server.disk is None:
                continue
            server.disk.background.do()
            for neighbour, exchange in list(self.loops[server.id].in_flight.items()):
                channels = exchange.link.channels
                slowness = 2 * channels.shape.max_latency if channels is not None else 0.0
                is_overdue = self.now - server.asked[neighbour].at > TIMEOUT + slowness
                if is_overdue and not self.is_stalled(server.id, neighbour):
                    self.failed(server.id, exchange)
            self.gossip(server.id)

    def has_to_wait(self, message: GossipMessage) -> bool:
        """Return whether a message is not due yet or is stalled, or its receiver has paused exchanges."""
        if self.is_stalled(message.sender.router.server, message.receiver.router.server):
            return True
        return message.due > self.now or (
            self._receiver_is_alive(message) and message.receiver.batches.exchanges_paused
        )

    def deliver(self, which: int, again: bool = False) -> None:
        """Deliver a message unless it has to wait. With *again*, a duplicate stays in flight."""
        if self.network and not self.has_to_wait(self.network[self.position(which)]):
            place = self.position(which)
            self.arrive(self.network[place] if again else self.network.pop(place))

    def position(self, which: int) -> int:
        """Map a schedule's argument to an index into `network`. Small arguments select the oldest message."""
        return which % len(self.network) if which >= 128 else 0

    def arrive(self, message: GossipMessage) -> None:
        """Hand a message to its receiver, unless that process has died."""
        if not self._receiver_is_alive(message):
            return
        server = self.servers[message.receiver.router.server]
        self.touched.add(server)
        before = server.peer.model.context.copy()
        try:
            if message.is_request:
                self._handle_request(server, message)
            else:
                self._handle_answer(server, message)
        except CrashError:
            self.kill(server)
        except StorageError:
            exchange = self.loops[server.id].in_flight.get(message.sender.router.server)
            if exchange is not None:
                self.failed(server.id, exchange)
        if not self._link_is_intact(message) and server.peer.model.context != before:
            raise InvariantError(f"server {server.id} has learnt something over a link that was broken")

    def _receiver_is_alive(self, message: GossipMessage) -> bool:
        return self.peers.get(message.receiver.router.server) is message.receiver

    def _link_is_intact(self, message: GossipMessage) -> bool:
        """Return whether the message's link has neither been cut nor reshaped since it was sent."""
        ends = message.sender.router.server, message.receiver.router.server
        return self.links.are_linked(*ends) and self._link_numbers[frozenset(ends)] == message.link

    def ask(self, server: int, exchange: Exchange) -> None:
        number = next(self._numbers)
        self.servers[server].asked[exchange.neighbour] = PendingRequest(number, self.now)
        receiver = self.peers[exchange.neighbour]
        channel = exchange.link.channels.calls if exchange.link.channels is not None else None
        self._send(self.peers[server], receiver, number, True, exchange.request(), channel)

    def _send(
        self,
        sender: Peer,
        receiver: Peer,
        number: int,
        is_request: bool,
        body: GossipRequest | WireAnswer | None,
        channel: LinkChannel | None,
    ) -> None:
        packed = None if body is None else self.packed(body)
        link = self._link_numbers[frozenset((sender.router.server, receiver.router.server))]
        delivery = Delivery(False, self.now) if channel is None else channel.send(self.now)
        if not delivery.lost:
            self.network.append(GossipMessage(sender, receiver, number, is_request, packed, link, delivery.due))
            return
        ends = sender.router.server, receiver.router.server
        asker, asked = ends if is_request else ends[::-1]
        waiting = self.servers[asker].asked
        if asked in waiting and waiting[asked].number == number:
            waiting[asked] = PendingRequest(number, float("-inf"))  # time out at the next tick

    def _handle_request(self, server: SimulatedServer, message: GossipMessage) -> None:
        assert message.body is not None
        answer = server.peer.answer_pull(GossipRequest.from_bytes(message.body), self.now)
        if answer is not None and not self.links.are_linked(message.sender.router.server, server.id):
            raise InvariantError(f"server {server.id} has answered a server that it has no link to")
        self._sent(server.id, answer)
        link = message.sender.link(server.id)
        channel = link.channels.answers if link is not None and link.channels is not None else None
        self._send(server.peer, message.sender, message.number, False, answer, channel)

    def _handle_answer(self, server: SimulatedServer, message: GossipMessage) -> None:
        answer = None if message.body is None else GossipAnswer.from_bytes(message.body)
        neighbour = message.sender.router.server
        exchange = self.loops[server.id].in_flight.get(neighbour)
        if exchange is None or message.number != server.asked[neighbour].number:
            if answer is not None and self._link_is_intact(message):
                server.peer.apply_answer(answer, self.now)  # a duplicate or late answer must be harmless
                self._received(server.id, answer)
            return
        try:
            self.loops[server.id].check_not_redundant(answer)  # if it is, the server ignores its clock too
            self.answered(server.id, exchange, answer)
            self._received(server.id, answer)
        except ExchangeAbortedError:
            self.failed(server.id, exchange)

    def fetch(self, server: int, neighbour: int) -> None:
        exchange = self.peers[server].exchange(neighbour)
        while not exchange.done:
            answer = self.answer(exchange)
            self._sent(neighbour, answer)
            exchange.receive(answer, self.now)
            self._received(server, answer)

    def _sent(self, server: int, answer: GossipAnswer | WireAnswer | None) -> None:
        if answer is not None and answer.pull is not None:
            self.causality.answer_sent(server, answer.pull.delta)
            self.invariants.delta_sent(self.servers[server], answer.pull.delta)

    def _received(self, server: int, answer: GossipAnswer | None) -> None:
        if answer is not None and answer.pull is not None:
            self.causality.answer_received(server, answer.pull.delta)
            self.invariants.check_delta_received(self.servers[server], answer.pull.delta)

    # -- stores --------------------------------------------------------------------------------------------

    def current_versions(self) -> dict[int, dict[bytes, Version]]:
        """Return the current version of every key on every running server."""
        return {
            server_id: {write.key: write.version for write in self.servers[server_id].store().values()}
            for server_id in self.links
        }

    def check_touched(self) -> None:
        """Check all servers whose state may have changed, and the clocks of the clients."""
        for server in sorted(self.touched, key=lambda server: server.id):  # always report the same violation
            if server.running:
                self.invariants.check_state(server)
                model = server.peer.model
                self.causality.check(server.id, model.clock.read().vector)
                self.causality.check_siblings(
                    server.id, self.ghost.received[server.id], model.context, model.siblings()
                )
        for client in self.clients.values():
            self.causality.check(client.id, client.session.clock.vector)
        self.touched.clear()

    def check_convergence(self, before: dict[int, dict[bytes, Version]]) -> None:
        """Check that each partition has converged. *before* is an earlier result of `current_versions`."""
        for partition in router.find_partitions(self.links):
            self.invariants.check_convergence([self.servers[server_id] for server_id in partition], before)
