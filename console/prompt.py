"""The prompt: what a user types at a terminal, and what is shown there.

May live here: the prompt's own commands, what is written to the terminal, Ctrl-C. May not: how a line is edited
(console/line_editor.py), help and completion (console/help.py), and what a command means or does.

Only the answers of commands are written to stdout. Everything that is written here goes to the terminal itself, and
errors go to stderr. On a terminal without any capabilities (TERM=dumb), lines are read without editing and colours.

Ctrl-C drops the line that is being typed, or ends the waiting for the command that is running. For this purpose every
signal that is caught also writes a byte into a pipe, which wakes up whoever waits for a process or for a line.
"""

from __future__ import annotations

import os
import re
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Protocol

from console import environment, status
from console.help import (
    EXPLAINED_IN,
    QUOTED,
    TOPICS,
    Suggestion,
    about,
    file_named,
    files,
    is_quoted,
    listed,
    remember_key,
    suggestions,
)
from console.player import Player, ask_about_servers, read_terminal, single_keys
from console.progress import Waiting
from console.text_output import PromptOutput, TextOutput, coloured, hidden_when_writing
from control import grammar
from control.cluster import Cluster
from control.explain import Explanations, SessionTracker
from control.membership import Overview
from control.script_reader import Step
from rpc import tracing, transport

PROMPT = "daadkvs> "

USUAL_COLUMNS, USUAL_ROWS = 80, 24
"""The size that is assumed if the terminal does not report one."""

FEWEST_COLUMNS = 20
"""On a narrower terminal, lines are left to wrap."""

FILE_WORDS = ("run", "step", "report")
ARGUMENTS = {"help": (0, 1), "why": (0, 1), "run": (0, 1), "step": (0, 1), "report": (0, 1)}
"""How many words may follow a word of the prompt, at least and at most; for others, none."""

REPORT = Path(__file__).resolve().parent.parent / "scripts" / "report.py"

HAS_BEGUN = "(everything has ended, and begins anew)"

_BLANKS = re.compile("[ \t]+")


class Run(Protocol):
    """What the prompt needs from the run that it is a part of (`master.Master`)."""

    cluster: Cluster
    output: TextOutput
    advice: grammar.Advice

    def run_line(self, line: bytes, where: str) -> bool:
        """Carry out one line, and print its answer or error; returns whether there was no error."""

    def run_step(self, step: Step) -> None:
        """Carry out one step of a script, and print its answer or error."""

    def executing(self, name: str) -> None:
        """From now on, errors are those of this command, which stands in no script."""

    def error(self, text: str) -> None:
        """Show an error."""

    def internal_error(self, name: str, error: Exception) -> None:
        """Show an internal error in the command or the part of the program that *name* describes."""


class _Lines(Protocol):
    """A source of lines."""

    def read(self) -> list[str]:
        """The next line, or several that were pasted. Blocks.

        Raises EOFError at the end, and KeyboardInterrupt for Ctrl-C.
        """

    def forget(self) -> None:
        """Drop the rest of what was pasted."""


