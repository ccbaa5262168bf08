"""The file format of write-ahead logs and snapshots: appending records, and scanning them during recovery.

Each file is a sequence of records:

    | field       | bytes  | content                                                                 |
    |-------------|--------|-------------------------------------------------------------------------|
    | magic       | 4      | 9B 'D' 'k' 'r'                                                          |
    | length      | 4      | length of the payload, little endian                                    |
    | payload CRC | 4      | CRC-32 of the payload                                                   |
    | header CRC  | 4      | CRC-32 of the record's file offset (8 bytes) and the three fields above |
    | payload     | length | one byte for the kind, then the body                                    |

Because the header CRC covers the offset, a value that contains a copy of a record is never mistaken for one.

    | kind | body                                                                                    |
    |------|-----------------------------------------------------------------------------------------|
    | 'H'  | first in each file: msgpack ["daadkvs log" or "daadkvs snapshot", format, generation,   |
    |      | size of the previous log or 0, lineage, estimate]. The lineage identifies the store: it |
    |      | is the incarnation that wrote the store's first file. The estimate is what the model    |
    |      | gave as the size of a snapshot's writes (see storage.py), and 0 in a log                |
    | 'D'  | a delta (base/formats/delta.py), with all that was acknowledged together                     |
    | 'G'  | the delta of a batch (node/protocol/batches/), after the batch's number (8 bytes)            |
    | 'T'  | in a log: the largest timestamp that the store held or had heard of before this record  |
    |      | (8 bytes). It is optional, and recovery ignores it                                      |
    | 'E'  | last in a snapshot: its number of deltas, as msgpack                                    |

A scan keeps every record with valid checksums, even after a corrupt region, and reports the rest by offset. Only the
end of a log may be incomplete without being corrupt: a crash during a write leaves a *torn* record, which was never
acknowledged.

Format 1 has no estimate and another encoding of deltas. It is read, but never written or appended to.
"""

import mmap
import os
import struct
import threading
import zlib
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple

import msgpack

from base.system.display import escape_surrogates
from base.system.files import open_file, remove, sync, write_at


class RecordKind:
    """The first byte of a record's payload, as in the table above."""

    FILE_HEADER = b"H"
    DELTA = b"D"
    BATCH = b"G"
    TIMESTAMP = b"T"
    SNAPSHOT_END = b"E"


FORMAT = 2
READABLE_FORMATS = (1, 2)
MAGIC = b"\x9bDkr"
HEADER = struct.Struct("<4sIII")
_OFFSET = struct.Struct("<Q")
_BATCH_NUMBER = struct.Struct("<Q")
_TIMESTAMP = struct.Struct("<Q")

LOAD_BYTES = 1 << 20
"""How much of a file is read at a time."""
BLOCK_BYTES = 4 << 10
"""The read size on a failing disk, where a block is either readable as a whole or not at all."""


class StorageError(Exception):
    """A file operation failed. The message names the file and the reason."""

    def __init__(self, text: str) -> None:
        super().__init__(escape_surrogates(text))


class UncertainAppendError(StorageError):
    """A record could be neither synced nor removed, so a recovery may find it."""


class Progress:
    """A counter that shows that recovery is advancing. Any thread may read it."""

    def __init__(self) -> None:
        self.done = 0
        """The approximate number of bytes processed."""

    def advance(self, amount: int) -> None:
        """Count *amount* more bytes as handled."""
        self.done += amount


# -- packing records ---------------------------------------------------------------------------------------


def pack_record(offset: int, kind: bytes, body: bytes) -> bytes:
    """Encode a record that will be written at *offset*."""
    payload_crc = zlib.crc32(body, zlib.crc32(kind))
    length = len(body) + 1
    return HEADER.pack(MAGIC, length, payload_crc, _header_crc(offset, length, payload_crc)) + kind + body


def _header_crc(offset: int, length: int, payload_crc: int) -> int:
    return zlib.crc32(_OFFSET.pack(offset) + HEADER.pack(MAGIC, length, payload_crc, 0)[:12])


def file_header(what: str, generation: int, lineage: int, previous_log_size: int = 0, estimate: int = 0) -> bytes:
    """Encode the body of the 'H' record of a "log" or a "snapshot"."""
    header = FileHeader(f"daadkvs {what}", FORMAT, generation, previous_log_size, lineage, estimate)
    packed: bytes = msgpack.packb(header)
    return packed


