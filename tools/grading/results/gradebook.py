"""Fills the grades into a Canvas gradebook or a Moodle grading worksheet, leaving every other cell as it is."""

from __future__ import annotations

import codecs
import csv
import re
from decimal import Decimal
from pathlib import Path

from formats.text import listed
from tools.grading.intake.roster import Roster, RosterError, RosterKind, Student, normalise

_CANVAS_ASSIGNMENT = re.compile(r"(?P<title>.*) \((?P<id>\d+)\)")

_EXEMPT = ("EX", "N/A")
"""Canvas's cells for a student who is excused from the assignment, or was not given it."""

_MOODLE_NUMBER = re.compile(r"(?P<whole>[0-9]{1,9})(?:(?P<point>[.,])(?P<decimals>[0-9]{1,9}))?")
"""Moodle writes as many decimals as the site chooses, and never groups digits: 100.000 is a hundred."""

_CANVAS_NUMBER = re.compile(
    r"(?P<whole>[0-9]{1,9})"
    r"(?:(?P<thousands>(?P<separator>[.,'\s])[0-9]{3}(?=.))?(?!(?P=separator))(?P<point>[.,])(?P<decimals>[0-9]{1,2}))?"
)
"""Canvas writes two decimals, which a spreadsheet may drop, and may group digits. So 1.000 can't be read."""


class Gradebook:
    """The grade column of an exported class list."""

    def __init__(self, roster: Roster, points: float, assignment: str | None = None) -> None:
        """Choose the column for scores out of *points*. Raises RosterError.

        *assignment* is the title or id of a Canvas assignment.
        """
        self._roster = roster
        self._rows = [[*row] for row in roster.rows]
        self._points = Decimal(str(points))
        if roster.kind is RosterKind.PLAIN:
            raise RosterError(f"{roster.path}: --gradebook needs a Canvas gradebook or a Moodle grading worksheet")
        if roster.kind is RosterKind.CANVAS:
            self._column = _canvas_column(roster, assignment)
            source, syntax, cells = "Points Possible", _CANVAS_NUMBER, _canvas_maximums(roster, self._column)
        else:
            self._column, column = _moodle_column(roster, "Grade"), _moodle_column(roster, "Maximum grade")
            source, syntax = "Maximum grade", _MOODLE_NUMBER
            cells = {_cell(roster.rows[student.row], column) for student in roster.students()}
        self._syntax = syntax
        number = syntax.fullmatch(min(cells)) if len(cells) == 1 else None
        self._decimal_point = (number and number["point"]) or "."
        self.maximum = _value(number) if number else Decimal(0)
        """The assignment's points on the platform, or 0 if they are unknown."""
        self.problem = ""
        """Why scores can't be scaled to the platform's points, if so. No grade may be entered then."""
        if not self.maximum:
            found = f"its {source} is {listed(map(repr, sorted(cells)))}" if any(cells) else f"it has no {source}"
            self.problem = (
                f"No grade was entered, because {roster.path} doesn't say clearly what the assignment is worth: "
                f"{found}. Give the assignment its points, and use a new export without editing it."
            )
        elif not points:
            self.problem = "No grade was entered, because the tests are worth 0 points."

    @property
    def is_changed(self) -> bool:
        """Whether any cell differs from the export."""
        return self._rows != self._roster.rows

    def enter(self, student: Student, score: float) -> str:
        """Enter a score, scaled to `maximum`. Return why the cell was left unchanged, or "" if it wasn't."""
        row = self._rows[student.row]
        if (old := _cell(row, self._column)).upper() in _EXEMPT:
            return f"it was graded, but the cell is {old}"
        grade = round(Decimal(str(score)) * self.maximum / self._points, 2)
        row += [""] * (self._column + 1 - len(row))
        row[self._column] = str(min(grade, self.maximum)).replace(".", self._decimal_point)
        return ""

    def enter_missing(self, student: Student) -> str:
        """Enter 0 for a student who handed in nothing. Return why the cell was left unchanged, or "" if it wasn't."""
        old = _cell(self._rows[student.row], self._column)
        return f"nothing was handed in, but the cell is {old}" if old else self.enter(student, 0)

    def replacement(self, student: Student) -> str:
        """Say which grade of the export was replaced by a different one, or return ""."""
        old, new = (_cell(rows[student.row], self._column) for rows in (self._roster.rows, self._rows))
        if not old or old == new:
            return ""
        before, after = self._syntax.fullmatch(old), self._syntax.fullmatch(new)
        is_equal = before and after and _value(before) == _value(after)
        return "" if is_equal else f"the gradebook had {old}, which was replaced by {new}"

    def write(self, path: Path) -> None:
        """Write the class list in UTF-8, with the grades that were entered. Raises OSError."""
        roster = self._roster
        encoding = "utf-8-sig" if roster.raw.startswith(codecs.BOM_UTF8) else "utf-8"
        line_end = "\r\n" if b"\r\n" in roster.raw else "\n"
        with path.open("w", encoding=encoding, newline="") as file:
            csv.writer(file, delimiter=roster.delimiter, lineterminator=line_end).writerows(self._rows)


def _value(number: re.Match[str]) -> Decimal:
    thousands = number.groupdict().get("thousands") or ""
    return Decimal(f"{number['whole']}{thousands[1:]}.{number['decimals'] or 0}")


def _moodle_column(roster: Roster, title: str) -> int:
    count = roster.columns.count(normalise(title))
    if count == 0:
        raise RosterError(f"{roster.path}: it has no column {title}; the assignment must be graded in points")
    if count > 1:
        raise RosterError(f"{roster.path}: it has {count} columns named {title}; keep only one")
    return roster.columns.index(normalise(title))


def _canvas_maximums(roster: Roster, column: int) -> set[str]:
    """Return the cells that state an assignment's points. An unedited export has exactly one."""
    students = {student.row for student in roster.students()}
    others = (row for number, row in enumerate(roster.rows) if number not in students)
    return {_cell(row, column) for row in others if "points possible" in map(normalise, row)}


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
