"""Storage: restarts, batch rollback, disk errors, recovery progress and locking."""

import os
import random
import subprocess
import sys
import threading
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from support.errors import store_in_use
from support.incarnations import EMPTY, OPEN, TIME, Folders, Incarnation, files, flip, random_puts, run_python
from support.models import UnloggedModel

import model as model_module
import storage
from base.formats import wal
from base.formats.delta import unpack_delta
from base.formats.store_folder import cut_batch
from base.formats.wal import StorageError
from checking.simulator.nodes import Background
from scripts.dev.driver import LIMIT_SECONDS, ROOT
from server import Server, ServerOptions
from storage import Storage
from vector_clock import Replica

# -- restarts ----------------------------------------------------------------------------------------------


def test_empty_folder(folders: Folders) -> None:
    replica = folders.start()
    assert replica.corruptions == []
    assert replica.state() == EMPTY


@pytest.mark.parametrize("fsync", ["always", "interval", "never"])
def test_puts_survive_restart(folders: Folders, fsync: str) -> None:
    replica = folders.start(fsync=fsync)
    replica.put((b"k", b"v"), (b"\xff", b"\x00\n"))
    replica.put((b"k", b"w"))
    replica.storage.sync()
    replica.close()
    restarted = Incarnation(replica.folder, 2, fsync)
    assert restarted.corruptions == []
    assert restarted.store() == {b"k": b"w", b"\xff": b"\x00\n"}
    assert restarted.state() == replica.state()
    restarted.put((b"k", b"x"))
    restarted.close()
    assert folders.recovered(replica.folder, 3).store()[b"k"] == b"x"


def test_pulled_writes_survive_restart(folders: Folders) -> None:
    peer = UnloggedModel(Replica(5, 1))
    for value in (b"1", b"2", b"3"):
        peer.write(b"k", value, next(TIME))
    replica = folders.start()
    replica.pull_from(peer)
    restarted = folders.recovered(replica.folder)
    assert restarted.state() == replica.state()
    assert restarted.model.context == peer.context


def test_many_incarnations(folders: Folders) -> None:
    folder = folders.new()
    for incarnation in range(1, 8):
        replica = Incarnation(folder, incarnation)
        assert len(replica.model.winners()) == incarnation - 1
        replica.put((b"%d" % incarnation, b"v"))
        replica.close()


