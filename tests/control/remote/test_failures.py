"""Tests of the failures in docs/cluster.md, and of rarer ones: what the user sees, and that nothing is left behind.

Servers 0, 1 and 2 and clients 10, 11 and 12 run on alpha, beta and gamma. Faults hit beta or a shared component.
CI runs a selection. `--search` runs every case, with ssh and with Dask, and `--hosts N` repeats each N times on new
hosts.
"""

import os
import re
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
from support import tiers
from support.batches import PADDING
from support.errors import not_running, store_unreachable
from support.hosts import BACKENDS, both_backends
from support.terminal import Terminal

from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, Output, command, wait_until
from scripts.dev.lab import LabHost, only_child
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess, run_on
from scripts.dev.lab_dask import LabDaskCluster
from scripts.dev.lab_ssh import SshCluster

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("repetition")]


PLACES = "0: alpha\n1: beta\n2: gamma\n10: alpha\n11: beta\n12: gamma\n"

SETUP = """
joinServer 0
joinServer 1
joinServer 2
joinClient 10 0
joinClient 11 1
joinClient 12 2
put 11 a 1
stabilize
"""

by_ssh = pytest.mark.parametrize("fresh_cluster", ["ssh"], indirect=True)
with_dask = pytest.mark.parametrize("fresh_cluster", ["dask"], indirect=True)
ssh_in_ci = both_backends("fresh_cluster", ci=["ssh"])
"""With --search, the test runs with Dask too."""

UNREPLICATED_PUT = "breakConnection 0 1\nbreakConnection 1 2\nput 11 b only-there"
"""A put that only server 1 has."""

LARGE = "x" * (16 << 20)
"""More than a connection's buffers hold, so a message with this value has to wait."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run a test that names no backend with both, but only with --search."""
    marks = metafunc.definition.iter_markers("parametrize")
    if all("fresh_cluster" not in mark.args[0] for mark in marks):
        backends = [pytest.param(backend, marks=pytest.mark.search) for backend in BACKENDS]
        metafunc.parametrize("fresh_cluster", backends, indirect=True)
    metafunc.parametrize("repetition", range(max(1, metafunc.config.getoption("--hosts"))))


def start_master(cluster: LabCluster, *options: str) -> LabMasterProcess:
    """Start a master with three servers, three clients and a data directory."""

    cluster.driver.path("/tmp/home/places").write_text(PLACES)
    master = LabMasterProcess(
        cluster, "--gossip-interval", "0", "--host-timeout", "1", "--timeout", "3",
        "--data-dir", "/tmp/home/data", "--place", "/tmp/home/places", *options,
    )  # fmt: skip
    assert master.do(SETUP) == (b"", [])
    assert {"server 1", "watchdog 1", "client 11"} <= master.on(beta(cluster))
    return master


def beta(cluster: LabCluster) -> LabHost:
    return next(host for host in cluster.workers if host.name == "beta")


def agent(master: LabMasterProcess, host: LabHost) -> int:
    """Return the pid of a host's agent."""
    (found,) = [pid for name, (where, pid) in master.where().items() if where is host and "agent" in name]
    return found


def await_end(master: LabMasterProcess, host: LabHost) -> None:
    """Wait until nothing of the run is left on a host."""
    wait_until(lambda: not master.on(host), f"the end of the run's processes on {host.name}")


def kill(master: LabMasterProcess) -> None:
    """Kill the master with SIGKILL and wait for it."""
    os.kill(master.master_pid, signal.SIGKILL)
    assert master.process.wait(LIMIT_SECONDS) == -signal.SIGKILL


def deaths(errors: list[str]) -> list[str]:
    """List the processes that the errors report as dead."""
    return sorted(found[0] for error in errors if (found := re.findall(r"(?:server|client) \d+(?= died)", error)))


def check_others_survive(master: LabMasterProcess) -> None:
    """Check that server 1 and client 11 are reported dead once, and that the others still work."""
    output = master.do("get 10 a\nput 12 c 3\nstabilize\nget 10 c\nprintStore 0")
    assert output.stdout == b"a:1\nc:3\na:1\nc:3\n"
    assert deaths(output.errors) == ["client 11", "server 1"]
    assert len(output.errors) == 2
    assert master.do("get 10 a\nprintStore 1\nget 11 a") == (
        b"a:1\n",
        ["printStore: " + not_running("server 1"), "get: " + not_running("client 11")],
    )


