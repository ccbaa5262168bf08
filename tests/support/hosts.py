"""Labs for tests: several hosts, reached by ssh or with a Dask cluster on them; skipped, with the reason, where they
can't be had.

May live here: fixtures, and the stranger on a host. May not: how hosts and clusters are made
(tools/dev/lab.py), how a stranger knocks (tests/support/stranger.py), nor any test.

Tests say which *way* they want by parametrizing `cluster` or `fresh_cluster`, with `indirect=True`: "ssh", or "dask".
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from support import stranger
from support.stranger import Attempt
from tools.dev.lab import why_not

if TYPE_CHECKING:
    from tools.dev.lab import LabCluster, LabHost

WAYS = ("ssh", "dask")

WORKERS = ("alpha", "beta", "gamma")
"""The hosts for servers and clients. The others are the driver's, a stranger's, and the Dask scheduler's."""


def in_all_ways(metafunc: pytest.Metafunc) -> None:
    """Have a test use a shared cluster that is reached by ssh, and with --hosts also one of Dask's."""
    ways = WAYS if metafunc.config.getoption("--hosts") else WAYS[:1]
    metafunc.parametrize("cluster", ways, indirect=True)


@pytest.fixture(scope="session")
def hosts_can_be_had() -> None:
    """Skip the test where there can be no lab."""
    if reason := why_not():
        pytest.skip(f"hosts can't be had here: {reason}")


@pytest.fixture(scope="session")
def clusters_can_be_had(hosts_can_be_had: None) -> None:
    """Skip the test where there can be no Dask cluster in a lab."""
    _need("distributed", "cryptography")


def _need(*packages: str) -> None:
    if missing := [name for name in packages if find_spec(name) is None]:
        pytest.skip(f"no cluster can be had here: {' and '.join(missing)} not installed")


def _cluster(way: str) -> AbstractContextManager[LabCluster]:
    _need("cryptography", *(["distributed"] if way == "dask" else []))
    if way == "dask":
        from tools.dev.lab_cluster import cluster_in_a_lab

        return cluster_in_a_lab(WORKERS, ["stranger"])
    from tools.dev.lab import ssh_in_a_lab, why_no_ssh

    if reason := why_no_ssh():
        pytest.skip(f"no ssh can be had here: {reason}")
    return ssh_in_a_lab(WORKERS, ["stranger"])


@pytest.fixture(scope="session")
def cluster(hosts_can_be_had: None, request: pytest.FixtureRequest) -> Iterator[LabCluster]:
    """A cluster that tests share: they must leave it as they have found it."""
    with _cluster(request.param) as cluster:
        yield cluster


@pytest.fixture
def fresh_cluster(hosts_can_be_had: None, request: pytest.FixtureRequest) -> Iterator[LabCluster]:
    """A cluster that a test may kill, freeze and cut as it likes."""
    with _cluster(request.param) as cluster:
        yield cluster


class Siege(subprocess.Popen[bytes]):
    """A program that holds connections to ports until it is killed."""

    held = 0
    """How many it got at first."""


class Stranger:
    """Somebody on a host of the lab that has no part in the run."""

    PROGRAM = str(Path(stranger.__file__))

    def __init__(self, host: LabHost) -> None:
        self._start = (*host.prefix, sys.executable, "-I", self.PROGRAM)

    def knock(self, ports: str, seconds: float, certificates: list[tuple[str, str]]) -> list[Attempt]:
        """Knock at the ports in all ways; see the program."""
        files = [file for pair in certificates for file in pair]
        command = [*self._start, "try", str(seconds), *files]
        done = subprocess.run(command, input=ports.encode(), stdout=subprocess.PIPE, check=True)
        return [Attempt(*json.loads(line)) for line in done.stdout.splitlines()]

    def besiege(self, ports: str, count: int) -> Siege:
        """Hold connections to the ports, until this program is killed; returns once they stand."""
        siege = Siege([*self._start, "besiege", str(count)], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert siege.stdin is not None
        assert siege.stdout is not None
        siege.stdin.write(ports.encode())
        siege.stdin.close()
        siege.held = int(siege.stdout.readline())
        return siege
