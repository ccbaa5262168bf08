"""What a run tells of its commands: answers on stdout, everything else on stderr.

May live here: how an error and a warning are written, and in which colour; writing to the standard streams, completely
and in order, also where a terminal shows a line of progress at the same time. May not: the lines of get and printStore
(formats/output.py); when something is told, and what counts as an error (master.py); objects for programs
(console/json_output.py); why a get is ERR_DEP (control/explain.py).
"""

from __future__ import annotations

import errno
import os
import select
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Protocol

from control.grammar import UncertainPutError
from control.script_reader import Step, wait_for
from formats.messages import Command, Outcome, Unsatisfied
from formats.output import printed
from formats.text import visible
from rpc import tracing

if TYPE_CHECKING:  # these need RPyC, which takes longer to import than a script without commands takes
    from control.cluster import Cluster
    from control.explain import Explanations, SessionTracker
    from control.membership import Overview


# -- answers, errors and warnings --------------------------------------------------------------------------


COLOURS = {"error": "\x1b[31m", "warning": "\x1b[33m"}
PLAIN = "\x1b[0m"


def coloured(text: str) -> str:
    """An error or a warning with its first word in colour."""
    kind, colon, rest = text.partition(":")
    return f"{COLOURS[kind]}{kind}{colon}{PLAIN}{rest}" if kind in COLOURS else text


class TextOutput:
    """Is told of everything in the order in which it is to be shown. What is answered is shown by `flush`."""

    hears_all = False
    """Whether it wants to be told of each command, also of those that print nothing."""
    dress: Callable[[str], str] = str
    """How an error or a warning is shown: the prompt has colours for them."""

    def __init__(self) -> None:
        self._pieces: list[bytes] = []

    def answer(self, step: Step, command: Command, outcome: Outcome) -> None:
        """The command of a step is done."""
        self._pieces += printed(command, outcome)

    def show(self, pieces: list[bytes]) -> None:
        """What stdout shows next."""
        self._pieces += pieces

    def fail(self, text: str, placed: str, uncertain: Exception | None = None) -> None:
        """Report an error. *text*: the error alone; *placed*: the error with its place and its command before it.

        *uncertain*: where something may have been done all the same, why that is so.
        """
        say(f"error: {placed}", self.dress)

    def died(self, ident: int, text: str, placed: str) -> None:
        """A process was found dead."""
        say(f"error: {placed}", self.dress)

    def warn(self, text: str, placed: str) -> None:
        """Report damage, or a loss, that the run survives."""
        say(f"warning: {placed}", self.dress)

    def flush(self) -> None:
        """Show what has been answered."""
        write_all(1, self.trace_printed())

    def trace_printed(self) -> bytes:
        """What has been answered since the last time, which the trace is told."""
        if not self._pieces:
            return b""
        text, self._pieces = b"".join(self._pieces), []
        tracing.event("printed", text=text)
        return text

    # -- what only programs hear of, or the prompt ---------------------------------------------------------

    def begin_run(self, **facts: Any) -> None:
        """The run has begun."""

    def begin_file(self, name: str | None) -> None:
        """Steps are of this file from now on; None for standard input."""

    def under_way(self, step: Step, begins: bool) -> None:
        """What is told next is about this step. *begins*: whether it was not under way already, in a group."""

    def may_batch(self, client: int, key: bytes, value: bytes | None) -> bool:
        """Whether a put, or a get without a value, may be under way with others, as far as this is concerned."""
        return True

    def status(self, step: Step, overview: Overview) -> None:
        """What there is, for the command `status`."""

    def snapshot(self, cluster: Cluster, since: int) -> None:
        """What has changed since a snapshot, for the command `snapshot`."""

    def skip(self, step: Step) -> None:
        """The line is no command."""


# -- why a get is ERR_DEP ----------------------------------------------------------------------------------


class TrackedOutput(TextOutput):
    """Tells a witness of everything, in order, so that it can say why a get is ERR_DEP."""

    hears_all = True

    def __init__(self, witness: SessionTracker) -> None:
        super().__init__()
        self.witness = witness
        self._step: Step | None = None

    def under_way(self, step: Step, begins: bool) -> None:
        self._step = step

    def answer(self, step: Step, command: Command, outcome: Outcome) -> None:
        super().answer(step, command, outcome)
        self.witness.done(command, outcome, step.where)

    def fail(self, text: str, placed: str, uncertain: Exception | None = None) -> None:
        self.note_failure(uncertain)
        super().fail(text, placed, uncertain)

    def note_failure(self, uncertain: Exception | None) -> None:
        """Remember a put that may stand all the same."""
        if isinstance(uncertain, UncertainPutError) and self._step is not None and self._step.command is not None:
            self.witness.uncertain(self._step.command, uncertain.timestamp, self._step.where)

    def died(self, ident: int, text: str, placed: str) -> None:
        self.witness.died(ident)
        super().died(ident, text, placed)


