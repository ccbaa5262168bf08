"""Models of Canvas and Moodle: what each exports, and what its importer does with a file. They import nothing of ours.

The rules follow lib/gradebook_importer.rb of canvas-lms, and mod/assign/feedback/offline/ of Moodle.
"""

import csv
import io
import re
from collections.abc import Iterable

STUDENTS = {"ann": "101", "bob": "102", "cy": "103", "di": "104"}
"""The id of each login."""

GRADE = "Store (7)"
"""The title under which both models keep the graded assignment. It is worth 100 points."""


def _text(rows: Iterable[Iterable[str]]) -> str:
    buffer = io.StringIO()
    csv.writer(buffer).writerows(rows)
    return buffer.getvalue()


def _rows(text: str) -> list[list[str]]:
    return [*csv.reader(io.StringIO(text.removeprefix("\ufeff")))]


class Canvas:
    """Applies every cell of a file, also an empty one, and leaves the rows and columns that the file lacks."""

    COLUMNS = ("Notes", "Midterm (8)", GRADE, "Override Score")

    def __init__(self) -> None:
        self.cells = {(login, title): "" for login in STUDENTS for title in self.COLUMNS}
        self.cells["Points Possible", "Midterm (8)"] = "50.00"
        self.cells["Points Possible", GRADE] = "100.00"

    def edit(self, login: str, title: str, cell: str) -> None:
        self.cells[login, title] = cell

    def export(self) -> str:
        header = ["Student", "ID", "SIS User ID", "SIS Login ID", "Section", *self.COLUMNS, "Final Score"]
        points = [self.cells.get(("Points Possible", title), "") for title in self.COLUMNS]
        rows = [
            header,
            [*[""] * 7, "Manual Posting", "", ""],
            ["    Points Possible", *[""] * 4, *points, "(read only)"],
        ]
        for login, number in STUDENTS.items():
            cells = [self.cells[login, title] for title in self.COLUMNS]
            rows.append([f"Doe, {login.title()}", number, f"0{number}", login, "A", *cells, "0.00"])
        return _text(rows)

    def upload(self, text: str) -> None:
        header, *rows = _rows(text)
        assert re.match("Student,ID,((SIS User ID,)?SIS Login ID,)?Section,", ",".join(header)), "Invalid header row"
        logins = {number: login for login, number in STUDENTS.items()}
        for row in rows:
            if {*row} <= {"", "Manual Posting"}:
                continue
            owner = "Points Possible" if "Points Possible" in row[0] else logins[row[1]]
            for title, cell in zip(header, row, strict=True):
                if (owner, title) in self.cells:
                    self.cells[owner, title] = cell


class Moodle:
    """Applies the grades that aren't empty, and every comment.

    It skips a row that was modified after the time in the file, unless the teacher *allows_stale_rows*.
    """

    COLUMNS = (GRADE, "Feedback comments")

    def __init__(self, allows_stale_rows: bool) -> None:
        self.cells = {(login, title): "" for login in STUDENTS for title in self.COLUMNS}
        self._modified = dict.fromkeys(STUDENTS, 0)
        self._allows_stale_rows = allows_stale_rows

    def edit(self, login: str, title: str, cell: str) -> None:
        if cell != self.cells[login, title]:
            self.cells[login, title] = cell
            self._modified[login] += 1

    def export(self) -> str:
        header = "Identifier,Full name,Email address,Status,Grade,Maximum Grade,Last modified (grade),Feedback comments"
        rows = [header.split(",")]
        for login, number in STUDENTS.items():
            grade, comment = (self.cells[login, title] for title in self.COLUMNS)
            person = [f"Participant {number}", login.title(), f"{login}@example.com", "No submission"]
            rows.append([*person, grade, "100.00", str(self._modified[login]), comment])
        return _text(rows)

    def upload(self, text: str) -> None:
        header, *rows = _rows(text)
        assert {"Identifier", "Grade", "Last modified (grade)"} <= {*header}, "Invalid grade import"
        logins = {f"Participant {number}": login for login, number in STUDENTS.items()}
        for row in rows:
            cells = dict(zip(header, row, strict=True))
            login = logins[cells["Identifier"]]
            is_stale = self._modified[login] > int(cells["Last modified (grade)"])
            if is_stale and not self._allows_stale_rows:
                continue
            if cells["Grade"]:
                self.edit(login, GRADE, cells["Grade"])
            if "Feedback comments" in cells:
                self.edit(login, "Feedback comments", cells["Feedback comments"])
