"""Listening, connecting, serving and calling, with time limits: what the processes use of this folder.

May live here: addresses, who may connect, the loops that serve, the calling end, and their threads. May not: what
happens within a connection (rpc/connection.py), and the meaning of what is sent.

Theory of operation
-------------------
An *address* is an opaque string, made by `new_address` and understood only here: `unix:PATH`, or `tls:IP:PORT` for a
process on another machine (rpc/tls.py). A path may be longer than the system allows for a socket. In that case its
folder is opened for the moment, and the path leads through that descriptor.

Connections are accepted only from processes of the same run: the master, and those in the session that the spawner
leads. Anybody else finds the connection closed at once, and costs no thread and no memory.

`accept_forever` gives each connection a thread of its own, which carries out one call after another. `Remote` is
the calling end. A connection belongs to one thread at each end: RPyC lets threads share one, but they can then
miss each other's replies. Nobody calls back over a connection that is being served.

A process that has no room for another thread, or no memory, gives this reason before it closes the connection. This
*farewell* is an error that counts as the answer to every call that is under way or follows.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import struct
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NoReturn

from rpc import tls, tracing
from rpc.connection import (
    ENDED,
    MAX_MESSAGE,
    CallError,
    CallInterruptedError,
    ClosedByPeerError,
    Connection,
    Listener,
    RemoteError,
    Reply,
    ResourceLimitError,
    Service,
    StalledError,
    UnreachableError,
    UnresponsiveError,
    check_interrupt,
    farewell_message,
    interrupt_by,
    interrupt_taken,
    why,
)
from rpc.deadline import Deadline

__all__ = [  # what the processes need of rpc/connection.py, besides what stands here
    "ENDED",
    "MAX_MESSAGE",
    "CallError",
    "CallInterruptedError",
    "Listener",
    "RemoteError",
    "ResourceLimitError",
    "Service",
    "UnreachableError",
    "UnresponsiveError",
    "check_interrupt",
    "interrupt_by",
    "interrupt_taken",
    "why",
]

# -- addresses -------------------------------------------------------------------------------------------

LONGEST_PATH = 103
"""The longest path of a Unix socket that every system accepts, in bytes."""

_PEERCRED = getattr(socket, "SO_PEERCRED", None)
WHO_CONNECTS: tuple[int, int] = (0, 2) if _PEERCRED is None else (socket.SOL_SOCKET, _PEERCRED)
"""The option of a Unix socket that begins with the process id of its peer (LOCAL_PEERPID on macOS)."""

BACKLOG_FULL = errno.ECONNREFUSED if sys.platform == "darwin" else errno.EAGAIN
"""How a non-blocking connect fails when the listener's backlog is full. macOS (`unp_connect` in xnu) reports a dead
listener the same way, but a watchdog unlinks the socket of its dead server, which stops the retries."""

CONNECT_RETRY_SECONDS = 0.02

TLS = "tls:"
"""How the address of a process that is reached over the network begins."""


def new_address(directory: str, name: str) -> str:
    """An address in *directory*, which only this user may enter. Its path may have any length.

    Where *directory* is the place `tls:IP`, the process is to be reached over the network: it gets a free port, and
    `Listener.address` says which.
    """
    if directory.startswith(TLS):
        return f"{directory}:0"
    return f"unix:{os.path.join(directory, name)}"


@contextmanager
def _path_of(address: str) -> Iterator[str]:
    """A path for the socket at *address* that is short enough for the system, within this block. Raises OSError."""
    path = address.removeprefix("unix:")
    if len(os.fsencode(path)) <= LONGEST_PATH:
        yield path
        return
    directory, name = os.path.split(path)
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{fd}/{name}"
    finally:
        os.close(fd)


def discard(address: str) -> None:
    """Remove the address of a process that has ended, if it still exists."""
    if not address.startswith(TLS):
        Path(address.removeprefix("unix:")).unlink(missing_ok=True)


class _UnixListener(Listener):
    """A listening socket that knows its path. (The system may have been given another path to it.)"""

    def admit(self) -> socket.socket:
        while True:
            sock = self.accept_any()
            if _is_of_this_run(sock):
                return sock
            sock.close()

    def withdraw(self) -> None:
        os.unlink(self.address.removeprefix("unix:"))
        self.close()


def listen(address: str) -> Listener:
    """A listener at *address*; connections are queued from now on. Raises OSError."""
    if address.startswith(TLS):
        return tls.listen(address)
    listener = _UnixListener(socket.AF_UNIX, socket.SOCK_STREAM)
    listener.address = address
    try:
        with _path_of(address) as path:
            listener.bind(path)
        listener.listen(128)
    except OSError:
        listener.close()
        raise
    return listener


def check_place(directory: str) -> None:
    """Raise OSError, with the reason, if processes can't reach each other through sockets in *directory*."""
    address = new_address(directory, "probe")
    try:
        with listen(address):
            connect(address, 1.0).close()
        os.unlink(address.removeprefix("unix:"))
    except (OSError, UnreachableError) as error:
        cause = error if isinstance(error, OSError) else error.__cause__
        number = cause.errno if isinstance(cause, OSError) else None
        reason = os.strerror(number) if number else str(error)
        raise OSError(number or errno.EIO, f"no sockets can be made there: {reason}", directory) from error


