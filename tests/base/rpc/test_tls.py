"""Tests of calls over TLS, and of the rejection of unauthenticated peers."""

import os
import select
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest
from support import unauthenticated

from base.rpc import addresses, transport
from scripts.dev.driver import LIMIT_SECONDS, ROOT, wait_until

pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")

from base.rpc import tls
from control.remote.certificates import CertificateAuthority

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="runs on several machines need Linux")

PREFIX = "tls:127.0.0.1"
AUTHORITY = CertificateAuthority()


class Echo(transport.Service):
    """Returns its argument."""

    def __init__(self, services: list[Echo]) -> None:
        services.append(self)

    def exposed_execute(self, batch: bytes) -> bytes:
        return batch


class EchoServer:
    """Serves `Echo` from a thread. `services` has one entry per admitted client."""

    def __init__(self) -> None:
        self.listener = addresses.listen(addresses.new_address(PREFIX, "host"))
        self.address = self.listener.address
        self.port = int(self.address.rpartition(":")[2])
        self.services: list[Echo] = []
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        with suppress(OSError, ValueError):
            transport.accept_forever(self.listener, lambda: Echo(self.services))

    def close(self) -> None:
        socket.socket.shutdown(self.listener, socket.SHUT_RDWR)  # which wakes its thread
        self._thread.join(LIMIT_SECONDS)
        self.listener.close()


@pytest.fixture
def host() -> Iterator[EchoServer]:
    tls.use(AUTHORITY.issue("a test"))
    with closing(EchoServer()) as server:
        yield server


def assert_serves(host: EchoServer) -> None:
    with closing(transport.Remote(host.address, LIMIT_SECONDS)) as caller:
        assert caller.call(("execute", b"colour")) == b"colour"


