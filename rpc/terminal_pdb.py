"""pdb on the user's terminal, for a process whose own standard streams lead elsewhere."""

from __future__ import annotations

import os
import pdb
import termios
import tty
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from rpc import tagged_output


class TerminalPdb(pdb.Pdb):
    """A debugger that has the terminal to itself while it prompts."""

    def __init__(self, terminal: str, exclusive: Callable[[], AbstractContextManager[None]]) -> None:
        """Prompt on the *terminal* with this path, within the context that *exclusive* returns."""
        super().__init__(nosigint=True)
        self.prompt = f"[{tagged_output.process}] (Pdb) "
        self.use_rawinput = False
        self._terminal = terminal
        self._exclusive = exclusive

    def interaction(self, *arguments: Any, **options: Any) -> None:
        with (
            self._exclusive(),
            open(self._terminal, opener=_open_terminal, errors="replace") as self.stdin,
            open(self._terminal, "w", opener=_open_terminal, errors="replace") as self.stdout,
        ):
            mode = termios.tcgetattr(self.stdin)  # the master's prompt turns off echo and line editing
            cooked = [*mode]
            cooked[tty.IFLAG] |= termios.ICRNL
            cooked[tty.LFLAG] |= termios.ICANON | termios.ECHO
            termios.tcsetattr(self.stdin, termios.TCSADRAIN, cooked)
            try:
                super().interaction(*arguments, **options)
            finally:
                termios.tcsetattr(self.stdin, termios.TCSADRAIN, mode)


def _open_terminal(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOCTTY)
