"""The table of failures in docs/cluster.md, row by row: what a user sees of each, and that nothing is left of it.

Servers 0, 1 and 2, with clients 10, 11 and 12, are on alpha, beta and gamma; failures happen to beta, or to what all
of them need. --hosts TIMES tries each row so many times, each time on new hosts, which are reached by ssh, and again
with Dask; without it, some are tried once.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from support.hosts import WAYS
from support.terminal import Terminal

from tools.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, Output, command, wait_until

pytestmark = pytest.mark.long

if TYPE_CHECKING:
    from tools.dev.lab import LabCluster, LabHost, SshCluster
    from tools.dev.lab_cluster import LabDaskCluster, LabMasterProcess

PLACES = "0: alpha\n1: beta\n2: gamma\n10: alpha\n11: beta\n12: gamma\n"

BEGIN = """
joinServer 0
joinServer 1
joinServer 2
joinClient 10 0
joinClient 11 1
joinClient 12 2
put 11 a 1
stabilize
"""

OFTEN = {
    "ssh": (
        "the_master_is_killed",
        "the_master_is_killed_while_agents_start",
        "the_master_is_killed_while_another_host_is_cut_off",
        "the_connection_is_killed",
        "an_agent_is_killed",
        "an_agent_is_frozen",
        "an_agent_reaps_what_has_lost_its_parent",
        "a_cable_is_cut",
        "a_host_is_lost_in_the_middle_of_a_group",
        "a_later_run_does_not_start_a_server_elsewhere",
    ),
    "dask": ("the_master_is_killed_while_agents_start", "a_worker_is_killed", "an_agent_is_frozen"),
}
"""The tests that are run without --hosts, by the way in which hosts are reached; each with its first parameters."""

by_ssh = pytest.mark.parametrize("fresh_cluster", ["ssh"], indirect=True)
with_dask = pytest.mark.parametrize("fresh_cluster", ["dask"], indirect=True)

ONLY_THERE = "breakConnection 0 1\nbreakConnection 1 2\nput 11 b only-there"
"""A put that only server 1 has."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    marks = metafunc.definition.iter_markers("parametrize")
    if all("fresh_cluster" not in mark.args[0] for mark in marks):
        metafunc.parametrize("fresh_cluster", WAYS, indirect=True)
    metafunc.parametrize("time", range(max(1, metafunc.config.getoption("--hosts"))))


@pytest.fixture(autouse=True)
def _times(time: int, request: pytest.FixtureRequest) -> None:
    """Each test is run as many times as --hosts says; without that, only some are run."""
    if not request.config.getoption("--hosts") and not is_tried_often(request.node):
        pytest.skip("tried with --hosts")


def is_tried_often(test: pytest.Function) -> bool:
    others = [value for name, value in test.callspec.params.items() if name not in ("fresh_cluster", "time")]
    name = test.originalname.removeprefix("test_")
    return name in OFTEN[test.callspec.params["fresh_cluster"]] and others in ([], ["worker"], [1])


def master(cluster: LabCluster, *options: str) -> LabMasterProcess:
    """A master with three servers and three clients, which keeps their stores."""
    from tools.dev.lab_cluster import LabMasterProcess

    cluster.driver.path("/tmp/home/places").write_text(PLACES)
    conversation = LabMasterProcess(
        cluster, "--gossip-interval", "0", "--host-timeout", "1", "--timeout", "3",
        "--data-dir", "/tmp/home/data", "--place", "/tmp/home/places", *options,
    )  # fmt: skip
    assert conversation.do(BEGIN) == (b"", [])
    assert {"server 1", "watchdog 1", "client 11"} <= conversation.on(beta(cluster))
    return conversation


def beta(cluster: LabCluster) -> LabHost:
    return next(host for host in cluster.workers if host.name == "beta")


def agent(conversation: LabMasterProcess, host: LabHost) -> int:
    """The process id of the agent of a host."""
    (found,) = [pid for name, (where, pid) in conversation.where().items() if where is host and "agent" in name]
    return found


def await_end(conversation: LabMasterProcess, host: LabHost) -> None:
    """Wait until nothing of the run is left on a host."""
    wait_until(lambda: not conversation.on(host), f"the end of the run's processes on {host.name}")


