"""One replica of the store: puts, gets, conflicts and anti-entropy.

This module does no I/O and no locking. vector_clock.py defines replica, dot, vector clock and context.
node/protocol/gossip.py decides who pulls from whom, and when. A replica knows nothing of sessions
(node/protocol/session.py).

Theory of operation
-------------------
For each key, the store keeps every write that is not obsolete: no other write that it holds happened after it. These
are the key's *siblings*. Usually there is one, and several mean a conflict.

    put            stamps a write, which happens after everything that the replica holds, and so replaces all siblings
    get            returns the *winner*, the sibling with the latest timestamp
    print_store    lists the winners
    merge          combines two replicas' siblings of a key; the order of merges doesn't affect the result
    answer         sends another replica the writes that it is missing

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
end of this *pass*, it asks once more from the start, with its updated context. B keeps no state between answers, so any
answer may safely be lost, duplicated or interrupted. B finds the missing writes through an index by dot, so the cost of
a pull depends on how much A is missing and not on the size of the store (`DotIndex`).

A losing sibling never travels before its winner, or A could show a value that B does not. It goes along with the
winner, so that A merges each key once, or in the next pass if it doesn't fit. A partial answer may thus be empty.

The write-ahead log is a sequence of the same deltas. Recovery applies them as if a peer had sent them. Only puts and
deltas change the replica's vector clock, and both are logged, so a restart restores it exactly.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from copy import copy
from itertools import chain
from typing import NamedTuple

from base.formats import output
from base.formats.delta import Delta, Format1Delta, pack_delta, take_chunk, unpack_delta
from base.formats.messages import Operation, Reply, Write, in_chunks, total_size
from vector_clock import (
    CausalOrder,
    Context,
    Dot,
    NodeClock,
    Replica,
    ReplicaClock,
    Version,
    WireContext,
    WireDot,
    clock_of,
    rank,
    wire_dot_of,
)

CHUNK_BYTES = 1 << 20
"""The approximate size of one answer to a pull. An answer ends with the write that reaches this size."""

MAX_SIBLINGS_READ = 100_000
"""A partial answer ends once it has searched this many siblings for missing losers, since gets and puts wait."""

SNAPSHOT_CHUNK_BYTES = 32 << 10
"""The approximate size of a delta in a snapshot. Packing larger ones would delay concurrent appends."""

BLOCK_SIZE = 256
"""The number of consecutive counters in one block of the `DotIndex`."""


class PullRequest(NamedTuple):
    """A request for the writes that *context* does not cover, starting after *cursor*."""

    context: WireContext
    cursor: WireDot | None


class PullAnswer(NamedTuple):
    """A packed delta, and the cursor for the next request if more writes are missing."""

    delta: bytes
    cursor: WireDot | None


# -- the replica -------------------------------------------------------------------------------------------

Siblings = Sequence[Write]
"""Concurrent writes to one key, the winner first. They are replaced as a whole, and never changed in place."""


def merge(mine: Siblings, theirs: list[Write], order: CausalOrder) -> list[Write]:
    """Merge my siblings of a key with another replica's, keeping those that happened before none of the other side.

    A write that both sides hold is kept once. Writes of the same side are concurrent, and need no comparison.

    The result must be a choice among these writes, never a new value such as their union. Replicas send each other only
    the dots that are missing, so a value that one of them made up under a known dot would never reach the others.
    """
    if mine:
        theirs = order.not_covered(theirs, by=mine)
        mine = order.not_covered(mine, by=theirs)
    elif len(theirs) == 1:  # a new key without a conflict
        return theirs
    return sorted([*mine, *theirs], key=rank, reverse=True)


class Decision(NamedTuple):
    """The results of a sequence of operations, to be committed once their writes are logged."""

    replies: dict[int, Reply]
    """By session."""
    writes: list[Write]
    """The writes of all puts, in order."""
    clock: ReplicaClock
    """The replica's clock after all operations."""
    last_puts: dict[bytes, Write]
    """By key, for the gets that follow."""


class MergePlan(NamedTuple):
    """The effect of a delta: the siblings of its keys before and after, and the writes that come and go."""

    before: dict[bytes, Siblings]
    after: dict[bytes, list[Write]]
    added: list[Write]
    removed: list[Write]

    def without(self, keys: Collection[bytes]) -> MergePlan:
        """Return the plan for all other keys."""
        return MergePlan(
            before={key: siblings for key, siblings in self.before.items() if key not in keys},
            after={key: siblings for key, siblings in self.after.items() if key not in keys},
            added=[write for write in self.added if write.key not in keys],
            removed=[write for write in self.removed if write.key not in keys],
        )


