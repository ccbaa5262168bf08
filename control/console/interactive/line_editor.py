"""The line editor of the prompt, with completion, hints and a persistent history. It wraps prompt_toolkit.

prompt_toolkit runs its own event loop for each line. A signal that arrives during that loop is deferred: the line is
aborted, the terminal is restored, and only then is the signal handled.
"""

import io
import os
import signal
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from types import FrameType

from prompt_toolkit import PromptSession
from prompt_toolkit.application import get_app
from prompt_toolkit.buffer import Buffer
from prompt_toolkit.completion import CompleteEvent, Completer, Completion, get_common_complete_suffix
from prompt_toolkit.document import Document
from prompt_toolkit.filters import completion_is_selected, is_searching
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.history import InMemoryHistory
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.key_binding.key_processor import KeyPress
from prompt_toolkit.keys import Keys
from prompt_toolkit.layout.processors import Processor, Transformation, TransformationInput
from prompt_toolkit.output import create_output
from prompt_toolkit.output.vt100 import Vt100_Output
from prompt_toolkit.search import SearchDirection, accept_search, start_search, stop_search
from prompt_toolkit.styles import Style

from base.diagnostics import debuggers, debugging
from base.system.stop_signals import STOP_SIGNALS
from base.system.text import from_text, read_stream, split_lines, to_text
from control.console.interactive.completion import Suggestion, hint, split
from control.console.interactive.key_input import KeyInput
from control.console.output.terminal import pending_bytes

HISTORY_LINES = 2000
HISTORY_LINE_BYTES = 4096
"""The history file keeps at least `HISTORY_LINES` lines. Lines longer than this are not saved."""

MAX_HISTORY_BYTES = 64 << 20
"""A larger history file is ignored."""

CURSOR_KEYS = ("left", "right", "up", "down", "home", "end", "c-left", "c-right", "c-home", "c-end")
"""Shift is ignored with these keys. It would select text, which the next letter would replace."""

SEARCH_ENDING_KEYS = (
    *(key for key in CURSOR_KEYS if key not in ("up", "down")),
    *("c-a", "c-e", "c-b", "c-f", "c-k", "delete"),
)
"""As in readline, these end a search and then act on the line that it has found. Up and Down go to other matches."""

EMACS_PREFIXES: list[tuple[Keys | str, ...]] = [
    *(("escape", letter) for letter in "0123456789-aet"),
    *(("c-x", letter) for letter in "()e"),
    ("c-]", Keys.Any),
    ("escape", "c-]", Keys.Any),
]
"""Emacs key sequences that are disabled, because they silently consume the next letter."""

STYLE = Style.from_dict({"hint": "ansibrightblack", "hint.current": "ansibrightblack underline"})


Suggest = Callable[[list[str], str], list[Suggestion]]
"""A function from the complete words and the partial word of a line to possible completions."""


