"""Keeps one run's closed connections from failing a later run, if they share the machine's network.

Theory of operation
-------------------
A closed TCP connection stays in TIME_WAIT for up to a minute. Until then, Linux lets a socket bind its port only if
both the old and the new one set SO_REUSEADDR. Within a run that is the program's problem, as in a shell, so its sockets
are left alone. Between runs, the old connections are removed:

1. Learn the program's ports. Python reports each one that it binds (`hook`), and the listening sockets of any other
   program are sampled while it runs.
2. After the run, connect to each of these ports from the other end of each old connection. The old socket answers the
   SYN with an ACK, and the new one answers that with a reset, which ends TIME_WAIT (RFC 1337).
3. If connections from before the run may have been in its way, repeat it once they are gone. That takes a minute if
   their ports are unknown, because a program exited before the first sample, or if the kernel doesn't list them.

If step 2 is impossible (on macOS, under gVisor, or with net.ipv4.tcp_rfc1337), Python sets SO_REUSEADDR on the first
socket that a run binds to each port. A server that is restarted within the run still fails without that option.
"""

import errno
import os
import re
import socket
import stat
import struct
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache, lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from base.system.process_table import HAS_PROC, read
from tools.grading.running.process_tree import open_files
from tools.grading.running.program import RunResult

_TIME_WAIT_SECONDS = 70 if HAS_PROC else 31
"""An upper bound. Linux takes a little over 60 s, and macOS 30 s."""

_IP_LOCAL_PORT_RANGE = 51
"""A socket option of Linux 6.3 and later."""

_UNUSED_ADDRESS = IPv4Address("127.255.255.254")
"""Only a socket that is bound to all IPv4 addresses occupies a port here."""

_BIND_FAILED = re.compile(rb"address (already )?in use|EADDRINUSE", re.IGNORECASE)

_UDP = re.compile(rb"\budp[46]?\b", re.IGNORECASE)

_WAITING = "note: waiting up to a minute for a port in TIME_WAIT; programs avoid that by setting SO_REUSEADDR"

_HOOK = """\
def record_port(event, arguments):
    if event == "socket.bind":
        try:
            import _socket
            sock, address = arguments
            if isinstance(address, tuple) and address[1] and sock.type == _socket.SOCK_STREAM:
                open("%s/%d" % ({folder!a}, address[1]), "xb").close()
                if {reuse}:
                    sock.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
        except Exception:
            pass
if hasattr(sys, "addaudithook"):
    sys.addaudithook(record_port)
"""

_Address = IPv4Address | IPv6Address


class _Socket(NamedTuple):
    """A line of /proc/net/tcp."""

    address: _Address
    port: int
    peer_address: _Address
    peer_port: int
    listens: bool
    inode: int
    """0 if no process has it open."""


