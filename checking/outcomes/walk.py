"""Combine the answers of single lines into whole outputs.

A walk goes through a script, and keeps the reachable states for each prefix of the output. Listing stops as soon as the
list is known to be incomplete, because there are too many prefixes or the steps have run out. A few prefixes are then
completed as examples. That needs no search: a run can always continue without further gossip.
"""

from __future__ import annotations

import io
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from itertools import pairwise
from typing import NamedTuple

from checking.outcomes.plan import Get, PlanStep, Print
from checking.outcomes.scenario import Lines, Scenario
from checking.outcomes.search import Budget, BudgetExhaustedError, OutcomeSearch, SearchState, live_puts

EXAMPLES = 20
"""Roughly how many outputs are kept as examples if there are too many to list."""

STEPS_FOR_EXAMPLES = 50_000
"""The budget for completing examples, at one step per command and answer. A long script may get only one."""

_CACHED_LINES = 1_000_000
"""Roughly how many lines of a step's outputs are cached. Many states print the same store."""

_Frontier = dict[Lines, dict[SearchState, None]]
"""Output prefix -> the states in which it has been printed, as an ordered set."""


class Outputs(NamedTuple):
    """The result of the search for whole outputs."""

    outputs: dict[bytes, SearchState]
    is_complete: bool
    at_least: int


def find_outputs(scenario: Scenario, limit: int, steps: int) -> Outputs:
    """Return all outputs, or some examples if there are more than *limit* or the *steps* run out."""
    walk = _Walk(scenario, steps)
    while step := walk.run_to_open_step():
        if not walk.branch(step, limit):
            return walk.examples()
    outputs = walk.outputs()
    return Outputs(outputs, True, len(outputs))


def can_print(scenario: Scenario, stdout: bytes, steps: int) -> bool | None:
    """Search for one output. Return None if that is inconclusive, because the *steps* have run out."""
    walk = _Walk(scenario, steps, wanted=tuple(io.BytesIO(stdout)))
    try:
        while step := walk.run_to_open_step():
            walk.follow(step)
    except BudgetExhaustedError:
        return None
    if stdout in walk.outputs():
        return True
    return None if walk.is_greedy else False


