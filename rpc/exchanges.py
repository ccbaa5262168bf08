"""The exchanges of a server with its neighbours: those of gossip, and those that stabilize asks for.

May live here: connections to neighbours; carrying exchanges out over them, when a thread goes on with one, and waiting
for that. May not: what an exchange does to the replica, and with whom to gossip (protocol/peer.py).

Theory of operation
-------------------
A link is logical. A connection for it is opened when it is first needed, and closed when the link is broken. Therefore
50 servers that are all linked to each other do not need 2,450 open connections.

Two threads carry out exchanges: the one that gossips, and the one that serves the master. Over a link without a shape,
an exchange goes on until it is done. Over one with a delay it has to wait, and its thread goes on with others meanwhile
(`delayed_calls.CallScheduler`). So each thread waits in one place only, which `end_waits` wakes up when a link has changed.

An exchange of stabilize goes on only while the master asks for it. So nothing crosses a link after stabilize has ended.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator, Iterable
from typing import Any, NamedTuple

import msgpack

from protocol.gossip_timer import GOSSIP_TIMEOUT_SECONDS
from protocol.peer import Exchange, GossipAnswer, GossipLoop, Link, NotLinkedError, Peer
from protocol.shaping import Delivery, LinkChannel
from rpc import delayed_calls, tracing, transport
from rpc.delayed_calls import AT_ONCE, CallScheduler

KEPT_CONNECTIONS = 8
"""How many connections at most a server keeps open between two rounds of gossip."""

STABILIZE_SLICE_SECONDS = 0.25
"""How long one `pull_from` goes on before it reports to the master that there is more to fetch."""

# -- connections -------------------------------------------------------------------------------------------


class Neighbours:
    """The connections of one thread."""

    def __init__(self, timeout: float, send: delayed_calls.Send) -> None:
        self.timeout = timeout
        self._send = send
        self._remotes: dict[int, tuple[Link, transport.Remote]] = {}

    def call(self, neighbour: int, link: Link, patient: bool, name: str, *args: Any) -> Generator[float, None, Any]:
        """Call the method *name* of a neighbour; returns its answer.

        If the link has a shape, this yields the times at which to go on. Each step blocks up to `timeout` seconds.
        Raises Failure. *patient*: as in `delayed_calls.call`.
        """
        try:
            if link.lanes is None:
                return self._remote(neighbour, link).call(name, *args)

            def connect() -> transport.Remote:
                return self._remote(neighbour, link)

            called = f"server {neighbour}"
            return (yield from delayed_calls.call(connect, link.lanes, self._send, patient, called, name, *args))
        except transport.CallError:
            known = self._remotes.get(neighbour)
            if known is not None and known[0] is link:
                known[1].close()
            raise

    def _remote(self, neighbour: int, link: Link) -> transport.Remote:
        """The connection for a link, which is opened if there is none. Raises Unreachable."""
        known = self._remotes.get(neighbour)
        if known is None or known[0] is not link or not known[1].alive:
            if known is not None:
                known[1].close()
            self._drop_dead()
            self._remotes[neighbour] = known = (link, transport.Remote(link.address, self.timeout))
        known[1].timeout = self.timeout
        return known[1]

    def _drop_dead(self) -> None:
        for neighbour, (_, remote) in list(self._remotes.items()):
            if not remote.alive:
                remote.close()
                del self._remotes[neighbour]

    def trim(self) -> None:
        """Close all connections if there are more of them than are worth keeping."""
        if len(self._remotes) > KEPT_CONNECTIONS:
            for _, remote in self._remotes.values():
                remote.close()
            self._remotes.clear()

    def abort(self, neighbour: int) -> None:
        """End the connection to a neighbour, even while a call is under way. May be called from any thread."""
        known = self._remotes.get(neighbour)
        if known is not None:
            known[1].abort()


# -- exchanges ---------------------------------------------------------------------------------------------


class Pulled(NamedTuple):
    """What has come of a `pull_from`."""

    left: tuple[int, ...]
    """The neighbours from which there is more to fetch."""
    lost: tuple[int, ...]
    """The neighbours that were silent or could not be reached."""
    refusal: str | None
    """Why the disk refused, or what was exhausted."""
    faulty: tuple[tuple[int, str], ...]
    """The neighbours that failed, each with a description."""


class Exchanges:
    """The exchanges that are under way, and the two threads' waiting for them."""

    def __init__(
        self,
        peer: Peer,
        lock: threading.Lock,
        timeout: float,
        refused: type[Exception],
        released: Callable[[], None],
        appended: Callable[[], None],
    ) -> None:
        """*lock* guards the peer. *timeout*: how long a neighbour may be silent, in seconds.

        *refused*: what the log raises if it does not take a record. The two functions are called with the lock held:
        *released* waits until no group holds exchanges, and *appended* is told that there may be a new record.
        """
        self._peer = peer
        self._lock = lock
        self._refused = refused
        self._released = released
        self._appended = appended
        self._for_master = Neighbours(timeout, self._send)
        self._pulls = CallScheduler()
        self._pulls_changed = threading.Condition(lock)
        self._for_gossip = Neighbours(min(timeout, GOSSIP_TIMEOUT_SECONDS), self._send)
        self._gossip = GossipLoop(peer)
        self._gossips = CallScheduler()
        self._wake = threading.Condition(lock)
        self._wakes_at = float("-inf")  # when the thread that gossips will wake up by itself

    # -- links ---------------------------------------------------------------------------------------------

    def abort(self, neighbour: int) -> None:
        """End the calls to a neighbour to which there is no link any more, and wake the threads that wait for others.

        The caller holds the lock.
        """
        self._for_gossip.abort(neighbour)
        self._for_master.abort(neighbour)
        self.end_waits()

    def end_waits(self) -> None:
        """Give up waiting for messages over links that are broken, or have another shape. The caller holds the lock."""
        self._wake.notify()
        self._pulls_changed.notify()

    def _is_over(self, exchange: Exchange) -> bool:
        """Whether the link that an exchange goes over is broken, or has another shape by now."""
        return self._peer.link(exchange.neighbour) is not exchange.link

    # -- an exchange ---------------------------------------------------------------------------------------

    def _carry_out(self, neighbours: Neighbours, exchange: Exchange, patient: bool) -> Generator[float, None, None]:
        """Carry out an exchange in steps; yields the times at which to go on.

        *patient*: as in `delayed_calls.call`. Raises Failure, NotLinked or what the log raises; what has been applied
        by then remains in effect.
        """
        while not exchange.done:
            with self._lock:
                self._released()
                asked = exchange.request()
            request = msgpack.packb(asked)
            packed = yield from neighbours.call(exchange.neighbour, exchange.link, patient, "pull", request)
            try:
                answer = None if packed is None else GossipAnswer.from_bytes(packed)
            except (TypeError, ValueError) as error:
                raise transport.RemoteError("a malformed answer") from error
            with self._lock:
                self._released()
                exchange.receive(answer, time.monotonic())
                self._appended()
                if tracing.on and answer is not None and answer.pull is not None and answer.writes:
                    tracing.event("learnt", neighbour=exchange.neighbour, delta=answer.pull[0], context=asked[5][0])
            yield AT_ONCE

    def _send(self, lane: LinkChannel, losses: int) -> Delivery:
        """Send a message over a link with a shape (`delayed_calls.Send`)."""
        with self._lock:
            return lane.send(time.monotonic(), losses)

    # -- stabilize -----------------------------------------------------------------------------------------

    def pull_from(self, neighbours: Iterable[int], patience: float) -> Pulled:
        """Fetch what these neighbours hold, or go on with that. Blocks for `STABILIZE_SLICE_SECONDS`, and a call.

        *patience*: how long each neighbour may be silent, in seconds.
        """
        self._for_master.timeout = patience
        deadline = time.monotonic() + STABILIZE_SLICE_SECONDS
        self._begin_pulls(neighbours)
        lost, faulty = [], []
        refusal = None
        while refusal is None and self._await_pull(deadline):
            ended, failure = self._pulls.step() or (None, None)
            if ended is None or failure is None or isinstance(failure, NotLinkedError):
                continue
            if isinstance(failure, transport.ResourceLimitError):
                refusal = f"no updates can be fetched from server {ended.neighbour}: {failure}"
            elif isinstance(failure, transport.RemoteError):
                faulty.append((ended.neighbour, str(failure)))
            elif isinstance(failure, transport.CallError):
                lost.append(ended.neighbour)
            elif isinstance(failure, self._refused):
                refusal = str(failure)
            else:
                raise failure
        return Pulled(self._pulls.neighbours, tuple(lost), refusal, tuple(faulty))

    def _begin_pulls(self, neighbours: Iterable[int]) -> None:
        """Begin those pulls from these neighbours that are not yet under way, and give up all others."""
        with self._lock:
            self._pulls.drop(lambda exchange: exchange.neighbour not in neighbours or self._is_over(exchange))
            for neighbour in neighbours:
                if neighbour not in self._pulls.neighbours and self._peer.link(neighbour) is not None:
                    exchange = self._peer.exchange(neighbour)
                    self._pulls.add(exchange, self._carry_out(self._for_master, exchange, patient=True))

    def _await_pull(self, deadline: float) -> bool:
        """Wait until one of the pulls can go on. Returns False if none does so before the deadline, or is left."""
        with self._lock:
            while True:
                self._pulls.drop(self._is_over)
                due, now = self._pulls.due, time.monotonic()
                if due is None or now > deadline:
                    return False
                if due <= now:
                    return True
                self._pulls_changed.wait(min(due, deadline) - now)

    # -- gossip --------------------------------------------------------------------------------------------

    def wake_up(self) -> None:
        """Wake the thread that gossips, if it would wake up too late by itself. The caller holds the lock."""
        due = self._peer.due
        if due is not None and due < self._wakes_at:
            self._wake.notify()

    def gossip_forever(self) -> None:
        """Gossip. Raises MemoryError; then an answer may be half applied."""
        while True:
            self._await_gossip()
            ended, failure = self._gossips.step() or (None, None)
            if ended is None:
                continue
            with self._lock:
                if failure is None:
                    self._gossip.done(ended)
                elif isinstance(failure, (transport.CallError, NotLinkedError, self._refused)):
                    self._gossip.failed(ended, time.monotonic())
                else:
                    raise failure

    def _await_gossip(self) -> None:
        """Wait until an exchange can go on, perhaps one that is begun now."""
        with self._wake:
            while True:
                now = time.monotonic()
                for over in self._gossips.drop(self._is_over):
                    self._gossip.failed(over, now)
                going_on = self._gossips.due
                if going_on is not None and going_on <= now:
                    return
                exchange = self._gossip.next(now)
                if exchange is not None:
                    self._gossips.add(exchange, self._carry_out(self._for_gossip, exchange, patient=False))
                    return
                if going_on is None:
                    self._for_gossip.trim()
                due = min((due for due in (self._peer.due, going_on) if due is not None), default=None)
                self._wakes_at = float("inf") if due is None else due
                self._wake.wait(None if due is None else max(0.0, due - time.monotonic()))
                self._wakes_at = float("-inf")
