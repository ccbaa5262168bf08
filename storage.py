"""One replica's data on disk: a write-ahead log, snapshots, compaction and crash recovery.

`Storage` recovers a server's folder and appends to its log. `Generations` compacts it. The records
(base/formats/wal.py) hold deltas, which only the model interprets. base/formats/store_folder.py has what other
processes may do with the folder.

Files
-----
    server-ID/lock              locked while a server uses the folder; non-empty once there has been a log
    server-ID/snapshot.G        the whole store at the moment log.G was created; absent for G = 0
    server-ID/log.G             the changes since then, in order
    server-ID/snapshot.G.part   a snapshot that is being written
    server-ID/NAME.damaged-I    a file that incarnation I set aside: it is corrupt, or has writes that the store lacks

G is the *generation*, and counts from 0. A persistent store also locks the folder itself, in case `lock` is deleted.

Compaction
----------
When an append would take the files beyond 1.5 times the live data plus `SLACK_BYTES`, the server first starts log.G+1
and lists the writes that it holds. Writes are immutable, so that list is a copy of the store, and another thread can
write it to snapshot.G+1 without a lock while appends continue. The finished snapshot is renamed into place, and the
previous generation is deleted. (Compare Bitcask's merge, and Redis's log rewrite, which gets its copy by forking.)
Because the list is made before the append, it never contains the log's last record, which may be a batch that is
later discarded.

The model estimates the live data from keys and values alone. Whatever the last snapshot really needed beyond that
estimate, mostly for vector clocks, is added to it. So however wrong the estimate is, the files of a compacted store are
below the threshold.

If the process exits before the snapshot is complete, the next start compacts before it serves requests. Otherwise a
series of short runs would never finish a compaction.

Compaction needs free space before it frees any. So on a nearly full disk, appends wait for the snapshot, and a batch
that would use up the space for the next snapshot is refused. The master then sends its puts one at a time.

Power loss
----------
With fsync "always" or "interval", everything reaches stable storage before anything depends on it: the end of a log
before the next log and its directory entry; a snapshot and its entry before older files are deleted; new directories
in their parents; and at startup, all that was read. With "never", a persistent store still syncs its snapshots, so that
compaction can't endanger data that the kernel wrote long ago. (So does Redis with "appendfsync no".) It also syncs the
removal of a discarded batch. The batch's dots are used again, so if its record came back, a dot would name two writes.

After a failed fsync, the kernel may have dropped the dirty pages, and the next fsync would succeed anyway. That log is
never trusted again: nothing is acknowledged until `renew` has put a new log and a full snapshot on stable storage.
(PostgreSQL aborts and replays its log instead; here, memory is the better copy.) `renew` runs under the replica's lock,
which delays no append that could otherwise have been acknowledged. If the fsync of a dead server's log fails, the
master has the next start rewrite the store, from what the page cache still holds (control/launcher.py).

Recovery
--------
Recovery reads the newest snapshot, and then all logs from that generation on. An empty folder gives an empty replica.
If the log ends in a batch that the master has discarded (control/batches/discarded.py), that is cut off first.

Two things are normal after a crash:

- A log ends in a *torn* record, beyond the size that the next log (if any) recorded for it. The record was never
  acknowledged. It is ignored, and truncated before the next append.
- A log has no complete header, because it was just being created. This can't be the reason if something exists that is
  written after that header: the mark in the lock file for log.0, snapshot.G for log.G, or a later log. Such a log
  has recorded no size, so the previous log may be torn.

Anything else is *corruption*: a wrong checksum, an unreadable block, a missing or truncated file, a snapshot without
its end, or a file from another generation or store. So are zeros in place of the last record: some file systems leave
them after a power loss, but they could equally be a lost record. Corruption is reported with file and offset, the file
is set aside, and a new generation starts. Every readable record is kept, but no stored context is trusted, since it
might cover lost writes. The peers then resend whatever is missing.

A *stray* file, such as a copy named log.20260131, is treated as corrupt too, but its number counts for nothing.

Files of an older format are upgraded by an ordinary compaction at the start, so a crash during it loses nothing. If it
fails, the server still answers gets, and tries again before each append.

Recovery takes time in proportion to the data, so it advances a `Progress` every few MiB. Only the fsync of a recovered
file shows no progress. It covers about the last second of writes with "interval", or half a minute with "never".

Files that are put back
-----------------------
A file is *obsolete* if a snapshot has a higher number. That doesn't prove that the snapshot has its writes: the file
may have been missing when the snapshot was written, and the user may have put it back since. So no log or snapshot is
deleted or overwritten because of its number alone.

A start deletes an obsolete file only if the recovered store covers all its writes, as it does after a crash in a
compaction. A persistent store is synced first, since a peer may just have resent them. A file with other writes is set
aside with a warning. It isn't merged, because an old log can end in a refused put or a discarded batch. (Only the
repair of corruption takes that risk.) The rename needs no sync: if it is lost, the next start repeats it. A partial
snapshot is deleted unread, since it has not replaced any file yet.

A running server deletes and overwrites only its *own* files: those that it has recovered or created. It leaves any
other file for the next start to check. If such a file has a name that the next generation needs, that compaction fails
like any other, and the current log continues. Ownership is by name, so this doesn't make changes during a run safe.
"""