# -- authenticated peers ---------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [0, 1, (16 << 10) - 1, 16 << 10, 100_000, 30 << 20])
def test_value_sizes(host: EchoServer, size: int) -> None:
    value = bytes(range(256)) * (size // 256) + b"x" * (size % 256)
    with closing(transport.Remote(host.address, LIMIT_SECONDS)) as caller:
        assert caller.call(("execute", value)) == value


def test_pipelined_replies(host: EchoServer) -> None:
    """No reply gets stuck in TLS's buffer, where poll can't see it."""
    with closing(transport.Remote(host.address, LIMIT_SECONDS)) as caller:
        values = [bytes([number]) * (number * 97) for number in range(256)]
        pending = [caller.send(("execute", value)) for value in values]
        assert [call.wait() for call in pending] == values


def test_close_is_seen_without_reading(host: EchoServer) -> None:
    ours = addresses.connect(host.address, LIMIT_SECONDS)
    with closing(transport.Remote(ours, LIMIT_SECONDS)) as caller:
        assert caller.call(("execute", b"x")) == b"x" and caller.alive
        assert not ready(ours)  # nothing comes unasked, such as a session ticket
    other = addresses.listen(addresses.new_address(PREFIX, "other"))
    admitted: list[socket.socket] = []
    admitting = threading.Thread(target=lambda: admitted.append(addresses.accept_only(other)))
    admitting.start()
    with closing(transport.Remote(other.address, LIMIT_SECONDS)) as caller:
        admitting.join()
        assert caller.alive
        admitted[0].close()
        wait_until(lambda: not caller.alive, "the end of the connection")


def ready(sock: socket.socket) -> bool:
    poller = select.poll()
    poller.register(sock, select.POLLIN)
    return bool(poller.poll(200))


def test_abort_from_another_thread() -> None:
    tls.use(AUTHORITY.issue("a test"))
    with closing(addresses.listen(addresses.new_address(PREFIX, "mute"))) as listener:
        admitting = threading.Thread(target=listener.admit)
        admitting.start()
        caller = transport.Remote(listener.address, LIMIT_SECONDS)
        admitting.join()
        call = caller.send(("execute", b"x"))
        threading.Timer(0.1, caller.abort).start()
        with pytest.raises(transport.CallError) as raised:
            call.wait()
        assert not isinstance(raised.value, transport.UnresponsiveError)
        caller.close()


@pytest.mark.parametrize("waiting", ["send", "recv"])
@pytest.mark.parametrize("failing", ["send", "recv", "handshake"])
def test_failure_spares_other_connections(host: EchoServer, failing: str, waiting: str) -> None:
    """This can fail only with OpenSSL 3.4 or later, as under .ci/run."""
    with tls.listen(f"{PREFIX}:0") as mute, ThreadPoolExecutor(1) as pool:
        admitted = pool.submit(mute.admit)
        with tls.connect(mute.address, LIMIT_SECONDS) as healthy, admitted.result():
            healthy.setblocking(False)
            fail_connection(host, failing)
            with pytest.raises(BlockingIOError):
                for _ in range(1000):  # until the buffers are full
                    healthy.send(bytes(1 << 20)) if waiting == "send" else healthy.recv(1)


def fail_connection(host: EchoServer, operation: str) -> None:
    """Try an operation on a connection that has been shut down, as those to a lost host are."""
    context = tls._require_contexts().connecting
    with context.wrap_socket(connect_plain(host), do_handshake_on_connect=operation != "handshake") as sock:
        sock.shutdown(socket.SHUT_RDWR)
        with suppress(OSError):
            {"send": lambda: sock.send(b"x"), "recv": sock.recv, "handshake": sock.do_handshake}[operation]()


def test_unresponsive_and_unreachable() -> None:
    tls.use(AUTHORITY.issue("a test"))
    with closing(addresses.listen(addresses.new_address(PREFIX, "frozen"))) as listener:
        with pytest.raises(transport.UnresponsiveError):
            transport.Remote(listener.address, 0.2)
        address = listener.address
    with pytest.raises(transport.UnreachableError):
        transport.Remote(address, LIMIT_SECONDS)
    for nonsense in ("tls:", "tls:127.0.0.1", "tls:127.0.0.1:x", "tls:127.0.0.1:99999"):
        with pytest.raises(transport.UnreachableError):
            transport.Remote(nonsense, LIMIT_SECONDS)


PAUSED_HANDSHAKE = """
import os, select, signal, threading
from control.remote.certificates import CertificateAuthority
from base.rpc import tls

tls.use(CertificateAuthority().issue("test"))
listener = tls.listen("tls:127.0.0.1:0")

def admit_after_pause():
    select.select([listener], [], [])  # the client has connected, so its timeout is running
    os.kill(os.getpid(), signal.SIGSTOP)
    listener.admit()

threading.Thread(target=admit_after_pause, daemon=True).start()
tls.connect(listener.address, 2)
"""


@pytest.mark.long
def test_pause_during_handshake() -> None:
    with subprocess.Popen([sys.executable, "-c", PAUSED_HANDSHAKE], cwd=ROOT) as process:
        assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        time.sleep(2.5)  # the pause outlasts the timeout
        process.send_signal(signal.SIGCONT)
        assert process.wait(LIMIT_SECONDS) == 0


def test_peer_without_tls() -> None:
    tls.use(AUTHORITY.issue("a test"))
    with socket.create_server(("127.0.0.1", 0)) as server:

        def answer() -> None:
            peer, _ = server.accept()
            with peer:
                peer.sendall(b"no TLS at all, but a line of text\n")
                peer.recv(1 << 16)

        answering = threading.Thread(target=answer)
        answering.start()
        with pytest.raises(transport.UnreachableError, match="WRONG_VERSION_NUMBER"):
            addresses.connect(f"{PREFIX}:{server.getsockname()[1]}", LIMIT_SECONDS)
        answering.join()


def test_key_stays_off_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    tls.use(AUTHORITY.issue("a test"))
    assert [*tmp_path.iterdir()] == []


@pytest.mark.parametrize("seconds", [1.0, 127.0, 128.0, 86400.0])
def test_host_timeout_range(host: EchoServer, seconds: float) -> None:
    with closing(addresses.connect(host.address, LIMIT_SECONDS)) as ours:
        tls.detect_loss(ours, seconds)
        assert ours.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == seconds * 1000
        assert ours.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)


