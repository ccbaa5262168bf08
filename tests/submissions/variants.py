"""A small in-memory store, with correct variants for each design freedom and buggy variants for typical bugs.

As a program, `variants.py NAME` runs one variant on standard input.
"""

import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from random import Random

Version = tuple[float, int, str]
"""A logical time, the accepting server, and the value."""

MISSING: Version = (0, 0, "ERR_KEY")


class Plain:
    """Lamport clocks, per-key sessions, durable servers, and replication only in stabilize."""

    def __init__(self, seed: int = 0) -> None:
        self.rng = Random(seed)
        self.running: list[int] = []
        self.links: set[tuple[int, int]] = set()  # one pair for each direction
        self.stores: defaultdict[int, dict[str, Version]] = defaultdict(dict)
        self.connections: dict[int, list[int]] = {}
        self.sessions: defaultdict[int, dict[str, Version]] = defaultdict(dict)

    def run(self, lines: Iterable[str]) -> Iterator[str]:
        for line in lines:
            name, *words = line.split()
            ids = 1 if name in ("put", "get") else 2
            yield from getattr(self, name)(*map(int, words[:ids]), *words[ids:]) or ()
            self.after_command()

    def joinServer(self, server: int) -> None:
        self.links |= {link for other in self.running for link in ((server, other), (other, server))}
        self.running.append(server)

    def killServer(self, server: int) -> None:
        self.running.remove(server)
        self.links = {link for link in self.links if server not in link}

    def joinClient(self, client: int, server: int) -> None:
        self.connections[client] = [server]

    def createConnection(self, first: int, second: int) -> None:
        first, second = self.client_first(first, second)
        if first not in self.connections:
            self.links |= {(first, second), (second, first)}
        elif second not in self.connections[first]:
            self.connections[first].append(second)

    def breakConnection(self, first: int, second: int) -> None:
        first, second = self.client_first(first, second)
        self.links -= {(first, second), (second, first)}
        if second in self.connections.get(first, ()):
            self.connections[first].remove(second)

    def stabilize(self) -> None:
        for _ in self.running:
            self.exchange_round()

    def printStore(self, server: int) -> list[str]:
        return [f"{key}:{value}" for key, (_, _, value) in sorted(self.stores[server].items())]

    def put(self, client: int, key: str, value: str) -> None:
        server = self.servers(client)[0]
        self.sessions[client][key] = version = (self.timestamp(client, server, key), server, value)
        self.merge({key: version}, self.stores[server])

    def get(self, client: int, key: str) -> list[str]:
        for server in self.servers(client):
            if self.satisfies(client, server, key):
                version = self.stores[server].get(key, MISSING)
                self.remember_read(client, key, version)
                return [f"{key}:{version[2]}"]
        return [f"{key}:{self.refusal(client, key)}"]

    def after_command(self) -> None:
        pass

    def client_first(self, first: int, second: int) -> tuple[int, int]:
        return (second, first) if second in self.connections else (first, second)

    def servers(self, client: int) -> list[int]:
        return [server for server in self.connections[client] if server in self.running]

    def timestamp(self, client: int, server: int, key: str) -> float:
        return max(self.sessions[client].get(key, MISSING), self.stores[server].get(key, MISSING))[0] + 1

    def satisfies(self, client: int, server: int, key: str) -> bool:
        return self.stores[server].get(key, MISSING) >= self.sessions[client].get(key, MISSING)

    def remember_read(self, client: int, key: str, version: Version) -> None:
        self.sessions[client][key] = version

    def refusal(self, client: int, key: str) -> str:
        return "ERR_DEP"

    def exchange_round(self) -> None:
        before = {server: dict(self.stores[server]) for server in self.running}
        for source, target in sorted(self.links):
            self.merge(before[source], self.stores[target])

    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        store.update({key: version for key, version in updates.items() if version > store.get(key, MISSING)})


# -- correct variants: any combination of them is correct too ------------------------------------------------


class RandomWinner(Plain):
    def timestamp(self, client: int, server: int, key: str) -> float:
        return self.sessions[client].get(key, MISSING)[0] + self.rng.uniform(0.1, 10)


class RandomServer(Plain):
    def servers(self, client: int) -> list[int]:
        servers = super().servers(client)
        return self.rng.sample(servers, self.rng.randint(1, len(servers)))


class RandomGossip(Plain):
    def after_command(self) -> None:
        super().after_command()
        for source, target in self.rng.sample(sorted(self.links), self.rng.randint(0, len(self.links))):
            updates = {key: version for key, version in self.stores[source].items() if self.rng.random() < 0.5}
            self.merge(updates, self.stores[target])


class UnsortedStores(Plain):
    def printStore(self, server: int) -> list[str]:
        return super().printStore(server)[::-1]


class Volatile(Plain):
    def killServer(self, server: int) -> None:
        super().killServer(server)
        self.stores[server] = {}


class NoReconnect(Plain):
    def killServer(self, server: int) -> None:
        super().killServer(server)
        for servers in self.connections.values():
            servers[:] = [other for other in servers if other != server]


