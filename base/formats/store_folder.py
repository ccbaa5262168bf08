"""A server's folder, seen from outside: which files it has, and what may be done while no server has it open.

The master, its agents and the watchdogs use this, and so does a server before it recovers. storage.py describes the
files.

The largest timestamp
---------------------
A new master must start above every stored timestamp, even if DIR/clock is older than a store. So that it need not read
whole stores, a persistent log records the store's largest timestamp at the start and then every `TIMESTAMP_BYTES`.
`largest_timestamp` reads backwards to the last such record. (A separate file would not do: copying a backup over the
folder replaces that file, but leaves newer generations in place.) A store without such records is read whole, until its
server has started once.
"""

import itertools
import os
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from base.formats.delta import largest_timestamp_in
from base.formats.wal import BLOCK_BYTES, Progress, Scan, StorageError
from base.system.display import escape_surrogates
from base.system.files import IN_USE_REMEDY, Lock, check_owner, exists, sync_path

TIMESTAMP_BYTES = 16 << 10
"""How much is logged between two records of the largest timestamp. A smaller store needs none."""


class StoreFiles(NamedTuple):
    """The logs and snapshots in a server's folder."""

    snapshots: dict[int, Path]
    """By generation; only the newest."""
    logs: dict[int, Path]
    """By generation, starting with the newest snapshot's."""
    obsolete: list[Path]
    """Files with a lower number than the newest snapshot, and incomplete snapshots."""
    strays: list[Path]
    """Files that are numbered beyond the store's generations, and whose header doesn't confirm their number."""

    @property
    def first(self) -> int:
        """The generation at which recovery starts."""
        return max(self.snapshots, default=min(self.logs, default=0))

    @property
    def last(self) -> int:
        """The newest generation."""
        return max(self.logs, default=self.first)


def list_files(folder: Path) -> StoreFiles:
    """List the logs and snapshots in *folder*, except those set aside. Raises OSError, StorageError."""
    snapshots: dict[int, Path] = {}
    logs: dict[int, Path] = {}
    obsolete: list[Path] = []
    for path in sorted(folder.iterdir()):
        match = re.fullmatch(r"(snapshot|log)\.(0|[1-9][0-9]*)(\.part)?", path.name)
        if match is None:
            continue
        kind, number, is_partial = match.groups()
        if is_partial:
            obsolete.append(path)
        else:
            (snapshots if kind == "snapshot" else logs)[int(number)] = path
    limit = _last_plausible_generation([*snapshots.items(), *logs.items()])
    strays = [files.pop(number) for files in (snapshots, logs) for number in sorted(files) if number > limit]
    newest = max(snapshots, default=0)
    for files in (snapshots, logs):
        for generation in [generation for generation in files if generation < newest]:
            obsolete.append(files.pop(generation))
    return StoreFiles(snapshots, logs, obsolete, strays)


def _last_plausible_generation(files: list[tuple[int, Path]]) -> int:
    """Return the largest generation that one of these numbered files can really have. Raises OSError, StorageError.

    A file's header normally confirms its number. The generations right after a confirmed one may have lost theirs.
    """
    numbers = {number for number, _ in files}
    if max(numbers, default=0) - min(numbers, default=0) > 1:
        for number, path in sorted(files, reverse=True):
            if Scan(path, part=slice(BLOCK_BYTES)).generation == number:
                return next(last for last in itertools.count(number + 1) if last + 1 not in numbers)
    return max(numbers, default=0)


def cut_batch(folder: Path, batch: int, persistent: bool = False) -> None:
    """Remove a discarded batch if it is the last record in a dead server's log. Raises StorageError.

    The truncation is synced if the store is *persistent*.
    """
    with as_storage_error(folder):
        lock = Lock(folder / "lock")
        try:
            if not lock.acquire():
                raise StorageError(f"{folder}: in use by another process; {IN_USE_REMEDY}")
            cut_final_batch(folder, [batch], persistent)
        finally:
            lock.release()


def cut_final_batch(folder: Path, batches: Collection[int], persistent: bool, progress: Progress | None = None) -> None:
    """Cut the last record of a locked folder's log if it is one of *batches*. Raises OSError, StorageError."""
    # An empty log follows the batch's if the server died while `Storage.discard_batch` was replacing that.
    scans = (Scan(path, 0, progress) for _, path in sorted(list_files(folder).logs.items(), reverse=True))
    last = next((scan for scan in scans if len(scan.records) > 1 or scan.corruptions), None)
    if last is not None and (offset := last.final_batch_offset(batches)) is not None:
        os.truncate(last.path, offset)
    if persistent:  # even without a cut: an earlier process may have died between its cut and its sync
        sync_logs(folder)


def sync_logs(folder: Path) -> None:
    """Sync the logs of a server that appends nothing meanwhile, for example a dead one. Raises StorageError."""
    with as_storage_error(folder), suppress(FileNotFoundError):
        for _, path in sorted(list_files(folder).logs.items(), reverse=True):  # compaction may delete the older ones
            sync_path(path)


def largest_timestamp(stores: Path) -> tuple[int, list[str]]:
    """Return the largest timestamp in all folders of a directory of stores, and the paths that can't be read."""
    largest, unreadable = 0, []
    for folder in sorted(stores.glob("server-*")):
        path = folder
        try:
            check_owner(folder)
            files = list_files(folder)
            for _, path in (*sorted(files.logs.items(), reverse=True), *files.snapshots.items()):
                timestamp, covers_older_files = _largest_timestamp_of(path)
                largest = max(largest, timestamp)
                if covers_older_files:
                    break
        except OSError, StorageError, ValueError, TypeError:
            unreadable.append(escape_surrogates(str(path)))
    return largest, unreadable


def _largest_timestamp_of(path: Path) -> tuple[int, bool]:
    """Return a file's largest timestamp, and whether it has a 'T' record. Only its end is read if it has one."""
    tail = 2 * TIMESTAMP_BYTES
    while True:
        scan = Scan(path, 0, part=slice(-tail, None))
        found = scan.last_timestamp_record()
        if found is not None or tail >= scan.size:
            index, timestamp = found or (0, 0)
            return max([timestamp, *map(largest_timestamp_in, scan.deltas(index))]), found is not None
        tail *= 8


def folder_of(stores: Path, server_id: int) -> Path:
    """Return the folder of one server within the directory of all stores."""
    return stores / f"server-{server_id}"


def holds_store(folder: Path) -> bool:
    """Check whether a server's folder exists and isn't empty. Raises OSError."""
    return exists(folder) and folder.is_dir() and any(folder.iterdir())


@contextmanager
def as_storage_error(folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StorageError(f"{error.filename or folder}: {error.strerror}") from error
