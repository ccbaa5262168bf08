"""An exhaustive check that gossip alone converges, whatever has happened to the topology.

Random schedules rarely produce the stale membership tables that could stall gossip. This breadth-first search tries
every sequence of joinServer, killServer, breakConnection, createConnection and stalls on four real peers, merging
equivalent states. In each state it lets gossip finish, and then checks that a put on any one server reaches all those
that healthy servers and links connect to it. Each put gets its own copy of the cluster, because the gossip caused by
one put could hide that of another getting stuck. Finally the stalls end, and every partition must converge.

A *stall* affects a server or a link. Its exchanges are never answered and never time out, but the master's messages
still arrive. All other exchanges are atomic. simulation.py covers lost and interleaved messages.

Four servers are a small partition, which uses every link. Lower limits in router.py make them behave like a large one.
"""

import pickle
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator
from contextlib import AbstractContextManager
from itertools import combinations
from typing import Literal, NamedTuple
from unittest.mock import patch

import router
from base.formats.messages import Operation
from checking.simulator.cluster import GOSSIP_INTERVAL, MemoryLog, SimulatedCluster
from checking.simulator.ghost_state import InvariantError
from node.protocol.peer import Exchange, Peer
from vector_clock import Replica

SERVERS = range(4)

MAX_ROUNDS = 50
"""The number of intervals within which gossip must stop."""


class TopologyCommand(NamedTuple):
    """A command that changes the topology, or the start of a stall. *ids* name one server, or the ends of a link."""

    name: Literal["joinServer", "killServer", "breakConnection", "createConnection", "stall"]
    ids: tuple[int, ...]


class InstantCluster(SimulatedCluster):
    """A cluster with instant message delivery, and the changes that produced it."""

    def __init__(self) -> None:
        super().__init__()
        self.script: list[str] = []
        self._logs: dict[int, MemoryLog] = defaultdict(MemoryLog)

    def changes(self, max_stalls: int) -> Iterator[TopologyCommand]:
        """Yield every change that is possible on `SERVERS`."""
        links = [*combinations(sorted(self.peers), 2)]
        for server in SERVERS:
            yield TopologyCommand("killServer" if server in self.peers else "joinServer", (server,))
        for ends in links:
            yield TopologyCommand("breakConnection" if self.links.are_linked(*ends) else "createConnection", ends)
        if len(self.stalls) < max_stalls:
            for ids in (*combinations(sorted(self.peers), 1), *links):
                if frozenset(ids) not in self.stalls:
                    yield TopologyCommand("stall", ids)

    def execute(self, change: TopologyCommand) -> None:
        """Make a change, and fail the exchanges on links that it removes."""
        self.script.append(" ".join((change.name, *map(str, change.ids))))
        match change.name:
            case "joinServer":
                self._join(*change.ids)
            case "killServer":
                self.stop(*change.ids)
            case "breakConnection":
                self.unlink(*change.ids)
            case "createConnection":
                self.link(*change.ids)
            case "stall":
                self.stalls.add(frozenset(change.ids))
        for server, loop in self.loops.items():
            for exchange in [*loop.in_flight.values()]:
                if self.peers[server].link(exchange.neighbour) is not exchange.link:
                    loop.failed(exchange, self.now)

    def end_stalls(self) -> None:
        """End all stalls. The exchanges that they have held up time out."""
        self.script.append("the end of all stalls")
        self.stalls.clear()
        for loop in self.loops.values():
            for exchange in [*loop.in_flight.values()]:
                loop.failed(exchange, self.now)

    def _join(self, server: int) -> None:
        peer = Peer(Replica(server, incarnation=len(self.script)), GOSSIP_INTERVAL)
        peer.recover(self._logs[server].deltas, corrupted=False)
        self.start(peer, self._logs[server])

    def put(self, server: int) -> None:
        """Write a new key on a server."""
        self.script.append(f"a put on server {server}")
        timestamp = len(self.script)
        self.peers[server].execute([Operation(b"%d" % timestamp, b"value", timestamp)], self.now)

    def ask(self, server: int, exchange: Exchange) -> None:
        if not self.is_stalled(server, exchange.neighbour):
            self.answered(server, exchange, self.answer(exchange))

    def converge(self) -> None:
        """Gossip until all servers are idle. Raises InvariantError unless they have converged as promised."""
        for _ in range(MAX_ROUNDS):
            if all(peer.gossip.due is None for peer in self.peers.values()):
                break
            self.now += GOSSIP_INTERVAL
            for server in sorted(self.peers):
                self.gossip(server)
        else:
            raise InvariantError(f"gossip does not stop after: {', '.join(self.script)}")
        for group in self.groups_that_must_converge():
            if len({tuple(self.peers[server].model.winners()) for server in group}) > 1:
                raise InvariantError(f"servers {sorted(group)} do not converge after: {', '.join(self.script)}")

    def fingerprint(self) -> str:
        """Summarize everything that can affect future gossip, in a cluster with at most one write.

        The protocol only compares epochs, so their ranks replace their values.
        """
        epochs = sorted({peer.router.table.epoch for peer in self.peers.values()})
        peers = tuple(self._peer_fingerprint(self.peers[server], epochs) for server in sorted(self.peers))
        links = [sorted(self.links[server]) for server in sorted(self.peers)]
        has_data = [bool(self._logs[server].deltas) for server in SERVERS]
        return repr((peers, links, has_data, sorted(map(sorted, self.stalls))))

    def _peer_fingerprint(self, peer: Peer, epochs: list[int]) -> Hashable:
        table = peer.router.table
        view = tuple(
            (
                server,
                tuple(sorted(table[server])),
                table.joined_at(server) == self.links.joined_at(server),
                peer.gossip.has_met(server),
                peer.gossip.is_up_to_date(server),
                server in self.loops[peer.router.server].in_flight,
            )
            for server in sorted(table)
        )
        return epochs.index(table.epoch), view, tuple(sorted(peer.gossip.first_contacts)), peer.gossip.due is None


