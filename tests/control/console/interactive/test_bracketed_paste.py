"""The terminal brackets pastes whenever the prompt will read them, and only then."""

import os
import shlex
import shutil
import signal
import termios
import tty
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.terminal import CTRL_C, CTRL_Z, DUMB, Terminal, freeze, paste, start_cluster

from scripts.dev.driver import command, wait_until

pytestmark = pytest.mark.long

ON, OFF = b"\x1b[?2004h", b"\x1b[?2004l"


def brackets(terminal):
    return terminal.raw.rfind(ON) > terminal.raw.rfind(OFF)


def block(terminal):
    """Start a get that waits for a frozen client, and return that client's pid."""
    start_cluster(terminal)
    pid = freeze(terminal, "client 5")
    terminal.type("get 5 k\r")
    terminal.until_shown("Ctrl-C gives up")
    return pid


def test_paste_during_a_command_keeps_its_tabs(tmp_path):
    with Terminal(tmp_path, "--timeout=86400", stdout=tmp_path / "out") as terminal:
        pid = block(terminal)
        assert OFF not in terminal.raw and brackets(terminal)
        terminal.type(paste("put 5 row\ta\tb\rget 5 row\rexit\r"))
        os.kill(pid, signal.SIGCONT)
        assert terminal.end() == 0
        assert not brackets(terminal)
    assert (tmp_path / "out").read_text() == "k:some value\nrow:a\tb\n"


def test_ctrl_z_turns_it_off_and_spares_the_command(tmp_path):
    """The master has no shell here, so the kernel doesn't stop it, and it continues at once."""
    with Terminal(tmp_path, "--timeout=86400") as terminal:
        pid = block(terminal)
        terminal.send_signal(signal.SIGTSTP)
        terminal.until(lambda: OFF in terminal.raw and brackets(terminal), "the mode to be left and entered")
        os.kill(pid, signal.SIGCONT)
        terminal.until_prompt()
        assert terminal.lines[-2] == "k:some value"


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGQUIT])
def test_fatal_signal_turns_it_off(tmp_path, monkeypatch, signum):
    monkeypatch.chdir(tmp_path)  # for a core file
    with Terminal(tmp_path, "--timeout=86400") as terminal:
        block(terminal)
        terminal.send_signal(signum)
        assert terminal.end() != 0
        assert not brackets(terminal)
        wait_until(lambda: not terminal.directory.exists(), "the end of the run")


def test_dumb_terminal_gets_no_sequence(tmp_path):
    with Terminal(tmp_path, term=DUMB) as terminal:
        start_cluster(terminal)
        assert terminal.end("exit\r") == 0
        assert b"\x1b" not in terminal.raw


@pytest.mark.parametrize("wrap", [paste, str])
def test_long_line_is_entered_whole(tmp_path, wrap):
    value = "".join(f"{number}é " for number in range(6000)) + "."
    with Terminal(tmp_path, stdout=tmp_path / "out") as terminal:
        start_cluster(terminal)
        keys = wrap(f"put 5 k {value}") + "\rget 5 k\rexit\r"
        with ThreadPoolExecutor() as pool:  # the terminal takes only a few KiB while its output isn't read
            pool.submit(terminal.type, keys)
            assert terminal.end() == 0
    assert (tmp_path / "out").read_text("utf-8") == f"k:{value}\n"


@pytest.mark.skipif(not shutil.which("bash"), reason="needs bash")
def test_fg_turns_the_echo_off_again(tmp_path):
    """The shell turns it on at Ctrl-Z, and it would show the marks of a paste."""
    with Terminal(tmp_path, program=["bash", "--norc", "--noediting"], environment={"PS1": "shell$ "}) as terminal:
        terminal.type(shlex.join(command()) + "\r")
        for line in ("joinServer 0", "joinClient 5 0", "shapeConnection 5 0 60s"):
            terminal.do(line)
        terminal.type("get 5 k\r")
        terminal.until_shown("Ctrl-C gives up")
        terminal.type(CTRL_Z)
        terminal.until(lambda: terminal.line.startswith("shell$"), "the shell")
        terminal.type("fg; exit\r")
        terminal.until(lambda: "fg; exit" in "".join(terminal.lines[:-1]) and brackets(terminal), "the master")
        assert not termios.tcgetattr(terminal.fd)[tty.LFLAG] & termios.ECHO
        terminal.type(CTRL_C)
        terminal.until_prompt()
