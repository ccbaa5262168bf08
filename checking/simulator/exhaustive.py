"""An exhaustive check that gossip alone converges, whatever has happened to the topology.

Random schedules rarely produce the stale membership tables that could stall gossip. This breadth-first search tries
every sequence of joinServer, killServer, breakConnection and createConnection on four real peers, merging equivalent
states. In each state it lets gossip finish, and then checks that a put on any one server reaches its whole partition.
Each put gets its own copy of the cluster, because the gossip caused by one put could hide the stall of another.

Exchanges are atomic and never fail here. simulation.py covers lost and interleaved messages.
"""

from __future__ import annotations

import pickle
from collections.abc import Hashable, Iterable, Iterator
from itertools import combinations

from checking.simulator.cluster import GOSSIP_INTERVAL, MemoryLog, SimulatedCluster
from checking.simulator.ghost_state import InvariantError
from formats.messages import Command, Operation
from protocol.peer import Exchange, Peer
from router import find_partitions
from vector_clock import Replica

SERVERS = range(4)

MAX_ROUNDS = 50
"""The number of intervals within which gossip must stop."""


class InstantCluster(SimulatedCluster):
    """A cluster with instant message delivery, and the commands that produced it."""

    def __init__(self) -> None:
        super().__init__()
        self.script: list[str] = []
        self._logs = {server: MemoryLog() for server in SERVERS}

    def commands(self) -> Iterator[Command]:
        """Yield every command that would change the topology."""
        for server in SERVERS:
            yield Command("killServer" if server in self.peers else "joinServer", (server,))
        for ends in combinations(sorted(self.peers), 2):
            yield Command("breakConnection" if self.links.are_linked(*ends) else "createConnection", ends)

    def execute(self, command: Command) -> None:
        """Execute one of `commands`."""
        self.script.append(command.line.decode())
        match command.name:
            case "joinServer":
                self._join(*command.ids)
            case "killServer":
                self.stop(*command.ids)
            case "breakConnection":
                self.unlink(*command.ids)
            case "createConnection":
                self.link(*command.ids)

    def _join(self, server: int) -> None:
        peer = Peer(Replica(server, incarnation=len(self.script)), GOSSIP_INTERVAL)
        peer.recover(self._logs[server].deltas, corrupted=False)
        self.start(peer, self._logs[server])

    def put(self, server: int) -> None:
        """Write a new key on a server."""
        self.script.append(f"a put on server {server}")
        timestamp = len(self.script)
        self.peers[server].execute([Operation(b"%d" % timestamp, b"value", timestamp, None)], self.now)

    def ask(self, server: int, exchange: Exchange) -> None:
        self.answered(server, exchange, self.answer(exchange))

    def converge(self) -> None:
        """Gossip until all servers are idle. Raises InvariantError unless every partition has converged."""
        for _ in range(MAX_ROUNDS):
            if all(peer.gossip.due is None for peer in self.peers.values()):
                break
            self.now += GOSSIP_INTERVAL
            for server in sorted(self.peers):
                self.gossip(server)
        else:
            raise InvariantError(f"gossip does not stop after: {', '.join(self.script)}")
        for partition in find_partitions(self.links):
            if len({tuple(self.peers[server].model.writes()) for server in partition}) > 1:
                raise InvariantError(f"servers {sorted(partition)} do not converge after: {', '.join(self.script)}")

    def fingerprint(self) -> str:
        """Summarize everything that can affect future gossip, in a cluster with at most one write.

        The protocol only compares epochs, so their ranks replace their values.
        """
        epochs = sorted({peer.router.table.epoch for peer in self.peers.values()})
        peers = tuple(self._peer_fingerprint(self.peers[server], epochs) for server in sorted(self.peers))
        links = [sorted(self.links[server]) for server in sorted(self.peers)]
        return repr((peers, links, [bool(log.deltas) for log in self._logs.values()]))

    def _peer_fingerprint(self, peer: Peer, epochs: list[int]) -> Hashable:
        table = peer.router.table
        view = tuple(
            (
                server,
                tuple(sorted(table[server])),
                table.joined_at(server) == self.links.joined_at(server),
                peer.gossip.is_up_to_date(server),
            )
            for server in sorted(table)
        )
        return epochs.index(table.epoch), view, tuple(sorted(peer.gossip.first_contacts)), peer.gossip.due is None


def search(depth: int, *, with_data: bool, gossip_between: bool, prefix: Iterable[Command] = ()) -> int:
    """Check every sequence of up to *depth* commands after *prefix*, and return the number of distinct states.

    *with_data* adds a write after the first join. *gossip_between* lets gossip finish after every command. Raises
    InvariantError with a shortest failing sequence.
    """

    def advance(state: InstantCluster, command: Command) -> None:
        state.execute(command)
        if with_data and len(state.script) == 1:
            state.put(*command.ids)
        if gossip_between:
            state.converge()

    start = InstantCluster()
    for command in prefix:
        advance(start, command)
    visited: set[str] = set()
    checked: set[str] = set()
    frontier = [pickle.dumps(start)]  # pickles are smaller than objects, and faster to copy
    for remaining in reversed(range(depth)):
        parents, frontier = frontier, []
        for parent in parents:
            for command in pickle.loads(parent).commands():
                state = pickle.loads(parent)
                advance(state, command)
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


def _is_new(state: InstantCluster, seen: set[str]) -> bool:
    """Add a state's fingerprint to *seen*, and return whether it was missing."""
    count = len(seen)
    seen.add(state.fingerprint())
    return len(seen) > count
