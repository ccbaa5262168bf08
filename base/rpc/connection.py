"""A hardened RPyC connection. Only this module, stream.py and service.py use RPyC, including its private names.

It differs from a stock connection in these ways:

- It reads through our own stream (stream.py), so that every wait can time out.
- A method is called by name, in one round trip. (RPyC would first fetch the service, its method list and the method.)
  It runs only if the arguments match its annotations. No other request has any effect.
- Only values cross the connection: bytes, numbers, strings, None and tuples of these. Callers pack anything else with
  msgpack. Object references are refused, because using one calls back a peer that may never answer, perhaps while a
  lock is held.
- A connection belongs to one thread.
"""

import socket
from collections.abc import Callable
from typing import Any

import rpyc
from rpyc.core import brine, consts

from base.diagnostics import debuggers, debugging
from base.rpc.errors import MAX_ERROR_TEXT, CallError, RemoteError, ResourceLimitError, describe_error
from base.rpc.service import Service
from base.rpc.stream import Channel, SocketStream
from base.system.display import escape_surrogates

SERVICE_ID = ("daadkvs.Service", 1, 1)
"""The RPyC reference by which a peer can address our service without fetching it first."""

_SERVICE = 0
"""The short form of that reference, which our own calls use because it is faster to serialize."""

_ALLOWED_REQUESTS = (consts.HANDLE_CALLATTR, consts.HANDLE_CLOSE, consts.HANDLE_PING)


class ProtocolError(ValueError):
    """A message could not be handled, usually because the peer doesn't speak RPyC."""


class ResultSlot:
    """Receives the result of a call."""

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

    def call(self, name: str, args: tuple[Any, ...]) -> ResultSlot:
        """Send a call of the peer's method *name*. Raises EOFError, or TypeError for an unserializable argument."""
        reply = ResultSlot()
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
        except EOFError, MemoryError:
            raise
        except Exception as error:  # RPyC's decoder raises many kinds
            if debuggers.is_quit(error):
                raise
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
    text = escape_surrogates(describe_error(error)[:MAX_ERROR_TEXT])  # RPyC needs UTF-8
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
    data = brine.I1.pack(consts.MSG_EXCEPTION) + brine.dump((_CLOSE_REASON, _boxed_error(error)))
    return Channel.FRAME_HEADER.pack(len(data), 0) + data + Channel.FLUSHER  # type: ignore[no-any-return]


def _raise_close_reason(_: bool, reason: CallError) -> None:
    raise ClosedByPeerError(reason)
