"""The interactive prompt and its commands.

Answers go to stdout, errors to stderr, and everything else to the terminal. With TERM=dumb there is no line editor and
no colour.

Ctrl-C discards the current line, stops waiting for the running command, or stops a long listing. To make that work,
each signal writes a byte to a wakeup pipe, which every wait for input or for a process also watches. A script's
command first gets a grace period in which to finish, so that pausing the script skips nothing.
"""

import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from base import environment
from base.diagnostics import tracing
from base.environment import ROOT
from base.rpc import interrupts, transport
from base.system.display import blank_unprintable, printable
from base.system.text import from_text, is_blank_or_comment, read_word, stripped, to_text, trim
from base.system.user_errors import escape_message
from control.console.interactive.completion import (
    FILE_COMMANDS,
    QUOTED_KEY_HINT,
    Suggestion,
    is_quoted,
    matching_files,
    remember_key,
    suggestions,
    unquote_file_name,
)
from control.console.interactive.plain_input import LineCutError, PlainInput
from control.console.interactive.player import Player
from control.console.interactive.questions import Keyboard
from control.console.output import status, terminal
from control.console.output.help import TOPIC_ALIASES, TOPICS, help_index, help_page
from control.console.output.progress import WaitIndicator
from control.console.output.streams import hidden_when_writing
from control.console.output.text_output import PromptOutput, coloured
from control.console.output.versions import ask_versions
from control.console.runners.command_runner import CommandRunner
from control.language import grammar
from control.language.line_reader import CUT_LINE
from control.language.script_reader import ScriptStep, parse_step
from control.membership import Overview
from control.output_paths import OutputError, check_outputs
from control.own_outputs import check_replaceable
from control.settings import input_files
from control.why.tracker import SessionTracker

if TYPE_CHECKING:
    from control.console.interactive.line_editor import LineEditor

PROMPT = "daadkvs> "

MIN_COLUMNS = 20
"""Output is formatted for at least this width, and wraps on a narrower terminal."""

CHUNK_CHARACTERS = 4096
"""How much of a listing is written between two checks for Ctrl-C. Shorter output is never cut."""

GRACE_SECONDS = 1.0
"""How long a script's command must have run before a single Ctrl-C gives up on it."""

REPORT_SCRIPT = Path(ROOT, "scripts", "report.py")

RESET_NOTICE = "(the cluster has been reset)"
KEPT_DATA_NOTICE = "(all processes are stopped; the data in --data-dir is kept for joinServer)"
SERVERS_EXIST_NOTICE = (
    "(paused before line 1; this script starts its own servers, but some exist)\n"
    "({word} without a FILE uses the existing servers)"
)
RESET_HINT = "(to start afresh, type reset and then {word} FILE again)"
KEPT_DATA_HINT = "(reset keeps their data; to start afresh, exit and use another --data-dir)"

GOSSIP_NOTICES = {
    "held": "(gossip is held until the script ends; resumeGossip starts it)",
    "paused": "(gossip is paused; resumeGossip starts it)",
}
GOSSIP_OFF_NOTICE = "(gossip is off, because of --gossip-interval 0)"

_INTERACTIVE_NAMES = {name.lower(): name for name in (*grammar.INTERACTIVE_COMMANDS, "versions")}
"""A typed `versions` is among them, since it writes to the terminal, and with timestamps."""

_SEPARATOR = re.compile("[ \t]+")


