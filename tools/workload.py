"""Random scripts: puts and gets by many clients, with faults in between.

Every script runs without errors, and the same plan always gives the same script, also across releases.
"""

import random
import re
from collections.abc import Callable, Iterator
from itertools import accumulate
from typing import NamedTuple

from base.formats.limits import MAX_VALUE
from node.protocol.shaping import Shape

FIRST_CLIENT = 1000
"""The id of the first client, unless there are more servers than this."""

TOPOLOGIES = ("full", "chain", "ring", "star", "tree")
ZIPF_EXPONENT = 0.99
"""The exponent that the YCSB benchmark uses."""


def topology(name: str, servers: int, rng: random.Random) -> set[tuple[int, int]]:
    """Return the links of a connected graph, each with the lower id first. "tree" is a random tree."""
    if name == "full":
        return {(one, other) for other in range(servers) for one in range(other)}
    if name == "star":
        return {(0, server) for server in range(1, servers)}
    if name == "tree":
        return {(rng.randrange(server), server) for server in range(1, servers)}
    links = {(server - 1, server) for server in range(1, servers)}
    return links | {(0, servers - 1)} if name == "ring" and servers > 2 else links


class Sizes:
    """A distribution of value sizes: weighted sizes or ranges, as in 16:90,1000-4000:10."""

    def __init__(self, text: str) -> None:
        """Parse the distribution. Raises ValueError."""
        self._ranges: list[tuple[int, int]] = []
        self._weights: list[int] = []
        for part in text.split(","):
            found = re.fullmatch("([0-9]{1,9})(?:-([0-9]{1,9}))?(?::([0-9]{1,9}))?", part)
            if not found:
                raise ValueError(f"expected N, MIN-MAX or a list like 16:90,1000-4000:10, not {text!r}")
            smallest, largest, weight = int(found[1]), int(found[2] or found[1]), int(found[3] or 1)
            if not 0 < smallest <= largest <= MAX_VALUE or not weight:
                reason = f"sizes must be from 1 to {MAX_VALUE}, the smaller one first, and weights must be positive"
                raise ValueError(f"{part!r} is invalid: {reason}")
            self._ranges.append((smallest, largest))
            self._weights.append(weight)

    def extend(self, other: Sizes) -> None:
        """Add the sizes of another distribution, with their weights."""
        self._ranges += other._ranges
        self._weights += other._weights

    def choose(self, rng: random.Random) -> int:
        """Choose a random size for a value, in bytes."""
        if len(self._ranges) == 1:
            return rng.randint(*self._ranges[0])
        ((smallest, largest),) = rng.choices(self._ranges, self._weights)
        return rng.randint(smallest, largest)


class WorkloadPlan(NamedTuple):
    """The parameters of a script. Each `*_every` is the mean number of operations between two events, or 0 for none."""

    operations: int
    """The number of puts and gets."""
    servers: int
    clients: int
    topology: str
    """One of `TOPOLOGIES`."""
    reads: float
    """The fraction of operations that are gets."""
    keys: int
    distribution: str
    """The distribution by which keys are chosen: "uniform" or "zipf"."""
    value_size: Sizes
    stabilize_every: int
    partition_every: int
    kill_every: int
    move_every: int
    seed: int
    delay: float = 0.0
    """The maximum delay of a link between servers, in seconds. Each link gets a random delay."""
    loss: float = 0.0
    """The maximum probability that such a link loses a message."""


