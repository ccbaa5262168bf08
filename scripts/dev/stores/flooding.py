"""Lamport clocks. Each write floods the network at once. A kill loses the data. Clients use their newest connection."""

Stamp = tuple[int, int, int]
"""A time, the accepting server, and the number of its start."""

NEVER = (0, 0, 0)


class Store:
    def __init__(self) -> None:
        self.peers: dict[int, set[int]] = {}
        self.data: dict[int, dict[str, tuple[Stamp, str]]] = {}
        self.time: dict[int, int] = {}  # of servers and clients
        self.starts = [0] * 5
        self.servers: dict[int, list[int]] = {}
        self.written: dict[tuple[int, str], Stamp] = {}
        self.read: dict[tuple[int, str], Stamp] = {}

    def joinServer(self, server: int) -> None:
        self.starts[server] += 1
        self.data[server] = {}
        self.time[server] = 0
        others = sorted(self.peers)
        self.peers[server] = set()
        for other in others:
            self.createConnection(server, other)

    def killServer(self, server: int) -> None:
        del self.peers[server]
        for peers in self.peers.values():
            peers.discard(server)
        for client in self.servers:
            self.servers[client] = [other for other in self.servers[client] if other != server]

    def joinClient(self, client: int, server: int) -> None:
        self.servers[client] = [server]
        self.time[client] = 0

    def createConnection(self, one: int, other: int) -> None:
        if max(one, other) >= 5:
            self.servers[max(one, other)].append(min(one, other))
        else:
            self.peers[one].add(other)
            self.peers[other].add(one)

    def breakConnection(self, one: int, other: int) -> None:
        if max(one, other) >= 5:
            self.servers[max(one, other)].remove(min(one, other))
        else:
            self.peers[one].remove(other)
            self.peers[other].remove(one)

    def receive(self, server: int, key: str, stamp: Stamp, value: str) -> None:
        self.time[server] = max(self.time[server], stamp[0])
        old = self.data[server].get(key, (NEVER, ""))
        if stamp > old[0]:
            self.data[server][key] = stamp, value
            self.flood(server, key)

    def flood(self, server: int, key: str) -> None:
        for peer in sorted(self.peers[server]):
            self.receive(peer, key, *self.data[server][key])

    def stabilize(self) -> None:
        for server in self.peers:
            for key in [*self.data[server]]:
                self.flood(server, key)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: value for key, (_, value) in self.data[server].items()}

    def put(self, client: int, key: str, value: str) -> None:
        server = self.servers[client][-1]
        self.time[server] = max(self.time[server], self.time[client]) + 1
        stamp = self.time[server], server, self.starts[server]
        self.data[server][key] = stamp, value
        self.flood(server, key)
        self.written[client, key] = stamp
        self.time[client] = stamp[0]

    def get(self, client: int, key: str) -> str:
        found, value = self.data[self.servers[client][-1]].get(key, (NEVER, "ERR_KEY"))
        if found < self.written.get((client, key), NEVER) or found < self.read.get((client, key), NEVER):
            return "ERR_DEP"
        self.read[client, key] = found
        self.time[client] = max(self.time[client], found[0])
        return value
