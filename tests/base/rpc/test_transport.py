"""Calls whose answers are ignored, what a method may take and return, and which failures are reported."""

import socket
import threading
from contextlib import closing
from pathlib import Path

import pytest
from rpyc.core import brine, consts
from support.lone_server import served

from base.rpc import addresses, interrupts, transport
from base.rpc.connection import SERVICE_ID
from base.rpc.stream import Channel
from scripts.dev.driver import LIMIT_SECONDS
from vector_clock import Replica


def test_notifications_never_block_the_peer(socket_folder: Path) -> None:
    """Their answers are larger than the socket's buffer in all, so the caller must read them."""
    handled = threading.Semaphore(0)

    class Peer(transport.Service):
        def exposed_note(self) -> bytes:
            handled.release()
            return bytes(1000)

    address = addresses.new_address(str(socket_folder), "peer")
    with addresses.listen(address) as listener, closing(transport.Remote(address, LIMIT_SECONDS)) as remote:
        transport.start_thread(transport.serve, listener.admit(), Peer())
        for _ in range(1000):
            remote.notify(("note",))
            assert handled.acquire(timeout=LIMIT_SECONDS), "the peer is blocked"


def test_deferred_interrupt_stays_pending() -> None:
    """The wait for a host's agent checks for interrupts this way."""
    reader, writer = socket.socketpair()
    with reader, writer:
        writer.send(b"signal")
        interrupts.set_interrupt_fd(reader.fileno())
        try:
            interrupts.defer_interrupts(LIMIT_SECONDS)
            interrupts.check_interrupt()
            interrupts.defer_interrupts(0)
            with pytest.raises(transport.CallInterruptedError):
                interrupts.check_interrupt()
        finally:
            interrupts.set_interrupt_fd(None)


UNSENDABLE = {"list": [1], "dict": (1, (b"", {})), "Replica": Replica(1, 2)}


class Changed(transport.Service):
    def exposed_peek(self, kind: str) -> object:
        return UNSENDABLE[kind]

    def exposed_loose(self, key, count: int, default=None, *rest: bytes):
        return key

    def exposed_fail(self) -> None:
        raise ValueError("not UTF-8: \udcff")


@pytest.mark.parametrize("kind", UNSENDABLE)
def test_value_that_cannot_be_sent(kind: str, capfd: pytest.CaptureFixture[str]) -> None:
    advice = f"a value of type {kind}, .* use bytes"
    with served(Changed()) as remote:
        with pytest.raises(transport.RemoteError, match=f"exposed_peek .* returned {advice}"):
            remote.call(("peek", kind))
        with pytest.raises(TypeError, match=f"exposed_loose was called with {advice}"):
            remote.call(("loose", UNSENDABLE[kind], 1))
        assert remote.call(("loose", b"k", 1)) == b"k"
    assert f'"{__file__}", line {Changed.exposed_peek.__code__.co_firstlineno}' in capfd.readouterr().err


def test_any_error_text_can_be_sent() -> None:
    with served(Changed()) as remote, pytest.raises(transport.RemoteError, match="not UTF-8"):
        remote.call(("fail",))


def test_parameter_without_a_hint_accepts_any_value() -> None:
    with served(Changed()) as remote:
        for good in ((-1, 1), ("k", 1, 0.5), ((), 1, None, b"a", b"b")):
            assert remote.call(("loose", *good)) == good[0]
        for bad in ((1,), (1, "1"), (1, 1, 1, 1)):
            with pytest.raises(transport.RemoteError, match="wrong arguments"):
                remote.call(("loose", *bad))


PING_WITH_A_REFERENCE = brine.I1.pack(consts.MSG_REQUEST) + brine.dump(
    (1, (consts.HANDLE_PING, (consts.LABEL_TUPLE, ((consts.LABEL_LOCAL_REF, SERVICE_ID),))))
)


@pytest.mark.parametrize("message", [b"", b"hello", b"\x01\xff", PING_WITH_A_REFERENCE], ids=range(4))
def test_confused_peer_is_not_a_bug(message: bytes, capfd: pytest.CaptureFixture[str]) -> None:
    ours, theirs = socket.socketpair()
    with ours:
        ours.sendall(Channel.FRAME_HEADER.pack(len(message), 0) + message + Channel.FLUSHER)
    transport.serve(theirs, Changed())
    assert capfd.readouterr().err == ""
