"""Probes of servers on other hosts."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")

from control.membership import ServerEntry
from control.probing import probe_servers
from control.remote.certificates import CertificateAuthority
from control.remote.host import RemoteHost
from rpc import tls, transport
from tools.dev.driver import LIMIT_SECONDS


def test_handshakes_with_frozen_servers_overlap() -> None:
    """The kernel accepts a connection to a frozen server, but the TLS handshake never ends."""
    tls.use(CertificateAuthority().issue("a test"))
    with ThreadPoolExecutor(1) as thread, ExitStack() as sockets:
        agent = sockets.enter_context(transport.listen(transport.new_address("tls:127.0.0.1", "agent")))
        admitted = thread.submit(agent.admit)
        greeting = {"address": agent.address, "largest timestamp": 0, "stores": ""}
        host = RemoteHost(None, greeting, None, {}, LIMIT_SECONDS, LIMIT_SECONDS)
        sockets.enter_context(admitted.result())
        sockets.callback(host._agent.close)
        frozen = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
        frozen.settimeout(LIMIT_SECONDS)
        servers = [ServerEntry(number) for number in range(5)]
        for server in servers:
            server.host, server.address = host, f"tls:127.0.0.1:{frozen.getsockname()[1]}"

        results = thread.submit(probe_servers, servers, 3600, 0)
        for connection in [sockets.enter_context(frozen.accept()[0]) for _ in servers]:
            connection.close()
        assert [type(result.failure) for result in results.result().values()] == [transport.UnreachableError] * 5
