"""Serving and making calls: the interface that the other layers use for RPC.

Theory of operation
-------------------
`accept_forever` gives each connection its own thread, which runs one call after another. `Remote` is the calling end.
A connection belongs to one thread at each end: RPyC lets threads share one, but they can then miss each other's
replies. A service never calls back over the connection that it serves.

Every call has a timeout, which counts only the time in which the peer could have answered (base/rpc/fair_deadline.py).
A service has none: it waits for a stopped caller, even in the middle of a message, for as long as the connection lasts.

A process that runs out of threads or memory sends a *close reason* before it closes a connection. The caller raises
that error for every call in flight and every later one.
"""

import socket
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing
from typing import Any, NoReturn

from base.diagnostics import debugging, module_output, tracing
from base.rpc.addresses import connect, peer_pids
from base.rpc.connection import ClosedByPeerError, Connection, ProtocolError, ResultSlot, close_reason_frame
from base.rpc.errors import (
    CallError,
    RemoteError,
    ResourceLimitError,
    UnreachableError,
    UnresponsiveError,
    describe_error,
)
from base.rpc.fair_deadline import Awaited, CallDeadline
from base.rpc.interrupts import CallInterruptedError
from base.rpc.listener import Listener
from base.rpc.service import Service
from base.rpc.stream import HANGUP, StalledError
from base.rpc.stubs import Call
from base.system.deadline import TimeBudget

__all__ = [  # re-exported, so that making and serving calls needs only this module
    "HANGUP",
    "CallError",
    "CallInterruptedError",
    "Listener",
    "RemoteError",
    "ResourceLimitError",
    "Service",
    "UnreachableError",
    "UnresponsiveError",
    "describe_error",
]

# -- serving -----------------------------------------------------------------------------------------------


NO_THREAD = (
    "can't start a thread: the system's limit on processes or on memory is reached (ulimit -u, ulimit -v, pids.max)"
)

REFUSAL_SECONDS = 5.0


def accept_forever(listener: Listener, make_service: Callable[[], Service]) -> NoReturn:
    """Serve each connection in a daemon thread of its own, or tell the peer why that is impossible."""
    while True:
        sock = listener.admit()
        try:
            start_thread(serve, sock, make_service())
        except (ResourceLimitError, MemoryError) as error:
            close_with_reason(sock, error)


def start_thread(target: Callable[..., object], *args: Any) -> None:
    """Run *target* in a daemon thread. Raises ResourceLimitError."""

    def run() -> None:
        try:
            target(*args)
        finally:
            module_output.flush()

    try:
        threading.Thread(target=run, daemon=True).start()
    except RuntimeError as error:
        raise ResourceLimitError(NO_THREAD) from error


def close_with_reason(sock: socket.socket, error: BaseException) -> None:
    """Send a close reason and close the socket, without blocking."""
    try:
        sock.setblocking(False)
        sock.send(close_reason_frame(error))
    except OSError:
        pass  # the peer is gone, or isn't reading
    sock.close()


def refuse_first_caller(listener: Listener, error: BaseException) -> None:
    """Wait up to `REFUSAL_SECONDS` for one connection, and close it with *error* as the reason."""
    try:
        listener.settimeout(REFUSAL_SECONDS)
        close_with_reason(listener.admit(), error)
    except OSError:
        pass  # nobody connected, or the listener is already closed


def serve(sock: socket.socket, service: Service) -> None:
    """Run the calls that arrive on *sock*, in order, until it is closed."""
    with ExitStack() as stack:  # closes the connection only after a bug has been reported
        try:
            connection = stack.enter_context(closing(Connection(sock, service)))
            while True:
                connection.receive(None)
        except MemoryError as error:
            close_with_reason(sock, error)
        except EOFError, OSError, ProtocolError:
            pass  # the connection was closed, or the peer doesn't speak RPyC
        except Exception as error:
            debugging.report_bug(error)


def serve_polled(sock: socket.socket, service: Service) -> tuple[int, Callable[[], None]]:
    """Serve from the caller's own loop: return a descriptor, and a function to call when it is readable.

    The function raises EOFError once the connection is closed.
    """
    connection = Connection(sock, service)

    def on_readable() -> None:
        try:
            while connection.receive(0):
                pass
        except MemoryError as error:
            close_with_reason(sock, error)
            raise EOFError(describe_error(error)) from error

    return connection.stream.fileno(), on_readable


# -- calling -----------------------------------------------------------------------------------------------


class Pending[R]:
    """A call in flight."""

    def __init__(self, remote: Remote, reply: ResultSlot, name: str, traced: bool) -> None:
        self.remote = remote
        self._reply = reply
        self._name = name
        self._traced = traced
        self.stamp: tracing.Stamp | None = None
        """The stamp that came with the answer, in a traced run."""

    def wait(self, timeout: float | TimeBudget | None = None) -> R:
        """Wait for the answer, by default for the connection's timeout. Raises CallError, CallInterruptedError.

        After a timeout or an interrupt, the caller may wait again.
        """
        answer = self.receive(timeout)
        self.arrived()
        return answer

    def receive(self, timeout: float | TimeBudget | None = None) -> R:
        """Wait like `wait`, but leave it to the caller to call `arrived` after a simulated delay."""
        if not isinstance(timeout, TimeBudget):
            timeout = self.remote.new_deadline(timeout)
        reply = self.remote.wait_for(self._reply, timeout)
        answer: R
        self.stamp, answer = reply if self._traced else (None, reply)
        return answer

    def poll(self, seconds: float) -> bool:
        """Read until the answer is there, or nothing has come for *seconds*. Return whether `wait` would not block."""
        return self.remote.read_until(self._reply, seconds)

    @property
    def has_input(self) -> bool:
        """Whether the answer is there, or `poll` would find something to read."""
        return self._reply.has_arrived or self.remote.has_input

    def arrived(self) -> None:
        """Record the arrival of the answer in the trace."""
        if self.stamp is not None:
            tracing.called("answered", self._name, self.stamp)


