"""Whom a server gossips with, and what it knows about its neighbours.

This module does no I/O. node/protocol/gossip_loop.py starts the exchanges, which node/protocol/peer.py defines.

Theory of operation
-------------------
A server that has learned something new pulls from its *partners*. (node/protocol/gossip_timer.py decides when, and
router.py chooses the partners.) The request reveals the server's context. A neighbour that finds something unknown
there pulls in return, whether or not the server is one of its own partners:

    A, which has accepted a put                   B
    | -- request(A's context) ----------------> |   finds an unknown dot in the context,
    | <- answer(what A is missing) ------------ |
    | <- request(B's context) ----------------- |   so it pulls in return
    | -- answer(the put) ---------------------> |   and later forwards the put in the same way

Each server remembers what its neighbours know, and skips exchanges that cannot transfer anything. A failed exchange
is retried after an interval. Each neighbour has its own retry time, so a failing one never postpones the others.

Membership tables may be stale, so servers may disagree about their partners, or not know all their neighbours. Three
rules make gossip converge anyway:

1. A server that holds any write forwards every membership change, because its writes may now need another route.
2. A new server contacts the partners that it had *when it joined*, even if they have changed since. It was then linked
   to everyone, so they include a member of each group of servers that depends on it as a bridge.
3. A server with few neighbours contacts each of them at least once, so both ends of its links know of each other.

Empty servers do not forward changes, which keeps starting a large cluster cheap. docs/internals.md has the proof.
"""

from collections.abc import Set
from typing import NamedTuple

from model import Model
from node.protocol.gossip_timer import GossipTimer
from router import Router
from vector_clock import Context


class PeerKnowledge(NamedTuple):
    """A summary of what a server knows: its context and the epoch of its membership table."""

    context: Context
    epoch: int

    def includes(self, other: PeerKnowledge) -> bool:
        """Return whether this covers every write and membership change that *other* covers."""
        return self.epoch >= other.epoch and self.context.includes(other.context)


class Gossip:
    """One server's gossip state. Times are seconds on a monotonic clock."""

    def __init__(self, model: Model, router: Router, interval: float) -> None:
        """Create an idle state. An *interval* of 0 turns gossip off."""
        self._model = model
        self._router = router
        self._is_on = interval > 0
        self._interval = interval
        self._timer = GossipTimer(interval)
        self._pull_at: dict[int, float] = {}  # neighbour that is ahead or whose exchange failed -> when to pull from it
        self._must_pull: set[int] = set()  # neighbours from `_pull_at` that are queued for an exchange
        self._knowledge: dict[int, PeerKnowledge] = {}  # neighbour -> what it knows or is about to pull
        self.first_contacts: set[int] = set()
        """The partners at the time of the join, until the first round contacts them (rule 2)."""

    def membership_changed(self, has_just_joined: bool, now: float) -> None:
        """Record a change to the membership table."""
        if has_just_joined and self._is_on:
            self.first_contacts = {*self._router.partners()}
        self.schedule(now)

    def forget(self, neighbour: int) -> None:
        """Discard everything known about a neighbour whose link was removed."""
        self._knowledge.pop(neighbour, None)
        self._pull_at.pop(neighbour, None)
        self._must_pull.discard(neighbour)

    def requested_by(self, neighbour: int, theirs: PeerKnowledge) -> None:
        """Record a neighbour's gossip request, and pull in return if it reveals something unknown."""
        if self._is_on:
            self._knowledge[neighbour] = theirs
            if not self._own_knowledge().includes(theirs):
                # A retry keeps its time, or two servers with full disks would prompt each other without a pause.
                self._pull_at.setdefault(neighbour, float("-inf"))

    def _own_knowledge(self) -> PeerKnowledge:
        """Return what this server knows. The context is live, not a copy."""
        return PeerKnowledge(self._model.context, self._router.table.epoch)

    def schedule(self, now: float) -> None:
        """Schedule a gossip round, unless gossip is off."""
        if self._is_on:
            self._timer.record_update(now)

    def converged(self, shared: Context) -> None:
        """Cancel the pending round, unless this server has more than the context *shared* by its whole partition.

        All servers of the partition must also have the same membership table. Pulls that are due remain, because a
        neighbour may have announced a later write.
        """
        if shared.includes(self._model.context):
            self._timer.clear()
            self.first_contacts = set()

    def resumed(self, now: float) -> None:
        """Start the pending round's timer and all retries afresh, so that their times don't depend on a pause."""
        if self._timer.due() is not None:
            self._timer.clear()
            self._timer.record_update(now)
        self._pull_at = dict.fromkeys(self._pull_at, now + self._interval)

    @property
    def due(self) -> float | None:
        """The time at which to call `partners` again, possibly in the past; None if the server is idle."""
        return min((due for due in (self._timer.due(), *self._pull_at.values()) if due is not None), default=None)

    def partners(self, now: float) -> list[int]:
        """Return the neighbours to contact now: those with a pull that is due, and the partners if a round is due."""
        targets = {neighbour for neighbour, due in self._pull_at.items() if due <= now}
        for neighbour in targets:
            del self._pull_at[neighbour]
        self._must_pull |= targets
        due = self._timer.due()
        if due is not None and due <= now:
            self._timer.clear()
            targets |= self._partners_of_round() | self.first_contacts
            self.first_contacts = set()
        return sorted(targets)

    def _partners_of_round(self) -> Set[int]:
        if self._model.largest_timestamp:
            return self._router.partners()  # rule 1
        if self._router.has_few_neighbours:
            return {neighbour for neighbour in self._router.neighbours if not self.has_met(neighbour)}  # rule 3
        return frozenset()

    def has_met(self, neighbour: int) -> bool:
        """Return whether a neighbour is known to have heard of this server."""
        return neighbour in self._knowledge

    def is_up_to_date(self, neighbour: int) -> bool:
        """Return whether a neighbour is known to have, or to be about to pull, everything that this server has."""
        known = self._knowledge.get(neighbour)
        return known is not None and known.includes(self._own_knowledge())

    def needs_exchange(self, neighbour: int) -> bool:
        """Return whether either side would gain from an exchange with a partner."""
        return neighbour in self._must_pull or not self.is_up_to_date(neighbour)

    def started(self, neighbour: int) -> None:
        """Record that an exchange has started."""
        self._must_pull.discard(neighbour)

    def done(self, neighbour: int, advertised: PeerKnowledge) -> None:
        """Record a completed exchange: the neighbour has now seen what this server *advertised*."""
        known = self._knowledge.get(neighbour)
        if known is None or not known.includes(advertised):  # it may have advertised more in the meantime
            self._knowledge[neighbour] = advertised

    def failed(self, neighbour: int, now: float) -> None:
        """Record a failed exchange, which is retried after an interval."""
        self._pull_at[neighbour] = now + self._interval
