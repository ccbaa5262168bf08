"""Recovery from torn, corrupt, swapped and missing files."""

import errno
import itertools
import os
import shutil
from pathlib import Path
from random import Random

import pytest
from support.incarnations import (
    EMPTY,
    Folders,
    Incarnation,
    assert_heals,
    between_generations,
    data_file,
    files,
    flip,
    peer_of,
    small_history,
)

import storage
from base.formats import wal
from base.formats.delta import unpack_delta
from base.formats.messages import Write
from base.formats.wal import StorageError
from checking.simulator.nodes import Background
from model import Model
from storage import Storage
from vector_clock import Replica

# -- torn tails and new logs -------------------------------------------------------------------------------


def test_torn_tail_before_next_log(eager: None, folders: Folders) -> None:
    """The first append after the restart starts a new log."""
    replica = folders.start()
    for number in range(8):
        replica.put((b"key%d" % number, b"v"))
    while replica.storage._generations.total_bytes() + 200 < replica.model.live_bytes * 3 // 2 + storage.SLACK_BYTES:
        replica.put((b"hot", b"v" * 50))
    replica.close()
    torn = (replica.folder / "log.0").read_bytes() + b"\x9bDkr\x05"
    (replica.folder / "log.0").write_bytes(torn)
    restarted = folders.start(replica.folder, 2, executor=Background())
    restarted.put((b"cold", b"v" * 200))
    assert (replica.folder / "log.1").exists()
    for content in ((replica.folder / "log.0").read_bytes(), torn):  # older versions didn't truncate the tail
        (replica.folder / "log.0").write_bytes(content)
        last = folders.recovered(replica.folder, 3)
        assert (last.corruptions, last.state()) == ([], restarted.state())


def test_recreated_log_records_previous_size(eager: None, folders: Folders) -> None:
    replica, written = between_generations(folders)
    os.truncate(replica.folder / "log.1", 10)
    replica.close()
    obstacle = replica.folder / "snapshot.2.part"  # keeps the restart from finishing the compaction
    obstacle.mkdir()
    restarted = folders.start(replica.folder, 2)
    obstacle.rmdir()
    intact = folders.recovered(replica.folder)
    os.truncate(replica.folder / "log.0", wal.Scan(replica.folder / "log.0").records[-1].offset)
    restarted.close()
    recovered = Incarnation(replica.folder, 3)
    assert "log.0: offset " in recovered.corruptions[0]
    assert_heals(recovered, intact, written)


@pytest.mark.parametrize("cut", range(0, 60, 4))
def test_truncated_first_header(folders: Folders, cut: int) -> None:
    """This is corruption only if the lock file shows that the log was once complete."""
    replica = folders.start()
    (replica.folder / "log.0").write_bytes((replica.folder / "log.0").read_bytes()[:cut])
    size = (replica.folder / "log.0").stat().st_size
    unmarked, marked = folders.copy(replica.folder), folders.copy(replica.folder)
    os.truncate(unmarked / "lock", 0)
    intact = size == len((folders.start().folder / "log.0").read_bytes())
    for folder, expected in ((unmarked, 0), (marked, 0 if intact else 1)):
        restarted = folders.start(folder, 2)
        assert len(restarted.corruptions) == expected
        assert restarted.state() == EMPTY
        restarted.put((b"k", b"v"))
        last = folders.recovered(folder, 3)
        assert (last.corruptions, last.store()) == ([], {b"k": b"v"})
        assert (folder / "log.0.damaged-2").exists() == bool(expected)


def test_emptied_log_is_corruption(eager: None, folders: Folders) -> None:
    """The context of the snapshot is not trusted, since it might cover writes of the log."""
    replica = folders.start()
    written = replica.put((b"cold", b"v"))
    while not (replica.folder / "snapshot.1").exists():
        written += replica.put((b"hot", b"x" * 100))
    written += replica.put((b"last", b"v"))
    intact = folders.recovered(replica.folder)
    killed = folders.copy(replica.folder)
    os.truncate(killed / "log.1", 0)
    restarted = Incarnation(killed, 2)
    assert restarted.corruptions == [f"{killed}/log.1: offset 0: the file is empty"]
    assert_heals(restarted, intact, written)
    assert (killed / "log.1.damaged-2").read_bytes() == b""


