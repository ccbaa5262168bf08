"""Converts the marks in a record of version 3 or earlier. No other module knows how they differ."""

from typing import Any

type _Json = dict[str, Any]

_ALIGNMENTS = {"is_misaligned": "MISALIGNED", "is_ambiguous": "AMBIGUOUS", "is_confirmed": "CONFIRMED"}
"""The state for each flag. A mark may have several flags, and the first one counts."""

_RERUN_LIMITS = {"rerun_skipped": "SKIPPED", "rerun_unfinished": "OUT_OF_TIME"}

_NO_LINES = "(nothing)"
"""How an empty answer was stored."""


def convert_marks(record: _Json) -> None:
    """Convert all marks of a record in place."""
    results = [work.get(field) or {} for work in record["works"] for field in ("result", "kept")]
    for runs in (runs for result in results for runs in result.get("tests", ())):
        for mark in runs["marks"]:
            _convert_mark(mark)


def _convert_mark(mark: _Json) -> None:
    for field, states in (("alignment", _ALIGNMENTS), ("rerun_limit", _RERUN_LIMITS)):
        if flagged := [state for flag, state in states.items() if mark.pop(flag, False)]:
            mark[field] = flagged[0]
    for difference in mark.get("differences", ()):
        difference["got"] = _answer(difference["got"])
        difference["expected"] = [*map(_answer, difference["expected"])]
    mark["answers"] = [[line, _answer(text)] for line, text in mark.get("answers", ())]


def _answer(text: str) -> str:
    return "" if text == _NO_LINES else text
