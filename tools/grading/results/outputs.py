"""Writes a run's results into the files that the teacher has named, keeping what earlier.py says must be kept."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from control.output_paths import OutputError, is_own_output, open_output
from tools.grading.judging.case import Case
from tools.grading.results.earlier import Entry, check_suite, key_of, merge, replaces
from tools.grading.results.entries import LAYOUTS
from tools.grading.results.feedback import render_pages
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.marksheet import Marksheet
from tools.grading.results.pages import page_paths, read_page, read_pages, with_label
from tools.grading.results.reporters import label, render, with_titles
from tools.grading.results.scoring import SubmissionResult


@dataclass(frozen=True)
class Outputs:
    """The result files and the feedback pages of a run. They are read anew at each step, since grading takes long."""

    files: Mapping[str, str]
    """The path for each format, and for "gradebook". "-" means standard output."""
    pages: Path | None
    cases: Sequence[Case]
    suite: str
    """The stamp of the *cases*."""
    is_class: bool

    def earlier_marks(self) -> dict[str, bool]:
        """Say, by the key of each title, whether any output has a mark. Leave out zeros for missing work."""
        marks: dict[str, bool] = {}
        for entries in self._earlier().values():
            for entry in entries:
                if entry.is_earned or not entry.has_mark:
                    marks[key_of(entry.title)] = entry.has_mark or marks.get(key_of(entry.title), False)
        return marks

    def page_paths(self, titles: Sequence[str]) -> list[Path]:
        """Return the paths of the pages for these titles, if there are to be pages."""
        return page_paths(self.pages, titles, read_pages(self.pages)) if self.pages else []

    def check(self, titles: Sequence[str], graded: Collection[str]) -> None:
        """Raise OutputError if writing these *titles*, with marks for the names *graded*, would lose anything."""
        for path, entries in self._earlier().items():
            check_suite(path, entries, self.suite, graded, self.is_class)
        for form in filter(self._entries, self.files):
            self._merged(form, [], [], graded)
        for page in self.page_paths(titles):
            if os.path.isfile(page) and os.path.getsize(page) and not read_page(page):
                raise OutputError(f"{page}: the output would overwrite a file that is not a feedback page")

    def write(
        self,
        sheet: Marksheet,
        gradebook: Gradebook | None,
        problems: Sequence[str],
        progress: Callable[[str], None],
        on_safe: Callable[[], None],
    ) -> list[str]:
        """Write every output that can be written, and return the errors of the others.

        Streams may block for ever, so they come last, after a call of *on_safe*.
        """
        errors = _create_folder(self.pages) if self.pages else []  # Other results may go there too.
        has_pages = self.pages and not errors
        streams = [form for form, path in self.files.items() if _is_stream(path)]
        for form in (form for form in self.files if form not in streams):
            errors += self._write_file(form, sheet, gradebook, problems)
        if has_pages:
            errors += self._write_pages(sheet.results(), progress)
        on_safe()
        for form in streams:
            errors += self._write_file(form, sheet, gradebook, problems)
        return errors

    def _write_file(
        self, form: str, sheet: Marksheet, gradebook: Gradebook | None, problems: Sequence[str]
    ) -> list[str]:
        path = self.files[form]
        if gradebook and form == "gradebook":
            text = gradebook.to_text()
        else:
            text = self._merged(form, sheet.results(form != "summary"), problems, sheet.graded(is_final=True))
        try:
            if path == "-":
                print(text, end="", flush=True)
            elif form == "summary":
                with open(path, "a", encoding="utf-8", opener=open_output) as file:
                    file.write(text)
            else:
                _replace_file(Path(path), text.encode())
        except OSError as error:
            return [f"{'standard output' if path == '-' else path}: {error.strerror}"]
        return []

    def _write_pages(self, results: Sequence[SubmissionResult], progress: Callable[[str], None]) -> list[str]:
        titled = [*with_titles(results)]
        paths = self.page_paths([title for title, _ in titled])
        due = [
            (path, title, result)
            for path, (title, result) in zip(paths, titled, strict=True)
            if replaces(result, read_page(path), self.suite)
        ]
        pages = render_pages(result for *_, result in due)
        errors = []
        for number, (path, title, result) in enumerate(due, 1):
            progress(f"writing page {number} of {len(due)}")
            page = with_label(next(pages), label(title, result, self.suite)).encode()
            try:
                _replace_file(path, page, os.O_NONBLOCK)  # A FIFO of that name must not stop the other pages.
            except (OSError, ValueError) as error:  # ValueError is for a character that no file name can have.
                errors.append(f"{path}: {getattr(error, 'strerror', None) or error}")
        progress("")
        return errors

    def _earlier(self) -> dict[object, list[Entry]]:
        found: dict[object, list[Entry]] = {path: self._entries(form) for form, path in self.files.items()}
        return found | ({self.pages: read_pages(self.pages)} if self.pages else {})

    def _entries(self, form: str) -> list[Entry]:
        """Read the earlier results in one of the `files`. A file of another kind has none."""
        path = self.files[form]
        if form not in LAYOUTS or not holds_data(path):
            return []
        with _reading(path):
            data = Path(path).read_bytes()
            is_ours = re.search(LAYOUTS[form].signature, data[: 1 << 16].replace(b"\0", b""))  # also in UTF-16
            return LAYOUTS[form].split(data.decode("utf-8-sig")) if is_ours else []

    def _merged(
        self, form: str, results: Sequence[SubmissionResult], problems: Sequence[str], graded: Collection[str]
    ) -> str:
        text = render(form, self.files[form], results, self.cases, problems, self.suite)
        if not (earlier := self._entries(form)):
            return text
        layout = LAYOUTS[form]
        new = {key_of(entry.title): (result, entry) for result, entry in zip(results, layout.split(text), strict=True)}
        with _reading(self.files[form]):
            return layout.join(text, [entry.content for entry in merge(earlier, new, self.suite, graded)])


@contextmanager
def _reading(path: str) -> Iterator[None]:
    """Turn a failure to understand earlier results into an OutputError."""
    remedy = "move it away, or write to another path"
    try:
        yield
    except OSError as error:
        raise OutputError(f"{path}: its earlier results can't be read: {error.strerror}; {remedy}") from error
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise OutputError(
            f"{path}: its earlier results can't be kept, because its form has changed; {remedy}"
        ) from error


def _create_folder(folder: Path) -> list[str]:
    """Create a folder and its parents. Return the error, if there is one."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        return [f"{error.filename}: {error.strerror}"]
    return []


def _is_stream(path: str | Path) -> bool:
    """Check whether an output is standard output, a descriptor from the shell, a pipe or a device."""
    is_descriptor = path == "-" or is_own_output(path) or os.path.abspath(path).startswith(("/dev/fd/", "/proc/"))
    return is_descriptor or (os.path.exists(path) and not os.path.isfile(path))


def holds_data(path: str | Path) -> bool:
    """Check whether an output is a file with content, rather than new or a stream."""
    return not _is_stream(path) and os.path.isfile(path) and os.path.getsize(path) > 0


def _replace_file(path: Path, data: bytes, flags: int = 0) -> None:
    """Write a file, so that a full disk or a kill leaves its earlier content whole. Raises OSError."""
    target = Path(os.path.realpath(path))
    if not holds_data(path) or not os.access(target.parent, os.W_OK):
        with open(path, "wb", opener=lambda name, mode: open_output(name, mode | flags)) as file:
            os.set_blocking(file.fileno(), True)
            file.write(data)
        return
    draft = target.with_name(f".daadkvs-{os.getpid()}.tmp")
    try:
        draft.touch(0o600)
        draft.write_bytes(data)
        shutil.copymode(target, draft)
        draft.replace(target)
    finally:
        draft.unlink(missing_ok=True)
