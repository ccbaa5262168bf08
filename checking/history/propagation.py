"""A model of how the versions of one key can propagate between servers.

Theory of operation
-------------------
Keys are checked independently. A server holds one version of a key at a time. Versions are numbers in script order, the
larger one wins, and 0 means no value. A server's version never decreases, and four things can raise it:

- a put at that server;
- stabilize, which gives every server of a partition the largest version in it;
- the command `gossip`, which gives its target the source's version;
- gossip, which may deliver any version that a neighbour has held since their link was created, at any time or never.

The history provides only bounds. A *lower bound* says that a server held at least some version from some time on,
because it stored or returned that version. An *upper bound* says that it held at most some version until some time.
Stabilize spreads both across a partition: afterwards every server has the largest lower bound, and beforehand none
exceeded the smallest upper bound. The command `gossip` does the same in one direction. Both are *replications*.

A version v observed at a server must have arrived along a path of servers, each of which held exactly v when it sent
it. A server can hold v between its last upper bound below v and its first lower bound above v, and a message can arrive
at any time while its link stays up. This is an earliest-arrival problem, solved with Dijkstra's algorithm. If even the
earliest arrival is too late, the history is invalid whatever gossip did.

The paths must also be compatible, because a server that forwards v can't have held a larger version before. search.py
chooses them greedily, smallest version first, and each path adds upper bounds for the later ones. If every version
finds a path, the paths form a gossip schedule that explains the history. Otherwise it tries all schedules, up to a
limit.
"""

import heapq
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator

from checking.history.timeline import FOREVER, Flow, LinkIntervals, ReplicationEvent, Timeline


class ContradictionError(Exception):
    """A server can't have held exactly (or at most) this version at this time.

    *because* lists the (time, server) of the conflicting facts. *cuts* lists the times at which links were broken that
    could otherwise have delivered the version.
    """

    def __init__(
        self,
        server: int,
        time: int,
        version: int,
        because: Iterable[tuple[int, int]] = (),
        cuts: Iterable[int] = (),
    ) -> None:
        super().__init__(server, time, version)
        self.server = server
        self.time = time
        self.version = version
        self.because = sorted(set(because))
        self.cuts = sorted(set(cuts))


class UndecidedError(Exception):
    """There are too many gossip schedules to search."""


class Bounds:
    """The lower and upper bounds on one server's version of a key. All four lists are strictly increasing."""

    __slots__ = ("lower", "lower_times", "upper", "upper_times")

    def __init__(self, low: int, time: int) -> None:
        self.lower = [low] if low else []
        self.lower_times = [time] if low else []
        self.upper: list[int] = []
        self.upper_times: list[int] = []

    def add_lower(self, time: int, version: int) -> None:
        self.lower.append(version)
        self.lower_times.append(time)

    def add_upper(self, time: int, version: int) -> None:
        while self.upper and self.upper[-1] >= version:
            self.upper.pop()
            self.upper_times.pop()
        self.upper.append(version)
        self.upper_times.append(time)


