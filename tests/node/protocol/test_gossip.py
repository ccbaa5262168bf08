"""Gossip without sockets: when exchanges start, what they cost, and how they get around faults.

The tests of faults compare the servers that an update reaches with `hops_from`, which shares no code with the router.
"""

from collections.abc import Collection
from itertools import combinations
from random import Random

import msgpack
import pytest
from support.graphs import graph_of, irregular_graph

from base.formats.messages import Operation
from base.formats.wal import StorageError
from checking.simulator.cluster import GOSSIP_INTERVAL, MemoryLog
from checking.simulator.exhaustive import InstantCluster, TopologyCommand
from checking.simulator.measurements import TOPOLOGIES, TimedCluster, measure_gossip, topology
from model import Model
from node.protocol.peer import Exchange
from node.protocol.stabilize import stabilize
from router import Graph
from vector_clock import Context


class Cluster(InstantCluster):
    """A cluster that lists its exchanges. Stalled ones fail at once if `stalls_fail`, and otherwise never end."""

    def __init__(self, graph: Graph) -> None:
        """Join the servers of *graph* in its order, and cut the links that it does not have. Nobody gossips yet."""
        super().__init__()
        self.stalls_fail = False
        self.exchanges: list[tuple[int, int]] = []
        for server in graph:
            self.execute(TopologyCommand("joinServer", (server,)))
        for one, other in combinations(graph, 2):
            if other not in graph[one]:
                self.unlink(one, other)

    def ask(self, server: int, exchange: Exchange) -> None:
        self.exchanges.append((server, exchange.neighbour))
        if self.stalls_fail and self.is_stalled(server, exchange.neighbour):
            self.loops[server].failed(exchange, self.now)
        else:
            super().ask(server, exchange)

    def run(self, intervals: int) -> None:
        """Let time pass. Within each interval, the pulls in return take place too."""
        for _ in range(intervals):
            self.now += GOSSIP_INTERVAL
            for server in 2 * sorted(self.peers):
                self.gossip(server)

    def spread(self, source: int, intervals: int) -> dict[int, int]:
        """Put a value on *source*, and return after how many intervals each server had it, if it did."""
        self.put(source)
        key, reached = b"%d" % len(self.script), {source: 0}
        for elapsed in range(1, intervals + 1):
            self.run(1)
            reached = {server: elapsed for server, peer in self.peers.items() if peer.model.get(key)} | reached
        return reached


def mesh(size: int) -> Cluster:
    """Return an idle full mesh in which all servers hold a write, and so know all links."""
    cluster = Cluster(topology("mesh", size))
    cluster.put(0)
    cluster.converge()
    cluster.exchanges.clear()
    return cluster


def hops_from(source: int, graph: Graph, faults: Collection[frozenset[int]]) -> dict[int, int]:
    """Return the distance to each server that healthy servers and links connect to *source*."""
    hops, queue = {source: 0}, [source]
    for one in queue:
        for other in graph[one]:
            if other not in hops and not any({*fault} in ({one}, {other}, {one, other}) for fault in faults):
                hops[other] = hops[one] + 1
                queue.append(other)
    return hops


def possible_faults(graph: Graph) -> list[frozenset[int]]:
    return [frozenset((one, other)) for one in graph for other in (one, *graph[one]) if one <= other]


# -- faults --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(15))
def test_small_partition_survives_any_faults(seed: int) -> None:
    """The faults start before any gossip, and the partition may have been cut from a larger cluster."""
    rng = Random(seed)
    servers = rng.sample(range(20), rng.choice([10, 20]))
    inside = rng.sample(servers, rng.randint(4, 10))
    density, share = rng.choice([0.5, 1.0]), rng.choice([0.1, 0.3])
    links = [ends for ends in combinations(inside, 2) if rng.random() < density]
    graph = graph_of(servers, [*links, *combinations({*servers} - {*inside}, 2)])
    cluster = Cluster(graph)
    cluster.stalls_fail = rng.random() < 0.5
    cluster.stalls = {fault for fault in possible_faults(graph) if rng.random() < share}
    cluster.run(3)
    source = rng.choice(inside)
    hops = hops_from(source, graph, cluster.stalls)
    assert cluster.spread(source, 10) == hops, "one interval per hop of the shortest healthy path"


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2))
def test_large_partition_survives_one_fault(seed: int) -> None:
    """The faults are the servers with the most links, and one link of each. The first starts before any gossip."""
    rng = Random(seed)
    graph = irregular_graph(rng)
    cluster = Cluster(graph)
    cluster.stalls_fail = bool(seed % 2)
    hubs = sorted(graph, key=lambda server: -len(graph[server]))[:3]
    for fault in (*({hub} for hub in hubs), *({hub, min(graph[hub])} for hub in hubs)):
        cluster.stalls = {frozenset(fault)}
        cluster.run(3)
        source = rng.choice(sorted(graph.keys() - hubs))
        hops = hops_from(source, graph, cluster.stalls)
        assert cluster.spread(source, 3 * max(hops.values())).keys() == hops.keys()
        cluster.end_stalls()
        cluster.converge()


