"""Where the record is stored.

A run finds the record through the outputs that it names, so each of them has a copy beside it: `.marks.csv.record` for
`marks.csv`. A copy counts only while its output exists. If that lies in a folder that is handed out, the copy goes
above that folder, as `.pages%marks.csv.record`.

A copy lists all outputs that share the record. The newest copy among them counts, and a run replaces them all.

The file is a JSON object with `version` and the fields of `ClassRecord` (typed_json.py). Raise `VERSION` for a change that
an earlier release would misread, and keep reading the earlier versions.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path

from base.system.output_file import write_file
from control.output_paths import OutputError
from tools.grading.results.record import ClassRecord, Output, SuiteStamp
from tools.grading.results.typed_json import from_json, to_json

VERSION = 1

START_AFRESH = "move the outputs away or write to other paths, and grade the whole class"


def copies_of(output: Path) -> list[Path]:
    """List the copies of a record that belong to an output's real path, nearest first."""
    return [place for place in _places(output) if os.path.isfile(place)]


def place_for(output: Path, handed_out: Collection[Path]) -> Path | None:
    """Return where an output's copy belongs, or None if it can't be written there."""
    for place in _places(output):
        if not any(folder in handed_out for folder in place.parents):
            fits = len(os.fsencode(place.name)) <= 255
            return place if fits and os.access(place if os.path.lexists(place) else place.parent, os.W_OK) else None
    return None


def _places(output: Path) -> Iterator[Path]:
    return (folder / f".{'%'.join(output.relative_to(folder).parts)}.record" for folder in output.parents)


def has_content(file: Path) -> bool:
    """Check for a regular file that isn't empty."""
    return os.path.isfile(file) and os.path.getsize(file) > 0


def _exists(output: Output) -> bool:
    """Check whether anything is left of an output."""
    files = [output.path / page for page in output.pages] if output.form == "feedback" else [output.path]
    return any(map(has_content, files))


def load_record(paths: Collection[Path], suite: SuiteStamp, cases: int) -> ClassRecord:
    """Return the record of the outputs with these real paths, ready for a new run. Raises OutputError.

    It still has the suite that it was made with, which may be an earlier version of *suite* with its number of *cases*.
    """
    read = cache(_read_copy)
    copies = {path: record for path in paths if (record := read(path))}
    for path, record in copies.items():
        _check_suite(path, record, suite, cases)
    others = {output.path for record in copies.values() for output in record.outputs} - copies.keys()
    linked = {path: record for path in others if (record := read(path)) and any(map(record.output, copies))}
    newest_first = sorted((copies | linked).items(), key=lambda item: -item[1].time)
    if not newest_first:
        return ClassRecord(suite, time.time_ns())
    first, record = newest_first[0]
    for path, older in newest_first[1:]:
        if not record.output(path):
            if older.suite.digest != record.suite.digest:
                raise OutputError(f"{path}: it has marks from another version of the tests than {first}; move it away")
            record = record.joined(older)
    known = copies | linked
    outputs = (one for one in record.outputs if one.path in known or (_exists(one) and not read(one.path)))
    return replace(record, time=max(time.time_ns(), record.time + 1), outputs=tuple(outputs))


def _check_suite(path: Path, record: ClassRecord, suite: SuiteStamp, cases: int) -> None:
    if record.suite.digest == suite.digest:
        if any(work.judged and len(work.judged.tests) != cases for work in record.works):
            raise _damaged(copies_of(path)[0])
    elif (record.suite.folder, record.suite.only) != (suite.folder, suite.only):
        tests = " ".join(
            [os.path.relpath(record.suite.folder), *["--only"] * bool(record.suite.only), *record.suite.only]
        )
        raise OutputError(f"{os.path.relpath(path)}: it has marks from another suite, {tests}; write to another path")


def _read_copy(path: Path) -> ClassRecord | None:
    """Return an output's copy of the record, unless the output was deleted. Raises OutputError."""
    is_left = any(path.glob("*.html")) if os.path.isdir(path) else has_content(path)
    if not is_left or not (copies := copies_of(path)):
        return None
    record = read_record(copies[0])
    return record if (output := record.output(path)) and _exists(output) else None


def read_record(file: Path) -> ClassRecord:
    """Read one copy. Raises OutputError."""
    try:
        data = json.loads(file.read_bytes())
        if data["version"] > VERSION:
            raise OutputError(f"{os.path.relpath(file)}: this record of marks is from a newer release; upgrade Daadkvs")
        if data["version"] != VERSION or not {"time", "works", "hand_marks", "outputs"} <= data.keys():
            raise ValueError
        record: ClassRecord = from_json(ClassRecord, data, file.parent)
    except OSError as error:
        raise OutputError(f"{os.path.relpath(file)}: the record of marks can't be read: {error.strerror}") from error
    except (ValueError, TypeError, KeyError, RecursionError) as error:
        raise _damaged(file) from error
    return record


def _damaged(file: Path) -> OutputError:
    return OutputError(f"{os.path.relpath(file)}: the record of marks is damaged; restore it, or {START_AFRESH}")


def save_record(record: ClassRecord, handed_out: Collection[Path]) -> None:
    """Write a copy for each output, and remove those in other places. Raises OSError."""

    @cache
    def encode(folder: Path) -> bytes:
        return json.dumps({"version": VERSION, **to_json(record, folder)}).encode() + b"\n"

    for output in record.outputs:
        if place := place_for(output.path, handed_out):
            write_file(place, encode(place.parent))
            for other in {*copies_of(output.path)} - {place}:
                other.unlink()