class SharedPorts:
    """Gives each run of one worker the ports that it would find on an idle machine."""

    def __init__(self, folder: Path) -> None:
        """Python programs record their ports in *folder*, which must be empty at the start of each run."""
        self._folder = folder
        self._program: object = None
        self._ports: set[int] = set()  # that the program has used in any of its runs
        self._inherited: set[_Socket] = set()  # closed before the program's first run
        self._inodes: set[int] = set()  # of the current run's sockets
        self._has_waited = False

    @property
    def hook(self) -> str:
        """Code for sitecustomize.py."""
        return _HOOK.format(folder=str(self._folder), reuse=_setting("tcp_rfc1337") != ["0"])

    def sample(self, pids: Sequence[int]) -> None:
        """Note the ports on which the processes of the current run listen."""
        inodes = {file.st_ino for pid in pids for file in open_files(pid) if stat.S_ISSOCK(file.st_mode)}
        if inodes - self._inodes:
            self._ports |= {found.port for found in _sockets() if found.listens and found.inode in inodes}
        self._inodes = inodes

    def run(self, program: object, attempt: Callable[[], RunResult]) -> RunResult:
        """Call *attempt* to run a program, and again if earlier connections may have changed the result.

        If it failed to bind, the result has a hint. Its own processes are gone by then, so any listener is another's.
        """
        result = self._run(program, attempt)
        if not _failed_to_bind(result):
            return result
        errors = _bind_errors(result)
        wanted = self._requested_ports() or _quoted_tcp_ports(errors)
        taken = sorted(_with_listener(wanted))
        if not taken:
            is_unknown = not wanted or any(map(_UDP.search, errors))  # Only TCP ports are looked up.
            ending = "; is a server from an earlier run still listening?" if is_unknown else "."
            return result._replace(hint=f"A port was in use{ending}")
        ports = f"port{'s' if len(taken) > 1 else ''} {listed(map(str, taken))}"
        hint = f"Another process is listening on {ports}. If it is a server from an earlier run, stop it and try again."
        return result._replace(hint=hint, port_taken=True)

    def _run(self, program: object, attempt: Callable[[], RunResult]) -> RunResult:
        before = _closed_connections()
        if program != self._program:
            self._program, self._ports, self._inherited = program, set(), before
        result = attempt()
        requested = self._release(before)
        suspects = {closed for closed in before if closed.port in requested}
        if not suspects or suspects & _closed_connections():
            obstacles = self._obstacles(result, suspects if requested else _server_ends(before, self._ports))
            is_unexplained = _failed_to_bind(result) and not (HAS_PROC and (requested or _lists_closed_connections()))
            if not obstacles and not is_unexplained:
                return result
            self._wait_for(obstacles)
        result = attempt()
        self._release(before)
        return result

    def _release(self, before: set[_Socket]) -> set[int]:
        """Remove the closed connections on the run's ports. Return the fixed ports that Python tried to bind."""
        requested = self._requested_ports()
        self._ports |= requested
        for closed in _closed_connections() if self._ports else ():
            if closed.port in (requested if closed in before else self._ports):
                _reset(closed)
        return requested

    def _requested_ports(self) -> set[int]:
        try:
            return {int(name) for name in os.listdir(self._folder) if name.isdecimal()}
        except OSError:  # The program has removed the folder.
            return set()

    def _obstacles(self, result: RunResult, suspects: set[_Socket]) -> set[_Socket]:
        """Return those of the *suspects* that may have kept a run from binding its port."""
        if _failed_to_bind(result):
            return suspects
        if (result.ending, result.status) == ("ended", 0):
            return set()
        # It hasn't said why it failed, so only a port that the kernel would not have chosen is evidence. A program's
        # own connections are harmless if it sets SO_REUSEADDR.
        ephemeral = _ephemeral_ports()
        fixed = {closed for closed in suspects if closed.port not in ephemeral}
        refusing = {end for end in {(closed.address, closed.port) for closed in fixed} if _refuses_reuse(*end)}
        return {closed for closed in fixed if closed in self._inherited or (closed.address, closed.port) in refusing}

    def _wait_for(self, connections: set[_Socket]) -> None:
        """Wait until these connections have expired. If none is known, wait for as long as that can take."""
        deadline = time.monotonic() + _TIME_WAIT_SECONDS
        while (not connections or connections & _closed_connections()) and time.monotonic() < deadline:
            if not self._has_waited:
                self._has_waited = True
                print(_WAITING, file=sys.stderr, flush=True)
            time.sleep(0.5)


def _failed_to_bind(result: RunResult) -> bool:
    return any(map(_BIND_FAILED.search, (result.stdout, result.full_stderr)))


def _bind_errors(result: RunResult) -> list[bytes]:
    return [*filter(_BIND_FAILED.search, result.stdout.splitlines() + result.full_stderr.splitlines())]


def _quoted_tcp_ports(errors: list[bytes]) -> set[int]:
    """Return the ports in messages about failed binds, unless they say UDP. Go and Node.js name the port."""
    lines = [line for line in errors if not _UDP.search(line)]
    return {int(port) for line in lines for port in re.findall(rb"(?::|port )(\d{4,5})\b", line)}


