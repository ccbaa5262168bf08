"""Calls over links with simulated delay and loss. node/protocol/shaping.py decides what happens to each message.

Theory of operation
-------------------
The caller delays both messages of a call: it sends the request when it is due to arrive, and holds the answer back
until that is due. The callee is therefore busy no longer than usual, and the call's timeout needn't allow for the link.

A call is a generator that yields the time at which to resume it, and holds no lock while suspended. During stabilize, a
server interleaves many calls in one thread (`CallScheduler`). Gossip has a thread per call. A client has only one call,
and blocks on it (`run_to_completion`). After Ctrl-C at the prompt, it thus keeps waiting for a slow link until the
master sends it another command.
"""

import select
import time
from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import NamedTuple

from base.diagnostics import tracing
from base.rpc import transport
from base.rpc.stubs import Call
from node.protocol.peer import Exchange
from node.protocol.shaping import Delivery, LinkChannel, LinkChannels

Send = Callable[[LinkChannel, int], Delivery]
"""Decides the delivery of a message that is sent now, given how often it was lost before (`LinkChannel.send`)."""

AT_ONCE = float("-inf")
"""The resume time of a step that needn't wait."""


class CallCancelledError(Exception):
    """A call was abandoned because a new request arrived."""


def call[R](
    connect: Callable[[], transport.Remote],
    channels: LinkChannels,
    send: Send,
    callee: str,
    request: Call[R],
    *,
    retransmit: bool,
) -> Generator[float, None, R]:
    """Make a call over a shaped link: yield resume times, and return the answer.

    *connect* is called when the request is due. Without *retransmit*, a lost message fails the call. *callee* names the
    peer in the trace. Raises as `Pending.wait` does; UnreachableError means that the call didn't run.
    """
    name = request[0]
    stamp = tracing.stamp("call", name) if tracing.on else None
    try:
        yield from _transmit(channels.calls, send, retransmit, partial(_trace, "call", name, callee, stamp))
    except transport.UnreachableError:
        raise
    except transport.CallError as failure:
        raise transport.UnreachableError(str(failure)) from failure
    pending = connect().send(request, stamp)
    answer = pending.receive()
    yield from _transmit(channels.answers, send, retransmit, partial(_trace, "answer", name, callee, pending.stamp))
    pending.arrived()
    return answer


def _transmit(channel: LinkChannel, send: Send, retransmit: bool, trace: Callable[[Delivery], None]) -> Iterator[float]:
    losses = 0
    while True:
        delivery = send(channel, losses)
        if tracing.on:
            trace(delivery)
        yield delivery.due
        if not delivery.lost:
            return
        if not retransmit:
            raise transport.CallError("a message was lost")
        losses += 1


def _trace(direction: str, name: str, callee: str, stamp: tracing.Stamp | None, delivery: Delivery) -> None:
    assert stamp is not None
    wait = max(0, round((delivery.due - time.monotonic()) * 1e9))
    event = "lost" if delivery.lost else "delayed"
    tracing.event(event, way=direction, name=name, peer=callee, number=stamp[1], wait=wait)


# -- one at a time -----------------------------------------------------------------------------------------


def run_to_completion[R](steps: Generator[float, None, R], connection_fd: int, cancel_fd: int) -> R:
    """Run a delayed call to completion and return its answer.

    The call fails if the peer closes *connection_fd*. Raises CallCancelledError if *cancel_fd* becomes readable.
    """
    poller = select.poll()
    poller.register(connection_fd, transport.HANGUP)
    poller.register(cancel_fd, select.POLLIN)
    try:
        due = next(steps)
        while True:
            remaining = due - time.monotonic()
            events = [descriptor for descriptor, _ in poller.poll(max(0, int(remaining * 1000)))]
            if cancel_fd in events:
                steps.close()
                raise CallCancelledError
            if connection_fd in events:
                due = steps.throw(transport.CallError("the connection is closed"))
            else:
                time.sleep(max(0.0, due - time.monotonic()))  # less than a millisecond, the unit of poll
                due = next(steps)
    except StopIteration as end:
        answer: R = end.value
        return answer


# -- many at a time ----------------------------------------------------------------------------------------


class _ScheduledExchange(NamedTuple):
    due: float
    exchange: Exchange
    steps: Generator[float]


class CallScheduler:
    """Interleaves the exchanges of one thread, at most one per neighbour."""

    def __init__(self) -> None:
        self._in_flight: dict[int, _ScheduledExchange] = {}

    @property
    def neighbours(self) -> tuple[int, ...]:
        """The neighbours with an exchange in flight."""
        return tuple(self._in_flight)

    def add(self, exchange: Exchange, steps: Generator[float]) -> None:
        """Schedule an exchange, whose *steps* yield resume times. The first step is due immediately."""
        self._in_flight[exchange.neighbour] = _ScheduledExchange(AT_ONCE, exchange, steps)

    @property
    def due(self) -> float | None:
        """When to call `step`, or None if nothing is in flight."""
        return min((entry.due for entry in self._in_flight.values()), default=None)

    def step(self) -> tuple[Exchange, Exception | None] | None:
        """Run the earliest step. If that finishes its exchange, return the exchange and its exception, if any."""
        neighbour = min(self._in_flight, key=lambda neighbour: self._in_flight[neighbour].due)
        _, exchange, steps = self._in_flight[neighbour]
        failure = None
        try:
            self._in_flight[neighbour] = _ScheduledExchange(next(steps), exchange, steps)
            return None
        except StopIteration:
            pass
        except Exception as error:
            failure = error
        del self._in_flight[neighbour]
        return exchange, failure

    def drop(self, is_obsolete: Callable[[Exchange], bool]) -> None:
        """Abort the obsolete exchanges."""
        for _, exchange, _ in [*self._in_flight.values()]:
            if is_obsolete(exchange):
                self._in_flight.pop(exchange.neighbour).steps.close()
