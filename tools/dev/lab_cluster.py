"""Clusters on the hosts of a lab: what a user of `--engine` brings, a Dask cluster with mutual TLS; and a master there.

May live here: certificates; starting, finding and stopping Dask's own processes; a master on the driver's host, and its
processes on all hosts; chaos, in which workers and agents are killed and cables are cut. May not: how hosts are made
(lab.py), and which answers are possible (chaos.py). It needs the packages distributed and cryptography.
"""

from __future__ import annotations

import datetime
import ipaddress
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from checking.history.verdict import check
from tools.dev.chaos import Nemesis, Round, ViolationError, wake
from tools.dev.driver import MasterProcess, Result, run, wait_until
from tools.dev.lab import Lab, LabCluster, LabHost, Process, only_child

PORT = 8786
"""Where the scheduler listens."""

START_SECONDS = 90.0
"""How long Dask may take to start. Importing it takes seconds where other work is done."""

_LOG = "/tmp/dask.log"

_DASK = re.compile(r"\bdask (scheduler|worker|nanny)\b|multiprocessing\.(spawn|resource_tracker|forkserver)")
_WORKER = re.compile(r"^dask worker \[|multiprocessing\.spawn")


@contextmanager
def cluster_in_a_lab(workers: Iterable[str], others: Iterable[str] = ()) -> Iterator[LabDaskCluster]:
    """A running cluster with these workers in a lab of its own. *others*: hosts with no part in it. Raises LabError."""
    workers = [*workers]
    with Lab(["driver", "head", *workers, *others]) as lab:
        cluster = LabDaskCluster(lab, "head", workers, "driver")
        cluster.start()
        yield cluster


class LabDaskCluster(LabCluster):
    """A scheduler on one host, and a worker with its nanny on each of some others."""

    def __init__(self, lab: Lab, head: str, workers: Iterable[str], driver: str) -> None:
        super().__init__(lab, workers, driver, head)
        self.authority = Authority("the lab's")
        self.head = lab[head]
        self._files = {host.name: self._certify(host) for host in self.hosts}
        self._programs: dict[str, subprocess.Popen[bytes]] = {}
        self.address = f"tls://{self.head.address}:{PORT}"
        files = self._files[driver]
        self.options = [
            "--engine", f"dask:{self.address}",
            "--tls-ca", files.authority, "--tls-cert", files.certificate, "--tls-key", files.key,
        ]  # fmt: skip

    def is_own(self, process: Process) -> bool:
        return _DASK.search(process.title) is not None

    def _certify(self, host: LabHost) -> Files:
        return self.authority.certify(host.name, host.address, host.path("/tmp/tls"), "/tmp/tls")

    def start(self) -> None:
        """Start the scheduler and all workers, and wait until these are registered."""
        self._start(self.head, "scheduler", "--host", self.head.address, "--port", str(PORT))
        for host in self.workers:
            self._start_worker(host)
        self._await(self.head, "Scheduler at:", 1)
        for host in self.workers:
            self.await_worker(host, 0)
        self.has_started()

    def registrations(self, host: LabHost) -> int:
        """How many workers of a host have been registered so far, one after another."""
        return _told(host).count("Registered to:")

    def await_worker(self, host: LabHost, registrations: int) -> None:
        """Wait until a host has had more *registrations*: its nanny starts a new worker where one has died.

        If the nanny has ended as well, both are started again.
        """
        if self._programs[host.name].poll() is not None:
            self._start_worker(host)
        self._await(host, "Registered to:", registrations + 1)

    def _start_worker(self, host: LabHost) -> None:
        self._start(host, "worker", self.address, "--host", host.address, "--name", host.name, "--nthreads", "1")

    def _start(self, host: LabHost, kind: str, *words: str) -> None:
        authority, certificate, key = self._files[host.name]
        self._programs[host.name] = host.start(
            sys.executable, "-m", "dask", kind, *words, "--dashboard-address", "127.0.0.1:0",
            "--tls-ca-file", authority, "--tls-cert", certificate, "--tls-key", key,
            log=_LOG,
        )  # fmt: skip

    def _await(self, host: LabHost, text: str, times: int) -> None:
        def found() -> bool:
            assert self._programs[host.name].poll() is None, f"Dask has ended on {host.name}: {_told(host)}"
            return _told(host).count(text) >= times

        wait_until(found, f"{text!r} of Dask on {host.name}", START_SECONDS, 0.05)

    def leave(self, host: LabHost) -> None:
        host.signal(self.nanny(host), signal.SIGKILL)
        wait_until(lambda: not host.processes(), "the end of the worker, which its nanny takes along")

    # -- its processes -------------------------------------------------------------------------------------

    def nanny(self, host: LabHost) -> int:
        """The process id of a worker's nanny, outside of the lab."""
        (found,) = [each.pid for each in host.processes() if self.is_own(each) and each.pid == each.session]
        return found

    def worker(self, host: LabHost) -> int:
        """The process id of a host's worker, outside of the lab."""
        (found,) = [each.pid for each in host.processes() if _WORKER.search(each.title)]
        return found


