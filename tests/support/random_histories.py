"""Generators of small random histories.

`RandomRun` simulates a cluster with random gossip and records a valid history. `tamper` changes one answer, which may
or may not make it invalid. `puzzle` makes up answers that are plausible for each server on its own.
"""

import json
from random import Random
from typing import Any

from scripts.dev.topology import Topology
from support.histories import HistoryWriter, to_jsonl

KEYS = ("a", "b")


class RandomRun(HistoryWriter):
    """A simulated cluster of a few servers and clients that records its history."""

    def __init__(self, rng: Random, gossips: bool) -> None:
        super().__init__()
        self.rng = rng
        self.keys = KEYS[: rng.randint(1, len(KEYS))]
        self.gossips = gossips
        self.stores: dict[int, dict[str, int]] = {}
        self.topology = Topology()
        self.seen: dict[tuple[int, str], int] = {}
        self.values: dict[int, str] = {}

    @property
    def text(self) -> str:
        """The history."""
        header = {"history": 1, "gossip_interval": 0.01 if self.gossips else 0, "kept_stores": False}
        return to_jsonl(header, self.lines)

    def write(self, length: int) -> RandomRun:
        """Set up a cluster, perform *length* random actions and return self."""
        for server in range(self.rng.randint(2, 4)):
            self.join(server)
        break_probability = self.rng.choice((0, 0, 0.5, 1))
        for link in self.topology.links:
            if self.rng.random() < break_probability:
                self.change("breakConnection", *link)
        for client in range(10, 10 + self.rng.randint(1, 3)):
            self.change("joinClient", client, self.rng.choice(sorted(self.topology.running)))
        actions = [self.put] * 4 + [self.get] * 6 + [self.cut] * 2 + [self.connect, self.kill, self.revive]
        actions += [self.stabilize, self.print_store, self.lose, self.pull, self.pull]
        for _ in range(length):
            self.rng.choice(actions)()
            self.gossip()
        return self

    # -- topology ------------------------------------------------------------------------------------------

    def change(self, f: str, *ids: int) -> None:
        """Apply and record a successful topology command."""
        self.begin(f, [*ids])
        self.topology.apply(f, *ids)
        self.end(f, [*ids])

    def join(self, server: int) -> None:
        self.change("joinServer", server)
        self.stores.setdefault(server, {})

    def kill(self) -> None:
        if len(self.topology.running) > 1:
            self.change("killServer", self.rng.choice(sorted(self.topology.running)))

    def revive(self) -> None:
        """Start a server that was killed, or sometimes a new one."""
        dead = sorted(self.stores.keys() - self.topology.running)
        if dead and self.rng.random() < 0.7:
            self.join(self.rng.choice(dead))
        elif len(self.stores) < 5:
            self.join(len(self.stores))

    def cut(self) -> None:
        ends = [sorted(link) for link in self.topology.links]
        ends += [[client, server] for client, servers in self.topology.clients.items() for server in servers]
        if ends:
            self.change("breakConnection", *self.rng.choice(sorted(ends)))

    def connect(self) -> None:
        server = self.rng.choice(sorted(self.topology.running))
        self.change(
            "createConnection",
            self.rng.choice(sorted({*self.topology.running, *self.topology.clients} - {server} or {10})),
            server,
        )

    # -- replication -----------------------------------------------------------------------------------------

    def gossip(self) -> None:
        for _ in range(self.rng.choice((0, 0, 1, 3)) if self.gossips and self.topology.links else 0):
            source, target = self.rng.sample(sorted(self.rng.choice(self.topology.links)), 2)
            for key in KEYS:
                if self.rng.random() < 0.7:
                    self.raise_to(target, key, self.stores[source].get(key, 0))

    def pull(self) -> None:
        if self.topology.channels:
            source, target = self.rng.choice(sorted(self.topology.channels))
            self.begin("gossip", [source, target])
            for key in KEYS:
                self.raise_to(target, key, self.stores[source].get(key, 0))
            self.end("gossip", [source, target])

    def raise_to(self, server: int, key: str, version: int) -> None:
        if version > self.stores[server].get(key, 0):
            self.stores[server][key] = version

    def stabilize(self) -> None:
        self.begin("stabilize", [])
        for server in self.topology.running:
            for other in self.topology.partition(server):
                for key in KEYS:
                    self.raise_to(server, key, self.stores[other].get(key, 0))
        self.end("stabilize", [])

    # -- puts and answers ----------------------------------------------------------------------------------

    def put(self, loses: bool = False) -> None:
        """Perform a random put. With *loses*, the client's first server dies during it."""
        client, key = self.rng.choice(sorted(self.topology.clients)), self.rng.choice(self.keys)
        version = len(self.values) + 1
        value = self.rng.choice(("red", "blue", f"v{version}"))
        usable = self.topology.usable(client)
        if not usable:
            return
        self.values[version] = value
        self.begin("put", [key, value], client)
        if loses:
            if self.rng.random() < 0.5:
                self.raise_to(usable[0], key, version)
            self.topology.kill(usable[0])
            self.add("info", "died", [usable.pop(0)], error="it died")
        if not usable:
            self.add("info", "put", [key, value], client, timestamp=version, error="uncertain")
            return
        self.stores[usable[0]][key] = version
        self.seen[client, key] = version
        self.maybe_die(usable[0])
        self.end("put", [key, value], client, server=usable[0], timestamp=version)

    def maybe_die(self, server: int) -> None:
        """Occasionally kill a server between its answer and the completion line."""
        if len(self.topology.running) > 1 and self.rng.random() < 0.05:
            self.topology.kill(server)
            self.add("info", "died", [server], error="it died")

    def lose(self) -> None:
        if len(self.topology.running) > 1 and self.rng.random() < 0.3:
            self.put(loses=True)

    def get(self) -> None:
        client, key = self.rng.choice(sorted(self.topology.clients)), self.rng.choice(self.keys)
        seen = self.seen.get((client, key), 0)
        usable = self.topology.usable(client)
        if not usable:
            return
        self.begin("get", [key, None], client)
        died = []
        outcome: dict[str, Any] = {"answer": "ERR_DEP"}
        for server in usable:
            if len(self.topology.running) > 1 and self.rng.random() < 0.05:
                self.topology.kill(server)
                died.append(server)
                continue
            version = self.stores[server].get(key, 0)
            if version >= seen:
                outcome = answered(server, version)
                self.seen[client, key] = version
                break
            self.gossip()
        for lost in died:
            self.add("info", "died", [lost], error="it died")
        if len(died) < len(usable):
            self.maybe_die(server)
        if len(died) == len(usable):
            self.add("fail", "get", [key, None], client, error="none of its servers is running")
        else:
            self.end("get", [key, self.values.get(outcome.get("timestamp", 0))], client, **outcome)

    def print_store(self) -> None:
        server = self.rng.choice(sorted(self.topology.running))
        self.begin("printStore", [server])
        store = sorted(self.stores[server].items())
        value = [[key, self.values[version]] for key, version in store]
        self.end("printStore", value, server=server, timestamp=[version for _, version in store])


