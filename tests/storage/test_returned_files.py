"""Logs and snapshots that were missing at one start, and that the user puts back."""

import errno
import os
import shutil
from random import Random

import pytest
from support.incarnations import Incarnation, files, flip, peer_of
from support.power_loss import PowerLossDisk

from base.formats.wal import StorageError
from checking.simulator.nodes import Background

pytestmark = pytest.mark.usefixtures("eager")


def advance_to(replica, generation):
    for _ in range(200):
        if replica.storage._generations.number == generation:
            return
        replica.put((b"hot", b"x" * 100))
    pytest.fail(f"generation {generation} was not reached")


def store_of(folders, generation):
    """Return a stopped replica with `early` in its snapshot, if it has one, and `late` in its log."""
    replica = folders.start()
    replica.put((b"early", b"value-early"))
    advance_to(replica, generation)
    replica.put((b"late", b"value-late"))
    replica.close()
    return replica


def take_away(folder, *names):
    taken = {name: (folder / name).read_bytes() for name in names}
    for name in names:
        (folder / name).unlink()
    return taken


def put_back(folder, taken):
    for name, content in taken.items():
        with (folder / name).open("xb") as file:
            file.write(content)


def set_aside(folder):
    """Return the contents of the files that are set aside, by their original names."""
    return {path.stem: path.read_bytes() for path in folder.glob("*.damaged-*")}


class Killed(Random):
    """Makes `PowerLossDisk.image` keep every change, as a kill does."""

    def random(self):
        return 0

    def randrange(self, stop):
        return stop - 1


class OnlyNames(Killed):
    """Makes it keep every change of a directory entry, but no unsynced data."""

    def randrange(self, stop):
        return 0


def restarts(disk, folders):
    """Yield the replica that recovers from a kill, and from several power losses, after each system call."""
    rng = Random(1)
    for _ in disk.cuts():
        for chance in (Killed(), OnlyNames(), None, rng, rng):
            disk.image(image := folders.new(), chance)
            replica = Incarnation(image, 9)
            replica.close()
            yield replica
            shutil.rmtree(image)


# -- at a start --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("name", "key"), [("log.0", b"early"), ("log.2", b"late"), ("snapshot.2", b"early")])
def test_file_with_other_writes_is_set_aside(folders, name, key):
    folder = store_of(folders, int(name[-1])).folder
    taken = take_away(folder, name)
    folders.start(folder, 2).close()
    put_back(folder, taken)
    replica = folders.start(folder, 3)
    assert set_aside(folder) == taken
    (warning,) = replica.warnings
    assert warning.startswith(f"{folder / name}: ") and f" {name}.damaged-3" in warning
    assert key not in replica.store()
    assert folders.recovered(folder, 4).warnings == []


def test_corrupt_file_with_other_writes_is_reported(folders):
    folder = store_of(folders, 0).folder
    flip(folder / "log.0", -1)
    taken = take_away(folder, "log.0")
    folders.start(folder, 2).close()
    put_back(folder, taken)
    (warning,) = folders.start(folder, 3).warnings
    assert "log.0.damaged-3" in warning


def test_old_backup_is_deleted_silently(folders):
    folder = store_of(folders, 1).folder
    backup = files(folder)
    replica = folders.start(folder, 2)
    advance_to(replica, 3)
    put_back(folder, backup)
    restarted = folders.recovered(folder, 3)
    assert (restarted.warnings, list(files(restarted.folder))) == ([], ["log.3", "snapshot.3"])


def test_resent_writes_are_synced_before_their_file_is_deleted(folders):
    intact = store_of(folders, 0)
    folder, taken = intact.folder, take_away(intact.folder, "log.0")
    folders.start(folder, 2).close()
    (folder / "found").write_bytes(taken["log.0"])
    with PowerLossDisk(folder) as disk:
        replica = Incarnation(folder, 3, persistent=True)
        replica.pull_from(peer_of(intact))
        replica.close()
        (folder / "found").rename(folder / "log.0")
        replica = Incarnation(folder, 4, persistent=True)
        replica.close()
    for restarted in restarts(disk, folders):
        assert b"late" in restarted.store() or taken["log.0"] in files(restarted.folder).values()
    assert (replica.warnings, list(files(folder))) == ([], ["log.1", "snapshot.1"])


@pytest.mark.parametrize("fsync", ["always", "never"])
def test_crash_while_files_are_set_aside(folders, fsync):
    """The whole store returns, so the obsolete files are those of the meantime."""
    intact = store_of(folders, 3)
    folder, taken = intact.folder, take_away(intact.folder, "log.3", "snapshot.3")
    replica = folders.start(folder, 2)
    advance_to(replica, 2)
    replica.close()
    meantime = files(folder)
    put_back(folder, taken)
    with PowerLossDisk(folder) as disk:
        Incarnation(folder, 3, fsync, persistent=True).close()
    for restarted in restarts(disk, folders):
        assert (set_aside(restarted.folder), restarted.state()) == (meantime, intact.state())


