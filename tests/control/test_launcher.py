"""Failed joins leave nothing behind, and the run continues."""

import os
import shutil
import signal
import sys
from pathlib import Path

import pytest
from support.errors import not_running
from support.leftovers import remove_run_folders
from support.sync_journal import MASTER

from scripts.dev.driver import MasterProcess, run, send_signal, states, wait_until

NO_GOSSIP = ("--gossip-interval", "0")

FAILING = """joinServer 0
joinClient 7 3
joinServer 0
joinClient 0 0
joinClient 6 0
joinServer 6
joinServer 5
joinClient 5 0
"""

ERRORS = [
    "joinClient: " + not_running("server 3"),
    "joinServer: server 0 is already running",
    "joinClient: id 0 is taken by a server",
    "joinServer: id 6 is taken by a client",
    "joinClient: id 5 is taken by a server",
]


@pytest.mark.long
def test_failed_joins_leave_no_process() -> None:
    with MasterProcess(*NO_GOSSIP) as master:
        assert master.do(FAILING).errors == ERRORS
        assert master.pids().keys() == {
            "spawner", "watchdog 0", "server 0", "client 6", "watchdog 5", "server 5",
        }  # fmt: skip
        again = master.do("joinServer 7\nput 6 k v\nstabilize\nprintStore 7\njoinClient 3 7\nget 3 k")
        assert again == (b"k:v\nk:v\n", [])


ONE_TRY = """
import server
def recover(self, recover=server.Server.recover):
    try:
        open({mark!r} + str(self._options.server), "x").close()
        self.fail("can't start a thread")
    except FileExistsError:
        recover(self)
server.Server.recover = recover
sys.exit(master.main())
"""
"""The first start of a server without a mark fails, as if other processes had used up a limit."""


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--no-pipeline",)], ids=["early", "one by one"])
def test_failed_early_start_is_repeated_alone(tmp_path: Path, options: tuple[str, ...]) -> None:
    (tmp_path / "mark1").touch()
    program = MASTER + ONE_TRY.format(mark=str(tmp_path / "mark"))
    with MasterProcess(*options, begin=(sys.executable, "-c", program)) as master:
        errors = master.do("joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v\nget 5 k").errors
        assert len(errors) == len(options), errors
        assert ("server 0" in master.pids()) == (not options)


@pytest.mark.search
def test_thousands_of_failed_joins() -> None:
    """The fork server still works afterwards."""
    failing = "".join(f"joinClient {node_id} 7\nget 5 colour\n" for node_id in range(100, 2100))
    script = f"joinServer 0\njoinClient 5 0\nput 5 colour red\n{failing}joinServer 1\nstabilize\nprintStore 1\n"
    result = run(script, *NO_GOSSIP)
    assert result.stdout == b"colour:red\n" * 2001
    assert len(result.errors) == 2000 and all(error.endswith(not_running("server 7")) for error in result.errors)


COUNT_CLIENTS = """
import control.hosts
def start(self, role, node_id, *more, start=control.hosts.LocalHost.start):
    if role == "client":
        print("forks", node_id, file=sys.stderr)
    return start(self, role, node_id, *more)
control.hosts.LocalHost.start = start
sys.exit(master.main())
"""


@pytest.mark.long
def test_join_of_a_server_that_is_not_running_forks_no_client() -> None:
    with MasterProcess(begin=(sys.executable, "-c", MASTER + COUNT_CLIENTS)) as master:
        errors = master.do("joinServer 0\njoinClient 5 1\njoinClient 6 0\njoinClient 7 6\njoinServer 1").errors
        assert [error for error in errors if "forks" in error] == ["forks 6"]


def test_failed_joins_leave_no_trace_file(tmp_path: Path) -> None:
    result = run(f"{FAILING}put 6 k v\njoinClient 9 3\njoinClient 8 3\n", *NO_GOSSIP, "--trace", str(tmp_path))
    assert len(result.errors) == len(ERRORS) + 2
    assert {path.stem for path in tmp_path.glob("*.trace")} == {"master", "server-0", "client-6", "server-5"}


@pytest.mark.long
def test_unwritable_trace(tmp_path: Path) -> None:
    with MasterProcess(*NO_GOSSIP, "--trace", str(tmp_path / "trace")) as master:
        assert master.do("joinServer 0\njoinClient 5 0\nput 5 k v").errors == []
        shutil.rmtree(tmp_path / "trace")
        server, client, *more = master.do("joinServer 1\njoinClient 6 0\nget 5 k").errors
        assert server.endswith(f"{tmp_path}/trace/server-1.trace: No such file or directory")
        assert client == "joinClient: client 6 failed, and was killed: FileNotFoundError: No such file or directory"
        assert more == ["joinClient: " + not_running("client 6")]
        wait_until(lambda: "server 1" not in master.pids(), "the end of server 1")


def test_kill_between_joins() -> None:
    """Server 1 comes back with its store."""
    before = "joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v\n"
    assert run(before + "killServer 1\njoinServer 1\njoinServer 2\nprintStore 1\n", *NO_GOSSIP) == (b"k:v\n", "", 0)


@pytest.mark.long
def test_master_and_spawner_killed_during_join() -> None:
    """Server 0 is frozen, and server 1 has only just been forked."""
    with MasterProcess(*NO_GOSSIP) as master:
        assert master.do("joinServer 0\njoinClient 9 0").errors == []
        frozen = master.pids()["server 0"]
        send_signal(frozen, signal.SIGSTOP, "server 0")
        master.send("joinServer 1")
        wait_until(lambda: "server 1" in master.pids(), "server 1")
        pids = master.pids()
        for name in ("spawner", "server 0"):
            send_signal(pids[name], signal.SIGKILL, name)
        os.kill(master.process.pid, signal.SIGKILL)
        master.process.wait()
        wait_until(lambda: not any(set(states(pid)) - set("ZXx") for pid in pids.values()), "the end of all", 5.0)
        assert master.run_directory is not None
        remove_run_folders(Path(master.run_directory))  # as cleanup.sh would


def test_two_roles_for_one_id() -> None:
    result = run("joinServer 0\njoinClient 0 0\njoinClient 5 0\njoinServer 5\nput 5 k v\nget 5 k\n", *NO_GOSSIP)
    assert (result.stdout, len(result.errors), result.status) == (b"k:v\n", 2, 1)
