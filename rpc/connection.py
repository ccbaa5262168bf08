"""A connection of RPyC, made safe: how its bytes travel, which requests are answered, and how a call can fail.

May live here: what Daadkvs changes in RPyC's streams and connections, and accepting a connection at all. May not: who
may connect, threads (both in rpc/transport.py), and the meaning of what is sent.

RPyC's own stream waits without limit in the middle of a message, and copying makes its time quadratic in a message's
length. On this one, a peer that neither takes nor sends a byte of a message it has begun loses the connection once the
*stall_timeout* of the other side has run out. A message of absurd length is refused, and so is a compressed one, of which a
few bytes could swell to gigabytes.

Between messages, waiting can be interrupted by a byte on a descriptor (`interrupt_by`).

Only bytes, numbers, strings, None and tuples of these cross a connection, since they travel by value. Everything of
variable shape is packed with msgpack by the caller.

A method is called by its name, in one round trip from the first call on. (RPyC would first fetch the service, ask which
methods it has, and fetch one.) No other request has an effect. References to objects are refused, since using one would
mean calling back a peer that may never answer, perhaps while a lock is held. A method is carried out only if its
arguments match its annotations.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import time
from abc import abstractmethod
from collections.abc import Callable
from types import GenericAlias
from typing import Any, NoReturn, get_type_hints

import rpyc
from rpyc.core import brine, consts
from rpyc.core.channel import Channel as RpycChannel
from rpyc.core.stream import Stream

from formats import validation
from rpc import tracing
from rpc.deadline import Deadline

MAX_MESSAGE = 80 << 20
"""The longest message in bytes: the largest value, and room to spare."""

ENDED = getattr(select, "POLLRDHUP", select.POLLHUP)
"""By this event, poll reports that the other end of a connection is closed. (macOS has POLLHUP alone, which is enough
for Unix sockets. It must not be waited for there, since the system forgets it when data arrives.)"""

RECEIVE_BYTES = 64 << 10
"""How much is received at once. A larger buffer is handed out page by page, which takes 40 µs for each message."""

_NO_ROOM = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
NO_ROOM_SECONDS = 0.1
"""How long to wait before accepting again if no descriptor was left. The system does not report when there is one."""


# -- how a call can fail -----------------------------------------------------------------------------------


class CallError(Exception):
    """A call that has no answer: the connection ended while it was under way, so it may have been carried out."""


class UnreachableError(CallError):
    """No connection could be made, so the call was not carried out."""


class UnresponsiveError(CallError):
    """There was no answer in time, or the peer did not take the whole call; it may still carry the call out."""


class ResourceLimitError(UnreachableError):
    """No thread, process or descriptor was left for the call. It was not carried out; it may succeed later.

    The text says what there was no room for, and on which side.
    """


class RemoteError(CallError):
    """The other side failed as it never should, or its answer was not an answer to the call; the text says how."""


def why(error: BaseException) -> str:
    """A description of an error, in one line without its type."""
    if isinstance(error, MemoryError):
        return "no memory is left"
    text = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
    return text.partition("\n")[0]


# -- interrupting a wait -----------------------------------------------------------------------------------


class CallInterruptedError(Exception):
    """Waiting was given up, by a byte on the descriptor given to `interrupt_by`."""


_interrupt_fd: int | None = None


def interrupt_by(fd: int | None) -> None:
    """Have all connections made from now on raise Interrupted while *fd* is readable, instead of waiting.

    With None, waiting is not interrupted. What is waited for is an answer, so the call itself has been sent by then,
    and the other side carries it out before anything that it is asked later. An answer that has already arrived is
    returned in any case.
    """
    global _interrupt_fd
    _interrupt_fd = fd


def check_interrupt() -> None:
    """Raise Interrupted if waiting is to be given up, for whoever waits for something else than an answer."""
    if _interrupt_fd is not None and select.select([_interrupt_fd], [], [], 0)[0]:
        raise CallInterruptedError


def interrupt_taken() -> None:
    """Let waiting go on after Interrupted."""
    if _interrupt_fd is not None:
        os.read(_interrupt_fd, 4096)


# -- bytes and frames --------------------------------------------------------------------------------------


class StalledError(EOFError):
    """The peer has been silent for too long in the middle of a message; the connection is closed."""


class SocketStream(Stream):  # type: ignore[misc]
    """What RPyC sees of a socket: it is buffered, and never stuck in the middle of a message."""

    MAX_IO_CHUNK = 64 << 10
    """Larger messages are written in pieces."""

    def __init__(self, sock: socket.socket, stall_timeout: float) -> None:
        """*stall_timeout*: how long the peer may neither take nor send a byte in the middle of a message, in seconds."""
        sock.setblocking(False)
        self.stall_timeout = stall_timeout
        self._sock: socket.socket | None = sock
        self._buffer, self._start = b"", 0
        """What has arrived, and up to where it has been read."""
        self._ended, self._readable = select.poll(), select.poll()
        self._ended.register(sock, ENDED)
        self._readable.register(sock, select.POLLIN)
        self._interrupt_fd = _interrupt_fd
        if _interrupt_fd is not None:
            self._readable.register(_interrupt_fd, select.POLLIN)

    @property
    def closed(self) -> bool:
        return self._sock is None

    def close(self) -> None:
        if self._sock is not None:
            self.shutdown()
            self._sock.close()
            self._sock = None

    def shutdown(self) -> None:
        """End the connection, even while another thread waits on it. May be called from any thread."""
        sock = self._sock
        if sock is not None:
            try:
                sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # the peer has already ended it

    def fileno(self) -> int:
        return self._open().fileno()

    def _open(self) -> socket.socket:
        if self._sock is None:
            raise EOFError("the connection is closed")
        return self._sock

    def has_ended(self) -> bool:
        """Whether the connection is closed, at either end, as far as the system knows. Never blocks."""
        return self._sock is None or bool(self._ended.poll(0))

    def poll(self, timeout: float | None) -> bool:
        """Wait up to *timeout* seconds for data, and return whether there is any.

        Raises CallInterruptedError, unless the timeout is zero.
        """
        if self._start < len(self._buffer):
            return True
        self._open()
        events = self._readable.poll(None if timeout is None else timeout * 1000)
        for fd, _ in events:
            if fd != self._interrupt_fd:
                return True
        if events and timeout != 0:
            raise CallInterruptedError
        return False

    def read(self, count: int) -> bytes:
        if count > MAX_MESSAGE:
            self.fail("a message of absurd length")
        if self._start == len(self._buffer):
            self._buffer, self._start = self._receive(count), 0
        end = self._start + count
        if end > len(self._buffer):
            return self._gather(count)
        data = self._buffer[self._start : end]
        self._start = end
        if end == len(self._buffer):
            self._buffer, self._start = b"", 0  # it may be large
        return data

    def _gather(self, count: int) -> bytes:
        """The next *count* bytes, of which not all have arrived."""
        gathered = bytearray(self._buffer[self._start :])
        self._buffer, self._start = b"", 0
        while len(gathered) < count:
            gathered += self._receive(count - len(gathered))
        with memoryview(gathered) as view:
            self._buffer = bytes(view[count:])
            return bytes(view[:count])

    def _receive(self, count: int) -> bytes:
        """Wait until something has arrived, and return it; *count*: how many bytes are awaited."""
        while True:
            try:
                data = self._open().recv(max(RECEIVE_BYTES, min(count, 4 << 20)))
            except BlockingIOError:
                self._wait_in_message(select.POLLIN)
                continue
            except OSError as error:
                self.fail(str(error))
            if not data:
                self.fail("connection closed by peer")
            return data

    def write(self, data: bytes | memoryview) -> None:
        done = self._send(data)
        if done < len(data):
            with memoryview(data) as view:
                while done < len(view):
                    done += self._send(view[done:])

    def _send(self, data: bytes | memoryview) -> int:
        """Send as much as there is room for, and return how much that was; if there is no room, wait for some."""
        try:
            return self._open().send(data)
        except BlockingIOError:
            self._wait_in_message(select.POLLOUT)
            return 0
        except OSError as error:  # not closed, since what has arrived before can still be read
            raise EOFError(str(error)) from error

    def _wait_in_message(self, event: int) -> None:
        """Wait until the socket is ready. This can't be interrupted, or the rest of the message would be lost."""
        poller = select.poll()
        poller.register(self._open(), event)
        if not Deadline(self.stall_timeout).wait(lambda seconds: poller.poll(seconds * 1000)):
            self.close()
            raise StalledError("silence in the middle of a message")

    def fail(self, why: str) -> NoReturn:
        """Close, and raise EOFError."""
        self.close()
        raise EOFError(why)


