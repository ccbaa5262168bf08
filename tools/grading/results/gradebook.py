"""Fills the grades into a Canvas gradebook or a Moodle grading worksheet, leaving every other cell as it is."""

from __future__ import annotations

import codecs
import csv
import io
import re
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

from base.system.display import listed
from tools.grading.intake.roster import Roster, RosterError, RosterKind, Student, normalise, read_roster

_CANVAS_ASSIGNMENT = re.compile(r"(?P<title>.*) \((?P<id>\d+)\)")

_CANVAS_TOTAL = re.compile(r"(Current|Final) (Score|Points|Grade)|Override (Score|Grade)")
"""Canvas imports no column with such words in its title (canvas-lms, lib/gradebook_importer.rb)."""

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
        self.earlier_marks: dict[Student, bool] = {}
        """Whether each student of an earlier upload has a grade there. Those with 0 are left out."""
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

    def keep(self, path: Path) -> None:
        """Start from the grades in an earlier upload. Raises RosterError if some of them have no place in this one."""
        try:
            upload = read_roster(path)
        except RosterError:  # a file of another kind
            return
        students = {student.id: student for student in self._roster.students()}
        own_title = self._roster.columns[self._column]
        columns = {title: column for column, title in enumerate(self._roster.columns)}
        cells: dict[Student, str] = {}
        for title, former, cell in _grade_cells(upload):
            student = students.get(former.id) if upload.kind is self._roster.kind else None
            if student and title == own_title:
                cells[student] = cell
            elif cell and not (student and title in columns and _cell(self._rows[student.row], columns[title])):
                raise RosterError(
                    f"{path}: it has a grade for {former.name} that {self._roster.path} lacks, perhaps from another "
                    "assignment; move it away, or write to another path"
                )
        if path.samefile(self._roster.path) and not any(map(self._number, cells.values())):  # a fresh export
            return
        for student, cell in cells.items():
            if self._number(cell) != 0:
                self.earlier_marks[student] = bool(cell)
            if cell and not self._obstacle(student):
                self._set(student, cell)

    def enter(self, student: Student, score: float) -> str:
        """Enter a score, scaled to `maximum`. Return why the cell was left unchanged, or "" if it wasn't."""
        if obstacle := self._obstacle(student):
            return obstacle
        grade = round(Decimal(str(score)) * self.maximum / self._points, 2)
        self._set(student, str(min(grade, self.maximum)).replace(".", self._decimal_point))
        return ""

    def enter_missing(self, student: Student) -> str:
        """Enter 0 for a student who handed in nothing. Return why the cell was left unchanged, or "" if it wasn't."""
        if old := _cell(self._rows[student.row], self._column):
            return "" if self._number(old) == 0 else f"nothing was handed in, but the cell is {old}"
        return self.enter(student, 0)

    def withdraw(self, student: Student) -> None:
        """Remove what an earlier upload had in a student's cell."""
        self._set(student, _cell(self._roster.rows[student.row], self._column))

    def replacement(self, student: Student) -> str:
        """Say which grade of the export was replaced by a different one, or return ""."""
        old, new = (_cell(rows[student.row], self._column) for rows in (self._roster.rows, self._rows))
        if not old or old == new:
            return ""
        is_equal = self._number(old) is not None and self._number(old) == self._number(new)
        return "" if is_equal else f"the gradebook had {old}, which was replaced by {new}"

    def to_text(self) -> str:
        """Return the upload in the form that both platforms read: with the header first, and no tabs or short rows."""
        roster, buffer = self._roster, io.StringIO()
        rows = [row for row in self._rows[roster.header_row :] if any(row)]
        delimiter = ";" if roster.delimiter == ";" else ","
        writer = csv.writer(buffer, delimiter=delimiter, lineterminator="\r\n" if b"\r\n" in roster.raw else "\n")
        writer.writerows(row + [""] * (len(rows[0]) - len(row)) for row in rows)
        return "\ufeff" * roster.raw.startswith(codecs.BOM_UTF8) + buffer.getvalue()

    def _obstacle(self, student: Student) -> str:
        """Say why a student's cell must stay as it was exported, or return ""."""
        if (cell := _cell(self._roster.rows[student.row], self._column)).upper() in _EXEMPT:
            return f"it was graded, but the cell is {cell}"
        return "Moodle says that this grade can't be changed, and would skip the row" if student.is_locked else ""

    def _set(self, student: Student, grade: str) -> None:
        row = self._rows[student.row]
        row += [""] * (self._column + 1 - len(row))
        row[self._column] = grade

    def _number(self, cell: str) -> Decimal | None:
        number = self._syntax.fullmatch(cell)
        return _value(number) if number else None


def _grade_cells(roster: Roster) -> Iterator[tuple[str, Student, str]]:
    """Yield the column title, the student and the content of each cell for a grade."""
    titles = roster.columns
    is_canvas = roster.kind is RosterKind.CANVAS
    columns = _canvas_assignments(roster) if is_canvas else [at for at, title in enumerate(titles) if title == "grade"]
    for student in roster.students():
        yield from ((titles[column], student, _cell(roster.rows[student.row], column)) for column in columns)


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


def _canvas_assignments(roster: Roster) -> dict[int, re.Match[str]]:
    """Find the columns of assignments. Totals have no points, but may look alike, as "Final Score (2027)" does."""
    headers = map(_CANVAS_ASSIGNMENT.fullmatch, map(str.strip, roster.rows[roster.header_row]))
    return {
        column: header
        for column, header in enumerate(headers)
        if header
        and (
            not _CANVAS_TOTAL.search(header[0]) or any(map(_CANVAS_NUMBER.fullmatch, _canvas_maximums(roster, column)))
        )
    }


def _canvas_column(roster: Roster, assignment: str | None) -> int:
    assignments = _canvas_assignments(roster)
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
    title = assignments[chosen[0]]["title"]
    if reserved := _CANVAS_TOTAL.search(title):
        cause = f"Canvas would not import {title!r}, because the title contains {reserved[0]!r}"
        raise RosterError(f"{roster.path}: {cause}; rename the assignment, and export the gradebook again")
    return chosen[0]


def _cell(row: list[str], column: int) -> str:
    return row[column].strip() if column < len(row) else ""
