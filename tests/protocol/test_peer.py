"""A server without its sockets: what it takes in, what it refuses, and when it has something to tell."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Iterable

import msgpack
import pytest

from formats.messages import Operation
from formats.wal import StorageError
from model import Model
from protocol.peer import Exchange, GossipAnswer, GossipLoop, NotLinkedError, Peer, unpack_request
from protocol.shaping import NO_SHAPE, Shape
from router import Links
from vector_clock import Replica


class Disk:
    """A log that is full, or not; what is written to it doesn't matter here."""

    full = False
    renewed = 0

    def renew(self, source: Model) -> None:
        self.renewed += 1

    def append(self, delta: bytes, source: Model, group: int | None = None) -> None:
        if self.full:
            raise StorageError("the disk is full")


def peer(server: int, incarnation: int = 1) -> tuple[Peer, Disk]:
    made, disk = Peer(Replica(server, incarnation), gossip_interval=1.0), Disk()
    made.start(disk)
    return made, disk


def book(*servers: int) -> Links:
    """The book of links of a master that has started these servers."""
    links = Links()
    for server in servers:
        links.start(server, "address")
    return links


def tell(links: Links, *servers: Peer, now: float = 0.0) -> None:
    """Tell these servers all that is in the book."""
    for server in servers:
        server.learn_links(links.since(0), now)


def pair() -> tuple[Peer, Peer, Disk]:
    """Two linked servers, of which the first has a put and a further server to tell; and the disk of the second."""
    (teller, _), (hearer, disk) = peer(0), peer(1)
    links = book(0, 1)
    tell(links, hearer)
    links.start(2, "address")
    tell(links, teller)
    teller.model.put(b"k", b"v", 1)
    assert hearer.partners(2.0) == [0]  # it has told of itself, and has no news any more
    return teller, hearer, disk


def pull(teller: Peer, hearer: Peer, now: float) -> None:
    """One exchange: the hearer learns what the teller knows."""
    carry_out(hearer.exchange(0), teller, now)


def test_what_a_full_disk_refuses_is_not_known_by_half() -> None:
    """Nor are the links, which come along: they are news when the writes come again."""
    teller, hearer, disk = pair()
    disk.full = True
    with pytest.raises(StorageError):
        pull(teller, hearer, 10.0)
    assert 2 not in hearer.router.links
    assert hearer.model.writes() == []
    assert hearer.due is None
    disk.full = False
    pull(teller, hearer, 20.0)
    assert [write.value for write in hearer.model.writes()] == [b"v"]
    assert 2 in hearer.router.links
    assert hearer.due == 21.0


def test_a_log_is_written_anew_only_when_its_group_is_settled() -> None:
    """And then it is: until that has been done, storage.py refuses every put."""
    server, disk = peer(0)
    assert server.renew_log()
    server.groups.of(1, 1)
    server.execute([Operation(b"k", b"v", 1, None)], 0.0, group=1)
    assert not server.renew_log()
    server.release_batch()
    assert server.renew_log()
    assert disk.renewed == 2


# -- links with a shape --------------------------------------------------------------------------------------


def gossiper() -> tuple[Peer, GossipLoop]:
    """A server with news for neighbours 1 and 2, which is due at time 1."""
    server, _ = peer(0)
    tell(book(0, 1, 2), server)
    return server, GossipLoop(server)


def begun(loop: GossipLoop, now: float) -> Exchange:
    """The next exchange, which must begin by now."""
    exchange = loop.next(now)
    assert exchange is not None
    return exchange


def test_while_an_exchange_is_under_way_others_begin_and_none_with_the_same_neighbour() -> None:
    server, loop = gossiper()
    assert loop.next(0.5) is None
    first, second = begun(loop, 1.0), begun(loop, 1.0)
    assert {first.neighbour, second.neighbour} == {1, 2}
    server.execute([Operation(b"k", b"v", 1, None)], 2.0)
    assert loop.next(5.0) is None, "both neighbours are busy"
    loop.done(second)
    again = begun(loop, 5.0)
    assert again.neighbour == second.neighbour, "the put came after the exchange had begun"
    loop.done(again)
    assert loop.next(5.0) is None, "nothing is new for this one any more"
    loop.done(first)
    assert begun(loop, 5.0).neighbour == first.neighbour