class _Walk:
    """The reachable states at one point of a script. With *wanted*, only those that have printed a prefix of it.

    A step is *open* if it may have several answers. `run_to_open_step` stops before each one, and `branch` or `follow`
    executes it.
    """

    def __init__(self, scenario: Scenario, steps: int, wanted: Lines | None = None) -> None:
        plan = scenario.plan
        self.is_greedy = False
        """Whether `follow` has dropped states. The walk can then still find an output, but can't rule it out."""
        self._full_budget = steps
        self._budget = Budget(steps)
        self._position = 0  # the index of the next step
        self._frontier: _Frontier = {(): {SearchState(): None}}
        self._common: list[bytes] = []  # output that all states share; the prefixes of the frontier continue from it
        self._scenario = scenario
        self._wanted = wanted
        self._projection = scenario.projection(live_puts(plan, scenario.open_keys))
        self._sessions = [(s.client, s.key) for s in plan.steps if isinstance(s, Get) and scenario.open_keys(s)]
        self._search = OutcomeSearch(self._projection, self._budget, self._sessions, keep_past=True)

    # -- transitions ---------------------------------------------------------------------------------------

    def run_to_open_step(self) -> Get | Print | None:
        """Execute the steps before the next open one, and return that step. Return None at the end of the script."""
        steps = self._scenario.plan.steps
        fixed: list[PlanStep] = []
        while self._position < len(steps):
            step = steps[self._position]
            if isinstance(step, Get | Print) and self._scenario.open_keys(step):
                self._print(fixed)
                self._advance(fixed)
                return step
            fixed.append(step)
            self._position += 1
        self._print(fixed)
        return None

    def branch(self, step: Get | Print, limit: int) -> bool:
        """Execute an open step in every way. Return False if the budget runs out or the outputs exceed *limit*.

        A step that the budget cuts short is undone, unless it has found at least as many outputs as were known before.
        """
        after: _Frontier = {}
        try:
            is_complete = _fill(after, self._successors(step), limit)
        except BudgetExhaustedError:
            if _count_distinct(after) < _count_distinct(self._frontier):
                return False
            is_complete = False
        self._finish_step(after)
        return is_complete

    def follow(self, step: Get | Print) -> None:
        """Execute an open step, greedily if the budget runs out. Raises BudgetExhaustedError if that fails too."""
        after: _Frontier = {}
        try:
            _fill(after, self._successors(step))
        except BudgetExhaustedError:
            after.clear()
            self._turn_greedy()
            _fill(after, self._successors(step))
        self._finish_step(after)

    def _turn_greedy(self) -> None:
        """Keep only a few states, and renew the budget."""
        self.is_greedy = True
        self._budget.left = self._full_budget
        self._frontier = {printed: {state: None} for printed, state in self._sample(EXAMPLES)}

    def _finish_step(self, frontier: _Frontier) -> None:
        self._frontier = frontier
        self._position += 1

    def _print(self, fixed: Sequence[PlanStep]) -> None:
        """Append the output of steps that have only one possible result to every prefix."""
        lines = tuple(line for step in fixed for line in self._scenario.output(step, ()))
        extended = ((printed + lines, states) for printed, states in self._frontier.items())
        self._frontier = {printed: states for printed, states in extended if self._is_wanted(printed)}
        if len(self._frontier) == 1:
            printed, states = self._frontier.popitem()
            self._common += printed
            self._frontier = {(): states}

    def _advance(self, fixed: Sequence[PlanStep]) -> None:
        """Apply steps that have only one possible result to every state."""
        for step in filter(self._search.tracks, fixed):
            self._frontier = {
                printed: {after: None for state in states for after, _ in self._results(self._search, state, step)}
                for printed, states in self._frontier.items()
            }

    # -- queries -------------------------------------------------------------------------------------------

    def _is_wanted(self, printed: Lines) -> bool:
        start = len(self._common)
        return self._wanted is None or self._wanted[start : start + len(printed)] == printed

    def _successors(self, step: Get | Print) -> Iterator[tuple[Lines, SearchState]]:
        """Yield each prefix and state after a step; if greedy, only one per state. Raises BudgetExhaustedError."""
        cache_size = 1 + _CACHED_LINES // len(self._scenario.plan.puts)  # a store has at most one line per put
        output = lru_cache(cache_size)(partial(self._scenario.output, step))
        for printed, states in self._frontier.items():
            for state in states:
                for successor, versions in self._results(self._search, state, step):
                    total = printed + output(versions)
                    if self._is_wanted(total):
                        yield total, successor
                        if self.is_greedy:
                            break

    def _results(
        self, search: OutcomeSearch, state: SearchState, step: PlanStep
    ) -> Iterator[tuple[SearchState, tuple[int, ...]]]:
        """Yield each possible result of a step: the next state, and the versions of the step's open keys."""
        keys = self._scenario.open_keys(step)
        if isinstance(step, Print):
            yield from search.prints(state, step, keys)
        elif not isinstance(step, Get):
            yield search.advance(state, step), ()
        elif keys:
            yield from ((successor, (version,)) for successor, version in search.gets(state, step))
        else:
            yield search.reads(state, step, self._scenario.only_version(step)), ()

    def outputs(self) -> dict[bytes, SearchState]:
        """Return everything that can have been printed so far, each with its simplest state."""
        return {b"".join((*self._common, *printed)): _simplest(states) for printed, states in self._frontier.items()}

    def _sample(self, count: int) -> list[tuple[Lines, SearchState]]:
        """Return roughly *count* prefixes, including the first, each with its simplest state."""
        some = list(self._frontier.items())[:: max(1, len(self._frontier) // count)]
        return [(printed, _simplest(states)) for printed, states in some]

    def examples(self) -> Outputs:
        """Complete a few prefixes without adding exchanges."""
        search = OutcomeSearch(self._projection, Budget(math.inf), self._sessions, keep_past=True, max_exchanges=0)
        count = max(1, min(EXAMPLES, STEPS_FOR_EXAMPLES // self._scenario.size))
        outputs: dict[bytes, SearchState] = {}
        for printed, simplest in self._sample(count):
            lines, state = [*self._common, *printed], simplest
            for step in self._scenario.plan.steps[self._position :]:
                state, versions = next(self._results(search, state._replace(limits=()), step))
                lines += self._scenario.output(step, versions)
            outputs.setdefault(b"".join(lines), state)
        return Outputs(outputs, False, max(_count_distinct(self._frontier), len(outputs)))


def _fill(frontier: _Frontier, successors: Iterable[tuple[Lines, SearchState]], limit: float = math.inf) -> bool:
    """Add successors to a frontier. Stop and return False once they must lead to more than *limit* outputs."""
    next_count = limit
    for printed, state in successors:
        frontier.setdefault(printed, {})[state] = None
        if len(frontier) > next_count:
            if _count_distinct(frontier) > limit:
                return False
            next_count *= 2  # counting is too slow to repeat for each prefix
    return len(frontier) <= limit or _count_distinct(frontier) <= limit


def _simplest(states: Iterable[SearchState]) -> SearchState:
    return min(states, key=lambda state: state.size)


def _count_distinct(printed: Collection[Lines]) -> int:
    """Count the prefixes that must lead to distinct outputs: those that are not a prefix of another."""
    ordered = sorted(printed)
    return len(ordered) - sum(after[: len(before)] == before for before, after in pairwise(ordered))