def batch_body(batch: int, delta: bytes) -> bytes:
    """Encode the body of a 'G' record."""
    return _BATCH_NUMBER.pack(batch) + delta


def timestamp_body(timestamp: int) -> bytes:
    """Encode the body of a 'T' record."""
    return _TIMESTAMP.pack(timestamp)


# -- scanning a file ---------------------------------------------------------------------------------------


class Record(NamedTuple):
    """A valid record: its kind, and the offsets of its body in the file."""

    kind: bytes
    start: int
    end: int

    @property
    def offset(self) -> int:
        """The offset of the record's header."""
        return self.start - len(self.kind) - HEADER.size


class FileHeader(NamedTuple):
    """The body of an 'H' record."""

    description: str
    format: int
    generation: int
    previous_log_size: int
    lineage: int | None = None
    estimate: int | None = None


class Scan:
    """The result of scanning one file: where its valid records are, and what is wrong with it."""

    def __init__(
        self, path: Path, min_size: int | None = None, progress: Progress | None = None, part: slice = slice(None)
    ) -> None:
        """Read and verify the file. Raises OSError, StorageError.

        *min_size* is the size that a log is known to have reached. An incomplete last record that starts at or after
        this offset is torn. If it starts earlier, or the size is unknown, it is corrupt.

        If only a *part* of the file is scanned, the records in it are exact, but its edges may count as corruption.
        """
        self.path = path
        self._min_size = min_size
        self._progress = progress or Progress()
        self.records: list[Record] = []
        self.corruptions: list[str] = []
        """One message per problem, with the file and the offset."""
        self.torn_at: int | None = None
        fd = open_file(path, os.O_RDONLY)
        try:
            start, self.size, _ = part.indices(os.fstat(fd).st_size)
            self._data = self._load(fd, start, self.size) if self.size else b""
        finally:
            os.close(fd)
        self._walk(start, self.size)
        if min_size is not None and self.size < min_size:
            self._report(self.size, f"the file has been truncated; it had {min_size} bytes")
        self._header = self._read_header()
        if path.name.startswith("snapshot") and not self._is_whole_snapshot():
            self._report(self.size, "the snapshot has no valid end")

    def _load(self, fd: int, start: int, size: int) -> mmap.mmap | bytes:
        """Return the file's content, for use from *start* on. Unreadable blocks are reported and replaced by zeros.

        The file is read before it is mapped, because touching an unreadable mapped page would kill the process.
        """
        try:
            offset = start
            # A read that runs into a bad block is short. Only the next one, which starts there, fails.
            while offset < size and (count := len(os.pread(fd, LOAD_BYTES, offset))):
                offset += count
                self._progress.advance(count)
            return mmap.mmap(fd, 0, access=mmap.ACCESS_READ)
        except OSError:
            pass
        data = bytearray(size)
        for offset in range(start - start % BLOCK_BYTES, size, BLOCK_BYTES):
            try:
                block = os.pread(fd, BLOCK_BYTES, offset)
                data[offset : offset + len(block)] = block
            except OSError as error:
                self._report(offset, f"can't be read: {error.strerror}")
            self._progress.advance(BLOCK_BYTES)
        return bytes(data)

    def _walk(self, offset: int, size: int) -> None:
        """Verify record after record. After an invalid header, search for the next valid one."""
        while offset < size:
            length = self._length_at(offset, size)
            if length is None:
                if size - offset < HEADER.size and self._may_end_at(offset):
                    self.torn_at = offset
                    return
                self._report(offset, "no valid record header")
                following = self._next_header(offset + 1, size)
                if following is None:
                    return
                offset = following
                continue
            start, end = offset + HEADER.size, offset + HEADER.size + length
            if end > size:
                if self._may_end_at(offset):
                    self.torn_at = offset
                else:
                    self._report(offset, "the file ends in the middle of a record")
                return
            _, _, payload_crc, _ = HEADER.unpack_from(self._data, offset)
            with memoryview(self._data) as view, view[start:end] as payload:
                if zlib.crc32(payload) == payload_crc:
                    self.records.append(Record(bytes(payload[:1]), start + 1, end))
                else:
                    self._report(offset, "the record's checksum is wrong")
            offset = end
            self._progress.advance(length)

    def _may_end_at(self, offset: int) -> bool:
        return self._min_size is not None and offset >= self._min_size

    def _length_at(self, offset: int, size: int) -> int | None:
        """Return the payload length in the header at *offset*, or None if there is no valid header."""
        if size - offset < HEADER.size:
            return None
        magic, length, payload_crc, header_crc = HEADER.unpack_from(self._data, offset)
        valid = magic == MAGIC and length > 0 and header_crc == _header_crc(offset, length, payload_crc)
        return int(length) if valid else None

    def _next_header(self, offset: int, size: int) -> int | None:
        while offset < size:
            found = self._data.find(MAGIC, offset, min(offset + LOAD_BYTES, size))  # the rest may be unreadable
            if found >= 0 and self._length_at(found, size) is not None:
                return found
            following = found + 1 if found >= 0 else offset + LOAD_BYTES - len(MAGIC) + 1
            self._progress.advance(following - offset)
            offset = following
        return None

    def _report(self, offset: int, what: str) -> None:
        self.corruptions.append(escape_surrogates(f"{self.path}: offset {offset}: {what}"))

    def _is_whole_snapshot(self) -> bool:
        if not self.records or self.records[-1].kind != RecordKind.SNAPSHOT_END:
            return False
        deltas = sum(record.kind == RecordKind.DELTA for record in self.records)
        return bool(msgpack.unpackb(self._body(self.records[-1])) == deltas)

    def _body(self, record: Record, skip: int = 0) -> bytes:
        return self._data[record.start + skip : record.end]

    def _batch_number(self, record: Record) -> int:
        (number,) = _BATCH_NUMBER.unpack_from(self._data, record.start)
        return int(number)

    def _read_header(self) -> FileHeader | None:
        """Return the file's header, or None if it is unreadable. Raises StorageError for another format."""
        if not self.records or self.records[0].kind != RecordKind.FILE_HEADER:
            return None
        fields = msgpack.unpackb(self._body(self.records[0]))
        _, version, *_ = fields
        if version not in READABLE_FORMATS:
            raise StorageError(f"{self.path}: written by another version, in format {version} instead of {FORMAT}")
        return FileHeader(*fields[: len(FileHeader._fields)])

    @property
    def lineage(self) -> int | None:
        """The store that this file belongs to, if known."""
        return self._header.lineage if self._header else None

    @property
    def generation(self) -> int | None:
        """The generation that the file's header names, if known."""
        return self._header.generation if self._header else None

    @property
    def previous_log_size(self) -> int | None:
        """The size of the previous log when this one was created, if known."""
        return (self._header.previous_log_size or None) if self._header else None

    @property
    def has_old_format(self) -> bool:
        """Whether an earlier release wrote the file."""
        return self._header is not None and self._header.format != FORMAT

    @property
    def underestimate(self) -> int:
        """How much larger a snapshot is than the model estimated, in bytes; 0 for a log."""
        return max(0, self.size - self._header.estimate) if self._header and self._header.estimate else 0

    @property
    def end(self) -> int:
        """The size of the file, excluding a torn record."""
        return self.size if self.torn_at is None else self.torn_at

    def require_header(self) -> None:
        """Report corruption if the file is empty or ends within its first record."""
        if not self.records and not self.corruptions:
            self._report(0, "the file is empty" if self.torn_at is None else "the file ends within its header")
            self.torn_at = None

    def require_identity(self, generation: int, lineage: int) -> None:
        """Report corruption if the header names another generation or another store."""
        if self._header and self._header.generation != generation:
            self._report(0, f"the file belongs to generation {self._header.generation}")
        elif self.lineage not in (None, lineage):
            self._report(0, "the file belongs to another store")

    def deltas(self, first_record: int = 0) -> Iterator[bytes]:
        """Yield the readable deltas in the order in which they were written."""
        for record in self.records[first_record:]:
            self._progress.advance(record.end - record.start)
            if record.kind == RecordKind.DELTA:
                yield self._body(record)
            elif record.kind == RecordKind.BATCH:
                yield self._body(record, skip=_BATCH_NUMBER.size)

    def last_timestamp_record(self) -> tuple[int, int] | None:
        """Return the index and the timestamp of the last 'T' record, or None if there is none."""
        for index, record in reversed(list(enumerate(self.records))):
            if record.kind == RecordKind.TIMESTAMP:
                return index, _TIMESTAMP.unpack(self._body(record))[0]
        return None

    def final_batch_offset(self, batches: Collection[int]) -> int | None:
        """Return the offset of the last record if it is one of these batches, and no corrupt record follows it."""
        if not self.records:
            return None
        last = self.records[-1]
        is_final = last.kind == RecordKind.BATCH and last.end == self.end and self._batch_number(last) in batches
        return last.offset if is_final else None


