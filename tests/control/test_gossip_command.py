"""The command `gossip`, beside the servers' own gossip and under faults. tests/transcripts/ has its ordinary use."""

import json
import signal
from pathlib import Path

import pytest
from support import tiers
from support.errors import died
from support.terminal import CTRL_C, Terminal, start_cluster

from base.diagnostics import tracing
from scripts.dev.driver import MasterProcess, run, wait_until

pytestmark = pytest.mark.long

SETUP = "joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\nput 5 k v\n"


@pytest.mark.parametrize(
    ("options", "first"),
    [
        ((), ""),
        pytest.param(("--gossip-interval=0",), "", marks=pytest.mark.search),
        pytest.param(("--gossip-interval=3600",), "", marks=pytest.mark.search),
        (("--gossip-interval=0.01", "--json"), "pauseGossip\n"),
    ],
    ids=["held", "off", "running", "paused"],
)
def test_changes_no_state_of_gossip(options: tuple[str, ...], first: str, tmp_path: Path) -> None:
    (tmp_path / "script").write_text(f"{first}{SETUP}gossip 0 1\nprintStore 1\nprintStore 2\n")
    assert run("", *options, "--trace", str(tmp_path), str(tmp_path / "script")).status == 0
    names = {event.details.get("name") for event in tracing.read(tmp_path / "master.trace")}
    assert names.isdisjoint({"pause_gossip", "resume_gossip", "release_gossip"})
    learnt = [[event.name for event in tracing.read(tmp_path / f"server-{n}.trace")].count("learnt") for n in range(3)]
    assert learnt == [0, 1, 0]


@pytest.mark.parametrize(("interval", "errors"), [("3600", 1), ("0", 3)])
def test_repeated_pull_is_not_a_line_and_needs_a_replay(interval: str, errors: int) -> None:
    """Without gossip, the run's history could not explain the pull."""
    script = f"{SETUP}repeatPull 0 2\nreplayGossip\nrepeatPull 0 1\nrepeatPull 0 77\nprintStore 1\nprintStore 2\n"
    replies = [*map(json.loads, run(script, "--json", f"--gossip-interval={interval}").stdout.splitlines())]
    assert sum(reply["type"] == "error" for reply in replies) == errors
    assert [bool(reply["store"]) for reply in replies[-2:]] == [errors == 1, False]
    assert replies[-1]["line"] == SETUP.count("\n") + 2


def test_moves_several_chunks_over_a_lossy_link() -> None:
    puts = "".join(f"put 5 key{number} {'x' * 400_000}\n" for number in range(8))
    result = run(f"{SETUP}{puts}shapeConnection 0 1 40ms 5ms 30%\ngossip 0 1\nprintStore 1\n", "--gossip-interval=0")
    assert (result.stdout.count(b"\n"), result.errors) == (9, [])


@tiers.parametrize("server", ci=[0], search=[1])
def test_death_during_the_exchange(server: int, tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval=0", f"--trace={tmp_path}") as master:
        master.do(f"{SETUP}shapeConnection 0 1 60s")
        master.send("gossip 0 1")
        trace = tmp_path / "server-1.trace"
        wait_until(lambda: any(event.name == "delayed" for event in tracing.read(trace)), "a pull")
        master.signal(f"server {server}", signal.SIGKILL)
        errors = [f"gossip: {died(f'server {server}')}", f"gossip: server {server} is not running"]
        assert master.do("printStore 2") == (b"", errors)


def test_outdated_pull_is_not_resumed(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--gossip-interval=0", f"--trace={tmp_path}") as terminal:
        start_cluster(terminal)
        assert terminal.do("shapeConnection 0 1 500ms") == []
        prompts, trace = terminal.prompts(), tmp_path / "server-1.trace"
        terminal.type("gossip 0 1\r")
        wait_until(lambda: any(event.details.get("way") == "answer" for event in tracing.read(trace)), "an answer")
        terminal.type(CTRL_C)
        terminal.until_prompt(prompts + 1)
        assert terminal.do("put 5 k last") == terminal.do("gossip 0 1") == []
        assert "k:last" in terminal.do("printStore 1")
