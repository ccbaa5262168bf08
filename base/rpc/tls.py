"""Mutually authenticated TLS 1.3 connections between the processes of a run on several machines.

An address has the form `tls:IP:PORT`. Every process has a certificate from the run's own authority, and both sides
verify it. This replaces the peer check that Unix sockets provide.

An unauthenticated client costs a descriptor for a while, but no thread: the listener advances all handshakes without
blocking. Each may take `HANDSHAKE_SECONDS`, and the oldest is dropped beyond `MAX_HANDSHAKES`, so idle connections
can't lock anyone out.

Pitfalls that this module avoids:

- `SSLSocket.shutdown` drops the encryption and continues in plain text, so we call the plain socket's method.
- `poll` can't see bytes that TLS has already decrypted. TLS decrypts one record of at most `RECORD_BYTES` at a time,
  and stream.py always reads at least that much, so none are left behind.
- Session tickets would make a socket readable without any data, so none are sent.
- A connection closed by the peer shows only as `POLLRDHUP`, not as `POLLHUP` like a Unix socket.
- With OpenSSL 3.4 or later, a failed `send` or `recv` can leave its error in a per-thread queue. The next call that has
  to wait, on any connection, would raise it, so we clear the queue (https://github.com/python/cpython/issues/148594).
"""

import math
import os
import select
import socket
import ssl
import sys
from contextlib import ExitStack
from typing import NamedTuple

from base.formats.limits import HOST_TIMEOUT_SECONDS
from base.rpc.errors import ResourceLimitError, UnreachableError, UnresponsiveError, describe_error
from base.rpc.listener import Listener
from base.system.deadline import Deadline
from base.system.descriptors import wait_for

HANDSHAKE_SECONDS = 10.0
"""How long a client may take to authenticate."""

MAX_HANDSHAKES = 64
"""The limit on unfinished handshakes per listener."""

RECORD_BYTES = 16 << 10
"""The largest payload of a TLS record."""

MAX_KEEPALIVE_SECONDS = 32767
"""The kernel's limit for TCP_KEEPIDLE and TCP_KEEPINTVL."""

_NEEDS_LINUX = "runs on several machines need Linux, whose TCP options detect a lost host"


class Credentials(NamedTuple):
    """A process's TLS identity and the authority that it trusts, in PEM."""

    authority: bytes
    """The certificate of the run's own authority."""
    certificate: bytes
    key: bytes


class Endpoint(NamedTuple):
    """The TCP address of a process."""

    ip: str
    port: int


class _TlsSocket(ssl.SSLSocket):
    """A TLS socket that behaves like a plain non-blocking one, as stream.py expects."""

    def recv(self, buflen: int = 1024, flags: int = 0) -> bytes:
        try:
            return super().recv(min(buflen, RECORD_BYTES), flags)  # a larger buffer would be wasted
        except ssl.SSLWantReadError:
            raise BlockingIOError from None
        except OSError:
            self._clear_error_queue()
            raise

    def send(self, data: bytes | memoryview, flags: int = 0) -> int:  # type: ignore[override]
        try:
            return super().send(data, flags)
        except ssl.SSLWantWriteError:
            raise BlockingIOError from None
        except OSError:
            self._clear_error_queue()
            raise

    def _clear_error_queue(self) -> None:
        """Empty this thread's OpenSSL error queue. `ssl` has no call for that, but does it for each new TLS object."""
        self.context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), self.server_side)

    def shutdown(self, how: int) -> None:
        """Shut the connection down, even while another thread is waiting on it."""
        socket.socket.shutdown(self, how)


class _Contexts(NamedTuple):
    listening: ssl.SSLContext
    connecting: ssl.SSLContext


_contexts: _Contexts | None = None
_host_timeout = HOST_TIMEOUT_SECONDS


def use(credentials: Credentials, host_timeout: float = HOST_TIMEOUT_SECONDS) -> None:
    """Set the credentials and the host timeout for this process and its future forks. Raises OSError."""
    global _contexts, _host_timeout
    listening, connecting = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for context in (listening, connecting):
        context.check_hostname = False  # any peer with one of the run's certificates is acceptable
        context.verify_mode = ssl.CERT_REQUIRED
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.load_verify_locations(cadata=credentials.authority.decode("ascii"))
        _load(context, credentials)
        context.sslsocket_class = _TlsSocket
    listening.num_tickets = 0
    _contexts, _host_timeout = _Contexts(listening, connecting), host_timeout


