"""The plan of stabilize: who pulls from whom in each step, and how a large cluster limits the load."""

from __future__ import annotations

import resource
from itertools import accumulate
from pathlib import Path

import pytest
from support.graphs import graph_of

from checking.simulator.measurements import TOPOLOGIES, topology
from control.stabilize import MAX_PARALLEL_PULLS, gather_and_scatter, split_step
from router import find_partitions
from rpc import tracing
from tools.dev.driver import MasterProcess, run, wait_until

SERVERS = 300


@pytest.fixture(params=[*TOPOLOGIES, "pairs"])
def graph(request):
    if request.param == "pairs":
        return graph_of(range(SERVERS), [(server, server + 1) for server in range(0, SERVERS, 2)])
    return topology(request.param, SERVERS)


def test_one_pass_replicates_everything_over_links(graph) -> None:
    partitions = find_partitions(graph)
    held = {server: {server} for server in graph}
    for step in gather_and_scatter(graph, partitions):
        assert all({*sources} <= graph[server] for server, sources in step.items())
        held |= {server: held[server].union(*map(held.get, sources)) for server, sources in step.items()}
    assert held == {server: partition for partition in partitions for server in partition}


def test_few_servers_pull_at_once(graph) -> None:
    assert max(map(len, gather_and_scatter(graph, find_partitions(graph)))) <= MAX_PARALLEL_PULLS


def test_split_keeps_every_pull_in_order() -> None:
    step = {server: [0] for server in range(1, SERVERS)}
    assert [pull for part in split_step(step) for pull in part.items()] == [*step.items()]


# -- real processes ------------------------------------------------------------------------------------------

LARGE = MAX_PARALLEL_PULLS + 8

JOINS = "".join(f"joinServer {server}\n" for server in range(LARGE)) + "joinClient 99 1\n"


@pytest.mark.long
@pytest.mark.parametrize(("interval", "pauses"), [("0", 0), ("3600", LARGE)])
def test_large_cluster_limits_pulls_and_pauses_gossip(interval: str, pauses: int, tmp_path: Path) -> None:
    script = f"{JOINS}put 99 k v\nstabilize\nprintStore {LARGE - 1}\n"
    assert run(script, "--gossip-interval", interval, "--trace", str(tmp_path)) == (b"k:v\n", "", 0)
    events = [(event.name, event.details.get("name")) for event in tracing.read(tmp_path / "master.trace")]
    in_flight = accumulate(1 if kind == "call" else -1 for kind, name in events if name == "pull_from")
    assert max(in_flight) == MAX_PARALLEL_PULLS
    assert events.count(("call", "pause_gossip")) == events.count(("call", "resume_gossip")) == pauses


@pytest.mark.long
def test_gossip_resumes_after_success_and_failure() -> None:
    with MasterProcess("--gossip-interval", "0.05") as master:
        assert master.do(f"{JOINS}put 99 k first\nstabilize\nput 99 k second").errors == []
        wait_until(lambda: master.do("printStore 7").lines == ["k:second"], "gossip after a stabilize")

        server = master.pids()["server 7"]
        resource.prlimit(server, resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))
        (error,) = master.do("put 99 k third\nstabilize").errors
        assert error.startswith("stabilize: server 7: ")
        resource.prlimit(server, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
        wait_until(lambda: master.do("printStore 7").lines == ["k:third"], "gossip after a failed stabilize")


@pytest.mark.long
def test_large_stabilize_does_not_release_held_gossip(tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_text(f"{JOINS}put 99 k v\nstabilize\nprintStore {LARGE - 1}\n")
    assert run("", "--trace", str(tmp_path), str(script)) == (b"k:v\n", "", 0)
    assert "resume_gossip" not in {event.details.get("name") for event in tracing.read(tmp_path / "master.trace")}
