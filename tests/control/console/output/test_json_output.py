"""`--json`: one reply per line, events in between, and everything valid under docs/json.schema.json."""

import json
import os
import re
import select
import signal
import subprocess
from collections.abc import Callable, Iterator
from itertools import product
from pathlib import Path
from random import Random
from typing import Any, get_args

import jsonschema
import pytest
from support import tiers
from support.batches import PADDING, run_batched
from support.errors import died, not_running, timed_out
from support.programs import SCHEMA, commands_of, errors_of, objects_of, stdout_of

from base.diagnostics.tracing import read_run
from control.language.grammar import ALL_COMMANDS, InspectionName
from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, command, processes, run, run_directory, wait_until
from scripts.dev.random_scripts import random_script
from tools.report.builder import build_timeline


class JsonMaster:
    """A master that is fed line by line."""

    def __init__(self, *options: str) -> None:
        self.driver = MasterProcess("--json", *options)
        self._rest = b""
        self._output = b""
        self.header = self.next()

    def next(self) -> dict[str, Any]:
        """Read the next object."""
        stdout = self.driver.process.stdout
        assert stdout is not None
        while b"\n" not in self._rest:
            assert select.select([stdout], [], [], LIMIT_SECONDS)[0], "no object"
            chunk = os.read(stdout.fileno(), 1 << 20)
            assert chunk, "the master has ended"
            self._rest += chunk
            self._output += chunk
        line, _, self._rest = self._rest.partition(b"\n")
        message: dict[str, Any] = json.loads(line)
        return message

    def do(self, line: str | bytes) -> list[dict[str, Any]]:
        """Send a line, and return any events followed by its reply."""
        self.driver.send(line)
        objects = [self.next()]
        while objects[-1]["type"] in ("died", "warning"):
            objects.append(self.next())
        return objects

    def end(self) -> tuple[list[dict[str, Any]], int]:
        """Stop the master. Return all objects, validated against the schema, and the exit status."""
        with self.driver:
            status = self.driver.end()
        assert self._rest == b""
        return objects_of(self._output), status


def run_json(line: str, *options: str) -> list[dict[str, Any]]:
    """Pipe a script into a master, and return its objects without times and timestamps."""
    result = run(line, "--json", "--gossip-interval", "0", *options)
    assert result.stderr == ""
    return [without_times(message) for message in objects_of(result.stdout)]


def without_times(message: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in message.items() if name not in ("time", "took", "timestamp", "timestamps")}


def ok(line: int, text: str, **more: Any) -> dict[str, Any]:
    name, *words = text.split(" ")
    ids = [int(word) for word in words[: 1 if name in ("put", "get") else 2]]
    key = {"key": words[1]} if name in ("put", "get") else {}
    return {"type": "ok", "line": line, "text": text, "f": name, "ids": ids, **key, **more}


def test_example() -> None:
    script = (
        "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 colour red\nstabilize\nbreakConnection 0 1\n"
        "put 5 colour blue\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 colour\nget 5 shape\n"
        "createConnection 0 1\nstabilize\nget 5 colour\nprintStore 1\n"
    )
    header, *objects = run_json(script)
    assert (header["type"], header["json"]) == ("run", 1) and "trace" not in header
    bound = "Client 5 wrote colour = blue in line 7. It must never read an older value"
    why = [
        f"{bound} (Read Your Writes).",
        "Server 1 had red, written by client 5 in line 4. That write has an earlier timestamp, "
        "so the client must not read it.",
        "At that moment, server 0 could have answered, but the client was not connected to it.",
        "Server 0 had the write. A network partition separated server 1 from that server.",
    ]
    more: dict[int, dict[str, Any]] = {
        4: {"server": 0},
        7: {"server": 0},
        10: {"answer": "ERR_DEP", "why": why},
        11: {"answer": "ERR_KEY", "server": 1},
        14: {"value": "blue", "server": 1},
        15: {"store": [["colour", "blue"]], "server": 1},
    }
    lines = script.splitlines()
    assert objects == [ok(number, line, **more.get(number, {})) for number, line in enumerate(lines, 1)]