@pytest.mark.long
@pytest.mark.parametrize(
    "fault",
    [(0,), (0, 69), *(pytest.param(fault, marks=pytest.mark.search) for fault in [(1,), (2,), (0, 1), (1, 69)])],
)
def test_detour_in_mesh_is_short(fault: tuple[int, ...]) -> None:
    cluster = mesh(70)
    cluster.stalls = {frozenset(fault)}
    assert cluster.spread(69, 4).keys() == hops_from(69, cluster.links, cluster.stalls).keys()


def test_partition_that_becomes_small_uses_every_link() -> None:
    """Server 2 has not heard of server 11, whose first contacts are stalled, and the master never tells it."""
    cluster = Cluster(topology("mesh", 11))
    for server in range(3, 11):
        cluster.unlink(2, server)
    cluster.stalls = {frozenset({0}), frozenset({1})}
    cluster.execute(TopologyCommand("joinServer", (11,)))
    cluster.run(3)
    assert 11 not in cluster.peers[2].router.table
    for server in range(3, 11):
        cluster.execute(TopologyCommand("killServer", (server,)))
    cluster.run(1)
    assert cluster.spread(2, 1) == {2: 0, 11: 1}


@pytest.mark.parametrize("seed", range(12))
def test_random_topologies_converge(seed: int) -> None:
    """Degrees vary, and different servers and links fail in each interval."""
    rng = Random(seed)
    size, density = rng.randrange(8, 40), rng.choice([0.0, 0.2, 0.8, 1.0])
    links = [(rng.randrange(server), server) for server in range(1, size)]
    links += [ends for ends in combinations(range(size), 2) if rng.random() < density]
    links += [(rng.randrange(3), server) for server in range(3, size) if rng.random() < 0.5]
    graph = graph_of(range(size), links)
    cluster = Cluster(graph)
    cluster.stalls_fail = True
    for server in rng.sample(range(size), 5):
        cluster.put(server)
        cluster.stalls = {*rng.sample(possible_faults(graph), 5)}
        cluster.run(1)
    cluster.end_stalls()
    cluster.converge()
    assert all(len(peer.model.winners()) == 5 for peer in cluster.peers.values())


# -- cost ----------------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize(
    "name",
    [name if name in ("random", "mesh") else pytest.param(name, marks=pytest.mark.search) for name in TOPOLOGIES],
)
def test_messages_per_server(name: str) -> None:
    assert measure_gossip(topology(name, 200), 10).messages <= 8 * 200


@pytest.mark.parametrize("size", [2, 20, 100])
def test_startup_traffic_is_linear(size: int) -> None:
    cluster = Cluster(topology("mesh", size))
    for server in range(size):
        cluster.put(server)
    cluster.converge()
    assert all(len(peer.router.reachable()) == size for peer in cluster.peers.values())
    assert len(cluster.exchanges) <= 12 * size + 90, "the first ten servers introduce themselves to each other"


@pytest.mark.parametrize("size", [20, 50, 100])
def test_join_of_empty_cluster_contacts_two_servers(size: int) -> None:
    cluster = Cluster(topology("mesh", size))
    cluster.converge()
    cluster.exchanges.clear()
    cluster.execute(TopologyCommand("joinServer", (size,)))
    cluster.converge()
    assert len(cluster.exchanges) == 4, "two requests each, the second with the new entry"
    assert cluster.spread(5, 5).keys() == cluster.peers.keys()


@pytest.mark.parametrize("size", [5, 20])
def test_idle_cluster_is_silent(size: int) -> None:
    cluster = mesh(size)
    cluster.run(10)
    assert cluster.exchanges == []


