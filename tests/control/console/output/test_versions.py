"""The command `versions`, at the prompt, in a script and with `--json`."""

import re
import tracemalloc
from pathlib import Path

import pytest
from support.batches import PADDING, run_batched
from support.programs import objects_of
from support.terminal import CTRL_C, Terminal, freeze

from base.diagnostics import tracing
from base.formats.messages import SessionState
from control.console.output.versions import NodeVersions
from control.why.explain import CHUNK_BYTES, format_value, format_whole_value
from scripts.dev.driver import run
from vector_clock import Replica, VectorClock, Version

CONFLICT = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 cart milk\nput 6 cart eggs\nstabilize\n"


def test_keys_of_a_client_are_sorted() -> None:
    version = Version(timestamp=1, server=0, incarnation=1, counter=1, past=VectorClock().pack())
    state = SessionState(clock=VectorClock(), versions={b"b": version, b"a": version})
    found = NodeVersions(5, None, state, [Replica(0, 1)])
    assert found.printed()[1:] == [b"a: {S0: 1}\n", b"b: {S0: 1}\n"]
    assert [one["key"] for one in found.to_json()["versions"]] == ["a", "b"]


@pytest.mark.parametrize("value", [b"", b" a\tb", b"a\tb", b"a\n\x1b", b"\xff\x01", b"a\xe2\x82", "€😀".encode()])
def test_whole_value_is_formatted_like_a_short_one(value: bytes) -> None:
    assert "".join(format_whole_value(value)) == format_value(value)


def test_whole_value_is_formatted_in_little_memory() -> None:
    """The first chunk ends within the euro sign."""
    value = b"x" * (CHUNK_BYTES - 1) + "€".encode() + b"x" * (30 * CHUNK_BYTES)
    tracemalloc.start()
    try:
        length = sum(map(len, format_whole_value(value)))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (length, peak < len(value) / 2) == (len(value) - 2, True)


