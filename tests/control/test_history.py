"""Tests of the file that --history writes: its fields, its timing and its error handling."""

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support import tiers
from support.batches import PADDING, batching_master, run_batched
from support.errors import died, not_running

from checking.history.verdict import check
from scripts.dev.driver import MasterProcess, command, run, wait_until
from scripts.dev.random_scripts import random_script

PAIR = "joinServer 0\njoinServer 1\njoinClient 5 0\n"


def read(path: Path) -> list[dict[str, Any]]:
    """Return the entries after the header, checking their indexes and times."""
    header, *lines = map(json.loads, path.read_bytes().splitlines())
    assert header["history"] == 1
    assert [line["index"] for line in lines] == list(range(len(lines)))
    times = [line["time"] for line in lines]
    assert times == sorted(times)
    return lines


def brief(lines: list[dict[str, Any]]) -> list[tuple[Any, ...]]:
    """Reduce entries to (type, process, f, value, other fields), without times."""
    known = {"index", "type", "process", "f", "value", "time", "timestamp"}
    return [
        (*[line[name] for name in ("type", "process", "f", "value")], {k: line[k] for k in line.keys() - known})
        for line in lines
    ]


def completions(lines: list[dict[str, Any]]) -> list[tuple[Any, ...]]:
    return [line for line in brief(lines) if line[0] != "invoke"]


@pytest.mark.long
def test_fields(tmp_path: Path) -> None:
    path = tmp_path / "history"
    script = f"""{PAIR}put 5 colour red
get 5 colour
get 5 shape
breakConnection 0 1
createConnection 5 1
breakConnection 5 0
get 5 colour
createConnection 0 1
stabilize
printStore 1
printStore 7
killServer 1
put 5 colour blue
"""
    run(script, "--gossip-interval", "0", "--history", str(path))
    lines = read(path)
    assert completions(lines) == [
        ("ok", "master", "joinServer", [0], {}),
        ("ok", "master", "joinServer", [1], {}),
        ("ok", "master", "joinClient", [5, 0], {}),
        ("ok", 5, "put", ["colour", "red"], {"server": 0}),
        ("ok", 5, "get", ["colour", "red"], {"server": 0}),
        ("ok", 5, "get", ["shape", None], {"server": 0, "answer": "ERR_KEY"}),
        ("ok", "master", "breakConnection", [0, 1], {}),
        ("ok", "master", "createConnection", [5, 1], {}),
        ("ok", "master", "breakConnection", [5, 0], {}),
        ("ok", 5, "get", ["colour", None], {"answer": "ERR_DEP"}),
        ("ok", "master", "createConnection", [0, 1], {}),
        ("ok", "master", "stabilize", [], {}),
        ("ok", "master", "printStore", [["colour", "red"]], {"server": 1}),
        ("fail", "master", "printStore", [7], {"error": not_running("server 7"), "cause": "not_running", "node": 7}),
        ("ok", "master", "killServer", [1], {}),
        (
            "fail",
            5,
            "put",
            ["colour", "blue"],
            {"error": "client 5 has only server 1, which is not running", "cause": "no_usable_server", "node": 5},
        ),
    ]
    assert ("invoke", 5, "get", ["colour", None], {}) in brief(lines)
    assert ("invoke", 5, "put", ["colour", "red"], {}) in brief(lines)
    stamps = [line["timestamp"] for line in lines if "timestamp" in line]
    assert stamps[0] == stamps[1]
    assert stamps[2] == [stamps[0]]


def test_header(tmp_path: Path) -> None:
    path = tmp_path / "history"
    options = ("--gossip-interval", "0.5", "--no-pipeline", "--data-dir", str(tmp_path / "data"), "--seed", "5")
    run("", *options, "--history", str(path))
    header = json.loads(path.read_bytes())
    assert header.pop("version")
    assert header == {
        "history": 1,
        "gossip_interval": 0.5,
        "fsync": "always",
        "timeout": 10.0,
        "pipeline": False,
        "kept_stores": True,
        "seed": 5,
    }


