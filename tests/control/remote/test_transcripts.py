"""Runs tests/transcripts/ and tests/commands/ on several hosts, where they must print the same bytes.

CI runs a sample over ssh. With --search, all of them run with both ssh and Dask.
"""

import shutil
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest
from support import tiers
from support.command_pairs import COMMAND_FILES
from support.hosts import both_backends
from support.transcripts import TRANSCRIPTS, Backend, assert_expected_output, first_of_each_family

from scripts.dev.driver import MasterProcess
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess

pytestmark = pytest.mark.long


SCRIPTS = TRANSCRIPTS + COMMAND_FILES

FEW = first_of_each_family(SCRIPTS)

FAMILIES = ("batches", "disk", "frozen")
"""The families for CI. test_runs.py has an ordinary script with a revival."""

NUMBERS = count(1)


class ClusterBackend(Backend):
    """Runs a transcript on a lab cluster, with a data directory of the same name on each host."""

    def __init__(self, cluster: LabCluster) -> None:
        super().__init__(Path(f"/tmp/home/transcript-{next(NUMBERS)}"))
        self._cluster = cluster

    def start(self, options: list[str]) -> MasterProcess:

        return LabMasterProcess(self._cluster, *options)

    def find(self, name: str) -> Path:
        """Locate a server's file or folder on the one host that has it."""
        paths = [host.path(str(self.directory / name)) for host in self._cluster.workers]
        (found,) = [path for path in paths if path.exists()]
        return found

    def clear(self) -> None:
        """Remove the folder from all hosts."""
        for host in (self._cluster.driver, *self._cluster.workers):
            shutil.rmtree(host.path(str(self.directory)), ignore_errors=True)


@pytest.fixture
def backend(cluster: LabCluster) -> Iterator[ClusterBackend]:
    backend = ClusterBackend(cluster)
    yield backend
    backend.clear()


@both_backends("cluster", ci=["ssh"])
@tiers.parametrize("path", ci=[FEW[family] for family in FAMILIES], search=SCRIPTS, ids=lambda path: path.stem)
def test_transcript_on_several_hosts(path: Path, backend: ClusterBackend) -> None:
    assert_expected_output(path, backend)
