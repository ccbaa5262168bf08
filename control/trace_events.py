"""Write and read the master's trace events about the script: `command`, `group`, `error` and `warning`.

A command is stored in the syntax of `grammar.format_command`, which is lossless. Line numbers and causes are stored as
fields (see base/diagnostics/tracing.py); releases up to 0.3.0 had them only inside messages. The readers here accept
both forms, so that the tools never parse text.
"""

import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any, Literal, NamedTuple

from base.diagnostics import tracing
from base.formats.causes import Cause, read_cause
from base.formats.commands import Command, is_command_name
from control.language import grammar
from control.language.script_reader import ScriptStep


class TracedCommand(NamedTuple):
    """A command that the master started."""

    where: str
    """The location for display, such as "line 12" or "FILE: line 12". It is unique within a run."""
    line: int
    """The line number."""
    command: Command


class TracedProblem(NamedTuple):
    """An error or a warning."""

    text: str
    """The whole message."""
    where: str
    """The location, as in `TracedCommand`. Empty at the prompt, and if the message concerns no line."""
    line: int
    """The line number, or 0 if *where* is empty."""
    command_name: str
    """The command that was running. Empty if there was none, as for a syntax error."""
    reason: str
    """The message without the location and the command."""
    cause: Cause


# -- writing -----------------------------------------------------------------------------------------------


def record_command(step: ScriptStep) -> None:
    """Record the start of a command that runs alone, or of a line with `versions`."""
    if step.command is not None:
        text = grammar.format_command(step.command)
    else:
        assert step.inspection is not None
        text = grammar.format_inspection(step.inspection)
    tracing.event("command", where=step.where, text=text, line=step.number)


def record_batch(steps: Sequence[ScriptStep]) -> None:
    """Record the start of a batch."""
    commands = [[step.where, grammar.format_command(step.command)] for step in steps if step.command]
    tracing.event("group", commands=commands, lines=[step.number for step in steps if step.command])


def record_problem(kind: Literal["error", "warning"], problem: TracedProblem) -> None:
    """Record an error or a warning."""
    tracing.event(kind, **problem._asdict() | problem.cause.to_fields())


# -- reading -----------------------------------------------------------------------------------------------


def has_gossip(options: Sequence[str]) -> bool:
    """Return whether the options in a `run` event leave gossip on. They may be abbreviated, and the last one counts."""
    interval = 1.0
    for word, value in pairwise(part for option in options for part in option.split("=", 1)):
        if word.startswith("--g") and "--gossip-interval".startswith(word):
            interval = float(value)
    return interval > 0


def read_command(details: Mapping[str, Any]) -> TracedCommand:
    """Decode a `command` event. Raises KeyError, TypeError or ValueError if it is malformed."""
    return _decode_command(details["where"], details["text"], details.get("line"))


def read_batch(details: Mapping[str, Any]) -> list[TracedCommand]:
    """Decode a `group` event. Raises the same errors as `read_command`."""
    commands = details["commands"]
    lines = details.get("lines", [None] * len(commands))
    return [_decode_command(where, text, line) for (where, text), line in zip(commands, lines, strict=True)]


def read_problem(details: Mapping[str, Any]) -> TracedProblem:
    """Decode an `error` or `warning` event. Raises the same errors as `read_command`."""
    text = details["text"]
    if "reason" in details:
        where, line, name, reason = details["where"], details["line"], details["command_name"], details["reason"]
    else:
        where, line, name, reason = _parse_old_problem(text)
    return TracedProblem(text, where, line, name, reason, read_cause(details, reason))


def _decode_command(where: str, text: bytes, line: int | None) -> TracedCommand:
    command: object
    if text.startswith((b"put ", b"get ")):  # the grammar would strip whitespace from some keys of old traces
        name, client, key, *value = text.split(b" ", 3)
        command = Command("put" if name == b"put" else "get", (int(client),), key, b"".join(value))
    else:
        try:
            command = grammar.parse_for_programs(text)
        except grammar.CommandError as error:
            raise ValueError(str(error)) from None
    if isinstance(command, grammar.Inspection):
        command = command.to_command()
    if not isinstance(command, Command):
        raise ValueError("a command event has no command")
    return TracedCommand(where, _parse_old_line(where) if line is None else line, command)


# -- traces of releases up to 0.3.0 ------------------------------------------------------------------------

_OLD_LOCATION = re.compile(r"((?:.*?: )??line (\d+)): ")


def _parse_old_line(where: str) -> int:
    number = where.rpartition(" ")[2]
    return int(number) if number.isdecimal() else 0


def _parse_old_problem(text: str) -> tuple[str, int, str, str]:
    """Split a message such as "line 12: get: client 5 has no connection"."""
    where, line = "", 0
    if location := _OLD_LOCATION.match(text):
        where, line, text = location[1], int(location[2]), text[location.end() :]
    name, _, reason = text.partition(": ")
    return (where, line, name, reason) if is_command_name(name) else (where, line, "", text)
