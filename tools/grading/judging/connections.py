"""Finding the lines of a script that made and broke the connections on which an argument rests."""

from collections.abc import Set
from typing import NamedTuple

from base.formats.commands import Command
from tools.grading.judging.case import Case
from tools.grading.judging.network import ScriptNetwork


class ClientLinks(NamedTuple):
    """The connections of a client at one of its puts or gets."""

    servers: set[int]
    """The running servers that it is connected to."""
    has_killed_server: bool
    lines: set[int]
    """The last change of each connection that it has ever had, and the kills of its servers."""


def links_of_client(case: Case, line: int) -> ClientLinks:
    """Return the connections of the client that puts or gets in this line."""
    network, client = _network_before(case, line), case.commands[line].ids[0]
    kills = {network.kills[server] for server in network.links[client] - network.running}
    changes = {number for pair, number in network.changes.items() if client in pair}
    return ClientLinks(network.servers_of(client), bool(kills), changes | kills)


def restored_links(case: Case, line: int, servers: Set[int]) -> set[int]:
    """Return the createConnections and restarts that hold the partitions of some servers together at this line."""
    network = _network_before(case, line)
    members = {server for part in network.partitions(network.running) if part & servers for server in part}
    created = {number for pair, number in network.changes.items() if pair <= members and network.is_linked(*pair)}
    return created | {number for server, number in network.restarts.items() if server in members}


def cuts_around(case: Case, put_line: int, read_line: int, clients_carry: bool) -> set[int]:
    """Return the breaks and kills that confine a write, at any time between its put and a read."""
    network = _network_before(case, put_line)
    holders = network.servers_of(case.commands[put_line].ids[0])  # the nodes that the write may have reached
    cuts: set[int] = set()
    for line, command in case.commands.items():
        is_change = put_line < line < read_line and command.name not in ("put", "get", "printStore", "stabilize")
        if line != put_line and not is_change:
            continue
        network.follow(line, command)
        carriers = network.running | network.clients if clients_carry else network.running
        holders.update(*(part for part in network.partitions(carriers) if part & holders))
        cuts.update(network.kills.values())
        for pair, number in network.changes.items():
            if pair <= carriers and len(pair & holders) == 1:  # So the two are not linked.
                cuts.add(number)
    return cuts


class _CitedNetwork(ScriptNetwork):
    """A network that remembers which lines made it what it is."""

    def __init__(self) -> None:
        super().__init__()
        self.changes: dict[frozenset[int], int] = {}  # by pair of nodes: the line that last made or broke their link
        self.kills: dict[int, int] = {}  # by server, while it is down
        self.restarts: dict[int, int] = {}  # by server

    def is_linked(self, first: int, second: int) -> bool:
        return second in self.links[first]

    def follow(self, line: int, command: Command) -> None:
        """Apply the command in this line."""
        if command.name in ("joinClient", "createConnection", "breakConnection"):
            if self.is_linked(*command.ids) == (command.name == "breakConnection"):
                self.changes[frozenset(command.ids)] = line
        elif command.name == "killServer":
            self.kills[command.ids[0]] = line
            for other in self.running:  # A restart links it to all of them again.
                self.changes.pop(frozenset((command.ids[0], other)), None)
        elif command.name == "joinServer" and command.ids[0] in self.kills:
            del self.kills[command.ids[0]]
            self.restarts[command.ids[0]] = line
        self.apply(command)


def _network_before(case: Case, line: int) -> _CitedNetwork:
    network = _CitedNetwork()
    for number, command in case.commands.items():
        if number >= line:
            break
        if not command.key:  # Most commands are puts and gets, which change nothing.
            network.follow(number, command)
    return network