class KeyLog:
    """The facts about one key since all servers last held the same version."""

    __slots__ = (
        "base",
        "base_time",
        "bounds",
        "earlier",
        "is_written",
        "newest",
        "observations",
        "puts",
        "uncertain_puts",
    )

    def __init__(self) -> None:
        self.base = self.base_time = 0
        """At `base_time`, every server started so far held this version. Later servers start with 0."""
        self.bounds: dict[int, Bounds] = {}
        """Server -> its bounds, once `bounds_at` has been asked for them. Many keys are only written."""
        self.observations: dict[int, list[tuple[int, int]]] = {}
        """Version -> (server, time) for the first observation at each server that didn't store the put itself."""
        self.puts: dict[int, tuple[int, int]] = {}
        """Version -> (server, time) of the put."""
        self.uncertain_puts: dict[int, list[tuple[int, int, bool]]] = {}
        """Version -> (server, time, later) for each server that may have stored the put; see `may_put`."""
        self.earlier: tuple[int, ...] = ()
        """Versions from an earlier run. Any server may have started with them."""
        self.newest = 0
        self.is_written = False
        """Whether the history has any put to the key, even one that no server can have stored."""

    def bounds_at(self, server: int, timeline: Timeline) -> Bounds:
        """Return a server's bounds, creating them on first use."""
        bounds = self.bounds.get(server)
        if bounds is None:
            bounds = self.bounds[server] = Bounds(self.base_at(server, timeline), self.base_time)
            for version, (origin, time) in self.puts.items():
                if origin == server:
                    bounds.add_lower(time, version)
        return bounds

    def base_at(self, server: int, timeline: Timeline) -> int:
        """Return the version that a server held at the start of this log."""
        return self.base if timeline.first_starts[server] < self.base_time else 0

    def put(self, server: int, time: int, version: int) -> None:
        """Record that a server stored a put."""
        if server in self.bounds:
            self.bounds[server].add_lower(time, version)
        self.puts[version] = server, time
        self.newest = version

    def may_put(self, server: int, time: int, version: int, later: bool, timeline: Timeline) -> None:
        """Record that a server may have stored a put at *time* or, if *later* is true, at any later time."""
        self.bounds_at(server, timeline)
        self.uncertain_puts.setdefault(version, []).append((server, time, later))

    def saw(self, server: int, time: int, version: int, timeline: Timeline) -> None:
        """Record that a server held exactly this version. Raises ContradictionError."""
        bounds = self.bounds_at(server, timeline)
        low = bounds.lower[-1] if bounds.lower else 0
        if low > version:
            self._contradict(bounds, server, time, version)
        if low < version:
            bounds.add_lower(time, version)
            self.observations.setdefault(version, []).append((server, time))
        bounds.add_upper(time, version)

    def at_most(self, server: int, time: int, version: int, timeline: Timeline) -> None:
        """Record that a server held at most this version. Raises ContradictionError."""
        bounds = self.bounds_at(server, timeline)
        if bounds.lower and bounds.lower[-1] > version:
            self._contradict(bounds, server, time, version)
        bounds.add_upper(time, version)

    @staticmethod
    def _contradict(bounds: Bounds, server: int, time: int, version: int) -> None:
        raise ContradictionError(
            server, time, version, [(bounds.lower_times[bisect_right(bounds.lower, version)], server)]
        )

    def can_close(self) -> bool:
        """Return whether the winning version is known after a stabilize of all servers."""
        return self.newest in self.puts and self.newest >= max((0, *self.uncertain_puts, *self.earlier))

    def close(self, time: int) -> None:
        """Record that all servers hold the newest version from *time* on, and discard the older facts."""
        self.base, self.base_time = self.newest, time
        self.bounds, self.observations, self.puts, self.uncertain_puts, self.earlier = {}, {}, {}, {}, ()


Steps = tuple[list[int], list[int]]
"""A step function: ascending times and the corresponding ascending versions."""


