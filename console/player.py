"""Showing a script while it runs: `--show`, and `run` and `step` at the prompt.

May live here: how its lines are shown, which of them comes next, the questions that are asked, and the keys that answer
them. May not: what a line does (master.py).
"""

from __future__ import annotations

import os
import select
import stat
import termios
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from io import FileIO
from typing import Literal, Protocol

from console.status import wrapped
from console.text_output import REMOVE
from control.script_reader import Script, Step, script_path

ENTER, ESCAPE = b"\r\n", b"\x1b"
ENDS = (b"", b"\x04", b"\x00")
"""What else counts as Escape: the end of the terminal, and Ctrl-D, which is a NUL if it was typed before the question.
(A terminal that edits lines itself notes it so.)"""

SEQUENCE_SECONDS = 0.05
"""How soon the rest of a key follows that sends Escape and more, such as an arrow."""

IN_USE = "(there are servers already, and this script starts its own)\n"
ANEW = "Enter: begin anew first, k: keep them, Esc: don't run it "

ASKED = "s: status, w: why, Enter runs it, Esc ends "
LOOKS = {b"s": "status", b"w": "why"}


def dressed_for(fd: int) -> Callable[[bytes], bytes]:
    """A function that formats a line of a script for `--show`: a command follows `> `, other lines stay as they are.

    If the descriptor *fd* is a terminal, colours are used.
    """
    is_plain = not os.isatty(fd) or os.environ.get("NO_COLOR") or os.environ.get("TERM", "") in ("", "dumb", "unknown")
    dim, bold, plain = (b"", b"", b"") if is_plain else (b"\x1b[2m", b"\x1b[1m", b"\x1b[0m")

    def dressed(line: bytes) -> bytes:
        text = line.strip(b" \t")
        if text and not text.startswith(b"#"):
            return dim + b"> " + plain + bold + text + plain + b"\n"
        return dim + line + plain + b"\n" if text else b"\n"

    return dressed


class Stage(Protocol):
    """Where a script is played."""

    terminal: int
    """The descriptor of the terminal to write to."""
    capable: bool
    """Whether a line of it can be removed."""
    woken: int
    """A descriptor that is readable after a signal."""

    def interrupted(self) -> bool:
        """Whether there was a Ctrl-C since the script began."""

    def columns(self) -> int:
        """How wide the terminal is."""

    def show(self, text: str) -> None:
        """Write to the terminal."""

    def carry_out(self, step: Step) -> None:
        """Carry out one step, and show its answer or error."""

    def look(self, word: str) -> None:
        """Show what `status` or `why` has to say."""


class Player:
    """Plays a script on a stage. It can be paused, and goes on from there."""

    def __init__(self, stage: Stage, name: str) -> None:
        """Raises OSError if there is no such file."""
        self._stage = stage
        self.name = name
        self._file = _open(name)
        self._dress = dressed_for(stage.terminal)
        self._script = Script(self._file.fileno(), f"{name}: line", self._show)
        self._line = b""
        self._paused: Step | None = None

    def begins_with_a_server(self) -> bool:
        """Whether the first command is joinServer, as in any script that was written for a cluster of its own."""
        first = Script(self._file.fileno(), "").next()
        self._file.seek(0)
        return first is not None and first.command is not None and first.command.name == "joinServer"

    def play(self, stepping: bool) -> bool:
        """Run the script, or what is left of it; returns whether it has been paused, by Ctrl-C or Esc.

        *stepping*: wait for Enter before each command.
        """
        step, self._paused = self._paused, None
        if step is not None:
            self._show(self._line)
        while step := step or self._script.next():
            if self._stage.interrupted() or (stepping and not self._may_go_on()):
                self._paused = step
                self._stage.show(f"(paused before line {self._script.number}; step or run without a FILE goes on)\n")
                return True
            self._stage.carry_out(step)
            step = None
        return False

    @property
    def failure(self) -> str:
        """Why the script can't be read to its end, if that is so."""
        return self._script.failure

    def _show(self, line: bytes) -> None:
        """Show a line with its number, which `why` understands. Comments are broken between words."""
        self._line = line
        text = "".join(c if c.isprintable() else " " for c in line.decode("utf-8", "replace"))
        number = f"{self._script.number:3} "
        shown = [text]
        if text.lstrip().startswith("#") and len(number + text) > self._stage.columns():
            begin = " " * len(number) + "# "
            shown = [part[len(number) :] for part in wrapped(begin, text.lstrip(" \t#"), self._stage.columns())]
            shown[1:] = [f"# {part.strip()}" for part in shown[1:]]
        for part in shown:
            self._stage.show((number if text.strip() else "") + self._dress(part.encode()).decode())
            number = " " * len(number)

    def _may_go_on(self) -> bool:
        """Wait for a key; returns whether it was Enter."""
        while (key := ask(self._stage, ASKED, ENTER + b"sw")) in LOOKS:
            self._stage.look(LOOKS[key])
        return key != ESCAPE