def check_beta_comes_back(master: LabMasterProcess) -> None:
    """Check that server 1 can be revived on beta with its data."""
    assert master.do("joinServer 1\njoinClient 11 1\nprintStore 1") == (b"a:1\nb:only-there\n", [])
    assert {"server 1", "watchdog 1", "client 11"} <= master.on(beta(master.cluster))
    assert master.do("stabilize\nget 10 b\nget 12 b") == (b"b:only-there\nb:only-there\n", [])


# -- the master ------------------------------------------------------------------------------------------


@ssh_in_ci
def test_master_killed(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster) as master:
        kill(master)


@ssh_in_ci
@tiers.parametrize("hosts", ci=[1], search=[2, 3])
def test_master_killed_during_start(fresh_cluster: LabCluster, hosts: int) -> None:
    """The master is killed as soon as the run has a process on that many hosts."""

    before = {host: len(host.processes()) for host in fresh_cluster.workers}

    def begun() -> bool:
        return sum(len(host.processes()) > before[host] for host in fresh_cluster.workers) >= hosts

    with subprocess.Popen([*fresh_cluster.prefix, *command(*fresh_cluster.options)], stdin=subprocess.PIPE) as run:
        wait_until(begun, f"something on {hosts} hosts")
        os.kill(only_child(run.pid), signal.SIGKILL)
        run.wait(LIMIT_SECONDS)
    wait_until(lambda: not fresh_cluster.run_processes(), "the end of all that was started", 5)
    wait_until(lambda: not fresh_cluster.files(), "the removal of its files", 5)


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_master_signalled(fresh_cluster: LabCluster, signum: signal.Signals) -> None:
    with start_master(fresh_cluster) as master:
        os.kill(master.master_pid, signum)
        assert master.process.wait(LIMIT_SECONDS) == 128 + signum


def test_master_killed_while_disconnected(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster) as master:
        fresh_cluster.driver.cut()
        kill(master)
        master.await_cleanup()


@ssh_in_ci
def test_master_killed_with_host_disconnected(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster) as master:
        beta(fresh_cluster).cut()
        kill(master)
        master.await_cleanup()


# -- Dask's processes ----------------------------------------------------------------------------------------


@with_dask
@tiers.parametrize("victim", ci=["worker"], search=["nanny", "both"])
def test_worker_killed(fresh_cluster: LabDaskCluster, victim: str) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
        registrations = fresh_cluster.registrations(host)
        victims = {"worker": fresh_cluster.worker(host), "nanny": fresh_cluster.nanny(host)}
        for name, pid in victims.items():
            if victim in (name, "both"):
                host.signal(pid, signal.SIGKILL)
        await_end(master, host)
        check_others_survive(master)
        fresh_cluster.await_worker(host, registrations)
        check_beta_comes_back(master)