class KeyConstraints:
    """The bounds on a key at every server, propagated by each replication."""

    def __init__(
        self,
        timeline: Timeline,
        log: KeyLog,
        lower: dict[int, Steps],
        upper: dict[int, Steps],
        neighbours: dict[int, dict[int, LinkIntervals]] | None = None,
    ) -> None:
        """Propagate the bounds. *neighbours* overrides the timeline's links."""
        self.timeline = timeline
        self.log = log
        self.neighbours = timeline.neighbours if neighbours is None else neighbours
        self.replications = replications_of(timeline, log)
        self._ticks = [replication.time for replication in self.replications]
        self._observed_upper = upper
        self.lower = self._propagate_lower(lower) if self.replications else lower
        self.upper = self._propagate_upper(upper) if self.replications else upper

    @classmethod
    def of(cls, timeline: Timeline, log: KeyLog) -> KeyConstraints:
        """Build the constraints from all facts in the log."""
        lower: dict[int, Steps] = {}
        upper: dict[int, Steps] = {}
        for server in timeline.first_starts:
            bounds = log.bounds_at(server, timeline)
            lower[server] = bounds.lower_times, bounds.lower
            upper[server] = bounds.upper_times, bounds.upper
        return cls(timeline, log, lower, upper)

    def _propagate_lower(self, known: dict[int, Steps]) -> dict[int, Steps]:
        carried: dict[int, Steps] = {server: ([], []) for server in known}
        positions = dict.fromkeys(known, 0)

        def advance(server: int, time: int) -> int:
            """Return the largest lower bound up to *time*."""
            times, versions = known[server]
            out_times, out = carried[server]
            position = positions[server]
            while position < len(times) and times[position] <= time:
                if not out or out[-1] < versions[position]:
                    out_times.append(times[position])
                    out.append(versions[position])
                position += 1
            positions[server] = position
            return out[-1] if out else 0

        for time, flows in self.replications:
            for sources, targets in flows:
                held = {server: advance(server, time) for server in sources | targets}
                largest = max(held.values())
                for server in targets:
                    if held[server] < largest:
                        carried[server][0].append(time)
                        carried[server][1].append(largest)
        for server in known:
            advance(server, FOREVER)
        return carried

    def _propagate_upper(self, known: dict[int, Steps]) -> dict[int, Steps]:
        carried: dict[int, Steps] = {server: ([], []) for server in known}
        positions = {server: len(times) for server, (times, _) in known.items()}

        def go_back(server: int, time: int) -> int:
            """Return the smallest upper bound after *time*."""
            times, versions = known[server]
            out_times, out = carried[server]
            position = positions[server]
            while position and times[position - 1] > time:
                position -= 1
                if not out or out[-1] > versions[position]:
                    out_times.append(times[position])
                    out.append(versions[position])
            positions[server] = position
            return out[-1] if out else FOREVER

        for time, flows in reversed(self.replications):
            for sources, targets in flows:
                held = {server: go_back(server, time) for server in sources | targets}
                smallest = min(held.values())
                for server in sources:
                    if held[server] > smallest:
                        carried[server][0].append(time)
                        carried[server][1].append(smallest)
        for server in known:
            go_back(server, -1)
        return {server: (times[::-1], versions[::-1]) for server, (times, versions) in carried.items()}

    def ends(self, server: int, version: int) -> int:
        """Return the first time at which a server is known to hold more than *version*."""
        times, versions = self.lower[server]
        position = bisect_right(versions, version)
        return times[position] if position < len(times) else FOREVER

    def conflict(self) -> tuple[int, int, int] | None:
        """Return the (server, time, version) of an upper bound that is below a lower bound, if there is one."""
        for server, (times, versions) in self._observed_upper.items():  # the propagated lower bounds reach these
            for time, version in zip(times, versions, strict=True):
                if self.ends(server, version) <= time:
                    return server, time, version
        return None

    def sources(self, version: int) -> Iterator[tuple[int, int, bool]]:
        """Yield the possible origins of a version as (server, time, later); see `KeyLog.may_put`."""
        log, first_starts = self.log, self.timeline.first_starts
        if version in log.puts:
            yield (*log.puts[version], False)
        if version == log.base:
            yield from (
                (server, log.base_time, False)
                for server, first_start in first_starts.items()
                if first_start < log.base_time
            )
        yield from log.uncertain_puts.get(version, ())
        if version in log.earlier:
            yield from ((server, first_start, False) for server, first_start in first_starts.items())

    def spread(self, version: int, observations: list[tuple[int, int]], upper: dict[int, Steps]) -> Arrivals:
        """Compute the earliest arrival of a version, and its path, at each server where it was observed."""
        begins: dict[int, int] = {}
        ends: dict[int, int] = {}
        for server in self.timeline.first_starts:
            times, versions = upper[server]
            position = bisect_left(versions, version)
            begins[server] = times[position - 1] if position else 0
            ends[server] = self.ends(server, version)
        arrivals = Arrivals(version)
        left = {server for server, _ in observations}
        latest = max(time for _, time in observations)
        heap = [
            (max(time, begins[server]), 0, server, -1, time)
            for server, time, later in self.sources(version)
            if later or begins[server] <= time
        ]
        heapq.heapify(heap)
        while heap and left:
            time, hops, server, parent, sent = heapq.heappop(heap)
            if server in arrivals.times or time >= ends[server] or time > latest:
                continue
            arrivals.times[server], arrivals.parents[server], arrivals.sent[server] = time, parent, sent
            left.discard(server)
            for other, links in self.neighbours[server].items():
                if other not in arrivals.times:
                    passed = links.first_delivery(time, ends[server], begins[other])
                    if passed is not None:
                        heapq.heappush(heap, (passed[1], hops + 1, other, server, passed[0]))
            for tick, flow in self._flows(time, min(ends[server] - 1, latest)):
                for other in flow.targets if server in flow.sources else ():
                    if other not in arrivals.times:
                        heapq.heappush(heap, (tick, hops + 1, other, server, tick))
        arrivals.missing = next(((s, t) for s, t in observations if arrivals.times.get(s, FOREVER) > t), None)
        return arrivals

    def tighten_upper(self, upper: dict[int, Steps], server: int, time: int, version: int) -> None:
        """Add the upper bounds implied by a server sending *version* at *time*."""
        frontier = [(server, time)]
        while frontier:
            server, time = frontier.pop()
            times, versions = upper[server]
            position = bisect_left(times, time)
            if position < len(times) and versions[position] <= version:
                continue
            first = bisect_left(versions, version, 0, position)
            since = times[first - 1] if first else -1  # earlier bounds are tighter and already propagated
            if position < len(times) and times[position] == time:
                position += 1
            times[first:position], versions[first:position] = [time], [version]
            for tick, flow in self._flows(since, time):
                if server in flow.targets:
                    frontier += [(other, tick) for other in flow.sources]

    def _flows(self, after: int, until: int) -> Iterator[tuple[int, Flow]]:
        """Yield (time, flow) for each replication in (*after*, *until*].

        Scanning all replications for every version would take quadratic time.
        """
        for position in range(bisect_right(self._ticks, after), bisect_right(self._ticks, until)):
            for flow in self.replications[position].flows:
                yield self._ticks[position], flow


