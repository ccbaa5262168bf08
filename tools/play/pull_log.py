"""Finds the pulls that background gossip has made after each command, in the traces of the servers.

Theory of operation
-------------------
A real pull reads its source at one moment and changes its target at a later one, but a replay does both at once. So
each pull gets a *place* in the order of the commands, which is the earliest of:

- its arrival at the target;
- just before the source learnt something that the target still lacked after the pull;
- just before the source was killed.

A command's place is the moment of its effect. A put, a get or a printStore takes effect when a server executes it, and
a cut or a kill at its end, since a pull may cross the link until then. Any other command takes effect at its start.

No place is right if the source changed and the target was then used, both while the pull was in flight. A replay or a
saved file may then give another answer, which line_memory.py and saved_script.py detect.

Times are nanoseconds on the monotonic clock, as in the traces.
"""

from bisect import bisect, insort
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from base.diagnostics import tracing
from base.formats.delta import unpack_delta
from tools.play.entries import LineResult
from vector_clock import Context, VectorClock

_BEFORE, _AT, _AFTER = range(3)


class Place(NamedTuple):
    """A position in the order of a replay. Between any two there is room for more.

    Places compare as tuples, so `place < place.just_after().just_before() < place.just_after()`.
    """

    time: int
    steps: tuple[int, ...] = (_AT,)

    def just_before(self) -> Place:
        """Return a place between this one and any earlier one that it was derived from."""
        return Place(self.time, (*self.steps[:-1], _BEFORE, _AT))

    def just_after(self) -> Place:
        """Return a place between this one and any later one that it was derived from."""
        return Place(self.time, (*self.steps[:-1], _AFTER, _AT))


class _State(NamedTuple):
    """The writes that a server knows of, and the place from which it knows them."""

    since: Place
    context: Context


class _Pull(NamedTuple):
    place: Place
    source: int
    target: int


class PullLog:
    """Follows a run that executes one command at a time. Call its methods only between commands."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._offsets: dict[Path, int] = defaultdict(int)
        self._lines: list[int] = []
        self._effects: list[Place] = []
        """The place of the command in each of those lines."""
        self._command: LineResult = {}
        """The latest command, unless it has failed."""
        self._duration = range(0)
        self._kills: dict[int, Place] = {}
        """When each dead server was killed."""
        self._states: dict[int, list[_State]] = defaultdict(lambda: [_State(Place(0), Context())])
        """Each server's states, in order."""
        self._pulls: list[_Pull] = []
        """In order."""

    def add_command(self, line: int, result: LineResult, start: int, end: int) -> None:
        """Record a command that has just run from *start* to *end*."""
        self._command = result if result["type"] == "ok" else {}
        self._duration = range(start, end)
        name = self._command.get("f")
        removes_links = name in ("breakConnection", "killServer")
        self._lines.append(line)
        self._effects.append(Place(end if removes_links else start))
        if name == "killServer":
            self._kills[result["ids"][0]] = Place(end)

    def pulls(self) -> dict[int, list[tuple[int, int]]]:
        """Return the pulls that follow each command, by its line. Call this at least once after each command."""
        for server, event in self._read_new_events():
            self._add_event(server, event)
        found: dict[int, list[tuple[int, int]]] = {line: [] for line in self._lines}
        for place, source, target in self._pulls:
            found[self._lines[self._command_before(place)]].append((source, target))
        return found

    def _read_new_events(self) -> list[tuple[int, tracing.TraceEvent]]:
        """Return each server's events since the previous call, all in the order of their times."""
        events = []
        for path in self._folder.glob("server-*.trace"):
            for event, end in tracing.read_from(path, self._offsets[path]):
                self._offsets[path] = end
                events.append((int(path.stem.removeprefix("server-")), event))
        return sorted(events, key=lambda pair: pair[1].time)

    def _command_before(self, place: Place) -> int:
        """Return the position of the latest command that has taken effect by a place."""
        return bisect(self._effects, place) - 1

    def _add_event(self, server: int, event: tracing.TraceEvent) -> None:
        if event.name == "started":
            self._kills.pop(server, None)
        elif event.name == "learnt":
            self._add_pull(event.details["neighbour"], server, event)
        elif event.name == "called" and event.details["name"] == "print_store":
            self._effects[-1] = Place(event.time)
        elif event.name == "executed":  # a put or a get
            self._effects[-1] = Place(event.time)
            self._add_own_writes(server, event)

    def _add_own_writes(self, server: int, event: tracing.TraceEvent) -> None:
        context = self._states[server][-1].context.copy()
        for replica, counter in VectorClock.from_wire(event.details["clock"]).entries:
            if replica.server == server:
                context.add_range(replica, 1, counter + 1)
        self._states[server].append(_State(Place(event.time), context))

    def _add_pull(self, source: int, target: int, event: tracing.TraceEvent) -> None:
        previous = self._states[target][-1]
        context = _context_after_pull(previous.context, event)
        if previous.context.includes(context):  # another pull was faster
            return
        arrival = Place(event.time)
        place = self._place_of_pull(source, context, arrival)

        # A pull *from* the target that misses these writes will be placed just before `since`. It must still follow
        # what it needs: the target's earlier changes, and the command that may have created its link.
        latest_command = self._effects[self._command_before(arrival)]
        since = max(place, previous.since.just_after(), latest_command.just_after())
        self._states[target].append(_State(since, context))

        command = self._command if event.time in self._duration else {}
        if command.get("f") == "gossip" and command["ids"] == [source, target]:  # it is that command's own pull
            self._effects[-1] = max(place, self._effects[-1])
        elif command.get("f") != "stabilize":
            insort(self._pulls, _Pull(place, source, target))

    def _place_of_pull(self, source: int, context: Context, arrival: Place) -> Place:
        """Return the latest place at which a pull from *source* brings no more than *context*."""
        limits = [arrival]
        states = self._states[source]
        first_missed = bisect(states, False, key=lambda state: not context.includes(state.context))
        if first_missed < len(states):
            limits.append(states[first_missed].since)
        if source in self._kills:
            limits.append(self._kills[source])
        return min(limits).just_before()


def _context_after_pull(before: Context, event: tracing.TraceEvent) -> Context:
    writes, sent, _ = unpack_delta(event.details["delta"], from_disk=True)
    context = before.copy()
    context.join(Context.from_wire(event.details["context"]))
    context.join(sent or Context())
    context.add_dots_of(writes)
    return context
