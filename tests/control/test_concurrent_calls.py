"""One slow peer costs the others nothing, and missing a deadline doesn't break a connection."""

import socket
from collections.abc import Iterator
from contextlib import closing

import pytest
from support.lone_server import MIB, served

from base.rpc import transport
from base.system.deadline import Deadline
from control.concurrent_calls import await_answers, gather, send, send_if_room
from scripts.dev.driver import LIMIT_SECONDS, wait_until

LARGE = 4 * MIB
"""Far more than a socket's buffer holds."""


class Source(transport.Service):
    def exposed_zeros(self, count: int) -> bytes:
        return bytes(count)

    def exposed_length(self, data: bytes) -> int:
        return len(data)


@pytest.fixture
def frozen() -> Iterator[transport.Remote]:
    """Yield a connection whose peer never reads."""
    ours, theirs = socket.socketpair()
    with theirs, closing(transport.Remote(ours, LIMIT_SECONDS)) as remote:
        yield remote


def test_long_answer_is_read_beside_a_frozen_peer(frozen: transport.Remote) -> None:
    with served(Source()) as healthy:
        sent = send({0: (frozen, ("zeros", 1)), 1: (healthy, ("zeros", LARGE))})
        wait_until(lambda: healthy.has_input, "the start of the answer")
        assert await_answers(sent, 1.0) == ({1: bytes(LARGE)}, {0}, {}, set())


def test_answer_can_be_awaited_again_after_any_byte() -> None:
    ours, relay_near = socket.socketpair()
    with served(Source()) as healthy, relay_near, closing(transport.Remote(ours, LIMIT_SECONDS)) as remote:
        sent = send({0: (remote, ("zeros", 3))})
        with socket.fromfd(healthy.descriptor, socket.AF_UNIX, socket.SOCK_STREAM) as relay_far:
            relay_far.settimeout(LIMIT_SECONDS)
            relay_far.sendall(relay_near.recv(1000))
            answer = relay_far.recv(1000)
        for byte in answer:
            assert gather(sent, Deadline(0)).unresponsive == {0}
            relay_near.send(bytes([byte]))
        assert gather(sent, Deadline(0)).answers == {0: bytes(3)}


def test_abandoned_answer_does_not_block_a_long_call() -> None:
    with served(Source()) as remote:
        remote.send(("zeros", LARGE))
        assert remote.call(("length", bytes(LARGE))) == LARGE


def test_queries_stop_before_they_block(frozen: transport.Remote) -> None:
    assert not all(send_if_room({0: (frozen, ("zeros", 1))}) for _ in range(100_000))
    assert frozen.alive
