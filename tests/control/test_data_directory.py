"""The data directory's lock and clock, and rebuilding the clock from the stores."""

import os
import shutil
from pathlib import Path

import pytest
from support.errors import directory_in_use
from support.incarnations import OPEN, Incarnation, run_python
from support.models import UnloggedModel

from base.formats.wal import StorageError
from control.data_directory import MAX_SKIP, OFFSET_LIMIT, CorruptClockError, DataDirectory
from scripts.dev.driver import run
from vector_clock import Replica

FAR = 1 << 50


def test_new_clock_is_zero(tmp_path: Path) -> None:
    assert DataDirectory(tmp_path / "new" / "data").read_clock() == 0


@pytest.mark.parametrize(("transfer", "is_gone"), [(os.rename, False), (shutil.copy, True)])
def test_directory_with_a_new_inode_is_known_by_its_lock(tmp_path, transfer, is_gone):
    data = DataDirectory(tmp_path / "data")
    old = data.path.rename(tmp_path / "old")
    data.path.mkdir()
    assert data.is_gone()
    transfer(old / "lock", data.path / "lock")
    assert data.is_gone() == is_gone


def test_clock_of_a_replacement_is_left_alone(tmp_path: Path) -> None:
    first = DataDirectory(tmp_path / "data")
    shutil.rmtree(first.path)
    second = DataDirectory(first.path)
    second.write_clock(9)
    with pytest.raises(StorageError):
        first.write_clock(5)
    assert second.read_clock() == 9


@pytest.mark.parametrize("bound", [0, 1, 1_700_000_000_000_000, 2**60])
def test_clock_round_trip(tmp_path: Path, bound: int) -> None:
    directory = DataDirectory(tmp_path)
    directory.write_clock(5)
    directory.write_clock(bound)
    assert directory.read_clock() == bound
    assert int((tmp_path / "clock").read_text()) == bound
    assert sorted(path.name for path in tmp_path.iterdir()) == ["clock", "lock"]


@pytest.mark.parametrize("junk", [b"", b"\n", b"soon", b"12 34", b"1.5", b"\xff\xfe", b"\x00" * 8, "٣".encode()])
def test_corrupt_clock(tmp_path: Path, junk: bytes) -> None:
    directory = DataDirectory(tmp_path)
    (tmp_path / "clock").write_bytes(junk)
    with pytest.raises(CorruptClockError, match=r"/clock: not a valid timestamp$"):
        directory.read_clock()
    assert directory.set_clock_aside(7)
    assert (tmp_path / "clock.damaged-7").read_bytes() == junk
    assert directory.read_clock() == 0
    assert not directory.set_clock_aside(8)


def test_oversized_clock(tmp_path: Path) -> None:
    directory = DataDirectory(tmp_path)
    directory.write_clock((1 << 60) + 1)
    with pytest.raises(CorruptClockError):
        directory.read_clock()


def test_missing_clock(eager: None, tmp_path: Path) -> None:
    directory = DataDirectory(tmp_path)
    (tmp_path / "server-0").mkdir()
    assert directory.read_clock() == 0
    Incarnation(tmp_path / "server-0").close()
    with pytest.raises(CorruptClockError, match="/clock: missing, although there are stores"):
        directory.read_clock()


def test_clock_starts_above_a_store_that_is_ahead(tmp_path: Path) -> None:
    replica, peer, warnings = Incarnation(tmp_path / "server-3"), UnloggedModel(Replica(7, 1)), []
    peer.write(b"k", b"v", FAR)
    replica.pull_from(peer)
    replica.close()
    directory = DataDirectory(tmp_path)
    directory.write_clock(5)
    assert FAR <= directory.recover_clock(lambda: 0, warnings.append) < FAR + MAX_SKIP
    directory.write_clock(2 * FAR)
    assert 2 * FAR <= directory.recover_clock(lambda: 0, warnings.append) < 2 * FAR + MAX_SKIP
    assert warnings == []


def test_corrupt_clock_names_unreadable_stores(tmp_path: Path) -> None:
    (tmp_path / "server-0").mkdir()
    os.mkfifo(tmp_path / "server-0" / "log.7")
    warnings = []
    DataDirectory(tmp_path).recover_clock(lambda: 0, warnings.append)
    assert [warning.partition("there (")[2] for warning in warnings] == [
        f"except {tmp_path}/server-0/log.7, which can't be read)"
    ]


def test_copies_start_differently(tmp_path: Path) -> None:
    copies = [DataDirectory(tmp_path / str(number)) for number in range(20)]
    for copy in copies:
        copy.write_clock(FAR)
    assert len({copy.next_incarnation_offset() for copy in copies}) == len(copies)
    assert len({copy.recover_clock(lambda: 0, pytest.fail) for copy in copies}) > len(copies) // 2


