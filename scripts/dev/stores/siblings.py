"""As in Dynamo: concurrent writes are kept as siblings. A kill loses the data. Updates follow a spanning tree."""

from typing import NamedTuple

Dot = tuple[int, int, int]
"""The accepting server, the number of its start, and its counter."""


class Sibling(NamedTuple):
    dot: Dot
    past: frozenset[Dot]
    value: str


def rank(sibling: Sibling) -> tuple[int, Dot]:
    return len(sibling.past), sibling.dot


def join(mine: list[Sibling], theirs: list[Sibling]) -> list[Sibling]:
    both = mine + [new for new in theirs if new not in mine]
    return [one for one in both if not any(one.dot in other.past for other in both)]


class Store:
    def __init__(self) -> None:
        self.data: dict[int, dict[str, list[Sibling]]] = {}
        self.links: dict[int, list[int]] = {}
        self.starts = 0
        self.last: dict[int, Dot] = {}
        self.seen: dict[int, dict[str, Sibling]] = {}

    def joinServer(self, server: int) -> None:
        self.links[server] = []
        for other in self.data:
            self.createConnection(server, other)
        self.data[server] = {}
        self.starts += 1
        self.last[server] = server, self.starts, 0

    def killServer(self, server: int) -> None:
        for other in self.links.pop(server):
            self.links[other].remove(server)
        del self.data[server]

    def joinClient(self, client: int, server: int) -> None:
        self.links[client] = []
        self.seen[client] = {}
        self.createConnection(client, server)

    def createConnection(self, one: int, other: int) -> None:
        self.links[one].append(other)
        self.links[other].append(one)

    def breakConnection(self, one: int, other: int) -> None:
        self.links[one].remove(other)
        self.links[other].remove(one)

    def send(self, source: int, target: int) -> None:
        for key, theirs in self.data[source].items():
            self.data[target][key] = join(self.data[target].get(key, []), theirs)

    def tree(self, parent: int, visited: set[int]) -> list[tuple[int, int]]:
        visited.add(parent)
        edges = []
        for child in self.links[parent]:
            if child in self.data and child not in visited:
                edges += [(parent, child), *self.tree(child, visited)]
        return edges

    def stabilize(self) -> None:
        visited: set[int] = set()
        for root in self.data:
            edges = self.tree(root, visited)
            for parent, child in reversed(edges):
                self.send(child, parent)
            for parent, child in edges:
                self.send(parent, child)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: max(siblings, key=rank).value for key, siblings in self.data[server].items()}

    def put(self, client: int, key: str, value: str) -> None:
        server = self.links[client][0]
        known = [*self.data[server].get(key, [])]
        if key in self.seen[client]:
            known.append(self.seen[client][key])
        past: set[Dot] = set()
        for sibling in known:
            past.add(sibling.dot)
            past.update(sibling.past)
        self.last[server] = server, self.last[server][1], self.last[server][2] + 1
        new = Sibling(self.last[server], frozenset(past), value)
        self.data[server][key] = [new]
        self.seen[client][key] = new

    def get(self, client: int, key: str) -> str:
        last = self.seen[client].get(key)
        found = self.data[self.links[client][0]].get(key)
        if found is None:
            return "ERR_KEY" if last is None else "ERR_DEP"
        best = max(found, key=rank)
        if last is not None and rank(best) < rank(last):
            return "ERR_DEP"
        self.seen[client][key] = best
        return best.value
