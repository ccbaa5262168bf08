"""Text output: answers go to stdout, errors and warnings to stderr."""

import os
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from base.diagnostics import tracing
from base.formats.commands import Command
from base.formats.messages import CommandOutcome, NoValue, StaleAnswers, Value
from base.formats.output import printed
from base.rpc import transport
from base.system.display import visible
from base.system.text import is_blank_or_comment, stripped
from control.cluster import Cluster
from control.console.output import terminal
from control.console.output.streams import say, write_to_stream
from control.language.grammar import Inspection, UncertainPutError, leading_command
from control.language.script_reader import ScriptStep

if TYPE_CHECKING:
    from control.why.tracker import Answered, SessionTracker

COLOURS = {"error": "\x1b[31m", "warning": "\x1b[33m"}
RESET_COLOUR = "\x1b[0m"


def coloured(text: str) -> str:
    """Colour the "error:" or "warning:" at the start of a message."""
    kind, colon, rest = text.partition(":")
    return f"{COLOURS[kind]}{kind}{colon}{RESET_COLOUR}{rest}" if kind in COLOURS else text


def line_formatter(fd: int) -> Callable[[bytes], bytes]:
    """Return a function that formats script lines for *fd*. Commands get a `> ` prefix, and colour on a terminal."""
    dim, bold, plain = (b"\x1b[2m", b"\x1b[1m", b"\x1b[0m") if terminal.supports_colour(fd) else (b"", b"", b"")

    def format_line(line: bytes) -> bytes:
        text = stripped(line)
        if not is_blank_or_comment(text):
            return dim + b"> " + plain + bold + text + plain + b"\n"
        return dim + line + plain + b"\n" if text else b"\n"

    return format_line


class TextOutput:
    """Prints the results of commands in script order. Answers are buffered until `flush`."""

    needs_every_command = False
    """Whether `answer` must be called for each command of a batch, even if it prints nothing."""
    style: Callable[[str], str] = str
    """Applied to each error and warning. The prompt uses it for colour."""

    def __init__(self) -> None:
        self._chunks: list[bytes] = []

    def answer(self, step: ScriptStep, command: Command, outcome: CommandOutcome) -> None:
        """Buffer the answer to a successful command."""
        self._chunks += printed(command, outcome)

    def inspect(self, step: ScriptStep, inspection: Inspection, cluster: Cluster) -> None:
        """Execute an inspection and buffer its answer. A plain script has only `versions`. Raises CommandError."""
        from control.console.output.versions import ask_versions  # other scripts start faster without it

        self._chunks += ask_versions(cluster, inspection).printed()

    def append(self, chunks: list[bytes]) -> None:
        """Buffer output that is already formatted."""
        self._chunks += chunks

    def fail(self, text: str, message: str, uncertain: Exception | None = None) -> None:
        """Report an error. *text* is the reason alone; *message* also has the location and the command.

        *uncertain* is the exception, if the command may have taken effect anyway.
        """
        say(f"error: {message}", self.style)

    def died(self, node_id: int, text: str, message: str) -> None:
        """Report that a server or client was found dead."""
        say(f"error: {message}", self.style)

    def warn(self, text: str, message: str) -> None:
        """Report a problem that the run survives, such as a corrupt log."""
        say(f"warning: {message}", self.style)

    def flush(self) -> None:
        """Print the buffered answers."""
        write_to_stream(1, self._take_printed())

    def _take_printed(self) -> bytes:
        """Empty the buffer, record its contents in the trace, and return them."""
        if not self._chunks:
            return b""
        text, self._chunks = b"".join(self._chunks), []
        tracing.event("printed", text=text)
        return text

    # -- hooks for subclasses ------------------------------------------------------------------------------

    def begin_run(self, header: dict[str, str]) -> None:
        """Note the start of the run. *header* has the version, and the paths of any trace and history."""

    def begin_file(self, name: str | None) -> None:
        """Note the start of a script. *name* is None for standard input."""

    def begin_step(self, step: ScriptStep) -> None:
        """Note the start of a step."""

    def end_file(self) -> None:
        """Note that the last line of the script has run."""

    def skip(self, step: ScriptStep) -> None:
        """Answer a blank line or a comment."""


