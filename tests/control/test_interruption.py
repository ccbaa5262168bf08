"""Ctrl-C while a command waits for a stopped process: messages are accurate, and nothing is left half done.

The timeout is a day, so that only Ctrl-C ends a wait.
"""

import fcntl
import os
import re
import signal
import sys
from collections import Counter
from pathlib import Path

import pytest
from support import tiers
from support.sources import copy_sources, edit
from support.terminal import Terminal

from scripts.dev.driver import processes, send_signal, state, titles, wait_until

CTRL_C = "\x03"
NOT_STARTED = "gave up waiting; {} was not started"
DONE = "(the command completed anyway)"
MAY_BE = "gave up waiting; it may still take effect"
GAVE_UP = "gave up waiting"


class PromptCluster:
    """Servers 0 and 1, client 5 at 0, client 6 at 1, and a server 2 that was killed."""

    def __init__(self, terminal: Terminal) -> None:
        self.terminal = terminal
        for line in (
            *("joinServer 0", "joinServer 1", "joinServer 2", "killServer 2", "joinClient 5 0", "joinClient 6 1"),
            "put 5 k v",
        ):
            self.do(line)
        self.directory = terminal.find_run()

    def do(self, line: str) -> None:
        """Run a command that succeeds without output."""
        assert self.terminal.do(line) == []

    def stop(self, name: str) -> int:
        pid = processes(self.directory)[name]
        send_signal(pid, signal.SIGSTOP, name)
        return pid

    def interrupt(self, line: str) -> list[str]:
        """Type a command, press Ctrl-C once it blocks, and return the resulting lines."""
        self.terminal.until_prompt()
        count, row = self.terminal.prompts(), self.terminal.screen.cursor.y
        self.terminal.type(f"{line}\r")
        self.terminal.until(lambda: self.terminal.screen.cursor.y > row, "the line to be entered")
        self.terminal.until_it_waits()
        assert self.terminal.prompts() == count, "it has ended by itself"
        self.terminal.type(CTRL_C)
        self.terminal.until_prompt(count + 1)
        reported = [shown.removeprefix("^C") for shown in self.terminal.lines[row + 1 : -1]]
        return [shown for shown in reported if shown]

    # -- checks --------------------------------------------------------------------------------------------

    def rows(self, kind: str) -> dict[str, list[str]]:
        """Return the `status` row of each "server" or "client", by id."""
        lines = [line.split() for line in self.terminal.do("status")]
        heads = [number for number, words in enumerate(lines) if words[:2] == ["client", "state"]]
        shown = lines[: heads[0]] if kind == "server" else lines[heads[0] :]
        return {words[0].lstrip("*"): words[1:] for words in shown if words[1:2] in (["up"], ["killed"], ["died"])}

    def pids(self) -> Counter[tuple[str, int]]:
        """Count the run's live processes by (name, process id). Watchdogs get the id 0."""
        found: Counter[tuple[str, int]] = Counter()
        for pid, title in titles().items():
            match = re.fullmatch(r"daadkvs ((server|client|watchdog) \d+) \((\S+)\)", title)
            if match and match[3] == str(self.directory) and state(pid) != "Z":
                found[match[1], 0 if match[2] == "watchdog" else pid] += 1
        return found

    def check_processes(self) -> None:
        """Check that exactly the processes in `status` exist. A killed server may keep its watchdog."""
        known: Counter[tuple[str, int]] = Counter()
        spare: Counter[tuple[str, int]] = Counter()
        for kind in ("server", "client"):
            for node_id, row in self.rows(kind).items():
                if row[0] == "up":
                    known[f"{kind} {node_id}", int(row[1])] = 1
                if kind == "server":
                    (known if row[0] == "up" else spare)[f"watchdog {node_id}", 0] = 1
        wait_until(lambda: self.pids() - spare == known, f"{known} to be all; there is {self.pids()}")

    def check_links(self) -> None:
        """Check that a put reaches exactly the servers in its partition according to `status`."""
        shown = self.terminal.do("status")
        running = [node_id for node_id, row in self.rows("server").items() if row[0] == "up"]
        parts = next((line for line in shown if line.startswith("partitions")), None)
        listed = parts.partition(": ")[2].split(" | ") if parts else []
        partition_of = {
            node_id: next((part for part in listed if node_id in _parse_ids(part)), "all") for node_id in running
        }
        for node_id in running:
            self.do(f"joinClient 10{node_id} {node_id}")
            self.do(f"put 10{node_id} probe-{node_id} x")
        self.do("stabilize")
        for node_id in running:
            printed = self.terminal.do(f"printStore {node_id}")
            probes = {line.partition(":")[0].removeprefix("probe-") for line in printed if line.startswith("probe-")}
            assert probes == {other for other in running if partition_of[other] == partition_of[node_id]}, (
                node_id,
                shown,
            )