class PromptOutput(TrackedOutput):
    """Finds the reasons of an ERR_DEP as soon as it is shown, for the prompt's word `why`.

    It finds them then, and not when somebody asks for them, since servers may have learnt more meanwhile. While a
    server is silent, this takes up to half a second (`Cluster.standing`).
    """

    def __init__(self, witness: SessionTracker, explanations: Explanations) -> None:
        super().__init__(witness)
        self.explanations = explanations
        self._unexplained: tuple[str, Command] | None = None

    def answer(self, step: Step, command: Command, outcome: Outcome) -> None:
        super().answer(step, command, outcome)
        if isinstance(outcome, Unsatisfied):
            self._unexplained = step.where, command

    def flush(self) -> None:
        text = self.trace_printed()
        if os.isatty(1):  # no value acts on the terminal of somebody who looks at it
            text = visible(text.decode("utf-8", "backslashreplace")).encode()
        write_all(1, text)
        if self._unexplained is not None:
            (where, command), self._unexplained = self._unexplained, None
            self.explanations.add(where, command, self.witness.why(command))


# -- errors that no command gives --------------------------------------------------------------------------


def internal(error: Exception) -> str:
    """What to say of a mistake of ours."""
    if "DAADKVS_DEBUG" in os.environ:
        import traceback  # not at the top: it takes long to import, and few need it

        traceback.print_exc()
    if isinstance(error, MemoryError):
        return "no memory is left"
    text = str(error).strip().partition("\n")[0]
    return f"internal error: {type(error).__name__}: {text}"


def interrupted_or_internal(name: str, error: Exception) -> str:
    """What to say of a command that has ended with this error: nobody waits for it any more, or a mistake of ours."""
    from rpc import transport  # not at the top: it needs RPyC, and a script without commands does not

    if not isinstance(error, transport.CallInterruptedError):
        return internal(error)
    transport.interrupt_taken()
    return "gave up waiting" + ("" if name in ("get", "printStore") else "; it may still be carried out")


# -- the standard streams ----------------------------------------------------------------------------------


class OutputClosedError(Exception):
    """Standard output can't be written to. The text says why; it is empty if the reader has closed it."""


REMOVE = "\r\x1b[K"
"""Removes the line in which the cursor is, on terminals that are capable of it."""

ROOM = 8
"""Columns that a hidden line leaves free at the right for the ^C that the terminal echoes. Without them, the line would
wrap, and only a part of it would be removed."""


class Hidden(Protocol):
    """A line on the terminal that is removed at the end, and before anything else is written."""

    def hide(self) -> None:
        """Remove the line, for the moment."""

    def end(self) -> None:
        """Remove the line."""


_progress: Hidden | None = None
"""The progress line that has to be hidden before anything else is written to the terminal."""


@contextmanager
def hidden_when_writing(progress: Hidden | None) -> Iterator[None]:
    """Within this block, the progress line is hidden whenever something is written. At its end the line is removed."""
    global _progress
    before, _progress = _progress, progress
    try:
        yield
    finally:
        _progress = before
        if progress is not None:
            progress.end()


def say(text: str, dress: Callable[[str], str] = str) -> None:
    """Write one line to stderr. Control characters are escaped. If stderr can't be written to, the line is lost."""
    line = "".join(f"\\x{ord(c):02x}" if c < " " or "\x7f" <= c <= "\x9f" else c for c in text)
    try:
        write_all(2, (dress(line) + "\n").encode("utf-8", "surrogateescape"))
    except OutputClosedError:
        pass


def write_all(fd: int, data: bytes) -> None:
    """Write all of *data*, and block until that is done. Raises OutputClosedError."""
    if _progress is not None and data:
        _progress.hide()
    with memoryview(data) as view:
        done = 0
        while done < len(view):
            try:
                done += os.write(fd, view[done:])
            except BlockingIOError:
                wait_for(fd, select.POLLOUT)
            except OSError as error:
                raise OutputClosedError("" if error.errno == errno.EPIPE else error.strerror) from error


def output_gone(gone: OutputClosedError) -> int:
    """Report why nothing can be printed any more; returns the exit status for that."""
    if not str(gone):
        return 128 + signal.SIGPIPE
    say(f"error: standard output: {gone}")
    return 1


def fill_closed_streams() -> None:
    """Replace closed standard streams by ones that can't be used, so that no socket gets their descriptors."""
    for fd, mode in ((0, os.O_WRONLY), (1, os.O_RDONLY), (2, os.O_RDWR)):
        try:
            os.fstat(fd)
        except OSError:
            os.open(os.devnull, mode)
