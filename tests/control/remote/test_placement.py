"""Tests of where a server with persisted data may start."""

import fcntl
import shutil
import signal
import sys
from contextlib import suppress
from itertools import product
from pathlib import Path

import pytest
from support.errors import directory_in_use, store_in_use, store_unreachable
from support.local_ssh import path_with_local_ssh

from base.formats.wal import StorageError
from base.system.process_table import descendants
from control.data_directory import DataDirectory
from scripts.dev.driver import MasterProcess, Result, run, send_signal, state, titles, wait_until
from scripts.dev.lab_ssh import SshCluster


def test_hosts_file_round_trip(tmp_path: Path) -> None:
    data = DataDirectory(tmp_path / "data")
    assert data.read_hosts() == {}
    hosts = {0: "gamma", 10: "beta two/ä\n", 3: "10.0.0.3"}
    data.write_hosts(hosts)
    assert data.read_hosts() == hosts
    assert (tmp_path / "data" / "hosts").read_text().splitlines() == [
        "0 gamma",
        "3 10.0.0.3",
        "10 beta%20two%2F%C3%A4%0A",
    ]
    data.write_hosts({0: "alpha"})
    assert data.read_hosts() == {0: "alpha"}


@pytest.mark.parametrize("corrupt", [b"0 alpha\n1\n", b"0 alpha\nx beta\n", b"0 alpha\n\n", b"\xff\n"])
def test_corrupt_hosts_file(tmp_path: Path, corrupt: bytes) -> None:
    """Trusting part of the file could start a server empty on the wrong host."""
    data = DataDirectory(tmp_path / "data")
    (tmp_path / "data" / "hosts").write_bytes(corrupt)
    with pytest.raises(StorageError, match="hosts: "):
        data.read_hosts()


SHARED = "/tmp/shared/data"
WRITE = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\nstabilize\n"
READ = "joinServer 0\nprintStore 0\n"
SUCCESS = (b"k:v\n", "", 0)


def run_job(cluster: SshCluster, hosts: str, directory: str, script: str, *options: str) -> Result:
    return run(script, "--hosts", hosts, "--data-dir", directory, *options, prefix=cluster.prefix)


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: agents need Linux")
def test_server_that_has_started_never_moves(tmp_path: Path) -> None:
    """Its old process might still be writing. Both hosts are this machine, so the next run may move it."""
    first, second, data = "127.0.0.1", "127.0.0.2", f"--data-dir={tmp_path / 'data'}"
    environment = {"PATH": path_with_local_ssh(tmp_path)}
    with MasterProcess(f"--hosts={first},{second}", data, environment=environment) as master:
        assert master.do("joinServer 0\njoinClient 5 0\nput 5 k v").errors == []
        found = titles(*descendants(master.process.pid))
        (server,) = [pid for pid, title in found.items() if title.startswith("daadkvs server")]
        agents = [pid for pid, title in found.items() if title.startswith("daadkvs agent")]
        (agent,) = [pid for pid in agents if server in descendants(pid)]
        (tmp_path / "ssh").write_text("#!/bin/sh\nexit 255\n")
        send_signal(agent, signal.SIGKILL, "the agent")
        wait_until(lambda: state(server) in "ZXx", "the end of the server")
        assert store_unreachable("server 0", first) in master.do("joinServer 0").errors[-1]
    assert run(READ, f"--hosts={second}", data, environment={"PATH": path_with_local_ssh(tmp_path)}) == SUCCESS


