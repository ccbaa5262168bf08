"""Converts a record of version 4, from release 0.13.0, to version 5.

That release gave an account to every name with Canvas's form, together with the `evidence` for it. Version 5 has only
the accounts that are certain. The others become submissions of their own, with their `parts`. Duplicate and split rows
stay as they are, until a run finds their account and joins them (succession.py).
"""

import os
from collections import defaultdict
from typing import Any

from tools.grading.intake.archives import stem
from tools.grading.intake.platforms import readings
from tools.grading.intake.roster import whole_number

type _Json = dict[str, Any]


def convert_record(record: _Json) -> None:
    """Convert a record in place. Raises ValueError, TypeError, LookupError or AttributeError if it is damaged."""
    rows = [row for table in record["tables"] for row in table if row.get("subject")]
    keys = [owner["subject"] for owner in (*rows, *record["hand_marks"])]
    _convert_remains(record, rows, keys)
    certain = _with_certain_accounts(record["works"], keys)
    for work in record["works"]:
        _convert_source(work["source"], is_certain=work["id"] in certain)
        for result in (work["result"], work.get("kept") or {}):
            for runs in result.get("tests", ()):
                for mark in runs["marks"]:
                    _convert_mark(mark)
    for key in keys:  # Ids from pandas were stored as `4101.0`.
        if key.get("student") and key["student"]["kind"] in ("ID", "LOGIN"):
            key["student"]["value"] = whole_number(key["student"]["value"])
    record["entered"] = {key.removesuffix(".0"): grade for key, grade in record.get("entered", {}).items()}


def _convert_mark(mark: _Json) -> None:
    """Convert two fields of release 0.11.0, which later releases carried along."""
    mark.pop("startup_error", None)  # The notes have the same text.
    rivals = [difference.pop("rivals", None) for difference in mark.get("differences", ())]
    if any(rivals) and mark.get("alignment") != "MISALIGNED":  # Another answer may be the wrong one instead.
        mark["alignment"] = "AMBIGUOUS"


def _with_certain_accounts(works: list[_Json], keys: list[_Json]) -> set[str]:
    """Return the ids of the works whose accounts are Moodle's, were matched by the export, or were in a download."""
    matched = {(key["work"], key["student"]["value"]) for key in keys if key.get("student")}
    certain, by_folder = set(), defaultdict(list)
    for work in works:
        by_folder[os.path.dirname(work["source"]["path"])].append(work)
        if account := work["source"].get("account"):
            evidence = account.get("evidence", "NAME")
            is_in_download = evidence == "DOWNLOAD" and account.get("id_is_certain", True)
            is_matched = evidence != "NAME" and (work["id"], account["id"]) in matched
            if account["platform"] == "MOODLE" or is_in_download or is_matched:
                certain.add(work["id"])
    for neighbours in by_folder.values():  # as given with `download/*`
        accounts = [work["source"].get("account") or {} for work in neighbours]
        if len(accounts) >= 3 and all(account.get("evidence", "NAME") != "NAME" for account in accounts):
            certain |= {work["id"] for work in neighbours if work["source"]["account"].get("id_is_certain", True)}
    return certain


def _convert_source(source: _Json, is_certain: bool) -> None:
    """List all of a submission's uploads, whose names are among its aliases, and keep only a certain account."""
    path, account = source["path"], source.get("account")
    name = os.path.basename(path)
    if not account:
        if source.get("is_file") and readings(name):  # `team_1_104_9004_a.py` seemed to repeat the file id 104.
            source["parts"] = [path]
        return
    aliases = [alias for alias in source.get("aliases", ()) if "/" not in alias]
    stems = {stem(alias) for alias in aliases if stem(alias) != alias}
    uploads = [alias for alias in dict.fromkeys(aliases) if readings(alias) and alias not in stems]
    is_loose = name in uploads
    parts = [os.path.join(os.path.dirname(path) if is_loose else path, upload) for upload in uploads]
    source["parts"] = source.get("parts") or parts
    if is_certain:
        return
    source["account"] = None
    if not source.get("is_whole", True):  # It may be several students' work, so none of its paths may name it.
        folder = os.path.dirname(path) if path in source["parts"] else path
        source |= {"path": os.path.join(folder, f"{account['name']}_{account['id']}"), "is_file": False}


def _convert_remains(record: _Json, rows: list[_Json], keys: list[_Json]) -> None:
    """Convert what was left of the rows that a run had divided. Their hand marks must pass to none of the parts."""
    titles = {row["subject"]["work"]: row["cells"][0] for row in rows}
    for work in [work for work in record["works"] if work["result"].get("cause") == "SPLIT"]:
        for key in keys:
            if key["work"] == work["id"] and not key.get("student"):
                key |= {"work": "", "name": titles.get(work["id"], work["id"])}
        work["result"]["cause"] = None
        if not work["source"].get("parts"):
            record["works"].remove(work)
