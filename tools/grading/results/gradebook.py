"""Decides which grades to enter into a Canvas gradebook or a Moodle grading worksheet, and writes the upload.

Both platforms apply the cells that an upload has, and leave all others. The export may be old, so the upload repeats
nothing of it but the columns that identify a student, and has a row only for a grade that is entered.

A cell changes only for a mark that is newer than it. An export doesn't say how old a cell is, so the record remembers
each student's last mark, and the cells that are known to be no newer: the one that the mark replaced, and our own
earlier grades. Any other cell was changed on the platform. It stays until the mark changes.

Nobody tells us whether a file was uploaded. So a grade is in every upload until a new export shows that it has arrived.
"""

import codecs
import csv
import io
import os
from collections.abc import Mapping
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

from control.own_outputs import users_files
from tools.grading.intake.roster import Roster, RosterError, RosterKind, Student, normalise, whole_number
from tools.grading.results.grade_column import CANVAS_ASSIGNMENT, GradeColumn, canonical, canvas_maximums

_KEPT_COLUMNS = {
    RosterKind.CANVAS: (
        *("student", "lastname", "firstname", "id"),
        *("sis user id", "sis login id", "integration id", "root account", "section"),
    ),
    RosterKind.MOODLE: ("identifier", "full name", "last modified (grade)"),
}
"""What an upload has besides the grades."""

_REQUIRED_COLUMNS = {RosterKind.CANVAS: "Section", RosterKind.MOODLE: "Last modified (grade)"}
"""Each importer refuses a file without this column, although a class list doesn't need it."""

_EXEMPT = ("EX", "N/A")
"""Canvas's cells for a student who is excused from the assignment, or was not given it."""


class EnteredGrade(NamedTuple):
    """What the record remembers of one cell."""

    score: float
    older: tuple[str, ...]
    """The contents that this score may replace."""
    exported: str
    """The content in the last export."""