class Arrivals:
    """The earliest time at which a version can reach each server, and the parent that it comes from."""

    def __init__(self, version: int) -> None:
        self.version = version
        self.times: dict[int, int] = {}
        self.parents: dict[int, int] = {}
        self.sent: dict[int, int] = {}
        """Server -> the time at which its parent sent the version."""
        self.missing: tuple[int, int] | None = None
        """The (server, time) of an observation that precedes the earliest possible arrival."""


def replications_of(timeline: Timeline, log: KeyLog) -> list[ReplicationEvent]:
    """Return the replications that may have moved the key, omitting repeats with no event in between."""
    begins = [bounds.lower_times[0] for bounds in log.bounds.values() if bounds.lower_times]
    begins += [time for found in log.uncertain_puts.values() for _, time, _ in found]
    since = log.base_time if log.earlier or log.base else min(begins, default=FOREVER) - 1
    position = bisect_right(timeline.replications, since, key=lambda replication: replication.time)
    if position == len(timeline.replications):
        return []
    ticks = sorted({time for bounds in log.bounds.values() for time in (*bounds.lower_times, *bounds.upper_times)})
    found: list[ReplicationEvent] = []
    for replication in timeline.replications[position:]:
        if replication.flows:
            if found and found[-1].flows is replication.flows:
                between = bisect_right(ticks, found[-1].time)
                if between == len(ticks) or ticks[between] > replication.time:
                    continue
            found.append(replication)
    return found
