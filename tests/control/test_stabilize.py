"""The plan of stabilize: who pulls from whom in each step."""

from __future__ import annotations

import pytest
from support.graphs import graph_of

from checking.simulator.measurements import TOPOLOGIES, topology
from control.stabilize import MAX_PARALLEL_PULLS, gather_and_scatter, split_step
from router import find_partitions
from tools.dev.driver import run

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
    for step in gather_and_scatter(graph, find_partitions(graph)):
        parts = split_step(step)
        assert max(map(len, parts)) <= MAX_PARALLEL_PULLS
        assert [pull for part in parts for pull in part.items()] == [*step.items()]


@pytest.mark.long
def test_wide_level_converges() -> None:
    last = MAX_PARALLEL_PULLS + 2
    joins = "".join(f"joinServer {server}\n" for server in range(last + 1))
    result = run(f"{joins}joinClient 99 1\nput 99 k v\nstabilize\nprintStore {last}\n", "--gossip-interval", "0")
    assert (result.stdout, result.stderr) == (b"k:v\n", "")