def _load(context: ssl.SSLContext, credentials: Credentials) -> None:
    """Load a certificate and key through pipes: `ssl` only reads files, and the key must stay off the disk."""
    with ExitStack() as stack:
        paths = []
        for text in (credentials.certificate, credentials.key):
            reader, writer = os.pipe()
            stack.callback(os.close, reader)
            with open(writer, "wb") as file:
                file.write(text)  # fits in the pipe's buffer
            paths.append(f"/proc/self/fd/{reader}")
        context.load_cert_chain(*paths)


def _require_contexts() -> _Contexts:
    if _contexts is None:
        raise OSError("this run has no certificates")
    return _contexts


def endpoint_of(address: str) -> Endpoint:
    """Parse `tls:IP:PORT`. Raises ValueError."""
    ip, _, port = address.removeprefix("tls:").rpartition(":")
    if not ip or not 0 <= int(port) < 1 << 16:
        raise ValueError(f"not an address: {address}")
    return Endpoint(ip, int(port))


def _new_socket[S: socket.socket](kind: type[S], ip: str) -> S:
    return kind(socket.AF_INET6 if ":" in ip else socket.AF_INET, socket.SOCK_STREAM)


def _prepare(sock: socket.socket) -> None:
    """Disable Nagle's algorithm, and enable keepalives so that idle connections to a lost host eventually close.

    That takes four host timeouts, so `detect_loss` always notices the loss first.
    """
    if sys.platform != "linux":
        raise OSError(_NEEDS_LINUX)
    seconds = min(math.ceil(_host_timeout), MAX_KEEPALIVE_SECONDS)
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (socket.TCP_KEEPIDLE, seconds),
        (socket.TCP_KEEPINTVL, seconds),
        (socket.TCP_KEEPCNT, 3),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)


# -- listening ---------------------------------------------------------------------------------------------


class _Handshake(NamedTuple):
    sock: ssl.SSLSocket
    expiry: float


class TlsListener(Listener):
    """A listening socket that admits only clients with one of the run's certificates."""

    def __init__(self, *args: int, **kwargs: int | None) -> None:
        super().__init__(*args, **kwargs)  # type: ignore[arg-type]
        self._handshakes: dict[int, _Handshake] = {}
        """The unfinished handshakes by descriptor, oldest first."""
        self._clock = 0.0
        """The seconds spent waiting so far. Timeouts use this clock, which stops while the process is paused."""

    def admit(self) -> socket.socket:
        limit = self.gettimeout()
        until = math.inf if limit is None else self._clock + limit
        while True:
            for descriptor in self._wait_ready(until):
                if descriptor == self.fileno():
                    self._begin_handshake()
                elif descriptor in self._handshakes and self._advance(descriptor):
                    return self._handshakes.pop(descriptor).sock

    def _wait_ready(self, until: float) -> list[int]:
        """Drop expired handshakes, and wait for readable descriptors. Raises TimeoutError at *until*."""
        for descriptor, handshake in list(self._handshakes.items()):
            if handshake.expiry <= self._clock:
                self._drop(descriptor)
        if until <= self._clock:
            raise TimeoutError
        poller = select.poll()
        poller.register(self.fileno(), select.POLLIN)
        for descriptor in self._handshakes:
            poller.register(descriptor, select.POLLIN)
        wake_at = min([until, *(handshake.expiry for handshake in self._handshakes.values())])
        if wake_at == math.inf:
            return [fd for fd, _ in poller.poll()]
        deadline = Deadline(wake_at - self._clock)
        events = deadline.wait(lambda seconds: poller.poll(seconds * 1000))
        self._clock = wake_at - deadline.remaining
        return [fd for fd, _ in events]

    def _begin_handshake(self) -> None:
        try:
            sock = self.accept_any()
        except BlockingIOError:
            return  # the client has already disconnected
        if len(self._handshakes) >= MAX_HANDSHAKES:
            self._drop(next(iter(self._handshakes)))
        try:
            sock.setblocking(False)
            _prepare(sock)
            wrapped = _require_contexts().listening.wrap_socket(sock, server_side=True, do_handshake_on_connect=False)
        except OSError:
            sock.close()  # the peer has already gone
            return
        self._handshakes[wrapped.fileno()] = _Handshake(wrapped, self._clock + HANDSHAKE_SECONDS)

    def _advance(self, descriptor: int) -> bool:
        """Advance a handshake and return whether it is complete. A failed one is dropped."""
        try:
            self._handshakes[descriptor].sock.do_handshake()
        except ssl.SSLWantReadError, ssl.SSLWantWriteError:
            return False  # our writes always fit in a new connection's buffer, so we only poll for reading
        except OSError, ValueError:
            self._drop(descriptor)
            return False
        return True

    def _drop(self, descriptor: int) -> None:
        self._handshakes.pop(descriptor).sock.close()

    def close(self) -> None:
        """Close the listener and its unfinished handshakes."""
        for descriptor in [*self._handshakes]:
            self._drop(descriptor)
        super().close()


