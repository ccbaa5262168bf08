"""Starting a server on files of format 1."""

from pathlib import Path
from random import Random

import msgpack
import pytest
from support.incarnations import Folders, Incarnation, data_file, files
from support.power_loss import PowerLossDisk

from base.formats.delta import unpack_delta
from base.formats.messages import Operation
from base.formats.wal import FORMAT, MAGIC, Scan, StorageError, create_file
from scripts.dev.driver import ROOT
from storage import Storage
from vector_clock import Causality, clock_of

STORES = sorted((ROOT / "tests/promises/stored/4a4d5ae").glob("**/server-?"))


@pytest.fixture(params=STORES, ids=lambda path: f"{path.parents[1].name}-{path.name}")
def old(request: pytest.FixtureRequest, folders: Folders) -> Path:
    return folders.copy(request.param)


def has_old_files(folder: Path) -> bool:
    return any(Scan(folder / name, 0).has_old_format for name in files(folder))


def test_start_upgrades_all_files(old: Path, folders: Folders) -> None:
    assert has_old_files(old)
    upgraded = folders.start(old)
    assert upgraded.model.winners()
    assert not has_old_files(old)
    assert folders.recovered(old).state() == upgraded.state()


def test_new_write_follows_all_old_ones(old: Path, folders: Folders) -> None:
    folders.start(old).close()
    model = folders.start(old, 2).model
    (new,) = model.decide([Operation(b"new", b"v", model.largest_timestamp + 1)]).writes
    assert {clock_of(write.version).compare(clock_of(new.version)) for write in model.winners()} == {Causality.BEFORE}


@pytest.mark.long
@pytest.mark.parametrize("torn", [pytest.param(b"", marks=pytest.mark.search), MAGIC], ids=["whole", "torn"])
def test_crash_at_any_moment_of_the_upgrade(old: Path, folders: Folders, torn: bytes) -> None:
    """A power loss may also keep every change, which is what a kill leaves."""
    with data_file(old, "log").open("ab") as log:
        log.write(torn)
    expected = folders.recovered(old).state()
    with PowerLossDisk(old) as disk:
        Incarnation(old, fsync="always", persistent=True).close()
    rng = Random(1)
    for _ in disk.cuts():
        for chance in (None, rng, rng, rng):
            image = folders.new()
            disk.image(image, chance)
            restarted = folders.start(image, 2)
            assert (restarted.corruptions, restarted.state()) == ([], expected)
            assert not restarted.warnings and not has_old_files(image)
    assert len(disk.events) > 5


def test_two_kills_during_the_upgrade(old: Path, folders: Folders) -> None:
    """The first leaves an empty log after a torn one. The next start gives it a header, but can't compact."""
    log = data_file(old, "log")
    log.write_bytes(log.read_bytes() + MAGIC)
    expected, generation = folders.recovered(old).state(), int(log.suffix[1:])
    (old / f"log.{generation + 1}").touch()
    obstacle = old / f"snapshot.{generation + 2}.part"
    obstacle.mkdir()
    folders.start(old).close()
    obstacle.rmdir()
    restarted = folders.start(old, 2)
    assert (restarted.corruptions, restarted.state()) == ([], expected)


def test_old_log_is_never_continued(old: Path, folders: Folders) -> None:
    """If the upgrade fails, the server serves what it has, and refuses appends until the upgrade succeeds."""
    before, expected = files(old), folders.recovered(old).state()
    obstacles = [old / f"snapshot.{generation}.part" for generation in range(1, 4)]
    for obstacle in obstacles:
        obstacle.mkdir()
    replica = folders.start(old)
    assert replica.state() == expected
    with pytest.raises(StorageError, match="has the format of an earlier release, and its upgrade needs space"):
        replica.storage.append(b"never written", replica.model)
    for obstacle in obstacles:
        obstacle.rmdir()
    assert files(old) == before
    replica.storage.renew(replica.model)
    assert not has_old_files(old)
    assert folders.recovered(old).state() == expected


def test_clock_of_an_old_delta_covers_its_writes() -> None:
    rows = [[b"a", b"v", 7, 0, 1, 2, [0, 1, 2, 5, 1, 9]], [b"b", b"v", 6, 0, 1, 1, []]]
    writes, _, clock = unpack_delta(msgpack.packb([rows, None]), from_disk=True)
    assert [clock_of(write.version).to_wire() for write in writes] == [(0, 1, 2, 5, 1, 9), (0, 1, 1)]
    assert (clock.vector.to_wire(), clock.latest) == ((0, 1, 2, 5, 1, 9), 7)


def test_old_cloud_becomes_ranges() -> None:
    context = unpack_delta(msgpack.packb([[], [[[0, 1, 1]], [[0, 1, [3, 4, 5, 9]]]]]), from_disk=True).context
    assert context.to_wire() == ([(0, 1, 1)], [(0, 1, [3, 6, 9, 10])])


def test_later_format_is_refused(tmp_path: Path) -> None:
    create_file(tmp_path / "log.0", msgpack.packb(["daadkvs log", FORMAT + 1, 0, 0, 1])).close()
    storage = Storage(tmp_path, 2)
    with pytest.raises(StorageError, match="written by another version, in format 3 instead of 2"):
        storage.recover()
    storage.close()