# -- unauthenticated peers -------------------------------------------------------------------------------


def connect_plain(host: EchoServer) -> socket.socket:
    return socket.create_connection(("127.0.0.1", host.port), LIMIT_SECONDS)


@contextmanager
def bad_connection(host: EchoServer, kind: str) -> Iterator[socket.socket]:
    with closing(connect_plain(host)) as sock:
        if kind == "plain text":
            sock.sendall(b"joinServer 0\n" * 100)
        elif kind == "half a handshake":
            sock.sendall(unauthenticated.hello()[:50])
        yield sock


@pytest.mark.long
@pytest.mark.parametrize("kind", ["silent", "plain text", "half a handshake"])
def test_incomplete_handshake_blocks_nobody(host: EchoServer, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_serves(host)
    monkeypatch.setattr(tls, "HANDSHAKE_SECONDS", 0.5)
    with bad_connection(host, kind) as sock:
        assert_serves(host)
        with suppress(ConnectionResetError):
            while got := sock.recv(1000):  # only a TLS alert may precede the close
                assert len(got) == 7 and got[0] == 21
    assert len(host.services) == 2


@pytest.mark.parametrize("kind", ["no certificate", "the certificate of another run", "an older TLS"])
def test_unauthenticated_client_is_refused(host: EchoServer, kind: str) -> None:
    context = unauthenticated.context()
    if kind == "the certificate of another run":
        tls._load(context, CertificateAuthority().issue("a test"))
    elif kind == "an older TLS":
        tls._load(context, AUTHORITY.issue("a test"))
        context.maximum_version = ssl.TLSVersion.TLSv1_2
    got = b""
    with suppress(OSError), context.wrap_socket(connect_plain(host)) as sock:
        sock.sendall(b"x" * 1000)
        got = sock.recv(1000)
    assert got == b""
    assert_serves(host)
    assert len(host.services) == 1


def test_unauthenticated_server_is_refused(host: EchoServer) -> None:
    """Another program may have taken over the port of a dead process."""
    theirs = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls._load(theirs, CertificateAuthority().issue("a test"))
    with socket.create_server(("127.0.0.1", 0)) as server:
        got: list[bytes] = []

        def listen() -> None:
            with suppress(OSError), theirs.wrap_socket(server.accept()[0], server_side=True) as sock:
                got.append(sock.recv(1000))

        listening = threading.Thread(target=listen)
        listening.start()
        with pytest.raises(transport.UnreachableError):
            transport.Remote(f"tls:127.0.0.1:{server.getsockname()[1]}", LIMIT_SECONDS)
        listening.join()
        assert got == []


def test_handshake_limit(host: EchoServer) -> None:
    crowd = [connect_plain(host) for _ in range(tls.MAX_HANDSHAKES * 3)]
    assert_serves(host)
    assert isinstance(host.listener, tls.TlsListener)
    assert len(host.listener._handshakes) <= tls.MAX_HANDSHAKES
    assert len(host.services) == 1
    for sock in crowd:
        sock.close()
    assert_serves(host)


def test_accept_only_skips_unauthenticated() -> None:
    """A watchdog, a client and an agent serve only the first process that they admit."""
    tls.use(AUTHORITY.issue("a test"))
    listener = addresses.listen(addresses.new_address(PREFIX, "one"))
    port = int(listener.address.rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port)) as sock:
        admitted: list[socket.socket] = []
        admitting = threading.Thread(target=lambda: admitted.append(addresses.accept_only(listener)))
        admitting.start()
        with closing(addresses.connect(listener.address, LIMIT_SECONDS)) as ours:
            admitting.join()
            ours.sendall(b"it is me")
            assert ready(admitted[0]) and admitted[0].recv(100) == b"it is me"
        assert sock.recv(1) == b""
        admitted[0].close()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))