class Remote:
    """The calling end of a connection. Only `abort` is thread-safe.

    A CallError closes it for good, except for UnresponsiveError and RemoteError.
    """

    def __init__(self, address: str | socket.socket, timeout: float) -> None:
        """Connect to *address*, or wrap a connected socket. Raises UnreachableError, UnresponsiveError.

        *timeout* applies to each call, in seconds.
        """
        self.timeout = timeout
        self.waiting = False
        """Whether a thread is waiting for an answer."""
        sock = connect(address, timeout) if isinstance(address, str) else address
        self.descriptor = sock.fileno()
        """The descriptor to poll for a hangup; valid until the connection is closed."""
        self.awaited: Awaited = peer_pids(sock).copy
        """The processes that an answer depends on. By default, this is the listener of a Unix socket."""
        self._connection = Connection(sock, Service())
        self._stream = self._connection.stream
        self._stream.new_deadline = self.new_deadline
        self._close_reason: CallError | None = None
        self.on_close: Callable[[], None] | None = None
        """Called once when this end is closed, including by a failed call."""

    def new_deadline(self, seconds: float | None = None) -> CallDeadline:
        """Return a deadline for the peer, by default with the connection's timeout."""
        return CallDeadline(self.timeout if seconds is None else seconds, self.awaited)

    def call[R](self, call: Call[R], timeout: float | None = None) -> R:
        """Send a call, and wait for the answer as `Pending.wait` does."""
        return self.send(call).wait(timeout)

    def send[R](self, call: Call[R], stamp: tracing.Stamp | None = None) -> Pending[R]:
        """Send a call without waiting for its answer. Blocks only if the socket's buffer is full. Raises CallError.

        *stamp* is the trace stamp of a call that started earlier and was delayed.
        """
        name, args = call[0], call[1:]
        passed = (stamp or tracing.stamp("call", name), *args) if tracing.on else args
        try:
            reply = self._connection.call(name, passed)
        except EOFError as error:
            raise self._close_with_error(self._drain() or error) from error
        return Pending(self, reply, name, tracing.on)

    def notify(self, call: Call[object]) -> None:
        """Send a call whose answer will be ignored. Raises CallError.

        Earlier answers are read first. Left unread, they would eventually block the peer.
        """
        self.read_answers()
        self.send(call)

    def read_answers(self) -> None:
        """Read the answers that have already arrived. Raises CallError."""
        try:
            while self._connection.receive(0):
                pass
        except EOFError as error:
            raise self._close_with_error(error) from error

    def close_after_hangup(self) -> CallError:
        """Close a connection that the peer has closed, and return the error, with its reason if it gave one."""
        return self._close_with_error(self._drain() or EOFError("the connection is closed"))

    def _drain(self) -> EOFError | None:
        """Read what the peer sent before closing, and return the resulting error, which may carry a close reason."""
        try:
            while not self._stream.closed and self._connection.receive(0):
                pass
        except EOFError as error:
            return error
        return None

    def _close_with_error(self, error: EOFError) -> CallError:
        self.close()
        if self._close_reason is None:
            failure = UnresponsiveError(self.timeout) if isinstance(error, StalledError) else CallError(str(error))
            self._close_reason = error.reason if isinstance(error, ClosedByPeerError) else failure
        return self._close_reason

    def wait_for(self, reply: ResultSlot, deadline: TimeBudget) -> Any:
        """Receive messages until *reply* has arrived, and return its value. Raises as `Pending.wait` does."""
        if not deadline.wait(lambda seconds: self.read_until(reply, seconds)):
            raise UnresponsiveError(deadline.seconds)
        if reply.has_failed:
            raise reply.value
        return reply.value

    def read_until(self, reply: ResultSlot, seconds: float) -> bool:
        """Receive messages until *reply* has arrived, or nothing has for *seconds*. Return whether it has arrived."""
        self.waiting = True
        try:
            while not reply.has_arrived and self._connection.receive(seconds):
                pass
        except EOFError as error:
            raise self._close_with_error(error) from error
        except MemoryError:
            self.close()  # the rest of the message is lost
            raise
        finally:
            self.waiting = False
        return reply.has_arrived

    @property
    def has_input(self) -> bool:
        """Whether there is something to read, if only the end of the connection."""
        return self._stream.has_input

    @property
    def has_room(self) -> bool:
        """Whether a short call can be sent without waiting for the peer."""
        return self._stream.has_room

    @property
    def alive(self) -> bool:
        """Whether both ends are still open, as far as the kernel knows."""
        return not self._stream.is_disconnected()

    def abort(self) -> None:
        """Shut the connection down, even while another thread has a call in flight."""
        self._stream.shutdown()

    def close(self) -> None:
        """Close the connection without blocking."""
        on_close, self.on_close = self.on_close, None
        if on_close is not None:
            on_close()
        self._stream.new_deadline = None  # a reference cycle would keep the buffers until the next collection
        self._connection.close()
