"""Scanning truncated, corrupt and unreadable files, and appends that fail halfway."""

import errno
import fcntl
import os
import random
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.incarnations import (
    Folders,
    Incarnation,
    assert_heals,
    assert_reported,
    between_generations,
    data_file,
    flip,
    run_python,
    small_history,
)

import storage
from base.formats.messages import Write
from base.formats.wal import BLOCK_BYTES, Scan, pack_record
from control.data_directory import DataDirectory

# -- torn tails --------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("compacted", [False, pytest.param(True, marks=pytest.mark.search)])
def test_truncated_log_is_a_prefix(eager: None, folders: Folders, compacted: bool) -> None:
    replica = folders.start()
    _, states = small_history(replica, compacted)
    log = data_file(replica.folder, "log").name
    for cut in range(states[0][0], states[-1][0] + 1):
        killed = folders.copy(replica.folder)
        os.truncate(killed / log, cut)
        restarted = folders.start(killed, 2)
        assert restarted.corruptions == []
        assert restarted.state() == [state for size, state in states if size <= cut][-1]
        restarted.put((b"after", b"the cut"))
        last = folders.recovered(killed, 3)
        assert last.corruptions == []
        assert last.state() == restarted.state()
        restarted.close()
        shutil.rmtree(killed)


def test_long_torn_record_is_removed(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"first", b"v"))
    replica.put((b"long", b"x" * 5000))
    killed = folders.copy(replica.folder)
    os.truncate(killed / "log.0", (killed / "log.0").stat().st_size - 10)
    restarted = folders.start(killed, 2)
    restarted.put((b"k", b""))
    last = folders.recovered(killed, 3)
    assert last.corruptions == []
    assert last.store() == {b"first": b"v", b"k": b""}


