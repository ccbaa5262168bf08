"""A server's protocol logic: its replica, write-ahead log, links and gossip.

This module does no I/O and no locking; the log and the time are passed in. server.py calls it under one lock, and the
simulator runs many peers in one process.

Theory of operation
-------------------
A `Peer` combines a `Model` (the data) with a `Router` (the topology). Every change to the data is first appended to the
write-ahead log, then applied, and only then acknowledged. If the append fails, the change does not happen.

Updates cross a link in an *exchange*, in which this server pulls from a neighbour:

    exchange = peer.exchange(neighbour)
    while not exchange.done:
        answer = the neighbour's answer_pull(exchange.request())
        exchange.receive(answer)

Each side checks the link in its own membership table whenever a message arrives. Once a link is cut, an exchange in
flight transfers nothing more, even if the link is restored, because the restored link is a new object. Exchanges are
also paused during a batch (protocol/batch.py): the caller must wait until `batches.exchanges_paused` is false.

Gossip
------
A server that has learned something new pulls from its neighbours in the spanning tree. (protocol/gossip_timer.py
decides when, and router.py builds the tree.) The request reveals the server's context. A neighbour that finds something
unknown there pulls in return, whether or not the server is in its own tree:

    A, which has accepted a put                   B
    | -- request(A's context) ----------------> |   finds an unknown dot in the context,
    | <- answer(what A is missing) ------------ |
    | <- request(B's context) ----------------- |   so it pulls in return
    | -- answer(the put) ---------------------> |   and later forwards the put in the same way

Each server remembers what its neighbours know, and skips exchanges that cannot transfer anything.

The same exchanges update the membership tables. A request carries the sender's epoch, and the answer carries any newer
entries. A neighbour that sees a later epoch than its own pulls in return, just as for an unknown dot.

A request may come from a server that joined after the receiver's epoch. The receiver then answers with only its epoch,
and the sender repeats the request with the missing entries:

    C, which has just joined (epoch 7)            A (epoch 5)
    | -- request(C, joined at 7) -------------> |   has not heard of C
    | <- answer(no data, epoch 5) ------------- |
    | -- request(C, entries 6 and 7) ---------> |   now knows C, its address and their link
    | <- answer(what C is missing, epoch 7) --- |

Because a request says when its sender joined, a delayed request from before a restart is recognized and rejected.

Batches and the log
-------------------
The master rolls a batch back by truncating the log, so the batch must remain the last record until it is *committed*.
That happens when the master releases the batch or sends another command. Until then, nothing else changes the replica.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import NamedTuple, Protocol

from formats import validation
from formats.messages import Operation, Write
from model import Decision, Model, Pull, PullAnswer, PullRequest, pack_delta, unpack_delta
from protocol.batch import ANSWER_BYTES, ServerBatches
from protocol.gossip_timer import GossipTimer
from protocol.shaping import NO_SHAPE, LinkChannels, Shape
from router import Router, TableEntry
from vector_clock import Context, Replica

# -- the log, links and messages ---------------------------------------------------------------------------


class Log(Protocol):
    """The write-ahead log. `storage.Storage` implements it."""

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        """Append *delta*, tagged with its *batch* id if it has one. If this raises, nothing was appended.

        *source* is the replica before the change, in case the log needs to be compacted into a snapshot.
        """

    def renew(self, source: Model) -> None:
        """Replace an unreliable log with a new one that holds all of *source*. May raise."""


class Link(NamedTuple):
    """A link to a neighbour. Compare links by identity: a link that was cut and restored is a different link."""

    joined_at: int
    """The epoch at which the neighbour joined."""
    address: str
    channels: LinkChannels | None = None
    """The source of delays and losses, if the link is shaped."""


class NotLinkedError(Exception):
    """The two servers are not neighbours, according to at least one of them."""


class PeerKnowledge(NamedTuple):
    """A summary of what a server knows: its context and the epoch of its membership table."""

    context: Context
    epoch: int

    def includes(self, other: PeerKnowledge) -> bool:
        """Return whether this covers every write and membership change that *other* covers."""
        return self.epoch >= other.epoch and self.context.includes(other.context)


class ExchangesPausedError(Exception):
    """An exchange was used during a batch. The caller should have waited for the release."""


class GossipRequest(NamedTuple):
    """One request of an exchange."""

    sender: int
    joined_at: int
    """The epoch at which the sender joined."""
    is_gossip: bool
    """False during stabilize, in which the receiver does not pull in return."""
    epoch: int
    """The epoch of the sender's membership table."""
    entries: list[TableEntry]
    """Membership changes for a receiver that has not heard of the sender."""
    pull: PullRequest

    @classmethod
    def from_bytes(cls, packed: bytes) -> GossipRequest:
        """Decode and validate a request. Raises ValueError."""
        request = cls(*validation.unpack(packed, _is_request))
        return request._replace(entries=list(map(TableEntry._make, request.entries)), pull=PullRequest(*request.pull))


