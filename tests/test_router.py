"""Graphs are compared with brute force, and copies of the book of links with what the links were."""

from __future__ import annotations

import random
from collections.abc import Iterable
from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from router import (
    MOST_CHILDREN,
    Links,
    Router,
    centre,
    components,
    reachable,
    spanning_tree,
)

FAR = 10**6


@st.composite
def graphs(draw: st.DrawFn, size: int = 8) -> dict[int, set[int]]:
    """Any graph of a few servers with ids that are not in a row."""
    servers = draw(st.lists(st.integers(0, 99), min_size=1, max_size=size, unique=True))
    pairs = list(combinations(servers, 2))
    links = draw(st.sets(st.sampled_from(pairs))) if pairs else set()
    return graph_of(servers, links)


@st.composite
def trees(draw: st.DrawFn) -> dict[int, set[int]]:
    """Any tree."""
    servers = draw(st.permutations(range(draw(st.integers(1, 14)))))
    links = {(servers[child], servers[draw(st.integers(0, child - 1))]) for child in range(1, len(servers))}
    return graph_of(servers, links)


def graph_of(servers: Iterable[int], links: Iterable[tuple[int, int]]) -> dict[int, set[int]]:
    graph: dict[int, set[int]] = {server: set() for server in servers}
    for one, other in links:
        graph[one].add(other)
        graph[other].add(one)
    return graph


def distances(graph: dict[int, set[int]]) -> dict[tuple[int, int], int]:
    """The number of hops between all servers, by Floyd and Warshall; FAR if there is no path."""
    hops = {(a, b): 0 if a == b else 1 if b in graph[a] else FAR for a in graph for b in graph}
    for via in graph:
        for a in graph:
            for b in graph:
                hops[a, b] = min(hops[a, b], hops[a, via] + hops[via, b])
    return hops


def depths(graph: dict[int, set[int]]) -> dict[int, int]:
    """Server -> the depth of a breadth-first tree from it."""
    hops = distances(graph)
    return {a: max(hops[a, b] for b in graph if hops[a, b] < FAR) for a in graph}


# -- graphs ------------------------------------------------------------------------------------------------


