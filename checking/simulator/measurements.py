"""Gossip in one simulated cluster, measured: what it costs, how stale servers are over slow links, how a write spreads.

May live here: topologies, what is measured, and the pictures of it. May not: failures of servers, which the simulator
(cluster.py) brings about, and what a server does, which is protocol/peer.py's.

Everything is counted in gossip intervals and comes out the same each time. `measure_gossip` and `measure_stabilize`
say what it costs to bring writes to all servers (scripts/simulate.py --servers); `measure` says how long that takes
over slow and lossy links (docs/staleness.svg); `table` and `picture` are for the lesson about rumours (docs/lessons/).
"""

from __future__ import annotations

import heapq
import math
import random
import statistics
import sys
from collections.abc import Callable
from functools import cache
from html import escape
from pathlib import Path
from typing import Any, NamedTuple

import router
from checking.simulator.cluster import GOSSIP_INTERVAL, MemoryLog, SimulatedCluster
from control.stabilize import gather_and_scatter
from formats.messages import Operation
from protocol.peer import Exchange, GossipAnswer, GossipLoop, Peer, unpack_request
from protocol.shaping import NO_SHAPE, Delivery, LinkChannel, Shape
from vector_clock import Context, Replica

TOPOLOGIES = ("chain", "ring", "star", "tree", "grid", "random", "mesh")
TOPOLOGY, WRITES = "random", 10  # the defaults
LATENCY = 0.001
"""How long a message takes, in gossip intervals."""


