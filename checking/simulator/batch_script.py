"""The commands of one simulated batch: as the master collects them, and as a serial run would execute them."""

from itertools import combinations

from base.formats.commands import Command
from checking.simulator.ghost_state import InvariantError
from checking.simulator.world import World
from node.protocol.batches.connection_changes import ConnectionChange, ConnectionChanges
from node.protocol.batches.master_side import Batch, Route


class BatchScript:
    """Feeds commands to the real `Batch` and `ConnectionChanges`, and follows the connections on its own as well.

    A command that would fail is left out, since it would end a real batch.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._changes = ConnectionChanges(lambda client: world.clients[client].connections, world.links.are_linked)
        self.batch = Batch(self._route)
        self.operations: list[tuple[Command, list[int]]] = []
        """Each put and get, with the servers that a serial run would try."""
        self._connections = {client.id: [*client.connections] for client in world.clients.values()}
        self._links = self._present_links()

    def _route(self, client: int) -> Route | None:
        running = [server for server in self._changes.connections(client) if server in self._world.links]
        return Route(running[0], can_miss=len(running) > 1) if running else None

    def _present_links(self) -> set[frozenset[int]]:
        links = self._world.links
        return {frozenset(ends) for ends in combinations(links, 2) if links.are_linked(*ends)}

    def operate(self, client: int, key: bytes, value: bytes) -> None:
        """Add a put, or a get if *value* is empty."""
        servers = [server for server in self._connections[client] if server in self._world.links]
        if servers and self.batch.accepts(client, is_get=not value):
            self.batch.add(client, key, value or None)
            self.operations.append((Command("put" if value else "get", (client,), key, value), servers))

    def change(self, end: int, server: int, connects: bool) -> None:
        """Add a createConnection or breakConnection."""
        if connects and not {end, server} <= {*self._world.links, *self._connections}:
            return
        if end not in self._connections:
            self._changes.add_for_link(ConnectionChange(end, server, connects))
            (self._links.add if connects else self._links.discard)(frozenset((end, server)))
            return
        if self._changes.add_for_client(ConnectionChange(end, server, connects)):
            self.batch.reroute(end)
        if connects and server not in self._connections[end]:
            self._connections[end].append(server)
        elif not connects and server in self._connections[end]:
            self._connections[end].remove(server)

    def make_changes(self) -> None:
        """Make the net changes after the commit, and check that they have the effect of all commands in turn."""
        world = self._world
        for client, server, connects in self._changes.net_for_clients():
            (world.connect if connects else world.disconnect)(world.clients[client], server)
            world.clients[client].session.mark(server, server in world.links)  # it may have died in the batch
        for one, other, connects in self._changes.net_for_links():
            if one in world.links and other in world.links:
                (world.link if connects else world.unlink)(one, other)
        for client, expected in self._connections.items():
            if (found := [*world.clients[client].session.connections]) != expected:
                raise InvariantError(f"a batch has left {client} with the connections {found}, not {expected}")
        if self._present_links() != {ends for ends in self._links if ends <= {*world.links}}:
            raise InvariantError("a batch has left other links than its commands make")
