"""Delay and loss between real processes: the output doesn't change, and every wait can be cut short.

A delay of 60 s means "forever": a test that waited for it would time out.
"""

import signal
from pathlib import Path
from random import Random

import pytest
from support.batches import PADDING, run_batched
from support.errors import died, not_running, timed_out
from support.terminal import Terminal

from base.diagnostics import tracing
from base.diagnostics.tracing import TraceEvent, read_run
from scripts.dev.driver import MasterProcess, processes, run, wait_until
from tools.report.builder import build_timeline
from tools.report.svg import draw
from tools.workload import Sizes, Workload, WorkloadPlan

NO_GOSSIP = ("--gossip-interval", "0")
TWO = "joinServer 0\njoinServer 1\n"


def events(folder: Path, process: str, name: str) -> list[TraceEvent]:
    path = folder / f"{process}.trace"
    return [event for event in tracing.read(path) if event.name == name] if path.exists() else []


def wait_until_in_flight(folder: Path, process: str) -> None:
    wait_until(lambda: events(folder, process, "delayed"), "a message in flight")


# -- output --------------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(1, 3))])
def test_shaping_does_not_change_output(seed: int) -> None:
    plan = WorkloadPlan(
        80, 4, 4, ("full", "chain", "tree")[seed], 0.5, 8, "uniform", Sizes("3-9"), 40, 15, 25, 20, seed
    )
    lines = list(Workload(plan).lines())
    plain = run("\n".join(lines), *NO_GOSSIP)
    rng = Random(seed)
    first = next(number for number, line in enumerate(lines) if line.startswith("joinClient"))
    for _ in range(12):  # also shape client links, and change shapes midway
        client, server, other = 1000 + rng.randrange(4), rng.randrange(4), rng.randrange(3)
        ends = rng.choice((f"{client} {server}", f"{server} {(server + 1 + other) % 4}"))
        shape = rng.choice(("0ms", "3ms 1ms", "4ms 4ms 30%", "1ms 40%"))
        lines.insert(rng.randrange(first + 4, len(lines)), f"shapeConnection {ends} {shape}")
    shaped = run_batched(PADDING + "\n".join(lines), *NO_GOSSIP, "--delay", "3ms", "--jitter", "2ms", "--loss", "5%")
    assert (plain.status, plain.stderr) == (0, "")
    assert (shaped.stdout, shaped.status, shaped.stderr) == (plain.stdout, 0, "")


@pytest.mark.long
def test_slow_link_kills_nobody() -> None:
    """Every message takes longer than the timeout."""
    script = TWO + "joinClient 5 0\nshapeConnection 5 0 400ms\nput 5 k v\nget 5 k\nstabilize\nprintStore 1\nget 5 k\n"
    done = run(script, *NO_GOSSIP, "--timeout", "0.3", "--delay", "400ms")
    assert (done.stdout, done.stderr) == (b"k:v\nk:v\nk:v\n", "")


@pytest.mark.long
def test_server_freezes_during_shaping() -> None:
    with MasterProcess(*NO_GOSSIP, "--delay", "5ms", "--timeout", "1") as master:
        assert master.do(TWO + "joinClient 5 1\nput 5 k v").errors == []
        master.signal("server 0", signal.SIGSTOP)
        lost = "shapeConnection: " + timed_out("server 0", 1)
        assert master.do("shapeConnection 0 1 9ms\njoinServer 2\nstabilize\nprintStore 2") == (b"k:v\n", [lost])
        assert master.do("joinServer 0\nbreakConnection 1 2").errors == []
        master.signal("server 1", signal.SIGSTOP)
        output = master.do("createConnection 1 2\nstabilize\njoinServer 1\nstabilize\nprintStore 1")
        lost = "createConnection: " + timed_out("server 1", 1)
        assert output == (b"k:v\n", [lost, "createConnection: " + not_running("server 1")])


# -- traces --------------------------------------------------------------------------------------------------


