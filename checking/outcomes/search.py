"""Search for the answers that a script can get, and for the gossip exchanges that produce them.

Theory of operation
-------------------
There are far too many gossip schedules to try them all. The search therefore adds an exchange only when an answer needs
it, and may add it retroactively. A *state* holds the exchanges chosen so far and the observations made so far, as upper
*limits* such as "at this time, server 1 held nothing newer than put 3 for this key". To make server A return put w, the
search adds one path by which w reaches A in time, and checks that all earlier limits still hold.

**This misses no output.** Take any run R with all its exchanges. For each answer that returned a put w from a server,
some exchanges of R form a path of w to that server. Keep one such path per answer and drop all other exchanges. With
fewer exchanges, no server knows more than it did in R, yet each still holds the put that it returned, because its path
remains. All answers are therefore unchanged. (An ERR_DEP only requires that servers know no more than they did.) So it
is enough to consider unions of one path per answer, and to build them answer by answer.

Not every path needs to be tried. Each of the following transformations still delivers w in time and never makes any
server know more, whatever other exchanges exist or are added later. Only paths in the resulting form are tried:

- *No cycles.* A server that the path visits twice held w all the time in between.
- *The last exchange is received as late as possible*: just before the answer, or before the link breaks.
- *A relay that forwards w before its knowledge next changes receives w as late as possible* before that change. Every
  such change is tried.
- *A server sends w as early as possible*: as soon as it has w and the link is up.
- *No needless relays.* A relay is dropped if a direct exchange between the same two times could replace it.

In a fully connected cluster there is thus one path per version, and few states however many writes there are.

Three more things keep the search small. First, the possible answers of a single line depend only on its key and client.
Only lines with several possible answers, and the writes to their keys, take part in the search for whole outputs,
because an answer that every run gives rules nothing out. Second, a stabilize that makes all servers identical lets the
search forget all earlier exchanges. Third, equal states are merged.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from checking.outcomes.knowledge import Chain, Epoch, Knowledge, PathFinder, Projection, normalize_times
from checking.outcomes.plan import Get, Plan, PlanStep, Print, Put, Stabilize

BEHIND = -1
"""The answer ERR_DEP. Other answers are the number of a put, or 0 for ERR_KEY."""


STEPS = 400_000
"""The budget of the search for whole outputs."""

STEPS_PER_LINE = 50_000
"""The budget for finding the answers of one client for one key."""

STEPS_FOR_ALL_LINES = 500_000
"""The total budget of those searches."""

FEW_STEPS = 1_000
"""The budget of each such search once the total is used up."""


class BudgetExhaustedError(Exception):
    """The search has used up its budget of steps."""


class Budget:
    """The number of steps that a search has left. About 50,000 steps take a second."""

    def __init__(self, steps: float) -> None:
        self.left = steps

    def spend(self, steps: int) -> None:
        """Use up some steps. Raises BudgetExhaustedError."""
        self.left -= steps
        if self.left < 0:
            raise BudgetExhaustedError


class Limit(NamedTuple):
    """An observation: at *time*, *server* knew none of the set of puts *unknown*."""

    server: int
    time: int
    unknown: int


class SearchState(NamedTuple):
    """The choices made so far for a run."""

    exchanges: Chain = ()
    limits: tuple[Limit, ...] = ()
    seen: tuple[int, ...] = ()
    """The newest version that each session has seen, by the session's number, without trailing zeros."""
    past: tuple[Chain, ...] = ()
    """The exchanges of earlier epochs, if the search keeps them."""

    @property
    def size(self) -> int:
        """The total number of exchanges."""
        return len(self.exchanges) + sum(map(len, self.past))

    def seen_by(self, session: int) -> int:
        """Return the newest version that a session has seen, or 0."""
        return self.seen[session] if session < len(self.seen) else 0

    def sees(self, session: int, version: int) -> SearchState:
        """Return the state after a session has seen a version."""
        if version <= self.seen_by(session):
            return self
        seen = [*self.seen, *[0] * (session + 1 - len(self.seen))]
        seen[session] = version
        return self._replace(seen=tuple(seen))


