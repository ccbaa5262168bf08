"""Tests that unauthenticated clients get no data from a run's ports and can't block it."""

import pytest
from support.hosts import UnauthenticatedClient, both_backends

from scripts.dev.driver import MasterProcess
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess, ports
from scripts.dev.lab_dask import write_credentials

pytestmark = [pytest.mark.long, both_backends("cluster", ci=["ssh"])]


SETUP = "".join(f"joinServer {server_id}\n" for server_id in range(3)) + "".join(
    f"joinClient 1{i} {i}\n" for i in range(3)
)


@pytest.fixture
def certificates(cluster: LabCluster) -> list[tuple[str, str]]:
    """Give the outsider two certificates: from an unknown authority, and from Dask's if there is one."""

    from control.remote.certificates import CertificateAuthority

    host = cluster.lab["outsider"]
    found = {
        "unknown": CertificateAuthority("unknown"),
        "dask": getattr(cluster, "authority", CertificateAuthority("another")),
    }
    for name, authority in found.items():
        write_credentials(authority.issue(host.name), f"/tmp/{name}", host)
    return [(f"/tmp/{name}/me.pem", f"/tmp/{name}/me.key") for name in found]


def test_all_ports_refuse(cluster: LabCluster, certificates: list[tuple[str, str]]) -> None:

    with LabMasterProcess(cluster, "--gossip-interval", "0") as master:
        assert master.do(SETUP) == (b"", [])
        open_ports = ports(cluster)
        assert len(open_ports.splitlines()) >= 3
        attempts = UnauthenticatedClient(cluster.lab["outsider"]).probe(open_ports, 60.0, certificates)
        assert len(attempts) == 9 * len(open_ports.splitlines())
        assert [attempt for attempt in attempts if attempt.received or attempt.ended in ("open", "not reached")] == []
        assert master.do("put 10 a 1\nstabilize\nget 12 a") == (b"a:1\n", [])
    assert ports(cluster) == ""


def test_idle_connections_block_nobody(cluster: LabCluster) -> None:

    with LabMasterProcess(cluster, "--gossip-interval", "0", "--timeout", "60") as master:
        assert master.do(SETUP) == (b"", [])
        with UnauthenticatedClient(cluster.lab["outsider"]).hold_connections(ports(cluster), 50) as holder:
            try:
                assert holder.held >= 300
                output = master.do("""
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
                holder.kill()
        assert output == (b"a:1\na:1\n", [])


def test_local_run_opens_no_port(cluster: LabCluster) -> None:
    with MasterProcess("--gossip-interval", "0", prefix=cluster.driver.prefix) as master:
        assert master.do(SETUP + "put 10 a 1\nstabilize\nget 12 a") == (b"a:1\n", [])
        assert cluster.driver.listening() == []
