"""Run a server's exchanges with its neighbours over real connections, for gossip and for stabilize.

Theory of operation
-------------------
A link is logical. Its connection is opened on first use and closed when the link is cut, so a full mesh of 50 servers
does not need 2,450 open connections.

Two threads run exchanges: the gossip thread, and the one that serves the master. On an unshaped link, an exchange runs
straight to completion. On a link with a delay, the thread works on other exchanges in the meantime (see
`CallScheduler`). Each thread therefore sleeps in just one place, where `end_waits` can wake it if a link changes.

The exchanges of stabilize advance only during the master's calls, so none continues after stabilize has returned.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator, Iterable
from typing import Any

import msgpack

from formats.messages import PullProgress
from protocol.gossip_loop import GossipLoop
from protocol.gossip_timer import GOSSIP_TIMEOUT_SECONDS
from protocol.peer import Exchange, GossipAnswer, Link, NotLinkedError, Peer
from protocol.shaping import Delivery, LinkChannel
from rpc import delayed_calls, tracing, transport
from rpc.delayed_calls import AT_ONCE, CallScheduler

MAX_IDLE_CONNECTIONS = 8
"""The most connections that a server keeps open between gossip rounds."""

STABILIZE_SLICE_SECONDS = 0.25
"""How long `pull_from` works before it reports its progress to the master."""

# -- connections -------------------------------------------------------------------------------------------


class ConnectionPool:
    """One thread's connections to its neighbours."""

    def __init__(self, timeout: float, send: delayed_calls.Send) -> None:
        self.timeout = timeout
        self._send = send
        self._remotes: dict[int, tuple[Link, transport.Remote]] = {}

    def call(self, neighbour: int, link: Link, retransmit: bool, name: str, *args: Any) -> Generator[float, None, Any]:
        """Call a neighbour's method and return the result. Raises CallError.

        On a shaped link, this generator yields the times at which to resume it, and resends lost messages if
        *retransmit* is true. Each step blocks for at most `timeout` seconds.
        """
        try:
            if link.channels is None:
                return self._remote(neighbour, link).call(name, *args)

            def connect() -> transport.Remote:
                return self._remote(neighbour, link)

            callee = f"server {neighbour}"
            return (yield from delayed_calls.call(connect, link.channels, self._send, retransmit, callee, name, *args))
        except transport.CallError:
            cached = self._remotes.get(neighbour)
            if cached is not None and cached[0] is link:
                cached[1].close()
            raise

    def _remote(self, neighbour: int, link: Link) -> transport.Remote:
        """Return the connection for a link, opening it if necessary. Raises UnreachableError."""
        cached = self._remotes.get(neighbour)
        if cached is None or cached[0] is not link or not cached[1].alive:
            if cached is not None:
                cached[1].close()
            self._drop_dead()
            self._remotes[neighbour] = cached = (link, transport.Remote(link.address, self.timeout))
        cached[1].timeout = self.timeout
        return cached[1]

    def _drop_dead(self) -> None:
        for neighbour, (_, remote) in list(self._remotes.items()):
            if not remote.alive:
                remote.close()
                del self._remotes[neighbour]

    def trim(self) -> None:
        """Close all connections if there are more than `MAX_IDLE_CONNECTIONS`."""
        if len(self._remotes) > MAX_IDLE_CONNECTIONS:
            for _, remote in self._remotes.values():
                remote.close()
            self._remotes.clear()

    def abort(self, neighbour: int) -> None:
        """Shut down the connection to a neighbour, even during a call. Safe to call from any thread."""
        cached = self._remotes.get(neighbour)
        if cached is not None:
            cached[1].abort()


# -- exchanges ---------------------------------------------------------------------------------------------


