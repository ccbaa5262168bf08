"""Run a server's exchanges with its neighbours over real connections, for gossip and for stabilize.

Theory of operation
-------------------
A link is logical. Its connection is opened on first use and closed when the link is cut, so a full mesh of 50 servers
does not need 2,450 open connections.

Each exchange of gossip has its own thread, which ends with it. It may block while it connects, sends, receives or waits
out a delay, and no other exchange notices. The gossip thread only starts these threads.

The exchanges of stabilize run in the thread that serves the master, and advance only during the master's calls, so none
continues after stabilize has returned. On a link with a delay, that thread works on other exchanges in the meantime
(see `CallScheduler`).

Merging an answer takes longer the more siblings the server holds, so the merge is computed without the server's lock,
and then applied under it in one step: no get sees part of an answer. Answers are merged one at a time, or each would
make the others' work outdated.
"""

import math
import threading
import time
from collections.abc import Callable, Container, Generator, Iterable
from functools import partial

import msgpack

from base.diagnostics import debugging, module_output, tracing
from base.formats.messages import PullProgress, pack_context
from base.formats.wal import StorageError
from base.rpc import transport
from base.rpc.stubs import SERVER, Call
from node import delayed_calls
from node.delayed_calls import AT_ONCE, CallScheduler
from node.protocol.gossip_loop import GossipLoop
from node.protocol.peer import Exchange, ExchangeAbortedError, GossipAnswer, GossipRequest, Link, Peer
from node.protocol.shaping import Delivery, LinkChannel
from router import FEW_NEIGHBOURS
from vector_clock import VectorClock

MAX_IDLE_CONNECTIONS = FEW_NEIGHBOURS
"""The most connections that a server keeps open between gossip rounds."""

STABILIZE_SLICE_SECONDS = 0.25
"""How long `pull_from` works before it reports its progress to the master."""

# -- connections -------------------------------------------------------------------------------------------


