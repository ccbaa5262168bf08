"""The bytes and frames under an RPyC connection.

RPyC's stream waits forever in the middle of a message, and takes time quadratic in the message's length. Ours is
linear, and collects a message as it arrives, so a wait can time out or be interrupted (interrupts.py) at any byte and
continue later. It refuses oversized messages, and compressed ones, which could expand to gigabytes.
"""

import math
import select
import socket
import time
from collections.abc import Callable
from typing import NoReturn

from rpyc.core.channel import Channel as RpycChannel
from rpyc.core.stream import Stream

from base.rpc.interrupts import DEFERRED_POLL_SECONDS, check_interrupt, interrupt_fd
from base.system.deadline import TimeBudget
from base.system.descriptors import wait_for

MAX_MESSAGE = 80 << 20
"""The maximum size of a message in bytes: the largest value plus a margin."""

HANGUP = getattr(select, "POLLRDHUP", select.POLLHUP)
"""The poll event for a connection that the peer has closed.

macOS has only POLLHUP, which suffices for Unix sockets. Don't block on it alone there: the kernel forgets the
registration when data arrives.
"""

RECEIVE_BYTES = 64 << 10
"""The usual size of a read. A larger buffer would cost 40 µs of page faults per message."""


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
        self._interrupt_fd = interrupt_fd()
        if self._interrupt_fd is not None:
            self._readable.register(self._interrupt_fd, select.POLLIN)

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
        return self._sock is None or wait_for(self._sock.fileno(), select.POLLOUT, 0)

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
        end = math.inf if timeout is None else time.monotonic() + timeout
        while True:
            check_interrupt()
            if (remaining := end - time.monotonic()) <= 0:
                return False
            if wait_for(self.fileno(), select.POLLIN, min(remaining, DEFERRED_POLL_SECONDS)):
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
        if self.new_deadline is None:
            wait_for(self.fileno(), select.POLLOUT)
            return
        poller = select.poll()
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
