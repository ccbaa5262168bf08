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
    | -- sub-batches ---> | -- sub-batch ------> |   waits for all sub-batches,
    |                     |                      |   decides and logs everything at once
    | <- answers -------- | <- reply ----------- |
    | -- commit or discard --------------------> |   applies the writes, or truncates its log

1. *Prepare.* A server waits for the sub-batches of all clients that use it in this batch. It decides their commands
   in timestamp order, which is script order, and logs the writes in one record, but does not apply them.
   It *aborts* instead if a sub-batch is late, if the answers would be too large for a message, or if logging fails.
2. *Commit*, if every client has returned its answers and no get has *missed*. A get misses if the session rejects
   its answer and has another server to ask. The master then prints the answers in script order.
3. Otherwise *discard*. Servers drop their decisions and truncate their logs, and clients restore their sessions.
   Nothing of the batch remains, so its commands run again as if they were new, with new timestamps
   (node/protocol/batch_planner.py).

While a server is prepared, nothing else changes its replica or its log: exchanges and single operations wait. So the
batch appears to run at the instant at which the last server prepares, and its record stays last in each log.

Changes of connections
----------------------
While gossip is off, a batch may span createConnection and breakConnection. They take effect after the commit
(connection_changes.py). A link between servers can't affect a put or get meanwhile. A client may *move*, though: get
another first server. It then has one sub-batch for each stay on a server, and sends each after the reply to the one
before, because its clock must carry that reply to the next server.

So in a batch with moves, a server can't wait for all sub-batches before it replies. The master numbers each server's
sub-batches by their first commands, and says where the next one starts (`Turn`). Once sub-batches 0 to n have arrived,
the server decides all commands before that point, and replies to each sub-batch that is then complete. This can't
deadlock: the earliest command that is undecided anywhere waits for no other.

A server still logs only once, before it replies to the sub-batch that arrives last. So when all clients have all their
answers, every server has logged.

Failures
--------
A server that fails after it has answered all sub-batches keeps the writes in its log, so the batch can still commit.
If the batch is discarded, the master kills each server that does not confirm this, and truncates that server's log.
Only the master ends a prepared batch. If a signal stops the run first, the master truncates all logs. If it is killed,
the writes, which nobody was told of, survive in some logs.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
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
from base.formats.validation import MAX_NUMBER
from model import Decision
from node.protocol.session import Session

BATCH_BYTES = 1 << 20
"""The approximate maximum size of the keys and values in a batch."""

ANSWER_BYTES = 16 << 20
"""The approximate limit on the values and clocks that one server returns for a batch. Above it, the server aborts."""

Turn = tuple[int, int]
"""A sub-batch's number at its server, and the timestamp below which the server decides when all up to it are there."""

END = MAX_NUMBER
"""The timestamp in the `Turn` of a server's last sub-batch."""

WireSubBatch = tuple[int, Turn, bytes, bytes]
"""A sub-batch as its client gets it: its server, its turn, and the keys and the payload of `messages.Columns`."""

_timestamp_of = attrgetter("timestamp")


# -- the server's side -------------------------------------------------------------------------------------


