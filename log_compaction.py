"""Generations: the log that is open, the snapshot that is written beside it, and how one generation follows another.

May live here: when and how a log is replaced. May not: how a folder is read at a start (storage.py), the format of
records (formats/wal.py), what a delta means (model.py), sockets, threads. The snapshot is given to an executor;
server.py hands in one that has a thread.

Compaction
----------
When the files have outgrown the live data, log.G+1 is begun, and all that the replica holds at this moment is written
to snapshot.G+1, while appends go on. The snapshot needs no lock, since the writes that the replica holds never change:
a list of them is a copy of the store. Once the snapshot is complete, it gets its final name, and the older generation
is deleted. (Compare Bitcask's merge, and Redis's rewrite of its log, which gets its copy by a fork.)

The list is made before an append, so it never has the last record of the log, which `storage.cut_group` may take back.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, Protocol

import msgpack

from formats.wal import (
    Progress,
    RecordFile,
    StorageError,
    begin_file,
    file_header,
    remove,
    sync_folder,
    sync_path,
)

if TYPE_CHECKING:
    from concurrent.futures import Executor, Future  # the master, which must start fast, has no use for them


SLACK_BYTES = 512 << 10
"""By how much the files may exceed one and a half times the live data before a compaction begins."""
SYNC_BYTES = 4 << 20
"""How much of a snapshot is written before that is brought to stable storage."""


class Source(Protocol):
    """Where the content of a snapshot comes from: the model."""

    live_bytes: int

    def snapshot(self) -> Iterator[bytes]:
        """Deltas with all that is held now. Another thread may go through them while the source changes."""


class Files(NamedTuple):
    """The files in a server's folder that hold records."""

    snapshots: dict[int, Path]
    """By generation; the newest only."""
    logs: dict[int, Path]
    """By generation; from that of the newest snapshot on."""
    older: list[Path]
    """What the newest snapshot has made superfluous, and snapshots that are not complete."""

    @property
    def first(self) -> int:
        """The generation with which reading begins."""
        return max(self.snapshots, default=min(self.logs, default=0))

    @property
    def last(self) -> int:
        """The newest generation."""
        return max(self.logs, default=self.first)


def list_files(folder: Path) -> Files:
    """All files in *folder* that hold records, except those that were set aside. Raises OSError."""
    snapshots: dict[int, Path] = {}
    logs: dict[int, Path] = {}
    older: list[Path] = []
    for path in sorted(folder.iterdir()):
        match = re.fullmatch(r"(snapshot|log)\.(\d+)(\.part)?", path.name)
        if match is None:
            continue
        if match[3]:
            older.append(path)
        else:
            (snapshots if match[1] == "snapshot" else logs)[int(match[2])] = path
    newest = max(snapshots, default=0)
    for files in (snapshots, logs):
        for generation in [generation for generation in files if generation < newest]:
            older.append(files.pop(generation))
    return Files(snapshots, logs, older)


