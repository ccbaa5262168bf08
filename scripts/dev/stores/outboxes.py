"""The master numbers the writes. Servers queue changed keys for each peer. Clients repair stale servers."""

Versioned = tuple[int, str]

NOTHING = (0, "ERR_KEY")


class Server:
    def __init__(self) -> None:
        self.data: dict[str, Versioned] = {}
        self.outboxes: dict[int, set[str]] = {}

    def accept(self, key: str, new: Versioned) -> None:
        old = self.data.get(key, NOTHING)
        if new[0] > old[0]:
            self.data[key] = new
            for outbox in self.outboxes.values():
                outbox.add(key)


class Store:
    def __init__(self) -> None:
        self.servers: dict[int, Server] = {}
        self.open: set[tuple[int, int]] = set()
        self.caches: dict[int, dict[str, Versioned]] = {}
        self.number = 0

    def joinServer(self, server: int) -> None:
        new = Server()
        for name, other in self.servers.items():
            other.outboxes[server] = set(other.data)
            new.outboxes[name] = set()
            self.createConnection(name, server)
        self.servers[server] = new

    def killServer(self, server: int) -> None:
        del self.servers[server]
        for node in range(10):
            self.breakConnection(node, server)

    def joinClient(self, client: int, server: int) -> None:
        self.caches[client] = {}
        self.open.add((client, server))

    def createConnection(self, one: int, other: int) -> None:
        self.open.add((one, other))
        self.open.add((other, one))

    def breakConnection(self, one: int, other: int) -> None:
        self.open.discard((one, other))
        self.open.discard((other, one))

    def flush(self, name: int) -> int:
        server, sent = self.servers[name], 0
        for peer, outbox in server.outboxes.items():
            if (name, peer) not in self.open:
                continue
            for key in sorted(outbox):
                self.servers[peer].accept(key, server.data[key])
                sent += 1
            outbox.clear()
        return sent

    def stabilize(self) -> None:
        while sum(self.flush(name) for name in self.servers) > 0:
            pass

    def printStore(self, server: int) -> dict[str, str]:
        return {key: value for key, (_, value) in self.servers[server].data.items()}

    def server_of(self, client: int) -> int:
        return max(server for server in range(5) if (client, server) in self.open)

    def put(self, client: int, key: str, value: str) -> None:
        self.number += 1
        self.caches[client][key] = self.number, value
        self.servers[self.server_of(client)].accept(key, (self.number, value))
        self.flush(self.server_of(client))

    def get(self, client: int, key: str) -> str:
        server, cache = self.servers[self.server_of(client)], self.caches[client]
        if key in cache:
            server.accept(key, cache[key])
        found = server.data.get(key, NOTHING)
        cache[key] = found
        return found[1]
