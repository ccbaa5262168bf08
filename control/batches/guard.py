"""Finds out whether the store has been edited, in which case its commands must run one at a time.

A batch is a shortcut, written by hand, through the code of puts and gets. From the parser down to the log, it calls
most functions less often, in another order, or never. It gives the same results only in the code that it was tested
against. So checksums.txt has a line for each module of a run, and `make checksums` rewrites it.

A new file needs no line, since it has no effect until an edited module imports it.
"""

import os
import time
import zlib
from functools import cache

from base.environment import ROOT

CHECKSUMS = "control/batches/checksums.txt"

OVERRIDE = "DAADKVS_FORCE_BATCHES"
"""An environment variable that allows batches in any code, so that they can be tested against it."""

_IMPORTED_AT = time.time()


def is_overridden() -> bool:
    """Return whether the user has set `OVERRIDE`."""
    return os.environ.get(OVERRIDE, "") not in ("", "0")


def checksum(name: str) -> str:
    """Return the checksum of a module, whatever its line endings. Raises OSError."""
    return f"{zlib.crc32(_read(name).replace(b'\r\n', b'\n')):08x}"


def find_edit() -> str | None:
    """Describe the first edit that is found, as in "model.py has been edited". Call this at the start of a run.

    A process that starts many runs, such as Jupyter, keeps the modules that it has imported. If a file has changed
    since, its checksum says nothing about the code that runs, so that counts as an edit too.
    """
    try:
        names, edited = _compare_checksums()
        if edited:
            return f"{edited} has been edited"
        now = time.time()  # a later time is that of a wrong clock
        changed = (name for name in names if _IMPORTED_AT < os.stat(f"{ROOT}/{name}").st_ctime <= now)
        return next((f"{name} has changed since the store was imported" for name in changed), None)
    except OSError as error:
        return f"{os.path.relpath(error.filename or ROOT, ROOT)} can't be read ({error.strerror})"


@cache
def _compare_checksums() -> tuple[list[str], str | None]:
    """Return the names of the modules, and of the first file that differs. Raises OSError."""
    try:
        expected = dict(line.split() for line in _read(CHECKSUMS).decode().splitlines() if line)
    except ValueError:  # such as the markers of a merge conflict
        expected = {}
    if not expected:
        return [], CHECKSUMS
    return list(expected), next((name for name in expected if checksum(name) != expected[name]), None)


def _read(name: str) -> bytes:
    with open(f"{ROOT}/{name}", "rb", buffering=0) as file:
        return file.readall()
