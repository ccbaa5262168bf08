"""The parts of a simulated cluster: servers, their disks and background threads, clients and messages."""

import errno
import fcntl
import os
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor, Future
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from base.formats.delta import unpack_delta
from base.formats.messages import Operation, Write
from base.formats.store_folder import list_files
from base.formats.wal import HEADER, Progress, StorageError
from checking.simulator.causality import CausalHistory
from checking.simulator.ghost_state import GhostState
from model import Model
from node.protocol.peer import Peer
from node.protocol.session import Session
from storage import Storage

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
        self.keeps_discarded_batch = False
        """Whether the master, after its death, will be unable to remove a batch from its log, then or later."""
        self.fsync_fails = False
        """Whether an fsync will fail during its next batch."""
        self.failing_calls: tuple[str, ...] = ()
        """The functions of `os` that will fail when it next removes a discarded batch from its log."""
        self.stray_put: Operation | None = None
        """A put that will arrive while its next batch is prepared, or else at the next tick."""
        self.unsynced: dict[Path, bytes] = {}
        """Log -> its content before a truncation that was not synced, and that a power loss would undo."""
        self.asked: dict[int, PendingRequest] = {}
        """Neighbour -> the last request of the exchange with it."""

    @property
    def running(self) -> bool:
        return self.disk is not None

    def store(self) -> dict[bytes, Write]:
        """Return the current writes by key."""
        return {write.key: write for write in self.peer.model.winners()}


class FaultyDisk:
    """A real log that can be made to fill up or crash its server. It reports every append to the ghost state."""

    def __init__(
        self, server: SimulatedServer, log: Storage, background: Background, ghost: GhostState, causality: CausalHistory
    ) -> None:
        """Wrap *log*, whose snapshots *background* writes."""
        self._server = server
        self._log = log
        self.background = background
        self._ghost = ghost
        self._causality = causality

    def append(self, delta: bytes, source: Model, batch: int | None = None) -> None:
        """Append a record as `Storage.append` does. Raises StorageError, or CrashError at a planned crash point."""
        if self._server.full:
            raise StorageError("no space left on device")
        crash_point, self._server.crash_point = self._server.crash_point, None
        if crash_point is None or crash_point % 3 == 2:
            self._log.append(delta, source, batch)
            record = self._ghost.logged if batch is None else self._ghost.prepared
            record(self._server.peer.model.replica, unpack_delta(delta).writes)
            self._causality.answer_received(self._server.id, delta)
        elif crash_point % 3 == 1:
            self._tear(delta, source, crash_point)
        if crash_point is not None:
            raise CrashError

    def discard_batch(self, source: Model) -> None:
        """Remove the last record as `Storage.discard_batch` does. Raises StorageError."""
        failing, self._server.failing_calls = self._server.failing_calls, ()
        path = self._newest_log()
        self._server.unsynced.setdefault(path, path.read_bytes())

        def sync(fd: int) -> None:
            if path.exists() and os.path.samestat(os.fstat(fd), path.stat()):
                self._server.unsynced.pop(path, None)

        with _replacing_in_os({"fsync": sync} | dict.fromkeys(failing, _fail)):
            self._log.discard_batch(source)

    def renew(self, source: Model) -> None:
        """Begin a new log, as `Storage.renew` does. Raises StorageError."""
        if self._server.full:
            raise StorageError("no space left on device")
        self._log.renew(source)

    def fail_to_sync(self) -> None:
        """Sync the log on a device that reports an error."""
        with _replacing_in_os({"fsync": _fail}), suppress(StorageError):
            self._log.sync()

    def end(self, records: int) -> None:
        """Close the log as a crash would, after about *records* more records of any snapshot in progress."""
        self.background.die(records)
        self._log.close()

    def _tear(self, delta: bytes, source: Model, where: int) -> None:
        """Leave only the beginning of the record in the file."""
        self._log.append(delta, source)
        path = self._newest_log()
        size = path.stat().st_size
        with path.open("r+b") as file:
            file.truncate(size - 1 - where % (len(delta) + HEADER.size))

    def _newest_log(self) -> Path:
        files = list_files(self._server.folder)
        return files.logs[files.last]


def _fail(*_: object) -> None:
    raise OSError(errno.EIO, os.strerror(errno.EIO))


@contextmanager
def _replacing_in_os(functions: Mapping[str, Callable[..., None]]) -> Iterator[None]:
    """Replace functions of `os`, by name, within this block. Syncs use `os.fsync` meanwhile, even on macOS."""
    full_sync = vars(fcntl).pop("F_FULLFSYNC", None)
    original = {name: getattr(os, name) for name in functions}
    vars(os).update(functions)
    try:
        yield
    finally:
        vars(os).update(original)
        if full_sync is not None:
            vars(fcntl).update(F_FULLFSYNC=full_sync)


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