def test_at_the_prompt(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--gossip-interval=0") as terminal:

        def versions(arguments: str) -> list[str]:
            return [re.sub(r"  timestamp \d+$", "", line) for line in terminal.do(f"versions {arguments}")]

        for line in CONFLICT.splitlines():
            terminal.do(line)
        assert versions("0") == [
            "server 0 has the clock {S0: 1, S1: 1}",
            "cart: a conflict of 2 siblings",
            "  wins   eggs  {S1: 1}",
            "  loses  milk  {S0: 1}",
        ]
        assert versions("5 cart") == ["client 5 has the clock {S0: 1}", "cart: {S0: 1}"]
        terminal.do("put 5 cart both")
        assert versions("0 cart")[1:] == ["cart: both  {S0: 2, S1: 1}"]
        assert versions("0 other")[1:] == ["(it holds no value for other)"]
        terminal.do("killServer 1")
        assert versions("1") == ["error: versions: server 1 is not running"]
        assert versions("7") == ["error: versions: there is no server or client 7"]
        assert versions("x")[0].startswith("error: versions: not an id: x")
        for arguments in ("", "0 a b"):
            assert versions(arguments) == ["error: versions: wrong number of arguments; usage: versions id [key]"]


@pytest.mark.long
def test_restarts_are_marked(tmp_path: Path) -> None:
    """Starts without a put count too, so a mark doesn't depend on which other entries a clock has."""
    data = f"--data-dir={tmp_path}/data"
    assert run("joinServer 1\njoinClient 5 1\nput 5 k v\n", data).status == 0
    with Terminal(tmp_path, data) as terminal:
        for line in ("joinServer 1", "joinClient 5 1", *("killServer 1", "joinServer 1", "put 5 k v") * 3):
            terminal.do(line)
        assert terminal.do("versions 5")[0] == "client 5 has the clock {S1: 1, S1″: 1, S1‴: 1, S1(4): 1}"


@pytest.mark.long
def test_why_describes_the_siblings_at_the_time_of_the_get(tmp_path: Path) -> None:
    lines = CONFLICT.replace("stabilize", "get 6 cart\nstabilize\nget 6 cart").splitlines()
    with Terminal(tmp_path, "--gossip-interval=0", f"--trace={tmp_path}/trace") as terminal:
        for line in lines:
            terminal.do(line)
        assert "conflict" not in "".join(terminal.do("why 7"))
        terminal.do("put 6 cart both")
        assert "- The key is in conflict: server 1 also holds milk (by client 5 in line 5)." in terminal.do("why 9")
    calls = [event.details["name"] for event in tracing.read(tmp_path / "trace/master.trace") if event.name == "call"]
    assert calls.count("changes_since") == 1  # a get without a conflict costs no query


@pytest.mark.long
def test_one_key_shows_whole_values(tmp_path: Path) -> None:
    common = "x" * 300
    assert run(CONFLICT.replace("cart ", f"cart {common}"), f"--data-dir={tmp_path}/data").status == 0
    with Terminal(tmp_path, f"--data-dir={tmp_path}/data") as terminal:
        terminal.do("joinServer 0")
        whole = "".join(terminal.do("versions 0 cart"))
        assert f"{common}eggs" in whole and f"{common}milk" in whole
        assert "".join(terminal.do("versions 0")).count("(304") == 2


@pytest.mark.long
def test_ctrl_c_gives_up(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout=1000") as terminal:
        terminal.do("joinServer 0")
        freeze(terminal, "server 0")
        terminal.type("versions 0\r")
        terminal.until_shown("waiting")
        terminal.type(CTRL_C)
        terminal.until_shown("error: versions: server 0 did not answer")
        assert terminal.do("killServer 0") == []


def test_as_json() -> None:
    requests = (
        '{"f": "put", "ids": [5], "key": "", "value": "empty"}\n'
        'versions 0\nversions 0 cart\n{"f": "versions", "ids": [0], "key": ""}\nversions 6\nversions 7\nsnapshot 0\n'
    )
    result = run(CONFLICT + requests, "--json", "--gossip-interval=0")
    *_, whole, cart, empty, client, unknown, snapshot = objects_of(result.stdout)
    assert (whole["line"], whole["f"], "key" in whole, cart["key"], empty["key"]) == (9, "versions", False, "cart", "")
    assert whole["versions"] == empty["versions"] + cart["versions"]
    assert [version["value"] for version in whole["versions"]] == ["empty", "eggs", "milk"]
    assert [(server, counter) for server, _, counter in whole["clock"]] == [(0, 2), (1, 1)]
    eggs = {name: cart["versions"][0][name] for name in ("key", "timestamp", "clock")}
    assert (client["clock"], client["versions"]) == (eggs["clock"], [eggs])
    assert (unknown["type"], unknown["f"], unknown["line"]) == ("error", "versions", 13)
    assert unknown["error"] == "there is no server or client 7"
    assert snapshot["siblings"][0] == {"id": 0, "versions": [version | {"size": 4} for version in cart["versions"]]}


def test_in_a_script() -> None:
    result = run(CONFLICT.encode() + b"versions 0\nversions 7\nput 5 k \xff\x1b\nversions 5 k\nversions 0 k\n")
    assert result.stdout.decode().splitlines() == [
        "server 0 has the clock {S0: 1, S1: 1}",
        "cart: a conflict of 2 siblings",
        "  wins   eggs  {S1: 1}",
        "  loses  milk  {S0: 1}",
        "client 5 has the clock {S0: 2, S1: 1}",
        "k: {S0: 2, S1: 1}",
        "server 0 has the clock {S0: 2, S1: 1}",
        r"k: \xff\x1b  {S0: 2, S1: 1}",
    ]
    assert (result.errors, result.status) == (["error: line 9: versions: there is no server or client 7"], 1)


@pytest.mark.long
def test_sees_the_batch_before_it_and_not_the_next(tmp_path: Path) -> None:
    """The second run restarts the server, so its puts count under a new incarnation."""
    script = PADDING + "joinServer 0\njoinClient 5 0\n" + "put 5 k a\nput 5 k b\nversions 0\n" * 2
    for clock in ("{S0: %d}", "{S0: 4, S0′: %d}"):
        result = run_batched(script, f"--data-dir={tmp_path}")
        assert result.stdout.decode() == f"server 0 has the clock {clock}\nk: b  {clock}\n" * 2 % (2, 2, 4, 4)
