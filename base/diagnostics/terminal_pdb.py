"""pdb on the user's terminal, for a process whose own standard streams lead elsewhere."""

import os
import pdb
import signal
import termios
import tty
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import cache
from typing import Any, TextIO

from base.diagnostics import tagged_output
from base.system.display import PASTE_OFF, PASTE_ON


class TerminalPdb(pdb.Pdb):
    """A debugger that has the terminal to itself while it prompts."""

    def __init__(
        self, terminal: str, exclusive: Callable[[], AbstractContextManager[None]], header: str | None
    ) -> None:
        """Prompt on the *terminal* with this path, within the context that *exclusive* returns."""
        stdin, stdout = _open_terminal(terminal, os.getpid())
        super().__init__(stdin=stdin, stdout=stdout, nosigint=True)
        self.prompt = f"[{tagged_output.process}] (Pdb) "
        self._exclusive = exclusive
        if header is not None:
            self.message(header)

    def interaction(self, *arguments: Any, **options: Any) -> None:
        with self._exclusive():
            mode = termios.tcgetattr(self.stdin)  # the master's prompt turns off echo and line editing
            cooked = [*mode]
            cooked[tty.IFLAG] |= termios.ICRNL
            cooked[tty.LFLAG] |= termios.ICANON | termios.ECHO
            termios.tcsetattr(self.stdin, termios.TCSADRAIN, cooked)
            has_line_editor = not mode[tty.LFLAG] & termios.ICANON  # which also has the terminal mark pasted text
            print(PASTE_OFF * has_line_editor, end="", file=self.stdout, flush=True)
            try:
                super().interaction(*arguments, **options)
            finally:
                print(PASTE_ON * has_line_editor, end="", file=self.stdout, flush=True)
                termios.tcsetattr(self.stdin, termios.TCSADRAIN, mode)
        if self.quitting:  # pdb's own exception would end only one call or thread
            os.kill(os.getpid(), signal.SIGTERM)


@cache
def _open_terminal(path: str, _pid: int) -> tuple[TextIO, TextIO]:
    """Open the terminal, once in each process. It stays open, because pdb also writes between its prompts."""
    reader, writer = (os.open(path, mode | os.O_NOCTTY) for mode in (os.O_RDONLY, os.O_WRONLY))
    return open(reader, errors="replace"), open(writer, "w", errors="replace")
