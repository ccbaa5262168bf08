"""Batches: many puts and gets in flight at once, with the same results as running them one at a time.

This module has the server's, the client's and the master's side. It does no I/O, so the simulator runs the same code.

Theory of operation
-------------------
On its own, a command costs two round trips: master to client, and client to server. The master therefore sends
consecutive puts and gets together if they are already waiting on its standard input.

The commands of a *batch* get consecutive timestamps. Those of one client form its *sub-batch*, which travels as columns
(base/formats/messages.py). The client adds its vector clock, and sends the sub-batch to its first running server.
A batch takes effect on all its servers or on none, by two-phase commit:

    master                clients                server
    | -- sub-batches ---> | -- sub-batch ------> |   waits for all members,
    |                     |                      |   decides and logs everything at once
    | <- answers -------- | <- reply ----------- |
    | -- commit or discard --------------------> |   applies the writes, or truncates its log

1. *Prepare.* A server waits for the sub-batches of all its *members*, the clients that use it in this batch. It decides
   their commands in timestamp order, which is script order, and logs the writes in one record, but does not apply them.
   It *aborts* instead if a sub-batch is late, if the answers would be too large for a message, or if logging fails.
2. *Commit*, if every client has returned its answers and no get has *missed*. A get misses if the session rejects
   its answer and has another server to ask. The master then prints the answers in script order.
3. Otherwise *discard*. Servers drop their decisions and truncate their logs, and clients restore their sessions.
   Nothing of the batch remains, so its commands run again as if they were new, with new timestamps
   (node/protocol/batch_planner.py).

While a server is prepared, nothing else changes its replica or its log: exchanges and single operations wait. So the
batch appears to run at the instant at which the last server prepares, and its record stays last in each log.

Failures
--------
A server that fails after it has answered all its members keeps the writes in its log, so the batch can still commit.
If the batch is discarded, the master kills each server that does not confirm this, and truncates that server's log.
Only the master ends a prepared batch. If a signal stops the run first, the master truncates all logs. If it is killed,
the writes, which nobody was told of, survive in some logs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from operator import attrgetter
from typing import Literal, NamedTuple, Protocol

import msgpack

from base.formats.messages import (
    Columns,
    GetAnswer,
    Missing,
    Operation,
    OperationSuccess,
    Reply,
    ServerLoss,
    Stored,
    outcome_of,
)
from base.formats.output import answer_line
from model import Decision
from node.protocol.session import Session

BATCH_BYTES = 1 << 20
"""The approximate maximum size of the keys and values in a batch."""

ANSWER_BYTES = 16 << 20
"""The approximate limit on the values and clocks that one server returns for a batch. Above it, the server aborts."""


# -- the server's side -------------------------------------------------------------------------------------


class ServerBatch:
    """One server's share of a batch."""

    def __init__(self, batch_id: int, members: int) -> None:
        self.batch_id = batch_id
        self.sub_batches: dict[int, list[Operation]] = {}
        """Session -> its operations, in order of arrival."""
        self.closed = False
        """Whether the batch has been prepared or aborted. A closed batch accepts no more sub-batches."""
        self.replies: dict[int, bytes] = {}
        """Session -> its packed reply. Empty unless the batch has been prepared."""
        self._members = members

    def add(self, session: int, operations: list[Operation]) -> bool:
        """Add a session's sub-batch. Return whether all members have now sent theirs."""
        self.sub_batches[session] = operations
        return len(self.sub_batches) == self._members

    def operations(self) -> list[Operation]:
        """Return the operations of all sub-batches in script order."""
        operations = [operation for sub_batch in self.sub_batches.values() for operation in sub_batch]
        if len(self.sub_batches) > 1:
            operations.sort(key=attrgetter("timestamp"))
        return operations

    def close(self) -> None:
        """Accept no more sub-batches. This aborts the batch unless it is prepared."""
        self.closed = True


def reply_bytes(reply: Reply) -> int:
    """Return the total size of the values and of the distinct clocks in a reply."""
    pasts = {version.past for version in reply.versions if version is not None}
    return sum(map(len, filter(None, reply.values))) + sum(map(len, pasts))


class ServerBatches:
    """A server's latest batch, and its decision while it is prepared. `Peer` prepares, commits and discards it."""

    def __init__(self) -> None:
        self.latest = ServerBatch(0, 0)  # a placeholder: real ids are above 0
        self.prepared: Decision | None = None
        """The decision of the latest batch, from when it is logged until it is committed or discarded."""

    @property
    def exchanges_paused(self) -> bool:
        """Whether a batch is prepared, so that exchanges and single operations must wait."""
        return self.prepared is not None

    def open(self, batch_id: int, members: int) -> ServerBatch | None:
        """Return the batch for an arriving sub-batch, or None if the sub-batch must be rejected.

        An id above the latest starts a new batch of *members* sub-batches, unless the latest is still prepared.
        """
        if batch_id > self.latest.batch_id and self.prepared is None:
            self.latest = ServerBatch(batch_id, members)
        return self.latest if self.latest.batch_id == batch_id and not self.latest.closed else None

    def close(self, batch_id: int) -> Decision | None:
        """Reject a batch's sub-batches from now on, even if none has arrived. Return its decision if it is prepared."""
        if (batch := self.open(batch_id, 0)) is not None:
            batch.close()
        return self.prepared if self.latest.batch_id == batch_id else None