# -- appending to a file -----------------------------------------------------------------------------------


class RecordFile:
    """An append-only file of records. One thread appends; any thread may sync or close it.

    After a failed `sync`, the file is never synced again, and `failure` holds the reason: the kernel may have dropped
    the dirty pages, so a second fsync would succeed without writing them ("fsyncgate").
    """

    def __init__(self, path: Path, size: int = 0) -> None:
        """Open or create the file, to append at offset *size*. Raises OSError."""
        self.path = path
        self.size = size
        self.synced = 0
        """The number of bytes known to be on stable storage."""
        self.failure: str | None = None
        self._closing = threading.Lock()  # keeps the descriptor from being closed and reused during a sync
        self._fd = open_file(path, os.O_RDWR | os.O_CREAT)
        self._dirty_tail = os.fstat(self._fd).st_size > size
        self._last_offset = size  # of the last record that this object has appended

    def append(self, kind: bytes, body: bytes, sync: bool = False) -> None:
        """Append a record. Raises StorageError; a partial record is then removed, at the latest by the next append."""
        record = pack_record(self.size, kind, body)
        try:
            if self._dirty_tail:
                self.truncate_tail()
            self._dirty_tail = True
            write_at(self._fd, record, self.size)
            if sync:
                self.sync()
        except (OSError, StorageError) as error:
            try:
                self.truncate_tail()
            except OSError:
                pass  # the next append tries again first
            if isinstance(error, StorageError):
                raise
            raise StorageError(f"{self.path}: {error.strerror}") from error
        self._dirty_tail = False
        self._last_offset = self.size
        self.size += len(record)
        if sync:
            self.synced = self.size

    @property
    def has_unsynced_leftover(self) -> bool:
        """Whether the file may end in a whole record whose sync has failed, and that could not be removed."""
        return self.failure is not None and self._dirty_tail

    def is_detached(self) -> bool:
        """Check whether the file has been deleted, moved or replaced, so that recovery would not find new records."""
        try:
            return not os.path.samestat(os.fstat(self._fd), os.stat(self.path))
        except OSError as error:
            return isinstance(error, FileNotFoundError | NotADirectoryError)

    def remove_last(self) -> None:
        """Remove the record that was appended last. Raises OSError; the next append then tries again first."""
        self.size, self._dirty_tail = self._last_offset, True
        self.synced = min(self.synced, self.size)
        self.truncate_tail()

    def truncate_tail(self) -> None:
        """Remove anything after the last complete record. Raises OSError."""
        if self._dirty_tail:
            os.ftruncate(self._fd, self.size)
            self._dirty_tail = False

    def sync(self) -> None:
        """Fsync the file unless it is closed. Raises StorageError, and keeps doing so after one failure."""
        with self._closing:
            if self._fd >= 0 and self.failure is None:
                size = self.size
                try:
                    sync(self._fd)
                    self.synced = size
                except OSError as error:
                    self.failure = f"{self.path}: {error.strerror}"
        if self.failure is not None:
            raise StorageError(self.failure)

    def close(self) -> None:
        """Close the file, after any sync in progress. Closing twice is harmless."""
        with self._closing:
            fd, self._fd = self._fd, -1
            if fd >= 0:
                os.close(fd)

    def discard(self) -> None:
        """Close the file and try to delete it."""
        self.close()
        remove(self.path)


def create_file(path: Path, header: bytes, sync: bool = False) -> RecordFile:
    """Create a file with its header. Raises StorageError or OSError, leaving no file."""
    file = RecordFile(path)
    try:
        file.append(RecordKind.FILE_HEADER, header, sync)
    except StorageError:
        file.discard()
        raise
    return file
