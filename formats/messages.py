"""Typed values, and how they travel: commands, operations, answers, outcomes, and stores.

May live here: the values that processes send each other, how they are packed, and the check that what comes in has the
shape it should have. May not: what a replica, a session or a group does with them, and who
asks for them; sockets, threads, files.

Theory of operation
-------------------
A put or a get appears in several forms on its way from the master to a replica and back:

    master                 client                 server                replica
    | -- Command --------> |                      |                     |
    | -- columns --------> | -- columns --------> | -- Operation -----> |
    | <- answers to gets - | <- answers, seen --- | <- Write, Missing - |

A *command* is a line of the script. Many puts and gets travel together, as *columns*: their keys, their values (None
for a get), their timestamps, and what the session has seen of each key (`Columns`). Each process opens only what it
needs. An *operation* is one row of them. Only gets are answered; and the server says what the session has seen
afterwards. The *outcome* is what has come of the command in the end, after the client has gone on to other servers
where it had to.

The store that printStore prints travels to the master in *pieces*, so that the size of a message does not grow with
the store.

A malformed message must be refused before any part of it is used. Otherwise half of it might be applied, or it might
enter a log that nobody can read afterwards, or leave a value in a replica that stops a thread much later. So each
message is checked as a whole where it comes in, against the type hints that tell a reader its shape.

msgpack and RPyC carry plain values only: numbers, strings, bytes, and lists or tuples of them. The *flat* form of a
value here is such a plain value; it stands in traces, so it stays readable in later versions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum
from typing import Any, NamedTuple

import msgpack

from formats.limits import MAX_KEY, MAX_VALUE
from formats.validation import (
    check_bytes,
    check_numbers,
    check_versions,
)
from vector_clock import Version

WRITE_OVERHEAD_BYTES = 64
"""About what a write takes in the log in addition to its key and value."""

STORE_CHUNK_BYTES = 4 << 20
"""About how many bytes of keys and values one piece holds."""


# -- commands, operations and writes -----------------------------------------------------------------------


class Command(NamedTuple):
    """One parsed line of a script. *ids* are in the order of the line; *key* and *value* are empty if it has none."""

    name: str
    ids: tuple[int, ...] = ()
    key: bytes = b""
    value: bytes = b""

    @property
    def line(self) -> bytes:
        """A line with the same meaning."""
        words = [self.name.encode(), *(b"%d" % ident for ident in self.ids), self.key, self.value]
        return b" ".join(word for word in words if word)


class Write(NamedTuple):
    """A value under a key, and its version: the same in a store, in the log and in a message (see vector_clock.py)."""

    key: bytes
    value: bytes
    timestamp: int
    server: int
    incarnation: int
    counter: int
    past: tuple[int, ...]

    @property
    def version(self) -> Version:
        """What is compared with the versions of other writes to the key: all but the key and the value."""
        return Version._make(self[2:])

    @property
    def size(self) -> int:
        """About how many bytes the write takes in the log."""
        return len(self.key) + len(self.value) + WRITE_OVERHEAD_BYTES


class Operation(NamedTuple):
    """One put (*value* is bytes) or get (*value* is None) of a session, and what the session has seen of the key.

    *seen* does not include the other operations that are carried out together with this one. *session* distinguishes
    the sessions whose operations are carried out together.
    """

    key: bytes
    value: bytes | None
    timestamp: int
    seen: Version | None
    session: int = 0


class Missing(Enum):
    """Why a get returns no value."""

    KEY = "ERR_KEY"
    """The replica has no value for the key, and the session has not seen one."""
    DEPENDENCY = "ERR_DEP"
    """The replica is behind: its value is older than what the session has seen, or it has none yet."""


# -- puts and gets on their way ----------------------------------------------------------------------------


class Columns(NamedTuple):
    """Puts and gets of one session, packed column by column."""

    keys: bytes
    """`[key, …]`."""
    rest: bytes
    """`[[value or nil for a get, …], [timestamp, …]]`."""
    seen: bytes
    """What the session has seen of each key: `[version or nil, …]`."""

    def operations(self, session: int = 0) -> list[Operation]:
        """The rows of these columns. Raises ValueError or TypeError unless all of them are operations."""
        keys, (values, timestamps), seen = [msgpack.unpackb(column, use_list=False) for column in self]
        if not {type(keys), type(values), type(timestamps), type(seen)} == {tuple} or not keys:
            raise ValueError("not columns")
        check_bytes(keys, MAX_KEY)
        check_bytes([value for value in values if value is not None], MAX_VALUE)
        check_numbers(timestamps)
        check_versions([version for version in seen if version is not None])
        seen = [version and Version._make(version) for version in seen]
        return list(map(Operation._make, zip(keys, values, timestamps, seen, [session] * len(keys), strict=True)))


def pack_columns(operations: Sequence[Operation]) -> Columns:
    """The columns that hold these operations, at least one."""
    keys, values, timestamps, seen, _ = zip(*operations, strict=True)
    return Columns(*map(msgpack.packb, (keys, (values, timestamps), seen)))


def answer_to_get(found: Write | Missing) -> Any:
    """What travels as the answer to a get: `[value, timestamp]`, or the name of the reason why there is no value."""
    return found.value if isinstance(found, Missing) else (found.value, found.timestamp)


# -- what comes of a command -------------------------------------------------------------------------------
# Compare these by type first: as tuples, outcomes of different types with equal fields are equal.


class Stored(NamedTuple):
    """*server* has acknowledged the put, whose write has this timestamp."""

    server: int
    timestamp: int


class Value(NamedTuple):
    """*server* has answered the get with this value; *timestamp* is that of the write which the value comes from."""

    value: bytes
    server: int
    timestamp: int


class NoValue(NamedTuple):
    """*server* satisfies the session, and has no value for the key (ERR_KEY)."""

    server: int


class Unsatisfied(NamedTuple):
    """Every server that answered is behind what the session has seen of the key (ERR_DEP)."""

    server: int | None = None
    """The only server that was asked, in a group; None otherwise."""


class Refusal(NamedTuple):
    """A server could not carry out the operation, for instance because its disk is full, and has not done it."""

    why: str


class UncertainPut(NamedTuple):
    """The put may have been carried out by a server that was lost, and its value may appear later."""

    timestamp: int


class Unusable(NamedTuple):
    """The client has no server that can be reached, and nothing has been done."""


class PrintedStore(NamedTuple):
    """The store of a server as printStore prints it, in pieces."""

    pieces: list[bytes]


class Store(NamedTuple):
    """The store of a server, with the timestamps that a history needs: (key, value, timestamp) for each key."""

    server: int
    entries: list[tuple[bytes, bytes, int]]


class Done(NamedTuple):
    """A command has done what it should, and there is nothing more to say."""


OperationOutcome = Stored | Value | NoValue | Unsatisfied | Refusal | UncertainPut | Unusable
"""What has come of a put or get. These travel from the client to the master."""

Outcome = OperationOutcome | PrintedStore | Store | Done
"""What has come of any command."""

_TYPES: dict[str, Callable[..., OperationOutcome]] = {
    "stored": Stored,
    "value": Value,
    "ERR_KEY": NoValue,
    "ERR_DEP": Unsatisfied,
    "refused": Refusal,
    "uncertain": UncertainPut,
    "unusable": Unusable,
}
_NAMES = {kind: name for name, kind in _TYPES.items()}


def outcome_of(answer: Any, server: int) -> OperationOutcome:
    """The outcome of a get that a server has answered so (`answer_to_get`)."""
    if isinstance(answer, str):
        return NoValue(server) if answer == Missing.KEY.value else Unsatisfied(server)
    value, timestamp = answer
    return Value(value, server, timestamp)


def outcome_to_wire(outcome: OperationOutcome) -> tuple[Any, ...]:
    """An outcome as plain values: its name and its fields, for instance `("stored", server, timestamp)`."""
    if type(outcome) is Unsatisfied and outcome.server is None:
        return (Missing.DEPENDENCY.value,)
    return (_NAMES[type(outcome)], *outcome)


def outcome_from_wire(flat: list[Any]) -> OperationOutcome:
    """The inverse of `outcome_to_wire`."""
    return _TYPES[flat[0]](*flat[1:])


# -- a store in pieces -------------------------------------------------------------------------------------


def dated_chunks(writes: Iterable[Write]) -> Iterator[bytes]:
    """These writes with their timestamps, in pieces. Each piece is a packed list `[[key, value, timestamp], …]`."""
    for piece in in_chunks(writes):
        yield msgpack.packb([write[:3] for write in piece])


def brief_chunks(writes: Iterable[Write], longest: int) -> Iterator[bytes]:
    """These writes with values cut to *longest* bytes: packed lists `[[key, value, timestamp, whole size], …]`."""
    for piece in in_chunks(writes):
        yield msgpack.packb(
            [(write.key, write.value[:longest], write.timestamp, len(write.value), write.version) for write in piece]
        )


def in_chunks(writes: Iterable[Write]) -> Iterator[list[Write]]:
    """These writes in lists, none of which is much larger than `STORE_CHUNK_BYTES`, but for a large value."""
    piece: list[Write] = []
    size = 0
    for write in writes:
        piece.append(write)
        size += write.size
        if size >= STORE_CHUNK_BYTES:
            yield piece
            piece, size = [], 0
    if piece:
        yield piece
