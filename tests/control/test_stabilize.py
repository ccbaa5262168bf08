"""The plan of stabilize: who pulls from whom in each step."""

from __future__ import annotations

import pytest

from control.stabilize import MAX_PARALLEL_PULLS, gather_and_scatter, split_step
from router import find_partitions
from tools.dev.driver import run

SERVERS = range(300)

ARE_LINKED = {
    "full mesh": lambda one, other: True,
    "star": lambda one, other: 0 in (one, other),
    "chain": lambda one, other: abs(one - other) == 1,
    "binary tree": lambda one, other: (max(one, other) - 1) // 2 == min(one, other),
    "pairs": lambda one, other: one // 2 == other // 2,
}


@pytest.fixture(params=ARE_LINKED)
def graph(request):
    are_linked = ARE_LINKED[request.param]
    return {one: {other for other in SERVERS if other != one and are_linked(one, other)} for one in SERVERS}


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
