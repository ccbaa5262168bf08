"""Makes a page for any browser, or a log for ShiViz, from the story or the traces of a run.

May live here: putting the page together from its parts in tools/report/page/, comparing the stories of two runs line by line,
how a story travels to the page, and the lines of the log. May not: reading traces (rpc/tracing.py), what they
mean (tools/report/builder.py), why something came about (tools/report/explanations.py), and how the page looks
(tools/report/page/).

How a story travels
-------------------
As columns of numbers and texts, deflated, in base64; tools/report/page/unpack-and-index.js has the inverse. Records of one
kind are a table, {column: [type, …]}. In each column, neighbours are alike, so that deflate (RFC 1951) finds much to
leave out; a run of 10,000 operations takes a twentieth of what its records take as JSON.

| type      | then                                                                                      |
|-----------|-------------------------------------------------------------------------------------------|
| "numbers" | each number as its difference to the one before; null where there is none                 |
| "times"   | the same, in tenths of microseconds                                                       |
| "texts"   | the texts                                                                                 |
| "names"   | the different texts; for each record, the position of its text among them                 |
| "flags"   | 0 or 1 for each record                                                                    |
| "lists"   | how many numbers each record has; all of these, each as its difference to the one before  |
"""

from __future__ import annotations

import base64
import html
import json
import re
import shlex
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import SequenceMatcher
from itertools import zip_longest
from operator import attrgetter, itemgetter
from pathlib import Path
from typing import Any

from control.explain import line_of
from formats.text import capital
from rpc.tracing import TraceEvent, with_vector_clocks
from tools.report.story import ScriptLine, Story

PARTS = Path(__file__).resolve().parent / "page"
"""The folder with the parts of the page."""

MODULES = (
    *("elements", "unpack-and-index", "details-and-tooltips", "diagram-layout-and-zoom", "diagram-arrows-and-bars"),
    *("diagram", "verdict-charts-legend", "player-minimap-stores", "toolbar-and-bookmarks", "script-and-quiz"),
    "page-and-comparison",
)
"""The modules of the page, each after those that it imports."""

STYLES = ("base.css", "layout-and-toolbar.css", "panels.css", "print.css")
"""The styles of the page around the diagram; a later one overrides an earlier one."""

IMPORT = re.compile(r"^import [^;]*;\n", re.MULTILINE)
EXPORT = re.compile(r"^export (?=(?:async )?(?:function\*?|class|const) (\w+))", re.MULTILINE)


def page(
    story: Story, title: str, *, verdict: dict[str, Any] | None = None, outcomes: dict[str, Any] | None = None
) -> str:
    """Return the whole page, which needs no other file. *verdict*, *outcomes*: see tools/report/assessment.py."""
    return _page(title, [packed(story, verdict=verdict, outcomes=outcomes)], story)


def comparison(one: Story, other: Story, title: str, names: tuple[str, str]) -> str:
    """Return a page that shows two runs side by side. *names*: what they are called."""
    return _page(
        title, [packed(one, name=names[0], differences=differences(one, other)), packed(other, name=names[1])], one
    )


def _page(title: str, runs: list[str], story: Story) -> str:
    frame = _part("page.html")
    pieces = {
        "{{title}}": html.escape(title),
        "{{command}}": html.escape(shlex.join(["./master.py", *story.options])),
        "{{diagram-style}}": _part("diagram.css"),
        "{{page-style}}": "".join(map(_part, STYLES)),
        "{{data}}": "\n".join(f'<script type="text/plain" class="run">{run}</script>' for run in runs),
        "{{d3}}": _part("d3.v7.9.0.min.js"),
        "{{script}}": "\n".join(['"use strict";', *map(_module, MODULES)]),
    }
    return re.sub(r"{{[a-z0-9-]+}}", lambda place: pieces[place[0]], frame)


def _module(name: str) -> str:
    """A module as a part of one script, since a page that is a file can't import others; its own names stay its own."""
    source = _part(f"{name}.js")
    exports = ", ".join(EXPORT.findall(source))
    body = EXPORT.sub("", IMPORT.sub("", source))
    return f"const {{ {exports} }} = (() => {{\n{body}\nreturn {{ {exports} }};\n}})();"


def _part(name: str) -> str:
    return (PARTS / name).read_text("utf-8")


# -- where two runs begin to differ -------------------------------------------------------------------------

MOST_ALIGNED = 3_000
"""Longer scripts that are not the same are compared line by line from the top."""