def test_long_answer_is_fetched_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nine servers offer the same 100 chunks to a tenth at the same time."""
    monkeypatch.setattr("model.CHUNK_BYTES", 1000)
    cluster = TimedCluster(topology("mesh", 10))
    cluster.peers[0].execute([Operation(b"%d" % n, b"." * 1000, n + 1) for n in range(100)], 0.0)
    cluster.pull({server: [0] for server in range(1, 9)})
    cluster.bytes = 0
    cluster.run()
    assert len(cluster.peers[9].model.winners()) == 100
    assert cluster.bytes < 2 * 100 * 1000


def test_empty_chunk_does_not_end_an_exchange(monkeypatch: pytest.MonkeyPatch) -> None:
    """The losers have the smaller dots, and are withheld until their winners have arrived."""
    monkeypatch.setattr("model.CHUNK_BYTES", 200)
    cluster = TimedCluster(topology("chain", 3))
    for server in (0, 1):
        cluster.peers[server].execute([Operation(b"%d" % n, b"v", 10 * server + n + 1) for n in range(10)], 0.0)
    cluster.pull({1: [0]})
    cluster.run(until=lambda: cluster.now > 100)
    assert len(cluster.peers[2].model.siblings()) == 20


def test_idle_pass_ends_an_exchange_until_the_next_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    """Server 0 withholds a loser, and then replaces the winner with a put whose dot lies before the cursor."""
    monkeypatch.setattr("model.CHUNK_BYTES", 1)
    cluster = TimedCluster(topology("star", 4))
    sender, receiver = cluster.peers[0], cluster.peers[3]
    for server in (1, 2):
        cluster.peers[server].execute([Operation(b"k", b"old", server)], 0.0)
    cluster.pull({0: [1, 2]})
    exchange = cluster.loops[3].in_flight[0] = receiver.exchange(0, is_gossip=True)
    exchange.receive(cluster.answer(exchange), 0.0)
    sender.execute([Operation(b"k", b"new", 3)], 0.0)
    cluster.answered(3, exchange, cluster.answer(exchange))
    assert (exchange.done, cluster.loops[3].in_flight) == (False, {})
    assert receiver.model.clock.read() == sender.model.clock.read(), "the last answer counts, although it is empty"
    cluster.run(until=lambda: bool(receiver.model.winners()))
    assert (receiver.model.get(b"k").value, round(cluster.now)) == (b"new", GOSSIP_INTERVAL)


# -- after stabilize -----------------------------------------------------------------------------------------


def report_convergence(cluster: Cluster, contexts: dict[int, bytes]) -> None:
    for server, packed in contexts.items():
        cluster.peers[server].gossip.converged(Context.from_wire(msgpack.unpackb(packed)))


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_stabilized_cluster_is_silent(name: str) -> None:
    cluster = Cluster(topology(name, 40))
    cluster.put(3)
    report_convergence(cluster, stabilize(cluster))
    cluster.run(10)
    assert cluster.exchanges == []


def test_announced_late_put_is_still_pulled() -> None:
    """Server 0 has resumed and told server 1 of a put, and won't tell it again."""
    cluster = mesh(2)
    contexts = stabilize(cluster)
    cluster.put(0)
    cluster.now += GOSSIP_INTERVAL
    cluster.gossip(0)
    assert not cluster.peers[1].model.context.includes(cluster.peers[0].model.context)
    report_convergence(cluster, contexts)
    cluster.converge()


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 1, 2, 3, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(4, 20))])
def test_cancelled_rounds_lose_nothing(seed: int) -> None:
    """Stabilize comes between random changes, and a late put may arrive before its result does."""
    rng = Random(seed)
    size = rng.choice([4, 12, 24])
    cluster = Cluster(topology(rng.choice([*TOPOLOGIES]), size))
    for _ in range(12):
        for one, other in (rng.sample(range(size), 2) for _ in range(rng.randrange(5))):
            if one not in cluster.peers:
                cluster.execute(TopologyCommand("joinServer", (one,)))
            elif other in cluster.peers:
                toggle = "breakConnection" if cluster.links.are_linked(one, other) else "createConnection"
                cluster.execute(
                    rng.choice([TopologyCommand(toggle, (one, other)), TopologyCommand("killServer", (one,))])
                )
        cluster.put(rng.choice([*cluster.peers]))
        cluster.run(rng.randrange(2))
        if rng.random() < 0.5:
            contexts = stabilize(cluster)
            if rng.random() < 0.5:
                cluster.put(rng.choice([*cluster.peers]))
            report_convergence(cluster, contexts)
        if rng.random() < 0.3:
            cluster.converge()
    cluster.converge()