import errno
import itertools
import os
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import Executor, Future
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import NamedTuple, Protocol

import msgpack

from base.formats.store_folder import TIMESTAMP_BYTES, StoreFiles, as_storage_error, cut_final_batch, list_files
from base.formats.wal import (
    Progress,
    RecordFile,
    RecordKind,
    Scan,
    StorageError,
    UncertainAppendError,
    batch_body,
    create_file,
    file_header,
    timestamp_body,
)
from base.system.display import escape_surrogates
from base.system.files import (
    IN_USE_REMEDY,
    FolderLock,
    Lock,
    check_owner,
    has_free_space,
    make_folder,
    remove,
    sync_folder,
    sync_path,
)

SYNC_SECONDS = 1.0
"""The time between two syncs of the log with `--fsync interval`."""

SLACK_BYTES = 512 << 10
"""How far the files may exceed 1.5 times the live data before a compaction starts."""

SYNC_BYTES = 4 << 20
"""How much of a snapshot is written between two fsyncs."""


class SnapshotSource(Protocol):
    """What storage needs from the model."""

    @property
    def live_bytes(self) -> int: ...

    @property
    def largest_timestamp(self) -> int: ...

    def snapshot(self) -> Iterator[bytes]:
        """Return the current store as deltas, which another thread may consume while the model changes."""

    def covers(self, delta: bytes) -> bool:
        """Check whether the store holds, or has superseded, every write of a delta."""


class Recovery(NamedTuple):
    """What was found on disk."""

    deltas: Iterator[bytes]
    """To be applied in this order, before `Storage.start`."""
    corruptions: list[str]
    """One message per corruption, with file and offset. If there is any, trust no context."""


class _StartPlan(NamedTuple):
    """What `start` does with the files that `recover` has read."""

    log_size: int | None
    """The offset at which the newest log continues, or None if corruption requires a new generation."""
    sealed: dict[Path, int]
    """The snapshot and the logs that precede the continued log, each with its size without a torn record."""
    obsolete: list[Path]
    """Files to delete, if they are intact and the store covers their writes."""
    corrupt: list[Path]
    """Files to set aside."""
    warnings: list[str]
    """Each corruption, and what is done about it."""

    @property
    def compaction_unfinished(self) -> bool:
        return any(path.stem == "log" for path in self.sealed)


