"""Measure and plot how gossip performs in a simulated cluster without server failures.

All results are deterministic, and times are in gossip intervals. `measure_gossip` and `measure_stabilize` give the cost
of replicating writes to all servers. `measure_staleness` gives the time that this takes on slow and lossy links.
`table` and `picture` illustrate the lesson on gossip.

The figures are those of a real run that joins the servers in order, breaks the links that the topology doesn't have,
stabilizes, and waits until gossip is idle. A client of server 0 then puts values of 16 bytes to the keys 0, 1, 2 and so
on. Only gossip in a topology with cycles can differ. Simulated servers that get a write at the same moment also forward
it at the same moment, whereas a real one may hear from a neighbour first, and then skips that exchange.
"""

import heapq
import io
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
from base.formats.messages import Operation
from base.system.output_file import write_file
from checking.simulator.cluster import GOSSIP_INTERVAL, MAX_MESSAGES_PER_SERVER, MemoryLog, SimulatedCluster
from node.protocol.gossip_loop import GossipLoop
from node.protocol.peer import Exchange, GossipAnswer, GossipRequest, Peer, WireAnswer
from node.protocol.shaping import NO_SHAPE, Delivery, LinkChannel, Shape
from node.protocol.stabilize import stabilize
from vector_clock import Context, Replica

TOPOLOGIES = ("chain", "ring", "star", "tree", "grid", "random", "mesh")
TOPOLOGY, WRITES = "random", 10  # the defaults
LATENCY = 1e-6
"""How long a message takes, in gossip intervals: enough to order the events, and too little to show in a figure."""

CLOCK_TIME = 1_800_000_000_000_000
"""A time in microseconds. Timestamps and incarnations start here, so that they take as many bytes as real ones."""

WHAT_IS_COUNTED = """\
rounds: gossip intervals until all servers have the writes, or steps of parallel pulls in stabilize
messages: the calls and answers of pulls between servers, until all are idle; not those of the master or the client
bytes: the bodies of these messages, without RPyC's framing
In a topology with cycles, real gossip depends on timing, and usually needs fewer messages."""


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


class ReplicationCost(NamedTuple):
    """The cost of replicating writes to all servers. For gossip, traffic is counted until all are idle again."""

    rounds: int
    """Gossip intervals, or the steps of stabilize in which a server pulls."""
    messages: int
    bytes: int


class TimedCluster(SimulatedCluster):
    """A discrete-event simulation of gossip. Messages take `LATENCY` unless the links are shaped.

    The servers share one membership table, so they know all links from the start.
    """

    def __init__(self, graph: router.Graph, shape: Shape = NO_SHAPE, seed: int = 0) -> None:
        super().__init__(len(graph) * MAX_MESSAGES_PER_SERVER)
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = 0
        self._scheduled: dict[int, float] = {}
        self.steps = 0
        """The steps of stabilize so far in which a server has pulled."""
        for server, neighbours in graph.items():
            peer = Peer(Replica(server, CLOCK_TIME), GOSSIP_INTERVAL, shape=shape, seed=seed)
            peer.start(MemoryLog())
            peer.router.table = self.links
            self.peers[server], self.loops[server] = peer, GossipLoop(peer)
            self.links.start(server, "", {*self.links} - neighbours)
        # Every message carries the epoch, and a real run takes one epoch for each link that it breaks.
        entries = self.links.since(0)
        self.links.update([entries[-1]._replace(epoch=self.links.epoch + sum(len(entry.cuts) for entry in entries))])

    def send_membership(self, *servers: int) -> None:
        """Send nothing, since the servers share the master's table."""

    def pull(self, step: dict[int, list[int]]) -> dict[int, bytes]:
        """Run a step of stabilize, and count it unless it is empty."""
        self.steps += bool(step)
        return super().pull(step)

    def put(self, server: int, writes: int) -> Context:
        """Execute this many puts on one server, and return a context that covers them."""
        peer = self.peers[server]
        peer.execute([Operation(b"%d" % n, b"." * 16, CLOCK_TIME + n) for n in range(writes)], self.now)
        return peer.model.context.copy()

    def run(self, until: Callable[[], bool] = lambda: False) -> None:
        """Run gossip until all servers are idle or *until* returns true."""
        for server in self.peers:
            self._schedule(server)
        while self._events and not until():
            self.now, _, event = heapq.heappop(self._events)
            event()

    def _at(self, when: float, what: Callable[[], None]) -> None:
        self._numbers += 1
        heapq.heappush(self._events, (when, self._numbers, what))

    def _schedule(self, server: int) -> None:
        """Schedule a wake-up for when the server's gossip is due."""
        due = self.peers[server].gossip.due
        if due is not None and self._scheduled.get(server) != due:
            self._scheduled[server] = due
            self._at(max(due, self.now), lambda: self._wake(server, due))

    def _wake(self, server: int, due: float) -> None:
        if self._scheduled.get(server) == due:
            del self._scheduled[server]
            self.gossip(server)

    def gossip(self, server: int) -> None:
        """Start the exchanges that are due, and schedule the next wake-up."""
        super().gossip(server)
        self._schedule(server)

    def ask(self, server: int, exchange: Exchange) -> None:
        """Send the next request of an exchange."""
        channels = exchange.link.channels

        def asked(request: bytes) -> None:
            answer = self.peers[exchange.neighbour].answer_pull(GossipRequest.from_bytes(request), self.now)
            self._send(answer, channels.answers if channels else None, answered, lost)
            self._schedule(exchange.neighbour)

        def answered(answer: bytes) -> None:
            self.answered(server, exchange, GossipAnswer.from_bytes(answer))

        def lost() -> None:
            self.failed(server, exchange)

        self._send(exchange.request(), channels.calls if channels else None, asked, lost)

    def _send(
        self,
        message: GossipRequest | WireAnswer | None,
        channel: LinkChannel | None,
        receive: Callable[[bytes], None],
        lose: Callable[[], None],
    ) -> None:
        packed = self.packed(message)
        delivery = Delivery(False, self.now + LATENCY) if channel is None else channel.send(self.now)
        self._at(delivery.due, lose if delivery.lost else lambda: receive(packed))