def _with_listener(ports: set[int]) -> set[int]:
    """Return those ports on which a process listens. Nothing connects to it."""
    if HAS_PROC:
        return ports & {found.port for found in _sockets() if found.listens}
    addresses = IPv4Address("127.0.0.1"), IPv4Address(0)  # With SO_REUSEADDR, macOS refuses only the same address.
    return {port for port in ports if port < 1 << 16 and any(_refuses_reuse(address, port) for address in addresses)}


def _closed_connections() -> set[_Socket]:
    """Return the closed connections within this machine, unless something listens at one of their ends."""
    sockets = [*_sockets()]
    listening = {(found.address, found.port) for found in sockets if found.listens}

    def has_listener(address: _Address, port: int) -> bool:
        if (address, port) in listening or (type(address)(0), port) in listening:
            return True
        # /proc doesn't say whether a listener on all IPv6 addresses also accepts IPv4.
        return (IPv6Address(0), port) in listening and _refuses_reuse(_UNUSED_ADDRESS, port)

    return {
        found
        for found in sockets
        if not found.inode
        and (found.peer_address.is_loopback or found.peer_address == found.address)
        and not has_listener(found.address, found.port)
        and not has_listener(found.peer_address, found.peer_port)
    }


@cache
def _lists_closed_connections() -> bool:
    """Check whether /proc shows connections that no process has open. gVisor's doesn't.

    The probe is never accepted, so closing the listener resets it, and it leaves nothing in TIME_WAIT.
    """
    with suppress(OSError), socket.socket() as client, socket.create_server(("127.0.0.1", 0)) as listener:
        client.connect(listener.getsockname())
        return any(found.port == listener.getsockname()[1] and not found.inode for found in _sockets())
    return True  # Without a loopback network, no connection can be in the way.


def _server_ends(connections: set[_Socket], known_ports: set[int]) -> set[_Socket]:
    """Leave out the connections whose other end is evidently the server's."""
    clients = _ephemeral_ports()
    return {closed for closed in connections if closed.peer_port in clients and closed.peer_port not in known_ports}


def _reset(closed: _Socket) -> None:
    """End a connection's TIME_WAIT, if the kernel allows it."""
    with suppress(OSError), _new_socket(closed.address) as peer:
        peer.setblocking(False)
        try:
            peer.bind((str(closed.peer_address), closed.peer_port))
        except OSError:  # Another connection holds that port too. Only a port that `connect` chooses can be shared.
            peer.setsockopt(socket.IPPROTO_IP, _IP_LOCAL_PORT_RANGE, struct.pack("HH", *[closed.peer_port] * 2))
        peer.connect((str(closed.address), closed.port))


def _refuses_reuse(address: _Address, port: int) -> bool:
    """Check whether a port is blocked even for a socket that sets SO_REUSEADDR."""
    with _new_socket(address) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((str(address), port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


def _new_socket(address: _Address) -> socket.socket:
    return socket.socket(socket.AF_INET if address.version == 4 else socket.AF_INET6)


def _sockets() -> Iterator[_Socket]:
    for table in ("tcp", "tcp6"):
        for line in read(f"net/{table}").splitlines()[1:]:
            _, local, remote, state, *_, inode = line.split()[:10]
            yield _Socket(*_endpoint(local), *_endpoint(remote), state == "0A", int(inode))


def _endpoint(text: str) -> tuple[_Address, int]:
    address, port = text.split(":")
    return _address(address), int(port, 16)


@lru_cache
def _address(digits: str) -> _Address:
    """Parse an address that consists of hexadecimal words in the machine's byte order."""
    address = ip_address(b"".join(struct.pack("I", int(word, 16)) for word in re.findall(".{8}", digits)))
    return (isinstance(address, IPv6Address) and address.ipv4_mapped) or address


def _ephemeral_ports() -> range:
    first, last = map(int, _setting("ip_local_port_range") or ("32768", "60999"))
    return range(first, last + 1)


def _setting(name: str) -> list[str]:
    return read(f"sys/net/ipv4/{name}").split()
