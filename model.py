"""One replica of the store: puts, gets, session guarantees and anti-entropy.

This module does no I/O and no locking. vector_clock.py defines replica, dot, vector clock and context.
protocol/gossip.py decides who pulls from whom, and when.

Theory of operation
-------------------
For each key, the store keeps only the latest write that it has received (last-writer-wins). This is the key's *current*
write. Every replica applies the same total order, so replicas that have received the same writes hold the same store,
whatever the order of arrival.

Writes spread by *anti-entropy*: replica A *pulls* from replica B. A sends its context, and B answers with its current
writes that this context does not cover. If the answer contains all of them, B adds its own context, without the
entries that A has already.

    A                                              B
    | -- PullRequest(A's context, cursor) -------> |   finds the current writes that A is missing,
    | <- PullAnswer(delta, cursor) --------------- |   up to about 1 MiB, in one atomic step

A *delta* is a list of writes, with B's vector clock and an optional context. A applies the writes, adds their dots to
its own context and merges the clock. Only then does it merge B's context, if there is one.

Why send the context only with a complete answer? Suppose that B accepted k=1 with dot 1 and then k=2 with dot 2. Only
dot 2 is current, but B's context is {1, 2}. A partial answer might not include dot 2. If A merged the context anyway,
it would claim to know k without holding it, and no replica would ever send it.

If the missing writes do not fit in one answer, the answer carries a cursor from which A continues. When A reaches the
end, it asks once more from the start, with its updated context. B keeps no state between answers, so any answer may
safely be lost, duplicated or interrupted. B finds the missing writes through an index by dot, so the cost of a pull
depends on how much A is missing and not on the size of the store.

The write-ahead log is a sequence of the same deltas. Recovery applies them as if a peer had sent them. Only puts and
deltas change the replica's vector clock, and both are logged, so a restart restores it exactly.

Session guarantees
------------------
A server may be out of date, but a session must never read a value older than one that it has written (*Read Your
Writes*) or read (*Monotonic Reads*). The session therefore remembers the largest timestamp that it has seen of each
key, and sends it with each get. A server answers only if it holds that write or a later one. Otherwise the session
tries its next server, and if none can answer, the result is ERR_DEP. Keys are independent of each other.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from itertools import chain, islice, takewhile
from typing import NamedTuple

from formats.delta import Delta, pack_delta, take_chunk
from formats.messages import Missing, Operation, Reply, Write, answer_to_get
from vector_clock import (
    Context,
    Dot,
    NodeClock,
    Replica,
    ReplicaClock,
    Version,
    WireContext,
    WireDot,
    clock_of,
    is_older,
    supersedes,
)

CHUNK_BYTES = 1 << 20
"""The approximate size of one answer to a pull. An answer ends with the write that reaches this size."""

SNAPSHOT_CHUNK_BYTES = 32 << 10
"""The approximate size of a delta in a snapshot. Packing larger ones would delay concurrent appends."""

MANY_WRITES = 1000
"""The number of missing writes above which a binary search of the index beats scanning it from the newest end."""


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
    reply_clocks: dict[int, NodeClock]
    """By session: the replica's clock just after the session's last operation."""
    writes: list[Write]
    """The writes of all puts, in order."""
    current: dict[bytes, Write]
    """The writes that will become current, by key, oldest first."""
    clock: ReplicaClock
    """The replica's clock after all operations."""

    def single_reply(self) -> Reply:
        """Return the reply to an operation that ran alone."""
        (answer,), (clock,) = self.answers, self.reply_clocks.values()
        return Reply(None if self.writes else answer_to_get(answer), clock)