def test_short_garbage_is_a_torn_tail(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    with (replica.folder / "log.0").open("ab") as log:
        log.write(b"\x9bDkr\x05")
    restarted = folders.start(folders.copy(replica.folder), 2)
    assert restarted.corruptions == []
    restarted.put((b"k", b"w"))
    assert folders.recovered(restarted.folder, 3).store() == {b"k": b"w"}


# -- corruption --------------------------------------------------------------------------------------------


FLIPS = (0x01, 0xFF, 0x80)


@pytest.mark.long
@pytest.mark.parametrize("compacted", [False, pytest.param(True, marks=pytest.mark.search)])
def test_flipped_byte_in_log(eager: None, folders: Folders, compacted: bool) -> None:
    replica = folders.start()
    written, states = small_history(replica, compacted)
    log = data_file(replica.folder, "log").name
    ends = [size for size, _ in states]
    intact = folders.recovered(replica.folder)
    for offset in range(ends[-1]):
        folder = folders.copy(replica.folder)
        flip(folder / log, offset, FLIPS[offset % 3])
        content = (folder / log).read_bytes()
        recovered = Incarnation(folder, 2)
        assert_reported(recovered, log, content)
        assert str(folder / log) in recovered.corruptions[0]
        first = max((end for end in ends if end <= offset), default=0)
        reported = int(recovered.corruptions[0].split("offset ")[1].split(":")[0])
        assert reported == first or (first == 0 and reported <= offset)
        # The writes of every other record must survive.
        hit = sum(end <= offset for end in ends)
        for number in range(1, len(states)):
            if number != hit:
                for write in set(states[number][1][0]) - set(states[number - 1][1][0]):
                    held = recovered.model.get(write.key)
                    assert isinstance(held, Write)
                    assert held.version >= write.version
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


@pytest.mark.long
def test_flipped_byte_in_snapshot(eager: None, folders: Folders) -> None:
    replica = folders.start()
    written, states = small_history(replica, compacted=True)
    snapshot = data_file(replica.folder, "snapshot").name
    intact = folders.recovered(replica.folder)
    for offset in range((replica.folder / snapshot).stat().st_size):
        folder = folders.copy(replica.folder)
        flip(folder / snapshot, offset, FLIPS[offset % 3])
        content = (folder / snapshot).read_bytes()
        recovered = Incarnation(folder, 2)
        assert_reported(recovered, snapshot, content)
        for key in set(states[-1][1][0]) - set(states[0][1][0]):
            assert key in recovered.model.winners(), "the log's writes are kept"
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


@pytest.mark.long
def test_truncated_snapshot(eager: None, folders: Folders) -> None:
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    snapshot = data_file(replica.folder, "snapshot").name
    intact = folders.recovered(replica.folder)
    for cut in range((replica.folder / snapshot).stat().st_size):
        folder = folders.copy(replica.folder)
        os.truncate(folder / snapshot, cut)
        content = (folder / snapshot).read_bytes()
        recovered = Incarnation(folder, 2)
        assert_reported(recovered, snapshot, content)
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


@pytest.mark.long
def test_truncated_earlier_log(eager: None, folders: Folders) -> None:
    replica, written = between_generations(folders)
    intact = folders.recovered(replica.folder)
    for cut in range(0, (replica.folder / "log.0").stat().st_size, 5):
        folder = folders.copy(replica.folder)
        os.truncate(folder / "log.0", cut)
        content = (folder / "log.0").read_bytes()
        recovered = Incarnation(folder, 2)
        assert_reported(recovered, "log.0", content)
        assert recovered.store()[b"last"] == b"v"
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


@pytest.mark.long
def test_flipped_byte_in_earlier_log(eager: None, folders: Folders) -> None:
    replica, written = between_generations(folders)
    intact = folders.recovered(replica.folder)
    for offset in range(0, (replica.folder / "log.0").stat().st_size, 5):
        folder = folders.copy(replica.folder)
        flip(folder / "log.0", offset, FLIPS[offset % 3])
        content = (folder / "log.0").read_bytes()
        recovered = Incarnation(folder, 2)
        assert_reported(recovered, "log.0", content)
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


@contextmanager
def bad_block(start: int) -> Iterator[None]:
    """Fail as Linux does: a read that runs into the block is short, and only one that starts in it raises EIO."""

    def read(fd: int, length: int, offset: int) -> bytes:
        if start <= offset < start + BLOCK_BYTES:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return real_read(fd, min(length, start - offset) if offset < start else length, offset)

    real_read = os.pread
    with pytest.MonkeyPatch.context() as broken:
        broken.setattr(os, "pread", read)
        yield


def test_unreadable_block(eager: None, folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "SLACK_BYTES", 1 << 20)
    replica, written = folders.start(), []
    for number in range(40):
        written += replica.put((b"key%02d" % number, b"v" * 500))
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    with bad_block(8192):
        recovered = Incarnation(folder, 2)
    assert recovered.corruptions[0] == f"{folder}/log.0: offset 8192: can't be read: Input/output error"
    assert 25 < len(recovered.store()) < 35
    assert (folder / "log.0.damaged-2").exists()
    assert_heals(recovered, intact, written)


def test_scan_of_a_tail_loses_only_the_bad_block(tmp_path: Path) -> None:
    path, offsets = tmp_path / "log.0", range(0, 16384, 128)
    path.write_bytes(b"".join(pack_record(offset, b"D", b"v" * 111) for offset in offsets))
    with bad_block(8192):
        scan = Scan(path, 0, part=slice(1280, None))
    assert [record.offset for record in scan.records] == [*range(1280, 8192, 128), *range(12288, 16384, 128)]


def test_two_corrupt_records(folders: Folders) -> None:
    replica, ends = folders.start(), []
    for number in range(6):
        ends.append((replica.folder / "log.0").stat().st_size)
        replica.put((b"key%d" % number, b"v"))
    for record in (1, 4):
        flip(replica.folder / "log.0", ends[record] + 20)
    recovered = Incarnation(folders.copy(replica.folder), 2)
    recovered.close()
    assert [problem.split("offset ")[1].split(":")[0] for problem in recovered.corruptions] == [
        str(ends[1]),
        str(ends[4]),
    ]
    assert sorted(recovered.store()) == [b"key0", b"key2", b"key3", b"key5"]


def test_torn_tail_after_corruption(folders: Folders) -> None:
    replica, written = folders.start(), []
    for number in range(4):
        written += replica.put((b"key%d" % number, b"v"))
    end = (replica.folder / "log.0").stat().st_size
    written += replica.put((b"torn", b"v"))
    folder = folders.copy(replica.folder)
    flip(folder / "log.0", 60)
    os.truncate(folder / "log.0", end + 30)
    recovered = Incarnation(folder, 2)
    assert len(recovered.corruptions) == 1
    assert recovered.store() == {b"key1": b"v", b"key2": b"v", b"key3": b"v"}
    assert_heals(recovered, folders.recovered(replica.folder), written)


def test_zeroed_last_record(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    end = (replica.folder / "log.0").stat().st_size
    replica.put((b"lost", b"v"))
    folder = folders.copy(replica.folder)
    content = (folder / "log.0").read_bytes()
    (folder / "log.0").write_bytes(content[:end] + bytes(len(content) - end))
    recovered = Incarnation(folder, 2)
    recovered.close()
    assert len(recovered.corruptions) == 1
    assert f"log.0: offset {end}: " in recovered.corruptions[0]
    assert recovered.store() == {b"k": b"v"}


@pytest.mark.long
@pytest.mark.parametrize("times", [1, 3])
def test_record_inside_a_value(folders: Folders, times: int) -> None:
    other = folders.start()
    other.put((b"forged", b"v"))
    other.put((b"forged", b"w"))
    replica, written = folders.start(), []
    written += replica.put((b"k", b"v"))
    start = (replica.folder / "log.0").stat().st_size
    written += replica.put((b"bait", (other.folder / "log.0").read_bytes() * times))
    end = (replica.folder / "log.0").stat().st_size
    written += replica.put((b"last", b"v"))
    intact = folders.recovered(replica.folder)
    assert b"forged" not in intact.store()
    for offset in range(start, end):
        folder = folders.copy(replica.folder)
        flip(folder / "log.0", offset)
        recovered = Incarnation(folder, 2)
        assert recovered.store() == {b"k": b"v", b"last": b"v"}
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


# -- writing -----------------------------------------------------------------------------------------------


def test_large_value(folders: Folders) -> None:
    replica = folders.start()
    value = random.Random(1).randbytes(5 << 20)
    replica.put((b"big", value), (b"small", b"v"))
    assert folders.recovered(replica.folder).store() == {b"big": value, b"small": b"v"}


FULL_DISK = """
import resource, signal, sys
from pathlib import Path

from base.formats.wal import StorageError
from support.incarnations import Incarnation

signal.signal(signal.SIGXFSZ, signal.SIG_IGN)  # so that a write that goes too far fails with EFBIG
folder, space = Path(sys.argv[1]), int(sys.argv[2])
replica = Incarnation(folder)
replica.put((b"before", b"v"))
size = (folder / "log.0").stat().st_size
state = replica.state()
_, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
resource.setrlimit(resource.RLIMIT_FSIZE, (size + space, hard))
for _ in range(3):
    try:
        replica.put((b"refused", b"v" * 500))
    except StorageError as error:
        assert str(error) == f"{folder}/log.0: File too large", error
    else:
        raise AssertionError("there was no space for it")
    assert replica.state() == state
    assert (folder / "log.0").stat().st_size == size, "no half record is left"
resource.setrlimit(resource.RLIMIT_FSIZE, (hard, hard))
replica.put((b"after", b"v"))
replica.close()
again = Incarnation(folder, 2)
assert again.corruptions == []
assert again.state() == replica.state()
assert again.store() == {b"before": b"v", b"after": b"v"}
"""


@pytest.mark.parametrize("space", [0, 5, 100])
def test_partial_write_leaves_no_trace(folders: Folders, space: int) -> None:
    run_python(FULL_DISK, folders.new(), space)


@pytest.mark.parametrize("supported", [True, False])
def test_full_fsync_is_preferred(
    eager: None, folders: Folders, monkeypatch: pytest.MonkeyPatch, supported: bool
) -> None:
    """macOS needs F_FULLFSYNC, but its network file systems support only fsync."""
    full, plain = set(), set()
    inodes = {}

    def full_sync(fd: int, command: int) -> None:
        assert command == 51
        full.add(os.fstat(fd).st_ino)
        if not supported:
            raise OSError(errno.ENOTSUP, os.strerror(errno.ENOTSUP))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", full_sync)
    monkeypatch.setattr(os, "fsync", lambda fd: plain.add(os.fstat(fd).st_ino))
    directory = DataDirectory(folders.new())
    directory.write_clock(1)
    replica = folders.start(directory.path / "server-0", fsync="always")
    while not (replica.folder / "snapshot.1").exists():
        replica.put((b"hot", b"v" * 100))
    for path in (directory.path, directory.path / "clock", replica.folder, *replica.folder.glob("*.1")):
        inodes[path.stat().st_ino] = path
    assert inodes.keys() <= full
    assert plain == (set() if supported else full)
