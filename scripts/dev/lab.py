"""A lab of simulated hosts for tests and benchmarks: Linux namespaces connected by a bridge.

A lab is a network namespace with a bridge, plus a PID namespace whose init process waits for its standard input to
close. However this program ends, even by SIGKILL, that process exits and the kernel removes everything in the lab. Each
lab has its own network, so several can run at once with the same addresses.

Each host is nested in the lab, with its own pids, network interface, hostname and /tmp. The rest of the file system is
the machine's, read-only. Only /tmp/shared is writable by all hosts, like a network disk. From outside, a host's files
are under /proc/PID/root, and its processes can be listed and signalled as usual.

A lab needs root or user namespaces, util-linux and iproute2. Hosts with ssh also need root and OpenSSH's server.
"""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple, Self

from base.system import process_table
from scripts.dev.driver import ROOT, send_signal, titles

PROGRAMS = ("unshare", "nsenter", "setpriv", "ip", "mount", "hostname", "env")
"""The programs that a lab needs."""

NETWORK = "10.77.0"
"""The prefix of all addresses. The network is private to the lab, so it can't clash with a real one."""

_LAB_NAMESPACES = ("--pid", "--mount", "--net")
_HOST_NAMESPACES = (*_LAB_NAMESPACES, "--uts", "--ipc")

_KEEP_OPEN = "echo ready; exec env --ignore-signal=CHLD"
"""The end of an init script. Ignoring SIGCHLD makes the kernel reap orphans."""

_LAB_INIT = f"""
ip link set lo up
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
ip link add bridge type bridge
ip link set bridge up
{_KEEP_OPEN} cat
"""

_DIE_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")

_HOST_INIT = f"""
hostname "$1"; hosts=$2; shift 2
mount -t tmpfs -o mode=1777 tmpfs /mnt
for kept; do
    mkdir -p "/mnt/${{kept#/tmp/}}"
    mount --rbind "$kept" "/mnt/${{kept#/tmp/}}"
done
mkdir -p /mnt/home /mnt/shared
mount --bind /dev/shm /mnt/shared
printf %s "$hosts" > /mnt/hosts
mount --bind /mnt/hosts /etc/hosts
rm /mnt/hosts
mount --no-mtab --move /mnt /tmp  # only root can update /run/mount/utab
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mount -o remount,bind,ro /
ip link set lo up
{_KEEP_OPEN} sleep infinity
"""
"""A host's init script. Its arguments are the hostname, /etc/hosts, and the folders under /tmp to keep visible."""


class LabProcess(NamedTuple):
    """A process of a host."""

    pid: int
    """The pid as seen from outside the lab."""
    session: int
    """The pid of its session leader."""
    title: str


class Listening(NamedTuple):
    """A TCP port of a host that accepts connections."""

    address: str
    port: int


class LabError(Exception):
    """The lab can't be created."""


def why_no_lab() -> str | None:
    """Return why this machine can't run a lab, or None if it can."""
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"no {', '.join(missing)}"
    try:
        with Lab(["probe"]):
            return None
    except LabError as error:
        return f"no namespaces: {error}"


def _pid_namespace(pid: int) -> str | None:
    """Return the PID namespace of a process, or None if it has exited or isn't ours."""
    try:
        return os.readlink(f"/proc/{pid}/ns/pid")
    except OSError:
        return None


def _enter(pid: int, *namespaces: str) -> tuple[str, ...]:
    """Return a command prefix that enters these namespaces of a process in a lab.

    `nsenter --all` would need root, because it also enters the namespaces that the lab shares with the machine.
    """
    user = () if os.geteuid() == 0 else ("--user", "--preserve-credentials")
    return ("nsenter", "--target", str(pid), *user, *namespaces)


def only_child(pid: int) -> int:
    """Return the pid of a process's only child, such as the command after a `LabHost.prefix`."""
    (child,) = process_table.children(pid)
    return child


