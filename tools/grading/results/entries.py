"""Splits the files that reporters.py writes into one entry per student, and joins entries into such a file again."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple
from xml.etree import ElementTree

from tools.grading.results.earlier import NOTHING_HANDED_IN, Entry, read_label
from tools.grading.results.reporters import LABEL, csv_text, junit_text, made_unique, tap_text


class Layout(NamedTuple):
    """How one format holds its entries."""

    signature: bytes
    """A pattern for the start of such a file, also after another program has saved it."""
    split: Callable[[str], list[Entry]]
    """Raises ValueError, LookupError or TypeError if the text has another form."""
    join: Callable[[str, Sequence[Any]], str]
    """Replaces the entries of a text with the given contents."""


def _csv_rows(text: str) -> list[list[str]]:
    try:
        return [row for row in csv.reader(io.StringIO(text.removeprefix("\ufeff"), newline="")) if any(row)]
    except csv.Error as error:
        raise ValueError from error


def _split_csv(text: str) -> list[Entry]:
    header, points, *rows = _csv_rows(text)
    if header[:2] != ["submission", "score"] or header[-1] != "problem" or points[0] != "(points)":
        raise ValueError
    suite = points[-1].removeprefix("suite ")
    entries = []
    for title, row in zip(made_unique(row[0] for row in rows), rows, strict=True):
        is_corrected = row[-1] == NOTHING_HANDED_IN and row[1] != "0"  # by hand
        entries.append(Entry(title, suite, bool(row[1].strip()), "" if is_corrected else row[-1], (header, row)))
    return entries


def _join_csv(text: str, contents: Sequence[tuple[list[str], list[str]]]) -> str:
    header, points, *_ = _csv_rows(text)
    if any(columns != header for columns, _ in contents):  # The teacher has added or removed one.
        raise ValueError
    return csv_text([header, points, *(row for _, row in contents)])


def _split_json(text: str) -> list[Entry]:
    document = json.loads(text)
    submissions = document["submissions"]
    titles = made_unique(one.get("title", one["name"]) for one in submissions)
    return [
        Entry(title, document.get("suite", ""), one["score"] is not None, one["problem"] or "", one)
        for title, one in zip(titles, submissions, strict=True)
    ]


def _join_json(text: str, submissions: Sequence[Any]) -> str:
    return json.dumps(json.loads(text) | {"submissions": submissions}, indent=1) + "\n"


def _split_junit(text: str) -> list[Entry]:
    try:
        suites = ElementTree.fromstring(text)
    except ElementTree.ParseError as error:
        raise ValueError from error
    labels = f"properties/property[@name='{LABEL}']"
    return [read_label(label.attrib["value"], suite) for suite in suites for label in suite.findall(labels)]


def _split_tap(text: str) -> list[Entry]:
    _, *blocks = re.split(rf"(?m)^(?=# {LABEL} )", text)
    return [read_label(block.partition("\n")[0].removeprefix(f"# {LABEL} "), block) for block in blocks]


LAYOUTS = {
    "csv": Layout(rb'(?ms)\A\W*submission\W+score\b|^"?\(points\)', _split_csv, _join_csv),
    "json": Layout(rb'\A\W*\{\s*"(submissions|problems)"', _split_json, _join_json),
    "junit": Layout(rb'<testsuites name="grading"', _split_junit, lambda _, suites: junit_text(suites)),
    "tap": Layout(rb"\ATAP version", _split_tap, lambda _, blocks: tap_text(blocks)),
}
"""By the name of the format. A summary has none, because it is only appended to."""
