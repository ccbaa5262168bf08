"""A server without its sockets and threads: one replica with its log, its links, and what its neighbours know.

May live here: what a server does, and in which order (the log before the store, and the store before the answer); what
may cross a link, and when; which neighbour to gossip with next. May not: sockets, threads, locks, files or the time of
day. The log and the time are handed in. server.py calls this under one lock; the simulator (checking/simulator/) runs many peers
in one process.

Theory of operation
-------------------
A `Peer` consists of a `Model` (what the server holds) and a `Router` (what it knows of the links), with a log in front
of them. Every change of the replica is appended to the log first. If the log refuses it, the change does not happen.

Updates cross a link in an *exchange*, which this server starts and the neighbour answers:

    exchange = peer.exchange(neighbour)
    while not exchange.done:
        answer = the neighbour's answer_pull(exchange.request())
        exchange.receive(answer)

Both sides look up the link at each of these steps, each in its own copy of the book of links (router.py). An exchange
that was under way when its link was broken therefore transfers nothing more, even if the link has been made again since
then, because the new link is another object. While a group holds exchanges (protocol/batch.py), none of these steps
may be taken: the caller waits until `groups.held` is false.

*Gossip* is driven by news. protocol/gossip_timer.py says when a server passes it on, and router.py to which neighbours: those
in its spanning tree. The server pulls from them, and thereby shows each its own context. A neighbour that finds that it
lacks something pulls in turn, whether the other is in its own tree or not:

    A, which has taken a put                      B
    | -- request [A's context, …] ------------> |   finds a dot in the context that it does not know
    | <- answer: what A lacks ----------------- |
    | <- request [B's context, …] ------------- |   so it asks as well
    | -- answer: the put ---------------------> |   has news now, which it passes on in the same way

Each remembers what the other knows, so that no server starts an exchange that can't transfer anything new. `GossipLoop`
chooses the next exchange.

The same exchanges bring the copies of the book up to date. Each request has the number of the asking server's copy, and
the answer has the entries that this copy lacks. A neighbour with an older copy learns from the number that it lacks
something, as from a context, and asks in turn.

A server may be asked by one that was started after its copy was written, and that it therefore does not know. Then it
answers only with the number of its copy, and the other one repeats the request, with the entries that are missing:

    C, which was just started (book: 7)           A (book: 5)
    | -- request [C, started at 7, …] ----------> |   does not know C
    | <- answer [nothing, 5] -------------------- |
    | -- request [C, …, entries 6 and 7] -------> |   knows C, and where it answers, and that they are linked
    | <- answer [what C lacks, 7] --------------- |

A request that a server has sent before it was killed and started again is not answered, since it says when its sender
was started.

The record of a group remains the last one in the log until the group is *settled*. This is the case once the master has
released the group, or has asked for something else, since it can't take the group back after that. Nothing else changes
the replica before.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from formats import validation
from formats.messages import Operation, Write
from model import Decision, Model, Pull, pack_delta, unpack_delta
from protocol.batch import ANSWER_BYTES, ServerBatches
from protocol.gossip_timer import GossipTimer
from protocol.shaping import NO_SHAPE, LinkChannels, Shape
from router import ENTRIES, Router
from vector_clock import Context, Replica

# -- what crosses a link, and what changes are written to --------------------------------------------------


class Log(Protocol):
    """The log that changes are written to before they are made. `storage.Storage` is one."""

    def append(self, delta: bytes, source: Model, group: int | None = None) -> None:
        """Append *delta*, with the number of its *group* if it has one. If this raises, nothing has been appended.

        *source*: the replica before the change, in case the log has to be replaced by a snapshot.
        """

    def renew(self, source: Model) -> None:
        """Replace the log, which is no longer reliable, by a new one that holds all of *source*. May raise."""


class Link(NamedTuple):
    """A link to a neighbour. Links are compared by identity: one that was broken and made again is a different link."""

    started: int
    """When the neighbour was started (`router.Links.started`)."""
    address: str
    lanes: LinkChannels | None = None
    """How messages cross the link, if it has a shape."""


class NotLinkedError(Exception):
    """The two servers are not neighbours, according to at least one of them."""


class PeerKnowledge(NamedTuple):
    """What a server knows: the context of its replica, and the number of its copy of the book."""

    context: Context
    number: int

    def includes(self, other: PeerKnowledge) -> bool:
        """Whether whoever knows this knows the other, too."""
        return self.number >= other.number and self.context.includes(other.context)


class HeldError(Exception):
    """A step of an exchange was taken while a group holds exchanges. The caller should have waited."""


class GossipAnswer(NamedTuple):
    """A neighbour's answer to a request of an exchange."""

    pull: list[Any] | None
    """The model's answer: `[delta, cursor or nil]`; None if the neighbour does not know who asks."""
    writes: list[Write]
    context: Context | None
    number: int
    """The number of the neighbour's copy of the book."""
    entries: list[Any]
    """The entries of the book that the asking server lacks."""

    @classmethod
    def from_bytes(cls, packed: bytes) -> GossipAnswer:
        """The answer in these bytes: the packed result of `Peer.answer_pull`. Raises ValueError or TypeError."""
        pull, number, entries = validation.unpack(packed, _is_answer)
        return cls(pull, *(unpack_delta(pull[0]) if pull else ([], None)), number, entries)


