"""The record of a class's marks. Every output is a function of it, the class list and the tests.

Theory of operation
-------------------
The record has one `RecordedSubmission` per submission, and no names: marksheet.py names and matches all of them in each run, as a
first run would. A submission is the same as an earlier one if it has the same path or, in a download, the same account.
Failing that, it succeeds one whose files are gone and have evidently been moved or replaced.

The record also remembers what was written, to tell the teacher's changes from its own: the rows of each CSV file
(csv_edits.py), and the grades that were put into the upload (gradebook.py).

Nothing here changes a file. The fields of these classes are stored data (record_file.py).
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Collection, Hashable, Iterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from base.system.text import to_text
from tools.grading.intake.archives import stem
from tools.grading.intake.downloads import SubmissionSource, names_of
from tools.grading.intake.platforms import Platform
from tools.grading.judging.case import Case
from tools.grading.judging.settings import CaseSettings
from tools.grading.results.gradebook import EnteredGrade
from tools.grading.results.recorded_submission import RecordedSubmission, in_doubt

OUTDATED = in_doubt("the tests have changed since it was graded, so grade it again")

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


class RowKey(NamedTuple):
    """What a row of the results is about."""

    work: str
    """One of the `RecordedSubmission.ids`, or "" for a student without work."""
    digest: str
    student: str
    """A key of the student if the row has no work, or shares it with a team. Otherwise the work says it all."""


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
    has_student: bool = False


@dataclass(frozen=True)
class Output:
    """A file or the feedback folder that is made from the record."""

    path: Path
    form: str
    """The name of its option."""
    tables: tuple[tuple[WrittenRow, ...], ...] = ()
    """The content of a CSV file. While the file is being replaced, it may have either of two."""
    pages: tuple[str, ...] = ()
    """The file names in a feedback folder."""


@dataclass(frozen=True)
class ClassRecord:
    """All that is known about the marks of one class in one suite."""

    suite: SuiteStamp
    time: int = 0
    """When the latest run took place, in nanoseconds. It never goes backwards."""
    works: tuple[RecordedSubmission, ...] = ()
    hand_marks: tuple[HandMark, ...] = ()
    """Oldest first. The last one that applies to a row counts."""
    outputs: tuple[Output, ...] = ()
    entered: dict[str, EnteredGrade] = field(default_factory=dict)

    def output(self, path: Path) -> Output | None:
        """Return what is known about an output, by its real path."""
        return next((output for output in self.outputs if output.path == path), None)

    def with_output(self, output: Output) -> ClassRecord:
        """Add an output, or replace the one with its path."""
        return replace(self, outputs=(*(other for other in self.outputs if other.path != output.path), output))

    def with_suite(self, suite: SuiteStamp) -> ClassRecord:
        """Change to the given tests. If they were edited, the results of the earlier version no longer count."""
        if suite.digest == self.suite.digest:
            return replace(self, suite=suite)
        works = (replace(work, result=OUTDATED, kept=None) if work.judged else work for work in self.works)
        return replace(self, suite=suite, works=tuple(works))

    def with_works(self, works: Sequence[RecordedSubmission], given: Collection[Path] = ()) -> ClassRecord:
        """Add the work that a run has found at the absolute paths *given*, in place of its earlier versions."""
        predecessors = _predecessors(self.works, works, given)
        added = [
            replace(work, ids=work.ids or (os.urandom(8).hex(),)) if at is None else _succeed(self.works[at], work)
            for work, at in zip(works, predecessors, strict=True)
        ]
        successors = dict(zip(predecessors, added, strict=True))
        around = {folder for path in given for folder in (path, *path.parents)}
        by_hand = {mark.subject.work for mark in self.hand_marks}
        earlier = [
            successors.get(at, work)
            for at, work in enumerate(self.works)
            if at in successors or not (_was_misread(work, around) and by_hand.isdisjoint(work.ids))
        ]
        merged = earlier + [work for work, at in zip(added, predecessors, strict=True) if at is None]
        if len(merged) == len(added):
            merged = added
        elif earlier == sorted(earlier, key=_position):  # A late submission goes where `handed-in/*` would put it.
            merged.sort(key=_position)
        return replace(self, works=tuple(merged))

    def joined(self, older: ClassRecord) -> ClassRecord:
        """Combine this record with one of other outputs, for the same tests. The later of two results counts."""
        record = replace(self, works=())
        works = older.works + self.works
        for time in sorted({work.time for work in works}):
            batch = {_address(work.source): work for work in works if work.time == time}
            record = record.with_works([*batch.values()])
        hand_marks = sorted(dict.fromkeys(older.hand_marks + self.hand_marks), key=lambda mark: mark.time)
        outputs = (*(output for output in older.outputs if not self.output(output.path)), *self.outputs)
        return replace(record, hand_marks=tuple(hand_marks), outputs=outputs, entered=older.entered | self.entered)


def is_gone(work: RecordedSubmission, given: Collection[Path]) -> bool:
    """Check whether a work, which this run hasn't found at the paths *given*, is no longer where it was."""
    return work.source.path in given or not os.path.lexists(work.source.path)