def test_one_reply_per_line() -> None:
    script = "\n# a comment \njoinServer 0\r\n  printStore\t0 \nnonsense\nget 5\nget x k\njoinServer 0\nstatus 5\nhelp"
    _, *objects = run_json(script)
    assert [(message["line"], message["type"], message["text"]) for message in objects] == [
        (1, "skipped", ""),
        (2, "skipped", "# a comment"),
        (3, "ok", "joinServer 0"),
        (4, "ok", "printStore\t0"),
        (5, "error", "nonsense"),
        (6, "error", "get 5"),
        (7, "error", "get x k"),
        (8, "error", "joinServer 0"),
        (9, "error", "status 5"),
        (10, "error", "help"),
    ]
    assert [(message.get("f"), message["error"]) for message in objects[4:]] == [
        (None, "unknown command: nonsense"),
        (None, "get: wrong number of arguments; usage: get clientId key"),
        (None, "get: not an id: x (an id is a number of 1 to 18 digits)"),
        ("joinServer", "server 0 is already running"),
        (None, "status: wrong number of arguments; usage: status"),
        (None, "unknown command: help; it works only at the interactive prompt"),
    ]


def every_request() -> Iterator[str]:
    """Yield each command with arguments that fit and that don't, as a line and as an object."""
    for name in (*ALL_COMMANDS, *get_args(InspectionName)):
        for arguments in ("", "0", "9", "x", "0 1", "9 0", "0 k", "5 k", "5 k v", "0 1 0ms"):
            yield f"{name} {arguments}"
        for ids, more in product(([], [0], [9], [1, 0]), ({}, {"key": "k"}, {"line": False})):
            yield json.dumps({"f": name, "ids": ids, **more})


@pytest.mark.long
@tiers.parametrize("interval", ci=["3600"], search=["0"])
def test_every_request_gets_one_reply(interval: str) -> None:
    """A comment follows each request, so a reply too many or too few shifts all later ones."""
    requests = ["joinServer 1", "joinClient 5 1", "repeatPull 0 1", *every_request(), "{", "\x00"]
    result = run("".join(f"{line}\n#\n" for line in requests), "--json", f"--gossip-interval={interval}")
    _, *replies = objects_of(result.stdout)
    assert [reply["type"] == "skipped" for reply in replies] == [False, True] * len(requests)
    assert {reply["type"] for reply in replies} == {"ok", "error", "skipped", "snapshot", "gossip"}
    assert [replies[4][name] for name in ("type", "line", "f")] == ["error", 0, "repeatPull"]
    assert all("line" in reply for reply in replies if reply["type"] == "error")  # or it would concern the whole run


@pytest.mark.long
def test_oversized_line_has_no_text() -> None:
    result = run(b"x" * (70 << 20) + b"\njoinServer 0\n", "--json")
    _, long, after = objects_of(result.stdout)
    assert (long["type"], long["line"], long["text"]) == ("error", 1, "")
    assert "longer than" in long["error"]
    assert (after["type"], after["line"]) == ("ok", 2)


def test_status() -> None:
    _, empty, *_, status = run_json(
        "status\njoinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\nput 5 k v\nbreakConnection 1 2\n"
        "breakConnection 0 2\nkillServer 1\nstatus"
    )
    assert empty["status"] == {"servers": [], "partitions": [], "clients": []}
    message = status["status"]
    pids = [item.pop("pid") for item in (message["servers"][0], message["servers"][2], message["clients"][0])]
    assert len(set(pids)) == 3
    assert message == {
        "servers": [
            {"id": 0, "state": "up", "links": [], "lacks": {"here": 0, "elsewhere": 0}},
            {"id": 1, "state": "killed"},
            {"id": 2, "state": "up", "links": [], "lacks": {"here": 0, "elsewhere": 1}},
        ],
        "partitions": [[0], [2]],
        "clients": [{"id": 5, "state": "up", "connections": [0]}],
    }


def test_shapes() -> None:
    script = (
        "joinServer 0\njoinServer 1\njoinClient 5 0\nshapeConnection 5 0 3ms 1ms\nshapeConnection 0 1 2ms 1\nstatus"
    )
    *_, shaped, wrong, status = run_json(script, "--delay", "4ms", "--loss", "2%")
    assert shaped == ok(4, "shapeConnection 5 0 3ms 1ms", shape="3ms 1ms")
    assert (wrong["type"], wrong["line"]) == ("error", 5)
    assert status["status"]["shape"] == "4ms 2%"
    assert status["status"]["shapes"] == [{"ids": [0, 5], "shape": "3ms 1ms"}]


