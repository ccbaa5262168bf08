"""The values that processes send each other: commands, operations, answers, outcomes and stores.

Theory of operation
-------------------
A put or get takes several forms on its way from the master to a replica and back:

    master                 client                 server
    | -- put or get -----> | -- put or get -----> |
    | -- or Columns -----> | -- Columns --------> |
    | <- answers to gets - | <- Reply ----------- |

A *command* is a line of the script. A batch of puts and gets travels as *columns* (keys, values and timestamps), so
that each process unpacks only what it needs. An *operation* is one row of these columns. The server's *reply* has the
version that each operation wrote or read, which the client checks against its session. The *outcome* is the final
result of a command, after any fail-over to other servers. Keys and values are arbitrary bytes, and may be empty.

A store travels to the master in *chunks*, which keeps messages small however large the store is.

A server validates each message as a whole on arrival. Otherwise a malformed one could be half applied, make the log
unreadable, or plant a value that crashes a thread much later. A client trusts its servers, and the master all its
processes.

msgpack and RPyC carry only numbers, strings, bytes, and sequences of them. The *wire* form of a value consists of
these. Wire forms are stored in traces, so later releases must still be able to read them.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum
from functools import lru_cache
from typing import Any, Literal, NamedTuple, NewType

import msgpack

from base.formats.limits import MAX_KEY, MAX_VALUE
from base.formats.validation import check_bytes, check_numbers, decoder
from vector_clock import Context, Dot, NodeClock, Replica, VectorClock, Version, WireClock

WRITE_OVERHEAD_BYTES = 64
"""The approximate size of a write in the log, excluding its key, value and vector clock."""

STORE_CHUNK_BYTES = 4 << 20
"""The approximate size of one chunk of a store."""


# -- operations and writes ---------------------------------------------------------------------------------


class Write(NamedTuple):
    """A key, a value and the fields of a `Version`. The store, the log and messages all use this form."""

    key: bytes
    value: bytes
    timestamp: int
    server: int
    incarnation: int
    counter: int
    past: bytes

    @property
    def version(self) -> Version:
        """The timestamp, the dot and the vector clock."""
        return Version._make(self[2:])

    @property
    def dot(self) -> Dot:
        """The unique id of this write."""
        return Dot(Replica(self.server, self.incarnation), self.counter)

    @property
    def size(self) -> int:
        """The approximate size of the write in the log, in bytes, excluding the clock that it may share."""
        return len(self.key) + len(self.value) + WRITE_OVERHEAD_BYTES


def total_size(writes: Collection[Write]) -> int:
    """Return the sum of the writes' `size`, without a call for each."""
    return sum([len(write.key) + len(write.value) for write in writes]) + WRITE_OVERHEAD_BYTES * len(writes)


class Operation(NamedTuple):
    """A put, or a get if *value* is None."""

    key: bytes
    value: bytes | None
    timestamp: int
    session: int = 0
    """Tells the sessions of a batch apart."""
    clock: NodeClock | None = None
    """The client's clock, for a put. In a batch it goes with the first put only: the rest adds nothing to it."""


class Reply(NamedTuple):
    """A server's reply to the operations of one session: a single command, or a sub-batch."""

    values: Sequence[bytes | None]
    """For each operation, the value that it has read. None for a put, and for a get of a key that has no value."""
    versions: Sequence[Version | None]
    """For each operation, the version that it has written or read, if any."""
    clock: NodeClock
    """The server's clock just after the last operation."""
    has_siblings: bool = False
    """Whether a get that ran alone found its key in conflict."""

    def pack(self) -> bytes:
        """Serialize the reply."""
        versions = _versions_to_wire(self.versions)
        packed: bytes = msgpack.packb((self.values, versions, self.clock.to_wire(), self.has_siblings))
        return packed

    @classmethod
    def unpack(cls, packed: bytes) -> Reply:
        """Deserialize the result of `pack`."""
        values, versions, clock, has_siblings = msgpack.unpackb(packed)
        return cls(values, _versions_from_wire(*versions), NodeClock.from_wire(clock), has_siblings)


