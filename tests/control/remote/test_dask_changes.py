"""Tests with a Dask cluster on one machine, whose workers join and pause, and whose scheduler restarts."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from rpc import process_table
from tools.dev.driver import ROOT, MasterProcess, state, wait_until

pytestmark = pytest.mark.long


class LoopbackDask:
    """Controls a process that runs support/loopback_dask.py."""

    def __init__(self, folder: Path) -> None:
        self._environment = {**os.environ, "DASK_TEMPORARY_DIRECTORY": str(folder)}
        self.address = "tcp://127.0.0.1:0"
        self.start()
        places = folder / "places"
        places.write_text("0: alpha\n1: beta\n")
        self.options = ("--engine", f"dask:{self.address}", "--insecure-engine", "--place", str(places))

    def start(self) -> None:
        command = [sys.executable, "-P", str(ROOT / "tests/support/loopback_dask.py"), self.address.rpartition(":")[2]]
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=self._environment)
        self.address = self._read()

    def _read(self) -> str:
        assert self._process.stdout is not None
        return str(self._process.stdout.readline().strip())

    def do(self, *lines: str) -> None:
        for line in lines:
            print(line, file=self._process.stdin, flush=True)
            assert self._read() == line

    def agents(self) -> list[int]:
        return [*process_table.children(self._process.pid)]

    def kill(self) -> None:
        agents = self.agents()
        with self._process:
            self._process.kill()
        wait_until(lambda: all(state(pid) in "ZXx" for pid in agents), "the exit of the agents")


@pytest.fixture
def dask(tmp_path: Path) -> Iterator[LoopbackDask]:
    for package in ("distributed", "cryptography"):
        pytest.importorskip(package, reason="needs scripts/requirements-cluster.txt")
    cluster = LoopbackDask(tmp_path)
    yield cluster
    cluster.kill()


def refusal(master: MasterProcess, server_id: int) -> str:
    """Return why the host of a server can't be used."""
    (error,) = master.do(f"joinServer {server_id}").errors
    return error.partition("can't be used: ")[2]


def test_scheduler_restarts(dask: LoopbackDask) -> None:
    dask.do("start alpha")
    with MasterProcess(*dask.options) as master:
        master.do()
        dask.kill()
        dask.start()
        dask.do("await_client", "start alpha")
        assert master.do("joinServer 0") == (b"", [])


def test_dask_logs_nothing(dask: LoopbackDask, tmp_path: Path) -> None:
    config = tmp_path / "dask.yaml"
    config.write_text("logging: {distributed.client: debug, distributed.comm: debug}")
    dask.do("start alpha")
    with MasterProcess(*dask.options, environment={"DASK_CONFIG": str(config)}) as master:
        assert master.do("joinServer 0") == (b"", [])
