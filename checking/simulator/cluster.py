"""An in-memory cluster of real `Peer` objects, without disks or clients.

`SimulatedCluster` tracks the running servers and their links, and steps through exchanges. Subclasses decide how gossip
messages are delivered, and must hold back those that are stalled.
"""

import math
from collections.abc import Iterable

import msgpack

import router
from base.formats.messages import pack_context
from checking.simulator.ghost_state import InvariantError
from model import Model
from node.protocol.gossip_loop import GossipLoop, RedundantExchangeError
from node.protocol.peer import Exchange, GossipAnswer, GossipRequest, IdlePassError, Log, Peer, WireAnswer
from router import MembershipTable

GOSSIP_INTERVAL = 1.0
"""The gossip interval of all simulated servers, in simulated seconds."""

MAX_MESSAGES_PER_SERVER = 2500
"""Far more than it takes to converge. Replication that never ends must fail a simulation, and not hang it."""


class MemoryLog:
    """A write-ahead log in memory."""

    def __init__(self) -> None:
        self.deltas: list[bytes] = []

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        self.deltas.append(delta)

    def discard_batch(self, source: Model) -> None:
        self.deltas.pop()

    def renew(self, source: Model) -> None:
        pass


class SimulatedCluster:
    """Running servers and their links. Implements `node.protocol.stabilize.Servers`."""

    def __init__(self, max_messages: float = math.inf) -> None:
        self.max_messages = max_messages
        self.now = 0.0
        self.peers: dict[int, Peer] = {}
        self.links = MembershipTable()
        """The master's membership table."""
        self._sent_epochs: dict[int, int] = {}  # server -> the epoch up to which it has been sent the table
        self.loops: dict[int, GossipLoop] = {}
        self.stalls: set[frozenset[int]] = set()
        """The servers (one id) and links (two ids) that gossip cannot get through, although nobody is told."""
        self.messages = 0
        """The number of messages so far. `bytes` is their total size."""
        self.bytes = 0

    def start(self, peer: Peer, log: Log) -> None:
        """Start a server and link it to all running servers."""
        peer.start(log)
        server = peer.router.server
        self.peers[server], self.loops[server], self._sent_epochs[server] = peer, GossipLoop(peer), 0
        self.links.start(server, "")
        self.send_membership(server)

    def stop(self, server: int) -> None:
        """Kill a server and notify its neighbours."""
        neighbours = self.links[server]
        self.links.kill(server)
        del self.peers[server], self.loops[server]
        self.send_membership(*neighbours)

    def link(self, one: int, other: int) -> None:
        """Make a link between two servers, if there is none."""
        if not self.links.are_linked(one, other):
            self.links.restore(one, other)
            self.send_membership(one, other)

    def unlink(self, one: int, other: int) -> None:
        """Break the link between two servers."""
        self.links.cut(one, other)
        self.send_membership(one, other)

    def send_membership(self, *servers: int) -> None:
        """Send these servers the membership changes that they have not been sent yet."""
        for server in servers:
            self.peers[server].update_membership(self.links.since(self._sent_epochs[server]), self.now)
            self._sent_epochs[server] = self.links.epoch

    # -- synchronous exchanges, as in stabilize ------------------------------------------------------------

    def graph(self) -> MembershipTable:
        """Return the links between the running servers."""
        return self.links

    def contexts(self) -> dict[int, bytes]:
        """Update all membership tables, and return each server's packed context."""
        self.send_membership(*self.peers)
        return self.contexts_of(self.peers)

    def contexts_of(self, servers: Iterable[int]) -> dict[int, bytes]:
        """Return the packed contexts of some servers."""
        return {server: pack_context(self.peers[server].model.context) for server in servers}

    def pull(self, step: dict[int, list[int]]) -> dict[int, bytes]:
        """Make each server in *step* pull from the listed neighbours."""
        for server, neighbours in step.items():
            for neighbour in neighbours:
                self.fetch(server, neighbour)
        return self.contexts_of(step)

    def fetch(self, server: int, neighbour: int) -> None:
        """Make a server pull everything from a neighbour. Raises IdlePassError."""
        exchange = self.peers[server].exchange(neighbour)
        while not exchange.done:
            exchange.receive(self.answer(exchange), self.now)

    def answer(self, exchange: Exchange) -> GossipAnswer | None:
        """Deliver the next request of an exchange and return the neighbour's answer."""
        request = GossipRequest.from_bytes(self.packed(exchange.request()))
        answer = self.peers[exchange.neighbour].answer_pull(request, self.now)
        return None if answer is None else GossipAnswer.from_bytes(self.packed(answer))

    def packed(self, message: GossipRequest | WireAnswer | None) -> bytes:
        """Serialize a message and count it. Raises InvariantError if there have been too many."""
        if self.messages >= self.max_messages:
            raise InvariantError(f"replication has not ended after {self.messages} messages")
        packed: bytes = msgpack.packb(message)
        self.messages += 1
        self.bytes += len(packed)
        return packed

    # -- asynchronous exchanges, as in gossip --------------------------------------------------------------

    def is_stalled(self, one: int, other: int) -> bool:
        """Return whether gossip between two servers is stalled, at either end or on the link."""
        return any(stall <= {one, other} for stall in self.stalls)

    def groups_that_must_converge(self) -> list[set[int]]:
        """Return the groups that healthy servers and links connect. A large partition tolerates only one stall."""
        healthy: dict[int, set[int]] = {}
        for partition in router.find_partitions(self.links):
            if len(partition) <= router.FEW_NEIGHBOURS + 1 or len(self.stalls) <= 1:
                for one in partition:
                    healthy[one] = {other for other in self.links[one] if not self.is_stalled(one, other)}
        return router.find_partitions(healthy)

    def gossip(self, server: int) -> None:
        """Start a server's exchanges that are due."""
        while not self.peers[server].batches.exchanges_paused:
            exchange = self.loops[server].next(self.now)
            if exchange is None:
                return
            self.ask(server, exchange)

    def ask(self, server: int, exchange: Exchange) -> None:
        """Send the next request of an exchange; `answered` or `failed` must follow."""
        raise NotImplementedError

    def answered(self, server: int, exchange: Exchange, answer: GossipAnswer | None) -> None:
        """Deliver an answer and continue gossiping. Exceptions from `Exchange.receive` propagate."""
        try:
            self.loops[server].check_not_redundant(answer)
        except RedundantExchangeError:
            self.failed(server, exchange)
            return
        exchange.receive(answer, self.now)
        if exchange.done:
            self.loops[server].done(exchange)
            self.gossip(server)
            return
        try:
            self.ask(server, exchange)
        except IdlePassError:
            self.failed(server, exchange)

    def failed(self, server: int, exchange: Exchange) -> None:
        """Fail an exchange and continue gossiping."""
        self.loops[server].failed(exchange, self.now)
        self.gossip(server)