class Model:
    """One replica. Its methods never block, and only `plan_merge` may run beside another one."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.context = Context()
        self.clock = ReplicaClock(replica)
        self.merges = 0  # how many keys have been merged, which shows a probe that the server is working
        self._store: dict[bytes, Siblings] = {}  # by key
        self._index = DotIndex()

    @property
    def largest_timestamp(self) -> int:
        """The largest timestamp of all writes that the replica has received or heard of."""
        return self.clock.read().latest

    @property
    def live_bytes(self) -> int:
        """The approximate size of all siblings in a log, excluding their vector clocks."""
        return self._index.size

    # -- puts and gets -------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes, timestamp: int, client: NodeClock | None, decision: Decision) -> Version:
        """Merge the *client*'s clock, and add a stamped write to a decision. Raises LatePutError.

        The write takes effect with `commit`, once it is logged.
        """
        if client is not None:
            decision.clock.merge(client)
        version = decision.clock.stamp(timestamp)
        decision.writes.append(Write(key, value, *version))
        return version

    def commit(self, decision: Decision) -> None:
        """Let each put of the latest decision replace the siblings of its key: it happened after all of them."""
        if decision.writes:
            last_puts = {write.key: write for write in decision.writes}
            self._index.update(added=last_puts.values(), removed=self.siblings(last_puts))
            self._store |= {key: [write] for key, write in last_puts.items()}
            self.context.add_range(self.replica, decision.writes[0].counter, decision.writes[-1].counter + 1)
            self.clock = decision.clock

    def get(self, key: bytes) -> Write | None:
        """Return the winner of *key*, the sibling with the latest timestamp, if there is any."""
        siblings = self._store.get(key)
        return siblings[0] if siblings else None

    def print_store(self) -> Iterator[bytes]:
        """Return the present winners as lines, sorted by key. The lines are formatted lazily, in chunks."""
        return map(output.lines, in_chunks(self.winners()))

    def decide(self, operations: Sequence[Operation], earlier: Decision | None = None) -> Decision:
        """Compute the results of puts and gets in order, without changing the replica. Raises LatePutError.

        The caller must log the writes and then call `commit`. If logging fails, the writes never existed and their dots
        are free again. A batch may continue an *earlier* decision that has not been committed.
        """
        decision = earlier._replace(replies={}) if earlier else Decision({}, [], copy(self.clock), {})
        values: defaultdict[int, list[bytes | None]] = defaultdict(list)  # by session
        versions: defaultdict[int, list[Version | None]] = defaultdict(list)
        last_of = {operation.session: operation for operation in operations}
        for operation in operations:
            key, value, timestamp, session, client_clock = operation
            if value is None:
                winner = decision.last_puts.get(key) or self.get(key)
                values[session].append(winner and winner.value)
                versions[session].append(winner and winner.version)
            else:
                values[session].append(None)
                versions[session].append(self.put(key, value, timestamp, client_clock, decision))
                decision.last_puts[key] = decision.writes[-1]
            if operation is last_of[session]:
                decision.replies[session] = Reply(values[session], versions[session], decision.clock.read())
        return decision

    def winners(self) -> list[Write]:
        """Return the winners, sorted by key."""
        return [self._store[key][0] for key in sorted(self._store)]

    def siblings(self, keys: Iterable[bytes] | None = None) -> list[Write]:
        """Return the siblings of each of these keys in turn, or of all keys. Each key's winner comes first."""
        return [write for key in (self._store if keys is None else keys) for write in self._store.get(key, ())]

    # -- writes from other replicas ------------------------------------------------------------------------

    def plan_merge(self, writes: Iterable[Write], rule: Callable[..., list[Write]] | None = None) -> MergePlan:
        """Merge another replica's siblings with this one's, by `merge` or another *rule*, without changing the store.

        This is most of the work of `apply`. A server does it beforehand, so that gets and puts need not wait for it.
        """
        by_key: dict[bytes, list[Write]] = {}
        for write in writes:
            by_key.setdefault(write.key, []).append(write)

        rule = rule or merge
        order = CausalOrder()
        plan = MergePlan(before={}, after={}, added=[], removed=[])
        for key, theirs in by_key.items():
            mine = self._store.get(key, ())
            merged = plan.after[key] = rule(mine, theirs, order)
            if not mine and len(theirs) == 1:  # nothing was compared, and nothing can be removed
                plan.added.extend(merged)
                continue
            self.merges += 1
            plan.before[key] = mine
            old, new = set(mine), set(merged)
            plan.added.extend(new - old)
            plan.removed.extend(old - new)
        return plan

    def apply(
        self,
        writes: Sequence[Write],
        context: Context | None = None,
        clock: NodeClock | None = None,
        plan: MergePlan | None = None,
    ) -> None:
        """Merge another replica's siblings into the store, and then its *context* and its *clock*, if given.

        This is idempotent and commutative: repeating or reordering deltas gives the same store. *plan* is an earlier
        result of `plan_merge`; the keys that have changed since are merged again.
        """
        if plan is None:
            plan = self.plan_merge(writes)
        outdated = self._keys_changed_since(plan)
        if outdated:
            self.apply([write for write in writes if write.key in outdated])
            plan = plan.without(outdated)

        self._store |= plan.after
        self._index.update(plan.added, plan.removed)
        if context is not None:
            self.context.join(context)
        else:
            self.context.add_dots_of(writes)
        if clock is not None:
            self.clock.merge(clock)

    def _keys_changed_since(self, plan: MergePlan) -> set[bytes]:
        """Return the keys of a plan whose list of siblings has been created or replaced since the plan was made."""
        held = plan.after.keys() & self._store.keys()
        return {key for key in held if self._store[key] is not plan.before.get(key)}

    def would_change(self, writes: Iterable[Write], context: Context | None, clock: NodeClock | None = None) -> bool:
        """Return whether `apply` would change the store, the context or the vector clock."""
        if clock is not None and not clock.vector <= self.clock.read().vector:
            return True
        if context is not None and not self.context.includes(context):
            return True
        return any(self.context.not_covered(writes))

    # -- anti-entropy --------------------------------------------------------------------------------------

    def answer(self, request: PullRequest) -> PullAnswer:
        """Answer a peer's pull: completely if everything that it is missing fits in one chunk, or else partially."""
        theirs = Context.from_wire(request.context)
        after = None if request.cursor is None else Dot.from_wire(request.cursor)
        clock = self.clock.read()

        missing = self.missing_in(theirs, after)
        chunk = take_chunk(missing, CHUNK_BYTES)
        has_more = next(missing, None) is not None
        if request.cursor is None and not has_more:
            return PullAnswer(pack_delta(chunk, self.context.beyond(theirs), clock), None)

        ready, postponed = self._group_siblings(chunk, theirs)
        cursor = None
        if has_more or postponed:
            handled = len(chunk) - len(postponed)
            cursor = wire_dot_of(chunk[handled - 1])
        return PullAnswer(pack_delta(ready, None, clock), cursor)

    def _group_siblings(self, chunk: list[Write], theirs: Context) -> tuple[list[Write], list[Write]]:
        """Return the writes of a partial answer, and the end of the *chunk* that must wait for the next answer."""
        has_conflicts = any(len(self._store[write.key]) > 1 for write in chunk)
        if not has_conflicts:
            return chunk, []
        rest = iter(chunk)
        ready = take_chunk(self._losers_after_winners(rest, theirs), CHUNK_BYTES)
        return ready, list(rest)

    def _losers_after_winners(self, missing: Iterable[Write], context: Context) -> Iterator[Write]:
        """Yield each missing winner with its missing losers, and each missing loser whose winner *context* covers."""
        read = 0
        for write in missing:
            siblings = self._store[write.key]
            winner = siblings[0]
            if write == winner:
                yield from context.not_covered(siblings)
                read += len(siblings)
                if read >= MAX_SIBLINGS_READ:
                    return
            elif context.covers_write(winner):
                yield write

    def missing_in(self, context: Context, after: Dot | None = None) -> Iterator[Write]:
        """Yield the writes that *context* does not cover, in dot order, starting *after* the given dot."""
        beyond = self.context.beyond(context)
        for replica in sorted({*beyond.vector, *beyond.cloud}):
            if after is None or replica > after.replica:
                yield from self._index.missing_in(context, replica, 0)
            elif replica == after.replica:
                yield from self._index.missing_in(context, replica, after.counter)

    # -- snapshots and recovery ----------------------------------------------------------------------------

    def snapshot(self) -> Iterator[bytes]:
        """Return deltas that hold the whole replica as it is now.

        They are packed lazily from a copy, so another thread may consume them while the replica changes.
        """
        return _snapshot_deltas(self.siblings(), self.context.copy(), self.clock.read())

    def covers(self, delta: bytes) -> bool:
        """Check whether the replica holds, or has superseded, every write of a delta from disk."""
        return all(map(self.context.covers_write, unpack_delta(delta, from_disk=True).writes))

    def recover(self, deltas: Iterable[Delta], corrupted: bool) -> None:
        """Replay the deltas from disk. If the files were *corrupted*, ignore contexts: they may cover lost writes."""
        last_puts: dict[tuple[int, int], Version] = {}  # by incarnation of this server
        for delta in deltas:
            writes, context, clock = delta
            self.apply(writes, None if corrupted else context, clock, self._plan_replay(delta))
            if clock is None and writes:  # the server's own puts, the last of which has its clock at the time
                version = writes[-1].version
                last_puts[version.dot.replica] = max(version, last_puts.get(version.dot.replica, version))
        for version in sorted(last_puts.values(), reverse=True):  # the newest usually covers all the others
            if not self.clock.read().vector.covers(version.dot):
                self.clock.merge(NodeClock(clock_of(version), version.timestamp))

    def _plan_replay(self, delta: Delta) -> MergePlan:
        """Plan the merge of a stored delta, whose writes to a key need not be concurrent."""
        if isinstance(delta, Format1Delta):  # its releases kept only the winner
            return self.plan_merge(delta.writes, lambda mine, theirs, _: [max([*mine, *theirs], key=rank)])
        if delta.clock is None:  # the server's own puts, in order
            return self.plan_merge({write.key: write for write in delta.writes}.values())
        return self.plan_merge(delta.writes)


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