class WireAnswer(NamedTuple):
    """The answer to a `GossipRequest`, as it is sent."""

    pull: PullAnswer | None
    """None if the server that answers has not heard of the requester."""
    epoch: int
    """The epoch of the answering server's membership table."""
    entries: list[TableEntry]
    """The membership changes that the requester is missing."""


class GossipAnswer(NamedTuple):
    """A received `WireAnswer`, plus the unpacked contents of its delta."""

    pull: PullAnswer | None
    epoch: int
    entries: list[TableEntry]
    writes: list[Write]
    context: Context | None

    @classmethod
    def from_bytes(cls, packed: bytes) -> GossipAnswer:
        """Decode and validate an answer. Raises ValueError or TypeError."""
        pull, epoch, rows = validation.unpack(packed, _is_answer)
        entries = list(map(TableEntry._make, rows))
        if pull is None:
            return cls(None, epoch, entries, [], None)
        pull = PullAnswer(*pull)
        return cls(pull, epoch, entries, *unpack_delta(pull.delta))


def unpack_entries(packed: bytes) -> list[TableEntry]:
    """Decode and validate membership changes from the master. Raises ValueError."""
    return list(map(TableEntry._make, validation.unpack(packed, _are_entries)))


_are_entries = validation.checker(list[TableEntry])
_is_request = validation.checker(GossipRequest)
_is_answer = validation.checker(WireAnswer)


# -- the server --------------------------------------------------------------------------------------------


