"""One replica of the store: puts, gets, session guarantees and anti-entropy.

This module does no I/O and no locking. vector_clock.py defines replica, dot, version and context. protocol/peer.py
decides who pulls from whom, and when.

Theory of operation
-------------------
For each key, the store keeps only the write with the largest version that it has received (last-writer-wins). This is
the key's *current* write. Every replica applies the same total order, so replicas that have received the same writes
hold the same store, whatever the order of arrival.

Writes spread by *anti-entropy*: replica A *pulls* from replica B. A sends its context, and B answers with its current
writes that this context does not cover. If the answer contains all of them, B adds its own context.

    A                                              B
    | -- PullRequest(A's context, cursor) -------> |   finds the current writes that A is missing,
    | <- PullAnswer(delta, cursor) --------------- |   up to about 1 MiB, in one atomic step

A *delta* is a list of writes with an optional context. A applies the writes and adds their dots to its own context.
Only then does it merge B's context, if there is one.

Why send the context only with a complete answer? Suppose that B accepted k=1 with dot 1 and then k=2 with dot 2. Only
dot 2 is current, but B's context is {1, 2}. A partial answer might not include dot 2. If A merged the context anyway,
it would claim to know k without holding it, and no replica would ever send it.

If the missing writes do not fit in one answer, the answer carries a cursor from which A continues. When A reaches the
end, it asks once more from the start, with its updated context. B keeps no state between answers, so any answer may
safely be lost, duplicated or interrupted. B finds the missing writes through an index by dot, so the cost of a pull
depends on how much A is missing and not on the size of the store.

The write-ahead log is a sequence of the same deltas. Recovery applies them as if a peer had sent them.

Session guarantees
------------------
A server may be out of date, but a session must never read a value older than one that it has written (*Read Your
Writes*) or read (*Monotonic Reads*). The session therefore remembers the largest version that it has seen of each key,
and sends it with each operation. A server answers a get only if it holds that version or a newer one. Otherwise the
session tries its next server, and if none can answer, the result is ERR_DEP. Keys are independent of each other.

The remembered version also carries the merged vector clocks of all versions of the key that the session has seen. They
become the causal past of its next write to that key. To the client all this is an opaque token: the server returns the
updated token with each answer.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import islice, takewhile
from typing import Any, NamedTuple

import msgpack

from formats.limits import MAX_KEY, MAX_VALUE
from formats.messages import Missing, Operation, Write, answer_to_get
from formats.validation import check_bytes, check_versions, checker
from vector_clock import (
    Context,
    Dot,
    Replica,
    Version,
    WireContext,
    WireDot,
    clock_of,
    dot_of,
    is_older,
    past_of,
    past_to_wire,
    supersedes,
)

CHUNK_BYTES = 1 << 20
"""The approximate size of one answer to a pull. An answer ends with the write that reaches this size."""

SNAPSHOT_CHUNK_BYTES = 32 << 10
"""The approximate size of a delta in a snapshot. Packing larger ones would delay concurrent appends."""

MANY_WRITES = 1000
"""The number of missing writes above which a binary search of the index beats scanning it from the newest end."""


# -- deltas ------------------------------------------------------------------------------------------------


def pack_delta(writes: Iterable[Write], context: Context | None = None) -> bytes:
    """Serialize a delta, for a log record or the answer to a pull."""
    packed: bytes = msgpack.packb((list(writes), context.to_wire() if context else None))
    return packed


def unpack_delta(delta: bytes, from_disk: bool = False) -> tuple[list[Write], Context | None]:
    """Deserialize a delta. Raises ValueError or TypeError if it is malformed.

    A delta *from_disk* is not validated in detail: it was validated on arrival, and a checksum has protected it since.
    """
    rows, context = msgpack.unpackb(delta, use_list=False)
    writes = list(map(Write._make, rows))
    if not from_disk:
        check_bytes([write.key for write in writes], MAX_KEY)
        check_bytes([write.value for write in writes], MAX_VALUE)
        check_versions([write[2:] for write in writes])
        if not _is_context(context):
            raise ValueError("not a context")
    return writes, Context.from_wire(context) if context else None


def largest_number_in(delta: bytes) -> int:
    """Return the largest timestamp or incarnation in a delta from disk. Raises ValueError or TypeError."""
    writes, context = unpack_delta(delta, from_disk=True)
    numbers = [number for write in writes for number in (write.timestamp, write.incarnation)]
    if context is not None:
        numbers += [replica.incarnation for replica in (*context.vector, *context.cloud)]
    return max(numbers, default=0)


def _snapshot_deltas(writes: list[Write], context: Context) -> Iterator[bytes]:
    """Yield the writes in deltas of about `SNAPSHOT_CHUNK_BYTES`. The last delta carries the context."""
    chunk: list[Write] = []
    size = 0
    for write in writes:
        chunk.append(write)
        size += write.size
        if size >= SNAPSHOT_CHUNK_BYTES:
            yield pack_delta(chunk)
            chunk, size = [], 0
    yield pack_delta(chunk, context)


_is_context = checker(WireContext | None)


class PullRequest(NamedTuple):
    """A request for the writes that *context* does not cover, starting after *cursor*."""

    context: WireContext
    cursor: WireDot | None


class PullAnswer(NamedTuple):
    """A packed delta, and the cursor for the next request if more writes are missing."""

    delta: bytes
    cursor: WireDot | None


# -- the replica -------------------------------------------------------------------------------------------


class Decision(NamedTuple):
    """The results of a sequence of operations, to be committed once their writes are logged."""

    answers: list[Write | Missing]
    """One per operation. The answer to a put is its write."""
    seen: list[Version | None]
    """One per operation: the version of the key that the session has seen afterwards."""
    writes: list[Write]
    """The writes of all puts, in order."""
    current: dict[bytes, Write]
    """The writes that will become current, by key, oldest first."""

    def single_reply(self) -> tuple[Any, Version | None]:
        """Return the reply to an operation that ran alone: the answer (None for a put) and the session's new token."""
        (answer,), (seen,) = self.answers, self.seen
        return None if self.writes else answer_to_get(answer), seen


