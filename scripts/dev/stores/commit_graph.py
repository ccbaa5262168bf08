"""As in Git: servers collect commits, and the longest chain wins. A session needs its last commit on the server."""

from typing import NamedTuple


class Commit(NamedTuple):
    height: int
    name: tuple[int, int]
    value: str


ROOT = Commit(0, (0, 0), "ERR_KEY")


class Store:
    def __init__(self) -> None:
        self.objects: dict[int, dict[str, set[Commit]]] = {}  # of running servers
        self.edges: list[tuple[int, int]] = []
        self.remotes: dict[int, list[int]] = {}
        self.checked_out: dict[int, dict[str, Commit]] = {}
        self.made: dict[int, int] = {}

    def joinServer(self, server: int) -> None:
        self.edges.extend((server, other) for other in self.objects)
        self.objects[server] = {}

    def killServer(self, server: int) -> None:
        del self.objects[server]
        self.edges = [(one, other) for one, other in self.edges if one != server and other != server]
        for remotes in self.remotes.values():
            if server in remotes:
                remotes.remove(server)

    def joinClient(self, client: int, server: int) -> None:
        self.remotes[client] = [server]
        self.checked_out[client] = {}
        self.made[client] = 0

    def createConnection(self, one: int, other: int) -> None:
        if one in self.remotes:
            self.remotes[one].append(other)
        elif other in self.remotes:
            self.remotes[other].append(one)
        else:
            self.edges.append((one, other))

    def breakConnection(self, one: int, other: int) -> None:
        for node, server in ((one, other), (other, one)):
            if node in self.remotes:
                self.remotes[node].remove(server)
            elif (node, server) in self.edges:
                self.edges.remove((node, server))

    def stabilize(self) -> None:
        leader = {server: server for server in self.objects}
        for one, other in self.edges:
            old, new = leader[one], leader[other]
            leader = {server: new if at == old else at for server, at in leader.items()}
        for server, at in leader.items():
            self.fetch(at, server)
        for server, at in leader.items():
            self.fetch(server, at)

    def fetch(self, server: int, source: int) -> None:
        for key, commits in self.objects[source].items():
            self.objects[server][key] = self.objects[server].get(key, set()) | commits

    def head(self, server: int, key: str) -> Commit:
        return max(self.objects[server].get(key, {ROOT}))

    def printStore(self, server: int) -> dict[str, str]:
        return {key: self.head(server, key).value for key in self.objects[server]}

    def put(self, client: int, key: str, value: str) -> None:
        server = self.remotes[client][0]
        parents = self.head(server, key), self.checked_out[client].get(key, ROOT)
        self.made[client] += 1
        commit = Commit(max(parent.height for parent in parents) + 1, (self.made[client], client), value)
        self.objects[server].setdefault(key, set()).add(commit)
        self.checked_out[client][key] = commit

    def get(self, client: int, key: str) -> str:
        last = self.checked_out[client].get(key, ROOT)
        for server in self.remotes[client]:
            if last == ROOT or last in self.objects[server].get(key, ()):
                head = self.head(server, key)
                self.checked_out[client][key] = head
                return head.value
        return "ERR_DEP"