def test_what_a_neighbour_knows_more_is_asked_for_when_the_exchange_with_it_is_done() -> None:
    server, loop = gossiper()
    first, _ = begun(loop, 1.0), begun(loop, 1.0)
    neighbour, _ = peer(first.neighbour)
    tell(book(0, 1, 2), neighbour)
    neighbour.execute([Operation(b"k", b"v", 1, None)], 1.0)
    server.answer_pull(neighbour.exchange(0, is_gossip=True).request(), 1.0)
    assert server.due == float("-inf")
    assert loop.next(2.0) is None
    assert server.due is None, "it is remembered, and keeps nobody busy"
    loop.done(first)
    assert begun(loop, 2.0).neighbour == first.neighbour


def test_an_exchange_that_has_failed_is_not_repeated_at_once() -> None:
    server, loop = gossiper()
    first, _ = begun(loop, 1.0), begun(loop, 1.0)
    server.execute([Operation(b"k", b"v", 1, None)], 1.0)
    assert loop.next(3.0) is None
    loop.failed(first, 3.0)
    assert loop.next(3.5) is None
    assert server.due == 4.0
    assert begun(loop, 4.0).neighbour == first.neighbour


def test_a_link_gets_a_shape_and_keeps_it_over_a_break() -> None:
    server, _ = peer(0)
    links = book(0, 1, 2)
    server.shape(1, Shape(0.2))
    tell(links, server)
    link = server.link(1)
    assert link is not None and link.lanes is not None
    assert link.lanes.shape == Shape(0.2)
    assert link.lanes.calls.send(100.0).due == 100.2
    links.cut(0, 1)
    tell(links, server)
    assert server.link(1) is None
    links.restore(0, 1)
    tell(links, server)
    again = server.link(1)
    assert again is not None and again is not link
    assert again.lanes is link.lanes
    assert again.lanes.calls.send(0.0).due == 0.2, "nothing waits behind what was under way before"
    other = server.link(2)
    assert other is not None and other.lanes is None


def test_all_links_have_the_usual_shape_but_for_those_with_one_of_their_own() -> None:
    server = Peer(Replica(0, 1), 1.0, shape=Shape(0.1), seed=5)
    server.shape(2, Shape(0.2))
    server.shape(3, NO_SHAPE)
    tell(book(0, 1, 2, 3), server)
    lanes = [link.lanes for link in map(server.link, (1, 2, 3)) if link is not None]
    assert [found and found.shape for found in lanes] == [Shape(0.1), Shape(0.2), None]


def test_nothing_arrives_that_was_under_way_when_the_shape_changed() -> None:
    teller, hearer, _ = pair()
    hearer.shape(0, Shape(0.2))
    exchange = hearer.exchange(0)
    packed = msgpack.packb(teller.answer_pull(exchange.request(), 0.0))
    hearer.shape(0, Shape(0.2))  # this changes nothing
    assert hearer.link(0) is exchange.link
    hearer.shape(0, NO_SHAPE)
    with pytest.raises(NotLinkedError):
        exchange.receive(GossipAnswer.from_bytes(packed), 0.0)
    assert hearer.model.writes() == []
    assert hearer.router.neighbours == {0}, "the link is still there"
    pull(teller, hearer, 0.0)
    assert [write.value for write in hearer.model.writes()] == [b"v"]


# -- gossip --------------------------------------------------------------------------------------------------


def linked(servers: int, links: Iterable[tuple[int, int]]) -> list[Peer]:
    """Servers with these links, of which each was told of those that had started before it."""
    made, known, pairs = [peer(server)[0] for server in range(servers)], Links(), {*map(frozenset, links)}
    for server in range(servers):
        known.start(server, "address", [other for other in range(server) if frozenset((server, other)) not in pairs])
        tell(known, made[server])
    return made


def mesh(servers: int) -> tuple[list[Peer], Links]:
    """Servers of which each is linked to each, and that know all links; nobody has anything to tell any more."""
    made, links = [peer(server)[0] for server in range(servers)], book(*range(servers))
    tell(links, *made)
    gossip_until_silent(made)
    return made, links


