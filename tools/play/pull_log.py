"""Finds the pulls that background gossip has made after each command, in the traces of the servers.

A pull reads its source at one moment and changes its target at a later one, but a replay does both at once. So the pull
is placed where it arrived, or just before the source learnt something that the target then lacked, if that was earlier.
No place may be right if the source changed and the target was then used, both while the pull was in flight.

Times are nanoseconds on the monotonic clock, as in the traces.
"""

import time
from bisect import bisect, insort
from collections import defaultdict
from pathlib import Path

from base.diagnostics import tracing
from base.formats.delta import unpack_delta
from tools.play.entries import LineResult
from vector_clock import Context, VectorClock


class PullLog:
    """Follows a run that executes one command at a time. Call its methods only between commands."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._offsets: dict[Path, int] = defaultdict(int)
        self._lines: list[int] = []
        self._effects: list[int] = []
        """When the command in each of those lines took effect."""
        self._command: LineResult = {}
        """The latest command, unless it has failed."""
        self._duration = range(0)
        self._kills: dict[int, int] = {}
        """When each dead server was killed."""
        self._contexts: dict[int, list[tuple[int, Context]]] = defaultdict(lambda: [(0, Context())])
        """Each server's contexts in order, with the time from which a replay has them."""
        self._pulls: list[tuple[int, int, int]] = []
        """The time, the source and the target of each, in order."""

    def add_command(self, line: int, result: LineResult, start: int) -> None:
        """Record a command that began at *start*, and has just ended."""
        end = time.monotonic_ns()
        self._command, self._duration = result if result["type"] == "ok" else {}, range(start, end)
        name = self._command.get("f")
        self._lines.append(line)
        self._effects.append(end if name in ("breakConnection", "killServer") else start)  # a pull needs its link
        if name == "killServer":
            self._kills[result["ids"][0]] = end

    def pulls(self) -> dict[int, list[tuple[int, int]]]:
        """Return the pulls that follow each command, by its line. Call this at least once after each command."""
        events = []
        for path in self._folder.glob("server-*.trace"):
            for event, end in tracing.read_from(path, self._offsets[path]):
                self._offsets[path] = end
                events.append((int(path.stem.removeprefix("server-")), event))
        for server, event in sorted(events, key=lambda pair: pair[1].time):
            self._add_event(server, event)
        found: dict[int, list[tuple[int, int]]] = {line: [] for line in self._lines}
        for at, source, target in self._pulls:
            found[self._lines[bisect(self._effects, at) - 1]].append((source, target))
        return found

    def _add_event(self, server: int, event: tracing.TraceEvent) -> None:
        if event.name == "started":
            self._kills.pop(server, None)
        elif event.name == "learnt":
            self._add_pull(event.details["neighbour"], server, event)
        elif event.name == "called" and event.details["name"] == "print_store":
            self._effects[-1] = event.time
        elif event.name == "executed":  # a put or a get
            self._effects[-1] = event.time
            context = self._contexts[server][-1][1].copy()
            for replica, counter in VectorClock.from_wire(event.details["clock"]).entries:
                if replica.server == server:
                    context.add_range(replica, 1, counter + 1)
            self._contexts[server].append((event.time, context))

    def _add_pull(self, source: int, target: int, event: tracing.TraceEvent) -> None:
        writes, sent, _ = unpack_delta(event.details["delta"], from_disk=True)
        changed_at, before = self._contexts[target][-1]
        context = before.copy()
        context.join(Context.from_wire(event.details["context"]))
        context.join(sent or Context())
        context.add_dots_of(writes)
        if before.includes(context):  # another pull was faster
            return
        history = self._contexts[source]
        lacked = bisect(history, False, key=lambda pair: not context.includes(pair[1]))
        limits = [at for at, _ in history[lacked : lacked + 1]] + [self._kills.get(source, event.time)]
        at = min(event.time, *limits) - 1
        latest_effect = self._effects[bisect(self._effects, event.time) - 1]
        # A pull from the target may be placed just before this time, but must follow what it needs: the target's
        # earlier changes, and the command that may have created its link.
        self._contexts[target].append((max(at, changed_at + 2, latest_effect + 2), context))
        command = self._command if event.time in self._duration else {}
        if command.get("f") == "gossip" and command["ids"] == [source, target]:
            self._effects[-1] = max(at, self._effects[-1])
        elif command.get("f") != "stabilize":
            insort(self._pulls, (at, source, target))
