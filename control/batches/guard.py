"""Decides whether a run may use batches: only if it runs our own program, unedited, and nobody is debugging it.

A batch is a shortcut, written by hand, through the code of puts and gets. From the parser down to the log, it calls
most functions less often, in another order, or never. It would skip an edit, a patch or a breakpoint there.

checksums.txt has a line for each module and entry point of a run, and `make checksums` rewrites it. A new file needs no
line: it has no effect until an edited module imports it, or until it is run as a program, which has no checksum.
"""

import os
import sys
import time
import zlib
from functools import cache
from traceback import walk_stack

from base.diagnostics import debuggers
from base.environment import ROOT

CHECKSUMS = "control/batches/checksums.txt"

OVERRIDE = "DAADKVS_FORCE_BATCHES"
"""An environment variable that allows batches in any run, so that they can be tested and debugged."""

DEBUGGER = "a debugger is in use"

_LAUNCHERS = ("daadkvs", "daadkvs.py", "cProfile", "profile", "profiling", "coverage")
"""Programs that run another one without changing it. A profile must show the code that an ordinary run executes."""

_OUTSIDE_THE_STORE = ("scripts/", "tools/")
"""An entry point in these folders is compared only in the runs that it starts. The store works without them."""

_CTIME_RESOLUTION = 2.0
"""The coarsest steps in which a file system counts time, in seconds."""


def is_overridden() -> bool:
    """Return whether the user has set `OVERRIDE`."""
    return os.environ.get(OVERRIDE, "") not in ("", "0")


def find_obstacle() -> str | None:
    """Say what rules out batches, as in "model.py has been edited". Call this at the start of a run."""
    if is_overridden():
        return None
    if debuggers.is_requested():
        return "DAADKVS_DEBUG is set"
    if debuggers.is_attached() or debuggers.is_under_pdb():
        return DEBUGGER
    try:
        return find_edit() or _find_foreign_caller()
    except OSError as error:
        return _describe(error)


def find_new_obstacle() -> str | None:
    """Say what has ruled out batches since the start of the run. This is cheap enough to call before each batch."""
    return DEBUGGER if debuggers.is_attached() and not is_overridden() else None


# -- callers -----------------------------------------------------------------------------------------------


def _find_foreign_caller() -> str | None:
    """Describe the outermost caller that is an edited entry point, or a program without a checksum.

    A copy of master.py, a wrapper and a notebook are such programs.
    """
    _, expected, _ = _compare_all()
    for frame, _ in reversed([*walk_stack(sys._getframe())]):
        path, is_program = frame.f_code.co_filename, frame.f_globals.get("__name__") == "__main__"
        name = (os.path.realpath(path) if is_program else path).removeprefix(f"{ROOT}/")
        if name in expected:
            if name.startswith(_OUTSIDE_THE_STORE) and checksum(name) != expected[name]:
                return f"{name} has been edited"
        elif is_program:
            spec = frame.f_globals.get("__spec__")
            program = spec.name.partition(".")[0] if spec else os.path.basename(path)  # with python -m, the package
            if program not in _LAUNCHERS:
                return f"the master runs inside {program}"
    return None


# -- edits -------------------------------------------------------------------------------------------------


def checksum(name: str) -> str:
    """Return the checksum of a module, whatever its line endings and the version in master.py. Raises OSError."""
    source = _read(name)
    if b"\r" in source:  # much faster than a `replace` that finds nothing
        source = source.replace(b"\r\n", b"\n")
    if name == "master.py":
        before, _, rest = source.partition(b'\n__version__ = "')
        source = before + rest.partition(b'"')[2]
    return f"{zlib.crc32(source):08x}"


def find_edit() -> str | None:
    """Describe the first edit to the store that is found.

    A process that forks many runs compares all files once. Each run compares those again that may have changed since.
    """
    try:
        is_repeated = _compare_all.cache_info().currsize
        compared_at, expected, edited = _compare_all()
        if is_repeated and not edited:
            edited = _first_edited(expected, touched_since=compared_at - _CTIME_RESOLUTION)
    except OSError as error:
        return _describe(error)
    return f"{edited} has been edited" if edited else None


@cache
def _compare_all() -> tuple[float, dict[str, str], str | None]:
    """Return the time of this comparison, the listed checksums, and the first file that differs. Raises OSError."""
    try:
        expected = dict(line.split() for line in _read(CHECKSUMS).decode().splitlines() if line)
    except ValueError:  # such as the markers of a merge conflict
        expected = {}
    return time.time(), expected, _first_edited(expected) if expected else CHECKSUMS


def _first_edited(expected: dict[str, str], touched_since: float | None = None) -> str | None:
    names = (name for name in expected if not name.startswith(_OUTSIDE_THE_STORE))
    if touched_since is not None:
        names = (name for name in names if os.stat(f"{ROOT}/{name}").st_ctime > touched_since)
    return next((name for name in names if checksum(name) != expected[name]), None)


def _describe(error: OSError) -> str:
    return f"{os.path.relpath(error.filename or ROOT, ROOT)} can't be read ({error.strerror})"


def _read(name: str) -> bytes:
    with open(f"{ROOT}/{name}", "rb", buffering=0) as file:
        return file.readall()
