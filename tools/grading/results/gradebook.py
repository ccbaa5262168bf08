"""Fills the grades into a Canvas gradebook or a Moodle grading worksheet, leaving every other cell as it is.

A cell changes only for a mark that is newer than it. An export doesn't say how old a cell is, so the record remembers
each student's last mark, and the cells that are known to be no newer: the one that the mark replaced, and our own
earlier grades. Any other cell was changed on the platform. It stays until the mark changes.
"""

import codecs
import csv
import io
import re
from collections.abc import Mapping
from decimal import Decimal
from typing import NamedTuple

from base.system.display import listed
from tools.grading.intake.roster import Roster, RosterError, RosterKind, Student, normalise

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


class EnteredGrade(NamedTuple):
    """What the record remembers of one cell."""

    score: float
    older: tuple[str, ...]
    """The contents that this score may replace."""
    exported: str
    """The content in the last export."""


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
        header = _CANVAS_ASSIGNMENT.fullmatch(roster.columns[self._column])
        self._assignment = header["id"] if header else ""
        self._is_own_upload = False
        self.entered: dict[str, EnteredGrade] = {}
        """What to remember for the next run, by assignment and student."""
        self.replaced: dict[Student, str] = {}
        """A sentence for each grade that the upload replaces by another."""
        self.unchanged: dict[Student, str] = {}
        """Why a cell was not filled in, if it wasn't."""
        self.filled: dict[Student, str] = {}
        """The grade for each cell that was empty."""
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

    def recall(self, entered: Mapping[str, EnteredGrade], is_own_upload: bool) -> None:
        """Continue after earlier uploads. An export that *is_own_upload* doesn't show what has reached the platform."""
        self.entered, self._is_own_upload = dict(entered), is_own_upload

    def enter(self, student: Student, score: float, is_current: bool = True, is_missing: bool = False) -> str:
        """Enter a score, scaled to `maximum`. Return why the cell was left unchanged, or "" if it wasn't.

        A score that *is_current* comes from this run, so it is newer than the export if it has changed. The 0 of a
        student whose work *is_missing* replaces no grade but our own.
        """
        cell = _cell(self._roster.rows[student.row], self._column)
        if cell.upper() in _EXEMPT:
            return f"{'nothing was handed in' if is_missing else 'it was graded'}, but the cell is {cell}"
        if student.is_locked:
            return "Moodle says that this grade can't be changed, and would skip the row"
        grade = round(Decimal(str(score)) * self.maximum / self._points, 2)
        if self._roster.kind is RosterKind.MOODLE:  # Only Canvas takes extra credit.
            grade = min(grade, self.maximum)
        key, old, new = f"{self._assignment}/{student.id}", self._plain(cell), _spelled(grade)
        last = self.entered.get(key)
        older = last.older if last else ()
        if old == new and last and last.exported != old and not self._is_own_upload:
            older = ()  # The grade has arrived, so going back to an older one is a change too.
        elif old != new and old not in older:
            if cell and is_missing:
                return f"nothing was handed in, but the cell is {cell}"
            if last and last.score == score:
                self.entered[key] = EnteredGrade(score, (new,), old)
                return f"its grade was changed to {cell or 'nothing'} after the mark of {score:g} was entered"
            if cell and not is_current:
                return f"its grade of {cell} may be newer than the mark of {score:g}; grade it again to replace that"
        if not cell:
            self.filled[student] = self._format(grade)
        elif old != new:
            self.replaced[student] = f"the gradebook had {cell}, which was replaced by {self._format(grade)}"
        exported = last.exported if last and self._is_own_upload else old
        self.entered[key] = EnteredGrade(score, tuple(dict.fromkeys((*older, old, new))), exported)
        self._set(student, cell if is_missing and old == new else self._format(grade))
        return ""

    def to_text(self) -> str:
        """Return the upload in the form that both platforms read: with the header first, and no tabs or short rows."""
        roster, buffer = self._roster, io.StringIO()
        rows = [row for row in self._rows[roster.header_row :] if any(row)]
        delimiter = ";" if roster.delimiter == ";" else ","
        writer = csv.writer(buffer, delimiter=delimiter, lineterminator="\r\n" if b"\r\n" in roster.raw else "\n")
        writer.writerows(row + [""] * (len(rows[0]) - len(row)) for row in rows)
        return "\ufeff" * roster.raw.startswith(codecs.BOM_UTF8) + buffer.getvalue()

    def _set(self, student: Student, grade: str) -> None:
        row = self._rows[student.row]
        row += [""] * (self._column + 1 - len(row))
        row[self._column] = grade

    def _format(self, grade: Decimal) -> str:
        return str(grade).replace(".", self._decimal_point)

    def _plain(self, cell: str) -> str:
        """Spell equal grades alike."""
        number = self._syntax.fullmatch(cell)
        return _spelled(_value(number)) if number else cell


def _spelled(grade: Decimal) -> str:
    return f"{grade.normalize():f}"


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
