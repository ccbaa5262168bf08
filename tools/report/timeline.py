"""The timeline of a run: what each process did, what caused it, and where each write was at every moment.

builder.py builds it from traces. Its records refer to each other by index: `process`, `server` and `client` are indexes
into `RunTimeline.processes`, not the ids that a script uses.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import chain, count
from operator import itemgetter
from typing import Literal, NamedTuple, assert_never

from base.formats import output
from base.formats.commands import Command
from base.system.display import counted
from control.trace_events import TracedProblem
from vector_clock import Causality, Replica, VectorClock, Version

MASTER = "master"

FAILURES = {
    "refused": "refused",
    "uncertain": "uncertain",
    "unusable": "no server",
    "undone": "rolled back",
    "lost": "no answer",
}
"""The outcomes of a failed put or get, and their labels."""


class Recovery(NamedTuple):
    """What a server found on its disk when it started."""

    is_revival: bool
    writes: int
    """The number of keys, each with its winner."""
    losers: int
    """The number of their other siblings."""
    corruptions: int

    @property
    def contents(self) -> str:
        """The recovered data for display, such as "2 writes and 1 sibling"."""
        counts = ((self.writes, "write"), (self.losers, "sibling"))
        return " and ".join(counted(number, noun) for number, noun in counts if number)


@dataclass(slots=True)
class Conflict:
    """A change to the writes that a server holds for a key, of which there were several before or are several now."""

    key: str
    siblings: tuple[int, ...]
    """The writes that the server holds afterwards, the winner first."""
    replaced: tuple[int, ...]
    """The writes that it held before and no longer holds."""
    is_restart: bool
    """Whether the server read the siblings from its disk. The replaced writes are then lost rather than obsolete."""
    sentence: str = ""

    @property
    def is_open(self) -> bool:
        """Whether the server has several siblings afterwards."""
        return len(self.siblings) > 1

    @property
    def is_resolved(self) -> bool:
        """Whether one write has replaced the siblings."""
        return not self.is_open and not self.is_restart


@dataclass(slots=True)
class TimelineEvent:
    """One event in one process."""

    process: int
    time: float
    """Microseconds since the run began."""
    kind: str
    """The name of the event, as in base/diagnostics/tracing.py."""
    ordinal: int
    """The event's number in its process's trace, which is that process's entry in the tracing clock."""
    position: int = 0
    """The index of the event in the order of the script, which differs from that in time only within a batch."""
    text: str = ""
    """The label in a diagram. Code reads the other fields, never this one."""
    where: str = ""
    """The location of a command for display, such as "FILE: line 12"."""
    line: int = 0
    """The line number of a command."""
    command: Command | None = None
    problem: TracedProblem | None = None
    """The error or warning."""
    recovery: Recovery | None = None
    peers: tuple[int, ...] = ()
    """The ids of the other servers in an event about links, or about a pull that was applied, delayed or lost."""
    operation: int | None = None
    writes: Sequence[int] = ()
    printed: str = ""
    """What the command printed, for display."""
    output: bytes = b""
    """All that it printed."""
    new_clock: str = ""
    """The process's vector clock for display, if the event changed it and it is short."""
    conflicts: tuple[Conflict, ...] = ()
    """The keys whose siblings the event changed."""
    narration: str = ""
    """A sentence that describes the event. Empty for calls and replies, which are drawn as arrows."""

    @property
    def command_name(self) -> str:
        """The name of the command, or "" for other events."""
        return self.command.name if self.command else ""

    @property
    def conflict_mark(self) -> str:
        """The style of a put or exchange that leaves siblings ("conflict") or replaces them ("resolved"), else ""."""
        if not self.conflicts or self.kind == "started":
            return ""
        return "conflict" if any(conflict.is_open for conflict in self.conflicts) else "resolved"


@dataclass(slots=True)
class TimelineMessage:
    """A call or reply that was delivered, with the events in which it was sent and received."""

    sent: int
    departed: int
    """The event at whose time the copy that arrived left. On a shaped link, that comes after any lost copies."""
    received: int
    name: str
    answer: bool
    operations: list[int] = field(default_factory=list)
    """The operations that it carried or answered."""
    writes: list[int] = field(default_factory=list)
    """The writes that it delivered to a server that was missing them."""
    merged: bool = False
    """Whether it was the answer to a pull that the receiver applied, even if only to its clock."""
    is_commanded: bool = False
    """Whether it is the answer to the pull of a `gossip` command, which is shown even if it changes nothing."""