def _succeed(earlier: RecordedSubmission, work: RecordedSubmission) -> RecordedSubmission:
    """Replace a work. If its path is the same, the class list may still refer to it as it did before."""
    old, new = earlier.source, work.source
    if old.path == new.path:
        aliases = tuple(dict.fromkeys(new.aliases + old.aliases))
        work = replace(work, source=new._replace(aliases=aliases, is_whole=old.is_whole or new.is_whole))
    return work.after(earlier)


def _was_misread(work: RecordedSubmission, around: Collection[Path]) -> bool:
    """Check for a folder of submissions, or a damaged download, that was taken for one student's work."""
    has_mark = work.judged or work.result == OUTDATED
    return work.source.path in around and not work.source.account and not has_mark


def _position(work: RecordedSubmission) -> str:
    source = work.source
    return f"{source.path}/{source.account.name}_{source.account.id}" if source.account else str(source.path)


def _predecessors(
    earlier: Sequence[RecordedSubmission], works: Sequence[RecordedSubmission], given: Collection[Path]
) -> list[int | None]:
    """Return the index of the earlier version of each work, if there is one."""
    unused = {_address(work.source): at for at, work in enumerate(earlier)}
    found = [unused.pop(_address(work.source), None) for work in works]
    names = names_of([work.source for work in earlier])
    moved = {
        trace: at
        for at in unused.values()
        if earlier[at].source.account or is_gone(earlier[at], given)
        for trace in _traces(earlier[at], [names[at]])
    }
    taken = set(found)
    for index, work in enumerate(works):
        path = work.source.path
        traces = _traces(work, [stem(path.name), path.name, path.parent.name, "/".join(path.parts[-2:])])
        if found[index] is None:
            found[index] = next((moved[one] for one in traces if one in moved and moved[one] not in taken), None)
            taken.add(found[index])
    return found


def _address(source: SubmissionSource) -> Hashable:
    if account := source.account:
        return account.platform, account.id, account.name
    return os.path.realpath(source.path.parent), source.path.name


def _traces(work: RecordedSubmission, names: Sequence[str]) -> Iterator[Hashable]:
    """Yield the signs by which a work with one of these *names* is recognised after its address has changed."""
    path, account = work.source.path, work.source.account
    if account and account.id:  # A name was corrected. On Moodle, a group may have a participant's number.
        is_certain = account.platform is not Platform.MOODLE and account.id_is_certain
        yield account.platform, account.id, is_certain or work.digest
    elif not account:
        yield "renamed", work.digest, work.inode
        yield from (("moved", work.digest, name) for name in names)
    if work.source.is_whole and not account:
        yield "replaced", path.parent, stem(path.name) if work.source.is_file else path.name
