"""Finds the row of each hand mark, although the class list may have changed since it was typed.

A hand mark belongs to its row's student, whatever work that student has now. If the row had no student, it belongs to
the work, and passes to the work's students once a class list names them. A mark whose student is not in the class list
stays with the work only if nobody else has a claim to it, as when a name was corrected or the list was left out.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from tools.grading.intake.roster import Student
from tools.grading.results.record import ClassRecord, HandMark, RowKey

_BY_ID = "student with the id "


def student_keys(students: Sequence[Student]) -> dict[Student, list[str]]:
    """Return the phrases that identify each student in a class list, the most lasting one first. They are stored."""
    counts = Counter(key for student in students for key in set(_keys(student)))
    return {student: [key for key in _keys(student) if counts[key] == 1] for student in students}


def _keys(student: Student) -> Iterator[str]:
    facts = [("id", student.id), *(("login", login) for login in student.logins)]
    facts += [("name", student.name), ("submission", student.submission)]
    yield from (f"student with the {kind} {value}" for kind, value in facts if value)
    yield f"student {student.name} in row {student.row + 1}"


def assign_hand_marks(
    record: ClassRecord, rows: Sequence[RowKey], by_student: Mapping[str, int], by_work: Mapping[str, Sequence[int]]
) -> tuple[dict[int, HandMark], list[HandMark]]:
    """Return the hand mark of each row that has one, by its index, and the marks whose students have no row.

    *by_student* has the index for each of the `student_keys`, and *by_work* the indexes for each submission's id.
    """
    known = {row.subject.student for table in record.tables for row in table if row.subject}
    claimants: defaultdict[str, set[str]] = defaultdict(set)
    for mark in record.hand_marks:
        claimants[mark.subject.work].update(filter(None, [mark.subject.student]))

    def rows_of(key: RowKey) -> Sequence[int]:
        same_work = by_work.get(key.work, [])
        if not key.student:
            return same_work
        if (at := by_student.get(key.student)) is not None:
            stays_with_team = key.is_shared and not key.name  # Release 0.9.0 dropped it when the student left.
            return [] if stays_with_team and at not in same_work else [at]
        if len(namesakes := [at for at in same_work if rows[at].name == key.name]) == 1 and key.name:
            return namesakes
        if not key.work or key.is_shared or len(same_work) != 1 or len(claimants[key.work]) > 1:
            return []
        student = rows[same_work[0]].student
        has_other_id = student.startswith(_BY_ID) and key.student.startswith(_BY_ID)
        return [] if student and (student in known or has_other_id) else same_work

    assigned, orphans = {}, {}
    for mark in record.hand_marks:
        if not (indexes := rows_of(mark.subject)) and mark.subject.student:
            orphans[mark.subject.student] = mark
        for at in indexes:
            key = rows[at]._replace(digest=mark.subject.digest) if rows[at].student else mark.subject
            assigned[at] = mark._replace(subject=key)
    marks = {at: mark for at, mark in assigned.items() if mark.score is not None}
    return marks, [mark for mark in orphans.values() if mark.score is not None]
