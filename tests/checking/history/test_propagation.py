"""Tests of which answers the checker can explain by gossip."""

import cProfile
from pathlib import Path
from typing import Any

import pytest
from support.brute_force_checker import BruteForceChecker
from support.histories import GOSSIP, HEADER, HistoryWriter, failover_get, get, history, put, to_jsonl, verdict_of

from checking.history import reasons
from checking.history.propagation import KeyConstraints, KeyLog, Steps
from checking.history.timeline import Timeline
from checking.history.verdict import check
from scripts.dev.driver import run


def two_paths(relays: list[int]) -> list[dict[str, Any]]:
    """Build a history in which version 2 crosses relay 2 early, so version 1 later needs another relay.

    Version 1 travels from server 0 to server 4, and version 2 from server 1 to server 3.
    """
    servers = [0, 1, 3, 4, *relays]
    commands: list[Any] = [("joinServer", [server]) for server in servers]
    commands += [("joinClient", [10 + server, server]) for server in (0, 1, 3, 4)]
    commands += [
        ("breakConnection", [one, other]) for index, one in enumerate(servers) for other in servers[index + 1 :]
    ]
    commands += [put(10, 0, "one", 1), put(11, 1, "two", 2)]
    commands += [("createConnection", [1, 2]), ("createConnection", [2, 3])]
    commands += [("breakConnection", [1, 2]), ("breakConnection", [2, 3])]
    for relay in relays:
        commands += [("createConnection", [0, relay]), ("createConnection", [relay, 4])]
    commands += [get(13, 3, "two", 2), get(14, 4, "one", 1)]
    return history(*commands)


def test_incompatible_paths_through_one_relay(tmp_path: Path) -> None:
    """Each version alone has a path."""
    text = to_jsonl(GOSSIP, two_paths([2]))
    assert not BruteForceChecker(text).is_valid()
    verdict = verdict_of(text, tmp_path)
    assert verdict.verdict == "invalid"
    assert verdict.why == (
        "line 59: client 14 read k=one from server 4 (written in line 41 at server 0), which contradicts "
        "line 57: client 13 read k=two from server 3; line 21: breakConnection 0 1; line 23: breakConnection 0 3; "
        "line 25: breakConnection 0 4; line 33: breakConnection 1 2; "
        "line 37: breakConnection 3 2; line 39: breakConnection 4 2"
    )
    assert verdict.lines == [21, 23, 25, 33, 37, 39, 41, 57, 59]


def test_second_relay(tmp_path: Path) -> None:
    text = to_jsonl(GOSSIP, two_paths([2, 5]))
    assert BruteForceChecker(text).is_valid()
    assert verdict_of(text, tmp_path).verdict == "valid"


def test_search_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reasons, "MAX_STATES", 3)
    verdict = verdict_of(to_jsonl(GOSSIP, two_paths([2, 5])), tmp_path)
    assert verdict.verdict == "unknown"
    assert "too many gossip schedules to search for 1 key" in verdict.why


def test_new_link_cannot_deliver_old_version(tmp_path: Path) -> None:
    lines = history(
        ("joinServer", [0]),
        ("joinServer", [1]),
        ("joinClient", [10, 0]),
        ("joinClient", [11, 1]),
        ("breakConnection", [0, 1]),
        put(10, 0, "red", 1),
        put(10, 0, "blue", 2),
        ("createConnection", [0, 1]),
        get(11, 1, "red", 1),
    )
    verdict = verdict_of(to_jsonl(GOSSIP, lines), tmp_path)
    assert verdict.verdict == "invalid"
    assert verdict.lines == [11, 13, 15, 19]


@pytest.mark.parametrize(
    ("time", "version", "expected"),
    [
        (7, 2, ([3, 7, 9], [1, 2, 4])),
        (9, 2, ([3, 9], [1, 2])),
        (7, 1, ([7, 9], [1, 4])),
        (7, 4, ([3, 9], [1, 4])),
    ],
    ids=["new bound", "same time", "same version", "already implied"],
)
def test_tightening_leaves_one_bound_per_time_and_version(time: int, version: int, expected: Steps) -> None:
    upper = {0: ([3, 9], [1, 4])}
    KeyConstraints(Timeline(gossips=True), KeyLog(), {}, upper).tighten_upper(upper, 0, time, version)
    assert upper == {0: expected}


def late(*between: Any) -> str:
    """Build a history in which server 1 receives a value after server 0 has overwritten it."""
    return to_jsonl(
        GOSSIP,
        history(
            ("joinServer", [0]),
            ("joinServer", [1]),
            ("joinClient", [10, 0]),
            ("joinClient", [11, 1]),
            put(10, 0, "red", 1),
            put(10, 0, "blue", 2),
            get(11, 1, None),
            *between,
            get(11, 1, "red", 1),
        ),
    )


def test_late_delivery(tmp_path: Path) -> None:
    """The gossip message is sent before the second put and arrives after the first get."""
    assert BruteForceChecker(late()).is_valid()
    assert verdict_of(late(), tmp_path).verdict == "valid"


@pytest.mark.parametrize(
    "between",
    [
        [("breakConnection", [0, 1]), get(11, 1, None), ("createConnection", [0, 1])],
        [("killServer", [0]), get(11, 1, None), ("joinServer", [0])],
        [("stabilize", [])],
    ],
)
def test_no_late_delivery_after_reset(between: Any, tmp_path: Path) -> None:
    text = late(*between)
    assert not BruteForceChecker(text).is_valid()
    assert verdict_of(text, tmp_path).verdict == "invalid"