# -- when exchanges start ------------------------------------------------------------------------------------


def next_exchange(cluster: Cluster, server: int, now: float) -> Exchange:
    """Start a server's next exchange, which must be due."""
    exchange = cluster.loops[server].next(now)
    assert exchange is not None
    return exchange


def two_in_flight() -> tuple[Cluster, Exchange, Exchange]:
    """Return a mesh of three, and the unanswered exchanges that server 0 has started after a put."""
    cluster = mesh(3)
    cluster.put(0)
    assert cluster.loops[0].next(cluster.now + 0.5) is None
    cluster.now += 1
    return cluster, next_exchange(cluster, 0, cluster.now), next_exchange(cluster, 0, cluster.now)


def test_one_exchange_per_neighbour() -> None:
    cluster, first, second = two_in_flight()
    loop, later = cluster.loops[0], cluster.now + 5
    cluster.put(0)
    assert loop.next(later) is None, "both neighbours are busy"
    loop.done(second)
    again = next_exchange(cluster, 0, later)
    assert again.neighbour == second.neighbour, "the put came after the exchange had begun"
    loop.done(again)
    assert loop.next(later) is None, "nothing is new for this one any more"
    loop.done(first)
    assert next_exchange(cluster, 0, later).neighbour == first.neighbour


def test_return_pull_waits_for_exchange() -> None:
    cluster, first, _ = two_in_flight()
    loop, gossip = cluster.loops[0], cluster.peers[0].gossip
    cluster.put(first.neighbour)
    cluster.answer(cluster.peers[first.neighbour].exchange(0, is_gossip=True))
    assert gossip.due == float("-inf")
    assert loop.next(cluster.now) is None
    assert gossip.due is None, "it is remembered, and keeps nobody busy"
    loop.done(first)
    assert next_exchange(cluster, 0, cluster.now).neighbour == first.neighbour


def test_retry_waits_one_interval() -> None:
    cluster, first, _ = two_in_flight()
    cluster.loops[0].failed(first, cluster.now)
    assert cluster.loops[0].next(cluster.now + 0.5) is None
    assert next_exchange(cluster, 0, cluster.now + 1).neighbour == first.neighbour


def test_failure_does_not_postpone_other_neighbours() -> None:
    cluster, first, second = two_in_flight()
    cluster.loops[0].done(second)
    cluster.put(0)
    cluster.loops[0].failed(first, cluster.now + 0.5)
    assert second.neighbour in cluster.peers[0].gossip.partners(cluster.now + 1)


class FullLog(MemoryLog):
    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        raise StorageError("the disk is full")


def test_two_full_disks_do_not_prompt_each_other() -> None:
    cluster = mesh(2)
    for server, peer in cluster.peers.items():
        cluster.put(server)
        peer.start(FullLog())
    cluster.now += 1
    for server in (0, 1):
        exchange = next_exchange(cluster, server, cluster.now)
        with pytest.raises(StorageError):
            exchange.receive(cluster.answer(exchange), cluster.now)
        cluster.loops[server].failed(exchange, cluster.now)
    assert [peer.gossip.due for peer in cluster.peers.values()] == [cluster.now + 1] * 2


def test_cut_reroutes() -> None:
    """Both partners of server 11 are cut off just as it starts to contact them."""
    cluster = mesh(13)
    cluster.put(11)
    cluster.now += 1
    for partner in cluster.peers[11].gossip.partners(cluster.now):
        cluster.unlink(11, partner)
    cluster.converge()


def test_cut_outside_overlay_triggers_gossip() -> None:
    """It may be part of the overlays of others."""
    cluster = mesh(13)
    cluster.unlink(11, 12)
    assert cluster.peers[11].gossip.partners(cluster.now + 1) == [0, 1]
    cluster.peers[11].update_membership(cluster.links.since(0), cluster.now)
    assert cluster.peers[11].gossip.due is None, "it knew that already"


def test_retry_outside_overlay() -> None:
    """The neighbour has advertised an update, and relies on being pulled from."""
    cluster = mesh(13)
    cluster.put(12)
    cluster.answer(cluster.peers[12].exchange(11, is_gossip=True))
    cluster.loops[11].failed(next_exchange(cluster, 11, cluster.now), cluster.now)
    assert next_exchange(cluster, 11, cluster.now + 1).neighbour == 12
