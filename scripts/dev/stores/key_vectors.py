"""A vector clock per key. Data survives a kill. Servers pull until nothing changes. Clients have a cache."""

from typing import NamedTuple


class Entry(NamedTuple):
    clock: dict[int, int]
    writer: int
    value: str


MISSING = Entry({}, -1, "ERR_KEY")


def covers(one: Entry, other: Entry) -> bool:
    return all(one.clock.get(server, 0) >= count for server, count in other.clock.items())


def beats(one: Entry, other: Entry) -> bool:
    if covers(other, one):
        return False
    if covers(one, other):
        return True
    ours, theirs = sum(one.clock.values()), sum(other.clock.values())
    return one.writer < other.writer if ours == theirs else ours > theirs


def merged(one: Entry, other: Entry) -> dict[int, int]:
    return {server: max(one.clock.get(server, 0), other.clock.get(server, 0)) for server in one.clock | other.clock}


class Store:
    def __init__(self) -> None:
        self.up: list[int] = []
        self.links: list[set[int]] = []
        self.data: dict[int, dict[str, Entry]] = {node: {} for node in range(10)}  # also the caches of clients

    def joinServer(self, server: int) -> None:
        self.links += [{server, other} for other in self.up]
        self.up.append(server)

    def killServer(self, server: int) -> None:
        self.up.remove(server)
        for link in [*self.links]:
            if server in link:
                self.links.remove(link)

    def createConnection(self, one: int, other: int) -> None:
        self.links.append({one, other})

    joinClient = createConnection

    def breakConnection(self, one: int, other: int) -> None:
        self.links.remove({one, other})

    def servers(self, node: int) -> list[int]:
        return [other for link in self.links if node in link for other in link - {node} if other < 5]

    def pull(self, node: int, source: int, key: str) -> bool:
        new, old = self.data[source].get(key, MISSING), self.data[node].get(key, MISSING)
        if not beats(new, old):
            return False
        self.data[node][key] = new
        return True

    def stabilize(self) -> None:
        changes = 1
        while changes:
            changes = 0
            for server in sorted(self.up):
                for peer in self.servers(server):
                    for key in self.data[peer]:
                        changes += self.pull(server, peer, key)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: entry.value for key, entry in self.data[server].items()}

    def put(self, client: int, key: str, value: str) -> None:
        server = self.servers(client)[0]
        stored, cached = self.data[server].get(key, MISSING), self.data[client].get(key, MISSING)
        clock = merged(stored, cached)
        clock[server] = clock.get(server, 0) + 1
        self.data[server][key] = Entry(clock, server, value)
        self.data[client][key] = Entry(clock, server, value)

    def get(self, client: int, key: str) -> str:
        self.pull(client, self.servers(client)[0], key)
        return self.data[client].get(key, MISSING).value
