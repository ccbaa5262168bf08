"""A cluster of lab hosts, and a master that runs on it."""

from __future__ import annotations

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

from checking.history.verdict import check
from rpc.tls import Credentials
from tools.dev.chaos import Nemesis, Round, ViolationError, wake
from tools.dev.driver import MasterProcess, Result, run, wait_until
from tools.dev.lab import Lab, LabCluster, LabHost, LabProcess, only_child

PORT = 8786
"""The scheduler's port."""

START_SECONDS = 90.0
"""How long Dask may take to start on a busy machine."""

_LOG = "/tmp/dask.log"

_DASK = re.compile(r"\bdask (scheduler|worker|nanny)\b|multiprocessing\.(spawn|resource_tracker|forkserver)")
_WORKER = re.compile(r"^dask worker \[|multiprocessing\.spawn")


@contextmanager
def cluster_in_a_lab(workers: Iterable[str], others: Iterable[str] = ()) -> Iterator[LabDaskCluster]:
    """Create a lab with a running Dask cluster. *others* are hosts outside the cluster. Raises LabError."""
    workers = [*workers]
    with Lab(["driver", "head", *workers, *others]) as lab:
        cluster = LabDaskCluster(lab, "head", workers, "driver")
        cluster.start()
        yield cluster


class LabDaskCluster(LabCluster):
    """A Dask scheduler on one host, and a worker with its nanny on each worker host."""

    def __init__(self, lab: Lab, head: str, workers: Iterable[str], driver: str) -> None:
        from control.remote.certificates import CertificateAuthority  # needs an optional package

        super().__init__(lab, workers, driver, head)
        self.authority = CertificateAuthority("Dask")
        self.head = lab[head]
        self._files = {host.name: self._certify(host) for host in self.hosts}
        self._programs: dict[str, subprocess.Popen[bytes]] = {}
        self.address = f"tls://{self.head.address}:{PORT}"
        files = self._files[driver]
        self.options = [
            "--engine", f"dask:{self.address}",
            "--tls-ca", files.authority, "--tls-cert", files.certificate, "--tls-key", files.key,
        ]  # fmt: skip

    def is_own(self, process: LabProcess) -> bool:
        return _DASK.search(process.title) is not None

    def _certify(self, host: LabHost) -> TlsFiles:
        return write_credentials(self.authority.issue(host.name), "/tmp/tls", host)

    def start(self) -> None:
        """Start the scheduler and all workers, and wait until these are registered."""
        self._start(self.head, "scheduler", "--host", self.head.address, "--port", str(PORT))
        for host in self.workers:
            self._start_worker(host)
        self._await(self.head, "Scheduler at:", 1)
        for host in self.workers:
            self.await_worker(host, 0)
        self.record_baseline()

    def registrations(self, host: LabHost) -> int:
        """Count how many times a worker on this host has registered with the scheduler."""
        return _read_log(host).count("Registered to:")

    def await_worker(self, host: LabHost, registrations: int) -> None:
        """Wait until a host has more than *registrations*, restarting its nanny if that has died too."""
        if self._programs[host.name].poll() is not None:
            self._start_worker(host)
        self._await(host, "Registered to:", registrations + 1)

    def _start_worker(self, host: LabHost) -> None:
        self._start(host, "worker", self.address, "--host", host.address, "--name", host.name, "--nthreads", "1")

    def _start(self, host: LabHost, kind: str, *argv: str) -> None:
        authority, certificate, key = self._files[host.name]
        self._programs[host.name] = host.start(
            sys.executable, "-P", "-m", "dask", kind, *argv, "--dashboard-address", "127.0.0.1:0",
            "--tls-ca-file", authority, "--tls-cert", certificate, "--tls-key", key,
            log=_LOG,
        )  # fmt: skip

    def _await(self, host: LabHost, text: str, times: int) -> None:
        def found() -> bool:
            assert self._programs[host.name].poll() is None, f"Dask has ended on {host.name}: {_read_log(host)}"
            return _read_log(host).count(text) >= times

        wait_until(found, f"{text!r} of Dask on {host.name}", START_SECONDS, 0.05)

    def leave(self, host: LabHost) -> None:
        host.signal(self.nanny(host), signal.SIGKILL)
        wait_until(lambda: not host.processes(), "the worker's exit")

    # -- its processes -------------------------------------------------------------------------------------

    def nanny(self, host: LabHost) -> int:
        """Return the outside pid of a host's nanny."""
        (found,) = [each.pid for each in host.processes() if self.is_own(each) and each.pid == each.session]
        return found

    def worker(self, host: LabHost) -> int:
        """Return the outside pid of a host's worker."""
        (found,) = [each.pid for each in host.processes() if _WORKER.search(each.title)]
        return found


def _read_log(host: LabHost) -> str:
    """Read Dask's log on a host."""
    return host.path(_LOG).read_text(errors="replace")


def run_on(cluster: LabCluster, script: str | bytes, *options: str, timeout: float = 60.0) -> Result:
    """Run a script to completion with a master on the driver."""
    return run(script, *cluster.options, *options, prefix=cluster.prefix, timeout=timeout)


def ports(cluster: LabCluster) -> str:
    """List the ports that runs have opened to the network, as lines of `ADDRESS PORT`."""
    return "".join(
        f"{host.address} {listening.port}\n"
        for host in cluster.hosts
        for listening in host.listening()
        if listening not in cluster.own_ports
    )


