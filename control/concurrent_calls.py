"""Calls to many processes at once: send them all, and then wait for the answers."""

import selectors
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

from base.rpc import transport
from base.rpc.fair_deadline import CallDeadline
from base.rpc.stubs import Call
from base.system.deadline import Deadline

type Calls[R] = Mapping[int, tuple[transport.Remote, Call[R]]]
"""By id: a connection, and the call to send over it."""

type PendingCalls[R] = Mapping[int, transport.Pending[R] | transport.CallError]
"""By id: the call in flight, or the reason why it couldn't be sent."""


class CallResults[R](NamedTuple):
    """The results of calls, by server or client id. Each id is in exactly one of these collections."""

    answers: dict[int, R]
    unresponsive: set[int]
    """Those that missed the deadline. Their calls can be awaited again."""
    failures: dict[int, transport.CallError]
    interrupted: set[int]
    """Those whose calls were sent, but not waited for because of Ctrl-C."""


def send[R](calls: Calls[R]) -> PendingCalls[R]:
    """Send all these calls, without waiting for answers."""
    sent: dict[int, transport.Pending[R] | transport.CallError] = {}
    for node_id, (remote, call) in calls.items():
        try:
            sent[node_id] = remote.send(call)
        except transport.CallError as failure:
            sent[node_id] = failure
    return sent


def send_if_room[R](calls: Calls[R]) -> PendingCalls[R]:
    """Send calls as `send` does, but skip the processes that have left so many unread that sending could block."""
    return send({node_id: call for node_id, call in calls.items() if call[0].has_room})


def gather[R](calls: PendingCalls[R], deadline: Deadline) -> CallResults[R]:
    """Collect the answers that arrive before one shared deadline. Failures are returned, not raised.

    One slow process can use up the time of all, so nobody may be killed for missing it: see `await_answers`.
    """
    results, in_flight = _split(calls)
    for node_id, call in in_flight.items():
        with _recording_failure(results, node_id):
            results.answers[node_id] = call.wait(deadline)
    return results


def await_answers[R](
    calls: PendingCalls[R], seconds: float, depends_on: Callable[[int], list[int]] = lambda _: []
) -> CallResults[R]:
    """Give each process a `CallDeadline` of its own. They run concurrently. Failures are returned, not raised.

    *depends_on* maps an id to any further processes that its answer needs.
    """
    results, in_flight = _split(calls)

    def deadline_of(node_id: int) -> CallDeadline:
        awaited = in_flight[node_id].remote.awaited
        return CallDeadline(seconds, lambda: [*awaited(), *depends_on(node_id)])

    def read(node_id: int) -> bool:
        """Wait for one step, or for as long as bytes keep coming. Return whether the call has ended."""
        with _recording_failure(results, node_id):
            if not in_flight[node_id].poll(deadlines[node_id].next_step):
                return False
            results.answers[node_id] = in_flight[node_id].wait()
        del deadlines[node_id]
        return True

    deadlines = {node_id: deadline_of(node_id) for node_id in in_flight}
    for first in in_flight:
        while first in deadlines and not read(first):
            step = deadlines[first].next_step  # this has passed for all of them
            for node_id, deadline in [*deadlines.items()]:
                if not in_flight[node_id].has_input:
                    deadline.charge(step)
                if in_flight[node_id].has_input:  # it may be asleep only because nobody reads its answer
                    read(node_id)
                elif not deadline.remaining:
                    results.unresponsive.add(node_id)
                    del deadlines[node_id]
    return results


def await_failure[R](calls: PendingCalls[R], is_failure: Callable[[R], bool], seconds: float) -> bool:
    """Return True as soon as any call fails, or False once all have succeeded or nothing has come for *seconds*.

    The calls can be awaited again afterwards.
    """
    results, in_flight = _split(calls)
    with selectors.DefaultSelector() as waiting:
        for node_id, call in in_flight.items():
            waiting.register(call.remote.descriptor, selectors.EVENT_READ, node_id)
        while not results.failures and waiting.get_map() and (ready := waiting.select(seconds)):
            for key, _ in ready:
                with _recording_failure(results, key.data):
                    if in_flight[key.data].poll(0):
                        waiting.unregister(key.fd)
                        if is_failure(in_flight[key.data].receive()):
                            return True
    return bool(results.failures)


def _split[R](calls: PendingCalls[R]) -> tuple[CallResults[R], dict[int, transport.Pending[R]]]:
    """Return results that hold the calls that couldn't be sent, and the other calls."""
    failures = {node_id: call for node_id, call in calls.items() if isinstance(call, transport.CallError)}
    in_flight = {node_id: call for node_id, call in calls.items() if isinstance(call, transport.Pending)}
    return CallResults({}, set(), failures, set()), in_flight


@contextmanager
def _recording_failure[R](results: CallResults[R], node_id: int) -> Iterator[None]:
    try:
        yield
    except transport.UnresponsiveError:
        results.unresponsive.add(node_id)
    except transport.CallError as failure:
        results.failures[node_id] = failure
    except transport.CallInterruptedError:
        results.interrupted.add(node_id)
