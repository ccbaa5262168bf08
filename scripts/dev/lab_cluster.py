"""A cluster of lab hosts, and a master that runs on it."""

import re
from collections.abc import Iterable

from scripts.dev.driver import MasterProcess, Result, run, wait_until
from scripts.dev.lab import Lab, LabHost, LabProcess, Listening, only_child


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
