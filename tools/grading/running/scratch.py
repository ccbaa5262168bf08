"""The temporary folder of `test` and `grade`, and its removal by `cleanup` if they were killed.

The folder is locked with flock while it is in use. Its file `checkout` names the installation that created it.
This module needs no installed packages, because `cleanup` must work without them.
"""

import fcntl
import os
import re
import sys
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from base.environment import ROOT
from tools.grading.running import folders

_PREFIX = "daadkvs-grade-"

_OWN_FOLDERS = re.compile(rf".*?/{_PREFIX}[^/]+(/\d+\.home|(/[^/]+){{0,2}})/?")
"""The part of a path up to the copy of a submission or of a home folder."""


@contextmanager
def scratch_folder(base: str | None = None) -> Iterator[Path]:
    """Create and lock a folder in *base* or the temporary folder, and remove it afterwards, or warn if that fails."""
    folder = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=base)).resolve()
    fd = os.open(folder, os.O_RDONLY)
    try:
        with suppress(OSError):  # If the file system has no locks, `cleanup` leaves the folder alone.
            fcntl.flock(fd, fcntl.LOCK_EX)
            (folder / "checkout").write_bytes(os.fsencode(ROOT))
        yield folder
    finally:
        try:
            folders.remove(folder)
        finally:  # The autograder interrupts a removal that takes too long.
            os.close(fd)
            if os.path.lexists(folder):
                print(f"warning: the temporary folder {folder} could not be removed", file=sys.stderr)


def stable_name(path: str) -> str:
    """Shorten a path in a temporary folder to the part that its user knows, which is the same in every run."""
    return _OWN_FOLDERS.sub("", path, count=1)


def remove_abandoned(bases: Iterable[str]) -> Iterator[Path]:
    """Remove the unused temporary folders of this user and this installation from *bases*, and yield each."""
    for folder in sorted({folder for base in bases for folder in Path(base).glob(f"{_PREFIX}*")}):
        if _is_abandoned(folder):
            folders.remove(folder)
            yield folder


def _is_abandoned(folder: Path) -> bool:
    try:
        fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except OSError:
        return False
    try:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return os.fstat(fd).st_uid == os.geteuid() and (folder / "checkout").read_bytes() == os.fsencode(ROOT)
    except OSError:
        return False
    finally:
        os.close(fd)
