"""Finding the largest timestamp of a store without recovering it."""

import os
import shutil
from pathlib import Path
from random import Random

import pytest
from support.incarnations import TIME, Folders, Incarnation, data_file, flip, random_puts
from support.models import UnloggedModel

import storage
from base.formats import store_folder
from base.formats.store_folder import largest_timestamp
from checking.simulator.nodes import Background
from scripts.dev.driver import ROOT
from vector_clock import Replica

FAR = 1 << 50


def pull(replica: Incarnation, server: int, timestamp: int, value: bytes = b"v") -> None:
    """Make a replica pull one write from a new peer, which knows nothing else."""
    peer = UnloggedModel(Replica(server, 1))
    peer.write(b"k%d" % server, value, timestamp)
    replica.pull_from(peer)


def with_early_maximum(folder: Path, persistent: bool = True) -> None:
    """Write a log of 4 MB whose first record has the largest timestamp."""
    replica = Incarnation(folder, persistent=persistent)
    pull(replica, 1, FAR)
    for server in range(2, 202):
        pull(replica, server, server, bytes(20_000))
    replica.close()


def bytes_read(stores: Path, monkeypatch: pytest.MonkeyPatch) -> int:
    """Check that the result is `FAR`, and return how much had to be read for it."""
    sizes, pread = [], os.pread
    with monkeypatch.context() as patch:
        patch.setattr(os, "pread", lambda *args: sizes.append(len(data := pread(*args))) or data)
        assert largest_timestamp(stores) == (FAR, [])
    return sum(sizes)


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(2, 4))])
def test_matches_the_model(eager: None, monkeypatch: pytest.MonkeyPatch, folders: Folders, seed: int) -> None:
    for module in (storage, store_folder):
        monkeypatch.setattr(module, "TIMESTAMP_BYTES", 150)
    rng, folder, background = Random(seed), folders.new(), Background()
    replica = Incarnation(folder, persistent=True, executor=background)
    for step in range(2, 150):
        match rng.choice(("put", "pull", "pull", "pull", "snapshot", "restart")):
            case "put":
                replica.put(*random_puts(rng))
            case "pull":
                pull(replica, step, rng.choice((1, 1, next(TIME))), bytes(rng.choice((1, 900))))
            case "snapshot":
                background.do()
            case "restart":
                replica.close()
                replica = Incarnation(folder, step, persistent=True, executor=background)
        assert largest_timestamp(folder.parent) == (replica.model.largest_timestamp, [])
    replica.close()


def test_only_the_end_is_read(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with_early_maximum(tmp_path / "server-0")
    assert bytes_read(tmp_path, monkeypatch) < 100_000


def test_log_without_timestamps_is_read_until_its_server_starts(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Earlier releases wrote such logs."""
    with_early_maximum(tmp_path / "server-0", persistent=False)
    assert bytes_read(tmp_path, monkeypatch) > 4_000_000
    Incarnation(tmp_path / "server-0", 2, persistent=True).close()
    assert bytes_read(tmp_path, monkeypatch) < 100_000


def test_corrupt_end(tmp_path: Path) -> None:
    with_early_maximum(tmp_path / "server-0")
    Incarnation(tmp_path / "server-0", 2, persistent=True).close()
    flip(tmp_path / "server-0" / "log.0", -1)
    assert largest_timestamp(tmp_path) == (FAR, [])


def test_backup_copied_over_a_later_generation(eager: None, tmp_path: Path) -> None:
    folder = tmp_path / "server-0"
    replica = Incarnation(folder, persistent=True)
    backup = shutil.copytree(folder, tmp_path / "backup")
    while data_file(folder, "log").name == "log.0":
        replica.put((b"hot", bytes(100)))
    replica.close()
    shutil.copytree(backup, folder, dirs_exist_ok=True)
    assert largest_timestamp(tmp_path) == (replica.model.largest_timestamp, [])


@pytest.mark.parametrize("data", sorted(ROOT.glob("tests/promises/stored/*/data")), ids=lambda path: path.parent.name)
def test_stores_of_every_release(data: Path, folders: Folders) -> None:
    expected = max(folders.recovered(folder).model.largest_timestamp for folder in data.glob("server-*"))
    assert largest_timestamp(data) == (expected, [])


@pytest.mark.skipif(os.geteuid() != 0, reason="not applicable: only root can give a folder to another user")
def test_folder_of_another_user_is_ignored(tmp_path: Path) -> None:
    replica = Incarnation(tmp_path / "server-0")
    pull(replica, 1, FAR)
    replica.close()
    os.chown(replica.folder, 12345, 12345)
    assert largest_timestamp(tmp_path) == (0, [str(replica.folder)])
