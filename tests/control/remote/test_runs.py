"""Tests of ordinary runs on several hosts: placement, output, traces and histories."""

import subprocess
import sys
from pathlib import Path

import pytest
from support.hosts import both_backends

from base.diagnostics import tracing
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run, wait_until
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess, run_on

pytestmark = [pytest.mark.long, both_backends("cluster", ci=["ssh"])]


def hosts_of(master: LabMasterProcess) -> dict[str, str]:
    """Map each server and client to its host."""
    found = master.where()
    return {name: host.name for name, (host, _) in found.items() if name.startswith(("server", "client"))}


def test_round_robin(cluster: LabCluster) -> None:
    with LabMasterProcess(cluster) as master:
        master.do("joinServer 5\njoinServer 3\njoinClient 10 5\njoinServer 4\njoinClient 11 3")
        placed = {
            "server 5": "alpha", "server 3": "beta", "client 10": "gamma", "server 4": "alpha", "client 11": "beta",
        }  # fmt: skip
        assert hosts_of(master) == placed
        master.do("killServer 3\njoinServer 3\nkillServer 5\njoinServer 5")
        assert hosts_of(master) == placed


JOINS_THAT_FAIL = """joinServer 0
joinClient 7 3
joinServer 0
joinClient 6 0
joinServer 6
joinServer 5
joinClient 5 0
joinServer 8
"""


def test_failed_joins_take_no_turn(cluster: LabCluster) -> None:
    with LabMasterProcess(cluster) as master:
        assert len(master.do(JOINS_THAT_FAIL).errors) == 4
        placed = {"server 0": "alpha", "client 6": "beta", "server 5": "gamma", "server 8": "alpha"}
        wait_until(lambda: hosts_of(master) == placed, "the exit of the discarded processes")
        assert master.do("put 6 k v\nstabilize\nprintStore 8") == (b"k:v\n", [])
        kinds = sorted(name.partition(" ")[0] for host in cluster.hosts for name in master.on(host))
        assert kinds == ["agent"] * 3 + ["client"] + ["server"] * 3 + ["spawner"] + ["watchdog"] * 3


@pytest.mark.search
def test_run_ends_with_failed_joins(cluster: LabCluster) -> None:
    result = run_on(cluster, "joinServer 0\njoinClient 5 1\njoinClient 6 1\njoinClient 7 1\n")
    assert (result.stdout, len(result.errors), result.status) == (b"", 3, 1)


def test_placement_file(cluster: LabCluster) -> None:
    cluster.driver.path("/tmp/home/places").write_text("# all but one\n0-99: gamma\n1: alpha\n7: delta\n")
    with LabMasterProcess(cluster, "--place", "/tmp/home/places") as master:
        output = master.do("joinServer 0\njoinServer 1\njoinServer 7\njoinClient 10 0\njoinClient 100 0")
        assert output.errors == [
            "joinServer: server 7 could not be started: host delta can't be used: "
            + ("--hosts does not name it" if "--hosts" in cluster.options else "it is not in the cluster")
        ]
        assert hosts_of(master) == {
            "server 0": "gamma", "server 1": "alpha", "client 10": "gamma", "client 100": "alpha",
        }  # fmt: skip


FROM_PYTHON = """
import sys
import daadkvs
with daadkvs.Run(*sys.argv[1:]) as run:
    run.join_server(0)
    run.join_server(1)
    run.join_client(5, 0)
    print(run.hosts(), run.status().partitions)
"""


def test_hosts_in_python(cluster: LabCluster) -> None:
    """They come from the `host` fields of `status` in `--json`."""
    command = [*cluster.prefix, "env", f"PYTHONPATH={ROOT}", sys.executable, "-c", FROM_PYTHON, *cluster.options]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=LIMIT_SECONDS)
    assert done.stdout == "{0: 'alpha', 1: 'beta', 5: 'gamma'} [[0, 1]]\n"


@pytest.mark.search
def test_tour(cluster: LabCluster) -> None:
    script = (ROOT / "examples" / "tour.txt").read_bytes()
    assert run_on(cluster, script) == run(script)


SCRIPT = """
joinServer 0
joinServer 1
joinServer 2
joinClient 5 0
joinClient 6 1
put 5 colour red
put 6 colour blue
killServer 2
joinServer 2
stabilize
get 5 colour
printStore 2
"""


def test_traces_and_history(cluster: LabCluster) -> None:
    home = cluster.driver.path("/tmp/home")
    result = run_on(cluster, SCRIPT, "--trace", "/tmp/home/trace", "--history", "/tmp/home/history")
    assert (result.stdout, result.stderr, result.status) == (b"colour:blue\ncolour:blue\n", "", 0)
    found = tracing.read_run(home / "trace")
    assert found.keys() == {"master", "client 5", "client 6", "server 0", "server 1", "server 2"}
    assert [event.name for event in found["server 2"]].count("started") == 2
    learnt = {event.details["neighbour"] for event in found["server 2"] if event.name == "learnt"}
    assert learnt
    assert (home / "history").read_text().count("\n") == 1 + 2 * SCRIPT.strip().count("\n") + 2
    numbers = {(process, event.number): event for process in found for event in found[process]}
    for events in found.values():
        for event in events:
            if event.details.get("by"):
                assert numbers[event.details["by"], event.details["number"]].time < event.time


def repeatable_events(trace: Path) -> list[tuple[str, str | None]]:
    """Return the master's events, except its calls of `stabilize`, which it repeats for as long as a pull takes."""
    events = tracing.read_run(trace)["master"]
    assert [event.number for event in events] == list(range(1, len(events) + 1))
    answers = [event.details for event in events if event.name == "answered"]
    assert {answer["by"] for answer in answers if answer["name"] == "stabilize"} == {"server 0", "server 1", "server 2"}
    return [(event.name, event.details.get("name")) for event in events if event.details.get("name") != "stabilize"]


def test_master_trace_matches_local_run(cluster: LabCluster, tmp_path: Path) -> None:
    """The only extra events are calls to agents, for revivals and to fetch the traces."""
    script = SCRIPT.replace("killServer 2\njoinServer 2\n", "")
    options = ("--no-pipeline", "--gossip-interval", "0", "--trace")
    run_on(cluster, script, *options, "/tmp/home/same")
    run(script, *options, str(tmp_path))
    there, here = repeatable_events(cluster.driver.path("/tmp/home") / "same"), repeatable_events(tmp_path)
    assert len(here) > 50
    assert there[: len(here)] == here
