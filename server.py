"""The server process: an RPyC service and a gossip loop around one replica.

May live here: threads, locks and calls. May not: what a put, an exchange or a link does to the replica (protocol/peer.py
and the pure rooms below it), and what is on disk (storage.py). This file brings them together.

Threads
-------
One thread for each connection (of the master, a client or a neighbour) carries out the calls that come over it. One
thread gossips; it alone starts exchanges of the server's own accord. With --fsync interval, one thread syncs the log
once a second; if a sync fails, the log is replaced by a new one, and the next put is refused with the reason. One
thread does the work of storage.py that no append should wait for: it writes snapshots and removes files. The main
thread waits until the watchdog ends, and then ends the process.

The threads of clients that have a part in the same *group* (protocol/batch.py) wait for each other, and the last one
carries out all parts. A thread that starts, answers or applies an exchange waits until no group holds exchanges.

One lock guards the peer and the storage. It is never held during a call to another process. What is sent to a client or
a neighbour has been logged before, and what has been logged is applied before the lock is released.
"""

from __future__ import annotations

import gc
import os
import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path
from typing import Any, Literal

import msgpack

from formats import messages, output
from formats.messages import Columns, Operation, Write
from formats.wal import Progress, StorageError
from model import Decision, Model, pack_delta
from protocol.batch import Answers, ServerBatch, pack_answers
from protocol.peer import Peer, unpack_entries, unpack_request
from protocol.shaping import Shape
from rpc import tracing, transport
from rpc.exchanges import Exchanges
from rpc.spawner import Options
from storage import SYNC_SECONDS, Storage
from vector_clock import Context, Replica


class _TimedLog:
    """The log of a storage (`gossip.Log`), with the time at which the present write began."""

    def __init__(self) -> None:
        self.storage: Storage
        self.writing_since: float | None = None  # as `time.monotonic` has it; None if nothing is being written

    def append(self, delta: bytes, source: Model, group: int | None = None) -> None:
        self._write(self.storage.append, delta, source, group)

    def renew(self, source: Model) -> None:
        self._write(self.storage.renew, source)

    def _write(self, write: Callable[..., None], *args: Any) -> None:
        self.writing_since = time.monotonic()
        try:
            write(*args)
        finally:
            self.writing_since = None


State = (
    tuple[Literal["recovering"], int] | tuple[Literal["failed"], str] | tuple[Literal["ready"], int, tuple[str, ...]]
)
"""The state of a server's start: ("recovering", progress), ("failed", why) or ("ready", largest timestamp, damages)."""