class OutcomeSearch:
    """Computes the successors of a state for each step of a plan. Steps must be given in script order."""

    def __init__(
        self,
        projection: Projection,
        budget: Budget,
        sessions: Iterable[tuple[int, bytes]],
        *,
        keep_past: bool = False,
        max_exchanges: float = math.inf,
        with_surplus: bool = False,
    ) -> None:
        """Create a search that tracks the (client, key) pairs in *sessions*.

        With *keep_past*, states keep the exchanges of earlier epochs. States with more than *max_exchanges* are
        dropped. *with_surplus* is passed to `PathFinder`.
        """
        self._projection = projection
        self.budget = budget
        self._sessions = {session: number for number, session in enumerate(dict.fromkeys(sessions))}
        self._keep_past = keep_past
        self._max_exchanges = max_exchanges
        self._with_surplus = with_surplus
        self._latest: dict[tuple[int, Chain], Knowledge] = {}  # a cache of one entry, by the start of the epoch

    # -- steps without output ----------------------------------------------------------------------------

    def tracks(self, step: PlanStep) -> bool:
        """Return whether a step belongs to a session that the search tracks, or starts an epoch."""
        if isinstance(step, Put | Get):
            return (step.client, step.key) in self._sessions
        return self._projection.epoch_at(step.time).start == step.time

    def advance(self, state: SearchState, step: Put | Stabilize) -> SearchState:
        """Return the state after a put or a stabilize."""
        if not self.tracks(step):
            return state
        if isinstance(step, Put):
            return state.sees(self._sessions[step.client, step.key], step.number)
        return self.start_epoch(state, self._projection.epoch_at(step.time))

    def start_epoch(self, state: SearchState, epoch: Epoch) -> SearchState:
        """Return the state at the start of an epoch, when all servers are identical and satisfy every session."""
        seen = (
            max(version, self._projection.version(epoch.base, key)) if version else 0
            for (_, key), version in zip(self._sessions, state.seen, strict=False)
        )
        past = (*state.past, state.exchanges) if self._keep_past and state.exchanges else state.past
        return SearchState((), (), tuple(seen), past)

    # -- answers -------------------------------------------------------------------------------------------

    def gets(self, state: SearchState, step: Get) -> Iterator[tuple[SearchState, int]]:
        """Yield each possible result of a get: the next state, and the version read or BEHIND."""
        seen = state.seen_by(self._sessions[step.client, step.key])
        waiting = [state]
        for ask in step.asks:
            behind: list[SearchState] = []
            for before in waiting:
                for after, version in self._holds(before, ask.server, ask.time, step.key, seen):
                    if version == BEHIND:
                        behind.append(after)
                    else:
                        yield self.reads(after, step, version), version
            waiting = behind
        for after in waiting:
            yield after, BEHIND

    def reads(self, state: SearchState, step: Get, version: int) -> SearchState:
        """Return the state after a get has returned *version*, which may be BEHIND."""
        return state.sees(self._sessions[step.client, step.key], version) if self.tracks(step) else state

    def prints(
        self, state: SearchState, step: Print, keys: Sequence[bytes]
    ) -> Iterator[tuple[SearchState, tuple[int, ...]]]:
        """Yield each possible result of a printStore: the next state, and the version of each of *keys*.

        There may be exponentially many, so the search is depth-first, and the caller can stop at any time.
        """
        if not keys:
            yield state, ()
            return
        versions = [0] * len(keys)
        stack = [self._holds(state, step.server, step.time, keys[0], 0)]  # the remaining choices for each key
        while stack:
            if (choice := next(stack[-1], None)) is None:
                stack.pop()
                continue
            after, versions[len(stack) - 1] = choice
            if len(stack) == len(keys):
                yield after, tuple(versions)
            else:
                stack.append(self._holds(after, step.server, step.time, keys[len(stack)], 0))

    def _holds(
        self, state: SearchState, server: int, time: int, key: bytes, minimum: int
    ) -> Iterator[tuple[SearchState, int]]:
        """Yield each version of at least *minimum* that a server can hold at *time*, and BEHIND if it can hold less."""
        projection, epoch = self._projection, self._projection.epoch_at(time)
        knowledge = self._knowledge(epoch, state.exchanges)
        now = projection.version(knowledge.at(server, time), key)
        if now < minimum:
            yield self._limited(state, server, time, key, minimum - 1), BEHIND
        else:
            yield self._limited(state, server, time, key, now), now
        tried: set[Chain] = set()
        longest = self._max_exchanges - state.size
        paths = PathFinder(
            projection, knowledge, key, self.budget.spend, longest=longest, with_surplus=self._with_surplus
        )
        for chain in paths.to(server, time, max(now, minimum - 1)):
            exchanges = normalize_times((*state.exchanges, *chain))
            if exchanges in tried:
                continue
            tried.add(exchanges)
            extended = self._knowledge(epoch, exchanges)
            if self._is_consistent(extended, state):
                version = projection.version(extended.at(server, time), key)
                after = state._replace(exchanges=exchanges)
                yield self._limited(after, server, time, key, version), version

    def _knowledge(self, epoch: Epoch, exchanges: Chain) -> Knowledge:
        if not exchanges:
            self.budget.spend(1)
            return self._projection.without_gossip(epoch)
        if (knowledge := self._latest.get((epoch.start, exchanges))) is None:
            knowledge = Knowledge(self._projection, epoch, exchanges)
            self._latest = {(epoch.start, exchanges): knowledge}
        self.budget.spend(1 + knowledge.size // 8)
        return knowledge

    def _is_consistent(self, knowledge: Knowledge, state: SearchState) -> bool:
        """Return whether all of a state's observations still hold."""
        return not any(knowledge.at(server, time) & unknown for server, time, unknown in state.limits)

    def _limited(self, state: SearchState, server: int, time: int, key: bytes, version: int) -> SearchState:
        """Add the observation that a server holds nothing newer than *version*, unless no newer put exists yet."""
        if self._projection.first_above(key, version) > time:
            return state
        limits, unknown = state.limits, self._projection.newer(key, version)
        if limits and limits[-1].time == time:  # the keys of a printStore share one limit
            limits, unknown = limits[:-1], unknown | limits[-1].unknown
        return state._replace(limits=(*limits, Limit(server, time, unknown)))


def live_puts(plan: Plan, keys_read: Callable[[PlanStep], Collection[bytes]]) -> list[Put]:
    """Return the puts whose key is read by a later step. *keys_read* gives the keys that a step reads."""
    asked: set[bytes] = set()
    puts: list[Put] = []
    for step in reversed(plan.steps):
        if isinstance(step, Put):
            if step.key in asked:
                puts.append(step)
        else:
            asked.update(keys_read(step))
    return puts[::-1]
