"""Tests of the checker's rules for ids, connections, deaths and failed commands."""

from pathlib import Path
from typing import Any

import pytest
from support.brute_force_checker import BruteForceChecker
from support.histories import (
    GOSSIP,
    HEADER,
    SETUP,
    HistoryWriter,
    failover_get,
    get,
    history,
    put,
    to_jsonl,
    verdict_of,
)


def around_a_death(command: Any, node_id: int, error: str) -> tuple[str, str]:
    """Return a history where a command completes after a death, and one where it is then repeated."""
    writer = HistoryWriter()
    writer.lines = failover_get(("stabilize", []), ("breakConnection", [10, 1]), command)[:-2]
    answer = writer.lines.pop()
    writer.add("info", "died", [node_id], error=error)
    writer.lines.append(answer | {"index": len(writer.lines)})
    one = to_jsonl(GOSSIP, writer.lines)
    writer.begin(command[0], [*answer["value"][:1], None] if command[0] == "get" else answer["value"], 10)
    writer.lines.append(answer | {"index": len(writer.lines), "timestamp": 3 if command[0] == "put" else 1})
    return one, to_jsonl(GOSSIP, writer.lines)


def test_server_dies_after_answering(tmp_path: Path) -> None:
    for command in (get(10, 2, "red", 1), put(10, 2, "blue", 2)):
        text, more = around_a_death(command, 2, "server 2 died")
        assert BruteForceChecker(text).is_valid()
        assert (verdict_of(text, tmp_path).verdict, verdict_of(text, tmp_path).why) == ("valid", "")
        assert not BruteForceChecker(more).is_valid()
        assert verdict_of(more, tmp_path).verdict == "invalid"


