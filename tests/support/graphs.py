"""Graphs of servers for the tests of the router and of gossip."""

from collections.abc import Iterable
from itertools import combinations
from random import Random


def graph_of(servers: Iterable[int], links: Iterable[tuple[int, int]]) -> dict[int, set[int]]:
    graph: dict[int, set[int]] = {server: set() for server in servers}
    for one, other in links:
        graph[one].add(other)
        graph[other].add(one)
    return graph


def irregular_graph(rng: Random) -> dict[int, set[int]]:
    """Return a connected graph of 80 to 129 servers, with dense clusters, sparse parts and hubs of over 64 links."""
    servers = [*range(rng.randrange(80, 130))]
    rng.shuffle(servers)
    links = [(rng.choice(servers[:place]), server) for place, server in enumerate(servers) if place]
    for hub in rng.sample(servers, rng.randint(1, 3)):
        links += [(hub, other) for other in rng.sample(servers, rng.randrange(67, len(servers))) if other != hub]
    for _ in range(rng.randint(1, 4)):
        density = rng.choice([0.5, 1.0])
        links += [
            ends for ends in combinations(rng.sample(servers, rng.randrange(12, 40)), 2) if rng.random() < density
        ]
    return graph_of(sorted(servers), links)