class ServerBatch:
    """One server's share of a batch."""

    def __init__(self, batch_id: int) -> None:
        self.batch_id = batch_id
        self.sub_batches: dict[int, list[Operation]] = {}
        """Session -> the operations of its latest sub-batch."""
        self.has_puts = False
        self.decision: Decision | None = None
        """What has been decided, until the batch is aborted, committed or discarded."""
        self.reply_bytes = 0
        self.replies: dict[int, bytes] = {}
        """Session -> the packed reply to its latest sub-batch, once that may be sent."""
        self.is_logged = False
        self.closed = False
        """Whether the batch has been logged or aborted. A closed batch accepts no more sub-batches."""
        self._turns: dict[int, int] = {}  # of the sub-batches that have overtaken an earlier one
        self._next_turn = 0
        self._until = 0  # all operations below this timestamp have arrived
        self._undecided: list[Operation] = []
        self._partial_replies: dict[int, Reply] = {}  # by session

    @property
    def is_complete(self) -> bool:
        """Whether all sub-batches have arrived."""
        return self._until == END

    def add(self, session: int, turn: Turn, operations: list[Operation]) -> bool:
        """Add a session's sub-batch. Return whether more operations are now ready to be decided."""
        self.sub_batches[session] = operations
        self.replies.pop(session, None)
        self.has_puts = self.has_puts or any(operation.value is not None for operation in operations)
        self._undecided += operations
        self._turns[turn[0]] = turn[1]
        before = self._until
        while self._next_turn in self._turns:
            self._until = self._turns.pop(self._next_turn)
            self._next_turn += 1
        return self._until > before

    def take_ready(self) -> list[Operation]:
        """Return the undecided operations that no missing sub-batch can precede, in script order."""
        operations = self._undecided
        if len(self.sub_batches) > 1:
            operations.sort(key=_timestamp_of)
        ready = bisect_left(operations, self._until, key=_timestamp_of)
        self._undecided = operations[ready:]
        return operations[:ready]

    def record(self, decision: Decision) -> dict[int, Reply]:
        """Record the decision on the operations from `take_ready`. Return the replies that it completes."""
        self.decision = decision
        complete: dict[int, Reply] = {}
        for session, reply in decision.replies.items():
            earlier = self._partial_replies.pop(session, None) or Reply([], [], reply.clock)
            so_far = Reply([*earlier.values, *reply.values], [*earlier.versions, *reply.versions], reply.clock)
            is_whole = len(so_far.values) == len(self.sub_batches[session])
            (complete if is_whole else self._partial_replies)[session] = so_far
        self.reply_bytes += sum(map(reply_bytes, complete.values()))
        return complete

    def close(self) -> None:
        """Accept no more sub-batches. This aborts the batch unless it is logged."""
        self.closed = True
        if not self.is_logged:
            self.decision = None


def reply_bytes(reply: Reply) -> int:
    """Return the total size of the values and of the distinct clocks in a reply."""
    pasts = {version.past for version in reply.versions if version is not None}
    return sum(map(len, filter(None, reply.values))) + sum(map(len, pasts))


class ServerBatches:
    """A server's latest batch. `Peer` prepares, commits and discards it."""

    def __init__(self) -> None:
        self.latest = ServerBatch(0)  # a placeholder: real ids are above 0

    @property
    def exchanges_paused(self) -> bool:
        """Whether a batch is prepared, if only in part, so that exchanges and single operations must wait."""
        return self.latest.decision is not None

    def open(self, batch_id: int) -> ServerBatch | None:
        """Return the batch for an arriving sub-batch, or None if the sub-batch must be rejected.

        An id above the latest starts a new batch, unless the latest is still prepared.
        """
        if batch_id > self.latest.batch_id and self.latest.decision is None:
            self.latest = ServerBatch(batch_id)
        return self.latest if self.latest.batch_id == batch_id and not self.latest.closed else None

    def close(self, batch_id: int) -> Decision | None:
        """Reject a batch's sub-batches from now on, even if none has arrived. Return its decision if it is logged."""
        if (batch := self.open(batch_id)) is not None:
            batch.close()
        return self.latest.decision if self.latest.batch_id == batch_id else None


# -- the client's side -------------------------------------------------------------------------------------


class SubBatch:
    """Consecutive commands of one session that go to one server."""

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
        """Restore the session to its state before this sub-batch."""
        self._session.restore(self._keys, self._versions)
        self._session.clock = self._clock


class ClientBatch:
    """One session's share of a batch. For each sub-batch in turn, call `begin`, send the columns, and `receive`."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._begun: list[SubBatch] = []
        self._reply_bytes = 0
        self.answers: list[GetAnswer] = []
        """The answers to the gets so far."""

    @property
    def is_full(self) -> bool:
        """Whether the batch must be aborted rather than continued, since all answers must fit in one message."""
        return self._reply_bytes > ANSWER_BYTES

    def begin(self, keys: bytes, payload: bytes) -> Columns:
        """Return the columns of the next sub-batch, with the clock that the replies so far have left."""
        self._begun.append(SubBatch(self._session, keys, payload))
        return self._begun[-1].columns

    def receive(self, reply: bytes) -> list[GetAnswer]:
        """Update the session from the packed reply to the latest sub-batch, and return the answers to its gets."""
        gets = self._begun[-1].receive(reply)
        self.answers += gets
        self._reply_bytes += len(reply)
        return gets

    def undo(self) -> None:
        """Restore the session to its state before the batch."""
        while self._begun:
            self._begun.pop().undo()


# -- the master's side -------------------------------------------------------------------------------------


class MemberAnswer(NamedTuple):
    """A client's reply to the master for its sub-batches."""

    answers: list[GetAnswer] | None
    """The answers to its gets, or None if the batch was aborted or a server failed."""
    losses: Mapping[int, ServerLoss]
    """The server that failed, if one did, and how."""


