"""x"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from copy import copy
from typing import TypeVar

from checking.history.propagation import Case, ContradictionError, KeyLog, Steps, Track, UndecidedError
from checking.history.search import solve
from checking.history.timeline import FOREVER, Links, Timeline

_Any = TypeVar("_Any")


def explain(timeline: Timeline, log: KeyLog) -> None:
    """Find a way in which all that is known of a key can have come about.

    Raises ContradictionError if there is none, Undecided if none was found within the limits.
    """
    if not log.needs and (not timeline.stabilizes or timeline.stabilizes[-1].time <= log.base_time):
        return
    try:
        solve(Case.of(timeline, log), MOST_STATES)
    except ContradictionError as found:
        raise _Reasons(timeline, log, found).find() from None


Fact = tuple[str, int, int, int]
"""The kind ("low", "up" or "need"), then server, time and version."""

MOST_FACTS = 500
"""Above this number, a contradiction between several versions names all facts, not only those that it takes."""


class _Reasons:
    """Looks for as few facts as it takes to contradict a version at a server at a moment."""

    def __init__(self, timeline: Timeline, log: KeyLog, found: ContradictionError) -> None:
        self._timeline = timeline
        self._log = log
        self._found = found
        self._need = "need", found.server, found.time, found.version

    def find(self) -> ContradictionError:
        """The contradiction with its reasons: of the facts about this version alone if these do, else of all facts."""
        known = list(_facts(self._timeline, self._log))
        version = self._found.version
        own = [
            fact
            for fact in known
            if (fact[0] == "low" and fact[3] > version) or (fact[0] == "up" and fact[3] < version)
        ]
        if self._rule_out_version(own):
            return self._with_fewest(own, self._rule_out_version)
        others = [fact for fact in known if fact != self._need]
        if len(others) > MOST_FACTS:
            return self._because(others)
        return self._with_fewest(others, self._rule_out_all)

    def _rule_out_version(self, facts: list[Fact], cuts: list[int] | None = None) -> bool:
        """Whether these facts rule the version out by themselves, whatever is known of other versions."""
        server, time, version = self._found.server, self._found.time, self._found.version
        case = _case_of(self._timeline, self._log, [*facts, self._need], cuts)
        if case.ends(server, version) <= time:
            return True
        is_need = (server, time) in self._log.needs.get(version, ())
        return is_need and case.spread(version, [(server, time)], case.ups).missing is not None

    def _rule_out_all(self, facts: list[Fact], cuts: list[int] | None = None) -> bool:
        """Whether these facts, about all versions, rule out every way that is tried."""
        try:
            solve(_case_of(self._timeline, self._log, [*facts, self._need], cuts), MOST_STATES // 50)
        except ContradictionError:
            return True
        except UndecidedError:
            pass
        return False

    def _with_fewest(self, facts: list[Fact], rule_out: Callable[..., bool]) -> ContradictionError:
        """The contradiction with as few of these facts, and of the cuts of links, as still rule it out."""
        facts = _fewest(facts, rule_out)
        ends = _case_of(self._timeline, self._log, facts, None).ends(self._found.server, self._found.version)
        if ends <= self._found.time:
            return self._because(facts, [(ends, self._found.server)])
        links = [links for others in self._timeline.neighbours.values() for links in others.values()]
        cuts = sorted({end for one in links for end in one.ends if end < self._found.time})
        fewest_cuts = _fewest(cuts, lambda fewer: rule_out(facts, fewer)) if self._timeline.gossips else []
        return self._because(facts, cuts=fewest_cuts)

    def _because(
        self, facts: list[Fact], more: Iterable[tuple[int, int]] = (), cuts: Iterable[int] = ()
    ) -> ContradictionError:
        because = [*((time, server) for _, server, time, _ in facts), *more]
        return ContradictionError(self._found.server, self._found.time, self._found.version, because, cuts)


def _facts(timeline: Timeline, log: KeyLog) -> Iterator[Fact]:
    """Return all that is known of a key."""
    for server in timeline.births:
        track = log.tracks.get(server) or Track(log.base_at(server, timeline), log.base_time)
        yield from (("low", server, time, low) for time, low in zip(track.low_times, track.lows, strict=True))
        yield from (("up", server, time, up) for time, up in zip(track.up_times, track.ups, strict=True))
    for version, needs in log.needs.items():
        yield from (("need", server, time, version) for server, time in needs)


def _case_of(timeline: Timeline, log: KeyLog, facts: list[Fact], cuts: list[int] | None) -> Case:
    """Return the case in which only these facts were known, and links had been cut only at these moments."""
    lows: dict[int, Steps] = {other: ([], []) for other in timeline.births}
    ups: dict[int, Steps] = {other: ([], []) for other in timeline.births}
    partly = copy(log)
    partly.needs = {}
    for kind, server, time, version in facts:
        if kind == "need":
            partly.needs.setdefault(version, []).append((server, time))
        else:
            times, versions = (lows if kind == "low" else ups)[server]
            times.append(time)
            versions.append(version)
    return Case(timeline, partly, lows, ups, None if cuts is None else _only_cut(timeline, set(cuts)))


def _only_cut(timeline: Timeline, cuts: set[int]) -> dict[int, dict[int, Links]]:
    """Return the links as if they had been cut only at these moments."""
    neighbours: dict[int, dict[int, Links]] = {server: {} for server in timeline.neighbours}
    for one, others in timeline.neighbours.items():
        for other, known in others.items():
            if one < other:
                links = neighbours[one][other] = neighbours[other][one] = Links()
                links.starts.append(known.starts[0])
                for end, start in zip(known.ends, [*known.starts[1:], FOREVER], strict=True):
                    if end in cuts:
                        links.ends.append(end)
                        links.starts.append(start)
                links.ends.append(FOREVER)
    return neighbours


def _fewest(found: list[_Any], suffice: Callable[[list[_Any]], bool], tries: int = 500) -> list[_Any]:
    """Return as few of these as still suffice, as far as that many tries can show (delta debugging)."""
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


MOST_STATES = 100_000
"""How many states of the servers are looked at until a case is left undecided."""
