"""Probes of servers on other hosts."""

import socket
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")

from base.rpc import addresses, tls, transport
from control.membership import ServerEntry
from control.probing import probe_servers
from control.remote.backend import HostInfo
from control.remote.certificates import CertificateAuthority
from control.remote.host import RemoteHost
from scripts.dev.driver import LIMIT_SECONDS

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="runs on several machines need Linux")


@pytest.fixture
def host() -> Iterator[RemoteHost]:
    tls.use(CertificateAuthority().issue("a test"))
    with ThreadPoolExecutor(1) as thread, addresses.listen(addresses.new_address("tls:127.0.0.1", "agent")) as agent:
        agent.settimeout(LIMIT_SECONDS)  # or a failure below would wait for ever
        admitted = thread.submit(agent.admit)
        greeting = {"address": agent.address, "largest timestamp": 0, "stores": ""}
        host = RemoteHost(HostInfo("alpha"), greeting, None, {}, LIMIT_SECONDS, LIMIT_SECONDS)
        with admitted.result(), closing(host._agent):
            yield host


def servers_at(host: RemoteHost, sock: socket.socket) -> list[ServerEntry]:
    servers = [ServerEntry(number) for number in range(5)]
    for server in servers:
        server.host, server.address = host, f"tls:127.0.0.1:{sock.getsockname()[1]}"
    return servers


def test_handshakes_with_frozen_servers_overlap(host: RemoteHost) -> None:
    """The kernel accepts a connection to a frozen server, but the TLS handshake never ends."""
    with ThreadPoolExecutor(1) as thread, ExitStack() as sockets:
        frozen = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
        frozen.settimeout(LIMIT_SECONDS)
        servers = servers_at(host, frozen)
        results = thread.submit(probe_servers, servers, 3600, 0)
        for connection in [sockets.enter_context(frozen.accept()[0]) for _ in servers]:
            connection.close()
        assert [type(result.failure) for result in results.result().values()] == [transport.UnreachableError] * 5


def test_all_servers_are_probed_if_no_thread_can_be_started(host: RemoteHost) -> None:
    with socket.create_server(("127.0.0.1", 0)) as dead:
        servers = servers_at(host, dead)
    usual = threading.stack_size(1 << 60)  # larger than the address space
    try:
        results = probe_servers(servers, LIMIT_SECONDS, 0)
    finally:
        threading.stack_size(usual)
    assert [type(result.failure) for result in results.values()] == [transport.UnreachableError] * 5
