"""Graph algorithms checked against brute force, and membership tables against the true topology."""

import random
from collections.abc import Iterable
from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule
from support.graphs import graph_of, irregular_graph

from checking.simulator.exhaustive import router_limits
from router import (
    MAX_CHILDREN,
    MembershipTable,
    Router,
    centre,
    find_partitions,
    gossip_overlay,
    reachable,
    spanning_tree,
)

FAR = 10**6


@st.composite
def graphs(draw: st.DrawFn, size: int = 8) -> dict[int, set[int]]:
    """Draw a small graph with arbitrary ids."""
    servers = draw(st.lists(st.integers(0, 99), min_size=1, max_size=size, unique=True))
    pairs = list(combinations(servers, 2))
    links = draw(st.sets(st.sampled_from(pairs))) if pairs else set()
    return graph_of(servers, links)


@st.composite
def trees(draw: st.DrawFn) -> dict[int, set[int]]:
    """Draw a tree."""
    servers = draw(st.permutations(range(draw(st.integers(1, 14)))))
    links = {(servers[child], servers[draw(st.integers(0, child - 1))]) for child in range(1, len(servers))}
    return graph_of(servers, links)


def distances(graph: dict[int, set[int]]) -> dict[tuple[int, int], int]:
    """Return all hop counts (Floyd-Warshall), with FAR where there is no path."""
    hops = {(a, b): 0 if a == b else 1 if b in graph[a] else FAR for a in graph for b in graph}
    for via in graph:
        for a in graph:
            for b in graph:
                hops[a, b] = min(hops[a, b], hops[a, via] + hops[via, b])
    return hops


def depths(graph: dict[int, set[int]]) -> dict[int, int]:
    """Return the depth of the breadth-first tree from each server."""
    hops = distances(graph)
    return {a: max(hops[a, b] for b in graph if hops[a, b] < FAR) for a in graph}


# -- graphs ------------------------------------------------------------------------------------------------


