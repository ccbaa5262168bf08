"""Loads the record, adds a run's results, and saves it. A run without `--csv FILE` starts from an empty record."""

import os
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from control.output_paths import OutputError
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.owners import exported_accounts
from tools.grading.intake.roster import Roster
from tools.grading.intake.sources import SubmissionSource
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.record.csv_edits import with_edits
from tools.grading.record.marksheet import Marksheet
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import ClassRecord, new_record_id
from tools.grading.record.record_file import (
    check_csv_place,
    check_suite,
    has_content,
    read_record,
    record_path,
    records_set_aside,
    set_aside,
)
from tools.grading.record.record_version_1 import copies_of, migrate
from tools.grading.record.recorded_submission import RecordedResult, RecordedSubmission, digest_of, identify
from tools.grading.record.succession import Succession
from tools.grading.results.gradebook import Gradebook


class GradingRun:
    """The steps of a run, in the order of these methods. Hold the record's lock.

    Once the record is loaded, only `finish` changes a file.
    """

    def __init__(
        self,
        outputs: GradeOutputs,
        cases: Sequence[Case],
        roster: Roster | None,
        submissions: Collection[Path],
        forget: Collection[str] = (),
    ) -> None:
        """Migrate the record if it is old, and read it. Raises OutputError."""
        self._outputs, self._cases, self._roster = outputs, cases, roster
        self._given = {Path(os.path.abspath(path)) for path in submissions}
        self._migration_errors = migrate(outputs, len(cases), self._given)
        self._abandoned: ClassRecord | None = None  # the record in the CSV file's place, if it no longer counts
        self._stored = self._load(outputs.csv) if outputs.csv else ClassRecord(outputs.suite)
        self._time = max(time.time_ns(), self._stored.time + 1)
        self._forgotten = [work for name in forget if (work := self._stored.work_named(name))]
        self._forgotten_marks = [name for name in forget if not self._stored.work_named(name)]
        self._at_start = self._stored  # with the teacher's changes, once `plan` has read them
        self._result_paths = {*outputs.real_paths.values(), *(file.output for file in self._stored.outputs)}
        # Old copies outlast the migration if there is no --csv, or they are another record's. They must stay hidden,
        # and they show that their outputs were made from a record.
        self._record_copies = {path: copies for path in self._result_paths if (copies := copies_of([path]))}
        self.warnings: list[str] = []
        """What the run has skipped, removed or set aside without being asked to."""
        self._succession: Succession  # set by `plan`
        self._due: list[int] = []  # the positions of the submissions, in the order in which they are graded

    def _load(self, csv: Path) -> ClassRecord:
        """Read the record of the CSV file, or start a new one.

        A record counts while its CSV file or any other output is left, so deleting them all starts afresh.
        Raises OutputError.
        """
        file, suite, new_id = record_path(csv), self._outputs.suite, new_record_id()
        if has_content(file):
            record = read_record(file, suite.folder, self._given)
            record = replace(record, id=record.id or new_id)
            record = replace(record, outputs=self._outputs.made_from(record))
            if record.is_set_aside and has_content(csv):
                cause = f"{file.name} was put back, and this file doesn't come from it"
                raise OutputError(f"{os.path.relpath(csv)}: {cause}; move it away")
            if has_content(csv) or record.outputs or record.is_set_aside:
                check_suite(record, file, suite, len(self._cases))
                return replace(record, is_set_aside=False)
            self._abandoned = record
        return ClassRecord(suite, id=new_id)

    def sources(self) -> list[SubmissionSource]:
        """Return where the work of earlier runs was found, unless this run forgets it."""
        return [work.source for work in self._stored.works if work not in self._forgotten]

    def private_paths(self) -> list[Path]:
        """List what no submission may see: the record, its outputs, and the work of earlier runs."""
        files = {copy for copies in self._record_copies.values() for copy in copies}
        for path in self._result_paths:
            files.update([path, record_path(path)], records_set_aside(path), path.glob("*.html"))
        earlier = {work.source.path for work in self._stored.works}
        earlier |= {part for work in self._stored.works for part in work.source.parts if part.parent not in earlier}
        return [*filter(os.path.isfile, sorted(files)), *filter(os.path.exists, earlier)]

    def plan(self, found: Sequence[tuple[SubmissionSource, Submission]]) -> tuple[Marksheet, list[Submission]]:
        """Return the sheet with this run's work still ungraded, and the submissions that are `due` there.

        Raises OutputError.
        """
        works = [identify(*one, self._result_paths, self._time, at) for at, one in enumerate(found)]
        remaining = self._without_forgotten(self._stored)
        self._succession = Succession(remaining, works, self._given, exported_accounts(self._roster))
        counting = {(work.source.address, work.source.account) for work in self._succession.works.values()}
        for work in self._forgotten:
            if (work.source.address, work.source.account) in counting:
                raise OutputError(f"--forget: {os.path.relpath(work.source.path)} is also given with --submissions")
        self.warnings += self._succession.warnings
        self._at_start = self._edited()
        sheet = self._sheet(self._at_start)
        positions = {(work.source.path, work.source.account): at for at, work in self._succession.works.items()}
        due = []
        for index in sheet.due():
            source, named = sheet.works[index].source, sheet.submissions[index]
            at = positions[source.path, source.account]
            self._due.append(at)
            due.append(replace(found[at][1], name=named.name, aliases=named.aliases, parts=named.parts))
        return sheet, due

    def check(self, sheet: Marksheet) -> None:
        """Raise OutputError if writing the planned sheet would destroy anything."""
        if self._outputs.csv:
            check_csv_place(self._outputs.csv, [work.source.path for work in sheet.record.works])
        if refusals := self._refusals(sheet):
            raise OutputError(next(iter(refusals.values())))
        earlier = self._stored
        if earlier.suite.digest == self._outputs.suite.digest:
            return
        if lost := sheet.depends_on({work.id for work in earlier.works if work.judged}):
            cause = f"{os.path.relpath(earlier.suite.folder)}: the tests have changed since the last run"
            remedy = "add their submissions, --forget them, or write to other paths"
            raise OutputError(f"{cause}, and this one doesn't grade {abbreviate(lost)} again; {remedy}")

    def finish(
        self,
        results: Mapping[int, RecordedResult],
        gradebook: Gradebook | None,
        progress: Callable[[str], None],
    ) -> tuple[Marksheet, list[str]]:
        """Add the results of the due submissions, and write the files. Return the final sheet and the errors.

        Grading takes long, so the teacher's changes are read again. Raises OutputError if an old record can't be kept.
        """
        works = self._succession.works
        for position, result in results.items():
            at = self._due[position]
            works[at] = replace(works[at], result=result)
        refusals: dict[Path, Sequence[str]] = {}
        try:
            sheet = self._sheet(self._edited())
        except OutputError as error:
            assert self._outputs.csv
            sheet = self._sheet(self._at_start)
            refusals[self._outputs.csv] = error.args
        refusals |= {path: [refusal] for path, refusal in self._refusals(sheet).items()}
        is_upload_refused = self._outputs.real_paths.get("gradebook") in refusals
        if gradebook and not is_upload_refused:
            gradebook.recall(sheet.record.entered)
            sheet.fill_in(gradebook)
        self._set_aside_abandoned_record()
        errors = self._outputs.write_files(sheet, refusals, progress)
        remedy = "grade any work that it had too"
        for name in self._succession.removed_rows(sheet.record):
            self.warnings.append(f"the row {name} was removed, because it was not one submission; {remedy}")
        refused = [line for lines in refusals.values() for line in lines]
        return sheet, self._migration_errors + refused + errors

    def _set_aside_abandoned_record(self) -> None:
        """Keep a record whose outputs are all gone, since the CSV file may have been deleted by mistake.

        Raises OutputError.
        """
        csv = self._outputs.real_paths.get("csv")
        if not csv or not (record := self._abandoned or self._abandoned_by_program(csv)):
            return
        own = record_path(csv)
        try:
            kept = set_aside(record, csv)
            own.unlink()  # The new files neither belong to it nor take its permissions.
        except OSError as error:
            cause = f"its marks can't be set aside: {error.strerror}"
            raise OutputError(f"{os.path.relpath(own)}: {cause}; delete it, or write to another path") from error
        cause = f"{os.path.relpath(csv)} and the other outputs of its record were gone, so this run started afresh"
        remedy = f"delete this run's outputs, rename {os.path.relpath(kept)} to {own.name}, and grade again"
        self.warnings.append(f"{cause}. To get the earlier marks back, {remedy}")

    def _abandoned_by_program(self, csv: Path) -> ClassRecord | None:
        """Return a class's record that has no outputs left, if this run writes one program's CSV file in its place."""
        if self._outputs.is_class or has_content(csv):
            return None
        with suppress(OutputError):  # There is no record, or none whose outputs can be told.
            record = read_record(record_path(csv), self._outputs.suite.folder, self._given)
            if not self._outputs.made_from(record):
                return record
        return None

    def current_digest(self, work: RecordedSubmission) -> str:
        """Return the digest of a submission's files as they are now, if that can be told without a download."""
        is_readable = not work.source.named_accounts and os.path.exists(work.source.path)
        if not is_readable:
            return work.digest
        return digest_of(work.source.path, self._result_paths)

    def _refusals(self, sheet: Marksheet) -> dict[Path, str]:
        return self._outputs.refusals(sheet, self._record_copies)

    def _edited(self) -> ClassRecord:
        """Return the stored record with the teacher's changes to the CSV file. Raises OutputError."""
        csv = self._outputs.csv
        if not csv or not has_content(csv):
            return replace(self._stored, tables=())
        return with_edits(self._stored, csv, self._time)

    def _without_forgotten(self, record: ClassRecord) -> ClassRecord:
        return replace(record, works=tuple(work for work in record.works if work not in self._forgotten))

    def _sheet(self, record: ClassRecord) -> Marksheet:
        """Add this run's work to a record, remove what it forgets, and return the sheet. Raises OutputError."""
        record = replace(self._without_forgotten(record), time=self._time).with_suite(self._outputs.suite)
        sheet = Marksheet(self._succession.applied_to(record), self._cases, self._roster)
        unwanted = [sheet.orphan_named(name) for name in self._forgotten_marks]
        if self._roster:  # Only a class list shows that a student has left.
            ids = {work.id for work in self._forgotten}
            unwanted += [mark for mark in sheet.orphans.values() if mark.subject.work in ids]
        if not unwanted:
            return sheet
        hand_marks = tuple(mark for mark in sheet.record.hand_marks if mark not in unwanted)
        return Marksheet(replace(sheet.record, hand_marks=hand_marks), self._cases, self._roster)
