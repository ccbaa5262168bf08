"""Tests with a Dask cluster on one machine, whose workers join and pause, and whose scheduler restarts."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from base.system import process_table
from scripts.dev.driver import ROOT, MasterProcess, run, send_signal, state, wait_until
from scripts.dev.lab_dask import write_credentials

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


def test_second_worker_of_machine(dask: LoopbackDask) -> None:
    """Dask's client refreshes a cache that has no workers, here so often that it overwrites some answers."""
    dask.do("start beta", "start alpha")
    environment = {"DASK_DISTRIBUTED__CLIENT__SCHEDULER_INFO_INTERVAL": "1ms"}
    with MasterProcess(*dask.options, environment=environment) as master:
        for _ in range(100):
            assert refusal(master, 1) == "it shares a machine with alpha, and a run uses only one worker per machine"


def test_new_worker_hides_no_host(dask: LoopbackDask, tmp_path: Path) -> None:
    dask.do("start beta")
    with MasterProcess(*dask.options, "--data-dir", str(tmp_path / "data")) as master:
        assert master.do("joinServer 1\njoinClient 5 1\nput 5 k v\nkillServer 1") == (b"", [])
        (agent,) = dask.agents()
        send_signal(agent, signal.SIGKILL, "the agent")
        dask.do("start alpha")
        wait_until(lambda: master.do("joinServer 1\nprintStore 1").stdout == b"k:v\n", "the revival on beta")
        assert "shares a machine with beta" in refusal(master, 0)


LATE_THREADS = """\
import runpy, sys, threading, time

def delay(frame, event, function):
    if event == "c_return" and function.__qualname__ == "poll.poll":
        time.sleep(0.1)

threading.setprofile(delay)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs a program whose background threads wake up late, as on a busy machine."""


def test_deaths_name_a_terminated_host(dask: LoopbackDask) -> None:
    """The main thread notices the deaths before the thread that watches the agent does."""
    dask.do("start alpha")
    with MasterProcess(*dask.options, begin=(sys.executable, "-c", LATE_THREADS, str(ROOT / "master.py"))) as master:
        assert master.do("joinServer 0\njoinClient 5 0") == (b"", [])
        (agent,) = dask.agents()
        processes = [agent, *process_table.children(agent)]
        os.kill(agent, signal.SIGTERM)
        wait_until(lambda: all(state(pid) in "ZXx" for pid in processes), "the exit of the host's processes")
        deaths = master.do("stabilize").errors
        assert deaths == [f"stabilize: {member} died with its host, alpha" for member in ("server 0", "client 5")]


def test_paused_workers(dask: LoopbackDask) -> None:
    no_workers = f"error: {dask.address}: this cluster has no workers"
    assert run("", *dask.options).errors == [no_workers]
    dask.do("start alpha", "pause alpha")
    result = run("", *dask.options)
    assert result.errors == [f"{no_workers} that accept tasks; they are paused, probably for lack of memory"]
    assert result.status == 2
    dask.do("start beta")
    with MasterProcess(*dask.options) as master:
        assert refusal(master, 0) == "its worker is paused, probably for lack of memory"


def test_old_scheduler(dask: LoopbackDask) -> None:
    dask.do("imitate_old_version")
    result = run("", *dask.options)
    assert result.status == 2
    assert "'n_workers'; the scheduler needs the same version of Dask as this machine (20" in result.stderr


def test_tls_to_plain_scheduler(dask: LoopbackDask, tmp_path: Path) -> None:
    from control.remote.certificates import CertificateAuthority

    files = write_credentials(CertificateAuthority().issue("driver"), str(tmp_path))
    options = ("--tls-ca", files.authority, "--tls-cert", files.certificate, "--tls-key", files.key)
    result = run("", "--engine", f"dask:{dask.address.replace('tcp', 'tls')}", *options)
    assert result.status == 2
    assert result.stderr.endswith("; does the scheduler use tcp:// instead of tls://?\n")
