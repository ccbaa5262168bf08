"""Incarnations of a server on real files, for testing what survives on disk.

An `Incarnation` combines a real model and storage as server.py does: it logs a write, then applies it. A kill is
simulated by copying the folder while it is in use, which is exactly what a dead process leaves.
"""

import itertools
import os
import random
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from pathlib import Path

from base.formats.delta import pack_delta, unpack_delta
from base.formats.messages import Operation, Write
from checking.simulator.nodes import Background
from model import Model, Pull
from scripts.dev.driver import LIMIT_SECONDS, ROOT
from storage import Storage
from support.models import UnloggedModel
from vector_clock import NodeClock, Replica

TIME = itertools.count(1)


State = tuple[list[Write], object]
"""A replica's writes, and its context and vector clock."""

EMPTY: State = [], (([], []), NodeClock())


class Incarnation:
    """One run of a server: it recovers, and then executes puts and pulls."""

    def __init__(
        self,
        folder: Path,
        incarnation: int = 1,
        fsync: str = "never",
        persistent: bool = False,
        executor: Executor | None = None,
        start_executor: Callable[[], Executor] | None = None,
        rewrite: bool = False,
    ) -> None:
        self.folder = folder
        self.closed = False
        if executor is not None:
            start_executor = partial(next, itertools.repeat(executor))
        progress = executor if isinstance(executor, Background) else None
        self.storage = Storage(
            folder, incarnation, fsync, persistent=persistent, start_executor=start_executor, progress=progress
        )
        recovery = self.storage.recover()
        self.corruptions = recovery.corruptions
        self.model = UnloggedModel(Replica(0, incarnation))
        self.model.recover((unpack_delta(delta, from_disk=True) for delta in recovery.deltas), bool(self.corruptions))
        self.warnings = self.storage.start(self.model, rewrite)

    def put(self, *pairs: tuple[bytes, bytes], batch: int | None = None) -> list[Write]:
        """Execute puts with one append, and return their writes."""
        operations = [Operation(key, value, next(TIME)) for key, value in pairs]
        decision = self.model.decide(operations)
        self.storage.append(pack_delta(decision.writes), self.model, batch)
        self.model.commit(decision)
        return decision.writes

    def pull_from(self, peer: Model) -> None:
        """Pull from a peer until nothing is missing."""
        pull = Pull(self.model)
        while not pull.done:
            delta = pull.receive(peer.answer(pull.request()))
            unpacked = unpack_delta(delta)
            if self.model.would_change(*unpacked):
                self.storage.append(delta, self.model)
                self.model.apply(*unpacked)

    def state(self) -> State:
        return sorted(self.model.siblings()), (self.model.context.to_wire(), self.model.clock.read())

    def store(self) -> dict[bytes, bytes]:
        return {write.key: write.value for write in self.model.winners()}

    def close(self) -> None:
        """Release the folder. May be called more than once."""
        if not self.closed:
            self.storage.close()
        self.closed = True