class Storage:
    """One server's folder. Only `sync` is thread-safe."""

    def __init__(
        self,
        folder: Path,
        incarnation: int,
        fsync: str = "never",
        lock_wait: float = 0.0,
        persistent: bool = False,
        start_executor: Callable[[], Executor] | None = None,
        progress: Progress | None = None,
    ) -> None:
        """Create the folder if necessary, and lock it. Raises StorageError.

        *fsync* says when the log is flushed: "always" (before each acknowledgement), "interval" (by `sync`) or "never".
        *lock_wait* is how many seconds to wait for a process that still holds the folder. *persistent* says whether the
        store outlives the run.

        *start_executor* provides the thread for each snapshot. If it is None, or raises RuntimeError or MemoryError,
        the snapshot is written synchronously.
        """
        self._folder = folder
        self._incarnation = incarnation
        self._fsync = fsync
        self._persistent = persistent
        self._progress = progress or Progress()
        self._generations = Generations(
            folder, incarnation, fsync != "never", persistent, start_executor, self._progress
        )
        self._plan: _StartPlan
        self._timestamp_at = (-1, 0)  # the generation and the offset of the last 'T' record
        with as_storage_error(folder), ExitStack() as on_failure:
            make_folder(folder, fsync != "never")
            check_owner(folder)
            self._lock = (FolderLock if persistent else Lock)(folder / "lock")
            on_failure.callback(self._lock.release)
            if not self._lock.acquire(lock_wait):
                raise StorageError(f"{folder}: in use by another process; {IN_USE_REMEDY}")
            on_failure.pop_all()

    # -- recovery ------------------------------------------------------------------------------------------

    def recover(self, discarded_batches: Collection[int] = ()) -> Recovery:
        """Cut a discarded batch from the end of the log, and then read and verify the files. Raises StorageError."""
        with as_storage_error(self._folder):
            if discarded_batches:
                cut_final_batch(self._folder, discarded_batches, self._persistent, self._progress)
            return self._recover()

    def _recover(self) -> Recovery:
        files = list_files(self._folder)
        scans, missing = self._scan_logs(files)
        if files.snapshots:
            scans.insert(0, Scan(files.snapshots[files.first], progress=self._progress))
        elif files.first > 0:
            missing.append(f"{self._folder}: snapshot.{files.first} or log.{files.first - 1} is missing")
        elif not files.logs and self._lock.is_marked():
            missing.append(f"{self._folder}: log.0 and all other files are missing")
        lineage = next((scan.lineage for scan in scans if scan.lineage), self._incarnation)
        for scan in scans:
            scan.require_identity(int(scan.path.suffix[1:]), lineage)
        invalid = [f"{path}: not one of this store's files, although it is named like one" for path in files.strays]
        invalid += [message for scan in scans for message in scan.corruptions]
        corruptions = [escape_surrogates(message) for message in missing + invalid]
        if corruptions:  # the leftovers of an interrupted compaction may fill the gaps
            scans += [Scan(path, progress=self._progress) for path in files.obsolete]
            corrupt = [scan.path for scan in scans if scan.corruptions and scan.path.suffix != ".part"]
            obsolete = [scan.path for scan in scans if scan.path not in corrupt]
            scans += [Scan(path, progress=self._progress) for path in files.strays]
            remedy = "lost writes will be fetched from servers that have them"
            warnings = [f"{message}; {remedy}" for message in missing]
            warnings += [f"{message}; the file is set aside, and {remedy}" for message in invalid]
            self._plan = _StartPlan(None, {}, obsolete, corrupt + files.strays, warnings)
        else:
            log_size = scans[-1].end if scans else 0
            self._plan = _StartPlan(log_size, {scan.path: scan.end for scan in scans[:-1]}, files.obsolete, [], [])
        self._generations.restore(files.last, lineage, scans)
        return Recovery((delta for scan in scans for delta in scan.deltas()), corruptions)

    def _scan_logs(self, files: StoreFiles) -> tuple[list[Scan], list[str]]:
        """Return the scanned logs in order, and a message for each gap. Raises OSError, StorageError."""
        scans: list[Scan] = []
        min_size: int | None = 0  # as recorded by the following log; the last log may end anywhere
        for generation, path in sorted(files.logs.items(), reverse=True):
            scan = Scan(path, min_size, self._progress)
            if self._had_header(generation, files):
                scan.require_header()
            scans.insert(0, scan)
            if generation - 1 not in files.logs:
                min_size = None
            elif scan.records or scan.corruptions:  # else it was just being created
                min_size = scan.previous_log_size
        present = [files.first - 1, *sorted(files.logs), files.last + 1] if files.snapshots or files.logs else []
        gaps = [(before + 1, after - 1) for before, after in itertools.pairwise(present) if after - before > 1]
        return scans, [
            f"{self._folder}: log.{first} " + ("is missing" if first == last else f"to log.{last} are missing")
            for first, last in gaps
        ]

    def _had_header(self, generation: int, files: StoreFiles) -> bool:
        """Check whether something exists that is only written after the header of this generation's log."""
        return generation < files.last or generation in files.snapshots or (generation == 0 and self._lock.is_marked())

    def start(self, source: SnapshotSource, rewrite: bool = False) -> list[str]:
        """Open the log for appends, once the recovered deltas have been applied to *source*. Raises StorageError.

        With *rewrite*, the recovered files are replaced by a new generation, or else the start fails.
        Return the warnings for the user, about files that are missing or have been set aside.
        """
        plan = self._plan
        with as_storage_error(self._folder):
            if plan.log_size is None:
                self._generations.advance(source)
                warnings = self._clear_obsolete(source)
                for path in plan.corrupt:
                    self._set_aside(path)
            else:
                self._generations.resume(plan.log_size, plan.sealed, bool(plan.obsolete))
                if rewrite:  # first, because an obsolete file may have the only durable copy of a write
                    self._generations.compact_now(source)
                warnings = self._clear_obsolete(source)
                if (plan.compaction_unfinished and not rewrite) or self._generations.has_old_format:
                    with suppress(StorageError, OSError):  # a server on a full disk can still answer gets
                        self._generations.compact_now(source)
            self._lock.mark()
        with suppress(StorageError):
            self._log_timestamp(source, sync=self._fsync != "never")
        return [escape_surrogates(warning) for warning in plan.warnings + warnings]

    def _clear_obsolete(self, source: SnapshotSource) -> list[str]:
        """Delete or set aside the obsolete files. Return a warning for each that has writes which *source* lacks."""
        warnings = []
        for path in self._plan.obsolete:
            if path.suffix == ".part":
                remove(path)
                continue
            scan = Scan(path, 0, self._progress)
            if not all(map(source.covers, scan.deltas())):
                kept = self._set_aside(path)
                warnings.append(
                    f"{path}: has writes that aren't in the store, and aren't served; the file is set aside as "
                    f"{kept.name}; to get them back, copy it between runs to "
                    f"{self._folder.parent}/server-ID/{path.name} with an unused ID, join both servers and stabilize; "
                    "that can also bring back a put that had failed"
                )
            elif scan.corruptions:
                self._set_aside(path)
            else:
                remove(path)
        return warnings

    def _set_aside(self, path: Path) -> Path:
        return path.rename(path.with_name(f"{path.name}.damaged-{self._incarnation}"))

    # -- appending -----------------------------------------------------------------------------------------

    def append(self, delta: bytes, source: SnapshotSource, batch: int | None = None) -> None:
        """Log a delta so that it survives a crash of this process, and with fsync "always" a power loss too.

        *source* must not contain the delta yet, because a snapshot of it may be taken. A *batch* number lets
        `cut_batch` remove the delta after a crash. Raises StorageError, with nothing appended unless it is an
        UncertainAppendError.
        """
        if self._persistent and self._generations.log.is_detached():
            raise StorageError(f"{self._generations.log.path}: deleted or moved while the server was running")
        self.renew(source)
        self._generations.make_space(source, len(delta))
        if batch is not None and self._generations.would_block_compaction(source, len(delta)):
            raise StorageError(f"{self._generations.log.path}: {os.strerror(errno.ENOSPC)}")
        self._log_timestamp(source)
        kind, body = (RecordKind.DELTA, delta) if batch is None else (RecordKind.BATCH, batch_body(batch, delta))
        log = self._generations.log
        try:
            log.append(kind, body, self._fsync == "always")
        except StorageError as error:
            if log.has_unsynced_leftover:  # it stays until `renew` succeeds
                raise UncertainAppendError(str(error)) from error
            raise

    def _log_timestamp(self, source: SnapshotSource, sync: bool = False) -> None:
        """Record the largest timestamp of *source*, if that is due. Raises StorageError."""
        generations, log = self._generations, self._generations.log
        if not self._persistent or generations.has_old_format or generations.total_bytes() < TIMESTAMP_BYTES:
            return
        generation, offset = self._timestamp_at
        if generation != generations.number or log.size - offset >= TIMESTAMP_BYTES:
            log.append(RecordKind.TIMESTAMP, timestamp_body(source.largest_timestamp), sync)
            self._timestamp_at = generations.number, log.size

    def discard_batch(self, source: SnapshotSource) -> None:
        """Remove the batch that was appended last, and that *source* does not contain.

        If the log can't be truncated, it is replaced by a snapshot of *source*. Raises StorageError if that fails too.
        """
        log = self._generations.log
        try:
            log.remove_last()
            if self._persistent or self._fsync != "never":
                log.sync()
        except StorageError, OSError:
            with as_storage_error(self._folder):
                self._generations.compact_now(source)

    def renew(self, source: SnapshotSource) -> None:
        """Write all of *source* as a new generation if the log must not be continued. Raises StorageError.

        That is so for an older format, and after a failed fsync, when it is unknown how much of the log is on stable
        storage. Appends fail until this succeeds.
        """
        if self._generations.log.failure is None and not self._generations.has_old_format:
            return
        try:
            with as_storage_error(self._folder):
                self._generations.compact_now(source)
        except StorageError as error:
            if not self._generations.has_old_format:
                raise
            raise StorageError(
                f"{error}; {self._folder} has the format of an earlier release, "
                "and its upgrade needs space for a second copy of the store"
            ) from error

    def sync(self) -> None:
        """Fsync the log. Raises StorageError, after which `renew` is required."""
        self._generations.log.sync()

    def close(self) -> None:
        """Wait for a snapshot in progress, close the files and unlock the folder."""
        self._generations.close()
        self._lock.release()


