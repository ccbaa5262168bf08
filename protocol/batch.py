"""Groups: several puts and gets that are under way at once, with the results of carrying them out one by one.

May live here: which commands may be in a group; what a server does with the parts of a group, what a session learns
from it, and what the master makes of answers, silence and losses. May not: sockets, threads, files or the time of day.
What a group needs from its surroundings is handed in. Therefore server.py, client.py, control/cluster.py and the
simulator (checking/simulator/master_calls.py) all run this code.

Theory of operation
-------------------
Carried out one after another, each command takes a call from the master to a client, and one from there to a server. So
the master has consecutive puts and gets that already wait on its standard input under way at once.

A *group* is a number of such commands, each with the timestamp that the master has issued for it: their timestamps
follow each other without a gap. The commands of one client are its *part*, and travel as columns (formats/messages.py). Each
client adds what it has seen, and sends its part to its only server, in one call. The server waits until it has the
parts of all its *members*, the clients that have a part there. Then it carries out all of them in the order of their
timestamps, which is that of the script, with one write to the log.

    master                clients                server
    | -- a part each ---> | -- the part -------> |   waits for the parts of all members,
    |                     |                      |   carries them out at once
    | <- answers -------- | <- answers, seen --- |
    | -- release ------------------------------> |   from here on exchanges go on

No user can observe a difference from carrying the commands out one after another, because

1. each server carries out its commands of a group in the order of the script, whichever clients they come from;
2. only clients with exactly one connection take part: a command that may fail over to another server runs alone;
3. from the arrival of the first part, a server neither starts, answers nor applies an exchange until the master
   releases the group: so no put reaches another server before that server has carried out the gets that precede this
   put in the script;
4. answers are printed in the order of the script, and only when the group is complete.

A server either carries out all its parts or *gives up* all of them: when a part has not arrived in time, when the
answers would be too large for one message, or when the log refuses the writes. The master then carries out those
commands one after another, in the order of the script, before it releases the group. **Each command keeps the timestamp
that it was issued with.** With a new timestamp, a put would stand over a later put of the script that another server of
the group has already stored.

When a client is lost, the master asks its server for the answers that this client was given. If the server has not
carried out the group by then, it gives the group up and refuses the parts that arrive later. When a server is lost, its
part of the group is undone. If the log of that server ends with the record of the group, the record is cut off: no user
has been told that those writes were kept, and because of rule 3 no other server has received them. Clients that were
answered by that server forget these answers.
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
from vector_clock import Version

BATCH_STEPS = 5000
BATCH_BYTES = 1 << 20
"""How many commands, and about how many bytes of keys and values, are under way at once at most."""

ANSWER_BYTES = 16 << 20
"""About how many bytes of values a server may answer to one group. A larger group is given up."""


def can_batch(connections: Sequence[int], is_running: Callable[[int], bool]) -> bool:
    """Whether the puts and gets of a client with these connections may be in a group.

    The client must have exactly one connection, to a running server. A client with several connections may fail over in
    the middle of its part, and its commands would then be spread over several servers.
    """
    return len(connections) == 1 and is_running(connections[0])


# -- the server's side -------------------------------------------------------------------------------------


Answers = tuple[bytes, bytes]
"""What a server answers to a session, both packed: the answers to its gets (`messages.answer_to_get`), and what it has
seen of the key after each of its operations."""


def pack_answers(operations: list[Operation], decision: Decision) -> dict[int, Answers]:
    """The answers to each session that takes part in these operations."""
    answers: dict[int, tuple[list[Any], list[Any]]] = {operation.session: ([], []) for operation in operations}
    for (_, value, _, _, session), answer, seen in zip(operations, decision.answers, decision.seen, strict=True):
        gets, learnt = answers[session]
        learnt.append(seen)
        if value is None:
            gets.append(answer_to_get(answer))
    return {session: (msgpack.packb(gets), msgpack.packb(learnt)) for session, (gets, learnt) in answers.items()}


def answer_to_one(answers: Answers) -> tuple[Any, Version | None]:
    """The answer to the only operation, if that was a get, and what the session has seen of the key afterwards."""
    gets, (seen,) = (msgpack.unpackb(column, use_list=False) for column in answers)
    return next(iter(gets), None), seen


class ServerBatch:
    """The parts of one group that fall to one server."""

    def __init__(self, number: int, members: int, answer_bytes: int) -> None:
        self.number = number
        self.parts: dict[int, list[Operation]] = {}
        """Session -> its operations, in the order in which the parts arrived."""
        self.closed = False
        """Whether the group has been carried out or given up. A closed group accepts no further part."""
        self._members = members
        self._answer_bytes = answer_bytes
        self._answers: dict[int, Answers] = {}

    def add(self, session: int, operations: list[Operation]) -> bool:
        """Accept the part of a session; returns whether the parts of all members have now arrived."""
        self.parts[session] = operations
        return len(self.parts) == self._members

    def carry_out(self, model: Model, execute: Callable[[list[Operation], int], Decision | None]) -> None:
        """Carry out all parts in the order of the script, or none of them if the answers would be too large.

        *execute* logs and applies operations, marks the log's record with the group's number, which is its second
        argument, and returns the decision. If the log refuses the writes, it does nothing and returns None.
        """
        operations = [operation for part in self.parts.values() for operation in part]
        if len(self.parts) > 1:
            operations.sort(key=attrgetter("timestamp"))
        decision = execute(operations, self.number) if self._fits(model, operations) else None
        if decision is not None:
            self._answers = pack_answers(operations, decision)
        self.closed = True

    def _fits(self, model: Model, operations: list[Operation]) -> bool:
        return model.answer_bytes(operations) <= self._answer_bytes

    def give_up(self) -> None:
        """Close the group without carrying it out. This has no effect if it has been carried out already."""
        self.closed = True

    def answers(self, session: int) -> Answers | None:
        """The answers to a session; None if nothing was carried out."""
        return self._answers.get(session)


class ServerBatches:
    """A server's side of all groups: the latest one, and whether exchanges are held because of it."""

    def __init__(self, holds: bool, answer_bytes: int = ANSWER_BYTES) -> None:
        """*holds*: whether a group holds exchanges; this must be false if nobody will call `release`.

        *answer_bytes*: a group whose answers contain more bytes than this is given up.
        """
        self.held = False
        """Whether exchanges have to wait until `release` is called."""
        self._holds = holds
        self._answer_bytes = answer_bytes
        self._latest = ServerBatch(0, 0, 0)  # there is none yet: numbers are above 0

    def of(self, number: int, members: int) -> ServerBatch | None:
        """The group with this *number*, for a part of it; None if that group is closed or is older than the latest.

        A number that is larger than that of the latest group begins a new group, with this many *members*.
        """
        if number > self._latest.number:
            self._latest = ServerBatch(number, members, self._answer_bytes)
            self.held = self._holds
        group = self._latest
        return group if group.number == number and not group.closed else None

    def answers(self, number: int, session: int) -> Answers | None:
        """The answers to a session in the group *number*, as `ServerBatch.answers` returns them.

        A group that has not been carried out is given up, also if none of its parts has arrived.
        """
        if number > self._latest.number:
            self._latest = ServerBatch(number, 0, 0)
        if number != self._latest.number:
            return None
        self._latest.give_up()
        return self._latest.answers(session)

    def release(self) -> None:
        """Let exchanges go on, since the group is complete at all servers."""
        self.held = False


