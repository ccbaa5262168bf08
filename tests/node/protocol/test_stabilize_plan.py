"""The plan of stabilize: who pulls from whom in each step."""

import pytest
from support.graphs import graph_of

from checking.simulator.measurements import TOPOLOGIES, topology
from node.protocol.stabilize import MAX_PARALLEL_PULLS, gather_and_scatter, split_step
from router import find_partitions

SERVERS = 300


@pytest.fixture(params=[*TOPOLOGIES, "pairs"])
def graph(request):
    if request.param == "pairs":
        return graph_of(range(SERVERS), [(server, server + 1) for server in range(0, SERVERS, 2)])
    return topology(request.param, SERVERS)


def test_one_pass_replicates_everything_over_links(graph) -> None:
    partitions = find_partitions(graph)
    held = {server: {server} for server in graph}
    for step in gather_and_scatter(graph, partitions):
        assert all({*sources} <= graph[server] for server, sources in step.items())
        held |= {server: held[server].union(*map(held.get, sources)) for server, sources in step.items()}
    assert held == {server: partition for partition in partitions for server in partition}


def test_few_servers_pull_at_once(graph) -> None:
    assert max(map(len, gather_and_scatter(graph, find_partitions(graph)))) <= MAX_PARALLEL_PULLS


def test_split_keeps_every_pull_in_order() -> None:
    step = {server: [0] for server in range(1, SERVERS)}
    assert [pull for part in split_step(step) for pull in part.items()] == [*step.items()]
