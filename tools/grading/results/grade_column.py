"""Finds an assignment's column in a Canvas gradebook or a Moodle grading worksheet, and reads its numbers."""

import re
from decimal import Decimal

from base.system.display import listed
from tools.grading.intake.roster import Roster, RosterError, RosterKind, Student, normalise

CANVAS_ASSIGNMENT = re.compile(r"(?P<title>.*) \((?P<id>\d+)\)")

_CANVAS_TOTAL = re.compile(r"(Current|Final) (Score|Points|Grade)|Override (Score|Grade)")
"""Canvas imports no column with such words in its title (canvas-lms, lib/gradebook_importer.rb)."""

_MOODLE_NUMBER = re.compile(r"(?P<whole>[0-9]{1,9})(?:(?P<point>[.,])(?P<decimals>[0-9]{1,9}))?")
"""Moodle writes as many decimals as the site chooses, and never groups digits: 100.000 is a hundred."""

_CANVAS_NUMBER = re.compile(
    r"(?P<whole>[0-9]{1,9})"
    r"(?:(?P<thousands>(?P<separator>[.,'\s])[0-9]{3}(?=.))?(?!(?P=separator))(?P<point>[.,])(?P<decimals>[0-9]{1,2}))?"
)
"""Canvas writes two decimals, which a spreadsheet may drop, and may group digits. So 1.000 can't be read."""


class GradeColumn:
    """The column of one assignment in an export."""

    def __init__(self, roster: Roster, assignment: str | None) -> None:
        """*assignment* is the title or id of a Canvas assignment. Raises RosterError."""
        self._roster = roster
        if roster.kind is RosterKind.PLAIN:
            raise RosterError(f"{roster.path}: --gradebook needs a Canvas gradebook or a Moodle grading worksheet")
        if roster.kind is RosterKind.CANVAS:
            self.index = _canvas_column(roster, assignment)
            self._syntax, self._maximum_title = _CANVAS_NUMBER, "Points Possible"
            self._maximums = canvas_maximums(roster, self.index)
        else:
            self.index = _moodle_column(roster, "Grade")
            self._syntax, self._maximum_title = _MOODLE_NUMBER, "Maximum grade"
            column = _moodle_column(roster, self._maximum_title)
            self._maximums = {roster.cell(student.row, column) for student in roster.students()}

        header = CANVAS_ASSIGNMENT.fullmatch(roster.columns[self.index])
        self.id = header["id"] if header else ""
        """The assignment's id in Canvas. A worksheet has none."""
        self.maximum = Decimal(0)
        """The assignment's points on the platform, or 0 if they are unknown."""
        self._decimal_point = "."
        if len(self._maximums) == 1 and (number := self._syntax.fullmatch(min(self._maximums))):
            self.maximum = _value(number)
            self._decimal_point = number["point"] or "."

    def describe_maximum(self) -> str:
        """Say what the export has for the assignment's points."""
        if not any(self._maximums):
            return f"it has no {self._maximum_title}"
        return f"its {self._maximum_title} is {listed(map(repr, sorted(self._maximums)))}"

    def cell(self, student: Student) -> str:
        """Return a student's cell, as it was exported."""
        return self._roster.cell(student.row, self.index)

    def canonical_cell(self, student: Student) -> str:
        """Return a student's cell, with a number in its `canonical` spelling."""
        cell = self.cell(student)
        number = self._syntax.fullmatch(cell)
        return canonical(_value(number)) if number else cell

    def format(self, grade: Decimal) -> str:
        """Spell a grade with the export's decimal point."""
        return str(grade).replace(".", self._decimal_point)


def canonical(grade: Decimal) -> str:
    """Spell equal grades alike."""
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


def canvas_maximums(roster: Roster, column: int) -> set[str]:
    """Return the cells that state an assignment's points. An unedited export has exactly one."""
    students = {student.row for student in roster.students()}
    other_rows = [at for at in range(len(roster.rows)) if at not in students]
    return {roster.cell(at, column) for at in other_rows if "points possible" in map(normalise, roster.rows[at])}


def _canvas_assignments(roster: Roster) -> dict[int, re.Match[str]]:
    """Find the columns of assignments. Totals have no points, but may look alike, as "Final Score (2027)" does."""
    assignments = {}
    for column, title in enumerate(roster.rows[roster.header_row]):
        header = CANVAS_ASSIGNMENT.fullmatch(title.strip())
        if not header:
            continue
        is_total = _CANVAS_TOTAL.search(title) and not _has_points(roster, column)
        if not is_total:
            assignments[column] = header
    return assignments


def _has_points(roster: Roster, column: int) -> bool:
    return any(_CANVAS_NUMBER.fullmatch(cell) for cell in canvas_maximums(roster, column))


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
