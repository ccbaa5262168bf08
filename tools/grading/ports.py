"""Keeps one run's closed connections from failing the next run, if they share the machine's network.

A closed TCP connection stays in TIME_WAIT for up to a minute. Until then, its port can be bound again only if both the
old and the new socket set SO_REUSEADDR. Go, Java, Node.js and Rust do so by themselves, and workspace.py does it for
Python. Any other program that can't get its port is run again when those connections have expired.
"""

from __future__ import annotations

import errno
import re
import socket
import time
from contextlib import suppress
from pathlib import Path

from tools.grading.process_tree import HAS_PROC
from tools.grading.sandbox import RunResult

_TIME_WAIT_SECONDS = 70 if HAS_PROC else 31
"""An upper bound. Linux takes a little over 60 s, and macOS 30 s."""

_LISTEN = "0A"

_BIND_FAILED = re.compile(rb"address (already )?in use|EADDRINUSE", re.IGNORECASE)


def may_be_blocked(result: RunResult) -> bool:
    """Check whether a closed connection may have kept a run from binding its port."""
    if _BIND_FAILED.search(result.stderr) or _BIND_FAILED.search(result.stdout):
        return not HAS_PROC or bool(_blocked_ports())
    if (result.ending, result.status) == ("ended", 0):
        return False
    # It hasn't said why it failed, so only a port that the kernel would not have chosen is evidence.
    return any(port not in _ephemeral_ports() for port in _blocked_ports())


def wait_for_ports() -> None:
    """Wait until the connections that block a port now have expired."""
    deadline = time.monotonic() + _TIME_WAIT_SECONDS
    blocked = _blocked_ports()
    while (blocked or not HAS_PROC) and time.monotonic() < deadline:
        time.sleep(0.5)
        blocked &= _blocked_ports()


def _blocked_ports() -> set[int]:
    """Return the ports on which nobody listens, but which a closed connection within this machine still holds."""
    closed, listening = set(), set()
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in Path("/proc/net", table).read_text().splitlines()[1:]:
                _, local, remote, state, *_, inode = line.split()[:10]
                address, port = local.split(":")
                if state == _LISTEN:
                    listening.add(int(port, 16))
                elif inode == "0" and (remote.startswith(address) or remote.split(":")[0].endswith("7F")):
                    closed.add(int(port, 16))
    return set(filter(_refuses_reuse, closed - listening))


def _refuses_reuse(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("", port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


def _ephemeral_ports() -> range:
    first, last = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    return range(first, last + 1)
