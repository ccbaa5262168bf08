"""Fills the grades into a Canvas gradebook or a Moodle grading worksheet, leaving every other cell as it is."""

from __future__ import annotations

import codecs
import csv
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from formats.text import listed
from tools.grading.roster import Roster, RosterError, RosterKind, Student, normalise

_CANVAS_ASSIGNMENT = re.compile(r"(?P<title>.*) \((?P<id>\d+)\)")

_EXEMPT = ("EX", "N/A")
"""Canvas's cells for a student who is excused from the assignment, or was not given it."""


class Gradebook:
    """The grade column of an exported class list."""

    def __init__(self, roster: Roster, assignment: str | None = None) -> None:
        """Choose the column. *assignment* is the title or id of a Canvas assignment. Raises RosterError."""
        self._roster = roster
        if roster.kind is RosterKind.CANVAS:
            self._column = _canvas_column(roster, assignment)
            rows = (row for row in roster.rows if "points possible" in map(normalise, row[:1]))
            self._maximum = _cell(next(rows, []), self._column)
        elif roster.kind is RosterKind.PLAIN:
            raise RosterError(f"{roster.path}: --gradebook needs a Canvas gradebook or a Moodle grading worksheet")
        elif "maximum grade" in roster.columns:
            self._column, column = roster.columns.index("grade"), roster.columns.index("maximum grade")
            self._maximum = next((_cell(roster.rows[student.row], column) for student in roster.students()), "")
        else:
            raise RosterError(f"{roster.path}: it has no column Maximum grade; the assignment must be graded in points")

    @property
    def maximum(self) -> float:
        """Return the assignment's points on the platform, or 0 if the file doesn't say."""
        number = re.fullmatch(r"(\d[\d.,\s]*?)(?:[.,](\d{1,2}|\d{4,}))?", self._maximum)
        return float(re.sub(r"\D", "", number[1]) + "." + (number[2] or "0")) if number else 0.0

    def write(self, path: Path, scores: Mapping[Student, float | None], points: float) -> None:
        """Write the class list in UTF-8, with the *scores* scaled from *points* to `maximum`. Raises OSError.

        A score of None means that nothing was handed in: an empty cell gets 0, and an existing grade stays.
        """
        roster = self._roster
        encoding = "utf-8-sig" if roster.raw.startswith(codecs.BOM_UTF8) else "utf-8"
        line_end = "\r\n" if b"\r\n" in roster.raw else "\n"
        with path.open("w", encoding=encoding, newline="") as file:
            csv.writer(file, delimiter=roster.delimiter, lineterminator=line_end).writerows(self._fill(scores, points))

    def _fill(self, scores: Mapping[Student, float | None], points: float) -> Iterator[list[str]]:
        by_row = {student.row: score for student, score in scores.items()}
        scale = self.maximum / points if self.maximum and points else 1.0
        separator = "," if re.search(r",(\d{1,2}|\d{4,})$", self._maximum) else "."
        for number, row in enumerate(self._roster.rows):
            old = _cell(row, self._column)
            if number in by_row and old not in _EXEMPT and (by_row[number] is not None or not old):
                row = row + [""] * (self._column + 1 - len(row))
                row[self._column] = f"{(by_row[number] or 0) * scale:.2f}".replace(".", separator)
            yield row


def _canvas_column(roster: Roster, assignment: str | None) -> int:
    headers = map(_CANVAS_ASSIGNMENT.fullmatch, map(str.strip, roster.rows[roster.header_row]))
    assignments = {column: header for column, header in enumerate(headers) if header}
    if not assignments:
        raise RosterError(f"{roster.path}: it has no assignment; create one in Canvas and export the gradebook again")
    chosen = [
        column
        for column, header in assignments.items()
        if assignment is None or normalise(assignment) in map(normalise, header.group(0, "title", "id"))
    ]
    if len(chosen) != 1:
        titles = listed(repr(header[0]) for header in assignments.values())
        raise RosterError(f"{roster.path}: choose one assignment with --column; it has {titles}")
    return chosen[0]


def _cell(row: list[str], column: int) -> str:
    return row[column].strip() if column < len(row) else ""
