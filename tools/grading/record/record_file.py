"""Stores the record beside the CSV file: `.marks.csv.record` for `marks.csv`.

The file is a JSON object with `version`, the `folder` in which it was written, and the fields of `ClassRecord`
(typed_json.py). Raise `VERSION` for a change that an earlier release would misread, and convert the earlier versions.
"""

import fcntl
import glob
import json
import os
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

from base.system.nesting import load_json
from base.system.output_file import write_file
from control.output_paths import OutputError, can_write
from tools.grading.record import record_version_3, record_version_4
from tools.grading.record.record import ClassRecord, SuiteStamp
from tools.grading.record.typed_json import from_json, to_json

VERSION = 5
"""record_version_3.py and record_version_4.py convert versions 2 to 4. Version 2 only lacks fields with defaults."""

START_AFRESH = "move the outputs away or write to other paths, and grade the whole class"


def record_path(csv: Path) -> Path:
    """Return where the record of a CSV file is written. Here, *csv* is always a real path."""
    return csv.with_name(f".{csv.name}.record")


def has_content(file: Path) -> bool:
    """Check for a regular file that isn't empty."""
    return os.path.isfile(file) and os.path.getsize(file) > 0


def check_csv_place(csv: Path, folders: Collection[Path], other_records: Collection[Path] = ()) -> None:
    """Raise OutputError if a CSV file, and so its record, lies in one of these folders, which students may get.

    The error names the record to take along: the one beside the CSV file, or else the first of the *other_records*.
    """
    for folder in folders:
        if Path(os.path.realpath(folder)) not in csv.parents:
            continue
        cause = f"it lies in {os.path.relpath(folder)}, and its record would give away hidden tests and all marks"
        remedy = "put it elsewhere"
        if records := [*filter(has_content, [record_path(csv), *other_records])]:
            remedy += f", and rename {os.path.relpath(records[0])} to {record_path(csv).name} beside it"
        raise OutputError(f"{os.path.relpath(csv)}: {cause}; {remedy}")


@contextmanager
def locked(csv: Path, on_wait: Callable[[], object]) -> Iterator[None]:
    """Keep other runs from using a record. If one is using it, call *on_wait* and block. Raises OutputError."""
    path = csv.with_name(f".{csv.name}.lock")
    while True:
        try:
            path.parent.mkdir(parents=True, exist_ok=True)  # It may be the new folder of --feedback.
            access = os.O_RDWR if can_write(path) else os.O_RDONLY  # NFS locks only a file that is open for writing.
            fd = os.open(path, os.O_CREAT | access, 0o666)
        except OSError as error:
            raise OutputError(f"{os.path.relpath(csv)}: no record can be kept beside it: {error.strerror}") from error
        with open(fd, "rb"):
            _lock(fd, on_wait)
            if os.fstat(fd).st_nlink:  # Otherwise the previous holder has deleted the file, so open a new one.
                try:
                    yield
                    return
                finally:
                    with suppress(OSError):
                        path.unlink()


def _lock(fd: int, on_wait: Callable[[], object]) -> None:
    with suppress(OSError):  # Not every file system has locks.
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            on_wait()
            fcntl.flock(fd, fcntl.LOCK_EX)


@contextmanager
def reading(file: Path) -> Iterator[None]:
    """Turn the errors of a block that reads a record into an OutputError that names the *file*."""
    try:
        yield
    except OSError as error:
        raise OutputError(f"{os.path.relpath(file)}: the record of marks can't be read: {error.strerror}") from error
    except (ValueError, TypeError, LookupError, AttributeError) as error:
        raise damaged(file) from error


def read_record(file: Path, tests: Path, given: Collection[Path]) -> ClassRecord:
    """Read a record of version 2 or later, as `parse_record` describes. Raises OutputError."""
    with reading(file):
        return parse_record(load_json(file.read_bytes()), file, tests, given)


def parse_record(data: Any, file: Path, tests: Path, given: Collection[Path]) -> ClassRecord:
    """Make a record of the JSON *data* in a *file*. Call this within `reading`.

    Its paths are relative, so that a course can be moved or copied. If only the outputs were moved, the paths start
    at the record's former folder instead. So both folders are tried. The better one is that from which more paths lead
    to this run's *tests*, and to the folders of the submissions that it was *given*.
    """
    if data["version"] > VERSION:
        raise OutputError(f"{os.path.relpath(file)}: this record of marks is from a newer release; upgrade Daadkvs")
    if data["version"] not in (2, 3, 4, VERSION) or not {"time", "works", "hand_marks", "tables"} <= data.keys():
        raise damaged(file)
    if data["version"] <= 3:
        record_version_3.convert_record(data)
    if data["version"] <= 4:
        record_version_4.convert_record(data)
    folders = dict.fromkeys([file.parent, Path(data["folder"])])
    records: list[ClassRecord] = [from_json(ClassRecord, data, folder) for folder in folders]

    def matches(record: ClassRecord) -> int:
        recorded = {work.source.path.parent for work in record.works}
        return (record.suite.folder == tests) + len(recorded & {path.parent for path in given})

    record = max(records, key=matches)
    return record.with_outputs(records[0].outputs)  # Each output may have moved with the record.


def check_suite(record: ClassRecord, file: Path, suite: SuiteStamp, test_count: int) -> None:
    """Raise OutputError unless the record in a *file* is about this *suite*, or an earlier version of it."""
    recorded = record.suite
    if recorded.digest == suite.digest:
        if any(work.judged and len(work.judged.tests) != test_count for work in record.works):
            raise damaged(file)
    elif (recorded.folder, recorded.only) != (suite.folder, suite.only):
        tests = os.path.relpath(recorded.folder)
        if recorded.only:
            tests += f" --only {' '.join(recorded.only)}"
        cause = f"it has marks from another suite, {tests}"
        raise OutputError(f"{os.path.relpath(file)}: {cause}; write to other paths")


def damaged(file: Path) -> OutputError:
    """Return the error for a record that makes no sense."""
    return OutputError(
        f"{os.path.relpath(file)}: the record of marks is damaged; restore it, or delete it, {START_AFRESH}"
    )


def save_record(record: ClassRecord, csv: Path) -> None:
    """Write the record of a CSV file, with that file's permissions. Raises OSError."""
    _write(record, record_path(csv), like=csv if csv.exists() else None)


def set_aside(record: ClassRecord, csv: Path) -> Path:
    """Keep the record of a CSV file under a new name, with its permissions, and return that path. Raises OSError."""
    own = record_path(csv)
    path = next(path for number in count(1) if not os.path.lexists(path := own.with_name(f"{own.name}.{number}")))
    _write(replace(record, is_set_aside=True), path, like=own)
    return path


def records_set_aside(csv: Path) -> list[Path]:
    """List the earlier records of a CSV file that `set_aside` has kept."""
    return sorted(csv.parent.glob(f"{glob.escape(record_path(csv).name)}.*"))


def _write(record: ClassRecord, file: Path, like: Path | None) -> None:
    data = {"version": VERSION, "folder": str(file.parent), **to_json(record, file.parent)}
    write_file(file, json.dumps(data).encode() + b"\n", like=like)
