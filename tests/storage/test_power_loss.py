"""Recovery after a power loss at any system call."""

import errno
import itertools
import os
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from support.incarnations import EMPTY, TIME, Folders, Incarnation, assert_safe, random_puts
from support.models import UnloggedModel
from support.power_loss import PowerLossDisk

from base.formats.delta import unpack_delta
from base.formats.messages import Write
from base.formats.store_folder import TIMESTAMP_BYTES, cut_batch, sync_logs
from base.formats.wal import RecordKind, Scan, StorageError
from checking.simulator.nodes import Background
from control.data_directory import DataDirectory
from vector_clock import Replica

State = tuple[list[Write], object]


class RecordedIncarnation(Incarnation):
    """An incarnation that records its state after each append, and when that append returned."""

    def __init__(
        self,
        disk: PowerLossDisk,
        folder: Path,
        incarnation: int = 1,
        fsync: str = "always",
        persistent: bool = False,
        background: Background | None = None,
    ) -> None:
        self.began = len(disk.events)
        self.background = background
        super().__init__(folder, incarnation, fsync, persistent, background)
        self.written: list[Write] = self.model.winners()
        self.states = [self.state()]
        self.times = [len(disk.events)]
        self.synced = [(len(disk.events), 0)]
        self._disk = disk
        apply = self.model.apply

        def watched_apply(writes: list[Write], *context: object) -> None:
            apply(writes, *context)  # type: ignore[arg-type]
            self._note(writes)

        self.model.apply = watched_apply  # type: ignore[method-assign,assignment]

    def put(self, *pairs: tuple[bytes, bytes], batch: int | None = None) -> list[Write]:
        writes = super().put(*pairs, batch=batch)
        self._note(writes)
        return writes

    def _note(self, writes: list[Write]) -> None:
        """Record the state after these writes were logged and applied."""
        self.written += writes
        self.states.append(self.state())
        self.times.append(len(self._disk.events))

    def sync(self) -> None:
        self.storage.sync()
        self.synced.append((len(self._disk.events), len(self.states) - 1))

    def acknowledged(self, time: int) -> int:
        """Return the index of the last state that was acknowledged by *time*."""
        return max((number for number, end in enumerate(self.times) if end <= time), default=0)

    def certain(self, time: int) -> int:
        """Return the index of the last state that was synced by *time*."""
        return max((number for end, number in self.synced if end <= time), default=0)


def run_workload(replica: RecordedIncarnation, rng: Random, steps: int) -> None:
    """Put, with and without batches, and pull at random. Background work may run between any two appends."""
    peer = UnloggedModel(Replica(5, next(TIME)))
    for step in range(steps):
        while replica.background and rng.random() < 0.4:
            replica.background.do()
        if rng.random() < 0.2:
            peer.write(b"key%d" % rng.randrange(20), b"peer%d" % step, next(TIME))
            replica.pull_from(peer)
        else:
            replica.put(*random_puts(rng), batch=step if step % 2 else None)


def images(disk: PowerLossDisk, rng: Random, folders: Folders, zeros: bool = False) -> Iterator[tuple[int, Path]]:
    """Yield (time, folder) twice for each moment: with only the durable data, and with a random part more."""
    for time in disk.cuts():
        for image_rng in (None, rng):
            image = folders.new()
            disk.image(image, image_rng, zeros)
            yield time, image
            shutil.rmtree(image)


def recover(image: Path, fsync: str = "always") -> Incarnation:
    replica = Incarnation(image / "data" / "server-0", 1 << 30, fsync)
    replica.close()
    return replica


def watched(folders: Folders) -> tuple[PowerLossDisk, Path]:
    root = folders.new()
    root.mkdir()
    return PowerLossDisk(root), root / "data" / "server-0"


def compacted(folder: Path) -> bool:
    return any(folder.glob("snapshot.?"))


def assert_held(replica: Incarnation, state: State) -> None:
    """Check that each write of *state* is present or superseded."""
    for write in state[0]:
        held = replica.model.get(write.key)
        assert isinstance(held, Write)
        assert held.version >= write.version


