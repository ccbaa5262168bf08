"""Display a script while it runs: `run` and `step` at the prompt."""

import os
import shutil
import stat
import tempfile
from io import FileIO
from typing import Protocol

from base.system.display import blank_unprintable
from base.system.text import stripped
from control.console.interactive.questions import ENTER, ESCAPE, QuestionConsole, ask
from control.console.output.status import wrapped
from control.console.output.text_output import line_formatter
from control.language.directions import parse_direction
from control.language.examples import script_path
from control.language.script_reader import Script, ScriptStep
from control.output_paths import is_own_output

MAX_SHOWN_BYTES = 64 << 10
"""Longer lines are shortened on the screen."""

STEP_QUESTION = "s: status, w: why, Enter runs it, Esc pauses "
INSPECT_KEYS = {b"s": "status", b"w": "why"}


class PlayerConsole(QuestionConsole, Protocol):
    """The part of the prompt that a `Player` uses."""

    terminal_fd: int

    def columns(self) -> int:
        """Return the width of the terminal."""

    def run_step(self, step: ScriptStep) -> None:
        """Run one step, and print its answer or error."""

    def inspect(self, name: str) -> None:
        """Run the interactive command `status` or `why`."""


class Player:
    """Runs a script at the prompt, showing each line. It can be paused and resumed."""

    def __init__(self, console: PlayerConsole, name: str) -> None:
        """Open the script. Raises OSError."""
        self._console = console
        self.name = name
        self._file = _private_copy(_open(name))
        self._format_line = line_formatter(console.terminal_fd)
        self._script = Script(self._file.fileno(), f"{name}: line", self._show)
        self._line = b""
        self._paused: ScriptStep | None = None

    def starts_with_join(self) -> bool:
        """Check whether the first command is joinServer, which suggests that the script expects an empty cluster."""
        first = Script(self._file.fileno(), "").next()
        self._file.seek(0)
        return first is not None and first.command is not None and first.command.name == "joinServer"

    def play(self, stepping: bool) -> bool:
        """Run the rest of the script. Return True if Ctrl-C or Esc paused it.

        If *stepping*, wait for Enter before each command.
        """
        step, self._paused = self._paused, None
        if step is not None:
            self._show(self._line)
        while step := step or self._script.next():
            if self._console.interrupted() or (stepping and not self._confirm_step()):
                self._paused = step
                self._console.show(
                    f"(paused before line {self._script.number}; step or run without a FILE continues)\n"
                )
                return True
            self._console.run_step(step)
            step = None
        return False

    @property
    def failure(self) -> str:
        """The error that stopped reading the script, or ""."""
        return self._script.failure

    def _show(self, line: bytes) -> None:
        """Show a line with its number, which `why` accepts. Long comments are word-wrapped."""
        if parse_direction(line):
            return
        self._line = line
        if len(line) > MAX_SHOWN_BYTES:
            line = line[:MAX_SHOWN_BYTES] + f"… ({len(line)} bytes)".encode()
        text = blank_unprintable(line.decode("utf-8", "replace"))
        number = f"{self._script.number:3} "
        parts = [text]
        if stripped(line).startswith(b"#") and len(number + text) > self._console.columns():
            prefix = " " * len(number) + "# "
            parts = [part[len(number) :] for part in wrapped(prefix, text.lstrip(" \t#"), self._console.columns())]
            parts[1:] = [f"# {part.strip()}" for part in parts[1:]]
        for part in parts:
            self._console.show((number if text.strip() else "") + self._format_line(part.encode()).decode())
            number = " " * len(number)

    def _confirm_step(self) -> bool:
        """Wait for Enter (True) or Escape (False)."""
        while (key := ask(self._console, STEP_QUESTION, (*ENTER, ESCAPE, *INSPECT_KEYS))) in INSPECT_KEYS:
            self._console.inspect(INSPECT_KEYS[key])
        return key != ESCAPE


def _open(name: str) -> FileIO:
    """Open a regular file. Raises OSError for anything else, because a pipe or device could block forever."""
    fd = os.open(script_path(os.path.expanduser(name)), os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    mode = os.fstat(fd).st_mode
    if not stat.S_ISREG(mode):
        os.close(fd)
        raise OSError(0, "is a directory" if stat.S_ISDIR(mode) else "is not a regular file")
    if is_own_output(fd):
        os.close(fd)
        raise OSError(0, "this run's output goes to the same file")
    return FileIO(fd)


def _private_copy(original: FileIO) -> FileIO:
    """Exchange an open script for a temporary copy, which later edits can't reach. Keep the original if that fails."""
    try:
        with tempfile.TemporaryFile() as temporary:
            shutil.copyfileobj(original, temporary)
            temporary.flush()
            file = FileIO(os.dup(temporary.fileno()))
    except OSError:
        file = original
    else:
        original.close()
    file.seek(0)
    return file
