"""One replica of the store: puts, gets, conflicts and anti-entropy.

This module does no I/O and no locking. vector_clock.py defines replica, dot, vector clock and context.
protocol/gossip.py decides who pulls from whom, and when. A replica knows nothing of sessions (protocol/session.py).

Theory of operation
-------------------
For each key, the store keeps every write that is not obsolete: no other write that it holds happened after it. These
are the key's *siblings*. Usually there is one, and several mean a conflict. Gets and printStore show the *winner*, the
sibling with the latest timestamp. A put happens after everything that its replica holds, so it replaces all siblings.
Puts, pulls and recovery share one merge, whose result does not depend on the order of the writes.

Writes spread by *anti-entropy*: replica A *pulls* from replica B. A sends its context, and B answers with those of
its writes that this context does not cover. If the answer contains all of them, B adds its own context, without the
entries that A has already.

    A                                              B
    | -- PullRequest(A's context, cursor) -------> |   finds the writes that A is missing,
    | <- PullAnswer(delta, cursor) --------------- |   up to about 1 MiB, in one atomic step

A *delta* is a list of writes, with B's vector clock and an optional context. A applies the writes and merges the clock.
It adds B's context to its own if there is one, and otherwise just the dots of the writes.

Why send the context only with a complete answer? Suppose that B accepted k=1 with dot 1 and then k=2 with dot 2. B
holds only dot 2, but its context is {1, 2}. A partial answer might not include dot 2. If A merged the context anyway,
it would claim to know k without holding it, and no replica would ever send it.

If the missing writes do not fit in one answer, the answer carries a cursor from which A continues. When A reaches the
end, it asks once more from the start, with its updated context. B keeps no state between answers, so any answer may
safely be lost, duplicated or interrupted. B finds the missing writes through an index by dot, so the cost of a pull
depends on how much A is missing and not on the size of the store.

A partial answer includes a losing sibling only if A has its winner. Otherwise A could show a value that B does not.

The write-ahead log is a sequence of the same deltas. Recovery applies them as if a peer had sent them. Only puts and
deltas change the replica's vector clock, and both are logged, so a restart restores it exactly.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from itertools import chain, groupby, islice, takewhile
from operator import attrgetter
from typing import NamedTuple

from formats.delta import Delta, Format1Delta, pack_delta, take_chunk
from formats.messages import Answer, Operation, Reply, Write, total_size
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
    counter_of,
    rank,
    replica_of,
    siblings_among,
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

    replies: dict[int, Reply]
    """By session."""
    writes: list[Write]
    """The writes of all puts, in order."""
    clock: ReplicaClock
    """The replica's clock after all operations."""


Prune = Callable[[list[Write]], list[Write]]
"""Selects the siblings among the writes to one key, the winner first."""