# -- keys --------------------------------------------------------------------------------------------------


def ask_about_servers(stage: Stage) -> Literal["reset", "keep", "cancel"]:
    """Ask what is to become of the servers that are there, before a script runs that starts its own."""
    stage.show(IN_USE)
    key = ask(stage, ANEW, ENTER + b"k")
    if key in ENTER:
        return "reset"
    return "keep" if key == b"k" else "cancel"


def ask(stage: Stage, question: str, keys: bytes) -> bytes:
    """Show a question until one of these keys is pressed, and return it; other keys do nothing.

    Ctrl-C, Ctrl-D and the end of the terminal count as Escape, which always is an answer.
    """
    with single_keys():
        stage.show(question)
        while (key := _key(stage)) != ESCAPE and key not in keys:
            pass
    stage.show(REMOVE if stage.capable else "\n")
    return key


def _key(stage: Stage) -> bytes:
    """The next key that sends a single character, and not several as an arrow does."""
    while True:
        if stage.woken in select.select([0, stage.woken], [], [])[0]:
            if stage.interrupted():
                return ESCAPE
            os.read(stage.woken, 4096)
            continue
        key = read_terminal(1)
        if key != ESCAPE or not select.select([0], [], [], SEQUENCE_SECONDS)[0]:
            return ESCAPE if key in ENDS else key
        _skip_sequence()


def read_terminal(most: int) -> bytes:
    """At most so many bytes that have been typed; none at the end of the terminal. Blocks."""
    try:
        return os.read(0, most)
    except OSError:
        return b""  # the terminal has disappeared


def _skip_sequence() -> None:
    """Read what follows an Escape: a letter, or `[` or `O` and what ends with a letter or `~`."""
    key = read_terminal(1)
    while key in (b"[", b"O") or b" " <= key < b"@":
        key = read_terminal(1)


def _open(name: str) -> FileIO:
    """Open a file to read from. Raises OSError for anything else as well, since that might be waited for for ever."""
    fd = os.open(script_path(os.path.expanduser(name)), os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    mode = os.fstat(fd).st_mode
    if not stat.S_ISREG(mode):
        os.close(fd)
        raise OSError(0, "is a directory" if stat.S_ISDIR(mode) else "is no file")
    return FileIO(fd)


@contextmanager
def single_keys() -> Iterator[None]:
    """Within this block, keys arrive one by one, and the terminal doesn't show them; Ctrl-C stays a signal."""
    try:
        before = termios.tcgetattr(0)
    except termios.error:  # the terminal has disappeared
        yield
        return
    changed = [*before]
    changed[3] &= ~(termios.ICANON | termios.ECHO | termios.IEXTEN)
    termios.tcsetattr(0, termios.TCSADRAIN, changed)
    try:
        yield
    finally:
        try:
            termios.tcsetattr(0, termios.TCSADRAIN, before)
        except termios.error:
            pass
