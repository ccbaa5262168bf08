"""Fixtures for ssh and Dask clusters in a lab. They skip the test if this machine can't provide one.

A test selects "ssh" or "dask" by parametrizing `cluster` or `fresh_cluster` with `indirect=True`.
"""

import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from functools import cache
from importlib.util import find_spec
from pathlib import Path

import pytest

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from scripts.dev.lab import LabHost, why_no_lab
from scripts.dev.lab_cluster import LabCluster
from scripts.dev.lab_dask import dask_lab
from scripts.dev.lab_ssh import ssh_lab, why_no_ssh
from support import tiers, unauthenticated
from support.unauthenticated import Attempt

BACKENDS = ("ssh", "dask")

WORKERS = ("alpha", "beta", "gamma")
"""The hosts for servers and clients. A lab also has "driver", "outsider" and, with Dask, "head"."""

SSHD_SETTINGS = "KexAlgorithms curve25519-sha256\n"
"""The default key exchange of OpenSSH 9 takes most of a login's CPU time."""

DASK_SETTINGS = """
distributed:
  admin: {tick: {interval: 1s}, system-monitor: {interval: 10s}}
  worker: {profile: {enabled: false}, memory: {monitor-interval: 10s}}
"""
"""With its default monitoring, an idle cluster takes a quarter of a core."""

SSH_MODULES = ("master", "control.remote.agent", "control.remote.certificates", "control.remote.placement")
DASK_MODULES = (
    *("dask.__main__", "distributed.cli.dask_scheduler", "distributed.cli.dask_worker", "control.remote.dask_cluster"),
    *("distributed.http.scheduler.info", "distributed.http.scheduler.prometheus", "distributed.http.worker.prometheus"),
)


def both_backends(fixture: str, *, ci: Sequence[str]) -> pytest.MarkDecorator:
    """Parametrize `cluster` or `fresh_cluster` with ssh and Dask. A backend that isn't in *ci* needs --search."""
    return tiers.parametrize(fixture, ci=ci, search=BACKENDS, indirect=True)


@pytest.fixture(scope="session")
def needs_lab() -> None:
    """Skip the test if a lab is unavailable."""
    if reason := why_no_lab():
        pytest.skip(f"the lab is unavailable: {reason}")


@pytest.fixture(scope="session")
def needs_dask_lab(needs_lab: None) -> None:
    """Skip the test if a lab with Dask is unavailable."""
    _need("distributed", "cryptography")
    _compile(*SSH_MODULES, *DASK_MODULES)


def _need(*packages: str) -> None:
    if missing := [name for name in packages if find_spec(name) is None]:
        pytest.skip(f"{' and '.join(missing)} not installed")


@cache
def _compile(*modules: str) -> None:
    """Cache the bytecode of these modules. The disk of a lab is read-only, so each process would compile them anew."""
    subprocess.run([sys.executable, "-c", f"import {', '.join(modules)}"], cwd=ROOT, check=True, timeout=LIMIT_SECONDS)


def _cluster(request: pytest.FixtureRequest) -> AbstractContextManager[LabCluster]:
    if request.param == "dask":
        request.getfixturevalue("needs_dask_lab")
        return dask_lab(WORKERS, ["outsider"], DASK_SETTINGS)

    _need("cryptography")
    if reason := why_no_ssh():
        pytest.skip(f"ssh is unavailable: {reason}")
    _compile(*SSH_MODULES)
    return ssh_lab(WORKERS, ["outsider"], SSHD_SETTINGS)


@pytest.fixture(scope="module")
def cluster(needs_lab: None, request: pytest.FixtureRequest) -> Iterator[LabCluster]:
    """Provide a cluster for a whole module, whose tests must leave it as they found it."""
    with _cluster(request) as cluster:
        yield cluster


@pytest.fixture
def fresh_cluster(needs_lab: None, request: pytest.FixtureRequest) -> Iterator[LabCluster]:
    """Provide a cluster that the test may break."""
    with _cluster(request) as cluster:
        yield cluster


class ConnectionHolder(subprocess.Popen[bytes]):
    """A process that holds idle connections open until it is killed."""

    held = 0
    """The number of connections that it opened initially."""


class UnauthenticatedClient:
    """Runs unauthenticated.py on a lab host outside the cluster."""

    PROGRAM = str(Path(unauthenticated.__file__))

    def __init__(self, host: LabHost) -> None:
        self._start = (*host.prefix, sys.executable, "-I", self.PROGRAM)

    def probe(self, ports: str, seconds: float, certificates: list[tuple[str, str]]) -> list[Attempt]:
        """Try every kind of unauthenticated connection on each port."""
        files = [file for pair in certificates for file in pair]
        command = [*self._start, "try", str(seconds), *files]
        done = subprocess.run(command, input=ports.encode(), stdout=subprocess.PIPE, check=True)
        return [Attempt(*json.loads(line)) for line in done.stdout.splitlines()]

    def hold_connections(self, ports: str, count: int) -> ConnectionHolder:
        """Start holding idle connections to the ports, and return once they are open."""
        holder = ConnectionHolder([*self._start, "hold", str(count)], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert holder.stdin is not None
        assert holder.stdout is not None
        holder.stdin.write(ports.encode())
        holder.stdin.close()
        holder.held = int(holder.stdout.readline())
        return holder
