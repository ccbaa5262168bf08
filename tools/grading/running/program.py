"""What to run in the sandbox, with which limits and input, and what came of it."""

import os
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, NoReturn

from tools.grading.running.scratch import stable_name
from tools.grading.running.view import View

MAX_ERROR_LENGTH = 500
"""How much of an error is reported, so that the report fits into one atomic write to a pipe."""

_MAX_NAME_LENGTH = 200
"""How much of the end of a path an error shows, so that there is room for its text."""


class Limits(NamedTuple):
    """The resources that a program may use. Sizes are in bytes."""

    seconds: float = 10.0
    overtime: float = 3.0
    """Extra time for a program that is starved of CPU, as a multiple of `seconds`."""
    memory: int = 1 << 30
    """Per process."""
    processes: int = 256
    output: int = 8 << 20
    total_memory: int | None = None
    """For all processes together."""
    disk: int = 1 << 30
    """The disk space of the files that it writes."""


EntryPoint = Callable[[Sequence[str]], NoReturn]
"""A function that a forked process calls with the command's arguments, instead of executing a file."""


class Activity(NamedTuple):
    """What a check of the limits has found."""

    pids: Sequence[int]
    cpu_seconds: float
    busy: bool
    """Whether any thread was runnable."""


class Program(NamedTuple):
    """A command and the environment in which it runs."""

    command: Sequence[str]
    cwd: Path
    variables: Mapping[str, str]
    limits: Limits
    view: View | None = None
    """The files that it sees, or None to run without namespaces."""
    user: str | None = None
    """Run as this user, which requires root."""
    entry_point: EntryPoint | None = None
    network: bool = False
    """Whether it keeps the machine's network although it has a `view`."""
    folder: Path | None = None
    """Where it is expected to write. The disk limit applies to this folder and to its open files."""
    setuid: bool = False
    """Whether set-user-ID programs, which snap packages need, may gain privileges."""
    observer: Callable[[Activity], None] | None = None
    """Is called at each check of the limits."""


class Input(NamedTuple):
    """The standard input of a program."""

    lines: Sequence[bytes]
    """Without line endings."""
    pause: float | None = None
    """Send one line at a time, each after this many seconds without output."""
    awaited: Collection[int] = ()
    """The indexes of lines that must be answered. Sending waits longer for output after these."""
    spare: float = 0.0
    """How many seconds all waits together may last beyond one pause per line."""


class RunResult(NamedTuple):
    """What a program printed and how it ended."""

    stdout: bytes
    stderr: bytes
    """Only the tail."""
    ending: str
    """One of "ended" (by itself), "failed" (to start), "lost" (its worker died), or the limit that it exceeded: "time",
    "output", "processes", "threads", "memory", "total memory" or "disk"."""
    status: int = 0
    """The exit status, the negated signal number, the errno of a failed start if it has one, or the exit status of a
    lost worker."""
    seconds: float = 0.0
    left: int = 0
    """How many processes it left running when it exited."""
    shared: tuple[str, ...] = ()
    """What it shared with other runs: folders, or "the network"."""
    read_only: tuple[str, ...] = ()
    """The folders in which it couldn't write, because the kernel refused an overlay."""
    may_buffer: bool = False
    """Whether killing it may have lost output that it had not flushed."""
    forked: bool = False
    """Whether it ever started another process. Threads don't count, but a launcher script's child does."""
    cut_off: bool = False
    """Whether it was killed at a limit with stdout still open, so that its last line or answer may be incomplete."""
    starved: bool = False
    """Whether it had to wait for a CPU long enough to change its behaviour."""
    paused: bool = False
    """Whether the worker was paused during the run, for example by Ctrl-Z."""
    stderr_head: bytes = b""
    """What it printed on stderr before the tail, up to the output limit."""
    hint: str = ""
    """A sentence about a cause in the sandbox or on the machine, if its errors point to one."""
    error: str = ""
    """Why it failed to start."""
    port_taken: bool = False
    """Whether it failed to bind a port on which another process listens."""
    held: float = 0.0
    """The part of `seconds` in which its input was held back."""
    out_of_spare: bool = False
    """Whether `Input.spare` was used up, so that lines may have been sent before it was ready for them."""
    time_limit: float = Limits().seconds
    """The limit that reports name. The run may have been given more time."""
    ignored_input: bool = False
    """Whether it read none of its input. This is measured only for an input of at most `select.PIPE_BUF` bytes."""

    @property
    def charged_seconds(self) -> float:
        """The time that counts towards its limit."""
        return self.seconds - self.held

    @property
    def full_stderr(self) -> bytes:
        """All of stderr that was kept."""
        return self.stderr_head + self.stderr


def failed_start(error: OSError) -> RunResult:
    """Return the result of a run that this error kept from starting."""
    name = stable_name(os.fsdecode(error.filename)) if isinstance(error.filename, str | bytes | Path) else ""
    text = f"{name[-_MAX_NAME_LENGTH:]}{name and ': '}{error.strerror or error}"
    return RunResult(b"", b"", "failed", error.errno or 0, error=text[:MAX_ERROR_LENGTH])
