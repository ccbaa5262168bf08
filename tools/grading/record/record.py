"""The record of a class's marks. Every output is a function of it, the class list and the tests.

Theory of operation
-------------------
The record has one entry per submission, and no names: marksheet.py names and matches all of them in each run, as a
first run would. succession.py decides which earlier submission a new one replaces. Only `--forget` removes a
submission that has a mark, unless it turns out to be the work of several students.

The record also remembers what was written, to tell the teacher's changes from its own: the rows of the CSV file
(csv_edits.py), and the grades that were put into the upload (gradebook.py).

Nothing here changes a file. The fields of these classes are stored data (record_file.py).
"""

import hashlib
import json
import os
from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from base.system.text import to_text
from tools.grading.intake.sources import names_of
from tools.grading.intake.submissions import Cause
from tools.grading.judging.case import Case
from tools.grading.judging.settings import CaseSettings
from tools.grading.record.recorded_submission import RecordedSubmission, in_doubt
from tools.grading.record.student_keys import StudentKey
from tools.grading.results.gradebook import EnteredGrade

_OUTDATED = in_doubt("the tests have changed since it was graded", Cause.OUTDATED)

_ADJUSTABLE = ("timeout", "runs", "per_line", "pattern", "visibility", "tags")
"""The settings that may change in order to grade one student again."""


class SuiteStamp(NamedTuple):
    """Identifies the tests. They were edited if only the digest differs."""

    folder: Path
    only: tuple[str, ...]
    digest: str


def stamp_of(folder: Path, only: Collection[str], cases: Sequence[Case]) -> SuiteStamp:
    """Identify a suite. Settings count only if they differ from the defaults, so that a release can add some."""
    defaults, digest = asdict(CaseSettings()), hashlib.sha256()
    for case in cases:
        settings = {name: value for name, value in asdict(case.settings).items() if value != defaults[name]}
        counted = sorted(item for item in settings.items() if item[0] not in _ADJUSTABLE)
        expected = None if case.expected_output is None else to_text(case.expected_output)
        digest.update(json.dumps([case.name, [*map(to_text, case.script)], expected, counted]).encode())
    return SuiteStamp(folder.resolve(), tuple(sorted(only)), digest.hexdigest()[:16])


def new_record_id() -> str:
    """Return a random `ClassRecord.id`."""
    return os.urandom(8).hex()


class RowKey(NamedTuple):
    """What a row of the results is about."""

    work: str
    """The `RecordedSubmission.id`, or "" for a student without work."""
    digest: str
    student: StudentKey | None = None
    """The first of the student's keys, if the row has a student."""
    name: str = ""
    """The student's name. For a hand mark without a student whose row is gone, the name of that row."""
    is_shared: bool = False
    """Whether the work is a team's."""

    @property
    def ends_with_team(self) -> bool:
        """Whether a hand mark is dropped when its student leaves the team. Only a migrated one lacks a name."""
        return self.is_shared and not self.name


class HandMark(NamedTuple):
    """A change that the teacher has made to a score."""

    subject: RowKey
    score: float | None
    """None if the cell was emptied."""
    out_of: float
    time: int
    """The `ClassRecord.time` of the run that found it."""


class WrittenRow(NamedTuple):
    """A row of a CSV file, as it was written or last read."""

    cells: tuple[str, ...]
    subject: RowKey | None = None
    """None for the header and the points."""


class WrittenFile(NamedTuple):
    """A result file or a feedback page that was made from the record."""

    path: Path
    form: str
    """The name of its option."""
    row: RowKey | None = None
    """What a page is about."""

    @property
    def output(self) -> Path:
        """The path that its option names: the folder of a page, or else the file itself."""
        return self.path.parent if self.form == "feedback" else self.path


@dataclass(frozen=True)
class ClassRecord:
    """All that is known about the marks of one class in one suite."""

    suite: SuiteStamp
    time: int = 0
    """When the latest run took place, in nanoseconds. It never goes backwards."""
    works: tuple[RecordedSubmission, ...] = ()
    hand_marks: tuple[HandMark, ...] = ()
    """Oldest first. The last one that applies to a row counts."""
    tables: tuple[tuple[WrittenRow, ...], ...] = ()
    """The content of the CSV file. While the file is being replaced, it may have either of two."""
    outputs: tuple[WrittenFile, ...] = ()
    """The other outputs."""
    entered: dict[str, EnteredGrade] = field(default_factory=dict)
    id: str = ""
    """What the stamps of its outputs name. It is empty for a run without a CSV file, which stores nothing."""
    is_set_aside: bool = False
    """Whether a run has started afresh and kept this copy. If it is put back, it counts although it has no outputs."""

    def names(self) -> dict[str, str]:
        """Return the name of each submission, by its id."""
        names = names_of([work.source for work in self.works])
        return {work.id: name for work, name in zip(self.works, names, strict=True)}

    def work_named(self, name: str) -> RecordedSubmission | None:
        """Find the submission that `--forget` means by a name or a path."""
        names, path = self.names(), Path(os.path.abspath(name))
        found = [work for work in self.works if names[work.id] == name]
        found = found or [work for work in self.works if work.source.path == path]
        return found[0] if len(found) == 1 else None

    def with_outputs(self, files: Iterable[WrittenFile]) -> ClassRecord:
        """Add outputs, or replace those with the same paths."""
        by_path = {file.path: file for file in (*self.outputs, *files)}
        return replace(self, outputs=tuple(by_path.values()))

    def with_suite(self, suite: SuiteStamp) -> ClassRecord:
        """Change to the given tests. If they were edited, the results of the earlier version no longer count."""
        if suite.digest == self.suite.digest:
            return replace(self, suite=suite)
        works = list(self.works)
        for at, work in enumerate(works):
            if work.judged:
                works[at] = replace(work, result=_OUTDATED, kept=None)
        return replace(self, suite=suite, works=tuple(works))
