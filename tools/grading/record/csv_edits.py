"""Finds what the teacher has changed in a CSV file, by comparing it with the rows that the record has of it.

A spreadsheet may sort or drop rows and columns, change the delimiter and the encoding, and respell or round numbers. A
changed score is a hand mark. The last column, `problem`, is not compared. Any other change is refused, because the next
run would undo it. That also catches a stale row, saved from before the last run, whose old score would otherwise pass
for a hand mark. Correcting its other cells would hide that, so the advice is always to delete the row.
"""

import os
import re
from collections import defaultdict
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from control.output_paths import OutputError
from tools.grading.intake.roster import RosterError, Table, read_table
from tools.grading.record.record import ClassRecord, HandMark, WrittenRow
from tools.grading.record.record_file import START_AFRESH, record_path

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


class _Edits(NamedTuple):
    hand_marks: list[HandMark]
    rows: list[WrittenRow]
    """The written rows, with the scores of these hand marks."""


def read_marks_table(path: Path) -> Table | None:
    """Read a file of `--csv`, or return None for one of another kind. Raises OutputError."""
    try:
        return read_table(Path(os.path.relpath(path)), {"submission", "score"}.issubset)
    except RosterError as error:
        raise OutputError(str(error)) from error


def with_edits(record: ClassRecord, csv: Path, time: int) -> ClassRecord:
    """Add the hand marks in a CSV file to its record, for a run at this *time*. Raises OutputError."""
    if not record.tables:
        cause = f"it would be overwritten, and has no record of marks, {record_path(csv).name}, beside it"
        raise _refusal(csv, [f"{cause}; put that there, or {START_AFRESH}"])
    table = read_marks_table(csv)
    if table is None:
        raise _refusal(csv, [f"it no longer has the columns submission and score. {_UNDO}"])
    readings: list[_Edits] = []
    complaints: Sequence[str] = ()
    for written in record.tables:  # After a killed run, the file may stem from either of two.
        try:
            readings.append(_compare(table, written, time))
        except _ChangeError as error:
            complaints = error.args
    if not readings:
        raise _refusal(csv, complaints)
    edits = min(readings, key=lambda reading: len(reading.hand_marks))
    return replace(record, hand_marks=(*record.hand_marks, *edits.hand_marks), tables=(tuple(edits.rows),))


def _refusal(csv: Path, complaints: Sequence[str]) -> OutputError:
    return OutputError(*(f"{os.path.relpath(csv)}: {complaint}" for complaint in complaints))


def _compare(table: Table, written: Sequence[WrittenRow], time: int) -> _Edits:
    """Find the hand marks in a file that had the *written* rows. Raises _ChangeError."""
    header, points = written[0].cells, written[1].cells
    found = _cells_by_column(table, header)
    positions = _positions([cells[_TITLE] for cells in found], [row.cells[_TITLE] for row in written], table)
    edits = _Edits(hand_marks=[], rows=list(written))
    complaints = []
    for at, cells in zip(positions, found, strict=True):
        if at is None:
            complaints.append(_describe_unknown_row(cells[_TITLE], table))
            continue
        row, typed = written[at], cells[_SCORE]
        if change := _forbidden_change(cells, row, header):
            complaints.append(change)
        elif row.subject and not _is_same_number(typed, row.cells[_SCORE]):
            title = row.cells[_TITLE]
            edits.hand_marks.append(HandMark(row.subject, _parse_score(typed, title), float(points[_SCORE]), time))
            edits.rows[at] = row._replace(cells=(title, typed, *row.cells[_SCORE + 1 :]))
    if complaints:
        raise _ChangeError(*(f"{complaint}; delete this row" for complaint in complaints), _DELETE)
    return edits


def _describe_unknown_row(title: str, table: Table) -> str:
    complaint = f"the row {title!r} was added or renamed"
    if not _is_unicode(table):
        complaint += ', or its name was damaged because the file is not "CSV UTF-8"'
    return complaint


def _forbidden_change(cells: Mapping[int, str], row: WrittenRow, header: Sequence[str]) -> str:
    """Describe the first of the *cells* that differs from the written *row* but must not, or return ""."""
    first_fixed = _SCORE + 1 if row.subject else _SCORE  # The tests' points are no hand mark.
    problem_column = len(header) - 1
    for column in range(first_fixed, problem_column):
        new = cells.get(column)
        if new and not _is_same_number(new, old := row.cells[column]):
            return f"in the row of {row.cells[_TITLE]}, {header[column]} was changed from {old!r} to {new!r}"
    return ""


def _parse_score(cell: str, title: str) -> float | None:
    """Return the score in a cell, or None if it is empty. Raises _ChangeError."""
    if not cell:
        return None
    if not _NUMBER.fullmatch(cell):
        raise _ChangeError(f"the score of {title} is {cell!r}, which is not a number of points")
    return round(float(_as_number(cell)), 4)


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
    if not _is_unicode(table):
        spellings.append(_in_ascii)
    for spell in spellings:
        candidates = _unmatched(written, set(positions.values()), spell)
        for spelling, indexes in _unmatched(found, positions, spell).items():
            matches = candidates[spelling]
            has_enough_matches = len(indexes) <= len(matches)
            is_unambiguous = len({written[at] for at in matches}) == 1
            if has_enough_matches and (is_unambiguous or in_order):
                positions.update(zip(indexes, matches, strict=False))
    return [positions.get(at) for at in range(len(found))]


def _unmatched(titles: Sequence[str], matched: Container[int], spell: Callable[[str], str]) -> dict[str, list[int]]:
    """Return the indexes of the titles that aren't *matched* yet, by their spelling."""
    indexes = defaultdict(list)
    for at, title in enumerate(titles):
        if at not in matched:
            indexes[spell(title)].append(at)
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