def topology(name: str, servers: int) -> router.Graph:
    """Return a connected graph. "tree" is a binary tree; in "random" each server has links to two earlier ones."""
    links: set[tuple[int, int]] = set()
    width = max(1, math.isqrt(servers))
    rng = random.Random(servers)
    for server in range(1, servers):
        if name in ("chain", "ring"):
            links.add((server - 1, server))
        elif name == "star":
            links.add((0, server))
        elif name == "tree":
            links.add(((server - 1) // 2, server))
        elif name == "grid":
            if server % width:
                links.add((server - 1, server))
            if server >= width:
                links.add((server - width, server))
        elif name == "random":
            links |= {(rng.randrange(server), server) for _ in range(2)}
        else:
            links |= {(other, server) for other in range(server)}
    if name == "ring" and servers > 2:
        links.add((0, servers - 1))
    graph: dict[int, set[int]] = {server: set() for server in range(servers)}
    for one, other in links:
        graph[one].add(other)
        graph[other].add(one)
    return graph


class Figures(NamedTuple):
    """The cost until all servers had the writes; of gossip, messages and bytes until all were silent again."""

    rounds: float
    """Gossip intervals, or steps of stabilize."""
    messages: int
    bytes: int


class Gossip(SimulatedCluster):
    """Servers that gossip; each message takes the same short time, unless the links have a shape.

    They know all links from the beginning, and share one copy of the book.
    """

    def __init__(self, graph: router.Graph, shape: Shape = NO_SHAPE, seed: int = 0) -> None:
        super().__init__()
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = 0
        self._planned: dict[int, float] = {}
        for server, neighbours in graph.items():
            peer = Peer(Replica(server, 1), GOSSIP_INTERVAL, shape=shape, seed=seed)
            peer.start(MemoryLog())
            peer.router.links = self.links
            self.peers[server], self.loops[server] = peer, GossipLoop(peer)
            self.links.start(server, "", {*self.links} - neighbours)

    def put(self, server: int, writes: int) -> Context:
        """Put this many writes at one server; returns the context that covers them all."""
        peer = self.peers[server]
        peer.execute([Operation(b"%d" % n, b"." * 16, n + 1, None) for n in range(writes)], self.now)
        return peer.model.context.copy()

    def run(self, until: Callable[[], bool] = lambda: False) -> None:
        """Let gossip go on until all servers are silent, or *until* returns true."""
        for server in self.peers:
            self._plan(server)
        while self._events and not until():
            self.now, _, event = heapq.heappop(self._events)
            event()

    def _at(self, when: float, what: Callable[[], None]) -> None:
        self._numbers += 1
        heapq.heappush(self._events, (when, self._numbers, what))

    def _plan(self, server: int) -> None:
        """Plan that a server looks for a neighbour to ask when its gossip is due."""
        due = self.peers[server].due
        if due is not None and not self.waits(server) and self._planned.get(server) != due:
            self._planned[server] = due
            self._at(max(due, self.now), lambda: self._look(server, due))

    def _look(self, server: int, due: float) -> None:
        if not self.waits(server) and self._planned.get(server) == due:
            del self._planned[server]
            self.gossip(server)

    def gossip(self, server: int) -> None:
        """Begin the exchanges that are due, and plan the next."""
        super().gossip(server)
        self._plan(server)

    def ask(self, server: int, exchange: Exchange) -> None:
        """Send the next request of an exchange."""
        lanes = exchange.link.lanes

        def asked(request: bytes) -> None:
            answer = self.peers[exchange.neighbour].answer_pull(unpack_request(request), self.now)
            self._send(answer, lanes.answers if lanes else None, answered, lost)
            self._plan(exchange.neighbour)

        def answered(answer: bytes) -> None:
            self.answered(server, exchange, GossipAnswer.from_bytes(answer))

        def lost() -> None:
            self.failed(server, exchange)

        self._send(exchange.request(), lanes.calls if lanes else None, asked, lost)

    def _send(
        self,
        message: list[Any] | None,
        lane: LinkChannel | None,
        receive: Callable[[bytes], None],
        lose: Callable[[], None],
    ) -> None:
        packed = self.packed(message)
        fate = Delivery(False, self.now + LATENCY) if lane is None else lane.send(self.now)
        self._at(fate.due, lose if fate.lost else lambda: receive(packed))


def measure_gossip(graph: router.Graph, writes: int) -> Figures:
    """Measure how gossip brings *writes* of one server to all servers, which know all links already."""
    return spread(graph, writes)[0]


def spread(graph: router.Graph, writes: int) -> tuple[Figures, list[tuple[float, int]]]:
    """What `measure_gossip` measures, and a curve: how many servers had the writes from when on.

    Its points are (gossip intervals, servers), beginning with (0, 1).
    """
    gossip = Gossip(graph)
    gossip.run()
    gossip.messages = gossip.bytes = 0
    begin = gossip.now
    everything = gossip.put(min(graph), writes)
    lacking = set(graph)
    curve: list[tuple[float, int]] = []

    def reached_all() -> bool:
        reached = {server for server in lacking if gossip.peers[server].model.context.includes(everything)}
        if reached:
            lacking.difference_update(reached)
            curve.append(((gossip.now - begin) / GOSSIP_INTERVAL, len(graph) - len(lacking)))
        return not lacking

    gossip.run(reached_all)
    rounds = (gossip.now - begin) / GOSSIP_INTERVAL
    gossip.run()
    return Figures(rounds, gossip.messages, gossip.bytes), curve


def measure_stabilize(graph: router.Graph, writes: int) -> Figures:
    """Measure how stabilize brings *writes* of one server to all servers."""
    gossip = Gossip(graph)
    gossip.run()
    gossip.put(min(graph), writes)
    gossip.messages = gossip.bytes = 0
    steps = gather_and_scatter(graph, router.components(graph))
    for step in steps:
        gossip.pull(step)
    return Figures(len(steps), gossip.messages, gossip.bytes)


def plot(path: Path, largest: int) -> None:
    """Draw how gossip scales in several topologies, up to *largest* servers. Needs matplotlib."""
    from matplotlib import pyplot

    figure, panels = pyplot.subplots(1, 3, figsize=(13, 4), constrained_layout=True)
    sizes = [size for size in (10, 20, 50, 100, 200, 500, 1000, 2000) if size <= largest]
    for name in TOPOLOGIES:
        possible = [size for size in sizes if name != "mesh" or size <= 200]
        found = [measure_gossip(topology(name, size), WRITES) for size in possible]
        print(f"{name}: {found}", file=sys.stderr, flush=True)
        series = (
            [figures.rounds for figures in found],
            [figures.messages / size for figures, size in zip(found, possible, strict=True)],
            [figures.bytes / size / 1024 for figures, size in zip(found, possible, strict=True)],
        )
        for panel, values in zip(panels, series, strict=True):
            panel.plot(possible, values, marker="o", markersize=3, label=name)
    titles = ("gossip intervals until all have it", "messages per server", "KiB per server")
    for panel, title in zip(panels, titles, strict=True):
        panel.set(title=title, xlabel="servers", xscale="log")
        panel.grid(alpha=0.3)
    panels[0].set_yscale("log")
    panels[0].legend()
    for panel in panels[1:]:
        panel.set_ylim(0, 1.1 * panel.get_ylim()[1])
    figure.savefig(path)


# -- how stale a server may be over slow and lossy links ----------------------------------------------------

DELAYS = (0.0, 0.05, 0.1, 0.2, 0.3, 0.4, 0.5)
"""The delays that are compared, in gossip intervals, which are seconds unless --gossip-interval says otherwise."""
LOSSES = (0.0, 0.1, 0.2, 0.4)

SEEDS = 51
"""From how many runs, each with other losses, a median comes."""

STALE_SERVERS = 5


def measure(name: str, shape: Shape, seed: int) -> float:
    """Return how long a put at server 0 takes to reach all servers, in seconds, with gossip once a second.

    *name*: the topology of the `STALE_SERVERS` servers. *shape*: that of all links. Equal seeds give equal times.
    """
    gossip = Gossip(topology(name, STALE_SERVERS), shape, seed)
    gossip.run()
    begin = gossip.now
    everything = gossip.put(0, 1)
    gossip.run(lambda: all(peer.model.context.includes(everything) for peer in gossip.peers.values()))
    return (gossip.now - begin) * GOSSIP_INTERVAL


def typical(name: str, shape: Shape) -> float:
    """Return the median of such times."""
    return statistics.median(measure(name, shape, seed) for seed in range(SEEDS if shape.loss else 1))


def plot_staleness(path: Path) -> None:
    """Draw staleness against delay, for several losses. Needs matplotlib."""
    import matplotlib

    matplotlib.use("agg")
    matplotlib.rcParams["svg.hashsalt"] = "daadkvs"
    from matplotlib import pyplot

    figure, panels = pyplot.subplots(1, 2, figsize=(10, 4), layout="constrained", sharey=True)
    for panel, name in zip(panels, ("mesh", "chain"), strict=True):
        for loss in LOSSES:
            found = [typical(name, Shape(delay, 0.0, loss)) for delay in DELAYS]
            panel.plot([delay * 1e3 for delay in DELAYS], found, "o-", markersize=3, label=f"{loss:.0%} lost")
        links = "fully connected" if name == "mesh" else "a chain"
        panel.set(title=f"{STALE_SERVERS} servers, {links}", xlabel="delay in ms")
        panel.grid(alpha=0.3)
    panels[0].set(ylabel="seconds until all have a put", ylim=(0, None))
    panels[0].legend()
    figure.savefig(path, metadata={"Date": None})


# -- how a write spreads over a hundred servers: for the lesson ---------------------------------------------

RUMOUR_SERVERS = 100

SHOWN = ("star", "random", "tree", "grid")
"""The topologies. A full mesh of so many servers would take longer than these, and a chain a hundred intervals."""

COLOURS = ("#1b6ca8", "#b3541e", "#2e7d32", "#7b3fa0")
WIDTH, HEIGHT, LEFT, BOTTOM, TOP, RIGHT = 760, 340, 56, 44, 16, 92

EXPLAINED = (
    "This is no run of processes but a simulation of the same code that each server runs. Its time is counted in "
    "gossip intervals, and it comes out the same each time. One server takes a write, and the curves show how many "
    "servers have it. A server waits for one interval before it tells its neighbours. In a star, the one that takes "
    "the write is the middle, so all others hear it at once. In a tree or a grid, each hop takes an interval more; in "
    "a chain it would take a hundred. A message is a question to a neighbour, or an answer; those that come after "
    "everybody has heard are counted as well."
)


@cache
def _spread() -> dict[str, tuple[Figures, list[tuple[float, int]]]]:
    return {name: spread(topology(name, RUMOUR_SERVERS), 1) for name in SHOWN}


def table() -> str:
    """How long it takes, and how much is said, for each topology."""
    rows = [
        "| topology | links | intervals until all have heard | messages | for each server |",
        "|---|---|---|---|---|",
    ]
    for name, ((rounds, messages, _), _) in _spread().items():
        links = sum(map(len, topology(name, RUMOUR_SERVERS).values())) // 2
        rows.append(f"| {name} | {links:,} | {rounds:.1f} | {messages:,} | {messages / RUMOUR_SERVERS:.1f} |")
    return "\n".join(rows)


def picture() -> str:
    """The curves, as SVG."""
    curves = {name: curve for name, (_, curve) in _spread().items()}
    end = max(time for curve in curves.values() for time, _ in curve) * 1.05
    across, down = WIDTH - LEFT - RIGHT, HEIGHT - TOP - BOTTOM

    def x(time: float) -> float:
        return LEFT + across * time / end

    def y(count: int) -> float:
        return TOP + down * (1 - count / RUMOUR_SERVERS)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" '
        'font-family="sans-serif" font-size="12" role="img">',
        f"<title>How many of {RUMOUR_SERVERS} servers have a write, by time in gossip intervals</title>",
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>',
    ]
    for count in range(0, RUMOUR_SERVERS + 1, RUMOUR_SERVERS // 4):
        parts.append(f'<path d="M{LEFT} {y(count):.1f}H{WIDTH - RIGHT}" stroke="#ddd"/>')
        parts.append(f'<text x="{LEFT - 8}" y="{y(count) + 4:.1f}" text-anchor="end">{count}</text>')
    for time in range(int(end) + 1):
        parts.append(f'<text x="{x(time):.1f}" y="{HEIGHT - BOTTOM + 18}" text-anchor="middle">{time}</text>')
    for name, colour in zip(SHOWN, COLOURS, strict=True):
        path = "".join(f"H{x(time):.1f}V{y(count):.1f}" for time, count in curves[name][1:])
        parts.append(f'<path d="M{x(0):.1f} {y(1):.1f}{path}" fill="none" stroke="{colour}" stroke-width="2"/>')
    for place, (name, colour) in enumerate(zip(SHOWN, COLOURS, strict=True)):
        at, row = WIDTH - RIGHT + 12, TOP + 12 + 18 * place
        parts.append(f'<path d="M{at} {row - 4}h16" stroke="{colour}" stroke-width="2"/>')
        parts.append(f'<text x="{at + 22}" y="{row}">{escape(name)}</text>')
    parts.append(f'<text x="{LEFT + across / 2:.0f}" y="{HEIGHT - 8}" text-anchor="middle">gossip intervals</text>')
    middle = TOP + down // 2
    parts.append(
        f'<text x="14" y="{middle}" text-anchor="middle" transform="rotate(-90 14 {middle})">'
        "servers that have it</text>"
    )
    return "\n".join([*parts, "</svg>"]) + "\n"