@pytest.mark.long
def test_binary_keys_and_values(tmp_path: Path) -> None:
    path = tmp_path / "history"
    any_byte = bytes(set(range(256)) - {9, 10, 13, 32})
    value = any_byte + "größe 😀".encode() + b"\xed\xb0\x80\xf0\x9f."
    script = (
        PAIR.encode() + b"put 5 " + any_byte + b" " + value + b"\nput 5 a:b c\nput 5 a b:c\nstabilize\nprintStore 1\n"
    )
    run(script, "--gossip-interval", "0", "--history", str(path))
    assert path.read_bytes().isascii()
    shown = read(path)[-1]["value"]
    pairs = [tuple(text.encode("utf-8", "surrogateescape") for text in pair) for pair in shown]
    assert pairs == sorted([(any_byte, value), (b"a", b"b:c"), (b"a:b", b"c")])


@pytest.mark.long
@tiers.parametrize("seed", ci=[0], search=[1])
def test_independent_of_batching(seed: int, tmp_path: Path) -> None:
    script = PADDING.encode() + b"".join(random_script(Random(seed), 250))
    plain = run_batched(script, "--gossip-interval", "0")
    found = []
    for options in ((), ("--no-pipeline",)):
        path = tmp_path / "history"
        assert run(script, "--gossip-interval", "0", "--history", str(path), *options) == plain
        found.append(completions(read(path)))
    assert found[0] == found[1]


