"""Servers survive bytes that are not RPyC, and refuse processes from outside the run."""

import socket
import struct
import subprocess
import sys
import threading
import zlib
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import pytest
import rpyc
from rpyc.core import brine, consts, netref
from rpyc.utils.factory import unix_connect
from support.lone_server import GET, MIB, NO_CLOCK, Host, connect, used

from base.formats.messages import Reply
from base.rpc import addresses, stream, transport
from base.rpc.connection import SERVICE_ID
from base.system.process_table import memory
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, run_directory, wait_until


def frame(data: bytes, compressed: int = 0) -> bytes:
    return struct.pack("!LB", len(data), compressed) + data + b"\n"


def request(number: int, handler: int, packed: tuple[Any, ...]) -> bytes:
    """Encode an RPyC request frame."""
    return frame(brine.I1.pack(consts.MSG_REQUEST) + brine.dump((number, (handler, packed))))


def boxed(*arguments: Any) -> tuple[Any, ...]:
    """Build a call of `get` with these boxed arguments."""
    root = consts.LABEL_LOCAL_REF, SERVICE_ID
    packed = consts.LABEL_TUPLE, (root, (consts.LABEL_VALUE, "get"), (consts.LABEL_TUPLE, arguments))
    return consts.HANDLE_CALLATTR, packed


def bomb() -> bytes:
    """Compress a request with 1 GiB of zeros. One block is repeated, because compressing it all takes seconds."""
    packer = zlib.compressobj(9)
    head, block = (packer.compress(part) + packer.flush(zlib.Z_FULL_FLUSH) for part in (b"\1", bytes(MIB)))
    adler32 = struct.pack("!HH", 2 * (1 + 1024 * MIB) % 65521, 2)
    return head + block * 1024 + packer.flush()[:-4] + adler32


INVALID_FRAMES = {
    "a huge length": struct.pack("!LB", 0xFFFFFFFF, 0) + b"x" * 100,
    "a length just too large": struct.pack("!LB", stream.MAX_MESSAGE, 0) + b"x" * 100,
    "compressed": frame(zlib.compress(b"\1\x10\x00"), 1),
    "a bomb": frame(bomb(), 1),
    "no kind of message": frame(b"\x09\x00"),
    "no brine": frame(b"\1\xff\xff\xff"),
    "brine that ends too soon": frame(b"\1" + brine.TAG_STR_L4 + b"\xff\xff\xff\xff"),
    "deep tuples": frame(b"\1" + brine.TAG_TUP1 * 200_000 + brine.TAG_NONE),
    "deep tuples of tuples": frame(b"\1" + (brine.TAG_TUP_L4 + b"\0\0\0\1") * 200_000),
    "a tuple of 4 billion": frame(b"\1" + brine.TAG_TUP_L4 + b"\xff\xff\xff\xff" + brine.TAG_NONE * 50),
    "a request that is a number": frame(b"\1" + brine.dump(5)),
    "a reply to nothing, of a reference": frame(b"\2" + brine.dump((1, (consts.LABEL_REMOTE_REF, ("x", 1, 2))))),
    "an exception without a form": frame(b"\3" + brine.dump((1, 5))),
    "an HTTP request": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n" + b"x" * (1 << 20),
}


def garbage(seed: int) -> bytes:
    """Return random bytes, a frame of random bytes, or a valid request with a few bytes changed."""
    rng = Random(seed)
    junk = rng.randbytes(rng.randrange(1, 300))
    good = bytearray(request(0, *boxed(*((consts.LABEL_VALUE, one) for one in GET))))
    for _ in range(rng.randrange(1, 4)):
        good[rng.randrange(5, len(good) - 1)] = rng.randrange(256)
    return rng.choice((junk, frame(junk), frame(b"\1" + junk), bytes(good)))


def send_all(sock: socket.socket, data: bytes) -> None:
    try:
        sock.sendall(data)
    except OSError:
        pass  # already disconnected


def is_dropped(sock: socket.socket) -> bool:
    """Check whether the peer closes the connection, ignoring anything that it sends first."""
    try:
        while sock.recv(1 << 16):
            pass
    except TimeoutError:
        return False
    except OSError:
        pass
    return True


