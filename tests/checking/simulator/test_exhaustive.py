"""Gossip converges after every short sequence of changes and stalls. `scripts/simulate.py --exhaustive` goes deeper."""

import pytest

from checking.simulator.exhaustive import TopologyCommand, router_limits, search


def joins(*servers: int) -> list[TopologyCommand]:
    return [TopologyCommand("joinServer", (server,)) for server in servers]


@pytest.mark.parametrize(
    ("few_neighbours", "depth", "with_data", "gossip_between"),
    [
        (0, 4, False, False),
        pytest.param(0, 4, True, True, marks=pytest.mark.long),
        pytest.param(2, 4, True, False, marks=pytest.mark.long),
        pytest.param(2, 5, False, True, marks=pytest.mark.search),
        pytest.param(2, 5, True, False, marks=pytest.mark.search),
    ],
)
def test_gossip_converges(few_neighbours: int, depth: int, with_data: bool, gossip_between: bool) -> None:
    with router_limits(few_neighbours):
        assert search(depth, with_data=with_data, gossip_between=gossip_between, max_stalls=1) > 50


@pytest.mark.long
@pytest.mark.parametrize("gossip_between", [False, pytest.param(True, marks=pytest.mark.search)])
def test_small_partition_survives_many_stalls(gossip_between: bool) -> None:
    assert search(2, with_data=False, gossip_between=gossip_between, max_stalls=2, prefix=joins(2, 0, 3, 1)) > 50


@pytest.mark.long
@pytest.mark.parametrize("gossip_between", [False, pytest.param(True, marks=pytest.mark.search)])
def test_large_partition_survives_one_stall(gossip_between: bool) -> None:
    with router_limits(0):
        assert search(2, with_data=False, gossip_between=gossip_between, max_stalls=1, prefix=joins(2, 0, 3, 1)) > 50


def test_joins_bridge_partitions() -> None:
    """Server 4 believes that it is alone, and its place in the overlay changes before anyone has contacted it."""
    prefix = [*joins(4, 1), TopologyCommand("breakConnection", (1, 4)), *joins(2, 3, 0)]
    prefix += [TopologyCommand("breakConnection", (1, 3)), TopologyCommand("breakConnection", (0, 2))]
    with router_limits(0, max_children=64):
        assert search(1, with_data=False, gossip_between=False, max_stalls=1, prefix=prefix) > 20
