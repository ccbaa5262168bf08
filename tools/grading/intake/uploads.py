"""Undoes what archiving and uploading do to a program's files. Apply it only to the grader's own copy."""

import os
import stat
from collections.abc import Collection, Iterator
from pathlib import Path

from tools.grading.running import folders
from tools.grading.running.software import shebang

_APPLE_DOUBLE = b"\0\5\x16\7"


def remove_mac_metadata(folder: Path) -> None:
    """Remove Finder's `__MACOSX` and tar's `._NAME`, which a build may take for sources. Raises OSError."""
    for name, status in folders.walk(folder):
        path = Path(name)
        if path.name == "__MACOSX" or (stat.S_ISREG(status.st_mode) and _is_apple_double(path)):
            folders.remove(path)


def repair_line_endings(folder: Path) -> None:
    """Turn CRLF into LF in scripts, because the kernel and the shell take a CR for part of a word. Raises OSError."""
    for path, status in _scripts(folder):
        text = path.read_bytes()
        if b"\r\n" in text and b"\0" not in text:  # A script may have an archive appended.
            path.unlink()  # It may be read-only.
            path.write_bytes(text.replace(b"\r\n", b"\n"))
            path.chmod(status.st_mode & 0o777)
            os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def make_scripts_executable(folder: Path, skipped: Collection[Path] = ()) -> None:
    """Restore the executable bits of scripts. Raises OSError.

    A binary may be from another machine, and a launcher would take an executable one for usable.
    """
    kept = [os.stat(path) for path in skipped]
    for path, status in _scripts(folder):
        if not status.st_mode & stat.S_IXUSR and not any(os.path.samestat(status, other) for other in kept):
            path.chmod(status.st_mode & 0o777 | 0o111)


def _scripts(folder: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the scripts below a folder, but none behind a symbolic or hard link, which may lead out of the copy."""
    for name, status in folders.walk(folder):
        is_own_file = stat.S_ISREG(status.st_mode) and status.st_nlink == 1
        if is_own_file and (name.endswith((".sh", ".bash")) or shebang(Path(name)) is not None):
            yield Path(name), status


def _is_apple_double(path: Path) -> bool:
    return path.name.startswith("._") and folders.head(path, len(_APPLE_DOUBLE)) == _APPLE_DOUBLE