def _parse_ids(part: str) -> set[str]:
    """Expand a list such as `0-2, 5`."""
    bounds = [span.split("-") for span in part.split(", ")]
    return {str(node_id) for low, *high in bounds for node_id in range(int(low), int(high[0] if high else low) + 1)}


CASES = [
    ("spawner", "joinServer 3", NOT_STARTED.format("server 3")),
    ("watchdog 1", "killServer 1", DONE),
    ("server 0", "killServer 1", DONE),
    ("server 0", "breakConnection 0 1", MAY_BE),
    ("server 1", "createConnection 1 0", MAY_BE),
    ("client 5", "breakConnection 5 0", MAY_BE),
]

FURTHER_CASES = [
    ("spawner", "joinClient 7 0", NOT_STARTED.format("client 7")),
    ("watchdog 2", "joinServer 2", NOT_STARTED.format("server 2")),
    ("server 1", "breakConnection 0 1", MAY_BE),
    ("server 0", "createConnection 0 1", MAY_BE),
    ("server 0", "printStore 0", GAVE_UP),
    ("server 0", "put 5 k w", MAY_BE),
    ("server 0", "get 5 k", GAVE_UP),
    ("client 5", "joinClient 5 1", MAY_BE),
    ("client 5", "createConnection 5 1", MAY_BE),
    ("client 5", "put 5 k w", MAY_BE),
    ("client 5", "get 5 k", GAVE_UP),
    ("server 0", "stabilize", MAY_BE),
]


@pytest.mark.long
@tiers.parametrize(
    ("stopped", "line", "reported"), ci=CASES, search=FURTHER_CASES, ids=lambda value: value.replace(" ", "-")
)
def test_interrupted_command_is_atomic(tmp_path: Path, stopped: str, line: str, reported: str) -> None:
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0") as terminal:
        run = PromptCluster(terminal)
        if line.startswith("createConnection") and "5" not in line:
            run.do("breakConnection 0 1")
        pid = run.stop(stopped)
        shown = run.interrupt(line)
        if line != "stabilize":  # it may kill the frozen server after 2 s
            assert shown == [reported if reported == DONE else f"error: {line.split()[0]}: {reported}"]
        run.check_processes()
        os.kill(pid, signal.SIGCONT)
        run.check_processes()
        if reported == NOT_STARTED.format("server 2") or line == "killServer 1":
            run.do("joinServer 2")
            run.do("joinServer 1" if line == "killServer 1" else "joinServer 3")
        if line.startswith("joinClient 7"):
            run.do("joinServer 7")
            run.do("killServer 7")
        run.check_processes()
        run.check_links()