class LineEditor:
    """Reads lines from the terminal on standard input."""

    def __init__(self, prompt: str, terminal_fd: int, suggest: Suggest) -> None:
        colours = not os.environ.get("NO_COLOR")
        screen = io.TextIOWrapper(io.BufferedWriter(_Screen(terminal_fd, "wb", closefd=False)), "utf-8")
        output = create_output(screen)
        if isinstance(output, Vt100_Output):
            output.enable_cpr = False  # cursor position reports would mix with typeahead
            output.disable_bracketed_paste = lambda: None  # type: ignore[method-assign]  # it outlasts a line
        assert isinstance(sys.stdin, io.TextIOWrapper)
        sys.stdin.reconfigure(encoding="utf-8", errors="surrogateescape")
        self.input = KeyInput(sys.stdin)
        self._pasted: list[str] = []
        self._unfinished = ""
        self._before_search = (0, 0)  # the line's index in the history, and the cursor position
        self._session: PromptSession[str] = PromptSession(
            prompt,
            history=_FileHistory(history_path()),
            completer=_WordCompleter(suggest),
            complete_while_typing=False,
            enable_suspend=True,
            search_ignore_case=True,
            input_processors=[_HintProcessor(colours)],
            key_bindings=self._bindings(),
            style=STYLE,
            input=self.input,
            output=output,
        )

    def read(self) -> list[str]:
        """Wait for a line, or several if they are pasted. Bytes that are not valid UTF-8 become surrogates.

        Raises EOFError for Ctrl-D or a closed terminal, and KeyboardInterrupt for Ctrl-C.
        """
        self._pasted = []
        unfinished, self._unfinished = self._unfinished, ""
        with self._deferring_signals() as deferred:
            first = self._session.prompt(
                default=unfinished, handle_sigint=False, pre_run=lambda: self._abort() if deferred else None
            )
        for line in self._pasted:
            if line:
                self._session.history.append_string(line)
        return [*_split(first), *self._pasted]  # Ctrl-Q can insert a line ending

    def left_canonical_mode(self) -> None:
        """Note that the input now waiting was typed in canonical mode. Call this right after the mode changes."""
        self.input.canonical_bytes = pending_bytes()

    def discard_paste(self) -> None:
        """Discard the unterminated last line of a paste, and the keys that were read ahead."""
        self._unfinished = ""
        self.input.discard_read_ahead()

    @contextmanager
    def _deferring_signals(self) -> Iterator[list[int]]:
        """Defer signals until the end of the block, and yield the list that collects them.

        A signal also aborts the line being edited. It wakes the event loop because prompt_toolkit handles SIGWINCH
        through asyncio, which then wakes up for every handled signal.
        """
        deferred: list[int] = []

        def defer(signum: int, _: FrameType | None) -> None:
            deferred.append(signum)
            loop = self._session.app.loop
            if loop is not None:
                loop.call_soon_threadsafe(self._abort)

        handlers = {signum: signal.getsignal(signum) for signum in STOP_SIGNALS}
        for signum, handler in handlers.items():
            if callable(handler):  # ignored signals stay ignored
                signal.signal(signum, defer)
        try:
            yield deferred
        finally:
            for signum, handler in handlers.items():
                signal.signal(signum, handler)
            for signum, handler in handlers.items():
                if signum in deferred and signum != signal.SIGINT and callable(handler):
                    handler(signum, None)
            if deferred:
                self.discard_paste()
                raise KeyboardInterrupt

    def _abort(self) -> None:
        app = self._session.app
        if app.future is not None and not app.future.done():
            stop_search()  # or the next line would be typed into the search field
            app.exit(exception=EOFError())

    # -- keys ----------------------------------------------------------------------------------------------

    def _bindings(self) -> KeyBindings:
        bindings = KeyBindings()

        @bindings.add("tab")
        def _(event: KeyPressEvent) -> None:
            buffer = event.current_buffer
            if buffer.text.strip() or buffer.complete_state or is_searching() or not self.input.has_keys:
                _complete(buffer)
            else:  # the indentation of a paste without brackets
                buffer.insert_text(" ")

        @bindings.add("enter", filter=completion_is_selected)
        def _(event: KeyPressEvent) -> None:
            event.current_buffer.complete_state = None  # close the menu; the selected word is already in the line

        for key, direction in (("c-r", SearchDirection.BACKWARD), ("c-s", SearchDirection.FORWARD)):
            bindings.add(key, filter=~is_searching)(partial(self._start_search, direction))

        @bindings.add("c-g", filter=is_searching)
        def _(event: KeyPressEvent) -> None:
            self._cancel_search()

        @bindings.add("enter", filter=is_searching)
        def _(event: KeyPressEvent) -> None:
            _end_search(event)
            event.app.current_buffer.validate_and_handle()

        for key in SEARCH_ENDING_KEYS:

            @bindings.add(key, filter=is_searching)
            def _(event: KeyPressEvent) -> None:
                _end_search(event)
                _press_last(event)

        @bindings.add("c-c", filter=is_searching)
        def _(event: KeyPressEvent) -> None:
            stop_search()
            _press_last(event)

        @bindings.add("c-@")
        def _(event: KeyPressEvent) -> None:
            """Ignore Ctrl-Space, which would start a selection and block typing."""

        for move in CURSOR_KEYS:
            shifted = f"c-s-{move[2:]}" if move.startswith("c-") else f"s-{move}"
            bindings.add(shifted)(partial(_press, KeyPress(Keys(move))))
        for keys in EMACS_PREFIXES:
            bindings.add(*keys)(_press_last)

        @bindings.add(Keys.Vt100MouseEvent)
        def _(event: KeyPressEvent) -> None:
            """Ignore mouse events. A pasted colour code such as ESC [ 0 m looks like one, and would raise."""

        @bindings.add(Keys.BracketedPaste)
        def _(event: KeyPressEvent) -> None:
            self._paste(event.current_buffer, event.data)

        return bindings

    def _start_search(self, direction: SearchDirection, event: KeyPressEvent) -> None:
        self._before_search = event.current_buffer.working_index, event.current_buffer.cursor_position
        start_search(direction=direction)

    def _cancel_search(self) -> None:
        """Restore the line and the cursor. prompt_toolkit would stay at the last match that the search has moved to."""
        stop_search()
        buffer = self._session.default_buffer
        index, position = self._before_search
        buffer.go_to_history(index)
        buffer.cursor_position = position

    def _paste(self, buffer: Buffer, text: str) -> None:
        """Insert pasted text. Each line that ends in a newline counts as entered."""
        first, *others = _split(text)
        if not others:
            buffer.insert_text(first)
            return
        if is_searching():
            self._cancel_search()
            buffer = self._session.default_buffer
        before, after = buffer.document.text_before_cursor, buffer.document.text_after_cursor
        *self._pasted, last = others
        self._unfinished = last + after
        buffer.document = Document(before + first)
        buffer.validate_and_handle()


