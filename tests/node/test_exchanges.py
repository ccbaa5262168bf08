"""Gossip between real processes gets around frozen and dead servers, full disks, and slow and lossy links.

Timeouts and delays are "forever": a test that waited for one would time out.
"""

import os
import resource
import select
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from itertools import product
from pathlib import Path

import msgpack
import pytest
from support.errors import died
from support.lone_server import MIB, Host, connect, hosted, used

from base.diagnostics import tracing
from base.rpc import addresses, transport
from base.rpc.connection import Connection
from base.rpc.stream import Channel
from node.exchanges import Exchanges
from node.protocol.peer import Peer, WireAnswer
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, wait_until
from vector_clock import Replica

FOREVER = 3600

# -- faults in a cluster -------------------------------------------------------------------------------------


@contextmanager
def mesh(size: int, *options: str) -> Iterator[MasterProcess]:
    """Provide a full mesh, with client 100 on its last server. Frozen servers resume at the end."""
    with MasterProcess("--gossip-interval", "0.05", "--timeout", str(FOREVER), *options) as master:
        joins = "".join(f"joinServer {server}\n" for server in range(size))
        assert master.do(f"{joins}joinClient 100 {size - 1}").errors == []
        try:
            yield master
        finally:
            for pid in master.pids().values():
                os.kill(pid, signal.SIGCONT)


def wait_for_put(master: MasterProcess, *servers: int) -> None:
    """Wait until these servers hold `k:v`."""
    for server in servers:
        command = f"printStore {server}"
        wait_until(lambda: master.do(command) == (b"k:v\n", []), f"server {server}")  # noqa: B023 - called at once


def freeze(master: MasterProcess, server: int) -> None:
    master.signal(f"server {server}", signal.SIGSTOP)


def fill_disk(master: MasterProcess, server: int) -> None:
    resource.prlimit(master.pids()[f"server {server}"], resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))


def shape_link(master: MasterProcess, server: int, other: int, shape: str) -> None:
    assert master.do(f"shapeConnection {server} {other} {shape}").errors == []


FAULTS: dict[str, Callable[[MasterProcess, int], None]] = {
    "none": lambda master, source: None,
    "frozen": lambda master, source: freeze(master, 0),
    "full disk": lambda master, source: fill_disk(master, 0),
    "slow link": lambda master, source: shape_link(master, 0, source, "60s"),
    "lossy link": lambda master, source: shape_link(master, 0, source, "0ms 90%"),
}
"""Faults at the root of the spanning tree, or between it and the source of a put."""


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "size"),
    [
        *product(FAULTS, [5]),
        ("frozen", 12),
        *(pytest.param(fault, 12, marks=pytest.mark.search) for fault in FAULTS if fault != "frozen"),
        pytest.param("frozen", 70, marks=pytest.mark.search),
    ],
)
def test_one_fault(fault: str, size: int) -> None:
    with mesh(size) as master:
        FAULTS[fault](master, size - 1)
        assert master.do("put 100 k v").errors == []
        wait_for_put(master, *range(0 if "link" in fault else 1, size))


@pytest.mark.parametrize("size", [5, pytest.param(12, marks=pytest.mark.search)])
def test_death_that_nobody_has_noticed(size: int, tmp_path: Path) -> None:
    """Any command would notice the death, so the trace shows the progress. The put cannot leave before the death."""
    with mesh(size, "--trace", str(tmp_path)) as master:
        for server in range(size - 1):
            freeze(master, server)
        assert master.do("put 100 k v").errors == []
        master.signal("server 0", signal.SIGKILL)
        for server in range(1, size - 1):
            master.signal(f"server {server}", signal.SIGCONT)
        traces = [tmp_path / f"server-{server}.trace" for server in range(1, size - 1)]
        wait_until(lambda: all("learnt" in (event.name for event in tracing.read(path)) for path in traces), "gossip")
        assert master.do("printStore 2") == (b"k:v\n", ["printStore: " + died("server 0")])


