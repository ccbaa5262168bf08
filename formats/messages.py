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
from itertools import chain
from operator import call
from types import NoneType, UnionType
from typing import Any, Literal, NamedTuple, Union, get_args, get_origin

import msgpack

from formats.limits import MAX_KEY, MAX_VALUE
from vector_clock import Version

WRITE_OVERHEAD_BYTES = 64
"""About what a write takes in the log in addition to its key and value."""

PIECE_BYTES = 4 << 20
"""About how many bytes of keys and values one piece holds."""

LARGEST_NUMBER = (1 << 63) - 1
"""The largest id, counter or timestamp."""

LARGEST_SECONDS = 1e6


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
        return self[2:]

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


def flat_outcome(outcome: OperationOutcome) -> tuple[Any, ...]:
    """An outcome as plain values: its name and its fields, for instance `("stored", server, timestamp)`."""
    if type(outcome) is Unsatisfied and outcome.server is None:
        return (Missing.DEPENDENCY.value,)
    return (_NAMES[type(outcome)], *outcome)


def outcome_from_flat(flat: list[Any]) -> OperationOutcome:
    """The inverse of `flat_outcome`."""
    return _TYPES[flat[0]](*flat[1:])


# -- a store in pieces -------------------------------------------------------------------------------------


def dated_pieces(writes: Iterable[Write]) -> Iterator[bytes]:
    """These writes with their timestamps, in pieces. Each piece is a packed list `[[key, value, timestamp], …]`."""
    for piece in in_pieces(writes):
        yield msgpack.packb([write[:3] for write in piece])


def brief_pieces(writes: Iterable[Write], longest: int) -> Iterator[bytes]:
    """These writes with values cut to *longest* bytes: packed lists `[[key, value, timestamp, whole size], …]`."""
    for piece in in_pieces(writes):
        yield msgpack.packb([[key, value[:longest], stamp, len(value)] for key, value, stamp, *_ in piece])


def in_pieces(writes: Iterable[Write]) -> Iterator[list[Write]]:
    """These writes in lists, none of which is much larger than `PIECE_BYTES`, but for a large value."""
    piece: list[Write] = []
    size = 0
    for write in writes:
        piece.append(write)
        size += write.size
        if size >= PIECE_BYTES:
            yield piece
            piece, size = [], 0
    if piece:
        yield piece


# -- checks of what comes in -------------------------------------------------------------------------------

Check = Callable[[Any], bool]
"""Whether a plain value has the expected shape."""


def checker(hint: Any) -> Check:
    """A function that says whether a plain value has the shape that the type *hint* describes.

    int stands for a number from 0 to 2**63 - 1, as all ids, counters and timestamps are; float for seconds, which may
    be any number from 0 to a million. The other simple hints are bool, str, bytes, None and Literal["…"]. They may be
    combined, in any depth, by list[…], tuple[…, ...], tuple[…, …] of a fixed length, dict[…, …] and … | ….
    Lists and tuples are not distinguished: msgpack knows only lists, and RPyC passes only tuples by value.
    """
    if hint is int:
        return lambda value: type(value) is int and 0 <= value <= LARGEST_NUMBER
    if hint is float:
        return lambda value: type(value) in (int, float) and 0 <= value <= LARGEST_SECONDS
    if hint in (bool, str, bytes, NoneType):
        return lambda value: type(value) is hint
    if hint is None:
        return lambda value: value is None
    origin, parts = get_origin(hint), get_args(hint)
    if origin is Literal:
        return lambda value: type(value) is str and value in parts
    checks = [checker(part) for part in parts if part is not ...]
    if origin in (Union, UnionType):
        return lambda value: any(check(value) for check in checks)
    if origin is dict:
        key, item = checks
        return lambda value: type(value) is dict and all(map(key, value)) and all(map(item, value.values()))
    if origin is list or ... in parts:
        are_all = _column_checker(parts[0])
        return lambda value: type(value) in (list, tuple) and (not value or are_all(value))
    if origin is tuple:
        count = len(checks)
        return lambda value: type(value) in (list, tuple) and len(value) == count and all(map(call, checks, value))
    raise TypeError(f"nothing is known of {hint}")


def _column_checker(hint: Any) -> Callable[[Sequence[Any]], bool]:
    """As `checker`, for many values at once, of which there is at least one: much faster for numbers and tables."""
    if hint is int:
        return lambda column: {*map(type, column)} == {int} and min(column) >= 0 and max(column) <= LARGEST_NUMBER
    if hint in (bool, str, bytes):
        return lambda column: {*map(type, column)} == {hint}
    parts = get_args(hint)
    if get_origin(hint) is tuple and ... not in parts:
        checks, count = [*map(_column_checker, parts)], len(parts)

        def are_rows(rows: Sequence[Any]) -> bool:
            if not {*map(type, rows)} <= {list, tuple} or {*map(len, rows)} != {count}:
                return False
            return all(check(column) for check, column in zip(checks, zip(*rows, strict=True), strict=True))

        return are_rows
    each = checker(hint)
    return lambda column: all(map(each, column))


def check_bytes(column: Sequence[object], longest: int) -> None:
    """Raise ValueError unless all of these are bytes, none of them longer than *longest*."""
    if column and (set(map(type, column)) != {bytes} or max(map(len, column)) > longest):  # type: ignore[arg-type]
        raise ValueError("not keys or values")


def check_numbers(column: Sequence[Any]) -> None:
    """Raise ValueError unless all of these are what `checker(int)` accepts."""
    if column and (set(map(type, column)) != {int} or min(column) < 0 or max(column) > LARGEST_NUMBER):
        raise ValueError("not numbers")


def check_versions(versions: Sequence[Any]) -> None:
    """Raise ValueError or TypeError unless all of these are versions (vector_clock.py)."""
    if not versions:
        return
    *numbers, pasts = zip(*versions, strict=True)
    if len(numbers) != 4 or set(map(type, pasts)) != {tuple} or any(len(past) % 3 for past in filter(None, pasts)):
        raise ValueError("not versions")
    for column in (*numbers, list(chain.from_iterable(pasts))):
        check_numbers(column)


def unpack(packed: bytes, is_expected: Check, unicode_errors: str = "strict") -> Any:
    """The value that msgpack has packed into these bytes. Raises ValueError unless it is as expected."""
    try:
        value = msgpack.unpackb(packed, strict_map_key=False, unicode_errors=unicode_errors)
    except MemoryError:
        raise
    except Exception as error:  # msgpack raises half a dozen kinds
        raise ValueError(f"not a message: {error}") from error
    if not is_expected(value):
        raise ValueError("not the message that is expected here")
    return value