class Model:
    """One replica. Its methods never block, and are not thread-safe."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.context = Context()
        self.clock = ReplicaClock(replica)
        self.largest_timestamp = 0
        """The largest timestamp of all writes that the replica has received or heard of."""
        self.live_bytes = 0
        """The approximate size of the current writes in a log, excluding their vector clocks."""
        self._store: dict[bytes, Write] = {}
        """Key -> its current write."""
        self._index: dict[tuple[int, int], dict[int, bytes]] = {}
        """The current writes by dot: replica -> counter -> key. The newest come last, so a pull can ignore the rest."""
        self._newest: dict[tuple[int, int], int] = {}
        """Replica -> the largest counter that has ever been in the index."""
        self._unsorted: set[tuple[int, int]] = set()
        """The replicas whose writes arrived out of order. Their index is sorted before the next read."""

    # -- puts and gets -------------------------------------------------------------------------------------

    def decide(self, operations: Sequence[Operation]) -> Decision:
        """Compute the results of executing *operations* in order, without changing the replica. Raises LatePutError.

        The caller must log the writes and then call `commit`. If logging fails, the writes never existed and their dots
        are free again.
        """
        clock = copy(self.clock)
        answers, reply_clocks, writes, winners, _ = decision = Decision([], {}, [], {}, clock)
        last_of = {operation.session: operation for operation in operations}
        for operation in operations:
            key, value, timestamp, seen, session, client_clock = operation
            current = winners.get(key) or self._store.get(key)
            if value is None:
                answers.append(readable(current, seen))
            else:
                if client_clock is not None:
                    clock.merge(client_clock)
                write = Write(key, value, *clock.stamp(timestamp))
                answers.append(write)
                writes.append(write)
                if current is None or supersedes(write, current):
                    winners.pop(key, None)  # so that the newest comes last
                    winners[key] = write
            if operation is last_of[session]:
                reply_clocks[session] = clock.read()
        return decision

    def commit(self, decision: Decision) -> None:
        """Apply the latest decision, after its writes have been logged."""
        if decision.writes:
            self.context.vector[self.replica] = decision.writes[-1].counter
            self.clock = decision.clock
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

    def get(self, key: bytes, seen: int | None = None) -> Write | Missing:
        """Return the current write of *key*, unless it is older than the timestamp that the session has *seen*."""
        return readable(self._store.get(key), seen)

    def put(self, key: bytes, value: bytes, timestamp: int, client_clock: NodeClock | None = None) -> Write:
        """Create a write and apply it immediately. For replicas without a log."""
        decision = self.decide([Operation(key, value, timestamp, None, clock=client_clock)])
        self.commit(decision)
        return decision.writes[0]

    def writes(self, key: bytes | None = None) -> list[Write]:
        """Return the current writes sorted by key, as printStore shows them; or only the write of *key*, if any."""
        keys = sorted(self._store) if key is None else [key] if key in self._store else []
        return [self._store[key] for key in keys]

    # -- updates -------------------------------------------------------------------------------------------

    def apply(self, writes: Iterable[Write], context: Context | None = None, clock: NodeClock | None = None) -> None:
        """Merge writes into the store by last-writer-wins, then merge the sender's *context* and *clock*, if given.

        This is idempotent and commutative: repeating or reordering writes gives the same store.
        """
        for write in writes:
            self.context.add(write.dot)
            current = self._store.get(write.key)
            if current is None or supersedes(write, current):
                self._replace(write, current)
        if context is not None:
            self.context.join(context)
        if clock is not None:
            self.clock.merge(clock)
            self.largest_timestamp = max(self.largest_timestamp, clock.latest)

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

    def would_change(self, writes: Iterable[Write], context: Context | None, clock: NodeClock | None = None) -> bool:
        """Return whether `apply` would change the store, the context or the vector clock."""
        if clock is not None and not clock.vector <= self.clock.read().vector:
            return True
        if context is not None and not self.context.includes(context):
            return True
        return any(not self.context.covers(write.dot) for write in writes)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer(self, request: PullRequest) -> PullAnswer:
        """Answer a peer's pull with the next chunk of the writes that it is missing."""
        theirs, cursor = Context.from_wire(request.context), request.cursor
        missing = self.missing_in(theirs, Dot.from_wire(cursor) if cursor else None)
        chunk, clock = take_chunk(missing, CHUNK_BYTES), self.clock.read()
        if next(missing, None) is not None:
            last = chunk[-1]
            return PullAnswer(pack_delta(chunk, None, clock), (last.server, last.incarnation, last.counter))
        is_complete = cursor is None
        return PullAnswer(pack_delta(chunk, self.context.beyond(theirs) if is_complete else None, clock), None)

    def missing_in(self, context: Context, after: Dot | None = None) -> Iterator[Write]:
        """Yield the current writes that *context* does not cover, in dot order, starting *after* the given dot."""
        beyond = self.context.beyond(context)
        for replica in sorted(replica for replica in {*beyond.vector, *beyond.cloud} if replica in self._index):
            known = context.vector.get(replica, 0)
            if after is not None:
                if replica < after.replica:
                    continue
                if replica == after.replica:
                    known = max(known, after.counter)
            cloud = context.cloud.get(replica)
            for counter, key in self._keys_after(replica, known):
                if cloud is None or not cloud.has(counter, counter + 1):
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

    # -- snapshots and recovery ----------------------------------------------------------------------------

    def snapshot(self) -> Iterator[bytes]:
        """Return deltas that hold the whole replica as it is now.

        They are packed lazily from a copy, so another thread may consume them while the replica changes.
        """
        return _snapshot_deltas(list(self._store.values()), self.context.copy(), self.clock.read())

    def recover(self, deltas: Iterable[Delta], corrupted: bool) -> None:
        """Replay the deltas from disk. If the files were *corrupted*, ignore contexts: they may cover lost writes."""
        last_puts: dict[tuple[int, int], Version] = {}  # by incarnation of this server
        for writes, context, clock in deltas:
            self.apply(writes, None if corrupted else context, clock)
            if clock is None and writes:  # the server's own puts, the last of which has its clock at the time
                version = writes[-1].version
                last_puts[version.dot.replica] = max(version, last_puts.get(version.dot.replica, version))
        for version in sorted(last_puts.values(), reverse=True):  # the newest usually covers all the others
            if not self.clock.read().vector.covers(version.dot):
                self.clock.merge(NodeClock(clock_of(version), version.timestamp))


def _snapshot_deltas(writes: list[Write], context: Context, clock: NodeClock) -> Iterator[bytes]:
    """Yield the writes in chunks, and then the context. Writes that share a clock stay together, to store it once."""
    by_past: defaultdict[bytes, list[Write]] = defaultdict(list)
    for write in writes:
        by_past[write.past].append(write)
    remaining = chain.from_iterable(by_past.values())
    limit = max(SNAPSHOT_CHUNK_BYTES, 16 * len(clock.vector.pack()))  # each chunk repeats the replica's clock
    while chunk := take_chunk(remaining, limit):
        yield pack_delta(chunk, None, clock)
    yield pack_delta([], context, clock)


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


# -- session guarantees ------------------------------------------------------------------------------------


def readable(current: Write | None, seen: int | None) -> Write | Missing:
    """Return the *current* write of a key if a session that has *seen* this timestamp may read it, or else why not."""
    if current is None:
        return Missing.KEY if seen is None else Missing.DEPENDENCY
    if seen is not None and is_older(current.timestamp, seen):
        return Missing.DEPENDENCY
    return current
