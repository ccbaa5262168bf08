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
also paused while a batch is prepared: the caller must wait until `batches.exchanges_paused` is false.

node/protocol/gossip.py decides which exchanges a server starts by itself.

Membership
----------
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

Batches
-------
A batch (node/protocol/batches/) separates the steps of a change. `prepare_batch` decides and logs, and then
`commit_batch` applies or `discard_batch` truncates the log. In between, any other change is an error: it would take the
batch's dots, or follow its record in the log.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple, Protocol

from base.formats import validation
from base.formats.delta import Delta, pack_delta, unpack_delta
from base.formats.messages import Operation
from model import Decision, MergePlan, Model, Pull, PullAnswer, PullRequest
from node.protocol.batches.messages import ANSWER_BYTES
from node.protocol.batches.server_side import ServerBatch, ServerBatches
from node.protocol.gossip import Gossip, PeerKnowledge
from node.protocol.shaping import NO_SHAPE, LinkChannels, Shape
from router import Router, TableEntry
from vector_clock import Context, Replica

# -- the log, links and messages ---------------------------------------------------------------------------


class Log(Protocol):
    """The write-ahead log. `storage.Storage` implements it."""

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        """Append *delta*, tagged with its *batch* id if it has one. If this raises, the change must not be applied.

        *source* is the replica before the change, in case the log needs to be compacted into a snapshot.
        """

    def discard_batch(self, source: Model) -> None:
        """Remove the batch that was appended last. If this raises, the log may still hold it."""

    def renew(self, source: Model) -> None:
        """Replace an unreliable log with a new one that holds all of *source*. May raise."""


class Link(NamedTuple):
    """A link to a neighbour. Compare links by identity: a link that was cut and restored is a different link."""

    joined_at: int
    """The epoch at which the neighbour joined."""
    address: str
    channels: LinkChannels | None = None
    """The source of delays and losses, if the link is shaped."""


class ExchangeAbortedError(Exception):
    """An exchange has ended unfinished, through no fault of the neighbour. Gossip or stabilize may start another."""


class NotLinkedError(ExchangeAbortedError):
    """The two servers are not neighbours, according to at least one of them."""


class IdlePassError(ExchangeAbortedError):
    """A whole pass of partial answers has brought nothing new, so the next one might bring nothing either.

    This is normal if the neighbour's store changed during the pass. With a bug in replication, it ends an endless pull.
    """


class ExchangesPausedError(Exception):
    """The replica was used while a batch was prepared. The caller should have waited for its commit or discard."""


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
    @validation.decoder
    def from_bytes(cls, packed: bytes) -> GossipRequest:
        """Decode and validate a request. Raises ValueError."""
        request = cls(*validation.unpack(packed, _is_request))
        pull = PullRequest(*request.pull)
        _, cloud = pull.context
        Context.from_wire(((), cloud))  # checks the order of its ranges
        return request._replace(entries=list(map(TableEntry._make, request.entries)), pull=pull)


class WireAnswer(NamedTuple):
    """The answer to a `GossipRequest`, as it is sent."""

    pull: PullAnswer | None
    """None if the server that answers has not heard of the requester."""
    epoch: int
    """The epoch of the answering server's membership table."""
    entries: list[TableEntry]
    """The membership changes that the requester is missing."""


