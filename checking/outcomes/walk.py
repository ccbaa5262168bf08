"""Combine the answers of single lines into whole outputs.

A walk goes through a script, and keeps the reachable states for each prefix of the output. Listing stops as soon as the
list is known to be incomplete, because there are too many prefixes or the steps have run out. A few prefixes are then
completed as examples. That needs no search: a run can always continue without further gossip.
"""

from __future__ import annotations

import io
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from checking.outcomes.plan import Get, PlanStep, Print
from checking.outcomes.scenario import Lines, Scenario
from checking.outcomes.search import Budget, BudgetExhaustedError, OutcomeSearch, SearchState, live_puts

EXAMPLES = 20
"""Roughly how many outputs are kept as examples if there are too many to list."""

STEPS_FOR_EXAMPLES = 50_000
"""The budget for completing examples, at one step per command and answer. A long script may get only one."""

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
    for index, step in walk.open_steps():
        after: _Frontier = {}
        try:
            is_complete = _fill(after, walk.successors(step), limit)
        except BudgetExhaustedError:
            is_complete = False
            if _count_distinct(after) < _count_distinct(walk.frontier):
                return walk.examples(start=index)
        walk.frontier = after
        if not is_complete:
            return walk.examples(start=index + 1)
    return Outputs(walk.outputs(), True, len(walk.frontier))


def can_print(scenario: Scenario, stdout: bytes, steps: int) -> bool | None:
    """Search for one output. Return None if that is inconclusive.

    Whenever the *steps* run out, the search goes on greedily from a few states, with a new budget. It can then still
    find the output, but can't rule it out.
    """
    walk = _Walk(scenario, steps, wanted=tuple(io.BytesIO(stdout)))
    is_greedy = False
    for _, step in walk.open_steps():
        after: _Frontier = {}
        try:
            _fill(after, walk.successors(step, is_greedy))
        except BudgetExhaustedError:
            after, is_greedy, walk.budget.left = {}, True, steps
            walk.frontier = {printed: {state: None} for printed, state in walk.sample(EXAMPLES)}
            try:
                _fill(after, walk.successors(step, is_greedy))
            except BudgetExhaustedError:
                return None
        walk.frontier = after
    if stdout in walk.outputs():
        return True
    return None if is_greedy else False


class _Walk:
    """The reachable states at one point of a script. With *wanted*, only those that have printed a prefix of it."""

    def __init__(self, scenario: Scenario, steps: int, wanted: Lines | None = None) -> None:
        plan = scenario.plan
        self.budget = Budget(steps)
        self.frontier: _Frontier = {(): {SearchState(): None}}
        self._common: list[bytes] = []  # output that all states share; the prefixes of the frontier continue from it
        self._scenario = scenario
        self._wanted = wanted
        self._projection = scenario.projection(live_puts(plan, scenario.open_keys))
        self._sessions = [(s.client, s.key) for s in plan.steps if isinstance(s, Get) and scenario.open_keys(s)]
        self._search = OutcomeSearch(self._projection, self.budget, self._sessions, keep_past=True)

    def open_steps(self) -> Iterator[tuple[int, Get | Print]]:
        """Yield each step that may have several answers, with its index, and execute the steps in between.

        The caller executes the open steps, by replacing the frontier.
        """
        fixed: list[PlanStep] = []
        for index, step in enumerate(self._scenario.plan.steps):
            if isinstance(step, Get | Print) and self._scenario.open_keys(step):
                self._print(fixed)
                self._advance(fixed)
                fixed = []
                yield index, step
            else:
                fixed.append(step)
        self._print(fixed)

    def _print(self, fixed: Sequence[PlanStep]) -> None:
        """Append the output of steps that have only one possible result to every prefix."""
        lines = tuple(line for step in fixed for line in self._scenario.output(step, ()))
        extended = ((printed + lines, states) for printed, states in self.frontier.items())
        self.frontier = {printed: states for printed, states in extended if self._is_wanted(printed)}
        if len(self.frontier) == 1:
            printed, states = self.frontier.popitem()
            self._common += printed
            self.frontier = {(): states}

    def _advance(self, fixed: Sequence[PlanStep]) -> None:
        """Apply steps that have only one possible result to every state."""
        for step in filter(self._search.tracks, fixed):
            self.frontier = {
                printed: {after: None for state in states for after, _ in self._results(self._search, state, step)}
                for printed, states in self.frontier.items()
            }

    def _is_wanted(self, printed: Lines) -> bool:
        start = len(self._common)
        return self._wanted is None or self._wanted[start : start + len(printed)] == printed

    def successors(self, step: Get | Print, is_greedy: bool = False) -> Iterator[tuple[Lines, SearchState]]:
        """Yield each prefix and state after a step, or only the first for each state. Raises BudgetExhaustedError."""
        for printed, states in self.frontier.items():
            for state in states:
                for successor, versions in self._results(self._search, state, step):
                    total = printed + self._scenario.output(step, versions)
                    if self._is_wanted(total):
                        yield total, successor
                        if is_greedy:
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
        return {b"".join((*self._common, *printed)): _simplest(states) for printed, states in self.frontier.items()}

    def sample(self, count: int) -> list[tuple[Lines, SearchState]]:
        """Return roughly *count* prefixes, including the first, each with its simplest state."""
        some = list(self.frontier.items())[:: max(1, len(self.frontier) // count)]
        return [(printed, _simplest(states)) for printed, states in some]

    def examples(self, start: int) -> Outputs:
        """Complete a few prefixes without adding exchanges. *start* is the index of the next step."""
        search = OutcomeSearch(self._projection, Budget(math.inf), self._sessions, keep_past=True, max_exchanges=0)
        count = max(1, min(EXAMPLES, STEPS_FOR_EXAMPLES // self._scenario.size))
        outputs: dict[bytes, SearchState] = {}
        for printed, simplest in self.sample(count):
            lines, state = [*self._common, *printed], simplest
            for step in self._scenario.plan.steps[start:]:
                state, versions = next(self._results(search, state._replace(limits=()), step))
                lines += self._scenario.output(step, versions)
            outputs.setdefault(b"".join(lines), state)
        return Outputs(outputs, False, max(_count_distinct(self.frontier), len(outputs)))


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
