"""A client without the run's certificates, for testing that the run's ports refuse it.

It runs as a standalone program on a lab host, and reads lines of `ADDRESS PORT` from stdin:

    python -I unauthenticated.py try SECONDS [CERTIFICATE KEY]...
    python -I unauthenticated.py hold COUNT

`try` makes every kind of attempt on each port, waits up to SECONDS to be disconnected, and prints a line of JSON per
attempt. `hold` opens COUNT idle connections and COUNT incomplete handshakes per port, prints how many it opened, and
reopens closed ones until it is killed.
"""

import json
import select
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple, NoReturn


class Attempt(NamedTuple):
    """The result of one attempt on one port."""

    kind: str
    address: str
    port: int
    ended: str
    """One of "not reached", "closed", "reset", "open" (not disconnected in time), or a TLS error name."""
    received: str
    """The data received apart from the TLS handshake, in hexadecimal."""


Target = tuple[str, int]
Probe = Callable[[Target, float], tuple[str, bytes]]


def _connect(target: Target, seconds: float) -> socket.socket:
    return socket.create_connection(target, timeout=seconds)


def _until_end(sock: socket.socket, deadline: float) -> tuple[str, bytes]:
    """Read until the other side ends the connection, or until *deadline*."""
    received = b""
    while True:
        try:
            sock.settimeout(max(0.001, deadline - time.monotonic()))
            chunk = sock.recv(1 << 16)
        except TimeoutError:
            return "open", received
        except ssl.SSLError as error:
            return error.reason or type(error).__name__, received
        except ConnectionError:
            return "reset", received
        if not chunk:
            return "closed", received
        received += chunk


def _sends(data: bytes) -> Probe:
    """Make a probe that sends *data*, which may be empty, and waits."""

    def probe(target: Target, seconds: float) -> tuple[str, bytes]:
        deadline = time.monotonic() + seconds
        with _connect(target, seconds) as sock:
            sock.sendall(data)
            ended, received = _until_end(sock, deadline)
        is_alert = received[:2] == b"\x15\x03" and len(received) == 7  # a TLS alert reveals nothing
        return ended, b"" if is_alert else received

    return probe


def context(*certificate: str, newest: ssl.TLSVersion = ssl.TLSVersion.MAXIMUM_SUPPORTED) -> ssl.SSLContext:
    """Create a TLS context that trusts any server. *certificate* is an optional certificate file and key file."""
    tls_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls_context.check_hostname = False
    tls_context.verify_mode = ssl.CERT_NONE
    tls_context.maximum_version = newest
    if certificate:
        tls_context.load_cert_chain(*certificate)
    return tls_context


def _speaks_tls(tls_context: ssl.SSLContext) -> Probe:
    """Make a probe that performs a handshake, sends some data and waits."""

    def probe(target: Target, seconds: float) -> tuple[str, bytes]:
        deadline = time.monotonic() + seconds
        try:
            with tls_context.wrap_socket(_connect(target, seconds)) as sock:
                try:
                    sock.sendall(bytes(64))
                except OSError:
                    pass  # the next read reports the reason
                return _until_end(sock, deadline)
        except ssl.SSLError as error:
            return error.reason or type(error).__name__, b""

    return probe


def hello() -> bytes:
    """Return a TLS ClientHello."""
    outgoing = ssl.MemoryBIO()
    try:
        context().wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
    except ssl.SSLWantReadError:
        pass
    return outgoing.read()


def _stops_after_hello(target: Target, seconds: float) -> tuple[str, bytes]:
    """Start a handshake and never finish it. The server's half of the handshake is ignored."""
    deadline = time.monotonic() + seconds
    with _connect(target, seconds) as sock:
        sock.sendall(hello())
        ended, _ = _until_end(sock, deadline)
        return ended, b""


def probes(certificates: list[tuple[str, str]]) -> Iterator[tuple[str, Probe]]:
    """Yield all probes by name. *certificates* are (certificate, key) files from other authorities."""
    yield "silence", _sends(b"")
    yield "plain text", _sends(b"GET / HTTP/1.0\r\n\r\n")
    yield "zeros", _sends(bytes(4096))
    yield "a part of a hello", _sends(hello()[:50])
    yield "half a handshake", _stops_after_hello
    yield "no certificate", _speaks_tls(context())
    yield "an older TLS", _speaks_tls(context(newest=ssl.TLSVersion.TLSv1_2))
    for certificate, key in certificates:
        yield f"certificate {certificate}", _speaks_tls(context(certificate, key))


def attempts(targets: list[Target], seconds: float, certificates: list[tuple[str, str]]) -> list[Attempt]:
    """Run every probe on every port concurrently."""
    done: list[Attempt] = []

    def probe(kind: str, how: Probe, target: Target) -> None:
        try:
            ended, received = how(target, seconds)
        except ConnectionRefusedError:
            ended, received = "not reached", b""
        except TimeoutError:
            ended, received = "open", b""
        except ConnectionError:
            ended, received = "reset", b""
        done.append(Attempt(kind, *target, ended, received.hex()))

    threads = [
        threading.Thread(target=probe, args=(kind, how, target))
        for target in targets
        for kind, how in probes(certificates)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(done) == len(threads), "an attempt has failed in an unforeseen way"
    return sorted(done)


def hold_connections(targets: list[Target], count: int) -> NoReturn:
    """Keep *count* idle connections and as many incomplete handshakes open on each port."""
    part = hello()[:50]
    wanted = [(target, first) for target in targets for first in (b"", part) for _ in range(count)]
    poller = select.poll()
    held: dict[int, tuple[socket.socket, Target, bytes]] = {}

    def hold(target: Target, first: bytes) -> None:
        try:
            sock = _connect(target, 5.0)
            sock.sendall(first)
        except OSError:
            return  # the port is closed or its backlog is full
        held[sock.fileno()] = sock, target, first
        poller.register(sock, select.POLLIN)

    for target, first in wanted:
        hold(target, first)
    print(len(held), flush=True)
    while True:
        for descriptor, _ in poller.poll():
            sock, target, first = held[descriptor]
            try:
                if sock.recv(1 << 16):
                    continue
            except ConnectionError:
                pass
            poller.unregister(descriptor)
            del held[descriptor]
            sock.close()
            time.sleep(0.01)
            hold(target, first)


def main(arguments: list[str]) -> None:
    """Run the requested mode on the ports listed on stdin."""
    targets = [(address, int(port)) for address, port in map(str.split, sys.stdin)]
    mode, number, *files = arguments
    if mode == "hold":
        hold_connections(targets, int(number))
    for attempt in attempts(targets, float(number), list(zip(files[::2], files[1::2], strict=True))):
        print(json.dumps(attempt))


if __name__ == "__main__":
    main(sys.argv[1:])
