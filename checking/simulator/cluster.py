"""A cluster in memory: the `Peer` of each server, as it runs in a real process, and what passes between them.

May live here: the state of the cluster, and what happens to it one event at a time. May not: steps of a schedule
(simulation.py), groups and stabilize, which are several events (master_calls.py), and a copy of what the real parts do.

`SimulatedCluster` knows who runs, who is linked to whom, and how an exchange goes on. Whoever builds on it decides how long
messages take and what becomes of them: measurements.py, checking/outcomes/schedules.py, and `World`, which adds the
disks, clients, faults and checks of a simulation.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgpack

import router
from checking.simulator.invariants import Invariants
from checking.simulator.nodes import (
    Asked,
    Background,
    CrashError,
    Disk,
    GhostState,
    Message,
    SimulatedClient,
    SimulatedServer,
    Violation,
)
from formats.wal import StorageError
from model import Model
from protocol.peer import Exchange, GossipAnswer, GossipLoop, Log, NotLinkedError, Peer, unpack_request
from protocol.shaping import NO_SHAPE, Delivery, LinkChannel, Shape
from router import Links
from storage import Storage
from vector_clock import HybridClock, Replica, Version

# -- servers in memory -----------------------------------------------------------------------------------

GOSSIP_INTERVAL = 1.0
"""That of all servers in memory, in seconds of their time."""


class MemoryLog:
    """A server's log, of which the records are kept in memory."""

    def __init__(self) -> None:
        self.deltas: list[bytes] = []

    def append(self, delta: bytes, source: Model, group: int | None = None) -> None:
        self.deltas.append(delta)

    def renew(self, source: Model) -> None:
        pass


class SimulatedCluster:
    """Running servers and their links. It is also what `stabilize` asks for (`control.stabilize.Servers`)."""

    def __init__(self) -> None:
        self.now = 0.0
        self.peers: dict[int, Peer] = {}
        self.links = Links()
        """The book of links, as the master keeps it."""
        self._told: dict[int, int] = {}  # server -> the number up to which it was told the book
        self.loops: dict[int, GossipLoop] = {}
        self.messages = 0
        """How many messages there were, and how many `bytes` they had."""
        self.bytes = 0

    def start(self, peer: Peer, log: Log) -> None:
        """A server starts, linked to all that run."""
        peer.start(log)
        server = peer.router.server
        self.peers[server], self.loops[server], self._told[server] = peer, GossipLoop(peer), 0
        self.links.start(server, "")
        self.tell(server)

    def stop(self, server: int) -> None:
        """The process of a server ends, and its links with it."""
        neighbours = self.links[server]
        self.links.kill(server)
        del self.peers[server], self.loops[server]
        self.tell(*neighbours)

    def link(self, one: int, other: int) -> None:
        """Make a link between two servers, if there is none."""
        if not self.links.are_linked(one, other):
            self.links.restore(one, other)
            self.tell(one, other)

    def unlink(self, one: int, other: int) -> None:
        """Break the link between two servers."""
        self.links.cut(one, other)
        self.tell(one, other)

    def tell(self, *servers: int) -> None:
        """Tell these servers what has changed in the book since they were told last."""
        for server in servers:
            self.peers[server].learn_links(self.links.since(self._told[server]), self.now)
            self._told[server] = self.links.number

    # -- exchanges at once, as stabilize makes them --------------------------------------------------------

    def graph(self) -> Links:
        """The links between the running servers."""
        return self.links

    def contexts(self) -> dict[int, bytes]:
        """What each server knows of; equal contexts are equal bytes. Afterwards all know all links."""
        self.tell(*self.peers)
        return {server: msgpack.packb(peer.model.context.to_wire()) for server, peer in self.peers.items()}

    def pull(self, step: dict[int, list[int]]) -> bool:
        """Have each of these servers fetch what these neighbours hold."""
        for server, neighbours in step.items():
            for neighbour in neighbours:
                self.fetch(server, neighbour)
        return True

    def fetch(self, server: int, neighbour: int) -> None:
        """Have a server fetch all that a neighbour holds."""
        exchange = self.peers[server].exchange(neighbour)
        while not exchange.done:
            exchange.receive(self.answer(exchange), self.now)

    def answer(self, exchange: Exchange) -> GossipAnswer | None:
        """What the neighbour answers to the next request of an exchange."""
        request = unpack_request(self.packed(exchange.request()))
        answer = self.peers[exchange.neighbour].answer_pull(request, self.now)
        return None if answer is None else GossipAnswer.from_bytes(self.packed(answer))

    def packed(self, message: list[Any] | None) -> bytes:
        """A message as it is sent, which is counted."""
        packed: bytes = msgpack.packb(message)
        self.messages += 1
        self.bytes += len(packed)
        return packed

    # -- gossip, whose messages take a while ---------------------------------------------------------------

    def waits(self, server: int) -> bool:
        """Whether a server waits for an answer, and begins no other exchange: over a link without a shape."""
        return any(exchange.link.lanes is None for exchange in self.loops[server].under_way.values())

    def gossip(self, server: int) -> None:
        """Have a server begin the exchanges that are due."""
        while not self.peers[server].groups.held and not self.waits(server):
            exchange = self.loops[server].next(self.now)
            if exchange is None:
                return
            self.ask(server, exchange)

    def ask(self, server: int, exchange: Exchange) -> None:
        """Send the next request of an exchange; `answered` or `failed` must follow."""
        raise NotImplementedError

    def answered(self, server: int, exchange: Exchange, answer: GossipAnswer | None) -> None:
        """An answer has come. Raises what `Exchange.receive` raises."""
        exchange.receive(answer, self.now)
        if not exchange.done:
            self.ask(server, exchange)
            return
        self.loops[server].done(exchange)
        self.gossip(server)

    def failed(self, server: int, exchange: Exchange) -> None:
        """No answer will come."""
        self.loops[server].failed(exchange, self.now)
        self.gossip(server)


