"""Verifies a key and, on a contradiction, reduces the evidence to a few facts that a reader can check."""

from collections.abc import Callable, Iterable, Iterator
from copy import copy
from typing import Literal, NamedTuple

from checking.history.propagation import ContradictionError, KeyConstraints, KeyLog, Steps, UndecidedError
from checking.history.search import solve
from checking.history.timeline import FOREVER, LinkIntervals, Timeline

MAX_STATES = 100_000
"""The number of states that the exhaustive search visits before it leaves a key undecided."""


def verify_key(timeline: Timeline, log: KeyLog) -> None:
    """Check that some gossip schedule explains all facts about a key.

    Raises ContradictionError with minimized reasons if none does, and UndecidedError if the search reaches its limit.
    """
    if not log.bounds:
        return  # puts alone contradict nothing
    if not log.observations and (not timeline.replications or timeline.replications[-1].time <= log.base_time):
        return
    try:
        solve(KeyConstraints.of(timeline, log), MAX_STATES)
    except ContradictionError as found:
        raise _ReasonFinder(timeline, log, found).find() from None


class Fact(NamedTuple):
    """A bound on a server's version, or an observation of it."""

    kind: Literal["lower", "upper", "observation"]
    server: int
    time: int
    version: int


MAX_FACTS = 500
"""A contradiction between several versions is not minimized if it involves more facts than this."""


class _ReasonFinder:
    """Finds a small set of facts that still produces a contradiction."""

    def __init__(self, timeline: Timeline, log: KeyLog, found: ContradictionError) -> None:
        self._timeline = timeline
        self._log = log
        self._found = found
        self._observation = Fact("observation", found.server, found.time, found.version)

    def find(self) -> ContradictionError:
        """Return the contradiction with its reasons, preferring facts that rule out the version directly."""
        known = list(_facts(self._timeline, self._log))
        version = self._found.version
        own = [
            fact
            for fact in known
            if (fact.kind == "lower" and fact.version > version) or (fact.kind == "upper" and fact.version < version)
        ]
        if self._rule_out_version(own):
            return self._minimized(own, self._rule_out_version)
        others = [fact for fact in known if fact != self._observation]
        if len(others) > MAX_FACTS:
            return self._because(others)
        return self._minimized(others, self._rule_out_all)

    def _rule_out_version(self, facts: list[Fact], cuts: list[int] | None = None) -> bool:
        """Return whether these facts rule out the version, regardless of the paths of other versions."""
        server, time, version = self._found.server, self._found.time, self._found.version
        constraints = _constraints_of(self._timeline, self._log, [*facts, self._observation], cuts)
        if constraints.ends(server, version) <= time:
            return True
        was_observed = (server, time) in self._log.observations.get(version, ())
        return was_observed and constraints.spread(version, [(server, time)], constraints.upper).missing is not None

    def _rule_out_all(self, facts: list[Fact], cuts: list[int] | None = None) -> bool:
        """Return whether a short search proves that no schedule satisfies these facts."""
        try:
            solve(_constraints_of(self._timeline, self._log, [*facts, self._observation], cuts), MAX_STATES // 50)
        except ContradictionError:
            return True
        except UndecidedError:
            pass
        return False

    def _minimized(self, facts: list[Fact], rule_out: Callable[..., bool]) -> ContradictionError:
        """Return the contradiction, without the facts and broken links that are not needed to prove it.

        *rule_out* tests whether a subset of them still proves it.
        """
        facts = _minimize(facts, rule_out)
        ends = _constraints_of(self._timeline, self._log, facts, None).ends(self._found.server, self._found.version)
        if ends <= self._found.time:
            return self._because(facts, [(ends, self._found.server)])
        links = [links for others in self._timeline.neighbours.values() for links in others.values()]
        cuts = sorted({end for one in links for end in one.ends if end < self._found.time})
        fewest_cuts = _minimize(cuts, lambda fewer: rule_out(facts, fewer)) if self._timeline.gossips else []
        return self._because(facts, cuts=fewest_cuts)

    def _because(
        self, facts: list[Fact], more: Iterable[tuple[int, int]] = (), cuts: Iterable[int] = ()
    ) -> ContradictionError:
        because = [*((time, server) for _, server, time, _ in facts), *more]
        return ContradictionError(self._found.server, self._found.time, self._found.version, because, cuts)


def _facts(timeline: Timeline, log: KeyLog) -> Iterator[Fact]:
    """Yield all facts about a key."""
    for server in timeline.first_starts:
        bounds = log.bounds_at(server, timeline)
        yield from (
            Fact("lower", server, time, low) for time, low in zip(bounds.lower_times, bounds.lower, strict=True)
        )
        yield from (Fact("upper", server, time, up) for time, up in zip(bounds.upper_times, bounds.upper, strict=True))
    for version, observations in log.observations.items():
        yield from (Fact("observation", server, time, version) for server, time in observations)


def _constraints_of(timeline: Timeline, log: KeyLog, facts: list[Fact], cuts: list[int] | None) -> KeyConstraints:
    """Build constraints from these facts alone. If *cuts* is given, links break only at those times."""
    lower: dict[int, Steps] = {other: ([], []) for other in timeline.first_starts}
    upper: dict[int, Steps] = {other: ([], []) for other in timeline.first_starts}
    reduced = copy(log)
    reduced.observations = {}
    for kind, server, time, version in facts:
        if kind == "observation":
            reduced.observations.setdefault(version, []).append((server, time))
        else:
            times, versions = (lower if kind == "lower" else upper)[server]
            times.append(time)
            versions.append(version)
    return KeyConstraints(timeline, reduced, lower, upper, None if cuts is None else _only_cut(timeline, set(cuts)))


def _only_cut(timeline: Timeline, cuts: set[int]) -> dict[int, dict[int, LinkIntervals]]:
    """Return the links as if they had been broken only at these times."""
    neighbours: dict[int, dict[int, LinkIntervals]] = {server: {} for server in timeline.neighbours}
    for one, others in timeline.neighbours.items():
        for other, known in others.items():
            if one < other:
                links = neighbours[one][other] = neighbours[other][one] = LinkIntervals()
                links.starts.append(known.starts[0])
                for end, start in zip(known.ends, [*known.starts[1:], FOREVER], strict=True):
                    if end in cuts:
                        links.ends.append(end)
                        links.starts.append(start)
                links.ends.append(FOREVER)
    return neighbours


def _minimize[T](found: list[T], suffice: Callable[[list[T]], bool], tries: int = 500) -> list[T]:
    """Shrink a list by delta debugging, keeping *suffice* true. Stop after about *tries* attempts."""
    parts = 2
    while found and tries > 0:
        size = -(-len(found) // parts)
        for begin in range(0, len(found), size):
            rest = found[:begin] + found[begin + size :]
            tries -= 1
            if suffice(rest):
                found, parts = rest, max(2, parts - 1)
                break
        else:
            if size == 1:
                break
            parts = min(len(found), 2 * parts)
    return found
