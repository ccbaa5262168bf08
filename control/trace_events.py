"""Write and read the master's trace events about the script: `command`, `group`, `error` and `warning`.

Commands, line numbers and causes are stored as fields (see rpc/tracing.py). Releases up to 0.3.0 stored only text. The
readers here parse it, so that the tools see one form.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple

from control import grammar
from control.script_reader import ScriptStep
from formats.causes import Cause, read_cause
from formats.commands import Command, is_command_name
from rpc import tracing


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
    """Record the start of a command that runs alone."""
    assert step.command is not None
    tracing.event("command", where=step.where, text=grammar.format_command(step.command))


def record_batch(steps: Iterable[ScriptStep]) -> None:
    """Record the start of a batch."""
    tracing.event(
        "group", commands=[[step.where, grammar.format_command(step.command)] for step in steps if step.command]
    )


def record_problem(kind: Literal["error", "warning"], problem: TracedProblem) -> None:
    """Record an error or a warning."""
    tracing.event(kind, **problem._asdict() | problem.cause.to_fields())


# -- reading -----------------------------------------------------------------------------------------------


def read_command(details: Mapping[str, Any]) -> TracedCommand:
    """Decode a `command` event. Raises KeyError, TypeError or ValueError if it is malformed."""
    if "text" in details:
        return _parse_old_command(details["where"], details["text"])
    return _decode_command(details["where"], details["line"], details["command"])


def read_batch(details: Mapping[str, Any]) -> list[TracedCommand]:
    """Decode a `group` event. Raises the same errors as `read_command`."""
    return [_parse_old_command(*row) if len(row) == 2 else _decode_command(*row) for row in details["commands"]]


def read_problem(details: Mapping[str, Any]) -> TracedProblem:
    """Decode an `error` or `warning` event. Raises the same errors as `read_command`."""
    text = details["text"]
    if "reason" in details:
        where, line, name, reason = details["where"], details["line"], details["command_name"], details["reason"]
    else:
        where, line, name, reason = _parse_old_problem(text)
    return TracedProblem(text, where, line, name, reason, read_cause(details, reason))


def _decode_command(where: str, line: int, fields: list[Any]) -> TracedCommand:
    name, ids, key, value = fields
    if not is_command_name(name):
        raise ValueError(f"unknown command: {name}")
    return TracedCommand(where, line, Command(name, tuple(ids), key, value))


# -- traces of releases up to 0.3.0 ------------------------------------------------------------------------

_OLD_LOCATION = re.compile(r"((?:.*?: )??line (\d+)): ")


def _parse_old_command(where: str, text: bytes) -> TracedCommand:
    command: object
    if text.startswith((b"put ", b"get ")):  # not with the grammar, which would strip whitespace from some keys
        name, client, key, *value = text.split(b" ", 3)
        command = Command("put" if name == b"put" else "get", (int(client),), key, *value)
    else:
        try:
            command = grammar.parse_for_programs(text)
        except grammar.CommandError as error:
            raise ValueError(str(error)) from None
    if not isinstance(command, Command):
        raise ValueError("a command event has no command")
    number = where.rpartition(" ")[2]
    return TracedCommand(where, int(number) if number.isdecimal() else 0, command)


def _parse_old_problem(text: str) -> tuple[str, int, str, str]:
    """Split a message such as "line 12: get: client 5 has no connection"."""
    where, line = "", 0
    if location := _OLD_LOCATION.match(text):
        where, line, text = location[1], int(location[2]), text[location.end() :]
    name, _, reason = text.partition(": ")
    return (where, line, name, reason) if is_command_name(name) else (where, line, "", text)
