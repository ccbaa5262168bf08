"""The prompt on a pseudo-terminal, with the line editor and without it (TERM=dumb)."""

import os
import re
import signal
from itertools import product
from pathlib import Path

import pytest
from support import tiers
from support.errors import not_running
from support.terminal import (
    CTRL_C,
    CTRL_D,
    DUMB,
    PROMPT,
    XTERM,
    Terminal,
    both_terminals,
    either_terminal,
    freeze,
    paste,
    start_cluster,
    status_rows,
)

from base.rpc import interrupts
from control.console.interactive import prompt
from control.console.runners.command_runner import CommandRunner
from control.settings import Arguments
from scripts.dev.driver import ROOT, command, processes


@pytest.mark.long
@both_terminals
def test_commands_and_answers(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        assert terminal.do("get 5 k") == ["k:some value"]
        assert terminal.do("") == []
        assert terminal.do("# comment") == []
        assert terminal.do("stabilize") == []
        assert terminal.do("printStore 1") == ["k:some value"]


@pytest.mark.long
@either_terminal
def test_errors_have_no_line_number(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        for line, expected in (
            ("nonsense", "nonsense"),
            ("killServer 3", not_running("server 3")),
            ("get 5", "usage: get clientId key"),
            ("put 5 k", "usage"),
            ("joinServer x", "x"),
            ("exit now", "usage: exit"),
            ("help put get", "usage: help [WORD]"),
        ):
            (error,) = terminal.do(line)
            assert error.startswith("error: ")
            assert expected in error
            assert "line 1" not in error
        assert terminal.end("exit\r") == 1


@pytest.mark.long
@either_terminal
def test_copied_lines(tmp_path: Path, term: str) -> None:
    """A copied prompt and any letter case are accepted. Control characters in values are escaped."""
    with Terminal(tmp_path, term=term) as terminal:
        assert terminal.do("daadkvs> joinServer 0") == []
        assert terminal.do("JOINCLIENT 5 0") == []
        script = tmp_path / "a script.txt"
        script.write_bytes(b"put 5 k \x1b[31mred\x07\n")
        assert "error" not in "".join(terminal.do(f"run '{script}'"))
        assert terminal.do("get 5 k") == ["k:\\x1b[31mred\\x07"]


@pytest.mark.long
@either_terminal
def test_typo_suggestions(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        assert terminal.do("stablize") == ["error: unknown command: stablize; did you mean stabilize?"]
        assert terminal.do("joinservr 1") == ["error: unknown command: joinservr; did you mean joinServer?"]
        assert terminal.do("statsu") == ["error: unknown command: statsu; did you mean status?"]
        assert terminal.do("put(5, k, v)") == [
            "error: unknown command: put(5,; separate the arguments with spaces, without brackets or commas"
        ]
        assert terminal.do("help stablize") == ["(no help for stablize; did you mean stabilize?)"]


@pytest.mark.long
@tiers.parametrize(
    ("ending", "term"), ci=[("quit\r", DUMB), (CTRL_D, XTERM)], search=[(" exit \r", XTERM), (CTRL_D, DUMB)]
)
def test_exit_commands(tmp_path: Path, ending: str, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        assert terminal.end(ending) == 0


@either_terminal
@pytest.mark.long
def test_narrow_terminal(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0", term=term) as terminal:
        start_cluster(terminal)
        texts = {}
        for columns in (110, 80, 40):
            terminal.resize(300, columns)
            shown = [terminal.do(line) for line in ("help", "help status", "status")]
            assert max(len(line) for lines in shown for line in lines) <= columns
            texts[columns] = [" ".join(" ".join(lines).split()) for lines in shown]
        assert texts[110] == texts[80]
        assert texts[80][:2] == texts[40][:2]
        assert "store: missing 1 write" in texts[40][2]


NARROW = (0, 1, 2, 5)


@pytest.mark.long
@tiers.parametrize(("columns", "term"), ci=[(0, DUMB), (1, XTERM)], search=product(NARROW, [XTERM, DUMB]))
def test_tiny_terminal(tmp_path: Path, term: str, columns: int) -> None:
    """A terminal without a size reports 0 columns. The screen is unreadable, so only the streams are checked."""
    out, errors = tmp_path / "out", tmp_path / "errors"
    with Terminal(tmp_path, term=term, stdout=out, stderr=errors) as terminal:
        terminal.resize(0 if columns == 0 else 10, columns)
        lines = ("joinServer 0", "joinClient 5 0", "help", "help put", "status", "statsu", "put 5 k v", "get 5 k")
        terminal.type("".join(f"{line}\r" for line in lines))
        terminal.until(lambda: out.read_bytes() == b"k:v\n", "the answer")
        terminal.type("jo\tC\t\t\t" + CTRL_C)
        terminal.end("exit\r")
        assert "did you mean status?" in errors.read_text()
        assert "internal" not in errors.read_text()


@pytest.mark.long
@tiers.parametrize("columns", ci=[0], search=[1, 9])
def test_progress_on_tiny_terminal(tmp_path: Path, columns: int) -> None:
    """The slow link makes the script last for 2 s, so the bar is due."""
    script, start = tmp_path / "script", "joinServer 0\njoinClient 5 0\nshapeConnection 5 0 50ms\n"
    script.write_text(start + "put 5 k v\nget 5 k\nstabilize\n" * 10 + "nonsense\n")
    with Terminal(tmp_path, str(script), stdout=tmp_path / "out") as terminal:
        terminal.resize(0 if columns == 0 else 10, columns)
        assert terminal.end() == 1
    assert (tmp_path / "out").read_bytes() == b"k:v\n" * 10


@pytest.mark.long
@tiers.parametrize(
    ("columns", "term"), ci=[("0", XTERM), ("many", DUMB)], search=product(["0", "1", "-7", "many"], [XTERM, DUMB])
)
def test_odd_columns_variable(tmp_path: Path, term: str, columns: str) -> None:
    with Terminal(tmp_path, term=term, environment={"COLUMNS": columns, "LINES": columns}) as terminal:
        start_cluster(terminal)
        assert terminal.do("help stabilize")[0] == "stabilize"
        assert terminal.do("get 5 k") == ["k:some value"]


@pytest.mark.long
@tiers.parametrize("term", ci=["", "no such terminal"], search=["vt52", "xterm-mono", "linux"])
def test_unusual_term_names(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        assert terminal.do("help stabilize")[0] == "stabilize"
        assert status_rows(terminal.do("status")).keys() == {"0", "1", "5"}


def test_internal_error_does_not_end_the_session(capfd: pytest.CaptureFixture[str]) -> None:
    runner = CommandRunner(Arguments(), "0")  # it has no cluster, so `status` raises
    try:
        assert prompt.Prompt(runner)._run_line("status"), "the session continues"
    finally:
        interrupts.set_interrupt_fd(None)
    assert re.fullmatch(r"(\[master] .*\n)+error: status: internal error: AttributeError: .*\n", capfd.readouterr().err)
    assert runner.failed


@pytest.mark.long
def test_readme_session(tmp_path: Path) -> None:
    readme = (ROOT / "README.md").read_text("utf-8")
    session = readme.partition("## A first session\n")[2].partition("\n## ")[0]
    (options,) = re.findall(r"`python3 master\.py(.*?)`", session)
    (commands,) = re.findall(r"echo '\n(.*?get .*?\n)", readme, re.S)
    with Terminal(tmp_path, *options.split()) as terminal:
        terminal.until_prompt()
        terminal.type(paste(commands))
        terminal.until_prompt(commands.count("\n") + 1)
        messages = [line for line in terminal.lines[1:] if not line.startswith(PROMPT.strip())]
        assert messages == re.findall("The answer is `(.*?)`", session)


PAGE = (ROOT / "docs/prompt.md").read_text("utf-8")
SESSIONS = re.findall(r"```console\n\$ \./master(.*?)\n(.*?)```", PAGE, re.S)


@pytest.mark.long
@pytest.mark.parametrize(("options", "session"), SESSIONS, ids=["why", "versions", "status"])
def test_documented_sessions(tmp_path: Path, options: str, session: str) -> None:
    """The output is the same, line by line, except for process ids and timestamps."""
    shown = session.splitlines()
    with Terminal(tmp_path, *options.split()) as terminal:
        for line in shown:
            if line.startswith(PROMPT):
                terminal.do(line.removeprefix(PROMPT))
        assert [_without_pids(line) for line in terminal.lines[:-1]] == [_without_pids(line) for line in shown]


def _without_pids(line: str) -> str:
    line = re.sub("timestamp [0-9]+", "timestamp …", line)
    return re.sub(r"( up) +[0-9]+", r"\1 …", line)  # process ids may have fewer digits than those in the docs


@pytest.mark.long
def test_errors_are_coloured(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        assert terminal.do("nonsense") == ["error: unknown command: nonsense"]
        row = terminal.screen.buffer[terminal.screen.cursor.y - 1]
        assert row[0].fg == "red"
        assert row[7].fg == "default"


@pytest.mark.long
def test_no_color(tmp_path: Path) -> None:
    """Without colour, hints are shown in brackets."""
    with Terminal(tmp_path, environment={"NO_COLOR": "1"}) as terminal:
        assert terminal.do("nonsense") == ["error: unknown command: nonsense"]
        terminal.type("get ")
        terminal.until(lambda: terminal.line == PROMPT + "get <clientId> <key>", "the hint")
        terminal.type(CTRL_C)
        terminal.until_prompt()
        assert not re.search(rb"\x1b\[[0-9;]*\b(3[0-9]|4[0-9]|9[0-7]|10[0-7])[;0-9]*m", terminal.raw)


def test_dumb_terminal_has_no_escapes(tmp_path: Path) -> None:
    with Terminal(tmp_path, term=DUMB) as terminal:
        start_cluster(terminal)
        terminal.do("nonsense")
        terminal.do("status")
        assert b"\x1b" not in terminal.raw


@both_terminals
@pytest.mark.long
def test_typeahead(tmp_path: Path, term: str) -> None:
    """Input during a command, including Ctrl-D, runs afterwards and is not echoed among the answers."""
    with Terminal(tmp_path, "--timeout", "86400", term=term, stdout=tmp_path / "out") as terminal:
        directory = start_cluster(terminal)
        freeze(terminal, "server 0")
        terminal.type("get 5 k\r")
        terminal.until(lambda: terminal.screen.cursor.x == 0, "the line to be entered")
        terminal.until_it_waits()
        shown = terminal.lines
        for typed in ("put 5 l new valuee", "\x7f", "\r", "get 5 l\r", CTRL_D):
            terminal.type(typed)
            terminal.read(0.01)
        if term == XTERM:
            terminal.until_shown("Ctrl-C gives up")
            assert terminal.lines[: len(shown) - 1] == shown[:-1]
            assert not any("new value" in line for line in terminal.lines)
        os.kill(processes(directory)["server 0"], signal.SIGCONT)
        assert terminal.end() == 0
    assert (tmp_path / "out").read_text() == "k:some value\nl:new value\n"


@pytest.mark.long
@both_terminals
def test_stdout_has_only_answers(tmp_path: Path, term: str) -> None:
    out = tmp_path / "out"
    with Terminal(tmp_path, term=term, stdout=out) as terminal:
        start_cluster(terminal)
        terminal.do("status")
        terminal.do("help")
        terminal.do("nonsense")
        assert terminal.do("get 5 k") == []
        assert terminal.do("printStore 0") == []
    assert out.read_bytes() == b"k:some value\n" * 2


@pytest.mark.long
@both_terminals
def test_redirected_stderr(tmp_path: Path, term: str) -> None:
    errors = tmp_path / "errors"
    with Terminal(tmp_path, term=term, stderr=errors) as terminal:
        start_cluster(terminal)
        assert terminal.do("get 5 k") == ["k:some value"]
        assert terminal.do("nonsense") == []
        assert terminal.do("help stabilize")[0] == "stabilize"
        assert terminal.do("status")
    assert errors.read_text() == "error: unknown command: nonsense\n"


@both_terminals
@pytest.mark.long
@tiers.parametrize("comments", ci=[20], search=[0], ids=["several reads", "short"])
def test_ctrl_d_before_first_prompt(tmp_path: Path, term: str, comments: int) -> None:
    """A shell holds the master back until the whole input is in the terminal's buffer."""
    gate = ["sh", "-c", 'read line && exec "$@"', "sh", *command()]
    script = f"# {'é' * 40}\n" * comments + "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
    with Terminal(tmp_path, term=term, program=gate, stdout=tmp_path / "out") as terminal:
        assert terminal.end("go\n" + script + CTRL_D) == 0
    assert (tmp_path / "out").read_text() == "k:v\n"


@pytest.mark.long
def test_ctrl_space_is_not_eof(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.type("joinServer 0\n")
        terminal.until(lambda: PROMPT + "joinServer 0" in terminal.lines, "the early line")
        terminal.until_prompt()
        terminal.type("\0")
        assert terminal.do("printStore 0") == []


@both_terminals
@pytest.mark.long
def test_quoted_key_hint(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        assert terminal.do("joinServer 0") == terminal.do("joinClient 5 0") == []
        note = "(quotes are part of the key, which is one word)"
        assert terminal.do('put 5 "my key" v') == [note]
        assert terminal.do('get 5 "my') == ['"my:key" v', note]
        assert terminal.do('put 5 k "v"') == []
        if term != "dumb":
            terminal.type('put 5 "a')
            terminal.until_shown("quotes are part of the key")
            terminal.type(CTRL_C)
            terminal.until_prompt()