class Exchanges:
    """A server's exchanges in flight, and the loops that drive them."""

    def __init__(
        self,
        peer: Peer,
        lock: threading.Lock,
        timeout: float,
        log_error: type[Exception],
        wait_for_release: Callable[[], None],
        after_append: Callable[[], None],
    ) -> None:
        """Prepare to run exchanges for *peer*, which *lock* guards. Neighbours have *timeout* seconds to answer.

        *log_error* is the exception for a failed append. Both callbacks run with the lock held: *wait_for_release*
        blocks while a batch has exchanges paused, and *after_append* is called when the log may have grown.
        """
        self._peer = peer
        self._lock = lock
        self._log_error = log_error
        self._wait_for_release = wait_for_release
        self._after_append = after_append
        self._for_master = ConnectionPool(timeout, self._send)
        self._pulls = CallScheduler()
        self._pulls_changed = threading.Condition(lock)
        self._for_gossip = ConnectionPool(min(timeout, GOSSIP_TIMEOUT_SECONDS), self._send)
        self._gossip = GossipLoop(peer)
        self._gossips = CallScheduler()
        self._wake = threading.Condition(lock)
        self._wakes_at = float("-inf")  # when the gossip thread's current sleep ends

    # -- links ---------------------------------------------------------------------------------------------

    def abort(self, neighbour: int) -> None:
        """Abort all calls over a link that has been removed. The caller holds the lock."""
        self._for_gossip.abort(neighbour)
        self._for_master.abort(neighbour)
        self.end_waits()

    def end_waits(self) -> None:
        """Wake both threads so that they drop exchanges on cut or reshaped links. The caller holds the lock."""
        self._wake.notify()
        self._pulls_changed.notify()

    def _is_stale(self, exchange: Exchange) -> bool:
        """Return whether an exchange's link has been cut or reshaped since it started."""
        return self._peer.link(exchange.neighbour) is not exchange.link

    # -- an exchange ---------------------------------------------------------------------------------------

    def _run(self, pool: ConnectionPool, exchange: Exchange, retransmit: bool) -> Generator[float, None, None]:
        """Run an exchange step by step, yielding the times at which to resume.

        Raises CallError, NotLinkedError or an error from the log. Earlier answers remain applied.
        """
        while not exchange.done:
            with self._lock:
                self._wait_for_release()
                request = exchange.request()
            packed = yield from pool.call(exchange.neighbour, exchange.link, retransmit, "pull", msgpack.packb(request))
            try:
                answer = None if packed is None else GossipAnswer.from_bytes(packed)
            except (TypeError, ValueError) as error:
                raise transport.RemoteError("a malformed answer") from error
            with self._lock:
                self._wait_for_release()
                exchange.receive(answer, time.monotonic())
                self._after_append()
                if tracing.on and answer is not None and answer.pull is not None and answer.writes:
                    tracing.event(
                        "learnt", neighbour=exchange.neighbour, delta=answer.pull.delta, context=request.pull.context
                    )
            yield AT_ONCE

    def _send(self, channel: LinkChannel, losses: int) -> Delivery:
        """Decide the delivery of a message on a shaped link (implements `delayed_calls.Send`)."""
        with self._lock:
            return channel.send(time.monotonic(), losses)

    # -- stabilize -----------------------------------------------------------------------------------------

    def pull_from(self, neighbours: Iterable[int], timeout: float) -> PullProgress:
        """Start or continue pulling from these neighbours, each of which has *timeout* seconds to answer.

        Blocks for at most `STABILIZE_SLICE_SECONDS` plus one call.
        """
        self._for_master.timeout = timeout
        deadline = time.monotonic() + STABILIZE_SLICE_SECONDS
        self._begin_pulls(neighbours)
        unreachable, faulty = [], []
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
                unreachable.append(ended.neighbour)
            elif isinstance(failure, self._log_error):
                refusal = str(failure)
            else:
                raise failure
        with self._lock:
            context = msgpack.packb(self._peer.model.context.to_wire())
        return PullProgress(self._pulls.neighbours, tuple(unreachable), refusal, context, tuple(faulty))

    def _begin_pulls(self, neighbours: Iterable[int]) -> None:
        """Ensure that a pull from each of these neighbours is in flight, and drop all other pulls."""
        with self._lock:
            self._pulls.drop(lambda exchange: exchange.neighbour not in neighbours or self._is_stale(exchange))
            for neighbour in neighbours:
                if neighbour not in self._pulls.neighbours and self._peer.link(neighbour) is not None:
                    exchange = self._peer.exchange(neighbour)
                    self._pulls.add(exchange, self._run(self._for_master, exchange, retransmit=True))

    def _await_pull(self, deadline: float) -> bool:
        """Wait until a pull can resume. Return False if the deadline passes or no pull is left."""
        with self._lock:
            while True:
                self._pulls.drop(self._is_stale)
                due, now = self._pulls.due, time.monotonic()
                if due is None or now > deadline:
                    return False
                if due <= now:
                    return True
                self._pulls_changed.wait(min(due, deadline) - now)

    # -- gossip --------------------------------------------------------------------------------------------

    def wake_up(self) -> None:
        """Wake the gossip thread if gossip is due before its sleep ends. The caller holds the lock."""
        due = self._peer.gossip.due
        if due is not None and due < self._wakes_at:
            self._wake.notify()

    def gossip_forever(self) -> None:
        """Run the gossip loop. Raises MemoryError, after which an answer may be half applied."""
        while True:
            self._await_gossip()
            ended, failure = self._gossips.step() or (None, None)
            if ended is None:
                continue
            with self._lock:
                if failure is None:
                    self._gossip.done(ended)
                elif isinstance(failure, (transport.CallError, NotLinkedError, self._log_error)):
                    self._gossip.failed(ended, time.monotonic())
                else:
                    raise failure

    def _await_gossip(self) -> None:
        """Wait until an exchange can resume or a new one is due."""
        with self._wake:
            while True:
                now = time.monotonic()
                for stale in self._gossips.drop(self._is_stale):
                    self._gossip.failed(stale, now)
                resume_at = self._gossips.due
                if resume_at is not None and resume_at <= now:
                    return
                exchange = self._gossip.next(now)
                if exchange is not None:
                    self._gossips.add(exchange, self._run(self._for_gossip, exchange, retransmit=False))
                    return
                if resume_at is None:
                    self._for_gossip.trim()
                due = min((due for due in (self._peer.gossip.due, resume_at) if due is not None), default=None)
                self._wakes_at = float("inf") if due is None else due
                self._wake.wait(None if due is None else max(0.0, due - time.monotonic()))
                self._wakes_at = float("-inf")
