"""Migrates the records of release 0.9.0, which have version 1. No other module knows how they differ.

That release put a copy of the record beside every output, as `.NAME.record`. If the output lay in a folder that is
handed out, its copy went above that folder, as `.pages%marks.csv.record`. A copy counted only while its output existed.

A run reads the first copy that counts, saves it as a current record, and only then deletes the copies.
"""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from base.system.files import exists
from base.system.nesting import load_json
from control.output_paths import OutputError
from control.own_outputs import users_files, write_own
from tools.grading.record.outputs import GradeOutputs, is_left
from tools.grading.record.record import ClassRecord
from tools.grading.record.record_file import has_content, record_path
from tools.grading.record.stamps import Stamp, read_stamp, stamped

type _Json = dict[str, Any]


class Migration:
    """What release 0.9.0 has left with the outputs of a run. Usually that is nothing, and no method has an effect."""

    def __init__(self, outputs: GradeOutputs) -> None:
        self._csv, self._outputs = outputs.csv, list(outputs.real_paths.values())
        self.recorded_outputs = {output for output in self._outputs if copies_of([output])}
        """The outputs that have a copy. That release wrote no stamps."""

    def find_records(self, csv: Path) -> list[Path]:
        """List the copies that may serve as the record of the CSV file, best first."""
        others = [output for output in self._outputs if output != csv and is_left(output)]
        return [copy for copy in copies_of([csv, *others]) if copy != record_path(csv)]

    def convert(self, data: _Json, file: Path) -> _Json:
        """Convert the *data* in a *file* to version 2, if it has version 1. Raises OutputError."""
        if data["version"] != 1:
            return data
        assert self._csv
        tables = _tables_for(self._csv, data, file)
        _convert_row_keys(data, tables)
        return data | {
            "version": 2,
            "folder": os.getcwd(),  # It wasn't stored, and matters only if the record was moved.
            "works": [work | {"id": work["ids"][0]} for work in data["works"]],
            "tables": tables,
            "outputs": _written_files(data["outputs"]),
        }

    def remove_leftovers(self) -> None:
        """Delete the copies of outputs that are gone, or they would pass for those of new ones. Raises OSError."""
        deleted = [output for output in self._outputs if output != self._csv and not is_left(output)]
        for copy in copies_of(deleted):
            copy.unlink()

    def complete(self, record: ClassRecord, csv: Path) -> None:
        """Replace the copies of a *record* by stamps in its outputs, once its successor is saved. Raises OSError."""
        outputs = {csv, *(file.output for file in record.outputs)}
        copies = [copy for copy in copies_of(outputs) if _has_time(copy, record.time)]
        if not copies:
            return
        for path, form, _ in record.outputs:
            needs_stamp = exists(path) and not read_stamp(path) and not users_files([path])
            if needs_stamp:
                write_own(path, stamped(form, path.read_bytes().decode(), Stamp(record.id)).encode())
        for copy in copies:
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


def _has_time(file: Path, time: int) -> bool:
    with suppress(OSError, ValueError, TypeError, KeyError):
        return bool(load_json(file.read_bytes())["time"] == time)
    return False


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
