"""Finds and converts the records of release 0.9.0.

That release put a copy of the record beside every output, as `.NAME.record`. If the output lay in a folder that is
handed out, its copy went above that folder, as `.pages%marks.csv.record`. A copy counted only while its output existed.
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
from tools.grading.results.record import ClassRecord, RowKey
from tools.grading.results.stamps import Stamp, read_stamp, stamped


def records_of(output: Path) -> list[Path]:
    """List the record files of either version that belong to an output's real path, nearest first."""
    places = (folder / f".{'%'.join(output.relative_to(folder).parts)}.record" for folder in output.parents)
    return [place for place in places if os.path.isfile(place) and os.path.getsize(place)]


def remove_copies(deleted_outputs: Iterable[Path]) -> None:
    """Delete the copies of outputs that are gone, or they would pass for those of new ones. Raises OSError."""
    for output in deleted_outputs:
        for copy in records_of(output):
            copy.unlink()


def replace_copies_by_stamps(record: ClassRecord, csv: Path) -> None:
    """If a record still has copies, stamp its unedited outputs, and delete the copies. Raises OSError."""
    outputs = {csv, *(file.output for file in record.outputs)}
    if not (copies := [file for path in outputs for file in records_of(path) if _is_copy(file, record.time)]):
        return
    for path, form, _ in record.outputs:
        if exists(path) and not read_stamp(path) and not users_files([path]):
            write_own(path, stamped(form, path.read_bytes().decode(), Stamp(record.id)).encode())
    for copy in copies:
        copy.unlink()


def _is_copy(file: Path, time: int) -> bool:
    with suppress(OSError, ValueError, TypeError, KeyError):
        return bool(load_json(file.read_bytes())["time"] == time)
    return False


def ends_with_team(key: RowKey) -> bool:
    """Check for a hand mark that release 0.9.0 dropped when its student left the team. It has no name."""
    return key.is_shared and not key.name


def convert(data: dict[str, Any], file: Path, csv: Path) -> dict[str, Any]:
    """Convert the *data* in a *file* to version 2, as the record of *csv*.

    Raises OutputError if it belongs to another CSV file, whose hand marks it may not have read yet.
    """
    csvs = (output for output in data["outputs"] if output["form"] == "csv")
    tables_of = {Path(os.path.normpath(file.parent / output["path"])): output["tables"] for output in csvs}
    others = [path for path in tables_of if exists(path)]
    if others and csv not in tables_of and file not in records_of(csv):
        raise OutputError(f"{os.path.relpath(csv)}: the other outputs belong to --csv {os.path.relpath(others[0])}")
    tables: list[Any] = tables_of.get(csv) or next(iter(tables_of.values()), [])  # The file may have been moved.
    rows = [row for table in tables for row in table if row.get("subject")]
    keys = [one["subject"] for one in (*rows, *data["hand_marks"])]

    ids = {alias: work["ids"][0] for work in data["works"] for alias in work["ids"]}  # Joined records had several.
    for key in keys:
        key["work"] = ids.get(key["work"], key["work"])
    # A key named its student only if the row had no work, or was a team's. The table has the other names.
    names = {
        (row["subject"]["work"], row["subject"]["student"]): row["cells"][0] for row in rows if row.get("has_student")
    }
    for key in keys:
        work, student = key["work"], key["student"]
        name = names.get((work, student), "")
        key.update(student=student or (name and f"student with the name {name}"), name=name)
        key.update(is_shared=bool(work and student))

    outputs = [
        {"path": os.path.join(output["path"], page), "form": output["form"]}
        for output in data["outputs"]
        if output["form"] != "csv"
        for page in output.get("pages") or [""]
    ]
    works = [work | {"id": work["ids"][0]} for work in data["works"]]
    former_folder = os.getcwd()  # It wasn't stored, and matters only if the record was moved.
    return data | {"version": 2, "folder": former_folder, "works": works, "tables": tables, "outputs": outputs}
