"""The question before each step of a script. It is answered with a single key, which may have been typed ahead."""

import os
import re
import select
from collections.abc import Container
from typing import Protocol

from control.console.output import terminal

ENTER, ESCAPE = (b"\r", b"\n"), b"\x1b"
CANCEL_KEYS = (b"\x03", *terminal.EOF_KEYS)
"""Ctrl-C and Ctrl-D, which act like Escape."""

SEQUENCE_SECONDS = 0.05
"""How long to wait after Escape for the rest of an escape sequence, such as an arrow key."""

_INCOMPLETE_SEQUENCE = re.compile(rb"\x1b([\[O][ -?]*|\[\[)?")
"""An escape sequence without its final byte. The function keys of the Linux console start with `ESC [ [`."""


class Keyboard(Protocol):
    """The keys after the last line. Those that no question takes become the next lines."""

    def take_key(self) -> bytes:
        """Remove and return the next key or its first byte, or b"" if there is none. Doesn't wait for one."""

    def put_back(self) -> None:
        """Undo the last `take_key`."""


class QuestionConsole(Protocol):
    """The part of the prompt that a question uses."""

    supports_ansi: bool
    wakeup_fd: int
    """A descriptor that becomes readable when a signal arrives."""

    @property
    def keyboard(self) -> Keyboard:
        """The source of keys."""

    def interrupted(self) -> bool:
        """Check whether Ctrl-C was pressed since the last line was entered."""

    def show(self, text: str) -> None:
        """Write to the terminal."""


def ask(console: QuestionConsole, question: str, keys: Container[bytes]) -> bytes:
    """Show a question until one of its *keys* is pressed, and return that key. They must include Escape."""
    with terminal.cbreak_mode(resumed=lambda: console.show(f"\r{question}")):
        console.show(question)
        while (key := read_key(console)) not in keys:
            pass
    console.show(terminal.ERASE_LINE if console.supports_ansi else "\n")
    return key


def read_key(console: QuestionConsole) -> bytes:
    """Wait for the next key, which may be an escape sequence. A key such as Enter also ends an incomplete one.

    Ctrl-C, Ctrl-D and end of file count as Escape. Escape and a key are two keys here, not Alt with that key.
    """
    sequence = b""
    while key := _wait_for_key(console, SEQUENCE_SECONDS if sequence == ESCAPE else None):
        continues_sequence = key in (b"[", b"O") if sequence == ESCAPE else b" " <= key <= b"~"
        if sequence and not continues_sequence:
            console.keyboard.put_back()
            return sequence
        sequence += key
        if not _INCOMPLETE_SEQUENCE.fullmatch(sequence):
            return ESCAPE if sequence in CANCEL_KEYS else sequence
    return ESCAPE


def _wait_for_key(console: QuestionConsole, timeout: float | None) -> bytes:
    """Take the next key. Return b"" after *timeout* seconds, at Ctrl-C and at end of file."""
    while not console.interrupted():
        if key := console.keyboard.take_key():
            return key
        if console.wakeup_fd in select.select([0, console.wakeup_fd], [], [], timeout)[0]:
            os.read(console.wakeup_fd, 4096)
        elif not terminal.pending_bytes():
            break
    return b""