class CrossKeyDependencies(Plain):
    """A client depends on everything that its servers had, as with one vector clock per session."""

    def satisfies(self, client: int, server: int, key: str) -> bool:
        store, dependencies = self.stores[server], self.sessions[-client]
        self.merge(self.sessions[client], dependencies)
        self.merge(store, dependencies)
        return dependencies == store


class ClientCache(Plain):
    def refusal(self, client: int, key: str) -> str:
        version = self.sessions[client].get(key, MISSING)
        return "ERR_DEP" if version == MISSING else version[2]


class ClientRelay(Plain):
    """Clients carry whole stores from one server to another."""

    def after_command(self) -> None:
        super().after_command()
        for client in self.connections:
            for server in Plain.servers(self, client):
                if self.rng.random() < 0.3:
                    self.merge(self.stores[server], self.stores[client])
                    self.merge(self.stores[client], self.stores[server])


FREEDOMS = (
    RandomWinner,
    RandomServer,
    RandomGossip,
    UnsortedStores,
    Volatile,
    NoReconnect,
    CrossKeyDependencies,
    ClientCache,
    ClientRelay,
)


# -- buggy variants ------------------------------------------------------------------------------------------


class NoMultiHop(Plain):
    def stabilize(self) -> None:
        self.exchange_round()


class NoReadYourWrites(Plain):
    def satisfies(self, client: int, server: int, key: str) -> bool:
        return super().satisfies(-client, server, key)

    def remember_read(self, client: int, key: str, version: Version) -> None:
        self.sessions[-client][key] = version  # a second session, for reads only
        self.merge({key: version}, self.sessions[client])


class NoMonotonicReads(Plain):
    def remember_read(self, client: int, key: str, version: Version) -> None:
        pass


class ErrKeyForErrDep(Plain):
    def refusal(self, client: int, key: str) -> str:
        return "ERR_DEP" if key in self.stores[self.servers(client)[0]] else "ERR_KEY"


class AlwaysErrDep(Plain):
    def satisfies(self, client: int, server: int, key: str) -> bool:
        return False


class ErrDepForever(Plain):
    def refusal(self, client: int, key: str) -> str:
        self.sessions[client][key] = (1e9, 0, "")
        return "ERR_DEP"


class LeakAcrossCut(Plain):
    def put(self, client: int, key: str, value: str) -> None:
        super().put(client, key, value)
        for server in self.running:
            self.merge({key: self.sessions[client][key]}, self.stores[server])


class OneWayBreak(Plain):
    def breakConnection(self, first: int, second: int) -> None:
        reverse = self.links & {(second, first)}
        super().breakConnection(first, second)
        self.links |= reverse


class NoHealing(Plain):
    def createConnection(self, first: int, second: int) -> None:
        if first in self.connections or second in self.connections:
            super().createConnection(first, second)


class NoTieBreak(Plain):
    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        store.update({key: version for key, version in updates.items() if version[0] > store.get(key, MISSING)[0]})


class StabilizesOnce(Plain):
    done = False

    def stabilize(self) -> None:
        if not self.done:
            super().stabilize()
        self.done = True


class SingleDict(Plain):
    def joinServer(self, server: int) -> None:
        super().joinServer(server)
        self.stores[server] = self.stores[0]


class ClockIgnoresSession(Plain):
    def timestamp(self, client: int, server: int, key: str) -> float:
        return self.stores[server].get(key, MISSING)[0] + 1


class StaleCache(ClientCache):
    def satisfies(self, client: int, server: int, key: str) -> bool:
        return self.sessions[client].get(key, MISSING) == MISSING


class UsesKilledServer(Plain):
    def servers(self, client: int) -> list[int]:
        return self.connections[client]


class NoOverwrite(Plain):
    def put(self, client: int, key: str, value: str) -> None:
        if key not in self.stores[self.servers(client)[0]]:
            super().put(client, key, value)


class ShortMessages(Plain):
    """Servers take a single recv(1024) as a whole message."""

    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        if len(repr(updates)) <= 1024:
            super().merge(updates, store)


class TimesComparedAsText(Plain):
    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        store.update({key: version for key, version in updates.items() if str(version) > str(store.get(key, MISSING))})


class TwoSweeps(Plain):
    """Each server in turn pushes its store to its neighbours, so two sweeps suffice for most topologies."""

    def stabilize(self) -> None:
        for source, target in sorted(self.links) * 2:
            self.merge(self.stores[source], self.stores[target])


class ClockIgnoresGossip(Plain):
    def __init__(self, seed: int = 0) -> None:
        super().__init__(seed)
        self.clocks: defaultdict[int, float] = defaultdict(float)

    def timestamp(self, client: int, server: int, key: str) -> float:
        self.clocks[server] = max(self.clocks[server], self.sessions[client].get(key, MISSING)[0]) + 1
        self.stores[server].pop(key, None)  # a put always replaces the server's value
        return self.clocks[server]


