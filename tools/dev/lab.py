"""Hosts that share nothing but a network: Linux namespaces, joined by a bridge.

May live here: namespaces, cables, what runs on a host, and ssh with keys and configurations of its own. May not: Dask,
certificates, and what Daadkvs does there (lab_cluster.py).

A *lab* is a network namespace with a bridge, and the first process of a world of process ids (pid_namespaces(7)). It
waits for the end of its standard input, whose other end is held here. So however this program ends, even by SIGKILL,
the lab's first process ends as well, and with it the system kills every process of the lab, and removes its networks
and its folders. Since each lab has a network of its own, labs run side by side, and all use the same addresses.

A *host* is nested in the lab. It has process ids, a network with one cable to the bridge, a hostname, and a /tmp of its
own. All other folders are those of the machine, for reading only. So two hosts share what is installed, but nothing
that one of them has written. From outside, /proc/PID/root shows the files of a host, and its processes have ordinary
process ids as well, so that they can be listed and signalled from here.

It takes root or a user namespace, and unshare, nsenter, setpriv and ip (util-linux, iproute2). Hosts with ssh take
root, and OpenSSH with its server.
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

from tools.dev.driver import ROOT, send_signal, titles, wait_until

PROGRAMS = ("unshare", "nsenter", "setpriv", "ip", "mount", "hostname", "env")
"""What must be installed."""

NETWORK = "10.77.0"
"""The first three numbers of all addresses. It is the lab's own network, so it may exist elsewhere as well."""

_KEEP_OPEN = "echo ready; exec env --ignore-signal=CHLD"
"""How the first process of a world of process ids goes on: whoever ignores SIGCHLD needn't reap what it adopts."""

_GROUND = f"""
ip link set lo up
ip link add bridge type bridge
ip link set bridge up
{_KEEP_OPEN} cat
"""

_ENDS_WITH_ITS_PARENT = ("setpriv", "--pdeathsig", "KILL")

_HOST = f"""
hostname "$1"; hosts=$2; shift 2
mount -t tmpfs -o mode=1777 tmpfs /mnt
for kept; do
    mkdir -p "/mnt/${{kept#/tmp/}}"
    mount --rbind "$kept" "/mnt/${{kept#/tmp/}}"
done
mkdir /mnt/home
printf %s "$hosts" > /mnt/hosts
mount --bind /mnt/hosts /etc/hosts
rm /mnt/hosts
mount --move /mnt /tmp
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mount -o remount,bind,ro /
ip link set lo up
{_KEEP_OPEN} sleep infinity
"""
"""The script of a host's first process: of its name, /etc/hosts, and the folders below /tmp that must stay."""


class Process(NamedTuple):
    """A process of a host."""

    pid: int
    """Its process id outside of the lab."""
    session: int
    """That of the leader of its session."""
    title: str


class Listening(NamedTuple):
    """A TCP port of a host that accepts connections."""

    address: str
    port: int


class LabError(Exception):
    """No lab can be made; the text says why."""


def why_not() -> str | None:
    """Return the reason why there can be no lab on this machine; None if there can."""
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"no {', '.join(missing)}"
    try:
        with Lab(["probe"]):
            return None
    except LabError as error:
        return f"no namespaces: {error}"


