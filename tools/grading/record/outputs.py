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
from tools.grading.record.csv_edits import read_marks_table
from tools.grading.record.marksheet import Marksheet
from tools.grading.record.record import ClassRecord, SuiteStamp, WrittenFile
from tools.grading.record.record_file import has_content, record_path, save_record
from tools.grading.record.stamps import Stamp, read_stamp, stamped
from tools.grading.results.feedback import render_pages
from tools.grading.results.reporters import made_unique, render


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
        if self.pages:
            paths["feedback"] = str(self.pages)
        return {form: Path(os.path.realpath(path)) for form, path in paths.items()}

    @property
    def csv(self) -> Path | None:
        """The real path of the CSV file, if the run has a record."""
        return self.real_paths.get("csv") if self.is_class else None

    def made_from(self, record: ClassRecord) -> tuple[WrittenFile, ...]:
        """Find the outputs of a record that are left: those that it lists, and this run's that have its stamp."""
        named = self._planned_files()
        if self.pages:
            rows = {file.path.name: file.row for file in record.outputs}  # Their folder may have been renamed.
            pages = self.real_paths["feedback"].glob("*.html")
            named += [WrittenFile(page, "feedback", rows.get(page.name)) for page in pages]
        recorded = {file.path for file in record.outputs}

        def is_ours(path: Path) -> bool:
            stamp = read_stamp(path)
            if stamp is None or stamp.is_from_unnamed_record:
                return path in recorded
            return stamp.record == record.id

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
            is_wanted = row.work in works if row.work else adds_absent
            had_page = row.student in students or has_content(path)
            if is_wanted or had_page:
                pages[at] = WrittenFile(path, "feedback", row)
        return pages

    def shown(self, file: WrittenFile) -> Path:
        """Return a file's path as the teacher has spelled it."""
        if self.pages and file.form == "feedback":
            return self.pages / file.path.name
        return Path(self.files[file.form])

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
        """Say why a file that the run's record doesn't list must not be replaced, or return "" if it may be."""
        stamp = read_stamp(file.path)
        if stamp and stamp.students is not None:
            if stamp.students > _students_in(file, sheet):
                return "it has the marks of students whose work this run doesn't have"
            return ""
        if stamp and stamp.is_from_unnamed_record and self.csv:
            return "it has the marks of a class, and this record doesn't list it under this path"
        is_from_record = stamp or file.output in recorded or has_content(record_path(file.output))
        if is_from_record:
            origin = "another record" if self.csv else "a record"
            return f"it has the marks of a class, from {origin}"
        if self.is_class:
            return "it has no record of marks to restore it from"
        if file.form == "csv" and _has_several_students(file.path):
            return "it has the marks of a class"
        return ""

    def write_files(self, sheet: Marksheet, refused: Collection[Path], progress: Callable[[str], None]) -> list[str]:
        """Write the record, and every file and page that isn't *refused*. Return the errors.

        Whenever this is killed, the stored record fits the files. It is saved first with what they hold now and will
        hold, and then with the latter alone.
        """
        errors: list[str] = []
        if self.pages:
            errors += attempt(self.pages.mkdir, parents=True, exist_ok=True)
        has_folder = self.pages is not None and not errors
        pages = self.planned_pages(sheet) if has_folder else {}
        allowed_pages = {at: page for at, page in pages.items() if page.path not in refused}
        files = [file for file in self._planned_files() if file.path not in refused and file.path != self.csv]

        record = sheet.record.with_outputs([*files, *allowed_pages.values()])
        record_errors = self._save(replace(record, tables=(*record.tables, sheet.table())), sheet)
        if record_errors:
            sheet.gradebook = None
            return errors + record_errors

        is_csv_written = False
        if self.csv and self.csv not in refused:
            csv_errors = self._write("csv", sheet)
            is_csv_written = not csv_errors
            errors += csv_errors
        if is_csv_written:
            record = replace(record, tables=(sheet.table(),))
        else:
            sheet.gradebook = None  # The CSV file may have hand marks that the upload would lack.

        for file in files:
            errors += self._write(file.form, sheet)
        if has_folder:
            errors += self._remove_obsolete_pages(sheet.record, pages.values())
            errors += self._write_pages(sheet, allowed_pages, progress)
        return errors + self._save(record, sheet)

    def write_streams(self, sheet: Marksheet) -> list[str]:
        """Write the other outputs, which may block for ever. Return the errors."""
        return [error for form in self.files if form not in self.real_paths for error in self._write(form, sheet)]

    def _save(self, record: ClassRecord, sheet: Marksheet) -> list[str]:
        if not self.csv:
            return []
        if sheet.gradebook:
            record = replace(record, entered=sheet.gradebook.entered)
        return attempt(save_record, record, self.csv)

    def _write(self, form: str, sheet: Marksheet) -> list[str]:
        if form == "gradebook":
            return self._write_upload(sheet)
        problems = [*self.problems, *sheet.problems()]
        text = render(form, self.files[form], sheet.results(), sheet.cases, problems, self.suite.digest)
        return self._write_text(form, text, sheet)

    def _write_upload(self, sheet: Marksheet) -> list[str]:
        if not sheet.gradebook:
            return [f"{self.files['gradebook']}: it was not written, because {self.files['csv']} wasn't"]
        errors = self._write_text("gradebook", sheet.gradebook.to_text(), sheet)
        if errors:
            sheet.gradebook = None
        return errors

    def _write_text(self, form: str, text: str, sheet: Marksheet) -> list[str]:
        path = self.files[form]
        if path == "-":
            return attempt(print, text, end="", flush=True)
        if self.is_class and form in self.real_paths and form != "csv":
            return self._write_own(WrittenFile(self.real_paths[form], form), text, sheet)
        was_deleted = form == "csv" and self.csv and not os.path.exists(path)
        like = record_path(self.real_paths[form]) if was_deleted else None  # It gets its permissions back.
        return attempt(write_file, path, text.encode(), append=form == "summary", like=like)

    def _write_own(self, file: WrittenFile, text: str, sheet: Marksheet) -> list[str]:
        if self.is_class:
            text = stamped(file.form, text, Stamp(sheet.record.id, _students_in(file, sheet)))
        return attempt(write_own, file.path, text.encode())

    def _remove_obsolete_pages(self, record: ClassRecord, pages: Collection[WrittenFile]) -> list[str]:
        """Delete the unedited pages of rows that are gone, or have another title now."""
        folder = self.real_paths["feedback"]
        obsolete = {file.path for file in record.outputs if file.output == folder}
        obsolete -= {page.path for page in pages}
        obsolete -= set(users_files(obsolete))
        return [error for path in obsolete for error in attempt(path.unlink, missing_ok=True)]

    def _write_pages(
        self, sheet: Marksheet, pages: Mapping[int, WrittenFile], progress: Callable[[str], None]
    ) -> list[str]:
        results, errors = sheet.results(), []
        texts = render_pages(results[at] for at in pages)
        for number, page in enumerate(pages.values(), 1):
            progress(f"writing page {number} of {len(pages)}")
            text = next(texts)
            try:
                if is_stream(page.path):
                    errors.append(f"{page.path}: it is not a regular file")
                else:
                    errors += self._write_own(page, text, sheet)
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
    """Count the students whose work a page or a result file has."""
    rows = [file.row] if file.row else sheet.keys
    return sum(bool(row.work) for row in rows)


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
