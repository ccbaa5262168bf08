"""A discarded batch never comes back, because its dots are used again."""

import errno
import os
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from support.incarnations import Folders, Incarnation, files
from support.power_loss import PowerLossDisk

from base.formats.delta import pack_delta
from base.formats.messages import Operation
from base.formats.store_folder import cut_batch
from base.formats.wal import StorageError
from model import Model
from storage import Storage
from vector_clock import Replica

BATCH = 7


def prepare(replica: Incarnation) -> None:
    """Store one put, and log a batch after it without applying that."""
    replica.put((b"k", b"kept"))
    writes = Model(Replica(1, 1)).decide([Operation(b"discarded", b"v" * 100, 1)]).writes
    replica.storage.append(pack_delta(writes), replica.model, BATCH)


def recovered_store(folder: Path) -> dict[bytes, bytes]:
    replica = Incarnation(folder, 1 << 30)
    replica.close()
    assert replica.corruptions == []
    return replica.store()


def fail(*_: object) -> None:
    raise OSError(errno.EIO, os.strerror(errno.EIO))


@pytest.mark.parametrize("failing", [None, "ftruncate", "fsync"])
def test_log_continues_after_discard(folders: Folders, failing: str | None) -> None:
    """If the truncation or its sync fails, the log is replaced."""
    replica = Incarnation(folders.new(), persistent=True)
    prepare(replica)
    with pytest.MonkeyPatch.context() as patch:

        def fail_once(*_: object) -> None:
            patch.undo()
            fail()

        if failing is not None:
            patch.setattr(os, failing, fail_once)
        replica.storage.discard_batch(replica.model)
    assert not any(b"discarded" in path.read_bytes() for path in replica.folder.iterdir())
    replica.put((b"l", b"next"))
    replica.close()
    assert recovered_store(replica.folder) == {b"k": b"kept", b"l": b"next"}


def test_failed_discard_can_be_finished_after_the_kill(folders: Folders) -> None:
    replica = Incarnation(folders.new(), persistent=True)
    prepare(replica)
    with pytest.MonkeyPatch.context() as patch:
        for name in ("ftruncate", "fsync"):
            patch.setattr(os, name, fail)
        with pytest.raises(StorageError, match="Input/output error"):
            replica.storage.discard_batch(replica.model)
    replica.close()
    cut_batch(replica.folder, BATCH)
    assert recovered_store(replica.folder) == {b"k": b"kept"}


@pytest.mark.parametrize("cut_by", ["server", "master", "recovery", "interrupted recovery"])
def test_discard_survives_power_loss_with_fsync_never(folders: Folders, cut_by: str) -> None:
    root = folders.new()
    root.mkdir()
    with PowerLossDisk(root) as disk:
        Incarnation(root / "server-0", 1, "always").close()
        replica = Incarnation(root / "server-0", 2, "never", persistent=True)
        prepare(replica)
        replica.storage.sync()  # as the kernel may at any time
        if cut_by == "server":
            replica.storage.discard_batch(replica.model)
        replica.close()
        if cut_by == "master":
            cut_batch(replica.folder, BATCH, persistent=True)
        if cut_by == "interrupted recovery":
            cut_batch(replica.folder, BATCH, persistent=False)  # without its sync
        if cut_by.endswith("recovery"):
            with closing(Storage(replica.folder, 3, persistent=True)) as storage:
                storage.recover([BATCH - 1, BATCH])
    for _ in disk.cuts():
        pass
    for rng in (None, Random(1), Random(2)):
        image = folders.new()
        disk.image(image, rng)
        assert recovered_store(image / "server-0") == {b"k": b"kept"}


@pytest.mark.parametrize("can_truncate", [True, False])
def test_no_file_has_the_batch_after_power_loss(folders: Folders, can_truncate: bool) -> None:
    """Even a log that has been replaced must not return, because a repair would merge it."""
    (root := folders.new()).mkdir()
    with PowerLossDisk(root) as disk, pytest.MonkeyPatch.context() as patch:
        replica = folders.start(root, fsync="always")
        prepare(replica)
        if not can_truncate:
            patch.setattr(os, "ftruncate", fail)
        replica.storage.discard_batch(replica.model)
    content = b"".join(files(disk.final_image(folders.new())).values())
    assert b"kept" in content and b"discarded" not in content


def test_kill_while_the_log_is_being_replaced(folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    """The truncation has failed, so the batch is the last record of the log before the newest."""
    replica, killed = folders.start(), []
    prepare(replica)
    rename = os.rename

    def copy_and_rename(*paths: object) -> None:
        killed.append(folders.copy(replica.folder))
        rename(*paths)

    with monkeypatch.context() as patch:
        patch.setattr(os, "ftruncate", fail)
        patch.setattr(os, "rename", copy_and_rename)
        replica.storage.discard_batch(replica.model)
    with PowerLossDisk(killed[0]) as disk:
        cut_batch(killed[0], BATCH, persistent=True)
    assert recovered_store(disk.final_image(folders.new())) == {b"k": b"kept"}
