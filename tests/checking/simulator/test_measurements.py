"""Measurements of gossip in simulated clusters."""

import pytest

import router
from checking.simulator.measurements import TOPOLOGIES, measure_gossip, measure_stabilize, measure_staleness, topology
from node.protocol.shaping import Shape


def test_latency_per_hop() -> None:
    assert measure_staleness("mesh", Shape(0.2), 0) == pytest.approx(1.6, abs=0.02)
    assert measure_staleness("chain", Shape(0.2), 0) == pytest.approx(4 * 1.6, abs=0.05)


def test_loss_only_delays_gossip() -> None:
    late = [measure_staleness("chain", Shape(0.05, 0.0, 0.4), seed) for seed in range(5)]
    assert late == [measure_staleness("chain", Shape(0.05, 0.0, 0.4), seed) for seed in range(5)]
    assert len({*late}) > 1
    assert min(late) >= measure_staleness("chain", Shape(0.05), 0)


@pytest.mark.parametrize("name", TOPOLOGIES)
@pytest.mark.parametrize("servers", [1, 2, 9, 30])
def test_topologies_converge(name: str, servers: int) -> None:
    graph = topology(name, servers)
    assert router.reachable(graph, 0) == set(range(servers))
    gossip = measure_gossip(graph, 5)
    stabilize = measure_stabilize(graph, 5)
    if servers == 1:
        assert (gossip.messages, stabilize.messages) == (0, 0)
    else:
        assert 2 * (servers - 1) <= gossip.messages
        assert stabilize.messages == 2 * (servers - 1), "each other server pulls once"
    assert gossip.rounds <= servers