def puzzle(rng: Random) -> str:
    """Generate a history with sparse, changing links in which each server shows random non-decreasing versions."""
    run = RandomRun(rng, gossips=rng.random() < 0.8)
    run.keys = KEYS[:1]
    servers = range(rng.randint(3, 5))
    for server in servers:
        run.join(server)
        run.change("joinClient", 10 + server, server)
    for link in run.topology.links:
        if rng.random() < 0.8:
            run.change("breakConnection", *link)
    shown = dict.fromkeys(servers, 0)
    for _ in range(rng.randint(8, 24)):
        one, other = rng.sample(servers, 2)
        action = rng.choice(("put", "show", "show", "show", "link", "link", "cut", "stabilize", "gossip"))
        if action == "put":
            version = shown[one] = len(run.values) + 1
            run.values[version] = f"v{version}"
            run.begin("put", [KEYS[0], f"v{version}"], 10 + one)
            run.end("put", [KEYS[0], f"v{version}"], 10 + one, server=one, timestamp=version)
        elif action == "show":
            version = shown[one] = rng.choice([shown[one], *[v for v in run.values if v >= shown[one]]])
            store = {KEYS[0]: version} if version else {}
            run.begin("printStore", [one])
            run.end("printStore", [[k, f"v{v}"] for k, v in store.items()], server=one, timestamp=[*store.values()])
        elif action == "stabilize":
            run.begin("stabilize", [])
            run.end("stabilize", [])
        elif action == "gossip":
            run.change("createConnection", one, other)
            run.begin("gossip", [one, other])
            run.end("gossip", [one, other])
        else:
            run.change("createConnection" if action == "link" else "breakConnection", one, other)
    return run.text


def answered(server: int, version: int) -> dict[str, Any]:
    """Return the fields of a get's completion line."""
    return {"server": server, "timestamp": version} if version else {"server": server, "answer": "ERR_KEY"}


def tamper(text: str, rng: Random) -> str:
    """Change one answer or swap two. The result may still be valid."""
    header, *lines = map(json.loads, text.splitlines())
    answers = [line for line in lines if line["type"] == "ok" and line["f"] in ("get", "printStore")]
    if not answers:
        return text
    line = rng.choice(answers)
    written: dict[str, dict[int, str]] = {key: {} for key in KEYS}
    for put in lines:
        if put["f"] == "put" and "timestamp" in put:
            written[put["value"][0]][put["timestamp"]] = put["value"][1]
    if line["f"] == "printStore":
        key = rng.choice(KEYS)
        store = {pair[0]: (pair[1], version) for pair, version in zip(line["value"], line["timestamp"], strict=True)}
        store.pop(key, None)
        if written[key] and rng.random() < 0.7:
            version = rng.choice(sorted(written[key]))
            store[key] = written[key][version], version
        line["value"] = [[key, value] for key, (value, _) in sorted(store.items())]
        line["timestamp"] = [version for _, (_, version) in sorted(store.items())]
        return to_jsonl(header, lines)
    key = line["value"][0]
    server = line.pop("server", rng.randrange(4))
    line.pop("answer", None)
    line.pop("timestamp", None)
    kind = rng.choice(("other version", "other version", "ERR_KEY", "ERR_DEP", "other server", "never written", "swap"))
    versions = [0, *written[key]]
    if kind == "ERR_DEP":
        line |= {"value": [key, None], "answer": "ERR_DEP"}
    elif kind == "swap":
        line |= {"value": [key, None], "answer": "ERR_DEP"}
        other = rng.choice([one for one in answers if one["f"] == "get" and one["value"][0] == key])
        mine = {name: line[name] for name in line.keys() - {"index", "process"}}
        theirs = {name: other[name] for name in other.keys() - {"index", "process"}}
        for one, fields in ((line, theirs), (other, mine)):
            for name in (mine.keys() | theirs.keys()) & one.keys():
                del one[name]
            one |= fields
    elif kind == "never written":
        line |= {"value": [key, "green"], "server": server, "timestamp": rng.choice([*written[key], 99])}
    else:
        version = 0 if kind == "ERR_KEY" else rng.choice(versions)
        server = rng.randrange(4) if kind == "other server" else server
        line |= {"value": [key, written[key].get(version)], **answered(server, version)}
    return to_jsonl(header, lines)