class Gradebook:
    """The grades that one run enters, given an export."""

    def __init__(self, roster: Roster, points: float, assignment: str | None = None) -> None:
        """Prepare for scores out of *points*. Raises RosterError.

        *assignment* is the title or id of a Canvas assignment.
        """
        self._roster, self._points = roster, Decimal(str(points))
        self._column = GradeColumn(roster, assignment)
        self.entered: dict[str, EnteredGrade] = {}
        """What to remember for the next run, by assignment and student."""
        self.grades: dict[Student, str] = {}
        """The rows of the upload."""
        self.warnings: dict[Student, str] = {}
        """For the teacher's list: that another grade is replaced, or that one of ours has lost its mark."""
        self.unchanged: dict[Student, str] = {}
        """Why a cell was not filled in, if it wasn't."""
        self.notes: dict[Student, str] = {}
        """A description of each row of the upload that needs no warning."""

    @property
    def maximum(self) -> Decimal:
        """The assignment's points on the platform, or 0 if they are unknown."""
        return self._column.maximum

    @property
    def problem(self) -> str:
        """Why scores can't be scaled to the platform's points, or "". No grade may be entered if they can't."""
        if not self.maximum:
            cause = f"{self._roster.path} doesn't say clearly what the assignment is worth"
            remedy = "Give the assignment its points, and use a new export without editing it."
            return f"No grade was entered, because {cause}: {self._column.describe_maximum()}. {remedy}"
        if not self._points:
            return "No grade was entered, because the tests are worth 0 points."
        return ""

    def recall(self, entered: Mapping[str, EnteredGrade]) -> None:
        """Continue after earlier uploads."""
        self.entered = dict(entered)

    def enter(self, student: Student, score: float, is_current: bool = True, is_missing: bool = False) -> str:
        """Enter a score, scaled to `maximum`. Return why the cell can't have it, or "" if it can.

        A score that *is_current* comes from this run, so it is newer than the export if it has changed. The 0 of a
        student whose work *is_missing* replaces no grade but our own.
        """
        cell = self._column.cell(student)
        if cell.upper() in _EXEMPT:
            finding = "nothing was handed in" if is_missing else "it was graded"
            return f"{finding}, but the cell is {cell}"
        if student.is_locked:
            return "Moodle says that this grade can't be changed, and would skip the row"

        grade, key = self._scaled(score), self._key(student)
        old, new = self._column.canonical_cell(student), canonical(grade)
        last = self.entered.get(key)
        is_same_mark = last is not None and last.score == score
        older = last.older if last else ()

        may_be_newer_than_mark = old != new and old not in older
        if may_be_newer_than_mark:
            if cell and is_missing:
                return f"nothing was handed in, but the cell is {cell}"
            if is_same_mark:
                self.entered[key] = EnteredGrade(score, (new,), old)
                return f"its grade was changed to {cell or 'nothing'} after the mark of {score:g} was entered"
            if cell and not is_current:
                return f"its grade of {cell} may be newer than the mark of {score:g}; grade it again to replace that"

        is_new_export = last is not None and last.exported != old
        has_arrived = is_same_mark and is_new_export and old == new
        if has_arrived:
            older = ()  # Going back to an older grade is now a change on the platform too.
        possible_cells = tuple(dict.fromkeys((*older, old, new)))
        self.entered[key] = EnteredGrade(score, possible_cells, old)
        if possible_cells != (new,):
            self._add_row(student, grade)
        return ""

    def skip(self, student: Student) -> None:
        """Leave out a student who has no mark. Warn if the platform may still show a mark that was entered before."""
        last = self.entered.get(self._key(student))
        if last and self._column.canonical_cell(student) in last.older:
            self.warnings[student] = (
                f"its earlier mark of {last.score:g} may be on the platform, and no upload removes it"
            )

    def to_text(self) -> str:
        """Return the upload. It has no row Points Possible, since Canvas would read that too."""
        roster, buffer = self._roster, io.StringIO()
        kept = {roster.columns.index(title) for title in _KEPT_COLUMNS[roster.kind] if title in roster.columns}
        columns = sorted({*kept, self._column.index})
        delimiter = ";" if roster.delimiter == ";" else ","  # Neither platform reads tabs.
        line_end = "\r\n" if b"\r\n" in roster.raw else "\n"
        if roster.raw.startswith(codecs.BOM_UTF8):
            buffer.write("\ufeff")
        writer = csv.writer(buffer, delimiter=delimiter, lineterminator=line_end)
        writer.writerow(roster.cell(roster.header_row, column) for column in columns)
        for student, grade in self.grades.items():
            cells = {column: whole_number(roster.cell(student.row, column)) for column in columns}
            cells[self._column.index] = grade
            writer.writerow(cells.values())
        return buffer.getvalue()

    def _add_row(self, student: Student, grade: Decimal) -> None:
        cell, text = self._column.cell(student), self._column.format(grade)
        self.grades[student] = text
        if not cell:
            self.notes[student] = f"{text} in an empty cell"
        elif self._column.canonical_cell(student) == canonical(grade):
            self.notes[student] = f"{text}, as in the export, because an earlier upload had another grade"
        else:
            self.warnings[student] = f"the gradebook had {cell}, which was replaced by {text}"

    def _key(self, student: Student) -> str:
        return f"{self._column.id}/{student.id}"

    def _scaled(self, score: float) -> Decimal:
        grade = round(Decimal(str(score)) * self.maximum / self._points, 2)
        if self._roster.kind is RosterKind.MOODLE:  # Only Canvas takes extra credit.
            return min(grade, self.maximum)
        return grade


def check_is_importable(roster: Roster) -> None:
    """Raise RosterError if the platform would refuse an upload that is made from this export."""
    required = _REQUIRED_COLUMNS[roster.kind]
    if normalise(required) not in roster.columns:
        cause = f"it has no column {required}, without which {roster.kind.value} refuses an upload"
        raise RosterError(f"{roster.path}: {cause}; export it again, and keep that column")


def check_is_not_upload(roster: Roster) -> None:
    """Raise RosterError if a class list is one of our uploads, which lacks students, and may never have been uploaded.

    An upload of release 0.11.0 looks like an export, so only the folder's list of our outputs can tell.
    """
    path = Path(os.path.realpath(roster.path))
    is_own_output = path.is_file() and not users_files([path])
    if is_own_output or _has_form_of_upload(roster):
        remedy = "export the gradebook again, and save it under another name"
        raise RosterError(f"{roster.path}: it is an upload from --gradebook, not a class list; {remedy}")


def _has_form_of_upload(roster: Roster) -> bool:
    """Check for a file that the platform could import, and that has none of what only an export has."""
    if roster.kind is RosterKind.PLAIN:
        return False
    kept = _KEPT_COLUMNS[roster.kind]
    is_importable = normalise(_REQUIRED_COLUMNS[roster.kind]) in roster.columns
    others = [title for title in roster.columns if title not in kept]
    if not is_importable or len(others) != 1:
        return False
    if roster.kind is RosterKind.MOODLE:
        return True
    is_assignment = CANVAS_ASSIGNMENT.fullmatch(others[0]) is not None
    has_points_row = bool(canvas_maximums(roster, roster.columns.index(others[0])))
    return is_assignment and not has_points_row