def measure_gossip(graph: router.Graph, writes: int) -> ReplicationCost:
    """Measure the cost of replicating one server's *writes* by gossip."""
    return spread(graph, writes)[0]


def spread(graph: router.Graph, writes: int) -> tuple[ReplicationCost, list[tuple[float, int]]]:
    """Replicate *writes* puts by gossip, and return the cost and a progress curve.

    Each point of the curve is (gossip intervals elapsed, servers reached). The first is (0, 1).
    """
    cluster = TimedCluster(graph)
    everything = cluster.put(min(graph), writes)
    missing = set(graph)
    curve: list[tuple[float, int]] = []

    def reached_all() -> bool:
        reached = {server for server in missing if cluster.peers[server].model.context.includes(everything)}
        if reached:
            missing.difference_update(reached)
            curve.append((cluster.now / GOSSIP_INTERVAL, len(graph) - len(missing)))
        return not missing

    cluster.run(reached_all)
    rounds = round(cluster.now / GOSSIP_INTERVAL)
    cluster.run()
    return ReplicationCost(rounds, cluster.messages, cluster.bytes), curve


def measure_stabilize(graph: router.Graph, writes: int) -> ReplicationCost:
    """Measure the cost of replicating one server's *writes* by stabilize."""
    cluster = TimedCluster(graph)
    cluster.put(min(graph), writes)
    stabilize(cluster)
    return ReplicationCost(cluster.steps, cluster.messages, cluster.bytes)


def plot(path: Path, largest: int) -> None:
    """Draw how gossip scales in several topologies, up to *largest* servers. Needs matplotlib."""
    from matplotlib import pyplot

    figure, panels = pyplot.subplots(1, 3, figsize=(13, 4), constrained_layout=True)
    sizes = [size for size in (10, 20, 50, 100, 200, 500, 1000, 2000) if size <= largest]
    for name in TOPOLOGIES:
        possible = [size for size in sizes if name != "mesh" or size <= 200]
        results = [measure_gossip(topology(name, size), WRITES) for size in possible]
        print(f"{name}: {results}", file=sys.stderr, flush=True)
        series = (
            [cost.rounds for cost in results],
            [cost.messages / size for cost, size in zip(results, possible, strict=True)],
            [cost.bytes / size / 1024 for cost, size in zip(results, possible, strict=True)],
        )
        for panel, values in zip(panels, series, strict=True):
            panel.plot(possible, values, marker="o", markersize=3, label=name)
    titles = ("gossip intervals until all have it", "pull messages per server", "KiB per server in these messages")
    for panel, title in zip(panels, titles, strict=True):
        panel.set(title=title, xlabel="servers", xscale="log")
        panel.grid(alpha=0.3)
    panels[0].set_yscale("log")
    panels[0].legend()
    for panel in panels[1:]:
        panel.set_ylim(0, 1.1 * panel.get_ylim()[1])
    save_figure(figure, path)


def save_figure(figure: Any, path: Path) -> None:
    """Write a matplotlib figure in the format that its suffix names. Raises OSError."""
    form, image = path.suffix[1:].lower() or "png", io.BytesIO()
    figure.savefig(image, format=form, metadata={"Date": None} if form == "svg" else None)
    write_file(path, image.getvalue())


# -- how stale a server may be over slow and lossy links ----------------------------------------------------

DELAYS = (0.0, 0.05, 0.1, 0.2, 0.3, 0.4, 0.5)
"""The delays to compare, in gossip intervals (seconds, by default)."""
LOSSES = (0.0, 0.1, 0.2, 0.4)

SEEDS = 51
"""The number of runs, each with different losses, behind each median."""

STALE_SERVERS = 5


def measure_staleness(name: str, shape: Shape, seed: int) -> float:
    """Return the seconds that a put on server 0 takes to reach all servers, with a gossip interval of one second.

    The cluster has `STALE_SERVERS` servers in the topology *name*, and all links have the given *shape*.
    """
    cluster = TimedCluster(topology(name, STALE_SERVERS), shape, seed)
    everything = cluster.put(0, 1)
    cluster.run(lambda: all(peer.model.context.includes(everything) for peer in cluster.peers.values()))
    return cluster.now * GOSSIP_INTERVAL


