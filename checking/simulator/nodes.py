"""What the simulated cluster is made of: servers with their disks, clients, messages of gossip; and what has happened.

May live here: the state that each of them has, how a disk fails, and `GhostState`, the record of all writes, with the rules
about a single write that hold at the moment when it is logged. May not: what connects the parts (cluster.py),
what must hold after a step (invariants.py), and a second copy of what the real parts do.

`GhostState` is written from outside of the store and shares no code with it that decides anything, so that it doesn't share
its mistakes. `Background` is a thread that isn't one: it writes snapshots when it is told to, and may die in the middle
of one. Tests of what is on disk hand it to a storage as well.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from formats.messages import Write
from formats.wal import HEADER, Progress, StorageError
from model import Model, unpack_delta
from protocol.peer import Peer
from protocol.session import Session
from storage import Storage
from vector_clock import Dot, Replica, Version, dot_of


class Violation(AssertionError):
    """Something that must hold does not."""


# -- what has happened --------------------------------------------------------------------------------------


class GhostState:
    """All writes that any log has taken, and what each server and each session must know of."""

    def __init__(self) -> None:
        self.writes: dict[Dot, Write] = {}
        self.held: dict[int, dict[bytes, Version]] = {}
        """Server -> key -> the largest version that its log has taken, in all its lives since its disk was lost."""
        self.acknowledged: dict[int, dict[bytes, int]] = {}
        """Server -> key -> the timestamp of the last put that it has acknowledged since its disk was lost."""
        self.seen: dict[tuple[int, bytes], int] = {}
        """(Client, key) -> the largest timestamp that the client's session has read or written."""
        self.issued: dict[bytes, int] = {}
        """Value -> the timestamp that its put was issued with. (No two puts have the same value.)"""
        self._executed: set[tuple[int, int]] = set()  # (server, timestamp) of each put that a server has carried out
        self._failed: set[int] = set()  # timestamps of puts that have failed, and are not uncertain

    def write_of(self, value: bytes) -> Write | None:
        """The write that has stored a value, if any log has taken it."""
        return next((write for write in self.writes.values() if write.value == value), None)

    def logged(self, replica: Replica, writes: list[Write]) -> None:
        """A server has logged these writes. Raises Violation."""
        held = self.held.setdefault(replica.server, {})
        for write in writes:
            dot = dot_of(write.version)
            known = self.writes.setdefault(dot, write)
            if known != write:
                raise Violation(f"{dot} names both {known} and {write}")
            if known is write:
                self._check_new(replica, write)
            held[write.key] = max(held.get(write.key, write.version), write.version)

    def _check_new(self, replica: Replica, write: Write) -> None:
        """A write that no log has taken before must be a put that this server has just carried out."""
        server, timestamp = replica.server, write.timestamp
        if dot_of(write.version).replica != replica:
            raise Violation(f"server {server} has received {write}, which nobody has made")
        if timestamp != self.issued[write.value]:
            raise Violation(f"{write} was issued with the timestamp {self.issued[write.value]}")
        if (server, timestamp) in self._executed:
            raise Violation(f"server {server} has carried out the put of {write} twice")
        if timestamp in self._failed:
            raise Violation(f"server {server} has carried out {write}, whose put has failed")
        self._executed.add((server, timestamp))

    def acknowledge(self, client: int, server: int, key: bytes, timestamp: int) -> None:
        """A client's put was acknowledged by a server."""
        self.seen[client, key] = timestamp
        self.acknowledged.setdefault(server, {})[key] = timestamp

    def fail(self, timestamp: int) -> None:
        """A put was reported as failed: it stands nowhere, now or later. Raises Violation."""
        for write in self.writes.values():
            if write.timestamp == timestamp:
                raise Violation(f"{write} stands, though its put has failed")
        self._failed.add(timestamp)

    def roll_back(self, server: int, writes: list[Write], held: dict[bytes, Version]) -> None:
        """These writes of a server, its last, have never happened. *held*: what it held before them."""
        for dot in [dot for dot, write in self.writes.items() if write in writes]:
            del self.writes[dot]
        self._executed -= {(server, write.timestamp) for write in writes}
        self.held[server] = held

    def forget_disk(self, server: int) -> None:
        """A server has lost its disk, or part of it: what it had is no longer promised."""
        self.held.pop(server, None)
        self.acknowledged.pop(server, None)

    def forget_session(self, client: int) -> None:
        """A client has died: the next one with its id begins a new session."""
        self.seen = {(owner, key): timestamp for (owner, key), timestamp in self.seen.items() if owner != client}


# -- a thread that isn't one --------------------------------------------------------------------------------