def _told(host: LabHost) -> str:
    """What Dask has logged on a host."""
    return host.path(_LOG).read_text(errors="replace")


# -- a master in a lab --------------------------------------------------------------------------------------


def run_on(cluster: LabCluster, script: str | bytes, *options: str, timeout: float = 60.0) -> Result:
    """Pipe a script into a master on the driver's host, and wait for its end."""
    return run(script, *cluster.options, *options, prefix=cluster.prefix, timeout=timeout)


def ports(cluster: LabCluster) -> str:
    """All ports of a cluster's hosts that accept connections from the network, but for its own, a line each."""
    return "".join(
        f"{host.address} {listening.port}\n"
        for host in cluster.hosts
        for listening in host.listening()
        if listening not in cluster.own_ports
    )


class LabMasterProcess(MasterProcess):
    """A running master. At the end of its `with` block it is ended, and nothing of it may be left on any host."""

    def __init__(self, cluster: LabCluster, *options: str) -> None:
        self.cluster = cluster
        super().__init__(*cluster.options, *options, prefix=cluster.prefix)

    @property
    def master(self) -> int:
        """The process id of the master, outside of the lab."""
        return only_child(self.process.pid)

    def where(self) -> dict[str, tuple[LabHost, int]]:
        """The processes of the run: name, as "server 3" or "agent alpha" -> host, and process id outside of the lab."""
        found = {}
        for host in self.cluster.hosts:
            for process in host.processes():
                if match := re.match(r"daadkvs (\w+)( \d+)? \(", process.title):
                    found[match[1] + (match[2] or f" {host.name}")] = host, process.pid
        return found

    def pids(self) -> dict[str, int]:
        """The processes of the run: name, as "server 3" or "agent alpha" -> process id outside of the lab."""
        return {name: pid for name, (_, pid) in self.where().items()}

    def signal(self, name: str, signum: int) -> None:
        """Send a signal to one process by its name, and wait until it has taken effect, also on the other hosts."""
        host, pid = self.where()[name]
        host.signal(pid, signum)
        wait_until(lambda: not host.closing(), f"other hosts that know what {name} has closed")

    def on(self, host: LabHost) -> set[str]:
        """The names of the run's processes on a host."""
        return {name for name, (where, _) in self.where().items() if where is host}

    def __exit__(self, *reason: object) -> None:
        super().__exit__(*reason)
        self.await_nothing()

    def await_nothing(self) -> None:
        """Wait until no process of the run is left on any host that can be reached or not, and no file of it."""
        wait_until(lambda: not self.cluster.others(), f"the end of {self.cluster.others()}")
        wait_until(lambda: not self.cluster.files(), f"the removal of {self.cluster.files()}")


# -- certificates -------------------------------------------------------------------------------------------

_DAY = datetime.timedelta(days=1)

_SIGNING_ONLY = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)


class Files(NamedTuple):
    """Where the files of one party are, on its own host."""

    authority: str
    certificate: str
    key: str