def gossip_until_silent(
    servers: list[Peer], now: float = 0.0, fails: Callable[[int, int, float], bool] = lambda *_: False
) -> list[tuple[int, int]]:
    """Let all servers gossip; returns the exchanges: (who asks, who answers).

    *fails* says of each whether it fails in the end: (who asks, who answers, the time).
    """
    found = []
    loops = [GossipLoop(server) for server in servers]
    while any(server.due is not None for server in servers):
        now += 10.0
        for server, loop in zip(servers, loops, strict=True):
            while (exchange := loop.next(now)) is not None:
                found.append((server.router.server, exchange.neighbour))
                if fails(*found[-1], now):
                    loop.failed(exchange, now)
                else:
                    carry_out(exchange, servers[exchange.neighbour], now)
                    loop.done(exchange)
    return found


def carry_out(exchange: Exchange, neighbour: Peer, now: float) -> list[bytes]:
    """Carry out an exchange; returns the packed requests."""
    requests = []
    while not exchange.done:
        requests.append(msgpack.packb(exchange.request()))
        packed = msgpack.packb(neighbour.answer_pull(unpack_request(requests[-1]), now))
        exchange.receive(GossipAnswer.from_bytes(packed), now)
    return requests


def test_in_a_mesh_news_goes_along_a_tree() -> None:
    servers, _ = mesh(8)
    servers[3].execute([Operation(b"k", b"v", 1, None)], 0.0)
    exchanges = gossip_until_silent(servers)
    assert all(server.model.get(b"k") is not None for server in servers)
    assert len(exchanges) == 2 * (len(servers) - 1), "one to tell and one to ask, for each edge of the tree"


@pytest.mark.parametrize("servers", [2, 20, 100])
def test_servers_that_have_just_started_do_not_all_exchange_with_each_other(servers: int) -> None:
    found = linked(servers, itertools.combinations(range(servers), 2))
    for server in found:
        server.execute([Operation(b"k%d" % server.router.server, b"v", 1, None)], 0.0)
    exchanges = gossip_until_silent(found)
    assert all(server.model.context == found[0].model.context for server in found)
    assert all(len(server.router.reachable()) == servers for server in found)
    assert len(exchanges) <= 6 * servers


def test_without_writes_a_server_that_starts_makes_itself_known_and_nobody_passes_that_on() -> None:
    for size in (5, 50):
        servers, links = mesh(size)
        links.start(size, "address")
        servers.append(peer(size)[0])
        tell(links, servers[size])
        assert len(gossip_until_silent(servers)) == 1
        servers[1].execute([Operation(b"k", b"v", 1, None)], 0.0)
        gossip_until_silent(servers)
        assert all(server.model.get(b"k") == servers[1].model.get(b"k") for server in servers)
        assert all(len(server.router.reachable()) == size + 1 for server in servers)


def test_a_server_that_is_asked_by_one_that_it_does_not_know_learns_of_it() -> None:
    old, new = linked(2, [(0, 1)])
    assert old.router.neighbours == set()
    new.execute([Operation(b"k", b"v", 1, None)], 0.0)
    assert len(carry_out(new.exchange(0, is_gossip=True), old, 5.0)) == 2
    assert old.router.neighbours == {1}
    assert old.partners(5.0) == [1], "it has seen that the other one knows more"
    assert len(carry_out(old.exchange(1), new, 5.0)) == 1
    assert old.model.get(b"k") == new.model.get(b"k")


def test_a_neighbour_that_never_knows_who_asks_is_told_once() -> None:
    old, new = linked(2, [(0, 1)])
    exchange = new.exchange(0)
    stubborn = GossipAnswer.from_bytes(msgpack.packb(old.answer_pull(exchange.request(), 0.0)))
    exchange.receive(stubborn, 0.0)
    assert not exchange.done
    with pytest.raises(NotLinkedError):
        exchange.receive(stubborn, 0.0)


def test_what_a_server_has_asked_before_it_was_killed_is_not_answered() -> None:
    """Its neighbour would take what it knew then for what it knows now, and it may have lost its disk."""
    (one, other), links = mesh(2)
    one.execute([Operation(b"k", b"v", 1, None)], 0.0)
    carry_out(other.exchange(0), one, 0.0)
    stale = other.exchange(0, is_gossip=True).request()
    links.kill(1)
    links.start(1, "address")
    again, _ = peer(1, incarnation=2)
    tell(links, one, again)
    assert one.answer_pull(stale, 5.0) is None
    gossip_until_silent([one, again])
    assert again.model.get(b"k") == one.model.get(b"k")


