"""The vector clocks and siblings of real processes, checked against explicit sets of puts."""

from collections import Counter, defaultdict
from itertools import permutations
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.batches import PADDING, run_batched

from daadkvs import Run
from scripts.dev.driver import run

START = "joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 1\n"


def move(client: int, old: int, new: int) -> str:
    return f"createConnection {client} {new}\nbreakConnection {client} {old}\n"


def clocks_in(snapshot: dict) -> dict[str, list[list[int]]]:
    """Return the clock of each value that some server holds."""
    return {
        entry[1]: version["clock"]
        for store, clocks in zip(snapshot["stores"], snapshot["clocks"], strict=True)
        for entry, version in zip(store["entries"], clocks["versions"], strict=True)
    }


@pytest.mark.long
@pytest.mark.parametrize(
    ("script", "expected"),
    [
        pytest.param(
            "put 10 x old\nstabilize\nput 11 x new", {"old": [(0, 1)], "new": [(0, 1), (1, 1)]}, id="through a pull"
        ),
        pytest.param(
            "put 11 a a\n" + move(11, 1, 0) + "put 11 b b\nput 10 c c",
            {"a": [(1, 1)], "b": [(0, 1), (1, 1)], "c": [(0, 2), (1, 1)]},
            id="through another client's put",
        ),
        pytest.param(
            "put 10 x old\nput 10 y y\n" + move(11, 1, 0) + "get 11 y\n" + move(11, 0, 1) + "put 11 x new",
            {"old": [(0, 1)], "y": [(0, 2)], "new": [(0, 2), (1, 1)]},
            id="through a get of another key",
        ),
        pytest.param(
            "put 10 a a\nkillServer 0\njoinServer 0\njoinClient 12 0\nput 12 b b",
            {"a": [(0, 1)], "b": [(0, 1), (0, 1)]},
            id="through a restart",
        ),
    ],
)
def test_causality(script: str, expected: dict[str, list[tuple[int, int]]]) -> None:
    with Run(gossip_interval=0) as cluster:
        cluster.script(START + script)
        clocks = clocks_in(cluster.snapshot())
    assert {value: [(server, count) for server, _, count in clock] for value, clock in clocks.items()} == expected


class World:
    """A random script, and what each put has heard of. Puts are numbered from 0, and the number is also the value."""

    SERVERS, CLIENTS = (0, 1, 2), (10, 11, 12, 13)

    def __init__(self, seed: int) -> None:
        self.rng = Random(seed)
        self.lines = [f"joinServer {server}" for server in self.SERVERS]
        self.lines += [f"joinClient {client} {client % 3}" for client in self.CLIENTS]
        self.printed: list[str] = []
        self.connections = {client: [client % 3] for client in self.CLIENTS}
        self.starts = dict.fromkeys(self.SERVERS, 0)
        self.heard: dict[int, set[int]] = defaultdict(set)
        self.known: dict[int, dict[str, int]] = defaultdict(dict)  # a server's store, or what a client has seen
        self.received: dict[int, set[int]] = defaultdict(set)  # by server
        self.keys: list[str] = []
        self.pasts: list[set[int]] = []
        self.origins: list[tuple[int, int]] = []
        for _ in range(25):
            self.rng.choice([self.reconnect, self.reconnect, self.restart, self.stabilize])()
            for _ in range(self.rng.choice([1, 3, 40])):
                self.rng.choice([self.put, self.put, self.get])(self.rng.choice(self.CLIENTS))

    def put(self, client: int) -> None:
        number, server = len(self.pasts), self.connections[client][0]
        key = f"k{self.rng.randrange(self.rng.choice([10, 300]))}"
        self.keys.append(key)
        self.received[server].add(number)
        self.lines.append(f"put {client} {key} {number}")
        self.heard[server] |= self.heard[client] | {number}
        self.heard[client] |= self.heard[server]
        self.known[server][key] = self.known[client][key] = number
        self.pasts.append(set(self.heard[server]))
        self.origins.append((server, self.starts[server]))

    def get(self, client: int) -> None:
        """Get a key, usually one that the client has seen, so that some gets fail over."""
        key, answer = self.rng.choice([f"k{self.rng.randrange(300)}", *self.known[client]]), "ERR_DEP"
        self.lines.append(f"get {client} {key}")
        for server in self.connections[client]:
            self.heard[client] |= self.heard[server]
            held = self.known[server].get(key, -1)
            if held >= self.known[client].get(key, -1):
                self.known[client][key], answer = held, held if held >= 0 else "ERR_KEY"
                break
        self.printed.append(f"{key}:{answer}")

    def reconnect(self) -> None:
        client = self.rng.choice(self.CLIENTS)
        self.lines += [f"breakConnection {client} {server}" for server in self.connections[client]]
        self.connections[client] = self.rng.sample(self.SERVERS, self.rng.choice([1, 2]))
        self.lines += [f"createConnection {client} {server}" for server in self.connections[client]]

    def restart(self) -> None:
        server = self.rng.choice(self.SERVERS)
        self.lines += [f"killServer {server}", f"joinServer {server}"]
        self.starts[server] += 1

    def stabilize(self) -> None:
        """Stabilize two servers, while the third is cut off."""
        one, other, apart = self.rng.sample(self.SERVERS, 3)
        self.lines += [f"createConnection {one} {other}", f"breakConnection {one} {apart}"]
        self.lines += [f"breakConnection {other} {apart}", "stabilize"]
        heard, stores = self.heard[one] | self.heard[other], (self.known[one], self.known[other])
        merged = {key: max(store.get(key, -1) for store in stores) for key in stores[0] | stores[1]}
        received = self.received[one] | self.received[other]
        for server in one, other:
            self.heard[server], self.known[server], self.received[server] = set(heard), dict(merged), set(received)

    def siblings(self, server: int) -> list[int]:
        """Return the puts that a server must hold, sorted by key and with the last of each key first."""
        received = self.received[server]
        replaced = {old for new in received for old in self.pasts[new] - {new} if self.keys[old] == self.keys[new]}
        return sorted(received - replaced, key=lambda put: (self.keys[put], -put))


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--no-pipeline",)], ids=["batched", "serial"])
@tiers.parametrize("seed", ci=[2], search=range(3))
def test_random_scripts(seed: int, options: tuple[str, ...], tmp_path: Path) -> None:
    world = World(seed)
    done = (run if options else run_batched)(
        PADDING + "\n".join(world.lines), "--gossip-interval=0", f"--data-dir={tmp_path}", *options
    )
    assert (done.stdout.decode().splitlines(), done.stderr) == (world.printed, "")
    with Run(gossip_interval=0, data_dir=tmp_path) as cluster:
        cluster.script("joinServer 0\njoinServer 1\njoinServer 2")
        held = {server: cluster.command(f"versions {server}").json["versions"] for server in world.SERVERS}
    for server, versions in held.items():
        assert [int(version["value"]) for version in versions] == world.siblings(server)
    assert any(len(held[server]) > len(world.known[server]) for server in held), "there are conflicts"
    found = {version["value"]: version["clock"] for versions in held.values() for version in versions}
    clocks = {int(value): {(server, start): count for server, start, count in clock} for value, clock in found.items()}
    assert len(clocks) > 50
    for put, clock in clocks.items():
        expected = sorted(Counter(world.origins[earlier] for earlier in world.pasts[put]).items())
        assert [(server, count) for (server, _), count in clock.items()] == [(at[0], count) for at, count in expected]
    for one, other in permutations(clocks, 2):
        is_before = all(count <= clocks[other].get(origin, 0) for origin, count in clocks[one].items())
        assert is_before == (one in world.pasts[other])
