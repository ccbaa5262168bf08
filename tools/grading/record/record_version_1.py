"""Migrates the records of release 0.9.0, which have version 1. No other module reads that version.

That release put a copy of the record beside every output, as `.NAME.record`. If the output lay in a folder that is
handed out, its copy went above that folder, as `.pages%marks.csv.record`. A copy counted only while its output existed.

`migrate` runs before the record is loaded. It checks the first copy that counts, saves it as a current record, stamps
the outputs, and only then deletes the copies. The saved record keeps the time of its copies until a run adds results.
So if a run is killed in between, the next one recognises the remaining copies by that time, and finishes the job.

The CSV file is never changed here. The record keeps the rows as they were written, so the run that follows still finds
the hand marks that were typed in since.

Two things outlast the migration, so other modules know of them. A run without `--csv` leaves the copies, so grade.py
and grading_run.py ask `copies_of` for them: to name one in an error, to hide them, and to protect their outputs. And a
migrated hand mark of a team's member has no name, which `RowKey.ends_with_team` tells hand_marks.py.
"""

import os
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from base.system.files import exists
from base.system.nesting import load_json
from control.output_paths import OutputError
from control.own_outputs import users_files, write_own
from tools.grading.record.csv_edits import with_edits
from tools.grading.record.outputs import GradeOutputs, attempt, is_left
from tools.grading.record.record import ClassRecord, WrittenFile, new_record_id
from tools.grading.record.record_file import (
    check_csv_place,
    check_suite,
    has_content,
    parse_record,
    reading,
    record_path,
    save_record,
)
from tools.grading.record.stamps import Stamp, read_stamp, stamped
from tools.grading.record.typed_json import from_json

type _Json = dict[str, Any]


def migrate(outputs: GradeOutputs, test_count: int, given: Collection[Path]) -> list[str]:
    """Migrate what release 0.9.0 has left with the outputs of a run. Usually that is nothing. Hold the record's lock.

    Raises OutputError, and changes nothing, if the record doesn't fit the run or can't be saved. Returns the errors of
    stamping and deleting. These needn't stop the run, because a copy that stays still protects its output.
    """
    errors = []
    if outputs.csv and _has_old_copies(outputs.csv, outputs):
        record = _make_current(outputs.csv, outputs, test_count, given)
        if record:
            errors += attempt(_replace_copies, record, outputs.csv, outputs)
    return errors + attempt(_remove_leftovers, outputs)


def _has_old_copies(csv: Path, outputs: GradeOutputs) -> bool:
    """Check the outputs of this run, and those that its record lists, where a killed migration may have left copies."""
    paths = set(outputs.real_paths.values())
    with suppress(ValueError, TypeError, LookupError, AttributeError):
        listed = from_json(tuple[WrittenFile, ...], _field_of(record_path(csv), "outputs"), csv.parent)
        paths.update(file.output for file in listed)
    return any(map(_may_be_old, copies_of(paths)))


def _make_current(csv: Path, outputs: GradeOutputs, test_count: int, given: Collection[Path]) -> ClassRecord | None:
    """Return the first record that counts, once it lies beside the CSV file as a current one. Raises OutputError."""
    own_file = record_path(csv)
    others = [output for output in outputs.real_paths.values() if output != csv and is_left(output)]
    copies = [copy for copy in copies_of([csv, *others]) if copy != own_file and _may_be_old(copy)]
    unused_own_record = None
    for file in filter(has_content, [own_file, *copies]):
        record, is_old = _read(file, csv, outputs, given)
        if has_content(csv) or record.outputs:
            check_suite(record, file, outputs.suite, test_count)
            if is_old:
                _check_csv(csv, record, [outputs.suite.folder, *given])
                _save(record, csv)
            return record
        if is_old and file == own_file:
            unused_own_record = record
    if unused_own_record:  # The run must be able to read it, and it counts again if its CSV file is put back.
        _save(unused_own_record, csv)
    return None


def _read(file: Path, csv: Path, outputs: GradeOutputs, given: Collection[Path]) -> tuple[ClassRecord, bool]:
    """Return a record with the outputs that are left, and whether its file has version 1. Raises OutputError."""
    with reading(file):
        data = load_json(file.read_bytes())
        is_old = data["version"] == 1
        if is_old:
            data = _convert(data, file, csv)
        record = parse_record(data, file, outputs.suite.folder, given)
    record = replace(record, id=record.id or new_record_id())
    return replace(record, outputs=outputs.made_from(record)), is_old


def _convert(data: _Json, file: Path, csv: Path) -> _Json:
    """Convert the *data* in a *file* from version 1 to version 2. Raises OutputError."""
    tables = _tables_for(csv, data, file)
    _convert_row_keys(data, tables)
    return data | {
        "version": 2,
        "folder": os.getcwd(),  # It wasn't stored, and matters only if the record was moved.
        "works": [work | {"id": work["ids"][0]} for work in data["works"]],
        "tables": tables,
        "outputs": _written_files(data["outputs"]),
    }