def _versions_to_wire(versions: Iterable[Version | None]) -> tuple[list[Any], list[bytes]]:
    """Return a row for each version, and each distinct `past` once. A row ends with the index of its `past`."""
    pasts: dict[bytes, int] = {}
    rows = [version and (*version[:-1], pasts.setdefault(version.past, len(pasts))) for version in versions]
    return rows, list(pasts)


def _versions_from_wire(rows: list[Any], pasts: list[bytes]) -> list[Any]:
    shared = list(map(shared_past, pasts))
    return [row and Version(row[0], row[1], row[2], row[3], shared[row[4]]) for row in rows]


@lru_cache(maxsize=1024)
def shared_past(past: bytes) -> bytes:
    """Return an equal object that is already in use, if possible, so that versions from many messages share it."""
    return past


class Missing(Enum):
    """Why a get returns no value."""

    KEY = "ERR_KEY"
    """The replica has no value for the key, and the session has not seen one."""
    DEPENDENCY = "ERR_DEP"
    """The replica is out of date: the session has seen a newer version of the key."""


GetAnswer = tuple[bytes, int] | str
"""What a get prints: a value with its timestamp, or the value of a `Missing`."""


# -- puts and gets in transit ------------------------------------------------------------------------------


class Columns(NamedTuple):
    """Puts and gets of one session, packed column by column."""

    keys: bytes
    """`[key, …]`."""
    payload: bytes
    """`[[value or nil for a get, …], [timestamp, …]]`."""
    clock: bytes
    """The client's clock: `NodeClock.to_wire`."""

    @decoder
    def operations(self, session: int = 0) -> list[Operation]:
        """Unpack and validate the rows. Raises ValueError or TypeError if any is malformed."""
        keys, (values, timestamps), clock = [msgpack.unpackb(column, use_list=False) for column in self]
        if not {type(keys), type(values), type(timestamps)} == {tuple} or not keys:
            raise ValueError("not columns")
        check_bytes(keys, MAX_KEY)
        check_bytes([value for value in values if value is not None], MAX_VALUE)
        check_numbers(timestamps)
        clocks: list[NodeClock | None] = [None] * len(values)
        first_put = next((row for row, value in enumerate(values) if value is not None), None)
        if first_put is not None:
            clocks[first_put] = NodeClock.from_wire(clock)
        rows = zip(keys, values, timestamps, [session] * len(keys), clocks, strict=True)
        return list(map(Operation._make, rows))


@decoder
def checked_put(key: bytes, value: bytes, timestamp: int, clock: WireClock) -> Operation:
    """Build a put from the arguments of a call. Raises ValueError or TypeError if peers would reject its write."""
    if len(key) > MAX_KEY or len(value) > MAX_VALUE:
        raise ValueError("not a put")
    return Operation(key, value, timestamp, clock=NodeClock.from_wire(clock))


# -- why a server gives no reply ---------------------------------------------------------------------------

WireRefusal = NewType("WireRefusal", tuple[str, bool])
"""A `RefusedError`, as a server returns it instead of a packed `Reply`."""


class RefusedError(Exception):
    """The server refused the operation, for example because its disk is full. The message gives the reason.

    *is_uncertain* is true if its log may hold the put anyway.
    """

    def __init__(self, reason: str, is_uncertain: bool = False) -> None:
        super().__init__(reason)
        self.is_uncertain = is_uncertain

    def to_wire(self) -> WireRefusal:
        """Encode the refusal."""
        return WireRefusal((str(self), self.is_uncertain))

    @classmethod
    def from_wire(cls, wire: WireRefusal) -> RefusedError:
        """Decode the result of `to_wire`."""
        return cls(*wire)


LossKind = Literal[
    "died",  # the connection broke, or couldn't be made
    "unresponsive",  # the call timed out
    "failed",  # the server answered with an error
]


class ServerLoss(NamedTuple):
    """How a server has failed a client."""

    kind: LossKind
    error: str = ""
    """The server's message, if it has "failed"."""


