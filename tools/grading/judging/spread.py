"""Bounds on where each write is, valid for every correct implementation whenever its gossip runs.

`may[node]` is the upper bound: the writes that could have reached a node. `must[server]` is the lower bound: for each
of these writes, the server holds that write or a newer one. Sets of writes are bit sets.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass
from functools import reduce
from operator import and_, or_

from base.formats.commands import Command
from tools.grading.judging.network import ScriptNetwork


@dataclass(eq=False)
class Agreement:
    """Servers that held identical stores after a stabilize."""

    line: int
    servers: set[int]
    incoming: int = 0
    """The writes that may have reached only some of them since."""


class Spread:
    """Follows a script and maintains the bounds."""

    def __init__(self, durable: bool, client_cache: bool) -> None:
        self.network = ScriptNetwork()
        self.may: defaultdict[int, int] = defaultdict(int)
        self.must: defaultdict[int, int] = defaultdict(int)
        # Like `may`, but for version numbers, which clients pass on even if they keep no values.
        self.heard_of: defaultdict[int, int] = defaultdict(int)
        self.killed_in: dict[int, int] = {}  # the line of each server's latest kill
        self._durable = durable
        self._client_cache = client_cache
        self._somewhere: defaultdict[frozenset[int], int] = defaultdict(int)  # writes held by one of these servers
        self._carried: defaultdict[int, int] = defaultdict(int)  # what a client may have from its former servers
        self._agreements: list[Agreement] = []
        self._arrivals: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)  # (line, additions to `must`)
        self._hearing: list[set[int]] = []  # the partitions of all nodes
        self._carrying: list[set[int]] = []  # the partitions of the nodes that keep values
        self._inlets: list[tuple[Agreement, int, int, bool]] = []  # see `_find_paths`

    def reconfigure(self, line: int, command: Command) -> None:
        """Apply a command that starts or kills a node, or changes a connection."""
        network = self.network
        losing_a_link: set[int] = set()
        if command.name == "breakConnection" and command.ids[1] in network.links[command.ids[0]]:
            losing_a_link = set(command.ids)
        elif command.name == "killServer":
            losing_a_link = network.links[command.ids[0]]
            self._kill(line, command.ids[0])
        for client in losing_a_link & network.clients:
            self._carried[client] = self.may[client]
        network.apply(command)
        self._find_paths()
        if command.name not in ("breakConnection", "killServer"):
            self._gossip(command.ids)
        self._enter_agreements()

    def put(self, line: int, client: int, write: int) -> None:
        """Record a new write, which any of the client's servers may have accepted."""
        servers = self.network.servers_of(client)
        for server in servers:
            self.may[server] |= 1 << write
            self.heard_of[server] |= 1 << write
        for agreement in self._agreements:
            if agreement.servers & servers:
                agreement.incoming |= 1 << write
        self.held_by_one(line, servers, 1 << write)
        self._gossip(servers)
        self._enter_agreements()

    def stabilize(self, line: int) -> None:
        """Give every server the writes that some server of its partition must have."""
        self._agreements = []
        for partition in self.network.partitions(self.network.running):
            writes = union(self.must, partition)
            for servers in [servers for servers in self._somewhere if servers <= partition]:
                writes |= self._somewhere.pop(servers)
            self.held_by_all(line, partition, writes)
            self._agreements.append(Agreement(line, partition))
        self._find_paths()
        self._enter_agreements()

    def held_by_one(self, line: int, servers: Set[int], writes: int) -> None:
        """Record that at least one of these servers has the writes."""
        if len(servers) == 1:
            self.held_by_all(line, servers, writes)
        else:
            self._somewhere[frozenset(servers)] |= writes

    def held_by_all(self, line: int, servers: Set[int], writes: int) -> None:
        """Record that each of these servers has the writes."""
        for server in servers:
            if added := writes & ~self.must[server]:
                self.must[server] |= added
                self._arrivals[server].append((line, added))

    def certain(self, servers: Iterable[int]) -> int:
        """Return the writes that all of these servers must have."""
        return reduce(and_, map(self.must.__getitem__, servers))

    def certain_since(self, servers: Iterable[int], write: int) -> int:
        """Return the line since which all of these servers must have had a write."""
        return max(line for server in servers for line, writes in self._arrivals[server] if writes >> write & 1)

    def agreement(self, servers: Set[int], writes: int) -> Agreement | None:
        """Return the agreement that still binds these servers on a key, given all *writes* to that key."""
        for agreement in self._agreements:
            if servers <= agreement.servers and not agreement.incoming & writes:
                return agreement
        return None

    def _kill(self, line: int, server: int) -> None:
        self.killed_in[server] = line
        for agreement in self._agreements:
            agreement.servers.discard(server)
        if not self._durable:
            self.must[server] = 0
            self._arrivals[server] = []
            for servers in [servers for servers in self._somewhere if server in servers]:
                del self._somewhere[servers]

    def _find_paths(self) -> None:
        """Work out how writes can travel, until the connections or the agreements change."""
        network = self.network
        everyone = network.running | network.clients
        carriers = everyone if self._client_cache else network.running
        self._hearing = network.partitions(everyone)
        self._carrying = self._hearing if self._client_cache else network.partitions(carriers)
        self._inlets = [  # each link into an agreement, and whether it is from a client that has no other servers
            (agreement, server, node, node in network.clients and network.servers_of(node) <= agreement.servers)
            for agreement in self._agreements
            for server in agreement.servers
            for node in (network.links[server] & carriers) - agreement.servers
        ]

    def _gossip(self, changed: Collection[int]) -> None:
        """Extend the upper bounds over every working connection, after some nodes got a write or a link."""
        for bound, partitions in ((self.heard_of, self._hearing), (self.may, self._carrying)):
            for partition in partitions:
                if not partition.isdisjoint(changed):
                    bound.update(dict.fromkeys(partition, union(bound, partition)))

    def _enter_agreements(self) -> None:
        """Note the writes that may reach an agreement from outside."""
        for agreement, server, node, is_local in self._inlets:
            agreement.incoming |= (self._carried if is_local else self.may)[node] & ~self.must[server]


def union(bound: Mapping[int, int], nodes: Iterable[int]) -> int:
    """Return the writes that are in the bound of any of these nodes."""
    return reduce(or_, map(bound.__getitem__, nodes), 0)