def kill(conversation: LabMasterProcess) -> None:
    """Kill the master by SIGKILL, and wait for its end."""
    os.kill(conversation.master, signal.SIGKILL)
    assert conversation.process.wait(60) == -signal.SIGKILL


def deaths(errors: list[str]) -> list[str]:
    """Who has died, according to the errors."""
    return sorted(found[0] for error in errors if (found := re.findall(r"(?:server|client) \d+(?= died)", error)))


def check_the_others_go_on(conversation: LabMasterProcess) -> None:
    """Check that server 1 and client 11 count as died, once, and that all others do their work."""
    output = conversation.do("get 10 a\nput 12 c 3\nstabilize\nget 10 c\nprintStore 0")
    assert output.stdout == b"a:1\nc:3\na:1\nc:3\n"
    assert deaths(output.errors) == ["client 11", "server 1"]
    assert len(output.errors) == 2
    assert conversation.do("get 10 a\nprintStore 1\nget 11 a") == (
        b"a:1\n",
        ["printStore: server 1 is not running", "get: client 11 is not running"],
    )


def check_beta_comes_back(conversation: LabMasterProcess) -> None:
    """Check that server 1 can be revived on its host, with what it had on its disk."""
    assert conversation.do("joinServer 1\njoinClient 11 1\nprintStore 1") == (b"a:1\nb:only-there\n", [])
    assert {"server 1", "watchdog 1", "client 11"} <= conversation.on(beta(conversation.cluster))
    assert conversation.do("stabilize\nget 10 b\nget 12 b") == (b"b:only-there\nb:only-there\n", [])


# -- the master and its end ----------------------------------------------------------------------------------


def test_the_master_is_killed(fresh_cluster: LabCluster) -> None:
    with master(fresh_cluster) as conversation:
        kill(conversation)


@pytest.mark.parametrize("hosts", [1, 2, 3])
def test_the_master_is_killed_while_agents_start(fresh_cluster: LabCluster, hosts: int) -> None:
    """It is killed as soon as there is something of the run on so many hosts."""
    from tools.dev.lab import only_child

    before = {host: len(host.processes()) for host in fresh_cluster.workers}

    def begun() -> bool:
        return sum(len(host.processes()) > before[host] for host in fresh_cluster.workers) >= hosts

    with subprocess.Popen([*fresh_cluster.prefix, *command(*fresh_cluster.options)], stdin=subprocess.PIPE) as run:
        wait_until(begun, f"something on {hosts} hosts")
        os.kill(only_child(run.pid), signal.SIGKILL)
        run.wait(60)
    wait_until(lambda: not fresh_cluster.others(), "the end of all that was started", 5)
    wait_until(lambda: not fresh_cluster.files(), "the removal of its files", 5)


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_the_master_is_ended_by_a_signal(fresh_cluster: LabCluster, signum: signal.Signals) -> None:
    with master(fresh_cluster) as conversation:
        os.kill(conversation.master, signum)
        assert conversation.process.wait(60) == 128 + signum


def test_the_master_is_killed_while_its_cable_is_cut(fresh_cluster: LabCluster) -> None:
    with master(fresh_cluster) as conversation:
        fresh_cluster.driver.cut()
        kill(conversation)
        conversation.await_nothing()


def test_the_master_is_killed_while_another_host_is_cut_off(fresh_cluster: LabCluster) -> None:
    with master(fresh_cluster) as conversation:
        beta(fresh_cluster).cut()
        kill(conversation)
        conversation.await_nothing()


# -- Dask's processes ----------------------------------------------------------------------------------------


@with_dask
@pytest.mark.parametrize("victim", ["worker", "nanny", "both"])
def test_a_worker_is_killed(fresh_cluster: LabDaskCluster, victim: str) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
        registrations = fresh_cluster.registrations(host)
        victims = {"worker": fresh_cluster.worker(host), "nanny": fresh_cluster.nanny(host)}
        for name, pid in victims.items():
            if victim in (name, "both"):
                host.signal(pid, signal.SIGKILL)
        await_end(conversation, host)
        check_the_others_go_on(conversation)
        fresh_cluster.await_worker(host, registrations)
        check_beta_comes_back(conversation)


