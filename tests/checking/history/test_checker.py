"""Tests of the history checker against real runs, a brute-force checker and tampered histories."""

import json
import re
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from support.brute_force_checker import BruteForceChecker
from support.histories import GOSSIP, HEADER, HistoryWriter, get, history, put, to_jsonl, verdict_of
from support.random_histories import RandomRun, puzzle, tamper

from checking.history.verdict import Verdict, check, format_verdict
from scripts.dev.driver import run
from scripts.dev.random_scripts import random_script

# -- real runs ---------------------------------------------------------------------------------------------


@pytest.mark.long
def test_random_scripts(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """--seeds sets the number of scripts."""

    def run_and_check(seed: int) -> tuple[int, Verdict]:
        path, interval = tmp_path / f"history-{seed}", ("0", "0.002", "0.01")[seed % 3]
        run(b"".join(random_script(Random(seed), 200)), "--gossip-interval", interval, "--history", str(path))
        verdict = check(path)
        path.unlink()
        return seed, verdict

    with ThreadPoolExecutor(2) as pool:
        found = list(pool.map(run_and_check, range(pytestconfig.getoption("--seeds"))))
    assert [(seed, verdict.why) for seed, verdict in found if verdict.verdict != "valid"] == []
    assert all(verdict.operations > 100 for _, verdict in found)


def test_persisted_stores(tmp_path: Path) -> None:
    options = ("--data-dir", str(tmp_path / "data"), "--gossip-interval", "0")
    run("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 a old\nstabilize\nput 5 b old\n", *options)
    path = tmp_path / "history"
    script = "joinServer 0\njoinServer 1\njoinClient 5 1\nget 5 a\nget 5 b\nput 5 a new\nprintStore 0\nstabilize\n"
    run(f"{script}printStore 1\nget 5 b\nget 5 a\n", *options, "--history", str(path))
    assert check(path).verdict == "valid"
    text = path.read_text()
    assert verdict_of(text.replace('"kept_stores": true', '"kept_stores": false'), tmp_path).verdict == "invalid"
    *lines, _, _, _, _ = text.splitlines(keepends=True)
    shown = json.loads(lines[-1])
    assert shown["value"] == [["a", "new"], ["b", "old"]]
    shown["value"].pop()
    shown["timestamp"].pop()
    tampered = verdict_of("".join([*lines[:-1], json.dumps(shown) + "\n"]), tmp_path)
    assert tampered.verdict == "invalid"
    assert "shows no b" in tampered.why


# -- comparison with brute force -------------------------------------------------------------------------


def consistency_of(text: str, folder: Path) -> Verdict:
    """Check a history like the brute-force checker, to which it doesn't matter whether any put or get succeeded."""
    verdict = verdict_of(text, folder)
    return verdict._replace(verdict="valid", why="") if "no put or get succeeded" in verdict.why else verdict


@pytest.mark.long
@given(rng=st.randoms(use_true_random=False), gossips=st.booleans(), is_tampered=st.booleans())
@settings(max_examples=200)
def test_agrees_with_brute_force(
    tmp_path_factory: pytest.TempPathFactory, rng: Random, gossips: bool, is_tampered: bool
) -> None:
    text = RandomRun(rng, gossips).write(rng.randint(3, 16)).text
    if is_tampered:
        text = tamper(text, rng)
    verdict = consistency_of(text, tmp_path_factory.getbasetemp())
    assert (
        (verdict.verdict, verdict.why) == ("valid", "")
        if BruteForceChecker(text).is_valid()
        else verdict.verdict == "invalid"
    )


@pytest.mark.long
@pytest.mark.parametrize("gossips", [False, True])
def test_agrees_on_longer_histories(gossips: bool, tmp_path: Path) -> None:
    found: Counter[tuple[str, bool]] = Counter()
    for seed in range(125):
        rng = Random(seed)
        text = RandomRun(rng, gossips).write(rng.randint(15, 35)).text
        if seed % 3:
            text = tamper(text, rng)
        verdict = consistency_of(text, tmp_path)
        found[verdict.verdict, BruteForceChecker(text).is_valid()] += 1
        assert set(found) <= {("valid", True), ("invalid", False)}, f"seed {seed}: {verdict}"
    assert min(found.values()) > 20


@pytest.mark.long
def test_agrees_on_puzzles(tmp_path: Path) -> None:
    found: Counter[tuple[str, bool]] = Counter()
    for seed in range(800):
        text = puzzle(Random(seed))
        verdict = verdict_of(text, tmp_path)
        found[verdict.verdict, BruteForceChecker(text).is_valid()] += 1
        assert set(found) <= {("valid", True), ("invalid", False)}, f"seed {seed}: {verdict}"
    assert min(found.values()) > 80


# -- tampering with a real run -----------------------------------------------------------------------------

SCRIPT = """joinServer 0
joinServer 1
joinServer 2
joinClient 10 0
joinClient 11 1
put 10 colour red
stabilize
get 11 colour
breakConnection 0 2
breakConnection 1 2
put 10 colour blue
put 10 shape round
get 10 colour
stabilize
get 11 colour
get 11 shape
printStore 1
printStore 2
createConnection 10 2
breakConnection 10 0
get 10 colour
get 10 size
killServer 1
joinServer 1
printStore 1
"""


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> list[dict[str, Any]]:
    """Return the history of SCRIPT with gossip off."""
    path = tmp_path_factory.mktemp("real") / "history"
    result = run(SCRIPT, "--gossip-interval", "0", "--no-pipeline", "--history", str(path))
    assert (result.stderr, result.status) == ("", 0)
    assert check(path).verdict == "valid"
    return [json.loads(line) for line in path.read_text().splitlines()]


def line_of(command: int) -> int:
    """Return the history line that completes a command of SCRIPT. Both count from 1."""
    return 2 * command + 1


def answer(lines: list[dict[str, Any]], command: int) -> dict[str, Any]:
    return lines[line_of(command) - 1]


def set_read(lines: list[dict[str, Any]], reading: int, putting: int) -> None:
    """Make a get return what a put wrote."""
    line, put = answer(lines, reading), answer(lines, putting)
    line.pop("answer", None)
    line |= {"value": put["value"], "timestamp": put["timestamp"], "server": line.get("server", 2)}


def set_answer(lines: list[dict[str, Any]], command: int, text: str) -> None:
    """Make a get return ERR_KEY or ERR_DEP."""
    line = answer(lines, command)
    line.pop("timestamp", None)
    if text == "ERR_DEP":
        line.pop("server", None)
    line |= {"value": [line["value"][0], None], "answer": text}


def drop_key(lines: list[dict[str, Any]], command: int, key: str) -> None:
    """Remove a key from a printStore."""
    line = answer(lines, command)
    place = [pair[0] for pair in line["value"]].index(key)
    del line["value"][place], line["timestamp"][place]


def store_shows(lines: list[dict[str, Any]], command: int, putting: int) -> None:
    """Make a printStore show what a put wrote."""
    line, put = answer(lines, command), answer(lines, putting)
    store = {pair[0]: (pair, version) for pair, version in zip(line["value"], line["timestamp"], strict=True)}
    store[put["value"][0]] = put["value"], put["timestamp"]
    line["value"] = [store[key][0] for key in sorted(store)]
    line["timestamp"] = [store[key][1] for key in sorted(store)]


def swap(lines: list[dict[str, Any]], one: int, other: int) -> None:
    """Exchange the answers of two gets."""
    first, second = answer(lines, one), answer(lines, other)
    for name in ("value", "timestamp"):
        first[name], second[name] = second[name], first[name]


def reorder(lines: list[dict[str, Any]], command: int, order: list[int]) -> None:
    """Make a printStore show its entries in this order."""
    line = answer(lines, command)
    for name in ("value", "timestamp"):
        line[name] = [line[name][position] for position in order]


def alter(lines: list[dict[str, Any]], command: int, **fields: Any) -> None:
    answer(lines, command).update(fields)


@pytest.mark.parametrize(
    ("change", "why", "commands"),
    [
        (
            lambda lines: set_read(lines, 13, 6),
            "line 27: client 10 read colour=red (written in line 13), but it had already written blue in line 23 "
            "(Read Your Writes)",
            (6, 11, 13),
        ),
        (
            lambda lines: set_read(lines, 15, 6),
            "line 31: client 11 read colour=red from server 1 (written in line 13 at server 0), "
            "which contradicts line 23: client 10 put colour=blue at server 0; line 29: stabilize",
            (6, 11, 14, 15),
        ),
        (
            lambda lines: set_answer(lines, 15, "ERR_KEY"),
            "client 11 got ERR_KEY for colour, but it had already read red",
            (8, 15),
        ),
        (
            lambda lines: alter(lines, 15, value=["colour", "green"]),
            "wrote a different value",
            (11, 15),
        ),
        (
            lambda lines: alter(lines, 15, value=["colour", "green"], timestamp=7),
            "line 31: colour=green was read but had not been written",
            (15,),
        ),
        (
            lambda lines: alter(lines, 16, value=["shape", "blue"]),
            "wrote a different value",
            (12, 16),
        ),
        (
            lambda lines: store_shows(lines, 17, 6),
            "line 35: server 1's store shows colour=red .* line 31: client 11 read",
            (6, 15, 17),
        ),
        (
            lambda lines: store_shows(lines, 18, 11),
            "line 43: client 10 got ERR_DEP for colour (implying that server 2 was behind), which contradicts "
            "line 37: server 2's store shows colour=blue",
            (18, 21),
        ),
        (
            lambda lines: drop_key(lines, 17, "shape"),
            "server 1's store shows no shape, .* line 33: client 11 read",
            (16, 17),
        ),
        (
            lambda lines: drop_key(lines, 18, "colour"),
            "server 2's store shows no colour, .* line 15: stabilize",
            (6, 7, 18),
        ),
        (lambda lines: reorder(lines, 17, [1, 0]), "the store's keys are not sorted, at colour", (17,)),
        (lambda lines: reorder(lines, 17, [0, 1, 1]), "the store's keys are not sorted, at shape", (17,)),
        (lambda lines: drop_key(lines, 25, "shape"), "line 51: server 1's store shows no shape", (16, 25)),
        (
            lambda lines: set_answer(lines, 22, "ERR_DEP"),
            "client 10 got ERR_DEP for size, but it had neither written",
            (22,),
        ),
        (
            lambda lines: set_answer(lines, 15, "ERR_DEP"),
            "client 11 got ERR_DEP for colour (implying that server 1 was behind), which contradicts line 13: "
            "client 10 put colour=red at server 0; line 15: stabilize",
            (6, 7, 15),
        ),
        (lambda lines: set_read(lines, 21, 11), "client 10 read colour=blue from server 2 .* gossip is off", (11, 21)),
        (lambda lines: set_read(lines, 21, 6), r"it had already written blue .*\(Read Your Writes\)", (6, 11, 21)),
        (lambda lines: swap(lines, 8, 15), "line 17: colour=blue was read but had not been written", (8,)),
        (lambda lines: alter(lines, 13, server=1), "server 1 answered, but client 10 is not connected to it", (13,)),
        (lambda lines: alter(lines, 22, server=0), "client 10 was disconnected from it in line 41", (20, 22)),
        (lambda lines: alter(lines, 11, server=1), "server 1 stored the put, but client 10 is not connected", (11,)),
        (lambda lines: alter(lines, 11, timestamp=7), "timestamp 7 is not larger than", (6, 11)),
    ],
    ids=lambda part: part[:60] if isinstance(part, str) else "",
)
def test_tampering(
    real: list[dict[str, Any]],
    change: Callable[[list[dict[str, Any]]], None],
    why: str,
    commands: tuple[int, ...],
    tmp_path: Path,
) -> None:
    lines = json.loads(json.dumps(real))
    change(lines)
    verdict = verdict_of(to_jsonl(lines[0], lines[1:]), tmp_path)
    assert verdict.verdict == "invalid"
    assert matches(why, verdict.why), verdict.why
    assert verdict.lines == [line_of(command) for command in commands]


def matches(pattern: str, text: str) -> bool:
    """Return whether the pattern occurs in the text, literally or as a regular expression."""
    return pattern in text or re.search(pattern, text) is not None


def test_monotonic_reads_violation(tmp_path: Path) -> None:
    lines = history(
        ("joinServer", [0]),
        ("joinServer", [1]),
        ("joinClient", [10, 0]),
        ("joinClient", [11, 0]),
        ("breakConnection", [0, 1]),
        put(10, 0, "red", 1),
        ("stabilize", []),
        put(10, 0, "blue", 2),
        get(11, 0, "blue", 2),
        ("createConnection", [11, 1]),
        ("breakConnection", [11, 0]),
        get(11, 1, "red", 1),
    )
    verdict = verdict_of(to_jsonl(GOSSIP, lines), tmp_path)
    assert verdict.verdict == "invalid"
    assert verdict.why == (
        "line 25: client 11 read k=red (written in line 13), but it had already read blue in line 19 (Monotonic Reads)"
    )
    assert verdict.lines == [13, 19, 25]


# -- constructed histories -------------------------------------------------------------------------------


def test_uncertain_put(tmp_path: Path) -> None:
    def text(shown_at: int, version: int) -> str:
        writer = HistoryWriter()
        writer.lines = history(("joinServer", [0]), ("joinServer", [1]), ("joinClient", [10, 0]), put(10, 0, "red", 1))
        writer.begin("put", ["k", "blue"], 10)
        writer.add("info", "died", [0], error="server 0 died")
        writer.add("info", "put", ["k", "blue"], 10, timestamp=2, error="uncertain")
        writer.begin("joinServer", [0])
        writer.end("joinServer", [0])
        writer.begin("printStore", [shown_at])
        writer.end("printStore", [["k", {1: "red", 2: "blue"}[version]]], server=shown_at, timestamp=[version])
        return to_jsonl(HEADER, writer.lines)

    assert verdict_of(text(0, 1), tmp_path).verdict == "valid"
    assert verdict_of(text(0, 2), tmp_path).verdict == "valid"
    assert verdict_of(text(1, 2), tmp_path).verdict == "invalid"


def test_uncertain_put_cannot_reach_a_server_that_was_already_dead(tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = history(
        ("joinServer", [0]), ("joinServer", [1]), ("joinClient", [10, 0]), ("joinClient", [10, 1]), ("killServer", [1])
    )
    writer.begin("put", ["k", "blue"], 10)
    writer.add("info", "died", [0], error="server 0 died")
    writer.add("info", "put", ["k", "blue"], 10, timestamp=2, error="uncertain")
    writer.begin("joinServer", [1])
    writer.end("joinServer", [1])
    writer.begin("printStore", [1])
    writer.end("printStore", [["k", "blue"]], server=1, timestamp=[2])
    assert verdict_of(to_jsonl(HEADER, writer.lines), tmp_path).verdict == "invalid"


@pytest.mark.parametrize(("timestamp", "expected"), [(4, "valid"), (6, "unknown")])
def test_persisted_write_must_precede_this_run(timestamp, expected, tmp_path: Path) -> None:
    lines = history(
        ("joinServer", [0]),
        ("joinClient", [10, 0]),
        ("put", ["other", "v"], 10, {"server": 0, "timestamp": 5}),
        get(10, 0, "old", timestamp),
    )
    assert verdict_of(to_jsonl(HEADER | {"kept_stores": True}, lines), tmp_path).verdict == expected


B_BEFORE_A = (
    ("joinServer", [0]),
    ("joinServer", [1]),
    ("joinClient", [10, 0]),
    ("joinClient", [11, 1]),
    ("put", ["a", "one"], 10, {"server": 0, "timestamp": 1}),
    ("put", ["b", "two"], 10, {"server": 0, "timestamp": 2}),
    ("get", ["b", "two"], 11, {"server": 1, "timestamp": 2}),
    ("get", ["a", None], 11, {"server": 1, "answer": "ERR_KEY"}),
)
"""Client 10 writes a and then b; server 1 gets b by gossip before it has a."""


def test_cross_key_order_is_only_counted(tmp_path: Path) -> None:
    verdict = verdict_of(to_jsonl(GOSSIP, history(*B_BEFORE_A)), tmp_path)
    assert verdict.verdict == "valid"
    (case,) = verdict.broken["Monotonic Writes"]["examples"]
    assert verdict.broken["Monotonic Writes"]["count"] == 1
    assert case.startswith("line 17: server 1 has a client's write from line 13 but not its earlier write to a")
    assert verdict.broken["Writes Follow Reads"] == {"count": 0, "examples": []}
    assert "(not a fault) 1 violation of Monotonic Writes" in format_verdict("history", verdict, {})


@pytest.mark.parametrize(("ending", "expected"), [("invalid line", "invalid"), ("truncated line", "unknown")])
def test_unfinished_check_gives_no_count(ending: str, expected: str, tmp_path: Path) -> None:
    impossible = ("get", ["b", "never written"], 11, {"server": 1, "timestamp": 2})
    text = to_jsonl(GOSSIP, history(*B_BEFORE_A, impossible))
    verdict = verdict_of(text if ending == "invalid line" else text[:-20], tmp_path)
    assert verdict.verdict == expected
    assert verdict.broken["Writes Follow Reads"] == {"count": None, "examples": []}
    assert verdict.broken["Monotonic Writes"]["count"] is None
    assert "(not a fault) at least 1 violation of Monotonic Writes" in format_verdict("history", verdict, {})