class ConnectionPool:
    """Connections to neighbours. Calls to different neighbours may run in different threads."""

    def __init__(self, timeout: float, send: delayed_calls.Send) -> None:
        self.timeout = timeout
        self._send = send
        self._remotes: dict[int, tuple[Link, transport.Remote]] = {}

    def call[R](self, neighbour: int, link: Link, retransmit: bool, call: Call[R]) -> Generator[float, None, R]:
        """Call a neighbour's method and return the result. Raises CallError.

        On a shaped link, this generator yields the times at which to resume it, and resends lost messages if
        *retransmit* is true. Each step blocks for at most `timeout` seconds.
        """
        try:
            if link.channels is None:
                return self._remote(neighbour, link).call(call)
            connect, callee = partial(self._remote, neighbour, link), f"server {neighbour}"
            steps = delayed_calls.call(connect, link.channels, self._send, callee, call, retransmit=retransmit)
            return (yield from steps)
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
            self._remotes[neighbour] = cached = (link, transport.Remote(link.address, self.timeout))
        cached[1].timeout = self.timeout
        return cached[1]

    def trim(self, in_use: Container[int], limit: float) -> None:
        """Close the idle connections that are dead, or all idle ones if there are more than *limit*."""
        idle = {neighbour: remote for neighbour, (_, remote) in self._remotes.copy().items() if neighbour not in in_use}
        for neighbour, remote in idle.items():
            if len(idle) > limit or not remote.alive:
                remote.close()
                del self._remotes[neighbour]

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
        wait_for_batch: Callable[[], None],
        after_append: Callable[[], None],
    ) -> None:
        """Prepare to run exchanges for *peer*, which *lock* guards. Neighbours have *timeout* seconds to answer.

        Both callbacks run with the lock held: *wait_for_batch* blocks while a batch has exchanges paused, and
        *after_append* is called when the log may have grown.
        """
        self._peer = peer
        self._lock = lock
        self._merging = threading.Lock()  # taken before `_lock`
        self._wait_for_batch = wait_for_batch
        self._after_append = after_append
        self._for_master = ConnectionPool(timeout, self._send)
        self._pulls = CallScheduler()
        self._links_changed = threading.Condition(lock)
        self._for_gossip = ConnectionPool(timeout, self._send)
        self._gossip = GossipLoop(peer)
        self._gossip_error: Exception | None = None  # an unexpected exception from an exchange's thread
        self._is_gossip_paused = False
        self._cancelled: set[Exchange] = set()  # by a pause; their threads have not ended yet
        self._wake = threading.Condition(lock)
        self._wakes_at = float("-inf")  # when the gossip thread's current sleep ends

    # -- links ---------------------------------------------------------------------------------------------

    def abort(self, neighbour: int) -> None:
        """Abort all calls over a link that has been removed. The caller holds the lock."""
        self._for_gossip.abort(neighbour)
        self._for_master.abort(neighbour)
        self.end_waits()

    def end_waits(self) -> None:
        """Wake the exchanges that wait out a delay, in case their link has changed. The caller holds the lock."""
        self._links_changed.notify_all()

    def _is_stale(self, exchange: Exchange) -> bool:
        """Return whether an exchange has been cancelled, or its link has been cut or reshaped since it started."""
        return exchange in self._cancelled or self._peer.link(exchange.neighbour) is not exchange.link

    # -- an exchange ---------------------------------------------------------------------------------------

    def _run(self, exchange: Exchange, is_gossip: bool) -> Generator[float]:
        """Run an exchange step by step, yielding the times at which to resume.

        Raises CallError, ExchangeAbortedError or an error from the log. Earlier answers remain applied.
        """
        pool = self._for_gossip if is_gossip else self._for_master
        retransmit = not is_gossip  # gossip retries the whole exchange instead
        while not exchange.done:
            with self._lock:
                self._wait_for_batch()
                request = exchange.request()
            pull = Call(SERVER.exposed_pull, msgpack.packb(request))
            packed = yield from pool.call(exchange.neighbour, exchange.link, retransmit, pull)
            try:
                answer = None if packed is None else GossipAnswer.from_bytes(packed)
            except (TypeError, ValueError) as error:
                debugging.report_bug(error)
                raise transport.RemoteError("a malformed answer") from error
            with self._merging:
                plan = None if answer is None else self._peer.plan_merge(answer)
                with self._lock:
                    self._wait_for_batch()
                    if exchange in self._cancelled:
                        raise ExchangeAbortedError
                    if is_gossip:
                        self._gossip.check_not_redundant(answer)
                    before = self._peer.model.clock.read().vector
                    exchange.receive(answer, time.monotonic(), plan)
                    self._after_append()
                    if tracing.on and answer is not None:
                        self._trace(exchange.neighbour, request, answer, before)
            yield AT_ONCE

    def _trace(self, neighbour: int, request: GossipRequest, answer: GossipAnswer, before: VectorClock) -> None:
        """Record an answer if it brought writes, or changed the vector clock from *before*."""
        writes, _, carried = answer.delta
        clock = self._peer.model.clock.read().vector
        if answer.pull is not None and carried is not None and (writes or clock != before):
            tracing.event(
                "learnt",
                neighbour=neighbour,
                delta=answer.pull.delta,
                context=request.pull.context,
                carried=carried.vector.to_wire(),
                clock=clock.to_wire(),
            )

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
        self._for_master.trim(in_use=(), limit=math.inf)
        self._begin_pulls(neighbours)
        unreachable, faulty = [], []
        refusal = None
        while refusal is None and self._await_pull(deadline):
            ended, failure = self._pulls.step() or (None, None)
            if ended is None or failure is None or isinstance(failure, ExchangeAbortedError):
                continue
            if isinstance(failure, transport.ResourceLimitError):
                refusal = f"can't fetch updates from server {ended.neighbour}: {failure}"
            elif isinstance(failure, transport.RemoteError):
                faulty.append((ended.neighbour, str(failure)))
            elif isinstance(failure, transport.CallError):
                unreachable.append(ended.neighbour)
            elif isinstance(failure, StorageError):
                refusal = str(failure)
            else:
                raise failure
        with self._lock:
            context = pack_context(self._peer.model.context)
        return PullProgress(self._pulls.neighbours, tuple(unreachable), refusal, tuple(faulty), context)

    def _begin_pulls(self, neighbours: Iterable[int]) -> None:
        """Ensure that a pull from each of these neighbours is in flight, and drop all other pulls."""
        with self._lock:
            self._pulls.drop(lambda exchange: exchange.neighbour not in neighbours or self._is_stale(exchange))
            for neighbour in neighbours:
                if neighbour not in self._pulls.neighbours and self._peer.link(neighbour) is not None:
                    exchange = self._peer.exchange(neighbour)
                    self._pulls.add(exchange, self._run(exchange, is_gossip=False))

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
                self._links_changed.wait(min(due, deadline) - now)

    # -- gossip --------------------------------------------------------------------------------------------

    def wake_up(self) -> None:
        """Wake the gossip thread if gossip is due before its sleep ends. The caller holds the lock."""
        due = self._peer.gossip.due
        if due is not None and due < self._wakes_at:
            self._wake.notify()

    def pause_gossip(self) -> None:
        """Stop starting exchanges, and cancel those in flight. The caller holds the lock."""
        self._is_gossip_paused = True
        self._cancelled.update(self._gossip.in_flight.values())
        self.end_waits()

    def resume_gossip(self) -> None:
        """Start exchanges again after an interval, including the cancelled ones. The caller holds the lock."""
        if self._is_gossip_paused:
            self._peer.gossip.resumed(time.monotonic())
        self.release_gossip()

    def release_gossip(self) -> None:
        """End a pause without restarting the timers, so that overdue exchanges start now. The caller holds the lock."""
        self._is_gossip_paused = False
        self._wake.notify()

    def gossip_forever(self) -> None:
        """Start each exchange when it is due. If this raises, as for a MemoryError, an answer may be half applied."""
        while True:
            exchange = self._await_gossip()
            try:
                transport.start_thread(self._gossip_with, exchange)
            except transport.ResourceLimitError:
                self._end_gossip(exchange, has_failed=True)

    def _await_gossip(self) -> Exchange:
        """Wait until an exchange is due, and return it."""
        with self._wake:
            while self._gossip_error is None:
                self._wake.wait_for(lambda: not self._is_gossip_paused)
                exchange = self._gossip.next(time.monotonic())
                if exchange is not None:
                    return exchange
                due = self._peer.gossip.due
                self._wakes_at = float("inf") if due is None else due
                module_output.flush()
                self._wake.wait(None if due is None else max(0.0, due - time.monotonic()))
                self._wakes_at = float("-inf")
            raise self._gossip_error

    def _gossip_with(self, exchange: Exchange) -> None:
        """Run one exchange of gossip to its end, in a thread of its own."""
        try:
            for due in self._run(exchange, is_gossip=True):
                self._await_delay(exchange, due)
        except transport.CallError, ExchangeAbortedError, StorageError:
            self._end_gossip(exchange, has_failed=True)
        except Exception as error:
            with self._wake:
                self._gossip_error = error
                self._wake.notify()
        else:
            self._end_gossip(exchange, has_failed=False)

    def _await_delay(self, exchange: Exchange, due: float) -> None:
        """Wait until *due*. Raises ExchangeAbortedError as soon as the exchange is stale."""
        with self._links_changed:
            if self._links_changed.wait_for(lambda: self._is_stale(exchange), max(0.0, due - time.monotonic())):
                raise ExchangeAbortedError

    def _end_gossip(self, exchange: Exchange, has_failed: bool) -> None:
        """Record the end of an exchange, and wake the gossip thread in case another one with that neighbour is due."""
        with self._wake:
            self._cancelled.discard(exchange)
            if has_failed:
                self._gossip.failed(exchange, time.monotonic())
            else:
                self._gossip.done(exchange)
            self._for_gossip.trim(self._gossip.in_flight, MAX_IDLE_CONNECTIONS)
            self._wake.notify()
