"""The servers, clients and connections at one point of a script, for any implementation of the nine commands."""

from collections import defaultdict
from collections.abc import Set
from typing import assert_never

from base.formats.commands import Command


class ScriptNetwork:
    """Tracks who is connected to whom. A *node* is a server or a client."""

    def __init__(self) -> None:
        self.running: set[int] = set()
        self.clients: set[int] = set()
        self.links: defaultdict[int, set[int]] = defaultdict(set)  # clients keep their links to killed servers

    def apply(self, command: Command) -> None:
        """Apply a valid command."""
        ids = command.ids
        match command.standard_name:
            case "joinServer":
                for other in self.running:
                    self._link(ids[0], other)
                self.running.add(ids[0])
            case "killServer":
                self.running.remove(ids[0])
                for other in self.running:
                    self.unlink(ids[0], other)
            case "joinClient":
                self.clients.add(ids[0])
                self._link(*ids)
            case "createConnection":
                self._link(*ids)
            case "breakConnection":
                self.unlink(*ids)
            case "stabilize" | "printStore" | "put" | "get":
                pass
            case _:
                assert_never(command.standard_name)

    def servers_of(self, node: int) -> set[int]:
        """Return the running servers that a node is connected to."""
        return self.links[node] & self.running

    def partitions(self, nodes: Set[int]) -> list[set[int]]:
        """Group nodes by whether they can reach each other without passing through any other node."""
        partitions = []
        remaining = set(nodes)
        while remaining:
            members = [remaining.pop()]
            for node in members:
                if found := self.links[node] & remaining:
                    members += found
                    remaining -= found
            partitions.append(set(members))
        return partitions

    def unlink(self, first: int, second: int) -> None:
        """Remove a connection if it exists."""
        self.links[first].discard(second)
        self.links[second].discard(first)

    def _link(self, first: int, second: int) -> None:
        self.links[first].add(second)
        self.links[second].add(first)
