"""Hybrid logical clocks on skewed machines. Gossip follows each put. Data survives a kill. Clients have a cache."""

Time = tuple[int, int]
Cell = tuple[Time, int, str]

SKEW = (12, 0, 30, 7, 21)
EMPTY = ((0, 0), 0, "ERR_KEY")


class Store:
    def __init__(self) -> None:
        self.now = 0
        self.is_up = [False] * 5
        self.linked = [[False] * 10 for _ in range(10)]
        self.clocks = [(0, 0)] * 5
        self.cells: list[dict[str, Cell]] = [{} for _ in range(10)]  # also the caches of clients

    def set_link(self, one: int, other: int, state: bool) -> None:
        self.linked[one][other] = state
        self.linked[other][one] = state

    def joinServer(self, server: int) -> None:
        for other in range(5):
            self.set_link(server, other, self.is_up[other])
        self.is_up[server] = True

    def killServer(self, server: int) -> None:
        self.is_up[server] = False
        for node in range(10):
            self.set_link(server, node, False)

    def createConnection(self, one: int, other: int) -> None:
        self.set_link(one, other, True)

    joinClient = createConnection

    def breakConnection(self, one: int, other: int) -> None:
        self.set_link(one, other, False)

    def gossip(self, server: int) -> None:
        for peer in range(5):
            if self.linked[server][peer]:
                self.clocks[peer] = max(self.clocks[peer], self.clocks[server])
                for key, cell in self.cells[server].items():
                    mine = self.cells[peer].get(key, EMPTY)
                    if cell[:2] > mine[:2]:
                        self.cells[peer][key] = cell

    def stabilize(self) -> None:
        before = None
        while before != (before := [dict(cells) for cells in self.cells]):
            for server in range(5):
                self.gossip(server)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: cell[2] for key, cell in self.cells[server].items()}

    def put(self, client: int, key: str, value: str) -> None:
        self.now += 1
        server = self.linked[client].index(True)
        cached = self.cells[client].get(key, EMPTY)
        wall, (latest, count) = self.now + SKEW[server], max(self.clocks[server], cached[0])
        self.clocks[server] = (wall, 0) if wall > latest else (latest, count + 1)
        self.cells[server][key] = self.clocks[server], server, value
        self.cells[client][key] = self.cells[server][key]
        self.gossip(self.now % 5)

    def get(self, client: int, key: str) -> str:
        stored = self.cells[self.linked[client].index(True)].get(key, EMPTY)
        cached = self.cells[client].get(key, EMPTY)
        if stored[:2] < cached[:2]:
            return cached[2]
        self.cells[client][key] = stored
        return stored[2]