WireLosses = tuple[tuple[int, LossKind, str], ...]
"""What a client reports to the master: the id of each server that has failed, and the fields of its `ServerLoss`."""


def losses_to_wire(losses: Mapping[int, ServerLoss]) -> WireLosses:
    """Encode the losses of servers, by id."""
    return tuple([(server, *loss) for server, loss in losses.items()])


def losses_from_wire(wire: WireLosses) -> dict[int, ServerLoss]:
    """Decode the result of `losses_to_wire`."""
    return {server: ServerLoss(kind, error) for server, kind, error in wire}


# -- outcomes of commands ----------------------------------------------------------------------------------
# Compare these by type first: as tuples, outcomes of different types with equal fields are equal.


class Stored(NamedTuple):
    """*server* acknowledged the put, which has this timestamp."""

    server: int
    timestamp: int


class Value(NamedTuple):
    """*server* answered the get with this value, which was written at *timestamp*."""

    value: bytes
    server: int
    timestamp: int
    has_siblings: bool = False  # as in `Reply`


class NoValue(NamedTuple):
    """Neither *server* nor the session has seen a value for the key (ERR_KEY)."""

    server: int


class StaleAnswers(NamedTuple):
    """The session has seen a newer version of the key than any server that answered (ERR_DEP)."""

    server: int | None = None
    """In a batch, the one server that was asked; otherwise None."""


class Refusal(NamedTuple):
    """A server refused the operation, for example because its disk is full. Nothing changed."""

    why: str


class UncertainPut(NamedTuple):
    """A server failed during the put. It may have stored the value, which may then appear later."""

    timestamp: int
    why: str = "the server was lost before it answered"


class NoUsableServer(NamedTuple):
    """The client cannot reach any server. Nothing changed."""


class PrintedStore(NamedTuple):
    """A server's store in chunks, formatted as printStore prints it."""

    chunks: list[bytes]


class Store(NamedTuple):
    """The store of a server, with the timestamps that a history needs: (key, value, timestamp) for each key."""

    server: int
    entries: list[tuple[bytes, bytes, int]]


class Done(NamedTuple):
    """A command succeeded and has no result."""


OperationSuccess = Stored | Value | NoValue | StaleAnswers
"""The result of a put or get that did not fail."""

OperationOutcome = OperationSuccess | Refusal | UncertainPut | NoUsableServer
"""The result of a put or get, which the client returns to the master."""

CommandOutcome = OperationSuccess | PrintedStore | Store | Done
"""The result of any command that did not fail."""

_TYPES: dict[str, Callable[..., OperationOutcome]] = {
    "stored": Stored,
    "value": Value,
    "ERR_KEY": NoValue,
    "ERR_DEP": StaleAnswers,
    "refused": Refusal,
    "uncertain": UncertainPut,
    "unusable": NoUsableServer,
}
_NAMES = {kind: name for name, kind in _TYPES.items()}


def outcome_of(answer: GetAnswer, server: int, has_siblings: bool = False) -> OperationSuccess:
    """Convert a session's answer to a get, which it has from *server*, into an outcome."""
    if isinstance(answer, str):
        return NoValue(server) if answer == Missing.KEY.value else StaleAnswers(server)
    value, timestamp = answer
    return Value(value, server, timestamp, has_siblings)


def outcome_to_wire(outcome: OperationOutcome) -> tuple[Any, ...]:
    """Encode an outcome as its name followed by its fields, such as `("stored", server, timestamp)`."""
    if type(outcome) is StaleAnswers and outcome.server is None:
        return (Missing.DEPENDENCY.value,)
    return (_NAMES[type(outcome)], *outcome)


def outcome_from_wire(wire: Sequence[Any]) -> OperationOutcome:
    """Decode the result of `outcome_to_wire`."""
    return _TYPES[wire[0]](*wire[1:])


# -- stabilize ---------------------------------------------------------------------------------------------