class Folders:
    """Creates server folders and incarnations, and closes them at the end of a test."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._numbers = itertools.count()
        self._replicas: list[Incarnation] = []

    def new(self) -> Path:
        return self._path / f"server-{next(self._numbers)}"

    def copy(self, folder: Path) -> Path:
        return Path(shutil.copytree(folder, self.new()))

    def start(
        self, folder: Path | None = None, incarnation: int = 1, fsync: str = "never", executor: Executor | None = None
    ) -> Incarnation:
        replica = Incarnation(folder or self.new(), incarnation, fsync, executor=executor)
        self._replicas.append(replica)
        return replica

    def recovered(self, folder: Path, incarnation: int = 2) -> Incarnation:
        """Recover a replica from a copy of the folder."""
        replica = Incarnation(self.copy(folder), incarnation)
        replica.close()
        return replica

    def close(self) -> None:
        for replica in self._replicas:
            replica.close()


def files(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in sorted(folder.iterdir()) if path.name != "lock"}


def data_file(folder: Path, kind: str) -> Path:
    """Return the newest "snapshot" or "log"."""
    found = [path for path in folder.iterdir() if re.fullmatch(kind + r"\.\d+", path.name)]
    return max(found, key=lambda path: int(path.suffix[1:]))


def flip(path: Path, offset: int, bits: int = 0xFF) -> None:
    data = bytearray(path.read_bytes())
    data[offset] ^= bits
    path.write_bytes(data)


def peer_of(replica: Incarnation) -> Model:
    """Create a peer with the same writes and context."""
    peer = UnloggedModel(Replica(9, 1))
    peer.apply(replica.model.siblings(), replica.model.context, replica.model.clock.read())
    return peer


def random_puts(rng: random.Random) -> list[tuple[bytes, bytes]]:
    """Generate one put or a few, mostly to hot keys."""
    return [
        (b"key%d" % int(rng.expovariate(0.1)), rng.randbytes(rng.choice((0, 5, 20, 150))))
        for _ in range(rng.choice((1, 1, 1, 4)))
    ]


def small_history(replica: Incarnation, compacted: bool) -> tuple[list[Write], list[tuple[int, State]]]:
    """Append every kind of record. Return all writes, and the log's size and the state after each append."""
    written = []
    if compacted:
        for number in range(5):
            written += replica.put((b"cold%d" % number, b"v"))
        while not any(re.fullmatch(r"snapshot\.\d+", name) for name in files(replica.folder)):
            written += replica.put((b"hot", b"x" * 100))
    states: list[tuple[int, State]] = [(data_file(replica.folder, "log").stat().st_size, replica.state())]
    peer = UnloggedModel(Replica(5, 1))
    for step in range(5):
        if step == 2:
            written += [peer.write(b"a", b"old", next(TIME)), peer.write(b"a", b"peer", next(TIME))]
            replica.pull_from(peer)
        elif step == 3:
            written += replica.put((b"b", b"grouped"), batch=1)
        else:
            written += replica.put((b"a", b"%d" % step), (b"k%d" % step, b"v"))
        states.append((data_file(replica.folder, "log").stat().st_size, replica.state()))
    return written, states


def between_generations(folders: Folders) -> tuple[Incarnation, list[Write]]:
    """Kill a replica during compaction, leaving log.0, log.1 and a partial snapshot. Return it and its writes."""
    background = Background()
    replica, written = folders.start(executor=background), []
    for number in range(4):
        written += replica.put((b"key%d" % number, b"v" * 100))
    while not (replica.folder / "log.1").exists():
        written += replica.put((b"hot", b"v" * 100))
    written += replica.put((b"last", b"v"))
    background.die(1)
    assert (replica.folder / "snapshot.1.part").exists()
    return replica, written


def assert_safe(recovered: Incarnation, written: list[Write]) -> None:
    """Check that the replica holds only real writes, and holds or supersedes each one that its context covers."""
    assert set(recovered.model.siblings()) <= set(written)
    for write in written:
        if recovered.model.context.covers(write.dot):
            held = recovered.model.get(write.key)
            assert isinstance(held, Write)
            assert held.version >= write.version


def assert_heals(recovered: Incarnation, intact: Incarnation, written: list[Write]) -> None:
    """Check that the replica is safe, refetches what it lost, accepts puts, and then restarts cleanly."""
    assert_safe(recovered, written)
    recovered.pull_from(peer_of(intact))
    assert recovered.state() == intact.state()
    recovered.put((b"next", b"life"))
    recovered.close()
    restarted = Incarnation(recovered.folder, 77)
    restarted.close()
    assert restarted.corruptions == []
    assert restarted.state() == recovered.state()


def assert_reported(recovered: Incarnation, name: str, content: bytes) -> None:
    """Check that the corruption was reported with file and offset, and the file set aside unchanged."""
    assert recovered.corruptions
    assert all(f"/{name}: offset " in problem and "\n" not in problem for problem in recovered.corruptions)
    assert (recovered.folder / f"{name}.damaged-2").read_bytes() == content
    assert not (recovered.folder / name).exists()


def run_python(script: str, *arguments: object) -> str:
    """Run Python code in a subprocess that can import the project and the test support, and return its stdout."""
    path = os.pathsep.join((str(ROOT), str(ROOT / "tests")))
    done = subprocess.run(
        [sys.executable, "-c", script, *map(str, arguments)],
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


OPEN = """
import sys
from pathlib import Path

from control.data_directory import DataDirectory
from storage import Storage
from base.formats.wal import StorageError
from base.formats.store_folder import cut_batch

folder = Path(sys.argv[2])
try:
    if sys.argv[1] == "server":
        Storage(folder, 2, persistent=True)
    elif sys.argv[1] == "master":
        DataDirectory(folder)
    else:
        cut_batch(folder, 7)
    print("opened")
except StorageError as error:
    print(error)
"""