@pytest.mark.long
def test_invoke_is_written_before_execution(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with batching_master("--history", str(path)) as master:
        master.do(PAIR)
        master.signal("server 0", signal.SIGSTOP)
        master.send("put 5 k v\nput 5 l w\nget 5 k\n")
        wait_until(lambda: path.read_bytes().count(b'"invoke"') > 3, "the invocations")
        assert not any(line[0] != "invoke" for line in brief(read(path))[6:])
        master.signal("server 0", signal.SIGCONT)
        master.do()
        assert [line[:4] for line in completions(read(path))[3:]] == [
            ("ok", 5, "put", ["k", "v"]),
            ("ok", 5, "put", ["l", "w"]),
            ("ok", 5, "get", ["k", "v"]),
        ]


@pytest.mark.long
def test_completion_is_written_before_output(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with batching_master("--history", str(path)) as master:
        master.do(f"{PAIR}put 5 k v")
        master.send("get 5 k\nget 5 k\n")
        printed = b""
        while len(printed) < len(b"k:v\nk:v\n"):
            assert master.process.stdout is not None
            printed += os.read(master.process.stdout.fileno(), 100)
        assert [line[:4] for line in completions(read(path))[4:]] == 2 * [("ok", 5, "get", ["k", "v"])]


@pytest.mark.long
def test_killed_master(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with MasterProcess("--history", str(path)) as master:
        master.do(PAIR)
        data = "".join(f"put 5 k{number % 9} v{number}\nget 5 k{number % 7}\n" for number in range(3000))
        master.send(data)
        wait_until(lambda: path.stat().st_size > 100_000, "some of the history")
        master.pids()
        master.process.kill()
        master.process.wait()
        *whole, _ = path.read_bytes().split(b"\n")
        assert [json.loads(line)["index"] for line in whole[1:]] == list(range(len(whole) - 1))
    assert check(path).verdict != "invalid"


@pytest.mark.long
def test_failover(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with MasterProcess("--history", str(path), "--gossip-interval", "0") as master:
        master.do(f"{PAIR}createConnection 5 1\nput 5 k v")
        master.signal("server 0", signal.SIGKILL)
        master.do("put 5 k w\nget 5 k\njoinServer 0\nget 5 k\nstabilize\nget 5 k")
    lines = completions(read(path))[5:]
    assert lines[0] == ("info", "master", "died", [0], {"error": died("server 0")})
    assert lines[1:3] == [
        ("ok", 5, "put", ["k", "w"], {"server": 1}),
        ("ok", 5, "get", ["k", "w"], {"server": 1}),
    ]
    assert check(path).verdict == "valid"


@pytest.mark.long
def test_uncertain_put(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with MasterProcess("--history", str(path), "--gossip-interval", "0", "--timeout", "1", "--no-pipeline") as master:
        master.do(f"{PAIR}put 5 k v")
        master.signal("server 0", signal.SIGSTOP)
        master.do("put 5 k w\njoinServer 0\nget 5 k\nput 5 k x\nget 5 k")
    lines = read(path)
    (uncertain,) = [line for line in lines if line["f"] == "put" and line["type"] == "info"]
    assert uncertain["value"] == ["k", "w"]
    assert uncertain["timestamp"] > next(line["timestamp"] for line in lines if "timestamp" in line)
    assert check(path).verdict == "valid"


@pytest.mark.long
def test_client_death(tmp_path: Path) -> None:
    path = tmp_path / "history"
    with MasterProcess("--history", str(path), "--gossip-interval", "0") as master:
        master.do(f"{PAIR}put 5 k v")
        master.signal("client 5", signal.SIGKILL)
        master.do("put 5 k w\nget 5 k\njoinClient 5 1\nget 5 k\nprintStore 0")
    assert ("info", "master", "died", [5], {"error": died("client 5")}) in completions(read(path))
    assert check(path).verdict == "valid"


# -- the file ----------------------------------------------------------------------------------------------


@pytest.mark.long
def test_overwritten_only_if_run_starts(tmp_path: Path) -> None:
    path, data = tmp_path / "history", str(tmp_path / "data")
    path.write_text("x" * 100_000)
    with MasterProcess("--data-dir", data) as master:
        master.do("joinServer 0")
        assert run("joinServer 0\n", "--data-dir", data, "--history", str(path)).status == 2
        assert path.read_text() == "x" * 100_000
    run(PAIR, "--history", str(path))
    assert len(read(path)) == 6


@pytest.mark.parametrize("name", ["missing/history", ".", ""])
def test_unwritable_file(name: str, tmp_path: Path) -> None:
    result = run("joinServer 0\nnonsense\n", "--history", name and str(tmp_path / name))
    assert (result.stdout, result.status) == (b"", 2)
    assert "error" in result.stderr
    assert "nonsense" not in result.stderr
    assert "Traceback" not in result.stderr


@pytest.mark.skipif(sys.platform != "linux", reason="needs /dev/full")
def test_full_disk() -> None:
    result = run(f"{PAIR}put 5 k v\nget 5 k\n", "--history", "/dev/full")
    assert (result.stdout, result.status) == (b"k:v\n", 0)
    assert result.errors == ["warning: /dev/full: No space left on device; the history is incomplete"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("ending", "verdict"), [("", "valid"), ("putt 5 k v\n", "unknown"), ("putt 5 k v\nput 5 k v\n", "valid")]
)
def test_typos_without_a_success_are_unknown(ending: str, verdict: str, tmp_path: Path) -> None:
    run(f"joinServer 0\njoinClient 5 0\n{ending}", "--history", str(tmp_path / "history"))
    assert check(tmp_path / "history").verdict == verdict


def test_non_blocking_socket_gets_the_whole_history(tmp_path: Path) -> None:
    """The master shares the mode of an inherited socket. The put's lines are longer than the socket can hold."""
    (script := tmp_path / "script").write_text(f"{PAIR}put 5 k {'v' * 1_000_000}\n")
    reader, writer = socket.socketpair()
    writer.setblocking(False)
    with reader, subprocess.Popen(command("--history", "/dev/stdout", str(script)), stdout=writer) as master:
        writer.close()
        small_reads = iter(lambda: reader.recv(64), b"")  # slower than the master
        (history := tmp_path / "history").write_bytes(b"".join(small_reads))
    assert master.returncode == 0
    assert [line["type"] for line in read(history) if line["f"] == "put"] == ["invoke", "ok"]
