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
- *A relay receives and forwards w as late as possible* before its knowledge next changes. Every such change is tried.
  A path that is added later may cause one, so the times that can force such a path to be early are tried too: where a
  link breaks, a `gossip` command may bring something, or the knowledge of another relay changes.
- *A server sends w as early as possible*: as soon as it has w and the link is up.
- *No needless relays.* A relay is dropped if a direct exchange between the same two times could replace it.
- *No exchange is sent before a stabilize that it spans*, since that stabilize delivers the same.

In a fully connected cluster there is thus one path per version, and few states however many writes there are.

A printStore shows many keys at once. The search first chooses the newest put that reaches the server, since its path
brings older ones along. It then does the same for the older puts that are still missing, until it chooses none.

Three more things keep the search small. First, the possible answers of a single line depend only on its key and client.
Only lines with several possible answers, and the writes to their keys, take part in the search for whole outputs,
because an answer that every run gives rules nothing out. Second, a stabilize that makes all servers identical lets the
search forget all earlier exchanges. Third, equal states are merged.
"""

import math
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from itertools import chain
from typing import NamedTuple

from checking.outcomes.instant_paths import InstantPathFinder, serialize_times
from checking.outcomes.knowledge import Chain, Epoch, Knowledge, Projection, after_newest, normalize_times
from checking.outcomes.network import Network
from checking.outcomes.paths import PathFinder
from checking.outcomes.plan import Get, Plan, PlanStep, Print, Put, ReplicationStep

BEHIND = -1
"""The answer ERR_DEP. Other answers are the number of a put, or 0 for ERR_KEY."""


STEPS = 400_000
"""The budget of the search for whole outputs."""

STEPS_PER_LINE = 50_000
"""The budget for finding one key's answers in a printStore, or in a client's gets between two of its puts."""

STEPS_FOR_ALL_LINES = 500_000
"""The total budget of those searches."""

FEW_STEPS = 1_000
"""The budget of each such search once the total is used up."""

STEPS_PER_GET = 10
"""What each get adds to the budget of its search."""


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

    @property
    def schedule(self) -> Chain:
        """The exchanges of all epochs."""
        return (*chain.from_iterable(self.past), *self.exchanges)

    def limited(self, server: int, time: int, unknown: int) -> SearchState:
        """Return the state after the observation that a server knows none of a set of puts."""
        if not unknown:
            return self
        limits = self.limits
        if limits and limits[-1].time == time:  # the keys of a printStore share one limit
            limits, unknown = limits[:-1], unknown | limits[-1].unknown
        return SearchState(self.exchanges, (*limits, Limit(server, time, unknown)), self.seen, self.past)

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


class _Run(NamedTuple):
    """A state, and what the servers know in it."""

    state: SearchState
    knowledge: Knowledge


class OutcomeSearch:
    """Computes the successors of a state for each step of a plan. Steps must be given in script order."""

    def __init__(
        self,
        network: Network,
        projection: Projection,
        budget: Budget,
        sessions: Iterable[tuple[int, bytes]],
        *,
        keep_past: bool = False,
        max_exchanges: float = math.inf,
        with_surplus: bool = False,
        is_instant: bool = False,
    ) -> None:
        """Create a search that tracks the (client, key) pairs in *sessions*.

        With *keep_past*, states keep the exchanges of earlier epochs. States with more than *max_exchanges* are
        dropped. *with_surplus* is passed to `PathFinder`. With *is_instant*, only exchanges that a script can force
        are tried.
        """
        self._network = network
        self._projection = projection
        self.budget = budget
        self._sessions = {session: number for number, session in enumerate(dict.fromkeys(sessions))}
        self._keep_past = keep_past
        self._max_exchanges = max_exchanges
        self._with_surplus = with_surplus
        self._is_instant = is_instant

    # -- steps without output ----------------------------------------------------------------------------

    def tracks(self, step: PlanStep) -> bool:
        """Return whether a step belongs to a session that the search tracks, or starts an epoch."""
        if isinstance(step, Put | Get):
            return (step.client, step.key) in self._sessions
        return self._projection.epoch_at(step.time).start == step.time

    def advance(self, state: SearchState, step: Put | ReplicationStep) -> SearchState:
        """Return the state after a put, a stabilize or a gossip command."""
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
                for after, version in self.holds(before, ask.server, ask.time, step.key, seen):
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

    def is_satisfied_at_once(self, state: SearchState, step: Get) -> bool:
        """Return whether the first server of a get satisfies the session, whatever exchanges are added."""
        time, server = step.asks[0]
        known = self._run(state, time).knowledge.at(server, time)
        return self._projection.version(known, step.key) >= state.seen_by(self._sessions[step.client, step.key])

    def prints(self, state: SearchState, step: Print, puts: int) -> Iterator[tuple[SearchState, int]]:
        """Yield each possible result of a printStore: the next state, and which of the set *puts* the server knows.

        There may be exponentially many, so the search is depth-first, and the caller can stop at any time.
        """
        _, time, server = step
        stack = [(iter([self._run(state, time)]), puts)]  # the remaining choices, and the puts that they choose from
        while stack:
            choices, wanted = stack[-1]
            if (run := next(choices, None)) is None:
                stack.pop()
                continue
            known = run.knowledge.at(server, time)
            if len(stack) > 1:
                wanted &= ~after_newest(wanted, known)
            missing = self._projection.updates(wanted, known)
            yield run.state.limited(server, time, missing), known & puts
            stack.append((self._deliveries(run, server, time, missing), missing))

    def holds(
        self, state: SearchState, server: int, time: int, key: bytes, minimum: int
    ) -> Iterator[tuple[SearchState, int]]:
        """Yield each version of at least *minimum* that a server can hold at *time*, and BEHIND if it can hold less."""
        projection, run = self._projection, self._run(state, time)
        now = projection.version(run.knowledge.at(server, time), key)
        wanted = projection.newer(key, max(now, minimum - 1)) & projection.written(time)
        yield state.limited(server, time, wanted), now if now >= minimum else BEHIND
        for after, knowledge in self._deliveries(run, server, time, wanted):
            yield after, projection.version(knowledge.at(server, time), key)

    def _deliveries(self, run: _Run, server: int, time: int, wanted: int) -> Iterator[_Run]:
        """Yield each way to deliver some of the puts *wanted*, with the observation that the newer ones are missing."""
        if not wanted or not self._projection.gossip:
            return
        survivors: set[int] = set()
        barrier = self._unobserved_barrier(run.state, server, time)
        for state, knowledge in self._path_finder(run, time).to(server, time, wanted):
            if barrier and all(exchange.sent < barrier for exchange in state.exchanges):
                if (survived := knowledge.at(server, barrier)) in survivors:
                    continue
                survivors.add(survived)
            yield _Run(state.limited(server, time, after_newest(wanted, knowledge.at(server, time))), knowledge)

    def _path_finder(self, run: _Run, time: int) -> PathFinder[_Run] | InstantPathFinder[_Run]:
        attempt = partial(self._with_path, run.state, time)
        if self._is_instant:
            return InstantPathFinder(self._network, self._projection, run.knowledge, attempt, run.state.exchanges)
        return PathFinder(
            self._network,
            self._projection,
            run.knowledge,
            attempt,
            self.budget.spend,
            longest=self._max_exchanges - run.state.size,
            with_surplus=self._with_surplus,
        )

    def _unobserved_barrier(self, state: SearchState, server: int, time: int) -> int:
        """Return the time of an earlier barrier of this epoch that includes *server* and precedes all limits, or 0.

        The exchanges before such a barrier matter only by which puts of the dead servers they let survive.
        """
        barrier = self._projection.uncertain_barrier(time)
        if barrier is None or server not in barrier.components[0]:
            return 0
        return 0 if state.limits and state.limits[0].time < barrier.time else barrier.time

    def _with_path(self, state: SearchState, time: int, path: Chain) -> _Run | None:
        """Add a path to a state. Return None if that contradicts an observation."""
        exchanges = (serialize_times if self._is_instant else normalize_times)((*state.exchanges, *path))
        run = self._run(SearchState(exchanges, state.limits, state.seen, state.past), time)
        return run if _is_consistent(run, path[0].received) else None

    def _run(self, state: SearchState, time: int) -> _Run:
        knowledge = self._projection.knowledge(state.exchanges, time)
        self.budget.spend(1 + knowledge.size // 8 if state.exchanges else 1)
        return _Run(state, knowledge)


def _is_consistent(run: _Run, since: int) -> bool:
    """Return whether a state's observations since some time still hold."""
    for server, time, unknown in reversed(run.state.limits):
        if time < since:
            break
        if run.knowledge.at(server, time) & unknown:
            return False
    return True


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