class Route(NamedTuple):
    """Where a client's commands go."""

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
    """Whether gets missed, a server or client aborted, or a process failed."""
    misses: list[int]
    """For "failover", the positions of the gets that missed, in ascending order."""


class Calls(Protocol):
    """The remote calls that the master makes for a batch. Servers and clients are given by id."""

    def send(self, client: int, batch_id: int, sub_batches: tuple[WireSubBatch, ...], /) -> None:
        """Send a client its sub-batches, in script order, without waiting for the reply."""

    def wait(self, client: int, /) -> MemberAnswer | None:
        """Wait for a client's reply. Return None, after killing the client, if it is dead or times out."""

    def commit(self, servers: Collection[int], batch_id: int, /) -> None:
        """Make these servers commit the batch, and kill those that don't confirm it."""

    def discard(self, servers: Collection[int], batch_id: int, /) -> Collection[int]:
        """Make these servers discard the batch. Kill and return those that don't confirm it."""

    def kill_server(self, server: int, loss: ServerLoss, /) -> None:
        """Kill a server that a client has reported as failed (see `MemberAnswer.losses`)."""

    def truncate(self, server: int, batch_id: int, /) -> None:
        """Remove the batch's record, if there is one, from a dead server's log: now, or else at its next start."""

    def undo(self, client: int, /) -> None:
        """Make a client forget the batch before it runs any other command (see `ClientBatch.undo`)."""


