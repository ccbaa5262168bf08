"""Addresses, and the sockets that listen at them or connect to them.

An *address* is `unix:PATH`, or `tls:IP:PORT` for a process on another machine (base/rpc/tls.py). Code outside base/rpc/
treats it as opaque. If a path is too long for a Unix socket, its directory is opened briefly and reached through
/proc/self/fd.

A listener accepts only processes of the same run: the master, and the members of the fork server's session. Any other
connection is closed at once, before it costs a thread or memory.
"""

import errno
import os
import select
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from base.rpc import tls
from base.rpc.errors import ResourceLimitError, UnreachableError, describe_error
from base.rpc.listener import Listener
from base.system.deadline import Deadline

MAX_SOCKET_PATH = 103
"""The longest path of a Unix socket that every system accepts, in bytes."""

_PEERCRED = getattr(socket, "SO_PEERCRED", None)
PEER_PID_OPTION: tuple[int, int] = (0, 2) if _PEERCRED is None else (socket.SOL_SOCKET, _PEERCRED)
"""The socket option whose value starts with the peer's process id (LOCAL_PEERPID on macOS)."""

BACKLOG_FULL = errno.ECONNREFUSED if sys.platform == "darwin" else errno.EAGAIN
"""How a non-blocking connect fails when the listener's backlog is full. macOS (`unp_connect` in xnu) reports a dead
listener the same way, but a watchdog unlinks the socket of its dead server, which stops the retries."""

CONNECT_RETRY_SECONDS = 0.02

TLS = "tls:"
"""The prefix of network addresses."""


def new_address(directory: str, name: str) -> str:
    """Return an address in *directory*, which must be private to this user.

    If *directory* is `tls:IP`, the listener gets a free port, which `Listener.address` then includes.
    """
    if directory.startswith(TLS):
        return f"{directory}:0"
    return f"unix:{os.path.join(directory, name)}"


@contextmanager
def _path_of(address: str) -> Iterator[str]:
    """Provide a path to the socket that is short enough for bind and connect. Raises OSError."""
    path = address.removeprefix("unix:")
    if len(os.fsencode(path)) <= MAX_SOCKET_PATH:
        yield path
        return
    directory, name = os.path.split(path)
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{fd}/{name}"
    finally:
        os.close(fd)


def discard(address: str) -> None:
    """Remove the socket file of a dead process, if it still exists."""
    if not address.startswith(TLS):
        Path(address.removeprefix("unix:")).unlink(missing_ok=True)


class _UnixListener(Listener):
    """A listening Unix socket."""

    def admit(self) -> socket.socket:
        while True:
            sock = self.accept_any()
            if _belongs_to_run(sock):
                return sock
            sock.close()

    def withdraw(self) -> None:
        os.unlink(self.address.removeprefix("unix:"))
        self.close()


def listen(address: str) -> Listener:
    """Start listening at *address*. Raises OSError."""
    if address.startswith(TLS):
        return tls.listen(address)
    listener = _UnixListener(socket.AF_UNIX, socket.SOCK_STREAM)
    listener.address = address
    try:
        with _path_of(address) as path:
            listener.bind(path)
        listener.listen(socket.SOMAXCONN)
    except OSError:
        listener.close()
        raise
    return listener


def check_socket_directory(directory: str) -> None:
    """Raise OSError if Unix sockets don't work in *directory*."""
    address = new_address(directory, "probe")
    try:
        with listen(address):
            connect(address, 1.0).close()
        os.unlink(address.removeprefix("unix:"))
    except (OSError, UnreachableError) as error:
        cause = error if isinstance(error, OSError) else error.__cause__
        number = cause.errno if isinstance(cause, OSError) else None
        reason = os.strerror(number) if number else str(error)
        raise OSError(number or errno.EIO, f"can't create sockets there: {reason}", directory) from error


_master: int | None = None
_master_sentinel: int | None = None


def allow_master(master: int | None, sentinel: int) -> None:
    """Accept connections from the process *master*, in addition to those from our own session.

    *sentinel* is the read end of a pipe that reaches end of file when the master exits.
    """
    global _master, _master_sentinel
    _master, _master_sentinel = master, sentinel


def _peer_pid(sock: socket.socket) -> int:
    return int(struct.unpack("i", sock.getsockopt(*PEER_PID_OPTION, 4))[0])


def peer_pids(sock: socket.socket) -> list[int]:
    """Return the id of the other process at the end of a Unix socket, if it is known, and otherwise nothing.

    At the connecting end, this is the process that last called `listen`.
    """
    try:
        pid = _peer_pid(sock) if sock.family == socket.AF_UNIX else 0
    except OSError:
        return []
    return [pid] if pid > 0 and pid != os.getpid() else []


def _belongs_to_run(sock: socket.socket) -> bool:
    try:
        pid = _peer_pid(sock)
    except OSError as error:  # the peer is gone, or the option is unsupported and the private directory must suffice
        return error.errno != errno.ENOTCONN
    try:
        return pid == _master or (pid > 0 and os.getsid(pid) == os.getsid(0))
    except ProcessLookupError:
        return False  # it has already exited


def accept_only(listener: Listener) -> socket.socket:
    """Accept one connection, then remove the address. Raises SystemExit if the master exits first."""
    if _master_sentinel is not None:
        poller = select.poll()
        poller.register(listener, select.POLLIN)
        poller.register(_master_sentinel, select.POLLIN)
        if _master_sentinel in dict(poller.poll()):
            raise SystemExit  # nobody is left to report to
    sock = listener.admit()
    listener.withdraw()
    return sock


def connect(address: str, timeout: float) -> socket.socket:
    """Connect to *address* within *timeout* seconds. Raises UnreachableError, UnresponsiveError."""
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
        raise ResourceLimitError(f"can't open a connection: {error.strerror}") from error
    sock.setblocking(False)
    try:
        with _path_of(address) as path:
            sock.connect(path)
    except (OSError, ValueError) as error:  # ValueError: the path is invalid
        sock.close()
        if isinstance(error, OSError) and error.errno == BACKLOG_FULL:
            return None
        raise UnreachableError(describe_error(error)) from error
    sock.setblocking(True)
    return sock