def median_staleness(name: str, shape: Shape) -> float:
    """Return the median of `measure_staleness` over several seeds."""
    return statistics.median(measure_staleness(name, shape, seed) for seed in range(SEEDS if shape.loss else 1))


def plot_staleness(path: Path) -> None:
    """Draw staleness against delay, for several losses. Needs matplotlib."""
    import matplotlib

    matplotlib.use("agg")
    matplotlib.rcParams["svg.hashsalt"] = "daadkvs"
    from matplotlib import pyplot

    figure, panels = pyplot.subplots(1, 2, figsize=(10, 4), layout="constrained", sharey=True)
    for panel, name in zip(panels, ("mesh", "chain"), strict=True):
        for loss in LOSSES:
            results = [median_staleness(name, Shape(delay, 0.0, loss)) for delay in DELAYS]
            panel.plot([delay * 1e3 for delay in DELAYS], results, "o-", markersize=3, label=f"{loss:.0%} lost")
        links = "fully connected" if name == "mesh" else "a chain"
        panel.set(title=f"{STALE_SERVERS} servers, {links}", xlabel="delay in ms")
        panel.grid(alpha=0.3)
    panels[0].set(ylabel="seconds until all have a put", ylim=(0, None))
    panels[0].legend()
    save_figure(figure, path)


# -- how a write spreads over a hundred servers: for the lesson ---------------------------------------------

LESSON_SERVERS = 100

LESSON_TOPOLOGIES = ("star", "random", "tree", "grid")
"""The topologies shown. A full mesh of this size is slow to simulate, and a chain would need 100 intervals."""

COLOURS = ("#1b6ca8", "#b3541e", "#2e7d32", "#7b3fa0")
WIDTH, HEIGHT, LEFT, BOTTOM, TOP, RIGHT = 760, 340, 56, 44, 16, 92

LESSON_CAPTION = (
    "This chart comes from a deterministic simulation of the real server code, with time counted in gossip intervals. "
    "One server accepts a write, and each curve shows how many servers have it. A server waits one interval before "
    "it forwards an update. In the star, the write starts at the hub, so all other servers get it at once. In a tree "
    "or a grid, each hop adds an interval; a chain would need a hundred. Every request and every answer counts as a "
    "message, including those sent after the last server has the write. If the links form cycles, as in the random "
    "topology and the grid, a real run depends on timing, and usually needs fewer."
)


@cache
def _spread() -> dict[str, tuple[ReplicationCost, list[tuple[float, int]]]]:
    return {name: spread(topology(name, LESSON_SERVERS), 1) for name in LESSON_TOPOLOGIES}


def table() -> str:
    """Return a Markdown table of the time and the messages needed in each topology."""
    rows = [
        "| topology | links | intervals to reach all servers | messages | messages per server |",
        "|---|---|---|---|---|",
    ]
    for name, ((rounds, messages, _), _) in _spread().items():
        links = sum(map(len, topology(name, LESSON_SERVERS).values())) // 2
        rows.append(f"| {name} | {links:,} | {rounds} | {messages:,} | {messages / LESSON_SERVERS:.1f} |")
    return "\n".join(rows)


def picture() -> str:
    """Return an SVG chart of the number of servers reached over time."""
    curves = {name: curve for name, (_, curve) in _spread().items()}
    end = max(time for curve in curves.values() for time, _ in curve) * 1.05
    across, down = WIDTH - LEFT - RIGHT, HEIGHT - TOP - BOTTOM

    def x(time: float) -> float:
        return LEFT + across * time / end

    def y(count: int) -> float:
        return TOP + down * (1 - count / LESSON_SERVERS)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" '
        'font-family="sans-serif" font-size="12" role="img">',
        f"<title>How many of {LESSON_SERVERS} servers have a write, by time in gossip intervals</title>",
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>',
    ]
    for count in range(0, LESSON_SERVERS + 1, LESSON_SERVERS // 4):
        parts.append(f'<path d="M{LEFT} {y(count):.1f}H{WIDTH - RIGHT}" stroke="#ddd"/>')
        parts.append(f'<text x="{LEFT - 8}" y="{y(count) + 4:.1f}" text-anchor="end">{count}</text>')
    for time in range(int(end) + 1):
        parts.append(f'<text x="{x(time):.1f}" y="{HEIGHT - BOTTOM + 18}" text-anchor="middle">{time}</text>')
    for name, colour in zip(LESSON_TOPOLOGIES, COLOURS, strict=True):
        path = "".join(f"H{x(time):.1f}V{y(count):.1f}" for time, count in curves[name][1:])
        parts.append(f'<path d="M{x(0):.1f} {y(1):.1f}{path}" fill="none" stroke="{colour}" stroke-width="2"/>')
    for place, (name, colour) in enumerate(zip(LESSON_TOPOLOGIES, COLOURS, strict=True)):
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
