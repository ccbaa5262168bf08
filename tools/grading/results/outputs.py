"""Writes the results of a run, unless that would destroy something.

A class's output may replace only an unedited one of ours. If that was made from a record, only a run with the same
record may replace it. Otherwise any run may that has the work of at least as many students.
"""

import os
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from base.system.display import listed
from base.system.output_file import is_stream, write_file
from control.output_paths import OutputError
from control.own_outputs import users_files, write_own
from tools.grading.intake.roster import normalise
from tools.grading.results.csv_edits import read_marks_table
from tools.grading.results.feedback import render_pages
from tools.grading.results.marksheet import Marksheet
from tools.grading.results.record import ClassRecord, SuiteStamp, WrittenFile
from tools.grading.results.record_file import has_content, record_path, save_record
from tools.grading.results.reporters import made_unique, render
from tools.grading.results.stamps import Stamp, read_stamp, stamped


@dataclass(frozen=True)
class GradeOutputs:
    """The result files and the feedback pages of a run."""

    files: Mapping[str, str]
    """The path for each format, and for "gradebook". "-" means standard output."""
    pages: Path | None
    suite: SuiteStamp
    is_class: bool
    """Whether the run grades submissions, and not one program."""
    problems: Sequence[str]
    """The errors in the tests."""

    @cached_property
    def real_paths(self) -> dict[str, Path]:
        """The outputs that a later run would replace, by form."""
        paths = {form: path for form, path in self.files.items() if form != "summary" and is_file_path(path)}
        paths |= {"feedback": str(self.pages)} if self.pages else {}
        return {form: Path(os.path.realpath(path)) for form, path in paths.items()}

    @property
    def csv(self) -> Path | None:
        """The real path of the CSV file, if the run has a record."""
        return self.real_paths.get("csv") if self.is_class else None

    def made_from(self, record: ClassRecord) -> tuple[WrittenFile, ...]:
        """Find the outputs of a record that are left: those that it lists, and this run's that have its stamp."""
        rows = {file.path.name: file.row for file in record.outputs}  # Their folder may have been renamed.
        pages = self.real_paths["feedback"].glob("*.html") if self.pages else ()
        named = [*self._planned_files(), *(WrittenFile(page, "feedback", rows.get(page.name)) for page in pages)]
        recorded = {file.path for file in record.outputs}

        def is_ours(path: Path) -> bool:
            stamp = read_stamp(path)
            return stamp.record == record.id if stamp and stamp != Stamp() else path in recorded

        files = {file.path: file for file in (*named, *record.outputs)}
        return tuple(file for path, file in files.items() if has_content(path) and is_ours(path))

    def planned_pages(self, sheet: Marksheet) -> dict[int, WrittenFile]:
        """Return the pages to write, by their row: those of the work that was given, and those that are there.

        A run on one submission may write into that student's own folder, so it adds no pages of absent students.
        """
        if not (folder := self.real_paths.get("feedback")):
            return {}
        earlier = [file.row for file in sheet.record.outputs if file.row and file.output == folder]
        works = {sheet.works[index].id for index in sheet.due()} | {row.work for row in earlier}
        students = {row.student for row in earlier if row.student}
        adds_absent = len(sheet.due()) > 1
        # The pages may be copied to a file system that ignores letter case.
        names = made_unique((title.replace("/", "-") for title in sheet.titles()), key=normalise)
        pages = {}
        for at, (name, row) in enumerate(zip(names, sheet.keys, strict=True)):
            path = folder / f"{name}.html"
            if (row.work in works if row.work else adds_absent) or row.student in students or has_content(path):
                pages[at] = WrittenFile(path, "feedback", row)
        return pages

    def shown(self, file: WrittenFile) -> Path:
        """Return a file's path as the teacher has spelled it."""
        return self.pages / file.path.name if self.pages and file.form == "feedback" else Path(self.files[file.form])

    def _planned_files(self) -> list[WrittenFile]:
        return [WrittenFile(path, form) for form, path in self.real_paths.items() if form != "feedback"]

    def refusals(self, sheet: Marksheet, recorded: Collection[Path]) -> dict[Path, str]:
        """Say, by real path, which files can't be written without destroying something.

        The *recorded* outputs were made from a record, even if they have no stamp.
        """
        files = [*self._planned_files(), *self.planned_pages(sheet).values()]
        files = [file for file in files if file.path != self.csv and has_content(file.path)]
        edited = set(users_files(file.path for file in files if self.is_class or file.form == "feedback"))
        known = {file.path for file in sheet.record.outputs}
        unknown = [file for file in files if file.path not in known and file.path not in edited]
        reasons = {file: reason for file in unknown if (reason := self._why_irreplaceable(file, sheet, recorded))}
        found = {}
        for file in files:
            if file.path in edited:
                reason = "it is not an unchanged output, or was renamed, and marks can only be changed with --csv"
                found[file.path] = f"{self.shown(file)}: {reason}; move it away"
            elif file in reasons:
                found[file.path] = f"{self.shown(file)}: {reasons[file]}; {self._remedy(reasons)}"
        return found

    def _remedy(self, irreplaceable: Collection[WrittenFile]) -> str:
        """Say how to keep the marks in these files, and how to discard them. Only the first refusal is shown."""
        if not self.is_class:
            return "only --csv updates those, or write to another path"
        outputs = [self.files[file.form] for file in irreplaceable if file.form != "feedback"]
        if any(file.form == "feedback" for file in irreplaceable):
            outputs.append(f"the pages in {self.pages}")
        to_keep = "name the --csv FILE that has these marks, or write to another path"
        return f"{to_keep}. To start afresh, delete {listed(outputs)}"

    def _why_irreplaceable(self, file: WrittenFile, sheet: Marksheet, recorded: Collection[Path]) -> str:
        """Check a file that the run's record, if there is one, doesn't list."""
        stamp = read_stamp(file.path)
        if stamp and stamp.students is not None:
            is_larger = stamp.students > _students_in(file, sheet)
            return "it has the marks of students whose work this run doesn't have" * is_larger
        if stamp == Stamp() and self.csv:
            return "it has the marks of a class, and this record doesn't list it under this path"
        if stamp or file.output in recorded or has_content(record_path(file.output)):
            return f"it has the marks of a class, from {'another' if self.csv else 'a'} record"
        if self.is_class:
            return "it has no record of marks to restore it from"
        return "it has the marks of a class" * (file.form == "csv" and _has_several_students(file.path))

    def write_files(self, sheet: Marksheet, refused: Collection[Path], progress: Callable[[str], None]) -> list[str]:
        """Write the record, and every file and page that isn't *refused*. Return the errors.

        Whenever this is killed, the stored record fits the files. It is saved first with what they hold now and will
        hold, and then with the latter alone.
        """
        errors = attempt(self.pages.mkdir, parents=True, exist_ok=True) if self.pages else []
        has_folder = self.pages and not errors
        pages = self.planned_pages(sheet) if has_folder else {}
        files = [file for file in self._planned_files() if file.path not in refused and file.path != self.csv]
        allowed_pages = {at: page for at, page in pages.items() if page.path not in refused}
        record = sheet.record.with_outputs([*files, *allowed_pages.values()])
        if failure := self._save(replace(record, tables=(*record.tables, sheet.table())), sheet):
            sheet.gradebook = None
            return errors + failure
        if self.csv and self.csv not in refused and not (failure := self._write("csv", sheet)):
            record = replace(record, tables=(sheet.table(),))
        else:
            sheet.gradebook = None  # The CSV file may have hand marks that the upload would lack.
        errors += failure + [error for file in files for error in self._write(file.form, sheet)]
        if has_folder:
            errors += self._remove_obsolete_pages(sheet.record, pages.values())
            errors += self._write_pages(sheet, allowed_pages, progress)
        return errors + self._save(record, sheet)

    def write_streams(self, sheet: Marksheet) -> list[str]:
        """Write the other outputs, which may block for ever. Return the errors."""
        return [error for form in self.files if form not in self.real_paths for error in self._write(form, sheet)]

    def _save(self, record: ClassRecord, sheet: Marksheet) -> list[str]:
        entered = sheet.gradebook.entered if sheet.gradebook else record.entered
        return attempt(save_record, replace(record, entered=entered), self.csv) if self.csv else []

    def _write(self, form: str, sheet: Marksheet) -> list[str]:
        path = self.files[form]
        if form != "gradebook":
            problems = [*self.problems, *sheet.problems()]
            text = render(form, path, sheet.results(), sheet.cases, problems, self.suite.digest)
            return self._write_text(form, text, sheet)
        if not sheet.gradebook:
            return [f"{path}: it was not written, because {self.files['csv']} wasn't"]
        if errors := self._write_text(form, sheet.gradebook.to_text(), sheet):
            sheet.gradebook = None
        return errors

    def _write_text(self, form: str, text: str, sheet: Marksheet) -> list[str]:
        path = self.files[form]
        if path == "-":
            return attempt(print, text, end="", flush=True)
        if self.is_class and form in self.real_paths and form != "csv":
            return self._write_own(WrittenFile(self.real_paths[form], form), text, sheet)
        is_restored = form == "csv" and sheet.record.outputs and not os.path.exists(path)  # It was deleted.
        like = record_path(self.real_paths[form]) if is_restored else None
        return attempt(write_file, path, text.encode(), append=form == "summary", like=like)

    def _write_own(self, file: WrittenFile, text: str, sheet: Marksheet) -> list[str]:
        stamp = Stamp(sheet.record.id, _students_in(file, sheet))
        return attempt(write_own, file.path, (stamped(file.form, text, stamp) if self.is_class else text).encode())

    def _remove_obsolete_pages(self, record: ClassRecord, pages: Collection[WrittenFile]) -> list[str]:
        """Delete the unedited pages of rows that are gone, or have another title now."""
        folder = self.real_paths["feedback"]
        obsolete = {file.path for file in record.outputs if file.output == folder}
        obsolete -= {page.path for page in pages}
        return [error for path in obsolete - {*users_files(obsolete)} for error in attempt(path.unlink, True)]

    def _write_pages(
        self, sheet: Marksheet, pages: Mapping[int, WrittenFile], progress: Callable[[str], None]
    ) -> list[str]:
        results, errors = sheet.results(), []
        texts = render_pages(results[at] for at in pages)
        for number, page in enumerate(pages.values(), 1):
            progress(f"writing page {number} of {len(pages)}")
            text = next(texts)
            try:
                is_special = is_stream(page.path)
                errors += (
                    [f"{page.path}: it is not a regular file"] if is_special else self._write_own(page, text, sheet)
                )
            except ValueError as error:  # for a character that no file name can have
                errors.append(f"{page.path}: {error}")
        progress("")
        return errors


def is_file_path(path: str | None) -> bool:
    """Check that an option names a regular file or a new one, and not a stream."""
    return bool(path and path != "-" and not is_stream(path))


def is_left(output: Path) -> bool:
    """Check whether a result file or a feedback folder has any content."""
    return has_content(output) or any(output.glob("*.html"))


def _students_in(file: WrittenFile, sheet: Marksheet) -> int:
    return sum(bool(row.work) for row in ([file.row] if file.row else sheet.keys))


def attempt(action: Callable[..., object], *arguments: object, **keywords: object) -> list[str]:
    """Call a function that writes, and return its error, if there is one."""
    try:
        action(*arguments, **keywords)
    except OSError as error:
        return [f"{error.filename or 'standard output'}: {error.strerror}"]
    return []


def _has_several_students(path: Path) -> bool:
    """Recognise the CSV file of a class that has no record."""
    with suppress(OutputError):
        table = read_marks_table(path)
        return table is not None and sum(map(any, table.rows)) > 3  # with the header and the points
    return False
