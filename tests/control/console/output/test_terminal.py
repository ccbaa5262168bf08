"""What the terminal driver does behind our back: it cuts long lines, and a shell resets its mode."""

import os
import signal
import sys
import termios
import tty
from pathlib import Path

import pytest
from support.terminal import CTRL_D, Terminal, freeze

from scripts.dev.driver import send_signal


@pytest.mark.skipif(sys.platform != "linux", reason="other terminals refuse the rest of a long line themselves")
@pytest.mark.parametrize("options", [(), ("-",), ("--json",)])
def test_cut_lines_are_refused(tmp_path: Path, options: tuple[str, ...]) -> None:
    longest = "put 5 k ".ljust(4094, "x")
    with Terminal(tmp_path, *options, term="dumb", stdout=tmp_path / "out", stderr=tmp_path / "err") as terminal:
        mode = termios.tcgetattr(terminal.fd)
        mode[tty.LFLAG] &= ~termios.ECHO  # nobody reads the screen while we type
        termios.tcsetattr(terminal.fd, termios.TCSANOW, mode)
        terminal.type(f"joinServer 0\rjoinClient 5 0\r{longest}\rput 5 k {'y' * 5000}\rget 5 k\r")
        assert terminal.end(CTRL_D) == 1
    printed = (tmp_path / "out").read_text()
    assert "yyy" not in printed
    assert printed.count("x" * 4086) == (2 if "--json" in options else 1)  # --json repeats the line of the put
    error = "the line is longer than 4094 bytes; a terminal without the line editor cuts such lines"
    assert (printed + (tmp_path / "err").read_text()).count(error) == 1


@pytest.mark.long
def test_enter_stays_a_newline_outside_the_line_editor(tmp_path: Path) -> None:
    """`input()` in changed code, pdb, and a shell after Ctrl-Z all rely on that."""
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("step first-steps\r")
        terminal.until_shown("Esc pauses")
        at_question = termios.tcgetattr(terminal.fd)
        terminal.type("\x1b")
        terminal.until_prompt()
        terminal.do("joinServer 0")
        server = freeze(terminal, "server 0")
        terminal.type("printStore 0\r")
        terminal.until_shown("Ctrl-C gives up")
        in_command = termios.tcgetattr(terminal.fd)
        os.kill(server, signal.SIGCONT)
        terminal.until_prompt()
    assert [mode[tty.IFLAG] & termios.ICRNL for mode in (at_question, in_command)] == [termios.ICRNL] * 2


def test_step_works_after_fg(tmp_path: Path) -> None:
    """The test acts as the shell."""
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("step first-steps\r")
        terminal.until_shown("Esc pauses")
        send_signal(terminal.process.pid, signal.SIGSTOP, "the master")
        mode = termios.tcgetattr(terminal.fd)
        mode[tty.LFLAG] |= termios.ICANON | termios.ECHO
        termios.tcsetattr(terminal.fd, termios.TCSANOW, mode)
        terminal.send_signal(signal.SIGCONT)
        terminal.until(lambda: terminal.raw.count(b"Esc pauses") == 2, "the question again")
        terminal.type("s")
        terminal.until_shown("nothing has been started yet")
        terminal.type("\x1b")
        terminal.until_prompt()