class Server:
    """A replica with its disk, its links and its threads."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._lock = threading.Lock()
        self._peer = Peer(
            Replica(options.server, options.incarnation),
            options.gossip_interval,
            options.batch_limit,
            Shape(*options.shape),
            options.seed,
        )
        self._log = _TimedLog()
        self._progress = Progress()
        self._ready = threading.Event()
        self._failure: str | None = None
        self.broken: str | None = None
        """Why this server can't go on; None as long as it can."""
        self._damages: list[str] = []
        self._exchanges = Exchanges(
            self._peer, self._lock, options.timeout, StorageError, self._wait_for_release, self._after_append
        )
        self._to_sync = threading.Event()
        self._sync_failure: str | None = None  # why the last sync failed, until a put has been refused with it
        self._batch_closed = threading.Condition(self._lock)
        self._released = threading.Condition(self._lock)

    # -- start ---------------------------------------------------------------------------------------------

    def recover(self) -> None:
        """Restore the replica from its disk, and start the server's own threads. `state` tells how that went."""
        try:
            options = self._options
            storage = Storage(
                Path(options.folder),
                options.incarnation,
                options.fsync,
                lock_wait=options.timeout,
                kept=options.kept,
                start_executor=_start_worker,
                progress=self._progress,
            )
            gc.disable()  # a collection would traverse everything that has been read, again and again
            recovery = storage.recover()
            self._damages = recovery.damages
            self._peer.recover(recovery.deltas, bool(recovery.damages))
            gc.freeze()  # nothing that was read is garbage, so no collection needs to traverse it
            gc.enable()
            storage.start(self._peer.model)
            self._log.storage = storage
            self._peer.start(self._log)
            if options.gossip_interval > 0:
                transport.start_thread(self._gossip_forever)
            if options.fsync == "interval":
                transport.start_thread(self._sync_forever)
            if tracing.on:
                writes = pack_delta(self._peer.model.writes())
                tracing.event("started", incarnation=self._options.incarnation, delta=writes, damages=recovery.damages)
        except (StorageError, transport.ResourceLimitError, MemoryError) as error:
            self.fail(transport.why(error))
        except Exception as error:  # a record is complete and its checksum is right, but its content is not valid
            self.fail(f"its store can't be read: {type(error).__name__}: {error}")
        self._ready.set()

    def begin_trace(self) -> None:
        """Begin the trace of this server, if the run is traced."""
        try:
            tracing.begin(f"server {self._options.server}")
        except OSError as error:
            self.fail(f"{error.filename}: {error.strerror}")
        except (TypeError, ValueError) as error:  # there is one already, which is damaged
            self.fail(f"its trace can't be continued: {type(error).__name__}: {error}")

    def fail(self, why: str) -> None:
        """Note that this server could not start, and why."""
        self._failure = why
        self._ready.set()

    def state(self, wait: float) -> State:
        """The state of the start. Blocks for at most *wait* seconds, until the server has recovered."""
        if not self._ready.wait(wait):
            return "recovering", self._progress.done
        if self._failure is not None:
            return "failed", self._failure
        return "ready", self._peer.model.largest_timestamp, tuple(self._damages)

    # -- puts, gets and printStore -------------------------------------------------------------------------

    def execute(self, columns: Columns) -> Answers | str:
        """Carry out a session's operations, with one append to the log.

        Returns the reason if the disk refused the writes; then nothing has been done.
        """
        operations = columns.operations()
        with self._lock:
            try:
                decision = self._execute(operations)
            except StorageError as error:
                return str(error)
            if tracing.on:
                tracing.event("executed", parts=[tracing.operations(operations, decision.answers)])
        return pack_answers(operations, decision)[0]

    def execute_batch(self, number: int, session: int, members: int, part: Columns) -> Answers | None:
        """Carry out a session's part of a group, together with the parts of the other members.

        *members*: how many sessions have a part at this server. Blocks until all parts have arrived, but for at most
        half of the time-out. Returns None if the group was given up.
        """
        operations = part.operations(session)
        with self._lock:
            group = self._peer.groups.of(number, members)
            if group is None:
                return None
            if group.add(session, operations):
                self._carry_out(group)
                self._batch_closed.notify_all()
            elif not self._batch_closed.wait_for(lambda: group.closed, self._options.timeout / 2):
                group.give_up()
                self._batch_closed.notify_all()
            return group.answers(session)

    def _carry_out(self, group: ServerBatch) -> None:
        """Carry out a group of which all parts have arrived. The caller holds the lock."""

        def execute(operations: list[Operation], number: int) -> Decision | None:
            try:
                decision = self._execute(operations, number)
            except StorageError:
                return None
            if tracing.on:
                parts = [tracing.operations(operations, decision.answers, session) for session in group.parts]
                tracing.event("executed", parts=parts)
            return decision

        group.carry_out(self._peer.model, execute)

    def _execute(self, operations: list[Operation], group: int | None = None) -> Decision:
        """Carry out operations. The caller holds the lock. Raises StorageError; then nothing has been done."""
        why = self._sync_failure
        if why is not None and any(operation.value is not None for operation in operations):
            if group is None:  # the error of a put that runs alone reaches the user
                self._sync_failure = None
            raise StorageError(why)
        decision = self._peer.execute(operations, time.monotonic(), group)
        self._after_append()
        return decision

    def batch_answers(self, number: int, session: int) -> Answers | None:
        """What `execute_batch` has returned to a session, or will return. An incomplete group is given up."""
        with self._lock:
            answers = self._peer.groups.answers(number, session)
            self._batch_closed.notify_all()
            return answers

    def release_batch(self) -> None:
        """Let exchanges go on, since the group is complete at all servers."""
        with self._lock:
            self._peer.release_batch()
            self._released.notify_all()

    def _wait_for_release(self) -> None:
        """Wait until no group holds exchanges. The caller holds the lock, which is released while waiting."""
        self._released.wait_for(lambda: not self._peer.groups.held)

    def writes(self, key: bytes | None = None) -> Iterable[Write]:
        """The writes that are standing at this instant, sorted by key; those of one *key*, if it is given."""
        with self._lock:
            return self._peer.model.writes(key)

    def news(self, context: bytes) -> tuple[bytes, list[Write]]:
        """The replica's context, packed, and its standing writes that another packed context doesn't cover."""
        with self._lock:
            model = self._peer.model
            return _pack(model.context.to_wire()), list(model.missing_in(Context.from_wire(msgpack.unpackb(context))))

    # -- links ---------------------------------------------------------------------------------------------

    def learn_links(self, entries: bytes) -> None:
        """Bring this server's copy of the book of links up to date (router.py). The caller holds the lock."""
        if entries:
            self._peer.learn_links(unpack_entries(entries), time.monotonic())
            self._exchanges.wake_up()

    def join(self, entries: bytes) -> None:
        """Learn of all running servers; this one is linked to them from now on."""
        with self._lock:
            self.learn_links(entries)
            neighbours = sorted(self._peer.router.neighbours) if tracing.on else []
            if neighbours:
                tracing.event("linked", neighbours=neighbours)

    def link(self, neighbours: Iterable[int], entries: bytes) -> None:
        """Learn that there are links to these neighbours again."""
        with self._lock:
            self.learn_links(entries)
            if tracing.on:
                for neighbour in neighbours:
                    tracing.event("linked", neighbour=neighbour)

    def unlink(self, neighbours: Iterable[int], entries: bytes) -> None:
        """Learn that there are no links to these neighbours any more.

        When this returns, nothing more from there is applied or answered.
        """
        with self._lock:
            self.learn_links(entries)
            for neighbour in neighbours:
                if tracing.on:
                    tracing.event("unlinked", neighbour=neighbour)
                self._exchanges.abort(neighbour)

    def shape(self, neighbours: Iterable[tuple[int, float, float, float]]) -> None:
        """Give the links to these neighbours a shape: (server id, delay, jitter, loss) of each."""
        with self._lock:
            for neighbour, *shape in neighbours:
                self._peer.shape(neighbour, Shape(*shape))
            self._exchanges.end_waits()

    def reachable(self) -> tuple[int, ...]:
        """The servers that this one can reach, as far as it knows."""
        with self._lock:
            return tuple(sorted(self._peer.router.reachable()))

    def is_hung(self, limit: float) -> bool:
        """Whether one write to the log has taken *limit* seconds so far. Blocks until this is certain."""
        since = self._log.writing_since
        if since is None:
            return False
        if self._lock.acquire(timeout=max(0.0, since + limit - time.monotonic())):
            self._lock.release()
            return False
        return self._log.writing_since == since

    # -- anti-entropy --------------------------------------------------------------------------------------

    def context(self, entries: bytes = b"") -> bytes:
        """The replica's context, packed. Equal contexts give equal bytes. *entries*: as for `learn_links`."""
        with self._lock:
            self.learn_links(entries)
            return _pack(self._peer.model.context.to_wire())

    def answer_pull(self, request: bytes) -> bytes | None:
        """The answer to a packed `gossip.Exchange.request`; None if the server that asks is not a neighbour."""
        unpacked = unpack_request(request)
        with self._lock:
            self._wait_for_release()
            answer = self._peer.answer_pull(unpacked, time.monotonic())
            self._exchanges.wake_up()
        return None if answer is None else _pack(answer)

    def pull_from(
        self, neighbours: Iterable[int], patience: float
    ) -> tuple[tuple[int, ...], tuple[int, ...], str | None, bytes, tuple[tuple[int, str], ...]]:
        """Fetch what these neighbours hold, within stabilize. Blocks as `Exchanges.pull_from` does.

        *patience*: how long each neighbour may be silent, in seconds. Returns (the neighbours from which there is more
        to fetch, those that were silent or could not be reached, the reason why the disk refused or something was
        exhausted (or None), the context, the neighbours that failed, each with a description).
        """
        left, lost, refusal, faulty = self._exchanges.pull_from(neighbours, patience)
        return left, lost, refusal, self.context(), faulty

    # -- gossip --------------------------------------------------------------------------------------------

    def _after_append(self) -> None:
        """Wake the threads that have to do with a new record in the log, if there is one. The caller holds the lock."""
        if self._options.fsync == "interval":
            self._to_sync.set()
        self._exchanges.wake_up()

    def _gossip_forever(self) -> None:
        try:
            self._exchanges.gossip_forever()
        except MemoryError as error:  # the next call fails, so the server is killed
            self.broken = transport.why(error)

    def _sync_forever(self) -> None:
        while True:
            self._to_sync.wait()
            self._to_sync.clear()
            time.sleep(SYNC_SECONDS)
            try:
                self._log.storage.sync()
            except StorageError as error:
                with self._lock:
                    self._sync_failure = str(error)
                    try:
                        renewed = self._peer.renew_log()
                    except StorageError:
                        renewed = False
                if not renewed:
                    self._to_sync.set()  # try again after an interval