# -- with disks, clients and faults ----------------------------------------------------------------------

SERVERS = 4
FIRST_CLIENT = 100
CLIENTS = 4

BATCH_LIMIT = 300
"""How many bytes of values a group may answer with; so few that some groups have to be given up."""

SHAPES = (NO_SHAPE, Shape(0.4), Shape(1.0, 0.6), Shape(0.3, 0.1, 0.2), Shape(3.0, 3.0, 0.4))
"""The shapes that links may have."""

TIMEOUT = 5.0
"""How many seconds an asker waits for an answer that was lost."""


class World(SimulatedCluster):
    """The simulated cluster. Every method raises Violation where a promise is broken."""

    def __init__(self, folder: Path) -> None:
        """*folder* is for the servers' disks, and empty."""
        super().__init__()
        self.truth = GhostState()
        self.promises = Invariants(self.truth)
        self.now = 1000.0
        self.servers = {ident: SimulatedServer(ident, folder / f"server-{ident}") for ident in range(SERVERS)}
        self.clients: dict[int, SimulatedClient] = {}
        self.network: list[Message] = []
        """The messages that are under way, the oldest first."""
        self.touched: set[SimulatedServer] = set()
        """The servers whose state may have changed in this step."""
        self.damaged: set[int] = set()
        """The servers whose files were damaged since they ran last."""
        self._time_of_day = 1_000_000_000
        self._bound = 0
        self._last_timestamp = 0
        self._clock = self._new_clock()
        self._numbers = 0
        self._link_numbers: dict[frozenset[int], int] = {}
        self.shapes: dict[frozenset[int], Shape] = {}
        self._start_all()

    def _new_clock(self) -> HybridClock:
        def reserve(bound: int) -> None:
            self._bound = bound

        return HybridClock(lambda: self._time_of_day, self._bound, reserve)

    def _start_all(self) -> None:
        """Start all servers but the last, and all clients, each connected to one of these servers."""
        for ident in range(SERVERS - 1):
            self.join(self.servers[ident])
        for number in range(CLIENTS):
            client = SimulatedClient(FIRST_CLIENT + number)
            self.clients[client.id] = client
            self.connect(client, number % (SERVERS - 1))

    def restart(self, back: int) -> None:
        """End the master with all servers and clients, and start another one.

        *back*: by how many microseconds the time of day is set back in between.
        """
        for server in self.servers.values():
            self.kill(server)
        self._time_of_day -= back
        self._clock = self._new_clock()
        for client in self.clients:
            self.truth.forget_session(client)
        self._start_all()

    def next_timestamp(self, count: int = 1) -> int:
        """The first of *count* timestamps that follow each other."""
        timestamp = self._clock.next(count)
        if timestamp <= self._last_timestamp:
            raise Violation(f"the clock has issued {timestamp} after {self._last_timestamp}")
        self._last_timestamp = timestamp + count - 1
        return timestamp

    def close(self) -> None:
        """Close all files."""
        for server in self.servers.values():
            if server.disk is not None:
                server.disk.end(0)

    # -- servers, links and connections --------------------------------------------------------------------

    def join(self, server: SimulatedServer) -> None:
        """joinServer: start a server that is not running, linked to all that run."""
        incarnation = self.next_timestamp()
        peer = Peer(Replica(server.id, incarnation), GOSSIP_INTERVAL, BATCH_LIMIT)
        background = Background()
        log = Storage(server.folder, incarnation, start_executor=lambda: background, progress=background)
        recovery = log.recover()
        if recovery.damages and server.id not in self.damaged:
            raise Violation(f"server {server.id} reports damage, and there was none: {recovery.damages}")
        self.damaged.discard(server.id)
        peer.recover(recovery.deltas, bool(recovery.damages))
        log.start(peer.model)
        server.peer, server.disk, server.fuse = peer, Disk(server, log, background, self.truth), None
        server.freeze, server.unsync, server.asked = None, False, {}
        for ident, shape in self._shapes_of(server.id):
            peer.shape(ident, shape)
        for other in self.links:
            self._number_link(server.id, other)
        self.start(peer, server.disk)
        self._clock.observe(peer.model.largest_timestamp)
        self.promises.check_revival(server)
        self.touched.add(server)
        for client in self.clients.values():
            client.session.mark(server.id, True)

    def kill(self, server: SimulatedServer, records: int = 0) -> None:
        """End the process of a server; it need not have one. *records*: as in `Disk.end`."""
        if server.disk is None:
            return
        server.disk.end(records)
        server.disk, server.fuse = None, None
        self.stop(server.id)
        for client in self.clients.values():
            client.session.mark(server.id, False)

    def fail_to_sync(self, server: SimulatedServer) -> None:
        """A sync of the log fails; the thread that syncs has the log written anew, as soon as that is possible."""
        assert server.disk is not None
        self.touched.add(server)
        server.disk.fail_to_sync()
        try:
            server.peer.renew_log()
        except StorageError:
            pass  # the next append tries again

    def link(self, one: int, other: int) -> None:
        self._number_link(one, other)
        super().link(one, other)

    def _number_link(self, one: int, other: int) -> None:
        self._numbers += 1
        self._link_numbers[frozenset((one, other))] = self._numbers

    def shape(self, one: int, other: int, shape: Shape) -> None:
        """Give the link between two servers a shape, whether it is there or not."""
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
        """Give up the exchanges over links that are broken, or have another shape."""
        for neighbour, exchange in list(self.loops[server].under_way.items()):
            if self.peers[server].link(neighbour) is not exchange.link:
                self.failed(server, exchange)

    def connect(self, client: SimulatedClient, server: int) -> None:
        client.session.connect(server)
        if server not in client.connections:
            client.connections.append(server)

    # -- gossip --------------------------------------------------------------------------------------------

    def tick(self, seconds: float) -> None:
        """Let time go by. Each server then begins the exchange that is due, or gives up one that takes too long."""
        self.now += seconds
        self._time_of_day += int(seconds * 1e6)
        for server in self.servers.values():
            if server.disk is None:
                continue
            server.disk.background.do()
            for neighbour, exchange in list(self.loops[server.id].under_way.items()):
                lanes = exchange.link.lanes
                slowness = 2 * lanes.shape.longest if lanes is not None else 0.0
                if self.now - server.asked[neighbour].at > TIMEOUT + slowness:
                    self.failed(server.id, exchange)
            self.gossip(server.id)

    def has_to_wait(self, message: Message) -> bool:
        """Whether a message is not due yet, or the thread that it is for waits until a group is released."""
        return message.due > self.now or (self._is_for_the_living(message) and message.receiver.groups.held)

    def deliver(self, which: int, again: bool = False) -> None:
        """A message arrives, unless it has to wait. *again*: it stays under way, and will arrive once more."""
        if self.network and not self.has_to_wait(self.network[self.position(which)]):
            place = self.position(which)
            self.arrive(self.network[place] if again else self.network.pop(place))

    def position(self, which: int) -> int:
        """The place in the network that a number of a schedule means: mostly that of the oldest message."""
        return which % len(self.network) if which >= 128 else 0

    def arrive(self, message: Message) -> None:
        """A message arrives; nothing happens if the process that it is for has died."""
        if not self._is_for_the_living(message):
            return
        server = self.servers[message.receiver.router.server]
        self.touched.add(server)
        before = server.peer.model.context.copy()
        try:
            if message.is_request:
                self._take_request(server, message)
            else:
                self._take_answer(server, message)
        except CrashError:
            self.kill(server)
        except StorageError:
            exchange = self.loops[server.id].under_way.get(message.sender.router.server)
            if exchange is not None:
                self.failed(server.id, exchange)
        if not self._crosses(message) and server.peer.model.context != before:
            raise Violation(f"server {server.id} has learnt something over a link that was broken")

    def _is_for_the_living(self, message: Message) -> bool:
        return self.peers.get(message.receiver.router.server) is message.receiver

    def _crosses(self, message: Message) -> bool:
        """Whether the link that a message was sent over is still there."""
        ends = message.sender.router.server, message.receiver.router.server
        return self.links.are_linked(*ends) and self._link_numbers[frozenset(ends)] == message.link

    def ask(self, server: int, exchange: Exchange) -> None:
        self._numbers += 1
        self.servers[server].asked[exchange.neighbour] = Asked(self._numbers, self.now)
        receiver = self.peers[exchange.neighbour]
        lane = exchange.link.lanes.calls if exchange.link.lanes is not None else None
        self._send(self.peers[server], receiver, self._numbers, True, exchange.request(), lane)

    def _send(
        self,
        sender: Peer,
        receiver: Peer,
        number: int,
        is_request: bool,
        body: list[Any] | None,
        lane: LinkChannel | None,
    ) -> None:
        packed = None if body is None else self.packed(body)
        link = self._link_numbers[frozenset((sender.router.server, receiver.router.server))]
        fate = Delivery(False, self.now) if lane is None else lane.send(self.now)
        if not fate.lost:
            self.network.append(Message(sender, receiver, number, is_request, packed, link, fate.due))
            return
        ends = sender.router.server, receiver.router.server
        asker, asked = ends if is_request else ends[::-1]
        waiting = self.servers[asker].asked
        if asked in waiting and waiting[asked].number == number:
            waiting[asked] = Asked(number, float("-inf"))  # it gives up when time goes by

    def _take_request(self, server: SimulatedServer, message: Message) -> None:
        assert message.body is not None
        answer = server.peer.answer_pull(unpack_request(message.body), self.now)
        if answer is not None and not self.links.are_linked(message.sender.router.server, server.id):
            raise Violation(f"server {server.id} has answered a server that it has no link to")
        link = message.sender.link(server.id)
        lane = link.lanes.answers if link is not None and link.lanes is not None else None
        self._send(server.peer, message.sender, message.number, False, answer, lane)

    def _take_answer(self, server: SimulatedServer, message: Message) -> None:
        answer = None if message.body is None else GossipAnswer.from_bytes(message.body)
        neighbour = message.sender.router.server
        exchange = self.loops[server.id].under_way.get(neighbour)
        if exchange is None or message.number != server.asked[neighbour].number:
            if answer is not None and self._crosses(message):
                server.peer.take_in(answer, self.now)  # doubled: no real connection does that, and it must do no harm
            return
        try:
            self.answered(server.id, exchange, answer)
        except NotLinkedError:
            self.failed(server.id, exchange)

    # -- stores --------------------------------------------------------------------------------------------

    def standing(self) -> dict[int, dict[bytes, Version]]:
        """Running server -> key -> the version that stands there."""
        return {
            ident: {write.key: write.version for write in self.servers[ident].store().values()} for ident in self.links
        }

    def check_touched(self) -> None:
        """Check all servers whose state may have changed."""
        for server in self.touched:
            if server.running:
                self.promises.check_state(server)
        self.touched.clear()

    def check_convergence(self, before: dict[int, dict[bytes, Version]]) -> None:
        """Each component has converged. *before*: what `standing` returned earlier."""
        for component in router.components(self.links):
            self.promises.check_convergence([self.servers[ident] for ident in component], before)
