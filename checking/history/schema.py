"""Validates the fields of a history line against the format in docs/history.md."""

import json
from typing import Any, assert_never, get_args

from base.formats.causes import EventName, read_cause
from base.formats.commands import COMMAND_NAMES, CommandName
from checking.history.checker import show
from checking.history.timeline import FOREVER

KINDS = frozenset(("invoke", "ok", "fail", "info"))

EVENT_NAMES = frozenset(get_args(EventName))

NAMES = frozenset((*COMMAND_NAMES, *EVENT_NAMES))


def _id_count(f: CommandName | EventName) -> int | None:
    """Return the number of ids in the `value` of a line, or None if that holds a client's key and value instead."""
    match f:
        case "put" | "get":
            return None
        case "stabilize" | "warning" | "malformed":
            return 0
        case "joinServer" | "killServer" | "printStore" | "died":
            return 1
        case "joinClient" | "breakConnection" | "createConnection" | "shapeConnection" | "gossip":
            return 2
        case _:
            assert_never(f)


_ID_COUNTS: dict[str, int | None] = {f: _id_count(f) for f in (*get_args(CommandName), *get_args(EventName))}


def unknown_command(entry: Any) -> str:
    """Return the quoted name of a line's command if the checker doesn't know it, and otherwise ""."""
    f = entry.get("f") if type(entry) is dict else None
    return _short(f) if type(f) is str and f.isidentifier() and f not in NAMES else ""


def find_defect(entry: Any) -> str:
    """Describe what is wrong with a line's fields, or return "" if it is well formed."""
    if type(entry) is not dict:
        return "it is not an object"
    kind: Any = entry.get("type")
    f: Any = entry.get("f")
    if type(kind) is not str or kind not in KINDS:
        return f"unknown type {_short(kind)}"
    if type(f) is not str or f not in NAMES:
        return f"unknown command {_short(f)}"
    time, process, count = entry.get("time"), entry.get("process"), _ID_COUNTS[f]
    if type(entry.get("index")) is not int or type(time) is not int or time < 0:
        return "invalid index or time"
    if type(process) is not int if count is None else process != "master":
        return f"{f} cannot have the process {_short(process)}"
    if f in EVENT_NAMES and kind != "info":
        return f"{f} must have the type info, not {kind}"
    if kind in ("fail", "info") and (defect := _check_error(kind, entry)):
        return defect
    return _check_value(kind, f, count, entry)


def _check_error(kind: str, entry: dict[str, Any]) -> str:
    if type(entry.get("error")) is not str:
        return "the error is missing"
    if kind == "fail":
        try:
            read_cause(entry, entry["error"])
        except ValueError as error:
            return str(error)
    return ""


def _check_value(kind: str, f: str, count: int | None, entry: dict[str, Any]) -> str:
    value = entry.get("value")
    if type(value) is not list:
        return "its value is not a list"
    if count is None:
        return _check_operation(kind, f, value, entry)
    if f == "printStore" and kind == "ok":
        return _check_store(value, entry)
    if len(value) != count or any(type(node_id) is not int for node_id in value):
        return f"{f} cannot have the value {_short(value)}"
    return ""


def _check_store(value: list[Any], entry: dict[str, Any]) -> str:
    timestamps = entry.get("timestamp")
    if type(entry.get("server")) is not int:
        return "the server is missing"
    if not all(type(pair) is list and len(pair) == 2 and type(pair[0]) is type(pair[1]) is str for pair in value):
        return "its value is not a list of pairs"
    if type(timestamps) is not list or len(timestamps) != len(value) or not all(map(_is_timestamp, timestamps)):
        return "it does not have one timestamp for each pair"
    return ""


def _check_operation(kind: str, f: str, value: list[Any], entry: dict[str, Any]) -> str:
    answer = entry.get("answer")
    if answer is not None and (kind, f, answer) not in (("ok", "get", "ERR_KEY"), ("ok", "get", "ERR_DEP")):
        return f"{f} cannot have the answer {_short(answer)}"
    has_value = f == "put" or (kind == "ok" and answer is None)
    if len(value) != 2 or type(value[0]) is not str or type(value[1]) is not (str if has_value else type(None)):
        return f"{f} cannot have the value {_short(value)}{f' with the answer {answer}' if answer else ''}"
    has_server, has_timestamp = "server" in entry, "timestamp" in entry
    if kind == "ok" and (has_server, has_timestamp) != (answer != "ERR_DEP", answer is None):
        return f"{answer or f} with {'a' if has_server else 'no'} server and {'a' if has_timestamp else 'no'} timestamp"
    if (has_server and type(entry["server"]) is not int) or (has_timestamp and not _is_timestamp(entry["timestamp"])):
        return "invalid server or timestamp"
    return ""


def _is_timestamp(found: Any) -> bool:
    return type(found) is int and 0 < found < FOREVER


def _short(found: Any) -> str:
    """Abbreviate an unexpected JSON value."""
    return show(json.dumps(found))
