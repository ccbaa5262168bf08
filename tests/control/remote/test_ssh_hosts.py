"""Tests of --hosts against a real sshd: configuration, login shells, interpreters and error messages."""

import os
import signal
import sys
from collections.abc import Iterator

import pytest

from scripts.dev.driver import MasterProcess, Result, run, wait_until
from scripts.dev.lab_ssh import SshCluster

pytestmark = [pytest.mark.long, pytest.mark.parametrize("cluster", ["ssh"], indirect=True)]

SCRIPT = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 colour red\nstabilize\nprintStore 1\n"
SUCCESS = (b"colour:red\n", "", 0)


@pytest.fixture(autouse=True)
def _restore_configuration(cluster: SshCluster) -> Iterator[None]:
    yield
    cluster.configure("")
    cluster.on_login(cluster.workers[0], "echo Welcome!")


def run_on(cluster: SshCluster, hosts: str, *options: str) -> Result:
    return run(SCRIPT, "--hosts", hosts, *options, prefix=cluster.prefix)


def test_user_configuration(cluster: SshCluster) -> None:
    cluster.configure(
        "Host here\nHostname alpha\nProxyJump gamma\n"
        "Host here beta\nRequestTTY force\nRemoteCommand ls\nLocalForward 7000 localhost:22\nLogLevel DEBUG\n"
    )
    assert run_on(cluster, "here,root@beta") == SUCCESS
    assert cluster.run_processes() == {}


def test_host_file(cluster: SshCluster) -> None:
    addresses = [host.address.rpartition(".") for host in cluster.workers]
    ranges = f"{addresses[0][0]}.[{addresses[0][2]}-{addresses[1][2]}]"
    cluster.driver.path("/tmp/home/hosts").write_text(f"# two of them\n{ranges}  # not nowhere\n\n{ranges} slots=4\n")
    assert run_on(cluster, "/tmp/home/hosts") == SUCCESS
    cluster.driver.path("/tmp/home/hosts").unlink()


REASONS = {
    "10.77.0.99": "no connection to port 22 of 10.77.0.99: ",
    "behind": "its agent can't be reached from here at 127.0.0.1: Connection refused",
    "changed": "Host key verification failed.",
    "jumped": "Host key verification failed.",
    "nobody@alpha": "nobody@alpha: Permission denied (publickey).",
    "nowhere": "no connection to port 22 of nowhere: ",
    "outsider": "no connection to port 22 of outsider: Connection refused",
}


def test_unusable_hosts(cluster: SshCluster) -> None:
    """An unusable host is a warning, or an error if no other host is left."""
    cluster.configure(
        "Host behind\nHostname 127.0.0.1\nHostKeyAlias alpha\nProxyJump alpha\n"  # like a forwarded port
        "Host changed\nHostname alpha\nHostKeyAlias another\nHost jumped\nHostname alpha\nProxyJump changed\n"
    )
    some = run_on(cluster, f"{','.join(REASONS)},gamma")
    assert (some.stdout, some.status, len(some.errors)) == (b"colour:red\n", 0, len(REASONS))
    for message, (host, reason) in zip(sorted(some.errors), REASONS.items(), strict=True):
        assert message.startswith(f"warning: host {host} is not used: {reason}")
    alone = run_on(cluster, "outsider")
    assert (alone.stdout, alone.errors, alone.status) == (b"", [f"error: host outsider: {REASONS['outsider']}"], 2)


def test_login_that_ends_early(cluster: SshCluster) -> None:
    """OpenSSH 9 says that the connection was closed, and OpenSSH 10 leaves that to us."""
    cluster.configure("Host dropped\nProxyCommand sh -c 'read -r banner'\n")
    cluster.on_login(cluster.workers[0], "exit 1")
    assert "closed" in run_on(cluster, "dropped").stderr
    assert run_on(cluster, "alpha").errors == ["error: host alpha: ssh exited"]


def test_host_list_from_a_pipe(cluster: SshCluster) -> None:
    shell = ("bash", "-c", 'exec "$@" --hosts <(echo alpha)', "bash")
    assert run(SCRIPT, prefix=(*cluster.prefix, *shell)) == SUCCESS