class Authority:
    """A certificate authority whose key is only in this process's memory."""

    def __init__(self, name: str) -> None:
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        self._key = ec.generate_private_key(ec.SECP256R1())
        builder = self._builder(self._name, self._key.public_key())
        identifier = x509.SubjectKeyIdentifier.from_public_key(self._key.public_key())
        self._certificate = (
            builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_SIGNING_ONLY, critical=True)
            .add_extension(identifier, critical=False)
            .sign(self._key, hashes.SHA256())
        )

    def _builder(
        self, name: x509.Name, key: ec.EllipticCurvePublicKey, until: datetime.timedelta = _DAY
    ) -> x509.CertificateBuilder:
        now = datetime.datetime.now(datetime.UTC)
        return x509.CertificateBuilder(
            issuer_name=self._name,
            subject_name=name,
            public_key=key,
            serial_number=x509.random_serial_number(),
            not_valid_before=now - _DAY,
            not_valid_after=now + until,
        )

    def certify(self, name: str, address: str, folder: Path, seen_as: str, expired: bool = False) -> Files:
        """Write a new key and its certificate, and the authority's, into *folder*; returns their paths below *seen_as*.

        The certificate holds for both ends of a connection, for the host *name* and its IP *address*.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        names = [x509.DNSName(name), x509.IPAddress(ipaddress.ip_address(address))]
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        builder = self._builder(subject, key.public_key(), -_DAY / 2 if expired else _DAY)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        certificate = (
            builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(issuer, critical=False)
            .sign(self._key, hashes.SHA256())
        )
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        pem = serialization.Encoding.PEM
        files = {
            "ca.pem": self._certificate.public_bytes(pem),
            "me.pem": certificate.public_bytes(pem),
            "me.key": key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
        }
        for file, content in files.items():
            (folder / file).write_bytes(content)
        return Files(*(f"{seen_as}/{file}" for file in files))


# -- chaos on hosts ----------------------------------------------------------------------------------------


HOST_TIMEOUT_SECONDS = 1.0

CUTS_SECONDS = (0.1, 0.4, HOST_TIMEOUT_SECONDS + 2.0)
"""How long cables are cut. Only the last is long enough for a host to be lost."""

HOST_EVENTS = {True: 0.08, False: 0.03}
"""Calm or not -> which part of all events happens to a host."""

RUNS = count(1)


class ClusterNemesis(Nemesis):
    """Also kills workers and agents, and cuts cables: one host at a time."""

    def __init__(self, conversation: LabMasterProcess, random: Random, log: list[str], calm: bool) -> None:
        assert isinstance(conversation.cluster, LabDaskCluster)
        self._cluster = conversation.cluster
        self._where = conversation.where
        self._hosts_part = HOST_EVENTS[calm]
        self._cut: list[tuple[float, LabHost]] = []  # (when to mend its cable, host)
        self.settled = 0.0
        """From when on no host is lost any more because of a cable that was cut."""
        self.without_worker: dict[str, int] = {}
        """Host whose worker was killed -> how often a worker had been registered there before."""
        super().__init__(conversation, random, log, calm)

    def _act(self, weights: tuple[int, int, int]) -> None:
        if self._cut or self._random.random() >= self._hosts_part:
            super()._act(weights)
            return
        host = self._random.choice(self._cluster.workers)
        event = self._random.choice((self._kill_worker, self._kill_agent, self._cut_cable, self._cut_cable))
        event(host)

    def _kill_worker(self, host: LabHost) -> None:
        workers = [process.pid for process in host.processes() if process.title.startswith("dask worker [")]
        if workers and host.name not in self.without_worker:
            self.without_worker[host.name] = self._cluster.registrations(host)
            self._hit(f"worker {host.name}", workers[0], 0.0)

    def _kill_agent(self, host: LabHost) -> None:
        for name, (where, pid) in self._where().items():
            if where is host and name.startswith("agent"):
                self._hit(name, pid, 0.0)

    def _cut_cable(self, host: LabHost) -> None:
        seconds = self._random.choice(CUTS_SECONDS)
        host.cut()
        self.kills["cable"] += 1
        self._log.append(f"{time.monotonic():.4f} cut {host.name} for {seconds} s")
        self._cut.append((time.monotonic() + seconds, host))

    def _wake(self, now: float) -> None:
        super()._wake(now)
        for when, host in [cut for cut in self._cut if cut[0] <= now]:
            self._cut.remove((when, host))
            host.join()
            self.settled = time.monotonic() + 2 * HOST_TIMEOUT_SECONDS


class ClusterRound(Round):
    """A round on several hosts. Its stores are kept, since those of a run are gone with the agent of their host.

    The history of its last master must be valid as well.
    """

    def __init__(self, seed: int, cluster: LabDaskCluster) -> None:
        super().__init__(seed)
        self.plan = self.plan._replace(keep=True, traced=False)
        self._cluster = cluster
        self._nemeses: list[ClusterNemesis] = []
        self._options += ["--host-timeout", str(HOST_TIMEOUT_SECONDS)]
        self._conversation: LabMasterProcess

    def _make_folder(self, stack: ExitStack) -> str:
        return f"/tmp/home/chaos-{next(RUNS)}"

    def _start(self) -> MasterProcess:
        self._nemeses.clear()
        return LabMasterProcess(self._cluster, *self._options, "--history", "/tmp/home/history")

    def _nemesis(self, calm: bool) -> Nemesis:
        self._nemeses.append(ClusterNemesis(self._conversation, self.random, self.log, calm))
        return self._nemeses[-1]

    def _run_master(self, epochs: int) -> int:
        left = super()._run_master(epochs)
        if left == 0:
            verdict = check(self._cluster.driver.path("/tmp/home/history"))
            self.judge.counts[f"histories that are {verdict.verdict}"] += 1
            if verdict.verdict == "invalid":
                raise ViolationError(f"the history is invalid: {verdict.why}")
        return left

    def _heal(self) -> None:
        """Wait until every host has a worker, and until it is clear which hosts are lost."""
        for nemesis in self._nemeses:
            time.sleep(max(0.0, nemesis.settled - time.monotonic()))
            for host in self._cluster.workers:
                if host.name in nemesis.without_worker:
                    self._cluster.await_worker(host, nemesis.without_worker.pop(host.name))

    def _kill(self) -> None:
        os.kill(self._conversation.master, signal.SIGKILL)
        self._conversation.process.wait()
        for pid in self._conversation.pids().values():
            wake(pid)  # a frozen process cannot notice that the master is gone
        self._conversation.await_nothing()
