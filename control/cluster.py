"""The master's side of the cluster: what the commands do.

May live here: how each command changes the processes and connections of a run, by calls to other processes. May not:
reading commands (control/script_reader.py), and what their outcomes print (console/text_output.py); what follows when a
process does not answer (control/supervisor.py); what happens inside a server or a client.

Every method that carries out a command blocks until the command is done. It raises CommandError if the command can't be
carried out, and the state is then the same as before. No method waits for a process without limit
(control/supervisor.py).

At the prompt, Ctrl-C makes every wait raise transport.CallInterruptedError until the command has ended. A start is then undone,
and a kill is carried out by force. Every other command first changes the master's state, then sends all its calls, and
only then waits for answers. Each process carries these calls out before any later ones. Therefore an interruption saves
only the waiting, and Interrupted is passed on.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgpack

from control.data_directory import DataDirectory
from control.grammar import CommandError, UncertainPutError
from control.hosts import EngineError, Hosts, LocalHost
from control.launcher import Launcher
from control.membership import ClientEntry, Membership, Overview, ServerEntry
from control.run_directory import RunDirectory
from control.settings import Settings
from control.stabilize import RunningServers, stabilize
from control.supervisor import BatchCalls, Supervisor, gather, send
from formats.limits import PROBE_SECONDS, client_silent_seconds
from formats.messages import (
    Command,
    Done,
    OperationOutcome,
    Outcome,
    PrintedStore,
    Refusal,
    Store,
    UncertainPut,
    Unusable,
    outcome_from_wire,
)
from formats.wal import StorageError
from protocol.batch import Batch
from protocol.shaping import Shape, Shapes
from rpc import tracing, transport
from vector_clock import Context, HybridClock, Version


class Cluster:
    """All processes of one run."""

    def __init__(self, settings: Settings, report: Callable[[int, str], None], warn: Callable[[str], None]) -> None:
        """Start the run's first process, the spawner, or with an engine its agents.

        *report* is called with the id of each process that is found dead, and a description. *warn* is called with a
        description of damage that the run survives. Raises StorageError if the data directory can't be used, and
        OSError if the run can't begin for another reason. Forks, so it must be called before any thread is started.
        """
        self._handlers: dict[str, Callable[[Command], Outcome | None]] = {
            "joinServer": self._join_server,
            "killServer": self._kill_server,
            "joinClient": self._join_client,
            "breakConnection": self._break_connection,
            "createConnection": self._create_connection,
            "stabilize": self._stabilize,
            "printStore": self._print_store,
            "shapeConnection": self._shape_connection,
        }
        self._settings = settings
        self._warn = warn
        self.found: list[str] = []
        """Warnings about what was found at the start, such as damage that was repaired in the data directory. They are
        shown once they can be recorded as well."""
        data = DataDirectory(settings.data_directory) if settings.data_directory else None
        bound, reserve = (data.recover_clock(_microseconds, self.found.append), data.write_clock) if data else (0, None)
        self._clock = HybridClock(_microseconds, bound, reserve)
        self._batch_calls: BatchCalls
        self._members = Membership()
        self._supervisor = Supervisor(self._members, settings.timeout, report)
        self._is_closed = False
        if any(settings.shape):
            self._have_shapes()
        self._run = RunDirectory()
        self.record = Path(self._run.path, "record")
        """The folder of the history and the trace that are removed at the end of the run."""
        try:
            if settings.record:
                self.record.mkdir()
                if not tracing.on:
                    tracing.enable(self.record)
            self._hosts = self._open_hosts(data)
        except BaseException:
            self._run.remove()
            raise
        self._starter = Launcher(settings, self._members, self._supervisor, self._hosts, self._clock, warn)

    def _open_hosts(self, data: DataDirectory | None) -> Hosts:
        """Raises EngineError, OSError, StorageError."""
        engine = self._settings.engine
        if engine is None:
            return LocalHost(
                self._settings.data_directory, self._settings.timeout, self._run, data.read_hosts() if data else {}
            )
        if sys.platform != "linux":
            raise EngineError("several machines (--hosts, --engine) need Linux")
        from control.remote.placement import EngineHosts  # not at the top: most runs have no engine

        hosts = EngineHosts(engine, self._settings, self._run, data, self._warn)
        self.found += hosts.missing
        return hosts

    def close(self) -> None:
        """End all processes that this run has started, and remove its files. Blocks until they are gone.

        Nothing happens where that is done already.
        """
        if self._is_closed:
            return
        self._is_closed = True
        self._supervisor.close()
        self._hosts.end()
        self._run.remove()
        for ident, server in self._members.servers.items():
            if server.uncut is not None and self._settings.data_directory is not None:
                self._warn(f"server {ident}, whose host was lost, may keep the last puts of its clients")

    # -- commands ------------------------------------------------------------------------------------------

    def execute(self, command: Command, timestamp: int | None = None) -> Outcome:
        """Carry out a command; returns what has come of it. Raises CommandError.

        *timestamp*: the timestamp of a put or get that has been issued before, in a group that left it undone.
        """
        self.notice_deaths()
        handler = self._handlers.get(command.name)
        try:
            outcome = handler(command) if handler else self._put_or_get(command, timestamp)
        finally:
            if self._hosts.lost_one():  # whatever was there is reported at once, not one by one as it is needed
                self.notice_deaths()
        return Done() if outcome is None else outcome

    def _join_server(self, command: Command) -> None:
        (ident,) = command.ids
        self._members.check_server_may_join(ident)
        server = self._members.servers.get(ident) or ServerEntry(ident)
        self._starter.start_server(server)
        self._members.servers[ident] = server
        # This comes first, since the server is running from here on, whatever happens next.
        self._members.links.start(ident, server.address)
        server.told = 0
        self._supervisor.tell_clients(ident, "server_up", ident, server.address)
        self._tell_shapes(ident)
        self._supervisor.ask_servers({ident: ("join", self._members.news_of_links(ident))})
        self._members.running_server(ident)

    def _kill_server(self, command: Command) -> None:
        (ident,) = command.ids
        self._members.running_server(ident)
        self._supervisor.take_down([ident])

    def _join_client(self, command: Command) -> None:
        ident, server_ident = command.ids
        self._members.check_client_may_join(ident)
        self._members.running_server(server_ident)
        client = self._members.clients.get(ident)
        if client is None or not client.running:
            client = self._members.clients[ident] = self._starter.start_client(ident)
        self._connect(client, server_ident)

    def _break_connection(self, command: Command) -> None:
        first, second = self._members.ends_of_connection(command.ids)
        if isinstance(first, ClientEntry):
            self._disconnect(first, second.id)
        elif isinstance(second, ClientEntry):
            self._disconnect(second, first.id)
        elif self._members.links.are_linked(first.id, second.id):
            self._members.links.cut(first.id, second.id)
            self._tell_ends("unlink", first.id, second.id)

    def _create_connection(self, command: Command) -> None:
        first, second = self._members.ends_of_connection(command.ids)
        for end in (first, second):
            if isinstance(end, ServerEntry):
                self._members.running_server(end.id)
        for end in (first, second):
            if isinstance(end, ClientEntry):
                self._members.running_client(end.id)
        if isinstance(first, ClientEntry):
            self._connect(first, second.id)
        elif isinstance(second, ClientEntry):
            self._connect(second, first.id)
        elif not self._members.links.are_linked(first.id, second.id):
            self._members.links.restore(first.id, second.id)
            self._tell_ends("link", first.id, second.id)
            self._members.running_server(first.id)
            self._members.running_server(second.id)

    def _shape_connection(self, command: Command) -> None:
        first, second = self._members.ends_of_connection(command.ids)
        shape, shapes = Shape.parse(command.key.decode()), self._have_shapes()
        if isinstance(first, ServerEntry) and isinstance(second, ServerEntry):
            shapes.set_servers(first.id, second.id, shape)
            self._tell_shapes(first.id, second.id)
        else:
            client, server = (first, second) if isinstance(first, ClientEntry) else (second, first)
            assert isinstance(client, ClientEntry)
            shapes.set_client(client.id, server.id, shape)
            self._supervisor.ask_client(client, *shapes.client_call(client.id, server.id))

    def _print_store(self, command: Command) -> PrintedStore | Store:
        (ident,) = command.ids
        server = self._members.running_server(ident)
        assert server.remote is not None
        pieces: list[bytes] = []
        versions: list[tuple[bytes, bytes, int]] = []
        try:
            piece = server.remote.call("print_versions" if self._settings.history else "print_store")
            while piece:
                if self._settings.history:
                    versions += msgpack.unpackb(piece)
                else:
                    pieces.append(piece)
                piece = server.remote.call("print_more")
        except transport.CallError as failure:
            self._supervisor.lose({ident: failure})
            self._members.running_server(ident)
        return Store(ident, versions) if self._settings.history else PrintedStore(pieces)

    def _put_or_get(self, command: Command, timestamp: int | None) -> OperationOutcome:
        (ident,) = command.ids
        client = self._members.running_client(ident)
        assert client.remote is not None
        if timestamp is None:
            timestamp = self._timestamp()
        tracing.event("issued", timestamps=[timestamp])
        value = command.value if command.name == "put" else None
        limit = client_silent_seconds(self._supervisor.limit, len(client.connections), len(command.value))
        if self._members.shapes is not None:
            limit += self._members.shapes.extra_time(ident, client.connections)
        try:
            outcome, losses = client.remote.call("execute", command.key, value, timestamp, timeout=limit)
        except transport.CallError as failure:
            self._supervisor.lose_client(client, failure, limit)
            text = f"client {ident} is not running"
            if command.name == "put":
                raise UncertainPutError(f"{text}; uncertain: the value may stand later", timestamp) from failure
            raise CommandError(text) from failure
        self._supervisor.lose_as_told(dict(losses))
        match outcome_from_wire(outcome):
            case Refusal(reason):
                raise CommandError(reason)
            case UncertainPut():
                why = "uncertain: the server was lost before it answered; the value may stand later"
                raise UncertainPutError(why, timestamp)
            case Unusable():
                raise CommandError(self._why_unusable(client))
            case answer:
                return answer

    def _timestamp(self) -> int:
        try:
            return self._clock.next()
        except StorageError as error:
            raise CommandError(str(error)) from error

    def _why_unusable(self, client: ClientEntry) -> str:
        if not client.connections:
            return f"client {client.id} has no connection"
        if len(client.connections) == 1:
            return f"client {client.id} has only server {client.connections[0]}, which is not running"
        listed = ", ".join(map(str, client.connections))
        return f"none of the servers of client {client.id} is running: {listed}"

    # -- groups --------------------------------------------------------------------------------------------

    def new_batch(self) -> Batch:
        """Return an empty batch that knows which commands it can accept."""
        return Batch(self._batch_servers)

    def _batch_servers(self, client_id: int) -> list[int]:
        """Return a client's running servers in order, or none if its commands must run alone."""
        client = self._members.clients.get(client_id)
        if client is None or not client.running:
            return []
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client_id, client.connections):
            return []  # one slow client would keep all the others waiting
        return [server for server in client.connections if self._members.servers[server].running]

    def can_batch(self, client_id: int) -> bool:  # ALIAS
        return len(self._batch_servers(client_id)) == 1  # ALIAS

    def start_batch(self, group: Batch) -> bool:
        """Start a group of clients that may all take part. Does not wait; `finish_batch` does.

        Returns False if that can't be done, since a client or a server has died; then nothing has been started.
        """
        if not all(map(self._batch_servers, group.parts)):
            return False
        try:
            first = self._clock.next(group.size)
            number = self._clock.next()
        except StorageError:
            return False
        tracing.event("issued", timestamps=list(range(first, first + group.size)))
        self._batch_calls = BatchCalls(self._settings, self._members, self._supervisor, self._warn)
        server_of = {ident: self._batch_servers(ident)[0] for ident in group.parts}
        group.start(self._batch_calls, number, first, server_of)
        return True

    def finish_batch(self, group: Batch) -> dict[int, list[Any]]:
        """Wait until a group has ended; returns the answers to the gets of each client (`Batch.finish`).

        The caller must `execute` the commands that are undone, one by one, which also reports the processes that have
        died. Then it must call `release_batch`.
        """
        return group.finish(self._batch_calls)

    def release_batch(self, group: Batch) -> None:
        """Let the servers of a group exchange updates and replace their logs again, since all its commands are done."""
        if self._settings.gossip_interval > 0 or self._settings.fsync == "interval":
            self._supervisor.ask_servers(dict.fromkeys(group.members, ("release_batch",)))

    # -- stabilize -----------------------------------------------------------------------------------------

    def _stabilize(self, _: Command) -> None:
        stabilize(RunningServers(self._members, self._supervisor, self._settings.timeout))
        tracing.event("stable")

    # -- connections ---------------------------------------------------------------------------------------

    def _have_shapes(self) -> Shapes:
        """The shapes of links; there are none before a link has one."""
        if self._members.shapes is None:
            self._members.shapes = Shapes(Shape(*self._settings.shape), self._settings.seed)
        return self._members.shapes

    def _tell_shapes(self, *idents: int) -> None:
        """Have servers learn of the shapes of their links. (The usual one is an option that they are started with.)"""
        shapes = self._members.shapes
        calls = {ident: shapes.server_call(ident) for ident in idents} if shapes is not None else {}
        self._supervisor.ask_servers({ident: call for ident, call in calls.items() if call is not None})

    def _tell_ends(self, what: str, one: int, other: int) -> None:
        """Have two servers learn that the link between them has been made or cut."""
        ends = ((one, other), (other, one))
        self._supervisor.ask_servers({end: (what, (far,), self._members.news_of_links(end)) for end, far in ends})

    def _connect(self, client: ClientEntry, server: int) -> None:
        if server in client.connections:
            return
        client.connections.append(server)
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client.id, [server]):
            self._supervisor.ask_client(client, *shapes.client_call(client.id, server))
        self._supervisor.ask_client(
            client, "connect", server, self._members.servers[server].address, self._settings.timeout
        )
        self._members.running_client(client.id)

    def _disconnect(self, client: ClientEntry, server: int) -> None:
        if server in client.connections:
            client.connections.remove(server)
            self._supervisor.ask_client(client, "disconnect", server)

    # -- the state of the cluster --------------------------------------------------------------------------

    def notice_deaths(self) -> None:
        """Report the servers and clients that have died by themselves, and treat them as killed."""
        self._supervisor.notice_deaths()

    def overview(self) -> Overview:
        """The state of the cluster, as far as the master knows without asking other processes."""
        return self._members.overview()

    def awaited(self) -> str:
        """Whose answer is waited for, as text; empty where that is not known. May be called by any thread."""
        return self._members.awaited()

    def connections(self, client: int) -> tuple[int, ...]:
        """A client's servers, in order; none where there is no such client."""
        found = self._members.clients.get(client)
        return tuple(found.connections) if found else ()

    def status(self) -> Overview:
        """The state of the cluster, with the contexts of the servers, and the servers that each believes it can reach.

        Blocks for `PROBE_SECONDS` at most. A server that does not answer in time, or before Ctrl-C, is left out of the
        contexts, and is not killed.
        """
        self.notice_deaths()
        packed, reachable = self._supervisor.ask_without_killing(("context", b""), ("reachable",))
        links = self._members.links
        return self.overview()._replace(
            contexts={ident: Context.from_wire(msgpack.unpackb(flat)) for ident, flat in packed.items()},
            # A server does not know those that were started later until they ask it; but it reaches them then.
            reachable={ident: frozenset(others).union(links.get(ident, ())) for ident, others in reachable.items()},
        )

    def standing(self, key: bytes) -> dict[int, tuple[bytes, int] | None] | None:
        """What running servers have under a key: value and timestamp, None for nothing. Silent ones are left out.

        Returns None if a server answers nonsense, which the next command will notice.
        """
        try:
            (packed,) = self._supervisor.ask_without_killing(("print_version", key))
        except transport.CallError:
            return None
        found: dict[int, tuple[bytes, int] | None] = {}
        for ident, piece in packed.items():
            entries = msgpack.unpackb(piece) if piece else []
            found[ident] = next(((value, timestamp) for _, value, timestamp in entries), None)
        return found

    def sessions(self, keys: Mapping[int, tuple[bytes, ...] | None]) -> dict[int, list[tuple[bytes, Version]]]:
        """Return the versions that clients have seen. *keys* maps each client to the keys of interest (None for all).

        A client that is dead or does not answer within `PROBE_SECONDS` is left out, and is not killed.
        """
        clients = [client for client in self._members.clients.values() if client.id in keys]
        sent = send({client.id: (client.remote, "versions", keys[client.id]) for client in clients if client.remote})
        return {
            client_id: [(key, Version(*version)) for key, version in msgpack.unpackb(packed, use_list=False)]
            for client_id, packed in gather(sent, time.monotonic() + PROBE_SECONDS).answers.items()
        }

    @property
    def gossips(self) -> bool:
        """Whether updates move although no command has been given."""
        return self._settings.gossip_interval > 0

    def news(self, known: Mapping[int, bytes], longest: int) -> dict[int, tuple[bytes, list[Any]]]:  # ALIAS
        return {s: (c, [r[:4] for r in rows]) for s, (c, rows) in self.changes_since(known, longest).items()}  # ALIAS

    def changes_since(self, known: Mapping[int, bytes], longest: int) -> dict[int, tuple[bytes, list[Any]]]:
        """What stands in running servers beyond what is *known* of each, which is a packed context.

        Returns the context of each server that answers, and its writes (`messages.brief_chunks`, with *longest*).
        """
        calls = {ident: ("news", flat, longest) for ident, flat in known.items()}
        (answers,) = self._supervisor.ask_without_killing(calls)
        found: dict[int, tuple[bytes, list[Any]]] = {}
        for ident, (context, piece) in answers.items():
            found[ident] = context, msgpack.unpackb(piece) if piece else []
        more = {ident for ident, (_, entries) in found.items() if entries}
        while more:
            (pieces,) = self._supervisor.ask_without_killing(dict.fromkeys(more, ("print_more",)))
            for ident in more - pieces.keys():
                del found[ident]  # it has fallen silent: next time, all of this comes again
            more = {ident for ident, piece in pieces.items() if piece}
            for ident in more:
                found[ident][1].extend(msgpack.unpackb(pieces[ident]))
        return found


def _microseconds() -> int:
    """The time of day, in microseconds since 1970."""
    return time.time_ns() // 1000
