"""A server's protocol logic without sockets: logging, links and exchanges."""

from collections.abc import Iterable

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from base.formats.messages import Operation
from base.formats.wal import StorageError
from checking.simulator.cluster import MemoryLog
from model import Model
from node.protocol.batches.messages import END
from node.protocol.gossip_loop import GossipLoop
from node.protocol.peer import Exchange, GossipAnswer, GossipRequest, NotLinkedError, Peer
from node.protocol.shaping import NO_SHAPE, Shape
from router import MembershipTable
from vector_clock import LatePutError, Replica


class FillableLog:
    """A log that discards its records, and can be made full."""

    full = False
    renewed = 0

    def renew(self, source: Model) -> None:
        self.renewed += 1

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        if self.full:
            raise StorageError("the disk is full")


def peer(server: int, incarnation: int = 1) -> tuple[Peer, FillableLog]:
    made, disk = Peer(Replica(server, incarnation), gossip_interval=1.0), FillableLog()
    made.start(disk)
    return made, disk


def table_of(*servers: int) -> MembershipTable:
    """Return the master's membership table after these servers have joined."""
    links = MembershipTable()
    for server in servers:
        links.start(server, "address")
    return links


def send_membership(links: MembershipTable, *servers: Peer, now: float = 0.0) -> None:
    """Send the whole table to these servers."""
    for server in servers:
        server.update_membership(links.since(0), now)


def pair() -> tuple[Peer, Peer, FillableLog]:
    """Return two linked servers and the second one's log. Only the first knows of a put and of a third server."""
    (sender, _), (receiver, disk) = peer(0), peer(1)
    links = table_of(0, 1)
    send_membership(links, receiver)
    links.start(2, "address")
    send_membership(links, sender)
    sender.model.commit(sender.model.decide([Operation(b"k", b"v", 1)]))
    assert receiver.gossip.partners(2.0) == [0]  # its introduction; afterwards it is idle
    return sender, receiver, disk


def pull(sender: Peer, receiver: Peer, now: float) -> None:
    """Make the receiver pull everything from the sender."""
    complete(receiver.exchange(0), sender, now)


def test_full_disk_rejects_whole_answer() -> None:
    """The membership changes are rejected too, so they trigger gossip when the writes are resent."""
    sender, receiver, disk = pair()
    disk.full = True
    with pytest.raises(StorageError):
        pull(sender, receiver, 10.0)
    assert 2 not in receiver.router.table
    assert receiver.model.winners() == []
    assert receiver.gossip.due is None
    disk.full = False
    pull(sender, receiver, 20.0)
    assert [write.value for write in receiver.model.winners()] == [b"v"]
    assert 2 in receiver.router.table
    assert receiver.gossip.due == 21.0


def test_log_renewal_waits_for_commit() -> None:
    server, disk = peer(0)
    assert server.renew_log()
    batch = server.batches.open(1)
    assert batch is not None
    batch.add(5, (0, END), [Operation(b"k", b"v", 1, session=5)])
    server.prepare_batch(batch)
    assert not server.renew_log()
    server.commit_batch(1, 0.0)
    assert server.renew_log()
    assert disk.renewed == 2


def test_late_put_is_not_logged() -> None:
    server, log = Peer(Replica(0, 1), gossip_interval=1.0), MemoryLog()
    server.start(log)
    later = server.execute([Operation(b"k", b"v", 30)], 0.0).writes[0]
    with pytest.raises(LatePutError):
        server.execute([Operation(b"other", b"v", 10)], 0.0)
    assert server.model.winners() == [later]
    assert len(log.deltas) == 1


@given(st.dictionaries(st.binary(), st.binary()))
@example({b"": b"", b"\n": b" \r\n", b"k": b"ERR_DEP"})
def test_any_bytes_survive_gossip_and_recovery(store: dict[bytes, bytes]) -> None:
    (sender, receiver), _ = mesh(2)
    log = MemoryLog()
    receiver.start(log)
    for timestamp, (key, value) in enumerate(store.items(), 1):
        sender.execute([Operation(key, value, timestamp)], 0.0)
    gossip_until_idle([sender, receiver])
    for deltas in (log.deltas, receiver.model.snapshot()):
        restarted, _ = peer(1, incarnation=2)
        restarted.recover(deltas, False)
        assert {write.key: write.value for write in restarted.model.winners()} == store


# -- links with a shape --------------------------------------------------------------------------------------


def test_shape_survives_cut() -> None:
    server, _ = peer(0)
    links = table_of(0, 1, 2)
    server.shape(1, Shape(0.2))
    send_membership(links, server)
    link = server.link(1)
    assert link is not None and link.channels is not None
    assert link.channels.shape == Shape(0.2)
    assert link.channels.calls.send(100.0).due == 100.2
    links.cut(0, 1)
    send_membership(links, server)
    assert server.link(1) is None
    links.restore(0, 1)
    send_membership(links, server)
    again = server.link(1)
    assert again is not None and again is not link
    assert again.channels is link.channels
    assert again.channels.calls.send(0.0).due == 0.2, "messages from before the cut cause no delay"
    other = server.link(2)
    assert other is not None and other.channels is None


