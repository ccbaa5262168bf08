"""One vector clock per server and client, ordered lexicographically. Data survives a kill. Puts go one hop at once."""

Record = tuple[list[int], str]


def upper_bound(one: list[int], other: list[int]) -> list[int]:
    return [max(a, b) for a, b in zip(one, other, strict=True)]


def is_later(one: list[int], other: list[int]) -> bool:
    for a, b in zip(one, other, strict=True):
        if a != b:
            return a > b
    return False


class Node:
    def __init__(self) -> None:
        self.clock = [0] * 5
        self.records: dict[str, Record] = {}  # of a client: what it saw last
        self.peers: set[int] = set()
        self.is_up = False

    def learn(self, key: str, record: Record) -> None:
        self.clock = upper_bound(self.clock, record[0])
        if key not in self.records or is_later(record[0], self.records[key][0]):
            self.records[key] = record


class Store:
    def __init__(self) -> None:
        self.nodes = [Node() for _ in range(10)]

    def joinServer(self, server: int) -> None:
        for other in range(5):
            if self.nodes[other].is_up:
                self.createConnection(server, other)
        self.nodes[server].is_up = True

    def killServer(self, server: int) -> None:
        self.nodes[server].is_up = False

    def createConnection(self, one: int, other: int) -> None:
        self.nodes[one].peers.add(other)
        self.nodes[other].peers.add(one)

    joinClient = createConnection

    def breakConnection(self, one: int, other: int) -> None:
        self.nodes[one].peers.remove(other)
        self.nodes[other].peers.remove(one)

    def reachable(self, node: int) -> list[int]:
        return [peer for peer in sorted(self.nodes[node].peers) if self.nodes[peer].is_up]

    def stabilize(self) -> None:
        running = [server for server in range(5) if self.nodes[server].is_up]
        for _ in range(len(running) - 1):
            mail = [(peer, dict(self.nodes[server].records)) for server in running for peer in self.reachable(server)]
            for peer, records in mail:
                for key, record in records.items():
                    self.nodes[peer].learn(key, record)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: value for key, (_, value) in self.nodes[server].records.items()}

    def put(self, client: int, key: str, value: str) -> None:
        name = self.reachable(client)[0]
        server, session = self.nodes[name], self.nodes[client]
        server.clock = upper_bound(server.clock, session.clock)
        server.clock[name] += 1
        record = [*server.clock], value
        server.records[key] = record
        session.learn(key, record)
        for peer in self.reachable(name):
            self.nodes[peer].learn(key, record)

    def get(self, client: int, key: str) -> str:
        session = self.nodes[client]
        last = session.records.get(key)
        for name in self.reachable(client):
            found = self.nodes[name].records.get(key)
            if found and not (last and is_later(last[0], found[0])):
                session.learn(key, found)
                return found[1]
        return "ERR_DEP" if last else "ERR_KEY"
