"""Chaos rounds on a Dask cluster in a lab, with faults that affect whole hosts."""

import os
import signal
import time
from contextlib import ExitStack
from itertools import count
from random import Random

from base.formats.limits import SAFE_HOST_TIMEOUT_SECONDS
from checking.history.verdict import check
from scripts.dev.chaos import CLIENTS, KEYS, SERVERS, Round
from scripts.dev.chaos_checker import ChaosChecker, InjectedFaults, ViolationError
from scripts.dev.driver import MasterProcess, wait_until
from scripts.dev.lab import LabHost
from scripts.dev.lab_cluster import LabMasterProcess
from scripts.dev.lab_dask import LabDaskCluster
from scripts.dev.nemesis import Nemesis, wake

OUTAGE_SECONDS = (0.1, 0.4, SAFE_HOST_TIMEOUT_SECONDS + 2.0)
"""The durations of network outages. Only the last is long enough to lose a host."""

HOST_EVENTS = {True: 0.08, False: 0.03}
"""Whether the epoch is calm -> the fraction of faults that affect a whole host."""

LARGE_BYTES = 8 << 20
"""More than a socket's send buffer holds, so a message of this size has to wait."""

RUNS = count(1)


class ClusterNemesis(Nemesis):
    """A nemesis that also kills workers and agents, and disconnects one host at a time."""

    def __init__(self, master: LabMasterProcess, random: Random, log: list[str], calm: bool) -> None:
        assert isinstance(master.cluster, LabDaskCluster)
        self._cluster = master.cluster
        self._where = master.where
        self._host_fraction = HOST_EVENTS[calm]
        self._cut: list[tuple[float, LabHost]] = []  # (time to reconnect, host)
        self.stable_at = 0.0
        """The time after which past outages can no longer cause the loss of a host."""
        self.without_worker: dict[str, int] = {}
        """Host whose worker was killed -> its number of registrations before that."""
        super().__init__(master, random, log, calm, InjectedFaults())

    def _act(self, weights: tuple[int, int, int]) -> None:
        if self._cut or self._random.random() >= self._host_fraction:
            super()._act(weights)
            return
        host = self._random.choice(self._cluster.workers)
        event = self._random.choice((self._kill_worker, self._kill_agent, self._disconnect, self._disconnect))
        event(host)

    def _starve(self) -> None:
        """Do nothing: between hosts, a starved server can't be told from a frozen one."""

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
            self.stable_at = time.monotonic() + 2 * SAFE_HOST_TIMEOUT_SECONDS


class ClusterRound(Round):
    """A chaos round on several hosts, which ends with the loss of a host and checks the last master's history.

    It always uses --data-dir, because temporary stores are removed with their agent.
    """

    def __init__(self, seed: int, cluster: LabDaskCluster) -> None:
        super().__init__(seed)
        self.plan = self.plan._replace(keep=True, traced=False)
        self.checker = ChaosChecker(None)  # timeouts between hosts also count outages and a busy machine
        self._cluster = cluster
        self._nemeses: list[ClusterNemesis] = []
        self._options += ["--host-timeout", str(SAFE_HOST_TIMEOUT_SECONDS)]
        self._master: LabMasterProcess

    def _make_folder(self, stack: ExitStack) -> str:
        return f"/tmp/home/chaos-{next(RUNS)}"

    def _start(self) -> MasterProcess:
        self._nemeses.clear()
        return LabMasterProcess(self._cluster, *self._options, "--history", "/tmp/home/history")

    def _nemesis(self, calm: bool) -> Nemesis:
        self._nemeses.append(ClusterNemesis(self._master, self.random, self.log, calm))
        return self._nemeses[-1]

    def _run_master(self, epochs: int) -> int:
        left = super()._run_master(epochs)
        if left == 0:
            self._lose_host()
            self._recover()
            verdict = check(self._cluster.driver.path("/tmp/home/history"))
            self.checker.counts[f"histories that are {verdict.verdict}"] += 1
            if verdict.verdict == "invalid":
                raise ViolationError(f"the history is invalid: {verdict.why}")
        return left

    def _lose_host(self) -> None:
        """Kill one agent, and then send a large message in each direction. No process on another host may die.

        An epoch can't check that: its faults overlap, and each join clears what a failed TLS connection left behind.
        """
        where = self._master.where()
        agent = self.random.choice(sorted(name for name in where if name.startswith("agent")))
        lost, pid = where[agent]
        healthy = {name for name, (host, _) in where.items() if host is not lost}
        clients = [client for client in CLIENTS if f"client {client}" in healthy]
        client, key = self.random.choice(clients or CLIENTS), self.random.choice(KEYS)
        self._do(b"".join(b"createConnection %d %d\n" % (client, server) for server in SERVERS))
        self.log.append(f"{time.monotonic():.4f} kill {agent}")
        lost.signal(pid, signal.SIGKILL)
        wait_until(lambda: not self._master.on(lost), f"the end of the run's processes on {lost.name}")
        self.checker.healthy = healthy
        for size in (LARGE_BYTES, 1):  # the second put spares the recovery from replicating the first
            self._do(self._put(key, size, [client]) + b"\nget %d %s\n" % (client, key))
        self.checker.healthy = set()

    def _heal(self) -> None:
        """Wait until every host has a worker and all host timeouts have expired."""
        for nemesis in self._nemeses:
            time.sleep(max(0.0, nemesis.stable_at - time.monotonic()))
            for host in self._cluster.workers:
                if host.name in nemesis.without_worker:
                    self._cluster.await_worker(host, nemesis.without_worker.pop(host.name))

    def _kill(self) -> None:
        os.kill(self._master.master_pid, signal.SIGKILL)
        self._master.process.wait()
        for pid in self._master.pids().values():
            wake(pid)  # a frozen process cannot notice that the master is gone
        self._master.await_cleanup()