class Peer:
    """The state of one server. It is not thread-safe, and blocks only in calls to the log.

    Times are seconds on a monotonic clock. Exceptions from the log propagate to the caller.
    """

    def __init__(
        self,
        replica: Replica,
        gossip_interval: float,
        batch_limit: int = ANSWER_BYTES,
        shape: Shape = NO_SHAPE,
        seed: int = 0,
    ) -> None:
        """Create an empty peer. A *gossip_interval* of 0 turns gossip off.

        *batch_limit* caps the size of the answers to a batch, in bytes. *shape* is the default for all links, and
        *seed* determines their delays and losses.
        """
        self.model = Model(replica)
        self.router = Router(replica.server)
        self.batches = ServerBatches(gossip_interval > 0, batch_limit)
        self._links: dict[int, Link] = {}  # by neighbour, created on first use
        self._shape = shape
        self._seed = seed
        self._channels: dict[int, LinkChannels | None] = {}  # by neighbour; these outlast a cut
        self._log: Log
        self._ends_with_batch = False  # whether the log ends with a batch that the master may still roll back
        self._gossips = gossip_interval > 0
        self._timer = GossipTimer(gossip_interval)
        self._ahead: set[int] = set()  # neighbours that have advertised something unknown to this server
        self._failed: set[int] = set()  # neighbours whose last exchange failed
        self.first_contacts: set[int] = set()
        """The tree neighbours at the time of the join, until the first gossip round contacts them."""
        self._last_put = 0  # the timestamp of the last put that this server accepted
        self._must_pull: set[int] = set()  # neighbours from `_ahead` or `_failed`, queued for an exchange
        self._knowledge: dict[int, PeerKnowledge] = {}  # neighbour -> what it knows or is about to pull

    # -- start ---------------------------------------------------------------------------------------------

    def recover(self, deltas: Iterable[bytes], corrupted: bool) -> None:
        """Replay the deltas from disk. Call this first. Raises ValueError or TypeError for a malformed delta.

        If the files were *corrupted*, stored contexts are ignored, because they may cover writes that were lost.
        """
        for delta in deltas:
            writes, context = unpack_delta(delta, from_disk=True)
            self.model.apply(writes, None if corrupted else context)

    def start(self, log: Log) -> None:
        """Append all changes to *log* from now on."""
        self._log = log

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, operations: Sequence[Operation], now: float, batch: int | None = None) -> Decision:
        """Execute one or more operations in order, with a single append to the log.

        *batch* is the id of their batch, if any. If the log raises, the store is unchanged.
        """
        first = operations[0]
        if first.value is not None and first.timestamp < self._last_put:
            # This put has failed over from a batch, and arrives after later puts. The next dot would claim that it
            # happened after them, so it starts a new incarnation, named by its own unique timestamp.
            self.model.replica = Replica(self.router.server, first.timestamp)
        decision = self.model.decide(operations)
        if decision.writes:
            self._log.append(pack_delta(decision.writes), self.model, batch)
            self.model.commit(decision)
            self._last_put = decision.writes[-1].timestamp
            self._schedule_gossip(now)
        self._ends_with_batch = batch is not None and bool(decision.writes)
        return decision

    def release_batch(self) -> None:
        """Commit the latest batch, which has completed on all servers, and resume exchanges."""
        self.batches.release()
        self._ends_with_batch = False

    def renew_log(self) -> bool:
        """Replace the log after a failed fsync. Return False if this must wait until a batch is committed.

        A new log would mix the batch's writes with all others, and the master could no longer roll them back.
        """
        if self._ends_with_batch:
            return False
        self._log.renew(self.model)
        return True

    # -- links ---------------------------------------------------------------------------------------------

    def update_membership(self, entries: Iterable[TableEntry], now: float) -> None:
        """Apply changes to the membership table. After this, nothing crosses a link that was removed.

        A server that holds writes gossips about every change, even outside its own spanning tree: the link may be in
        another server's tree, and the writes may need a new route. See the two rules in router.py.
        """
        has_just_joined = not self.router.table.epoch
        if self.router.table.update(entries):
            if has_just_joined and self._gossips:
                self.first_contacts = self.router.tree_neighbours()
            if has_just_joined or self.model.largest_timestamp:
                self._schedule_gossip(now)
            for neighbour, link in [*self._links.items()]:
                if not self._is_linked(neighbour) or link.joined_at != self.router.table.joined_at(neighbour):
                    self._forget_link(neighbour)

    def _is_linked(self, neighbour: int) -> bool:
        return self.router.table.are_linked(self.router.server, neighbour)

    def _forget_link(self, neighbour: int) -> None:
        """Discard a removed link and everything known about that neighbour."""
        del self._links[neighbour]
        self._knowledge.pop(neighbour, None)
        self._ahead.discard(neighbour)
        self._failed.discard(neighbour)
        self._must_pull.discard(neighbour)

    def link(self, neighbour: int) -> Link | None:
        """Return the link to a server, or None if it is not a neighbour."""
        if neighbour not in self._links and self._is_linked(neighbour):
            table, channels = self.router.table, self._channels_to(neighbour)
            if channels is not None:
                channels.clear()
            self._links[neighbour] = Link(table.joined_at(neighbour), table.address(neighbour), channels)
        return self._links.get(neighbour)

    def _channels_to(self, neighbour: int) -> LinkChannels | None:
        if neighbour not in self._channels:
            self._channels[neighbour] = LinkChannels.for_shape(
                None, self._shape, self._seed, self.router.server, neighbour
            )
        return self._channels[neighbour]

    def shape(self, neighbour: int, shape: Shape) -> None:
        """Set the shape of the link to a server, whether or not the link exists yet.

        If the shape changes, an exchange in flight fails as if its messages had been lost.
        """
        known = self._channels_to(neighbour)
        channels = self._channels[neighbour] = LinkChannels.for_shape(
            known, shape, self._seed, self.router.server, neighbour
        )
        link = self._links.get(neighbour)
        if link is not None and channels is not known:
            self._links[neighbour] = link._replace(channels=channels)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer_pull(self, request: GossipRequest, now: float) -> WireAnswer | None:
        """Answer a request, or return None if its sender is not a neighbour. Raises ExchangesPausedError."""
        self.check_not_paused()
        self.update_membership(request.entries, now)
        table, sender = self.router.table, request.sender
        if request.joined_at > table.epoch:
            return WireAnswer(None, table.epoch, [])
        if request.joined_at != table.joined_at(sender) or self.link(sender) is None:
            return None
        if request.is_gossip and self._gossips:
            theirs = self._knowledge[sender] = PeerKnowledge(Context.from_wire(request.pull.context), request.epoch)
            if not self._own_knowledge().includes(theirs):
                self._ahead.add(sender)
        return WireAnswer(self.model.answer(request.pull), table.epoch, table.since(request.epoch))

    def _own_knowledge(self) -> PeerKnowledge:
        """Return what this server knows. The context is live, not a copy."""
        return PeerKnowledge(self.model.context, self.router.table.epoch)

    def exchange(self, neighbour: int, is_gossip: bool = False) -> Exchange:
        """Start an exchange that pulls whatever this server is missing from a neighbour. Raises NotLinkedError."""
        link = self.link(neighbour)
        if link is None:
            raise NotLinkedError
        return Exchange(self, neighbour, link, is_gossip)

    def apply_answer(self, answer: GossipAnswer, now: float) -> None:
        """Log and apply a neighbour's answer. Duplicate and late answers are harmless.

        Raises ExchangesPausedError or an error from the log, in which case nothing has changed.
        """
        self.check_not_paused()
        if answer.pull is not None and self.model.would_change(answer.writes, answer.context):
            self._log.append(answer.pull.delta, self.model)
            self.model.apply(answer.writes, answer.context)
            self._ends_with_batch = False
            self._schedule_gossip(now)
        self.update_membership(answer.entries, now)

    def check_not_paused(self) -> None:
        """Raise ExchangesPausedError if a batch is in progress."""
        if self.batches.exchanges_paused:
            raise ExchangesPausedError

    # -- gossip --------------------------------------------------------------------------------------------

    def _schedule_gossip(self, now: float) -> None:
        """Schedule a gossip round, unless gossip is off."""
        if self._gossips:
            self._timer.record_update(now)

    @property
    def due(self) -> float | None:
        """The time at which to call `partners` again, possibly in the past; None if the server is idle."""
        return float("-inf") if self._ahead else self._timer.due()

    def partners(self, now: float) -> list[int]:
        """Return the neighbours to contact now: those that are ahead and, if the timer has expired, the tree.

        Neighbours whose last exchange failed come last, so that they do not delay the others.
        """
        targets: set[int] = set()
        failed: set[int] = set()
        due = self._timer.due()
        if due is not None and due <= now:
            self._timer.clear()
            targets = self.router.tree_neighbours() | self.first_contacts
            self.first_contacts = set()
            failed, self._failed = self._failed, set()
        ahead, self._ahead = self._ahead, set()
        self._must_pull |= ahead | failed
        return [*sorted((targets | ahead) - failed), *sorted(failed)]

    def gossip(self, neighbour: int) -> Exchange | None:
        """Start an exchange with a partner, or return None if neither side would gain. Raises NotLinkedError."""
        if neighbour not in self._must_pull and self.is_up_to_date(neighbour):
            return None
        exchange = self.exchange(neighbour, is_gossip=True)
        self._must_pull.discard(neighbour)
        return exchange

    def is_up_to_date(self, neighbour: int) -> bool:
        """Return whether a neighbour is known to have, or to be about to pull, everything that this server has."""
        known = self._knowledge.get(neighbour)
        return known is not None and known.includes(self._own_knowledge())

    def gossip_done(self, exchange: Exchange) -> None:
        """Record a completed exchange: the neighbour has now seen this server's context and epoch."""
        if self.link(exchange.neighbour) is not exchange.link:
            return
        known = self._knowledge.get(exchange.neighbour)
        if known is None or not known.includes(exchange.advertised):  # it may have advertised more in the meantime
            self._knowledge[exchange.neighbour] = exchange.advertised

    def gossip_failed(self, neighbour: int, now: float) -> None:
        """Record a failed exchange. It is retried after an interval if the link still exists."""
        if self.link(neighbour) is not None:
            self._failed.add(neighbour)
            self._schedule_gossip(now)


