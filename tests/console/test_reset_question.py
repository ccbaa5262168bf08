"""The question of `run FILE` in a cluster that has servers: the first key decides, and a command is never an answer."""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.terminal import CTRL_C, CTRL_D, DUMB, PROMPT, XTERM, Terminal, both_terminals, freeze, paste, start_cluster

pytestmark = pytest.mark.long

RUN, GET, ESCAPE = "run ~/s\r", "get 5 k\r", "\x1b"
SEQUENCES = "\x1b[A\x1bOB\x1b[1;3D\x1b[99~\x1bOx\x1b[[A"

NOT_RUN, RESET = "(the script was not run)", "(the cluster has been reset)"
RAN, KEPT, LOST = "script:ERR_KEY", "k:some value", "k:ERR_KEY"

every_timing = pytest.mark.parametrize("when", ["at the question", "during a command", "pasted"])


@pytest.fixture
def terminal(tmp_path: Path, term: str) -> Iterator[Terminal]:
    (tmp_path / "s").write_text("joinServer 2\njoinClient 5 2\nget 5 script\n")
    with Terminal(tmp_path, "--gossip-interval=0", term=term) as started:
        start_cluster(started)
        yield started


def until_question(terminal: Terminal) -> None:
    terminal.until(lambda: re.search("Esc:? (cancel|pauses)$", terminal.line), "the question")


def type_after(terminal: Terminal, line: str, keys: str, when: str) -> None:
    """Enter a line that leads to a question, and type keys after it."""
    if when == "at the question":
        terminal.type(line)
        until_question(terminal)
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
    return re.findall(
        r"\w+:(?:ERR_KEY|some value)|error: .*|\(the (?:script|cluster has).*\)|paused", "\n".join(terminal.lines)
    )


@both_terminals
@every_timing
def test_first_key_decides(terminal: Terminal, when: str) -> None:
    cases = [
        (GET, [NOT_RUN, KEPT]),
        (f"# check killServer 0\r{GET}", [NOT_RUN, KEPT]),
        (f"\t\t\r{GET}", [NOT_RUN, KEPT]),
        (f"\N{NO-BREAK SPACE}{GET}", [NOT_RUN, KEPT]),
        (f"{SEQUENCES}{GET}", [NOT_RUN, KEPT]),
        (f"{ESCAPE}{GET}", [KEPT]),
        (f"{ESCAPE}\r{GET}", [KEPT]),
        (f"{CTRL_D}{GET}", [KEPT]),
        (f"{RUN}k{GET}", [NOT_RUN, RAN, KEPT]),
        (f"{SEQUENCES}\r{GET}", [RESET, RAN, LOST]),
    ]
    for count, (keys, _) in enumerate(cases, 1):
        type_after(terminal, RUN, keys, when)
        terminal.until(lambda n=count: sum(line.endswith((KEPT, LOST)) for line in terminal.lines) == n, repr(keys))
        terminal.until_prompt()
    assert results(terminal) == [line for _, expected in cases for line in expected]


@pytest.mark.parametrize(
    ("term", "when", "keys"),
    [
        (XTERM, "pasted", f"{RUN}\r"),
        (XTERM, "pasted", "run ~/s\n\n"),
        (XTERM, "pasted", f"{RUN}\n\r\n"),
        (XTERM, "during a command", f"{RUN}\r"),
        (DUMB, "pasted", f"# no CR LF\r{RUN}\r"),
        (DUMB, "pasted", f"{RUN}\n\r\n"),
        (DUMB, "during a command", f"{RUN}\r"),
    ],
)
def test_empty_line_is_the_enter(terminal: Terminal, when: str, keys: str) -> None:
    type_after(terminal, keys, GET, when)
    assert results(terminal) == [RESET, RAN, LOST]


@pytest.mark.parametrize(
    ("term", "when", "line"),
    [
        (XTERM, "at the question", RUN),
        (XTERM, "pasted", RUN),
        (XTERM, "during a command", RUN),
        (DUMB, "pasted", RUN),
        (DUMB, "during a command", f"# CR LF\r\n{RUN}"),
    ],
)
def test_lf_of_a_crlf_is_not_a_key(terminal: Terminal, when: str, line: str) -> None:
    type_after(terminal, line, f"\n{GET}\n", when)
    assert results(terminal) == [NOT_RUN, KEPT]


@both_terminals
def test_first_key_begins_a_line_at_the_prompt(terminal: Terminal) -> None:
    for rest in (CTRL_C, "et 5 k\r"):
        type_after(terminal, RUN, "g", "at the question")
        terminal.until(lambda: terminal.line == PROMPT + "g", "the key")
        terminal.type(rest)
        terminal.until_prompt()
    assert results(terminal) == [NOT_RUN, NOT_RUN, KEPT]


@both_terminals
def test_ctrl_c_cancels(terminal: Terminal) -> None:
    type_after(terminal, RUN, CTRL_C, "at the question")
    assert terminal.do("get 5 k") == results(terminal) == [KEPT]


@both_terminals
def test_ctrl_c_discards_the_keys_after_an_answer(terminal: Terminal) -> None:
    server = freeze(terminal, "server 0")
    type_after(terminal, RUN, "kreset\r", "at the question")
    terminal.until_shown("> get 5 script")
    terminal.type(CTRL_C)
    terminal.until_prompt()
    assert RESET not in terminal.lines
    os.kill(server, signal.SIGCONT)
    assert terminal.do("get 5 k") == [KEPT]


@both_terminals
def test_ctrl_d_after_the_next_line_ends_the_session(terminal: Terminal) -> None:
    assert results(terminal, RUN + GET + CTRL_D) == [NOT_RUN, KEPT]


@pytest.mark.parametrize("term", [DUMB])
def test_line_that_the_terminal_has_cut_does_not_run(terminal: Terminal) -> None:
    """The line may also arrive whole, if the question reads its start in time."""
    terminal.type(f"{RUN}put 5 k {'x' * 5000}\r")
    terminal.until(lambda: NOT_RUN.encode() in terminal.raw, "the notice")
    terminal.end(f"{GET}exit\r")
    assert KEPT.encode() in terminal.raw or b"k:" + b"x" * 5000 in terminal.raw


@pytest.mark.parametrize("term", [XTERM])
@pytest.mark.parametrize("keys", [paste(f"{RUN}\r{GET}"), RUN + paste(f"\r{GET}")], ids=["with run", "after run"])
def test_bracketed_paste_waits(terminal: Terminal, keys: str) -> None:
    type_after(terminal, keys, "k", "at the question")
    assert results(terminal) == [RAN, KEPT]


@both_terminals
@every_timing
def test_escape_before_a_command_pauses_step(terminal: Terminal, when: str) -> None:
    type_after(terminal, "step ~/s\r", f"kxy\r{ESCAPE}{GET}", when)
    terminal.until_shown(KEPT)
    assert results(terminal) == ["paused", KEPT]