def test_default_and_individual_shapes() -> None:
    server = Peer(Replica(0, 1), 1.0, shape=Shape(0.1), seed=5)
    server.shape(2, Shape(0.2))
    server.shape(3, NO_SHAPE)
    send_membership(table_of(0, 1, 2, 3), server)
    channels = [link.channels for link in map(server.link, (1, 2, 3)) if link is not None]
    assert [found and found.shape for found in channels] == [Shape(0.1), Shape(0.2), None]


def test_reshaping_fails_exchange() -> None:
    sender, receiver, _ = pair()
    receiver.shape(0, Shape(0.2))
    exchange = receiver.exchange(0)
    packed = msgpack.packb(sender.answer_pull(exchange.request(), 0.0))
    receiver.shape(0, Shape(0.2))  # this changes nothing
    assert receiver.link(0) is exchange.link
    receiver.shape(0, NO_SHAPE)
    with pytest.raises(NotLinkedError):
        exchange.receive(GossipAnswer.from_bytes(packed), 0.0)
    assert receiver.model.winners() == []
    assert receiver.router.neighbours == {0}, "the link is still there"
    pull(sender, receiver, 0.0)
    assert [write.value for write in receiver.model.winners()] == [b"v"]


# -- exchanges -----------------------------------------------------------------------------------------------


def linked(servers: int, links: Iterable[tuple[int, int]]) -> list[Peer]:
    """Return servers with these links. Each knows only of those that joined before it."""
    made, known, pairs = [peer(server)[0] for server in range(servers)], MembershipTable(), {*map(frozenset, links)}
    for server in range(servers):
        known.start(server, "address", [other for other in range(server) if frozenset((server, other)) not in pairs])
        send_membership(known, made[server])
    return made


def mesh(servers: int) -> tuple[list[Peer], MembershipTable]:
    """Return an idle full mesh in which all servers know all links."""
    made, links = [peer(server)[0] for server in range(servers)], table_of(*range(servers))
    send_membership(links, *made)
    gossip_until_idle(made)
    return made, links


def gossip_until_idle(servers: list[Peer]) -> None:
    now, loops = 0.0, [GossipLoop(server) for server in servers]
    while any(server.gossip.due is not None for server in servers):
        now += 10.0
        for loop in loops:
            while (exchange := loop.next(now)) is not None:
                complete(exchange, servers[exchange.neighbour], now)
                loop.done(exchange)


def complete(exchange: Exchange, neighbour: Peer, now: float) -> list[bytes]:
    """Run an exchange to completion, and return the packed requests."""
    requests = []
    while not exchange.done:
        requests.append(msgpack.packb(exchange.request()))
        packed = msgpack.packb(neighbour.answer_pull(GossipRequest.from_bytes(requests[-1]), now))
        exchange.receive(GossipAnswer.from_bytes(packed), now)
    return requests


def test_unknown_sender_is_introduced() -> None:
    old, new = linked(2, [(0, 1)])
    assert old.router.neighbours == set()
    new.execute([Operation(b"k", b"v", 1)], 0.0)
    assert len(complete(new.exchange(0, is_gossip=True), old, 5.0)) == 2
    assert old.router.neighbours == {1}
    assert old.gossip.partners(5.0) == [1], "it has seen that the other one knows more"
    assert len(complete(old.exchange(1), new, 5.0)) == 1
    assert old.model.get(b"k") == new.model.get(b"k")


def test_introduction_is_sent_once() -> None:
    old, new = linked(2, [(0, 1)])
    exchange = new.exchange(0)
    stubborn = GossipAnswer.from_bytes(msgpack.packb(old.answer_pull(exchange.request(), 0.0)))
    exchange.receive(stubborn, 0.0)
    assert not exchange.done
    with pytest.raises(NotLinkedError):
        exchange.receive(stubborn, 0.0)


def test_request_from_old_incarnation() -> None:
    """Its context would be mistaken for that of the new incarnation, which may have lost its disk."""
    (one, other), links = mesh(2)
    one.execute([Operation(b"k", b"v", 1)], 0.0)
    complete(other.exchange(0), one, 0.0)
    stale = other.exchange(0, is_gossip=True).request()
    links.kill(1)
    links.start(1, "address")
    again, _ = peer(1, incarnation=2)
    send_membership(links, one, again)
    assert one.answer_pull(stale, 5.0) is None
    gossip_until_idle([one, again])
    assert again.model.get(b"k") == one.model.get(b"k")


def test_nothing_crosses_cut_link() -> None:
    (one, other), links = mesh(2)
    one.execute([Operation(b"k", b"v", 1)], 0.0)
    exchange = other.exchange(0)
    request = exchange.request()
    answer = GossipAnswer.from_bytes(msgpack.packb(one.answer_pull(request, 0.0)))
    links.cut(0, 1)
    send_membership(links, one, other)
    assert one.answer_pull(request, 0.0) is None
    with pytest.raises(NotLinkedError):
        other.exchange(0)
    links.restore(0, 1)
    send_membership(links, one, other)
    with pytest.raises(NotLinkedError):
        exchange.receive(answer, 0.0)
    assert other.model.winners() == []