# -- the client's side -------------------------------------------------------------------------------------


class SubBatch:
    """The part of a group that belongs to one session."""

    def __init__(self, session: Session, keys: bytes, rest: bytes) -> None:
        """*keys* and *rest*: the columns that come from the master. Only the keys are opened."""
        self._session = session
        self._keys: list[bytes] = msgpack.unpackb(keys)
        self._before = list(map(session.seen, self._keys))
        self.columns = Columns(keys, rest, msgpack.packb(self._before))

    def conclude(self, seen: bytes) -> None:
        """Take in what a server says that the session has seen."""
        self._session.saw(self._keys, msgpack.unpackb(seen, use_list=False))

    def undo(self) -> None:
        """Have the session forget what it has seen through this part."""
        self._session.saw(self._keys, self._before)


# -- the master's side -------------------------------------------------------------------------------------


class MemberAnswer(NamedTuple):
    """What a client says of its part of a group."""

    answers: list[Any] | None
    """Those to its gets. None if the server has given the group up, or was lost."""
    server_loss: str | None
    """How the client lost its server: "died", "silent", or a description of the failure. None if it was not lost."""


class Undone(NamedTuple):
    """A command of a group that has not been carried out, and has to be carried out by itself."""

    timestamp: int
    """The timestamp that the command was issued with, which it keeps."""


class Calls(Protocol):
    """What a group needs from the master: calls to other processes. Servers and clients are named by their ids."""

    def send(self, client: int, number: int, members: int, keys: bytes, rest: bytes) -> None:
        """Send a client its part of the group *number*. Does not wait for the answer.

        *members*: how many clients have a part at the same server. *keys* and *rest*: see `messages.Columns`.
        """

    def wait(self, client: int) -> MemberAnswer | None:
        """Wait for what a client says of its part; None if the client is dead or does not answer in time."""

    def kill_client(self, client: int) -> None:
        """Make sure that a client is dead."""

    def answers_of(self, server: int, number: int, client: int) -> list[Any] | None:
        """The answers to a client's gets, as its server has them (`ServerBatches.answers`). None also if it is lost."""

    def is_running(self, server: int) -> bool:
        """Whether a server has not been lost."""

    def roll_back(self, server: int, loss: str, number: int) -> None:
        """Make sure that a server is dead and that its log does not end with the record of the group *number*."""

    def undo(self, client: int) -> None:
        """Have a client forget its part (`SubBatch.undo`)."""