# -- the index by dot --------------------------------------------------------------------------------------


class DotIndex:
    """All siblings of a replica by dot, so that a pull finds the missing ones without looking at the others.

    Writes arrive and become obsolete in any order, so they are kept in blocks, which are sorted only when read.
    """

    def __init__(self) -> None:
        self.size = 0
        """The sum of the writes' `size`."""
        self._blocks: dict[tuple[int, int, int], dict[int, Write]] = {}  # (*replica, block number) -> counter -> write
        self._in_order: list[tuple[int, int, int]] = []  # the keys of `_blocks`

    def update(self, added: Collection[Write], removed: Collection[Write]) -> None:
        """Remove writes that are in the index, and then add some that are not."""
        for write in removed:
            name = write.server, write.incarnation, write.counter // BLOCK_SIZE
            block = self._blocks.get(name)
            if block is None:
                continue
            block.pop(write.counter, None)
            if not block:
                del self._blocks[name]
                del self._in_order[bisect_left(self._in_order, name)]
        for write in added:
            name = write.server, write.incarnation, write.counter // BLOCK_SIZE
            if (block := self._blocks.get(name)) is None:
                block = self._blocks[name] = {}
                insort(self._in_order, name)
            block[write.counter] = write
        self.size += total_size(added) - total_size(removed)

    def missing_in(self, context: Context, replica: Replica, after: int) -> Iterator[Write]:
        """Yield the writes of *replica* that *context* does not cover, in order, starting *after* a counter."""
        after, cloud = max(after, context.vector.get(replica, 0)), context.cloud.get(replica)
        first = bisect_left(self._in_order, (*replica, (after + 1) // BLOCK_SIZE))
        for position in range(first, bisect_left(self._in_order, (replica.server, replica.incarnation + 1))):
            name = self._in_order[position]
            start, block = name[-1] * BLOCK_SIZE, self._blocks[name]
            if cloud is None or not cloud.has(start, start + BLOCK_SIZE):
                writes = [block[counter] for counter in sorted(block) if counter > after]
                yield from writes if cloud is None else context.not_covered(writes)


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

    @property
    def pass_was_idle(self) -> bool:
        """Whether a pass of partial answers has just ended, and has left the context unchanged."""
        pass_has_ended = self._cursor is None and not self._is_complete
        return pass_has_ended and self._context == self._model.context.to_wire()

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
