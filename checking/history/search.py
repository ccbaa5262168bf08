"""Searches for a gossip schedule that satisfies the constraints on a key (see propagation.py).

`solve` first chooses one path per version greedily. If that fails, `search` tracks the set of all reachable states from
one tick to the next. A state consists of each server's version and the older versions still in flight. If the set
becomes empty, no schedule explains the history.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from checking.history.propagation import Arrivals, ContradictionError, KeyConstraints, Steps, UndecidedError
from checking.history.timeline import FOREVER


def solve(constraints: KeyConstraints, max_states: int) -> None:
    """Check that some gossip schedule satisfies the constraints. Raises ContradictionError, UndecidedError."""
    conflict = constraints.conflict()
    if conflict is not None:
        raise ContradictionError(*conflict)
    upper = constraints.upper
    for version in sorted(constraints.log.observations):
        observations = constraints.log.observations[version]
        arrivals = constraints.spread(version, observations, upper)
        if arrivals.missing is not None and upper is not constraints.upper:
            arrivals = constraints.spread(version, observations, constraints.upper)
            if arrivals.missing is None:
                search(constraints, max_states)
                return
        if arrivals.missing is not None:
            raise ContradictionError(*arrivals.missing, version)
        upper = _with_path(constraints, arrivals, observations, upper)


def _with_path(
    constraints: KeyConstraints, arrivals: Arrivals, observations: list[tuple[int, int]], upper: dict[int, Steps]
) -> dict[int, Steps]:
    """Return the upper bounds, tightened for the servers that forward a version."""
    done: set[int] = set()
    for server, _ in observations:
        while server not in done and arrivals.parents[server] != -1:
            done.add(server)
            parent, time = arrivals.parents[server], arrivals.sent[server]
            if upper is constraints.upper:
                upper = {one: (list(times), list(versions)) for one, (times, versions) in upper.items()}
            constraints.tighten_upper(upper, parent, time, arrivals.version)
            server = parent
    return upper


# -- exhaustive search -----------------------------------------------------------------------------------

Held = tuple[int, ...]
"""Each server's version, indexed by the server's position in id order."""

Channel = tuple[int, int]
"""One direction of a link: the positions of the sender and the receiver."""


class GossipState(NamedTuple):
    """The servers' versions, and the superseded versions still in flight as (source, target, version)."""

    held: Held
    sent: frozenset[tuple[int, int, int]]


def search(constraints: KeyConstraints, max_states: int) -> None:
    """Try every gossip schedule. Raises ContradictionError, or UndecidedError after *max_states* states."""
    position = {server: index for index, server in enumerate(sorted(constraints.timeline.first_starts))}
    observations = sorted(
        (time, server, version) for version, found in constraints.log.observations.items() for server, time in found
    )
    events, moves = _Events(constraints, position), _Moves(constraints, position)
    states = {GossipState((0,) * len(position), frozenset())}
    left = max_states
    worst = (0, 0, 0)
    channels: list[Channel] = []
    for now, following in pairwise([*events.ticks, events.ticks[-1] + 2]):
        states = {
            moves.successor(before, state, channels) for before in states for state in events.apply(before.held, now)
        }
        channels = moves.channels(now, following)
        states = {
            GossipState(state.held, frozenset(sent for sent in state.sent if sent[:2] in channels)) for state in states
        }
        left = moves.add_reachable(states, now, channels, left)
        if not states:
            raise ContradictionError(*worst)
        coming = bisect_left(observations, (following,))
        if coming < len(observations):
            time, server, version = observations[coming]
            worst = server, time, version