@pytest.mark.long
def test_messages_are_delayed_in_order(tmp_path: Path) -> None:
    script = TWO + "joinClient 5 0\njoinClient 6 1\n"
    for number in range(5):
        script += f"put 5 a{number} x\nput 6 b{number} y\nstabilize\n"
    shape = ("--delay", "8ms", "--jitter", "8ms", "--loss", "20%", "--seed", "1")  # this seed loses some messages
    run(script, *NO_GOSSIP, *shape, "--trace", str(tmp_path))
    delayed = lost = 0
    for caller, called in ((0, 1), (1, 0)):
        calls = {event.number: event for event in events(tmp_path, f"server-{caller}", "call")}
        arrived = [event for event in events(tmp_path, f"server-{called}", "called") if event.details["name"] == "pull"]
        due = {}
        for event in events(tmp_path, f"server-{caller}", "delayed"):
            if event.details["way"] == "call":
                due[event.details["number"]] = event.time + event.details["wait"]
        for event in arrived:
            number = event.details["number"]
            assert calls[number].details["name"] == "pull"
            assert event.time >= due[number] - 1_000_000, "the event is written a little after the wait was measured"
        numbers = [event.details["number"] for event in arrived]
        assert sorted(numbers, key=lambda number: due[number]) == numbers
        delayed += len(due)
        lost += len(events(tmp_path, f"server-{caller}", "lost"))
    assert delayed >= 10
    assert lost > 0
    timeline = build_timeline(read_run(tmp_path))
    assert len(timeline.losses) == lost
    for loss in timeline.losses:
        caller = loss.receiver if loss.answer else loss.sender
        assert timeline.events[loss.event].process == caller
        assert {timeline.processes[loss.sender], timeline.processes[loss.receiver]} == {"server 0", "server 1"}
    assert draw(timeline).count("lost</title>") == lost


@pytest.mark.long
def test_equal_seeds_lose_equal_messages(tmp_path: Path) -> None:
    def deliveries(seed: int) -> list[tuple[str, str]]:
        script = "joinServer 0\njoinClient 5 0\nshapeConnection 5 0 1ms 40%\n" + "put 5 k v\nget 5 k\n" * 8
        run(script, *NO_GOSSIP, "--seed", str(seed), "--trace", str(tmp_path))
        reported = [event for event in tracing.read(tmp_path / "client-5.trace") if event.name in ("lost", "delayed")]
        return [(event.name, event.details["way"]) for event in reported]

    first = deliveries(1)
    assert deliveries(1) == first
    assert deliveries(2) != first
    assert {"lost", "delayed"} == {name for name, _ in first}
    assert sum(name == "delayed" for name, _ in first) == 32, "each of the 32 messages arrives once"


# -- cancelled waits -----------------------------------------------------------------------------------------


def test_server_death_wakes_client(tmp_path: Path) -> None:
    with MasterProcess(*NO_GOSSIP, "--trace", str(tmp_path)) as master:
        master.do(TWO + "joinClient 5 0\ncreateConnection 5 1\nshapeConnection 5 0 60s\n")
        master.send("put 5 k v\n")
        wait_until_in_flight(tmp_path, "client-5")
        master.signal("server 0", signal.SIGKILL)
        assert master.do().errors == ["put: " + died("server 0")]
        assert master.do("printStore 1\n").stdout == b"k:v\n"


@pytest.mark.long
def test_server_death_wakes_stabilize(tmp_path: Path) -> None:
    with MasterProcess(*NO_GOSSIP, "--trace", str(tmp_path)) as master:
        master.do(TWO + "joinServer 2\njoinClient 5 0\nshapeConnection 0 1 60s\nshapeConnection 1 2 60s\nput 5 k v\n")
        master.send("stabilize\n")
        wait_until(
            lambda: events(tmp_path, "server-0", "delayed") or events(tmp_path, "server-1", "delayed"), "a message"
        )
        master.signal("server 1", signal.SIGKILL)
        assert master.do().errors == ["stabilize: " + died("server 1")]
        assert master.do("printStore 2\n").stdout == b"k:v\n"


@pytest.mark.long
def test_master_death_wakes_client(tmp_path: Path) -> None:
    with MasterProcess(*NO_GOSSIP, "--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0\nshapeConnection 5 0 60s\n")
        pids = master.pids()
        master.send("put 5 k v\n")
        wait_until_in_flight(tmp_path, "client-5")
        master.process.kill()
        wait_until(lambda: not any(Path(f"/proc/{pid}/comm").exists() for pid in pids.values()), "all to end")


@pytest.mark.long
def test_next_command_cancels_interrupted_put(tmp_path: Path) -> None:
    with Terminal(tmp_path, *NO_GOSSIP, "--trace", str(tmp_path / "trace")) as terminal:
        for line in ("joinServer 0", "joinClient 5 0", "put 5 k v", "shapeConnection 5 0 60s"):
            assert terminal.do(line) == []
        count = terminal.prompts()
        terminal.type("put 5 k w\r")
        wait_until_in_flight(tmp_path / "trace", "client-5")
        terminal.type("\x03")
        terminal.until_prompt(count + 1)
        assert terminal.do("breakConnection 5 0") == []
        assert terminal.do("shapeConnection 0 5 0ms") == []
        assert terminal.do("createConnection 5 0") == []
        assert terminal.do("get 5 k") == ["k:v"], "the call had not left the client"
        assert "client 5" in processes(terminal.find_run())