def listen(address: str) -> TlsListener:
    """Listen at *address*, where port 0 means any free port. Raises OSError."""
    try:
        ip, port = endpoint_of(address)
    except ValueError as error:
        raise OSError(str(error)) from error
    _require_contexts()
    listener = _new_socket(TlsListener, ip)
    try:
        listener.bind((ip, port))
        listener.listen(128)
        os.set_blocking(listener.fileno(), False)  # a connection may be gone before it is accepted
    except OSError:
        listener.close()
        raise
    listener.address = f"tls:{ip}:{listener.getsockname()[1]}"
    return listener


# -- connecting --------------------------------------------------------------------------------------------


def connect(address: str, timeout: float) -> socket.socket:
    """Connect to *address* and authenticate, within *timeout* seconds.

    Raises UnreachableError or ResourceLimitError. Raises UnresponsiveError if the peer's kernel accepts the connection
    but the handshake times out, as with any other call to a frozen process.
    """
    deadline = Deadline(timeout)
    try:
        ip, port = endpoint_of(address)
        contexts = _require_contexts()
        plain = _new_socket(socket.socket, ip)
    except ValueError as error:
        raise UnreachableError(describe_error(error)) from error
    except OSError as error:  # no descriptor is left
        raise ResourceLimitError(f"can't open a connection: {describe_error(error)}") from error
    try:
        _connect_tcp(plain, Endpoint(ip, port), deadline)
        _prepare(plain)
        sock = contexts.connecting.wrap_socket(plain, do_handshake_on_connect=False)
    except OSError as error:
        plain.close()
        raise UnreachableError(describe_error(error)) from error
    try:
        _shake_hands(sock, deadline)
        sock.settimeout(timeout)
    except TimeoutError as error:
        sock.close()
        raise UnresponsiveError(timeout) from error
    except (OSError, ValueError) as error:
        sock.close()
        raise UnreachableError(describe_error(error)) from error
    return sock


def try_connect(endpoint: Endpoint, timeout: float) -> OSError | None:
    """Open and close a plain TCP connection. Return the error if that fails."""
    try:
        with _new_socket(socket.socket, endpoint.ip) as sock:
            _connect_tcp(sock, endpoint, Deadline(timeout))
    except OSError as error:
        return error
    return None


def _connect_tcp(sock: socket.socket, endpoint: Endpoint, deadline: Deadline) -> None:
    sock.setblocking(False)
    try:
        sock.connect(endpoint)
    except BlockingIOError:
        _wait_for(sock, select.POLLOUT, deadline)
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code)) from None


def _shake_hands(sock: ssl.SSLSocket, deadline: Deadline) -> None:
    while True:
        try:
            sock.do_handshake()
            return
        except ssl.SSLWantReadError:
            _wait_for(sock, select.POLLIN, deadline)
        except ssl.SSLWantWriteError:
            _wait_for(sock, select.POLLOUT, deadline)


def _wait_for(sock: socket.socket, event: int, deadline: Deadline) -> None:
    if not deadline.wait(lambda seconds: wait_for(sock.fileno(), event, seconds)):
        raise TimeoutError("timed out")


def detect_loss(sock: socket.socket, seconds: float) -> None:
    """Make the kernel close a connection after the other machine has been unresponsive for about *seconds*.

    The other kernel answers the probes, so a frozen process doesn't count as lost. Don't use this on connections that
    carry data: it would also drop a peer that is slow to read a large message.
    """
    if sys.platform != "linux":
        raise OSError(_NEEDS_LINUX)
    for option, value in (
        (socket.TCP_KEEPIDLE, 1),
        (socket.TCP_KEEPINTVL, 1),
        (socket.TCP_USER_TIMEOUT, round(seconds * 1000)),  # overrides TCP_KEEPCNT, which can't exceed 127
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
