"""Serialize a timeline for embedding in the HTML report. page/run.js decodes it.

The format is JSON, compressed with zlib and encoded in base64. Records of one kind form a table that is stored by
column, as {column: [type, data, …]}. Neighbouring values in a column are similar and compress well: a run of 10,000
operations takes a twentieth of the size of plain JSON records.

| type      | data                                                          |
|-----------|---------------------------------------------------------------|
| "numbers" | delta-encoded integers, with null for a missing value         |
| "times"   | the same, in tenths of a microsecond                          |
| "texts"   | strings                                                       |
| "names"   | the distinct strings, then each record's index into them      |
| "flags"   | 0 or 1 for each record                                        |
| "lists"   | the length of each record's list, then all items as "numbers" |

A vector clock is stored once, in the table *clocks*, as a list: index of a replica, counter, index, counter, and so on.
Other columns refer to it by its index.
"""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import attrgetter, itemgetter
from typing import Any

from tools.report.timeline import RunTimeline
from vector_clock import VectorClock

COLUMNS = {
    "events": {
        "process": "numbers",
        "time": "times",
        "position": "numbers",
        "kind": "names",
        "clock": "lists",
        "text": "texts",
        "where": "texts",
        "line": "numbers",
        "command_name": "names",
        "operation": "numbers",
        "writes": "lists",
        "printed": "texts",
        "new_clock": "texts",
        "conflict_mark": "names",
        "narration": "texts",
    },
    "messages": {
        "sent": "numbers",
        "departed": "numbers",
        "received": "numbers",
        "name": "names",
        "answer": "flags",
        "operations": "lists",
        "writes": "lists",
        "merged": "flags",
    },
    "losses": {
        "event": "numbers",
        "sender": "numbers",
        "receiver": "numbers",
        "name": "names",
        "answer": "flags",
    },
    "operations": {
        "client": "numbers",
        "name": "names",
        "is_write": "flags",
        "key": "texts",
        "value": "texts",
        "where": "texts",
        "line": "numbers",
        "began": "times",
        "ended": "times",
        "command": "numbers",
        "event": "numbers",
        "outcome": "names",
        "write": "numbers",
        "seen": "numbers",
        "seen_by": "numbers",
    },
    "writes": {
        "key": "texts",
        "value": "texts",
        "data_id": "numbers",
        "timestamp": "numbers",
        "rank": "numbers",
        "chain": "numbers",
        "rivals": "lists",
        "dot": "texts",
        "clock": "clocks",
        "operation": "numbers",
        "reads": "lists",
    },
    "asked": {
        "owner": "numbers",
        "server": "numbers",
        "event": "numbers",
        "answer": "names",
        "verdict": "names",
        "held": "numbers",
    },
    "arrivals": {
        "owner": "numbers",
        "server": "numbers",
        "event": "numbers",
        "source": "numbers",
        "message": "numbers",
        "won": "flags",
    },
    "conflicts": {"owner": "numbers", "key": "texts", "siblings": "lists", "replaced": "lists", "sentence": "texts"},
    "steps": {"event": "numbers", "process": "numbers", "kind": "names", "before": "clocks", "after": "clocks"},
    "received": {"owner": "numbers", "sender": "numbers", "clock": "clocks"},
    "reasons": {"owner": "numbers", "text": "texts"},
    "uptimes": {"process": "numbers", "began": "numbers", "ended": "numbers"},
    "lines": {
        "event": "numbers",
        "line": "numbers",
        "text": "texts",
        "answer": "texts",
        "output_lines": "numbers",
        "error": "texts",
    },
}
"""The columns of each table, with their types. A nested record refers to its parent in the column *owner*."""

NESTED = {
    "asked": ("operations", "asked"),
    "arrivals": ("writes", "arrivals"),
    "conflicts": ("events", "conflicts"),
    "reasons": ("operations", "why"),
    "received": ("steps", "received"),
}
"""For each table of nested records, the parent table and attribute. A nested string is stored as the column *text*."""