class RestartKeepsBrokenLinks(Plain):
    broken: frozenset[tuple[int, int]] = frozenset()

    def breakConnection(self, first: int, second: int) -> None:
        super().breakConnection(first, second)
        self.broken |= {(first, second), (second, first)}

    def createConnection(self, first: int, second: int) -> None:
        super().createConnection(first, second)
        self.broken -= {(first, second), (second, first)}

    def joinServer(self, server: int) -> None:
        super().joinServer(server)
        self.links -= self.broken


class ClientHoldsOneServer(Plain):
    def createConnection(self, first: int, second: int) -> None:
        client, server = self.client_first(first, second)
        if client in self.connections:
            self.connections[client] = [server]
        super().createConnection(first, second)

    def servers(self, client: int) -> list[int]:
        return super().servers(client) or [-1]  # a server that has nothing


class ClientMustComeFirst(Plain):
    def createConnection(self, first: int, second: int) -> None:
        if second not in self.connections:
            super().createConnection(first, second)

    def servers(self, client: int) -> list[int]:
        return super().servers(client) or [-1]


class SmallerIdMustComeFirst(Plain):
    def createConnection(self, first: int, second: int) -> None:
        if first < second or first in self.connections:
            super().createConnection(first, second)


class VersionReusedAfterRestart(Volatile):
    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        store.update({key: version for key, version in updates.items() if version[:2] > store.get(key, MISSING)[:2]})


class KeysIgnoreCase(Plain):
    def get(self, client: int, key: str) -> list[str]:
        return [key + line[len(key) :] for line in super().get(client, key.lower())]


class StabilizeEndsSessions(Plain):
    def stabilize(self) -> None:
        super().stabilize()
        self.sessions.clear()


class ClockFollowsLastAccess(Plain):
    """A client's clock is that of the version that it used last, even if that is an old one."""

    def timestamp(self, client: int, server: int, key: str) -> float:
        times = (version[0] for version in self.stores[server].values())
        return max([*times, self.sessions[client].get("", MISSING)[0]]) + 1

    def put(self, client: int, key: str, value: str) -> None:
        super().put(client, key, value)
        self.sessions[client][""] = self.sessions[client][key]

    def remember_read(self, client: int, key: str, version: Version) -> None:
        self.sessions[client][key] = self.sessions[client][""] = version


class JoinHealsPartitions(Plain):
    def joinServer(self, server: int) -> None:
        super().joinServer(server)
        self.links = {(first, second) for first in self.running for second in self.running if first != second}


class IgnoresRepeatedValues(Plain):
    written: frozenset[str] = frozenset()

    def put(self, client: int, key: str, value: str) -> None:
        if value not in self.written:
            super().put(client, key, value)
        self.written |= {value}


class KeepsVersionOfEqualValue(Plain):
    def merge(self, updates: dict[str, Version], store: dict[str, Version]) -> None:
        super().merge({key: new for key, new in updates.items() if new[2] != store.get(key, MISSING)[2]}, store)


class ListsServerTwice(Plain):
    """After a restart, createConnection adds a server that the client still has. breakConnection removes only one."""

    def createConnection(self, first: int, second: int) -> None:
        client, server = self.client_first(first, second)
        if server in self.connections.get(client, ()):
            self.connections[client].append(server)
        super().createConnection(first, second)


BUGS = {
    NoMultiHop: "Eventual Consistency",
    NoReadYourWrites: "Read Your Writes",
    NoMonotonicReads: "Monotonic Reads",
    ErrKeyForErrDep: "ERR_KEY instead of ERR_DEP",
    AlwaysErrDep: "Availability",
    ErrDepForever: "Availability",
    LeakAcrossCut: "Partition Isolation",
    OneWayBreak: "Partition Isolation",
    NoHealing: "Eventual Consistency",
    NoTieBreak: "Eventual Consistency",
    StabilizesOnce: "Eventual Consistency",
    SingleDict: "Partition Isolation",
    ClockIgnoresSession: "Eventual Consistency",
    StaleCache: "Eventual Consistency",
    UsesKilledServer: "Eventual Consistency",
    NoOverwrite: "Write Retention",
    ShortMessages: "Write Retention",
    TimesComparedAsText: "Write Retention",
    TwoSweeps: "Eventual Consistency",
    ClockIgnoresGossip: "Eventual Consistency",
    RestartKeepsBrokenLinks: "Eventual Consistency",
    ClientHoldsOneServer: "Eventual Consistency",
    ClientMustComeFirst: "Eventual Consistency",
    SmallerIdMustComeFirst: "Eventual Consistency",
    VersionReusedAfterRestart: "Eventual Consistency",
    KeysIgnoreCase: "Validity",
    StabilizeEndsSessions: "Read Your Writes",
    ClockFollowsLastAccess: "Eventual Consistency",
    JoinHealsPartitions: "Partition Isolation",
    IgnoresRepeatedValues: "Write Retention",
    KeepsVersionOfEqualValue: "Availability",
}
"""Each buggy variant, with a guarantee that it violates."""


def main(store: Plain) -> None:
    for line in store.run(sys.stdin):
        print(line, flush=True)


if __name__ == "__main__":
    main(globals()[sys.argv[1]]())
