"""Finds what the teacher has changed in a CSV file, by comparing it with the rows that the record has of it.

A spreadsheet may sort or drop rows and columns, change the delimiter and the encoding, and respell or round numbers. A
changed score is a hand mark. The last column, `problem`, is not compared. Any other change is refused, because the next
run would undo it. That also catches a file that was saved from before the last run, whose old scores would otherwise
pass for hand marks.
"""

import os
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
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


class _ChangeError(Exception):
    """A change is not a hand mark."""


def read_marks_table(path: Path) -> Table | None:
    """Read a file of `--csv`, or return None for one of another kind. Raises OutputError."""
    try:
        return read_table(Path(os.path.relpath(path)), {"submission", "score"}.issubset)
    except RosterError as error:
        raise OutputError(str(error)) from error


def with_edits(record: ClassRecord, csv: Path, time: int) -> ClassRecord:
    """Add the hand marks in a CSV file to its record, for a run at this *time*. Raises OutputError."""
    found, complaint = [], "it no longer has the columns submission and score"
    if table := read_marks_table(csv):
        for written in record.tables:
            try:
                found.append(_compare(table, written, time))
            except _ChangeError as error:
                complaint = str(error)
    if not found:
        remedy = f"Only scores may be changed: undo that, or {START_AFRESH}"
        raise OutputError(f"{os.path.relpath(csv)}: {complaint}. {remedy}")
    hand_marks, rows = min(found, key=lambda edits: len(edits[0]))
    return replace(record, hand_marks=(*record.hand_marks, *hand_marks), tables=(tuple(rows),))


def _compare(table: Table, written: Sequence[WrittenRow], time: int) -> tuple[list[HandMark], list[WrittenRow]]:
    """Return the hand marks in a file, and the *written* rows with those scores. Raises _ChangeError."""
    header, points = written[0].cells, written[1].cells
    rows, hand_marks = [*written], []
    for at, cells in _pair_rows(table, written):
        row, title = written[at], written[at].cells[_TITLE]
        for column, cell in cells.items():
            old = row.cells[column]
            if column in (_TITLE, len(header) - 1) or _is_same_number(cell, old):
                continue
            if column == _SCORE and row.subject:
                if cell and not _NUMBER.fullmatch(cell):
                    raise _ChangeError(f"the score of {title} is {cell!r}, which is not a number of points")
                score = round(float(_plain(cell)), 4) if cell else None
                hand_marks.append(HandMark(row.subject, score, float(points[_SCORE]), time))
                rows[at] = row._replace(cells=(title, cell, *row.cells[_SCORE + 1 :]))
            elif cell:
                raise _ChangeError(f"in the row of {title}, {header[column]} was changed from {old!r} to {cell!r}")
    return hand_marks, rows


def _is_same_number(cell: str, old: str) -> bool:
    if _NUMBER.fullmatch(cell) and _NUMBER.fullmatch(old):
        return abs(float(_plain(cell)) - float(_plain(old))) <= _ROUNDING
    return _plain(cell) == _plain(old)


def _pair_rows(table: Table, written: Sequence[WrittenRow]) -> Iterator[tuple[int, dict[int, str]]]:
    """Yield, for each row of a file, the index of the written row and its cells by their written column."""
    is_unicode = table.encoding.startswith("utf")
    header = [cell.strip() for cell in table.rows[table.header_row]]
    columns = _positions(header, written[0].cells, is_unicode)
    if not {_TITLE, _SCORE} <= {*columns}:
        raise _ChangeError("the column submission or score was renamed")
    rows = []
    for row in table.rows[: table.header_row] + table.rows[table.header_row + 1 :]:
        cells: dict[int, str] = dict.fromkeys((_TITLE, _SCORE), "")
        for at, cell in enumerate(map(str.strip, row)):
            if at < len(columns) and (column := columns[at]) is not None:
                cells[column] = cell
            elif cell:
                raise _ChangeError(f"{cell!r} is in column {at + 1}, which was added")
        if any(cells.values()):
            rows.append(cells)
    positions = _positions([cells[_TITLE] for cells in rows], [row.cells[_TITLE] for row in written], is_unicode)
    for position, cells in zip(positions, rows, strict=True):
        if position is None:
            advice = "" if is_unicode else ', or its name was damaged because the file is not "CSV UTF-8"'
            raise _ChangeError(f"the row {cells[_TITLE]!r} was added or renamed{advice}")
        yield position, cells


def _positions(found: Iterable[str], written: Sequence[str], is_unicode: bool) -> list[int | None]:
    """Return the index of each title among the *written* ones, using none twice."""
    unused = defaultdict(list)
    for at, title in enumerate(written):
        unused[_plain(title)].append(at)
    counts = Counter(map(_in_ascii, written))
    lossy = {} if is_unicode else {_in_ascii(one): _plain(one) for one in written if counts[_in_ascii(one)] == 1}
    keys = (_plain(title) if _plain(title) in unused else lossy.get(_in_ascii(title), "") for title in found)
    return [unused[key].pop(0) if unused.get(key) else None for key in keys]


def _plain(cell: str) -> str:
    """Undo what a spreadsheet may do to a cell: respell a number, or drop the apostrophes that protect text."""
    if _NUMBER.fullmatch(cell):
        return repr(float(cell.replace(",", ".")))
    return re.sub(r"(^|; *)'", r"\1", cell).strip()


def _in_ascii(cell: str) -> str:
    """Also undo saving in a code page, which may have lost the other characters."""
    return re.sub(r"[^ -~]+|\?+", "?", _plain(cell).encode("ascii", "replace").decode())