@with_dask
def test_the_worker_and_the_master_are_killed_together(fresh_cluster: LabDaskCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(fresh_cluster.worker(host), signal.SIGKILL)
        kill(conversation)


@with_dask
@pytest.mark.parametrize("victim", ["worker", "nanny"])
def test_a_worker_is_frozen(fresh_cluster: LabDaskCluster, victim: str) -> None:
    """Nothing depends on it: the agent starts processes, and ends with the master."""
    host = beta(fresh_cluster)
    pid = fresh_cluster.worker(host) if victim == "worker" else fresh_cluster.nanny(host)
    with master(fresh_cluster) as conversation:
        host.signal(pid, signal.SIGSTOP)
        assert conversation.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


@with_dask
def test_the_scheduler_is_killed(fresh_cluster: LabDaskCluster) -> None:
    """Dask has its workers end, and so all hosts are lost."""
    with master(fresh_cluster) as conversation:
        for process in fresh_cluster.head.processes():
            fresh_cluster.head.signal(process.pid, signal.SIGKILL)
        for host in fresh_cluster.workers:
            await_end(conversation, host)
        output = conversation.do("get 10 a\njoinServer 1")
        assert output.stdout == b""
        assert deaths(output.errors) == ["client 10", "client 11", "client 12", "server 0", "server 1", "server 2"]
        assert "beta" in output.errors[-1]


@with_dask
@pytest.mark.parametrize("how", ["frozen", "cut off"])
def test_the_scheduler_does_not_answer(fresh_cluster: LabDaskCluster, how: str) -> None:
    """A run that has its agents needs it no more."""
    head = fresh_cluster.head
    with master(fresh_cluster) as conversation:
        if how == "cut off":
            head.cut()
        else:
            for process in head.processes():
                head.signal(process.pid, signal.SIGSTOP)
        assert conversation.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


@with_dask
def test_the_scheduler_comes_back(fresh_cluster: LabDaskCluster) -> None:
    """A connection to it that has failed is not used again."""
    host, head = beta(fresh_cluster), fresh_cluster.head
    with master(fresh_cluster) as conversation:
        head.cut()
        host.signal(agent(conversation, host), signal.SIGKILL)
        await_end(conversation, host)
        first, second = conversation.do("joinServer 1\njoinServer 1").errors[-2:]
        assert "server 1 could not be started: its store is on host beta, which can't be used" in first
        assert "NoneType" not in second
        head.join()
        wait_until(lambda: not conversation.do("joinServer 1").errors, "server 1")


# -- ssh -----------------------------------------------------------------------------------------------------


@by_ssh
def test_the_connection_is_killed(fresh_cluster: SshCluster) -> None:
    """The one that holds the agent: on the host, where sshd serves it."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
        host.signal(fresh_cluster.connection(host), signal.SIGKILL)
        await_end(conversation, host)
        check_the_others_go_on(conversation)
        check_beta_comes_back(conversation)


@by_ssh
def test_sshd_is_killed(fresh_cluster: SshCluster) -> None:
    """The connections that it has accepted go on. A lost host can be used again as soon as there is another sshd."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(fresh_cluster.server(host), signal.SIGKILL)
        assert conversation.do("killServer 1\njoinServer 1\nput 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])
        host.signal(agent(conversation, host), signal.SIGKILL)
        await_end(conversation, host)
        error = conversation.do("joinServer 1").errors[-1]
        assert (
            "its store is on host beta, which can't be used: no connection to port 22 of beta: Connection refused"
            in error
        )
        fresh_cluster.start_server(host)
        assert conversation.do("joinServer 1\nprintStore 1") == (b"a:1\nb:2\n", [])


# -- agents --------------------------------------------------------------------------------------------------


def test_the_process_that_removes_files_is_killed(fresh_cluster: LabCluster) -> None:
    """It is there for the case that the master is killed."""
    with master(fresh_cluster) as conversation:
        os.kill(conversation.pids()["spawner driver"], signal.SIGKILL)
        assert conversation.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


def test_the_process_that_removes_files_is_frozen(fresh_cluster: LabCluster) -> None:
    with master(fresh_cluster) as conversation:
        os.kill(conversation.pids()["spawner driver"], signal.SIGSTOP)
        assert conversation.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


def test_an_agent_is_killed(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
        host.signal(agent(conversation, host), signal.SIGKILL)
        await_end(conversation, host)
        check_the_others_go_on(conversation)
        check_beta_comes_back(conversation)


def test_the_run_is_ended_while_a_host_gets_another_agent(fresh_cluster: LabCluster) -> None:
    """The master does not know that agent yet."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(agent(conversation, host), signal.SIGKILL)
        await_end(conversation, host)
        without = len(host.processes())
        conversation.send("joinServer 1\n")
        wait_until(lambda: len(host.processes()) > without, "something on beta")
        os.kill(conversation.master, signal.SIGTERM)
        assert conversation.process.wait(60) == 128 + signal.SIGTERM
        wait_until(lambda: len(host.processes()) <= without, "the end of what was started on beta", 5)


def test_ctrl_c_while_a_host_gets_another_agent(fresh_cluster: LabCluster, tmp_path: Path) -> None:
    """The agent is ended, since nobody waits for it any more; the next join has another."""
    from tools.dev.lab import only_child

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
        without = len(host.processes())
        terminal.type("joinServer 1\r")
        wait_until(lambda: len(host.processes()) > without, "something on beta")
        os.kill(only_child(terminal.process.pid), signal.SIGINT)
        terminal.until_shown("gave up waiting; server 1 was not started")
        assert "error" not in "".join(terminal.do("joinServer 1"))
        agents = [process for process in host.processes() if process.title.startswith("daadkvs agent")]
        assert len(agents) == 1
        terminal.end("exit\r")
    wait_until(lambda: not fresh_cluster.others(), "the end of all", 5)


def test_an_agent_is_frozen_and_others_are_not_waited_for(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(agent(conversation, host), signal.SIGSTOP)
        output = conversation.do("joinClient 20 0\njoinClient 21 99\nput 20 b 2\nstabilize\nget 10 b")
        assert output == (b"b:2\n", ["joinClient: server 99 is not running"])


def test_an_agent_is_frozen(fresh_cluster: LabCluster) -> None:
    """What runs on its host goes on. It is needed to start something, and is killed by force at the end."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(agent(conversation, host), signal.SIGSTOP)
        assert conversation.do("put 11 b 2\nstabilize\nget 10 b") == (b"b:2\n", [])


def test_an_agent_is_frozen_and_something_is_to_be_started(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(agent(conversation, host), signal.SIGSTOP)
        output = conversation.do("joinClient 13 1\njoinClient 14 1\njoinClient 15 1\nget 10 a\nget 12 a")
        assert output.stdout == b"a:1\na:1\n"
        assert output.errors


def test_an_agent_is_frozen_and_the_master_is_killed(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.signal(agent(conversation, host), signal.SIGSTOP)
        kill(conversation)


@by_ssh
def test_an_agent_reaps_what_has_lost_its_parent(fresh_cluster: SshCluster) -> None:
    """Otherwise the first process of the host would have to, which in a container may be a worker."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        pids = conversation.pids()
        server = Path(f"/proc/{pids['server 1']}/stat")
        host.signal(pids["watchdog 1"], signal.SIGKILL)
        wait_until(lambda: server.read_text().rpartition(")")[2].split()[0] == "Z", "the end of server 1")
        assert server.read_text().rpartition(")")[2].split()[1] == str(agent(conversation, host))
    assert not server.exists()


# -- servers, clients and watchdogs --------------------------------------------------------------------------


@pytest.mark.parametrize("signum", [signal.SIGKILL, signal.SIGSTOP])
@pytest.mark.parametrize("victim", ["server 1", "client 11", "watchdog 1"])
def test_one_process_is_killed_or_frozen(fresh_cluster: LabCluster, victim: str, signum: signal.Signals) -> None:
    """What a user sees is the same as on one machine."""

    def told(conversation: MasterProcess) -> Output:
        conversation.signal(victim, signum)
        if victim == "watchdog 1" and signum == signal.SIGKILL:
            wait_until(lambda: "server 1" not in conversation.pids(), "the end of server 1")
        return conversation.do(
            "put 11 b 1\nkillServer 1\njoinServer 1\njoinClient 11 1\nput 11 b 2\nstabilize\nget 10 b"
        )

    with MasterProcess("--gossip-interval", "0", "--timeout", "3") as here:
        assert here.do(BEGIN) == (b"", [])
        expected = told(here)
    assert expected.stdout == b"b:2\n"
    with master(fresh_cluster) as there:
        assert told(there) == expected


# -- cables --------------------------------------------------------------------------------------------------


def test_a_cable_is_cut(fresh_cluster: LabCluster) -> None:
    """The host is lost: here its servers and clients count as died, and there they end by themselves."""
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
        host.cut()
        first = conversation.do("get 11 a")
        assert first.stdout == b""
        await_end(conversation, host)
        second = conversation.do("get 10 a\nput 12 c 3\nstabilize\nget 10 c")
        assert second.stdout == b"a:1\nc:3\n"
        assert deaths(first.errors + second.errors) == ["client 11", "server 1"]
        refused = conversation.do("joinServer 1")
        assert refused.stdout == b""
        assert len(refused.errors) == 1
        assert "beta" in refused.errors[0]
        host.join()
        joined = conversation.do("joinServer 1\njoinClient 11 1\nprintStore 1")
        assert joined == (b"a:1\nb:only-there\n", [])


def test_a_client_is_to_be_started_on_a_host_that_is_cut_off(fresh_cluster: LabCluster) -> None:
    from tools.dev.lab_cluster import LabMasterProcess

    with LabMasterProcess(fresh_cluster, "--host-timeout", "1", "--timeout", "3") as conversation:
        conversation.do("stabilize")
        beta(fresh_cluster).cut()
        output = conversation.do("joinServer 0\njoinClient 7 0\njoinClient 8 0\njoinClient 9 0\nput 7 a b")
        assert output.errors == [
            "joinClient: client 7 could not be started: the agent on host beta is gone",
            "put: client 7 is not running",
        ]
        found = {name: host.name for name, (host, _) in conversation.where().items() if "client" in name}
        assert found == {"client 8": "gamma", "client 9": "alpha"}


def test_a_cable_is_cut_while_nothing_is_asked(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.cut()
        await_end(conversation, host)
        check_the_others_go_on(conversation)


def test_a_host_is_lost_and_servers_elsewhere_keep_no_connection_to_it(fresh_cluster: LabCluster) -> None:
    """Nobody tells them, since the cable is never mended."""
    host = beta(fresh_cluster)
    alpha = next(other for other in fresh_cluster.workers if other.name == "alpha")
    with master(fresh_cluster) as conversation:
        assert conversation.do("createConnection 11 0\nbreakConnection 11 1\nget 11 a") == (b"a:1\n", [])
        assert alpha.connections_to(host)
        wait_until(lambda: not any(alpha.connections_to(host)), "the acknowledgement of all that was sent")
        host.cut()
        await_end(conversation, host)
        wait_until(lambda: not alpha.connections_to(host), "the end of the connections")
        assert conversation.do("get 10 a").stdout == b"a:1\n"


def test_a_cable_is_cut_for_a_moment(fresh_cluster: LabCluster) -> None:
    """What is sent meanwhile arrives later."""
    host = beta(fresh_cluster)
    with master(fresh_cluster, "--host-timeout", "20") as conversation:
        host.cut()
        conversation.send("put 11 b 2\nget 11 b\n")
        host.join()
        assert conversation.do("stabilize\nget 10 b") == (b"b:2\nb:2\n", [])


def test_a_host_is_lost_and_the_run_ends(fresh_cluster: LabCluster) -> None:
    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        host.cut()
        conversation.end()
        conversation.await_nothing()


def test_a_host_is_lost_and_cleanup_ends_the_run(fresh_cluster: LabCluster) -> None:
    """It names the host of which nobody can tell whether anything is left there."""
    with master(fresh_cluster) as conversation:
        beta(fresh_cluster).cut()
        command = [*fresh_cluster.driver.prefix, str(ROOT / "scripts" / "cleanup.sh")]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS)
        assert conversation.process.wait(60) == -signal.SIGKILL
        assert "ended master " in done.stdout
        left = "what is left there ends by itself 1 s after it was cut off"
        assert done.stderr == f"error: host beta can't be reached; {left}\n"
        assert done.returncode == 1
        conversation.await_nothing()


def test_a_host_is_lost_in_the_middle_of_a_group(fresh_cluster: LabCluster) -> None:
    """What its server has logged of the group was never acknowledged: it isn't there when the server is revived."""
    host = beta(fresh_cluster)
    with master(fresh_cluster, "--timeout", "60", "--host-timeout", "5") as conversation:
        client = conversation.pids()["client 11"]
        host.signal(client, signal.SIGSTOP)
        conversation.send("put 11 k lost\nput 10 other there\n")
        await_logged(fresh_cluster, 0, b"there")  # and so client 11 has its part as well
        host.cut()
        os.kill(client, signal.SIGCONT)
        await_logged(fresh_cluster, 1, b"lost")
        await_end(conversation, host)
        failed = conversation.do("")
        assert failed.stdout == b""
        assert deaths(failed.errors) == ["client 11", "server 1"]
        assert failed.errors[-1] == "put: client 11 is not running"
        host.join()
        assert conversation.do("joinServer 1\nprintStore 1") == (b"a:1\n", [])
        assert conversation.do("stabilize\nprintStore 1") == (b"a:1\nother:there\n", [])


def await_logged(cluster: LabCluster, server: int, value: bytes) -> None:
    """Wait until a server has a value in its log."""
    folders = [host.path(f"/tmp/home/data/server-{server}") for host in cluster.workers]
    logs = [path for folder in folders for path in folder.glob("log.*")]
    wait_until(lambda: any(value in path.read_bytes() for path in logs), f"{value!r} in the log of server {server}")


# -- what is lost with a host --------------------------------------------------------------------------------


def test_a_later_run_does_not_start_a_server_elsewhere(fresh_cluster: LabCluster) -> None:
    """Where a kept store is on a host that is missing, the join says so; on its host, the server has its store."""
    from tools.dev.lab_cluster import run_on

    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
    keeping = ["--gossip-interval", "0", "--data-dir", "/tmp/home/data"]
    again = run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *keeping)
    assert (again.stdout, again.stderr, again.status) == (b"a:1\nb:only-there\n", "", 0)
    fresh_cluster.leave(host)
    missing = run_on(fresh_cluster, "joinServer 1\njoinServer 0\nprintStore 0\n", *keeping)
    assert (missing.stdout, missing.status) == (b"a:1\n", 1)
    (error,) = [line for line in missing.errors if line.startswith("error: ")]
    assert "line 1: joinServer: server 1 could not be started: its store is on host beta, which can't be used" in error


@pytest.mark.parametrize(
    ("fresh_cluster", "how"),
    [("ssh", "the folder is gone"), ("dask", "the folder is gone"), ("ssh", "another machine has the name")],
    indirect=["fresh_cluster"],
)
def test_a_kept_store_is_not_replaced_by_an_empty_one(fresh_cluster: LabCluster, how: str) -> None:
    from tools.dev.lab_cluster import run_on

    host = beta(fresh_cluster)
    with master(fresh_cluster) as conversation:
        assert conversation.do(ONLY_THERE) == (b"", [])
    if how == "the folder is gone":
        shutil.rmtree(host.path("/tmp/home/data/server-1"))
    else:
        fresh_cluster.configure("Host beta\nHostname gamma\nHostKeyAlias gamma\n")
    keeping = ["--gossip-interval", "0", "--data-dir", "/tmp/home/data"]
    refused = run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *keeping)
    assert (refused.stdout, refused.status) == (b"", 1)
    assert refused.errors[0] == (
        "error: line 1: joinServer: server 1 could not be started: its store should be in /tmp/home/data/server-1 on "
        "host beta, but is not; if it is lost for good, remove the line of server 1 from /tmp/home/data/hosts"
    )
    assert len(refused.errors) == 2
    hosts = fresh_cluster.driver.path("/tmp/home/data/hosts")
    hosts.write_text(hosts.read_text().replace("1 beta\n", ""))
    assert run_on(fresh_cluster, "joinServer 1\nprintStore 1\n", *keeping).status == 0