def _check_csv(csv: Path, record: ClassRecord, folders: Iterable[Path]) -> None:
    """Raise OutputError if students could get a record beside the CSV file, or if that file doesn't fit the record."""
    submissions = [work.source.path for work in record.works]
    check_csv_place(csv, [*folders, *submissions], copies_of([csv]))
    if has_content(csv):
        with_edits(record, csv, record.time)


def _save(record: ClassRecord, csv: Path) -> None:
    if errors := attempt(save_record, record, csv):
        raise OutputError(*errors)


def _replace_copies(record: ClassRecord, csv: Path, outputs: GradeOutputs) -> None:
    """Replace the copies of a saved *record* by stamps in its outputs. Raises OSError.

    An edited result file of this run can't be stamped, and the run will refuse it. Its copy stays to protect it.
    """
    edited = users_files(path for form, path in outputs.real_paths.items() if form != "feedback")
    paths = {file.output for file in record.outputs if file.path not in edited}
    copies = [copy for copy in _old_copies_of({csv, *paths}) if _field_of(copy, "time") == record.time]
    if not copies:
        return
    for path, form, _ in record.outputs:
        needs_stamp = exists(path) and not read_stamp(path) and not users_files([path])
        if needs_stamp:
            write_own(path, stamped(form, path.read_bytes().decode(), Stamp(record.id)).encode())
    for copy in copies:
        copy.unlink()


def _remove_leftovers(outputs: GradeOutputs) -> None:
    """Delete the copies of outputs that are gone, or they would pass for those of new ones. Raises OSError."""
    deleted = [output for output in outputs.real_paths.values() if output != outputs.csv and not is_left(output)]
    for copy in _old_copies_of(deleted):
        copy.unlink()


def copies_of(outputs: Iterable[Path]) -> list[Path]:
    """List the record files in the places where that release put those of these real paths, nearest first."""
    copies = []
    for output in outputs:
        for folder in output.parents:
            name = "%".join(output.relative_to(folder).parts)
            if has_content(copy := folder / f".{name}.record"):
                copies.append(copy)
    return copies


def _old_copies_of(outputs: Iterable[Path]) -> list[Path]:
    """List the copies that have version 1. A current record lies where the copy of its CSV file did."""
    return [copy for copy in copies_of(outputs) if _field_of(copy, "version") == 1]


def _may_be_old(file: Path) -> bool:
    """Check that a record file has version 1, or is too damaged to tell."""
    return _field_of(file, "version") in (1, None)


def _field_of(file: Path, name: str) -> Any:
    """Return a field of a record file, or None if it can't be read."""
    with suppress(OSError, ValueError, TypeError, KeyError):
        if has_content(file):
            return load_json(file.read_bytes())[name]
    return None


def _tables_for(csv: Path, data: _Json, file: Path) -> list[Any]:
    """Return the rows that a record has of a CSV file, which may have been moved.

    Raises OutputError if the record belongs to another CSV file, whose hand marks it may not have read yet.
    """
    tables_by_csv: dict[Path, list[Any]] = {
        Path(os.path.normpath(file.parent / output["path"])): output["tables"]
        for output in data["outputs"]
        if output["form"] == "csv"
    }
    existing = [path for path in tables_by_csv if exists(path)]
    belongs_to_csv = csv in tables_by_csv or file in copies_of([csv])
    if existing and not belongs_to_csv:
        raise OutputError(f"{os.path.relpath(csv)}: the other outputs belong to --csv {os.path.relpath(existing[0])}")
    return tables_by_csv.get(csv) or next(iter(tables_by_csv.values()), [])


def _convert_row_keys(data: _Json, tables: list[Any]) -> None:
    """Give the key of each row and hand mark the fields of a `RowKey`, in place."""
    rows = [row for table in tables for row in table if row.get("subject")]
    keys = [owner["subject"] for owner in (*rows, *data["hand_marks"])]

    # A submission had several ids if records had been joined.
    ids = {alias: work["ids"][0] for work in data["works"] for alias in work["ids"]}
    for key in keys:
        key["work"] = ids.get(key["work"], key["work"])

    # A key named its student only if the row had no work, or was a team's. The table has the other names.
    names = {}
    for row in rows:
        if row.get("has_student"):
            names[row["subject"]["work"], row["subject"]["student"]] = row["cells"][0]
    for key in keys:
        key["name"] = names.get((key["work"], key["student"]), "")
        key["is_shared"] = bool(key["work"] and key["student"])
        if key["name"] and not key["student"]:
            key["student"] = f"student with the name {key['name']}"


def _written_files(outputs: list[_Json]) -> list[_Json]:
    """List the outputs other than CSV files, with each page in place of its folder."""
    files = []
    for output in outputs:
        if output["form"] != "csv":
            for page in output.get("pages") or [""]:
                files.append({"path": os.path.join(output["path"], page), "form": output["form"]})
    return files
