"""The replica: what a put, a get, a printStore and an exchange of updates do to it.

May live here: the store of one replica, and the anti-entropy protocol as functions from values to values. May not:
sockets, threads, locks, files or the time of day. server.py has those, and calls this under a lock.

(vector_clock.py explains the words used here: replica, dot, version, context. Who pulls from whom, and when, is the
matter of protocol/peer.py.)

Theory of operation
-------------------
For each key, the store holds one write: the largest, by their versions, of all writes to this key that the replica
has received. This write is called the *standing* write. The order is total and the same at every replica. Therefore
replicas that have received the same writes hold the same store, in whatever order the writes arrived.

Writes spread by *anti-entropy* (Demers et al., 1987). In each exchange one replica, A, pulls from another, B. A sends
its context, which describes the writes that A knows of. B answers with the standing writes of its own store that this
context does not cover. If these are all of them, B adds its own context.

    A                                              B
    | -- request [A's context, cursor or nil] ---> |   B computes the whole answer at one instant:
    | <- answer [delta, cursor or nil] ----------- |   its standing writes that A lacks, about 1 MiB at most

A *delta* is `[writes, context or nil]`. A applies the writes and adds the dot of each to its own context. Only then
does it join its context with B's, if the delta contains one.

Why does the context come only with an answer that omits nothing? Suppose that B has taken k=1 with dot 1, and then k=2
with dot 2. Only dot 2 is standing, but B's context is {1, 2}. An answer that contains only a part of B's writes may
lack dot 2. If A joined the context nevertheless, A would claim to know of k without having it, and no replica would
ever send it k again.

If the missing writes do not fit into one answer, the answer ends with a cursor, and A continues from there. When A has
reached the end, it asks once more from the start, with everything that it has by then. B remembers nothing between
two answers, so any answer may be lost, duplicated or cut off without harm. B finds the missing writes through an index
by dot. The cost of an exchange is therefore proportional to what A lacks, and independent of the size of the store
(compare van Renesse et al., 2008, "Scuttlebutt").

The log on disk is a sequence of deltas of the same form. Recovery applies them as if a peer had sent them.

Session guarantees
------------------
(Terry et al., 1994, "Session guarantees for weakly consistent replicated data".)
A server may be behind others. A session must never read a value of a key that is older than one that it has written
(Read Your Writes) or read (Monotonic Reads). Therefore the session remembers, for each key, the *largest* version that
it has seen, in the total order of versions (vector_clock.py), and sends it along with each operation. The server must
hold this version or a larger one. Otherwise it does not answer a get, and the session tries the next server; if none
can answer, that is ERR_DEP. Keys are independent of each other.

In this version, the past is that of all versions of the key that the session has seen: their merged vector clocks. They
are the causal past of its next write to that key. The session never looks into any of it: the server that carries an
operation out says what the session has seen afterwards.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import islice, takewhile
from typing import Any, NamedTuple

import msgpack

from formats.limits import MAX_KEY, MAX_VALUE
from formats.messages import Missing, Operation, Write
from formats.validation import check_bytes, check_versions, checker
from vector_clock import Context, Dot, Replica, Version, clock_of, dot_of, past_of, past_to_wire

CHUNK_BYTES = 1 << 20
"""The approximate size of one answer, in bytes of writes: it ends with the write that exceeds this size."""

SNAPSHOT_CHUNK_BYTES = 32 << 10
"""The approximate size of a delta in a snapshot. With larger ones, appends wait longer for whoever packs them."""

MANY_WRITES = 1000
"""If a peer lacks fewer writes of a replica than this, they are found by going back from the newest one. Otherwise it
is faster to make a list of all writes of that replica, and to search it."""


# -- deltas ------------------------------------------------------------------------------------------------


def pack_delta(writes: Iterable[Write], context: Context | None = None) -> bytes:
    """A delta as bytes: the content of a log record, and of an answer."""
    packed: bytes = msgpack.packb((list(writes), context.to_wire() if context else None))
    return packed


def unpack_delta(delta: bytes, from_disk: bool = False) -> tuple[list[Write], Context | None]:
    """The inverse of `pack_delta`. Raises ValueError or TypeError if the bytes are no delta.

    A delta *from_disk* is not checked in detail: it was checked when it was received, and a checksum protects it.
    """
    plain, context = msgpack.unpackb(delta, use_list=False)
    writes = list(map(Write._make, plain))
    if not from_disk:
        check_bytes([write.key for write in writes], MAX_KEY)
        check_bytes([write.value for write in writes], MAX_VALUE)
        check_versions([write[2:] for write in writes])
        if not _is_context(context):
            raise ValueError("not a context")
    return writes, Context.from_wire(context) if context else None


def largest_number_in(delta: bytes) -> int:
    """The largest timestamp or incarnation in a delta from disk. Raises ValueError or TypeError if it is none."""
    writes, context = unpack_delta(delta, from_disk=True)
    numbers = [number for write in writes for number in (write.timestamp, write.incarnation)]
    if context is not None:
        numbers += [replica.incarnation for replica in (*context.vector, *context.cloud)]
    return max(numbers, default=0)


def _deltas(writes: list[Write], context: Context) -> Iterator[bytes]:
    """Deltas of about `SNAPSHOT_CHUNK_BYTES` with these writes, and then one with the context."""
    chunk: list[Write] = []
    size = 0
    for write in writes:
        chunk.append(write)
        size += write.size
        if size >= SNAPSHOT_CHUNK_BYTES:
            yield pack_delta(chunk)
            chunk, size = [], 0
    yield pack_delta(chunk, context)


_is_context = checker(tuple[list[tuple[int, int, int]], list[tuple[int, int, list[int]]]] | None)


# -- the replica -------------------------------------------------------------------------------------------


class Decision(NamedTuple):
    """What comes of operations, once the log has taken their writes."""

    answers: list[Write | Missing]
    """To each operation; that to a put is its write."""
    seen: list[Version | None]
    """What the session has seen of the key after each operation."""
    writes: list[Write]
    """Those of the puts, in their order."""
    standing: dict[bytes, Write]
    """Those of the writes that will stand, by key. The newest comes last."""


class Model:
    """One replica. No method blocks; none is safe to call from two threads at once."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.context = Context()
        self.largest_timestamp = 0
        """The largest timestamp of all versions that the replica has received."""
        self.live_bytes = 0
        """The approximate size, in bytes, of a log that holds only the standing writes."""
        self._store: dict[bytes, Write] = {}
        """Key -> its standing write."""
        self._keys: dict[Replica, dict[int, bytes]] = {}
        """The index by dot: replica -> counter -> the key under which that write stands. The newest writes come last,
        so that those which a peer lacks are found without a look at the others."""
        self._newest: dict[Replica, int] = {}
        """Replica -> the largest counter that has ever been in that index."""
        self._unsorted: set[Replica] = set()
        """The replicas whose writes have come in another order: the index is sorted before it is read."""

    # -- puts and gets -------------------------------------------------------------------------------------

    def decide(self, operations: Iterable[Operation]) -> Decision:
        """What comes of operations that are carried out in order.

        Nothing changes yet: the writes must be logged first, and then `take` carries the decision out. If the log
        refuses them, they have never existed, and their dots are used again.
        """
        answers: list[Write | Missing] = []
        seen_by_session: list[Version | None] = []
        writes: list[Write] = []
        fresh: dict[bytes, Write] = {}
        learnt: dict[tuple[int, bytes], Version | None] = {}  # (session, key) -> what it has seen after the last one
        server, incarnation = self.replica
        counter = self.context.vector.get(self.replica, 0)
        for key, value, timestamp, before, session in operations:
            seen = learnt.get((session, key), before)
            standing = fresh.get(key) or self._store.get(key)
            answer: Write | Missing
            if value is None:
                answer = readable(standing, seen)
                if isinstance(answer, Write):
                    seen = seen_after(seen, answer.version)
            else:
                counter += 1
                past = past_of(seen, server, incarnation, counter)
                answer = Write(key, value, timestamp, server, incarnation, counter, past)
                seen = answer.version
                writes.append(answer)
                if standing is None or standing.version < seen:
                    fresh.pop(key, None)  # so that the newest comes last
                    fresh[key] = answer
            learnt[session, key] = seen
            seen_by_session.append(seen)
            answers.append(answer)
        return Decision(answers, seen_by_session, writes, fresh)

    def take(self, decision: Decision) -> None:
        """Apply what was decided last, now that its writes are logged."""
        if decision.writes:
            self.context.vector[self.replica] = decision.writes[-1].counter
        for write in decision.standing.values():
            self._stand(write, self._store.get(write.key))

    def answer_bytes(self, operations: Iterable[Operation]) -> int:
        """An upper bound, approximately, on the bytes of values in the answers to these operations."""
        put: dict[bytes, int] = {}
        total = 0
        for key, value, *_ in operations:
            if value is not None:
                put[key] = max(len(value), put.get(key, 0))
            else:
                standing = self._store.get(key)
                total += max(len(standing.value) if standing else 0, put.get(key, 0))
        return total

    def get(self, key: bytes, seen: Version | None = None) -> Write | Missing:
        """The standing write of *key*, unless it is older than what the session has *seen*."""
        return readable(self._store.get(key), seen)

    def put(self, key: bytes, value: bytes, timestamp: int, seen: Version | None = None) -> Write:
        """Make one write and apply it at once (for replicas without a log)."""
        decision = self.decide([Operation(key, value, timestamp, seen)])
        self.take(decision)
        return decision.writes[0]

    def writes(self, key: bytes | None = None) -> list[Write]:
        """All standing writes, sorted by key: what printStore shows. With a *key*, only its own, if there is one."""
        keys = sorted(self._store) if key is None else [key] if key in self._store else []
        return [self._store[key] for key in keys]

    def snapshot(self) -> Iterator[bytes]:
        """Deltas with all that the replica holds now, the context last.

        Another thread may go through them while the replica changes: they are packed then, from what is copied here.
        """
        return _deltas(list(self._store.values()), self.context.copy())

    # -- updates -------------------------------------------------------------------------------------------

    def apply(self, writes: Iterable[Write], context: Context | None = None) -> None:
        """Apply writes, except those that are older than the standing ones, and then join a context that they complete.

        The resulting store is the same if writes are applied twice, or in another order.
        """
        for write in writes:
            self.context.add(dot_of(write.version))
            standing = self._store.get(write.key)
            if standing is None or standing.version < write.version:
                self._stand(write, standing)
        if context is not None:
            self.context.join(context)

    def _stand(self, write: Write, fallen: Write | None) -> None:
        """Have a write stand in place of another one, if there is one."""
        key, _, timestamp, server, incarnation, counter, _ = write
        self.live_bytes += write.size
        if fallen is not None:
            del self._keys[Replica(fallen.server, fallen.incarnation)][fallen.counter]
            self.live_bytes -= fallen.size
        replica = Replica(server, incarnation)
        if counter < self._newest.get(replica, 0):
            self._unsorted.add(replica)
        else:
            self._newest[replica] = counter
        self._keys.setdefault(replica, {})[counter] = key
        self._store[key] = write
        self.largest_timestamp = max(self.largest_timestamp, timestamp)

    def is_news(self, writes: Iterable[Write], context: Context | None) -> bool:
        """Whether `apply` would change anything: the store, or the context."""
        if context is not None and not self.context.includes(context):
            return True
        return any(not self.context.covers(dot_of(write.version)) for write in writes)

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer(self, request: list[Any]) -> list[Any]:
        """The answer to a peer's request `[context, cursor]`: `[delta, cursor to continue from, or nil]`."""
        theirs, cursor = request
        wanted = self.missing_in(Context.from_wire(theirs), Dot.from_wire(cursor) if cursor else None)
        chunk: list[Write] = []
        size = 0
        for write in wanted:
            if size >= CHUNK_BYTES:
                last = chunk[-1]
                return [pack_delta(chunk), [last.server, last.incarnation, last.counter]]
            chunk.append(write)
            size += write.size
        whole = cursor is None
        return [pack_delta(chunk, self.context if whole else None), None]

    def missing_in(self, context: Context, after: Dot | None = None) -> Iterator[Write]:
        """The standing writes after the dot *after* that *context* does not cover, sorted by dot."""
        for replica in sorted(self._keys):
            known = context.vector.get(replica, 0)
            if after is not None:
                if replica < after.replica:
                    continue
                if replica == after.replica:
                    known = max(known, after.counter)
            cloud = context.cloud.get(replica, ())
            for counter, key in self._above(replica, known):
                if counter not in cloud:
                    yield self._store[key]

    def _above(self, replica: Replica, counter: int) -> Iterator[tuple[int, bytes]]:
        """The standing writes of a replica with larger counters, in ascending order."""
        if replica in self._unsorted:
            self._keys[replica] = dict(sorted(self._keys[replica].items()))
            self._unsorted.discard(replica)
        keys = self._keys[replica]
        newest = list(takewhile(counter.__lt__, islice(reversed(keys), MANY_WRITES)))
        if len(newest) < MANY_WRITES:  # as nearly always: the cost follows what is missing, not the size of the store
            return ((counter, keys[counter]) for counter in reversed(newest))
        return islice(keys.items(), bisect_right(list(keys), counter), None)


