"""Reads a class list.

| kind | recognised by the columns |
|---|---|
| plain | submission, name |
| Canvas gradebook | ID, and Student or LastName |
| Moodle grading worksheet | Identifier, Grade |
"""

from __future__ import annotations

import csv
import io
import math
import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from base.system.text import NotTextError, clean, read_file

_MAX_BYTES = 16 << 20
_MAX_ROWS = 100_000
_MAX_TITLE_ROWS = 20

_LOGIN_COLUMNS = ("sis login id", "username", "login", "email address", "email", "sis user id", "id number")


class RosterError(Exception):
    """A class list can't be used."""


class RosterKind(Enum):
    """The source of a class list."""

    PLAIN = "plain"
    CANVAS = "Canvas"
    MOODLE = "Moodle"


class Student(NamedTuple):
    """A row of a class list. The fields of missing columns are empty."""

    row: int
    name: str
    id: str = ""
    """The Canvas user id, the Moodle participant number, or the column `id` of a plain list."""
    logins: tuple[str, ...] = ()
    """The login, email address and student number, as far as they are given."""
    submission: str = ""
    """Plain lists only: the name of the student's submission."""
    team: str = ""
    """Moodle only."""
    status: tuple[str, ...] = ()
    """Moodle only: the parts of the column Status, such as "Submitted for grading" and "2 hours late"."""
    may_have_override: bool = False
    """Moodle only: whether there is a column Due date. Moodle adds it for everyone if anyone has an override."""
    is_locked: bool = False
    """Moodle only: whether the grade is locked or overridden in the gradebook, so that an import skips the row."""


@dataclass(frozen=True)
class Roster:
    """A class list, with everything that is needed to write it back."""

    path: Path
    kind: RosterKind
    rows: list[list[str]]
    header_row: int
    delimiter: str
    raw: bytes

    @property
    def columns(self) -> list[str]:
        """Return the normalised column headers."""
        return [normalise(cell) for cell in self.rows[self.header_row]]

    def students(self) -> Iterator[Student]:
        """Yield the students, skipping blank rows and Canvas's extra header rows."""
        columns = self.columns
        for row in range(self.header_row + 1, len(self.rows)):
            cells = defaultdict(str, zip(columns, map(str.strip, self.rows[row]), strict=False))
            if student := _student(self.kind, row, cells):
                yield student


def read_roster(path: Path) -> Roster:
    """Read a class list in any common encoding and with any common delimiter. Raises RosterError."""
    try:
        raw = read_file(path, _MAX_BYTES)
        text = _decode(raw)
        if text.count("\n") > _MAX_ROWS:
            raise RosterError(f"{path}: it has more than {_MAX_ROWS:,} lines")
        csv.field_size_limit(_MAX_BYTES)  # A worksheet includes each student's online text.
        for delimiter in ",;\t":
            for number, row in enumerate(islice(_rows(text, delimiter), _MAX_TITLE_ROWS)):
                if kind := _kind({*map(normalise, row)}):
                    return Roster(path, kind, _all_rows(text, delimiter), number, delimiter, raw)
    except OSError as error:
        raise RosterError(f"{path}: {error.strerror}") from error
    except NotTextError as error:
        raise RosterError(
            f"{path}: it is not text in UTF-8, UTF-16 or Windows-1252; export the class list as CSV"
        ) from error
    except csv.Error as error:
        raise RosterError(f"{path}: it is not valid CSV: {error}") from error
    raise RosterError(
        f"{path}: it needs columns named submission and name, "
        "unless it is a Canvas gradebook or a Moodle grading worksheet in English"
    )


def normalise(text: str) -> str:
    """Remove differences in letter case, whitespace and Unicode composition."""
    return " ".join(unicodedata.normalize("NFKC", text).casefold().split())


def _decode(data: bytes) -> str:
    """Return the clean form of a spreadsheet's text. Raises NotTextError."""
    from charset_normalizer import from_bytes  # Grading without a class list doesn't need the package.

    # Names from many languages look like noise to the library, so its scores count for nothing here.
    matches = from_bytes(data, cp_isolation=["utf_8", "utf_16", "cp1252"], threshold=math.inf)
    if not matches:
        raise NotTextError
    return clean(str(min(matches, key=lambda match: match.encoding == "cp1252")).encode()).decode()


def _rows(text: str, delimiter: str) -> Iterator[list[str]]:
    return csv.reader(io.StringIO(text, newline=""), delimiter=delimiter)


def _all_rows(text: str, delimiter: str) -> list[list[str]]:
    """Parse a whole file. Raises csv.Error."""
    *rows, last = _rows(text + "\n", delimiter)
    if last:  # The added empty line has become part of a cell.
        raise csv.Error(f"a quotation mark in row {len(rows) + 1} is never closed")
    return rows


def _kind(columns: set[str]) -> RosterKind | None:
    if {"submission", "name"} <= columns:
        return RosterKind.PLAIN
    if {"id", "student"} <= columns or {"id", "lastname", "firstname"} <= columns:
        return RosterKind.CANVAS
    return RosterKind.MOODLE if {"identifier", "grade"} <= columns else None


def _student(kind: RosterKind, row: int, cells: Mapping[str, str]) -> Student | None:
    logins = tuple(cells[column] for column in _LOGIN_COLUMNS if cells[column])
    if kind is RosterKind.PLAIN:
        name = cells["name"] or cells["submission"]
        return Student(row, name, cells["id"], logins, cells["submission"]) if name else None
    if kind is RosterKind.CANVAS:
        name = cells["student"] or f"{cells['lastname']}, {cells['firstname']}"
        return Student(row, name, cells["id"], logins) if cells["id"] else None
    if number := re.fullmatch(r"\D*(\d+)", cells["identifier"]):
        name, status = cells["full name"] or cells["identifier"], tuple(filter(None, cells["status"].split(" - ")))
        student = Student(row, name, number[1], logins, team=cells["group"], status=status)
        is_locked = normalise(cells["grade can be changed"]) == "no"
        return student._replace(may_have_override="due date" in cells, is_locked=is_locked)
    return None
