"""Servers route each put to all that they can reach. Clients stamp the writes. A kill loses the data."""

Stamp = tuple[int, int]
Entry = tuple[Stamp, str]

NONE = ((0, 0), "ERR_KEY")


class Client:
    def __init__(self, name: int, server: int) -> None:
        self.name = name
        self.servers = {server}
        self.time = 0
        self.cache: dict[str, Entry] = {}

    def observe(self, key: str, entry: Entry) -> str:
        if entry[0] > self.cache.get(key, NONE)[0]:
            self.cache[key] = entry
            self.time = max(self.time, entry[0][0])
        return self.cache.get(key, NONE)[1]


class Store:
    def __init__(self) -> None:
        self.tables: dict[int, dict[str, Entry]] = {}
        self.cables: set[tuple[int, int]] = set()
        self.clients: dict[int, Client] = {}

    def joinServer(self, server: int) -> None:
        for other in self.tables:
            self.cables.add((min(server, other), max(server, other)))
        self.tables[server] = {}

    def killServer(self, server: int) -> None:
        del self.tables[server]
        self.cables -= {cable for cable in self.cables if server in cable}
        for client in self.clients.values():
            client.servers.discard(server)

    def joinClient(self, client: int, server: int) -> None:
        self.clients[client] = Client(client, server)

    def createConnection(self, *ids: int) -> None:
        if max(ids) in self.clients:
            self.clients[max(ids)].servers.add(min(ids))
        else:
            self.cables.add((min(ids), max(ids)))

    def breakConnection(self, *ids: int) -> None:
        if max(ids) in self.clients:
            self.clients[max(ids)].servers.remove(min(ids))
        else:
            self.cables.remove((min(ids), max(ids)))

    def routes(self, source: int) -> set[int]:
        known, size = {source}, 0
        while size < len(known):
            size = len(known)
            for cable in sorted(self.cables):
                if cable[0] in known or cable[1] in known:
                    known.update(cable)
        return known

    def broadcast(self, source: int, entries: dict[str, Entry]) -> None:
        for target in self.routes(source):
            table = self.tables[target]
            for key, entry in entries.items():
                if table.get(key, NONE)[0] < entry[0]:
                    table[key] = entry

    def stabilize(self) -> None:
        for server, table in self.tables.items():
            self.broadcast(server, table)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: entry[1] for key, entry in self.tables[server].items()}

    def put(self, name: int, key: str, value: str) -> None:
        client = self.clients[name]
        client.time += 1
        entry = (client.time, client.name), value
        self.broadcast(max(client.servers), {key: entry})
        client.cache[key] = entry

    def get(self, name: int, key: str) -> str:
        client = self.clients[name]
        return client.observe(key, self.tables[max(client.servers)].get(key, NONE))