@dataclass(slots=True)
class LostMessage:
    """A call or reply that a lossy link dropped. It may have been retransmitted."""

    event: int
    """The caller's event, timed at the moment when the message was sent."""
    sender: int
    receiver: int
    name: str
    answer: bool


@dataclass(slots=True)
class Arrival:
    """The arrival of a write at a server."""

    server: int
    event: int
    source: int | None
    """The server that it came from; None if a client put it here."""
    message: int | None
    won: bool
    """Whether the server answers gets with it afterwards. If not, it is a losing sibling or was dropped."""
    held: int | None
    """The server's winner for the key before."""


@dataclass(slots=True)
class TimelineWrite:
    """A write, with the servers that it reached and the gets that read it."""

    key: str
    value: str
    data: bytes
    """The whole value, of which *value* is the display."""
    timestamp: int
    version: Version
    clock: VectorClock
    data_id: int = 0
    """Tells apart values that look alike. It is 0 if *value* is exact, and otherwise equal only for equal data."""
    dot: str = ""
    """The dot for display, such as "0: 2" for the second write that server 0 accepted."""
    rank: int = 0
    """The position in the order of all writes. See `clocks.relate_writes` for this and the next two fields."""
    chain: int = 0
    rivals: list[int] = field(default_factory=list)
    operation: int | None = None
    arrivals: list[Arrival] = field(default_factory=list)
    reads: list[int] = field(default_factory=list)
    """The operations that read it."""

    def is_concurrent_with(self, other: TimelineWrite) -> bool:
        """Return whether *other* is a different write to the same key and neither happened before the other."""
        if self.key != other.key or self.timestamp == other.timestamp:  # a fail-over can store one put twice
            return False
        return self.clock.compare(other.clock) is Causality.CONCURRENT


class ReceivedClock(NamedTuple):
    """A vector clock that arrived in a message."""

    sender: int
    clock: VectorClock


StepKind = Literal["start", "put", "get", "pull", "reply", "died"]


class ClockStep(NamedTuple):
    """What an event did to the vector clock of a server or client."""

    event: int
    process: int
    kind: StepKind
    before: VectorClock
    received: tuple[ReceivedClock, ...]
    after: VectorClock


@dataclass(slots=True)
class ServerAnswer:
    """One server's answer to an operation."""

    server: int
    event: int
    answer: str
    """One of "stored", "value" and "ERR_KEY". In releases up to 0.4.0, servers also answered "ERR_DEP"."""
    held: int | None
    """The winner among the writes that the server held for the key before the operation."""
    losers: tuple[int, ...]
    """The other siblings."""
    is_rejected: bool = False
    """Whether the client received the answer, and found it older than what its session had seen."""

    @property
    def verdict(self) -> str:
        """The answer, or "ERR_DEP" if the client rejected it."""
        return "ERR_DEP" if self.is_rejected else self.answer


OperationName = Literal["put", "get"]


@dataclass(slots=True)
class TimelineOperation:
    """A client's put or get."""

    client: int
    name: OperationName
    key: str
    value: str
    where: str
    line: int
    timestamp: int
    began: float
    command: int
    has_gossip: bool = True
    """False if background gossip was off or paused at the time."""
    ended: float = 0.0
    event: int | None = None
    """The event in which the client received the outcome, or None if it never did."""
    outcome: str = ""
    data: bytes = b""
    """The whole value that a get read."""
    asked: list[ServerAnswer] = field(default_factory=list)
    write: int | None = None
    """The write that it made or read."""
    seen: int | None = None
    """The newest write to the key that the session had seen before."""
    seen_by: int | None = None
    """The operation in which the session saw that write."""
    why: list[str] = field(default_factory=list)

    @property
    def is_write(self) -> bool:
        """Whether the operation makes a write, rather than reading one."""
        match self.name:
            case "put":
                return True
            case "get":
                return False
            case _:
                assert_never(self.name)

    @property
    def text(self) -> str:
        """The operation and its outcome, which is omitted for a successful put."""
        asked = f"{self.name} {self.key}{f' {self.value}' if self.is_write else ''}"
        if self.outcome == "stored":
            return asked
        return f"{asked} → {self.value if self.outcome == 'value' else FAILURES.get(self.outcome, self.outcome)}"