class Model:
    """One replica. Its methods never block, and are not thread-safe."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.context = Context()
        self.largest_timestamp = 0
        """The largest timestamp of all versions that the replica has received."""
        self.live_bytes = 0
        """The approximate size of a log that holds only the current writes."""
        self._store: dict[bytes, Write] = {}
        """Key -> its current write."""
        self._index: dict[tuple[int, int], dict[int, bytes]] = {}
        """The current writes by dot: replica -> counter -> key. The newest come last, so a pull can ignore the rest."""
        self._newest: dict[tuple[int, int], int] = {}
        """Replica -> the largest counter that has ever been in the index."""
        self._unsorted: set[tuple[int, int]] = set()
        """The replicas whose writes arrived out of order. Their index is sorted before the next read."""

    # -- puts and gets -------------------------------------------------------------------------------------

    def decide(self, operations: Iterable[Operation]) -> Decision:
        """Compute the results of executing *operations* in order, without changing the replica.

        The caller must log the writes and then call `commit`. If logging fails, the writes never existed and their dots
        are free again.
        """
        answers: list[Write | Missing] = []
        seen_column: list[Version | None] = []
        writes: list[Write] = []
        winners: dict[bytes, Write] = {}
        latest_seen: dict[tuple[int, bytes], Version | None] = {}  # by (session, key)
        server, incarnation = self.replica
        counter = self.context.vector.get(self.replica, 0)
        for key, value, timestamp, before, session in operations:
            seen = latest_seen.get((session, key), before)
            current = winners.get(key) or self._store.get(key)
            answer: Write | Missing
            if value is None:
                answer = readable(current, seen)
                if isinstance(answer, Write):
                    seen = seen_after(seen, answer.version)
            else:
                counter += 1
                past = past_of(seen, server, incarnation, counter)
                answer = Write(key, value, timestamp, server, incarnation, counter, past)
                seen = answer.version
                writes.append(answer)
                if current is None or supersedes(answer, current):
                    winners.pop(key, None)  # so that the newest comes last
                    winners[key] = answer
            latest_seen[session, key] = seen
            seen_column.append(seen)
            answers.append(answer)
        return Decision(answers, seen_column, writes, winners)

    def commit(self, decision: Decision) -> None:
        """Apply the latest decision, after its writes have been logged."""
        if decision.writes:
            self.context.vector[self.replica] = decision.writes[-1].counter
        for write in decision.current.values():
            self._replace(write, self._store.get(write.key))

    def answer_bytes(self, operations: Iterable[Operation]) -> int:
        """Estimate an upper bound on the total size of the values that these operations will return."""
        put: dict[bytes, int] = {}
        total = 0
        for key, value, *_ in operations:
            if value is not None:
                put[key] = max(len(value), put.get(key, 0))
            else:
                current = self._store.get(key)
                total += max(len(current.value) if current else 0, put.get(key, 0))
        return total

    def get(self, key: bytes, seen: Version | None = None) -> Write | Missing:
        """Return the current write of *key*, unless it is older than the version that the session has *seen*."""
        return readable(self._store.get(key), seen)

    def put(self, key: bytes, value: bytes, timestamp: int, seen: Version | None = None) -> Write:
        """Create a write and apply it immediately. For replicas without a log."""
        decision = self.decide([Operation(key, value, timestamp, seen)])
        self.commit(decision)
        return decision.writes[0]

    def writes(self, key: bytes | None = None) -> list[Write]:
        """Return the current writes sorted by key, as printStore shows them; or only the write of *key*, if any."""
        keys = sorted(self._store) if key is None else [key] if key in self._store else []
        return [self._store[key] for key in keys]

    def snapshot(self) -> Iterator[bytes]:
        """Return deltas that hold the whole replica as it is now.

        They are packed lazily from a copy, so another thread may consume them while the replica changes.
        """
        return _snapshot_deltas(list(self._store.values()), self.context.copy())

    # -- updates -------------------------------------------------------------------------------------------

    def apply(self, writes: Iterable[Write], context: Context | None = None) -> None:
        """Merge writes into the store by last-writer-wins, then merge the sender's *context* if there is one.

        This is idempotent and commutative: repeating or reordering writes gives the same store.
        """
        for write in writes:
            self.context.add(write.dot)
            current = self._store.get(write.key)
            if current is None or supersedes(write, current):
                self._replace(write, current)
        if context is not None:
            self.context.join(context)

    def _replace(self, write: Write, superseded: Write | None) -> None:
        """Make *write* the current write of its key, and update the index."""
        key, _, timestamp, server, incarnation, counter, _ = write
        self.live_bytes += write.size
        if superseded is not None:
            del self._index[superseded.server, superseded.incarnation][superseded.counter]
            self.live_bytes -= superseded.size
        replica = server, incarnation
        if counter < self._newest.get(replica, 0):
            self._unsorted.add(replica)
        else:
            self._newest[replica] = counter
        self._index.setdefault(replica, {})[counter] = key
        self._store[key] = write
        self.largest_timestamp = max(self.largest_timestamp, timestamp)

    def would_change(self, writes: Iterable[Write], context: Context | None) -> bool:
        """Return whether `apply` would change the store or the context."""
        if context is not None and not self.context.includes(context):
            return True
        return any(not self.context.covers(write.dot) for write in writes)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer(self, request: PullRequest) -> PullAnswer:
        """Answer a peer's pull with the next chunk of the writes that it is missing."""
        theirs, cursor = request
        missing = self.missing_in(Context.from_wire(theirs), Dot.from_wire(cursor) if cursor else None)
        chunk: list[Write] = []
        size = 0
        for write in missing:
            if size >= CHUNK_BYTES:
                last = chunk[-1]
                return PullAnswer(pack_delta(chunk), (last.server, last.incarnation, last.counter))
            chunk.append(write)
            size += write.size
        is_complete = cursor is None
        return PullAnswer(pack_delta(chunk, self.context if is_complete else None), None)

    def missing_in(self, context: Context, after: Dot | None = None) -> Iterator[Write]:
        """Yield the current writes that *context* does not cover, in dot order, starting *after* the given dot."""
        for replica in sorted(Replica(*origin) for origin, keys in self._index.items() if keys):
            known = context.vector.get(replica, 0)
            if known >= self._newest[replica]:
                continue
            if after is not None:
                if replica < after.replica:
                    continue
                if replica == after.replica:
                    known = max(known, after.counter)
            cloud = context.cloud.get(replica, ())
            for counter, key in self._keys_after(replica, known):
                if counter not in cloud:
                    yield self._store[key]

    def _keys_after(self, replica: Replica, counter: int) -> Iterator[tuple[int, bytes]]:
        """Return (counter, key) for the current writes of *replica* above *counter*, in ascending order."""
        if replica in self._unsorted:
            self._index[replica] = dict(sorted(self._index[replica].items()))
            self._unsorted.discard(replica)
        keys = self._index[replica]
        newest = list(takewhile(counter.__lt__, islice(reversed(keys), MANY_WRITES)))
        if len(newest) < MANY_WRITES:  # the usual case, whose cost does not depend on the size of the store
            return ((counter, keys[counter]) for counter in reversed(newest))
        return islice(keys.items(), bisect_right(list(keys), counter), None)


