"""A hardened RPyC connection. This is the only module that uses RPyC directly, including its private names.

It differs from a stock connection in these ways:

- RPyC's stream waits forever in the middle of a message, and takes time quadratic in the message's length. Ours is
  linear, and collects a message as it arrives, so a wait can time out or be interrupted (`set_interrupt_fd`) at any
  byte and continue later. It refuses oversized messages, and compressed ones, which could expand to gigabytes.
- A method is called by name, in one round trip. (RPyC would first fetch the service, its method list and the method.)
  It runs only if the arguments match its annotations. No other request has any effect.
- Only values cross the connection: bytes, numbers, strings, None and tuples of these. Callers pack anything else with
  msgpack. Object references are refused, because using one calls back a peer that may never answer, perhaps while a
  lock is held.
- A connection belongs to one thread.
"""

from __future__ import annotations

import errno
import inspect
import math
import os
import select
import socket
import time
from abc import abstractmethod
from collections.abc import Callable
from typing import Any, NoReturn

import rpyc
from rpyc.core import brine, consts
from rpyc.core.channel import Channel as RpycChannel
from rpyc.core.stream import Stream

from base.diagnostics import debugging, module_output, tracing
from base.formats import validation
from base.formats.wal import printable
from base.system.deadline import TimeBudget

MAX_MESSAGE = 80 << 20
"""The maximum size of a message in bytes: the largest value plus a margin."""

HANGUP = getattr(select, "POLLRDHUP", select.POLLHUP)
"""The poll event for a connection that the peer has closed.

macOS has only POLLHUP, which suffices for Unix sockets. Don't block on it alone there: the kernel forgets the
registration when data arrives.
"""

RECEIVE_BYTES = 64 << 10
"""The usual size of a read. A larger buffer would cost 40 µs of page faults per message."""

_RETRY_ACCEPT = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
ACCEPT_RETRY_SECONDS = 0.1
"""The delay before retrying accept when out of descriptors. No event says that one is free again."""


# -- how a call can fail -----------------------------------------------------------------------------------


class CallError(Exception):
    """A call got no answer. Unless a subclass says otherwise, the connection broke and the call may have run."""


class UnreachableError(CallError):
    """No connection could be made, so the call didn't run."""


class UnresponsiveError(CallError):
    """Sending the call or waiting for its answer timed out. It may still run."""

    def __init__(self, seconds: float) -> None:
        super().__init__("no answer in time")
        self.seconds = seconds
        """How long the peer had to answer."""


class ResourceLimitError(UnreachableError):
    """The call didn't run for lack of a thread, process or descriptor. It may succeed later."""

    errno = errno.EAGAIN  # so that it counts as a shortage, and not as a bug (base/diagnostics/debugging.py)


class RemoteError(CallError):
    """The peer raised an unexpected exception or sent a malformed answer."""


def describe_error(error: BaseException) -> str:
    """Describe an error in one line, without its type."""
    if isinstance(error, MemoryError):
        return "out of memory"
    text = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
    return text.partition("\n")[0]


# -- interrupting a wait -----------------------------------------------------------------------------------


class CallInterruptedError(Exception):
    """A wait was interrupted through the descriptor given to `set_interrupt_fd`."""


DEFERRED_POLL_SECONDS = 0.02
"""How often a wait checks whether an interrupt is still deferred. The descriptor stays readable, so it can't tell."""

_interrupt_fd: int | None = None
_deferred_until = 0.0  # on the monotonic clock


def set_interrupt_fd(fd: int | None) -> None:
    """Make new connections raise CallInterruptedError instead of waiting while *fd* is readable (None: never).

    Only the wait for an answer is interrupted. The call has been sent by then, and the peer runs it before any later
    one. An answer that has already arrived is still returned.
    """
    global _interrupt_fd
    _interrupt_fd = fd


def defer_interrupts(seconds: float) -> None:
    """Let waits ignore an interrupt for the next *seconds*; it stays pending. 0 ends this, even for a current wait."""
    global _deferred_until
    _deferred_until = time.monotonic() + seconds


def _is_deferred() -> bool:
    return time.monotonic() < _deferred_until


