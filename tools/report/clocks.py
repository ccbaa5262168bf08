"""Follow the vector clocks of servers and clients through a run, and find the writes that are concurrent.

A trace has each write's clock, and a process's clock after each event. An event may be a whole batch, so the clocks
between its operations are derived: after a put, the server's clock is the write's, and a client merges each reply.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from functools import reduce

from tools.report.timeline import ClockStep, ReceivedClock, RunTimeline, ServerAnswer, StepKind, TimelineWrite
from vector_clock import Replica, VectorClock, rank

MAX_INLINE_ENTRIES = 6
"""The longest clock that is written as a vector, such as [1, 0, 2], beside an event."""


class ClockFollower:
    """Adds a `ClockStep` to the timeline for each event that involves a process's clock. Processes are indexes."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._clocks: dict[int, VectorClock] = defaultdict(VectorClock)
        self._replies: dict[int, VectorClock] = {}  # a server's event -> the clock in its reply

    def start(self, event: int, server: int, recovered: VectorClock) -> None:
        """Record the clock that a server recovered."""
        self._add(event, server, "start", (), recovered)

    def died(self, event: int, client: int) -> None:
        """Record that a client died, and its clock with it."""
        if client in self._clocks:
            self._add(event, client, "died", (), VectorClock())

    def execute(self, server: int, operations: Sequence[tuple[int, int | None, VectorClock | None]]) -> None:
        """Record a server's operations: the event and client of each and, for a put, the clock of its write."""
        replied: dict[int, VectorClock] = {}  # client -> the last reply to it in this batch
        for event, client, written in operations:
            if written is None:
                self._add(event, server, "get", (), self._clocks[server])
            elif client is None:
                self._add(event, server, "put", (), written)
            else:
                carried = self._clocks[client].merge(replied[client]) if client in replied else self._clocks[client]
                self._add(event, server, "put", (ReceivedClock(client, carried),), written)
            self._replies[event] = self._clocks[server]
            if client is not None:
                replied[client] = self._clocks[server]

    def operate(self, client: int, operations: Sequence[tuple[int, list[ServerAnswer]]], after: VectorClock) -> None:
        """Record a client's operations, each with its event and its answers. *after* is its clock at the end."""
        for position, (event, answers) in enumerate(operations, 1):
            sent = (ReceivedClock(one.server, self._replies.pop(one.event, VectorClock())) for one in answers)
            received = tuple(reply for reply in sent if reply.clock <= after)  # the others never arrived
            merged = after
            if position < len(operations):
                merged = reduce(VectorClock.merge, (reply.clock for reply in received), self._clocks[client])
            self._add(event, client, "reply", received, merged)

    def learn(self, event: int, server: int, sender: int | None, carried: VectorClock, after: VectorClock) -> None:
        """Record that a server merged the clock in the answer to its pull."""
        self._add(event, server, "pull", () if sender is None else (ReceivedClock(sender, carried),), after)

    def _add(
        self, event: int, process: int, kind: StepKind, received: tuple[ReceivedClock, ...], after: VectorClock
    ) -> None:
        self._timeline.steps.append(ClockStep(event, process, kind, self._clocks[process], received, after))
        self._clocks[process] = after


# -- the entries of a clock --------------------------------------------------------------------------------


def name_replicas(timeline: RunTimeline, incarnations: dict[int, list[int]]) -> dict[Replica, str]:
    """Choose and label the entries that a clock shows, given the *incarnations* of each server id in this run.

    They are the replicas that occur in any clock, and the first incarnation of every other server.
    """
    clocks = {*(write.clock for write in timeline.writes), *(step.after for step in timeline.steps)}
    clocks.update(one.clock for step in timeline.steps for one in step.received)
    replicas = set(map(Replica._make, set().union(*(clock.counters for clock in clocks))))
    silent = incarnations.keys() - {replica.server for replica in replicas}
    replicas |= {Replica(server, incarnations[server][0]) for server in silent}
    labels = {}
    for replica in sorted(replicas):
        server, incarnation = replica
        if incarnation not in incarnations.get(server, ()):
            labels[replica] = f"{server}, earlier run"
        elif ordinal := incarnations[server].index(incarnation):
            labels[replica] = f"{server}, incarnation {ordinal + 1}"
        else:
            labels[replica] = f"{server}"
    return labels


def format_clock(timeline: RunTimeline, clock: VectorClock) -> str:
    """Format a clock as a vector, such as [1, 0, 2], with an entry for each of `RunTimeline.replicas`."""
    return str([clock.counter(replica) for replica in timeline.replicas])


def inline_clocks(timeline: RunTimeline) -> dict[int, str]:
    """Return the new clock of each event that changes one, unless the clocks are too long for a diagram."""
    if len(timeline.replicas) > MAX_INLINE_ENTRIES:
        return {}
    return {
        step.event: format_clock(timeline, step.after)
        for step in timeline.steps
        if step.kind != "died" and (step.after != step.before or (step.kind == "start" and step.after.entries))
    }


# -- concurrent writes -------------------------------------------------------------------------------------


def relate_writes(writes: list[TimelineWrite]) -> None:
    """Fill in `rank`, `chain` and `rivals`, from which the page tells the order and concurrency of any two writes.

    A list of all concurrent pairs would be quadratic in size. Instead, the writes to each key are split into *chains*,
    in which each write happened before the next. Happened-before is transitive, so the earlier writes of a chain that
    are concurrent with a given write are a suffix of it, and the first of them describes them all.
    """
    chains: dict[str, list[list[int]]] = defaultdict(list)
    for position, number in enumerate(sorted(range(len(writes)), key=lambda number: rank(writes[number].version))):
        write = writes[number]
        write.rank = position
        _add_to_chain(writes, number, chains[write.key])


def _add_to_chain(writes: list[TimelineWrite], number: int, chains: list[list[int]]) -> None:
    """Find a write's rivals in the chains of its key, and append it to the first chain that it extends."""
    write = writes[number]

    def is_before(earlier: int) -> bool:
        return writes[earlier].clock <= write.clock

    write.chain = len(chains)
    for index, chain in enumerate(chains):
        if is_before(chain[-1]):
            write.chain = min(write.chain, index)
            continue
        first = chain[bisect_left(chain, True, key=lambda earlier: not is_before(earlier))]
        if not write.clock <= writes[first].clock:
            write.rivals.append(first)
    if write.chain == len(chains):
        chains.append([])
    chains[write.chain].append(number)