class TrackedOutput(TextOutput):
    """An output that also feeds a `SessionTracker`, so that gets can be explained."""

    needs_every_command = True

    def __init__(self, tracker: SessionTracker) -> None:
        super().__init__()
        self.tracker = tracker
        self._step: ScriptStep | None = None
        self._answered: Answered | None = None  # the last command, if it is a get that returned a value or ERR_KEY

    def begin_step(self, step: ScriptStep) -> None:
        self._step = step
        if step.command is not None:
            self.tracker.begin(step.command, step.where)

    def answer(self, step: ScriptStep, command: Command, outcome: CommandOutcome) -> None:
        super().answer(step, command, outcome)
        self._answered = None
        if isinstance(outcome, Value | NoValue):
            self._answered = self.tracker.answered(command, outcome, step.where)
        self.tracker.done(command, outcome, step.where)

    def _explain_answer(self) -> list[str]:
        """Explain the last command once, if it is a get that returned a value or ERR_KEY. This may query servers."""
        answered, self._answered = self._answered, None
        return self.tracker.why_answered(answered) if answered else []

    def fail(self, text: str, message: str, uncertain: Exception | None = None) -> None:
        self._track_failure(uncertain)
        super().fail(text, message, uncertain)

    def _track_failure(self, uncertain: Exception | None) -> None:
        """Track a failed command that may have taken effect anyway."""
        if self._step is None or self._step.command is None:
            return
        self._answered = None
        if isinstance(uncertain, UncertainPutError):
            self.tracker.uncertain(self._step.command, uncertain.timestamp, self._step.where)
        elif self._step.command.name in ("stabilize", "gossip"):
            self.tracker.replication_failed(self._step.command)
        elif isinstance(uncertain, transport.CallInterruptedError):
            self.tracker.interrupted(self._step.command, self._step.where)

    def died(self, node_id: int, text: str, message: str) -> None:
        self.tracker.died(node_id)
        super().died(node_id, text, message)


class PromptOutput(TrackedOutput):
    """The output of the prompt, which keeps an explanation of each get for `why`.

    A get is explained as soon as its answer has been printed, because the servers may change before the user asks.
    This takes up to half a second if a server is unresponsive.
    """

    def __init__(
        self,
        tracker: SessionTracker,
        until_interrupted: Callable[[Iterable[str]], Iterable[str]],
        gossip_state: Callable[[], str],
    ) -> None:
        """Create the output. Answers for a terminal pass through *until_interrupted*, which may drop their end."""
        from control.why.recent_gets import Explanations  # scripts start faster without it

        super().__init__(tracker)
        self._until_interrupted = until_interrupted
        self._gossip_state = gossip_state
        self.explanations = Explanations()
        self._unexplained: tuple[str, Command, Value | NoValue | None] | None = None

    def answer(self, step: ScriptStep, command: Command, outcome: CommandOutcome) -> None:
        if isinstance(outcome, Value | NoValue):
            self._unexplained = step.where, command, outcome
        elif isinstance(outcome, StaleAnswers):
            self._unexplained = step.where, command, None
        super().answer(step, command, outcome)

    def fail(self, text: str, message: str, uncertain: Exception | None = None) -> None:
        if (step := self._step) is not None:
            line = step.text if step.command is None else step.command.line
            if leading_command(line) == "get":
                self.explanations.add_failure(step.where, line, text)
        super().fail(text, message, uncertain)

    def flush(self) -> None:
        self._step = None  # later errors belong to interactive commands
        text = self._take_printed()
        if os.isatty(1):
            for chunk in self._until_interrupted([text.decode("utf-8", "backslashreplace")]):
                write_to_stream(1, visible(chunk).encode())  # a stored value must not be able to control the terminal
        else:
            write_to_stream(1, text)
        if self._unexplained is not None:
            (where, command, outcome), self._unexplained = self._unexplained, None
            reasons = self.tracker.why(command, where) if outcome is None else self._explain_answer()
            self.explanations.add(where, command, reasons, outcome, self._gossip_state())