# -- the client's side -------------------------------------------------------------------------------------


class SubBatch:
    """One session's share of a batch."""

    def __init__(self, session: Session, keys: bytes, payload: bytes) -> None:
        """Add the session's clock to the columns from the master. Only the keys are unpacked."""
        self._session = session
        self._keys: list[bytes] = list(msgpack.unpackb(keys))
        self._versions, self._clock = session.versions(self._keys), session.clock
        self.columns = Columns(keys, payload, msgpack.packb(self._clock.to_wire()))

    def receive(self, reply: bytes) -> list[GetAnswer]:
        """Update the session from the server's packed reply, and return the answers to the gets."""
        return self._session.receive(self._keys, Reply.unpack(reply))

    def undo(self) -> None:
        """Restore the session to its state before the batch."""
        self._session.restore(self._keys, self._versions)
        self._session.clock = self._clock


# -- the master's side -------------------------------------------------------------------------------------


class MemberAnswer(NamedTuple):
    """A client's reply to the master for its sub-batch."""

    answers: list[GetAnswer] | None
    """The answers to its gets, or None if the server aborted the batch or failed."""
    server_loss: ServerLoss | None
    """How the server failed, if it did."""


class Route(NamedTuple):
    """Where a client's sub-batch goes."""

    server: int
    """Its first running server."""
    can_miss: bool
    """Whether a rejected answer of that server is a miss rather than ERR_DEP."""
    expects_miss: bool = False
    """Whether its next get is likely to miss, and had better run alone."""


class Committed(NamedTuple):
    """A batch has taken effect on all its servers."""

    answers: dict[int, list[GetAnswer]]
    """Client -> the answers to its gets."""


class Discarded(NamedTuple):
    """A batch has had no effect."""

    cause: Literal["failover", "aborted", "failure"]
    """Whether gets missed, a server aborted, or a process failed."""
    misses: list[int]
    """For "failover", the positions of the gets that missed, in ascending order."""


class Calls(Protocol):
    """The remote calls that the master makes for a batch. Servers and clients are given by id."""

    def send(self, client: int, batch_id: int, members: int, keys: bytes, payload: bytes, /) -> None:
        """Send a client its sub-batch without waiting for the reply.

        *members* is the number of clients that share its server. For *keys* and *payload*, see `messages.Columns`.
        """

    def wait(self, client: int, /) -> MemberAnswer | None:
        """Wait for a client's reply. Return None, after killing the client, if it is dead or times out."""

    def commit(self, servers: Collection[int], batch_id: int, /) -> None:
        """Make these servers commit the batch, and kill those that don't confirm it."""

    def discard(self, servers: Collection[int], batch_id: int, /) -> Collection[int]:
        """Make these servers discard the batch. Kill and return those that don't confirm it."""

    def kill_server(self, server: int, loss: ServerLoss, /) -> None:
        """Kill a server that a client has reported as failed (see `MemberAnswer.server_loss`)."""

    def truncate(self, server: int, batch_id: int, /) -> None:
        """Remove the batch's record, if there is one, from a dead server's log: now, or else at its next start."""

    def undo(self, client: int, /) -> None:
        """Make a client forget its sub-batch before it runs any other command (see `SubBatch.undo`)."""


class ClientCommands(NamedTuple):
    """One client's sub-batch while the master collects it, with one item per command in each list."""

    keys: list[bytes]
    values: list[bytes | None]
    """None for a get."""
    positions: list[int]
    """The position of each command in the batch."""


