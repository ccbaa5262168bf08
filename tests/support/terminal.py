"""Run a master on a pseudo-terminal, and emulate its screen with pyte."""

import fcntl
import os
import pty
import select
import signal
import struct
import termios
import time
from collections.abc import Callable
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from types import TracebackType

import pyte
import pytest

from base.environment import OPTIONAL
from scripts.dev import waiting
from scripts.dev.driver import (
    LIMIT_SECONDS,
    TRACEBACK,
    command_with_titles,
    processes,
    run_directory,
    send_signal,
    wait_until,
)
from support import forking, tiers
from support.leftovers import remove_run_folders

PROMPT = "daadkvs> "
USER_VARIABLES = ("NO_COLOR", "XDG_STATE_HOME", "BROWSER", "DISPLAY", "WAYLAND_DISPLAY")
STEADY_SECONDS = 0.2
"""How long the master must sleep without waking up to count as blocked."""

ROWS, COLUMNS = 300, 110  # tall enough that nothing scrolls


CTRL_A, CTRL_B, CTRL_C, CTRL_D, CTRL_E, CTRL_F, CTRL_P, CTRL_R, CTRL_Z = (chr(ord(key) - 64) for key in "ABCDEFPRZ")
XTERM, DUMB = "xterm-256color", "dumb"

both_terminals = pytest.mark.parametrize("term", [XTERM, DUMB])
either_terminal = tiers.parametrize("term", ci=[DUMB], search=[XTERM])
"""For a rule that doesn't depend on how lines are read. The dumb terminal is the faster one."""


