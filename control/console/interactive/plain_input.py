"""Reads lines for the prompt without the line editor, as with TERM=dumb."""

import select
from collections.abc import Callable

from base.system.display import blank_unprintable
from base.system.text import split_lines, to_text
from control.console.output import terminal
from control.language.line_reader import may_be_cut


class LineCutError(Exception):
    """The terminal may have dropped the end of a line, so the line must not run."""


class PlainInput:
    """The fallback for `LineEditor`, with only the terminal driver's own line editing.

    It is also the `Keyboard` of control/console/interactive/questions.py. Keys that a question leaves are out of the
    terminal's hands, so `read` echoes them itself.
    """

    def __init__(self, prompt: str, terminal_fd: int, wakeup_fd: int, interrupted: Callable[[], bool]) -> None:
        """Watch *wakeup_fd* for signals. *interrupted* reports whether a signal was Ctrl-C."""
        self._prompt = prompt
        self._terminal_fd = terminal_fd
        self._wakeup_fd = wakeup_fd
        self._interrupted = interrupted
        self._waiting = b""  # read from the terminal, but not used yet
        self._taken = b""

    def read(self) -> list[str]:
        """Wait for a line. Raises EOFError (Ctrl-D), KeyboardInterrupt (Ctrl-C) or LineCutError."""
        terminal.write(self._terminal_fd, self._prompt)
        return [*map(to_text, split_lines(self._read_line()))]  # Ctrl-V can insert a CR

    def take_key(self) -> bytes:
        """Remove and return the next byte, or b"" if there is none."""
        if count := terminal.pending_bytes():
            self._waiting += terminal.read(count)
        self._taken, self._waiting = self._waiting[:1], self._waiting[1:]
        return self._taken

    def put_back(self) -> None:
        """Undo the last `take_key`."""
        self._waiting = self._taken + self._waiting

    def discard_paste(self) -> None:
        """Discard the keys that a question has left, as the terminal discards its own at Ctrl-C."""
        self._waiting = b""

    def _read_line(self) -> bytes:
        if self._waiting.startswith(terminal.EOF_KEYS):
            raise EOFError
        data = self._first_line(self._waiting)
        text, newline, _ = to_text(data).partition("\n")
        terminal.write(self._terminal_fd, blank_unprintable(text) + newline)
        is_cut = may_be_cut(0, data)
        while not data.endswith(b"\n"):
            if self._wakeup_fd in select.select([0, self._wakeup_fd], [], [])[0]:
                if self._interrupted():
                    terminal.write(self._terminal_fd, "\n")
                    raise KeyboardInterrupt
                continue
            if terminal.wait_for_debugger() or not select.select([0], [], [], 0)[0]:  # pdb may have taken the line
                continue
            chunk = self._first_line(terminal.read(65536))
            if not chunk:
                break
            data += chunk
            is_cut = is_cut or may_be_cut(0, chunk)
        if is_cut:
            raise LineCutError
        if not data:
            raise EOFError
        return data.removesuffix(b"\n").removesuffix(b"\r")

    def _first_line(self, data: bytes) -> bytes:
        """Return the first line with its LF, if it has one. The rest waits, since it may answer a question."""
        line, newline, self._waiting = data.partition(b"\n")
        return line + newline