class Prompt:
    """The conversation of a run with its user. It must be made before the cluster, whose calls it can interrupt."""

    def __init__(self, master: Run) -> None:
        self._master = master
        self.begins_anew = False
        """Whether `run` has returned so that it is called again, for another run."""
        self._left: list[str] = []
        """Lines that have been typed, and belong to that run."""
        self._editor: _Lines | None = None
        self._keys: dict[str, None] = {}
        self._interrupted = False
        self.woken, self._waker = os.pipe()
        for fd in (self.woken, self._waker):
            os.set_blocking(fd, False)
        transport.interrupt_by(self.woken)
        self.terminal = _terminal()
        self.capable = os.isatty(self.terminal) and os.environ.get("TERM", "") not in ("", "dumb", "unknown")
        self._waiting = Waiting(
            self.capable,
            lambda text: _show(self.terminal, text),
            self.columns,
            lambda: master.cluster.awaited(),
        )
        self._begin()

    def _begin(self) -> None:
        """Forget what belongs to an earlier run."""
        self._output = PromptOutput(SessionTracker(lambda: self._master.cluster), Explanations())
        if self.capable and os.isatty(2) and not os.environ.get("NO_COLOR"):
            self._output.dress = coloured
        self._master.output = self._output
        self._number = 0
        """How many lines have been typed."""
        self._before: Overview | None = None
        """What `status` has shown last."""
        self._player: Player | None = None
        """The script that is paused."""

    def interrupt(self, *_: object) -> None:
        """Handle SIGINT."""
        self._interrupted = self._waiting.echoed = True

    def columns(self) -> int:
        """How wide the terminal is."""
        return _size(self.terminal)[0]

    def interrupted(self) -> bool:
        """See `console.player.Stage`."""
        return self._interrupted

    def run(self, version: str) -> None:
        """Carry out what is typed until exit, quit or Ctrl-D, or until everything is to begin anew."""
        greeting = f"Daadkvs {version}. Type help for the commands, exit or Ctrl-D to end."
        self._tell(HAS_BEGUN if self.begins_anew else greeting)
        self.begins_anew = False
        self._editor = self._editor or self._lines()
        self._wake_by_signals()
        held = ExitStack()
        try:
            if not isinstance(self._editor, _PlainLines):
                held.enter_context(single_keys())  # what is typed while a command runs waits as it is, and unseen
            while True:
                try:
                    typed = self._left or self._editor.read()
                except EOFError:
                    self._tell("")
                    return
                except KeyboardInterrupt:
                    continue
                except Exception as error:
                    if isinstance(self._editor, _PlainLines):
                        raise
                    held.close()
                    self._master.internal_error("editing lines", error)
                    self._editor = self._plain_lines()
                    continue
                if not self._run_all(typed):
                    return
                if self._settle():
                    self._editor.forget()
        finally:
            held.close()
            signal.set_wakeup_fd(-1)
            self._settle()
            self._waiting.stop()  # it has a thread, with which no process can be forked for another run

    def _lines(self) -> _Lines:
        if self.capable:
            try:
                from console.line_editor import LineEditor  # not at the top: only terminals need it

                return LineEditor(PROMPT, self.terminal, self._suggestions)
            except ModuleNotFoundError as error:
                self._tell(f"(lines can't be edited without the package {error.name}; {environment.advice()})")
            except Exception as error:
                self._master.internal_error("editing lines", error)
        return self._plain_lines()

    def _plain_lines(self) -> _PlainLines:
        return _PlainLines(self.terminal, self.woken, self._settle)

    def _suggestions(self, words: list[str], typed: str) -> list[Suggestion]:
        if words and words[0].lower() in FILE_WORDS:
            return [Suggestion(name) for name in files(typed)] if len(words) == 1 else []
        return suggestions(words, self._master.cluster.overview(), self._keys)

    def _wake_by_signals(self) -> None:
        signal.set_wakeup_fd(self._waker, warn_on_full_buffer=False)

    def _settle(self) -> bool:
        """Forget a Ctrl-C that has had no effect, because it arrived too late; returns whether there was one."""
        _drain(self.woken)
        interrupted, self._interrupted = self._interrupted, False
        self._waiting.hide()
        return interrupted

    def _tell(self, text: str) -> None:
        self.show(text + "\n")

    def show(self, text: str) -> None:
        """Write to the terminal."""
        self._waiting.hide()
        _show(self.terminal, text)

    # -- what was typed ------------------------------------------------------------------------------------

    def _run_all(self, typed: list[str]) -> bool:
        """Carry out lines that were pasted, until Ctrl-C; returns whether the prompt goes on."""
        self._wake_by_signals()  # again, since prompt_toolkit has changed it
        self._settle()
        shown, self._left = not self._left, []
        for number, line in enumerate(typed):
            if self._interrupted:
                self._tell(f"(the {len(typed) - number} pasted lines that follow are dropped)")
                return True
            if number or not shown:
                self._tell(PROMPT + "".join(c if c.isprintable() else " " for c in line))
            if not self._run(line):
                self._left += typed[number + 1 :]
                return False
        return True

    def _run(self, line: str) -> bool:
        """Carry out a line; returns whether the prompt goes on."""
        self._number += 1
        line = line.strip(" \t").removeprefix(PROMPT.strip()).lstrip(" \t")  # what was copied from a page may have it
        if line.startswith("?"):
            line = f"help {line[1:].lstrip()}".rstrip()
        data = line.encode("utf-8", "surrogateescape")
        name, *words = _BLANKS.split(line)
        if name.lower() in grammar.PROMPT_WORDS:
            return self._run_word(name.lower(), line[len(name) :].lstrip(" \t"))
        name = grammar.name_in(data) or name
        if not name or name.startswith("#") or name in grammar.COMMANDS:
            with self._waited_for():
                succeeded = self._master.run_line(data, f"line {self._number}")
            if self._interrupted and succeeded:
                self._tell("(the command was carried out nevertheless)")
            if name == "put" and len(words) >= 3:
                remember_key(self._keys, words[1])
            if name in ("put", "get") and succeeded and len(words) > 1 and is_quoted(words[1]):
                self._tell(QUOTED)
        else:
            word = name.encode("utf-8", "surrogateescape")
            self._master.error(self._master.advice.added_to(grammar.unknown(word, grammar.ALL_WORDS), data))
        return True

    def _run_word(self, name: str, rest: str) -> bool:
        """Carry out a word of the prompt, with the *rest* of its line; returns whether the prompt goes on."""
        words = _BLANKS.split(rest) if rest else []
        if name in FILE_WORDS:
            words = [file_named(rest)] if rest else []
        fewest, most = ARGUMENTS.get(name, (0, 0))
        if not fewest <= len(words) <= most:
            self._master.error(f"{name}: wrong number of words; usage: {grammar.prompt_usage(name)}")
            return True
        if name in ("exit", "quit"):
            return False
        carry_out: dict[str, Callable[..., None]] = {
            "help": self._help,
            "status": self._status,
            "why": self._why,
            "run": self._play,
            "step": lambda file="": self._play(file, stepping=True),
            "report": self._report,
            "reset": self._reset,
        }
        try:
            carry_out[name](*words)
        except Exception as error:  # an internal error, which is no reason to end the run
            self._master.internal_error(name, error)
        return not self.begins_anew

    @contextmanager
    def _waited_for(self) -> Iterator[None]:
        """Within this block, it is said who is waited for, once that takes long."""
        self._waiting.begin()
        with hidden_when_writing(self._waiting):
            yield

    def _help(self, word: str = "") -> None:
        width = self.columns()
        known = {name.lower(): name for name in (*grammar.ALL_WORDS, *TOPICS, *EXPLAINED_IN)}
        if not word:
            self._tell("\n".join(listed(width)))
        elif word.lower() in known:
            self._tell("\n".join(about(known[word.lower()], width)))
        else:
            data = word.encode("utf-8", "surrogateescape")
            self._master.error(f"help: {grammar.unknown(data, (*grammar.ALL_WORDS, *TOPICS))}")

    def _status(self) -> None:
        self._master.executing("status")
        width, rows = _size(self.terminal)
        before, self._before = self._before, self._master.cluster.status()
        self._tell("\n".join(status.draw(self._before, width, rows - 1, before)))

    def _why(self, line: str = "") -> None:
        if line and not (line.isdecimal() and len(line) <= 18):
            self._master.error(f"why: not the number of a line: {line}")
            return
        found = self._output.explanations.of(line)
        if not found:
            self._tell(self._output.explanations.none_in(line))
            return
        heading, *reasons = found
        width = self.columns()
        lines = status.wrapped("", heading, width)
        for reason in reasons:
            lines += status.wrapped("- ", reason, width)
        self._tell("\n".join(lines))

    def _play(self, name: str = "", stepping: bool = False) -> None:
        word = "step" if stepping else "run"
        self._master.executing(word)
        if not name and self._player is None:
            self._master.error(f"{word}: no script is paused; usage: {word} FILE")
            return
        try:
            player = Player(self, name) if name else self._player
        except OSError as error:
            self._master.error(f"{word}: {name}: {error.strerror}")
            return
        assert player is not None
        if name and player.begins_with_a_server() and self._master.cluster.overview().servers:
            choice = ask_about_servers(self)
            if choice == "reset":
                self._reset()
                self._left = [f"{word} {name}"]
            if choice != "keep":
                return
        self._player = player if player.play(stepping) else None
        self._master.executing(word)
        if player.failure:
            self._master.error(f"{word}: {player.name}: {player.failure}")

    def _reset(self) -> None:
        self.begins_anew = True
        self._begin()

    def look(self, word: str) -> None:
        """See `console.player.Stage`."""
        self._status() if word == "status" else self._why()

    def carry_out(self, step: Step) -> None:
        """See `console.player.Stage`."""
        with self._waited_for():
            self._master.run_step(step)

    def _report(self, name: str = "") -> None:
        folder = tracing.folder()
        assert folder is not None  # every session is recorded
        asked_for = folder != self._master.cluster.record
        page = Path(name).expanduser() if name else (folder if asked_for else Path()) / "report.html"
        command = [sys.executable, "-E", str(REPORT), str(folder), "-o", str(page), "--open"]
        with self._waited_for():
            done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if self._interrupted:
            self._master.error("report: given up")
        elif done.returncode:
            text = (done.stderr.strip().splitlines() or [f"exit status {done.returncode}"])[-1]
            self._master.error(f"report: {text.removeprefix('error: ')}")
        else:
            self._tell(f"{page} shows the session so far{'; open it in a browser' if done.stderr else ''}")