# -- the asking side of a pull -----------------------------------------------------------------------------


class Pull:
    """A pull from one peer. Until `done`, send `request`, pass the answer to `receive`, and apply the delta."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._context = model.context.to_wire()
        self._cursor: list[int] | None = None
        self._whole = True  # whether one answer has had all that was missing, since the context was last taken
        self.done = False
        """Whether this replica has everything that the peer held when it gave its last answer."""

    def request(self) -> list[Any]:
        """The next request."""
        if self._cursor is None and not self._whole:
            self._context, self._whole = self._model.context.to_wire(), True
        return [self._context, self._cursor]

    def receive(self, answer: list[Any]) -> bytes:
        """The delta in *answer*. It must be applied before the next `request`."""
        delta, self._cursor = answer
        if self._cursor is not None:
            self._whole = False
        self.done = self._cursor is None and self._whole
        return bytes(delta)


def readable(standing: Write | None, seen: Version | None) -> Write | Missing:
    """What a session that has *seen* this of a key may read at a server where this write is standing."""
    if standing is None:
        return Missing.KEY if seen is None else Missing.DEPENDENCY
    # Only timestamps are compared: two dots with the same timestamp are the same write, so neither is older.
    if seen is not None and standing.timestamp < seen[0]:
        return Missing.DEPENDENCY
    return standing


def seen_after(seen: Version | None, version: Version) -> Version:
    """What a session has seen of a key once it has read *version* as well."""
    if seen is None or seen == version:
        return version
    largest = max(seen, version)
    return Version(*largest[:4], past_to_wire(clock_of(seen).merge(clock_of(version)), dot_of(largest)))
