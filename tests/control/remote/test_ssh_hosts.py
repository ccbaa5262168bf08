"""Hosts that are reached by ssh: which hosts are meant, whatever their user has set for ssh, and what is wrong."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tools.dev.driver import Result, run

if TYPE_CHECKING:
    from tools.dev.lab import SshCluster

pytestmark = [pytest.mark.long, pytest.mark.parametrize("cluster", ["ssh"], indirect=True)]

SCRIPT = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 colour red\nstabilize\nprintStore 1\n"


@pytest.fixture(autouse=True)
def _as_before(cluster: SshCluster) -> Iterator[None]:
    yield
    cluster.configure("")


def run_on(cluster: SshCluster, hosts: str, *options: str) -> Result:
    return run(SCRIPT, "--hosts", hosts, *options, prefix=cluster.prefix)


def test_the_settings_of_the_user_hold_but_for_those_of_terminals(cluster: SshCluster) -> None:
    cluster.configure(
        "Host here\nHostname alpha\nProxyJump gamma\n"
        "Host here beta\nRequestTTY force\nRemoteCommand ls\nLocalForward 7000 localhost:22\nLogLevel DEBUG\n"
    )
    assert run_on(cluster, "here,root@beta") == (b"colour:red\n", "", 0)
    assert cluster.others() == {}


def test_a_file_lists_hosts_also_as_slurm_does(cluster: SshCluster) -> None:
    addresses = [host.address.rpartition(".") for host in cluster.workers]
    ranges = f"{addresses[0][0]}.[{addresses[0][2]}-{addresses[1][2]}]"
    cluster.driver.path("/tmp/home/hosts").write_text(f"# two of them\n{ranges}\n\n{ranges}\n")
    assert run_on(cluster, "/tmp/home/hosts") == (b"colour:red\n", "", 0)
    cluster.driver.path("/tmp/home/hosts").unlink()


REASONS = {
    "10.77.0.99": "no connection to port 22 of 10.77.0.99: ",
    "behind": "its agent can't be reached from here at 127.0.0.1: Connection refused",
    "changed": "Host key verification failed.",
    "jumped": "Host key verification failed.",
    "nobody@alpha": "nobody@alpha: Permission denied (publickey).",
    "nowhere": "no connection to port 22 of nowhere: ",
    "stranger": "no connection to port 22 of stranger: Connection refused",
}


def test_why_hosts_can_t_be_used(cluster: SshCluster) -> None:
    """That is an error if there is no other host, and else a warning."""
    cluster.configure(
        "Host behind\nHostname 127.0.0.1\nHostKeyAlias alpha\nProxyJump alpha\n"  # as with an address that is forwarded
        "Host changed\nHostname alpha\nHostKeyAlias another\nHost jumped\nHostname alpha\nProxyJump changed\n"
    )
    some = run_on(cluster, f"{','.join(REASONS)},gamma")
    assert (some.stdout, some.status, len(some.errors)) == (b"colour:red\n", 0, len(REASONS))
    for told, (host, reason) in zip(sorted(some.errors), REASONS.items(), strict=True):
        assert told.startswith(f"warning: host {host} is not used: {reason}")
    alone = run_on(cluster, "stranger")
    assert (alone.stdout, alone.errors, alone.status) == (b"", [f"error: host stranger: {REASONS['stranger']}"], 2)


@pytest.mark.parametrize("which", ["none", "another"])
def test_hosts_need_no_more_than_some_python(cluster: SshCluster, which: str) -> None:
    """It may be another one than the driver's, if it is not too old."""
    alpha, folder = cluster.workers[0], "/tmp/ssh/programs"
    found = []
    if which == "another":
        found = [*Path(sys.base_prefix).parent.glob("*3.1[2-9]*/bin/python3")]
        if not found:
            pytest.skip("no other Python beside that of the tests")
    alpha.do("sh", "-c", f"mkdir -p {folder} && ln -sf /bin/sh {folder}")
    alpha.signal(cluster.server(alpha), signal.SIGKILL)
    cluster.start_server(alpha, f"{found[0].parent}:{folder}" if found else folder)
    result = run_on(cluster, "alpha")
    alpha.signal(cluster.server(alpha), signal.SIGKILL)
    cluster.start_server(alpha)
    if found:
        assert result == (b"colour:red\n", "", 0)
    else:
        assert result == (b"", "error: host alpha: it has no Python 3.11 or later\n", 2)


def test_this_machine_among_others(cluster: SshCluster) -> None:
    """They would try to reach it at an address that is their own."""
    cluster.configure("Host localhost\nHostKeyAlias driver\n")
    cluster.start_server(cluster.driver)
    assert run_on(cluster, "localhost") == (b"colour:red\n", "", 0)
    assert run_on(cluster, "driver,beta") == (b"colour:red\n", "", 0)
    mixed = run_on(cluster, "localhost,beta")
    cluster.driver.signal(cluster.server(cluster.driver), signal.SIGKILL)
    told = "the others can't reach its address, 127.0.0.1; use the name that they have for it"
    assert mixed == (b"", f"error: host localhost: {told}\n", 2)
