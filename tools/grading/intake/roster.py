"""Reads a class list, or another CSV file that a spreadsheet has saved.

| kind | recognised by the columns |
|---|---|
| plain | submission, name |
| Canvas gradebook | ID, and Student or LastName |
| Moodle grading worksheet | Identifier, Grade |
"""

import csv
import io
import re
import unicodedata
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from base.system.text import NotTextError, clean, read_file, split_lines

_MAX_BYTES = 16 << 20
_MAX_ROWS = 100_000
_MAX_TITLE_ROWS = 20
_MAX_EXAMPLES, _MAX_EXAMPLE_LENGTH = 10, 60

_UNICODE = ("utf-8", "utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")
"""The byte-order mark of UTF-32-LE starts with that of UTF-16-LE, so it must be tried first."""

_CODE_PAGES = {
    **{f"cp{number}": f"Windows-{number}" for number in (874, *range(1250, 1259))},
    "cp932": "Shift JIS",
    "gb18030": "GBK",
    "cp949": "Windows-949",
    "big5hkscs": "Big5",
    "mac-roman": "Mac Roman",
}
"""The encodings in which Excel saves "CSV", as chardet calls them and as users do."""

_ADVICE = 'save it as "CSV UTF-8"'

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
class Table:
    """A CSV file, with everything that is needed to write it back."""

    path: Path
    rows: list[list[str]]
    header_row: int
    delimiter: str
    raw: bytes
    encoding: str

    @property
    def columns(self) -> list[str]:
        """Return the normalised column headers."""
        return [normalise(cell) for cell in self.rows[self.header_row]]

    def cell(self, row: int, column: int) -> str:
        """Return a cell without the whitespace around it, or "" if its row is too short."""
        cells = self.rows[row]
        return cells[column].strip() if column < len(cells) else ""


@dataclass(frozen=True)
class Roster(Table):
    """A class list."""

    kind: RosterKind

    def encoding_doubt(self) -> str:
        """Ask the teacher to check the encoding, with examples, or return "" for a list in Unicode."""
        if self.encoding not in _CODE_PAGES:
            return ""
        names = [student.name for student in self.students() if not student.name.isascii()]
        cells = names or [cell for row in self.rows for cell in row if not cell.isascii()]
        examples = listed(f"'{cell[:_MAX_EXAMPLE_LENGTH]}'" for cell in islice(dict.fromkeys(cells), _MAX_EXAMPLES))
        assumption = f"it is not in Unicode, so {_CODE_PAGES[self.encoding]} was assumed"
        return f"{self.path}: {assumption}, which gives {examples}; if names are wrong, {_ADVICE}"

    def students(self) -> Iterator[Student]:
        """Yield the students, skipping blank rows and Canvas's extra header rows."""
        columns = self.columns
        for row in range(self.header_row + 1, len(self.rows)):
            cells = defaultdict(str, zip(columns, map(str.strip, self.rows[row]), strict=False))
            if student := _student(self.kind, row, cells):
                yield student


def read_roster(path: Path) -> Roster:
    """Read a class list. Raises RosterError."""
    if (table := read_table(path, _kind)) and (kind := _kind(set(table.columns))):
        return Roster(**vars(table), kind=kind)
    raise RosterError(
        f"{path}: it needs columns named submission and name, "
        "unless it is a Canvas gradebook or a Moodle grading worksheet in English"
    )


def read_table(path: Path, is_header: Callable[[set[str]], object]) -> Table | None:
    """Read a CSV file in any common encoding and with any common delimiter. Raises RosterError.

    Return None unless *is_header* accepts the normalised cells of one of the first rows.
    """
    try:
        raw = read_file(path, _MAX_BYTES)
        encoding = _detect_encoding(raw)
        text = clean(raw.decode(encoding).encode()).decode()
        if text.count("\n") > _MAX_ROWS:
            raise RosterError(f"{path}: it has more than {_MAX_ROWS:,} lines")
        csv.field_size_limit(_MAX_BYTES)  # A worksheet includes each student's online text.
        for delimiter in ",;\t":
            for number, row in enumerate(islice(_rows(text, delimiter), _MAX_TITLE_ROWS)):
                if is_header({*map(normalise, row)}):
                    return Table(path, _all_rows(text, delimiter), number, delimiter, raw, encoding)
    except OSError as error:
        raise RosterError(f"{path}: {error.strerror}") from error
    except NotTextError as error:
        raise RosterError(f"{path}: it is not plain text; {_ADVICE}") from error
    except UnicodeDecodeError as error:
        line = len(split_lines(raw[: error.start].decode(encoding).encode()))
        name = _CODE_PAGES.get(encoding, encoding.upper())
        raise RosterError(f"{path}: line {line} is not valid {name}; check it, and {_ADVICE}") from error
    except csv.Error as error:
        raise RosterError(f"{path}: it is not valid CSV: {error}") from error
    return None


def normalise(text: str) -> str:
    """Remove differences in letter case, whitespace and Unicode composition."""
    return " ".join(unicodedata.normalize("NFKC", text).casefold().split())


def whole_number(cell: str) -> str:
    """Restore an id that pandas has saved as `4101.0`, as it does if another cell of the column is empty."""
    return cell.removesuffix(".0") if re.fullmatch(r"[0-9]+\.0", cell) else cell


def _detect_encoding(data: bytes) -> str:
    """Return the name of a codec. Raises NotTextError."""
    for encoding in _UNICODE:
        if data.startswith("\ufeff".encode(encoding)):
            return encoding  # even if the rest is damaged
    with suppress(UnicodeDecodeError):
        if "\0" not in data.decode()[:2]:  # ASCII in UTF-16 or UTF-32 is valid UTF-8 too.
            return "utf-8"  # chardet would believe a cell that names another encoding.
    import chardet  # Grading without a class list doesn't need the package.

    candidates = (*_UNICODE, *_CODE_PAGES)
    found = chardet.detect(data, max_bytes=_MAX_BYTES, compat_names=False, include_encodings=candidates)
    if not found["encoding"]:
        raise NotTextError
    return found["encoding"]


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
    logins = tuple(whole_number(cells[column]) for column in _LOGIN_COLUMNS if cells[column])
    if kind is RosterKind.PLAIN:
        name = cells["name"] or cells["submission"]
        return Student(row, name, whole_number(cells["id"]), logins, cells["submission"]) if name else None
    if kind is RosterKind.CANVAS:
        name = cells["student"] or f"{cells['lastname']}, {cells['firstname']}"
        return Student(row, name, whole_number(cells["id"]), logins) if cells["id"] else None
    if number := re.fullmatch(r"\D*(\d+)", cells["identifier"]):
        name, status = cells["full name"] or cells["identifier"], tuple(filter(None, cells["status"].split(" - ")))
        student = Student(row, name, number[1], logins, team=cells["group"], status=status)
        is_locked = normalise(cells["grade can be changed"]) == "no"
        return student._replace(may_have_override="due date" in cells, is_locked=is_locked)
    return None