def differences(one: Story, other: Story) -> dict[str, Any]:
    """What the page shows of two runs beside each other.

    *pairs*: the lines of both, None where one has no such line. *differing*: positions of those whose lines or answers
    are not the same. *first*: what is said about the first of them; *stores*: and about the first difference between
    stores, as (position, sentence).
    """
    pairs = list(_pairs(one.lines, other.lines))
    differing = [number for number, (left, right) in enumerate(pairs) if not _alike(one, other, left, right)]
    first = None
    if differing:
        left, right = pairs[differing[0]]
        first = (differing[0], _said(left, right, one.lines, other.lines))
    return {"pairs": pairs, "differing": differing, "first": first, "stores": _first_of_stores(one, other, pairs)}


def _pairs(one: list[ScriptLine], other: list[ScriptLine]) -> Iterator[tuple[int | None, int | None]]:
    texts, others = [line.text for line in one], [line.text for line in other]
    if texts == others or len(texts) + len(others) > MOST_ALIGNED:
        for number in range(max(len(texts), len(others))):
            yield (number if number < len(texts) else None, number if number < len(others) else None)
        return
    for _, begin, end, begin_other, end_other in SequenceMatcher(None, texts, others, autojunk=False).get_opcodes():
        yield from zip_longest(range(begin, end), range(begin_other, end_other))


def _alike(one: Story, other: Story, left: int | None, right: int | None) -> bool:
    if left is None or right is None:
        return False
    mine, theirs = one.lines[left], other.lines[right]
    return (mine.text, mine.answer, mine.error) == (theirs.text, theirs.answer, theirs.error)


def _said(left: int | None, right: int | None, one: list[ScriptLine], other: list[ScriptLine]) -> str:
    if left is None or right is None:
        only, line = ("A", one[left]) if left is not None else ("B", other[right or 0])
        return f"{_where(line)} ran in {only} alone: {line.text}"
    mine, theirs = one[left], other[right]
    if mine.text != theirs.text:
        return f"{_where(mine)} is {mine.text} in A, and {theirs.text} in B."
    return f"{_where(mine)} ({mine.text}) {_printed(mine)} in A, and {_printed(theirs)} in B."


def _printed(line: ScriptLine) -> str:
    if line.error:
        return f"was an error ({line.error})"
    return f"printed {' '.join(line.answer.split())}" if line.answer else "printed nothing"


def _where(line: ScriptLine) -> str:
    return capital(line_of(line.where)) or "A line"


class _Stores:
    """The stores of a run, going through its changes."""

    def __init__(self, story: Story) -> None:
        self._story = story
        self._changes = iter([*story.changes, (len(story.events), 0, "", None)])
        self._next = next(self._changes)
        self.held: dict[tuple[str, str], str] = {}

    def until(self, event: int) -> Iterator[tuple[str, str]]:
        """Go to the moment before an event; returns what has changed: (server, key)."""
        while self._next[0] < event:
            _, process, key, write = self._next
            server = self._story.processes[process]
            if write is None:
                self.held.pop((server, key), None)
            else:
                self.held[server, key] = self._story.writes[write].value
            yield server, key
            self._next = next(self._changes)


def _first_of_stores(one: Story, other: Story, pairs: list[tuple[int | None, int | None]]) -> tuple[int, str] | None:
    """The first line after which a server does not hold the same in both runs."""
    mine, theirs = _Stores(one), _Stores(other)
    for number, (left, right) in enumerate(pairs):
        if left is None or right is None:
            return None
        ends = [
            story.lines[line + 1].event if line + 1 < len(story.lines) else len(story.events)
            for story, line in ((one, left), (other, right))
        ]
        for server, key in sorted({*mine.until(ends[0]), *theirs.until(ends[1])}):
            held, held_there = mine.held.get((server, key)), theirs.held.get((server, key))
            if held != held_there:
                has = [f"has {key} = {value}" if value is not None else f"has no {key}" for value in (held, held_there)]
                where = _where(one.lines[left]).lower()
                return number, f"After {where}, {server} {has[0]} in A, and {has[1]} in B."
    return None


# -- how a story travels ------------------------------------------------------------------------------------