_master: int | None = None
_master_lives: int | None = None


def let_in(master: int | None, lives: int) -> None:
    """Accept connections from the process *master* as well as from this process's own session.

    *lives*: the read end of a pipe whose write end is closed when the master is gone.
    """
    global _master, _master_lives
    _master, _master_lives = master, lives


def _is_of_this_run(sock: socket.socket) -> bool:
    try:
        (pid,) = struct.unpack("i", sock.getsockopt(*WHO_CONNECTS, 4))
    except OSError as error:  # it has gone; or the system doesn't tell, and the folder alone keeps others out
        return error.errno != errno.ENOTCONN
    try:
        return pid == _master or (pid > 0 and os.getsid(pid) == os.getsid(0))
    except ProcessLookupError:
        return False  # it has already ended


def accept_only(listener: Listener) -> socket.socket:
    """Wait for the first connection, and accept no more. When this returns, the address has been removed.

    Raises SystemExit if the master (`let_in`) has ended before.
    """
    if _master_lives is not None:
        poller = select.poll()
        poller.register(listener, select.POLLIN)
        poller.register(_master_lives, select.POLLIN)
        if _master_lives in dict(poller.poll()):
            raise SystemExit  # there is nobody who could be told
    sock = listener.admit()
    listener.withdraw()
    return sock


def connect(address: str, timeout: float) -> socket.socket:
    """A socket that is connected to *address*. Blocks up to *timeout* seconds. Raises UnreachableError, Silent."""
    if address.startswith(TLS):
        return tls.connect(address, timeout)
    sock = Deadline(timeout).poll(lambda: _try_connect(address), CONNECT_RETRY_SECONDS)
    if sock is None:
        raise UnreachableError(os.strerror(BACKLOG_FULL))
    return sock


def _try_connect(address: str) -> socket.socket | None:
    """Connect to a Unix socket, or return None if its backlog is full. Raises UnreachableError."""
    try:
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    except OSError as error:  # out of descriptors
        raise ResourceLimitError(f"no connection can be opened: {error.strerror}") from error
    sock.setblocking(False)
    try:
        with _path_of(address) as path:
            sock.connect(path)
    except (OSError, ValueError) as error:  # ValueError: the path is invalid
        sock.close()
        if isinstance(error, OSError) and error.errno == BACKLOG_FULL:
            return None
        raise UnreachableError(why(error)) from error
    sock.setblocking(True)
    return sock


# -- serving -----------------------------------------------------------------------------------------------


STALL_SECONDS = 3600.0
"""How long a caller may neither take nor send a byte in the middle of a message. The limit is long, since the caller
may have been stopped, or be busy; but a caller that never completes a message loses the connection in the end."""