@dataclass(slots=True)
class Uptime:
    """The events between which one incarnation of a server ran. *ended* is None if it ran to the end."""

    process: int
    began: int
    ended: int | None

    def includes(self, event: int) -> bool:
        """Return whether the server is running after *event*."""
        return self.began <= event and (self.ended is None or event < self.ended)


class StoreChange(NamedTuple):
    """From *event* on, *write* is the winner for *key* at *server*. None means that it restarted without the key."""

    event: int
    server: int
    key: str
    write: int | None


class Staleness(NamedTuple):
    """From *time* on, how many keys differ between running servers, and how many even within one partition."""

    time: float
    overall: int
    within_partition: int


@dataclass(slots=True)
class ScriptLine:
    """A line of the script that was executed or rejected."""

    event: int
    """The command event, or the error event if the line could not be parsed."""
    where: str
    line: int
    text: str
    """The command or comment; empty if the line could not be parsed."""
    command: Command | None = None
    answer: str = ""
    """What it printed, for display."""
    output_parts: tuple[bytes, ...] = ()
    """All that it printed. The parts are not joined, to avoid a copy of a large value for each get."""
    error: str = ""
    """Its error message, without the location."""
    result: int | None = None
    """The event in which it changed the stores or the running servers, or failed. A put or get has its operation's."""

    @property
    def output(self) -> bytes:
        """All that it printed, without the last newline."""
        return b"".join(self.output_parts).removesuffix(b"\n")

    @property
    def output_lines(self) -> int:
        """The number of lines that it printed. `answer` may have only the first ones."""
        return sum(part.count(b"\n") for part in self.output_parts)


@dataclass(slots=True)
class RunTimeline:
    """Everything that happened in a run, in chronological order."""

    version: str = ""
    options: list[str] = field(default_factory=list)
    has_gossip: bool = True
    """False if the gossip interval was 0."""
    scripts: list[str] = field(default_factory=list)
    """Where the commands came from."""
    length: float = 0.0
    processes: list[str] = field(default_factory=list)
    events: list[TimelineEvent] = field(default_factory=list)
    messages: list[TimelineMessage] = field(default_factory=list)
    losses: list[LostMessage] = field(default_factory=list)
    operations: list[TimelineOperation] = field(default_factory=list)
    writes: list[TimelineWrite] = field(default_factory=list)
    key_names: dict[bytes, str] = field(default_factory=dict)
    """The display name of each key, which is unique within the run."""
    replicas: dict[Replica, str] = field(default_factory=dict)
    """The entries of a vector clock in order, with labels such as "0" or "0, incarnation 2"."""
    steps: list[ClockStep] = field(default_factory=list)
    """Empty for traces of releases up to 0.3.0, in which only writes had clocks."""
    changes: list[StoreChange] = field(default_factory=list)
    uptimes: list[Uptime] = field(default_factory=list)
    partitions: list[tuple[int, list[list[int]]]] = field(default_factory=list)
    """Pairs of an event and the partitions of the running servers from then on."""
    colours: list[list[int]] = field(default_factory=list)
    """For each entry of `partitions`, the colour index of each partition."""
    staleness: list[Staleness] = field(default_factory=list)

    lines: list[ScriptLine] = field(default_factory=list)
    opening: int | None = None
    """The event that the report selects when it opens."""

    def id_of(self, process: int) -> int:
        """Convert the index of a server or client to the id that the script uses."""
        return int(self.processes[process].partition(" ")[2])

    def changes_in_script_order(self) -> list[tuple[int, StoreChange]]:
        """Return the changes to the stores in the order of the script, each after the position of its event."""
        return sorted(((self.events[change.event].position, change) for change in self.changes), key=itemgetter(0))

    def concurrent_with(self, write: TimelineWrite) -> list[TimelineWrite]:
        """Return every write that is concurrent with *write*, oldest first, whether or not they ever met."""
        return sorted(filter(write.is_concurrent_with, self.writes), key=lambda other: other.rank)


