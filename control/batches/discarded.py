"""The master's records of discarded batches that may still be in a dead server's log.

The master normally cuts such a batch from the log at once. If it can't, as when the host is lost, it records the batch
before it reports any of its puts as failed. The server makes the cut at its next start, and only then is the record
removed. With --data-dir, that may be in a later run, so each record is also an empty file DIR/discarded-ID-BATCH.

A stale record is harmless: a server cuts only the last record of its log, and only if that has the batch's id. No new
batch gets a recorded id. The ids don't raise the clock, which a single absurd file name could then exhaust.
"""

import os
import re
import stat
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from base.formats.validation import MAX_NUMBER
from base.formats.wal import StorageError
from base.system.files import remove, sync_folder, trusted_owners, write_synced
from control.data_directory import DataDirectory

_NAME = "discarded-(0|[1-9][0-9]*)-([1-9][0-9]*)"


class DiscardedBatches:
    """The batches that each server must cut from its log when it starts."""

    def __init__(self, data: DataDirectory | None, warn: Callable[[str], None]) -> None:
        """Load the records of earlier runs. *warn* is called if a new one can't be saved."""
        self._data = data
        self._warn = warn
        self._by_server: defaultdict[int, set[int]] = defaultdict(set)
        for file in data.path.glob("discarded-*") if data else ():
            with suppress(FileNotFoundError):
                if (match := re.fullmatch(_NAME, file.name)) and int(match[2]) <= MAX_NUMBER and _is_record(file):
                    self._by_server[int(match[1])].add(int(match[2]))
        self.earlier_ids = {batch_id for batch_ids in self._by_server.values() for batch_id in batch_ids}
        """The ids that earlier runs recorded. Without DIR/clock, the clock could issue them again."""

    def of(self, server_id: int) -> tuple[int, ...]:
        """Return the ids of the batches that a server must cut."""
        return tuple(self._by_server.get(server_id, ()))

    def add(self, server_id: int, batch_id: int) -> None:
        """Durably record a batch. Doing so twice is harmless."""
        self._by_server[server_id].add(batch_id)
        if self._data is not None:
            file = _file_of(self._data, server_id, batch_id)
            try:
                self._data.check_present()
                _create(file)
            except (OSError, StorageError) as error:
                reason = error.strerror if isinstance(error, OSError) else error
                self._warn(f"{file}: {reason}; in a later run, server {server_id} may have puts that failed")

    def clear(self, server_id: int) -> None:
        """Remove the records of a server that has recovered its store."""
        for batch_id in self._by_server.pop(server_id, ()):
            if self._data is not None:
                remove(_file_of(self._data, server_id, batch_id))


def _file_of(data: DataDirectory, server_id: int, batch_id: int) -> Path:
    return data.path / f"discarded-{server_id}-{batch_id}"


def _is_record(file: Path) -> bool:
    """Check that a file is empty and trusted. Another user's could name a committed batch. Raises OSError."""
    status = file.lstat()
    return stat.S_ISREG(status.st_mode) and status.st_size == 0 and status.st_uid in trusted_owners(file)


def _create(file: Path) -> None:
    """Raises OSError, StorageError."""
    write_synced(file, os.O_WRONLY | os.O_CREAT, b"")
    if not _is_record(file):
        raise StorageError("another file has this name")
    sync_folder(file.parent)
