"""Converts a record of version 2 or 3, from release 0.12.0 or earlier, to version 4.

Those versions stored English sentences where version 4 has fields. The sentences here are therefore stored data, and
stay as they are when a message is reworded. marks_version_3.py converts the marks of the tests.
"""

import re
from typing import Any

from tools.grading.record.marks_version_3 import convert_marks

type _Json = dict[str, Any]

_CAUSES = {
    "the program is ambiguous": "AMBIGUOUS",
    "it answered no get": "NO_ANSWER",
    "a bug in Daadkvs stopped the grading": "BUG",
    "the run was stopped before it was graded": "UNFINISHED",
    "the tests have changed since it was graded": "OUTDATED",
}
"""The cause of a problem, by how its text starts."""

_REMEDY = ", so grade it again"
"""The teacher's list adds the remedy itself."""

_CELL_KEY = re.compile(r"student with the (?P<kind>id|login|name|submission) (?P<value>.*)", re.DOTALL)
_ROW_KEY = re.compile(r"student (?P<value>.*) in row (?P<row>\d+)", re.DOTALL)


def convert_record(record: _Json) -> None:
    """Convert a record in place. Raises ValueError, TypeError, LookupError or AttributeError if it is damaged."""
    convert_marks(record)
    for work in record["works"]:
        _convert_result(work["result"])
    rows = [row for table in record["tables"] for row in table]
    keys = [owner.get("subject") for owner in (*rows, *record["hand_marks"])]
    keys += [output.get("row") for output in record.get("outputs", ())]
    for key in filter(None, keys):
        key["student"] = _student_key(key["student"])


def _convert_result(result: _Json) -> None:
    problem = result["problem"]
    result["cause"] = next((cause for start, cause in _CAUSES.items() if problem.startswith(start)), None)
    result["problem"] = problem.removesuffix(_REMEDY)
    for field in ("advice", "concerns"):
        result[field] = [text.removesuffix(_REMEDY) for text in result.get(field, ())]


def _student_key(phrase: str) -> _Json | None:
    if match := _CELL_KEY.fullmatch(phrase):
        return {"kind": match["kind"].upper(), "value": match["value"]}
    if match := _ROW_KEY.fullmatch(phrase):
        return {"kind": "NAME", "value": match["value"], "row": int(match["row"])}
    if phrase:
        raise ValueError(phrase)
    return None