def check_interrupt() -> None:
    """Raise CallInterruptedError if an interrupt is pending and not deferred. This is for waits other than calls."""
    if _interrupt_fd is not None and not _is_deferred() and select.select([_interrupt_fd], [], [], 0)[0]:
        raise CallInterruptedError


def clear_interrupt() -> None:
    """Clear a pending interrupt, so that waits block again."""
    if _interrupt_fd is not None:
        os.read(_interrupt_fd, 4096)


# -- bytes and frames --------------------------------------------------------------------------------------


class StalledError(EOFError):
    """The peer stopped reading in the middle of a message, and the connection was closed."""


_HEADER = RpycChannel.FRAME_HEADER
_TRAILER_BYTES = len(RpycChannel.FLUSHER)


class SocketStream(Stream):  # type: ignore[misc]
    """An RPyC stream that buffers what it receives until a message is complete."""

    MAX_IO_CHUNK = 64 << 10
    """Larger messages are sent in several writes."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self.new_deadline: Callable[[], TimeBudget] | None = None
        """Returns the time that the peer has to make room for a write. With None, a write waits without limit."""
        self._sock: socket.socket | None = sock
        self._buffer = bytearray()
        self._hangup, self._readable = select.poll(), select.poll()
        self._hangup.register(sock, HANGUP)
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
        """Shut the socket down, which wakes a thread that is waiting on it. Thread-safe."""
        sock = self._sock
        if sock is not None:
            try:
                sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # already disconnected

    def fileno(self) -> int:
        return self._open().fileno()

    def _open(self) -> socket.socket:
        if self._sock is None:
            raise EOFError("the connection is closed")
        return self._sock

    def is_disconnected(self) -> bool:
        """Check without blocking whether either end has closed the connection."""
        return self._sock is None or bool(self._hangup.poll(0))

    @property
    def has_input(self) -> bool:
        """Whether `poll` would find new bytes, a complete message or an error."""
        try:
            return self.closed or self._await_bytes(0) or not self._missing_bytes()
        except EOFError:
            return True

    @property
    def has_room(self) -> bool:
        """Whether a short write would succeed or fail at once."""
        if self._sock is None:
            return True
        poller = select.poll()
        poller.register(self._sock, select.POLLOUT)
        return bool(poller.poll(0))

    def poll(self, timeout: float | None) -> bool:
        """Wait until a message is complete. Return False once nothing has arrived for *timeout* seconds.

        Raises CallInterruptedError, unless the timeout is zero.
        """
        while missing := self._missing_bytes():
            self._open()
            if not self._await_bytes(timeout):
                return False
            self._receive(missing)
        return True

    def _missing_bytes(self) -> int:
        """Return how many more bytes the next message needs at least."""
        if len(self._buffer) < _HEADER.size:
            return 1
        length, compressed = _HEADER.unpack_from(self._buffer)
        if compressed:
            self.fail("a compressed message")
        if length + _TRAILER_BYTES > MAX_MESSAGE:
            self.fail("a message exceeds the size limit")
        missing: int = _HEADER.size + length + _TRAILER_BYTES - len(self._buffer)
        return max(0, missing)

    def _await_bytes(self, timeout: float | None) -> bool:
        events = self._readable.poll(None if timeout is None else timeout * 1000)
        for fd, _ in events:
            if fd != self._interrupt_fd:
                return True
        return bool(events) and timeout != 0 and self._await_bytes_while_deferred(timeout)

    def _await_bytes_while_deferred(self, timeout: float | None) -> bool:
        """Keep waiting while an interrupt is deferred, or if it has been cleared. Raises CallInterruptedError."""
        poller = select.poll()
        poller.register(self._open(), select.POLLIN)
        end = math.inf if timeout is None else time.monotonic() + timeout
        while True:
            check_interrupt()
            if (remaining := end - time.monotonic()) <= 0:
                return False
            if poller.poll(min(remaining, DEFERRED_POLL_SECONDS) * 1000):
                return True

    def _receive(self, count: int) -> None:
        """Append what has arrived to the buffer. *count* is the number of bytes still needed."""
        try:
            data = self._open().recv(max(RECEIVE_BYTES, min(count, 4 << 20)))
        except BlockingIOError:  # only part of a TLS record
            return
        except OSError as error:
            self.fail(str(error))
        if not data:
            self.fail("connection closed by peer")
        self._buffer += data

    def take_message(self) -> bytes:
        """Remove and return the message that `poll` has found complete."""
        end = _HEADER.size + _HEADER.unpack_from(self._buffer)[0]
        with memoryview(self._buffer) as view:
            message = bytes(view[_HEADER.size : end])
        del self._buffer[: end + _TRAILER_BYTES]
        return message

    def write(self, data: bytes | memoryview) -> None:
        done = self._send(data)
        if done < len(data):
            with memoryview(data) as view:
                while done < len(view):
                    done += self._send(view[done:])

    def _send(self, data: bytes | memoryview) -> int:
        """Send as much as fits, and return the number of bytes. If the socket's buffer is full, wait and return 0."""
        try:
            return self._open().send(data)
        except BlockingIOError:
            self._await_room()
            return 0
        except OSError as error:  # stay open: data that arrived earlier can still be read
            raise EOFError(str(error)) from error

    def _await_room(self) -> None:
        """Wait until the peer has read something. An interrupt is ignored, or the rest of the message would be lost."""
        poller = select.poll()
        if self.new_deadline is None:
            poller.register(self._open(), select.POLLOUT)
            poller.poll()
            return
        poller.register(self._open(), select.POLLOUT | select.POLLIN)
        events = self.new_deadline().wait(lambda seconds: poller.poll(seconds * 1000))
        if not events:
            self.close()
            raise StalledError("timed out in the middle of a message")
        if self.is_disconnected():
            raise EOFError("connection closed by peer")
        if events[0][1] & select.POLLIN:  # the peer may be unable to read until it has sent an earlier answer
            self._receive(1)

    def fail(self, reason: str) -> NoReturn:
        """Close, and raise EOFError."""
        self.close()
        raise EOFError(reason)