def test_broken_link_is_cited(tmp_path: Path) -> None:
    lines = history(
        ("joinServer", [0]),
        ("joinServer", [1]),
        ("joinServer", [2]),
        ("joinClient", [10, 0]),
        ("joinClient", [11, 1]),
        ("breakConnection", [0, 2]),
        ("breakConnection", [1, 2]),
        ("createConnection", [1, 2]),
        ("killServer", [1]),
        put(10, 0, "red", 1),
        ("breakConnection", [11, 1]),
        ("createConnection", [11, 2]),
        get(11, 2, "red", 1),
    )
    verdict = verdict_of(to_jsonl(GOSSIP, lines), tmp_path)
    assert verdict.why == (
        "line 27: client 11 read k=red from server 2 (written in line 21 at server 0), but there was no path "
        "for it from server 0 to server 2 (line 13: breakConnection 0 2; line 19: killServer 1)"
    )
    assert verdict.lines == [13, 19, 21, 27]


def test_relay_takes_part_in_stabilize(tmp_path: Path) -> None:
    """Server 3 can only get the value from server 1, which would also give it to server 2."""
    commands: list[Any] = [("joinServer", [server]) for server in range(4)]
    commands += [("breakConnection", [one, other]) for other in range(4) for one in range(other)]
    commands += [("joinClient", [10 + server, server]) for server in range(4)]
    commands += [put(10, 0, "red", 1), ("createConnection", [0, 1]), ("createConnection", [1, 3])]
    commands += [("breakConnection", [0, 1]), ("breakConnection", [1, 3])]
    commands += [("createConnection", [1, 2]), ("stabilize", [])]
    both = to_jsonl(GOSSIP, history(*commands, get(12, 2, None), get(13, 3, "red", 1)))
    assert not BruteForceChecker(both).is_valid()
    assert verdict_of(both, tmp_path).verdict == "invalid"
    for alone in (get(12, 2, None), get(13, 3, "red", 1)):
        assert verdict_of(to_jsonl(GOSSIP, history(*commands, alone)), tmp_path).verdict == "valid"


def test_gossip_during_get(tmp_path: Path) -> None:
    """Server 1 is behind when it is asked, and passes the value on to server 2 before server 2 is asked."""
    text = to_jsonl(GOSSIP, failover_get())
    assert BruteForceChecker(text).is_valid()
    assert verdict_of(text, tmp_path).verdict == "valid"
    for header, more in ((GOSSIP, ("breakConnection", [0, 1])), (GOSSIP, ("breakConnection", [1, 2]))):
        text = to_jsonl(header, failover_get(more))
        assert not BruteForceChecker(text).is_valid()
        assert verdict_of(text, tmp_path).verdict == "invalid"
    assert verdict_of(to_jsonl(HEADER, failover_get()), tmp_path).verdict == "invalid"


def test_gossip_from_dying_server(tmp_path: Path) -> None:
    """Server 1 is asked. Then 0 passes the value on to 2 through 1, and dies before it is asked. Then 2 is asked."""
    writer = HistoryWriter()
    writer.lines = failover_get(
        ("createConnection", [10, 0]), ("breakConnection", [10, 2]), ("createConnection", [10, 2])
    )
    answer = writer.lines.pop()
    writer.add("info", "died", [0], error="server 0 died")
    writer.lines.append(answer | {"index": len(writer.lines)})
    text = to_jsonl(GOSSIP, writer.lines)
    assert BruteForceChecker(text).is_valid()
    assert verdict_of(text, tmp_path).verdict == "valid"


@pytest.mark.long
@pytest.mark.parametrize(("interval", "keys"), [("0.002", 40), pytest.param("0.001", 300, marks=pytest.mark.search)])
def test_real_failover_with_gossip(interval: str, keys: int, tmp_path: Path) -> None:
    script = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\njoinClient 10 0\n"
    for number in range(keys):
        script += f"put 10 k{number} v\ncreateConnection 10 1\ncreateConnection 10 2\nbreakConnection 10 0\n"
        script += f"get 10 k{number}\ncreateConnection 10 0\nbreakConnection 10 1\nbreakConnection 10 2\n"
    path = tmp_path / "history"
    run(script, "--gossip-interval", interval, "--history", str(path))
    verdict = check(path)
    assert (verdict.verdict, verdict.why) == ("valid", "")


def with_a_dead_server(rounds: int) -> str:
    """Build a history with many stabilizes in the chain 0-1-2 while server 3 stays dead."""
    commands: list[Any] = [("joinServer", [server]) for server in range(4)]
    commands += [("joinClient", [10 + server, server]) for server in range(3)]
    commands += [("breakConnection", [0, 2]), ("killServer", [3])]
    for version in range(1, 2 * rounds, 2):
        commands += [put(10, 0, "a", version), get(12, 2, "a", version), ("stabilize", [])]
        commands += [put(12, 2, "b", version + 1), get(10, 0, "b", version + 1)]
    return to_jsonl(GOSSIP, history(*commands))


def test_linear_time_with_dead_server(tmp_path: Path) -> None:
    def work(rounds: int) -> int:
        text = with_a_dead_server(rounds)
        profile = cProfile.Profile()
        assert profile.runcall(verdict_of, text, tmp_path).verdict == "valid"
        return sum(entry.callcount for entry in profile.getstats())

    assert work(400) < 2.2 * work(200)
