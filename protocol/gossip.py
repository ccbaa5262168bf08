"""Whom a server gossips with, and what it knows about its neighbours.

This module does no I/O. protocol/gossip_loop.py starts the exchanges, which protocol/peer.py defines.

Theory of operation
-------------------
A server that has learned something new pulls from its neighbours in the spanning tree. (protocol/gossip_timer.py
decides when, and router.py builds the tree.) The request reveals the server's context. A neighbour that finds something
unknown there pulls in return, whether or not the server is in its own tree:

    A, which has accepted a put                   B
    | -- request(A's context) ----------------> |   finds an unknown dot in the context,
    | <- answer(what A is missing) ------------ |
    | <- request(B's context) ----------------- |   so it pulls in return
    | -- answer(the put) ---------------------> |   and later forwards the put in the same way

Each server remembers what its neighbours know, and skips exchanges that cannot transfer anything.
"""

from __future__ import annotations

from typing import NamedTuple

from model import Model
from protocol.gossip_timer import GossipTimer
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
        self._timer = GossipTimer(interval)
        self._ahead: set[int] = set()  # neighbours that have advertised something unknown to this server
        self._failed: set[int] = set()  # neighbours whose last exchange failed
        self._must_pull: set[int] = set()  # neighbours from `_ahead` or `_failed`, queued for an exchange
        self._knowledge: dict[int, PeerKnowledge] = {}  # neighbour -> what it knows or is about to pull
        self.first_contacts: set[int] = set()
        """The tree neighbours at the time of the join, until the first gossip round contacts them."""

    def membership_changed(self, has_just_joined: bool, now: float) -> None:
        """Record a change to the membership table.

        A server that holds writes gossips about every change, even outside its own spanning tree: the link may be in
        another server's tree, and the writes may need a new route. See the two rules in router.py.
        """
        if has_just_joined and self._is_on:
            self.first_contacts = self._router.tree_neighbours()
        if has_just_joined or self._model.largest_timestamp:
            self.schedule(now)

    def forget(self, neighbour: int) -> None:
        """Discard everything known about a neighbour whose link was removed."""
        self._knowledge.pop(neighbour, None)
        self._ahead.discard(neighbour)
        self._failed.discard(neighbour)
        self._must_pull.discard(neighbour)

    def requested_by(self, neighbour: int, theirs: PeerKnowledge) -> None:
        """Record a neighbour's gossip request, and pull in return if it reveals something unknown."""
        if self._is_on:
            self._knowledge[neighbour] = theirs
            if not self._own_knowledge().includes(theirs):
                self._ahead.add(neighbour)

    def _own_knowledge(self) -> PeerKnowledge:
        """Return what this server knows. The context is live, not a copy."""
        return PeerKnowledge(self._model.context, self._router.table.epoch)

    def schedule(self, now: float) -> None:
        """Schedule a gossip round, unless gossip is off."""
        if self._is_on:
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
            targets = self._router.tree_neighbours() | self.first_contacts
            self.first_contacts = set()
            failed, self._failed = self._failed, set()
        ahead, self._ahead = self._ahead, set()
        self._must_pull |= ahead | failed
        return [*sorted((targets | ahead) - failed), *sorted(failed)]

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
        self._failed.add(neighbour)
        self.schedule(now)
