"""The lines on the terminal that say how far a run is, and are removed again.

May live here: the progress of a long script, and whom a command of the prompt is waiting for: when these lines are
shown, and how they are drawn. May not: counting commands (master.py); who is waited for
(control/membership.py); what Ctrl-C does (console/prompt.py).
"""

from __future__ import annotations

import os
import stat
import threading
import time
from collections.abc import Callable

from console.text_output import REMOVE, ROOM

# -- a long script -----------------------------------------------------------------------------------------


TIMEOUT_SECONDS = 1.0
"""A script that takes less time than this shows no progress."""

DRAW_SECONDS = 0.1
"""The shortest time between two updates."""

USUAL_COLUMNS = 80
"""The width that is assumed if the terminal does not report one."""

FORM = "{desc} {percentage:3.0f}% |{bar}| {remaining} left"


def progress_of(fd: int) -> Progress | None:
    """A progress line for the script that is read from *fd*.

    None if the size of the script is not known, or stderr is no terminal on which a line can be replaced.
    """
    if os.environ.get("TERM", "") in ("", "dumb", "unknown") or not os.isatty(2):
        return None
    status = os.fstat(fd)
    if not stat.S_ISREG(status.st_mode):
        return None
    return Progress(status.st_size) if status.st_size else None


class Progress:
    """The progress of a script. Its methods never raise: if it can't be drawn, the script goes on without it."""

    def __init__(self, size: int) -> None:
        """*size*: the size of the script, in bytes."""
        self._size = size
        self._commands = 0
        self._started = time.monotonic()
        self._due = self._started + TIMEOUT_SECONDS
        self._drawn = False

    def done(self, commands: int, position: int) -> None:
        """Note that this many more commands are done, and that the script has been read up to *position*, in bytes."""
        self._commands += commands
        now = time.monotonic()
        if now >= self._due:
            self._due = now + DRAW_SECONDS
            try:
                text = _line(self._commands, min(position, self._size), self._size, now - self._started)
            except Exception:
                self.end()
                return
            self._drawn = True
            _write(REMOVE + text)

    def hide(self) -> None:
        """Remove the line, until `done` draws it again."""
        if self._drawn:
            _write(REMOVE)
            self._drawn = False  # only now, since a signal may end the run at any moment

    def end(self) -> None:
        """Remove the line, and never draw it again."""
        self._due = float("inf")
        self.hide()


def _write(text: str) -> None:
    try:
        os.write(2, text.encode())
    except OSError:
        pass  # the terminal has gone, and the run will end


def _width() -> int:
    try:
        columns = os.get_terminal_size(2).columns  # 0 if it has not been set
    except OSError:
        columns = 0
    return max(1, (columns or USUAL_COLUMNS) - ROOM)


def _line(commands: int, position: int, size: int, seconds: float) -> str:
    """The line for a script that has been read up to *position*, of *size* bytes, after so many seconds."""
    from tqdm import tqdm  # not at the top: few scripts take so long

    said = f"{commands:,} commands, {commands / seconds:,.0f}/s"
    line: str = tqdm.format_meter(position, size, seconds, _width(), said, bar_format=FORM)
    return line


# -- a command of the prompt -------------------------------------------------------------------------------


WAITING_TIMEOUT_SECONDS = 0.5
"""A command that takes less time than this shows no line."""

AGAIN_SECONDS = 0.5
"""After how long it is looked again who is waited for."""


class Waiting:
    """The line that says whom a command is waiting for. Its methods block only while they write to the terminal.

    It is drawn by a thread, since the one that carries out the command is waiting then. That thread sleeps until a
    command begins; commands that are done within `WAITING_TIMEOUT_SECONDS` don't wake it again.
    """

    def __init__(
        self, capable: bool, write: Callable[[str], None], columns: Callable[[], int], whom: Callable[[], str]
    ) -> None:
        """*write* writes to the terminal, which has this many *columns*; *whom* says who is waited for, or "".

        *capable*: whether a line of this terminal can be removed. Otherwise none is drawn.
        """
        self.echoed = False
        """Whether the terminal has echoed a ^C, which is removed like the line."""
        self._capable = capable
        self._write = write
        self._columns = columns
        self._whom = whom
        self._condition = threading.Condition()
        self._since: float | None = None
        self._shown = ""
        self._asleep = False
        self._thread: threading.Thread | None = None

    def begin(self) -> None:
        """A command begins."""
        if not self._capable:
            return
        if self._thread is None:
            self._thread = threading.Thread(target=self._watch, daemon=True)
            try:
                self._thread.start()
            except Exception:  # no thread is to be had: then nothing is said
                self._thread = None
                return
        with self._condition:
            self._since = time.monotonic()
            if self._asleep:
                self._condition.notify()

    def stop(self) -> None:
        """End the thread, so that a process can be forked; `begin` starts another."""
        thread, self._thread = self._thread, None
        if thread is not None:
            with self._condition:
                self._condition.notify()
            thread.join()

    def hide(self) -> None:
        """Something is to be written: remove the line. It is drawn again if waiting goes on."""
        with self._condition:
            if self._shown or self.echoed:
                self._shown, self.echoed = "", False
                self._write(REMOVE if self._capable else "\n")

    def end(self) -> None:
        """The command is done: remove the line."""
        with self._condition:
            self._since = None
            self.hide()

    def _watch(self) -> None:
        with self._condition:
            while self._thread is threading.current_thread():
                self._asleep = self._since is None
                if self._since is None:
                    self._condition.wait()
                    continue
                left = self._since + WAITING_TIMEOUT_SECONDS - time.monotonic()
                if left <= 0:
                    self._draw()
                self._condition.wait(left if left > 0 else AGAIN_SECONDS)

    def _draw(self) -> None:
        try:
            whom = self._whom()
        except Exception:  # a mistake of ours, or the cluster has just changed: the line is not worth an error
            whom = ""
        text = f"waiting{' for ' * bool(whom)}{whom} … Ctrl-C gives up"[: max(1, self._columns() - ROOM)]
        if text != self._shown:
            self._write((REMOVE if self._shown else "") + text)
            self._shown = text