def test_incarnation_offsets_ascend(tmp_path: Path) -> None:
    offsets = [DataDirectory(tmp_path).next_incarnation_offset() for _ in range(20)]
    assert offsets == sorted(set(offsets))


@pytest.mark.parametrize("last", [b"-5", b"%d" % (OFFSET_LIMIT - 1), b"9" * 90])
def test_incarnations_are_exact_as_doubles(tmp_path: Path, last: bytes) -> None:
    (tmp_path / "lock").write_bytes(last)
    year_2100 = 4_102_444_800_000_000
    assert 0 <= DataDirectory(tmp_path).next_incarnation_offset() < 2**53 - year_2100


def test_foreign_lock_file_is_kept(tmp_path: Path) -> None:
    (tmp_path / "lock").write_text("joinServer 0\n")
    with pytest.raises(StorageError, match="/lock: not a Daadkvs lock file"):
        DataDirectory(tmp_path)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"lock": "joinServer 0\n"}


@pytest.mark.parametrize("beside", ["clock", "server-0"])
def test_corrupt_lock_file_is_reused(tmp_path: Path, beside: str) -> None:
    (tmp_path / "lock").write_text("junk")
    (tmp_path / beside).touch()
    assert DataDirectory(tmp_path).next_incarnation_offset() == int((tmp_path / "lock").read_text())


def test_clock_io_errors(tmp_path: Path) -> None:
    directory = DataDirectory(tmp_path)
    (tmp_path / "clock").mkdir()
    with pytest.raises(StorageError, match="/clock: Is a directory"):
        directory.read_clock()
    with pytest.raises(StorageError, match="/clock: "):
        directory.write_clock(7)


def test_clock_is_overwritten_in_place(tmp_path: Path) -> None:
    """This keeps gets working on a full disk."""
    directory = DataDirectory(tmp_path)
    directory.write_clock(7)
    before = (tmp_path / "clock").stat()
    directory.write_clock(2**60)
    after = (tmp_path / "clock").stat()
    assert (before.st_ino, before.st_size) == (after.st_ino, after.st_size)


@pytest.mark.parametrize("name", ["clock", "clock.part"])
def test_clock_on_full_disk(tmp_path: Path, full_device: Path, name: str) -> None:
    directory = DataDirectory(tmp_path)
    (tmp_path / name).symlink_to(full_device)
    with pytest.raises(StorageError, match="/clock: No space left on device"):
        directory.write_clock(8)
    (tmp_path / name).unlink(missing_ok=True)
    assert directory.read_clock() == 0
    directory.write_clock(8)
    assert directory.read_clock() == 8


def test_directory_is_exclusive(tmp_path: Path) -> None:
    holder = DataDirectory(tmp_path)
    assert run_python(OPEN, "master", holder.path) == directory_in_use(tmp_path)


@pytest.mark.parametrize(
    ("copy", "reported"),
    [
        ("data/server-0/log.0", "data"),
        ("server-0/server-0/log.0", "server-0/server-0"),
        ("server-0 (1)/log.0", "server-0 (1)"),
        ("server-0/log (conflicted copy).0", "server-0/log (conflicted copy).0"),
        ("server-0/Copy of log.0", "server-0/Copy of log.0"),
        ("log.0", "log.0"),
        ("server-1/snapshot.3.part", None),
        ("server-0/log.0.damaged-7", None),
    ],
)
def test_misplaced_data(eager: None, tmp_path: Path, copy: str, reported: str | None) -> None:
    Incarnation(tmp_path / "server-0").close()
    (tmp_path / "server-0" / "log.txt").write_text("notes")
    os.mkfifo(tmp_path / "server-0" / "pipe")
    (tmp_path / copy).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / copy).write_bytes((tmp_path / "server-0" / "log.0").read_bytes())
    assert DataDirectory(tmp_path).find_misplaced() == ([tmp_path / reported] if reported else [])


def test_linked_store_is_not_misplaced(eager: None, tmp_path: Path) -> None:
    Incarnation(tmp_path / "disk" / "server-0").close()
    (tmp_path / "server-0").symlink_to("disk/server-0")
    assert DataDirectory(tmp_path).find_misplaced() == []


def test_master_warns_about_misplaced_data(eager: None, tmp_path: Path) -> None:
    Incarnation(tmp_path / "data" / "server-0").close()
    result = run("", f"--data-dir={tmp_path}")
    assert result.status == 0 and [line.split(": ")[:2] for line in result.errors] == [["warning", f"{tmp_path}/data"]]