@pytest.mark.long
@tiers.parametrize(
    ("stopped", "line"),
    ci=[("spawner", "joinServer 3")],
    search=[("spawner", "joinClient 7 0"), ("watchdog 2", "joinServer 2"), ("server 0", "breakConnection 0 1")],
)
def test_exit_after_interrupted_command(tmp_path: Path, stopped: str, line: str) -> None:
    """`Terminal` checks that nothing is left, although the process is still stopped."""
    with Terminal(tmp_path, "--timeout", "86400") as terminal:
        run = PromptCluster(terminal)
        run.stop(stopped)
        for _ in range(2 if stopped == "spawner" else 1):
            assert len(run.interrupt(line)) == 1
        assert terminal.end("exit\r") == 1


@pytest.mark.long
def test_interrupted_start_can_be_repeated(tmp_path: Path) -> None:
    """A late answer isn't mistaken for the next one, and its process isn't used."""
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0") as terminal:
        run = PromptCluster(terminal)
        pid = run.stop("spawner")
        for _ in range(3):
            run.interrupt("joinClient 7 0")
            run.interrupt("joinServer 3")
        os.kill(pid, signal.SIGCONT)
        run.do("joinClient 7 0")
        run.do("joinServer 3")
        assert terminal.do("get 7 k") == ["k:v"]
        run.check_processes()
        run.check_links()


@pytest.mark.long
@pytest.mark.parametrize("line", ["createConnection 5 1", "joinClient 5 1"])
def test_interrupted_connection_with_a_shape_is_made(tmp_path: Path, line: str) -> None:
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0") as terminal:
        run = PromptCluster(terminal)
        for setup in ("stabilize", "breakConnection 5 0", "shapeConnection 5 1 1ms"):
            run.do(setup)
        pid = run.stop("client 5")
        assert run.interrupt(line) == [f"error: {line.split()[0]}: {MAY_BE}"]
        os.kill(pid, signal.SIGCONT)
        assert terminal.do("get 5 k") == ["k:v"]


@pytest.mark.long
def test_interrupted_join_with_a_shape_gossips(tmp_path: Path) -> None:
    """Server 2 blocks when it receives its shapes, which is after its start, until a lock is free."""
    copy_sources(tmp_path)
    gate, loop = tmp_path / "gate", "            for neighbour, *shape in neighbours:\n"
    wait = f"            import fcntl\n            with open({str(gate)!r}) as gate: fcntl.flock(gate, fcntl.LOCK_SH)\n"
    edit(tmp_path / "server.py", loop, wait + loop)
    gate.touch()
    program = [sys.executable, str(tmp_path / "master.py")]
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0.05", program=program) as terminal:
        run = PromptCluster(terminal)
        run.do("shapeConnection 0 2 1ms")
        with gate.open() as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            terminal.type("joinServer 2\r")
            terminal.until_shown("waiting for server 2")
            terminal.type(CTRL_C)
            terminal.until_shown(MAY_BE)
        run.do("put 5 new v")
        wait_until(lambda: "new:v" in terminal.do("printStore 2"), "gossip")


@pytest.mark.long
def test_unresponsive_watchdog_is_replaced(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0") as terminal:
        run = PromptCluster(terminal)
        watchdog = run.stop("watchdog 2")
        assert run.interrupt("joinServer 2") == ["error: joinServer: " + NOT_STARTED.format("server 2")]
        wait_until(lambda: state(watchdog) in "Zx", "the watchdog to be gone")
        run.do("joinServer 2")
        run.check_processes()
        assert terminal.do("joinClient 2 0") == ["error: joinClient: id 2 is taken by a server"]
        run.check_links()


@pytest.mark.long
def test_interrupt_while_waiting_for_lock(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with Terminal(tmp_path, "--timeout", "86400", "--gossip-interval", "0", "--data-dir", str(data)) as terminal:
        run = PromptCluster(terminal)
        with (data / "server-2" / "lock").open("ab") as held:
            fcntl.lockf(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert run.interrupt("joinServer 2") == ["error: joinServer: " + NOT_STARTED.format("server 2")]
            run.check_processes()
        run.do("joinServer 2")
        run.check_processes()
        run.check_links()