def test_over_a_link_that_is_cut_nothing_is_asked_answered_or_taken() -> None:
    (one, other), links = mesh(2)
    one.execute([Operation(b"k", b"v", 1, None)], 0.0)
    exchange = other.exchange(0)
    request = exchange.request()
    answer = GossipAnswer.from_bytes(msgpack.packb(one.answer_pull(request, 0.0)))
    links.cut(0, 1)
    tell(links, one, other)
    assert one.answer_pull(request, 0.0) is None
    with pytest.raises(NotLinkedError):
        other.exchange(0)
    links.restore(0, 1)
    tell(links, one, other)
    with pytest.raises(NotLinkedError):
        exchange.receive(answer, 0.0)
    assert other.model.writes() == []


@pytest.mark.parametrize("seed", range(12))
def test_whatever_the_links_and_the_failures_are_all_learn_everything(seed: int) -> None:
    """Some are linked with many and some with few; exchanges fail, for a time all those with the smallest servers."""
    chance = random.Random(seed)
    servers = chance.randrange(8, 40)
    tree = {(chance.randrange(server), server) for server in range(1, servers)}
    density = chance.choice([0.0, 0.2, 0.8, 1.0])
    more = {pair for pair in itertools.combinations(range(servers), 2) if chance.random() < density}
    hubs = {(chance.randrange(3), server) for server in range(3, servers) if chance.random() < 0.5}
    found = linked(servers, sorted(tree | more | hubs))
    for server in chance.sample(found, 5):
        server.execute([Operation(b"k%d" % server.router.server, b"v", 1, None)], 0.0)
    frozen_until, share = chance.choice([0.0, 60.0]), chance.choice([0.0, 0.3])

    def fails(one: int, other: int, now: float) -> bool:
        return (min(one, other) < 3 and now < frozen_until) or chance.random() < share

    gossip_until_silent(found, 0.0, fails)
    assert all(server.model.context == found[0].model.context for server in found)
    assert all(len(server.model.writes()) == 5 for server in found)


def test_what_was_to_cross_a_broken_link_of_the_tree_goes_another_way() -> None:
    servers, links = mesh(4)
    (middle,) = servers[3].router.tree_neighbours()
    servers[3].execute([Operation(b"k", b"v", 1, None)], 0.0)
    servers[3].partners(50.0)  # its news is about to be told to the middle
    assert servers[3].due is None
    links.cut(3, middle)
    tell(links, servers[3], servers[middle], now=50.0)
    assert servers[3].due == 51.0
    gossip_until_silent(servers)
    assert all(server.model.get(b"k") is not None for server in servers)


def test_a_link_beside_the_tree_that_breaks_is_news_as_well() -> None:
    """It may be part of the trees of others."""
    servers, links = mesh(4)
    servers[0].execute([Operation(b"k", b"v", 1, None)], 0.0)
    gossip_until_silent(servers)
    one, other, *_ = [server for server in servers if len(server.router.tree_neighbours()) == 1]
    links.cut(one.router.server, other.router.server)
    tell(links, one, now=50.0)
    assert one.due == 51.0
    one.partners(60.0)
    tell(links, one, now=70.0)
    assert one.due is None, "it knew that already"


def test_an_exchange_with_a_neighbour_beside_the_tree_that_fails_is_tried_again() -> None:
    """The neighbour has shown that it knows more, and believes that it will be asked."""
    servers, _ = mesh(4)
    one, other, *_ = [server for server in servers if len(server.router.tree_neighbours()) == 1]
    other.execute([Operation(b"k", b"v", 1, None)], 0.0)
    carry_out(other.exchange(one.router.server, is_gossip=True), one, 50.0)
    loop = GossipLoop(one)
    exchange = loop.next(50.0)
    assert exchange is not None
    assert exchange.neighbour == other.router.server
    loop.failed(exchange, 50.0)
    again = loop.next(60.0)
    found = []
    while again is not None:
        found.append(again.neighbour)
        carry_out(again, servers[again.neighbour], 60.0)
        loop.done(again)
        again = loop.next(60.0)
    assert other.router.server in found
    assert one.model.get(b"k") is not None
