"""Tests of how a run interacts with Dask's scheduler and workers."""

import json
import re
import sys

import pytest

from base.diagnostics.tracing import read_run
from scripts.dev.driver import run
from scripts.dev.lab_cluster import LabMasterProcess, run_on
from scripts.dev.lab_dask import LabDaskCluster

pytestmark = [pytest.mark.long, pytest.mark.parametrize("cluster", ["dask"], indirect=True)]

QUERY_IDLE = """
import json, sys
from distributed import Client
from distributed.security import Security

def idle(dask_scheduler):  # the first check_idle only starts the timer
    return [dask_scheduler.workers_to_close(), [dask_scheduler.check_idle() is not None for _ in range(2)][-1]]

address, ca, certificate, key = sys.argv[1:]
security = Security(tls_ca_file=ca, tls_client_cert=certificate, tls_client_key=key, require_encryption=True)
with Client(address, security=security) as client:
    print(json.dumps(client.run_on_scheduler(idle)))
"""


def idle(cluster: LabDaskCluster) -> tuple[int, bool]:
    """Return how many workers an adaptive cluster would close, and whether --idle-timeout is counting."""
    files = cluster.options[3::2]
    workers, is_idle = json.loads(cluster.driver.do(sys.executable, "-c", QUERY_IDLE, cluster.address, *files))
    return len(workers), is_idle


def test_workers_are_not_idle(cluster: LabDaskCluster) -> None:

    assert idle(cluster) == (3, True)
    with LabMasterProcess(cluster) as master:
        assert master.do("joinServer 0") == (b"", [])
        assert idle(cluster) == (0, False)
    assert idle(cluster) == (3, True)


def test_placement_and_traces(cluster: LabDaskCluster) -> None:
    """test_runs.py has the rules that don't depend on the backend."""
    cluster.driver.path("/tmp/home/places").write_text("7: delta\n")
    with LabMasterProcess(cluster, "--place", "/tmp/home/places", "--trace", "/tmp/home/trace") as master:
        output = master.do("joinServer 5\njoinServer 3\njoinClient 10 5\njoinServer 7\nput 10 k v\nget 10 k")
        refusal = "joinServer: server 7 could not be started: host delta can't be used: it is not in the cluster"
        assert output == (b"k:v\n", [refusal])
        placed = {"server 5": "alpha", "server 3": "beta", "client 10": "gamma"}
        assert {name: master.where()[name][0].name for name in placed} == placed
        master.end()
    assert read_run(cluster.driver.path("/tmp/home/trace")).keys() == {"master", *placed}


def test_unreachable_worker(cluster: LabDaskCluster) -> None:
    """Dask lists the worker for another 30 s, so a master that starts later than that prints no warning."""

    alpha = cluster.workers[0]
    alpha.cut()
    try:
        result = run_on(cluster, "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n", "--host-timeout", "1")
    finally:
        alpha.reconnect()
    assert (result.stdout, result.status) == (b"k:v\n", 0)
    warning = (
        r"warning: host alpha is not used: its worker can't be reached from here, at tls://\S+: it does not answer\n"
    )
    assert re.fullmatch(f"({warning})?", result.stderr)


def test_tcp_to_tls_scheduler(cluster: LabDaskCluster) -> None:
    address = cluster.address.replace("tls", "tcp")
    result = run("", "--engine", f"dask:{address}", "--insecure-engine", prefix=cluster.prefix)
    expected = f"error: {address}: it does not answer; does the scheduler use tls:// instead of tcp://?\n"
    assert (result.stderr, result.status) == (expected, 2)