@given(graphs())
def test_reachable_are_those_at_a_finite_distance(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    for start in graph:
        assert reachable(graph, start) == {server for server in graph if hops[start, server] < FAR}


@given(graphs())
def test_components_are_the_sets_of_servers_that_can_reach_each_other(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    found = components(graph)
    assert sorted(server for component in found for server in component) == sorted(graph)
    for component in found:
        assert all((hops[a, b] < FAR) == (b in component) for a in component for b in graph)
    assert [min(component) for component in found] == sorted(min(component) for component in found)


@given(graphs())
def test_a_spanning_tree_consists_of_links_and_of_shortest_paths(graph: dict[int, set[int]]) -> None:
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
def test_of_several_possible_parents_the_lowest_is_chosen(graph: dict[int, set[int]]) -> None:
    root = max(graph)
    hops = distances(graph)
    for child, parent in spanning_tree(graph, root).parents.items():
        assert parent == min(other for other in graph[child] if hops[root, other] + 1 == hops[root, child])


@given(graphs(), st.randoms(use_true_random=False))
def test_equal_graphs_give_equal_trees_however_they_are_written(
    graph: dict[int, set[int]], shuffle: random.Random
) -> None:
    servers = list(graph)
    shuffle.shuffle(servers)
    again = {server: set(shuffle.sample(sorted(graph[server]), len(graph[server]))) for server in servers}
    for root in graph:
        assert spanning_tree(again, root) == spanning_tree(graph, root)


@given(graphs())
def test_children_are_the_inverse_of_parents(graph: dict[int, set[int]]) -> None:
    tree = spanning_tree(graph, min(graph))
    pairs = [(child, parent) for parent, children in tree.children().items() for child in children]
    assert sorted(pairs) == sorted(tree.parents.items())
    assert all(children == sorted(children) for children in tree.children().values())


@given(trees(), st.integers(0, 13))
def test_from_the_centre_of_a_tree_no_tree_is_shallower(graph: dict[int, set[int]], start: int) -> None:
    depth = depths(graph)
    assert depth[centre(graph, start % len(graph))] == min(depth.values())


@given(graphs())
def test_a_centre_is_in_the_component_and_never_a_worse_root_than_the_worst(graph: dict[int, set[int]]) -> None:
    depth = depths(graph)
    for start in graph:
        found = centre(graph, start)
        component = reachable(graph, start)
        assert found in component
        assert depth[found] <= max(depth[server] for server in component)
        assert centre(graph, start) == found


def test_the_centre_of_a_chain_is_its_middle() -> None:
    chain = graph_of(range(7), [(i, i + 1) for i in range(6)])
    assert [centre(chain, start) for start in range(7)] == [3] * 7
    assert len(spanning_tree(chain, 3).levels) == 4


def test_the_centre_of_a_star_is_its_hub() -> None:
    star = graph_of(range(9), [(4, leaf) for leaf in range(9) if leaf != 4])
    assert {centre(star, start) for start in star} == {4}


def test_a_server_alone_is_its_own_tree_component_and_centre() -> None:
    graph: dict[int, set[int]] = {7: set()}
    assert spanning_tree(graph, 7).levels == [[7]]
    assert spanning_tree(graph, 7).children() == {}
    assert components(graph) == [{7}]
    assert centre(graph, 7) == 7
    assert components({}) == []


def test_a_server_has_few_children_where_others_can_have_them() -> None:
    mesh = {server: set(range(1000)) - {server} for server in range(1000)}
    tree = spanning_tree(mesh, 500)
    assert {*tree.parents} == mesh.keys() - {500}
    assert all(parent in mesh[child] for child, parent in tree.parents.items())
    assert max(map(len, tree.children().values())) == MOST_CHILDREN
    assert list(map(len, tree.levels)) == [1, MOST_CHILDREN, 999 - MOST_CHILDREN]


def test_a_server_has_all_children_that_no_other_can_have() -> None:
    """Leaf 999 is linked to leaf 1 as well, and leaf 1 to a server behind it."""
    star = graph_of(range(1001), [(0, leaf) for leaf in range(1, 1000)] + [(1, 999), (1, 1000)])
    tree = spanning_tree(star, 0)
    assert {*tree.parents} == star.keys() - {0}
    assert tree.children() == {0: list(range(1, 999)), 1: [999, 1000]}
    assert tree.levels == [[0], list(range(1, 999)), [999, 1000]]


@given(graphs())
def test_a_tree_with_few_children_is_at_most_twice_as_deep(graph: dict[int, set[int]]) -> None:
    hops = distances(graph)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("router.MOST_CHILDREN", 2)
        for root in graph:
            tree = spanning_tree(graph, root)
            assert {root, *tree.parents} == reachable(graph, root)
            assert all(parent in graph[child] for child, parent in tree.parents.items())
            depth = {server: depth for depth, level in enumerate(tree.levels) for server in level}
            assert depth.keys() == {root, *tree.parents}
            assert all(depth[child] == depth[parent] + 1 for child, parent in tree.parents.items())
            assert all(depth[server] <= 2 * hops[root, server] for server in depth)


def test_a_ring_around_a_hub_does_not_become_a_chain() -> None:
    rim = [(leaf, leaf % 200 + 1) for leaf in range(1, 201)]
    wheel = graph_of(range(201), [(0, leaf) for leaf in range(1, 201)] + rim)
    assert len(spanning_tree(wheel, 0).levels) == 3


def test_a_tree_by_example() -> None:
    graph = graph_of(range(6), [(0, 1), (0, 2), (1, 3), (2, 3), (3, 4)])
    tree = spanning_tree(graph, 0)
    assert tree.parents == {1: 0, 2: 0, 3: 1, 4: 3}
    assert tree.levels == [[0], [1, 2], [3], [4]]
    assert tree.children() == {0: [1, 2], 1: [3], 3: [4]}


# -- the book of links, and its copies -----------------------------------------------------------------------


def book(*servers: int) -> Links:
    """The book of a master that has started these servers."""
    links = Links()
    for server in servers:
        links.start(server, f"unix:/{server}")
    return links


def copy_of(links: Links) -> Links:
    copy = Links()
    copy.learn(links.since(0))
    return copy


def test_a_server_that_starts_is_linked_to_all_that_run() -> None:
    links = book(0, 1)
    assert links == {0: {1}, 1: {0}}
    links.start(2, "")
    assert links == {0: {1, 2}, 1: {0, 2}, 2: {0, 1}}
    assert links.are_linked(0, 2) and links.are_linked(2, 0)
    assert not links.are_linked(2, 2) and not links.are_linked(2, 3)
    assert links.address(1) == "unix:/1"


def test_a_link_is_cut_and_made_again() -> None:
    links = book(0, 1, 2)
    links.cut(2, 0)
    assert links == {0: {1}, 1: {0, 2}, 2: {1}}
    links.cut(0, 1)
    assert links == {0: set(), 1: {2}, 2: {1}}
    links.restore(0, 2)
    assert links == {0: {2}, 1: {2}, 2: {0, 1}}


@pytest.mark.parametrize("who", [0, 1])
def test_a_cut_ends_with_the_life_of_either_server(who: int) -> None:
    links = book(0, 1)
    links.cut(0, 1)
    links.kill(who)
    assert links == {1 - who: set()}
    assert links.started(who) == 0
    links.start(who, "")
    assert links == copy_of(links) == {0: {1}, 1: {0}}
    links.cut(0, 1)
    assert links == copy_of(links) == {0: set(), 1: set()}


def test_only_what_has_changed_is_passed_on() -> None:
    links = book(*range(100))
    copy = copy_of(links)
    assert links.since(copy.number) == []
    links.cut(7, 50)
    links.kill(9)
    assert [entry.server for entry in links.since(copy.number)] == [50, 9]
    assert copy.learn(links.since(copy.number))
    assert copy == links
    assert not copy.learn(links.since(0)), "it knows all of that"


def test_what_comes_late_changes_nothing() -> None:
    links = book(0, 1)
    before = links.since(0)
    links.cut(0, 1)
    copy = copy_of(links)
    assert not copy.learn(before)
    assert copy == {0: set(), 1: set()}


def test_a_server_that_was_told_nothing_reaches_itself() -> None:
    router = Router(1)
    assert (router.neighbours, router.tree_neighbours(), router.reachable()) == (set(), set(), {1})


def test_news_goes_along_a_tree_from_the_middle() -> None:
    links = Links()
    graph = graph_of(range(5), [(0, 1), (0, 2), (1, 2), (2, 3), (3, 4)])
    for server, neighbours in graph.items():
        links.start(server, "", {*links} - neighbours)
    assert links == graph
    found = {}
    for server in graph:
        router = Router(server)
        router.links.learn(links.since(0))
        found[server] = router.tree_neighbours()
    assert found == {0: {2}, 1: {2}, 2: {0, 1, 3}, 3: {2, 4}, 4: {3}}, "but for the link between 0 and 1"


class BookOfLinks(RuleBasedStateMachine):
    """Servers start and die, links are cut and made, and copies of the book are brought up to date over links only."""

    SERVERS = range(6)

    def __init__(self) -> None:
        super().__init__()
        self.book = Links()
        self.truth: dict[int, set[int]] = {}
        self.states = {0: {}}  # what the links were after each change
        self.routers: dict[int, Router] = {}

    def changed(self, *told: int) -> None:
        """The book has changed, and these servers learn of it."""
        self.states[self.book.number] = {server: set(others) for server, others in self.truth.items()}
        for server in told:
            self.tell(server, self.book)

    def tell(self, server: int, links: Links) -> bool:
        copy = self.routers[server].links
        return copy.learn(links.since(copy.number))

    @rule(server=st.sampled_from(SERVERS))
    def start_or_kill(self, server: int) -> None:
        if server in self.truth:
            neighbours = self.truth.pop(server)
            for other in neighbours:
                self.truth[other].remove(server)
            del self.routers[server]
            self.book.kill(server)
            self.changed(*neighbours)
            return
        for others in self.truth.values():
            others.add(server)
        self.truth[server] = {*self.truth}
        self.routers[server] = Router(server)
        self.book.start(server, "")
        self.changed(server)

    @rule(one=st.sampled_from(SERVERS), other=st.sampled_from(SERVERS))
    def cut_or_restore(self, one: int, other: int) -> None:
        if one == other or one not in self.truth or other not in self.truth:
            return
        is_linked = other in self.truth[one]
        (self.book.cut if is_linked else self.book.restore)(one, other)
        for end, far in ((one, other), (other, one)):
            (self.truth[end].remove if is_linked else self.truth[end].add)(far)
        self.changed(one, other)

    @rule(asking=st.sampled_from(SERVERS), asked=st.sampled_from(SERVERS))
    def exchange(self, asking: int, asked: int) -> None:
        if asked in self.truth.get(asking, ()):
            self.tell(asking, self.routers[asked].links)

    @rule()
    def gossip_until_silent(self) -> None:
        """Once each server has told those in its tree what it knows, each knows its component."""
        while any(
            self.tell(neighbour, router.links)
            for router in self.routers.values()
            for neighbour in router.tree_neighbours()
        ):
            pass
        for server, router in self.routers.items():
            component = reachable(self.truth, server)
            assert {member: router.links[member] for member in component} == {
                member: self.truth[member] for member in component
            }
            assert router.reachable() == component

    @invariant()
    def the_book_is_right(self) -> None:
        assert self.book == self.truth

    @invariant()
    def a_copy_is_what_the_book_was(self) -> None:
        for router in self.routers.values():
            assert router.links == self.states[router.links.number]

    @invariant()
    def each_link_is_known_at_its_later_end_and_each_cut_at_both(self) -> None:
        for one, other in combinations(self.truth, 2):
            known = [other in self.routers[one].neighbours, one in self.routers[other].neighbours]
            assert any(known) if other in self.truth[one] else not any(known)

    @invariant()
    def whoever_has_the_largest_number_sees_its_component_as_it_is(self) -> None:
        for component in components(self.truth):
            latest = max((self.routers[server] for server in component), key=lambda router: router.links.number)
            assert latest.reachable() == component
            assert all(latest.links[server] == self.truth[server] for server in component)


TestBookOfLinks = BookOfLinks.TestCase
TestBookOfLinks.settings = settings(max_examples=60, stateful_step_count=40)