class Prompt:
    """An interactive session. Create it before the cluster, so that Ctrl-C can interrupt the cluster's calls."""

    def __init__(self, runner: CommandRunner) -> None:
        self._runner = runner
        self.reset_requested = False
        """Whether `run` returned because of `reset`. The master then starts a new cluster and calls it again."""
        self._queued: list[str] = []
        """The pasted lines that follow a `reset`."""
        self._editor: LineEditor | PlainInput | None = None
        self._keys: dict[str, None] = {}
        self._interrupted = False
        self._has_dropped_output = False  # because of the pending Ctrl-C
        self.wakeup_fd, self._wakeup_writer = os.pipe()
        for fd in (self.wakeup_fd, self._wakeup_writer):
            os.set_blocking(fd, False)
        interrupts.set_interrupt_fd(self.wakeup_fd)
        self.terminal_fd = terminal.open_for_writing()
        self.supports_ansi = terminal.supports_ansi(self.terminal_fd)
        self._indicator = WaitIndicator(
            self.supports_ansi,
            lambda text: terminal.draw(self.terminal_fd, text),
            self.columns,
            lambda: runner.cluster.members.awaited(),
        )
        self._clear_session()

    def _clear_session(self) -> None:
        """Reset the state that belongs to one cluster."""
        tracker = SessionTracker(lambda: self._runner.cluster.inspector, is_prompt=True)
        self._output = PromptOutput(tracker, self._until_interrupted, lambda: self._runner.cluster.gossip)
        if terminal.supports_colour(2):
            self._output.style = coloured
        self._runner.output = self._output
        self._line_number = 0
        self._last_status: Overview | None = None
        self._player: Player | None = None
        """The paused script, if any."""

    def interrupt(self, *_: object) -> None:
        """Handle SIGINT. A second one ends the grace period of a script's command."""
        if self._interrupted:
            interrupts.defer_interrupts(0)
        self._interrupted = self._indicator.echoed = True

    @property
    def keyboard(self) -> Keyboard:
        """The source of keys for the question of `step`."""
        assert self._editor is not None
        return self._editor if isinstance(self._editor, PlainInput) else self._editor.input

    def columns(self) -> int:
        """Return the width for which output is formatted."""
        return max(terminal.size(self.terminal_fd).columns, MIN_COLUMNS)

    def interrupted(self) -> bool:
        """Check whether Ctrl-C was pressed since the last line was entered."""
        return self._interrupted

    def run(self, version: str) -> None:
        """Read and run lines until `exit`, `quit`, `reset` or Ctrl-D."""
        greeting = f"Daadkvs {version}. Type help for the commands, exit or Ctrl-D to end."
        reset_notice = KEPT_DATA_NOTICE if self._runner.arguments.data_dir else RESET_NOTICE
        self._print(reset_notice if self.reset_requested else greeting)
        self.reset_requested = False
        self._editor = self._editor or self._open_editor()
        self._set_wakeup_fd()
        terminal_mode = ExitStack()
        try:
            if not isinstance(self._editor, PlainInput):
                # Typeahead during a command is neither edited nor echoed.
                terminal_mode.enter_context(terminal.cbreak_mode())
                terminal_mode.enter_context(terminal.bracketed_paste(self.terminal_fd, self._ignore_wakeup))
                self._editor.left_canonical_mode()
            while True:
                if self._clear_interrupt():  # during the last lines, or during a reset
                    self._editor.discard_paste()
                    self._queued = []
                try:
                    terminal.wait_for_debugger()
                    typed = self._queued or self._editor.read()
                except EOFError:
                    self._print("")
                    return
                except KeyboardInterrupt:
                    continue
                except LineCutError:
                    self._line_number += 1
                    self._runner.attribute_errors_to("")
                    self._runner.error(CUT_LINE.error)
                    continue
                except Exception as error:
                    if isinstance(self._editor, PlainInput):
                        raise
                    terminal_mode.close()
                    self._runner.internal_error("editing lines", error)
                    self._editor = self._plain_input()
                    continue
                if not self._run_lines(typed):
                    return
        finally:
            terminal_mode.close()
            signal.set_wakeup_fd(-1)
            self._clear_interrupt()
            self._indicator.stop()  # `reset` forks, which is unsafe while this thread runs

    def _open_editor(self) -> LineEditor | PlainInput:
        if missing := environment.describe_missing_optional():
            self._print(f"({missing})")
        if self.supports_ansi:
            try:
                from control.console.interactive.line_editor import LineEditor  # prompt_toolkit is slow to import

                return LineEditor(PROMPT, self.terminal_fd, self._suggestions)
            except ModuleNotFoundError as error:
                if str(error.name) not in missing:  # such as a dependency of prompt_toolkit
                    self._print(f"(line editing needs the package {error.name}; {environment.advice()})")
            except Exception as error:
                self._runner.internal_error("editing lines", error)
        return self._plain_input()

    def _plain_input(self) -> PlainInput:
        self._runner.advice.is_plain_prompt = True
        return PlainInput(PROMPT, self.terminal_fd, self.wakeup_fd, self._clear_interrupt)

    def _suggestions(self, words: list[str], typed: str) -> list[Suggestion]:
        if words and words[0].lower() in FILE_COMMANDS:
            names = matching_files(typed)
            if words[0].lower() == "report":  # its file is overwritten, so offer only folders and earlier reports
                names = [name for name in names if name.lower().endswith(("/", ".html", ".htm"))]
            return [Suggestion(name) for name in names]
        return suggestions(words, self._runner.cluster.members.overview(), self._keys)

    def _set_wakeup_fd(self) -> None:
        signal.set_wakeup_fd(self._wakeup_writer, warn_on_full_buffer=False)

    def _ignore_wakeup(self) -> None:
        """Keep a signal other than Ctrl-C from interrupting the running command."""
        _drain(self.wakeup_fd)
        if self._interrupted:
            os.write(self._wakeup_writer, b"\0")

    def _clear_interrupt(self) -> bool:
        """Clear a pending Ctrl-C, so that it can't affect the next command. Return True if there was one."""
        _drain(self.wakeup_fd)
        interrupted, self._interrupted = self._interrupted, False
        self._has_dropped_output = False
        self._indicator.hide()
        return interrupted

    def _print(self, text: str) -> None:
        self.show(text + "\n")

    def show(self, text: str) -> None:
        """Write to the terminal."""
        self._indicator.hide()
        terminal.write(self.terminal_fd, text)

    def _until_interrupted(self, texts: Iterable[str]) -> Iterator[str]:
        """Yield the texts of a listing in chunks, for the caller to write. After Ctrl-C, end with a notice."""
        written = 0
        for text in texts:
            for start in range(0, len(text), CHUNK_CHARACTERS):
                if self._interrupted and written >= CHUNK_CHARACTERS:
                    self._has_dropped_output = True
                    self._print("\n(the rest of the output was dropped)")
                    return
                chunk = text[start : start + CHUNK_CHARACTERS]
                written += len(chunk)
                self._indicator.end()  # on a slow terminal, it would be drawn into the listing
                yield chunk

    # -- commands ------------------------------------------------------------------------------------------

    def _run_lines(self, typed: list[str]) -> bool:
        """Run typed or pasted lines, stopping at Ctrl-C. Return False to leave the prompt."""
        self._set_wakeup_fd()  # prompt_toolkit has replaced the wakeup descriptor
        self._clear_interrupt()
        first_is_echoed, self._queued = not self._queued, []
        for number, line in enumerate(typed):
            if self._interrupted:
                self._print(f"(the {len(typed) - number} remaining pasted lines were dropped)")
                return True
            if number or not first_is_echoed:
                self._print(PROMPT + blank_unprintable(line))
            if not self._run_line(line):
                self._queued = typed[number + 1 :]
                return False
        return True

    def _run_line(self, line: str) -> bool:
        """Run one line. Return False to leave the prompt."""
        self._line_number += 1
        self._runner.attribute_errors_to("")  # and not to the last line of a paused script
        data = stripped(trim(from_text(line)))
        data = stripped(data.removeprefix(PROMPT.strip().encode()))  # copied examples include it
        if data.startswith(b"?"):
            data = b"help " + data[1:]
        word, rest = read_word(data)
        if name := _INTERACTIVE_NAMES.get(to_text(word).lower()):
            return self._run_interactive(name, to_text(data[rest:]))
        if not is_blank_or_comment(data) and not grammar.leading_command(data):
            self._runner.malformed(self._runner.advice.annotate(grammar.unknown(word, grammar.ALL_COMMANDS), data))
            return True
        step = parse_step(data, f"line {self._line_number}", self._line_number)
        with self._indicating_wait():
            succeeded = self._runner.run_typed(step)
        if self._interrupted and succeeded and not self._has_dropped_output:
            self._print("(the command completed anyway)")
        self._remember_key(step)
        command = step.command
        if succeeded and command is not None and command.name in ("put", "get") and is_quoted(to_text(command.key)):
            self._print(QUOTED_KEY_HINT)
        return True

    def _remember_key(self, step: ScriptStep) -> None:
        if step.command is not None and step.command.name == "put":
            remember_key(self._keys, to_text(step.command.key))

    def _run_interactive(self, name: str, rest: str) -> bool:
        """Run an interactive command with the *rest* of its line. Return False to leave the prompt."""
        words = _SEPARATOR.split(rest, maxsplit=1) if rest else []
        if name in FILE_COMMANDS:
            words = [unquote_file_name(rest)] if rest else []
        if name == "versions":
            words = [rest]  # the grammar checks them, as in a script
        if len(words) > len(grammar.argument_names(name)):
            self._runner.error(f"{name}: wrong number of arguments; usage: {grammar.usage(name)}")
            return True
        if name in ("exit", "quit"):
            return False
        handlers: dict[str, Callable[..., None]] = {
            "help": self._help,
            "status": self._status,
            "versions": self._versions,
            "why": self._why,
            "run": self._play,
            "step": lambda file="": self._play(file, stepping=True),
            "pauseGossip": lambda: self._switch_gossip(name, self._runner.cluster.pause_gossip),
            "resumeGossip": lambda: self._switch_gossip(name, self._runner.cluster.resume_gossip),
            "report": self._report,
            "reset": self._reset,
        }
        try:
            handlers[name](*words)
        except Exception as error:  # a bug here must not end the session
            self._runner.internal_error(name, error)
        return not self.reset_requested

    @contextmanager
    def _indicating_wait(self) -> Iterator[None]:
        """Show the wait indicator if this block takes long."""
        self._indicator.begin()
        with hidden_when_writing(self._indicator):
            yield

    def _help(self, word: str = "") -> None:
        width = self.columns()
        known = {name.lower(): name for name in (*grammar.ALL_COMMANDS, *TOPICS, *TOPIC_ALIASES)}
        if not word:
            self._print("\n".join(help_index(width)))
        elif word.lower() in known:
            self._print("\n".join(help_page(known[word.lower()], width)))
        else:
            data = from_text(word)
            suggestion = grammar.did_you_mean(data, known.values()) or "; help lists the commands and topics"
            self._print(f"(no help for {printable(data)}{suggestion})")

    def _status(self) -> None:
        self._runner.attribute_errors_to("status")
        width, rows = self.columns(), terminal.size(self.terminal_fd).lines
        notice = self._gossip_notice()
        previous, self._last_status = self._last_status, self._runner.cluster.inspector.status()
        self._print("\n".join(status.draw(self._last_status, width, rows - 1 - len(notice), previous) + notice))

    def _versions(self, arguments: str) -> None:
        self._runner.attribute_errors_to("versions")
        step = parse_step(from_text(f"versions {arguments}"), "")
        if step.inspection is None:
            self._runner.error(step.error)
            return
        try:
            with self._indicating_wait():
                found = ask_versions(self._runner.cluster, step.inspection)
        except grammar.CommandError as error:
            self._runner.error(f"versions: {error}")
        else:
            for chunk in self._until_interrupted(found.chunks(with_timestamps=True)):
                self.show(chunk)

    def _why(self, line: str = "") -> None:
        if line and not (line.isdecimal() and len(line) <= 18):
            self._runner.error(f"why: not a line number: {line}")
            return
        explanation = self._output.explanations.of(line)
        if not explanation:
            self._print(self._output.explanations.none_in(line))
            return
        heading, *reasons = explanation
        width = self.columns()
        lines = status.wrapped("", heading, width)
        for reason in reasons:
            lines += status.wrapped("- ", reason, width)
        self._print("\n".join(lines + self._gossip_notice()))

    def _switch_gossip(self, name: str, switch: Callable[[], None]) -> None:
        self._runner.attribute_errors_to(name)
        if not self._runner.cluster.settings.gossip_interval:
            self._print(GOSSIP_OFF_NOTICE)
            return
        with self._indicating_wait(), suppress(transport.CallInterruptedError):  # the calls have been sent by then
            switch()
        self._show_gossip_notice()

    def _show_gossip_notice(self) -> None:
        for line in self._gossip_notice():
            self._print(line)

    def _gossip_notice(self) -> list[str]:
        """Return the lines that say why gossip has stopped, if it has."""
        notice = GOSSIP_NOTICES.get(self._runner.cluster.gossip)
        return status.wrapped("", notice, self.columns()) if notice else []

    def _play(self, name: str = "", stepping: bool = False) -> None:
        word = "step" if stepping else "run"
        self._runner.attribute_errors_to(word)
        if not name and self._player is None:
            self._runner.error(f"{word}: no script is paused; usage: {word} FILE")
            return
        try:
            player = Player(self, name) if name else self._player
        except OSError as error:
            self._runner.error(f"{word}: {name}: {error.strerror}")
            return
        assert player is not None
        cluster, self._player = self._runner.cluster, player
        if name:
            cluster.hold_gossip()
        if name and player.starts_with_join() and cluster.members.overview().servers:
            self._print(SERVERS_EXIST_NOTICE.format(word=word))
            self._print(KEPT_DATA_HINT if self._runner.arguments.data_dir else RESET_HINT.format(word=word))
            self._show_gossip_notice()
        elif player.play(stepping):
            self._show_gossip_notice()
        else:
            self._player = None
            cluster.release_gossip()
            self._runner.attribute_errors_to(word)
            if player.failure:
                self._runner.error(f"{word}: {player.name}: {player.failure}")

    def _reset(self) -> None:
        self.reset_requested = True
        self._clear_session()

    def show_kept(self, recordings: Iterable[tuple[str, Path]]) -> None:
        """Say where `reset` has kept each kind of recording."""
        for kind, path in recordings:
            self._print(escape_message(f"(the {kind} so far is kept in {path})"))

    def inspect(self, name: str) -> None:
        """Run `status` or `why` between two steps of a script."""
        if name == "status":
            self._status()
        else:
            self._why()

    def run_step(self, step: ScriptStep) -> None:
        """Run one step of a script, with a grace period."""
        interrupts.defer_interrupts(GRACE_SECONDS)
        try:
            with self._indicating_wait():
                self._runner.run_step(step)
        finally:
            interrupts.defer_interrupts(0)
        self._remember_key(step)

    def _report(self, name: str = "") -> None:
        folder = tracing.folder()
        assert folder is not None  # every session is recorded
        has_trace_option = folder != self._runner.cluster.record
        page = Path(os.path.expanduser(name)) if name else (folder if has_trace_option else Path()) / "report.html"
        arguments = self._runner.arguments
        try:
            check_outputs([page], inputs=[arguments.history, *input_files(arguments)])
            if not name:
                check_replaceable([page], "name an output")
        except OutputError as error:
            self._runner.error(f"report: {error}")
            return
        command = [*environment.python_command(), str(REPORT_SCRIPT), str(folder), "-o", str(page), "--open"]
        with self._indicating_wait():
            result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if self._interrupted:
            self._runner.error("report: interrupted")
        elif result.returncode:
            text = (result.stderr.strip().splitlines() or [f"exit status {result.returncode}"])[-1]
            self._runner.error(f"report: {text.removeprefix('error: ')}")
        else:
            self._print(f"{page} shows the session so far{'; open it in a browser' if result.stderr else ''}")


def _drain(fd: int) -> None:
    with suppress(BlockingIOError):
        while os.read(fd, 4096):
            pass
