"""The topology rules of docs/semantics.md, shared by the reference models. No code is shared with the store."""

from typing import Literal, assert_never

TopologyCommand = Literal[
    "joinServer", "killServer", "joinClient", "breakConnection", "createConnection", "shapeConnection"
]


class Topology:
    """Servers, links and client connections."""

    def __init__(self) -> None:
        self.servers: set[int] = set()
        """Every server that has ever joined."""
        self.running: set[int] = set()
        self.channels: set[tuple[int, int]] = set()
        """Both directions of every link between servers."""
        self.clients: dict[int, list[int]] = {}
        """Client -> its servers, in connection order."""

    @property
    def links(self) -> list[tuple[int, int]]:
        return sorted((one, other) for one, other in self.channels if one < other)

    def apply(self, command: TopologyCommand, *ids: int) -> bool:
        """Apply a command. Return False, and change nothing, if it is an error."""
        match command:
            case "joinServer":
                return self._join_server(*ids)
            case "killServer":
                return self.kill(*ids)
            case "joinClient":
                return self._join_client(*ids)
            case "createConnection":
                return self._connect(*ids)
            case "breakConnection":
                return self._disconnect(*ids)
            case "shapeConnection":
                return self._are_ends(*ids)
            case _:
                assert_never(command)

    def usable(self, client: int) -> list[int]:
        """Return a client's running servers, in the order in which it asks them."""
        return [server for server in self.clients.get(client, ()) if server in self.running]

    def partition(self, server: int) -> set[int]:
        """Return the servers that this one can reach, including itself."""
        reached = {server}
        while frontier := {target for source, target in self.channels if source in reached} - reached:
            reached |= frontier
        return reached

    def partitions(self) -> list[set[int]]:
        """Return the sets of running servers that can reach each other."""
        left, found = set(self.running), []
        while left:
            found.append(self.partition(min(left)))
            left -= found[-1]
        return found

    def kill(self, server: int) -> bool:
        """Stop a server. Return whether it was running."""
        if server not in self.running:
            return False
        self.running.remove(server)
        self.channels = {channel for channel in self.channels if server not in channel}
        return True

    def _join_server(self, server: int) -> bool:
        if server in self.running or server in self.clients:
            return False
        self.channels |= {channel for other in self.running for channel in ((server, other), (other, server))}
        self.servers.add(server)
        self.running.add(server)
        return True

    def _join_client(self, client: int, server: int) -> bool:
        if server not in self.running or client in self.servers:
            return False
        self.clients.setdefault(client, [])
        return self._connect(client, server)

    def _connect(self, one: int, other: int) -> bool:
        if not self._are_ends(one, other) or not {one, other} & self.servers <= self.running:
            return False
        if {one, other} <= self.servers:
            self.channels |= {(one, other), (other, one)}
        for client, server in ((one, other), (other, one)):
            if client in self.clients and server not in self.clients[client]:
                self.clients[client].append(server)
        return True

    def _disconnect(self, one: int, other: int) -> bool:
        self.channels -= {(one, other), (other, one)}
        for client, server in ((one, other), (other, one)):
            if server in self.clients.get(client, ()):
                self.clients[client].remove(server)
        return self._are_ends(one, other)

    def _are_ends(self, one: int, other: int) -> bool:
        """Check whether these are two different known ids, at least one of them a server's."""
        ends = {one, other}
        return one != other and ends <= self.servers | self.clients.keys() and not ends.isdisjoint(self.servers)
