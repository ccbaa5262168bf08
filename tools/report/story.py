"""What the story of a run consists of: who did what, what caused it, and where each write was at every moment.

May live here: the parts of a story, as the page receives them, and what can be read off a story that is complete: the
lines of its script, where to begin to look, and which partitions go on. May not: how a story is made from traces
(tools/report/builder.py).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count
from operator import itemgetter

MASTER = "master"


@dataclass(slots=True)
class StoryEvent:
    """An event of the story."""

    process: int
    time: float
    """Microseconds since the run began."""
    kind: str
    """The name of the event, as in rpc/tracing.py."""
    clock: tuple[int, ...]
    """Process, number, process, number, …: each entry of the process's vector clock that is new or has changed."""
    text: str = ""
    where: str = ""
    operation: int | None = None
    writes: list[int] = field(default_factory=list)
    printed: str = ""
    """What the command printed."""
    said: str = ""
    """What has just happened, in a sentence; empty for calls and answers, which are arrows."""


@dataclass(slots=True)
class Message:
    """A call or an answer that has arrived: from one event to another."""

    sent: int
    received: int
    name: str
    answer: bool
    operations: list[int] = field(default_factory=list)
    """The operations that it is about."""
    writes: list[int] = field(default_factory=list)
    """The writes that it brought and that the receiver lacked."""


@dataclass(slots=True)
class Loss:
    """A call or an answer that was lost on its way, over a link with a shape. It may have been sent again."""

    event: int
    """The event of the process that calls; at its time, the message was sent."""
    sender: int
    receiver: int
    name: str
    answer: bool


@dataclass(slots=True)
class Arrival:
    """A write has come to a server."""

    server: int
    event: int
    source: int | None
    """The server that it came from; None if a client put it here."""
    message: int | None
    stood: bool
    """Whether it replaced what was there."""


@dataclass(slots=True)
class StoryWrite:
    """A write."""

    key: str
    value: str
    timestamp: int
    dot: str
    clock: list[str]
    """The entries of its vector clock, spelled like dots."""
    concurrent: list[int] = field(default_factory=list)
    """The concurrent writes that it met at some server."""
    operation: int | None = None
    arrivals: list[Arrival] = field(default_factory=list)
    reads: list[int] = field(default_factory=list)
    """The operations that read it."""


@dataclass(slots=True)
class ServerAnswer:
    """A server has carried out an operation."""

    server: int
    event: int
    answer: str
    """"stored", "value", "ERR_KEY" or "ERR_DEP"."""
    standing: int | None
    """The write of the key that the server held before."""


@dataclass(slots=True)
class StoryOperation:
    """An operation: a put or a get of a client."""

    client: int
    put: bool
    key: str
    value: str
    where: str
    timestamp: int
    began: float
    command: int | None
    ended: float = 0.0
    event: int | None = None
    """The event at the client, which knows the outcome; None if no outcome ever reached it."""
    outcome: str = ""
    asked: list[ServerAnswer] = field(default_factory=list)
    write: int | None = None
    """The write that it made or read."""
    seen: int | None = None
    """The largest write of the key that the session had seen before."""
    seen_by: int | None = None
    """The operation in which the session saw that write."""
    why: list[str] = field(default_factory=list)

    @property
    def text(self) -> str:
        """The operation with its outcome; a put that was stored is shown without."""
        asked = f"put {self.key} {self.value}" if self.put else f"get {self.key}"
        if self.outcome == "stored":
            return asked
        return f"{asked} → {self.value if self.outcome == 'value' else self.outcome}"


@dataclass(slots=True)
class Life:
    """One life of a server: it ran from one event to another, or to the end."""

    process: int
    began: int
    ended: int | None


@dataclass(slots=True)
class ScriptLine:
    """A line of the script that ran, or that was an error."""

    event: int
    """The command, or else the error."""
    where: str
    text: str
    """The command; empty where the line was none."""
    answer: str
    """What it printed."""
    error: str = ""
    """What it said on stderr, without the place."""


