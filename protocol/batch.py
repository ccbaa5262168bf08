"""Batches: many puts and gets in flight at once, with the same results as running them one at a time.

This module has the server's, the client's and the master's side. It does no I/O, so the simulator runs the same code.

Theory of operation
-------------------
On its own, a command costs two round trips: master to client, and client to server. The master therefore sends
consecutive puts and gets together if they are already waiting on its standard input.

The commands of a *batch* get consecutive timestamps. Those of one client form its *sub-batch*, which travels as columns
(formats/messages.py). The client adds the versions that it has seen and sends the sub-batch to its first running
server. That server waits for the sub-batches of all its *members*, the clients that use it in this batch. It then
executes them in timestamp order, which is script order, with a single append to its log.

    master                clients                server
    | -- sub-batches ---> | -- sub-batch ------> |   waits for all members,
    |                     |                      |   then executes everything at once
    | <- answers -------- | <- answers, seen --- |
    | -- release ------------------------------> |   resumes exchanges

Four rules make a batch indistinguishable from serial execution:

1. Each server executes its commands in script order, whichever clients they come from.
2. No get can observe a fail-over. A client with several running servers contributes only puts, and after such a put the
   batch accepts no more gets.
3. A server pauses all exchanges from its first sub-batch until the master releases the batch. So gossip cannot carry a
   put to a server that has yet to execute an earlier get.
4. Answers are printed in script order, once the whole batch is complete.

Failures
--------
A server executes all its sub-batches or none. It *aborts* if one does not arrive in time, if the answers would be too
large for a message, or if logging fails. The master then retries those commands one by one, in script order, before it
releases the batch. **A retried command keeps its timestamp.** With a new one, a put would supersede a later put that
another server has already stored.

If a client fails, the master fetches its answers from its server. A server that has not executed the batch by then
aborts it, and rejects late sub-batches.

If a server fails, its share is *rolled back* and retried. The batch's record is truncated from its log, and its clients
forget their answers. This is safe because nothing has been reported to the user and, by rule 3, no other server has
received the writes.

A retried put may fail over to a server that has already executed later puts. Last-writer-wins gives the same store in
either order, and by rule 2 no get sees the difference. But a replica must assign its dots in timestamp order, or vector
clocks would contradict timestamps, so that server starts a new incarnation (see `Peer.execute`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Any, NamedTuple, Protocol

import msgpack

from formats.messages import Columns, Operation, OperationOutcome, Stored, answer_to_get, outcome_of
from formats.output import answer_line
from model import Decision, Model
from protocol.session import Session

BATCH_COMMANDS = 5000
"""The maximum number of commands in a batch."""
BATCH_BYTES = 1 << 20
"""The approximate maximum size of the keys and values in a batch."""

ANSWER_BYTES = 16 << 20
"""The approximate maximum size of the values that one server returns for a batch. Above it, the server aborts."""


# -- the server's side -------------------------------------------------------------------------------------


Answers = tuple[bytes, bytes]
"""A server's reply to a session, as two packed lists: the answers to its gets, and a token for each operation."""


def pack_answers(operations: list[Operation], decision: Decision) -> dict[int, Answers]:
    """Split a decision into the replies to each session."""
    answers: dict[int, tuple[list[Any], list[Any]]] = {operation.session: ([], []) for operation in operations}
    for (_, value, _, _, session), answer, seen in zip(operations, decision.answers, decision.seen, strict=True):
        gets, tokens = answers[session]
        tokens.append(seen)
        if value is None:
            gets.append(answer_to_get(answer))
    return {session: (msgpack.packb(gets), msgpack.packb(tokens)) for session, (gets, tokens) in answers.items()}


class ServerBatch:
    """One server's share of a batch."""

    def __init__(self, batch_id: int, members: int, answer_bytes: int) -> None:
        self.batch_id = batch_id
        self.sub_batches: dict[int, list[Operation]] = {}
        """Session -> its operations, in order of arrival."""
        self.closed = False
        """Whether the batch has been executed or aborted. A closed batch accepts no more sub-batches."""
        self._members = members
        self._answer_bytes = answer_bytes
        self._answers: dict[int, Answers] = {}

    def add(self, session: int, operations: list[Operation]) -> bool:
        """Add a session's sub-batch. Return whether all members have now sent theirs."""
        self.sub_batches[session] = operations
        return len(self.sub_batches) == self._members

    def execute(self, model: Model, apply: Callable[[list[Operation], int], Decision | None]) -> None:
        """Execute all sub-batches in script order, or none if the answers would be too large.

        *apply* receives the operations and the batch id. It must log and commit them and return the decision, or return
        None without changing anything if logging fails.
        """
        operations = [operation for sub_batch in self.sub_batches.values() for operation in sub_batch]
        if len(self.sub_batches) > 1:
            operations.sort(key=attrgetter("timestamp"))
        decision = apply(operations, self.batch_id) if self._fits(model, operations) else None
        if decision is not None:
            self._answers = pack_answers(operations, decision)
        self.closed = True

    def _fits(self, model: Model, operations: list[Operation]) -> bool:
        return model.answer_bytes(operations) <= self._answer_bytes

    def abort(self) -> None:
        """Close the batch without executing it. Do nothing if it has already been executed."""
        self.closed = True

    def answers(self, session: int) -> Answers | None:
        """Return the reply to a session, or None if the batch was not executed."""
        return self._answers.get(session)