class _Moves:
    """The optional transitions between two ticks: gossip and uncertain puts."""

    def __init__(self, constraints: KeyConstraints, position: dict[int, int]) -> None:
        self._constraints = constraints
        self._position = position
        self._at_once: dict[int, list[tuple[int, int]]] = {}
        self._later: list[tuple[int, int, int]] = []
        for version in constraints.log.observations:
            for server, time, later in constraints.sources(version):
                if later:
                    self._later.append((position[server], version, time))
                else:
                    self._at_once.setdefault(time, []).append((position[server], version))

    def add_reachable(self, states: set[GossipState], now: int, channels: list[Channel], left: int) -> int:
        """Extend *states* with every state reachable over *channels* before the next tick.

        *left* is the search budget in states. Return the remaining budget, or raise UndecidedError if it runs out.
        """
        caps = [cap(self._constraints.upper[server], now + 1) for server in self._position]
        puts = self._at_once.get(now, []) + [(at, version) for at, version, time in self._later if time <= now]
        frontier = list(states)
        while frontier:
            state = frontier.pop()
            left -= 1
            if left < 0:
                raise UndecidedError
            held = state.held
            moves = [
                (other, held[one]) for one, other in channels if held[one] in self._constraints.log.observations
            ] + puts
            moves += [(other, version) for _, other, version in state.sent]
            for other, version in moves:
                if held[other] < version <= caps[other]:
                    raised = self.successor(state, (*held[:other], version, *held[other + 1 :]), channels)
                    if raised not in states:
                        states.add(raised)
                        frontier.append(raised)
        return left

    def successor(self, before: GossipState, held: Held, channels: list[Channel]) -> GossipState:
        """Return the next state, in which the servers hold *held*. Replaced versions may still be in flight."""
        sent = before.sent
        if held != before.held:
            sent |= {
                (one, other, before.held[one])
                for one, other in channels
                if before.held[one] != held[one] and before.held[one] in self._constraints.log.observations
            }
        return GossipState(held, frozenset(one for one in sent if one[2] > held[one[1]]))

    def channels(self, now: int, following: int) -> list[Channel]:
        """Return the channels that are up between *now* and *following*."""
        return [
            (self._position[one], self._position[other])
            for one, others in self._constraints.neighbours.items()
            for other, links in others.items()
            if links.first(now + 1) < following
        ]


class _Events:
    """The transitions that the history records for a key."""

    def __init__(self, constraints: KeyConstraints, position: dict[int, int]) -> None:
        self.ticks = sorted({0, *_ticks(constraints)})
        self._constraints = constraints
        self._position = position
        self._puts = {time: (position[server], version) for version, (server, time) in constraints.log.puts.items()}
        self._flows = dict(constraints.replications)

    def apply(self, before: Held, now: int) -> Iterator[Held]:
        """Yield the versions after the events at *now*, or nothing if they would violate a bound."""
        state = list(before)
        constraints, position = self._constraints, self._position
        if now == constraints.log.base_time:
            for server in position:
                state[position[server]] = constraints.log.base_at(server, constraints.timeline)
        if now in self._puts:
            at, version = self._puts[now]
            if state[at] > version:
                return
            state[at] = version
        for sources, targets in self._flows.get(now, ()):
            largest = max(state[position[server]] for server in sources | targets)
            for server in targets:
                state[position[server]] = largest
        for server, (times, versions) in constraints.lower.items():
            held = bisect_right(times, now)
            if held and state[position[server]] < versions[held - 1]:
                return
        if all(state[position[server]] <= cap(constraints.upper[server], now) for server in position):
            yield tuple(state)


def _ticks(constraints: KeyConstraints) -> Iterator[int]:
    """Yield every time at which something happened to the key or to a link."""
    for steps in (*constraints.lower.values(), *constraints.upper.values()):
        yield from steps[0]
    yield from (replication.time for replication in constraints.replications)
    yield from constraints.timeline.first_starts.values()
    for others in constraints.neighbours.values():
        for links in others.values():
            yield from links.starts
            yield from (end for end in links.ends if end < FOREVER)
    yield from (time for found in constraints.log.uncertain_puts.values() for _, time, _ in found)
    yield constraints.log.base_time


def cap(steps: Steps, time: int) -> int:
    """Return the tightest upper bound that applies at *time*."""
    times, versions = steps
    position = bisect_left(times, time)
    return versions[position] if position < len(times) else FOREVER
