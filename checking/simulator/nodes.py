"""The parts of a simulated cluster: servers, their disks and background threads, clients and messages."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from checking.simulator.ghost_state import GhostState
from formats.messages import Write
from formats.wal import HEADER, Progress, StorageError
from model import Model, unpack_delta
from protocol.peer import Peer
from protocol.session import Session
from storage import Storage
from vector_clock import Version

# -- the background thread ----------------------------------------------------------------------------------


class CrashError(Exception):
    """A simulated server has crashed in the middle of an operation."""


class _Work(Future[Any]):
    """A task that runs, at the latest, when its result is awaited."""

    def __init__(self, background: Background, do: Callable[[], Any]) -> None:
        super().__init__()
        self._background = background
        self.do = do

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._background.do()
        return super().exception(timeout)


class Background(Executor, Progress):
    """A deterministic replacement for the snapshot thread, which runs its tasks when `do` is called.

    A storage reports progress after each record of a snapshot, which allows a crash at any of these points. The storage
    tests use this class too.
    """

    def __init__(self) -> None:
        super().__init__()
        self._waiting: list[_Work] = []
        self._records_left: float = float("inf")

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        self._waiting.append(_Work(self, partial(fn, *args, **kwargs)))
        return self._waiting[-1]

    def do(self) -> None:
        """Run all pending tasks."""
        while self._waiting:
            work = self._waiting.pop(0)
            try:
                work.set_result(work.do())
            except Exception as error:
                work.set_exception(error)

    def die(self, records: int) -> None:
        """Run the pending tasks, but crash after *records* + 1 records of a snapshot."""
        self._records_left = records
        self.do()

    def advance(self, amount: int) -> None:
        super().advance(amount)
        self._records_left -= 1
        if self._records_left < 0:
            raise CrashError


# -- servers, clients, messages -----------------------------------------------------------------------------


class PendingRequest(NamedTuple):
    """A request whose answer has not arrived yet."""

    number: int
    at: float


class SimulatedServer:
    """A server id with its directory, its process while it runs, and the faults planned for it."""

    def __init__(self, server_id: int, folder: Path) -> None:
        self.id = server_id
        self.folder = folder
        self.peer: Peer
        self.disk: FaultyDisk | None = None
        self.full = False
        """Whether its disk refuses every write."""
        self.crash_point: int | None = None
        """Where it will crash during its next append: the second argument of the `fuse` step."""
        self.freeze: int | None = None
        """When it will hang during its next batch (see master_calls.py)."""
        self.fsync_fails = False
        """Whether an fsync will fail during its next batch."""
        self.last_batch: int | None = None
        """The batch of the log's last record, if any. `last_writes` are the writes in that record."""
        self.last_writes: list[Write] = []
        self.held_before_batch: dict[bytes, Version] = {}
        self.asked: dict[int, PendingRequest] = {}
        """Neighbour -> the last request of the exchange with it."""

    @property
    def running(self) -> bool:
        return self.disk is not None

    def store(self) -> dict[bytes, Write]:
        """Return the current writes by key."""
        return {write.key: write for write in self.peer.model.writes()}


class FaultyDisk:
    """A real log that can be made to fill up or crash its server. It reports every append to the ghost state."""

    def __init__(self, server: SimulatedServer, log: Storage, background: Background, ghost: GhostState) -> None:
        """Wrap *log*, whose snapshots *background* writes."""
        self._server = server
        self._log = log
        self.background = background
        self._ghost = ghost

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        """Append a record as `Storage.append` does. Raises StorageError, or CrashError at a planned crash point."""
        self._server.last_batch = None
        if self._server.full:
            raise StorageError("no space left on device")
        crash_point, self._server.crash_point = self._server.crash_point, None
        if crash_point is None or crash_point % 3 == 2:
            writes = unpack_delta(delta)[0]
            self._server.held_before_batch = dict(self._ghost.held.get(self._server.id, {}))
            self._server.last_batch, self._server.last_writes = batch, writes
            self._log.append(delta, source, batch)
            self._ghost.logged(self._server.peer.model.replica, writes)
        elif crash_point % 3 == 1:
            self._tear(delta, source, crash_point)
        if crash_point is not None:
            raise CrashError

    def renew(self, source: Model) -> None:
        """Begin a new log, as `Storage.renew` does. Raises StorageError."""
        if self._server.full:
            raise StorageError("no space left on device")
        self._log.renew(source)

    def fail_to_sync(self) -> None:
        """Sync the log on a device that reports an error."""
        with _failing_fsync():
            try:
                self._log.sync()
            except StorageError:
                pass

    def end(self, records: int) -> None:
        """Close the log as a crash would, after about *records* more records of any snapshot in progress."""
        self.background.die(records)
        self._log.close()

    def _tear(self, delta: bytes, source: Model, where: int) -> None:
        """Leave only the beginning of the record in the file."""
        self._log.append(delta, source)
        logs = [path for path in self._server.folder.glob("log.*") if path.suffix[1:].isdigit()]
        path = max(logs, key=lambda path: int(path.suffix[1:]))
        size = path.stat().st_size
        with path.open("r+b") as file:
            file.truncate(size - 1 - where % (len(delta) + HEADER.size))


@contextmanager
def _failing_fsync() -> Iterator[None]:
    """Make every fsync fail within this block."""

    def fail(_: object) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    original = os.fsync
    vars(os).update(fsync=fail)
    try:
        yield
    finally:
        vars(os).update(fsync=original)


class GossipMessage(NamedTuple):
    """A message from one server process to another."""

    sender: Peer
    receiver: Peer
    number: int
    """Pairs an answer with its request."""
    is_request: bool
    body: bytes | None
    link: int
    """The serial number of its link. A link gets a new number whenever it is created or reshaped."""
    due: float
    """When it arrives, at the earliest."""


class SimulatedClient:
    """A client id with its real session, and the connections that the session should have."""

    def __init__(self, server_id: int) -> None:
        self.id = server_id
        self.session = Session()
        self.connections: list[int] = []
        self.late: int | None = None
        """The fault that it will suffer in its next batch (see master_calls.py)."""
