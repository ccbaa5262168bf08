"""Takes one run from the record that it finds to the one that it leaves."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import compress
from pathlib import Path

from control.output_paths import OutputError
from tools.grading.intake.downloads import SubmissionSource, names_of
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.roster import Roster
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.marksheet import Marksheet
from tools.grading.results.outputs import EditedRecord, GradeOutputs
from tools.grading.results.record import is_gone
from tools.grading.results.recorded_submission import RecordedResult, RecordedSubmission, identify


class GradingRun:
    """The steps of a run, in the order of these methods. Only `finish` changes a file."""

    def __init__(self, outputs: GradeOutputs, cases: Sequence[Case], roster: Roster | None) -> None:
        """Read the record. Raises OutputError."""
        self._outputs, self._cases, self._roster = outputs, cases, roster
        self._given = {Path(os.path.abspath(path)) for path in outputs.submissions}
        self._reading = outputs.read(len(cases))
        self._works: list[RecordedSubmission] = []  # what this run was given
        self._due: list[int] = []  # their indexes, in the order in which they are graded
        self.forgotten: list[str] = []
        """The names of the submissions that the teacher has removed."""
        for refusal in self._reading.refusals.values():
            raise OutputError(refusal)

    def sources(self) -> list[SubmissionSource]:
        """Return where the work of earlier runs was found."""
        return [work.source for work in self._reading.record.works]

    def private_paths(self) -> list[Path]:
        """List what no submission may see: the record, its outputs, and the work of earlier runs."""
        earlier = {source.path for source in self.sources() if os.path.exists(source.path)}
        return [*self._outputs.private_files(self._reading.record), *earlier]

    def plan(self, found: Sequence[tuple[SubmissionSource, Submission]]) -> tuple[Marksheet, list[Submission]]:
        """Return the sheet with this run's work still ungraded, and the submissions that are `due` there."""
        self._works = [identify(source, submission, self._outputs.is_result) for source, submission in found]
        sheet = self._sheet(self._reading)
        positions = {(source.path, source.account): at for at, (source, _) in enumerate(found)}
        due = []
        for index in sheet.due():
            source, named = sheet.works[index].source, sheet.submissions[index]
            self._due.append(at := positions[source.path, source.account])
            due.append(replace(found[at][1], name=named.name, aliases=named.aliases))
        return sheet, due

    def check(self, sheet: Marksheet) -> None:
        """Raise OutputError if writing the planned sheet would destroy anything."""
        for refusal in self._outputs.refusals(sheet).values():
            raise OutputError(refusal)
        earlier = self._reading.record
        is_edited = earlier.suite.digest != self._outputs.suite.digest
        if lost := sheet.depends_on({work.ids[0] for work in earlier.works if work.judged and is_edited}):
            cause = f"{os.path.relpath(earlier.suite.folder)}: the tests have changed since the last run"
            remedy = "add their submissions, or write to other paths"
            raise OutputError(f"{cause}, and this one doesn't grade {abbreviate(lost)} again; {remedy}")

    def finish(
        self,
        results: Mapping[int, RecordedResult],
        gradebook: Gradebook | None,
        is_own_upload: bool,
        progress: Callable[[str], None],
    ) -> tuple[Marksheet, list[str]]:
        """Add the results of the due submissions, and write the files. Return the final sheet and the errors.

        Grading takes long, so the record and the teacher's changes are read again.
        """
        for position, result in results.items():
            self._works[self._due[position]] = replace(self._works[self._due[position]], result=result)
        with self._outputs.locked():
            reading = self._outputs.read(len(self._cases))
            sheet = self._sheet(reading)
            if gradebook:
                gradebook.recall(sheet.record.entered, is_own_upload)
            sheet.settle(gradebook)
            refusals = reading.refusals | self._outputs.refusals(sheet)
            errors = self._outputs.write_files(sheet, gradebook.to_text() if gradebook else "", refusals, progress)
        return sheet, [*refusals.values(), *errors]

    def _sheet(self, reading: EditedRecord) -> Marksheet:
        """Add this run's work to a record, and remove the work whose files and row were both deleted."""
        record, now = reading.record.with_suite(self._outputs.suite), reading.record.time
        record = record.with_works([replace(work, time=now, since=now) for work in self._works], self._given)
        is_removed = [
            work.time != now and not reading.deleted.isdisjoint(work.ids) and is_gone(work, self._given)
            for work in record.works
        ]
        self.forgotten = [*compress(names_of([work.source for work in record.works]), is_removed)]
        works = tuple(work for work, removed in zip(record.works, is_removed, strict=True) if not removed)
        return Marksheet(replace(record, works=works), self._cases, self._roster)
