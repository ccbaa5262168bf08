"""The topology rules of docs/semantics.md, shared by the reference models and independent of the product."""

from __future__ import annotations


class Topology:
    """Servers, links and client connections. A command that would be an error changes nothing."""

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

    def apply(self, command: str, *ids: int) -> None:
        """Apply a topology command, or the event "died"."""
        handlers = {
            "joinServer": self._join_server,
            "killServer": self.kill,
            "died": self.kill,
            "joinClient": self._join_client,
            "createConnection": self._connect,
            "breakConnection": self._disconnect,
            "shapeConnection": lambda *_: None,
        }
        handlers[command](*ids)

    def usable(self, client: int) -> list[int]:
        """Return a client's running servers, in the order in which it asks them."""
        return [server for server in self.clients.get(client, ()) if server in self.running]

    def partition(self, server: int) -> set[int]:
        """Return the servers that this one can reach, including itself."""
        reached = {server}
        while frontier := {target for source, target in self.channels if source in reached} - reached:
            reached |= frontier
        return reached

    def kill(self, server: int) -> None:
        self.running.discard(server)
        self.channels = {channel for channel in self.channels if server not in channel}

    def _join_server(self, server: int) -> None:
        if server not in self.running and server not in self.clients:
            self.servers.add(server)
            self.running.add(server)
            for other in self.running:
                self._connect(server, other)

    def _join_client(self, client: int, server: int) -> None:
        if server in self.running and client not in self.servers:
            self.clients.setdefault(client, [])
            self._connect(client, server)

    def _connect(self, one: int, other: int) -> None:
        if one != other and {one, other} <= self.running:
            self.channels |= {(one, other), (other, one)}
        for client, server in ((one, other), (other, one)):
            if client in self.clients and server in self.running and server not in self.clients[client]:
                self.clients[client].append(server)

    def _disconnect(self, one: int, other: int) -> None:
        self.channels -= {(one, other), (other, one)}
        for client, server in ((one, other), (other, one)):
            if server in self.clients.get(client, ()):
                self.clients[client].remove(server)