@pytest.mark.search
@with_dask
def test_worker_and_master_killed(fresh_cluster: LabDaskCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(fresh_cluster.worker(host), signal.SIGKILL)
        kill(master)


@pytest.mark.search
@with_dask
@pytest.mark.parametrize("victim", ["worker", "nanny"])
def test_worker_frozen(fresh_cluster: LabDaskCluster, victim: str) -> None:
    """A running agent doesn't depend on its worker making progress."""
    host = beta(fresh_cluster)
    pid = fresh_cluster.worker(host) if victim == "worker" else fresh_cluster.nanny(host)
    with start_master(fresh_cluster) as master:
        host.signal(pid, signal.SIGSTOP)
        assert master.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


@pytest.mark.search
@with_dask
def test_scheduler_killed(fresh_cluster: LabDaskCluster) -> None:
    """Dask then stops its workers, so all hosts are lost."""
    with start_master(fresh_cluster) as master:
        for process in fresh_cluster.head.processes():
            fresh_cluster.head.signal(process.pid, signal.SIGKILL)
        for host in fresh_cluster.workers:
            await_end(master, host)
        output = master.do("get 10 a\njoinServer 1")
        assert output.stdout == b""
        assert deaths(output.errors) == ["client 10", "client 11", "client 12", "server 0", "server 1", "server 2"]
        assert "beta" in output.errors[-1]


@pytest.mark.search
@with_dask
@pytest.mark.parametrize("how", ["frozen", "cut off"])
def test_scheduler_unresponsive(fresh_cluster: LabDaskCluster, how: str) -> None:
    """The scheduler isn't needed once the agents have started."""
    head = fresh_cluster.head
    with start_master(fresh_cluster) as master:
        if how == "cut off":
            head.cut()
        else:
            for process in head.processes():
                head.signal(process.pid, signal.SIGSTOP)
        assert master.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


@pytest.mark.search
@with_dask
def test_scheduler_returns(fresh_cluster: LabDaskCluster) -> None:
    """The failed connection to it isn't reused."""
    host, head = beta(fresh_cluster), fresh_cluster.head
    with start_master(fresh_cluster) as master:
        head.cut()
        host.signal(agent(master, host), signal.SIGKILL)
        await_end(master, host)
        first, second = master.do("joinServer 1\njoinServer 1").errors[-2:]
        assert store_unreachable("server 1", "beta") in first
        assert "NoneType" not in second
        head.reconnect()
        wait_until(lambda: not master.do("joinServer 1").errors, "server 1")


# -- ssh -----------------------------------------------------------------------------------------------------


@pytest.mark.search
@by_ssh
def test_ssh_session_killed(fresh_cluster: SshCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
        host.signal(fresh_cluster.connection(host), signal.SIGKILL)
        await_end(master, host)
        check_others_survive(master)
        check_beta_comes_back(master)


@pytest.mark.search
@by_ssh
def test_sshd_killed(fresh_cluster: SshCluster) -> None:
    """Existing sessions survive. A lost host can be used again once sshd is back."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(fresh_cluster.server(host), signal.SIGKILL)
        assert master.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])
        host.signal(agent(master, host), signal.SIGKILL)
        await_end(master, host)
        error = master.do("joinServer 1").errors[-1]
        assert store_unreachable("server 1", "beta") in error
        assert "port 22 of beta: Connection refused" in error
        fresh_cluster.start_server(host)
        assert master.do("joinServer 1\nprintStore 1") == (b"a:1\nb:2\n", [])


# -- agents --------------------------------------------------------------------------------------------------


def test_local_fork_server_killed(fresh_cluster: LabCluster) -> None:
    """It only exists to remove files if the master is killed."""
    with start_master(fresh_cluster) as master:
        os.kill(master.pids()["spawner driver"], signal.SIGKILL)
        assert master.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


def test_local_fork_server_frozen(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster) as master:
        os.kill(master.pids()["spawner driver"], signal.SIGSTOP)
        assert master.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


def test_job_ends(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        for pid in [agent(master, host), *(process.pid for process in host.processes())]:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        await_end(master, host)
        check_others_survive(master)


@ssh_in_ci
def test_agent_killed(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
        host.signal(agent(master, host), signal.SIGKILL)
        await_end(master, host)
        check_others_survive(master)
        check_beta_comes_back(master)


def lose_beta(master: LabMasterProcess) -> None:
    """Kill the agent on beta, and let the master notice that without opening a new connection."""
    host = beta(master.cluster)
    host.signal(agent(master, host), signal.SIGKILL)
    await_end(master, host)
    assert deaths(master.do("get 11 a\nprintStore 1").errors) == ["client 11", "server 1"]


def test_large_request_after_loss(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster, "--timeout", "60") as master:
        lose_beta(master)
        assert master.do(f"put 10 b {LARGE}\nget 10 a\nget 12 a") == (b"a:1\na:1\n", [])


def test_large_answer_after_loss(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster, "--timeout", "60") as master:
        assert master.do(f"put 10 b {LARGE}") == (b"", [])
        lose_beta(master)
        for _ in range(3):  # the master waits only if it catches up with the sender within a TLS record
            output = master.do("printStore 0\nget 10 b\nget 12 a")
            assert output.errors == []
            assert output.stdout.replace(LARGE.encode(), b"LARGE") == b"a:1\nb:LARGE\nb:LARGE\na:1\n"


def test_sigterm_during_agent_restart(fresh_cluster: LabCluster) -> None:
    """The master hasn't connected to the new agent yet."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(agent(master, host), signal.SIGKILL)
        await_end(master, host)
        baseline = len(host.processes())
        master.send("joinServer 1\n")
        wait_until(lambda: len(host.processes()) > baseline, "something on beta")
        os.kill(master.master_pid, signal.SIGTERM)
        assert master.process.wait(LIMIT_SECONDS) == 128 + signal.SIGTERM
        wait_until(lambda: len(host.processes()) <= baseline, "the end of what was started on beta", 5)


def test_ctrl_c_during_agent_restart(fresh_cluster: LabCluster, tmp_path: Path) -> None:
    """The abandoned agent is stopped, and the next join starts another."""

    host = beta(fresh_cluster)
    options = ("--data-dir", "/tmp/home/data", "--host-timeout", "1", *fresh_cluster.options)
    program = [*fresh_cluster.prefix, *command(*options)]
    with Terminal(tmp_path, program=program) as terminal:
        for line in ("joinServer 0", "joinServer 1", "joinServer 2"):
            terminal.do(line)
        (found,) = [process.pid for process in host.processes() if process.title.startswith("daadkvs agent")]
        host.signal(found, signal.SIGKILL)
        wait_until(lambda: not any("daadkvs" in process.title for process in host.processes()), "its end")
        terminal.do("stabilize")
        baseline = len(host.processes())
        terminal.type("joinServer 1\r")
        wait_until(lambda: len(host.processes()) > baseline, "something on beta")
        os.kill(only_child(terminal.process.pid), signal.SIGINT)
        terminal.until_shown("gave up waiting; server 1 was not started")
        assert "error" not in "".join(terminal.do("joinServer 1"))
        agents = [process for process in host.processes() if process.title.startswith("daadkvs agent")]
        assert len(agents) == 1
        terminal.end("exit\r")
    wait_until(lambda: not fresh_cluster.run_processes(), "the end of all", 5)


def test_frozen_agent_blocks_no_other_host(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(agent(master, host), signal.SIGSTOP)
        output = master.do("joinClient 20 0\njoinClient 21 99\nput 20 b 2\nstabilize\nget 10 b")
        assert output == (b"b:2\n", ["joinClient: " + not_running("server 99")])


@both_backends("fresh_cluster", ci=BACKENDS)
def test_agent_frozen(fresh_cluster: LabCluster) -> None:
    """The host's other processes keep working, and the agent is killed at the end."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(agent(master, host), signal.SIGSTOP)
        assert master.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


@ssh_in_ci
def test_crash_on_stalled_host(fresh_cluster: LabCluster) -> None:
    """Stabilize waits only briefly for the watchdog, but the host gets its full time."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster, "--timeout", "3600") as master:
        stalled = (agent(master, host), master.pids()["watchdog 1"])
        for pid in stalled:
            host.signal(pid, signal.SIGSTOP)
        master.signal("server 1", signal.SIGKILL)
        master.send("stabilize\n")
        time.sleep(6)  # the stall itself
        for pid in stalled[::-1]:
            host.signal(pid, signal.SIGCONT)
        output = master.do("createConnection 11 0\nget 11 a")
        assert (output.stdout, deaths(output.errors)) == (b"a:1\n", ["server 1"])


def test_frozen_agent_cannot_start_clients(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(agent(master, host), signal.SIGSTOP)
        output = master.do("joinClient 13 1\njoinClient 14 1\njoinClient 15 1\nget 10 a\nget 12 a")
        assert output.stdout == b"a:1\na:1\n"
        assert output.errors


def test_agent_frozen_and_master_killed(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.signal(agent(master, host), signal.SIGSTOP)
        kill(master)


@by_ssh
def test_agent_reaps_orphans(fresh_cluster: SshCluster) -> None:
    """In a container, pid 1 may be a Dask worker that never reaps."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        pids = master.pids()
        server = Path(f"/proc/{pids['server 1']}/stat")
        host.signal(pids["watchdog 1"], signal.SIGKILL)
        wait_until(lambda: server.read_text().rpartition(")")[2].split()[0] == "Z", "the end of server 1")
        assert server.read_text().rpartition(")")[2].split()[1] == str(agent(master, host))
    assert not server.exists()


# -- servers, clients and watchdogs --------------------------------------------------------------------------


@pytest.mark.parametrize("signum", [signal.SIGKILL, signal.SIGSTOP])
@pytest.mark.parametrize("victim", ["server 1", "client 11", "watchdog 1"])
def test_process_killed_or_frozen(fresh_cluster: LabCluster, victim: str, signum: signal.Signals) -> None:
    """The user sees the same as on one machine."""

    def observe(master: MasterProcess) -> Output:
        master.signal(victim, signum)
        if victim == "watchdog 1" and signum == signal.SIGKILL:
            wait_until(lambda: "server 1" not in master.pids(), "the end of server 1")
        return master.do("put 11 b 1\nkillServer 1\njoinServer 1\njoinClient 11 1\nput 11 b 2\nstabilize\nget 10 b")

    with MasterProcess("--gossip-interval", "0", "--timeout", "3") as here:
        assert here.do(SETUP) == (b"", [])
        expected = observe(here)
    assert expected.stdout == b"b:2\n"
    with start_master(fresh_cluster) as there:
        assert observe(there) == expected


# -- the network -----------------------------------------------------------------------------------------


@ssh_in_ci
def test_host_disconnected(fresh_cluster: LabCluster) -> None:
    """The master considers the host's processes dead, and they exit by themselves."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster, "--timeout", "60") as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
        host.cut()
        first = master.do("get 11 a")
        assert first.stdout == b""
        await_end(master, host)
        second = master.do("get 10 a\nput 12 c 3\nstabilize\nget 10 c")
        assert second.stdout == b"a:1\nc:3\n"
        assert deaths(first.errors + second.errors) == ["client 11", "server 1"]
        refused = master.do("joinServer 1")
        assert refused.stdout == b""
        assert len(refused.errors) == 1
        assert "beta" in refused.errors[0]
        host.reconnect()
        joined = master.do("joinServer 1\njoinClient 11 1\nprintStore 1")
        assert joined == (b"a:1\nb:only-there\n", [])


def test_client_start_on_disconnected_host(fresh_cluster: LabCluster) -> None:

    with LabMasterProcess(fresh_cluster, "--host-timeout", "1") as master:
        master.do("stabilize")
        beta(fresh_cluster).cut()
        output = master.do("joinServer 0\njoinClient 7 0\njoinClient 8 0\njoinClient 9 0\nput 7 a b")
        assert output.errors == [
            "joinClient: client 7 could not be started: the agent on host beta is gone",
            "put: " + not_running("client 7"),
        ]
        found = {name: host.name for name, (host, _) in master.where().items() if "client" in name}
        assert found == {"client 8": "gamma", "client 9": "alpha"}


def test_idle_host_disconnected(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.cut()
        await_end(master, host)
        check_others_survive(master)


def keepalive_probes(host: LabHost) -> int:
    """Count the TCP keepalive probes that a host has sent."""
    names, counts = Path(f"/proc/{host.init}/net/netstat").read_text().splitlines()[:2]
    return int(counts.split()[names.split().index("TCPKeepAlive")])


@by_ssh
@tiers.parametrize("seconds", ci=[1], search=[2])
def test_lost_probe_is_repeated(fresh_cluster: LabCluster, seconds: int) -> None:
    """Even a healthy network drops a packet now and then, so one unanswered probe must not cost a host."""
    host = beta(fresh_cluster)
    with LabMasterProcess(fresh_cluster, "--host-timeout", str(seconds)) as master:
        assert master.do("stabilize") == (b"", [])
        at_start = keepalive_probes(host)
        wait_until(lambda: keepalive_probes(host) > at_start, "a probe on the agent's idle connection")
        answered = keepalive_probes(host)
        host.cut()
        await_end(master, host)
        assert keepalive_probes(host) - answered >= 2


def test_connections_to_lost_host_close(fresh_cluster: LabCluster) -> None:
    """The network is never restored, so only keepalives can close them."""
    host = beta(fresh_cluster)
    alpha = next(other for other in fresh_cluster.workers if other.name == "alpha")
    with start_master(fresh_cluster) as master:
        assert master.do("createConnection 11 0\nbreakConnection 11 1\nget 11 a") == (b"a:1\n", [])
        assert alpha.connections_to(host)
        wait_until(lambda: not any(alpha.connections_to(host)), "the acknowledgement of all that was sent")
        host.cut()
        await_end(master, host)
        wait_until(lambda: not alpha.connections_to(host), "the end of the connections")
        assert master.do("get 10 a").stdout == b"a:1\n"


def check_network_fault_is_named(cluster: LabCluster, script: str) -> None:
    """Run a script while alpha and beta can reach the driver but not each other."""
    alpha, host = cluster.workers[0], beta(cluster)
    alpha.do("ip", "route", "add", "unreachable", host.address)
    host.do("ip", "route", "add", "unreachable", alpha.address)
    cluster.driver.path("/tmp/home/places").write_text(PLACES)
    with LabMasterProcess(cluster, "--gossip-interval", "0", "--place", "/tmp/home/places") as master:
        assert master.do("joinServer 0\njoinServer 1\njoinClient 10 1\njoinClient 11 1") == (b"", [])
        (port,) = [each.port for each in host.listening() if each not in cluster.own_ports]
        errors = master.do(script).errors
        assert errors[0].endswith(f"host alpha can't reach port {port} of host beta: No route to host")
        assert deaths(errors) == []


@ssh_in_ci
def test_no_route_for_put(fresh_cluster: LabCluster) -> None:
    check_network_fault_is_named(fresh_cluster, "put 10 k v")


def test_no_route_for_batch(fresh_cluster: LabCluster) -> None:
    check_network_fault_is_named(fresh_cluster, PADDING + "put 10 k v\n" * 20)


def test_no_route_for_stabilize(fresh_cluster: LabCluster) -> None:
    check_network_fault_is_named(fresh_cluster, "put 11 k v\nstabilize")


def test_packets_between_hosts_are_dropped(fresh_cluster: LabCluster) -> None:
    with start_master(fresh_cluster) as master:
        fresh_cluster.lab.wire(*(f"link set {name} type bridge_slave isolated on" for name in ("alpha", "beta")))
        errors = master.do("createConnection 10 1\nbreakConnection 10 0\nput 10 k v").errors
        assert re.search(r"host alpha can't reach port \d+ of host beta: timed out$", errors[0])


def test_whole_run_paused(fresh_cluster: LabCluster) -> None:
    """All processes stop during a put, for longer than both --timeout and --host-timeout."""
    with start_master(fresh_cluster) as master:
        master.do(PADDING)
        master.signal("server 1", signal.SIGSTOP)
        master.send("put 11 b 2\nput 10 c logged\n")
        await_logged(fresh_cluster, 0, b"logged")  # only in a batch can this put overtake that of client 11
        pids = [process.pid for host in fresh_cluster.hosts for process in host.processes()]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        time.sleep(4)
        for pid in (*pids, master.process.pid):  # nsenter stops together with the master
            os.kill(pid, signal.SIGCONT)
        assert master.do("stabilize\nget 10 b") == (b"b:2\n", [])


def test_brief_outage(fresh_cluster: LabCluster) -> None:
    """Messages sent during the outage arrive afterwards."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster, "--host-timeout", "20") as master:
        host.cut()
        master.send("put 11 b 2\nget 11 b\n")
        host.reconnect()
        assert master.do("stabilize\nget 10 b") == (b"b:2\nb:2\n", [])


def test_run_ends_with_lost_host(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        host.cut()
        master.end()
        master.await_cleanup()


def test_cleanup_with_lost_host(fresh_cluster: LabCluster) -> None:
    """The script names the host, because it can't check what is left there."""
    with start_master(fresh_cluster) as master:
        beta(fresh_cluster).cut()
        command = [*fresh_cluster.driver.prefix, str(ROOT / "scripts" / "cleanup.sh")]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS)
        assert master.process.wait(LIMIT_SECONDS) == -signal.SIGKILL
        assert " master " in done.stdout
        assert re.fullmatch(r"error: host beta can't be reached; .* 3 s .*\n", done.stderr)
        assert done.returncode == 1
        master.await_cleanup()


@ssh_in_ci
def test_host_lost_during_batch(fresh_cluster: LabCluster) -> None:
    """The logged part of the batch was never acknowledged, so the revived server doesn't have it."""
    host = beta(fresh_cluster)
    with start_master(fresh_cluster, "--timeout", "60", "--host-timeout", "5") as master:
        master.do(PADDING)
        client = master.pids()["client 11"]
        host.signal(client, signal.SIGSTOP)
        master.send("put 11 k lost\nput 10 other there\n")
        await_logged(fresh_cluster, 0, b"there")  # only in a batch can this put overtake that of client 11
        host.cut()
        os.kill(client, signal.SIGCONT)
        await_logged(fresh_cluster, 1, b"lost")
        await_end(master, host)
        failed = master.do("")
        assert failed.stdout == b""
        assert deaths(failed.errors) == ["client 11", "server 1"]
        assert failed.errors[-1] == "put: " + not_running("client 11")
        host.reconnect()
        assert master.do("joinServer 1\nprintStore 1") == (b"a:1\n", [])
        assert master.do("stabilize\nprintStore 1") == (b"a:1\nother:there\n", [])


def await_logged(cluster: LabCluster, server: int, value: bytes) -> None:
    """Wait until a server has a value in its log."""
    folders = [host.path(f"/tmp/home/data/server-{server}") for host in cluster.workers]
    logs = [path for folder in folders for path in folder.glob("log.*")]
    wait_until(lambda: any(value in path.read_bytes() for path in logs), f"{value!r} in the log of server {server}")


# -- persisted stores ------------------------------------------------------------------------------------


@ssh_in_ci
def test_store_on_missing_host(fresh_cluster: LabCluster) -> None:
    """The join fails instead of starting the server empty on another host."""

    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
    options = ["--gossip-interval", "0", "--data-dir", "/tmp/home/data"]
    again = run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *options)
    assert (again.stdout, again.stderr, again.status) == (b"a:1\nb:only-there\n", "", 0)
    fresh_cluster.leave(host)
    missing = run_on(fresh_cluster, "joinServer 1\njoinServer 0\nprintStore 0\n", *options)
    assert (missing.stdout, missing.status) == (b"a:1\n", 1)
    (error,) = [line for line in missing.errors if line.startswith("error: ")]
    assert "line 1: joinServer: " + store_unreachable("server 1", "beta") in error


@tiers.parametrize(
    ("fresh_cluster", "how"),
    ci=[("ssh", "the folder is gone")],
    search=[("dask", "the folder is gone"), ("ssh", "another machine has the name")],
    indirect=["fresh_cluster"],
)
def test_missing_store_is_not_recreated(fresh_cluster: LabCluster, how: str) -> None:

    host = beta(fresh_cluster)
    with start_master(fresh_cluster) as master:
        assert master.do(UNREPLICATED_PUT) == (b"", [])
    if how == "the folder is gone":
        shutil.rmtree(host.path("/tmp/home/data/server-1"))
    else:
        fresh_cluster.configure("Host beta\nHostname gamma\nHostKeyAlias gamma\n")
    options = ["--gossip-interval", "0", "--data-dir", "/tmp/home/data"]
    refused = run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *options)
    assert (refused.stdout, refused.status) == (b"", 1)
    assert refused.errors[0] == (
        "error: line 1: joinServer: server 1 could not be started: its store should be in /tmp/home/data/server-1 on "
        "host beta, but is not; if it is lost for good, remove the line of server 1 from /tmp/home/data/hosts"
    )
    assert len(refused.errors) == 2
    hosts = fresh_cluster.driver.path("/tmp/home/data/hosts")
    hosts.write_text(hosts.read_text().replace("1 beta\n", ""))
    assert run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *options).status == 0