def pack(timeline: RunTimeline, **extra: Any) -> str:
    """Encode a timeline and *extra* top-level fields as one line of base64, which needs no escaping in HTML."""
    compressor = zlib.compressobj(6)
    chunks = [compressor.compress(chunk.encode("utf-8", "backslashreplace")) for chunk in _json(timeline, extra)]
    return base64.b64encode(b"".join([*chunks, compressor.flush()])).decode()


def _json(timeline: RunTimeline, extra: dict[str, Any]) -> Iterator[str]:
    """Yield the JSON in chunks, so that the uncompressed text is never in memory as a whole."""
    fields = {
        "version": timeline.version,
        "options": timeline.options,
        "scripts": timeline.scripts,
        "length": timeline.length,
        "processes": timeline.processes,
        "replicas": list(timeline.replicas.values()),
        "changes": [change for _, change in timeline.changes_in_script_order()],
        "partitions": timeline.partitions,
        "colours": timeline.colours,
        "staleness": timeline.staleness,
        "opening": timeline.opening,
        **extra,
    }
    yield _dumps(fields)[:-1]
    yield ',"tables":'
    clocks: dict[VectorClock, int] = {}
    separator = "{"
    for table, columns in COLUMNS.items():
        yield f'{separator}"{table}":'
        separator = ","
        inner = "{"
        for column, kind in columns.items():
            yield f'{inner}"{column}":'
            values = list(map(_getter(table, column), _records(timeline, table)))
            if kind == "clocks":
                yield _dumps(["numbers", *_numbers([clocks.setdefault(clock, len(clocks)) for clock in values])])
            else:
                yield _dumps([kind, *_PACK[kind](values)])
            inner = ","
        yield "}"
    columns_of = {replica: index for index, replica in enumerate(timeline.replicas)}
    vectors = [[part for one, counter in clock.entries for part in (columns_of[one], counter)] for clock in clocks]
    yield f',"clocks":{_dumps({"vector": ["lists", *_lists(vectors)]})}'
    yield "}}"


def _dumps(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _records(timeline: RunTimeline, table: str) -> Iterable[Any]:
    """Return the records of a table. A nested record comes as (index of its parent, record)."""
    if table not in NESTED:
        records: Iterable[Any] = getattr(timeline, table)
        return records
    owners, name = NESTED[table]
    return (
        (number, record) for number, owner in enumerate(getattr(timeline, owners)) for record in getattr(owner, name)
    )


def _getter(table: str, column: str) -> Callable[[Any], Any]:
    """Return a function that reads a column from an item of `_records`."""
    if table not in NESTED:
        return attrgetter(column)
    if column in ("owner", "text"):
        return itemgetter(column == "text")
    return lambda record: getattr(record[1], column)


def _numbers(values: Sequence[int | None]) -> tuple[list[int | None]]:
    last = 0
    deltas: list[int | None] = []
    for value in values:
        deltas.append(None if value is None else value - last)
        last = last if value is None else value
    return (deltas,)


def _times(values: Sequence[float]) -> tuple[list[int | None]]:
    return _numbers([round(10 * value) for value in values])


def _names(values: Sequence[str]) -> tuple[list[str], list[int]]:
    positions: dict[str, int] = {}
    numbers = [positions.setdefault(value, len(positions)) for value in values]
    return list(positions), numbers


def _lists(values: Sequence[Sequence[int]]) -> tuple[list[int], list[int | None]]:
    return [len(value) for value in values], *_numbers([number for value in values for number in value])


_PACK: dict[str, Callable[[Any], tuple[list[Any], ...]]] = {
    "numbers": _numbers,
    "times": _times,
    "names": _names,
    "lists": _lists,
    "texts": lambda values: (values,),
    "flags": lambda values: ([int(value) for value in values],),
}
