"""Progress lines on the terminal: a bar for a long script, and an indicator for a slow command at the prompt."""

import os
import stat
import threading
import time
from collections.abc import Callable

from base.diagnostics import debuggers, debugging
from control.console.output import terminal
from control.console.output.terminal import ERASE_LINE

MARGIN = 8
"""Columns left free for the echo of Ctrl-C. Without them the line could wrap, and would be only partly erased."""

# -- a long script -----------------------------------------------------------------------------------------


BAR_DELAY_SECONDS = 1.0
"""How long a script runs before its progress bar appears."""

BAR_REFRESH_SECONDS = 0.1

BAR_FORMAT = "{desc} {percentage:3.0f}% |{bar}| {remaining} left"


def progress_bar_for(fd: int) -> ProgressBar | None:
    """Create a bar for the script on *fd*. Return None if its size is unknown or stderr can't display a bar.

    There is none if stdout is a pipe either: its reader, such as tee, may print the answers into the bar.
    """
    if not terminal.supports_ansi(2) or stat.S_IFMT(os.fstat(1).st_mode) in (stat.S_IFIFO, stat.S_IFSOCK):
        return None
    status = os.fstat(fd)
    return ProgressBar(status.st_size) if stat.S_ISREG(status.st_mode) and status.st_size else None


class ProgressBar:
    """The progress of a script. If the bar can't be drawn, the script continues without it."""

    def __init__(self, size: int) -> None:
        """Start timing a script of *size* bytes."""
        self._size = size
        self._commands = 0
        self._started = time.monotonic()
        self._due = self._started + BAR_DELAY_SECONDS
        self._drawn = False

    def advance(self, commands: int, position: int) -> None:
        """Count finished commands, and redraw if it is time to. *position* is the number of bytes read so far."""
        self._commands += commands
        now = time.monotonic()
        if now >= self._due:
            self._due = now + BAR_REFRESH_SECONDS
            try:
                text = _format_bar(self._commands, min(position, self._size), self._size, now - self._started)
            except Exception as error:  # the script runs on without a bar
                if debuggers.is_quit(error):
                    raise
                if not isinstance(error, ImportError):  # tqdm is optional
                    debugging.report_bug(error)
                self.end()
                return
            self._drawn = True
            terminal.draw(2, ERASE_LINE + text)

    def hide(self) -> None:
        """Erase the bar until `advance` redraws it."""
        if self._drawn:
            terminal.draw(2, ERASE_LINE)
            self._drawn = False  # after the write, because a signal may stop the run in between

    def end(self) -> None:
        """Erase the bar permanently."""
        self._due = float("inf")
        self.hide()


def _format_bar(commands: int, position: int, size: int, seconds: float) -> str:
    from tqdm import tqdm  # slow to import, and only long scripts need it

    width = max(1, terminal.size(2).columns - MARGIN)
    label = f"{commands:,} commands, {commands / seconds:,.0f}/s"
    line: str = tqdm.format_meter(position, size, seconds, width, label, bar_format=BAR_FORMAT)
    return line


# -- a slow command at the prompt---------------------------------------------------------------------------


WAIT_DELAY_SECONDS = 0.5
"""How long a command runs before the indicator appears."""

WAIT_REFRESH_SECONDS = 0.5


class WaitIndicator:
    """A line that names the process that a command is waiting for.

    A background thread draws it, because the main thread is blocked in the command. The thread sleeps until a command
    begins, and further commands within `WAIT_DELAY_SECONDS` don't wake it.
    """

    def __init__(
        self, supports_ansi: bool, write: Callable[[str], None], columns: Callable[[], int], awaited: Callable[[], str]
    ) -> None:
        """Draw with *write*, within the width that *columns* returns. *awaited* names the process, or returns "".

        Without *supports_ansi* a line can't be erased, so nothing is drawn.
        """
        self.echoed = False
        """Whether the terminal has echoed a ^C, which must be erased too."""
        self._supports_ansi = supports_ansi
        self._write = write
        self._columns = columns
        self._awaited = awaited
        self._condition = threading.Condition()
        self._since: float | None = None
        self._shown = ""
        self._asleep = False
        self._thread: threading.Thread | None = None

    def begin(self) -> None:
        """Start timing a command."""
        if not self._supports_ansi:
            return
        if self._thread is None:
            self._thread = threading.Thread(target=self._watch, daemon=True)
            try:
                self._thread.start()
            except RuntimeError, MemoryError:  # without a thread, the command runs without an indicator
                self._thread = None
                return
        with self._condition:
            self._since = time.monotonic()
            if self._asleep:
                self._condition.notify()

    def stop(self) -> None:
        """Stop the thread, so that it is safe to fork. `begin` starts a new one."""
        thread, self._thread = self._thread, None
        if thread is not None:
            with self._condition:
                self._condition.notify()
            thread.join()

    def hide(self) -> None:
        """Erase the line. If the command keeps waiting, it returns after a delay, in which the caller can write."""
        with self._condition:
            if self._since is not None:
                self._since = time.monotonic()
            if self._shown or self.echoed:
                self._shown, self.echoed = "", False
                self._write(ERASE_LINE if self._supports_ansi else "\n")

    def end(self) -> None:
        """Stop timing the command and erase the line."""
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
                remaining = self._since + WAIT_DELAY_SECONDS - time.monotonic()
                if remaining <= 0:
                    self._draw()
                self._condition.wait(remaining if remaining > 0 else WAIT_REFRESH_SECONDS)

    def _draw(self) -> None:
        try:
            awaited = self._awaited()
        except Exception as error:  # a bug here must not end the indicator
            debugging.report_bug(error)
            awaited = ""
        text = f"waiting for {awaited}" if awaited else "waiting"
        text = f"{text} … Ctrl-C gives up"[: max(1, self._columns() - MARGIN)]
        if text != self._shown and not debugging.is_prompting():
            self._write((ERASE_LINE if self._shown else "") + text)
            self._shown = text
