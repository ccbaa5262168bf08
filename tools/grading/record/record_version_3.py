"""Converts a record of version 2 or 3, from release 0.12.0 or earlier, to version 4.

Those versions stored English sentences where version 4 has fields. The sentences here are therefore stored data, and
stay as they are when a message is reworded. marks_version_3.py converts the marks of the tests.

Those releases also took all entries whose names began alike for one student's uploads. Such a submission keeps its
mark here, and gets its `parts`, so that a run which finds them to be separate work can correct it (succession.py).
"""

import os
import re
from collections import Counter, defaultdict
from typing import Any

from tools.grading.intake.archives import stem
from tools.grading.intake.platforms import readings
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
    _convert_sources([work["source"] for work in record["works"]])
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


def _convert_sources(sources: list[_Json]) -> None:
    """Add the evidence for each account, and the paths that a submission may have been made of."""
    by_holder = defaultdict(list)
    for source in sources:
        if source.get("account"):
            by_holder[None if _was_given_one_by_one(source) else source["path"]].append(source)
    for holder, neighbours in by_holder.items():
        names = Counter(source["account"]["id"] for source in neighbours)
        possible = [source for source in neighbours if names[source["account"]["id"]] == 1]
        students = {_student_of(source["account"]) for source in possible}
        for source in neighbours:
            is_credible = len(students) > 1 and names[source["account"]["id"]] == 1
            if is_credible:
                source["account"]["evidence"] = "DOWNLOAD" if holder else "NEIGHBOURS"
            if source["is_whole"]:
                continue
            if not holder:
                source["parts"] = _entries(source)
            elif not is_credible:  # The other folders and archives that it was made of weren't stored.
                source["parts"] = [holder]


def _student_of(account: _Json) -> str:
    """Return what must differ between two students. `group_1_…` and `group_2_…` are hardly namesakes."""
    student: str = account["name" if account["platform"] == "CANVAS" else "id"]
    return student


def _was_given_one_by_one(source: _Json) -> bool:
    return os.path.basename(source["path"]) in source.get("aliases", ())


def _entries(source: _Json) -> list[str]:
    """Recover the paths of a submission's entries. Its aliases have their names, with and without a suffix."""
    start = source["account"]["name"] + "_"
    names = [alias for alias in source["aliases"] if alias.removeprefix("LATE_").startswith(start) and "/" not in alias]
    online_texts = [name for name in names if any(upload.file is None for upload in readings(name))]
    others = {start + source["account"]["id"], *online_texts, *(stem(name) for name in names if stem(name) != name)}
    return [os.path.join(os.path.dirname(source["path"]), name) for name in names if name not in others]


def _student_key(phrase: str) -> _Json | None:
    if match := _CELL_KEY.fullmatch(phrase):
        return {"kind": match["kind"].upper(), "value": match["value"]}
    if match := _ROW_KEY.fullmatch(phrase):
        return {"kind": "NAME", "value": match["value"], "row": int(match["row"])}
    if phrase:
        raise ValueError(phrase)
    return None
