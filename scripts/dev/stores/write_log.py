"""As in Bayou: servers exchange logs by version vectors, and a session's vector spans all keys. Logs survive a kill."""

from typing import NamedTuple


class Write(NamedTuple):
    time: int
    origin: int
    number: int
    key: str
    value: str


class Replica:
    def __init__(self) -> None:
        self.log: list[Write] = []
        self.vector = [0] * 5
        self.time = 0
        self.table: dict[str, Write] = {}

    def append(self, write: Write) -> None:
        self.log.append(write)
        self.vector[write.origin] = write.number
        self.time = max(self.time, write.time)
        if write.key not in self.table or write[:2] > self.table[write.key][:2]:
            self.table[write.key] = write

    def pull(self, source: Replica) -> bool:
        missing = [write for write in source.log if write.number > self.vector[write.origin]]
        for write in missing:
            self.append(write)
        return len(missing) > 0


class Store:
    def __init__(self) -> None:
        self.replicas = [Replica() for _ in range(5)]
        self.alive: set[int] = set()
        self.cut: set[tuple[int, int]] = set()
        self.servers: dict[int, set[int]] = {}
        self.needs: dict[int, list[int]] = {}
        self.times: dict[int, int] = {}

    def joinServer(self, server: int) -> None:
        self.alive.add(server)
        self.cut = {pair for pair in self.cut if pair[0] != server and pair[1] != server}

    def killServer(self, server: int) -> None:
        self.alive.remove(server)

    def joinClient(self, client: int, server: int) -> None:
        self.servers[client] = {server}
        self.needs[client] = [0] * 5
        self.times[client] = 0

    def createConnection(self, *ids: int) -> None:
        low, high = sorted(ids)
        if high in self.servers:
            self.servers[high].add(low)
        self.cut.discard((low, high))

    def breakConnection(self, *ids: int) -> None:
        low, high = sorted(ids)
        if high in self.servers:
            self.servers[high].remove(low)
        self.cut.add((low, high))

    def stabilize(self) -> None:
        busy = True
        while busy:
            busy = False
            for low in self.alive:
                for high in self.alive:
                    if low < high and (low, high) not in self.cut:
                        busy |= self.replicas[low].pull(self.replicas[high])
                        busy |= self.replicas[high].pull(self.replicas[low])

    def printStore(self, server: int) -> dict[str, str]:
        return {key: write.value for key, write in self.replicas[server].table.items()}

    def put(self, client: int, key: str, value: str) -> None:
        server = min(self.servers[client] & self.alive)
        replica = self.replicas[server]
        write = Write(max(replica.time, self.times[client]) + 1, server, replica.vector[server] + 1, key, value)
        replica.append(write)
        self.depend(client, write)

    def depend(self, client: int, write: Write) -> None:
        self.needs[client][write.origin] = max(self.needs[client][write.origin], write.number)
        self.times[client] = max(self.times[client], write.time)

    def get(self, client: int, key: str) -> str:
        for server in sorted(self.servers[client] & self.alive):
            replica = self.replicas[server]
            if any(has < needed for has, needed in zip(replica.vector, self.needs[client], strict=True)):
                continue
            if key not in replica.table:
                return "ERR_KEY"
            self.depend(client, replica.table[key])
            return replica.table[key].value
        return "ERR_DEP"