class ClientCommands(NamedTuple):
    """A sub-batch while the master collects it, with one item per command in each list."""

    client: int
    server: int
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
        self._routes: dict[int, Route | None] = {}  # a cache, by client
        self._sub_batches: list[ClientCommands] = []  # in the order of their first commands
        self._latest: dict[int, ClientCommands] = {}  # by client
        self.servers: set[int] = set()
        """The servers that have commands."""
        self.size = 0
        """The number of puts and gets."""
        self.bytes = 0
        """The total size of the keys and values."""
        self.timestamps = range(0)
        """The timestamps of the commands, once the batch has started."""
        self._gets: list[tuple[int, bytes]] = []  # (client, key) of each get, in script order
        self._can_miss: list[int] = []  # the positions of some gets
        self._batch_id = 0

    @property
    def clients(self) -> Collection[int]:
        """The clients that have commands."""
        return self._latest.keys()

    def accepts(self, client: int, is_get: bool) -> bool:
        """Return whether a put or get of this client may be added."""
        if client not in self._routes:
            self._routes[client] = self._route_of(client)
        route = self._routes[client]
        return route is not None and not (is_get and route.expects_miss)

    def reroute(self, client: int) -> None:
        """Ask for a client's route again, because its connections change at this point."""
        self._routes.pop(client, None)

    def add(self, client: int, key: bytes, value: bytes | None) -> None:
        """Add a put, or a get if *value* is None, that the batch has just accepted."""
        sub_batch, route = self._latest.get(client), self._routes[client]
        assert route is not None
        if sub_batch is None or sub_batch.server != route.server:
            sub_batch = self._latest[client] = ClientCommands(client, route.server, [], [], [])
            self._sub_batches.append(sub_batch)
            self.servers.add(route.server)
        sub_batch.keys.append(key)
        sub_batch.values.append(value)
        sub_batch.positions.append(self.size)
        self.bytes += len(key)
        if value is None:
            self._gets.append((client, key))
            if route.can_miss:
                self._can_miss.append(self.size)
        else:
            self.bytes += len(value)
        self.size += 1

    def start(self, calls: Calls, batch_id: int, first_timestamp: int) -> None:
        """Send each client its sub-batches.

        *batch_id* must exceed all earlier ids. The commands get consecutive timestamps from *first_timestamp*.
        """
        self._batch_id = batch_id
        self.timestamps = range(first_timestamp, first_timestamp + self.size)
        by_client: dict[int, list[tuple[ClientCommands, Turn]]] = {}
        for sub_batch, turn in zip(self._sub_batches, self._turns(), strict=True):
            by_client.setdefault(sub_batch.client, []).append((sub_batch, turn))
        for client, own in by_client.items():
            calls.send(client, batch_id, tuple(_pack(sub_batch, turn, first_timestamp) for sub_batch, turn in own))

    def _turns(self) -> list[Turn]:
        """Return the turn of each sub-batch. Without moves, nobody needs an early reply, so a server decides once."""
        has_moves = len(self._sub_batches) > len(self._latest)
        counts = Counter(sub_batch.server for sub_batch in self._sub_batches)
        until = dict.fromkeys(self.servers, END)
        turns: list[Turn] = []
        for _, server, _, _, positions in reversed(self._sub_batches):
            counts[server] -= 1
            turns.append((counts[server], until[server]))
            until[server] = self.timestamps[positions[0]] if has_moves else 0
        return turns[::-1]

    def finish(self, calls: Calls) -> Committed | Discarded:
        """Wait for all clients, and then commit or discard the batch everywhere."""
        replies = {client: reply for client in self.clients if (reply := calls.wait(client)) is not None}
        answers = {client: reply.answers for client, reply in replies.items() if reply.answers is not None}
        is_prepared = len(answers) == len(self.clients)
        misses = self._misses(answers) if is_prepared else []
        if is_prepared and not misses:
            calls.commit(self.servers, self._batch_id)
            return Committed(answers)
        losses = {server: loss for reply in replies.values() for server, loss in reply.losses.items()}
        self._discard(calls, losses, replies.keys())
        has_failures = losses or len(replies) < len(self.clients)
        return Discarded("failover" if misses else "failure" if has_failures else "aborted", misses)

    def _misses(self, answers: Mapping[int, list[GetAnswer]]) -> list[int]:
        """Return the positions of the gets that missed, in ascending order."""
        if not (self._can_miss and any(Missing.DEPENDENCY.value in gets for gets in answers.values())):
            return []
        by_position = {position: answer for position, _, answer in self._results(answers)}
        return [position for position in self._can_miss if by_position[position] == Missing.DEPENDENCY.value]

    def _results(self, answers: Mapping[int, list[GetAnswer]]) -> Iterable[tuple[int, int, GetAnswer | None]]:
        """Yield each command's position, its server, and its answer if it is a get."""
        unread = {client: iter(gets) for client, gets in answers.items()}
        for client, server, _, values, positions in self._sub_batches:
            for position, value in zip(positions, values, strict=True):
                yield position, server, next(unread[client]) if value is None else None

    def _discard(self, calls: Calls, losses: Mapping[int, ServerLoss], answered: Collection[int]) -> None:
        """Remove the batch from all servers, including the failed ones, and from the clients that *answered*."""
        for server, loss in losses.items():
            calls.kill_server(server, loss)
        unconfirmed = calls.discard([server for server in self.servers if server not in losses], self._batch_id)
        for server in (*losses, *unconfirmed):
            calls.truncate(server, self._batch_id)
        for client in answered:
            calls.undo(client)

    def printed(self, committed: Committed) -> list[bytes]:
        """Return the output of the gets in script order."""
        answers = {client: iter(gets) for client, gets in committed.answers.items()}
        return [chunk for client, key in self._gets for chunk in answer_line(key, next(answers[client]))]

    def outcomes(self, committed: Committed) -> list[OperationSuccess]:
        """Return the outcome of each put and get, in script order."""
        outcomes: dict[int, OperationSuccess] = {
            position: Stored(server, self.timestamps[position]) if answer is None else outcome_of(answer, server)
            for position, server, answer in self._results(committed.answers)
        }
        return [outcomes[position] for position in range(self.size)]


def _pack(sub_batch: ClientCommands, turn: Turn, first_timestamp: int) -> WireSubBatch:
    payload = sub_batch.values, [first_timestamp + position for position in sub_batch.positions]
    return sub_batch.server, turn, msgpack.packb(sub_batch.keys), msgpack.packb(payload)