class GatheredSubBatch(NamedTuple):
    """A client's part of a group, as the master gathers it: in columns, one entry for each command."""

    keys: list[bytes]
    values: list[bytes | None]
    """None for a get."""
    places: list[int]
    """The position of each command in the group."""


class Batch:
    """The master's side of a group. `add` gathers its commands; then it is started, and finished.

    Its methods block as long as those of the `Calls` that they are given.
    """

    def __init__(self, servers_of: Callable[[int], Sequence[int]] = lambda _: ()) -> None:
        """*servers_of* returns a client's running servers in order, or none if the client must not be batched."""
        self._servers_of = servers_of
        self._server_counts: dict[int, int] = {}  # client -> the number of its running servers
        self._may_fail_over = False
        self.parts: dict[int, GatheredSubBatch] = {}
        """By client."""
        self.size = 0
        """How many commands it has."""
        self.bytes = 0
        """Those of its keys and values."""
        self.members: dict[int, list[int]] = {}
        """Server -> the clients that have a part there."""
        self._gets: list[tuple[int, bytes]] = []  # client and key of each get, in the order of the script
        self._number = 0
        self._first = 0  # the timestamp of the first command; those of the others follow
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
        """Add a put of a client, or a get where *value* is None."""
        part = self.parts.get(client)
        if part is None:
            part = self.parts[client] = GatheredSubBatch([], [], [])
            self._may_fail_over |= len(self._servers_of(client)) > 1
        part.keys.append(key)
        part.values.append(value)
        part.places.append(self.size)
        self.size += 1
        self.bytes += len(key)
        if value is None:
            self._gets.append((client, key))
        else:
            self.bytes += len(value)

    def start(self, calls: Calls, number: int, first: int, server_of: Mapping[int, int]) -> None:
        """Send each client its part.

        *number* must be larger than the numbers of all earlier groups. *first*: the timestamp of the first command;
        those of the others follow it. *server_of*: client -> its only server.
        """
        self._number, self._first, self._server_of = number, first, server_of
        for client in self.parts:
            self.members.setdefault(server_of[client], []).append(client)
        for clients in self.members.values():
            for client in clients:
                part = self.parts[client]
                rest = part.values, [first + place for place in part.places]
                calls.send(client, number, len(clients), msgpack.packb(part.keys), msgpack.packb(rest))

    def finish(self, calls: Calls) -> dict[int, list[Any]]:
        """Wait until the group has ended; returns the answers to the gets of each client.

        The commands of a client that has no answers are undone: they must be carried out one after another, in the
        order of the script and with the timestamps that they were issued with, before the group is released.
        """
        answered, dead, lost = self._collect(calls)
        for client in dead:
            calls.kill_client(client)
            self._ask_server_of(client, calls, answered, lost)
        for server, loss in lost.items():
            calls.roll_back(server, loss, self._number)
            for client in self.members[server]:
                if answered.pop(client, None) is not None and client not in dead:
                    calls.undo(client)
        return answered

    def printed(self, answered: Mapping[int, list[Any]]) -> list[bytes]:
        """What the gets print, where every client was answered."""
        answers = {client: iter(found) for client, found in answered.items()}
        return [piece for client, key in self._gets for piece in answer_line(key, next(answers[client]))]

    def outcomes(self, answered: Mapping[int, list[Any]]) -> list[OperationOutcome | Undone]:
        """What has become of each command, in the order of the script."""
        outcomes: list[OperationOutcome | Undone] = [Undone(self._first + place) for place in range(self.size)]
        for client, found in answered.items():
            server, answers = self._server_of[client], iter(found)
            _, values, places = self.parts[client]
            for place, value in zip(places, values, strict=True):
                stored = Stored(server, self._first + place)
                outcomes[place] = stored if value is not None else outcome_of(next(answers), server)
        return outcomes

    def _collect(self, calls: Calls) -> tuple[dict[int, list[Any]], list[int], dict[int, str]]:
        """Wait for all clients: (client -> its answers, clients that are dead or silent, server -> how it was lost)."""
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

    def _ask_server_of(self, client: int, calls: Calls, answered: dict[int, list[Any]], lost: dict[int, str]) -> None:
        """Find out the answers that a lost client was given, unless its server is lost as well."""
        server = self._server_of[client]
        if server in lost:
            return
        answers = calls.answers_of(server, self._number, client)
        if answers is not None:
            answered[client] = answers
        elif not calls.is_running(server):
            lost[server] = "died"
