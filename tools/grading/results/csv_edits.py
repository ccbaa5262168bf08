"""Finds what the teacher has changed in a CSV file, by comparing it with the rows that the record has of it.

A spreadsheet may sort or drop rows and columns, change the delimiter and the encoding, and respell or round numbers. A
changed score is a hand mark. The last column, `problem`, is not compared. Any other change is refused, because the next
run would undo it. That also catches a stale row, saved from before the last run, whose old score would otherwise pass
for a hand mark. Correcting its other cells would hide that, so the advice is always to delete the row.
"""

import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from control.output_paths import OutputError
from tools.grading.intake.roster import RosterError, Table, read_table
from tools.grading.results.record import ClassRecord, HandMark, WrittenRow
from tools.grading.results.record_file import START_AFRESH

_TITLE, _SCORE = 0, 1
"""Columns of the file as it is written."""

_NUMBER = re.compile(r"([0-9]{1,9}([.,][0-9]*)?|[.,][0-9]+)([eE]-[0-9]+)?")

_ROUNDING = 0.005 + 1e-9
"""How far a number moves if it is saved with two decimals."""

_UNDO = f"Only scores may be changed: undo that, or {START_AFRESH}"
_DELETE = (
    "Only scores may be changed, and a sheet that was open during a run may be out of date. "
    "The next run restores each student's row, and you can then change its score"
)


class _ChangeError(Exception):
    """A change is not a hand mark. Each argument is a line of the message."""


def read_marks_table(path: Path) -> Table | None:
    """Read a file of `--csv`, or return None for one of another kind. Raises OutputError."""
    try:
        return read_table(Path(os.path.relpath(path)), {"submission", "score"}.issubset)
    except RosterError as error:
        raise OutputError(str(error)) from error


def with_edits(record: ClassRecord, csv: Path, time: int) -> ClassRecord:
    """Add the hand marks in a CSV file to its record, for a run at this *time*. Raises OutputError."""
    found, complaints = [], (f"it no longer has the columns submission and score. {_UNDO}",)
    if table := read_marks_table(csv):
        for written in record.tables:
            try:
                found.append(_compare(table, written, time))
            except _ChangeError as error:
                complaints = error.args
    if not found:
        raise OutputError(*(f"{os.path.relpath(csv)}: {complaint}" for complaint in complaints))
    hand_marks, rows = min(found, key=lambda edits: len(edits[0]))
    return replace(record, hand_marks=(*record.hand_marks, *hand_marks), tables=(tuple(rows),))


def _compare(table: Table, written: Sequence[WrittenRow], time: int) -> tuple[list[HandMark], list[WrittenRow]]:
    """Return the hand marks in a file, and the *written* rows with those scores. Raises _ChangeError."""
    header, points = written[0].cells, written[1].cells
    found = _cells_by_column(table, header)
    positions = _positions([cells[_TITLE] for cells in found], [row.cells[_TITLE] for row in written], table)
    rows, hand_marks, stale = [*written], [], []
    for at, cells in zip(positions, found, strict=True):
        if at is None:
            damage = "" if _is_unicode(table) else ', or its name was damaged because the file is not "CSV UTF-8"'
            stale.append(f"the row {cells[_TITLE]!r} was added or renamed{damage}")
            continue
        row, title, cell = written[at], written[at].cells[_TITLE], cells[_SCORE]
        fixed = range(_SCORE + 1 if row.subject else _SCORE, len(header) - 1)
        if changed := [one for one in fixed if cells.get(one) and not _is_same_number(cells[one], row.cells[one])]:
            old, new = row.cells[changed[0]], cells[changed[0]]
            stale.append(f"in the row of {title}, {header[changed[0]]} was changed from {old!r} to {new!r}")
        elif row.subject and not _is_same_number(cell, row.cells[_SCORE]):
            if cell and not _NUMBER.fullmatch(cell):
                raise _ChangeError(f"the score of {title} is {cell!r}, which is not a number of points")
            score = round(float(_as_number(cell)), 4) if cell else None
            hand_marks.append(HandMark(row.subject, score, float(points[_SCORE]), time))
            rows[at] = row._replace(cells=(title, cell, *row.cells[_SCORE + 1 :]))
    if stale:
        raise _ChangeError(*(f"{complaint}; delete this row" for complaint in stale), _DELETE)
    return hand_marks, rows


def _is_same_number(cell: str, old: str) -> bool:
    if _NUMBER.fullmatch(cell) and _NUMBER.fullmatch(old):
        return abs(float(_as_number(cell)) - float(_as_number(old))) <= _ROUNDING
    return cell == old


def _is_unicode(table: Table) -> bool:
    return table.encoding.startswith("utf")


def _cells_by_column(table: Table, header: Sequence[str]) -> list[dict[int, str]]:
    """Return the cells of each row in a file by their column in the written *header*. Raises _ChangeError."""
    columns = _positions([cell.strip() for cell in table.rows[table.header_row]], header, table, in_order=True)
    if not {_TITLE, _SCORE} <= {*columns}:
        raise _ChangeError(f"the column submission or score was renamed or repeated. {_UNDO}")
    rows = []
    for row in table.rows[: table.header_row] + table.rows[table.header_row + 1 :]:
        cells: dict[int, str] = dict.fromkeys((_TITLE, _SCORE), "")
        for at, cell in enumerate(map(str.strip, row)):
            if at < len(columns) and (column := columns[at]) is not None:
                cells[column] = cell
            elif cell:
                raise _ChangeError(f"{cell!r} is in column {at + 1}, which was added. {_UNDO}")
        if any(cells.values()):
            rows.append(cells)
    return rows


def _positions(found: Sequence[str], written: Sequence[str], table: Table, in_order: bool = False) -> list[int | None]:
    """Return the index of each title among the *written* ones, using none twice.

    The closest spelling is tried first. Titles that it confuses, such as 1.1 and 1.10, match only *in_order*.
    """
    positions: dict[int, int] = {}
    spellings: list[Callable[[str], str]] = [str.strip, _as_text, _as_number]
    for spell in spellings if _is_unicode(table) else [*spellings, _in_ascii]:
        candidates = _indexes(map(spell, written))
        for spelling, indexes in _indexes(map(spell, found)).items():
            matches = candidates[spelling]
            if len(indexes) <= len(matches) and (in_order or len({written[at] for at in matches}) == 1):
                positions = dict(zip(indexes, matches, strict=False)) | positions
    return [*map(positions.get, range(len(found)))]


def _indexes(titles: Iterable[str]) -> dict[str, list[int]]:
    indexes = defaultdict(list)
    for at, title in enumerate(titles):
        indexes[title].append(at)
    return indexes


def _as_text(cell: str) -> str:
    """Drop the apostrophes that protect text, as a spreadsheet may."""
    return re.sub(r"(^|; *)'", r"\1", cell).strip()


def _as_number(cell: str) -> str:
    """Also spell equal numbers alike."""
    text = _as_text(cell)
    return repr(float(text.replace(",", "."))) if _NUMBER.fullmatch(text) else text


def _in_ascii(cell: str) -> str:
    """Also undo saving in a code page, which may have lost the other characters."""
    return re.sub(r"[^ -~]+|\?+", "?", _as_text(cell).encode("ascii", "replace").decode())