class Channel(RpycChannel):  # type: ignore[misc]
    """RPyC's frames, none of them compressed."""

    def send(self, data: bytes) -> None:
        """Send a message. Once a byte of it is out, nothing is copied: only the start can fail for lack of memory."""
        header = self.FRAME_HEADER.pack(len(data), 0)
        first = SocketStream.MAX_IO_CHUNK
        if len(data) <= first:
            self.stream.write(header + data + self.FLUSHER)
            return
        with memoryview(data) as view:
            self.stream.write(header + view[:first])
            self.stream.write(view[first:])
        self.stream.write(self.FLUSHER)

    def recv(self) -> bytes:
        length, compressed = self.FRAME_HEADER.unpack(self.stream.read(self.FRAME_HEADER.size))
        if compressed:
            self.stream.fail("a compressed message")
        data: bytes = self.stream.read(length + len(self.FLUSHER))[: -len(self.FLUSHER)]
        return data


# -- listening ---------------------------------------------------------------------------------------------


class Listener(socket.socket):
    """A listening socket that knows its address, and who may connect to it."""

    address = ""

    @abstractmethod
    def admit(self) -> socket.socket:
        """Wait for the next connection from a process of this run. Raises OSError, also after its time-out."""

    @abstractmethod
    def withdraw(self) -> None:
        """Have nobody find this address any more, and accept no more connections."""

    def accept_any(self) -> socket.socket:
        """Wait for the next connection from anybody; also for a descriptor, if none is left. Raises OSError."""
        while True:
            try:
                return self.accept()[0]
            except OSError as error:
                if error.errno not in _NO_ROOM:
                    raise
                time.sleep(NO_ROOM_SECONDS)


