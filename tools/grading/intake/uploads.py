"""Undoes what archiving and uploading do to a program's files. Apply it only to the grader's own copy."""

from __future__ import annotations

import os
import stat
from collections.abc import Collection
from pathlib import Path

from tools.grading.running import folders
from tools.grading.running.view import shebang

_APPLE_DOUBLE = b"\0\5\x16\7"


def remove_mac_metadata(folder: Path) -> None:
    """Remove Finder's `__MACOSX` and tar's `._NAME`, which a build may take for sources. Raises OSError."""
    for name, status in folders.walk(folder):
        path = Path(name)
        if path.name == "__MACOSX" or (stat.S_ISREG(status.st_mode) and _is_apple_double(path)):
            folders.remove(path)


def make_scripts_executable(folder: Path, skipped: Collection[Path] = ()) -> None:
    """Restore the executable bits of scripts, but of none behind a symbolic or hard link. Raises OSError.

    A binary may be from another machine, and a launcher would take an executable one for usable.
    """
    kept = [os.stat(path) for path in skipped]
    for name, status in folders.walk(folder):
        if not stat.S_ISREG(status.st_mode) or status.st_nlink > 1 or status.st_mode & stat.S_IXUSR:
            continue
        is_script = name.endswith(".sh") or shebang(Path(name)) is not None
        if is_script and not any(os.path.samestat(status, other) for other in kept):
            os.chmod(name, status.st_mode & 0o777 | 0o111)


def _is_apple_double(path: Path) -> bool:
    if not path.name.startswith("._"):
        return False
    with path.open("rb") as file:
        return file.read(len(_APPLE_DOUBLE)) == _APPLE_DOUBLE