def test_only_a_file_that_exists_is_reported_as_set_aside(folders):
    folder = store_of(folders, 2).folder
    take_away(folder, "snapshot.2")
    flip(folder / "log.2", -1)
    missing, corrupt = folders.start(folder, 2).warnings
    assert "snapshot.2 or log.1 is missing" in missing and "set aside" not in missing
    assert "log.2: offset" in corrupt and "set aside" in corrupt


# -- while the server runs ---------------------------------------------------------------------------------


@pytest.mark.parametrize("names", ["log.0", "log.2", "snapshot.2", "log.6 snapshot.6"])
def test_compaction_deletes_only_its_own_files(folders, names):
    folder = store_of(folders, int(names[-1])).folder
    taken = take_away(folder, *names.split())
    replica = folders.start(folder, 2)
    put_back(folder, taken)
    advance_to(replica, 5)
    assert files(folder).keys() == {"log.5", "snapshot.5", *taken}


@pytest.mark.parametrize("lineage", [1, 7], ids=["same store", "another store"])
@pytest.mark.parametrize("name", ["log.1", "snapshot.1"])
def test_new_generation_overwrites_nothing(folders, name, lineage):
    taken = take_away(store_of(folders, 1).folder, name)
    replica = folders.start(incarnation=lineage)
    put_back(replica.folder, taken)
    for _ in range(20):
        replica.put((b"hot", b"x" * 100))
    assert files(replica.folder).keys() == {"log.0", name}
    assert take_away(replica.folder, name) == taken
    advance_to(replica, 1)


def test_file_returns_while_its_namesake_is_written(folders):
    taken, background = take_away(store_of(folders, 1).folder, "snapshot.1"), Background()
    replica = folders.start(incarnation=2, executor=background)
    advance_to(replica, 1)
    put_back(replica.folder, taken)
    background.do()
    advance_to(replica, 2)
    background.do()
    restarted = folders.recovered(replica.folder, 3)
    assert (set_aside(restarted.folder), restarted.state()) == (taken, replica.state())


def io_error(*_):
    raise OSError(errno.EIO, os.strerror(errno.EIO))


@pytest.mark.parametrize("name", ["log.1", "snapshot.1"])
def test_failed_attempt_gives_up_its_names(folders, monkeypatch, name):
    taken, replica = take_away(store_of(folders, 1).folder, name), folders.start()
    with monkeypatch.context() as broken, pytest.raises(OSError, match="Input/output error"):
        broken.setattr(os, "rename", io_error)
        replica.storage._generations.compact_now(replica.model)
    put_back(replica.folder, taken)
    with pytest.raises(StorageError, match=f"/{name}: "):
        replica.storage._generations.compact_now(replica.model)
    assert take_away(replica.folder, name) == taken


@pytest.mark.parametrize("leftover", ["log.1", "snapshot.1.part", "snapshot.1"])
def test_own_leftovers_do_not_block_compaction(folders, monkeypatch, leftover):
    replica = folders.start(fsync="always")
    replica.put((b"k", b"v"))

    def failing_once_it_exists(call):
        return lambda *arguments: io_error() if (replica.folder / leftover).exists() else call(*arguments)

    with monkeypatch.context() as broken, pytest.raises((StorageError, OSError), match="Input/output error"):
        broken.setattr(os, "fsync", failing_once_it_exists(os.fsync))
        broken.setattr(os, "unlink", failing_once_it_exists(os.unlink))
        replica.storage._generations.compact_now(replica.model)
    assert leftover in files(replica.folder)
    advance_to(replica, 1)
    assert files(replica.folder).keys() == {"log.1", "snapshot.1"}
    assert folders.recovered(replica.folder).state() == replica.state()


@pytest.mark.parametrize("names", ["snapshot.2", "log.2 snapshot.2", "log.3 snapshot.3"])
def test_crash_during_compaction_beside_returned_files(folders, names):
    folder = store_of(folders, int(names[-1])).folder
    taken = take_away(folder, *names.split())
    replica = folders.start(folder, 2)
    replica.put((b"meanwhile", b"value-meanwhile"))
    replica.close()
    put_back(folder, {f"found-{name}": content for name, content in taken.items()})
    with PowerLossDisk(folder) as disk:
        replica = Incarnation(folder, 3, "always", persistent=True)
        for name in taken:
            (folder / f"found-{name}").rename(folder / name)
        for _ in range(4):
            replica.put((b"hot", b"x" * 400))
        replica.close()
    for restarted in restarts(disk, folders):
        kept = b"".join(files(restarted.folder).values())
        assert [key for key in (b"early", b"late", b"meanwhile") if b"value-" + key not in kept] == []
