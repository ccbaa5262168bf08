"""Reads keys from the terminal for the line editor, so that they act the same whenever they were typed.

prompt_toolkit loads the history and opens the completion menu in tasks of its event loop. But it handles all waiting
keys before the loop's next turn, so a key that was typed ahead would find neither. `KeyInput` therefore holds the keys
itself, and lets the loop turn after each one that is not plain text.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TextIO

from prompt_toolkit.application import get_app
from prompt_toolkit.input.posix_utils import PosixStdinReader
from prompt_toolkit.input.vt100 import Vt100Input
from prompt_toolkit.key_binding.key_processor import KeyPress
from prompt_toolkit.keys import Keys

from control.console.output.terminal import pending_bytes, wait_for_debugger

PASTE_START, PASTE_END = "\x1b[200~", "\x1b[201~"

MAX_TYPED_KEYS = 100
"""A longer run of waiting text is delivered as a paste. For each single key, the editor would copy the whole line."""


class KeyInput(Vt100Input):
    """Terminal input that drops unknown control sequences, and preserves a Ctrl-D sent before the first prompt.

    Until then the terminal is in canonical mode, in which Linux stores Ctrl-D as a NUL byte. Later, NUL is Ctrl-Space.
    Between two lines, this is the `Keyboard` of control/console/interactive/questions.py.
    """

    def __init__(self, stdin: TextIO) -> None:
        super().__init__(stdin)
        self.stdin_reader = _PasteReader(self.fileno())
        self.canonical_bytes = 0
        """How many of the unread bytes arrived in canonical mode."""
        self._waiting: deque[KeyPress] = deque()
        self._pastes: list[KeyPress] = []  # those that `take_key` has passed over
        self._taken: KeyPress
        self._is_in_sequence = False

    @contextmanager
    def attach(self, input_ready_callback: Callable[[], None]) -> Iterator[None]:
        """Have the editor call `read_keys` once per turn of its loop, until the keys run out or its line ends."""
        app, is_scheduled = get_app(), False

        def schedule() -> None:
            nonlocal is_scheduled
            if not is_scheduled and not app.is_done:
                is_scheduled = True
                app.current_buffer.load_history_if_not_yet_loaded()
                asyncio.get_running_loop().call_soon(deliver)  # It runs after the tasks that exist by now.

        def deliver() -> None:
            nonlocal is_scheduled
            is_scheduled = False
            if not app.is_done:
                input_ready_callback()
                if self._waiting:
                    schedule()

        self._waiting.extendleft(reversed(self._pastes))
        self._pastes = []
        with super().attach(schedule):
            if self._waiting:
                schedule()
            yield

    def read_keys(self) -> list[KeyPress]:
        """Return the next run of text, or else one other key."""
        waiting = self._waiting
        if not waiting:  # Later keys stay in the terminal, where Ctrl-C discards them.
            waiting += self._read_terminal()
        text: list[str] = []
        while waiting and _is_text(waiting[0]):
            text.append(waiting.popleft().key)
            if not waiting and len(text) > MAX_TYPED_KEYS and pending_bytes():
                waiting += self._read_terminal()
        if len(text) > MAX_TYPED_KEYS:
            return [KeyPress(Keys.BracketedPaste, "".join(text))]
        return [*map(KeyPress, text)] or self._pop_key()

    @property
    def has_keys(self) -> bool:
        """Whether more keys have been typed than the editor has received."""
        return bool(self._waiting or pending_bytes())

    def take_key(self) -> bytes:
        """Remove the next key and return its bytes, or b"" if there is none. A bracketed paste waits for the editor."""
        while self._fill():
            self._taken = key = self._waiting.popleft()
            if key.key == Keys.BracketedPaste:
                self._pastes.append(key)
            elif key.data:  # Alt-Left, for example, is two keys, of which the first has all the bytes
                return key.data.encode("utf-8", "surrogateescape")
        return b""

    def put_back(self) -> None:
        """Undo the last `take_key`."""
        self._waiting.appendleft(self._taken)

    def discard_read_ahead(self) -> None:
        """Discard all input that was read ahead, even half a key or paste, as the terminal does at Ctrl-C."""
        self._waiting.clear()
        self._pastes, self._is_in_sequence = [], False
        self.vt100_parser.reset()
        self.stdin_reader = _PasteReader(self.fileno())  # The old one may hold half a UTF-8 character.

    def _fill(self) -> bool:
        """Read from the terminal until a key is waiting. Return False if none has been typed."""
        while not self._waiting and pending_bytes():
            self._waiting += self._read_terminal()
        if not self._waiting:
            self._waiting += self.flush_keys()
        return bool(self._waiting)

    def flush_keys(self) -> list[KeyPress]:
        """Return the keys of a sequence that has timed out, such as a single Escape."""
        return self._without_unknown_sequences(super().flush_keys())

    def _pop_key(self) -> list[KeyPress]:
        """Remove the first waiting key. Alt and a key arrive as Escape and that key."""
        keys: list[KeyPress] = []
        while self._waiting and (not keys or keys[-1].key == Keys.Escape):
            keys.append(self._waiting.popleft())
        return keys

    def _read_terminal(self) -> list[KeyPress]:
        keys = [] if wait_for_debugger() else super().read_keys()
        for index, key in enumerate(keys):
            if self.canonical_bytes <= 0:
                break
            self.canonical_bytes -= len(key.data.encode("utf-8", "surrogateescape"))
            if key.key == Keys.ControlAt:
                keys[index] = KeyPress(Keys.ControlD, "\x04")
        if not pending_bytes():  # Ctrl-C may have discarded some of them
            self.canonical_bytes = 0
        return self._without_unknown_sequences(keys)

    def _without_unknown_sequences(self, keys: list[KeyPress]) -> list[KeyPress]:
        """Drop `ESC [` up to its final byte. A known sequence is a single key by now, and any other is one per byte."""
        kept: list[KeyPress] = []
        for key in keys:
            if self._is_in_sequence and _is_text(key) and " " <= key.key <= "~":
                self._is_in_sequence = key.key < "@"
            elif key.key == "[" and kept and kept[-1].key == Keys.Escape:
                self._is_in_sequence = True
                kept.pop()
            else:  # a key such as Enter also ends an incomplete sequence
                self._is_in_sequence = False
                kept.append(key)
        return kept


class _PasteReader(PosixStdinReader):
    """Returns the rest of a bracketed paste at once. prompt_toolkit's parser would search all of it after each read."""

    def __init__(self, fd: int) -> None:
        super().__init__(fd)
        self._paste: list[str] | None = None  # what has been held back, while a paste is arriving
        self._tail = ""  # the end of the last read, which may be the start of a mark

    def read(self, count: int = 1024) -> str:
        text = super().read(count)
        recent = self._tail + text
        self._tail = recent[1 - len(PASTE_END) :]
        if self._paste is not None:
            self._paste.append(text)
            if PASTE_END not in recent:
                return ""
            text = "".join(self._paste)
        self._paste = [] if recent.rfind(PASTE_START) > recent.rfind(PASTE_END) else None
        return text


def _is_text(key: KeyPress) -> bool:
    """Check whether a key is a character. All others have names, such as "c-r"."""
    return len(key.key) == 1