# -- compaction ----------------------------------------------------------------------------------------------


class Generations:
    """The open log, and its replacement by a snapshot and a new log. Only `log.sync` is thread-safe."""

    def __init__(
        self,
        folder: Path,
        lineage: int,
        durable: bool,
        persistent: bool,
        start_executor: Callable[[], Executor] | None,
        progress: Progress,
    ) -> None:
        """Use *folder*, syncing every step if *durable*. The other arguments are those of `Storage`."""
        self._folder = folder
        self._durable = durable
        self._syncs_snapshots = durable or persistent
        self._start_executor = start_executor
        self._progress = progress
        self.number = 0
        """The newest generation."""
        self.lineage = lineage
        self.has_old_format = False
        self.underestimate = 0
        """How much larger the last snapshot was than the model had estimated, in bytes."""
        self._log: RecordFile | None = None
        self._snapshot: Future[None] | None = None  # the most recent one
        self._own_files: set[Path] = set()  # recovered or created by this process, and not deleted yet
        self._sealed_bytes = 0  # in files other than the open log and the snapshot in progress
        self._retry_at = 0

    @property
    def log(self) -> RecordFile:
        """The open log, available after `resume` or `advance`."""
        assert self._log is not None
        return self._log

    def total_bytes(self) -> int:
        """Return the size of all files, excluding a snapshot in progress."""
        return self._sealed_bytes + self.log.size

    def _live_bytes(self, source: SnapshotSource) -> int:
        """Return the expected size of a snapshot."""
        return source.live_bytes + self.underestimate

    def restore(self, number: int, lineage: int, scans: list[Scan]) -> None:
        """Continue from the generation *number* that recovery has found. *scans* begins with its snapshot, if any."""
        self.number = number
        self.lineage = lineage
        self.has_old_format = any(scan.has_old_format for scan in scans)
        self.underestimate = scans[0].underestimate if scans else 0

    def resume(self, size: int, sealed: dict[Path, int], removes_files: bool) -> None:
        """Continue the newest log at offset *size*, after the *sealed* files. Raises StorageError, OSError.

        *removes_files* says whether the caller will delete files whose writes are in the log or in *sealed*. The
        previous process may have died before syncing, so everything that we depend on is synced here.
        """
        self._log = RecordFile(self._folder / f"log.{self.number}", size)
        self._own_files = {*sealed, self._log.path}
        self._sealed_bytes = sum(sealed.values())
        if size == 0:
            previous_size = sealed.get(self._folder / f"log.{self.number - 1}", 0)
            self._log.append(RecordKind.FILE_HEADER, file_header("log", self.number, self.lineage, previous_size))
        if self._durable or (self._syncs_snapshots and removes_files):
            self._log.sync()
            for path in sealed:
                sync_path(path)
                self._progress.advance(path.stat().st_size)
            sync_folder(self._folder)

    def advance(self, source: SnapshotSource) -> None:
        """Start a new generation and write its snapshot synchronously. Older files become obsolete, but remain.

        Raises StorageError or OSError, with nothing changed.
        """
        log = self._new_log()
        try:
            self._write_snapshot(self.number + 1, source.snapshot(), source.live_bytes)
        except StorageError, OSError:
            log.close()
            self._abandon(log.path)
            raise
        self._switch_to(log)
        self.has_old_format = False

    def compact_now(self, source: SnapshotSource) -> None:
        """Replace our own files by a new generation synchronously. Raises StorageError, OSError."""
        self._wait_for_snapshot()
        self.advance(source)
        self._remove_obsolete()
        sync_folder(self._folder)  # the old log may have a record that was refused

    def make_space(self, source: SnapshotSource, incoming: int) -> None:
        """Prepare for an append of *incoming* bytes, by starting a compaction or waiting for one if necessary.

        Raises StorageError if the log could not be synced.
        """
        self._yield_to_snapshot(source, incoming)
        has_garbage = self.total_bytes() - self._live_bytes(source) > SLACK_BYTES // 4  # enough to be worth a rewrite
        if has_garbage and self._reaches_threshold(source, incoming) and not self._is_compacting():
            self._retry_at = self.total_bytes() + incoming + SLACK_BYTES  # reset if the snapshot succeeds
            self._start_compaction(source)
            self._yield_to_snapshot(source, incoming)

    def would_block_compaction(self, source: SnapshotSource, incoming: int) -> bool:
        """Check whether an append would make a compaction due, yet might leave no space for its snapshot."""
        next_snapshot = self._live_bytes(source) + incoming
        return self._reaches_threshold(source, incoming) and not has_free_space(self._folder, incoming + next_snapshot)

    def _reaches_threshold(self, source: SnapshotSource, incoming: int) -> bool:
        return self.total_bytes() + incoming >= max(self._live_bytes(source) * 3 // 2 + SLACK_BYTES, self._retry_at)

    def _is_compacting(self) -> bool:
        return self._snapshot is not None and not self._snapshot.done()

    def _yield_to_snapshot(self, source: SnapshotSource, incoming: int) -> None:
        """Wait for the compaction in progress if an append could take the disk space that it needs."""
        needed = self._live_bytes(source) + 2 * incoming + SLACK_BYTES
        if self._is_compacting() and not has_free_space(self._folder, needed):
            self._wait_for_snapshot()

    def _start_compaction(self, source: SnapshotSource) -> None:
        """Start a new log, and write its snapshot in the background. After a failure, a later append tries again."""
        total = self.total_bytes()
        try:
            if self._durable:
                self.log.sync()  # before the next log records how long this one is
            self.log.truncate_tail()
            self._switch_to(self._new_log())
            self._sealed_bytes = total
            self._snapshot = self._in_background(
                self._finish_compaction, self.number, source.snapshot(), source.live_bytes
            )
        except StorageError, OSError:
            if self.log.failure is not None:
                raise StorageError(self.log.failure) from None

    def _in_background(self, task: Callable[..., None], *arguments: object) -> Future[None] | None:
        """Run a task in an executor, or synchronously if none can be started."""
        try:
            executor = self._start_executor() if self._start_executor is not None else None
        except RuntimeError, MemoryError:
            executor = None
        if executor is not None:
            return executor.submit(task, *arguments)
        task(*arguments)
        return None

    def _new_log(self) -> RecordFile:
        """Create the next generation's log. Raises StorageError, OSError."""
        generation = self.number + 1
        header = file_header("log", generation, self.lineage, self._log.size if self._log is not None else 0)
        path = self._folder / f"log.{generation}"
        self._check_available(self._folder / f"snapshot.{generation}")  # or recovery would pair it with this log
        self._claim(path)
        log = None
        try:
            log = create_file(path, header, self._durable)
            if self._durable:
                sync_folder(self._folder)
        except StorageError, OSError:
            if log is not None:
                log.close()
            self._abandon(path)
            raise
        return log

    def _switch_to(self, log: RecordFile) -> None:
        if self._log is not None:
            self._log.close()
        self._log = log
        self.number += 1

    def _finish_compaction(self, generation: int, deltas: Iterator[bytes], estimate: int) -> None:
        """Write a snapshot, and delete the files that it supersedes. Raises StorageError, OSError."""
        self._write_snapshot(generation, deltas, estimate)
        self._remove_obsolete()

    def _write_snapshot(self, generation: int, deltas: Iterator[bytes], estimate: int) -> None:
        """Write a snapshot and rename it into place. Raises StorageError or OSError, leaving no file."""
        path, part = self._folder / f"snapshot.{generation}", self._folder / f"snapshot.{generation}.part"
        try:
            part.unlink(missing_ok=True)
            self._claim(part)
            with closing(create_file(part, file_header("snapshot", generation, self.lineage, 0, estimate))) as file:
                count = 0
                for delta in deltas:
                    file.append(RecordKind.DELTA, delta)
                    count += 1
                    if self._syncs_snapshots and file.size - file.synced >= SYNC_BYTES:
                        file.sync()
                    self._progress.advance(len(delta))
                file.append(RecordKind.SNAPSHOT_END, msgpack.packb(count))
                if self._syncs_snapshots:
                    file.sync()
            self._claim(path)
            part.rename(path)
            if self._syncs_snapshots:
                sync_folder(self._folder)
        except StorageError, OSError:
            self._abandon(part)
            self._abandon(path)
            raise
        self._sealed_bytes, self._retry_at = file.size, 0
        self.underestimate = max(0, file.size - estimate)

    def _remove_obsolete(self) -> None:
        """Delete our own files, except those of the newest generation. Raises OSError."""
        for path in sorted(self._own_files - {self.log.path, self._folder / f"snapshot.{self.number}"}):
            self._delete(path)

    def _check_available(self, path: Path) -> None:
        """Raise StorageError if there is a file at *path* that isn't our own."""
        if path not in self._own_files and os.path.lexists(path):
            raise StorageError(f"{path}: added while the server was running, which needs that name; restart the server")

    def _claim(self, path: Path) -> None:
        """Record that we are about to create a file. Raises StorageError if its name is taken."""
        self._check_available(path)
        self._own_files.add(path)

    def _abandon(self, path: Path) -> None:
        """Try to delete our file from a failed attempt. If it remains, the next attempt may overwrite it."""
        if path in self._own_files:
            with suppress(OSError):
                self._delete(path)

    def _delete(self, path: Path) -> None:
        """Delete one of our own files. A file that gets its name later isn't ours. Raises OSError."""
        path.unlink(missing_ok=True)
        self._own_files.remove(path)

    def _wait_for_snapshot(self) -> None:
        if self._snapshot is not None:
            self._snapshot.exception()

    def close(self) -> None:
        """Wait for a snapshot in progress, and close the log."""
        self._wait_for_snapshot()
        if self._log is not None:
            self._log.close()
