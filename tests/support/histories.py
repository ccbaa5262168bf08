"""Builders for small histories in tests of the checker."""

import json
from pathlib import Path
from typing import Any

from checking.history.verdict import Verdict, check

HEADER = {"history": 1, "gossip_interval": 0, "kept_stores": False}

GOSSIP = HEADER | {"gossip_interval": 1}


def verdict_of(text: str, folder: Path) -> Verdict:
    path = folder / "history"
    path.unlink(missing_ok=True)  # ext4 writes a file out at once if it was truncated
    path.write_text(text)
    return check(path)


def put(client: int, server: int, value: str, version: int) -> tuple[str, list[Any], int, dict[str, Any]]:
    return "put", ["k", value], client, {"server": server, "timestamp": version}


def get(client: int, server: int, value: str | None, version: int = 0) -> tuple[str, list[Any], int, dict[str, Any]]:
    more = {"server": server, "timestamp": version} if version else {"server": server, "answer": "ERR_KEY"}
    return "get", ["k", value], client, more


def history(*commands: Any) -> list[dict[str, Any]]:
    """Build the entries for successful commands, each `(f, value)` or `(f, value, process, fields)`."""
    writer = HistoryWriter()
    for f, value, *rest in commands:
        process, more = rest or ("master", {})
        writer.begin(f, [value[0], None] if f == "get" else value, process)
        writer.end(f, value, process, **more)
    return writer.lines


def failover_get(*more: Any) -> list[dict[str, Any]]:
    """Build a chain of three servers, and a get that asks 1 and then 2 for a value written at 0."""
    return history(
        *(("joinServer", [server]) for server in range(3)),
        ("breakConnection", [0, 2]),
        ("joinClient", [10, 0]),
        put(10, 0, "red", 1),
        ("createConnection", [10, 1]),
        ("createConnection", [10, 2]),
        ("breakConnection", [10, 0]),
        *more,
        get(10, 2, "red", 1),
    )


def put_and_get() -> list[dict[str, Any]]:
    return history(("joinServer", [0]), ("joinClient", [10, 0]), put(10, 0, "red", 1), get(10, 0, "red", 1))


SETUP = (
    ("joinServer", [0]),
    ("joinServer", [1]),
    ("joinClient", [5, 0]),
    ("put", ["k", "red"], 5, {"server": 0, "timestamp": 1}),
    ("createConnection", [5, 1]),
    ("killServer", [1]),
)
"""Commands that complete in lines 3, 5, 7, 9, 11 and 13. The next one completes in line 15."""


class HistoryWriter:
    """Collects the entries of a history."""

    def __init__(self) -> None:
        self.lines: list[dict[str, Any]] = []

    def begin(self, f: str, value: list[Any], process: int | str = "master") -> None:
        self.add("invoke", f, value, process)

    def end(self, f: str, value: list[Any], process: int | str = "master", **fields: Any) -> None:
        self.add("ok", f, value, process, **fields)

    def add(self, kind: str, f: str, value: list[Any], process: int | str = "master", **fields: Any) -> None:
        line = {"index": len(self.lines), "type": kind, "process": process, "f": f, "value": value, "time": 0}
        self.lines.append(line | fields)


def to_jsonl(header: dict[str, Any], lines: list[dict[str, Any]]) -> str:
    """Return the text of a history file."""
    return "".join(json.dumps(line) + "\n" for line in (header, *lines))
