"""Ctrl-C during a command of `run` or `step`, which has a grace period in which to finish."""

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support import tiers
from support.terminal import CTRL_C, DUMB, XTERM, Terminal, either_terminal, freeze, start_cluster

from base.system.process_table import threads
from scripts.dev.driver import ROOT, wait_until

pytestmark = pytest.mark.long

PAUSED = ["  2 > get 5 k", "(paused before line 2; step or run without a FILE continues)"]
GAVE_UP = ["error: ~/script: line 1: get: gave up waiting", *PAUSED]

LONG_GRACE_PERIOD = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import master, control.console.interactive.prompt
control.console.interactive.prompt.GRACE_SECONDS = 86400
sys.exit(master.main())
"""
"""A master whose grace period doesn't end, however busy the machine is."""


@contextmanager
def cluster(home: Path, *options: str, term: str = XTERM, grace_ends: bool = False) -> Iterator[Terminal]:
    program = None if grace_ends else [sys.executable, "-c", LONG_GRACE_PERIOD]
    with Terminal(home, "--timeout=86400", "--gossip-interval=0", *options, term=term, program=program) as terminal:
        start_cluster(terminal)
        yield terminal


def start_script(terminal: Terminal, home: Path, first: str, keys: str = "run ~/script\r") -> None:
    """Start a script of two lines, and wait until the first one blocks."""
    (home / "script").write_text(f"{first}\nget 5 k\n")
    terminal.type(keys)
    terminal.until_shown("  1 > ")
    terminal.until_it_waits()


def interrupt(terminal: Terminal, thread: int | None = None) -> None:
    """Send SIGINT, and wait until it is delivered. Linux delivers it to the *thread* whose id is given."""
    os.kill(thread or terminal.process.pid, signal.SIGINT)
    status = Path(f"/proc/{terminal.process.pid}/status")
    wait_until(lambda: f"ShdPnd:\t{0:016}" in status.read_text(), "the signal to be delivered")


def printed(terminal: Terminal) -> list[str]:
    """Wait for the next prompt, and return what follows the script's first line."""
    terminal.until_prompt()
    first = max(number for number, line in enumerate(terminal.lines) if line.startswith("  1 > "))
    return [line for line in terminal.lines[first + 1 : -1] if line.strip("^C") and "Esc pauses" not in line]


def wakeups(terminal: Terminal) -> int:
    status = Path(f"/proc/{terminal.process.pid}/status").read_text()
    return int(status.partition("\nvoluntary_ctxt_switches:")[2].split()[0])


def indicator_thread(terminal: Terminal) -> int:
    (thread,) = {int(Path(path).name) for path in threads(terminal.process.pid)} - {terminal.process.pid}
    return thread


@tiers.parametrize(
    ("frozen", "line", "answers", "term"),
    ci=[("server 0", "get 5 k", ["k:some value"], XTERM)],
    search=[("spawner", "joinClient 6 0", [], XTERM), ("server 0", "printStore 0", ["k:some value"], DUMB)],
)
@pytest.mark.parametrize("keys", ["run ~/script\r", "step ~/script\r\r"], ids=["run", "step"])
def test_command_finishes(tmp_path: Path, frozen: str, line: str, answers: list[str], term: str, keys: str) -> None:
    with cluster(tmp_path, term=term) as terminal:
        pid = freeze(terminal, frozen)
        start_script(terminal, tmp_path, line, keys)
        interrupt(terminal)
        os.kill(pid, signal.SIGCONT)
        assert printed(terminal) == answers + PAUSED
        assert terminal.do("run") == [PAUSED[0], "k:some value"]


def test_server_still_times_out(tmp_path: Path) -> None:
    with cluster(tmp_path, "--timeout=2") as terminal:
        freeze(terminal, "server 0")
        start_script(terminal, tmp_path, "printStore 0")
        interrupt(terminal)
        assert "server 0 made no progress for 2 s" in printed(terminal)[0]


@either_terminal
def test_one_ctrl_c_gives_up_after_the_grace_period(tmp_path: Path, term: str) -> None:
    with cluster(tmp_path, term=term, grace_ends=True) as terminal:
        pid = freeze(terminal, "server 0")
        start_script(terminal, tmp_path, "get 5 k")
        terminal.type(CTRL_C)
        assert printed(terminal) == GAVE_UP
        os.kill(pid, signal.SIGCONT)
        assert terminal.do("run") == [PAUSED[0], "k:some value"]


@pytest.mark.parametrize("grace_ends", [True, False], ids=["one signal", "two signals"])
def test_signals_to_another_thread_wake_the_wait(tmp_path: Path, grace_ends: bool) -> None:
    with cluster(tmp_path, grace_ends=grace_ends) as terminal:
        freeze(terminal, "server 0")
        start_script(terminal, tmp_path, "get 5 k")
        interrupt(terminal, indicator_thread(terminal))
        if not grace_ends:  # Python merges signals until it has run the handler, as it has once the master polls
            before = wakeups(terminal)
            wait_until(lambda: wakeups(terminal) > before + 10, "the master to poll")
            interrupt(terminal, indicator_thread(terminal))
        assert printed(terminal) == GAVE_UP


def test_sigterm_ends_the_grace_period(tmp_path: Path) -> None:
    with cluster(tmp_path) as terminal:
        freeze(terminal, "server 0")
        start_script(terminal, tmp_path, "get 5 k")
        interrupt(terminal)
        os.kill(indicator_thread(terminal), signal.SIGTERM)
        assert terminal.end() == 128 + signal.SIGTERM


def test_typed_command_has_no_grace_period(tmp_path: Path) -> None:
    """It doesn't inherit that of a script's last command."""
    with cluster(tmp_path) as terminal:
        (tmp_path / "script").write_text("get 5 k\n")
        terminal.do("run ~/script")
        freeze(terminal, "server 0")
        terminal.type("get 5 k\r")
        terminal.until_shown("Ctrl-C gives up")
        terminal.type(CTRL_C)
        terminal.until_shown("error: get: gave up waiting")
