"""Servers swap whole snapshots when a link comes up. A session is one vector over all keys. Data survives a kill."""

from typing import NamedTuple


class Row(NamedTuple):
    weight: int
    server: int
    value: str


class Snapshot(NamedTuple):
    vector: tuple[int, ...]
    rows: dict[str, Row]


ZERO = (0, 0, 0, 0, 0)


def top(one: tuple[int, ...], other: tuple[int, ...]) -> tuple[int, ...]:
    return tuple(max(a, b) for a, b in zip(one, other, strict=True))


def combine(one: Snapshot, other: Snapshot) -> Snapshot:
    rows = dict(one.rows)
    for key, row in other.rows.items():
        if key not in rows or (row.weight, row.server) > (rows[key].weight, rows[key].server):
            rows[key] = row
    return Snapshot(top(one.vector, other.vector), rows)


class Store:
    def __init__(self) -> None:
        self.state = dict.fromkeys(range(5), Snapshot(ZERO, {}))
        self.running: set[int] = set()
        self.pairs: list[list[int]] = []
        self.sessions: dict[int, tuple[int, ...]] = {}
        self.weights: dict[int, int] = {}

    def joinServer(self, server: int) -> None:
        for other in sorted(self.running):
            self.createConnection(server, other)
        self.running.add(server)

    def killServer(self, server: int) -> None:
        self.running.remove(server)
        self.pairs = [pair for pair in self.pairs if server not in pair]

    def joinClient(self, client: int, server: int) -> None:
        self.sessions[client] = ZERO
        self.pairs.append([server, client])

    def createConnection(self, *ids: int) -> None:
        self.pairs.append(sorted(ids))
        self.swap(*sorted(ids))

    def breakConnection(self, *ids: int) -> None:
        self.pairs.remove(sorted(ids))

    def swap(self, low: int, high: int) -> bool:
        if high in self.sessions or self.state[low].vector == self.state[high].vector:
            return False
        self.state[low] = self.state[high] = combine(self.state[low], self.state[high])
        return True

    def stabilize(self) -> None:
        while any(self.swap(*pair) for pair in self.pairs):
            pass

    def printStore(self, server: int) -> dict[str, str]:
        return {key: row.value for key, row in self.state[server].rows.items()}

    def servers(self, client: int) -> list[int]:
        return [low for low, high in self.pairs if high == client]

    def put(self, client: int, key: str, value: str) -> None:
        server = self.servers(client)[-1]
        vector, rows = self.state[server]
        vector = tuple(count + 1 if at == server else count for at, count in enumerate(vector))
        session = top(self.sessions[client], vector)
        weight = max([self.weights.get(client, 0), *(row.weight for row in rows.values())]) + 1
        self.state[server] = Snapshot(vector, rows | {key: Row(weight, server, value)})
        self.sessions[client], self.weights[client] = session, weight

    def get(self, client: int, key: str) -> str:
        for server in self.servers(client):
            vector, rows = self.state[server]
            if top(vector, self.sessions[client]) == vector:
                self.sessions[client] = vector
                if key not in rows:
                    return "ERR_KEY"
                self.weights[client] = max(self.weights.get(client, 0), rows[key].weight)
                return rows[key].value
        return "ERR_DEP"
