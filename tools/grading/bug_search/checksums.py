"""Recognising the files that an earlier search saved, and that nobody has changed since.

Their folder has a hidden list of all that was ever saved there, in the format of sha256sum.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

CHECKSUMS = ".daadkvs-checksums"


def write_recorded(path: Path, content: bytes) -> None:
    """Write a file, and add it to the list. Raises OSError."""
    if (entry := _entry(path, content)) not in _entries(path.parent):
        with (path.parent / CHECKSUMS).open("ab") as checksums:
            checksums.write(entry + b"\n")
    path.write_bytes(content)


def is_replaceable(path: Path) -> bool:
    """Check whether a path is unused, or holds what `write_recorded` wrote."""
    if not os.path.lexists(path):
        return True
    try:
        return path.is_file() and not path.is_symlink() and _entry(path, path.read_bytes()) in _entries(path.parent)
    except OSError:
        return False


def _entry(path: Path, content: bytes) -> bytes:
    return f"{hashlib.sha256(content).hexdigest()}  {path.name}".encode()


def _entries(folder: Path) -> list[bytes]:
    try:
        return (folder / CHECKSUMS).read_bytes().splitlines()
    except FileNotFoundError:
        return []