def test_output_of_login_shell(cluster: SshCluster) -> None:
    script = r"head -c 5000000 /dev/zero; echo; echo 'daadkvs: hello'; printf 'Welcome\n\033[0m'"
    cluster.on_login(cluster.workers[0], script)
    assert run_on(cluster, "alpha") == SUCCESS


def test_many_hosts_behind_one_jump_host(cluster: SshCluster) -> None:
    """The jump host drops every unauthenticated connection beyond the tenth, where the default drops 30% or more."""
    cluster.configure("Host node*\nHostname alpha\nProxyJump driver\n")
    cluster.start_server(cluster.driver, "MaxStartups 10\n")
    result = run_on(cluster, "node[1-18]")
    cluster.leave(cluster.driver)
    assert result == SUCCESS


def test_only_connection_is_the_login(cluster: SshCluster) -> None:
    """sshd's PerSourcePenalties punishes connections that don't authenticate."""
    log = cluster.driver.path("/tmp/ssh/log")
    log.write_text("")
    cluster.start_server(cluster.driver, "LogLevel VERBOSE\n")
    result = run_on(cluster, "driver")
    cluster.leave(cluster.driver)
    assert result == SUCCESS
    assert log.read_text().count("Connection from") == 1


def test_slow_sshd_is_not_a_lost_host(cluster: SshCluster) -> None:
    alpha = cluster.workers[0]
    sshd = cluster.server(alpha)
    alpha.signal(sshd, signal.SIGSTOP)
    with MasterProcess("--hosts", "alpha", "--host-timeout", "1", prefix=cluster.prefix) as master:
        try:
            wait_until(lambda: "ConnectTimeout=20" in str(cluster.driver.processes()), "the second attempt")
        finally:
            os.kill(sshd, signal.SIGCONT)
        assert master.do(SCRIPT) == (b"colour:red\n", [])


def test_python_not_on_path(cluster: SshCluster) -> None:
    alpha = cluster.workers[0]
    alpha.do("sh", "-ec", f"mkdir /tmp/ssh/bare; cd /tmp/ssh/bare; ln -s /bin/sh; ln -s '{sys.executable}' 'my python'")
    cluster.on_login(alpha, "PATH=/tmp/ssh/bare HOME=/tmp/ssh")
    assert run_on(cluster, "alpha") == SUCCESS
    assert run_on(cluster, "alpha", "--host-python", "~/bare/my python") == SUCCESS
    error = "error: host alpha: it has no Python 3.14 or later at /missing; name one with --host-python\n"
    assert run_on(cluster, "alpha", "--host-python", "/missing") == (b"", error, 2)


def test_no_python(cluster: SshCluster) -> None:
    alpha, python = cluster.workers[0], os.path.realpath(sys.executable)
    cluster.on_login(alpha, "mkdir /tmp/ssh/shell; ln -s /bin/sh /tmp/ssh/shell; PATH=/tmp/ssh/shell")
    alpha.do("mount", "--bind", "/dev/null", python)  # hides it from this host only
    result = run_on(cluster, "alpha")
    alpha.do("umount", python)
    assert result.status == 2
    assert result.stderr.endswith(f"non-interactive PATH or at {sys.executable}; name one with --host-python\n")


def test_other_python_version(cluster: SshCluster) -> None:
    python = os.environ.get("DAADKVS_OTHER_PYTHON")
    if python is None:
        pytest.skip("needs a second Python; set DAADKVS_OTHER_PYTHON")
    assert run_on(cluster, "alpha", "--host-python", python) == SUCCESS


def test_loopback_among_other_hosts(cluster: SshCluster) -> None:
    """The other hosts would connect to themselves at that address."""
    cluster.configure("Host localhost\nHostKeyAlias driver\n")
    cluster.start_server(cluster.driver)
    assert run_on(cluster, "localhost") == SUCCESS
    assert run_on(cluster, "driver,beta") == SUCCESS
    mixed = run_on(cluster, "localhost,beta")
    cluster.driver.signal(cluster.server(cluster.driver), signal.SIGKILL)
    message = "the other hosts can't reach it at 127.0.0.1; use its network name"
    assert mixed == (b"", f"error: host localhost: {message}\n", 2)
