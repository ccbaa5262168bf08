"""Records a run's operations and their outcomes as JSON Lines, in Jepsen's vocabulary (see docs/history.md).

Each operation has an *invoke* line, written before it starts, and a completion line, written before its answer is
printed: *ok*, *fail* (it had no effect) or *info* (it may have had an effect). The lines of a batch are written
together. A killed run therefore leaves a complete history, except that the last line may be truncated.

JSON has no byte strings, so keys and values are decoded as UTF-8 with Python's surrogateescape handler. This is
lossless and keeps text readable. The file itself is ASCII.
"""

import json
import os
import time
from collections.abc import Callable, Iterable
from json.encoder import encode_basestring_ascii as quoted
from pathlib import Path
from typing import Any, assert_never

from base.formats.causes import Cause, EventName
from base.formats.commands import Command
from base.formats.messages import (
    CommandOutcome,
    Done,
    Missing,
    NoValue,
    PrintedStore,
    StaleAnswers,
    Store,
    Stored,
    Value,
)
from base.system.descriptors import write_fully
from base.system.output_file import open_output
from base.system.text import to_text
from control.language.grammar import UncertainPutError
from control.settings import Arguments, StartupError

FORMAT = 1
"""The format version in the header line."""

MASTER = '"master"'
"""The `process` field of everything except puts and gets."""


class History:
    """Writes a history file. Lines are buffered until `flush`."""

    def __init__(self, path: Path, options: dict[str, Any], warn: Callable[[str], None]) -> None:
        """Create or overwrite the file, with *options* in its header. Raises OSError.

        If a later write fails, *warn* is called once and recording stops.
        """
        self._fd: int | None = open_output(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC)
        self.path = path
        self._warn = warn
        self._start = time.monotonic_ns()
        self._index = 0
        self._has_answers = False  # whether a put or get has succeeded
        self._first_malformed = ""
        self.in_flight = 0
        """The number of operations that have been invoked but not completed."""
        self._lines = [json.dumps({"history": FORMAT, **options}) + "\n"]
        self.flush()

    # -- lines ---------------------------------------------------------------------------------------------

    def invoke(self, commands: Iterable[Command]) -> None:
        """Record the start of these commands, in order, and flush."""
        now = time.monotonic_ns() - self._start
        for command in commands:
            self._add("invoke", command, now)
            self.in_flight += 1
        self.flush()

    def complete(self, command: Command, outcome: CommandOutcome) -> None:
        """Record that a command has succeeded, with this outcome. Does not flush."""
        value = extra = ""
        match outcome:
            case Stored(server, timestamp):
                extra = f', "server": {server}, "timestamp": {timestamp}'
            case Value(read, server, timestamp):
                value, extra = _pair(command.key, read), f', "server": {server}, "timestamp": {timestamp}'
            case NoValue(server):
                extra = f', "server": {server}, "answer": "{Missing.KEY.value}"'
            case StaleAnswers():
                extra = f', "answer": "{Missing.DEPENDENCY.value}"'
            case Store(server, entries):
                value = f"[{', '.join(_pair(key, read) for key, read, _ in entries)}]"
                extra = f', "server": {server}, "timestamp": {[timestamp for _, _, timestamp in entries]}'
            case PrintedStore() | Done():
                pass
            case _:
                assert_never(outcome)
        if command.name in ("put", "get"):
            self._has_answers = True
        self.in_flight -= 1
        self._add("ok", command, time.monotonic_ns() - self._start, extra, value)

    def fail(self, command: Command, text: str, cause: Cause, uncertain: Exception | None) -> None:
        """Record that a command failed, and flush. *uncertain* is the error if it may still have taken effect."""
        kind = "fail" if uncertain is None else "info"
        extra = f', "timestamp": {uncertain.timestamp}' if isinstance(uncertain, UncertainPutError) else ""
        if uncertain is None:
            extra += "".join(f', "{name}": {json.dumps(field)}' for name, field in cause.to_fields().items())
        self.in_flight -= 1
        self._add(kind, command, time.monotonic_ns() - self._start, f'{extra}, "error": {quoted(text)}')
        self.flush()

    def malformed(self, text: str) -> None:
        """Note the error of some input that isn't a command."""
        self._first_malformed = self._first_malformed or text

    def end_input(self) -> None:
        """Record that some input was malformed, if no put or get has succeeded. `check` can't call that valid."""
        if self._first_malformed and not self._has_answers:
            self.notice("malformed", [], self._first_malformed)

    def notice(self, event: EventName, ids: Iterable[int], text: str) -> None:
        """Record an event that isn't a command, and flush."""
        now = time.monotonic_ns() - self._start
        self._lines.append(
            f'{{"index": {self._index}, "type": "info", "process": {MASTER}, "f": "{event}", '
            f'"value": {list(ids)}, "time": {now}, "error": {quoted(text)}}}\n'
        )
        self._index += 1
        self.flush()

    def _add(self, kind: str, command: Command, now: int, extra: str = "", result: str = "") -> None:
        """Buffer a line. A *result* takes the place of the command's arguments in `value`."""
        process, arguments = _describe(command)
        if command.name == "shapeConnection":
            extra += f', "shape": {_bytes(command.key)}'
        elif command.key and process == MASTER:  # a command that someone has added
            extra += f', "arguments": [{", ".join(map(_bytes, command.data))}]'
        self._lines.append(
            f'{{"index": {self._index}, "type": "{kind}", "process": {process}, "f": "{command.name}", '
            f'"value": {result or arguments}, "time": {now}{extra}}}\n'
        )
        self._index += 1

    # -- the file ------------------------------------------------------------------------------------------

    def flush(self) -> None:
        """Write the buffered lines. A failure is reported as a warning."""
        data, self._lines = "".join(self._lines).encode("ascii"), []
        try:
            if self._fd is not None:
                write_fully(self._fd, data)
        except OSError as error:
            self._warn(f"{self.path}: {error.strerror}; the history is incomplete")
            self.close()

    def close(self) -> None:
        """Close the file and stop recording."""
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None


def begin_history(path: Path, arguments: Arguments, version: str, warn: Callable[[str], None]) -> History:
    """Open a history whose header has the program's *version* and the run's options. Raises StartupError."""
    try:
        options = {
            "version": version,
            "pipeline": arguments.batching,
            "gossip_interval": arguments.gossip_interval,
            "fsync": arguments.fsync,
            "timeout": arguments.timeout,
            "kept_stores": arguments.data_dir is not None,
            "seed": arguments.seed,
        }
        return History(path, options, warn)
    except OSError as error:
        raise StartupError(f"{path}: {error.strerror}") from error


def _describe(command: Command) -> tuple[int | str, str]:
    """Format the fields `process` and `value` of a command without its result."""
    match command.name:
        case "put":
            return command.ids[0], _pair(command.key, command.value)
        case "get":
            return command.ids[0], f"[{_bytes(command.key)}, null]"
        case _:
            return MASTER, f"{list(command.ids)}"


def _pair(key: bytes, value: bytes) -> str:
    return f"[{_bytes(key)}, {_bytes(value)}]"


def _bytes(data: bytes) -> str:
    return quoted(to_text(data))
