"""Tell our own earlier outputs from a user's files, in a folder where a tool chooses the file names.

A hidden file in the folder has the checksum of each output. A file that the user has edited since is theirs.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

RECORD = ".daadkvs-outputs"

_UNFINISHED = "unfinished"
"""Stands for the checksum while a file is being written, so that a run that is killed doesn't block the next."""


def is_users_file(path: Path) -> bool:
    """Check whether a path holds anything but our own unchanged output. Raises OSError."""
    return os.path.lexists(path) and _read(path.parent).get(path.name, "") not in (_UNFINISHED, _checksum(path))


@contextmanager
def writing(folder: Path, names: Collection[str]) -> Iterator[None]:
    """Record the files that this block writes in an existing folder as our own. Raises OSError."""
    _update(folder, dict.fromkeys(names, _UNFINISHED))
    try:
        yield
    finally:
        _update(folder, {name: _checksum(folder / name) for name in names})


def _checksum(path: Path) -> str | None:
    if not path.is_file():
        return None
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _read(folder: Path) -> dict[str, str]:
    try:
        return dict(json.loads((folder / RECORD).read_bytes()))
    except (FileNotFoundError, TypeError, ValueError):
        return {}


def _update(folder: Path, checksums: dict[str, str | None]) -> None:
    record = {name: checksum for name, checksum in (_read(folder) | checksums).items() if checksum}
    (folder / RECORD).write_text(json.dumps(record, indent=1) + "\n", "ascii")