@dataclass(slots=True)
class Story:
    """The whole story, in the order of time. Processes, events, writes and so on are numbered by their position."""

    version: str = ""
    options: list[str] = field(default_factory=list)
    scripts: list[str] = field(default_factory=list)
    """Where the commands came from."""
    length: float = 0.0
    processes: list[str] = field(default_factory=list)
    events: list[StoryEvent] = field(default_factory=list)
    messages: list[Message] = field(default_factory=list)
    losses: list[Loss] = field(default_factory=list)
    operations: list[StoryOperation] = field(default_factory=list)
    writes: list[StoryWrite] = field(default_factory=list)
    changes: list[tuple[int, int, str, int | None]] = field(default_factory=list)
    """(event, server, key, the write that stands from then on)."""
    lives: list[Life] = field(default_factory=list)
    partitions: list[tuple[int, list[list[int]]]] = field(default_factory=list)
    """(event, the components of the running servers from then on)."""
    colours: list[list[int]] = field(default_factory=list)
    """For each entry of `partitions`, the number of the colour of each component."""
    staleness: list[tuple[float, int, int]] = field(default_factory=list)
    """(time, how many keys differ between running servers, how many of them differ even within a partition)."""

    lines: list[ScriptLine] = field(default_factory=list)
    opening: int | None = None
    """The event that is worth seeing first."""

    def lose(self, event: int, caller: int, called: int, name: str, answer: bool) -> None:
        """Add a message that was lost."""
        sender, receiver = (called, caller) if answer else (caller, called)
        self.losses.append(Loss(event, sender, receiver, name, answer))


# -- the script as it ran, and where to begin to look -------------------------------------------------------

WHERE = re.compile(r"(?:.*?: )?line \d+(?=: )")
"""The place at which an error says that it happened."""


def listing(story: Story) -> list[ScriptLine]:
    """The lines that ran, in their order; one that was carried out twice stands once, with its last answer."""
    lines: list[ScriptLine] = []
    at: dict[str, int] = {}  # where -> position in `lines`
    for number, event in enumerate(story.events):
        if event.kind == "command":
            line = ScriptLine(number, event.where, event.text, _answer(story, event))
            if event.where and event.where in at:
                lines[at[event.where]].answer = line.answer
                continue
        elif event.kind in ("error", "warning"):
            place = WHERE.match(event.text)
            where = place[0] if place else ""
            error = event.text[len(where) :].removeprefix(": ")
            known = at.get(where) if where else len(lines) - 1 if lines else None
            if known is not None:
                lines[known].error = "; ".join(filter(None, (lines[known].error, error)))
                continue
            line = ScriptLine(number, where, "", "", error)
        else:
            continue
        if line.where:
            at[line.where] = len(lines)
        lines.append(line)
    return lines


def _answer(story: Story, event: StoryEvent) -> str:
    """What a command printed."""
    if event.operation is None:
        return event.printed
    done = story.operations[event.operation]
    if done.put or done.outcome not in ("value", "ERR_KEY", "ERR_DEP"):
        return ""
    return f"{done.key}:{done.value if done.outcome == 'value' else done.outcome}"


def opening(story: Story) -> int | None:
    """The event that is worth seeing first: an ERR_DEP, a conflict, a partition, or else any put or get."""
    return next(filter(lambda event: event is not None, _worth_seeing(story)), None)


def _worth_seeing(story: Story) -> Iterator[int | None]:
    for done in story.operations:
        if done.outcome == "ERR_DEP":
            yield done.event
    # Two writes meet where the second of them comes to a server that has the first.
    meetings = [
        min(arrival.event for arrival in write.arrivals if arrival.source is not None)
        for write in story.writes
        if write.concurrent and any(arrival.source is not None for arrival in write.arrivals)
    ]
    yield min(meetings, default=None)
    yield from (event for event, components in story.partitions if len(components) > 1)
    yield from (done.event for done in story.operations)


# -- which partitions go on ---------------------------------------------------------------------------------


def coloured(story: Story) -> list[list[int]]:
    """The colours of all partitions, as numbers from 0 on; a partition that goes on keeps its colour.

    The one with the most servers in common goes on; among equals, the one that keeps its lowest server.
    """
    found: list[list[int]] = []
    before: list[tuple[list[int], int]] = []
    for _, components in story.partitions:
        heirs = [
            (-len({*servers} & {*earlier}), servers[0] != earlier[0], index, colour)
            for index, servers in enumerate(components)
            for earlier, colour in before
            if {*servers} & {*earlier}
        ]
        colours: dict[int, int] = {}
        for _, _, index, colour in sorted(heirs, key=itemgetter(0, 1)):
            if index not in colours and colour not in colours.values():
                colours[index] = colour
        for index in range(len(components)):
            if index not in colours:
                colours[index] = next(colour for colour in count() if colour not in colours.values())
        found.append([colours[index] for index in range(len(components))])
        before = list(zip(components, found[-1], strict=True))
    return found