def router_limits(few_neighbours: int, max_children: int = 2) -> AbstractContextManager[object]:
    """Lower the router's limits within a block, so that a few servers behave like a large cluster."""
    return patch.multiple(router, FEW_NEIGHBOURS=few_neighbours, MAX_CHILDREN=max_children)


def search(
    depth: int, *, with_data: bool, gossip_between: bool, max_stalls: int = 0, prefix: Iterable[TopologyCommand] = ()
) -> int:
    """Check every sequence of up to *depth* changes after *prefix*, and return the number of distinct states.

    *with_data* adds a write after the first join. *gossip_between* lets gossip finish after every change. Raises
    InvariantError with a shortest failing sequence.
    """

    def advance(state: InstantCluster, change: TopologyCommand) -> None:
        state.execute(change)
        if with_data and len(state.script) == 1:
            state.put(*change.ids)
        if gossip_between:
            state.converge()

    start = InstantCluster()
    for change in prefix:
        advance(start, change)
    visited: set[str] = set()
    checked: set[str] = set()
    frontier = [pickle.dumps(start)]  # pickles are smaller than objects, and faster to copy
    for remaining in reversed(range(depth)):
        parents, frontier = frontier, []
        for parent in parents:
            for change in pickle.loads(parent).changes(max_stalls):
                state = pickle.loads(parent)
                advance(state, change)
                if _is_new(state, visited):
                    if remaining:
                        frontier.append(pickle.dumps(state))
                    _check(state, checked)
    return len(visited)


def _check(state: InstantCluster, checked: set[str]) -> None:
    """Let gossip finish, then try a put on each server unless an equivalent idle state has been *checked*."""
    state.converge()
    if _is_new(state, checked):
        saved = pickle.dumps(state)
        for server in state.peers:
            trial = pickle.loads(saved)
            trial.put(server)
            trial.converge()
            if trial.stalls:
                trial.end_stalls()
                trial.converge()


def _is_new(state: InstantCluster, seen: set[str]) -> bool:
    """Add a state's fingerprint to *seen*, and return whether it was missing."""
    count = len(seen)
    seen.add(state.fingerprint())
    return len(seen) > count