# -- the requesting side of a pull -------------------------------------------------------------------------


class Pull:
    """A pull from one peer. Until `done`, send `request`, pass the answer to `receive`, and apply the delta."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._context = model.context.to_wire()
        self._cursor: WireDot | None = None
        self._is_complete = True  # whether everything missing from `_context` has fitted in one answer
        self.done = False
        """Whether this replica has everything that the peer held when it gave its last answer."""

    def request(self) -> PullRequest:
        """Return the next request."""
        if self._cursor is None and not self._is_complete:
            self._context, self._is_complete = self._model.context.to_wire(), True
        return PullRequest(self._context, self._cursor)

    def receive(self, answer: PullAnswer) -> bytes:
        """Process an answer and return its delta, which the caller must apply before the next `request`."""
        delta, self._cursor = answer
        if self._cursor is not None:
            self._is_complete = False
        self.done = self._cursor is None and self._is_complete
        return delta


# -- last-writer-wins and session guarantees ---------------------------------------------------------------


def readable(current: Write | None, seen: Version | None) -> Write | Missing:
    """Return the *current* write of a key if a session that has *seen* this version may read it, or else why not."""
    if current is None:
        return Missing.KEY if seen is None else Missing.DEPENDENCY
    if seen is not None and is_older(current.timestamp, seen.timestamp):
        return Missing.DEPENDENCY
    return current


def seen_after(seen: Version | None, version: Version) -> Version:
    """Return what a session has seen of a key after also reading *version*."""
    if seen is None or seen == version:
        return version
    largest = max(seen, version)
    return largest._replace(past=past_to_wire(clock_of(seen).merge(clock_of(version)), dot_of(largest)))