class LabMasterProcess(MasterProcess):
    """A master on the driver. Leaving the `with` block stops it and checks that it left nothing on any host."""

    def __init__(self, cluster: LabCluster, *options: str) -> None:
        self.cluster = cluster
        super().__init__(*cluster.options, *options, prefix=cluster.prefix)

    @property
    def master_pid(self) -> int:
        """The master's outside pid."""
        return only_child(self.process.pid)

    def where(self) -> dict[str, tuple[LabHost, int]]:
        """Map process names, such as "server 3" or "agent alpha", to their hosts and outside pids."""
        found = {}
        for host in self.cluster.hosts:
            for process in host.processes():
                if match := re.match(r"daadkvs (\w+)( \d+)? \(", process.title):
                    found[match[1] + (match[2] or f" {host.name}")] = host, process.pid
        return found

    def pids(self) -> dict[str, int]:
        """Map process names to their outside pids."""
        return {name: pid for name, (_, pid) in self.where().items()}

    def signal(self, name: str, signum: int) -> None:
        """Signal a process by name, and wait until the other hosts have seen its connections close."""
        host, pid = self.where()[name]
        host.signal(pid, signum)
        wait_until(lambda: not host.closing(), f"the closing of {name}'s connections")

    def on(self, host: LabHost) -> set[str]:
        """Return the names of the run's processes on a host."""
        return {name for name, (where, _) in self.where().items() if where is host}

    def __exit__(self, *reason: object) -> None:
        super().__exit__(*reason)
        self.await_cleanup()

    def await_cleanup(self) -> None:
        """Wait until no host, reachable or not, has a process or file of the run."""
        wait_until(lambda: not self.cluster.run_processes(), f"the end of {self.cluster.run_processes()}")
        wait_until(lambda: not self.cluster.files(), f"the removal of {self.cluster.files()}")


class TlsFiles(NamedTuple):
    """The paths of a set of credentials."""

    authority: str
    certificate: str
    key: str


def write_credentials(credentials: Credentials, folder: str, host: LabHost | None = None) -> TlsFiles:
    """Write credentials into a folder of a lab host, or of this machine, and return their paths there."""
    locate = host.path if host else Path
    locate(folder).mkdir(mode=0o700, parents=True, exist_ok=True)
    files = TlsFiles(f"{folder}/ca.pem", f"{folder}/me.pem", f"{folder}/me.key")
    for path, content in zip(files, credentials, strict=True):
        locate(path).write_bytes(content)
    return files


HOST_TIMEOUT_SECONDS = 1.0

OUTAGE_SECONDS = (0.1, 0.4, HOST_TIMEOUT_SECONDS + 2.0)
"""The durations of network outages. Only the last is long enough to lose a host."""

HOST_EVENTS = {True: 0.08, False: 0.03}
"""Whether the epoch is calm -> the fraction of faults that affect a whole host."""

RUNS = count(1)


class ClusterNemesis(Nemesis):
    """A nemesis that also kills workers and agents, and disconnects one host at a time."""

    def __init__(self, conversation: LabMasterProcess, random: Random, log: list[str], calm: bool) -> None:
        assert isinstance(conversation.cluster, LabDaskCluster)
        self._cluster = conversation.cluster
        self._where = conversation.where
        self._host_fraction = HOST_EVENTS[calm]
        self._cut: list[tuple[float, LabHost]] = []  # (time to reconnect, host)
        self.stable_at = 0.0
        """The time after which past outages can no longer cause the loss of a host."""
        self.without_worker: dict[str, int] = {}
        """Host whose worker was killed -> its number of registrations before that."""
        super().__init__(conversation, random, log, calm)

    def _act(self, weights: tuple[int, int, int]) -> None:
        if self._cut or self._random.random() >= self._host_fraction:
            super()._act(weights)
            return
        host = self._random.choice(self._cluster.workers)
        event = self._random.choice((self._kill_worker, self._kill_agent, self._disconnect, self._disconnect))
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

    def _disconnect(self, host: LabHost) -> None:
        seconds = self._random.choice(OUTAGE_SECONDS)
        host.cut()
        self.kills["network"] += 1
        self._log.append(f"{time.monotonic():.4f} cut {host.name} for {seconds} s")
        self._cut.append((time.monotonic() + seconds, host))

    def _wake(self, now: float) -> None:
        super()._wake(now)
        for when, host in [cut for cut in self._cut if cut[0] <= now]:
            self._cut.remove((when, host))
            host.reconnect()
            self.stable_at = time.monotonic() + 2 * HOST_TIMEOUT_SECONDS


class ClusterRound(Round):
    """A chaos round on several hosts, which also checks the last master's history.

    It always uses --data-dir, because temporary stores are removed with their agent.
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
        """Wait until every host has a worker and all host timeouts have expired."""
        for nemesis in self._nemeses:
            time.sleep(max(0.0, nemesis.stable_at - time.monotonic()))
            for host in self._cluster.workers:
                if host.name in nemesis.without_worker:
                    self._cluster.await_worker(host, nemesis.without_worker.pop(host.name))

    def _kill(self) -> None:
        os.kill(self._conversation.master_pid, signal.SIGKILL)
        self._conversation.process.wait()
        for pid in self._conversation.pids().values():
            wake(pid)  # a frozen process cannot notice that the master is gone
        self._conversation.await_cleanup()
