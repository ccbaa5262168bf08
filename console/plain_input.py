"""Reads lines for the prompt without the line editor, as with TERM=dumb."""

from __future__ import annotations

import select
from collections.abc import Callable

from console import terminal
from control.line_reader import may_be_cut
from formats.text import to_text


class LineCutError(Exception):
    """The terminal may have dropped the end of a line, so the line must not run."""


class PlainInput:
    """The fallback for `LineEditor`, with only the terminal driver's own line editing."""

    def __init__(self, prompt: str, terminal_fd: int, wakeup_fd: int, interrupted: Callable[[], bool]) -> None:
        """Watch *wakeup_fd* for signals. *interrupted* reports whether a signal was Ctrl-C."""
        self._prompt = prompt
        self._terminal_fd = terminal_fd
        self._wakeup_fd = wakeup_fd
        self._interrupted = interrupted

    def read(self) -> list[str]:
        """Wait for one or more lines. Raises EOFError (Ctrl-D), KeyboardInterrupt (Ctrl-C) or LineCutError."""
        terminal.write(self._terminal_fd, self._prompt)
        data, is_cut = b"", False
        while not data.endswith(b"\n"):
            if self._wakeup_fd in select.select([0, self._wakeup_fd], [], [])[0]:
                if self._interrupted():
                    terminal.write(self._terminal_fd, "\n")
                    raise KeyboardInterrupt
                continue
            if terminal.wait_for_debugger():
                continue
            chunk = terminal.read(65536)
            if not chunk:
                break
            data += chunk
            is_cut = is_cut or may_be_cut(0, chunk)
        if is_cut:
            raise LineCutError
        if not data:
            raise EOFError
        return to_text(data).removesuffix("\n").split("\n")

    def take_typeahead(self) -> bytes:
        """Return b"", because `read` keeps nothing back."""
        return b""