# -- data derived from a complete timeline ---------------------------------------------------------------


def list_script(timeline: RunTimeline) -> list[ScriptLine]:
    """List the executed lines in order. A retried line appears once, with its last answer."""
    lines: list[ScriptLine] = []
    positions: dict[str, int] = {}  # where -> position in `lines`
    for number, event in enumerate(timeline.events):
        if event.kind == "command":
            line = ScriptLine(number, event.where, event.line, event.text, event.command, *_answer(timeline, event))
            if event.where and event.where in positions:
                first = lines[positions[event.where]]
                first.answer, first.output_parts = line.answer, line.output_parts
                continue
        elif (problem := event.problem) is not None:
            where, error = problem.where, ": ".join(filter(None, (problem.command_name, problem.reason)))
            known = positions.get(where)
            if not where and lines and (last := lines[-1].command) and last.name == problem.command_name:
                known = len(lines) - 1  # at the prompt, a problem names only the command that was running
            if known is not None:
                lines[known].error = "; ".join(filter(None, (lines[known].error, error)))
                lines[known].result = number
                continue
            line = ScriptLine(number, where, problem.line, "", error=error)
        else:
            if lines and (command := lines[-1].command) and _is_result(timeline, event, command):
                lines[-1].result = number
            continue
        if line.where:
            positions[line.where] = len(lines)
        lines.append(line)
    return lines


def _is_result(timeline: RunTimeline, event: TimelineEvent, command: Command) -> bool:
    """Return whether an event during a command shows its effect on the stores or the running servers."""
    if event.kind == "learnt":
        return command.name == "gossip" and (*event.peers, timeline.id_of(event.process)) == command.ids
    return event.kind in ("started", "killed", "stable")


def _answer(timeline: RunTimeline, event: TimelineEvent) -> tuple[str, tuple[bytes, ...]]:
    """Return what a command printed, for display and as parts."""
    if event.command is None or event.operation is None:
        return event.printed, (event.output,)
    operation = timeline.operations[event.operation]
    if operation.is_write or operation.outcome not in ("value", "ERR_KEY", "ERR_DEP"):
        return "", ()
    if operation.outcome == "value":
        return f"{operation.key}:{operation.value}", output.line(event.command.key, operation.data)
    return f"{operation.key}:{operation.outcome}", output.line(event.command.key, operation.outcome.encode())


def opening_event(timeline: RunTimeline, first_conflict: int | None) -> int | None:
    """Choose the event to show first: an ERR_DEP, else a conflict, else a partition, else any put or get."""
    candidates = chain(
        (operation.event for operation in timeline.operations if operation.outcome == "ERR_DEP"),
        [first_conflict],
        (event for event, partitions in timeline.partitions if len(partitions) > 1),
        (operation.event for operation in timeline.operations),
    )
    return next((event for event in candidates if event is not None), None)


def assign_colours(timeline: RunTimeline) -> list[list[int]]:
    """Give each partition a colour index that it keeps for as long as it exists.

    After a split or merge, a colour passes to the partition that shares the most servers with its previous owner. A tie
    goes to the partition that has the same lowest server.
    """
    result: list[list[int]] = []
    before: list[tuple[list[int], int]] = []
    for _, partitions in timeline.partitions:
        candidates = [
            (-len({*servers} & {*earlier}), servers[0] != earlier[0], index, colour)
            for index, servers in enumerate(partitions)
            for earlier, colour in before
            if {*servers} & {*earlier}
        ]
        colours: dict[int, int] = {}
        for _, _, index, colour in sorted(candidates, key=itemgetter(0, 1)):
            if index not in colours and colour not in colours.values():
                colours[index] = colour
        for index in range(len(partitions)):
            if index not in colours:
                colours[index] = next(colour for colour in count() if colour not in colours.values())
        result.append([colours[index] for index in range(len(partitions))])
        before = list(zip(partitions, result[-1], strict=True))
    return result
