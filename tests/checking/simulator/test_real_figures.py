"""The simulator's figures equal those of real processes, wherever a real run is deterministic."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import combinations, groupby
from pathlib import Path

import pytest
from support.sources import copy_sources, edit

import daadkvs
from base.diagnostics.tracing import TraceEvent, read_run
from checking.simulator.measurements import measure_gossip, measure_stabilize, topology
from router import Graph
from scripts.dev.driver import wait_until

pytestmark = pytest.mark.long

WRITES, CLIENT = 10, 1000


@pytest.fixture(scope="module", autouse=True)
def store_that_traces_more(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Run a copy of the store that also traces the size of each pull, and whether gossip has anything to do."""
    copy = tmp_path_factory.mktemp("store")
    copy_sources(copy)
    for line, added in {
        "packed = yield from pool.call(exchange.neighbour, exchange.link, retransmit, pull)": (
            "; tracing.event('size', bytes=len(pull[1]) + len(packed or ''))"
        ),
        "def wake_up(self) -> None:": "\n        self._peer.gossip.due is None or tracing.event('gossip', idle=False)",
        "module_output.flush()": "; tracing.event('gossip', idle=due is None and not self._gossip.in_flight)",
    }.items():
        edit(copy / "node" / "exchanges.py", line, line + added)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(daadkvs, "_APP", str(copy))
        yield


@contextmanager
def real_cluster(graph: Graph, trace: Path, gossip_interval: float) -> Iterator[daadkvs.Run]:
    with daadkvs.Run(f"--trace={trace}", gossip_interval=gossip_interval) as run:
        lines = [f"joinServer {server}" for server in graph]
        lines += [f"breakConnection {one} {other}" for one, other in combinations(graph, 2) if other not in graph[one]]
        run.script("\n".join([*lines, f"joinClient {CLIENT} 0", "stabilize"]))
        yield run


def write(run: daadkvs.Run) -> None:
    run.script("".join(f"put {CLIENT} {key} {'.' * 16}\n" for key in range(WRITES)))


def events_since(trace: Path, start: int, *names: str) -> list[tuple[str, TraceEvent]]:
    """Return the events with these names from the time *start* until now, in order, each with its process."""
    now = time.monotonic_ns()
    events = [(process, event) for process, events in read_run(trace).items() for event in events]
    return sorted(
        ((process, event) for process, event in events if event.name in names and start <= event.time <= now),
        key=lambda entry: entry[1].time,
    )


def bytes_since(trace: Path, start: int) -> int:
    return sum(event.details["bytes"] for _, event in events_since(trace, start, "size"))


def count_steps(trace: Path, start: int) -> int:
    """Count the master's sets of parallel calls. A step that takes long is continued by calling its servers again."""
    steps: list[set[str]] = []
    events = [event for process, event in events_since(trace, start, "call", "answered") if process == "master"]
    for name, group in groupby((one for one in events if one.details["name"] == "stabilize"), lambda one: one.name):
        if name == "answered":
            servers = {event.details["by"] for event in group}
            if not (steps and servers <= steps[-1]):
                steps.append(servers)
    return len(steps)


@pytest.mark.parametrize(
    ("name", "servers"),
    [
        ("mesh", 5),
        ("chain", 16),  # the smallest whose epoch takes two bytes
        ("ring", 6),
        *(pytest.param(name, 40, marks=pytest.mark.search) for name in ("star", "tree", "grid", "random", "mesh")),
    ],
)
def test_stabilize(name: str, servers: int, tmp_path: Path) -> None:
    graph = topology(name, servers)
    with real_cluster(graph, tmp_path, gossip_interval=0) as run:
        write(run)
        start = time.monotonic_ns()
        line = run.stabilize().line
        pulls = sum(message["name"] == "pull" for message in run.messages() if message["line"] == line)
    assert measure_stabilize(graph, WRITES) == (count_steps(tmp_path, start), pulls, bytes_since(tmp_path, start))


@pytest.mark.parametrize(
    ("name", "servers"),
    [("chain", 4), ("tree", 6), *(pytest.param(name, 40, marks=pytest.mark.search) for name in ("star", "tree"))],
)
def test_gossip_without_cycles(name: str, servers: int, tmp_path: Path) -> None:
    """A write waits for one interval before each hop, so the rounds of a real run are its hops."""

    def is_idle() -> bool:
        return all({name: event.details["idle"] for name, event in events_since(tmp_path, 0, "gossip")}.values())

    graph = topology(name, servers)
    with real_cluster(graph, tmp_path, gossip_interval=0.05) as run:
        wait_until(is_idle, "the servers to have met")
        start, earlier = time.monotonic_ns(), len(run.messages())
        run.pause_gossip()  # so that the writes travel together, however slow the machine is
        write(run)
        run.resume_gossip()
        wait_until(is_idle, "the writes to have spread")
        pulls = sum(message["name"] == "pull" for message in run.messages()[earlier:])
    hops = {0: 0}
    for process, event in events_since(tmp_path, start, "learnt"):
        hops[int(process.removeprefix("server "))] = hops[event.details["neighbour"]] + 1
    assert hops.keys() == graph.keys()
    assert measure_gossip(graph, WRITES) == (max(hops.values()), pulls, bytes_since(tmp_path, start))