class Lab:
    """A set of hosts, indexed by name. Leaving the `with` block removes everything."""

    def __init__(self, names: Iterable[str]) -> None:
        """Start a host for each name. Raises LabError."""
        user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        self._programs: list[subprocess.Popen[bytes]] = []
        self._started: list[subprocess.Popen[bytes]] = []
        try:
            self._init = only_child(self._start_init([*user, *_LAB_NAMESPACES], _LAB_INIT).pid)
            self._inside = _enter(self._init, *_LAB_NAMESPACES)
            addresses = {name: f"{NETWORK}.{number}" for number, name in enumerate(names, 1)}
            hosts_file = "127.0.0.1 localhost\n" + "".join(f"{at} {name}\n" for name, at in addresses.items())
            self.hosts = {name: self._add(name, address, hosts_file) for name, address in addresses.items()}
        except BaseException:
            self.close()
            raise

    def _start_init(
        self, namespaces: Iterable[str], script: str, *words: str, inside: Iterable[str] = ()
    ) -> subprocess.Popen[bytes]:
        """Start an init process in new namespaces, wait until it is ready, and return its launcher."""
        program = subprocess.Popen(
            [*inside, "unshare", *namespaces, "--fork", "--kill-child", "--mount-proc",
             "sh", "-euc", script, "sh", *words],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )  # fmt: skip
        self._programs.append(program)
        assert program.stdout is not None
        assert program.stderr is not None
        if program.stdout.readline() != b"ready\n":
            program.kill()
            raise LabError(program.stderr.read().decode(errors="replace").strip() or "it ended")
        return program

    def _add(self, name: str, address: str, hosts_file: str) -> LabHost:
        kept = [str(path) for path in _installed() if path.is_relative_to("/tmp")]
        program = self._start_init(_HOST_NAMESPACES, _HOST_INIT, name, hosts_file, *kept, inside=self._inside)
        host = LabHost(self, name, address, only_child(only_child(program.pid)))
        self.wire(f"link add {name} type veth peer name eth0 netns {host.init}", f"link set {name} up")
        host.reconnect()
        host.do("ip", "address", "add", f"{address}/24", "dev", "eth0")
        host.do("ip", "link", "set", "eth0", "up")
        return host

    def wire(self, *commands: str) -> None:
        """Run ip(8) commands in the bridge's namespace. Pids in them are as seen from outside."""
        enter = _enter(self._init, "--net")
        subprocess.run([*enter, "ip", "-batch", "-"], input="\n".join(commands).encode(), check=True)

    def reap_on_close(self, program: subprocess.Popen[bytes]) -> None:
        """Register a process to be reaped when the lab closes."""
        self._started.append(program)

    def __getitem__(self, name: str) -> LabHost:
        return self.hosts[name]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Kill all processes of the lab and wait for them."""
        for program in self._programs:
            assert program.stdin is not None
            program.stdin.close()
        for started in self._started:
            # nsenter stops when its child does, and must be resumed to see it exit.
            while started.poll() is None:
                started.send_signal(signal.SIGCONT)
                time.sleep(0.005)
        self._started.clear()
        for program in self._programs:
            program.wait()
            assert program.stdout is not None
            assert program.stderr is not None
            program.stdout.close()
            program.stderr.close()
        self._programs.clear()


def _installed() -> list[Path]:
    """Return the folders with the checkout and with Python."""
    folders = {ROOT, *(Path(folder).resolve() for folder in (sys.prefix, sys.base_prefix))}
    return sorted(folder for folder in folders if not any(other in folder.parents for other in folders))


class LabHost:
    """One of the hosts of a lab."""

    def __init__(self, lab: Lab, name: str, address: str, init: int) -> None:
        self._lab = lab
        self.name = name
        self.address = address
        self.init = init
        """The outside pid of the host's init process."""
        self.prefix = (
            *_DIE_WITH_PARENT, *_enter(init, *_HOST_NAMESPACES),
            *_DIE_WITH_PARENT, "env", "--chdir=/tmp", "HOME=/tmp/home",
        )  # fmt: skip
        """A command prefix that runs a program on this host, in /tmp. The program is a child of nsenter, dies with it,
        and passes its exit status on to it.
        """

    # -- processes -------------------------------------------------------------------------------------------

    def do(self, *command: str, timeout: float = 60.0) -> str:
        """Run a command on this host and return its stdout. Raises CalledProcessError."""
        done = subprocess.run([*self.prefix, *command], stdout=subprocess.PIPE, check=True, timeout=timeout)
        return done.stdout.decode("utf-8", "surrogateescape")

    def start(self, *command: str, log: str) -> subprocess.Popen[bytes]:
        """Start a program in a new session on this host, appending its output to the host's file *log*."""
        with self.path(log).open("ab") as output:
            program = subprocess.Popen(
                [*self.prefix, "setsid", *command], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        self._lab.reap_on_close(program)
        return program

    def path(self, path: str) -> Path:
        """Translate a path on this host to one that works from outside."""
        return Path(f"/proc/{self.init}/root{path}")

    def processes(self) -> list[LabProcess]:
        """List this host's live processes, except init."""
        namespaces = {pid: _pid_namespace(pid) for pid in process_table.all_pids()}
        found = []
        for pid, title in titles(
            *(pid for pid, namespace in namespaces.items() if namespace == namespaces[self.init])
        ).items():
            try:
                if pid != self.init:
                    found.append(LabProcess(pid, os.getsid(pid), title))
            except OSError:
                pass  # it has just ended
        return found

    def signal(self, pid: int, signum: int) -> None:
        """Signal a process by its outside pid, and wait until the signal has taken effect."""
        send_signal(pid, signum, f"process {pid}")

    # -- network ---------------------------------------------------------------------------------------------

    def cut(self) -> None:
        """Drop all packets to and from this host silently, as a failed switch would."""
        self._lab.wire(f"link set {self.name} nomaster")

    def reconnect(self) -> None:
        """Connect this host to the network."""
        self._lab.wire(f"link set {self.name} master bridge")

    def connections_to(self, other: LabHost) -> list[int]:
        """Return the number of unacknowledged bytes on each TCP connection to another host."""
        table = Path(f"/proc/{self.init}/net/tcp").read_text()
        address = socket.inet_aton(other.address)[::-1].hex().upper()
        sent = re.findall(rf"^ *\d+: \w+:\w+ {address}:\w+ 01 (\w+):", table, re.MULTILINE)
        return [int(count, 16) for count in sent]

    def closing(self) -> int:
        """Count the TCP connections whose closing the other host hasn't acknowledged yet."""
        table = Path(f"/proc/{self.init}/net/tcp").read_text()
        return len(re.findall(r"^ *\d+: \w+:\w+ \w+:\w+ 0[49B] ", table, re.MULTILINE))  # FIN_WAIT1, LAST_ACK, CLOSING

    def listening(self) -> list[Listening]:
        """List the listening TCP ports, except those on loopback."""
        found = []
        for family, length in ((socket.AF_INET, 8), (socket.AF_INET6, 32)):
            table = Path(f"/proc/{self.init}/net/tcp{'6' if length == 32 else ''}").read_text()
            for address, port in re.findall(rf"^ *\d+: (\w{{{length}}}):(\w{{4}}) \w+:\w+ 0A ", table, re.MULTILINE):
                words = [bytes.fromhex(address[at : at + 8])[::-1] for at in range(0, length, 8)]
                text = socket.inet_ntop(family, b"".join(words))
                if not text.startswith("127.") and text != "::1":
                    found.append(Listening(text, int(port, 16)))
        return sorted(found)