@pytest.mark.long
@pytest.mark.parametrize("cluster", ["ssh"], indirect=True)
class TestDataDirectoryOnHosts:
    @pytest.fixture(autouse=True)
    def _remove_data(self, cluster: SshCluster) -> None:
        for host, directory in product(cluster.hosts, (SHARED, "/tmp/data")):
            with suppress(FileNotFoundError):
                shutil.rmtree(host.path(directory))

    def test_shared_store_moves(self, cluster: SshCluster) -> None:
        hosts = cluster.driver.path(f"{SHARED}/hosts")
        assert run_job(cluster, "alpha", SHARED, WRITE).status == 0
        assert run_job(cluster, "beta,gamma", SHARED, READ + "joinServer 1\n") == SUCCESS
        assert hosts.read_text() == "0 beta\n1 gamma\n"
        cluster.driver.path("/tmp/places").write_text("0: gamma\n")
        assert run_job(cluster, "beta,gamma", SHARED, READ, "--place", "/tmp/places") == SUCCESS
        assert hosts.read_text() == "0 gamma\n1 gamma\n"

    def test_store_in_use_is_refused(self, cluster: SshCluster) -> None:
        assert run_job(cluster, "alpha", SHARED, WRITE).status == 0
        with cluster.driver.path(f"{SHARED}/server-0/lock").open("r+b") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            result = run_job(cluster, "beta", SHARED, READ, "--timeout", "3")
        assert (result.stdout, result.status) == (b"", 1)
        assert "in use" in result.errors[0]
        assert run_job(cluster, "gamma", SHARED, READ) == SUCCESS

    def test_lock_files_are_deleted(self, cluster: SshCluster) -> None:
        alpha = cluster.workers[0]
        with MasterProcess("--hosts", "alpha", "--data-dir", "/tmp/data", prefix=cluster.prefix) as master:
            assert master.do(WRITE).errors == []
            cluster.driver.path("/tmp/data/lock").unlink()
            result = run_job(cluster, "alpha", "/tmp/data", READ)
            assert result == (b"", f"error: host alpha: {directory_in_use('/tmp/data')}\n", 2)
            for name in ("lock-alpha", "server-0/lock"):
                alpha.path(f"/tmp/data/{name}").unlink()
            result = run_job(cluster, "alpha", "/tmp/data", READ, "--timeout", "3")
            assert (result.stdout, result.status) == (b"", 1)
            assert result.errors[0].endswith(store_in_use(Path("/tmp/data/server-0")))
        assert run_job(cluster, "alpha", "/tmp/data", READ) == SUCCESS

    def test_copy_is_refused(self, cluster: SshCluster) -> None:
        alpha, beta, _ = cluster.workers
        assert run_job(cluster, "alpha", "/tmp/data", WRITE).status == 0
        shutil.copytree(alpha.path("/tmp/data"), beta.path("/tmp/data"))
        result = run_job(cluster, "beta", "/tmp/data", READ)
        assert (result.stdout, result.status) == (b"", 1)
        assert store_unreachable("server 0", "alpha") in result.errors[0]

    def test_emptied_store_is_refused(self, cluster: SshCluster) -> None:
        assert run_job(cluster, "alpha", SHARED, WRITE).status == 0
        for file in cluster.driver.path(f"{SHARED}/server-0").iterdir():
            file.unlink()
        assert run_job(cluster, "beta", SHARED, READ).status == 1

    def test_leftover_on_host_hides_local_store(self, cluster: SshCluster) -> None:
        assert run_job(cluster, "alpha", "/tmp/data", READ) == (b"", "", 0)
        shutil.rmtree(cluster.driver.path("/tmp/data"))
        assert run(WRITE, "--data-dir=/tmp/data", prefix=cluster.prefix).status == 0
        result = run_job(cluster, "alpha", "/tmp/data", READ)
        assert (result.stdout, result.status) == (b"", 0)
        (warning,) = result.errors
        assert "/tmp/data/server-0 on host alpha" in warning and "/tmp/data/server-0 on this machine" in warning

    def test_local_store_on_shared_disk(self, cluster: SshCluster) -> None:
        assert run(WRITE, f"--data-dir={SHARED}", prefix=cluster.prefix).status == 0
        assert run_job(cluster, "alpha", SHARED, READ) == SUCCESS

    def test_relative_path_is_explained(self, cluster: SshCluster) -> None:
        cluster.workers[0].path("/tmp/project").touch()
        result = run_job(cluster, "alpha", "project/data", READ)
        assert result.status == 2
        assert "--data-dir is /tmp/project/data on every host (a relative path" in result.stderr