class Channel(RpycChannel):  # type: ignore[misc]
    """RPyC's framing, without compression."""

    def send(self, data: bytes) -> None:
        """Send a message. Nothing is copied after the first write, so a MemoryError can't leave half a frame."""
        header = self.FRAME_HEADER.pack(len(data), 0)
        first = SocketStream.MAX_IO_CHUNK
        if len(data) <= first:
            self.stream.write(header + data + self.FLUSHER)
            return
        with memoryview(data) as view:
            self.stream.write(header + view[:first])
            self.stream.write(view[first:])
        self.stream.write(self.FLUSHER)


# -- listening ---------------------------------------------------------------------------------------------


class Listener(socket.socket):
    """A listening socket that knows its address, and who may connect to it."""

    address = ""

    @abstractmethod
    def admit(self) -> socket.socket:
        """Accept the next connection from a process of this run. Raises OSError, including on timeout."""

    @abstractmethod
    def withdraw(self) -> None:
        """Remove the address and stop listening."""

    def accept_any(self) -> socket.socket:
        """Accept the next connection from anyone, waiting for a free descriptor if necessary. Raises OSError."""
        while True:
            try:
                return self.accept()[0]
            except OSError as error:
                if error.errno not in _RETRY_ACCEPT:
                    raise
                time.sleep(ACCEPT_RETRY_SECONDS)


# -- requests --------------------------------------------------------------------------------------------

MAX_ERROR_TEXT = 1000
"""How much of an error's text is sent, and accepted, in characters."""

SERVICE_ID = ("daadkvs.Service", 1, 1)
"""The RPyC reference by which a peer can address our service without fetching it first."""

_SERVICE = 0
"""The short form of that reference, which our own calls use because it is faster to serialize."""

_ALLOWED_REQUESTS = (consts.HANDLE_CALLATTR, consts.HANDLE_CLOSE, consts.HANDLE_PING)


class ProtocolError(ValueError):
    """A message could not be handled, usually because the peer doesn't speak RPyC."""