def _split(text: str) -> list[str]:
    return [*map(to_text, split_lines(from_text(text)))]


def _end_search(event: KeyPressEvent) -> None:
    """Keep the line that a search shows. Accepting an empty search would repeat the previous one."""
    if event.current_buffer.text:
        accept_search()
    else:
        stop_search()


def _press(key: KeyPress, event: KeyPressEvent) -> None:
    """Behave as if this key had been pressed instead."""
    event.key_processor.feed(key, first=True)


def _press_last(event: KeyPressEvent) -> None:
    """Behave as if only the last of several keys had been pressed."""
    _press(event.key_sequence[-1], event)


class _Screen(io.FileIO):
    """Terminal output that discards writes once the terminal has disappeared."""

    def write(self, data: object) -> int:
        try:
            return super().write(data) or 0  # type: ignore[arg-type]
        except OSError:
            return len(data)  # type: ignore[arg-type]


# -- completion and hints ----------------------------------------------------------------------------------


def _complete(buffer: Buffer) -> None:
    """Complete the word at the cursor as far as it is unambiguous, and list the candidates if there are several."""
    if buffer.complete_state:
        buffer.complete_next()
        return
    assert buffer.completer is not None
    completions = list(buffer.completer.get_completions(buffer.document, CompleteEvent(completion_requested=True)))
    if len(completions) == 1:
        buffer.apply_completion(completions[0])
    elif completions:
        buffer.insert_text(get_common_complete_suffix(buffer.document, completions))
        buffer.start_completion()


def _report_while_typing(error: Exception) -> None:
    """Report a bug without interrupting the line. Only pdb's request to quit is raised, by the call that reads it."""
    if debuggers.is_quit(error):
        get_app().exit(exception=error)
    else:
        debugging.report_bug(error)