@pytest.mark.parametrize(
    ("f", "value", "process", "error", "why"),
    [
        ("get", ["k", None], 5, "client 5 has no connection", "it has been connected to server 0 since line 7"),
        ("put", ["k", "v"], 5, "none of the servers of client 5 is running: 0, 1", "server 0 since line 7"),
        ("put", ["k", "v"], 5, "client 5 is not running", "client 5 was started in line 7"),
        ("get", ["k", None], 0, "id 0 is a server's, not a client's", None),
        ("get", ["k", None], 9, "client 9 is not running", None),
        ("put", ["k", "v"], 5, "server 0: No space left on device", None),
        ("killServer", [0], "master", "server 0 is not running", "server 0 was started in line 3"),
        ("printStore", [0], "master", "server 0 is not running", "server 0 was started in line 3"),
        ("killServer", [1], "master", "server 1 is not running", None),
        ("killServer", [5], "master", "id 5 is a client's, not a server's", None),
        ("killServer", [0], "master", "id 0 is a client's, not a server's", "it has been a server since line 3"),
        ("joinServer", [0], "master", "server 0 is already running", None),
        ("joinServer", [1], "master", "server 1 is already running", "server 1 was killed in line 13"),
        ("joinServer", [7], "master", "server 7 is running already", "server 7 was never started"),
        ("joinServer", [7], "master", "id 7 is taken by a client", "the id is unused"),
        pytest.param("killServer", [7], "master", f"server {'7' * 5000} is not running", None, id="huge id"),
        ("joinServer", [5], "master", "id 5 is taken by a client", None),
        ("joinServer", [7], "master", "server 7 could not be started: its disk is full", None),
        ("breakConnection", [5, 0], "master", "id 5 is unknown: neither a server nor a client", "since line 7"),
        ("breakConnection", [5, 8], "master", "id 8 is unknown: neither a server nor a client", None),
    ],
)
def test_error_text_must_be_true(
    f: str, value: list[Any], process: int | str, error: str, why: str | None, tmp_path: Path
) -> None:
    writer = HistoryWriter()
    writer.lines = history(*SETUP)
    writer.begin(f, value, process)
    writer.add("fail", f, value, process, error=error)
    verdict = verdict_of(to_jsonl(HEADER, writer.lines), tmp_path)
    assert verdict.verdict == ("valid" if why is None else "invalid")
    assert (why or "") in verdict.why


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"cause": "no_usable_server", "node": 5}, "invalid"),
        ({"cause": "not_running", "node": 5}, "invalid"),
        ({"cause": "already_running", "node": 1}, "invalid"),
        ({"cause": "is_client", "node": 0}, "invalid"),
        ({"cause": "is_server", "node": 5}, "invalid"),
        ({"cause": "unknown_id", "node": 5}, "invalid"),
        ({"cause": "not_running", "node": 1}, "valid"),
        ({"cause": "other"}, "valid"),
        ({"cause": "no_usable_servers", "node": 5}, "unknown"),
        ({"cause": "no_usable_server"}, "unknown"),
        ({"cause": ["not_running"], "node": 5}, "unknown"),
    ],
    ids=str,
)
def test_cause_is_checked_whatever_the_text(fields: dict[str, Any], expected: str, tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(*SETUP)
    writer.begin("get", ["k", None], 5)
    writer.add("fail", "get", ["k", None], 5, error="client 5 has no connections", **fields)
    assert verdict_of(to_jsonl(HEADER, writer.lines), tmp_path).verdict == expected


@pytest.mark.parametrize(
    ("command", "why", "lines"),
    [
        (("joinServer", [5]), "5 cannot be a server: it has been a client since line 7", [7, 15]),
        (("joinServer", [0]), "server 0 was started, but it was already running", [15]),
        (("joinClient", [1, 0]), "1 cannot be a client: it has been a server since line 5", [5, 15]),
        (("createConnection", [0, 0]), "server 0 cannot be connected to itself", [15]),
        (("createConnection", [5, 9]), "9 is neither a server nor a client", [15]),
        (("createConnection", [0, 1]), "server 1 was killed in line 13", [13, 15]),
        (("killServer", [5]), "5 is a client's id, not a server's (line 7)", [7, 15]),
        (("killServer", [9]), "server 9 was never started", [15]),
        (("printStore", [], "master", {"server": 1, "timestamp": []}), "server 1 printed its store, but", [14, 15]),
        (get(6, 0, "red", 1), "client 6 was never started, so it cannot have got an answer", [15]),
        (get(5, 1, "red", 1), "server 1 answered, but server 1 was killed in line 13", [13, 15]),
    ],
)
def test_impossible_command(command: Any, why: str, lines: list[int], tmp_path: Path) -> None:
    written = history(*SETUP, command)
    if command[0] == "printStore":
        written[-2]["value"] = [0]
    verdict = verdict_of(to_jsonl(HEADER, written), tmp_path)
    assert verdict.verdict == "invalid"
    assert why in verdict.why
    assert verdict.lines == lines


def test_err_dep_needs_a_server(tmp_path: Path) -> None:
    written = history(*SETUP, ("killServer", [0]), ("get", ["k", None], 5, {"answer": "ERR_DEP"}))
    verdict = verdict_of(to_jsonl(HEADER, written), tmp_path)
    assert (verdict.verdict, verdict.why) == ("invalid", "line 17: client 5 has no server to ask")


def ending_with_store(writer: HistoryWriter, server: int, has_put: bool) -> list[dict[str, Any]]:
    """Add a printStore that is empty or shows the first put, and return all entries."""
    writer.begin("printStore", [server])
    writer.end("printStore", [["k", "red"]] * has_put, server=server, timestamp=[1] * has_put)
    return writer.lines


@pytest.mark.parametrize("ending", ["it fails", "the writer's server dies"])
@pytest.mark.parametrize(
    ("server", "has_put", "expected"), [(1, False, "valid"), (1, True, "valid"), (2, True, "invalid")]
)
def test_partial_stabilize_may_replicate_over_links(ending, server, has_put, expected, tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(
        *(("joinServer", [node_id]) for node_id in range(3)),
        *(("breakConnection", [node_id, 2]) for node_id in range(2)),
        ("joinClient", [5, 0]),
        put(5, 0, "red", 1),
    )
    writer.begin("stabilize", [])
    if ending == "it fails":
        writer.add("fail", "stabilize", [], error="server 1: No space left on device", cause="other")
    else:
        writer.add("info", "died", [0], error="server 0 died")
        writer.end("stabilize", [])
    assert verdict_of(to_jsonl(HEADER, ending_with_store(writer, server, has_put)), tmp_path).verdict == expected


@pytest.mark.parametrize(("dies", "expected"), [(True, "valid"), (False, "invalid")], ids=["dies", "never starts"])
def test_failed_join_may_bridge_a_partition(dies, expected, tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(*SETUP[:3], ("breakConnection", [0, 1]), put(5, 0, "red", 1))
    writer.begin("joinServer", [2])
    if dies:
        writer.add("info", "died", [2], error="server 2 died")
    writer.add("fail", "joinServer", [2], error="server 2 could not be started", cause="other")
    assert verdict_of(to_jsonl(GOSSIP, ending_with_store(writer, 1, True)), tmp_path).verdict == expected


def test_connection_order(tmp_path: Path) -> None:
    verdict = verdict_of(to_jsonl(GOSSIP, history(*SETUP[:-1], put(5, 1, "blue", 2))), tmp_path)
    assert verdict.verdict == "invalid"
    assert verdict.why == (
        "line 13: server 1 stored the put, but client 5 connected to server 0 first (line 7, before line 11)"
    )
    assert verdict.lines == [7, 11, 13]


def test_dead_client_cannot_connect(tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(*SETUP)
    writer.add("info", "died", [5], error="client 5 died")
    for f, why in (("breakConnection", ""), ("createConnection", "line 18: client 5 died in line 14, so")):
        writer.begin(f, [0, 5])
        writer.end(f, [0, 5])
        assert verdict_of(to_jsonl(HEADER, writer.lines), tmp_path).why[: len(why) or None] == why


def test_client_dies_after_answering(tmp_path: Path) -> None:
    """The answers of a batch are recorded in script order, but a death as soon as it is noticed."""
    for command in (get(10, 2, "red", 1), put(10, 2, "blue", 2)):
        text, more = around_a_death(command, 10, "client 10 died")
        verdict = verdict_of(text, tmp_path)
        assert (verdict.verdict, verdict.why) == ("valid", "")
        verdict = verdict_of(more, tmp_path)
        assert verdict.verdict == "invalid"
        assert "client 10 died" in verdict.why


def test_dead_server_cannot_die(tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(*SETUP)
    writer.add("info", "died", [1], error="server 1 died")
    verdict = verdict_of(to_jsonl(HEADER, writer.lines), tmp_path)
    assert (verdict.verdict, verdict.lines) == ("invalid", [13, 14])
    writer.lines[-1]["type"] = "ok"
    assert verdict_of(to_jsonl(HEADER, writer.lines), tmp_path).verdict == "unknown"