class Reply:
    """The slot that receives the result of a call."""

    __slots__ = ("has_arrived", "has_failed", "value")

    def __init__(self) -> None:
        self.has_arrived = False
        self.has_failed = False
        self.value: Any = None
        """The return value, or the CallError to raise."""

    def __call__(self, has_failed: bool, value: Any) -> None:
        """Store the result. This is RPyC's callback."""
        self.has_arrived, self.has_failed, self.value = True, has_failed, value


class Connection(rpyc.Connection):  # type: ignore[misc]
    """An RPyC connection that answers only calls of exposed methods, and carries only values."""

    def __init__(self, sock: socket.socket, service: Service) -> None:
        """Offer *service* on a connected socket."""
        self._closed = True  # RPyC's destructor reads this, even if the next line fails
        self._method = ""  # the one that the current request calls, if any
        self.stream = SocketStream(sock)
        super().__init__(service, Channel(self.stream, compress=False))
        self._request_callbacks[_CLOSE_REASON] = _raise_close_reason

    @classmethod
    def _request_handlers(cls) -> dict[int, Callable[..., Any]]:
        handlers = super()._request_handlers()
        return {request: handlers[request] for request in _ALLOWED_REQUESTS}

    def call(self, name: str, args: tuple[Any, ...]) -> Reply:
        """Send a call of the peer's method *name*. Raises EOFError, or TypeError for an unserializable argument."""
        reply = Reply()
        try:
            self._async_request(consts.HANDLE_CALLATTR, (_SERVICE, name, args), reply)
        except TypeError:
            if brine.dumpable(args):
                raise
            raise TypeError(f"exposed_{name} was called with {_describe_unsendable(args)}") from None
        return reply

    def receive(self, timeout: float | None) -> bool:
        """Handle one request or reply, and return whether one arrived within *timeout* seconds.

        This replaces RPyC's `serve`, which coordinates threads that share a connection and times out by the wall
        clock. Raises EOFError, ProtocolError, CallInterruptedError.
        """
        if not self.stream.poll(timeout):
            return False
        data = self.stream.take_message()
        self._recvlock.acquire()  # `_dispatch` releases it
        try:
            self._dispatch(data)
        except (EOFError, MemoryError):
            raise
        except Exception as error:  # RPyC's decoder raises many kinds
            raise ProtocolError(str(error)) from error
        return True

    def close(self) -> None:
        """Close the connection without RPyC's closing handshake, which could block."""
        self._cleanup(_anyway=False)

    def _dispatch_request(self, seq: Any, request: Any) -> None:
        """Answer a decoded request. RPyC sends the errors in it to the peer, so only sending the answer can fail."""
        self._method = ""
        try:
            super()._dispatch_request(seq, request)
        except Exception as error:
            is_echo = type(seq) is not int or not self._method  # the peer has chosen what can't be sent
            if not is_echo and not isinstance(error, EOFError):
                debugging.report_bug(error)
            raise

    def _send(self, kind: int, seq: Any, boxed: Any) -> None:
        """Serialize and send a message. A result that can't be serialized is a bug, and is answered with an error."""
        try:
            super()._send(kind, seq, boxed)
        except TypeError:
            if kind != consts.MSG_REPLY or not self._method or brine.dumpable(boxed):
                raise
            place = self._local_root.locate(self._method)
            error = TypeError(f"exposed_{self._method} ({place}) returned {_describe_unsendable(boxed)}")
            debugging.report_bug(error)
            super()._send(consts.MSG_EXCEPTION, seq, _boxed_error(error))

    def _handle_callattr(self, obj: Any, name: str, args: tuple[Any, ...], kwargs: Any = ()) -> Any:
        if obj not in (_SERVICE, self._local_root) or kwargs or type(name) is not str:
            raise TypeError("only methods of the service can be called, by position")
        self._method = name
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
        """Convert the peer's exception to a CallError. (RPyC would create a class for each name that it receives.)"""
        (_, name), args = raw[:2]
        text = " ".join(map(str, args)).partition("\n")[0][:MAX_ERROR_TEXT]
        if name == ResourceLimitError.__name__:
            return ResourceLimitError(text)
        return RemoteError(text if name == MemoryError.__name__ else f"{str(name)[:MAX_ERROR_TEXT]}: {text}")