# -- requests --------------------------------------------------------------------------------------------

MAX_ERROR_TEXT = 1000
"""How much of an error's text is sent, and accepted, in characters."""

SERVICE_ID = ("daadkvs.Service", 1, 1)
"""The name by which each side of a connection refers to the other's service, without asking for it first."""

_SERVICE = 0
"""The short form of that reference, which our own calls use because it is faster to serialize."""

_ANSWERED = (consts.HANDLE_CALLATTR, consts.HANDLE_CLOSE, consts.HANDLE_PING)


class Reply:
    """What the other side answers to a call, once it has."""

    __slots__ = ("has_failed", "is_there", "value")

    def __init__(self) -> None:
        self.is_there = False
        self.has_failed = False
        self.value: Any = None
        """What was returned, or the Failure that was raised."""

    def __call__(self, has_failed: bool, value: Any) -> None:
        """Take the answer, as RPyC hands it over."""
        self.is_there, self.has_failed, self.value = True, has_failed, value


class Connection(rpyc.Connection):  # type: ignore[misc]
    """An RPyC connection that answers only calls of exposed methods, and carries only values."""

    def __init__(self, sock: socket.socket, service: Service, timeout: float) -> None:
        """Offer *service* on a connected socket. *timeout* is the stream's stall timeout."""
        self._closed = True  # RPyC's destructor reads this, even if the next line fails
        self.stream = SocketStream(sock, timeout)
        super().__init__(service, Channel(self.stream, compress=False))
        self._request_callbacks[_FAREWELL] = _take_farewell

    @classmethod
    def _request_handlers(cls) -> dict[int, Callable[..., Any]]:
        handlers = super()._request_handlers()
        return {request: handlers[request] for request in _ANSWERED}

    def call(self, name: str, args: tuple[Any, ...]) -> Reply:
        """Have the other side carry out its method *name*. Raises EOFError, and TypeError for what can't be sent."""
        reply = Reply()
        self._async_request(consts.HANDLE_CALLATTR, (_SERVICE, name, args), reply)
        return reply

    def receive(self, timeout: float | None) -> bool:
        """Handle one request or reply, and return whether one arrived within *timeout* seconds.

        This replaces RPyC's `serve`, which coordinates threads that share a connection and times out by the wall
        clock. Raises EOFError, CallInterruptedError.
        """
        if not self.stream.poll(timeout):
            return False
        data = self._channel.recv()
        self._recvlock.acquire()  # `_dispatch` releases it
        self._dispatch(data)
        return True

    def close(self) -> None:
        """Close the connection without RPyC's closing handshake, which could block."""
        self._cleanup(_anyway=False)

    def _handle_callattr(self, obj: Any, name: str, args: tuple[Any, ...], kwargs: Any = ()) -> Any:
        if obj not in (_SERVICE, self._local_root) or kwargs or type(name) is not str:
            raise TypeError("only methods of the service can be called, by position")
        return self._local_root.called(name, args)

    def _box(self, obj: Any) -> tuple[int, Any]:
        return consts.LABEL_VALUE, obj  # serializing anything but a plain value raises TypeError

    def _unbox(self, package: Any) -> Any:
        label, value = package
        if label == consts.LABEL_VALUE:
            return value
        if label == consts.LABEL_TUPLE:
            return tuple(map(self._unbox, value))
        if label == consts.LABEL_LOCAL_REF and value == SERVICE_ID:
            return self._local_root
        raise ValueError("a reference to an object")

    def _box_exc(self, kind: type[BaseException], error: BaseException, _: object) -> tuple[Any, ...]:
        return _boxed_error(error)

    def _unbox_exc(self, raw: Any) -> CallError:
        """The failure for an error of the other side. (RPyC would make a class for each name that a peer sends.)"""
        (_, name), args = raw[:2]
        text = " ".join(map(str, args)).partition("\n")[0][:MAX_ERROR_TEXT]
        if name == ResourceLimitError.__name__:
            return ResourceLimitError(text)
        return RemoteError(text if name == MemoryError.__name__ else f"{str(name)[:MAX_ERROR_TEXT]}: {text}")