# -- always ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("seed", "background"), [(0, None), (1, Background())], ids=["inline", "background"])
def test_always_keeps_acknowledged_writes(
    eager: None, folders: Folders, seed: int, background: Background | None
) -> None:
    rng = Random(seed)
    disk, folder = watched(folders)
    with disk:
        DataDirectory(folder.parent)
        replica = RecordedIncarnation(disk, folder, background=background)
        run_workload(replica, rng, 60)
        replica.close()
    assert compacted(folder)
    for time, image in images(disk, rng, folders):
        restarted = recover(image)
        assert restarted.corruptions == [], time
        assert restarted.warnings == [], time
        number = replica.acknowledged(time)
        assert restarted.state() in replica.states[number : number + 2], time


@pytest.mark.long
def test_always_with_zero_padding(eager: None, folders: Folders) -> None:
    """Zeros in place of a record look like corruption, so they are reported, but nothing is lost."""
    rng = Random(1)
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder)
        run_workload(replica, rng, 60)
        replica.close()
    for time, image in images(disk, rng, folders, zeros=True):
        restarted = recover(image)
        number = replica.acknowledged(time)
        assert restarted.state()[0] in [writes for writes, _ in replica.states[number : number + 2]], time
        assert len(restarted.corruptions) <= 1
        assert_safe(restarted, replica.written)


@pytest.mark.parametrize("seed", range(2))
def test_repeated_power_loss(eager: None, folders: Folders, seed: int) -> None:
    """Power may also fail during recovery from the previous failure."""
    rng = Random(seed)
    root = folders.new()
    root.mkdir()
    before: list[State] = [EMPTY]
    for turn in range(1, 40):
        disk = PowerLossDisk(root)
        with disk:
            replica = RecordedIncarnation(
                disk, root / "data" / "server-0", turn, background=Background() if seed % 2 else None
            )
            run_workload(replica, rng, rng.randrange(25))
            replica.close()
        assert replica.corruptions == []
        assert replica.states[0] in before
        cut = rng.randrange(len(disk.events) + 1)
        for time in disk.cuts():
            if time == cut:
                break
        number = replica.acknowledged(cut)
        before = replica.states[number : number + 2]
        root = folders.new()
        disk.image(root, rng.choice((None, rng)))


def test_recovered_data_is_synced(eager: None, folders: Folders) -> None:
    """A killed server's unsynced writes are still in the page cache, and clients may rely on them once read."""
    disk, folder = watched(folders)
    with disk:
        DataDirectory(folder.parent)
        first = RecordedIncarnation(disk, folder, fsync="never")
        run_workload(first, Random(5), 60)
        first.close()
        second = RecordedIncarnation(disk, folder, 2)
        second.close()
    for time in disk.cuts():
        if time == second.times[0]:
            image = folders.new()
            disk.image(image)
            assert recover(image).state() == first.state()


@pytest.mark.parametrize("fsync", ["always", "interval"])
def test_start_syncs_its_timestamp_record(folders: Folders, fsync: str) -> None:
    """No put may follow and sync it. A power loss could then leave zeros in its place, which look like corruption."""
    with closing(folders.start()) as replica:
        replica.put((b"k", b"v" * TIMESTAMP_BYTES))
    with PowerLossDisk(replica.folder) as disk:
        Incarnation(replica.folder, 2, fsync, persistent=True).close()
    kind, _, _ = Scan(disk.final_image(folders.new()) / "log.0").records[-1]
    assert kind == RecordKind.TIMESTAMP


def test_repair_is_durable(eager: None, folders: Folders) -> None:
    disk, folder = watched(folders)
    replica = Incarnation(folder, fsync="always")
    for number in range(30):
        replica.put((b"key%d" % (number % 7), b"%d" % number * 10))
    replica.close()
    log = max(folder.glob("log.*"))
    content = bytearray(log.read_bytes())
    content[70] ^= 0xFF
    log.write_bytes(content)
    disk = PowerLossDisk(folder.parent.parent)
    with disk:
        recovered = RecordedIncarnation(disk, folder, 2)
        run_workload(recovered, Random(3), 10)
        recovered.close()
    assert recovered.corruptions
    for time, image in images(disk, Random(4), folders):
        restarted = recover(image)
        number = recovered.acknowledged(time)
        assert restarted.state()[0] in [writes for writes, _ in recovered.states[number : number + 2]], time