class Batch:
    """The master's side of a batch. `add` the commands that it `accepts`, then call `start` and `finish`.

    Its methods block only in the `Calls` that they are given.
    """

    def __init__(self, route_of: Callable[[int], Route | None]) -> None:
        """Create an empty batch. *route_of* returns a client's route, or None if its commands must run alone."""
        self._route_of = route_of
        self._routes: dict[int, Route | None] = {}  # a cache while commands are added
        self.sub_batches: dict[int, ClientCommands] = {}
        """By client."""
        self.size = 0
        """The number of commands."""
        self.bytes = 0
        """The total size of the keys and values."""
        self.timestamps = range(0)
        """The timestamps of the commands, once the batch has started."""
        self._gets: list[tuple[int, bytes]] = []  # (client, key) of each get, in script order
        self._batch_id = 0
        self._sent: Mapping[int, Route] = {}  # by client
        self._members: dict[int, list[int]] = {}  # server -> the clients that send their sub-batches to it

    def accepts(self, client: int, is_get: bool) -> bool:
        """Return whether a put or get of this client may be added."""
        if client not in self._routes:
            self._routes[client] = self._route_of(client)
        route = self._routes[client]
        return route is not None and not (is_get and route.expects_miss)

    def add(self, client: int, key: bytes, value: bytes | None) -> None:
        """Add a put, or a get if *value* is None."""
        sub_batch = self.sub_batches.get(client)
        if sub_batch is None:
            sub_batch = self.sub_batches[client] = ClientCommands([], [], [])
        sub_batch.keys.append(key)
        sub_batch.values.append(value)
        sub_batch.positions.append(self.size)
        self.size += 1
        self.bytes += len(key)
        if value is None:
            self._gets.append((client, key))
        else:
            self.bytes += len(value)

    def routes(self) -> dict[int, Route] | None:
        """Return each client's route as it is now, or None if a failure has left a client without one."""
        routes = {client: route for client in self.sub_batches if (route := self._route_of(client)) is not None}
        return routes if len(routes) == len(self.sub_batches) else None

    def start(self, calls: Calls, batch_id: int, first_timestamp: int, routes: Mapping[int, Route]) -> None:
        """Send each client its sub-batch, along the current `routes`.

        *batch_id* must exceed all earlier ids. The commands get consecutive timestamps from *first_timestamp*.
        """
        self._batch_id, self._sent = batch_id, routes
        self.timestamps = range(first_timestamp, first_timestamp + self.size)
        for client, route in routes.items():
            self._members.setdefault(route.server, []).append(client)
        for clients in self._members.values():
            for client in clients:
                sub_batch = self.sub_batches[client]
                payload = sub_batch.values, [first_timestamp + position for position in sub_batch.positions]
                calls.send(client, batch_id, len(clients), msgpack.packb(sub_batch.keys), msgpack.packb(payload))

    def finish(self, calls: Calls) -> Committed | Discarded:
        """Wait for all clients, and then commit or discard the batch everywhere."""
        replies = {client: calls.wait(client) for clients in self._members.values() for client in clients}
        answers = {client: reply.answers for client, reply in replies.items() if reply and reply.answers is not None}
        is_prepared = len(answers) == len(replies)
        misses = self._misses(answers) if is_prepared else []
        if is_prepared and not misses:
            calls.commit(self._members.keys(), self._batch_id)
            return Committed(answers)
        losses = {
            self._sent[client].server: reply.server_loss
            for client, reply in replies.items()
            if reply and reply.server_loss is not None
        }
        self._discard(calls, losses, answers.keys())
        return Discarded(
            "failover" if misses else "failure" if losses or None in replies.values() else "aborted", misses
        )

    def _misses(self, answers: Mapping[int, list[GetAnswer]]) -> list[int]:
        """Return the positions of the gets that missed, in ascending order."""
        misses: list[int] = []
        for client, gets in answers.items():
            if self._sent[client].can_miss and Missing.DEPENDENCY.value in gets:
                _, values, positions = self.sub_batches[client]
                of_gets = [position for position, value in zip(positions, values, strict=True) if value is None]
                misses += [at for at, answer in zip(of_gets, gets, strict=True) if answer == Missing.DEPENDENCY.value]
        return sorted(misses)

    def _discard(self, calls: Calls, losses: Mapping[int, ServerLoss], answered: Collection[int]) -> None:
        """Remove the batch from all servers, including the failed ones, and from the clients that *answered*."""
        for server, loss in losses.items():
            calls.kill_server(server, loss)
        unconfirmed = calls.discard([server for server in self._members if server not in losses], self._batch_id)
        for server in (*losses, *unconfirmed):
            calls.truncate(server, self._batch_id)
        for client in answered:
            calls.undo(client)

    def printed(self, committed: Committed) -> list[bytes]:
        """Return the output of the gets in script order."""
        answers = {client: iter(gets) for client, gets in committed.answers.items()}
        return [chunk for client, key in self._gets for chunk in answer_line(key, next(answers[client]))]

    def outcomes(self, committed: Committed) -> list[OperationSuccess]:
        """Return the outcome of each command, in script order."""
        outcomes: dict[int, OperationSuccess] = {}
        for client, gets in committed.answers.items():
            server, answers = self._sent[client].server, iter(gets)
            _, values, positions = self.sub_batches[client]
            for position, value in zip(positions, values, strict=True):
                stored = Stored(server, self.timestamps[position])
                outcomes[position] = stored if value is not None else outcome_of(next(answers), server)
        return [outcomes[position] for position in range(self.size)]