def test_status_needs_json() -> None:
    result = run("status")
    advice = "it works only at the interactive prompt"
    assert (result.stdout, result.errors) == (b"", [f"error: line 1: unknown command: status; {advice}"])


@pytest.mark.long
def test_bytes_match_history(tmp_path: Path) -> None:
    key, value = b"\xff\xc3k", b"\xe9 gr\xc3\xbcn \x00\x7f"
    script = b"joinServer 0\njoinClient 5 0\nput 5 %s %s\nget 5 %s\nprintStore 0\n# \xfe\n" % (key, value, key)
    result = run(script, "--json", "--history", str(tmp_path / "history"))
    *_, put, get, store, comment = objects_of(result.stdout)
    history = [json.loads(line) for line in (tmp_path / "history").read_text().splitlines()]
    stored = next(line["value"] for line in history if line.get("f") == "put")
    assert [get["key"], get["value"]] == stored == store["store"][0]
    assert get["value"].encode("utf-8", "surrogateescape") == value
    assert put["text"].encode("utf-8", "surrogateescape") == b"put 5 %s %s" % (key, value)
    assert comment["text"] == "# \udcfe"


def test_file_names_and_line_numbers(tmp_path: Path) -> None:
    first, second = tmp_path / "first", tmp_path / "second"
    first.write_text("joinServer 0\nkillServer 7\n")
    second.write_text("printStore 0\nnonsense")
    result = run("", "--json", str(first), str(second))
    _, *objects = objects_of(result.stdout)
    assert [(message["file"], message["line"], message["type"]) for message in objects] == [
        (str(first), 1, "ok"),
        (str(first), 2, "error"),
        (str(second), 1, "ok"),
        (str(second), 2, "error"),
    ]
    assert result.status == 1


@pytest.mark.long
def test_deaths_and_uncertain_put() -> None:
    master = JsonMaster("--timeout", "3", "--gossip-interval", "0")
    for line in ("joinServer 0", "joinServer 1", "joinServer 2", "joinClient 5 0", "joinClient 6 1", "put 5 a 1"):
        master.do(line)
    master.driver.signal("server 2", signal.SIGKILL)
    death, listed = master.do("printStore 1")
    assert without_times(death) == {"type": "died", "line": 7, "ids": [2], "error": died("server 2")}
    assert (listed["type"], listed["store"]) == ("ok", [])
    master.driver.signal("server 0", signal.SIGSTOP)
    death, put = master.do("put 5 a 2")
    assert without_times(death) == {
        "type": "died",
        "line": 8,
        "ids": [0],
        "error": timed_out("server 0", 3),
    }
    why = "uncertain: the server was lost before it answered; the value may still appear later"
    assert (put["type"], put["error"], put["key"]) == ("uncertain", why, "a")
    assert type(put["timestamp"]) is int
    master.driver.signal("client 6", signal.SIGKILL)
    death, get = master.do("get 6 a")
    assert (death["ids"], get["error"]) == ([6], not_running("client 6"))
    (status,) = master.do("status")
    assert status["status"]["clients"][1] == {"id": 6, "state": "died", "connections": []}
    _, exit_status = master.end()
    assert exit_status == 1