@given(graphs())
def test_reachable(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    for start in graph:
        assert reachable(graph, start) == {server for server in graph if hops[start, server] < FAR}


@given(graphs())
def test_partitions(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    found = find_partitions(graph)
    assert sorted(server for partition in found for server in partition) == sorted(graph)
    for partition in found:
        assert all((hops[a, b] < FAR) == (b in partition) for a in partition for b in graph)
    assert [min(partition) for partition in found] == sorted(min(partition) for partition in found)


@given(graphs())
def test_tree_uses_shortest_paths(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    for root in graph:
        tree = spanning_tree(graph, root)
        assert {root, *tree.parents} == reachable(graph, root)
        assert root not in tree.parents
        for child, parent in tree.parents.items():
            assert parent in graph[child]
            assert hops[root, parent] + 1 == hops[root, child]
        assert [server for level in tree.levels for server in level] == sorted(
            reachable(graph, root), key=lambda server: (hops[root, server], server)
        )
        assert all(hops[root, server] == depth for depth, level in enumerate(tree.levels) for server in level)


@given(graphs())
def test_lowest_parent_wins(graph: dict[int, set[int]]) -> None:
    root = max(graph)
    hops = distances(graph)
    for child, parent in spanning_tree(graph, root).parents.items():
        assert parent == min(other for other in graph[child] if hops[root, other] + 1 == hops[root, child])


@given(graphs(), st.randoms(use_true_random=False))
def test_tree_is_deterministic(graph: dict[int, set[int]], shuffle: random.Random) -> None:
    servers = list(graph)
    shuffle.shuffle(servers)
    again = {server: set(shuffle.sample(sorted(graph[server]), len(graph[server]))) for server in servers}
    for root in graph:
        assert spanning_tree(again, root) == spanning_tree(graph, root)


@given(graphs())
def test_children_invert_parents(graph: dict[int, set[int]]) -> None:
    tree = spanning_tree(graph, min(graph))
    pairs = [(child, parent) for parent, children in tree.children().items() for child in children]
    assert sorted(pairs) == sorted(tree.parents.items())
    assert all(children == sorted(children) for children in tree.children().values())


@given(trees(), st.integers(0, 13))
def test_centre_of_tree_is_optimal(graph: dict[int, set[int]], start: int) -> None:
    depth = depths(graph)
    assert depth[centre(graph, start % len(graph))] == min(depth.values())


@given(graphs())
def test_centre_is_in_partition(graph: dict[int, set[int]]) -> None:
    depth = depths(graph)
    for start in graph:
        found = centre(graph, start)
        partition = reachable(graph, start)
        assert found in partition
        assert depth[found] <= max(depth[server] for server in partition)
        assert centre(graph, start) == found


def test_centre_of_chain() -> None:
    chain = graph_of(range(7), [(i, i + 1) for i in range(6)])
    assert [centre(chain, start) for start in range(7)] == [3] * 7
    assert len(spanning_tree(chain, 3).levels) == 4


def test_centre_of_star() -> None:
    star = graph_of(range(9), [(4, leaf) for leaf in range(9) if leaf != 4])
    assert {centre(star, start) for start in star} == {4}


def test_single_server() -> None:
    graph: dict[int, set[int]] = {7: set()}
    assert spanning_tree(graph, 7).levels == [[7]]
    assert spanning_tree(graph, 7).children() == {}
    assert find_partitions(graph) == [{7}]
    assert centre(graph, 7) == 7
    assert find_partitions({}) == []


def test_fan_out_limit() -> None:
    mesh = {server: set(range(1000)) - {server} for server in range(1000)}
    tree = spanning_tree(mesh, 500)
    assert {*tree.parents} == mesh.keys() - {500}
    assert all(parent in mesh[child] for child, parent in tree.parents.items())
    assert max(map(len, tree.children().values())) == MAX_CHILDREN
    assert list(map(len, tree.levels)) == [1, MAX_CHILDREN, 999 - MAX_CHILDREN]


def test_fan_out_exceeded_if_necessary() -> None:
    """Leaf 999 is linked to leaf 1 as well, and leaf 1 to a server behind it."""
    star = graph_of(range(1001), [(0, leaf) for leaf in range(1, 1000)] + [(1, 999), (1, 1000)])
    tree = spanning_tree(star, 0)
    assert {*tree.parents} == star.keys() - {0}
    assert tree.children() == {0: list(range(1, 999)), 1: [999, 1000]}
    assert tree.levels == [[0], list(range(1, 999)), [999, 1000]]


@given(graphs())
def test_fan_out_at_most_doubles_depth(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("router.MAX_CHILDREN", 2)
        for root in graph:
            tree = spanning_tree(graph, root)
            assert {root, *tree.parents} == reachable(graph, root)
            assert all(parent in graph[child] for child, parent in tree.parents.items())
            depth = {server: depth for depth, level in enumerate(tree.levels) for server in level}
            assert depth.keys() == {root, *tree.parents}
            assert all(depth[child] == depth[parent] + 1 for child, parent in tree.parents.items())
            assert all(depth[server] <= 2 * hops[root, server] for server in depth)


def test_wheel_stays_shallow() -> None:
    rim = [(leaf, leaf % 200 + 1) for leaf in range(1, 201)]
    wheel = graph_of(range(201), [(0, leaf) for leaf in range(1, 201)] + rim)
    assert len(spanning_tree(wheel, 0).levels) == 3


def test_example_tree() -> None:
    graph = graph_of(range(6), [(0, 1), (0, 2), (1, 3), (2, 3), (3, 4)])
    tree = spanning_tree(graph, 0)
    assert tree.parents == {1: 0, 2: 0, 3: 1, 4: 3}
    assert tree.levels == [[0], [1, 2], [3], [4]]
    assert tree.children() == {0: [1, 2], 1: [3], 3: [4]}


# -- the gossip overlay ------------------------------------------------------------------------------------


def labels(links: Iterable[tuple[int, int]], servers: Iterable[int], fault: set[int]) -> dict[int, int]:
    """Return the lowest id that each server can reach without the server or link *fault* (union-find)."""
    lower = {server: server for server in servers}

    def lowest(server: int) -> int:
        while lower[server] != server:
            server = lower[server]
        return server

    for ends in links:
        if not fault.issubset(ends):
            low, high = sorted(map(lowest, ends))
            lower[high] = low
    return {server: lowest(server) for server in lower}


def check_overlay(graph: dict[int, set[int]]) -> None:
    """Check that the overlay is small, and that no one fault splits it unless it also splits the graph."""
    overlay = gossip_overlay(graph, min(graph))
    assert overlay == gossip_overlay(graph, max(overlay))
    assert all(overlay[one] <= graph[one] and all(one in overlay[other] for other in overlay[one]) for one in overlay)
    all_links, links = (
        [(one, other) for one in overlay for other in found[one] if one < other] for found in (graph, overlay)
    )
    assert len(links) < 2 * len(overlay)
    for fault in (*({server} for server in overlay), *map(set, links)):
        found = labels(links, overlay, fault)
        assert all(found[one] == found[other] for one, other in all_links if not fault <= {one, other}), fault


@given(graphs(), st.sampled_from([1, 2, MAX_CHILDREN]))
def test_overlay_survives_any_fault(graph: dict[int, set[int]], max_children: int) -> None:
    with router_limits(0, max_children):
        check_overlay(graph)


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(2, 8))])
def test_overlay_of_large_irregular_graph(seed: int) -> None:
    graph = irregular_graph(random.Random(seed))
    assert max(map(len, graph.values())) > MAX_CHILDREN
    check_overlay(graph)


def test_example_overlay() -> None:
    """The example in router.py."""
    links = [(0, 1), (0, 2), (1, 3), (1, 4), (1, 2), (3, 0), (3, 4)]
    with router_limits(0, 2):
        assert gossip_overlay(graph_of(range(5), combinations(range(5), 2)), 0) == graph_of(range(5), links)


def test_overlay_of_mesh_has_no_hub() -> None:
    assert max(map(len, gossip_overlay(table_of(*range(1000)), 0).values())) == 2 * MAX_CHILDREN


# -- the membership table ------------------------------------------------------------------------------------


def table_of(*servers: int) -> MembershipTable:
    """Return the master's table after these servers have joined."""
    links = MembershipTable()
    for server in servers:
        links.start(server, f"unix:/{server}")
    return links


def copy_of(links: MembershipTable) -> MembershipTable:
    copy = MembershipTable()
    copy.update(links.since(0))
    return copy


def test_join_links_to_all() -> None:
    links = table_of(0, 1)
    assert links == {0: {1}, 1: {0}}
    links.start(2, "")
    assert links == {0: {1, 2}, 1: {0, 2}, 2: {0, 1}}
    assert links.are_linked(0, 2) and links.are_linked(2, 0)
    assert not links.are_linked(2, 2) and not links.are_linked(2, 3)
    assert links.address(1) == "unix:/1"


def test_cut_and_restore() -> None:
    links = table_of(0, 1, 2)
    links.cut(2, 0)
    assert links == {0: {1}, 1: {0, 2}, 2: {1}}
    assert not links.are_linked(0, 2) and not links.are_linked(2, 0)
    assert links.are_linked(0, 1) and links.are_linked(1, 2)
    links.cut(0, 1)
    assert links == {0: set(), 1: {2}, 2: {1}}
    links.restore(0, 2)
    assert links == {0: {2}, 1: {2}, 2: {0, 1}}
    assert links.are_linked(0, 2) and not links.are_linked(0, 1)


@pytest.mark.parametrize("who", [0, 1])
def test_restart_clears_cuts(who: int) -> None:
    links = table_of(0, 1)
    links.cut(0, 1)
    links.kill(who)
    assert links == {1 - who: set()}
    assert links.joined_at(who) == 0
    links.start(who, "")
    assert links == copy_of(links) == {0: {1}, 1: {0}}
    links.cut(0, 1)
    assert links == copy_of(links) == {0: set(), 1: set()}


def test_since_returns_only_changes() -> None:
    links = table_of(*range(100))
    copy = copy_of(links)
    assert links.since(copy.epoch) == []
    links.cut(7, 50)
    links.kill(9)
    assert [entry.server for entry in links.since(copy.epoch)] == [50, 9]
    assert copy.update(links.since(copy.epoch))
    assert copy == links
    assert not copy.update(links.since(0)), "it knows all of that"


def test_stale_entries_are_ignored() -> None:
    links = table_of(0, 1)
    before = links.since(0)
    links.cut(0, 1)
    copy = copy_of(links)
    assert not copy.update(before)
    assert copy == {0: set(), 1: set()}


def test_empty_table() -> None:
    router = Router(1)
    assert (router.neighbours, router.partners(), router.reachable()) == (set(), set(), {1})


def test_partners() -> None:
    """Ten servers use all their links. An eleventh gives each too many neighbours, unless a link is cut."""
    router = Router(5)
    links = table_of(*range(10))
    router.table.update(links.since(0))
    assert router.partners() == {*range(10)} - {5}
    links.start(10, "")
    router.table.update(links.since(0))
    assert router.partners() == {0, 1}
    links.cut(5, 7)
    router.table.update(links.since(0))
    assert router.partners() == {*range(11)} - {5, 7}


class MembershipMachine(RuleBasedStateMachine):
    """Random joins, kills and link changes, with copies of the table updated only over links."""

    SERVERS = range(6)

    def __init__(self) -> None:
        super().__init__()
        self.table = MembershipTable()
        self.graph: dict[int, set[int]] = {}
        self.states = {0: {}}  # what the links were after each change
        self.routers: dict[int, Router] = {}

    def changed(self, *notified: int) -> None:
        """Record a change of the table, and send it to the *notified* servers."""
        self.states[self.table.epoch] = {server: set(others) for server, others in self.graph.items()}
        for server in notified:
            self.send_membership(server, self.table)

    def send_membership(self, server: int, links: MembershipTable) -> bool:
        copy = self.routers[server].table
        return copy.update(links.since(copy.epoch))

    @rule(server=st.sampled_from(SERVERS))
    def start_or_kill(self, server: int) -> None:
        if server in self.graph:
            neighbours = self.graph.pop(server)
            for other in neighbours:
                self.graph[other].remove(server)
            del self.routers[server]
            self.table.kill(server)
            self.changed(*neighbours)
            return
        for others in self.graph.values():
            others.add(server)
        self.graph[server] = {*self.graph}
        self.routers[server] = Router(server)
        self.table.start(server, "")
        self.changed(server)

    @rule(one=st.sampled_from(SERVERS), other=st.sampled_from(SERVERS))
    def cut_or_restore(self, one: int, other: int) -> None:
        if one == other or one not in self.graph or other not in self.graph:
            return
        is_linked = other in self.graph[one]
        (self.table.cut if is_linked else self.table.restore)(one, other)
        for end, far in ((one, other), (other, one)):
            (self.graph[end].remove if is_linked else self.graph[end].add)(far)
        self.changed(one, other)

    @rule(asking=st.sampled_from(SERVERS), asked=st.sampled_from(SERVERS))
    def exchange(self, asking: int, asked: int) -> None:
        if asked in self.graph.get(asking, ()):
            self.send_membership(asking, self.routers[asked].table)

    @rule()
    def gossip_until_idle(self) -> None:
        """Forward tables along each server's overlay. Afterwards every server must know its partition."""
        while any(
            self.send_membership(neighbour, router.table)
            for router in self.routers.values()
            for neighbour in router.table.overlay_neighbours(router.server)
        ):
            pass
        for server, router in self.routers.items():
            partition = reachable(self.graph, server)
            assert {member: router.table[member] for member in partition} == {
                member: self.graph[member] for member in partition
            }
            assert router.reachable() == partition

    @invariant()
    def table_matches_graph(self) -> None:
        assert self.table == self.graph

    @invariant()
    def copies_match_their_epoch(self) -> None:
        for router in self.routers.values():
            assert router.table == self.states[router.table.epoch]

    @invariant()
    def each_link_is_known_at_its_later_end_and_each_cut_at_both(self) -> None:
        for one, other in combinations(self.graph, 2):
            known = [other in self.routers[one].neighbours, one in self.routers[other].neighbours]
            assert any(known) if other in self.graph[one] else not any(known)

    @invariant()
    def latest_epoch_knows_its_partition(self) -> None:
        for partition in find_partitions(self.graph):
            latest = max((self.routers[server] for server in partition), key=lambda router: router.table.epoch)
            assert latest.reachable() == partition
            assert all(latest.table[server] == self.graph[server] for server in partition)


TestMembershipMachine = MembershipMachine.TestCase
TestMembershipMachine.settings = settings(max_examples=25, stateful_step_count=40)