@pytest.mark.long
def test_outsiders_are_refused_under_load() -> None:
    with MasterProcess("--gossip-interval", "0.01") as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k 0\nstabilize")
        pids = [master.pids()[name] for name in ("server 0", "server 1")]
        directory = run_directory(master.process.pid)
        assert directory is not None
        before = {pid: memory(pid, "VmHWM") for pid in pids}
        at_rest = {pid: used(pid) for pid in pids}
        over = threading.Event()
        visits: list[bool] = []

        def attack(seed: int) -> None:
            rng = Random(seed)
            while not over.is_set():
                peers = []
                for path in sorted(directory.glob("*-*-*")):
                    try:
                        peers += [connect(str(path)) for _ in range(25)]
                    except OSError:
                        pass  # the server was just killed, or isn't listening yet
                for peer in peers:
                    send_all(peer, rng.choice((b"", b"\0", garbage(rng.randrange(1 << 30)), *INVALID_FRAMES.values())))
                visits.extend(map(is_dropped, peers))
                for peer in peers:
                    peer.close()

        attackers = [threading.Thread(target=attack, args=(seed,)) for seed in range(3)]
        for attacker in attackers:
            attacker.start()
        try:
            for turn in range(40):
                output = master.do(
                    f"put 5 k {turn}\nput 6 l {turn}\nstabilize\nget 5 l\nget 6 k\nprintStore 1\n"
                    f"joinServer {100 + turn}\njoinClient {200 + turn} {100 + turn}\nget {200 + turn} nothing\n"
                    f"killServer {100 + turn}"
                )
                lines = [f"l:{turn}", f"k:{turn}", f"k:{turn}", f"l:{turn}", "nothing:ERR_KEY"]
                assert (output.lines, output.errors) == (lines, [])
                if turn >= 10 and len(visits) > 500:
                    break
        finally:
            over.set()
            for attacker in attackers:
                attacker.join()
        assert len(visits) > 500 and all(visits)

        def attackers_are_gone() -> bool:  # while connections to neighbours come and go
            return all(now <= then + 12 for pid in pids for now, then in zip(used(pid), at_rest[pid], strict=True))

        wait_until(attackers_are_gone, f"{at_rest} threads and descriptors")
        assert all(memory(pid, "VmHWM") - before[pid] < 32 * MIB for pid in pids)


OUTSIDER = """
import socket, sys
guest = socket.socket(socket.AF_UNIX)
guest.connect(sys.argv[1])
print("waiting", flush=True)
print(guest.recv(1), flush=True)
"""


def test_outsider_cannot_take_first_connection(socket_folder: Path) -> None:
    """A watchdog and a client serve only the first process that connects."""
    address = addresses.new_address(str(socket_folder), "one")
    listener = addresses.listen(address)
    path = address.removeprefix("unix:")
    arguments = [sys.executable, "-c", OUTSIDER, path]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, start_new_session=True) as outsider:
        assert outsider.stdout is not None
        assert outsider.stdout.readline() == b"waiting\n"
        with closing(connect(path)) as ours, closing(addresses.accept_only(listener)) as served:
            ours.sendall(b"it is me")
            assert served.recv(100) == b"it is me"
        assert outsider.stdout.readline() == b"b''\n"


def test_connect_waits_for_full_backlog(socket_folder: Path) -> None:
    """Otherwise a server with many pending connections would be considered dead."""
    address = addresses.new_address(str(socket_folder), "besieged")
    path = address.removeprefix("unix:")
    with closing(socket.socket(socket.AF_UNIX)) as listener:
        listener.bind(path)
        listener.listen(0)
        queued = []
        while True:
            sock = socket.socket(socket.AF_UNIX)
            sock.setblocking(False)
            queued.append(sock)
            try:
                sock.connect(path)
            except BlockingIOError, ConnectionRefusedError:  # Linux, macOS
                break
        reached: list[transport.Remote] = []
        caller = threading.Thread(target=lambda: reached.append(transport.Remote(address, LIMIT_SECONDS)))
        caller.start()
        caller.join(0.3)  # long enough to fail if it didn't wait
        assert caller.is_alive()
        for _ in queued:  # one more than could wait: the caller is the last
            accepted, _ = listener.accept()
            accepted.close()
        caller.join()
        assert len(reached) == 1
        reached[0].close()
        for sock in queued:
            sock.close()