class PullProgress(NamedTuple):
    """A server's report on the pulls that stabilize has requested."""

    unfinished: tuple[int, ...]
    """The neighbours that have more to send."""
    unreachable: tuple[int, ...]
    """The neighbours that timed out or could not be reached."""
    refusal: str | None
    """The reason if this server's disk or another resource is exhausted."""
    faulty: tuple[tuple[int, str], ...]
    """The neighbours that returned an error, each with its message."""
    context: bytes
    """The server's packed context at the time of this report."""


# -- snapshots of the cluster ------------------------------------------------------------------------------

EMPTY_CONTEXT: bytes = msgpack.packb(Context().to_wire())
"""The packed context of a replica that knows of no writes."""


def pack_context(context: Context) -> bytes:
    """Serialize a context. Equal contexts give equal bytes."""
    packed: bytes = msgpack.packb(context.to_wire())
    return packed


@decoder
def unpack_context(packed: bytes) -> Context:
    """Deserialize a packed context. Raises ValueError or TypeError if it is malformed."""
    return Context.from_wire(msgpack.unpackb(packed))


class BriefWrite(NamedTuple):
    """A write whose value may be truncated."""

    key: bytes
    value: bytes
    size: int
    """The size of the whole value."""
    version: Version


class ServerChanges(NamedTuple):
    """What a server holds beyond an earlier context."""

    context: bytes
    """Its present context, packed."""
    clock: VectorClock
    siblings: list[BriefWrite]
    """The siblings of each key that has a new one. Those of one key are adjacent, the winner first."""


class SessionState(NamedTuple):
    """What a client has seen."""

    clock: VectorClock
    versions: dict[bytes, Version]
    """By key: the version that the client has last written or read."""

    def pack(self) -> bytes:
        """Serialize the state."""
        packed: bytes = msgpack.packb((self.clock.pack(), [*self.versions], _versions_to_wire(self.versions.values())))
        return packed

    @classmethod
    def unpack(cls, packed: bytes) -> SessionState:
        """Deserialize the result of `pack`."""
        clock, keys, versions = msgpack.unpackb(packed)
        return cls(VectorClock.unpack(clock), dict(zip(keys, _versions_from_wire(*versions), strict=True)))


# -- a store in chunks -------------------------------------------------------------------------------------


def timestamped_chunks(writes: Iterable[Write]) -> Iterator[bytes]:
    """Yield packed lists of `(key, value, timestamp)`."""
    for chunk in in_chunks(writes):
        yield msgpack.packb([(write.key, write.value, write.timestamp) for write in chunk])


def unpack_timestamped(chunks: Iterable[bytes]) -> list[tuple[bytes, bytes, int]]:
    """Unpack all results of `timestamped_chunks`."""
    return [entry for chunk in chunks for entry in msgpack.unpackb(chunk)]


def brief_chunks(writes: Iterable[Write], max_value_bytes: int) -> Iterator[bytes]:
    """Yield packed lists of writes with truncated values, for `unpack_brief`."""
    for chunk in in_chunks(writes):
        yield msgpack.packb([(one.key, one.value[:max_value_bytes], len(one.value), one.version) for one in chunk])


def unpack_brief(chunk: bytes) -> list[BriefWrite]:
    """Unpack a result of `brief_chunks`, or b"" for no writes."""
    rows = msgpack.unpackb(chunk) if chunk else []
    return [BriefWrite(key, value, size, Version(*version)) for key, value, size, version in rows]


def shown_once[W: (Write, BriefWrite)](writes: Iterable[W]) -> list[W]:
    """Return these writes without the second copy of any put that two servers have stored during a fail-over."""
    first: dict[tuple[bytes, bytes, int], W] = {}
    for write in writes:
        first.setdefault((write.key, write.value, write.version.timestamp), write)
    return list(first.values())


def in_chunks(writes: Iterable[Write]) -> Iterator[list[Write]]:
    """Split writes into lists. Each ends with the write that brings it to `STORE_CHUNK_BYTES`."""
    chunk: list[Write] = []
    size = 0
    for write in writes:
        chunk.append(write)
        size += write.size + len(write.past)
        if size >= STORE_CHUNK_BYTES:
            yield chunk
            chunk, size = [], 0
    if chunk:
        yield chunk