# -- exchanges that this server starts ---------------------------------------------------------------------


class Exchange:
    """The requesting side of one exchange. Create it with `Peer.exchange`."""

    def __init__(self, peer: Peer, neighbour: int, link: Link, is_gossip: bool) -> None:
        self.neighbour = neighbour
        self.link = link
        self.advertised = PeerKnowledge(peer.model.context.copy(), peer.router.table.epoch)
        """What this exchange tells the neighbour about this server's knowledge."""
        self._peer = peer
        self._pull = Pull(peer.model)
        self._is_gossip = is_gossip
        self._neighbour_epoch: int | None = None  # set if the neighbour has not heard of this server

    @property
    def done(self) -> bool:
        """Whether this server has everything that the neighbour held when it gave its last answer."""
        return self._pull.done

    def request(self) -> GossipRequest:
        """Return the next request. Raises ExchangesPausedError."""
        peer = self._peer
        peer.check_not_paused()
        server, table = peer.router.server, peer.router.table
        entries = [] if self._neighbour_epoch is None else table.since(self._neighbour_epoch)
        return GossipRequest(
            server, table.joined_at(server), self._is_gossip, table.epoch, entries, self._pull.request()
        )

    def receive(self, answer: GossipAnswer | None, now: float) -> None:
        """Log and apply the answer to the last request. None means that the other server has rejected the link.

        Raises NotLinkedError, ExchangesPausedError or an error from the log. Earlier answers remain applied.
        """
        if answer is None or self._peer.link(self.neighbour) is not self.link:
            raise NotLinkedError
        if answer.pull is not None:
            self._pull.receive(answer.pull)
            self._peer.apply_answer(answer, now)
        elif self._neighbour_epoch is None:
            self._neighbour_epoch = answer.epoch
        else:
            raise NotLinkedError  # it has already been sent the missing entries