# -- the terminal ------------------------------------------------------------------------------------------


class _PlainLines:
    """Lines that are edited by the means of the terminal itself."""

    def __init__(self, terminal: int, woken: int, interrupted: Callable[[], bool]) -> None:
        """*woken* is a descriptor that is readable after a signal; *interrupted* then says whether it was Ctrl-C."""
        self._terminal = terminal
        self._woken = woken
        self._interrupted = interrupted

    def read(self) -> list[str]:
        """See `_Lines.read`."""
        _show(self._terminal, PROMPT)
        data = b""
        while not data.endswith(b"\n"):
            if self._woken in select.select([0, self._woken], [], [])[0]:
                if self._interrupted():
                    _show(self._terminal, "\n")
                    raise KeyboardInterrupt
                continue
            piece = read_terminal(65536)
            if not piece:
                break
            data += piece
        if not data:
            raise EOFError
        return data.decode("utf-8", "surrogateescape").removesuffix("\n").split("\n")

    def forget(self) -> None:
        """See `_Lines.forget`."""


def _terminal() -> int:
    """The descriptor of the terminal to write to: stderr, or this process's own terminal if stderr is none."""
    if not os.isatty(2):
        try:
            return os.open("/dev/tty", os.O_WRONLY | os.O_CLOEXEC)
        except OSError:
            pass  # then stderr is used
    return 2


def _size(terminal: int) -> tuple[int, int]:
    """The columns and rows of the terminal; `USUAL_COLUMNS` and `USUAL_ROWS` if they are not known."""
    try:
        columns, rows = os.get_terminal_size(terminal)  # 0 if they have not been set
    except OSError:
        columns = rows = 0
    return max(columns or USUAL_COLUMNS, FEWEST_COLUMNS), rows or USUAL_ROWS


def _show(fd: int, text: str) -> None:
    """Write to the terminal. If it has disappeared, the text is lost, and the end of its input ends the run."""
    data = text.encode("utf-8", "surrogateescape")
    try:
        while data:
            data = data[os.write(fd, data) :]
    except OSError:
        pass


def _drain(fd: int) -> None:
    try:
        while os.read(fd, 4096):
            pass
    except BlockingIOError:
        pass