class Model:
    """One replica. Its methods never block, and are not thread-safe."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.context = Context()
        self.clock = ReplicaClock(replica)
        self.largest_timestamp = 0
        """The largest timestamp of all writes that the replica has received or heard of."""
        self.live_bytes = 0
        """The approximate size of all siblings in a log, excluding their vector clocks."""
        self._store: dict[bytes, list[Write]] = {}
        """Key -> its siblings, the winner first."""
        self._index: dict[tuple[int, int], dict[int, Write]] = {}
        """All siblings by dot: replica -> counter -> write. The newest come last, so a pull can ignore the rest."""
        self._unsorted: set[tuple[int, int]] = set()
        """The replicas whose writes arrived out of order. Their index is sorted before the next read."""

    # -- puts and gets -------------------------------------------------------------------------------------

    def decide(self, operations: Sequence[Operation]) -> Decision:
        """Compute the results of executing *operations* in order, without changing the replica. Raises LatePutError.

        The caller must log the writes and then call `commit`. If logging fails, the writes never existed and their dots
        are free again.
        """
        replies, writes, clock = decision = Decision({}, [], copy(self.clock))
        answers: defaultdict[int, list[Answer | None]] = defaultdict(list)  # by session
        last_puts: dict[bytes, Write] = {}  # by key
        last_of = {operation.session: operation for operation in operations}
        for operation in operations:
            key, value, timestamp, session, client_clock = operation
            if value is None:
                winner = last_puts.get(key) or self.winner(key)
                answers[session].append(winner and Answer(winner.value, winner.version))
            else:
                if client_clock is not None:
                    clock.merge(client_clock)
                version = clock.stamp(timestamp)
                write = last_puts[key] = Write(key, value, *version)
                writes.append(write)
                answers[session].append(Answer(None, version))
            if operation is last_of[session]:
                replies[session] = Reply(answers[session], clock.read())
        return decision

    def commit(self, decision: Decision) -> None:
        """Apply the latest decision, after its writes have been logged."""
        if decision.writes:
            self._merge(decision.writes)
            self.context.vector[self.replica] = decision.writes[-1].counter
            self.clock = decision.clock

    def answer_bytes(self, operations: Iterable[Operation]) -> int:
        """Estimate an upper bound on the total size of the values and clocks that these operations will return."""
        put: dict[bytes, int] = {}
        pasts: set[tuple[int, bytes]] = set()  # each session is sent each distinct clock once
        total = 0
        for key, value, _, session, _ in operations:
            if value is not None:
                put[key] = max(len(value), put.get(key, 0))
            elif (winner := self.winner(key)) is None:
                total += put.get(key, 0)
            else:
                total += max(len(winner.value), put.get(key, 0))
                pasts.add((session, winner.past))
        return total + sum(len(past) for _, past in pasts)

    def winner(self, key: bytes) -> Write | None:
        """Return the write that a get of *key* finds, if there is any."""
        siblings = self._store.get(key)
        return siblings[0] if siblings else None

    def winners(self, key: bytes | None = None) -> list[Write]:
        """Return the winners sorted by key, as printStore shows them; or only the winner of *key*, if any."""
        keys = sorted(self._store) if key is None else [key] if key in self._store else []
        return [self._store[key][0] for key in keys]

    def siblings(self, keys: Iterable[bytes] | None = None) -> list[Write]:
        """Return the siblings of each of these keys in turn, or of all keys. Each key's winner comes first."""
        return [write for key in (self._store if keys is None else keys) for write in self._store.get(key, ())]

    # -- updates -------------------------------------------------------------------------------------------

    def apply(
        self,
        writes: Sequence[Write],
        context: Context | None = None,
        clock: NodeClock | None = None,
        prune: Prune = siblings_among,
    ) -> None:
        """Merge writes into the store, and then the sender's *context*, which covers them, and its *clock*, if given.

        This is idempotent and commutative: repeating or reordering writes gives the same store.
        """
        self._merge(writes, prune)
        if context is not None:
            self.context.join(context)
        else:
            for replica, group in groupby(writes, replica_of):
                self.context.add_all(Replica(*replica), map(counter_of, group))
        if clock is not None:
            self.clock.merge(clock)
            self.largest_timestamp = max(self.largest_timestamp, clock.latest)

    def _merge(self, writes: Sequence[Write], prune: Prune = siblings_among) -> None:
        """Add all writes to the store, and then remove whatever has become obsolete."""
        store, contested = self._store, set()
        added = [write for replica, run in groupby(writes, replica_of) for write in self._add_to_index(replica, run)]
        for write in added:
            if siblings := store.get(write.key):
                siblings.append(write)
                contested.add(write.key)
            else:
                store[write.key] = [write]
        obsolete: list[Write] = []
        for key in contested:
            candidates = store[key]
            store[key] = prune(candidates)
            kept = set(map(id, store[key]))
            obsolete += [write for write in candidates if id(write) not in kept]
        for write in obsolete:
            del self._index[write.server, write.incarnation][write.counter]
        self.live_bytes += total_size(added) - total_size(obsolete)
        self.largest_timestamp = max([self.largest_timestamp, *map(attrgetter("timestamp"), added)])

    def _add_to_index(self, replica: tuple[int, int], writes: Iterable[Write]) -> Iterable[Write]:
        """Add writes of one replica to the index, and return those that were not there yet."""
        index = self._index.setdefault(replica, {})
        new = {write.counter: write for write in writes if write.counter not in index}
        counters = [next(reversed(index), 0), *new]
        if counters != sorted(counters):
            self._unsorted.add(replica)
        index.update(new)
        return new.values()

    def would_change(self, writes: Iterable[Write], context: Context | None, clock: NodeClock | None = None) -> bool:
        """Return whether `apply` would change the store, the context or the vector clock."""
        if clock is not None and not clock.vector <= self.clock.read().vector:
            return True
        if context is not None and not self.context.includes(context):
            return True
        return any(not self.context.covers(write.dot) for write in writes)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer(self, request: PullRequest) -> PullAnswer:
        """Answer a peer's pull with everything that it is missing, or else with the next chunk of that."""
        theirs, clock = Context.from_wire(request.context), self.clock.read()
        if request.cursor is None:
            missing = self.missing_in(theirs)
            chunk = take_chunk(missing, CHUNK_BYTES)
            if next(missing, None) is None:
                return PullAnswer(pack_delta(chunk, self.context.beyond(theirs), clock), None)
        missing = self.missing_in(theirs, request.cursor and Dot.from_wire(request.cursor))
        ready = (write for write in missing if not self._awaits_winner(write, theirs))
        chunk = take_chunk(ready, CHUNK_BYTES)
        if request.cursor is not None and next(ready, None) is None:
            return PullAnswer(pack_delta(chunk, None, clock), None)
        last = chunk[-1]
        return PullAnswer(pack_delta(chunk, None, clock), (last.server, last.incarnation, last.counter))

    def _awaits_winner(self, write: Write, context: Context) -> bool:
        """Return whether *write* loses to a sibling that *context* does not cover."""
        winner = self._store[write.key][0]
        return winner is not write and not context.covers(winner.dot)

    def missing_in(self, context: Context, after: Dot | None = None) -> Iterator[Write]:
        """Yield the writes that *context* does not cover, in dot order, starting *after* the given dot."""
        beyond = self.context.beyond(context)
        for replica in sorted(replica for replica in {*beyond.vector, *beyond.cloud} if replica in self._index):
            known = context.vector.get(replica, 0)
            if after is not None:
                if replica < after.replica:
                    continue
                if replica == after.replica:
                    known = max(known, after.counter)
            writes = self._writes_after(replica, known)
            if (cloud := context.cloud.get(replica)) is not None:
                writes = (write for write in writes if not cloud.has(write.counter, write.counter + 1))
            yield from writes

    def _writes_after(self, replica: Replica, counter: int) -> Iterator[Write]:
        """Return the writes of *replica* above *counter*, in ascending order."""
        if replica in self._unsorted:
            self._index[replica] = dict(sorted(self._index[replica].items()))
            self._unsorted.discard(replica)
        index = self._index[replica]
        newest = list(takewhile(counter.__lt__, islice(reversed(index), MANY_WRITES)))
        if len(newest) < MANY_WRITES:  # the usual case, whose cost does not depend on the size of the store
            return map(index.__getitem__, reversed(newest))
        return islice(index.values(), bisect_right(list(index), counter), None)

    # -- snapshots and recovery ----------------------------------------------------------------------------

    def snapshot(self) -> Iterator[bytes]:
        """Return deltas that hold the whole replica as it is now.

        They are packed lazily from a copy, so another thread may consume them while the replica changes.
        """
        return _snapshot_deltas(self.siblings(), self.context.copy(), self.clock.read())

    def recover(self, deltas: Iterable[Delta], corrupted: bool) -> None:
        """Replay the deltas from disk. If the files were *corrupted*, ignore contexts: they may cover lost writes."""
        last_puts: dict[tuple[int, int], Version] = {}  # by incarnation of this server
        for delta in deltas:
            writes, context, clock = delta
            prune = _last_writer if isinstance(delta, Format1Delta) else siblings_among
            self.apply(writes, None if corrupted else context, clock, prune)
            if clock is None and writes:  # the server's own puts, the last of which has its clock at the time
                version = writes[-1].version
                last_puts[version.dot.replica] = max(version, last_puts.get(version.dot.replica, version))
        for version in sorted(last_puts.values(), reverse=True):  # the newest usually covers all the others
            if not self.clock.read().vector.covers(version.dot):
                self.clock.merge(NodeClock(clock_of(version), version.timestamp))


def _last_writer(writes: list[Write]) -> list[Write]:
    """Keep only the write with the latest timestamp, as the releases did that wrote format 1."""
    return [max(writes, key=rank)]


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
