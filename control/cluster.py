"""The master's side of the cluster: how each command is executed.

A command blocks until it is done, but never without a timeout (see control/supervisor.py). If it cannot be executed, it
raises CommandError and leaves the state unchanged.

At the prompt, Ctrl-C makes every remaining wait of the command raise `transport.CallInterruptedError`. An interrupted
start is undone, and an interrupted kill is forced. Every other command updates the master's state and sends all its
calls before it waits, and each process executes its calls in order. An interruption therefore skips only the waiting,
and the exception propagates to the caller.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import Literal

import msgpack

from control import trace_events
from control.batch_calls import BatchCalls
from control.concurrent_calls import gather, send_if_room
from control.data_directory import DataDirectory
from control.grammar import CommandError, UncertainPutError
from control.hosts import EngineError, Hosts, LocalHost
from control.hybrid_clock import HybridClock
from control.launcher import Launcher
from control.membership import ClientEntry, Member, Membership, Overview, ServerEntry, State, no_usable_server
from control.run_directory import RunDirectory
from control.script_reader import ScriptStep
from control.settings import Settings
from control.stabilize import stabilize_cluster
from control.supervisor import Supervisor
from formats.causes import Cause
from formats.limits import MAX_VALUE, PROBE_SECONDS, client_timeout
from formats.messages import (
    EMPTY_CONTEXT,
    Command,
    CommandOutcome,
    Done,
    NoValue,
    OperationSuccess,
    PrintedStore,
    Refusal,
    ServerChanges,
    SessionState,
    Store,
    UncertainPut,
    Unsatisfied,
    Unusable,
    Value,
    outcome_from_wire,
    unpack_brief,
    unpack_context,
)
from formats.wal import StorageError
from protocol.batch import Batch, Committed, Discarded, Route
from protocol.shaping import Shape, Shapes
from rpc import debugging, tracing, transport
from rpc.deadline import Deadline
from vector_clock import Replica, VectorClock


class Cluster:
    """All processes of one run."""

    def __init__(self, settings: Settings, report: Callable[[int, str], None], warn: Callable[[str], None]) -> None:
        """Start the run's fork server or, on several machines, its agents. This forks, so no thread may exist yet.

        *report* is called with the id and a description of each process found dead. *warn* is called for problems that
        the run survives, such as corruption. Raises StorageError if the data directory is unusable, and OSError if the
        run cannot start for another reason.
        """
        self._settings = settings
        self._warn = warn
        self.startup_warnings: list[str] = []
        """Warnings from start-up, such as a repaired data directory. They wait until the history can record them."""
        data = DataDirectory(settings.data_directory) if settings.data_directory else None
        bound, reserve = (
            (data.recover_clock(_microseconds, self.startup_warnings.append), data.write_clock) if data else (0, None)
        )
        self.startup_warnings += [
            f"{path}: its stored data is ignored; servers read only server-ID/log.N and server-ID/snapshot.N"
            for path in (data.find_misplaced() if data else ())
        ]
        self._clock = HybridClock(_microseconds, bound, reserve)
        self._batch_calls: BatchCalls
        self._unfinished_batch: tuple[set[int], int] | None = None  # its servers and its id
        self._members = Membership()
        self._supervisor = Supervisor(self._members, settings.timeout, settings.is_timeout_explicit, report)
        self._is_closed = False
        self.last_read_had_siblings = False
        """After `execute` has returned a `Value`: whether its key was in conflict on the server that answered."""
        self._gossip: Literal["running", "held", "paused"] = "running"
        if any(settings.shape):
            self._ensure_shapes()
        self._run = RunDirectory()
        debugging.begin(self._run.path)
        self.has_bug = False
        """Whether any local process has reported a bug. `close` sets this."""
        self.record = Path(self._run.path, "record")
        """The directory for the temporary history and trace, which are deleted at the end of the run."""
        try:
            if settings.record:
                self.record.mkdir()
                if not tracing.on:
                    tracing.enable(self.record)
            self._hosts = self._open_hosts(data)
        except BaseException:
            self._run.remove()
            raise
        offset = data.next_incarnation_offset() if data else 0
        self._launcher = Launcher(settings, self._members, self._supervisor, self._hosts, self._clock, warn, offset)

    def _open_hosts(self, data: DataDirectory | None) -> Hosts:
        """Set up the local or remote hosts. Raises EngineError, OSError or StorageError."""
        engine = self._settings.engine
        if engine is None:
            return LocalHost(
                self._settings.data_directory, self._settings.timeout, self._run, data.read_hosts() if data else {}
            )
        if sys.platform != "linux":
            raise EngineError("several machines (--hosts, --engine) need Linux")
        from control.remote.placement import Placement  # needs optional libraries

        hosts = Placement(engine, self._settings, self._run, data, self._warn)
        self.startup_warnings += hosts.missing
        self._clock.observe(hosts.largest_timestamp)
        return hosts

    def close(self) -> None:
        """Stop all processes of this run, wait for them, and remove its files. Calling this again does nothing."""
        if self._is_closed:
            return
        self._is_closed = True
        self.has_bug = debugging.end()
        if self._unfinished_batch is not None:
            self._batch_calls.abandon(*self._unfinished_batch)
        self._launcher.secure_stores([server for server in self._members.servers.values() if server.is_presumed_alive])
        with suppress(StorageError):  # then the next run starts above the reserved bound
            self._clock.release()
        self._supervisor.close()
        self._hosts.end()
        self._run.remove()
        for server_id, server in self._members.servers.items():
            if server.pending_rollback is not None and self._settings.data_directory is not None:
                self._warn(f"server {server_id}, whose host was lost, may keep the last puts of its clients")

    # -- commands ------------------------------------------------------------------------------------------

    def execute(self, command: Command) -> CommandOutcome:
        """Execute a command and return its outcome. Raises CommandError."""
        self._supervisor.report_deaths(self._used_by(*command.ids) if command.name in ("put", "get") else None)
        try:
            return self._dispatch(command)
        finally:
            if self._hosts.has_new_loss():  # report all processes of a lost host together
                self.report_deaths()

    def _dispatch(self, command: Command) -> CommandOutcome:
        match command.name:
            case "put":
                return self._put_or_get(command, command.value)
            case "get":
                return self._put_or_get(command, None)
            case "printStore":
                return self._print_store(command)
            case "joinServer":
                self._join_server(command)
            case "killServer":
                self._kill_server(command)
            case "joinClient":
                self._join_client(command)
            case "breakConnection":
                self._break_connection(command)
            case "createConnection":
                self._create_connection(command)
            case "shapeConnection":
                self._shape_connection(command)
            case "stabilize":
                self._stabilize(command)
            case _:
                raise NotImplementedError(f"{command.name} is in the grammar, but has no case here")
        return Done()

    def _join_server(self, command: Command) -> None:
        (server_id,) = command.ids
        self._members.check_server_may_join(server_id)
        server = self._members.servers.get(server_id) or ServerEntry(server_id)
        self._launcher.start_server(server)
        self._members.servers[server_id] = server
        # Record this first: the server is running now, even if a later call fails.
        self._members.links.start(server_id, server.address)
        server.sent_epoch = 0
        self._supervisor.notify_clients(server_id, "server_up", server_id, server.address)
        self._send_shapes(server_id)
        is_gossip_paused = self._gossip != "running"
        self._supervisor.ask_servers({server_id: ("join", is_gossip_paused, self._members.unsent_changes(server_id))})
        self._members.running_server(server_id)

    def _kill_server(self, command: Command) -> None:
        (server_id,) = command.ids
        self._supervisor.kill_and_unlink(self._members.running_server(server_id))
        self._launcher.secure_stores([self._members.servers[server_id]])

    def _join_client(self, command: Command) -> None:
        client_id, server_id = command.ids
        self._members.check_client_may_join(client_id)
        self._members.running_server(server_id)
        client = self._members.clients.get(client_id)
        if client is None or not client.is_presumed_alive:
            client = self._members.clients[client_id] = self._launcher.start_client(client_id)
        self._connect(client, server_id)

    def _break_connection(self, command: Command) -> None:
        first, second = self._members.ends_of_connection(command.ids)
        if isinstance(first, ClientEntry):
            self._disconnect(first, second.id)
        elif isinstance(second, ClientEntry):
            self._disconnect(second, first.id)
        elif self._members.links.are_linked(first.id, second.id):
            self._members.links.cut(first.id, second.id)
            self._notify_ends("unlink", first.id, second.id)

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
            self._notify_ends("link", first.id, second.id)
            self._members.running_server(first.id)
            self._members.running_server(second.id)

    def _shape_connection(self, command: Command) -> None:
        first, second = self._members.ends_of_connection(command.ids)
        shape, shapes = Shape.parse(command.key.decode()), self._ensure_shapes()
        if isinstance(first, ServerEntry) and isinstance(second, ServerEntry):
            shapes.set_servers(first.id, second.id, shape)
            self._send_shapes(first.id, second.id)
        else:
            client, server = (first, second) if isinstance(first, ClientEntry) else (second, first)
            assert isinstance(client, ClientEntry)
            shapes.set_client(client.id, server.id, shape)
            self._supervisor.ask_client(client, *shapes.client_call(client.id, server.id))
        if self._gossip == "held":
            self.resume_gossip()

    def _print_store(self, command: Command) -> PrintedStore | Store:
        (server_id,) = command.ids
        self._members.running_server(server_id)
        if not self._settings.history:
            return PrintedStore(list(self._fetch_chunks(server_id, "print_store")))
        chunks = self._fetch_chunks(server_id, "print_versions")
        return Store(server_id, [entry for chunk in chunks for entry in msgpack.unpackb(chunk)])

    def _fetch_chunks(self, server_id: int, method: str) -> Iterator[bytes]:
        """Yield the chunks of a server's store, starting with *method*. Raises CommandError if the server fails."""
        while chunk := self._supervisor.ask_servers({server_id: (method,)}).get(server_id):
            yield chunk
            method = "print_more"
        self._members.running_server(server_id)

    def _put_or_get(self, command: Command, value: bytes | None) -> OperationSuccess:
        """Execute a put, or a get if *value* is None."""
        (client_id,) = command.ids
        client = self._members.running_client(client_id)
        assert client.remote is not None
        timestamp = self._timestamp()
        if tracing.on:
            tracing.event("issued", timestamps=[timestamp])
        limit = client_timeout(self._supervisor.limit, len(client.connections), len(command.value))
        if self._members.shapes is not None:
            limit += self._members.shapes.extra_time(client_id, client.connections)
        try:
            reply = client.remote.call("execute", command.key, value, timestamp, timeout=limit)
        except transport.CallError as failure:
            self._supervisor.kill_and_report({client_id: failure})
            text = f"client {client_id} is not running"
            if value is not None:
                raise UncertainPutError(f"{text}; uncertain: the value may still appear later", timestamp) from failure
            raise CommandError(text, Cause("not_running", client_id)) from failure
        outcome, losses, self.last_read_had_siblings = reply
        if losses:
            self._supervisor.kill_and_report(self._supervisor.diagnose(dict(losses)))
        match outcome_from_wire(outcome):
            case Refusal(reason):
                raise CommandError(reason)
            case UncertainPut():
                why = "uncertain: the server was lost before it answered; the value may still appear later"
                raise UncertainPutError(why, timestamp)
            case Unusable():
                raise no_usable_server(client_id, client.connections)
            case answer:
                if isinstance(answer, Value | NoValue | Unsatisfied):
                    first = next(self._running_servers(client), None)
                    client.first_server_was_stale = first is not None and answer.server != first.id
                return answer

    def _running_servers(self, client: ClientEntry) -> Iterator[ServerEntry]:
        """Yield a client's running servers in the order in which it tries them."""
        return (
            server for server_id in client.connections if (server := self._members.servers[server_id]).is_presumed_alive
        )

    def _used_by(self, client_id: int) -> Iterator[Member]:
        """Yield the members whose death a put or get of this client is certain to notice."""
        if (client := self._members.clients.get(client_id)) is not None:
            yield client
            yield from takewhile(lambda server: server.state is State.POSTPONED, self._running_servers(client))

    def _timestamp(self) -> int:
        try:
            return self._clock.next()
        except StorageError as error:
            raise CommandError(str(error)) from error

    # -- batches -------------------------------------------------------------------------------------------

    def new_batch(self, explains_err_dep: bool, predicts_misses: bool) -> Batch:
        """Return an empty batch that knows which commands it can accept.

        With *explains_err_dep*, every ERR_DEP is a miss, since the explanation needs the stores as that get left them.
        With *predicts_misses*, the gets of a client whose last get missed are not accepted.
        """
        return Batch(lambda client_id: self._route(client_id, explains_err_dep, predicts_misses))

    def _route(self, client_id: int, explains_err_dep: bool, predicts_misses: bool) -> Route | None:
        """Return where a client's sub-batch goes, or None if its commands must run alone."""
        client = self._members.clients.get(client_id)
        servers = list(self._running_servers(client)) if client is not None and client.is_presumed_alive else []
        if client is None or not servers or State.POSTPONED in (client.state, servers[0].state):
            return None
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client_id, client.connections):
            return None  # one slow client would keep all the others waiting
        can_miss = explains_err_dep or len(servers) > 1
        return Route(servers[0].id, can_miss, can_miss and predicts_misses and client.first_server_was_stale)

    def report_deaths_before_batch(self) -> None:
        """Report new deaths. Those found in a discarded batch still wait for a command that uses the dead process."""
        self._supervisor.report_deaths(used=())

    def start_batch(self, batch: Batch, steps: list[ScriptStep]) -> bool:
        """Send a batch without waiting. Return False, having sent nothing, if a failure now rules the batch out.

        Its *steps* are needed only in a traced run.
        """
        routes = batch.routes()
        if routes is None:
            return False
        try:
            first = self._clock.next(batch.size)
            batch_id = self._clock.next()
        except StorageError:
            return False
        if tracing.on:
            trace_events.record_batch(steps)
            tracing.event("issued", timestamps=list(range(first, first + batch.size)))
        self._batch_calls = BatchCalls(self._settings, self._members, self._supervisor, self._warn)
        self._unfinished_batch = {route.server for route in routes.values()}, batch_id
        batch.start(self._batch_calls, batch_id, first, routes)
        return True

    def finish_batch(self, batch: Batch) -> Committed | Discarded:
        """Wait for a batch, and commit or discard it. Processes that fail are reported by later commands."""
        result = batch.finish(self._batch_calls)
        self._unfinished_batch = None
        if isinstance(result, Discarded):
            tracing.event("discarded", first=batch.timestamps.start, count=batch.size, cause=result.cause)
        return result

    # -- stabilize -----------------------------------------------------------------------------------------

    def _stabilize(self, _: Command) -> None:
        stabilize_cluster(self._members, self._supervisor, self._settings.timeout, self.gossips)
        tracing.event("stable")

    # -- gossip --------------------------------------------------------------------------------------------

    def hold_gossip(self) -> None:
        """Start all servers without gossip, until `release_gossip` or a shaped link. Call this before any command.

        Does nothing if links are shaped by default.
        """
        if self._members.shapes is None:
            self._gossip = "held"

    @property
    def holds_gossip(self) -> bool:
        """Whether gossip is still held back. A pause or a resumption ends the hold too."""
        return self._gossip == "held"

    def release_gossip(self) -> None:
        """End the hold. This waits for no answer, so it can't get a frozen server killed."""
        self._gossip = "running"
        self._supervisor.notify_servers(dict.fromkeys(self._members.links, ("release_gossip",)))

    def pause_gossip(self) -> None:
        """Stop gossip until `resume_gossip`, also on servers that join later. No exchange in flight is applied."""
        self._gossip = "paused"
        self._supervisor.ask_servers(dict.fromkeys(self._members.links, ("pause_gossip",)))

    def resume_gossip(self) -> None:
        """End a pause or a hold. With a gossip interval of 0, gossip stays off."""
        self._gossip = "running"
        self._supervisor.ask_servers(dict.fromkeys(self._members.links, ("resume_gossip", None)))

    # -- connections ---------------------------------------------------------------------------------------

    def _ensure_shapes(self) -> Shapes:
        """Return the link shapes, creating the record on first use."""
        if self._members.shapes is None:
            self._members.shapes = Shapes(Shape(*self._settings.shape), self._settings.seed)
        return self._members.shapes

    def _send_shapes(self, *server_ids: int) -> None:
        """Send servers the individual shapes of their links. They got the default shape at start-up."""
        shapes = self._members.shapes
        calls = {server_id: shapes.server_call(server_id) for server_id in server_ids} if shapes is not None else {}
        self._supervisor.ask_servers({server_id: call for server_id, call in calls.items() if call is not None})

    def _notify_ends(self, method: str, one: int, other: int) -> None:
        """Notify two servers that their link has been cut or restored."""
        ends = ((one, other), (other, one))
        self._supervisor.ask_servers({end: (method, (far,), self._members.unsent_changes(end)) for end, far in ends})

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

    def report_deaths(self) -> None:
        """Report the servers and clients that have crashed, and treat them as killed."""
        self._supervisor.report_deaths()

    def overview(self) -> Overview:
        """Return the state of the cluster as the master knows it, without any remote call."""
        return self._members.overview()

    @property
    def replicas(self) -> list[Replica]:
        """The incarnations of all servers that have started in this run."""
        return self._launcher.started

    def awaited(self) -> str:
        """Name the process that the master is waiting for, or return "". Safe to call from any thread."""
        return self._members.awaited()

    def connections(self, client: int) -> tuple[int, ...]:
        """Return a client's servers in order, or none for an unknown client."""
        found = self._members.clients.get(client)
        return tuple(found.connections) if found else ()

    def status(self) -> Overview:
        """Return the overview, plus each server's context and the servers that it believes it can reach.

        A server that does not answer within `PROBE_SECONDS`, or before Ctrl-C, is left out but not killed.
        """
        self.report_deaths()
        packed, reachable = self._supervisor.ask_skipping_slow(("context", b""), ("reachable",))
        links = self._members.links
        return self.overview()._replace(
            contexts={server_id: unpack_context(context) for server_id, context in packed.items()},
            # A server may not have heard of its newer neighbours yet, but it can reach them.
            reachable={
                server_id: frozenset(others).union(links.get(server_id, ())) for server_id, others in reachable.items()
            },
        )

    def current_values(self, key: bytes) -> dict[int, tuple[bytes, int] | None] | None:
        """Return the (value, timestamp) of *key* on each server that answers, with None for no value.

        Return None instead if a reply is malformed. The next command will report that server.
        """
        try:
            (packed,) = self._supervisor.ask_skipping_slow(("print_version", key))
        except transport.CallError:
            return None
        found: dict[int, tuple[bytes, int] | None] = {}
        for server_id, chunk in packed.items():
            entries = msgpack.unpackb(chunk) if chunk else []
            found[server_id] = next(((value, timestamp) for _, value, timestamp in entries), None)
        return found

    def sessions(
        self, keys: Mapping[int, tuple[bytes, ...] | None], seconds: float = PROBE_SECONDS
    ) -> dict[int, SessionState]:
        """Return what clients have seen. *keys* maps each client to the keys of interest (None for all).

        A client that is dead or does not answer within *seconds* is left out, and is not killed.
        """
        clients = [client for client in self._members.clients.values() if client.id in keys]
        sent = send_if_room(
            {client.id: (client.remote, "versions", keys[client.id]) for client in clients if client.remote}
        )
        return {
            client_id: SessionState.unpack(packed)
            for client_id, packed in gather(sent, Deadline(seconds)).answers.items()
        }

    @property
    def gossips(self) -> bool:
        """Whether gossip is on and not paused, so that stores can change between commands."""
        return self._settings.gossip_interval > 0 and self._gossip == "running"

    def changes_since(
        self, known: Mapping[int, bytes], max_value_bytes: int, key: bytes | None = None, seconds: float = PROBE_SECONDS
    ) -> dict[int, ServerChanges]:
        """Fetch each server's siblings: of *key*, or of all keys that have one beyond its packed context in *known*.

        A server that takes more than *seconds* for any chunk is left out, and is not killed.
        """
        calls = {server_id: ("news", context, max_value_bytes, key) for server_id, context in known.items()}
        (answers,) = self._supervisor.ask_skipping_slow(calls, seconds=seconds)
        found = {
            server_id: ServerChanges(context, VectorClock.unpack(clock), unpack_brief(chunk))
            for server_id, (context, clock, chunk) in answers.items()
        }
        more = {server_id for server_id, changes in found.items() if changes.siblings}
        while more:
            (chunks,) = self._supervisor.ask_skipping_slow(dict.fromkeys(more, ("print_more",)), seconds=seconds)
            for server_id in more - chunks.keys():
                del found[server_id]  # it timed out; the next call fetches all of this again
            more = {server_id for server_id, chunk in chunks.items() if chunk}
            for server_id in more:
                found[server_id].siblings.extend(unpack_brief(chunks[server_id]))
        return found

    def versions(self, node_id: int, key: bytes | None) -> ServerChanges | SessionState:
        """Return the vector clock and the versions of a server or client, for one key or for all.

        Raises CommandError if it is not running or does not answer within the timeout. It is not killed for that.
        """
        self.report_deaths()
        seconds = self._settings.timeout
        found: ServerChanges | SessionState | None
        if node_id in self._members.clients:
            self._members.running_client(node_id)
            found = self.sessions({node_id: None if key is None else (key,)}, seconds).get(node_id)
        elif node_id in self._members.servers:
            self._members.running_server(node_id)
            found = self.changes_since({node_id: EMPTY_CONTEXT}, MAX_VALUE, key, seconds).get(node_id)
        else:
            raise CommandError(f"there is no server or client {node_id}")
        if found is None:
            raise CommandError(f"{'client' if node_id in self._members.clients else 'server'} {node_id} did not answer")
        return found


def _microseconds() -> int:
    """Return the wall-clock time in microseconds since 1970."""
    return time.time_ns() // 1000
