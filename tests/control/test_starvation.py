"""No healthy process is killed, however little CPU it gets, and whatever happens to the others."""

import signal
import sys

import pytest
from support.batches import PADDING
from support.errors import not_running, timed_out
from support.sync_journal import MASTER

from daadkvs import Run
from scripts.dev.driver import MasterProcess, send_signal
from scripts.dev.starvation import busy_loops, deprioritize, deprioritized_session

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="not applicable without /proc")]

CLUSTER = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\nget 5 k"

VALUE = "x" * 500_000


@pytest.mark.parametrize(
    ("script", "lines"),
    [
        pytest.param(
            f"put 5 l {VALUE}\nget 5 l\nstabilize\nprintStore 1",
            [f"l:{VALUE}", "k:v", f"l:{VALUE}"],
            id="large",
            marks=pytest.mark.search,
        ),
        pytest.param("put 5 k w\nget 6 k\n" * 200, ["k:ERR_KEY"] * 200, id="batch"),
        pytest.param(
            "killServer 0\njoinServer 0\njoinServer 2\njoinClient 7 0\nget 7 k",
            ["k:v"],
            id="join",
            marks=pytest.mark.search,
        ),
    ],
)
def test_starved_cluster(script: str, lines: list[str]) -> None:
    """The master runs at full speed, so its timeouts would expire."""
    with MasterProcess("--gossip-interval", "0", "--timeout", "0.3") as master:
        assert master.do(CLUSTER).errors == []
        pids = master.pids()
        with busy_loops(3, seconds=8), deprioritized_session(pids["spawner"]):
            deprioritize(pids.values())
            output = master.do(script)
        assert (output.errors, output.lines) == ([], lines)


SOME_WORK = """
import time
def prepare(self, *args, prepare=server.Server.exposed_prepare_batch):
    while self._options.server == 2 and time.thread_time() < 0.1:
        pass
    return prepare(self, *args)
server.Server.exposed_prepare_batch = prepare
sys.exit(master.main())
"""


def test_client_that_moves_to_a_starved_server_in_a_batch() -> None:
    """The client sleeps, and the master has not connected it to that server yet."""
    program = (sys.executable, "-c", MASTER + SOME_WORK)
    with MasterProcess("--gossip-interval", "0", "--timeout", "0.3", begin=program) as master:
        assert master.do(f"{PADDING}{CLUSTER}\njoinServer 2").errors == []
        pids = master.pids()
        with busy_loops(3, seconds=2), deprioritized_session(pids["spawner"]):
            deprioritize([pids["server 2"]])
            output = master.do("get 5 k\ncreateConnection 6 2\nbreakConnection 6 1\nput 6 k w\nget 6 k")
        assert output == (b"k:v\nk:w\n", [])


def test_frozen_client_in_a_batch_kills_no_other() -> None:
    """The healthy client's answer is too long for the socket's buffer, and is read last."""
    with MasterProcess("--gossip-interval", "0", "--timeout", "1") as master:
        assert master.do(f"{CLUSTER}\nput 6 l {'x' * 20_000}").errors == []
        master.signal("client 5", signal.SIGSTOP)
        output = master.do("put 5 k w\n" + "get 6 l\n" * 300)
        assert output.errors == [
            "put: " + timed_out("client 5", 2),
            "put: " + not_running("client 5"),
        ]
        assert len(output.lines) == 300


def test_snapshot_beside_a_frozen_server_kills_nobody() -> None:
    """The healthy server's answer is too long for the socket's buffer, and is read when no time is left."""
    with Run(gossip_interval=0) as run:
        run.script(CLUSTER + "".join(f"\nput 6 key{number} {'v' * 100}" for number in range(5000)))
        status = run.snapshot()["status"]
        send_signal(status["servers"][0]["pid"], signal.SIGSTOP, "server 0")
        for _ in range(3):
            run.snapshot(0)
        assert run.get(6, "key0").value == "v" * 100
        assert run.events == []