class GossipLoop:
    """The scheduler of a server's gossip, which allows one exchange per neighbour at a time.

    Run each exchange that `next` returns, then call `done` or `failed`. While one waits on a slow link, `next` may be
    called again to start others.
    """

    def __init__(self, peer: Peer) -> None:
        self.in_flight: dict[int, Exchange] = {}
        """The unfinished exchanges, by neighbour."""
        self._peer = peer
        self._partners: deque[int] = deque()
        self._repeat: set[int] = set()  # neighbours that became due again during an exchange

    def next(self, now: float) -> Exchange | None:
        """Start the next exchange that is due, or return None. `Peer.due` says when to try again."""
        while True:
            if not self._partners:
                self._partners.extend(self._peer.partners(now))
                if not self._partners:
                    return None
            neighbour = self._partners.popleft()
            if neighbour in self.in_flight:
                self._repeat.add(neighbour)
                continue
            try:
                exchange = self._peer.gossip(neighbour)
            except NotLinkedError:
                continue  # the link has been cut in the meantime
            if exchange is not None:
                self.in_flight[neighbour] = exchange
                return exchange

    def done(self, exchange: Exchange) -> None:
        """Record that an exchange has completed."""
        self._peer.gossip_done(exchange)
        del self.in_flight[exchange.neighbour]
        if exchange.neighbour in self._repeat:
            self._repeat.discard(exchange.neighbour)
            self._partners.append(exchange.neighbour)

    def failed(self, exchange: Exchange, now: float) -> None:
        """Record that an exchange has failed: the neighbour was unreachable, a message was lost, or logging failed."""
        self._peer.gossip_failed(exchange.neighbour, now)
        del self.in_flight[exchange.neighbour]
        self._repeat.discard(exchange.neighbour)
