"""Reads the record through the outputs that the teacher has named, and writes them all afresh from it."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from base.system.output_file import is_stream, write_file
from control.output_paths import OutputError
from control.own_outputs import users_files, write_own
from tools.grading.intake.roster import normalise
from tools.grading.results.csv_edits import read_edits, read_marks_table
from tools.grading.results.feedback import render_pages
from tools.grading.results.marksheet import Marksheet
from tools.grading.results.record import ClassRecord, Output, SuiteStamp
from tools.grading.results.record_file import START_AFRESH, copies_of, has_content, load_record, place_for, save_record
from tools.grading.results.reporters import made_unique, render


class EditedRecord(NamedTuple):
    """The record, with the teacher's changes to its CSV files."""

    record: ClassRecord
    deleted: set[str]
    """The works without a student whose rows were deleted."""
    refusals: dict[Path, str]
    """Why the changes to a file can't be taken over, by its real path."""


@dataclass(frozen=True)
class GradeOutputs:
    """The result files and the feedback pages of a run."""

    files: Mapping[str, str]
    """The path for each format, and for "gradebook". "-" means standard output."""
    pages: Path | None
    suite: SuiteStamp
    submissions: Collection[Path]
    """There are none for a single program, which has no record."""
    roster: Path | None
    problems: Sequence[str]
    """The errors in the tests."""

    @cached_property
    def _recorded(self) -> dict[str, Path]:
        """The real paths of the outputs that a later run would replace, by form."""
        paths = {form: path for form, path in self.files.items() if form != "summary" and not _is_stream(path)}
        paths |= {"feedback": str(self.pages)} if self.pages else {}
        return {form: Path(os.path.realpath(path)) for form, path in paths.items()}

    def read(self, cases: int) -> EditedRecord:
        """Read the record for a suite with this number of *cases*. Raises OutputError."""
        if not self.submissions:
            return EditedRecord(ClassRecord(self.suite), set(), {})
        record, deleted, refusals = load_record(self._recorded.values(), self.suite, cases), set(), {}
        for output in record.outputs:
            if output.form == "csv":
                try:
                    edits = read_edits(output, record.time)
                except OutputError as error:
                    refusals[output.path] = str(error)
                    continue
                record = replace(record, hand_marks=(*record.hand_marks, *edits.hand_marks))
                record = record.with_output(replace(output, tables=(edits.rows,)))
                deleted |= edits.deleted
        return EditedRecord(record, deleted, refusals)

    def private_files(self, record: ClassRecord) -> list[Path]:
        """List the files with marks: all outputs of a record, and its copies."""
        outputs = {*self._recorded.values(), *(output.path for output in record.outputs)}
        files = [file for path in outputs for file in (path, *copies_of(path), *_pages_in(path))]
        return [file for file in files if os.path.isfile(file)]

    def is_result(self, file: Path) -> bool:
        """Check whether a real path is one of the outputs, or a page."""
        is_page = file.suffix == ".html" and file.parent == self._recorded.get("feedback") and not users_files([file])
        return is_page or file in self._recorded.values()

    def page_paths(self, sheet: Marksheet) -> list[Path]:
        """Return the path of each row's page, if there are to be pages."""
        # The pages may be copied to a file system that ignores letter case.
        names = made_unique((title.replace("/", "-") for title in sheet.titles()), key=normalise)
        return [self.pages / f"{name}.html" for name in names] if self.pages else []

    def refusals(self, sheet: Marksheet) -> dict[Path, str]:
        """Say, by real path, which outputs can't be written without destroying something."""
        found = {path: self._refusal(form, path, sheet) for form, path in self._recorded.items()}
        handed_out = self._handed_out(sheet.record)
        if self.submissions and not any(place_for(path, handed_out) for path in found):
            found = dict.fromkeys(found, "its record of marks can't be written beside it; write to another folder")
        named = {path: self.files.get(form, self.pages) for form, path in self._recorded.items()}
        return {path: f"{named[path]}: {reason}" for path, reason in found.items() if reason}

    def _refusal(self, form: str, path: Path, sheet: Marksheet) -> str:
        known = sheet.record.output(path)
        pages = [page for page in self.page_paths(sheet) if has_content(page)] if form == "feedback" else []
        if not pages and not has_content(path):
            return ""
        if not self.submissions:
            if copies_of(path) or (form == "csv" and _has_several_students(path)):
                return "it has the marks of a class; write to another path"
        elif form == "gradebook" and self.roster and path.samefile(self.roster):
            return ""
        elif not known or known.form != form:
            what = f"{pages[0].name} in it" if pages else "it"
            return f"{what} would be overwritten, and has no record of marks to restore it from; {START_AFRESH}"
        unlisted = [page for page in pages if known and page.name not in known.pages]
        if changed := users_files(pages) or unlisted:
            return f"{changed[0].name} in it is not an unchanged feedback page of these marks; move it away"
        if self.submissions and form not in ("csv", "feedback") and users_files([path]):
            is_only_output = len(sheet.record.outputs) == 1 or len(self._recorded) == 1
            remedy = f"undo that, or {START_AFRESH}" if is_only_output else "move it away"
            return f"it was edited, but marks can only be changed in the file of --csv; {remedy}"
        return ""

    def _handed_out(self, record: ClassRecord) -> set[Path]:
        """Return the folders that must not hold the record."""
        folders = [self.suite.folder, *self.submissions, *(work.source.path for work in record.works)]
        folders += [output.path for output in record.outputs if output.form == "feedback"]
        return {Path(os.path.realpath(folder)) for folder in (*folders, self.pages) if folder}

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Keep other runs from replacing the record between this one's reading and writing."""
        with ExitStack() as stack:
            with suppress(OSError):  # Not every file system has locks.
                folder = os.open(self.suite.folder, os.O_RDONLY)  # Runs that share a record share the tests.
                stack.callback(os.close, folder)
                fcntl.flock(folder, fcntl.LOCK_EX)
            yield

    def write_files(
        self, sheet: Marksheet, upload: str, refused: Collection[Path], progress: Callable[[str], None]
    ) -> list[str]:
        """Write the record, and every file and page that isn't *refused*. Return the errors.

        Whenever this is killed, the stored record fits the files. It is saved first with what they hold now and will
        hold, and then with the latter alone.
        """
        errors = _attempt(self.pages.mkdir, parents=True, exist_ok=True) if self.pages else []
        due = {form: path for form, path in self._recorded.items() if path not in refused}
        if errors:
            due.pop("feedback", None)
        during = after = sheet.record
        for form, path in due.items():
            old, new = during.output(path) or Output(path, form), self._describe(form, path, sheet)
            during = during.with_output(replace(new, tables=old.tables + new.tables, pages=old.pages + new.pages))
        if failure := self._save(during):
            return errors + failure
        for form, path in due.items():
            if form == "feedback":
                errors += self._write_pages(sheet, sheet.record.output(path), progress)
            elif failure := self._write(form, sheet, upload):
                errors += failure
                continue
            after = after.with_output(self._describe(form, path, sheet))
        return errors + self._save(after)

    def write_streams(self, sheet: Marksheet, upload: str) -> list[str]:
        """Write the other outputs, which may block for ever. Return the errors."""
        return [
            error for form in self.files if form not in self._recorded for error in self._write(form, sheet, upload)
        ]

    def _describe(self, form: str, path: Path, sheet: Marksheet) -> Output:
        tables = (sheet.table(),) if form == "csv" else ()
        return Output(path, form, tables, tuple(page.name for page in self.page_paths(sheet) if form == "feedback"))

    def _save(self, record: ClassRecord) -> list[str]:
        if self.submissions:
            return _attempt(save_record, record, self._handed_out(record))
        deleted = (path for path in self._recorded.values() if not has_content(path) and not _pages_in(path))
        return [error for path in deleted for copy in copies_of(path) for error in _attempt(copy.unlink)]

    def _write(self, form: str, sheet: Marksheet, upload: str) -> list[str]:
        path = self.files[form]
        if form == "gradebook":
            text = upload
        else:
            problems = [*self.problems, *sheet.problems()]
            text = render(form, path, sheet.results(), sheet.cases, problems, self.suite.digest)
        if path == "-":
            return _attempt(print, text, end="", flush=True)
        if self.submissions and form in self._recorded and form != "csv":
            return _attempt(write_own, self._recorded[form], text.encode())
        return _attempt(write_file, path, text.encode(), append=form == "summary")

    def _write_pages(self, sheet: Marksheet, earlier: Output | None, progress: Callable[[str], None]) -> list[str]:
        """Write the pages, and remove those of rows that are gone or have another title now."""
        assert self.pages
        paths, errors = self.page_paths(sheet), []
        obsolete = {self.pages / name for name in earlier.pages} - {*paths} if earlier else set()
        for path in obsolete.difference(users_files(obsolete)):
            errors += _attempt(path.unlink) if os.path.lexists(path) else []
        pages = render_pages(sheet.results())
        for number, path in enumerate(paths, 1):
            progress(f"writing page {number} of {len(paths)}")
            page = next(pages).encode()
            try:
                errors += [f"{path}: it is not a regular file"] if is_stream(path) else _attempt(write_own, path, page)
            except ValueError as error:  # for a character that no file name can have
                errors.append(f"{path}: {error}")
        progress("")
        return errors


def _attempt(action: Callable[..., object], *arguments: object, **keywords: object) -> list[str]:
    """Call a function that writes, and return its error, if there is one."""
    try:
        action(*arguments, **keywords)
    except OSError as error:
        return [f"{error.filename or 'standard output'}: {error.strerror}"]
    return []


def _is_stream(path: str) -> bool:
    return path == "-" or is_stream(path)


def _pages_in(folder: Path) -> Sequence[Path]:
    return [*folder.glob("*.html")] if os.path.isdir(folder) else []


def _has_several_students(path: Path) -> bool:
    """Recognise the CSV file of a class that has no record."""
    with suppress(OutputError):
        table = read_marks_table(path)
        return table is not None and sum(map(any, table.rows)) > 3  # with the header and the points
    return False
