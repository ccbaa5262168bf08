"""What Dask itself makes of a run on its workers: they are not idle, and what is wrong with one is told."""

from __future__ import annotations

import json
import re
import sys
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tools.dev.lab_cluster import LabDaskCluster

pytestmark = [pytest.mark.long, pytest.mark.parametrize("cluster", ["dask"], indirect=True)]

ASKING = """
import json, sys
from distributed import Client
from distributed.security import Security

def idle(dask_scheduler):  # twice, since the first time it only begins to count
    return [dask_scheduler.workers_to_close(), [dask_scheduler.check_idle() is not None for _ in range(2)][-1]]

address, ca, certificate, key = sys.argv[1:]
security = Security(tls_ca_file=ca, tls_client_cert=certificate, tls_client_key=key, require_encryption=True)
with Client(address, security=security) as client:
    print(json.dumps(client.run_on_scheduler(idle)))
"""


def idle(cluster: LabDaskCluster) -> tuple[int, bool]:
    """How many workers an adaptive cluster would end now, and whether --idle-timeout counts."""
    files = cluster.options[3::2]
    workers, is_idle = json.loads(cluster.driver.do(sys.executable, "-c", ASKING, cluster.address, *files))
    return len(workers), is_idle


def test_hosts_are_not_idle(cluster: LabDaskCluster) -> None:
    from tools.dev.lab_cluster import LabMasterProcess

    assert idle(cluster) == (3, True)
    with LabMasterProcess(cluster) as conversation:
        assert conversation.do("joinServer 0") == (b"", [])
        assert idle(cluster) == (0, False)
    assert idle(cluster) == (3, True)


def test_a_machine_that_has_vanished_just_before(cluster: LabDaskCluster) -> None:
    """Dask still lists its worker, for half a minute: a master that takes longer to begin does not hear of it."""
    from tools.dev.lab_cluster import run_on

    alpha = cluster.workers[0]
    alpha.cut()
    try:
        result = run_on(cluster, "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n", "--host-timeout", "1")
    finally:
        alpha.join()
    assert (result.stdout, result.status) == (b"k:v\n", 0)
    told = r"warning: host alpha is not used: its worker can't be reached from here, at tls://\S+: it does not answer\n"
    assert re.fullmatch(f"({told})?", result.stderr)