def _describe_unsendable(value: Any) -> str:
    """Name the type within *value* that RPyC can't serialize, and say what it can."""
    while type(value) is tuple:
        value = next(item for item in value if not brine.dumpable(item))
    return (
        f"a value of type {type(value).__name__}, which can't be sent; "
        "use bytes, str, numbers, bool, None and plain tuples of these, or pack it with msgpack"
    )


def _boxed_error(error: BaseException) -> tuple[Any, ...]:
    text = printable(describe_error(error)[:MAX_ERROR_TEXT])  # RPyC needs UTF-8
    return (type(error).__module__, type(error).__name__), (text,), (), ""


class ClosedByPeerError(EOFError):
    """The peer closed the connection and gave a reason."""

    def __init__(self, reason: CallError) -> None:
        super().__init__(str(reason))
        self.reason = reason


_CLOSE_REASON = -1
"""The sequence number of a close reason. No real request has it."""


def close_reason_frame(error: BaseException) -> bytes:
    """Encode a frame that tells the caller why its connection is being closed."""
    kind, body = consts.MSG_EXCEPTION, (_CLOSE_REASON, _boxed_error(error))
    data = brine.dump((kind, *body)) if rpyc.__version__.startswith("5.") else brine.I1.pack(kind) + brine.dump(body)
    return Channel.FRAME_HEADER.pack(len(data), 0) + data + Channel.FLUSHER  # type: ignore[no-any-return]


def _raise_close_reason(_: bool, reason: CallError) -> None:
    raise ClosedByPeerError(reason)


_is_stamp = validation.checker(tracing.Stamp)


class Service(rpyc.Service):  # type: ignore[misc]
    """The base class of RPC services. Peers can call the methods whose names start with `exposed_`.

    Arguments are checked against the method's annotations, if it has any, which `validation.checker` must understand.
    """

    _parameters: dict[str, validation.Check] = {}  # noqa: RUF012 - each class makes its own
    """The argument check of each method, by name."""

    def __init_subclass__(cls) -> None:
        cls._parameters = dict(cls._parameters)
        for name, method in vars(cls).items():
            if name.startswith("exposed_"):
                bound = method.__get__(cls, cls)  # its signature has no `self`
                cls._parameters[name.removeprefix("exposed_")] = validation.arguments_checker(bound)

    def called(self, name: str, args: tuple[Any, ...]) -> Any:
        """Run the exposed method *name* and return its result. Raises TypeError for an invalid call.

        In a traced run, the first argument is the caller's trace stamp, and the result is paired with ours.
        """
        if not tracing.on:
            return self._invoke(name, args)
        if not args or not _is_stamp(args[0]):
            raise TypeError("a call without a stamp")
        tracing.called("called", name, args[0])
        answer = self._invoke(name, args[1:])
        return tracing.stamp("answer", name), answer

    def locate(self, name: str) -> str:
        """Return the file and line of the exposed method *name*."""
        code = inspect.unwrap(getattr(self, f"exposed_{name}")).__code__
        return f'"{code.co_filename}", line {code.co_firstlineno}'

    def _invoke(self, name: str, args: tuple[Any, ...]) -> Any:
        try:
            if name not in self._parameters or not self._parameters[name](args):
                raise self._invalid_call(name)
            return getattr(self, f"exposed_{name}")(*args)
        except Exception as error:  # the caller gets only its type and text, and may retry without a word
            debugging.report_bug(error)
            raise
        finally:
            module_output.flush()

    def _invalid_call(self, name: str) -> Exception:
        """Return the error for a call that fits no method. Its traceback ends here, so a note says where to look."""
        if name in self._parameters:
            error = TypeError(f"{name}: wrong arguments")
            error.add_note(f"They must match the parameters and the annotations in {self.locate(name)}.")
        else:
            error = TypeError("there is no such method")
            error.add_note(f"{type(self).__name__} has no exposed_{name[:MAX_ERROR_TEXT]}.")
        return validation.rejection(error)
