"""Batches that span createConnection and breakConnection give the results of --no-pipeline, whatever fails.

A traced run has no such batches, so these tests find them in the history, or act from inside a server.
"""

import json
import re
import signal
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support import forking, tiers
from support.batches import PADDING
from support.sync_journal import MASTER

from checking.history.verdict import check
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, Result, run

pytestmark = pytest.mark.long

SERVERS, CLIENTS = range(4), range(10, 15)

START = "".join(f"joinServer {server}\n" for server in SERVERS) + "".join(
    f"joinClient {client} {client % 3}\n" for client in CLIENTS
)

PATIENT = "--timeout=2000"
"""A batch that waits for a timeout then fails its test."""


def spanned_changes(history: Path) -> int:
    """Count the changes of connections that began while an earlier command was in flight."""
    entries = map(json.loads, history.read_text().splitlines()[1:])
    return sum(
        before["type"] == entry["type"] == "invoke" and entry["f"].endswith("Connection")
        for before, entry in pairwise(entries)
    )


# -- random scripts ----------------------------------------------------------------------------------------

FAILING = (
    "createConnection 10 99",
    "breakConnection 10 11",
    "createConnection 1 1",
    "breakConnection 1",
    "createConnection 10 one",
    "get 99 k",
    "joinClient 20 99",
)


def random_lines(rng: Random) -> Iterator[str]:
    """Yield a script whose mix of commands is random too. Some lines fail because of earlier kills and cuts."""
    rare = rng.choice((0.2, 1, 3))
    weights = {"put": 40, "get": 40, "comment": 1}
    weights |= {kind: rng.choice((1, 8, 30)) for kind in ("move", "link")} | {"client": rng.choice((0, 1, 6))}
    weights |= {"kill": rare / 3, "join": rare, "print": rare, "stabilize": rare, "gossip": rare, "fail": rare}
    keys = rng.choice((3, 40))
    for number, kind in enumerate(rng.choices([*weights], [*weights.values()], k=500)):
        client, (server, other), key = rng.choice(CLIENTS), rng.sample(SERVERS, 2), f"k{rng.randrange(keys)}"
        change = rng.choice(("createConnection", "breakConnection", " BREAKCONNECTION\t"))
        move = [f"{'create' if one == server else 'break'}Connection {client} {one}" for one in SERVERS]
        yield from {
            "put": [f"put {client} {key} v{number}"],
            "get": [f"get {client} {key}"],
            "comment": ["", "# breakConnection 0 1"],
            "move": rng.sample(move, len(move)),
            "link": [f"{change} {server} {other}"],
            "client": [f"{change} {server} {client}"],
            "kill": [f"killServer {server}"],
            "join": [f"joinServer {server}"],
            "print": [f"printStore {server}"],
            "stabilize": ["stabilize"],
            "gossip": [f"gossip {server} {other}"],
            "fail": [rng.choice(FAILING)],
        }[kind]
    yield from (f"put {client} clock-of-{client} v" for client in CLIENTS)
    yield "stabilize"  # shows the links
    yield from (f"printStore {server}" for server in SERVERS)


def comparable(output: bytes) -> list[Any]:
    """Parse JSON lines. Drop what differs between any two runs, and replace timestamps and incarnations by ranks."""
    text = re.sub(r'"(time|took|pid)": \d+', r'"\1": 0', output.decode())
    text = with_ranks(text, r'(?<="timestamp": )\d{16,}')
    text = with_ranks(text, r"\d{16,}")  # apart, since a random offset decides their order among the timestamps
    return [json.loads(line) for line in text.splitlines()]


def with_ranks(text: str, pattern: str) -> str:
    ranks = {number: str(rank) for rank, number in enumerate(sorted(set(re.findall(pattern, text)), key=int))}
    return re.sub(pattern, lambda number: ranks[number[0]], text)


def stored(folder: Path) -> list[tuple[int, str, str, list[tuple[int, int]]]]:
    """Return every persisted sibling with its server and its clock, which has a count for each incarnation."""
    script = "".join(f"joinServer {server}\nversions {server}\n" for server in SERVERS)
    result = run(script, "--json", "--gossip-interval=0", f"--data-dir={folder}", "--fsync=never")
    assert (result.stderr, result.status) == ("", 0)
    return [
        (reply["ids"][0], one["key"], one["value"], sorted((server, count) for server, _, count in one["clock"]))
        for reply in map(json.loads, result.stdout.splitlines())
        for one in reply.get("versions", ())
    ]