def accept_forever(listener: Listener, make_service: Callable[[], Service]) -> NoReturn:
    """Serve each connection in a daemon thread, with a service of its own. If there is no room, say so to the peer."""
    while True:
        sock = listener.admit()
        try:
            start_thread(serve, sock, make_service())
        except (ResourceLimitError, MemoryError) as error:
            farewell(sock, error)


def start_thread(target: Callable[..., object], *args: Any) -> None:
    """Run *target* in a daemon thread. Raises ResourceLimitError."""
    try:
        threading.Thread(target=target, args=args, daemon=True).start()
    except RuntimeError as error:
        raise ResourceLimitError(NO_THREAD) from error


NO_THREAD = (
    "no thread can be started: the system's limit on processes or on memory is reached (ulimit -u, ulimit -v, pids.max)"
)


def farewell(sock: socket.socket, error: BaseException) -> None:
    """Tell the other end of a connection why it is not (or no longer) served, and close it. Never blocks."""
    try:
        sock.setblocking(False)
        sock.send(farewell_message(error))
    except OSError:
        pass  # the other end has gone, or takes nothing
    sock.close()


def turn_away(listener: Listener, error: BaseException) -> None:
    """Tell the first process that connects within `TURN_AWAY_SECONDS` why nobody serves it. Blocks until then."""
    try:
        listener.settimeout(TURN_AWAY_SECONDS)
        farewell(listener.admit(), error)
    except OSError:
        pass  # no process has connected, or one was accepted before


TURN_AWAY_SECONDS = 5.0


def serve(sock: socket.socket, service: Service) -> None:
    """Carry out the calls that come over *sock*, one after another, until it is closed."""
    try:
        connection = Connection(sock, service, timeout=STALL_SECONDS)
        try:
            while True:
                connection.receive(None)
        except MemoryError as error:
            farewell(sock, error)
        finally:
            connection.close()
    except Exception:
        pass  # the connection has ended, or the peer has sent something that is not RPyC


def serve_polled(sock: socket.socket, service: Service) -> tuple[int, Callable[[], None]]:
    """Serve from a loop of the caller's own: (the descriptor to wait on, the function to call when it is readable).

    The function raises EOFError once the connection has ended.
    """
    connection = Connection(sock, service, timeout=STALL_SECONDS)

    def on_readable() -> None:
        try:
            while connection.receive(0):
                pass
        except MemoryError as error:
            farewell(sock, error)
            raise EOFError(why(error)) from error

    return connection.stream.fileno(), on_readable


# -- calling -----------------------------------------------------------------------------------------------


class Pending:
    """A call under way."""

    def __init__(self, remote: Remote, reply: Reply, name: str, traced: bool) -> None:
        self._remote = remote
        self._reply = reply
        self._name = name
        self._traced = traced
        self.stamp: tracing.Stamp | None = None
        """The stamp that came with the answer, in a traced run."""

    def wait(self, timeout: float | Deadline | None = None) -> Any:
        """The answer. Blocks at most *timeout* seconds, or up to the remote's own limit if that is None.

        Raises UnresponsiveError, Failure, RemoteError, Interrupted. After Silent and Interrupted one may wait again; that fails if
        the peer fell silent in the middle of a message.
        """
        answer = self.receive(timeout)
        self.arrived()
        return answer

    def receive(self, timeout: float | Deadline | None = None) -> Any:
        """The answer, as `wait` returns it, for rpc/delayed_calls.py, which holds it back and calls `arrived`."""
        if not isinstance(timeout, Deadline):
            timeout = Deadline(self._remote.timeout if timeout is None else timeout)
        answer = self._remote.wait_for(self._reply, timeout)
        if self._traced:
            self.stamp, answer = answer
        return answer

    def arrived(self) -> None:
        """Note in the trace that the answer has arrived."""
        if self.stamp is not None:
            tracing.called("answered", self._name, self.stamp)


