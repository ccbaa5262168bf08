"""A Dask cluster with mutual TLS on the hosts of a lab. Needs the `cluster` extra."""

import re
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from base.rpc.tls import Credentials
from scripts.dev.driver import wait_until
from scripts.dev.lab import Lab, LabHost, LabProcess
from scripts.dev.lab_cluster import LabCluster

PORT = 8786
"""The scheduler's port."""

START_SECONDS = 90.0
"""How long Dask may take to start on a busy machine."""

OPENSSL_CONFIG = """\
openssl_conf = init
[init]
ssl_conf = ssl
[ssl]
system_default = tls
[tls]
Options = IgnoreUnexpectedEOF
"""
"""Keeps the scheduler from dropping healthy workers, as in the recipes of docs/cluster.md."""

_OPENSSL_FILE = "/tmp/tls/openssl.cnf"

_SETTINGS_FOLDER = "/tmp/home/.config/dask"

_LOG = "/tmp/dask.log"

_DASK = re.compile(r"\bdask (scheduler|worker|nanny)\b|multiprocessing\.(spawn|resource_tracker|forkserver)")

_WORKER = re.compile(r"^dask worker \[|multiprocessing\.spawn")


@contextmanager
def dask_lab(workers: Iterable[str], others: Iterable[str] = (), settings: str = "") -> Iterator[LabDaskCluster]:
    """Create a lab with a running Dask cluster. Raises LabError.

    *others* are hosts outside the cluster, and *settings* is Dask's configuration on the head and the workers, in YAML.
    """
    workers = [*workers]
    with Lab(["driver", "head", *workers, *others]) as lab:
        cluster = LabDaskCluster(lab, "head", workers, "driver")
        for host in (cluster.head, *cluster.workers):
            host.path(_SETTINGS_FOLDER).mkdir(parents=True)
            host.path(f"{_SETTINGS_FOLDER}/lab.yaml").write_text(settings)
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
        self.head.path(_OPENSSL_FILE).write_text(OPENSSL_CONFIG)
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
        """Wait until a host's worker has registered more than *registrations* times. Restart its nanny if it died."""
        if self._programs[host.name].poll() is not None:
            self._start_worker(host)
        self._await(host, "Registered to:", registrations + 1)

    def _start_worker(self, host: LabHost) -> None:
        self._start(host, "worker", self.address, "--host", host.address, "--name", host.name, "--nthreads", "1")

    def _start(self, host: LabHost, kind: str, *argv: str) -> None:
        authority, certificate, key = self._files[host.name]
        environment = ("env", f"OPENSSL_CONF={_OPENSSL_FILE}") if kind == "scheduler" else ()
        self._programs[host.name] = host.start(
            *environment, sys.executable, "-P", "-m", "dask", kind, *argv, "--dashboard-address", "127.0.0.1:0",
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
