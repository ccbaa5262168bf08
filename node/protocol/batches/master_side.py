"""The master's side of a batch: it divides the commands into sub-batches, and decides to commit or to discard."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Literal, NamedTuple, Protocol

import msgpack

from base.formats.messages import GetAnswer, Missing, OperationSuccess, ServerLoss, Stored, outcome_of
from base.formats.output import answer_line
from node.protocol.batches.messages import END, Turn, WireSubBatch


class ClientAnswer(NamedTuple):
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


class BatchCalls(Protocol):
    """The remote calls that the master makes for a batch. Servers and clients are given by id."""

    def send(self, client: int, batch_id: int, sub_batches: tuple[WireSubBatch, ...], /) -> None:
        """Send a client its sub-batches, in script order, without waiting for the reply."""

    def wait(self, client: int, /) -> ClientAnswer | None:
        """Wait for a client's reply. Return None, after killing the client, if it is dead or times out."""

    def commit(self, servers: Collection[int], batch_id: int, /) -> None:
        """Make these servers commit the batch, and kill those that don't confirm it."""

    def discard(self, servers: Collection[int], batch_id: int, /) -> Collection[int]:
        """Make these servers discard the batch. Kill and return those that don't confirm it."""

    def kill_server(self, server: int, loss: ServerLoss, /) -> None:
        """Kill a server that a client has reported as failed (see `ClientAnswer.losses`)."""

    def truncate(self, server: int, batch_id: int, /) -> None:
        """Remove the batch's record, if there is one, from a dead server's log: now, or else at its next start."""

    def skip_dots(self, servers: Collection[int], count: int, /) -> None:
        """Make these servers leave their next *count* dots unused, and kill those that don't confirm it."""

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

    Its methods block only in the `BatchCalls` that they are given.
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
        self._can_miss: list[int] = []  # the positions of the gets whose clients have another server to ask
        self._batch_id = 0

    @property
    def clients(self) -> Collection[int]:
        """The clients that have commands."""
        return self._latest.keys()

    @property
    def has_moves(self) -> bool:
        """Whether a client has more than one sub-batch, and so carries its clock from one server to another."""
        return len(self._sub_batches) > len(self._latest)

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

    def start(self, calls: BatchCalls, batch_id: int, first_timestamp: int) -> None:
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
        """Return the turn of each sub-batch. It lets its server decide up to where that server's next sub-batch starts.

        Without moves, no client needs an early reply. All turns but a server's last then end at 0, so it decides once.
        """
        counts = Counter(sub_batch.server for sub_batch in self._sub_batches)
        until = dict.fromkeys(self.servers, END)
        turns: list[Turn] = []
        for _, server, _, _, positions in reversed(self._sub_batches):
            counts[server] -= 1
            turns.append((counts[server], until[server]))
            until[server] = self.timestamps[positions[0]] if self.has_moves else 0
        return turns[::-1]

    def finish(self, calls: BatchCalls) -> Committed | Discarded:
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

    def _discard(self, calls: BatchCalls, losses: Mapping[int, ServerLoss], answered: Collection[int]) -> None:
        """Remove the batch from all servers, including the failed ones, and from the clients that *answered*."""
        for server, loss in losses.items():
            calls.kill_server(server, loss)
        unconfirmed = calls.discard([server for server in self.servers if server not in losses], self._batch_id)
        dead = [*losses, *unconfirmed]
        for server in dead:
            calls.truncate(server, self._batch_id)
        if dead and self.has_moves:
            calls.skip_dots(self.servers.difference(dead), self.size)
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
