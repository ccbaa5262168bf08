"""Reads a class list and matches its students with submissions.

| kind | recognised by the columns | matched by |
|---|---|---|
| plain | submission, name | the name of the submission or of its file |
| Canvas gradebook | ID, and Student or LastName | the user id in a bulk download |
| Moodle grading worksheet | Identifier, Grade | the team or the participant number in a bulk download |

A submission that doesn't come from a bulk download matches a Canvas or Moodle row by login, email address or name.
"""

from __future__ import annotations

import csv
import io
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from formats.text import NotTextError, clean, read_file
from tools.grading.archives import stem
from tools.grading.submissions import Submission

_MAX_BYTES = 16 << 20
_MAX_ROWS = 100_000
_MAX_TITLE_ROWS = 20

_IDENTIFYING_COLUMNS = ("sis login id", "sis user id", "username", "id number", "email address")
_SUFFIXES = (".zip", ".tar", ".tgz", ".gz", ".bz2", ".xz", ".py", ".sh")
"""Suffixes that a cell may add to a submission's name. Others may be part of a login, as in `ann.lee`."""


class RosterError(Exception):
    """A class list can't be used."""


class RosterKind(Enum):
    """The source of a class list."""

    PLAIN = "plain"
    CANVAS = "Canvas"
    MOODLE = "Moodle"


class Student(NamedTuple):
    """A row of a class list."""

    row: int
    name: str
    keys: tuple[str, ...]
    """Names that the student's submission may have."""
    account_id: str = ""
    team: str = ""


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

    def match(self, submissions: Sequence[Submission]) -> dict[Student, list[int]]:
        """Map each student to the indexes of the best-matching submissions. More than one is an ambiguity."""
        if self.kind is RosterKind.PLAIN:
            return _match_by_name([*self.students()], submissions)
        return _match_by_account([*self.students()], submissions)


def read_roster(path: Path) -> Roster:
    """Read a class list in any common encoding and with any common delimiter. Raises RosterError."""
    try:
        raw = read_file(path, _MAX_BYTES)
        text = _decode(clean(raw))
        if text.count("\n") > _MAX_ROWS:
            raise RosterError(f"{path}: it has more than {_MAX_ROWS:,} lines")
        for delimiter in ",;\t":
            for number, row in enumerate(islice(_rows(text, delimiter), _MAX_TITLE_ROWS)):
                if kind := _kind({*map(normalise, row)}):
                    return Roster(path, kind, [*_rows(text, delimiter)], number, delimiter, raw)
    except OSError as error:
        raise RosterError(f"{path}: {error.strerror}") from error
    except NotTextError as error:
        raise RosterError(f"{path}: it is not a CSV file; export the class list as CSV") from error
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
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")  # Excel's "CSV" on Windows


def _rows(text: str, delimiter: str) -> Iterator[list[str]]:
    return csv.reader(io.StringIO(text, newline=""), delimiter=delimiter)


def _kind(columns: set[str]) -> RosterKind | None:
    if {"submission", "name"} <= columns:
        return RosterKind.PLAIN
    if {"id", "student"} <= columns or {"id", "lastname", "firstname"} <= columns:
        return RosterKind.CANVAS
    return RosterKind.MOODLE if {"identifier", "grade"} <= columns else None


def _student(kind: RosterKind, row: int, cells: Mapping[str, str]) -> Student | None:
    if kind is RosterKind.PLAIN:
        name = cells["name"] or cells["submission"]
        return Student(row, name, (cells["submission"],)) if name else None
    if kind is RosterKind.CANVAS:
        account_id, name, team = cells["id"], cells["student"] or f"{cells['lastname']}, {cells['firstname']}", ""
    else:
        account_id = "".join(filter(str.isdigit, cells["identifier"]))
        name, team = cells["full name"] or cells["identifier"], cells["group"]
    logins = [cells[column] for column in _IDENTIFYING_COLUMNS]
    keys = (account_id, *logins, *(login.partition("@")[0] for login in logins), name, _alphanumeric(name))
    return Student(row, name, tuple(dict.fromkeys(map(normalise, keys))), account_id, team) if account_id else None


def _match_by_name(students: Sequence[Student], submissions: Sequence[Submission]) -> dict[Student, list[int]]:
    by_name = _index(submissions, lambda submission: [submission.name])
    by_alias = _index(submissions, lambda submission: submission.aliases)
    loosely = _index(submissions, lambda submission: map(normalise, (submission.name, *submission.aliases)))
    matches = {}
    for student in students:
        (cell,) = student.keys
        key = normalise(cell).rstrip("/")
        bare = stem(key) if key.endswith(_SUFFIXES) else key
        matches[student] = by_name[cell] or by_alias[cell] or loosely[key] or loosely[bare]
    return matches


def _match_by_account(students: Sequence[Student], submissions: Sequence[Submission]) -> dict[Student, list[int]]:
    teams = {_alphanumeric(student.team) for student in students if student.team}
    by_team: defaultdict[str, list[int]] = defaultdict(list)
    by_id: defaultdict[str, list[int]] = defaultdict(list)
    by_name: defaultdict[str, list[int]] = defaultdict(list)
    for index, submission in enumerate(submissions):
        account = submission.account
        if (team := _alphanumeric(account.name if account else submission.name)) in teams:
            by_team[team].append(index)  # A team's id says nothing about participant numbers.
        elif account:
            by_id[account.id].append(index)
        else:
            by_name[normalise(submission.name)].append(index)
    uses = Counter(key for student in students for key in student.keys)
    return {
        student: by_team[_alphanumeric(student.team)]
        + by_id[student.account_id]
        + [index for key in student.keys if uses[key] == 1 for index in by_name[key]]
        for student in students
    }


def _index(
    submissions: Sequence[Submission], keys: Callable[[Submission], Iterable[str]]
) -> defaultdict[str, list[int]]:
    indexes = defaultdict(list)
    for index, submission in enumerate(submissions):
        for key in {*keys(submission)} - {""}:
            indexes[key].append(index)
    return indexes


def _alphanumeric(name: str) -> str:
    """Reduce a name to the characters that survive in any platform's file names."""
    return "".join(filter(str.isalnum, normalise(name)))
