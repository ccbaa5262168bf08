"""As in Riak: a context per key, and siblings with dots. The latest number wins. Data survives a kill."""

Dot = tuple[int, int]
Value = tuple[int, str]
"""The number of the put in the script, and its value."""


class Register:
    def __init__(self) -> None:
        self.context: dict[int, int] = {}
        self.values: dict[Dot, Value] = {}

    def knows(self, dot: Dot) -> bool:
        return self.context.get(dot[0], 0) >= dot[1]

    def absorb(self, other: Register) -> None:
        kept = {dot: value for dot, value in self.values.items() if dot in other.values or not other.knows(dot)}
        self.values = kept | {dot: value for dot, value in other.values.items() if not self.knows(dot)}
        for server, count in other.context.items():
            self.context[server] = max(self.context.get(server, 0), count)


class Store:
    def __init__(self) -> None:
        self.disks: dict[int, dict[str, Register]] = {}
        self.up: list[int] = []
        self.blocked: dict[int, set[int]] = {}
        self.choices: dict[int, list[int]] = {}
        self.needed: dict[tuple[int, str], Dot] = {}
        self.puts = 0

    def joinServer(self, server: int) -> None:
        self.disks.setdefault(server, {})
        self.blocked[server] = set()
        for other in self.up:
            self.blocked[other].discard(server)
        self.up.append(server)

    def killServer(self, server: int) -> None:
        self.up.remove(server)

    def joinClient(self, client: int, server: int) -> None:
        self.choices[client] = [server]

    def createConnection(self, *ids: int) -> None:
        for node, other in (ids, ids[::-1]):
            if node in self.choices and other not in self.choices[node]:
                self.choices[node].insert(0, other)
            elif node in self.blocked:
                self.blocked[node].discard(other)

    def breakConnection(self, *ids: int) -> None:
        for node, other in (ids, ids[::-1]):
            if node in self.choices:
                self.choices[node].remove(other)
            else:
                self.blocked[node].add(other)

    def register(self, server: int, key: str) -> Register:
        return self.disks[server].setdefault(key, Register())

    def stabilize(self) -> None:
        for source in self.up:
            reached = [source]
            for server in reached:
                reached += [peer for peer in self.up if peer not in reached and peer not in self.blocked[server]]
            for target in reached[1:]:
                for key, register in self.disks[source].items():
                    self.register(target, key).absorb(register)

    def printStore(self, server: int) -> dict[str, str]:
        return {key: max(one.values.values())[1] for key, one in self.disks[server].items() if one.values}

    def put(self, client: int, key: str, value: str) -> None:
        server = next(server for server in self.choices[client] if server in self.up)
        register = self.register(server, key)
        self.puts += 1
        register.context[server] = register.context.get(server, 0) + 1
        dot = server, register.context[server]
        register.values = {dot: (self.puts, value)}
        self.needed[client, key] = dot

    def get(self, client: int, key: str) -> str:
        needed = self.needed.get((client, key))
        for server in self.choices[client]:
            register = self.register(server, key)
            if server in self.up and (needed is None or register.knows(needed)):
                if not register.values:
                    return "ERR_KEY"
                winner = max(register.values, key=register.values.__getitem__)
                self.needed[client, key] = winner
                return register.values[winner][1]
        return "ERR_DEP"