class ServerBatches:
    """A server's latest batch, and whether it has paused exchanges."""

    def __init__(self, pauses_exchanges: bool, answer_bytes: int = ANSWER_BYTES) -> None:
        """Start without a batch. *pauses_exchanges* must be false if the master will not call `release`.

        A batch whose answers exceed *answer_bytes* is aborted.
        """
        self.exchanges_paused = False
        """Whether exchanges must wait for `release`."""
        self._pauses_exchanges = pauses_exchanges
        self._answer_bytes = answer_bytes
        self._latest = ServerBatch(0, 0, 0)  # a placeholder: real ids are above 0

    def open(self, batch_id: int, members: int) -> ServerBatch | None:
        """Return the batch for an arriving sub-batch, or None if that batch is closed or outdated.

        An id above the latest starts a new batch, which expects *members* sub-batches.
        """
        if batch_id > self._latest.batch_id:
            self._latest = ServerBatch(batch_id, members, self._answer_bytes)
            self.exchanges_paused = self._pauses_exchanges
        batch = self._latest
        return batch if batch.batch_id == batch_id and not batch.closed else None

    def answers(self, batch_id: int, session: int) -> Answers | None:
        """Return the reply to a session whose client has failed, or None if the batch was not executed.

        A batch that is still incomplete is aborted, even if none of its sub-batches has arrived.
        """
        if batch_id > self._latest.batch_id:
            self._latest = ServerBatch(batch_id, 0, 0)
        if batch_id != self._latest.batch_id:
            return None
        self._latest.abort()
        return self._latest.answers(session)

    def release(self) -> None:
        """Resume exchanges, because the batch has completed on all servers."""
        self.exchanges_paused = False


# -- the client's side -------------------------------------------------------------------------------------


class SubBatch:
    """One session's share of a batch."""

    def __init__(self, session: Session, keys: bytes, payload: bytes) -> None:
        """Add the session's tokens to the columns from the master. Only the keys are unpacked."""
        self._session = session
        self._keys: list[bytes] = msgpack.unpackb(keys)
        self._before = session.tokens(self._keys)
        self.columns = Columns(keys, payload, msgpack.packb(self._before))

    def commit(self, seen: bytes) -> None:
        """Store the tokens from the server's reply in the session."""
        self._session.remember(self._keys, msgpack.unpackb(seen, use_list=False))

    def undo(self) -> None:
        """Restore the session to its state before the batch."""
        self._session.remember(self._keys, self._before)


# -- the master's side -------------------------------------------------------------------------------------


class MemberAnswer(NamedTuple):
    """A client's reply to the master for its sub-batch."""

    answers: list[Any] | None
    """The answers to its gets, or None if the server aborted the batch or failed."""
    server_loss: str | None
    """How the server failed, if it did: "died", "silent" (timed out) or an error message."""


class Retry(NamedTuple):
    """A command that its batch did not execute. The master must retry it alone."""

    timestamp: int
    """The original timestamp, which the retry must use."""


