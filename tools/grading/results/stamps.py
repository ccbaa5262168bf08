"""The stamp at the end of an output, which says what it was made from. The CSV file and the upload have none."""

import re
from contextlib import suppress
from pathlib import Path

FROM_RECORD = "a record of marks"
_STAMP = re.compile(rf"made.from\W+({FROM_RECORD}|the work of (?P<students>\d+) students?)\W+\Z".encode())


def stamped(form: str, text: str, origin: str) -> str:
    """Add a stamp to the text of an output."""
    if form == "json":
        return text.removesuffix("\n}\n") + f',\n "made_from": "{origin}"\n}}\n'
    if form == "tap":
        return f"{text}# made from {origin}\n"
    return text if form == "gradebook" else f"{text}<!-- made from {origin} -->\n"


def read_stamp(path: Path) -> re.Match[bytes] | None:
    """Return a file's stamp, if it has one."""
    with suppress(OSError), path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - 100))
        return _STAMP.search(file.read())
    return None
