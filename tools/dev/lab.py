"""A lab of simulated hosts for tests and benchmarks: Linux namespaces connected by a bridge.

A lab is a network namespace with a bridge, plus a PID namespace whose init process waits for its standard input to
close. However this program ends, even by SIGKILL, that process exits and the kernel removes everything in the lab. Each
lab has its own network, so several can run at once with the same addresses.

Each host is nested in the lab, with its own pids, network interface, hostname and /tmp. The rest of the file system is
the machine's, read-only. Only /tmp/shared is writable by all hosts, like a network disk. From outside, a host's files
are under /proc/PID/root, and its processes can be listed and signalled as usual.

A lab needs root or user namespaces, util-linux and iproute2. Hosts with ssh also need root and OpenSSH's server.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, Self

from rpc import process_table
from tools.dev.driver import ROOT, send_signal, titles, wait_until

PROGRAMS = ("unshare", "nsenter", "setpriv", "ip", "mount", "hostname", "env")
"""The programs that a lab needs."""

NETWORK = "10.77.0"
"""The prefix of all addresses. The network is private to the lab, so it can't clash with a real one."""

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
mount --move /mnt /tmp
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


def why_not() -> str | None:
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
            self._init = only_child(self._start_init([*user, "--mount", "--net"], _LAB_INIT).pid)
            self._inside = ("nsenter", "--target", str(self._init), "--all")
            addresses = {name: f"{NETWORK}.{number}" for number, name in enumerate(names, 1)}
            hosts_file = "127.0.0.1 localhost\n" + "".join(f"{at} {name}\n" for name, at in addresses.items())
            self.hosts = {name: self._add(name, address, hosts_file) for name, address in addresses.items()}
        except BaseException:
            self.close()
            raise

    def _start_init(
        self, namespaces: list[str], script: str, *words: str, inside: Iterable[str] = ()
    ) -> subprocess.Popen[bytes]:
        """Start an init process in new namespaces, wait until it is ready, and return its launcher."""
        program = subprocess.Popen(
            [*inside, "unshare", *namespaces, "--pid", "--fork", "--kill-child", "--mount-proc",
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
        program = self._start_init(
            ["--mount", "--net", "--uts", "--ipc"], _HOST_INIT, name, hosts_file, *kept, inside=self._inside
        )
        host = LabHost(self, name, address, only_child(only_child(program.pid)))
        self.wire(f"link add {name} type veth peer name eth0 netns {host.init}", f"link set {name} up")
        host.reconnect()
        host.do("ip", "address", "add", f"{address}/24", "dev", "eth0")
        host.do("ip", "link", "set", "eth0", "up")
        return host

    def wire(self, *commands: str) -> None:
        """Run ip(8) commands in the bridge's namespace. Pids in them are as seen from outside."""
        enter = ["nsenter", "--target", str(self._init), "--net"]
        if os.geteuid() != 0:
            enter += ["--user", "--preserve-credentials"]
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
            *_DIE_WITH_PARENT, "nsenter", "--target", str(init), "--all",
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


class LabCluster:
    """A driver host for the master, and worker hosts that it reaches with ssh or Dask."""

    def __init__(self, lab: Lab, workers: Iterable[str], driver: str, *others: str) -> None:
        """Select the hosts. *others* belong to the cluster but run no servers or clients."""
        self.lab = lab
        self.driver = lab[driver]
        self.workers = [lab[name] for name in workers]
        self.hosts = [self.driver, *(lab[name] for name in others), *self.workers]
        self.prefix: tuple[str, ...] = self.driver.prefix
        """A command prefix that runs the master on the driver."""
        self.options: list[str] = []
        """The master's options for using this cluster."""
        self.own_ports: set[Listening] = set()
        """The ports that were open before any run."""
        self._own_files: dict[str, set[str]] = {}
        """Host -> what was in its /tmp before any run."""

    def record_baseline(self) -> None:
        """Record the files and ports that exist before any run."""
        self._own_files = self._files_in_tmp()
        self.own_ports = {port for host in self.hosts for port in host.listening()}

    def is_own(self, process: LabProcess) -> bool:
        """Return whether a process belongs to the cluster itself rather than to a run."""
        raise NotImplementedError

    def leave(self, host: LabHost) -> None:
        """Remove an idle host from the cluster."""
        raise NotImplementedError

    def run_processes(self) -> dict[str, list[str]]:
        """Return the command lines of the runs' processes, by host."""
        found = {host.name: [each.title for each in host.processes() if not self.is_own(each)] for host in self.hosts}
        return {name: titles for name, titles in found.items() if titles}

    def _files_in_tmp(self) -> dict[str, set[str]]:
        return {host.name: {file.name for file in host.path("/tmp").iterdir()} for host in self.hosts}

    def files(self) -> dict[str, list[str]]:
        """Return the names of the runs' files in /tmp, by host."""
        found = {name: files - self._own_files[name] for name, files in self._files_in_tmp().items()}
        return {name: sorted(files) for name, files in found.items() if files}


FOLDER = "/tmp/ssh"
"""The folder for keys and configuration on each host. The user's own files are never used."""

SSHD_CONFIG = """
Port 22
ListenAddress {address}
ListenAddress 127.0.0.1
HostKey {folder}/host_key
AuthorizedKeysFile {folder}/authorized_keys
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitUserRC no
PermitUserEnvironment no
SetEnv PATH={path}
ForceCommand . {folder}/login; eval "$SSH_ORIGINAL_COMMAND"
"""
"""The sshd configuration. The `login` file stands in for a shell start-up file."""

PATH = f"{sys.base_prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The hosts' PATH, which has a Python without any packages."""

SSH_CONFIG = """
Host *
IdentityFile {folder}/user_key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile {folder}/known_hosts
GlobalKnownHostsFile /dev/null
"""

_SSHD_TITLE = re.compile(r"\bsshd\b.*\[listener\]")


def why_no_ssh() -> str | None:
    """Return why lab hosts can't run sshd here, or None if they can."""
    if os.geteuid() != 0:
        return "sshd needs root"
    missing = [program for program in ("ssh", "sshd", "ssh-keygen") if _program(program) is None]
    return f"no {', '.join(missing)}" if missing else None


def _program(name: str) -> str | None:
    return shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/sbin:/usr/bin")


@contextmanager
def ssh_in_a_lab(workers: Iterable[str], others: Iterable[str] = ()) -> Iterator[SshCluster]:
    """Create a lab whose driver reaches the workers by ssh. *others* are hosts outside the cluster."""
    workers = [*workers]
    with Lab(["driver", *workers, *others]) as lab:
        yield SshCluster(lab, workers, "driver")


class SshCluster(LabCluster):
    """Hosts with an sshd, and a driver whose user can reach them."""

    def __init__(self, lab: Lab, workers: Iterable[str], driver: str) -> None:
        super().__init__(lab, workers, driver)
        self.options = ["--hosts", ",".join(host.name for host in self.workers)]
        self._make_driver()
        for host in self.workers:
            self.start_server(host)
        self.record_baseline()

    def _make_driver(self) -> None:
        folder = self.driver.path(FOLDER)
        folder.mkdir(mode=0o700)
        self.configure("")
        self.driver.do("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{FOLDER}/user_key")
        (folder / "known_hosts").touch()
        (folder / "bin").mkdir()
        ssh = folder / "bin" / "ssh"
        ssh.write_text(f'#!/bin/sh\nexec {_program("ssh")} -F {FOLDER}/config "$@"\n')
        ssh.chmod(0o700)
        self.prefix = (*self.driver.prefix, "env", f"PATH={FOLDER}/bin:{os.environ['PATH']}")

    def configure(self, extra: str) -> None:
        """Replace the extra lines at the top of the driver's ssh configuration."""
        self.driver.path(f"{FOLDER}/config").write_text(extra + SSH_CONFIG.format(folder=FOLDER))

    def on_login(self, host: LabHost, script: str) -> None:
        """Set the shell commands that a host runs at each login."""
        host.path(f"{FOLDER}/login").write_text(script)

    def start_server(self, host: LabHost, settings: str = "") -> None:
        """Start a host's sshd with extra *settings*, and make the driver trust its key."""
        folder = host.path(FOLDER)
        if not (folder / "host_key").exists():
            folder.mkdir(mode=0o700, exist_ok=True)
            host.do("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{FOLDER}/host_key")
            host.do("sh", "-c", "mount -t tmpfs -o mode=755 tmpfs /run && mkdir -m 755 /run/sshd")
            host.do("sh", "-c", "for file in ~root/.*rc; do mount --bind /dev/null $file; done")  # hide the real ones
            shutil.copy(self.driver.path(f"{FOLDER}/user_key.pub"), folder / "authorized_keys")
            with self.driver.path(f"{FOLDER}/known_hosts").open("a") as known:
                known.write(f"{host.name},{host.address} {(folder / 'host_key.pub').read_text()}")
        (folder / "sshd_config").write_text(
            settings + SSHD_CONFIG.format(folder=FOLDER, address=host.address, path=PATH)
        )
        self.on_login(host, "echo Welcome!")
        host.start(_program("sshd") or "sshd", "-D", "-e", "-f", f"{FOLDER}/sshd_config", log=f"{FOLDER}/log")
        wait_until(host.listening, f"the sshd of {host.name}")

    def is_own(self, process: LabProcess) -> bool:
        """Count sshd's session processes too: they linger after a network failure."""
        return process.title.startswith(("sshd: ", "sshd-session: "))

    def leave(self, host: LabHost) -> None:
        host.signal(self.server(host), signal.SIGKILL)

    def server(self, host: LabHost) -> int:
        """Return the outside pid of a host's sshd."""
        (found,) = [each.pid for each in host.processes() if _SSHD_TITLE.search(each.title)]
        return found

    def connection(self, host: LabHost) -> int:
        """Return the outside pid of the sshd process that serves the run's login."""
        found = [each.pid for each in host.processes() if re.match(r"sshd(-session)?: \S+@notty", each.title)]
        return found[0]