def test_batch_rollback_is_durable(folders: Folders) -> None:
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder)
        replica.put((b"k", b"v"))
        replica.put((b"k", b"w"), batch=7)
        replica.close()
        cut_batch(folder, 7, persistent=True)
    for _ in disk.cuts():
        pass
    for rng in (None, Random(1), Random(2)):
        image = folders.new()
        disk.image(image, rng)
        assert recover(image).store() == {b"k": b"v"}


# -- interval and never ------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize(
    ("seed", "background"),
    [pytest.param(0, None, marks=pytest.mark.search), (1, Background())],
    ids=["inline", "background"],
)
def test_interval_keeps_synced_writes(eager: None, folders: Folders, seed: int, background: Background | None) -> None:
    """Later writes may survive too, and out of order, because a snapshot can reach the disk before the log."""
    rng = Random(seed)
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder, fsync="interval", background=background)
        for _ in range(14):
            run_workload(replica, rng, rng.randrange(12))
            replica.sync()
        replica.close()
    assert compacted(folder)
    for time, image in images(disk, rng, folders):
        restarted = recover(image)
        assert restarted.corruptions == [], time
        assert_held(restarted, replica.states[replica.certain(time)])
        assert_safe(restarted, replica.written)


def test_interval_keeps_all_after_the_last_sync(eager: None, folders: Folders) -> None:
    """The watchdog syncs the log of its dead server."""
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder, fsync="interval")
        run_workload(replica, Random(1), 30)
        replica.close()
        sync_logs(folder)
    image = disk.final_image(folders.new())
    assert recover(image).state() == replica.state()


def test_never_is_safe(eager: None, folders: Folders) -> None:
    """The only guarantees: no invented values, and no context that covers a lost write."""
    rng = Random(1)
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder, fsync="never")
        run_workload(replica, rng, 80)
        replica.close()
    for _, image in images(disk, rng, folders, zeros=True):
        assert_safe(recover(image), replica.written)


@pytest.mark.long
@pytest.mark.parametrize(
    ("seed", "background"),
    [(0, None), pytest.param(1, Background(), marks=pytest.mark.search)],
    ids=["inline", "background"],
)
def test_compaction_loses_no_flushed_data(
    eager: None, folders: Folders, seed: int, background: Background | None
) -> None:
    rng = Random(seed)
    disk, folder = watched(folders)
    with disk:
        replica = RecordedIncarnation(disk, folder, fsync="never", persistent=True, background=background)
        for _ in range(6):
            run_workload(replica, rng, 20)
            for path in (*folder.iterdir(), folder, folder.parent, folder.parent.parent):  # kernel writeback
                fd = os.open(path, os.O_RDONLY)
                os.fsync(fd)
                os.close(fd)
            replica.synced.append((len(disk.events), len(replica.states) - 1))
        replica.close()
    assert compacted(folder)
    for time, image in images(disk, rng, folders):
        restarted = recover(image, "never")
        assert_held(restarted, replica.states[replica.certain(time)])
        assert_safe(restarted, replica.written)


# -- syncs that fail ---------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("fsync", ["always", "interval"])
def test_failing_syncs_lose_nothing(eager: None, folders: Folders, fsync: str, seed: int) -> None:
    rng = Random(seed)
    disk, folder = watched(folders)
    refused = 0
    with disk:
        background = Background() if seed % 2 else None
        replica = RecordedIncarnation(disk, folder, fsync=fsync, background=background)
        disk.failing = lambda: rng.random() < 0.15
        for step in itertools.count():
            if step >= 40 and refused:
                break
            while background and rng.random() < 0.4:
                background.do()
            try:
                if fsync == "interval" and rng.random() < 0.2:
                    replica.sync()
                else:
                    replica.put(*random_puts(rng))
            except StorageError as error:
                assert str(error).startswith(f"{folder}/") and str(error).endswith(": Input/output error")
                refused += 1
            if rng.random() < 0.1:  # a kill, which leaves the page cache intact
                killed = folders.recovered(folder)
                assert killed.corruptions == []
                assert killed.state() == replica.state()
        disk.failing = lambda: False
        replica.put((b"last", b"v"))
        replica.sync()
        replica.close()
    for time, image in images(disk, rng, folders):
        restarted = recover(image)
        number = replica.acknowledged(time) if fsync == "always" else replica.certain(time)
        assert_held(restarted, replica.states[number])
        if restarted.warnings and not restarted.corruptions:  # an obsolete log may end in a refused put
            for path in restarted.folder.glob("*.damaged-*"):
                writes = [write for delta in Scan(path, 0).deltas() for write in unpack_delta(delta).writes]
                assert set(restarted.model.context.not_covered(writes)).isdisjoint(replica.written)
        if time == len(disk.events):
            assert restarted.corruptions == []
            assert restarted.state() == replica.state()