class Remote:
    """The calling end of a connection, for one thread only; but `abort` may be called from any thread.

    A remote that has raised a Failure is closed for good, unless that was Silent or a RemoteError.
    """

    def __init__(self, address: str | socket.socket, timeout: float, traced: bool = True) -> None:
        """Connect to *address*, or take a connected socket. *timeout*: for each call, in seconds.

        *traced*: whether calls are in the trace, if the run is traced. Raises UnreachableError, Silent.
        """
        self._traced = traced
        self.timeout = timeout
        self.waiting = False
        """Whether somebody waits for an answer over it."""
        sock = connect(address, timeout) if isinstance(address, str) else address
        self.descriptor = sock.fileno()
        """The descriptor on which the end of the connection can be polled; valid until the connection is closed."""
        self._connection = Connection(sock, Service(), timeout)
        self._stream = self._connection.stream
        self._ended: CallError | None = None
        self.on_close: Callable[[], None] | None = None
        """Called once, when the connection is closed at this end, also by a call that has failed."""

    def call(self, name: str, *args: Any, timeout: float | None = None) -> Any:
        """Have the other side carry out its exposed method *name*, and wait for the answer, as `Pending.wait`."""
        return self.send(name, *args).wait(timeout)

    def send(self, name: str, *args: Any, stamp: tracing.Stamp | None = None) -> Pending:
        """Start a call without waiting for its answer. Blocks up to `timeout` if there is no room. Raises CallError.

        *stamp*: that of a call that has begun before (`tracing.stamp`).
        """
        traced = self._traced and tracing.on
        passed = (stamp or tracing.stamp("call", name), *args) if traced else args
        self._stream.stall_timeout = self.timeout
        try:
            reply = self._connection.call(name, passed)
        except EOFError as error:
            raise self._failure(self._last_words() or error) from error
        return Pending(self, reply, name, traced)

    def tell(self, name: str, *args: Any) -> None:
        """Start a call whose answer nobody waits for. Raises CallError.

        Reads the answers that have come meanwhile: if they were left unread, the other side would block in the end.
        """
        self.read_answers()
        self.send(name, *args)

    def read_answers(self) -> None:
        """Read the answers that have come. Doesn't wait for others. Raises CallError."""
        try:
            while self._connection.receive(0):
                pass
        except EOFError as error:
            raise self._failure(error) from error

    def ended(self) -> CallError:
        """Close a connection whose end `descriptor` has reported. Returns the reason, if the other side gave one."""
        return self._failure(self._last_words() or EOFError("the connection has ended"))

    def _last_words(self) -> EOFError | None:
        """Read what the other side sent before it ended the connection. Returns the farewell, if there is one."""
        try:
            while not self._stream.closed and self._connection.receive(0):
                pass
        except EOFError as error:
            return error
        return None

    def _failure(self, error: EOFError) -> CallError:
        self.close()
        if self._ended is None:
            kind = UnresponsiveError if isinstance(error, StalledError) else CallError
            self._ended = error.reason if isinstance(error, ClosedByPeerError) else kind(str(error))
        return self._ended

    def wait_for(self, reply: Reply, deadline: Deadline) -> Any:
        """Receive messages until *reply* has arrived, and return its value. Raises as `Pending.wait` does."""
        self._stream.stall_timeout = deadline.remaining
        self.waiting = True
        try:
            while not reply.is_there:
                if not deadline.wait(self._connection.receive):
                    raise UnresponsiveError("no answer in time")
        except EOFError as error:
            raise self._failure(error) from error
        except MemoryError:
            self.close()  # the rest of the message is lost
            raise
        finally:
            self.waiting = False
        if reply.has_failed:
            raise reply.value
        return reply.value

    @property
    def alive(self) -> bool:
        """Whether the connection is open, as far as the system knows; doesn't block."""
        return not self._stream.has_ended()

    def abort(self) -> None:
        """End the connection, even while another thread has a call under way."""
        self._stream.shutdown()

    def close(self) -> None:
        """End the connection; never blocks."""
        on_close, self.on_close = self.on_close, None
        if on_close is not None:
            on_close()
        self._connection.close()