class Terminal:
    """A program on a pseudo-terminal. Leaving the `with` block stops it and checks that it cleaned up.

    Its standard streams can be redirected to files. *home* replaces the user's home directory.
    """

    def __init__(
        self,
        home: Path,
        *options: str,
        term: str = "xterm-256color",
        environment: dict[str, str] | None = None,
        stdin: Path | None = None,
        stdout: Path | None = None,
        stderr: Path | None = None,
        program: list[str] | None = None,
    ) -> None:
        """Start the master, or *program* if one is given."""
        for package in OPTIONAL:  # the prompt looks different without them
            import_module(package)
        self.fd, child_fd = pty.openpty()
        columns = COLUMNS + len(str(home))  # so that a line with a path fits, however long TMPDIR is
        self.resize(ROWS, columns)
        self.screen = pyte.Screen(columns, ROWS)
        self._stream = pyte.ByteStream(self.screen)
        self._row_texts: dict[int, str] = {}
        self.raw = b""
        variables = {name: value for name, value in os.environ.items() if name not in USER_VARIABLES}
        variables |= {"HOME": str(home), "TERM": term, **(environment or {})}
        with ExitStack() as files:
            streams = [
                files.enter_context(open(path, mode)) if path else child_fd
                for path, mode in ((stdin, "rb"), (stdout, "wb"), (stderr, "wb"))
            ]
            self.process = forking.Popen(
                [*program, *options] if program else command_with_titles(*options),
                stdin=streams[0],
                stdout=streams[1],
                stderr=streams[2],
                env=variables,
                terminal=True,
            )
        os.close(child_fd)
        self.directory: Path | None = None

    def __enter__(self) -> Terminal:
        waiting.watched.append(self._failure)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: BaseException | TracebackType | None) -> None:
        waiting.watched.remove(self._failure)
        try:
            if kind is None:
                if self.process.poll() is None:
                    self.end("exit\r")
                assert b"Traceback" not in self.raw, self.raw.decode("utf-8", "replace")
                assert b"internal error" not in self.raw
                assert self.directory is None or not self.directory.exists()
        finally:
            self.process.kill()
            self.process.wait()
            os.close(self.fd)
            if self.directory is not None:
                wait_until(lambda: not processes(self.directory), "the end")
                remove_run_folders(self.directory)

    def _failure(self) -> str:
        return "the program has printed a traceback" if TRACEBACK in self.raw else ""

    def _describe(self, problem: str) -> str:
        return f"{problem}; the screen:\n" + "\n".join(self.lines)

    def resize(self, rows: int, columns: int) -> None:
        fcntl.ioctl(self.fd, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    # -- output --------------------------------------------------------------------------------------------

    @property
    def lines(self) -> list[str]:
        """The lines on the screen, up to the cursor or the last non-empty line."""
        shown = [self._row_text(row) for row in range(max(self.screen.buffer, default=-1) + 1)]
        while shown and not shown[-1] and len(shown) > self.screen.cursor.y + 1:
            shown.pop()
        return shown

    @property
    def line(self) -> str:
        """The line with the cursor."""
        return self._row_text(self.screen.cursor.y)

    def _row_text(self, row: int) -> str:
        if row in self.screen.dirty or row not in self._row_texts:
            self.screen.dirty.discard(row)
            cells = self.screen.buffer[row]
            text = "".join(cells[column].data for column in range(max(cells, default=-1) + 1))
            self._row_texts[row] = text.rstrip()
        return self._row_texts[row]

    def read(self, seconds: float) -> bool:
        """Wait up to *seconds* for output. Return False if there was none."""
        if not select.select([self.fd], [], [], max(0.0, seconds))[0]:
            return False
        try:
            data = os.read(self.fd, 65536)
        except OSError:  # the other end is closed
            data = b""
        self.raw += data
        self._stream.feed(data)
        return bool(data)

    def until(self, condition: Callable[[], object], what: str) -> None:
        """Wait until the condition holds for the screen, between two redraws.

        The line editor hides the cursor during a redraw, which a pseudo-terminal may deliver in several parts.
        """
        wait = waiting.Wait()
        while self.screen.cursor.hidden or not condition():
            wait.check(lambda: self._describe(f"still waiting for {what}"))
            if select.select([self.fd], [], [], 1)[0] and not self.read(0):
                assert condition(), self._describe(f"the program ended before {what}")
                return

    def until_shown(self, text: str) -> None:
        self.until(lambda: any(text in line for line in self.lines), text)

    def prompts(self) -> int:
        """Count the prompts on the screen."""
        return sum(line.startswith(PROMPT.rstrip()) for line in self.lines)

    def until_prompt(self, count: int | None = None) -> None:
        """Wait for an empty prompt, or, with *count*, for the prompt with this number."""
        self.until(
            lambda: self.line == PROMPT.rstrip() and (count is None or self.prompts() == count),
            f"prompt {count or ''}",
        )

    # -- input ---------------------------------------------------------------------------------------------

    def type(self, text: str | bytes) -> None:
        os.write(self.fd, text.encode() if isinstance(text, str) else text)

    def do(self, line: str) -> list[str]:
        """Type a line at an empty prompt, and return the output below it, up to the next one."""
        self.until_prompt()
        count, row = self.prompts(), self.screen.cursor.y
        self.type(line + "\r")
        self.until_prompt(count + 1)
        below = self.lines[row:-1]
        assert below[0] == (PROMPT + line).rstrip(), self._describe(f"row {row} is not the typed line")
        return below[1:]

    def until_it_waits(self, steady_seconds: float = STEADY_SECONDS) -> None:
        """Wait until the master is blocked in a command. An earlier Ctrl-C might only discard the line."""
        wait = waiting.Wait()
        since, before = time.monotonic(), [""]
        while time.monotonic() - since < steady_seconds:
            wait.check(lambda: self._describe("the master is not blocked"))
            now = self._scheduler_state()
            if now != before or "sleeping" not in now[0]:
                since, before = time.monotonic(), now
            self.read(0.005)

    def _scheduler_state(self) -> list[str]:
        """Read the state and the context-switch counters of the master's main thread."""
        status = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return [line for line in status if line.startswith(("State", "voluntary", "nonvoluntary"))]

    def find_run(self) -> Path:
        """Return the run directory, and remember to wait for its processes at the end."""
        self.directory = run_directory(self.process.pid)
        assert self.directory is not None
        return self.directory

    def end(self, text: str | bytes = b"") -> int:
        """Type the text, wait for the program to exit, and return its status."""
        if text:
            self.type(text)
        wait = waiting.Wait()
        while self.process.poll() is None:
            wait.check(lambda: self._describe("the master did not exit"))
            if not self.read(0.05) and self.process.poll() is None:
                time.sleep(0.005)
        while self.read(0):
            pass
        return self.process.wait(LIMIT_SECONDS)

    def send_signal(self, signum: signal.Signals) -> None:
        self.process.send_signal(signum)


def paste(text: str) -> str:
    """Wrap text in the escape sequences of a bracketed paste."""
    return f"\x1b[200~{text}\x1b[201~"


def start_cluster(terminal: Terminal) -> Path:
    for line in ("joinServer 0", "joinServer 1", "joinClient 5 0", "put 5 k some value"):
        assert terminal.do(line) == []
    return terminal.find_run()


def freeze(terminal: Terminal, name: str) -> int:
    """Stop a process with SIGSTOP and return its pid."""
    pid = processes(terminal.find_run())[name]
    send_signal(pid, signal.SIGSTOP, name)
    return pid


def status_rows(shown: list[str]) -> dict[str, str]:
    """Map ids to their rows in the output of `status`, without the change marks."""
    split = [line.strip().removeprefix("*").split() for line in shown]
    return {words[0]: " ".join(words[1:]) for words in split if words and words[0].isdigit()}


def sentences(shown: list[str]) -> list[str]:
    """Extract the items of a bulleted list, joining wrapped lines."""
    return [" ".join(part.split()) for part in "\n".join(shown).split("\n- ")[1:]]