class Workload:
    """Generates one script, tracking the state of its servers, clients and links."""

    def __init__(self, plan: WorkloadPlan) -> None:
        self._plan = plan
        self._rng = random.Random(plan.seed)
        self._wanted = topology(plan.topology, plan.servers, self._rng)
        self._running: list[int] = []
        self._clients: dict[int, list[int]] = {}
        self._cut: set[tuple[int, int]] = set()
        self._puts = 0
        self._weights: list[float] | None = None
        if plan.distribution == "zipf":
            self._weights = list(accumulate(1 / rank**ZIPF_EXPONENT for rank in range(1, plan.keys + 1)))
        self._keys = [f"key{number}" for number in range(plan.keys)]

    def lines(self) -> Iterator[str]:
        """Yield the lines of the script."""
        plan = self._plan
        yield from self._begin()
        faults: list[tuple[int, Callable[[], Iterator[str]]]] = [
            (plan.partition_every, self._partition_or_heal),
            (plan.kill_every, self._kill_or_revive),
            (plan.move_every, self._move),
        ]
        for number in range(1, plan.operations + 1):
            for every, fault in faults:
                if every and self._rng.random() < 1 / every:
                    yield from fault()
            yield self._operation()
            if plan.stabilize_every and number % plan.stabilize_every == 0:
                yield "stabilize"
        yield from self._end()

    def _begin(self) -> Iterator[str]:
        for server in range(self._plan.servers):
            yield from self._join(server)
        first = max(FIRST_CLIENT, self._plan.servers)
        for number in range(self._plan.clients):
            client, server = first + number, number % self._plan.servers
            self._clients[client] = [server]
            yield f"joinClient {client} {server}"
        yield from self._shape()

    def _shape(self) -> Iterator[str]:
        """Give each link between servers a random delay and loss rate."""
        plan, rng = self._plan, random.Random(f"{self._plan.seed}: shapes")
        if plan.delay or plan.loss:
            for one, other in sorted(self._wanted):
                shape = Shape(round(rng.uniform(0, plan.delay), 4), 0.0, round(rng.uniform(0, plan.loss), 3))
                yield f"shapeConnection {one} {other} {shape}"

    def _end(self) -> Iterator[str]:
        """Heal and revive everything, and print all stores."""
        yield from self._heal()
        for server in self._dead():
            yield from self._join(server)
        yield "stabilize"
        for server in self._running:
            yield f"printStore {server}"

    def _dead(self) -> list[int]:
        return [server for server in range(self._plan.servers) if server not in self._running]

    # -- puts and gets -------------------------------------------------------------------------------------

    def _operation(self) -> str:
        client = self._rng.choice(list(self._clients))
        (key,) = self._rng.choices(self._keys, cum_weights=self._weights)
        if self._rng.random() < self._plan.reads:
            return f"get {client} {key}"
        return f"put {client} {key} {self._value()}"

    def _value(self) -> str:
        """Make a value. It starts with a unique number, unless it is too short for that."""
        self._puts += 1
        size = self._plan.value_size.choose(self._rng)
        return f"{self._puts}".ljust(size, "abcdefghij"[self._puts % 10])[:size]

    # -- servers and links ---------------------------------------------------------------------------------

    def _join(self, server: int) -> Iterator[str]:
        yield f"joinServer {server}"
        for other in self._running:  # a server that joins is linked to all of them
            link = min(server, other), max(server, other)
            if link not in self._wanted or link in self._cut:
                yield f"breakConnection {link[0]} {link[1]}"
        self._running.append(server)

    def _cut_between_running(self) -> list[tuple[int, int]]:
        running = set(self._running)
        return sorted(link for link in self._cut if running.issuperset(link))

    def _partition_or_heal(self) -> Iterator[str]:
        if self._cut:
            yield from self._heal()
            return
        one_side = {server for server in range(self._plan.servers) if self._rng.random() < 0.5}
        self._cut = {link for link in self._wanted if (link[0] in one_side) != (link[1] in one_side)}
        for one, other in self._cut_between_running():
            yield f"breakConnection {one} {other}"

    def _heal(self) -> Iterator[str]:
        for one, other in self._cut_between_running():
            yield f"createConnection {one} {other}"
        self._cut = set()

    def _kill_or_revive(self) -> Iterator[str]:
        dead = self._dead()
        if dead and (len(self._running) == 1 or self._rng.random() < 0.5):
            yield from self._join(self._rng.choice(dead))
        elif len(self._running) > 1:
            server = self._rng.choice(self._running)
            self._running.remove(server)
            for client, connections in self._clients.items():
                if not {*connections} & {*self._running}:
                    yield self._connect(client, self._rng.choice(self._running))
            yield f"killServer {server}"

    # -- clients -------------------------------------------------------------------------------------------

    def _move(self) -> Iterator[str]:
        """Connect a client to another server, and usually break its oldest connection."""
        client = self._rng.choice(list(self._clients))
        connections = self._clients[client]
        others = [server for server in self._running if server not in connections]
        if others:
            yield self._connect(client, self._rng.choice(others))
            if len(connections) > 2 or self._rng.random() < 0.8:
                yield f"breakConnection {client} {connections.pop(0)}"

    def _connect(self, client: int, server: int) -> str:
        self._clients[client].append(server)
        return f"createConnection {client} {server}"
