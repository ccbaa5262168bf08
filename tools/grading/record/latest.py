"""Relates the work in a record to a class list that may have changed since it was graded."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from tools.grading.intake.owners import match_students
from tools.grading.intake.roster import Roster
from tools.grading.intake.sources import names_of
from tools.grading.intake.submissions import Submission
from tools.grading.record.recorded_submission import RecordedSubmission


def named(works: Sequence[RecordedSubmission]) -> list[Submission]:
    """Return what is needed to match each work: the names that it would have if all were graded in one run."""
    sources = [work.source for work in works]
    names = names_of(sources)
    submissions = []
    for name, source in zip(names, sources, strict=True):
        parts = tuple(part.name for part in source.parts)
        submissions.append(Submission(name, aliases=(name, *source.aliases), account=source.account, parts=parts))
    return submissions


def latest_works(
    works: Sequence[RecordedSubmission], roster: Roster | None
) -> tuple[list[RecordedSubmission], dict[str, str]]:
    """Leave out the work whose students have later work, such as `late/ann.zip`.

    Only a class list can tell that from a namesake's. Also map the id of the work that is left out to its successor's.
    """
    if not roster:
        return list(works), {}
    successors: dict[int, int] = {}
    needed: set[int | None] = set()  # by any student, so a team's work may stay although one member has later work
    for match in match_students(roster, _named_alike(works)).values():
        ages = _ages({index: works[index] for index in match.candidates})
        oldest_first = sorted(ages, key=lambda index: ages[index])
        has_latest = match.has_several and ages[oldest_first[-2]] < ages[oldest_first[-1]]
        if has_latest:
            *earlier, last = oldest_first
            successors |= dict.fromkeys(earlier, last)
            needed.add(last)
        else:
            needed.update(match.candidates, [match.submission])

    latest, superseded = dict(enumerate(works)), {}
    for old in sorted(successors.keys() - needed, key=lambda index: works[index].last_change, reverse=True):
        new = successors[old]
        latest[new] = latest[new].keeping(latest.pop(old))
        superseded[works[old].id] = works[new].id
    return list(latest.values()), superseded


def _ages(works: Mapping[int, RecordedSubmission]) -> dict[int, tuple[int, ...]]:
    """Return what orders one student's submissions: their last change if one is an upload, or else their arrival.

    If two without an account have arrived together, the teacher can choose one by giving it again.
    """
    if any(work.source.named_accounts for work in works.values()):
        return {index: (*work.last_change, work.time) for index, work in works.items()}
    return {index: (work.since, work.time) for index, work in works.items()}


def _named_alike(works: Sequence[RecordedSubmission]) -> list[Submission]:
    """Name the works without the folders and suffixes that only set the versions of one submission apart."""
    submissions = named(works)
    for at, work in enumerate(works):
        if submissions[at].name.endswith(work.source.path.name):
            (own_name,) = names_of([work.source])
            submissions[at] = replace(submissions[at], name=own_name)
    return submissions