class GossipAnswer(NamedTuple):
    """A received `WireAnswer`, plus its unpacked delta."""

    pull: PullAnswer | None
    epoch: int
    entries: list[TableEntry]
    delta: Delta

    @classmethod
    @validation.decoder
    def from_bytes(cls, packed: bytes) -> GossipAnswer:
        """Decode and validate an answer. Raises ValueError or TypeError."""
        pull, epoch, rows = validation.unpack(packed, _is_answer)
        entries = list(map(TableEntry._make, rows))
        if pull is None:
            return cls(None, epoch, entries, Delta([]))
        pull = PullAnswer(*pull)
        return cls(pull, epoch, entries, unpack_delta(pull.delta))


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
        self.gossip = Gossip(self.model, self.router, gossip_interval)
        self.batches = ServerBatches()
        self._batch_limit = batch_limit
        self._links: dict[int, Link] = {}  # by neighbour, created on first use
        self._shape = shape
        self._seed = seed
        self._channels: dict[int, LinkChannels | None] = {}  # by neighbour; these outlast a cut
        self._log: Log

    # -- start ---------------------------------------------------------------------------------------------

    def recover(self, deltas: Iterable[bytes], corrupted: bool) -> None:
        """Replay the deltas from disk. Call this first. Raises ValueError or TypeError for a malformed delta.

        If the files were *corrupted*, stored contexts are ignored, because they may cover writes that were lost.
        """
        self.model.recover((unpack_delta(delta, from_disk=True) for delta in deltas), corrupted)

    def start(self, log: Log) -> None:
        """Append all changes to *log* from now on."""
        self._log = log

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, operations: Sequence[Operation], now: float) -> Decision:
        """Execute one or more operations in order, with a single append to the log.

        Raises ExchangesPausedError, LatePutError or an error from the log, in which case the store is unchanged.
        """
        self.check_not_paused()
        decision = self.model.decide(operations)
        self._log_puts(decision, None)
        self._apply(decision, now)
        return decision

    def _log_puts(self, decision: Decision, batch_id: int | None) -> None:
        if decision.writes:
            self._log.append(pack_delta(decision.writes), self.model, batch_id)

    def _apply(self, decision: Decision, now: float) -> None:
        if decision.writes:
            self.model.commit(decision)
            self.gossip.schedule(now)

    def renew_log(self) -> bool:
        """Replace the log after a failed fsync. Return False if this must wait because a batch is prepared.

        The new log is written from the replica, which does not hold the prepared writes yet.
        """
        if self.batches.exchanges_paused:
            return False
        self._log.renew(self.model)
        return True

    # -- batches -------------------------------------------------------------------------------------------

    def prepare_batch(self, batch: ServerBatch) -> None:
        """Decide the ready operations of a batch from `batches.open`, and fill in the replies that they complete.

        A complete batch is also logged, but not applied. The batch is aborted if its answers would be too large. If
        this raises as `execute` does, the caller must close the batch.
        """
        decision = self.model.decide(batch.take_ready(), batch.decision)
        replies = batch.record(decision)
        if batch.reply_bytes > self._batch_limit:
            batch.close()
            return
        if batch.is_complete:
            self._log_puts(decision, batch.batch_id)
            batch.is_logged = True
            batch.close()
        batch.replies |= {session: reply.pack() for session, reply in replies.items()}

    def commit_batch(self, batch_id: int, now: float) -> None:
        """Apply a prepared batch. Raises ValueError if it is not prepared."""
        decision = self.batches.close(batch_id)
        if decision is None:
            raise validation.rejection(ValueError(f"batch {batch_id} is not prepared"))
        self._apply(decision, now)
        self.batches.latest.decision = None

    def discard_batch(self, batch_id: int) -> None:
        """Make sure that a batch has no effect, however much of it has arrived.

        If the log raises, the batch stays prepared, so that its dots are not used again. The server must be killed.
        """
        decision = self.batches.close(batch_id)
        if decision is not None:
            if decision.writes:
                self._log.discard_batch(self.model)
            self.batches.latest.decision = None

    # -- links ---------------------------------------------------------------------------------------------

    def update_membership(self, entries: Iterable[TableEntry], now: float) -> None:
        """Apply changes to the membership table. After this, nothing crosses a link that was removed."""
        has_just_joined = not self.router.table.epoch
        if self.router.table.update(entries):
            self.gossip.membership_changed(has_just_joined, now)
            for neighbour, link in [*self._links.items()]:
                if not self._is_linked(neighbour) or link.joined_at != self.router.table.joined_at(neighbour):
                    self._forget_link(neighbour)

    def _is_linked(self, neighbour: int) -> bool:
        return self.router.table.are_linked(self.router.server, neighbour)

    def _forget_link(self, neighbour: int) -> None:
        """Discard a removed link and everything known about that neighbour."""
        del self._links[neighbour]
        self.gossip.forget(neighbour)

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
        if request.is_gossip:
            self.gossip.requested_by(sender, PeerKnowledge(Context.from_wire(request.pull.context), request.epoch))
        return WireAnswer(self.model.answer(request.pull), table.epoch, table.since(request.epoch))

    def exchange(self, neighbour: int, is_gossip: bool = False) -> Exchange:
        """Start an exchange that pulls whatever this server is missing from a neighbour. Raises NotLinkedError."""
        link = self.link(neighbour)
        if link is None:
            raise NotLinkedError
        return Exchange(self, neighbour, link, is_gossip)

    def plan_merge(self, answer: GossipAnswer) -> MergePlan:
        """Plan the merge of an answer, without the writes that another exchange has brought in the meantime.

        This changes nothing, and may run beside any method but `apply_answer`.
        """
        return self.model.plan_merge(self.model.context.not_covered(answer.delta.writes))

    def apply_answer(self, answer: GossipAnswer, now: float, plan: MergePlan | None = None) -> None:
        """Log and apply a neighbour's answer. Duplicate and late answers are harmless. See `Model.apply` for *plan*.

        Raises ExchangesPausedError or an error from the log, in which case nothing has changed.
        """
        self.check_not_paused()
        if answer.pull is not None and self.model.would_change(*answer.delta):
            self._log.append(answer.pull.delta, self.model)
            self.model.apply(*answer.delta, plan or self.plan_merge(answer))
            self.gossip.schedule(now)
        self.update_membership(answer.entries, now)

    def check_not_paused(self) -> None:
        """Raise ExchangesPausedError if a batch is prepared."""
        if self.batches.exchanges_paused:
            raise ExchangesPausedError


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
        """Return the next request. Raises ExchangesPausedError or IdlePassError."""
        peer = self._peer
        peer.check_not_paused()
        if self._pull.pass_was_idle:
            raise IdlePassError
        server, table = peer.router.server, peer.router.table
        entries = [] if self._neighbour_epoch is None else table.since(self._neighbour_epoch)
        return GossipRequest(
            server, table.joined_at(server), self._is_gossip, table.epoch, entries, self._pull.request()
        )

    def receive(self, answer: GossipAnswer | None, now: float, plan: MergePlan | None = None) -> None:
        """Log and apply the answer to the last request. None means that the other server has rejected the link.

        Raises NotLinkedError, ExchangesPausedError or an error from the log. Earlier answers remain applied.
        """
        if answer is None or self._peer.link(self.neighbour) is not self.link:
            raise NotLinkedError
        if answer.pull is not None:
            self._pull.receive(answer.pull)
            self._peer.apply_answer(answer, now, plan)
        elif self._neighbour_epoch is None:
            self._neighbour_epoch = answer.epoch
        else:
            raise NotLinkedError  # it has already been sent the missing entries
