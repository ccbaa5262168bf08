"""Serialize a timeline for embedding in the HTML report. page/run.js decodes it.

The format is JSON, compressed with zlib and encoded in base64. Records of one kind form a table that is stored by
column, as {column: [type, data, …]}. Neighbouring values in a column are similar and compress well: a run of 10,000
operations takes a twentieth of the size of plain JSON records.

| type      | data                                                          |
|-----------|---------------------------------------------------------------|
| "numbers" | delta-encoded integers, with null for a missing value         |
| "times"   | the same, in tenths of a microsecond                          |
| "texts"   | strings                                                       |
| "sparse"  | the number of records, the indexes of those whose string is   |
|           | not empty as "numbers", then these strings                    |
| "names"   | the distinct strings, then each record's index into them      |
| "flags"   | 0 or 1 for each record                                        |
| "lists"   | the length of each record's list, then all items as "numbers" |

A vector clock is stored once, in the table *clocks*, and other columns refer to it by its index. Its record lists the
entries in which it differs from the previous clock: index of a replica, counter, index, counter, and so on.
"""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, compress, count, pairwise
from operator import attrgetter
from typing import Any

from tools.report.timeline import RunTimeline
from vector_clock import VectorClock

COLUMNS = {
    "events": {
        "process": "numbers",
        "time": "times",
        "position": "numbers",
        "kind": "names",
        "ordinal": "numbers",
        "text": "texts",
        "where": "sparse",
        "line": "numbers",
        "command_name": "sparse",
        "operation": "numbers",
        "writes": "lists",
        "printed": "sparse",
        "new_clock": "sparse",
        "conflict_mark": "sparse",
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
        "is_commanded": "flags",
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
        "result": "numbers",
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
    compressor = zlib.compressobj(3)  # the default level saves an eighth of the size, in three times the time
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
        records, owners = _records(timeline, table)
        for column, kind in columns.items():
            yield f'{inner}"{column}":'
            values: list[Any] = owners if column == "owner" else _column(records, column)
            if kind == "clocks":
                yield _dumps(["numbers", *_numbers([clocks.setdefault(clock, len(clocks)) for clock in values])])
            else:
                yield _dumps([kind, *_PACK[kind](values)])
            inner = ","
        yield "}"
    yield f',"clocks":{_dumps({"changed": ["lists", *_lists(_clock_changes(timeline, clocks))]})}'
    yield "}}"


def _dumps(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _records(timeline: RunTimeline, table: str) -> tuple[list[Any], list[int]]:
    """Return the records of a table and, if they are nested, the index of each one's parent."""
    if table not in NESTED:
        return getattr(timeline, table), []
    parents, name = NESTED[table]
    nested = _column(getattr(timeline, parents), name)
    return list(chain.from_iterable(nested)), [number for number, records in enumerate(nested) for _ in records]


def _column(records: list[Any], name: str) -> list[Any]:
    """Return a field of all records. A string is its own only field."""
    return records if records and isinstance(records[0], str) else list(map(attrgetter(name), records))


def _clock_changes(timeline: RunTimeline, clocks: Iterable[VectorClock]) -> list[list[int]]:
    """Return the records of the table *clocks*. Clocks grow with every restart, but few entries change."""
    indexes: dict[tuple[int, int], int] = {replica: index for index, replica in enumerate(timeline.replicas)}
    changes = []
    for before, after in pairwise(clock.counters for clock in (VectorClock(), *clocks)):
        changed = sorted({replica for replica, _ in before.items() ^ after.items()})
        changes.append([part for replica in changed for part in (indexes[replica], after.get(replica, 0))])
    return changes


def _numbers(values: Sequence[int | None]) -> tuple[list[int | None]]:
    last = 0
    deltas: list[int | None] = []
    for value in values:
        if value is None:
            deltas.append(None)
        else:
            deltas.append(value - last)
            last = value
    return (deltas,)


def _times(values: Sequence[float]) -> tuple[list[int | None]]:
    return _numbers([round(10 * value) for value in values])


def _sparse(values: Sequence[str]) -> tuple[int, list[int | None], list[str]]:
    return len(values), *_numbers(list(compress(count(), values))), list(filter(None, values))


def _names(values: Sequence[str]) -> tuple[list[str], list[int]]:
    positions = {value: position for position, value in enumerate(dict.fromkeys(values))}
    return list(positions), [positions[value] for value in values]


def _lists(values: Sequence[Sequence[int]]) -> tuple[list[int], list[int | None]]:
    return list(map(len, values)), *_numbers(list(chain.from_iterable(values)))


_PACK: dict[str, Callable[[Any], tuple[object, ...]]] = {
    "numbers": _numbers,
    "times": _times,
    "sparse": _sparse,
    "names": _names,
    "lists": _lists,
    "texts": lambda values: (values,),
    "flags": lambda values: (list(map(int, values)),),
}
