"""What becomes of the keys after `run` and `step`, whether they are typed in time, typed ahead or pasted."""

import os
import re
import signal
from collections.abc import Iterator
from itertools import product
from pathlib import Path

import pytest
from support import tiers
from support.terminal import CTRL_C, CTRL_D, DUMB, XTERM, Terminal, both_terminals, freeze, paste, start_cluster

pytestmark = pytest.mark.long

STEP, GET, ESCAPE = "step ~/gets\r", "get 5 k\r", "\x1b"
SEQUENCES = "\x1b[A\x1bOB\x1b[1;3D\x1b[99~\x1bOx\x1b[[A"

PAUSED, RESET = "paused", "(the cluster has been reset)"
RAN, KEPT = "script:ERR_KEY", "k:some value"

every_timing = tiers.parametrize(
    ("when", "term"),
    ci=[("in time", DUMB), ("during a command", XTERM), ("pasted", DUMB)],
    search=product(["in time", "during a command", "pasted"], [XTERM, DUMB]),
)


@pytest.fixture
def terminal(tmp_path: Path, term: str) -> Iterator[Terminal]:
    (tmp_path / "joins").write_text("joinServer 2\n")
    (tmp_path / "gets").write_text("get 5 script\n" * 2)
    with Terminal(tmp_path, "--gossip-interval=0", term=term) as started:
        start_cluster(started)
        yield started


def type_after(terminal: Terminal, line: str, keys: str, when: str) -> None:
    """Enter a line that leads to a question or a pause, and type keys after it."""
    if when == "in time":
        terminal.type(line)
        terminal.until(lambda: terminal.line.endswith("Esc pauses") or PAUSED in "".join(terminal.lines), "its reply")
        terminal.type(keys)
    elif when == "during a command":
        server = freeze(terminal, "server 0")
        terminal.type("put 5 other v\r")
        terminal.until_it_waits()
        terminal.type(line + keys)
        os.kill(server, signal.SIGCONT)
    else:
        terminal.type(line + keys)


def results(terminal: Terminal, keys: str = "exit\r") -> list[str]:
    """End the session with these keys, and return its answers, errors and notices."""
    terminal.end(keys)
    return re.findall(rf"\w+:(?:ERR_KEY|some value)|error: .*|{re.escape(RESET)}|{PAUSED}", "\n".join(terminal.lines))


@every_timing
def test_lines_after_a_script_that_was_not_started_are_ordinary(terminal: Terminal, when: str) -> None:
    type_after(terminal, "run ~/joins\r", f"\r\n\rkillServer 1\r{GET}printStore 1\rjoinServer 2\r", when)
    assert results(terminal) == [PAUSED, KEPT, "error: printStore: server 1 is not running"]


@every_timing
def test_escape_before_a_command_pauses_step(terminal: Terminal, when: str) -> None:
    type_after(terminal, STEP, f"xy{SEQUENCES}\r{ESCAPE}{GET}", when)
    terminal.until_shown(KEPT)
    assert results(terminal) == [RAN, PAUSED, KEPT]


@both_terminals
def test_ctrl_c_discards_the_keys_after_an_answer(terminal: Terminal) -> None:
    server = freeze(terminal, "server 0")
    type_after(terminal, STEP, "\rreset\r", "in time")
    terminal.until(lambda: not terminal.line.endswith("Esc pauses"), "the first step")
    terminal.type(CTRL_C)
    terminal.until_prompt()
    assert RESET not in terminal.lines
    os.kill(server, signal.SIGCONT)
    assert terminal.do("get 5 k") == [KEPT]


@both_terminals
def test_ctrl_d_after_the_next_line_ends_the_session(terminal: Terminal) -> None:
    assert results(terminal, STEP + ESCAPE + GET + CTRL_D) == [PAUSED, KEPT]


@pytest.mark.parametrize("term", [DUMB])
def test_line_that_the_terminal_has_cut_does_not_run(terminal: Terminal) -> None:
    """The line may also arrive whole, if the question reads its start in time."""
    terminal.type(f"{STEP}\r\rput 5 k {'x' * 5000}\r")
    terminal.until(lambda: terminal.raw.count(RAN.encode()) == 2, "both steps")
    terminal.end(f"{GET}exit\r")
    assert KEPT.encode() in terminal.raw or b"k:" + b"x" * 5000 in terminal.raw


@pytest.mark.parametrize("term", [XTERM])
@pytest.mark.parametrize("keys", [paste(f"{STEP}\r{GET}"), STEP + paste(f"\r{GET}")], ids=["with step", "after step"])
def test_bracketed_paste_waits(terminal: Terminal, keys: str) -> None:
    type_after(terminal, keys, "\r\r", "in time")
    assert results(terminal) == [RAN, RAN, KEPT]
