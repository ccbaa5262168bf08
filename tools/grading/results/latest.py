"""Relates the work in a record to a class list that may have changed since it was graded."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from tools.grading.intake.downloads import names_of
from tools.grading.intake.owners import match_students
from tools.grading.intake.roster import Roster, Student
from tools.grading.intake.submissions import Submission
from tools.grading.results.recorded_submission import RecordedSubmission


def named(works: Sequence[RecordedSubmission]) -> list[Submission]:
    """Return what is needed to match each work: the names that it would have if all were graded in one run."""
    names = names_of([work.source for work in works])
    return [
        Submission(name, aliases=(name, *work.source.aliases), account=work.source.account)
        for name, work in zip(names, works, strict=True)
    ]


def latest_works(
    works: Sequence[RecordedSubmission], roster: Roster | None
) -> tuple[list[RecordedSubmission], dict[int | None, str]]:
    """Leave out the work whose students have another that arrived later, such as `late/ann.zip`.

    Only a class list can tell that from a namesake's. Also return a sentence for each successor, by its new index.
    """
    ages = [(work.since, work.time) for work in works]  # Of two that arrived together, the teacher can choose one.
    if not roster or len(set(ages)) < 2:
        return [*works], {}
    submissions = named(works)
    short = [  # without the folders and suffixes that only set the versions apart
        replace(one, name=names_of([work.source])[0]) if one.name.endswith(work.source.path.name) else one
        for one, work in zip(submissions, works, strict=True)
    ]
    successors: dict[int, int] = {}
    needed: set[int | None] = set()
    for match in match_students(roster, short).values():
        *earlier, last = sorted(match.candidates, key=ages.__getitem__) or [-1]
        if match.has_several and ages[earlier[-1]] < ages[last]:
            successors |= dict.fromkeys(earlier, last)
            needed.add(last)
        else:
            needed.update(match.candidates, [match.submission])
    latest, notes = dict(enumerate(works)), {}
    for old in sorted(successors.keys() - needed, key=ages.__getitem__, reverse=True):
        new = successors[old]
        latest[new] = latest[new].after(latest.pop(old))
        notes[new] = (
            f"{submissions[new].name} counts instead of {submissions[old].name}, which an earlier run was given"
        )
    return [*latest.values()], {index: notes[at] for index, at in enumerate(latest) if at in notes}


def student_keys(students: Sequence[Student]) -> dict[Student, list[str]]:
    """Return the phrases that identify each student in a class list, the most lasting one first."""
    counts = Counter(key for student in students for key in set(_keys(student)))
    return {student: [key for key in _keys(student) if counts[key] == 1] for student in students}


def _keys(student: Student) -> Iterator[str]:
    facts = [("id", student.id), *(("login", login) for login in student.logins)]
    facts += [("submission", student.submission), ("name", student.name)]
    yield from (f"student with the {kind} {value}" for kind, value in facts if value)
    yield f"student {student.name} in row {student.row + 1}"