COLUMNS = {
    "events": {
        "process": "numbers",
        "time": "times",
        "kind": "names",
        "clock": "lists",
        "text": "texts",
        "where": "texts",
        "operation": "numbers",
        "writes": "lists",
        "printed": "texts",
        "said": "texts",
    },
    "messages": {
        "sent": "numbers",
        "received": "numbers",
        "name": "names",
        "answer": "flags",
        "operations": "lists",
        "writes": "lists",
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
        "put": "flags",
        "key": "texts",
        "value": "texts",
        "where": "texts",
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
        "timestamp": "numbers",
        "dot": "texts",
        "concurrent": "lists",
        "operation": "numbers",
        "reads": "lists",
    },
    "asked": {"owner": "numbers", "server": "numbers", "event": "numbers", "answer": "names", "standing": "numbers"},
    "arrivals": {
        "owner": "numbers",
        "server": "numbers",
        "event": "numbers",
        "source": "numbers",
        "message": "numbers",
        "stood": "flags",
    },
    "reasons": {"owner": "numbers", "text": "texts"},
    "clocks": {"owner": "numbers", "text": "texts"},
    "lives": {"process": "numbers", "began": "numbers", "ended": "numbers"},
    "lines": {"event": "numbers", "where": "texts", "text": "texts", "answer": "texts", "error": "texts"},
}
"""Each table: its columns and their types. What belongs to a record of another table names it as its *owner*."""

OWNED = {
    "asked": ("operations", "asked"),
    "arrivals": ("writes", "arrivals"),
    "reasons": ("operations", "why"),
    "clocks": ("writes", "clock"),
}
"""Tables whose records belong to those of another: to which, and what they are called there. A text has no columns."""


def packed(story: Story, **more: Any) -> str:
    """Return a story, with *more* values for the page, as one line of letters that means nothing in HTML."""
    compressor = zlib.compressobj(6)
    pieces = [compressor.compress(piece.encode("utf-8", "backslashreplace")) for piece in _json(story, more)]
    return base64.b64encode(b"".join([*pieces, compressor.flush()])).decode()


def _json(story: Story, more: dict[str, Any]) -> Iterator[str]:
    """The text that is deflated, in pieces, since the whole of it would be large."""
    plain = {
        "version": story.version,
        "options": story.options,
        "scripts": story.scripts,
        "length": story.length,
        "processes": story.processes,
        "changes": story.changes,
        "partitions": story.partitions,
        "colours": story.colours,
        "staleness": story.staleness,
        "opening": story.opening,
        **more,
    }
    yield _text(plain)[:-1]
    yield ',"tables":'
    separator = "{"
    for table, columns in COLUMNS.items():
        yield f'{separator}"{table}":'
        separator = ","
        inner = "{"
        for column, kind in columns.items():
            yield f'{inner}"{column}":'
            yield _text([kind, *_PACK[kind](list(map(_getter(table, column), _records(story, table))))])
            inner = ","
        yield "}"
    yield "}}"


def _text(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _records(story: Story, table: str) -> Iterable[Any]:
    """The records of a table; those that belong to others, each together with the number of its owner."""
    if table not in OWNED:
        records: Iterable[Any] = getattr(story, table)
        return records
    owners, name = OWNED[table]
    return ((number, one) for number, owner in enumerate(getattr(story, owners)) for one in getattr(owner, name))


def _getter(table: str, column: str) -> Callable[[Any], Any]:
    """How to get a column from what `_records` returns."""
    if table not in OWNED:
        return attrgetter(column)
    if column in ("owner", "text"):
        return itemgetter(column == "text")
    return lambda record: getattr(record[1], column)


def _numbers(values: Sequence[int | None]) -> tuple[list[int | None]]:
    last = 0
    differences: list[int | None] = []
    for value in values:
        differences.append(None if value is None else value - last)
        last = last if value is None else value
    return (differences,)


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


# -- the log for ShiViz -------------------------------------------------------------------------------------

SHIVIZ_PARSER = r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)"
"""The regular expression by which ShiViz reads the log, of which it is the first line."""


def shiviz(traces: Mapping[str, Iterable[TraceEvent]]) -> Iterator[str]:
    """Return the lines of a log for ShiViz: the parser, an empty line (for one execution), and two for each event."""
    yield SHIVIZ_PARSER
    yield ""
    clocks: dict[str, dict[str, int]] = {process: {} for process in traces}
    for process, event, new in with_vector_clocks(traces):
        clocks[process] |= {other.replace(" ", "-"): number for other, number in new.items()}
        yield f"{process.replace(' ', '-')} {json.dumps(clocks[process])}"
        yield _event_line(event)


def _event_line(event: TraceEvent) -> str:
    """Describe an event in one line."""
    text = event.name
    for name, value in event.details.items():
        if isinstance(value, str | int):
            text += f" {name}={value}"
        elif name == "text":
            text += f" {value.decode('utf-8', 'backslashreplace')}"
        elif name == "commands":
            text += " " + "; ".join(command.decode("utf-8", "backslashreplace") for _, command in value)
    return " ".join(text.split())