@pytest.mark.long
@pytest.mark.parametrize("what", INVALID_FRAMES)
def test_invalid_frames_disconnect(host: Host, what: str) -> None:
    before = memory(host.pid, "VmHWM")
    with closing(connect(host.path)) as peer:
        send_all(peer, INVALID_FRAMES[what])
        assert is_dropped(peer)
    host.wait_until_at_rest()
    assert memory(host.pid, "VmHWM") - before < 64 * MIB


@pytest.mark.long
@pytest.mark.parametrize("count", [100, pytest.param(600, marks=pytest.mark.search)])
def test_random_bytes(host: Host, count: int) -> None:
    for seed in range(count):
        with closing(connect(host.path)) as peer:
            send_all(peer, garbage(seed))
            peer.shutdown(socket.SHUT_WR)
            assert is_dropped(peer)
    host.wait_until_at_rest()


@pytest.mark.long
def test_idle_connections(host: Host) -> None:
    before = memory(host.pid)
    peers = [connect(host.path) for _ in range(300)]
    for peer in peers[::2]:
        peer.sendall(struct.pack("!LB", 70 << 20, 0) + b"begun, and never ended")
    wait_until(lambda: used(host.pid)[0] >= host.at_rest[0] + 300, "all to be let in")
    host.put(b"k", b"v", 2)
    assert b"k:v\n" in host.call("print_store", False)
    assert memory(host.pid) - before < 128 * MIB
    for peer in peers:
        peer.close()
    host.wait_until_at_rest()


@pytest.mark.long
@pytest.mark.parametrize("part", [frame(bytes(1000))[:500], b"\0", struct.pack("!LB", 10, 0) + b"123"])
def test_stalled_sender_holds_up_nobody(host: Host, part: bytes) -> None:
    with closing(connect(host.path)) as peer:
        peer.sendall(part)
        host.put(b"k", b"v", 2)
    host.wait_until_at_rest()


@pytest.mark.long
def test_stalled_reader_holds_up_nobody(host: Host) -> None:
    host.put(b"k", b"x" * MIB, 2)
    ask = request(0, *boxed((consts.LABEL_VALUE, b"k"), (consts.LABEL_VALUE, 3)))
    with closing(connect(host.path)) as peer:
        send_all(peer, ask * 50)
        assert peer.recv(1)
        host.put(b"k", b"y", 4)
    host.wait_until_at_rest()


@pytest.mark.long
def test_fragmented_message(host: Host) -> None:
    ask = request(7, *boxed(*((consts.LABEL_VALUE, one) for one in GET)))
    with closing(connect(host.path)) as peer:
        for number in range(len(ask)):
            peer.sendall(ask[number : number + 1])
            if number % 16 == 0:
                host.put(b"k", b"%d" % number, 3 + number)
        assert b"1" in peer.recv(1000)


@pytest.mark.long
def test_exception_names_do_not_leak_memory(host: Host) -> None:
    with closing(connect(host.path)) as peer:
        before = 0
        for turn in range(3):
            for number in range(8_000):
                name = f"Name{turn}-{number}" + "x" * 100
                raw = 1, (("hostile", name), (), (), "")
                peer.sendall(frame(bytes([consts.MSG_EXCEPTION]) + brine.dump(raw)))
            peer.sendall(request(turn, consts.HANDLE_PING, (consts.LABEL_VALUE, (b"all read",))))
            assert b"all read" in peer.recv(1000)
            before = before or memory(host.pid)
        assert memory(host.pid) - before < 8 * MIB


@contextmanager
def stock(path: str) -> Iterator[tuple[rpyc.Connection, Any]]:
    """Open an unmodified RPyC connection, with a proxy for the service."""
    connection = unix_connect(path, config={"sync_request_timeout": LIMIT_SECONDS, "allow_all_attrs": True})
    proxy = netref.class_factory(SERVICE_ID, ())(connection, SERVICE_ID)
    try:
        yield connection, proxy
    finally:
        connection.close()