def unpack_request(packed: bytes) -> list[Any]:
    """The request in these bytes: the packed result of `Exchange.request`. Raises ValueError for anything else."""
    request: list[Any] = validation.unpack(packed, _is_request)
    return request


def unpack_entries(packed: bytes) -> list[Any]:
    """Entries of the book in these bytes: the packed result of `Links.since`. Raises ValueError for anything else."""
    entries: list[Any] = validation.unpack(packed, _are_entries)
    return entries


_are_entries = validation.checker(ENTRIES)
_is_request = validation.checker(
    tuple[
        int,
        int,
        bool,
        int,
        ENTRIES,
        tuple[tuple[list[tuple[int, int, int]], list[tuple[int, int, list[int]]]], tuple[int, int, int] | None],
    ]
)
_is_answer = validation.checker(tuple[tuple[bytes, tuple[int, int, int] | None] | None, int, ENTRIES])


# -- the server --------------------------------------------------------------------------------------------


class Peer:
    """The state of one server. Only calls of the log may block. No two threads may use it at the same time.

    Times are in seconds of any clock that does not go backwards. What the log raises is passed on.
    """

    def __init__(
        self,
        replica: Replica,
        gossip_interval: float,
        batch_limit: int = ANSWER_BYTES,
        shape: Shape = NO_SHAPE,
        seed: int = 0,
    ) -> None:
        """*gossip_interval*: in seconds; 0 for a server that never gossips.

        *batch_limit*: the *answer_bytes* of `protocol.batch.ServerBatches`. *shape*: that of links that get no other.
        *seed*: what the delays and losses of all links are drawn from.
        """
        self.model = Model(replica)
        self.router = Router(replica.server)
        self.groups = ServerBatches(gossip_interval > 0, batch_limit)
        self._links: dict[int, Link] = {}  # those that have been needed so far
        self._shape = shape
        self._seed = seed
        self._lanes: dict[
            int, LinkChannels | None
        ] = {}  # neighbour -> how messages cross the link, also while there is none
        self._log: Log
        self._ends_with_batch = False  # whether the log ends with a group that the master may still take back
        self._gossips = gossip_interval > 0
        self._timer = GossipTimer(gossip_interval)
        self._ahead: set[int] = set()  # neighbours that have shown that they know something more than this server
        self._failed: set[int] = set()  # neighbours with which the last exchange has failed
        self.first_contacts: set[int] = set()
        """The tree neighbours at the time of the join, until the first gossip round contacts them."""
        self._last_put = 0  # the timestamp of the last put that this server accepted
        self._may_have_news: set[int] = set()  # neighbours of both kinds whose turn has come, but not yet the exchange
        self._knowledge: dict[int, PeerKnowledge] = {}  # neighbour -> what it knows, or will ask for

    # -- start ---------------------------------------------------------------------------------------------

    def recover(self, deltas: Iterable[bytes], damaged: bool) -> None:
        """Apply the deltas from the disk; to be called before anything else.

        *damaged*: whether some of them may be missing. If so, the contexts among them are ignored, since they may cover
        writes that are lost. Raises what `unpack_delta` raises.
        """
        for delta in deltas:
            writes, context = unpack_delta(delta, from_disk=True)
            self.model.apply(writes, None if damaged else context)

    def start(self, log: Log) -> None:
        """Append all changes to *log* from now on."""
        self._log = log

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, operations: Sequence[Operation], now: float, group: int | None = None) -> Decision:
        """Carry out operations in order, with one append to the log; returns what has come of them.

        *group*: the number of the group that they belong to. Raises what the log raises; then nothing has changed.
        """
        first = operations[0]
        if first.value is not None and first.timestamp < self._last_put:
            # This put has failed over from a batch, and arrives after later puts. The next dot would claim that it
            # happened after them, so it starts a new incarnation, named by its own unique timestamp.
            self.model.replica = Replica(self.router.server, first.timestamp)
        decision = self.model.decide(operations)
        if decision.writes:
            self._log.append(pack_delta(decision.writes), self.model, group)
            self.model.take(decision)
            self._last_put = decision.writes[-1].timestamp
            self._note_news(now)
        self._ends_with_batch = group is not None and bool(decision.writes)
        return decision

    def release_batch(self) -> None:
        """Settle the latest group, which is complete at all servers: exchanges may go on."""
        self.groups.release()
        self._ends_with_batch = False

    def renew_log(self) -> bool:
        """Replace the log after a sync has failed. Returns False if this must wait until a group is settled.

        In the new log, the writes of the group would not be separate from the others, so the master could not take them
        back.
        """
        if self._ends_with_batch:
            return False
        self._log.renew(self.model)
        return True

    # -- links ---------------------------------------------------------------------------------------------

    def learn_links(self, entries: Iterable[Any], now: float) -> None:
        """Bring the copy of the book up to date. When this returns, nothing crosses a link that is gone.

        Where there are writes to pass on, any change counts as news, also one about a link that is not part of this
        server's spanning tree: it may be part of the trees of others, and what was to cross it must go another way.
        """
        has_just_started = not self.router.links.number
        if self.router.links.learn(entries):
            if has_just_started and self._gossips:
                self.first_contacts = self.router.tree_neighbours()
            if has_just_started or self.model.largest_timestamp:
                self._note_news(now)
            for neighbour, link in [*self._links.items()]:
                if not self._is_there(neighbour) or link.started != self.router.links.started(neighbour):
                    self._forget(neighbour)

    def _is_there(self, neighbour: int) -> bool:
        return self.router.links.are_linked(self.router.server, neighbour)

    def _forget(self, neighbour: int) -> None:
        """Forget a link that is gone, and what the neighbour knew."""
        del self._links[neighbour]
        self._knowledge.pop(neighbour, None)
        self._ahead.discard(neighbour)
        self._failed.discard(neighbour)
        self._may_have_news.discard(neighbour)

    def link(self, neighbour: int) -> Link | None:
        """The link to a server; None if there is none."""
        if neighbour not in self._links and self._is_there(neighbour):
            links, lanes = self.router.links, self._lanes_to(neighbour)
            if lanes is not None:
                lanes.clear()
            self._links[neighbour] = Link(links.started(neighbour), links.address(neighbour), lanes)
        return self._links.get(neighbour)

    def _lanes_to(self, neighbour: int) -> LinkChannels | None:
        if neighbour not in self._lanes:
            self._lanes[neighbour] = LinkChannels.changed(None, self._shape, self._seed, self.router.server, neighbour)
        return self._lanes[neighbour]

    def shape(self, neighbour: int, shape: Shape) -> None:
        """Give the link to this neighbour a shape, now or when it is made.

        An exchange that is under way over a link whose shape changes has failed, as if its messages were lost.
        """
        known = self._lanes_to(neighbour)
        lanes = self._lanes[neighbour] = LinkChannels.changed(known, shape, self._seed, self.router.server, neighbour)
        link = self._links.get(neighbour)
        if link is not None and lanes is not known:
            self._links[neighbour] = link._replace(lanes=lanes)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer_pull(self, request: list[Any], now: float) -> list[Any] | None:
        """The answer to an `Exchange.request`: `[Model.answer or nil, the number of this copy of the book, entries]`.

        None if the server that asks is not a neighbour. Raises HeldError.
        """
        self._check_not_held()
        neighbour, started, is_gossip, number, entries, pull_request = request
        self.learn_links(entries, now)
        links = self.router.links
        if started > links.number:
            return [None, links.number, []]
        if started != links.started(neighbour) or self.link(neighbour) is None:
            return None
        if is_gossip and self._gossips:
            theirs = self._knowledge[neighbour] = PeerKnowledge(Context.from_wire(pull_request[0]), number)
            if not self._known().includes(theirs):
                self._ahead.add(neighbour)
        return [self.model.answer(pull_request), links.number, links.since(number)]

    def _known(self) -> PeerKnowledge:
        """What this server knows. It changes with the server; `Exchange` has a copy."""
        return PeerKnowledge(self.model.context, self.router.links.number)

    def exchange(self, neighbour: int, is_gossip: bool = False) -> Exchange:
        """A new exchange, which fetches what a neighbour has and this server lacks. Raises NotLinkedError."""
        link = self.link(neighbour)
        if link is None:
            raise NotLinkedError
        return Exchange(self, neighbour, link, is_gossip)

    def take_in(self, answer: GossipAnswer, now: float) -> None:
        """Log and apply a neighbour's answer. It does no harm to do this twice, or late.

        Raises HeldError, and what the log raises; then nothing has changed.
        """
        self._check_not_held()
        if answer.pull is not None and self.model.is_news(answer.writes, answer.context):
            self._log.append(answer.pull[0], self.model)
            self.model.apply(answer.writes, answer.context)
            self._ends_with_batch = False
            self._note_news(now)
        self.learn_links(answer.entries, now)

    def _check_not_held(self) -> None:
        if self.groups.held:
            raise HeldError

    # -- gossip --------------------------------------------------------------------------------------------

    def _note_news(self, now: float) -> None:
        """Note that something new has reached this server."""
        if self._gossips:
            self._timer.add_news(now)

    @property
    def due(self) -> float | None:
        """When to call `partners` again. A time in the past means at once, and None that there is nothing to do."""
        return float("-inf") if self._ahead else self._timer.due()

    def partners(self, now: float) -> list[int]:
        """The neighbours to gossip with now: those in the tree if news is due, and those that know something more.

        Neighbours with which the last exchange has failed come last, so that the others do not wait for them.
        """
        found: set[int] = set()
        failed: set[int] = set()
        due = self._timer.due()
        if due is not None and due <= now:
            self._timer.clear()
            found = self.router.tree_neighbours() | self.first_contacts
            self.first_contacts = set()
            failed, self._failed = self._failed, set()
        ahead, self._ahead = self._ahead, set()
        self._may_have_news |= ahead | failed
        return [*sorted((found | ahead) - failed), *sorted(failed)]

    def gossip(self, neighbour: int) -> Exchange | None:
        """A new exchange with a partner; None if it could bring nothing new to either side. Raises NotLinkedError."""
        if neighbour not in self._may_have_news and self._knows_all(neighbour):
            return None
        exchange = self.exchange(neighbour, is_gossip=True)
        self._may_have_news.discard(neighbour)
        return exchange

    def _knows_all(self, neighbour: int) -> bool:
        """Whether this neighbour knows everything that this server knows, or will ask for it by itself."""
        known = self._knowledge.get(neighbour)
        return known is not None and known.includes(self._known())

    def gossip_done(self, exchange: Exchange) -> None:
        """Note that an exchange of gossip is done: the neighbour has been shown what this server knows."""
        if self.link(exchange.neighbour) is not exchange.link:
            return
        known = self._knowledge.get(exchange.neighbour)
        if known is None or not known.includes(exchange.shown):  # it may have shown that it knows more
            self._knowledge[exchange.neighbour] = exchange.shown

    def gossip_failed(self, neighbour: int, now: float) -> None:
        """Note that an exchange of gossip has failed. If the link still exists, it is repeated after an interval."""
        if self.link(neighbour) is not None:
            self._failed.add(neighbour)
            self._note_news(now)


