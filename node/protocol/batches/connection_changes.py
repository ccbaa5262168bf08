"""The createConnection and breakConnection commands that a batch spans.

Nothing is changed while the batch is collected or prepared. The master only works out where each put and get must go.
After the commit it makes the net changes, and after a discard there is nothing to roll back.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple


class ConnectionChange(NamedTuple):
    """A connection that is made or broken."""

    end: int
    """A client or a server."""
    server: int
    connects: bool


class ConnectionChanges:
    """The connections as they will be after the commands so far. The real ones must not change meanwhile."""

    def __init__(self, connections_of: Callable[[int], Sequence[int]], are_linked: Callable[[int, int], bool]) -> None:
        """Start from each client's present servers, in order, and from the present links between servers."""
        self._connections_of = connections_of
        self._are_linked = are_linked
        self._broken: dict[tuple[int, int], ConnectionChange] = {}  # by client and server, for present connections only
        self._connections: dict[int, list[int]] = {}  # of the clients that have changed theirs
        self._links: dict[tuple[int, int], bool] = {}  # (lower id, higher id) -> whether they are linked

    def connections(self, client: int) -> Sequence[int]:
        """Return a client's servers in the order in which it will try them."""
        return self._connections.get(client, self._connections_of(client))

    def add_for_client(self, change: ConnectionChange) -> bool:
        """Add a change between a client and a server. Return whether it has any effect."""
        client, server, connects = change
        before = self.connections(client)
        if connects == (server in before):
            return False
        self._connections[client] = [*before, server] if connects else [one for one in before if one != server]
        if not connects and server in self._connections_of(client):
            self._broken[client, server] = change
        return True

    def add_for_link(self, change: ConnectionChange) -> bool:
        """Add a change between two servers. Return whether it has any effect."""
        ends = min(change.end, change.server), max(change.end, change.server)
        was_linked = self._links.get(ends, self._are_linked(*ends))
        self._links[ends] = change.connects
        return change.connects != was_linked

    def net_for_clients(self) -> list[ConnectionChange]:
        """Return the changes that lead to the clients' final connections, in the order in which to make them.

        A connection that was broken and made again is in the result twice, because it has moved to the end.
        """
        made = [
            ConnectionChange(client, server, True)
            for client, servers in self._connections.items()
            for server in servers
            if (client, server) in self._broken or server not in self._connections_of(client)
        ]
        return [*self._broken.values(), *made]

    def net_for_links(self) -> list[ConnectionChange]:
        """Return the changes that lead to the final links."""
        return [
            ConnectionChange(*ends, linked) for ends, linked in self._links.items() if linked != self._are_linked(*ends)
        ]
