"""A counter per key, with the client as tie-break. A put goes to all of a client's servers. A kill loses the data."""

from typing import NamedTuple


class Item(NamedTuple):
    version: int
    client: int
    value: str


ABSENT = Item(0, 0, "ERR_KEY")


class Store:
    def __init__(self) -> None:
        self.tables: dict[int, dict[str, Item]] = {}
        self.wires: set[frozenset[int]] = set()
        self.floors: dict[tuple[int, str], Item] = {}

    def joinServer(self, server: int) -> None:
        self.wires.update(frozenset((server, other)) for other in self.tables)
        self.tables[server] = {}

    def killServer(self, server: int) -> None:
        self.tables.pop(server)

    def createConnection(self, *ids: int) -> None:
        self.wires.add(frozenset(ids))

    joinClient = createConnection

    def breakConnection(self, *ids: int) -> None:
        self.wires.remove(frozenset(ids))

    def near(self, node: int) -> list[int]:
        return [server for server in self.tables if frozenset((node, server)) in self.wires]

    def digest(self, server: int) -> dict[str, tuple[int, int]]:
        return {key: item[:2] for key, item in self.tables[server].items()}

    def stabilize(self) -> None:
        pending = [*self.tables]
        while pending:
            server = pending.pop()
            for peer in self.near(server):
                theirs = self.digest(peer)
                wanted = [key for key, mine in self.digest(server).items() if key not in theirs or mine > theirs[key]]
                for key in wanted:
                    self.tables[peer][key] = self.tables[server][key]
                if wanted and peer not in pending:
                    pending.append(peer)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: item.value for key, item in self.tables[server].items()}

    def newest(self, client: int, key: str) -> Item:
        return max(self.tables[server].get(key, ABSENT) for server in self.near(client))

    def put(self, client: int, key: str, value: str) -> None:
        floor, stored = self.floors.get((client, key), ABSENT), self.newest(client, key)
        item = Item(max(floor.version, stored.version) + 1, client, value)
        for server in self.near(client):
            self.tables[server][key] = item
        self.floors[client, key] = item

    def get(self, client: int, key: str) -> str:
        floor, found = self.floors.get((client, key), ABSENT), self.newest(client, key)
        if found[:2] < floor[:2]:
            return "ERR_DEP"
        self.floors[client, key] = found
        return found.value