# -- exchanges that this server starts ---------------------------------------------------------------------


class Exchange:
    """The asking side of one exchange (`Peer.exchange` makes one)."""

    def __init__(self, peer: Peer, neighbour: int, link: Link, is_gossip: bool) -> None:
        self.neighbour = neighbour
        self.link = link
        self.shown = PeerKnowledge(peer.model.context.copy(), peer.router.links.number)
        """What the neighbour learns of what this server knows."""
        self._peer = peer
        self._pull = Pull(peer.model)
        self._is_gossip = is_gossip
        self._number: int | None = None  # that of the neighbour's copy of the book, if it did not know this server

    @property
    def done(self) -> bool:
        """Whether this server has everything that the neighbour held when it gave its last answer."""
        return self._pull.done

    def request(self) -> list[Any]:
        """The next request. Raises HeldError.

        It is `[who asks, when that was started, whether it is gossip, the number of its copy of the book, entries for a
        neighbour that does not know it, Pull.request]`.
        """
        peer = self._peer
        peer._check_not_held()
        server, links = peer.router.server, peer.router.links
        entries = [] if self._number is None else links.since(self._number)
        return [server, links.started(server), self._is_gossip, links.number, entries, self._pull.request()]

    def receive(self, answer: GossipAnswer | None, now: float) -> None:
        """Log and apply the answer to the last request; None is the answer of a server that is not a neighbour.

        Raises NotLinkedError, Held, and what the log raises. The earlier answers of the exchange remain in effect.
        """
        if answer is None or self._peer.link(self.neighbour) is not self.link:
            raise NotLinkedError
        if answer.pull is not None:
            self._pull.receive(answer.pull)
            self._peer.take_in(answer, now)
        elif self._number is None:
            self._number = answer.number
        else:
            raise NotLinkedError  # it was told already who asks