def _boxed_error(error: BaseException) -> tuple[Any, ...]:
    return (type(error).__module__, type(error).__name__), (why(error)[:MAX_ERROR_TEXT],), (), ""


class ClosedByPeerError(EOFError):
    """The peer has said why it ends the connection."""

    def __init__(self, reason: CallError) -> None:
        super().__init__(str(reason))
        self.reason = reason


_FAREWELL = -1
"""The number of the request that a farewell answers; no real request has it."""


def farewell_message(error: BaseException) -> bytes:
    """A whole frame that tells the calling end why it is not served, or no longer."""
    data: bytes = brine.I1.pack(consts.MSG_EXCEPTION) + brine.dump((_FAREWELL, _boxed_error(error)))
    return Channel.FRAME_HEADER.pack(len(data), 0) + data + Channel.FLUSHER  # type: ignore[no-any-return]


def _take_farewell(_: bool, reason: CallError) -> None:
    raise ClosedByPeerError(reason)


_is_stamp = validation.checker(tracing.Stamp)


class Service(rpyc.Service):  # type: ignore[misc]
    """What one side of a connection offers: its methods named exposed_…. This base class has none.

    Their parameters are annotated with hints that `validation.checker` understands, and are checked before each call.
    """

    _parameters: dict[str, validation.Check] = {}  # noqa: RUF012 - each class makes its own
    """The checks of the arguments, by the name of the method."""

    def __init_subclass__(cls) -> None:
        cls._parameters = dict(cls._parameters)
        for name, method in vars(cls).items():
            if name.startswith("exposed_"):
                hints = get_type_hints(method)
                hints.pop("return", None)
                expected = GenericAlias(tuple, tuple(hints.values()))
                cls._parameters[name.removeprefix("exposed_")] = validation.checker(expected)

    def called(self, name: str, args: tuple[Any, ...]) -> Any:
        """What the method *name* returns. Raises what it raises, and TypeError if it can't be called like this.

        In a traced run, the first argument of each call is its caller's stamp, and the answer is a pair with ours.
        """
        if not tracing.on:
            return self._carry_out(name, args)
        if not args or not _is_stamp(args[0]):
            raise TypeError("a call without a stamp")
        tracing.called("called", name, args[0])
        answer = self._carry_out(name, args[1:])
        return tracing.stamp("answer", name), answer

    def _carry_out(self, name: str, args: tuple[Any, ...]) -> Any:
        check = self._parameters.get(name)
        if check is None:
            raise TypeError("there is no such method")
        if not check(args):
            raise TypeError(f"{name}: wrong arguments")
        return getattr(self, f"exposed_{name}")(*args)
