"""Finds the row of each hand mark, although the class list may have changed since it was typed.

A hand mark belongs to its row's student, whatever work that student has now. If the row had no student, it belongs to
the work, and passes to the work's students once a class list names them. A mark whose student is not in the class list
stays with the work only if nobody else has a claim to it, as when a name was corrected or the list was left out.
"""

from collections.abc import Mapping, Sequence

from tools.grading.record.record import ClassRecord, HandMark, RowKey
from tools.grading.record.student_keys import KeyKind, StudentKey


def assign_hand_marks(
    record: ClassRecord,
    rows: Sequence[RowKey],
    by_student: Mapping[StudentKey, int],
    by_work: Mapping[str, Sequence[int]],
) -> tuple[dict[int, HandMark], list[HandMark]]:
    """Return the hand mark of each row that has one, by its index, and the marks whose students have no row.

    *by_student* has the index for each of the `student_keys`, and *by_work* the indexes for each submission's id.
    """
    assigned, orphans = {}, {}
    for mark in record.hand_marks:  # A later mark replaces an earlier one.
        key = mark.subject
        own_row = by_student.get(key.student) if key.student else None
        indexes = _rows_of(key, own_row, by_work.get(key.work, []), rows, record)
        if not indexes and key.student:
            orphans[key.student] = mark
        for at in indexes:
            if rows[at].student:
                # The mark passes to this student, and still refers to the files that it was given for.
                assigned[at] = mark._replace(subject=rows[at]._replace(digest=key.digest))
            else:
                assigned[at] = mark
    marks = {at: mark for at, mark in assigned.items() if mark.score is not None}
    return marks, [mark for mark in orphans.values() if mark.score is not None]


def _rows_of(
    key: RowKey, own_row: int | None, same_work: Sequence[int], rows: Sequence[RowKey], record: ClassRecord
) -> Sequence[int]:
    """Find the rows that get a hand mark, given the row of its student and the rows of its work."""
    if not key.student:
        return same_work
    if own_row is None:
        return _with_same_name(key, same_work, rows) or _with_no_other_claim(key, same_work, rows, record)
    if key.ends_with_team and own_row not in same_work:
        return []
    return [own_row]


def _with_same_name(key: RowKey, same_work: Sequence[int], rows: Sequence[RowKey]) -> Sequence[int]:
    """Find the row of a student whose id has changed, by the name and the work."""
    namesakes = [at for at in same_work if rows[at].name == key.name]
    if key.name and len(namesakes) == 1:
        return namesakes
    return []


def _with_no_other_claim(
    key: RowKey, same_work: Sequence[int], rows: Sequence[RowKey], record: ClassRecord
) -> Sequence[int]:
    """Find the row of a student whose name was corrected or left out: the work's, unless it is someone else's."""
    claimants = {mark.subject.student for mark in record.hand_marks if mark.subject.work == key.work} - {None}
    has_one_owner = not key.is_shared and len(same_work) == 1 and len(claimants) <= 1
    if not key.work or not has_one_owner:
        return []
    student = rows[same_work[0]].student
    had_own_row = any(row.subject and row.subject.student == student for table in record.tables for row in table)
    has_other_id = all(one and one.kind is KeyKind.ID for one in (student, key.student))
    if student and (had_own_row or has_other_id):
        return []
    return same_work
