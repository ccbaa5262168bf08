"""Calls whose answers are ignored."""

from __future__ import annotations

import threading
from contextlib import closing
from pathlib import Path

from rpc import transport
from tools.dev.driver import LIMIT_SECONDS


def test_notifications_never_block_the_peer(tmp_path: Path) -> None:
    """Their answers are larger than the socket's buffer in all, so the caller must read them."""
    handled = threading.Semaphore(0)

    class Peer(transport.Service):
        def exposed_note(self) -> bytes:
            handled.release()
            return bytes(1000)

    address = transport.new_address(str(tmp_path), "peer")
    with transport.listen(address) as listener, closing(transport.Remote(address, LIMIT_SECONDS)) as remote:
        transport.start_thread(transport.serve, listener.admit(), Peer())
        for _ in range(1000):
            remote.notify("note")
            assert handled.acquire(timeout=LIMIT_SECONDS), "the peer is blocked"
