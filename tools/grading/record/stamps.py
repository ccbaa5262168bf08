"""The stamp at the end of an output, which says what it was made from. The CSV file and the upload have none."""

import re
from pathlib import Path
from typing import NamedTuple

from base.system.display import counted

_STAMP = re.compile(rb"made.from\W+(a record of marks( \((?P<id>\w+))?|the work of (?P<students>\d+) students?)\W+\Z")
_MAX_STAMP_BYTES = 100


class Stamp(NamedTuple):
    """What an output was made from. A record of release 0.10.0 had no id, so its stamps have neither field."""

    record: str = ""
    """The `ClassRecord.id`."""
    students: int | None = None
    """Without a record: how many students' work it has."""

    @property
    def is_from_unnamed_record(self) -> bool:
        """Whether release 0.10.0 has made the output from a record."""
        return not self.record and self.students is None


def stamped(form: str, text: str, stamp: Stamp) -> str:
    """Add a stamp to the text of an output."""
    if form == "gradebook":
        return text
    if stamp.record:
        origin = f"a record of marks ({stamp.record})"
    else:
        origin = f"the work of {counted(stamp.students or 0, 'student')}"
    if form == "json":
        return text.removesuffix("\n}\n") + f',\n "made_from": "{origin}"\n}}\n'
    if form == "tap":
        return f"{text}# made from {origin}\n"
    return f"{text}<!-- made from {origin} -->\n"


def read_stamp(path: Path) -> Stamp | None:
    """Return a file's stamp, if it has one."""
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - _MAX_STAMP_BYTES))
            found = _STAMP.search(file.read())
    except OSError:
        return None
    if not found:
        return None
    if found["students"]:
        return Stamp(students=int(found["students"]))
    return Stamp(record=(found["id"] or b"").decode())
