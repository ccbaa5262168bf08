"""How the record recognises a student in a class list that may have changed. A key's fields are stored data."""

from collections import Counter
from collections.abc import Iterator, Sequence
from enum import Enum
from typing import NamedTuple

from tools.grading.intake.roster import Student


class KeyKind(Enum):
    """The column of the class list that a key comes from."""

    ID = "id"
    LOGIN = "login"
    NAME = "name"
    SUBMISSION = "submission"


class StudentKey(NamedTuple):
    """A cell that only one student has."""

    kind: KeyKind
    value: str
    row: int = 0
    """The number of the student's row, if none of its cells is unique."""

    def __str__(self) -> str:
        """Describe the student. `--forget` accepts this too."""
        if self.row:
            return f"student {self.value} in row {self.row}"
        return f"student with the {self.kind.value} {self.value}"


def student_keys(students: Sequence[Student]) -> dict[Student, list[StudentKey]]:
    """Return the keys that identify each student in a class list, the most lasting one first."""
    counts = Counter(key for student in students for key in set(_keys(student)))
    return {student: [key for key in _keys(student) if counts[key] == 1] for student in students}


def _keys(student: Student) -> Iterator[StudentKey]:
    cells = [(KeyKind.ID, student.id), *((KeyKind.LOGIN, login) for login in student.logins)]
    cells += [(KeyKind.NAME, student.name), (KeyKind.SUBMISSION, student.submission)]
    yield from (StudentKey(kind, value) for kind, value in cells if value)
    yield StudentKey(KeyKind.NAME, student.name, student.row + 1)