class Calls(Protocol):
    """The remote calls that the master makes for a batch. Servers and clients are given by id."""

    def send(self, client: int, batch_id: int, members: int, keys: bytes, payload: bytes, /) -> None:
        """Send a client its sub-batch without waiting for the reply.

        *members* is the number of clients that share its server. For *keys* and *payload*, see `messages.Columns`.
        """

    def wait(self, client: int) -> MemberAnswer | None:
        """Wait for a client's reply. Return None if the client is dead or times out."""

    def kill_client(self, client: int) -> None:
        """Make sure that a client is dead."""

    def answers_of(self, server: int, batch_id: int, client: int, /) -> list[Any] | None:
        """Fetch the answers to a client's gets from its server. Return None if the server aborted or failed."""

    def is_running(self, server: int) -> bool:
        """Return whether a server is still considered alive."""

    def roll_back(self, server: int, loss: str, batch_id: int, /) -> None:
        """Make sure that a server is dead, and remove the batch's record from the end of its log."""

    def undo(self, client: int) -> None:
        """Make a client forget its sub-batch (see `SubBatch.undo`)."""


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

    def __init__(self, servers_of: Callable[[int], Sequence[int]] = lambda _: ()) -> None:
        """Create an empty batch.

        *servers_of* returns a client's running servers in order, or none if the client's commands must run alone.
        """
        self._servers_of = servers_of
        self._server_counts: dict[int, int] = {}  # client -> the number of its running servers
        self._may_fail_over = False
        self.sub_batches: dict[int, ClientCommands] = {}
        """By client."""
        self.size = 0
        """The number of commands."""
        self.bytes = 0
        """The total size of the keys and values."""
        self.members: dict[int, list[int]] = {}
        """Server -> the clients that send their sub-batches to it."""
        self._gets: list[tuple[int, bytes]] = []  # (client, key) of each get, in script order
        self._batch_id = 0
        self._first_timestamp = 0
        self._server_of: Mapping[int, int] = {}

    def accepts(self, client: int, is_get: bool) -> bool:
        """Return whether a put or get of this client may be added next (rule 2 above)."""
        servers = self._server_counts.get(client)
        if servers is None:
            servers = self._server_counts[client] = len(self._servers_of(client))
        if is_get:
            return servers == 1 and not self._may_fail_over
        return servers > 0

    def add(self, client: int, key: bytes, value: bytes | None) -> None:
        """Add a put, or a get if *value* is None."""
        sub_batch = self.sub_batches.get(client)
        if sub_batch is None:
            sub_batch = self.sub_batches[client] = ClientCommands([], [], [])
            self._may_fail_over |= len(self._servers_of(client)) > 1
        sub_batch.keys.append(key)
        sub_batch.values.append(value)
        sub_batch.positions.append(self.size)
        self.size += 1
        self.bytes += len(key)
        if value is None:
            self._gets.append((client, key))
        else:
            self.bytes += len(value)

    def start(self, calls: Calls, batch_id: int, first_timestamp: int, server_of: Mapping[int, int]) -> None:
        """Send each client its sub-batch.

        *batch_id* must exceed all earlier ids. The commands get consecutive timestamps from *first_timestamp*.
        *server_of* maps each client to its first running server.
        """
        self._batch_id, self._first_timestamp, self._server_of = batch_id, first_timestamp, server_of
        for client in self.sub_batches:
            self.members.setdefault(server_of[client], []).append(client)
        for clients in self.members.values():
            for client in clients:
                sub_batch = self.sub_batches[client]
                payload = sub_batch.values, [first_timestamp + position for position in sub_batch.positions]
                calls.send(client, batch_id, len(clients), msgpack.packb(sub_batch.keys), msgpack.packb(payload))

    def finish(self, calls: Calls) -> dict[int, list[Any]]:
        """Wait for the batch to end, and return the answers to each client's gets.

        If a client is missing from the result, its commands were not executed. Before releasing the batch, the caller
        must retry them one by one, in script order and with their original timestamps.
        """
        answered, dead, lost = self._collect(calls)
        for client in dead:
            calls.kill_client(client)
            self._recover_answers(client, calls, answered, lost)
        for server, loss in lost.items():
            calls.roll_back(server, loss, self._batch_id)
            for client in self.members[server]:
                if answered.pop(client, None) is not None and client not in dead:
                    calls.undo(client)
        return answered

    def printed(self, answered: Mapping[int, list[Any]]) -> list[bytes]:
        """Return the output of the gets in script order. Every client must be in *answered*."""
        answers = {client: iter(gets) for client, gets in answered.items()}
        return [chunk for client, key in self._gets for chunk in answer_line(key, next(answers[client]))]

    def outcomes(self, answered: Mapping[int, list[Any]]) -> list[OperationOutcome | Retry]:
        """Return the outcome of each command, in script order."""
        outcomes: list[OperationOutcome | Retry] = [
            Retry(self._first_timestamp + position) for position in range(self.size)
        ]
        for client, gets in answered.items():
            server, answers = self._server_of[client], iter(gets)
            _, values, positions = self.sub_batches[client]
            for position, value in zip(positions, values, strict=True):
                stored = Stored(server, self._first_timestamp + position)
                outcomes[position] = stored if value is not None else outcome_of(next(answers), server)
        return outcomes

    def _collect(self, calls: Calls) -> tuple[dict[int, list[Any]], list[int], dict[int, str]]:
        """Wait for all clients. Return their answers, the failed clients, and the failed servers with the cause."""
        answered: dict[int, list[Any]] = {}
        dead: list[int] = []
        lost: dict[int, str] = {}
        for server, clients in self.members.items():
            for client in clients:
                answer = calls.wait(client)
                if answer is None:
                    dead.append(client)
                    continue
                if answer.server_loss is not None:
                    lost[server] = answer.server_loss
                if answer.answers is not None:
                    answered[client] = answer.answers
        return answered, dead, lost

    def _recover_answers(self, client: int, calls: Calls, answered: dict[int, list[Any]], lost: dict[int, str]) -> None:
        """Fetch a failed client's answers from its server, unless the server has failed too."""
        server = self._server_of[client]
        if server in lost:
            return
        answers = calls.answers_of(server, self._batch_id, client)
        if answers is not None:
            answered[client] = answers
        elif not calls.is_running(server):
            lost[server] = "died"
