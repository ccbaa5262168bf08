"""Ctrl-C, other signals and a closed terminal at the prompt."""

import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest
from support import tiers
from support.terminal import CTRL_C, DUMB, PROMPT, XTERM, Terminal, both_terminals, freeze, paste, start_cluster

from scripts.dev.driver import LIMIT_SECONDS, processes, run, run_directory, state, wait_until


@pytest.mark.long
@both_terminals
def test_ctrl_c_discards_line(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        terminal.type("put 5 k something el")
        terminal.until_shown("something el")
        terminal.type(CTRL_C)
        terminal.until_prompt()
        assert terminal.do("get 5 k") == ["k:some value"]
        for _ in range(5):
            count = terminal.prompts()
            terminal.type(CTRL_C)
            terminal.until_prompt(count + 1)
        assert terminal.do("get 5 k") == ["k:some value"]


@pytest.mark.long
@tiers.parametrize(
    ("line", "term"),
    ci=[("get 5 k", XTERM), ("put 5 k w", DUMB)],
    search=[("printStore 0", DUMB), ("stabilize", XTERM), ("breakConnection 0 1", XTERM)],
)
def test_ctrl_c_stops_waiting(tmp_path: Path, line: str, term: str) -> None:
    """The timeout is a day, except in stabilize. The cluster stays usable, and the frozen server can be killed."""
    with Terminal(tmp_path, "--timeout", "86400", term=term) as terminal:
        start_cluster(terminal)
        assert terminal.do("joinClient 6 1") == []
        freeze(terminal, "server 0")
        count = terminal.prompts()
        terminal.type(f"{line}\r")
        terminal.until(lambda: terminal.screen.cursor.x == 0, "the line to be entered")
        terminal.until_it_waits()
        if line != "stabilize":  # it may time out on its own
            assert terminal.prompts() == count
        terminal.type(CTRL_C)
        terminal.until_prompt(count + 1)
        messages = [shown for shown in terminal.lines if shown.startswith("error")]
        assert len(messages) == 1 or line == "stabilize", messages
        assert not any("^Cerror" in shown or "Ctrl-C gives up" in shown for shown in terminal.lines)
        changes = line.split()[0] in ("put", "breakConnection", "stabilize")
        assert all(error.endswith("take effect") == changes for error in messages if "gave up" in error)
        assert terminal.do("put 6 l x") == []
        assert terminal.do("get 6 l") == ["l:x"]
        assert len(terminal.do("killServer 0")) <= (line == "stabilize")
        assert terminal.do("joinServer 0") == []
        assert terminal.do("createConnection 0 1") == []
        assert terminal.do("get 5 k") in (["k:some value"], ["k:w"])
        assert terminal.do("stabilize") == []
        assert "l:x" in terminal.do("printStore 0")


@pytest.mark.long
def test_timeout_is_reported_after_ctrl_c(tmp_path: Path) -> None:
    """The client times out on the server after the master has stopped waiting for the client."""
    with Terminal(tmp_path, "--timeout", "2") as terminal:
        start_cluster(terminal)
        freeze(terminal, "server 0")
        count = terminal.prompts()
        terminal.type("get 5 k\r")
        terminal.until(lambda: terminal.screen.cursor.x == 0, "the line to be entered")
        terminal.until_it_waits()
        terminal.type(CTRL_C)
        terminal.until_prompt(count + 1)
        assert terminal.do("get 5 k") == [
            "error: get: server 0 made no progress for 2 s, and was killed",
            "error: get: client 5 has only server 0, which is not running",
        ]
        assert terminal.do("joinServer 0") == []
        assert terminal.do("get 5 k") == ["k:some value"]


@pytest.mark.long
def test_ctrl_c_discards_paste(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout", "86400") as terminal:
        start_cluster(terminal)
        freeze(terminal, "server 0")
        terminal.type(paste("get 5 k\nnonsense\nmore nonsense\nput 5 "))
        terminal.until(lambda: PROMPT + "get 5 k" in terminal.lines and terminal.screen.cursor.x == 0, "it to run")
        terminal.until_it_waits()
        terminal.type(CTRL_C)
        terminal.until_prompt(6)
        assert "error: get: gave up waiting" in terminal.lines
        assert not any(line.startswith("error: unknown") for line in terminal.lines)
        assert terminal.do("killServer 0") == []


@pytest.mark.parametrize(
    "ahead",
    [
        pytest.param(b"killServer 0\r", id="line"),
        pytest.param(b"\x1b[200~killServer 0\r", id="half a paste"),
        pytest.param(b"\x1b[99:", id="half a sequence", marks=pytest.mark.long),
        pytest.param("é".encode()[:1], id="half a character", marks=pytest.mark.long),
    ],
)
def test_ctrl_c_discards_what_was_read_ahead(tmp_path: Path, ahead: bytes) -> None:
    with Terminal(tmp_path, "--timeout=86400") as terminal:
        start_cluster(terminal)
        assert terminal.do("shapeConnection 5 0 60s") == []
        terminal.type(b"get 5 k\r" + ahead)
        terminal.until_shown("Ctrl-C gives up")
        terminal.end(f"{CTRL_C}printStore 0\rexit\r")
        assert "k:some value" in terminal.lines


@pytest.mark.long
def test_interrupt_in_the_editor_discards_half_a_paste(tmp_path: Path) -> None:
    """Ctrl-C is still a signal while the editor starts and ends."""
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("typed\x1b[200~pasted")
        terminal.until_shown("typed")
        terminal.send_signal(signal.SIGINT)
        terminal.until_prompt(2)
        assert terminal.do("stabilize") == []


@pytest.mark.long
@pytest.mark.parametrize("send", [str, paste], ids=["typed", "pasted"])
def test_ctrl_c_during_reset_discards_lines(tmp_path: Path, send) -> None:
    """The reset blocks when it opens its history, a pipe that nobody reads by then."""
    os.mkfifo(history := tmp_path / "history")
    with Terminal(tmp_path, f"--history={history}") as terminal:
        with history.open("rb"):
            terminal.until_prompt()
        directory = terminal.find_run()
        terminal.type(send("reset\rjoinServer 0\r"))
        wait_until(lambda: not directory.exists(), "the reset to begin")
        terminal.send_signal(signal.SIGINT)
        with history.open("rb"):
            terminal.until_shown("has been reset")
            terminal.end("exit\r")
        assert PROMPT + "joinServer 0" not in terminal.lines


@pytest.mark.long
@tiers.parametrize("signum", ci=[signal.SIGTERM], search=[signal.SIGHUP], ids=str)
def test_signal_while_reset_stops_the_cluster(tmp_path: Path, signum: signal.Signals) -> None:
    """The reset waits for a frozen server. It must finish with that one, and leave no new cluster."""
    with Terminal(tmp_path) as terminal:
        directory = start_cluster(terminal)
        server = freeze(terminal, "server 0")
        terminal.type("reset\r")
        wait_until(lambda: "client 5" not in processes(directory), "the reset to begin")
        terminal.send_signal(signum)
        with suppress(ProcessLookupError):  # its watchdog may have killed it
            os.kill(server, signal.SIGCONT)
        assert terminal.end() == 128 + signum
        assert run_directory(terminal.process.pid) is None


@pytest.mark.long
def test_signal_while_reset_opens_the_history(tmp_path: Path) -> None:
    """The reset blocks when it opens its history, a pipe that nobody reads by then."""
    os.mkfifo(history := tmp_path / "history")
    with Terminal(tmp_path, f"--history={history}") as terminal:
        with history.open("rb"):
            terminal.until_prompt()
        directory = terminal.find_run()
        terminal.type("reset\r")
        wait_until(lambda: run_directory(terminal.process.pid) not in (None, directory), "the next cluster")
        terminal.find_run()
        terminal.send_signal(signal.SIGTERM)
        assert terminal.end() == 128 + signal.SIGTERM


@pytest.mark.long
@tiers.parametrize(
    ("signum", "term"),
    ci=[(signal.SIGTERM, XTERM), (signal.SIGHUP, DUMB)],
    search=[(signal.SIGTERM, DUMB), (signal.SIGHUP, XTERM)],
    ids=str,
)
def test_signal_while_editing(tmp_path: Path, signum: signal.Signals, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        terminal.until_prompt()
        terminal.type("get 5")
        terminal.until_shown("get 5")
        terminal.send_signal(signum)
        assert terminal.end() == 128 + signum


@pytest.mark.long
@both_terminals
def test_signal_while_running(tmp_path: Path, term: str) -> None:
    """The signal may arrive just after a line was read, or while its answer is printed."""
    with Terminal(tmp_path, term=term) as terminal:
        start_cluster(terminal)
        terminal.type("get 5 k\r" * 3)
        terminal.send_signal(signal.SIGTERM)
        assert terminal.end() == 128 + signal.SIGTERM


@both_terminals
def test_closed_terminal(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        pids = processes(start_cluster(terminal))
        terminal.type("get 5")
        terminal.until_shown("get 5")
        other = os.open(os.devnull, os.O_RDONLY)
        os.dup2(other, terminal.fd)  # closes the terminal
        os.close(other)
        assert terminal.process.wait(LIMIT_SECONDS) in (0, 128 + signal.SIGHUP)
        wait_until(lambda: all(state(pid) in "Zx" for pid in pids.values()), "the end", 0.0)


@pytest.mark.long
def test_ctrl_c_at_any_moment(tmp_path: Path) -> None:
    """There is no traceback, even just after Enter or while the next prompt is drawn."""
    with Terminal(tmp_path) as terminal:
        start_cluster(terminal)
        for number in range(60):
            terminal.type(("get 5 k\r", "stabilize\r", "status\r", "put 5 l")[number % 4])
            for _ in range(number % 7):
                terminal.read(0.001)
            terminal.send_signal(signal.SIGINT)
        for _ in range(100):  # a late signal may still discard the probe
            terminal.type("\rprobe\r")
            terminal.read(0.2)
            if "error: unknown command: probe" in terminal.lines:
                break
        terminal.until_shown("error: unknown command: probe")


@both_terminals
@pytest.mark.long
def test_ctrl_c_echo_is_separate(tmp_path: Path, term: str) -> None:
    """The error does not share a line with ^C, even before the wait indicator appears."""
    with Terminal(tmp_path, "--timeout", "86400", term=term) as terminal:
        for line in ("joinServer 0", "joinClient 5 0"):
            assert terminal.do(line) == []
        pid = freeze(terminal, "server 0")
        terminal.type("get 5 k\r")
        terminal.until(lambda: terminal.screen.cursor.x == 0, "the line to be entered")
        terminal.until_it_waits()
        terminal.type(CTRL_C)
        terminal.until_prompt(4)
        assert "error: get: gave up waiting" in terminal.lines
        os.kill(pid, signal.SIGCONT)


@pytest.mark.long
def test_ctrl_c_stops_a_listing(tmp_path: Path) -> None:
    """The listing is far larger than the terminal's buffer, so the master is still writing when Ctrl-C arrives."""
    keys = 5000
    puts = "".join(f"put 5 key{number} {'v' * 90}\n" for number in range(keys))
    assert run(f"joinServer 0\njoinClient 5 0\n{puts}", f"--data-dir={tmp_path}/data").status == 0
    with Terminal(tmp_path, f"--data-dir={tmp_path}/data") as terminal:
        terminal.do("joinServer 0")
        (tmp_path / "script").write_text("printStore 0\n")
        for line in ("printStore 0", "versions 0", "run ~/script"):
            terminal.raw = b""
            terminal.type(f"{line}\r")
            terminal.until(lambda: b"key0:" in terminal.raw, "the listing")
            terminal.type(CTRL_C)
            terminal.until_prompt()
            assert terminal.raw.count(b"key") < keys / 2
            assert terminal.lines[-2] == "(the rest of the output was dropped)"


@pytest.mark.long
def test_why_names_an_interrupted_put(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout=86400", "--gossip-interval=0") as terminal:
        start_cluster(terminal)
        terminal.do("stabilize")
        pid = freeze(terminal, "client 5")
        terminal.type("put 5 k newer\r")
        terminal.until_shown("Ctrl-C gives up")
        terminal.type(CTRL_C)
        terminal.until_prompt()
        os.kill(pid, signal.SIGCONT)
        for line in ("createConnection 5 1", "breakConnection 5 0"):
            terminal.do(line)
        assert terminal.do("get 5 k") == ["k:ERR_DEP"]
        explanation = " ".join(terminal.do("why"))
        assert "put 5 k newer in line 6" in explanation and "gossip" not in explanation
        for line in ("put 5 k newest", "get 5 k"):
            terminal.do(line)
        assert "line 6" not in " ".join(terminal.do("why"))