def _start_worker() -> Executor:
    """An executor with one thread, which is already running. Raises RuntimeError where no thread can be started."""
    worker = ThreadPoolExecutor(1)
    worker.submit(int).result()  # starts the thread now, and not with a task
    return worker


class _Broken(Exception):
    """The server can't go on."""


class _Service(transport.Service):
    """The calls that a server answers on each of its connections."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._pieces: Iterator[bytes] = iter(())

    def called(self, name: str, args: tuple[Any, ...]) -> Any:
        if self._server.broken is not None:
            raise _Broken(self._server.broken)
        return super().called(name, args)

    # for the master

    def exposed_state(self, wait: float) -> State:
        return self._server.state(wait)

    def exposed_join(self, entries: bytes) -> None:
        self._server.join(entries)

    def exposed_link(self, neighbours: tuple[int, ...], entries: bytes) -> None:
        self._server.link(neighbours, entries)

    def exposed_unlink(self, neighbours: tuple[int, ...], entries: bytes) -> None:
        self._server.unlink(neighbours, entries)

    def exposed_shape(self, neighbours: tuple[tuple[int, float, float, float], ...]) -> None:
        self._server.shape(neighbours)

    def exposed_ping(self) -> None:
        """Return at once, whatever the server is busy with. An answer shows that the process is alive."""

    def exposed_is_hung(self, limit: float) -> bool:
        return self._server.is_hung(limit)

    def exposed_reachable(self) -> tuple[int, ...]:
        return self._server.reachable()

    def exposed_context(self, entries: bytes) -> bytes:
        return self._server.context(entries)

    def exposed_pull_from(
        self, neighbours: tuple[int, ...], patience: float
    ) -> tuple[tuple[int, ...], tuple[int, ...], str | None, bytes, tuple[tuple[int, str], ...]]:
        return self._server.pull_from(neighbours, patience)

    def exposed_print_store(self) -> bytes:
        """The first piece of the store at this instant; `exposed_print_more` returns the others."""
        self._pieces = output.store_lines(self._server.writes())
        return self.exposed_print_more()

    def exposed_print_versions(self) -> bytes:
        """The first piece of the store at this instant, with timestamps; `exposed_print_more` returns the others."""
        self._pieces = messages.dated_chunks(self._server.writes())
        return self.exposed_print_more()

    def exposed_print_version(self, key: bytes) -> bytes:
        """What stands under one key, as a piece of the same; empty where nothing does."""
        return next(messages.dated_chunks(self._server.writes(key)), b"")

    def exposed_news(self, context: bytes, longest: int) -> tuple[bytes, bytes]:
        """The context, and the first piece of what another one lacks; `exposed_print_more` returns the others."""
        known, writes = self._server.news(context)
        self._pieces = messages.brief_chunks(writes, longest)
        return known, self.exposed_print_more()

    def exposed_print_more(self) -> bytes:
        """The next piece of the store; empty after the last one."""
        return next(self._pieces, b"")

    def exposed_batch_answers(self, number: int, session: int) -> Answers | None:
        return self._server.batch_answers(number, session)

    def exposed_release_batch(self) -> None:
        self._server.release_batch()

    # for clients

    def exposed_execute(self, columns: tuple[bytes, bytes, bytes]) -> Answers | str:
        return self._server.execute(Columns(*columns))

    def exposed_execute_batch(
        self, number: int, session: int, members: int, part: tuple[bytes, bytes, bytes]
    ) -> Answers | None:
        return self._server.execute_batch(number, session, members, Columns(*part))

    # for neighbours

    def exposed_pull(self, request: bytes) -> bytes | None:
        return self._server.answer_pull(request)


def _pack(value: Any) -> bytes:
    packed: bytes = msgpack.packb(value)
    return packed


def main(listener: transport.Listener, tether: socket.socket, options: Options) -> None:
    """Serve until the watchdog, which holds the other end of *tether*, has ended. Then end the process."""
    server = Server(options)
    server.begin_trace()
    transport.start_thread(transport.accept_forever, listener, lambda: _Service(server))
    try:
        transport.start_thread(server.recover)
    except transport.ResourceLimitError as error:
        server.fail(str(error))
    tether.recv(1)
    os._exit(0)