def test_two_empty_logs(eager: None, folders: Folders) -> None:
    """The last log may be empty, but only if the previous one is complete."""
    replica, written = between_generations(folders)
    intact = folders.recovered(replica.folder)
    killed = folders.copy(replica.folder)
    os.truncate(killed / "log.1", 0)
    (killed / "log.2").write_bytes(b"")
    restarted = Incarnation(killed, 2)
    assert restarted.corruptions == [f"{killed}/log.1: offset 0: the file is empty"]
    assert_heals(restarted, intact, written)


def test_new_empty_log_is_valid(eager: None, folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    killed = folders.copy(replica.folder)
    (killed / "log.1").write_bytes(b"")
    restarted = Incarnation(killed, 2)
    assert (restarted.corruptions, restarted.state()) == ([], replica.state())


# -- corruption --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["snapshot", "log"])
def test_missing_file(eager: None, folders: Folders, kind: str) -> None:
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    missing = data_file(folder, kind)
    missing.unlink()
    recovered = Incarnation(folder, 2)
    assert any(
        f"{missing.name} is missing" in reported or f"{missing.name} or " in reported
        for reported in recovered.corruptions
    )
    assert recovered.model.winners()
    assert recovered.model.winners() != intact.model.winners()
    assert_heals(recovered, intact, written)


def test_missing_earlier_log(eager: None, folders: Folders) -> None:
    replica, written = between_generations(folders)
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    (folder / "log.0").unlink()
    recovered = Incarnation(folder, 2)
    assert f"{folder}: snapshot.1 or log.0 is missing" in recovered.corruptions
    assert recovered.store()[b"last"] == b"v"
    assert_heals(recovered, intact, written)


def test_corrupt_snapshot_and_log(eager: None, folders: Folders) -> None:
    """Both are reported and set aside."""
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    intact = folders.recovered(replica.folder)
    names = [data_file(replica.folder, kind).name for kind in ("snapshot", "log")]
    for seed in range(60):
        rng, folder = Random(seed), folders.copy(replica.folder)
        for name in names:
            flip(folder / name, rng.randrange((folder / name).stat().st_size), rng.randrange(1, 256))
        recovered = Incarnation(folder, 2)
        for name in names:
            assert any(f"/{name}: offset " in problem for problem in recovered.corruptions)
            assert (folder / f"{name}.damaged-2").exists()
        assert_heals(recovered, intact, written)
        shutil.rmtree(folder)


def test_all_files_missing(folders: Folders) -> None:
    replica = folders.start()
    written = replica.put((b"k", b"v"))
    folder = folders.copy(replica.folder)
    (folder / "log.0").unlink()
    recovered = folders.start(folder, 2)
    assert recovered.corruptions == [f"{folder}: log.0 and all other files are missing"]
    assert_heals(recovered, replica, written)


def two_compacted(folders: Folders) -> tuple[list[tuple[Incarnation, list[Write]]], int]:
    """Create two compacted stores of the same generation. Return each with its writes, and the generation."""
    found: dict[int, list[tuple[Incarnation, list[Write]]]] = {}
    stamps = itertools.count(100)
    while True:
        replica = folders.start(incarnation=next(stamps))
        written, _ = small_history(replica, compacted=True)
        generation = int(data_file(replica.folder, "snapshot").suffix[1:])
        found.setdefault(generation, []).append((replica, written))
        if len(found[generation]) == 2:
            return found[generation], generation


@pytest.mark.parametrize("kind", ["log", "snapshot"])
def test_files_swapped_between_servers(eager: None, folders: Folders, kind: str) -> None:
    """Their contexts cover writes that are in the other folder."""
    ((one, written), (other, others)), generation = two_compacted(folders)
    folder = folders.copy(one.folder)
    shutil.copy(other.folder / f"{kind}.{generation}", folder / f"{kind}.{generation}")
    recovered = folders.start(folder, 1 << 40)
    assert recovered.corruptions == [f"{folder}/log.{generation}: offset 0: the file belongs to another store"]
    recovered.pull_from(peer_of(one))
    for write in written + others:
        if write.server == 0 and recovered.model.context.covers(write.dot):
            held = recovered.model.get(write.key)
            assert isinstance(held, Write)
            assert held.version >= write.version


def test_file_from_wrong_generation(eager: None, folders: Folders) -> None:
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    folder = folders.copy(replica.folder)
    log = data_file(folder, "log")
    data_file(folder, "snapshot").unlink()
    log.rename(folder / "log.0")
    recovered = folders.start(folder, 2)
    assert recovered.corruptions == [f"{folder}/log.0: offset 0: the file belongs to generation {log.suffix[1:]}"]
    assert_heals(recovered, replica, written)


@pytest.mark.parametrize("is_copy", [True, False])
@pytest.mark.parametrize("names", ["log.20260131", "snapshot.20260131", "log.20260131 snapshot.20260131", "log.9"])
def test_stray_files(eager: None, folders: Folders, names: str, is_copy: bool) -> None:
    """They are reported by name and kept, and don't change the store or its generations."""
    replica = folders.start()
    small_history(replica, compacted=True)
    folder = folders.copy(replica.folder)
    strays = {name: data_file(replica.folder, name.partition(".")[0]).read_bytes() for name in names.split()}
    for name, content in strays.items():
        strays[name] = content if is_copy else b"notes"
        (folder / name).write_bytes(strays[name])
    recovered = folders.start(folder, 2)
    assert sorted(recovered.corruptions) == [
        f"{folder / name}: not one of this store's files, although it is named like one" for name in strays
    ]
    assert recovered.model.winners() == replica.model.winners()
    assert {name: (folder / f"{name}.damaged-2").read_bytes() for name in strays} == strays
    assert data_file(folder, "log").name == "log.2"


def test_numbered_copies_are_not_overwritten(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    folder = folders.copy(replica.folder)
    for name in ("log.1", "log.2"):
        shutil.copy(folder / "log.0", folder / name)
    content = (folder / "log.0").read_bytes()
    folders.start(folder, 2).put((b"next", b"v"))
    assert [(folder / f"log.{number}.damaged-2").read_bytes() for number in (1, 2)] == [content] * 2
    assert folders.recovered(folder, 3).store() == {b"k": b"v", b"next": b"v"}


def test_stray_snapshot_does_not_replace_a_running_store(eager: None, folders: Folders) -> None:
    replica = folders.start()
    small_history(replica, compacted=True)
    shutil.copy(replica.folder / "snapshot.1", replica.folder / "snapshot.20260131")
    for _ in range(30):
        replica.put((b"hot", b"v" * 100))
    assert not (replica.folder / "snapshot.1").exists()
    assert folders.recovered(replica.folder).model.winners() == replica.model.winners()


def test_wide_gap_is_one_message(folders: Folders) -> None:
    replica = folders.start()
    folder = folders.copy(replica.folder)
    wal.create_file(folder / "log.1000", wal.file_header("log", 1000, 1)).close()
    assert folders.start(folder, 2).corruptions == [f"{folder}: log.1 to log.999 are missing"]


def test_fifo_does_not_block_recovery(folders: Folders) -> None:
    folder = folders.new()
    folder.mkdir()
    os.mkfifo(folder / "log.0")
    with pytest.raises(StorageError, match=r"/log\.0: a pipe, not a file"):
        Incarnation(folder)


def test_missing_snapshot_and_log(eager: None, folders: Folders) -> None:
    """The replica starts with nothing, and learns everything from its peers again."""
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    for kind in ("snapshot", "log"):
        data_file(folder, kind).unlink()
    recovered = Incarnation(folder, 2)
    assert recovered.state() == EMPTY
    assert_heals(recovered, intact, written)


def corrupt_randomly(path: Path, rng: Random) -> None:
    """Change a file at random, as a faulty disk or a user might."""
    data = bytearray(path.read_bytes())
    start, end = sorted(rng.randrange(len(data) + 1) for _ in range(2))
    chunk = data[start:end]
    what = rng.randrange(6)
    if what == 0:
        data[start:end] = rng.randbytes(end - start)
    elif what == 1:
        data[start:end] = bytes(end - start)
    elif what == 2:
        del data[start:end]
    elif what == 3:
        data[start:start] = chunk  # twice
    elif what == 4:
        target = rng.randrange(len(data) + 1)
        data[target : target + len(chunk)] = chunk  # in the place of something else
    else:
        data = data[end:] + chunk + data[:start]
    path.write_bytes(data)


@pytest.mark.parametrize("seed", range(90))
def test_random_corruption_is_safe(eager: None, folders: Folders, seed: int) -> None:
    rng = Random(seed)
    if seed % 3:
        replica = folders.start()
        written, _ = small_history(replica, compacted=seed % 3 == 1)
    else:
        replica, written = between_generations(folders)
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    for _ in range(rng.choice((1, 1, 2, 3))):
        corrupt_randomly(rng.choice([path for path in folder.iterdir() if path.name != "lock"]), rng)
    assert_heals(Incarnation(folder, 2), intact, written)


def test_partial_snapshot_fills_gaps(eager: None, folders: Folders) -> None:
    replica, written = between_generations(folders)
    folder = folders.copy(replica.folder)
    _, first_delta, _ = wal.Scan(folder / "log.0").records[1]
    flip(folder / "log.0", first_delta)
    recovered = Incarnation(folder, 2)
    assert len(recovered.corruptions) == 1
    assert recovered.store() == replica.store()
    assert_heals(recovered, folders.recovered(replica.folder), written)


def test_corrupt_file_is_kept_but_not_reread(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    folder = folders.copy(replica.folder)
    flip(folder / "log.0", 30)
    aside = (folder / "log.0").read_bytes()
    for incarnation in (2, 3, 4):
        restarted = Incarnation(folder, incarnation)
        restarted.close()
        assert bool(restarted.corruptions) == (incarnation == 2)
        assert (folder / "log.0.damaged-2").read_bytes() == aside


def test_kill_before_setting_file_aside(folders: Folders) -> None:
    replica, written = folders.start(), []
    for number in range(5):
        written += replica.put((b"key%d" % number, b"v"))
    corrupt_folder = folders.copy(replica.folder)
    flip(corrupt_folder / "log.0", 60)
    content = (corrupt_folder / "log.0").read_bytes()
    first = folders.start(corrupt_folder, 2)
    killed = folders.copy(corrupt_folder)
    (killed / "log.0.damaged-2").rename(killed / "log.0")  # as if killed before the rename
    restarted = Incarnation(killed, 3)
    assert restarted.state() == first.state()
    assert (killed / "log.0.damaged-3").read_bytes() == content
    assert_heals(restarted, folders.recovered(replica.folder), written)


def test_repair_on_full_disk_changes_nothing(eager: None, folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    replica = folders.start()
    written, _ = small_history(replica, compacted=True)
    intact, folder = folders.recovered(replica.folder), folders.copy(replica.folder)
    flip(data_file(folder, "log"), 70)
    before = files(folder)
    space = 0

    def write(fd: int, data: memoryview, offset: int) -> int:
        nonlocal space
        if space <= 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        space -= 1
        return real_write(fd, data, offset)

    real_write = os.pwrite
    full = 0
    with monkeypatch.context() as small:
        small.setattr(os, "pwrite", write)
        for calls in range(50):
            space = calls
            attempt = Storage(folder, 2 + calls)
            recovery = attempt.recover()
            model = Model(Replica(0, 2 + calls))
            for delta in recovery.deltas:
                model.apply(*unpack_delta(delta)[:1])
            try:
                attempt.start(model)
            except StorageError as error:
                full += 1
                assert str(error).endswith(": No space left on device")
                assert files(folder) == before
                attempt._lock.release()
            else:
                attempt.close()
                break
    assert full > 3
    restarted = Incarnation(folder, 99)
    assert restarted.corruptions == []
    assert_heals(restarted, intact, written)