def test_corruption_is_a_warning(tmp_path: Path) -> None:
    run("joinServer 0\njoinClient 5 0\nput 5 k v\nput 5 l w\n", "--data-dir", str(tmp_path))
    log = tmp_path / "server-0" / "log.0"
    data = bytearray(log.read_bytes())
    data[len(data) // 2] ^= 0xFF
    log.write_bytes(data)
    result = run("joinServer 0\n", "--json", "--data-dir", str(tmp_path))
    _, warning, joined = objects_of(result.stdout)
    assert (warning["type"], warning["line"]) == ("warning", 1) and "set aside" in warning["error"]
    assert (joined["type"], result.status, result.stderr) == ("ok", 0, "")


@pytest.mark.long
def test_why_names_another_source(tmp_path: Path) -> None:
    (fill := tmp_path / "a: b").write_text("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\n")
    (read := tmp_path / "read").write_text("joinClient 5 1\nget 5 k\n")
    *_, get = run_json("killServer 0\n", str(fill), "-", str(read))
    assert f" in line 4 of {fill}. " in get["why"][0]
    assert get["why"][-1].endswith(" (line 1 of standard input).")


LESSONS = sorted(set((ROOT / "examples").glob("*.txt")) - {ROOT / "examples" / "8-rumours.txt"})
"""All but the one with a hundred servers, whose trace takes long to read."""


@pytest.mark.long
@tiers.parametrize("lesson", ci=LESSONS[1::5], search=LESSONS, ids=lambda path: path.stem)
def test_why_matches_report_in_lessons(lesson: Path, tmp_path: Path) -> None:
    trace = tmp_path / "trace"
    result = run("", "--json", "--gossip-interval", "0", "--trace", str(trace), str(lesson))
    live = {message["line"]: message["why"] for message in objects_of(result.stdout) if "why" in message}
    timeline = build_timeline(read_run(trace))
    reported = {int(done.where.split()[-1]): done.why for done in timeline.operations if done.outcome == "ERR_DEP"}
    assert live == reported


@pytest.mark.long
@tiers.parametrize("seed", ci=[0], search=range(3))
def test_matches_plain_output(seed: int) -> None:
    lines = [b""] * len(PADDING) + [line.rstrip(b"\r\n") for line in random_script(Random(seed), 120)]
    script = b"\n".join(lines)
    plain = run(script, "--gossip-interval", "0")
    piped = run_batched(script, "--gossip-interval", "0", "--json")
    objects = objects_of(piped.stdout)
    assert [message["line"] for message in commands_of(objects)] == list(range(1, len(lines) + 1))
    assert (stdout_of(objects), errors_of(objects), piped.status) == (plain.stdout, plain.errors, plain.status)
    master = JsonMaster("--gossip-interval", "0")
    one_by_one = [message for line in lines for message in master.do(line)]
    _, status = master.end()
    assert (list(map(without_times, one_by_one)), status) == (list(map(without_times, objects[1:])), plain.status)


@pytest.mark.long
def test_commands_are_batched(tmp_path: Path) -> None:
    lines = [f"joinServer {server}" for server in range(2)] + [
        f"joinClient {10 + item} {item % 2}" for item in range(4)
    ]
    for number in range(400):
        lines += [f"put {10 + number % 4} k{number % 20} v{number}", f"get {10 + number % 4} k{number % 20}"]
    result = run("\n".join(lines), "--json", "--trace", str(tmp_path / "trace"))
    assert len(commands_of(objects_of(result.stdout))) == len(lines)
    batches = [event for event in read_run(tmp_path / "trace")["master"] if event.name == "group"]
    assert sum(len(event.details["commands"]) for event in batches) > 600


def test_record_is_temporary() -> None:
    master = JsonMaster("--record")
    master.do("joinServer 0")
    master.do("joinClient 5 0")
    master.do("put 5 k v")
    trace, history = Path(master.header["trace"]), Path(master.header["history"])
    assert set(read_run(trace)) == {"master", "server 0", "client 5"}
    assert [json.loads(line)["type"] for line in history.read_text().splitlines()[1:]] == ["invoke", "ok"] * 3
    master.end()
    assert not trace.exists() and not history.exists()


def test_explicit_trace_and_history_stay(tmp_path: Path) -> None:
    options = ("--trace", str(tmp_path / "trace"), "--history", str(tmp_path / "history"), "--record")
    header, *_ = run_json("joinServer 0", *options)
    assert (header["trace"], header["history"]) == (str(tmp_path / "trace"), str(tmp_path / "history"))
    assert {path.name for path in (tmp_path / "trace").iterdir()} == {"master.trace", "server-0.trace"}
    assert (tmp_path / "history").exists()


@pytest.mark.long
def test_no_prompt_on_terminal() -> None:
    inside, outside = os.openpty()
    master = subprocess.Popen(command("--json"), stdin=outside, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    os.close(outside)
    os.write(inside, b"joinServer 0\n\x04")
    stdout, stderr = master.communicate(timeout=LIMIT_SECONDS)
    os.close(inside)
    assert [message["type"] for message in objects_of(stdout)] == ["run", "ok"]
    assert (stderr, master.returncode) == (b"", 0)


@pytest.mark.long
def test_unreadable_input(tmp_path: Path) -> None:
    with open(tmp_path / "written", "wb") as unreadable:
        done = subprocess.run(command("--json"), stdin=unreadable, capture_output=True, check=False)
    _, failure = objects_of(done.stdout)
    assert without_times(failure) == {"type": "error", "error": "standard input: Bad file descriptor"}
    assert (done.returncode, done.stderr) == (1, b"")


def assert_clean_exit(end: Callable[[subprocess.Popen[bytes]], object], *, status: int) -> None:
    """Start a run and stop it with *end*. It must exit silently and leave nothing behind."""
    master = subprocess.Popen(
        command("--json", "--record"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )
    assert master.stdin and master.stdout and master.stderr
    master.stdin.write(b"joinServer 0\n")
    master.stdin.flush()
    master.stdout.readline()
    assert b'"ok"' in master.stdout.readline()
    directory = run_directory(master.pid)
    assert directory is not None and len(processes(directory)) == 3
    end(master)
    assert master.wait(LIMIT_SECONDS) == status
    wait_until(lambda: not processes(directory) and not directory.exists(), "the end of the run")
    assert master.stderr.read() == b""
    for stream in (master.stdin, master.stdout, master.stderr):
        try:
            stream.close()
        except BrokenPipeError:
            pass  # the master has exited


@pytest.mark.long
def test_sigint() -> None:
    assert_clean_exit(lambda master: master.send_signal(signal.SIGINT), status=130)


@pytest.mark.long
def test_sigkill() -> None:
    assert_clean_exit(lambda master: master.kill(), status=-signal.SIGKILL)


@pytest.mark.long
def test_closed_stdout() -> None:
    def end(master: subprocess.Popen[bytes]) -> None:
        assert master.stdin and master.stdout
        master.stdout.close()
        master.stdin.write(b"printStore 0\n")
        master.stdin.flush()

    assert_clean_exit(end, status=128 + signal.SIGPIPE)


GET_REPLY = {"type": "ok", "line": 1, "text": "get 5 k", "f": "get", "ids": [5], "key": "k", "time": 1, "took": 1}
INVALID = [
    GET_REPLY,
    {**GET_REPLY, "value": "v"},
    {**GET_REPLY, "answer": "ERR_DEP"},
    {**GET_REPLY, "answer": "ERR_KEY", "value": "v", "server": 0, "timestamp": 1},
    {**GET_REPLY, "f": "put", "value": "v", "server": 0, "timestamp": 1},
    {**GET_REPLY, "answer": "ERR_KEY", "server": 0, "more": 1},
    {"type": "error", "time": 1, "took": 1},
    {"type": "died", "error": "x", "time": 1},
    {"type": "nonsense"},
    {},
]


@pytest.mark.parametrize("wrong", INVALID, ids=str)
def test_schema_rejects_invalid_objects(wrong: dict[str, Any]) -> None:
    validator = jsonschema.Draft202012Validator(SCHEMA)
    assert not validator.is_valid(wrong)
    assert validator.is_valid({**GET_REPLY, "answer": "ERR_KEY", "server": 0})


def test_all_fields_are_documented() -> None:
    jsonschema.Draft202012Validator.check_schema(SCHEMA)
    page = (ROOT / "docs" / "json.md").read_text()
    assert set(field_names(SCHEMA)) - set(re.findall(r"`(\w+)`", page)) == set()


def field_names(schema: Any) -> Iterator[str]:
    """Yield the names of all properties in a schema, at any depth."""
    if isinstance(schema, dict):
        yield from schema.get("properties", {})
        for part in schema.values():
            yield from field_names(part)


def test_commands_as_objects() -> None:
    page = (ROOT / "docs" / "json.md").read_text()
    example = page.partition("```json\n")[2].partition("```")[0]
    more = '{"f": \n{"f": "put", "ids": [5], "key": "", "value": ""}\nprintStore 0\n{"f": "snapshot", "ids": [0]}'
    result = run(example + more, "--json")
    *_, get, invalid, put, store, snapshot = objects_of(result.stdout)
    assert (get["key"], get["value"]) == ("two words", " first\nsecond \udcff")
    assert (invalid["type"], invalid["line"]) == ("error", 5)
    assert put["key"] == ""
    assert store["store"] == [["", ""], [get["key"], get["value"]]]
    assert ["", "", put["timestamp"], 0] in snapshot["stores"][0]["entries"]
