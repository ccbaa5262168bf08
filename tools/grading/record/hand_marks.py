"""Finds the row of each hand mark, although the class list may have changed since it was typed.

A hand mark belongs to its row's student, whatever work that student has now. If the row had no student, it belongs to
the work, and passes to the work's students once a class list names them. A mark whose student is not in the class list
stays with the work only if nobody else has a claim to it, as when a name was corrected or the list was left out.
"""

from collections.abc import Mapping, Sequence

from tools.grading.record.record import ClassRecord, HandMark, RowKey
from tools.grading.record.recorded_submission import RecordedSubmission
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
    assigned: dict[int, HandMark] = {}
    orphans: dict[StudentKey | str, HandMark] = {}
    for mark in record.hand_marks:  # A later mark replaces an earlier one.
        key = mark.subject
        own_row = by_student.get(key.student) if key.student else None
        indexes = _rows_of(key, own_row, by_work.get(key.work, []), rows, record)
        if not indexes and (key.student or key.name):
            orphans[key.student or key.name] = mark
        for at in indexes:
            if rows[at].student:
                # The mark passes to this student, and still refers to the files that it was given for.
                assigned[at] = mark._replace(subject=rows[at]._replace(digest=key.digest))
            else:
                assigned[at] = mark
    marks = {at: mark for at, mark in assigned.items() if mark.score is not None}
    return marks, [mark for mark in orphans.values() if mark.score is not None]


def join_hand_marks(
    marks: Sequence[HandMark], rows: Sequence[RecordedSubmission], joined: RecordedSubmission, names: Mapping[str, str]
) -> tuple[HandMark, ...]:
    """Return the hand marks after several *rows* have become one. *names* has the name of each row, by its id.

    A mark without a student passes to the new row only if it was given for the same files, and no other contradicts it.
    """
    ids = {row.id for row in rows}
    latest = {(mark.subject.work, mark.subject.student): mark for mark in marks}.values()
    # A student whose work was in doubt had a row without any.
    rivals = [mark for mark in latest if mark.subject.work in ids or (mark.subject.student and not mark.subject.work)]
    is_disputed = len({mark.score for mark in rivals} - {None}) > 1
    unclear = {row.id: names[row.id] for row in rows if is_disputed or row.digest != joined.digest}

    def is_in_force(mark: HandMark) -> bool:
        """Check that a mark wasn't changed or emptied. Emptying one row must not empty the joined one."""
        is_on_row = mark.subject.work in ids and not mark.subject.student
        return not is_on_row or (mark in rivals and mark.score is not None)

    return tuple(
        mark._replace(subject=mark.subject._replace(work=joined.id)) if mark.subject.work in ids else mark
        for mark in detach([mark for mark in marks if is_in_force(mark)], unclear)
    )


def detach(marks: Sequence[HandMark], names: Mapping[str, str]) -> tuple[HandMark, ...]:
    """Keep the marks of rows that are gone, but give them to no other row. *names* has those rows' names, by their ids.

    A mark that has a student stays that student's.
    """
    return tuple(
        mark._replace(subject=RowKey(work="", digest="", name=names[mark.subject.work]))
        if mark.subject.work in names and not mark.subject.student
        else mark
        for mark in marks
    )


def _rows_of(
    key: RowKey, own_row: int | None, same_work: Sequence[int], rows: Sequence[RowKey], record: ClassRecord
) -> Sequence[int]:
    """Find the rows that get a hand mark, given the row of its student and the rows of its work."""
    if not key.student:
        return same_work if key.work else []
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