def _children(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def _world(pid: int) -> str | None:
    """What tells the process ids of a process from those of other worlds; None if it has ended, or is none of ours."""
    try:
        return os.readlink(f"/proc/{pid}/ns/pid")
    except OSError:
        return None


def only_child(pid: int) -> int:
    """The process id of the one child of a process, as of the program that a `LabHost.prefix` has become."""
    (child,) = _children(pid)
    return child


class Lab:
    """Hosts, by name. At the end of its `with` block, nothing of it is left."""

    def __init__(self, names: Iterable[str]) -> None:
        """Start a host for each name. Raises LabError."""
        user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        self._programs: list[subprocess.Popen[bytes]] = []
        self._started: list[subprocess.Popen[bytes]] = []
        try:
            self._ground = only_child(self._first([*user, "--mount", "--net"], _GROUND).pid)
            self._inside = ("nsenter", "--target", str(self._ground), "--all")
            addresses = {name: f"{NETWORK}.{number}" for number, name in enumerate(names, 1)}
            hosts_file = "127.0.0.1 localhost\n" + "".join(f"{at} {name}\n" for name, at in addresses.items())
            self.hosts = {name: self._add(name, address, hosts_file) for name, address in addresses.items()}
        except BaseException:
            self.close()
            raise

    def _first(
        self, namespaces: list[str], script: str, *words: str, inside: Iterable[str] = ()
    ) -> subprocess.Popen[bytes]:
        """Start the first process of new namespaces, and wait until its script is ready; returns an ancestor of it."""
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
        program = self._first(
            ["--mount", "--net", "--uts", "--ipc"], _HOST, name, hosts_file, *kept, inside=self._inside
        )
        host = LabHost(self, name, address, only_child(only_child(program.pid)))
        self.wire(f"link add {name} type veth peer name eth0 netns {host.init}", f"link set {name} up")
        host.join()
        host.do("ip", "address", "add", f"{address}/24", "dev", "eth0")
        host.do("ip", "link", "set", "eth0", "up")
        return host

    def wire(self, *commands: str) -> None:
        """Carry out commands of ip(8) where all cables end. Process ids in them are those from outside."""
        enter = ["nsenter", "--target", str(self._ground), "--net"]
        if os.geteuid() != 0:
            enter += ["--user", "--preserve-credentials"]
        subprocess.run([*enter, "ip", "-batch", "-"], input="\n".join(commands).encode(), check=True)

    def will_end(self, program: subprocess.Popen[bytes]) -> None:
        """Wait for this program when the lab ends, and so its host."""
        self._started.append(program)

    def __getitem__(self, name: str) -> LabHost:
        return self.hosts[name]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End every process of the lab, and wait for that."""
        for program in self._programs:
            assert program.stdin is not None
            program.stdin.close()
        for started in self._started:
            # What was frozen has frozen its nsenter as well, which must be awake to see the end of it.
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
    """The folders with what runs on the hosts."""
    folders = {ROOT, *(Path(folder).resolve() for folder in (sys.prefix, sys.base_prefix))}
    return sorted(folder for folder in folders if not any(other in folder.parents for other in folders))


class LabHost:
    """One of the hosts of a lab."""

    def __init__(self, lab: Lab, name: str, address: str, init: int) -> None:
        self._lab = lab
        self.name = name
        self.address = address
        self.init = init
        """The process id, outside of the lab, of its first process; all others end with that."""
        self.prefix = (
            *_ENDS_WITH_ITS_PARENT, "nsenter", "--target", str(init), "--all",
            *_ENDS_WITH_ITS_PARENT, "env", "--chdir=/tmp", "HOME=/tmp/home",
        )  # fmt: skip
        """A command that becomes a process of this host, in its /tmp. (What was started is nsenter: the process is its
        child, ends as soon as nsenter does, and its exit status is nsenter's.)"""

    # -- what runs there -----------------------------------------------------------------------------------

    def do(self, *command: str, timeout: float = 60.0) -> str:
        """Run a command on this host; returns its stdout. Raises CalledProcessError."""
        done = subprocess.run([*self.prefix, *command], stdout=subprocess.PIPE, check=True, timeout=timeout)
        return done.stdout.decode("utf-8", "surrogateescape")

    def start(self, *command: str, log: str) -> subprocess.Popen[bytes]:
        """Start a program on this host, in a session of its own, with its output in the file *log* of this host."""
        with self.path(log).open("ab") as output:
            program = subprocess.Popen(
                [*self.prefix, "setsid", *command], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        self._lab.will_end(program)
        return program

    def path(self, path: str) -> Path:
        """Where a file of this host is found from outside."""
        return Path(f"/proc/{self.init}/root{path}")

    def processes(self) -> list[Process]:
        """All processes of this host but the first and those that have ended; those that share its process ids."""
        worlds = {pid: _world(pid) for pid in map(int, filter(str.isdigit, os.listdir("/proc")))}
        found = []
        for pid, title in titles(*(pid for pid, world in worlds.items() if world == worlds[self.init])).items():
            try:
                if pid != self.init:
                    found.append(Process(pid, os.getsid(pid), title))
            except OSError:
                pass  # it has just ended
        return found

    def signal(self, pid: int, signum: int) -> None:
        """Send a signal to a process of this host, by its id outside of the lab, and wait until it has taken effect."""
        send_signal(pid, signum, f"process {pid}")

    # -- its network ---------------------------------------------------------------------------------------

    def cut(self) -> None:
        """Cut the cable: no packet comes or goes. Nobody is told, as where a switch far away fails."""
        self._lab.wire(f"link set {self.name} nomaster")

    def join(self) -> None:
        """Mend the cable."""
        self._lab.wire(f"link set {self.name} master bridge")

    def connections_to(self, other: LabHost) -> list[int]:
        """The TCP connections with another host, as far as this one knows: of each, how much is not acknowledged."""
        table = Path(f"/proc/{self.init}/net/tcp").read_text()
        address = socket.inet_aton(other.address)[::-1].hex().upper()
        sent = re.findall(rf"^ *\d+: \w+:\w+ {address}:\w+ 01 (\w+):", table, re.MULTILINE)
        return [int(count, 16) for count in sent]

    def closing(self) -> int:
        """How many TCP connections were closed here, and the other host has not acknowledged that yet."""
        table = Path(f"/proc/{self.init}/net/tcp").read_text()
        return len(re.findall(r"^ *\d+: \w+:\w+ \w+:\w+ 0[49B] ", table, re.MULTILINE))  # FIN_WAIT1, LAST_ACK, CLOSING

    def listening(self) -> list[Listening]:
        """The TCP ports that accept connections here, except from this host only."""
        found = []
        for family, length in ((socket.AF_INET, 8), (socket.AF_INET6, 32)):
            table = Path(f"/proc/{self.init}/net/tcp{'6' if length == 32 else ''}").read_text()
            for address, port in re.findall(rf"^ *\d+: (\w{{{length}}}):(\w{{4}}) \w+:\w+ 0A ", table, re.MULTILINE):
                words = [bytes.fromhex(address[at : at + 8])[::-1] for at in range(0, length, 8)]
                text = socket.inet_ntop(family, b"".join(words))
                if not text.startswith("127.") and text != "::1":
                    found.append(Listening(text, int(port, 16)))
        return sorted(found)


# -- a cluster: hosts that a master can use --------------------------------------------------------------------


class LabCluster:
    """Hosts on which a master on the driver's host can run servers and clients, in whatever way it gets there."""

    def __init__(self, lab: Lab, workers: Iterable[str], driver: str, *others: str) -> None:
        """*others*: hosts of the cluster where nothing of a run is to be."""
        self.lab = lab
        self.driver = lab[driver]
        self.workers = [lab[name] for name in workers]
        self.hosts = [self.driver, *(lab[name] for name in others), *self.workers]
        self.prefix: tuple[str, ...] = self.driver.prefix
        """A command that becomes a master on the driver's host."""
        self.options: list[str] = []
        """The options with which that master uses this cluster."""
        self.own_ports: set[Listening] = set()
        """What was listened at before any run."""
        self._own_files: dict[str, set[str]] = {}
        """Host -> what was in its /tmp before any run."""

    def has_started(self) -> None:
        """Note what is there before any run."""
        self._own_files = self._files_in_tmp()
        self.own_ports = {port for host in self.hosts for port in host.listening()}

    def is_own(self, process: Process) -> bool:
        """Whether a process belongs to the cluster, and not to a run."""
        raise NotImplementedError

    def leave(self, host: LabHost) -> None:
        """Have a host leave the cluster, with no run on it."""
        raise NotImplementedError

    def others(self) -> dict[str, list[str]]:
        """The processes on all hosts that aren't the cluster's own: host -> command lines."""
        found = {host.name: [each.title for each in host.processes() if not self.is_own(each)] for host in self.hosts}
        return {name: titles for name, titles in found.items() if titles}

    def _files_in_tmp(self) -> dict[str, set[str]]:
        return {host.name: {file.name for file in host.path("/tmp").iterdir()} for host in self.hosts}

    def files(self) -> dict[str, list[str]]:
        """The files in the /tmp of all hosts that a run has put there: host -> names."""
        found = {name: files - self._own_files[name] for name, files in self._files_in_tmp().items()}
        return {name: sorted(files) for name, files in found.items() if files}


# -- hosts with ssh ------------------------------------------------------------------------------------------

FOLDER = "/tmp/ssh"
"""Where keys and configurations are, on each host: only there. No file of the user's is read or written."""

SERVER = """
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
MaxStartups 100
SetEnv PATH={path}
ForceCommand echo "Welcome!"; eval "$SSH_ORIGINAL_COMMAND"
"""
"""Users' shells may print something when they start, so these do."""

PATH = f"{sys.base_prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""Where hosts find Python, without any packages."""

CLIENT = """
Host *
IdentityFile {folder}/user_key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile {folder}/known_hosts
GlobalKnownHostsFile /dev/null
"""

_SERVER = re.compile(r"\bsshd\b.*\[listener\]")


def why_no_ssh() -> str | None:
    """Return the reason why no host can have ssh here; None if they can."""
    if os.geteuid() != 0:
        return "sshd takes root"
    missing = [program for program in ("ssh", "sshd", "ssh-keygen") if _program(program) is None]
    return f"no {', '.join(missing)}" if missing else None


def _program(name: str) -> str | None:
    return shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/sbin:/usr/bin")


@contextmanager
def ssh_in_a_lab(workers: Iterable[str], others: Iterable[str] = ()) -> Iterator[SshCluster]:
    """Hosts in a lab of their own, which the driver reaches by ssh. *others*: hosts with no part in it."""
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
        self.has_started()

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

    def configure(self, more: str) -> None:
        """Have the driver's user configure ssh in this way, besides what it takes to reach the hosts."""
        self.driver.path(f"{FOLDER}/config").write_text(more + CLIENT.format(folder=FOLDER))

    def start_server(self, host: LabHost, path: str = PATH) -> None:
        """Start the sshd of a host, and have the driver know its key. *path*: where programs are found there."""
        folder = host.path(FOLDER)
        if not (folder / "host_key").exists():
            folder.mkdir(mode=0o700, exist_ok=True)
            host.do("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{FOLDER}/host_key")
            host.do("sh", "-c", "mount -t tmpfs -o mode=755 tmpfs /run && mkdir -m 755 /run/sshd")
            host.do("sh", "-c", "for file in ~root/.*rc; do mount --bind /dev/null $file; done")  # this machine's own
            shutil.copy(self.driver.path(f"{FOLDER}/user_key.pub"), folder / "authorized_keys")
            with self.driver.path(f"{FOLDER}/known_hosts").open("a") as known:
                known.write(f"{host.name},{host.address} {(folder / 'host_key.pub').read_text()}")
        (folder / "sshd_config").write_text(SERVER.format(folder=FOLDER, address=host.address, path=path))
        host.start(_program("sshd") or "sshd", "-D", "-e", "-f", f"{FOLDER}/sshd_config", log=f"{FOLDER}/log")
        wait_until(host.listening, f"the sshd of {host.name}")

    def is_own(self, process: Process) -> bool:
        """Also what serves a connection: where its cable was cut, sshd waits for long before it gives it up."""
        return process.title.startswith("sshd: ")

    def leave(self, host: LabHost) -> None:
        host.signal(self.server(host), signal.SIGKILL)

    def server(self, host: LabHost) -> int:
        """The process id of a host's sshd, outside of the lab."""
        (found,) = [each.pid for each in host.processes() if _SERVER.search(each.title)]
        return found

    def connection(self, host: LabHost) -> int:
        """The process id of the sshd that serves the connection of a run, outside of the lab."""
        found = [each.pid for each in host.processes() if re.match(r"sshd: \S+@notty", each.title)]
        return found[0]