class CrashError(Exception):
    """A server process has died in the middle of what it was doing."""


class _Work(Future[Any]):
    """Work that is done at the latest when somebody waits for it."""

    def __init__(self, background: Background, do: Callable[[], Any]) -> None:
        super().__init__()
        self._background = background
        self.do = do

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._background.do()
        return super().exception(timeout)


class Background(Executor, Progress):
    """Does the work that it is given when `do` is called.

    A storage that reports its progress here does so after each record of a snapshot, and can be ended there.
    """

    def __init__(self) -> None:
        super().__init__()
        self._waiting: list[_Work] = []
        self._records_left: float = float("inf")

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        self._waiting.append(_Work(self, partial(fn, *args, **kwargs)))
        return self._waiting[-1]

    def do(self) -> None:
        """Do all that is waiting."""
        while self._waiting:
            work = self._waiting.pop(0)
            try:
                work.set_result(work.do())
            except Exception as error:
                work.set_exception(error)

    def die(self, records: int) -> None:
        """Do what is waiting, but no more than this number of records of a snapshot, and one."""
        self._records_left = records
        self.do()

    def advance(self, amount: int) -> None:
        super().advance(amount)
        self._records_left -= 1
        if self._records_left < 0:
            raise CrashError


# -- servers, clients, messages -----------------------------------------------------------------------------


class Asked(NamedTuple):
    """A request that a server waits for the answer of."""

    number: int
    at: float


class SimulatedServer:
    """A server id: its folder, and its process while it has one."""

    def __init__(self, ident: int, folder: Path) -> None:
        self.id = ident
        self.folder = folder
        self.peer: Peer
        self.disk: Disk | None = None
        self.full = False
        """Whether its disk refuses every write."""
        self.fuse: int | None = None
        """Where in its next write to the log the server will die: the second number of the step `fuse`."""
        self.freeze: int | None = None
        """When it will fall silent in its next group: one of the moments in master_calls.py."""
        self.unsync = False
        """Whether the sync of its log will fail in its next group."""
        self.last_batch: int | None = None
        """The group that the last record of the log belongs to, if any; `last_writes` are the writes in that record."""
        self.last_writes: list[Write] = []
        self.held_before_batch: dict[bytes, Version] = {}
        self.asked: dict[int, Asked] = {}
        """Neighbour -> the last request of the exchange with it."""

    @property
    def running(self) -> bool:
        return self.disk is not None

    def store(self) -> dict[bytes, Write]:
        """What stands in its store, by key."""
        return {write.key: write for write in self.peer.model.writes()}


class Disk:
    """A server's log, which may be full, or be the end of the server. It reports to *truth* what it has taken."""

    def __init__(self, server: SimulatedServer, log: Storage, background: Background, truth: GhostState) -> None:
        """*background* writes the snapshots of *log*."""
        self._server = server
        self._log = log
        self.background = background
        self._truth = truth

    def append(self, delta: bytes, source: Model, group: int | None = None) -> None:
        """Log a record, as `Storage.append` does. Raises StorageError; Crash where the fuse says so."""
        self._server.last_batch = None
        if self._server.full:
            raise StorageError("no space left on device")
        fuse, self._server.fuse = self._server.fuse, None
        if fuse is None or fuse % 3 == 2:
            writes = unpack_delta(delta)[0]
            self._server.held_before_batch = dict(self._truth.held.get(self._server.id, {}))
            self._server.last_batch, self._server.last_writes = group, writes
            self._log.append(delta, source, group)
            self._truth.logged(self._server.peer.model.replica, writes)
        elif fuse % 3 == 1:
            self._tear(delta, source, fuse)
        if fuse is not None:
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
        """End with the process, of which *records* more records of a snapshot were written, if one is under way."""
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
    """Within this block, nothing can be brought to the device itself."""

    def fail(_: object) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    usual = os.fsync
    vars(os).update(fsync=fail)
    try:
        yield
    finally:
        vars(os).update(fsync=usual)


class Message(NamedTuple):
    """A message of gossip, from one life of a server to a life of another."""

    sender: Peer
    receiver: Peer
    number: int
    """Pairs an answer with its request."""
    is_request: bool
    body: bytes | None
    link: int
    """The number of the link that it was sent over; each link that is made, or gets another shape, has a new number."""
    due: float
    """When it arrives, at the earliest."""


class SimulatedClient:
    """A client id: the session, and what its connections must be."""

    def __init__(self, ident: int) -> None:
        self.id = ident
        self.session = Session()
        self.connections: list[int] = []
        self.late: int | None = None
        """What will become of its part of the next group: one of the mishaps in master_calls.py."""
