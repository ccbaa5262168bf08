"""The `snapshot` command."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema
import pytest
from support.errors import died
from support.incarnations import Incarnation
from support.programs import SCHEMA

from base.formats.delta import pack_delta
from base.formats.messages import STORE_CHUNK_BYTES
from daadkvs import Run
from node.protocol.batches.planner import EARLY_LINES
from scripts.dev.driver import wait_until
from vector_clock import NodeClock, Replica, VectorClock


class Observer:
    """Runs commands and takes incremental snapshots."""

    def __init__(self, cluster: Run) -> None:
        self.run = cluster
        self._number = 0

    def after(self, *lines: str | bytes) -> dict[str, Any]:
        """Return the changes made by these commands, checked against the schema."""
        for line in lines:
            self.run.command(line)
        snapshot = self.run.snapshot(self._number)
        jsonschema.validate(snapshot, SCHEMA)
        self._number = snapshot["number"]
        return snapshot


@pytest.fixture
def chain() -> Iterator[Observer]:
    """Start the chain 0-1-2, with client 5 at one end and client 6 at the other."""
    with Run("--seed=1", gossip_interval=0) as cluster:
        cluster.script("joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\njoinClient 5 0\njoinClient 6 2")
        yield Observer(cluster)


def counters(clock: list[list[int]]) -> list[tuple[int, int]]:
    return [(server_id, counter) for server_id, _, counter in clock]


def clocks(nodes: list[dict[str, Any]]) -> dict[tuple[int, str], list[tuple[int, int]]]:
    return {(node["id"], one["key"]): counters(one["clock"]) for node in nodes for one in node["versions"]}


@pytest.mark.long
def test_only_changes_are_reported(chain: Observer) -> None:
    first = chain.after()
    assert [server["links"] for server in first["status"]["servers"]] == [[1], [0, 2], [1]]
    assert first["stores"] == [{"id": server_id, "whole": True, "entries": []} for server_id in range(3)]
    put = chain.run.put(5, "k", "red")
    assert put.line == 7  # a snapshot is not a line
    entries = [["k", "red", put.timestamp, 3]]
    assert chain.after()["stores"] == [{"id": 0, "entries": entries}]
    stable = chain.after("stabilize")
    assert stable["stores"] == [{"id": server_id, "entries": entries} for server_id in (1, 2)]
    assert [(hop["from"], hop["to"], hop["keys"]) for hop in stable["told"]] == [(0, 1, ["k"]), (1, 2, ["k"])]
    assert chain.after().keys() == {"type", "number", "time", "took"}
    assert chain.after("killServer 0", "joinServer 0")["stores"] == [{"id": 0, "whole": True, "entries": entries}]
    everything = chain.run.snapshot(0)
    assert [store["entries"] for store in everything["stores"]] == [entries] * 3
    assert everything["told"] == stable["told"]


@pytest.mark.long
def test_clocks_sessions_and_exchanges(chain: Observer) -> None:
    written = chain.after("put 5 k red", "put 6 k blue")
    assert clocks(written["clocks"]) == {(0, "k"): [(0, 1)], (2, "k"): [(2, 1)]}
    assert clocks(written["sessions"]) == {(5, "k"): [(0, 1)], (6, "k"): [(2, 1)]}
    (to_0,) = [exchange for exchange in chain.after("stabilize")["exchanges"] if exchange["to"] == 0]
    assert (to_0["from"], counters(to_0["vector"])) == (1, [(0, 1)])
    assert to_0["versions"] == written["clocks"][2]["versions"]
    assert clocks(chain.after("get 5 k")["sessions"]) == {(5, "k"): [(0, 1), (2, 1)]}
    chain.run.script("put 5 a 1\nput 5 b 2\nput 6 c 3" + "\nget 6 c" * EARLY_LINES)  # a batch
    five, six = [(0, 3), (2, 1)], [(0, 1), (2, 2)]
    assert clocks(chain.after()["sessions"]) == {(5, "a"): five, (5, "b"): five, (6, "c"): six}


@pytest.mark.long
def test_clocks_of_servers_and_clients(chain: Observer) -> None:
    def node_clocks(snapshot: dict[str, Any]) -> dict[int, list[tuple[int, int]]]:
        return {node["id"]: counters(node["clock"]) for node in snapshot.get("node_clocks", [])}

    assert node_clocks(chain.after()) == {0: [], 1: [], 2: [], 5: [], 6: []}
    assert node_clocks(chain.after("put 6 k red")) == {2: [(2, 1)], 6: [(2, 1)]}
    assert node_clocks(chain.after("put 5 k blue")) == {0: [(0, 1)], 5: [(0, 1)]}
    stable, both = chain.after("stabilize"), [(0, 1), (2, 1)]
    assert node_clocks(stable) == {0: both, 1: both, 2: both}
    (loser,) = [exchange for exchange in stable["exchanges"] if exchange["to"] == 0]
    assert (counters(loser["clock"]), counters(loser["merged"])) == (both, both)
    assert len(stable["exchanges"]) == len(stable["told"])
    assert node_clocks(chain.after("get 5 missing")) == {5: both}
    assert node_clocks(chain.after("get 5 k")) == {}


def test_exchange_that_brings_only_a_clock(tmp_path: Path) -> None:
    """Server 1 has heard of a put that it doesn't hold, as after an interrupted transfer."""
    disk = Incarnation(tmp_path / "server-1")
    disk.storage.append(pack_delta([], None, NodeClock(VectorClock({Replica(7, 1): 3}), 1)), disk.model)
    disk.close()
    (tmp_path / "clock").write_text("1\n")
    with Run(gossip_interval=0, data_dir=tmp_path) as cluster:
        cluster.script("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v")
        (empty,) = Observer(cluster).after("gossip 1 0")["empty_exchanges"]
    assert (empty["from"], empty["to"], empty["versions"]) == (1, 0, [])
    assert (counters(empty["clock"]), counters(empty["merged"])) == ([(7, 3)], [(0, 1), (7, 3)])


@pytest.mark.long
def test_lost_messages(chain: Observer) -> None:
    chain.after("shapeConnection 5 0 1ms 0ms 80%")
    lost = chain.after("put 5 k v", "get 5 k")["lost"]
    assert {(message["from"], message["to"]) for message in lost} == {(5, 0), (0, 5)}


@pytest.mark.long
def test_truncation_keeps_whole_characters(chain: Observer) -> None:
    cases = {"x" + "ä" * 60: "x" + "ä" * 49, "€" * 34: "€" * 33, "\udc80" * 101: "\udc80" * 100}
    for text, expected in cases.items():
        value = text.encode("utf-8", "surrogateescape")
        ((_, truncated, _, size),) = chain.after(b"put 5 k " + value)["stores"][0]["entries"]
        assert (truncated, size) == (expected, len(value))


@pytest.mark.long
def test_death_is_noticed_without_a_command(chain: Observer) -> None:
    os.kill(chain.after()["status"]["servers"][0]["pid"], signal.SIGKILL)
    wait_until(lambda: "status" in chain.after(), "the death")
    assert chain.run.events == [("died", died("server 0"), (0,))]


@pytest.mark.long
def test_large_changes_arrive_whole(chain: Observer) -> None:
    """A server sends these in several chunks."""
    keys = [f"{number:03}" + "k" * 60_000 for number in range(STORE_CHUNK_BYTES // 60_000 + 5)]
    changes = str(chain.after(*(f"put 5 {key} v" for key in keys)))
    assert all(key[:50] in changes for key in keys)