@pytest.mark.long
def test_many_faults_and_their_end() -> None:
    """Among ten servers, the only healthy path is 9, 8, 7, 6."""
    with mesh(10) as master:
        for server, other in ((9, 7), (9, 6), (8, 6)):
            shape_link(master, server, other, "60s")
        for server in (0, 1, 2, 3):
            freeze(master, server)
        for server in (4, 5):
            fill_disk(master, server)
        assert master.do("put 100 k v").errors == []
        wait_for_put(master, 8, 7, 6)
        assert master.do("printStore 4\nprintStore 5") == (b"", [])
        for server in (0, 1, 2, 3):
            master.signal(f"server {server}", signal.SIGCONT)
        for server in (4, 5):
            resource.prlimit(master.pids()[f"server {server}"], resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
        wait_for_put(master, *range(6))


# -- a neighbour that stalls at each step of an exchange -----------------------------------------------------


class UninformedNeighbour(transport.Service):
    """Answers a pull as a server does that has not heard of the caller."""

    def exposed_pull(self, request: bytes) -> bytes:
        packed: bytes = msgpack.packb(WireAnswer(None, 0, []))
        return packed


@pytest.mark.long
@pytest.mark.parametrize("step", ["connect", "send", "wait", "receive"])
def test_stalled_exchange_holds_up_no_other(step: str, socket_folder: Path) -> None:
    """Server 3 contacts server 0 first, which stalls. It must still contact server 1 when it gets that link."""
    with ExitStack() as stack:
        host = stack.enter_context(hosted(socket_folder, timeout=FOREVER))
        stalled, healthy = (
            stack.enter_context(addresses.listen(addresses.new_address(str(socket_folder), name))) for name in "01"
        )
        for listener in (stalled, healthy):
            listener.settimeout(LIMIT_SECONDS)
        if step == "connect":
            stalled.listen(0)
            stack.enter_context(connect(stalled.address.removeprefix("unix:")))  # this fills the backlog
        host.links.start(0, stalled.address)
        host.links.start(1, healthy.address)
        host.links.start(2, "x" * 4 * MIB)  # an introduction includes this, so it does not fit in a socket's buffer
        host.links.start(3, host.address, cuts=(1, 2))
        host.call_with_table("join_server", False)
        if step != "connect":
            sock = stack.enter_context(stalled.admit())
            assert select.select([sock], [], [], LIMIT_SECONDS)[0], "the request"
        if step == "send":
            connection = stack.enter_context(closing(Connection(sock, UninformedNeighbour())))
            assert connection.receive(LIMIT_SECONDS)
            assert select.select([sock], [], [], LIMIT_SECONDS)[0], "the start of the introduction"
        if step == "receive":
            sock.sendall(Channel.FRAME_HEADER.pack(100, 0) + b"the start of an answer")
        host.links.restore(1, 3)
        host.call_with_table("create_connection", (1,))
        with healthy.admit() as other:
            assert select.select([other], [], [], LIMIT_SECONDS)[0], "the request"


# -- a pause -------------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("is_shared", [False, True])
def test_paused_gossip_starts_on_resuming_unless_all_is_shared(is_shared: bool, socket_folder: Path) -> None:
    with hosted(socket_folder) as host, addresses.listen(addresses.new_address(str(socket_folder), "0")) as neighbour:

        def is_contacted(seconds: float) -> bool:
            return bool(select.select([neighbour], [], [], seconds)[0])

        host.links.start(0, neighbour.address)
        host.links.start(3, host.address)
        host.call_with_table("join_server", True)
        empty = host.call("context", b"")
        host.put(b"k", b"v", 1)
        assert not is_contacted(0.5), "50 intervals"
        host.call("resume_gossip", host.call("context", b"") if is_shared else empty)
        if is_shared:
            assert not is_contacted(0.5)
            host.put(b"k", b"w", 2)
        assert is_contacted(LIMIT_SECONDS)


def test_release_keeps_the_timer_and_resuming_restarts_it() -> None:
    peer, lock = Peer(Replica(0, 1), 1.0), threading.Lock()
    exchanges = Exchanges(peer, lock, FOREVER, lambda: None, lambda: None)
    peer.gossip.schedule(-10.0)
    with lock:
        for end_pause, is_overdue in ((exchanges.release_gossip, True), (exchanges.resume_gossip, False)):
            exchanges.pause_gossip()
            end_pause()
            assert (peer.gossip.due < 0) == is_overdue


class Relay(transport.Service):
    """Passes a pull on to another server."""

    def __init__(self, server: Host) -> None:
        self._server = server

    def exposed_pull(self, request: bytes) -> bytes:
        answer: bytes = self._server.call("pull", request)
        return answer


@pytest.mark.long
def test_pause_cancels_an_exchange_in_flight(socket_folder: Path) -> None:
    with ExitStack() as stack:
        (socket_folder / "0").mkdir()
        source = stack.enter_context(hosted(socket_folder / "0", server=0))
        host = stack.enter_context(hosted(socket_folder, timeout=FOREVER))
        relay = stack.enter_context(addresses.listen(addresses.new_address(str(socket_folder), "relay")))
        relay.settimeout(LIMIT_SECONDS)
        host.links = source.links
        host.links.start(0, relay.address)
        host.links.start(3, host.address)
        source.call_with_table("join_server", True)
        source.put(b"k", b"v", 1)
        host.call_with_table("join_server", False)
        connection = stack.enter_context(closing(Connection(relay.admit(), Relay(source))))
        assert connection.stream.poll(LIMIT_SECONDS), "the request"
        host.call("pause_gossip")
        assert connection.receive(LIMIT_SECONDS)
        wait_until(lambda: used(host.pid)[0] == host.at_rest[0], "the end of the exchange's thread")
        assert host.call("print_store", False) == b""
        host.call("resume_gossip", None)
        assert connection.receive(LIMIT_SECONDS)
        wait_until(lambda: host.call("print_store", False) == b"k:v\n", "the retry")
