"""Strangers in the network: they get nothing out of any port of a run on several hosts, and keep nobody waiting."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from support.hosts import Stranger, in_all_ways

pytestmark = pytest.mark.long

if TYPE_CHECKING:
    from tools.dev.lab import LabCluster

BEGIN = "".join(f"joinServer {ident}\n" for ident in range(3)) + "".join(f"joinClient 1{i} {i}\n" for i in range(3))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    in_all_ways(metafunc)


@pytest.fixture
def certificates(cluster: LabCluster) -> list[tuple[str, str]]:
    """On the stranger's host: one of an unknown authority, and one of Dask's, if there is Dask; none is the run's."""
    from tools.dev.lab_cluster import Authority

    host = cluster.lab["stranger"]
    found = {"unknown": Authority("unknown"), "dask": getattr(cluster, "authority", Authority("another"))}
    for name, authority in found.items():
        authority.certify("stranger", host.address, host.path(f"/tmp/{name}"), f"/tmp/{name}")
    return [(f"/tmp/{name}/me.pem", f"/tmp/{name}/me.key") for name in found]


def test_a_stranger_gets_nothing(cluster: LabCluster, certificates: list[tuple[str, str]]) -> None:
    from tools.dev.lab_cluster import LabMasterProcess, ports

    with LabMasterProcess(cluster, "--gossip-interval", "0") as conversation:
        assert conversation.do(BEGIN) == (b"", [])
        knocked = ports(cluster)
        assert len(knocked.splitlines()) >= 3
        attempts = Stranger(cluster.lab["stranger"]).knock(knocked, 60.0, certificates)
        assert len(attempts) == 9 * len(knocked.splitlines())
        assert [attempt for attempt in attempts if attempt.received or attempt.ended in ("open", "not reached")] == []
        assert conversation.do("put 10 a 1\nstabilize\nget 12 a") == (b"a:1\n", [])
    assert ports(cluster) == ""


def test_a_siege_keeps_nobody_waiting(cluster: LabCluster) -> None:
    from tools.dev.lab_cluster import LabMasterProcess, ports

    with LabMasterProcess(cluster, "--gossip-interval", "0", "--timeout", "60") as conversation:
        assert conversation.do(BEGIN) == (b"", [])
        with Stranger(cluster.lab["stranger"]).besiege(ports(cluster), 50) as siege:
            try:
                assert siege.held >= 300
                output = conversation.do("""
                    joinServer 3
                    joinClient 13 0
                    put 13 a 1
                    stabilize
                    joinClient 13 1
                    breakConnection 13 0
                    get 13 a
                    killServer 1
                    joinServer 1
                    stabilize
                    printStore 3
                """)
            finally:
                siege.kill()
        assert output == (b"a:1\na:1\n", [])


def test_without_an_engine_nothing_listens_on_the_network(cluster: LabCluster) -> None:
    from tools.dev.driver import MasterProcess

    with MasterProcess("--gossip-interval", "0", prefix=cluster.driver.prefix) as conversation:
        assert conversation.do(BEGIN + "put 10 a 1\nstabilize\nget 12 a") == (b"a:1\n", [])
        assert cluster.driver.listening() == []