class Generations:
    """The files that a server appends to. Not safe to use from two threads at once, except for `log.sync`."""

    def __init__(
        self,
        folder: Path,
        lineage: int,
        syncs: bool,
        kept: bool,
        start_executor: Callable[[], Executor] | None,
        progress: Progress,
    ) -> None:
        """*syncs*: whether nothing is relied on before it is on stable storage; *kept*: whether the store outlives the
        run. *start_executor* as in `Storage`.
        """
        self._folder = folder
        self._syncs = syncs
        self._syncs_snapshots = syncs or kept
        self._start_executor = start_executor
        self._progress = progress
        self.number = 0
        """The newest generation."""
        self.lineage = lineage
        self._log: RecordFile | None = None
        self._snapshot: Future[None] | None = None  # the one that was begun last
        self._resting_bytes = 0  # in files other than the open log and the snapshot in progress
        self._retry_at = 0

    @property
    def log(self) -> RecordFile:
        """The open log. There is one after `go_on` or `begin`."""
        assert self._log is not None
        return self._log

    def total_bytes(self) -> int:
        """The size of all files, except for a snapshot in progress."""
        return self._resting_bytes + self.log.size

    def go_on(self, size: int, resting: list[Path], cleared: bool) -> None:
        """Go on with the newest log, of *size* bytes, behind the files *resting*. Raises StorageError, OSError.

        *cleared*: whether files will be removed because of what *resting* has. All that is relied on is synced, since
        the process before this one may have ended before it did that.
        """
        self._log = RecordFile(self._folder / f"log.{self.number}", size)
        self._resting_bytes = sum(path.stat().st_size for path in resting)
        if size == 0:
            before = resting[-1].stat().st_size if resting and resting[-1].name.startswith("log") else 0
            self._log.append(b"H", file_header("log", self.number, self.lineage, before))
        if self._syncs:
            self._log.sync()
        if self._syncs or (self._syncs_snapshots and cleared):
            for path in resting:
                sync_path(path)
                self._progress.advance(path.stat().st_size)
            sync_folder(self._folder)

    def begin(self, source: Source) -> None:
        """Begin a new generation, and write its snapshot now. Raises StorageError, OSError; then nothing has changed.

        If it succeeds, no older file is needed any more; none has been removed.
        """
        log = self._new_log()
        try:
            self._write_snapshot(self.number + 1, source.snapshot())
        except (StorageError, OSError):
            log.discard()
            raise
        self._switch_to(log)

    def renew(self, source: Source) -> None:
        """Replace a log whose sync has failed. Raises StorageError, OSError; then nothing has changed."""
        self._wait_for_snapshot()
        self.begin(source)
        self._remove_outdated()
        sync_folder(self._folder)  # the old log may have a record that was refused

    def compact(self, source: Source) -> None:
        """Begin a new generation if the files have outgrown the live data. Its snapshot is written in the background.

        *source* must not have yet what is appended next. If there is no room for a log or a snapshot, the older files
        stay, and a later append tries again. Raises StorageError if the log could not be synced.
        """
        if self._snapshot is not None and not self._snapshot.done():
            return
        total = self.total_bytes()
        if total < max(source.live_bytes * 3 // 2 + SLACK_BYTES, self._retry_at):
            return
        self._retry_at = total + SLACK_BYTES  # unless the snapshot is completed
        try:
            if self._syncs:
                self.log.sync()  # before the next log records how long this one is
            self.log.cut_tail()
            self._switch_to(self._new_log())
            self._resting_bytes = total
            self._snapshot = self._in_background(self._replace_older, self.number, source.snapshot())
        except (StorageError, OSError):
            if self.log.failure is not None:
                raise StorageError(self.log.failure) from None

    def _in_background(self, do: Callable[..., None], *arguments: object) -> Future[None] | None:
        """Have an executor do something. Without one, or without room for its thread, do it now."""
        try:
            executor = self._start_executor() if self._start_executor is not None else None
        except (RuntimeError, MemoryError):
            executor = None
        if executor is not None:
            return executor.submit(do, *arguments)
        do(*arguments)
        return None

    def _new_log(self) -> RecordFile:
        """The next log, whose name is on stable storage as well where that matters. Raises StorageError, OSError."""
        generation = self.number + 1
        header = file_header("log", generation, self.lineage, self._log.size if self._log is not None else 0)
        log = begin_file(self._folder / f"log.{generation}", header, self._syncs)
        try:
            if self._syncs:
                sync_folder(self._folder)
        except OSError:
            log.discard()
            raise
        return log

    def _switch_to(self, log: RecordFile) -> None:
        if self._log is not None:
            self._log.close()
        self._log = log
        self.number += 1

    def _replace_older(self, generation: int, deltas: Iterator[bytes]) -> None:
        """Write a snapshot, and delete what it makes superfluous. Raises StorageError, OSError."""
        self._write_snapshot(generation, deltas)
        self._remove_outdated()

    def _write_snapshot(self, generation: int, deltas: Iterator[bytes]) -> None:
        """Write a snapshot, and then give it its name. Raises StorageError, OSError; then nothing is left of it."""
        path, part = self._folder / f"snapshot.{generation}", self._folder / f"snapshot.{generation}.part"
        try:
            part.unlink(missing_ok=True)
            with closing(begin_file(part, file_header("snapshot", generation, self.lineage))) as file:
                count = 0
                for delta in deltas:
                    file.append(b"D", delta)
                    count += 1
                    if self._syncs_snapshots and file.size - file.synced >= SYNC_BYTES:
                        file.sync()
                    self._progress.advance(len(delta))
                file.append(b"E", msgpack.packb(count))
                if self._syncs_snapshots:
                    file.sync()
            part.rename(path)
            if self._syncs_snapshots:
                sync_folder(self._folder)
        except (StorageError, OSError):
            remove(part)
            remove(path)
            raise
        self._resting_bytes, self._retry_at = file.size, 0

    def _remove_outdated(self) -> None:
        for path in list_files(self._folder).older:
            path.unlink(missing_ok=True)

    def _wait_for_snapshot(self) -> None:
        if self._snapshot is not None:
            self._snapshot.exception()

    def close(self) -> None:
        """Close the files. Waits for a snapshot that is being written."""
        self._wait_for_snapshot()
        if self._log is not None:
            self._log.close()