def test_files_are_private(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"))
    assert replica.folder.stat().st_mode & 0o077 == 0
    assert all(path.stat().st_mode & 0o077 == 0 for path in replica.folder.iterdir())


# -- batches -----------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.search)])
def test_batch_rollback(eager: None, folders: Folders, seed: int) -> None:
    rng, background = random.Random(seed), Background() if seed % 2 else None
    replica = folders.start(executor=background)
    for batch in range(1, 80):
        before = replica.state()
        if background and rng.random() < 0.3:
            background.do()
        replica.put(*random_puts(rng), batch=batch)
        folder = folders.copy(replica.folder)
        cut_batch(folder, batch + 1)  # another one: nothing happens
        assert folders.recovered(folder).state() == replica.state()
        cut_batch(folder, batch)
        cut_batch(folder, batch)  # once more: nothing happens
        restarted = folders.recovered(folder)
        assert restarted.corruptions == []
        assert restarted.state() == before
    assert any(name.startswith("snapshot") for name in files(replica.folder))


def test_no_rollback_before_later_record(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"), batch=7)
    replica.put((b"l", b"v"))
    folder = folders.copy(replica.folder)
    cut_batch(folder, 7)
    assert folders.recovered(folder).state() == replica.state()


def test_no_rollback_before_corrupt_record(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"), batch=7)
    replica.put((b"l", b"v"))
    folder = folders.copy(replica.folder)
    flip(folder / "log.0", (folder / "log.0").stat().st_size - 1)
    content = (folder / "log.0").read_bytes()
    cut_batch(folder, 7)
    assert (folder / "log.0").read_bytes() == content


def test_rollback_before_torn_tail(folders: Folders) -> None:
    replica = folders.start()
    before = replica.state()
    replica.put((b"k", b"v"), batch=7)
    folder = folders.copy(replica.folder)
    with (folder / "log.0").open("ab") as log:
        log.write(b"\x9bDk")
    cut_batch(folder, 7)
    restarted = folders.recovered(folder)
    assert restarted.corruptions == []
    assert restarted.state() == before


def test_rollback_without_log(folders: Folders) -> None:
    folder = folders.new()
    folder.mkdir()
    cut_batch(folder, 7)
    assert files(folder) == {}


# -- disk errors -------------------------------------------------------------------------------------------


def test_full_disk_at_start(folders: Folders, full_device: Path) -> None:
    folder = folders.new()
    folder.mkdir()
    (folder / "log.0").symlink_to(full_device)
    with pytest.raises(StorageError, match=r"/log\.0: No space left on device"):
        Incarnation(folder)


def test_folder_cannot_be_created(folders: Folders) -> None:
    blocker = folders.new()
    blocker.write_bytes(b"")
    with pytest.raises(StorageError, match=str(blocker)):
        Storage(blocker / "server-1", 1)


# -- progress ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("problem", ["none", "a record", "much"])
@pytest.mark.parametrize("fsync", ["never", "always"])
def test_recovery_shows_progress(folders: Folders, monkeypatch: pytest.MonkeyPatch, fsync: str, problem: str) -> None:
    """Every phase counts: reading, verifying, skipping corruption, applying, and writing a new generation."""
    monkeypatch.setattr(wal, "LOAD_BYTES", 4096)
    monkeypatch.setattr(model_module, "SNAPSHOT_CHUNK_BYTES", 4096)
    monkeypatch.setattr(storage, "SYNC_BYTES", 8192)
    replica = folders.start()
    for number in range(100):
        replica.put((b"key%d" % number, b"v" * 2000))
    replica.close()
    if problem != "none":
        with (replica.folder / "log.0").open("r+b") as log:
            log.seek(50_000)
            log.write(b"#" * (100 if problem == "a record" else 100_000))
    progress = wal.Progress()
    unreported = longest = last = 0
    handled: dict[str, int] = {}

    def watch(name: str, size: int) -> None:
        nonlocal unreported, longest, last
        unreported = size + (unreported if progress.done == last else 0)
        longest, last = max(longest, unreported), progress.done
        handled[name] = handled.get(name, 0) + size

    def watched(name: str, real: Callable[..., Any], size: Callable[..., int]) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            watch(name, size(*arguments))
            return real(*arguments)

        return call

    monkeypatch.setattr(os, "pread", watched("read", os.pread, lambda fd, length, offset: length))
    monkeypatch.setattr(os, "pwrite", watched("written", os.pwrite, lambda fd, data, offset: len(data)))
    monkeypatch.setattr(zlib, "crc32", watched("checked", zlib.crc32, lambda data, *_: len(data)))
    opened = Storage(replica.folder, 2, fsync, progress=progress)
    recovery = opened.recover()
    assert bool(recovery.corruptions) == (problem != "none")
    model = UnloggedModel(Replica(0, 2))
    for delta in recovery.deltas:
        watch("applied", len(delta))
        model.apply(*unpack_delta(delta))
    opened.start(model)
    opened.close()
    assert longest < 5 * 4096
    size = sum(map(len, (write.value for write in model.winners())))
    assert all(handled[name] > size for name in ("read", "checked", "applied"))
    assert (handled.get("written", 0) > size) == (problem != "none")


def test_server_reports_recovery_progress(folders: Folders, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each read blocks until the test has fetched the progress."""
    monkeypatch.setattr(wal, "LOAD_BYTES", 1 << 16)
    replica = folders.start()
    for number in range(20):
        replica.put((b"key%d" % number, b"v" * 50_000))
    replica.close()
    asked, allowed = threading.Semaphore(0), threading.Semaphore(0)
    real_read = os.pread

    def read(*arguments: Any) -> bytes:
        asked.release()
        assert allowed.acquire(timeout=LIMIT_SECONDS)
        return real_read(*arguments)

    monkeypatch.setattr(os, "pread", read)
    server = Server(ServerOptions(0, 2, str(replica.folder), 0.0, "never", 10.0, True))
    thread = threading.Thread(target=server.recover)
    thread.start()
    seen = [-1]
    for _ in range((replica.folder / "log.0").stat().st_size >> 16):
        assert asked.acquire(timeout=LIMIT_SECONDS)
        state = server.exposed_state(0)
        assert state[0] == "recovering"
        assert state[1] > seen[-1]
        seen.append(state[1])
        allowed.release()
    allowed.release()
    thread.join()
    assert server.exposed_state(60)[0] == "ready"


# -- locking -----------------------------------------------------------------------------------------------


FORK = """
import os, subprocess, sys
from pathlib import Path

from storage import Storage

holder = Storage(Path(sys.argv[1]), 1)
reader, writer = os.pipe()
if os.fork() == 0:
    os.close(writer)
    os.read(reader, 1)
    os._exit(0)
for words in (["held"], ["let go"]):
    if words == ["let go"]:
        holder.close()
    print(subprocess.check_output([sys.executable, "-c", sys.argv[2], "server", sys.argv[1]], text=True), end="")
os.close(writer)
os.wait()
"""


HOLD = """
import sys
from pathlib import Path

from storage import Storage

holder = Storage(Path(sys.argv[1]), 1)
print("held", flush=True)
sys.stdin.read()
"""


@pytest.mark.long
def test_folder_is_exclusive(folders: Folders) -> None:
    replica = folders.start()
    assert run_python(OPEN, "server", replica.folder) == store_in_use(replica.folder)
    replica.put((b"k", b"v"))
    replica.close()
    assert run_python(OPEN, "server", replica.folder) == "opened"


def test_no_rollback_while_server_runs(folders: Folders) -> None:
    replica = folders.start()
    replica.put((b"k", b"v"), batch=7)
    before = files(replica.folder)
    assert run_python(OPEN, "cut", replica.folder) == store_in_use(replica.folder)
    assert files(replica.folder) == before


@pytest.mark.long
def test_forked_child_does_not_inherit_lock(folders: Folders) -> None:
    folder = folders.new()
    assert run_python(FORK, folder, OPEN).splitlines() == [store_in_use(folder), "opened"]


def test_start_waits_for_lock(folders: Folders) -> None:
    folder = folders.new()
    with subprocess.Popen(
        [sys.executable, "-c", HOLD, str(folder)],
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as holder:
        assert holder.stdin is not None
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"held\n"
        with pytest.raises(StorageError, match="in use by another process"):
            Storage(folder, 2)
        ending = threading.Thread(target=holder.stdin.close)
        ending.start()
        Storage(folder, 2, lock_wait=50.0).close()
        ending.join()
