"""The stamp at the end of an output, which says what it was made from. The CSV file and the upload have none."""

import re
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from base.system.display import counted

_STAMP = re.compile(rb"made.from\W+(a record of marks( \((?P<id>\w+))?|the work of (?P<students>\d+) students?)\W+\Z")


class Stamp(NamedTuple):
    """What an output was made from. A record of release 0.10.0 had no id, so its stamps have neither field."""

    record: str = ""
    """The `ClassRecord.id`."""
    students: int | None = None
    """Without a record: how many students' work it has."""


def stamped(form: str, text: str, stamp: Stamp) -> str:
    """Add a stamp to the text of an output."""
    students = counted(stamp.students or 0, "student")
    origin = f"a record of marks ({stamp.record})" if stamp.record else f"the work of {students}"
    if form == "json":
        return text.removesuffix("\n}\n") + f',\n "made_from": "{origin}"\n}}\n'
    if form == "tap":
        return f"{text}# made from {origin}\n"
    return text if form == "gradebook" else f"{text}<!-- made from {origin} -->\n"


def read_stamp(path: Path) -> Stamp | None:
    """Return a file's stamp, if it has one."""
    with suppress(OSError), path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - 100))
        if found := _STAMP.search(file.read()):
            return Stamp((found["id"] or b"").decode(), int(found["students"]) if found["students"] else None)
    return None
