"""Minimal programs that serve as baselines for the benchmarks."""

import os
import socket
import struct
import subprocess
import sys
import time
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import cast

import msgpack

LENGTH = struct.Struct("<I")


def _read_exactly(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        chunk = sock.recv(count - len(data))
        if not chunk:
            raise EOFError
        data += chunk
    return data


def _receive(sock: socket.socket) -> object:
    return msgpack.unpackb(_read_exactly(sock, LENGTH.unpack(_read_exactly(sock, LENGTH.size))[0]))


def _send(sock: socket.socket, message: object) -> None:
    packed = msgpack.packb(message)
    sock.sendall(LENGTH.pack(len(packed)) + packed)


@contextmanager
def _two_hops() -> Iterator[socket.socket]:
    """Yield a socket to a process that forwards each message to a second one, which stores it."""
    ours, near = socket.socketpair()
    far, last = socket.socketpair()
    pids = []
    for role in ("pass", "store"):
        pid = os.fork()
        if pid:
            pids.append(pid)
            continue
        try:
            ours.close()
            store: dict[bytes, bytes] = {}
            while True:
                if role == "pass":
                    _send(far, _receive(near))
                    _send(near, _receive(far))
                else:
                    for key, value in cast(list[list[bytes]], _receive(last)):
                        store[key] = value
                    _send(last, True)
        except EOFError, ConnectionError:
            pass  # the measurement is over
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    for sock in (near, far, last):
        sock.close()
    try:
        yield ours
    finally:
        ours.close()
        for pid in pids:
            os.kill(pid, 9)
            os.waitpid(pid, 0)


def bare_put_seconds(size: int, puts: int = 5000) -> float:
    """Measure how long one put takes in the bare two-hop program, on average."""
    value = b"v" * size
    with _two_hops() as sock:
        for _ in range(100):
            _send(sock, [(b"key", value)])
            _receive(sock)
        start = time.perf_counter()
        for number in range(puts):
            _send(sock, [(b"key%d" % (number % 1000), value)])
            _receive(sock)
        return (time.perf_counter() - start) / puts


def floor_seconds() -> float:
    """Time scripts/dev/floor.py, which only starts and pings as many RPyC processes as 5 servers and 5 clients need."""
    start = time.perf_counter()
    subprocess.run([sys.executable, "-I", Path(__file__).with_name("floor.py")], check=True)
    return time.perf_counter() - start


def bare_cpu_seconds(line: bytes, count: int = 100_000) -> float:
    """Return the CPU time per line of a single process that only splits, packs, unpacks and uses a dict."""
    lines = [line % (number % 1000) for number in range(count)]
    store: dict[bytes, bytes] = {}
    start = time.process_time()
    for each in lines:
        words = msgpack.unpackb(msgpack.packb(each.split(None, 3)))
        if len(words) == 4:
            store[words[2]] = words[3]
        else:
            store.get(words[2])
    return (time.process_time() - start) / count
