"""The one answer to "is this file ours?", for outputs whose names the user didn't choose.

A file is ours if the hidden `LEDGER` in its folder has its name and checksum. Once the user edits it, it is theirs.

An entry is appended before its file is written, and the entry of the earlier file stays. So whenever a run is killed,
the file that is there has an entry. The next run that writes to the folder drops the obsolete ones.
"""

import fcntl
import hashlib
import json
import os
import re
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from io import FileIO
from pathlib import Path

from base.system.files import write_at
from base.system.output_file import is_stream, naming, write_file
from control.output_paths import OutputError, can_write, check_outputs

LEDGER = ".daadkvs-outputs"

_ENTRY = re.compile(rb'^ ?(("(?:[ !#-\[\]-~]|\\["\\bfnrt]|\\u[0-9a-f]{4})+"): "[0-9a-f]{64}")', re.MULTILINE)
"""A name and its SHA-256, as JSON strings on one line. Other text, such as a torn entry, is skipped."""


def users_files(paths: Iterable[Path]) -> list[Path]:
    """Return the paths that hold anything but our own unchanged output. Reads each folder's ledger once."""
    entries = cache(_read_entries)
    return [path for path in paths if os.path.lexists(path) and _entry_of(path) not in entries(path.parent)]


def check_replaceable(paths: Iterable[Path], advice: str) -> None:
    """Raise OutputError unless `write_own` may write these paths. The error ends in "move it, or *advice*"."""
    paths = list(paths)
    if theirs := users_files(paths):
        raise OutputError(f"{theirs[0]}: this is not an unchanged output of Daadkvs; move it, or {advice}")
    check_outputs({path.parent / LEDGER for path in paths if path.parent.is_dir()})


def write_own(path: Path, data: bytes) -> None:
    """Write a file with `write_file`, as our own. It replaces whatever is there, so check first. Raises OSError.

    A stream gets no entry. Nor does a file whose ledger we may not write, which `check_replaceable` rules out.
    """
    if is_stream(path) or not can_write(path.parent / LEDGER):
        write_file(path, data)
        return
    with naming(path):
        _drop_obsolete_entries(path.parent.absolute())
        with _locked_ledger(path.parent) as ledger:
            entry = _entry(path.name, hashlib.sha256(data).hexdigest())
            write_at(ledger.fileno(), b"\n" + entry, ledger.seek(0, os.SEEK_END))
            write_file(path, data)


@contextmanager
def capturing(path: Path) -> Iterator[int]:
    """Yield a descriptor for another process to write to. If the block ends normally, `write_own` its output."""
    with naming(path):
        file = tempfile.TemporaryFile(dir=path.parent, buffering=0)  # noqa: SIM115 - the next line closes it
    with file:
        yield file.fileno()
        with naming(path):
            file.seek(0)
            data = file.readall()
            file.write(b"\n")  # fails if the output was cut short for lack of space
    write_own(path, data)


def _entry(name: str, checksum: str) -> bytes:
    return f'{json.dumps(name)}: "{checksum}"'.encode()


def _entry_of(path: Path) -> bytes | None:
    """Return the entry that would make this file ours, or None if it isn't a readable regular file."""
    if os.path.isfile(path):
        with suppress(OSError), path.open("rb") as file:
            return _entry(path.name, hashlib.file_digest(file, "sha256").hexdigest())
    return None


def _read_entries(folder: Path) -> set[bytes]:
    if os.path.isfile(folder / LEDGER):
        with suppress(OSError):
            return {entry for entry, _ in _ENTRY.findall((folder / LEDGER).read_bytes())}
    return set()


@cache  # once per run and folder is enough
def _drop_obsolete_entries(folder: Path) -> None:
    with _locked_ledger(folder) as ledger:
        found = dict(_ENTRY.findall(ledger.readall()))
        current = {name: _entry_of(folder / json.loads(name)) for name in set(found.values())}
        kept = b"\n".join(entry for entry, name in found.items() if entry == current[name])
        write_at(ledger.fileno(), kept, 0)  # in place, to keep the lock and to need no disk space
        ledger.truncate(len(kept))


@contextmanager
def _locked_ledger(folder: Path) -> Iterator[FileIO]:
    """Open or create a folder's ledger, and keep other runs from changing it. Raises OSError."""
    with FileIO(os.open(folder / LEDGER, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666), "r+") as ledger:
        with suppress(OSError):  # not every file system has locks
            fcntl.flock(ledger, fcntl.LOCK_EX)
        yield ledger