@tiers.parametrize("mode", ci=["plain", "history"], search=["json"])
def test_random_scripts_match_no_pipeline(mode: str, pytestconfig: pytest.Config, tmp_path: Path) -> None:
    """Every other run has a low limit on answers, so that servers abort."""
    spanned = 0
    for seed in range(max(2, pytestconfig.getoption("--seeds") // 3)):
        lines = [*random_lines(Random(f"{mode} {seed}"))]
        if mode == "json":
            lines += ["status", *(f"versions {node}" for node in (*SERVERS, *CLIENTS))]
        folder = tmp_path / str(seed)
        folder.mkdir()
        script, history = folder / "script", folder / "history"
        script.write_text(PADDING + START + "\n".join(lines))
        options = [PATIENT, "--fsync=never", str(script), *["--json"] * (mode == "json")]
        serial = run("", "--no-pipeline", f"--data-dir={folder / 'serial'}", *options)
        options += [f"--history={history}"] * (mode == "history") + ["--batch-limit=400"] * (seed % 2)
        batched = run("", f"--data-dir={folder / 'batched'}", *options)
        if mode == "json":
            batched, serial = (one._replace(stdout=comparable(one.stdout)) for one in (batched, serial))
        assert batched == serial, seed
        assert stored(folder / "batched") == stored(folder / "serial"), seed
        if mode == "history":
            assert check(history).verdict == "valid", seed
            spanned += spanned_changes(history)
    assert mode != "history" or spanned > 100


@pytest.mark.parametrize("option", ["--gossip-interval=0.01", "--trace={folder}/trace"])
def test_no_batch_spans_a_change_that_could_be_seen(option: str, tmp_path: Path) -> None:
    script = PADDING + START + "put 10 a 1\nput 11 a 2\nbreakConnection 0 1\nput 10 a 3\nput 11 a 4\n"
    assert run(script, option.format(folder=tmp_path), f"--history={tmp_path}/history") == (b"", "", 0)
    assert spanned_changes(tmp_path / "history") == 0


def test_move_to_a_shaped_connection_is_not_batched(tmp_path: Path) -> None:
    moves = "put 10 a 1\nput 10 a 2\ncreateConnection 10 0\nbreakConnection 10 1\nput 10 a 3\nput 10 a 4\n"
    script = f"{PADDING}{START}shapeConnection 10 0 1ms\n{moves}"
    assert run(script, "--gossip-interval=0", f"--history={tmp_path}/history") == (b"", "", 0)
    assert spanned_changes(tmp_path / "history") == 0


# -- failures ----------------------------------------------------------------------------------------------


def tour(rounds: int) -> str:
    """Return commands in which clients 10 and 11 go round servers 0 to 2. Each put has a key of its own."""
    lines: list[str] = []
    for number in range(2 * rounds):
        client = 10 + number % 2
        old = (client + number // 2) % 3
        lines += [f"put {client} k{number:04} v", f"get {client} k{max(0, number - 3):04}"]
        lines += [f"createConnection {client} {(old + 1) % 3}", f"breakConnection {client} {old}"]
    return "\n".join(lines) + "\n"


FAULTY_SERVER = """
import itertools, os, signal, time
master_pid, calls = os.getpid(), itertools.count(1)
def method(self, *args, method=server.Server.exposed_{method}):
    result = method(self, *args)
    if {condition}:
        {action}
    return result
server.Server.exposed_{method} = method
sys.exit(master.main())
"""


def run_with_fault(script: Path, condition: str, action: str, *options: str, method: str = "prepare_batch") -> Result:
    """Run a script in which a server takes an *action* just before it replies to a call of a batch."""
    program = MASTER + FAULTY_SERVER.format(method=method, condition=condition, action=action)
    with script.open("rb") as stdin:
        command = [sys.executable, "-c", program, *options]
        done = forking.run(command, stdin=stdin, capture_output=True, timeout=LIMIT_SECONDS)
    return Result(done.stdout, done.stderr.decode(), done.returncode)


def run_frozen(victim: str, script: str, *options: str) -> tuple[bytes, list[tuple[int, str]]]:
    """Freeze a process after the joins, and return the output and the numbered errors of a script."""
    with MasterProcess("--gossip-interval=0", "--timeout=1", *options) as master:
        assert master.do(PADDING + START).errors == []
        master.signal(victim, signal.SIGSTOP)
        output = master.do(script)
        return output.stdout, [*zip(master.numbers, output.errors, strict=True)]


@pytest.mark.parametrize(
    ("victim", "use"),
    [
        ("server 3", "createConnection 12 3\nbreakConnection 12 0\nget 12 a"),
        ("server 3", "breakConnection 3 0\ncreateConnection 3 0"),
        ("client 12", "createConnection 12 0\ncreateConnection 12 3\nget 12 a"),
    ],
    ids=["a move's server", "an end of a link", "a client that moves"],
)
def test_frozen_process_fails_the_line_that_first_uses_it(victim: str, use: str, tmp_path: Path) -> None:
    script = f"{tour(3)}breakConnection 0 1\n{use}\n{tour(3)}"
    stdout, errors = run_frozen(victim, script, f"--history={tmp_path}/history")
    assert (stdout, errors) == run_frozen(victim, script, "--no-pipeline")
    assert errors and spanned_changes(tmp_path / "history")
    assert check(tmp_path / "history").verdict == "valid"


def without_gaps(writes: list[tuple[int, str, str, list[tuple[int, int]]]]) -> list[object]:
    """Replace each entry of a clock by its rank, which keeps the order. Servers skip the dots of such a batch."""
    entries = sorted({entry for *_, clock in writes for entry in clock})
    return [(*write, [(entry[0], entries.index(entry)) for entry in clock]) for *write, clock in writes]


@pytest.mark.parametrize("moment", ["next(calls) == 2", "self._peer.batches.latest.is_logged"])
def test_server_that_crashes_midway_has_executed_nothing(moment: str, tmp_path: Path) -> None:
    """Its replies have reached other servers through the clients' clocks. The result is that of an earlier kill."""
    script, history = tmp_path / "script", tmp_path / "history"
    script.write_text(PADDING + START + tour(12))
    options = (PATIENT, f"--history={history}", f"--data-dir={tmp_path / 'crashed'}")
    crashed = run_with_fault(script, f"self._options.server == 0 and {moment}", "os._exit(1)", *options)
    death, *errors = crashed.errors
    assert death.endswith("put: server 0 died")
    with_kill = tour(12).replace("put 11 k0003", "killServer 0\nput 11 k0003")  # the first command that uses it
    killed = run(
        PADDING[1:] + START + with_kill, "--no-pipeline", f"--data-dir={tmp_path / 'killed'}", "--gossip-interval=0"
    )
    assert (crashed.stdout, errors) == (killed.stdout, killed.errors)
    assert without_gaps(stored(tmp_path / "crashed")) == without_gaps(stored(tmp_path / "killed"))
    assert check(history).verdict == "valid"


@pytest.mark.parametrize(
    ("method", "moment", "survives"),
    [
        ("prepare_batch", "next(calls) == 3", False),
        ("prepare_batch", "self._peer.batches.latest.is_logged", False),
        ("commit_batch", "True", True),
    ],
    ids=["decided in part", "logged", "committed on one server"],
)
def test_ctrl_c_leaves_a_prefix_of_the_puts(method: str, moment: str, survives: bool, tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_text(f"{PADDING}{START}put 10 before v\nprintStore 3\n{tour(12)}")
    interrupt = "os.kill(master_pid, signal.SIGINT); time.sleep(2000)"
    options = (PATIENT, f"--data-dir={tmp_path / 'data'}", f"--history={tmp_path / 'history'}")
    result = run_with_fault(script, f"self._options.server == 0 and {moment}", interrupt, *options, method=method)
    assert result == (b"", "", 128 + signal.SIGINT)
    puts = [f"k{number:04}" for number in range(24 if survives else 0)]
    assert sorted(key for _, key, _, _ in stored(tmp_path / "data")) == ["before", *puts]
    assert check(tmp_path / "history").verdict == "valid"


def test_killed_master_leaves_stores_that_converge(tmp_path: Path) -> None:
    """Server 0 has logged puts whose clocks count puts that no log has."""
    script, data = tmp_path / "script", f"--data-dir={tmp_path / 'data'}"
    script.write_text(PADDING + START + re.sub(r"k\d+", "k", tour(12)))
    condition = "self._peer.batches.latest.is_logged"
    killed = run_with_fault(script, condition, "os.kill(master_pid, signal.SIGKILL); time.sleep(2000)", data)
    assert killed.status == -signal.SIGKILL
    for client in (10, 11, 12):
        result = run(f"{START}put {client} k new{client}\nstabilize\nprintStore 3\n", data)
        assert result == (b"k:new%d\n" % client, "", 0)


def test_abort_ends_the_waits_of_other_servers() -> None:
    """Server 1 aborts, so client 10 never comes to server 2, where client 11 waits for it."""
    commands = "put 10 k long\nget 10 k\ncreateConnection 10 2\nbreakConnection 10 1\nput 10 k new\nget 11 k\n"
    assert run(PADDING + START + commands, PATIENT, "--batch-limit=0", "--gossip-interval=0") == (
        b"k:long\nk:new\n",
        "",
        0,
    )


def test_client_with_many_slow_stays_is_not_killed(tmp_path: Path) -> None:
    """Each server answers well within the timeout, but all stays together take longer than a client may.

    So the client must abort each batch after its first stay. That is asserted too, since a client that goes on is not
    always killed: the master's timeout stands still while the master is stalled.
    """
    script, history, stays = tmp_path / "script", tmp_path / "history", tmp_path / "stays"
    script.write_text(PADDING + START + "".join(line for line in tour(12).splitlines(True) if " 10 " in line))
    record_and_sleep = f"with open({str(stays)!r}, 'a') as file: print(args[0], file=file); time.sleep(0.3)"
    result = run_with_fault(script, "True", record_and_sleep, "--timeout=1", f"--history={history}")
    batch_ids = stays.read_text().split()
    assert len(batch_ids) == len(set(batch_ids))
    assert spanned_changes(history)
    assert result == run(script.read_text(), "--no-pipeline")