class GossipLoop:
    """The exchanges that a server starts of its own accord, at most one with each neighbour at a time.

    When `next` returns an exchange, carry it out, and then call `done` or `failed`. Over a link with a shape this takes
    a while, in which `next` may be called for further ones.
    """

    def __init__(self, peer: Peer) -> None:
        self.under_way: dict[int, Exchange] = {}
        """Neighbour -> the exchange with it that is under way."""
        self._peer = peer
        self._partners: deque[int] = deque()
        self._again: set[int] = set()  # neighbours whose turn has come again while an exchange with them is under way

    def next(self, now: float) -> Exchange | None:
        """Begin the next exchange that is due; None if none is due now (`Peer.due` is the time of the next)."""
        while True:
            if not self._partners:
                self._partners.extend(self._peer.partners(now))
                if not self._partners:
                    return None
            neighbour = self._partners.popleft()
            if neighbour in self.under_way:
                self._again.add(neighbour)
                continue
            try:
                exchange = self._peer.gossip(neighbour)
            except NotLinkedError:
                continue  # the link was broken meanwhile
            if exchange is not None:
                self.under_way[neighbour] = exchange
                return exchange

    def done(self, exchange: Exchange) -> None:
        """Note that an exchange is complete."""
        self._peer.gossip_done(exchange)
        del self.under_way[exchange.neighbour]
        if exchange.neighbour in self._again:
            self._again.discard(exchange.neighbour)
            self._partners.append(exchange.neighbour)

    def failed(self, exchange: Exchange, now: float) -> None:
        """Note that an exchange has failed: the neighbour was lost or silent, a message was, or the log has refused."""
        self._peer.gossip_failed(exchange.neighbour, now)
        del self.under_way[exchange.neighbour]
        self._again.discard(exchange.neighbour)