def io_error(fd: int) -> None:
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def test_puts_refused_until_log_is_renewed(folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    replica = folders.start(fsync="always")
    replica.put((b"k", b"v"))
    state = replica.state()
    with monkeypatch.context() as broken:
        broken.setattr(os, "fsync", io_error)
        for name in ("log.0", "log.1", "log.1"):  # the replacement log can't be synced either
            with pytest.raises(StorageError, match=f"{replica.folder}/(snapshot.1.part|{name}): Input/output error"):
                replica.put((b"k", b"refused"))
            assert replica.state() == state
            assert sorted(path.name for path in replica.folder.iterdir()) == ["lock", "log.0"]
            assert folders.recovered(replica.folder).state() == state
    replica.put((b"k", b"w"))
    assert sorted(path.name for path in replica.folder.iterdir()) == ["lock", "log.1", "snapshot.1"]
    assert folders.recovered(replica.folder).state() == replica.state()


def test_failed_log_is_not_synced_again(folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    """A second sync would succeed, and prove nothing."""
    replica = folders.start(fsync="interval")
    replica.put((b"k", b"v"))
    with monkeypatch.context() as broken:
        broken.setattr(os, "fsync", io_error)
        with pytest.raises(StorageError, match=r"/log\.0: Input/output error"):
            replica.storage.sync()
    with pytest.raises(StorageError, match=r"/log\.0: Input/output error"):
        replica.storage.sync()
    replica.storage.renew(replica.model)
    replica.storage.sync()
    assert sorted(path.name for path in replica.folder.iterdir()) == ["lock", "log.1", "snapshot.1"]
    restarted = folders.recovered(replica.folder)
    assert (restarted.corruptions, restarted.state()) == ([], replica.state())


def test_rewrite_repairs_the_failed_sync_of_a_dead_server(folders: Folders) -> None:
    disk, folder = watched(folders)
    with disk:
        with closing(Incarnation(folder, fsync="interval")) as dead:
            for number in range(10):
                dead.put((b"%d" % number, b"v"))
        disk.failing = lambda: True
        with pytest.raises(StorageError):
            sync_logs(folder)
        disk.failing = lambda: False
        Incarnation(folder, 2, "interval", rewrite=True).close()
    restarted = folders.recovered(disk.final_image(folders.new()) / "data" / "server-0")
    assert (restarted.corruptions, restarted.store()) == ([], dead.store())


# -- the master's clock, and the folders -------------------------------------------------------------------


def test_clock_survives_power_loss(folders: Folders) -> None:
    root = folders.new()
    root.mkdir()
    disk, rng = PowerLossDisk(root), Random(1)
    written = [(0, 0)]
    with disk:
        directory = DataDirectory(root / "new" / "data")
        for bound in (5, 999, 10**15, 10**15 + 7, 2 * 10**15 - 1, 1 << 59):
            directory.write_clock(bound)
            written.append((len(disk.events), bound))
    for time in disk.cuts():
        for image_rng in (None, *[rng] * 20):
            image = folders.new()
            disk.image(image, image_rng)
            bound = max(bound for end, bound in written if end <= time)
            with closing(DataDirectory(image / "new" / "data")) as recovered:
                assert bound <= recovered.read_clock() <= 1 << 60
            shutil.rmtree(image)


def test_hosts_survive_power_loss(folders: Folders) -> None:
    with closing(DataDirectory(folders.new())) as directory, PowerLossDisk(directory.path) as disk:
        directory.write_hosts({0: "alpha"})
    with closing(DataDirectory(disk.final_image(folders.new()))) as recovered:
        assert recovered.read_hosts() == {0: "alpha"}