class _WordCompleter(Completer):
    """Completes words. Command names match in any letter case."""

    def __init__(self, suggest: Suggest) -> None:
        self._suggest = suggest

    def get_completions(self, document: Document, _: CompleteEvent) -> Iterator[Completion]:
        words, typed = split(document.text_before_cursor)
        try:
            suggested = self._suggest(words, typed)
        except Exception as error:
            _report_while_typing(error)
            return
        for word, note, has_more in suggested:
            if word.startswith(typed) or (not words and word.lower().startswith(typed.lower())):
                yield Completion(word + " " * has_more, -len(typed), display=word, display_meta=note)


class _HintProcessor(Processor):
    """Shows a grey hint after the line: the missing arguments, or that Ctrl-R found nothing.

    Without colour, hints are shown in angle brackets.
    """

    def __init__(self, colours: bool) -> None:
        self._colours = colours

    def apply_transformation(self, transformation_input: TransformationInput) -> Transformation:
        document = transformation_input.document
        fragments: StyleAndTextTuples = list(transformation_input.fragments)
        app = get_app()
        if app.layout.is_searching:
            if app.current_buffer.text.lower() not in document.text.lower():
                fragments.append(("class:hint", self._bracket("  no match in history")))
        elif document.is_cursor_at_the_end and not app.is_done:
            try:
                hints = hint(document.text)
            except Exception as error:
                _report_while_typing(error)
                hints = []
            for text, current in hints:
                fragments.append(("class:hint.current" if current else "class:hint", self._bracket(text)))
        return Transformation(fragments)

    def _bracket(self, text: str) -> str:
        word = text.lstrip()
        return text if self._colours else f"{text[: len(text) - len(word)]}<{word}>"


# -- history -----------------------------------------------------------------------------------------------


def history_path() -> Path | None:
    """Return the path of the history file, or None if there is no home directory."""
    state = os.environ.get("XDG_STATE_HOME", "")
    if not os.path.isabs(state):
        state = os.path.expanduser("~/.local/state")
    return Path(state, "daadkvs", "history") if os.path.isabs(state) else None


class _FileHistory(InMemoryHistory):
    """The lines of this and earlier sessions, in a file that only the user can read. I/O errors are ignored."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        lines = self._read()
        if len(lines) > 2 * HISTORY_LINES:
            lines = lines[-HISTORY_LINES:]
            self._write(lines, os.O_TRUNC)
        super().__init__(lines)

    def store_string(self, string: str) -> None:
        """Save a line for later sessions."""
        super().store_string(string)
        if len(string) <= HISTORY_LINE_BYTES:
            self._write([string], os.O_APPEND)

    def _read(self) -> list[str]:
        try:
            # O_NONBLOCK: the path might be a named pipe.
            fd = os.open(self._path or "", os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            with open(fd, "rb") as file:
                data = read_stream(file, MAX_HISTORY_BYTES) if stat.S_ISREG(os.fstat(fd).st_mode) else b""
        except OSError:
            return []
        text = data.decode("utf-8", "surrogateescape")
        # An editor may have added a byte-order mark or changed the line endings.
        return [line.removesuffix("\r") for line in text.removeprefix("\ufeff").split("\n")[:-1]]

    def _write(self, lines: list[str], mode: int) -> None:
        data = "".join(f"{line}\n" for line in lines).encode("utf-8", "surrogateescape")
        try:
            if self._path is not None:
                self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                flags = os.O_RDWR | os.O_CREAT | os.O_NONBLOCK | os.O_CLOEXEC | mode
                with open(os.open(self._path, flags, 0o600), "wb", buffering=0) as file:
                    size = os.fstat(file.fileno()).st_size
                    is_torn = size and os.pread(file.fileno(), 1, size - 1) != b"\n"  # by a full disk or a power loss
                    file.write(b"\n" + data if is_torn else data)
        except OSError:
            pass  # the history then lasts only for this session