def refused(attempt: Callable[[], Any]) -> str:
    """Return the error message of an attempt that must fail."""
    with pytest.raises(Exception) as caught:
        attempt()
    return f"{caught.type.__name__}: {caught.value}"


@pytest.mark.long
def test_only_calls_by_name_are_answered(host: Host) -> None:
    requests = [number for name, number in vars(consts).items() if name.startswith("HANDLE_")]
    answered = []
    for number in [*requests, 0, 21, -1, 1 << 40, "x", None]:
        for arguments in ((), ("get",), ("get", GET), ("__class__", ()), (GET, 1, 2)):
            with stock(host.path) as (connection, proxy):
                try:
                    connection.sync_request(number, proxy, *arguments)
                except Exception:
                    continue
                answered.append((number, arguments))
    assert answered == [(consts.HANDLE_CALLATTR, ("get", GET))]
    with stock(host.path) as (connection, _):
        assert connection.ping("hello") is None
        assert "KeyError" in refused(lambda: connection.root)


UNEXPOSED_NAMES = (
    *("_server", "_protocol", "_lines", "_parameters", "called", "on_connect", "on_disconnect", "_connect"),
    *("exposed_get", "get.__globals__", "exposed_get.__globals__", "__class__", "__init__"),
    *("__reduce__", "__reduce_ex__", "__getattribute__", "__dict__", "__subclasshook__", "_rpyc_setattr"),
    *("get_service_name", "", ".", "get\0", "ｇet", 5, None, b"get", ("get",)),
)


@pytest.mark.long
def test_unexposed_names_are_refused(host: Host) -> None:
    for name, arguments in product(UNEXPOSED_NAMES, ((), GET, ("get",))):
        with host.caller() as caller, pytest.raises(transport.RemoteError, match=r"no such method|TypeError"):
            caller.call((name, *arguments))


@pytest.mark.long
def test_methods_of_values_are_refused(host: Host) -> None:
    targets = "text", b"bytes", 5, None, (), ("tuple",)
    with stock(host.path) as (connection, _):
        for target, name in product(targets, ("format", "__len__", "exposed_format", "__class__")):
            call = partial(connection.sync_request, consts.HANDLE_CALLATTR, target, name, ())
            assert "only methods of the service" in refused(call)


@pytest.mark.long
def test_pipelined_calls(host: Host) -> None:
    """Each call gets its own answer."""
    count = 300
    with host.caller() as caller:
        sent = []
        for number in range(count):
            sent.append(caller.send(("put", b"k%d" % number, b"v", 2 + number, NO_CLOCK)))
        clocks = [Reply.unpack(pending.wait()).clock for pending in reversed(sent)]
    assert [clock.latest for clock in clocks] == list(reversed(range(2, 2 + count)))


METHODS = (
    "state",
    "create_connection",
    "break_connection",
    "stabilize",
    "get",
    "prepare_batch",
    "pull",
    "discard_batch",
)


@pytest.mark.long
def test_references_are_refused(host: Host) -> None:
    with stock(host.path) as (connection, proxy):
        called_back: list[Any] = []
        connection._dispatch_request = lambda *request: called_back.append(request)
        trap = bytearray(b"\x90")
        part = (b"", b"", b"", trap)
        traps = (trap,), (GET, trap), ((trap,),), (part,), (1, 2, 3, trap), (1, 2, 3, part), (proxy,)
        for method, arguments in product(METHODS, traps):
            reported = refused(partial(connection.sync_request, 8, proxy, method, arguments))
            assert "a reference to an object" in reported or "wrong arguments" in reported
        assert called_back == []


@pytest.mark.long
def test_references_do_not_block_server(host: Host) -> None:
    """The peer sends references to objects that claim to be bytes, and then never answers."""
    peers = []
    for label in (consts.LABEL_REMOTE_REF, consts.LABEL_LOCAL_REF):
        for name in ("builtins.bytes", "builtins.list", "unheard.of"):
            peer = connect(host.path)
            peer.sendall(request(0, *boxed((label, (name, 1, 2)))))
            peers.append(peer)
    for number, peer in enumerate(peers):
        answer = peer.recv(4096)
        assert answer[5] == consts.MSG_EXCEPTION
        host.put(b"k", b"%d" % number, 2 + number)
        peer.close()
