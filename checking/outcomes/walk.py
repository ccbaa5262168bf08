"""Combine the answers of single lines into whole outputs.

A walk goes through a script, and keeps the reachable states for each prefix of the output. Listing stops as soon as the
list is known to be incomplete, because there are too many prefixes or the steps have run out. A few prefixes are then
completed as examples. That needs no search: a run can always continue without further gossip.

The states can outgrow the limit long before the prefixes do. A *scout* then goes ahead with only one state per prefix.
It finds only some outputs, but if those are already too many, the other states needn't be followed.
"""

import io
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import copy
from functools import lru_cache, partial
from itertools import pairwise
from typing import NamedTuple

from checking.outcomes.knowledge import Chain
from checking.outcomes.plan import Get, PlanStep, Print
from checking.outcomes.scenario import Lines, Scenario
from checking.outcomes.search import Budget, BudgetExhaustedError, OutcomeSearch, SearchState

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
    walk = _Walk(scenario, Budget(steps))
    has_scouted = False
    while step := walk.run_to_open_step():
        if not has_scouted and walk.count_states() > limit:
            has_scouted = True
            if (found := walk.scout(limit)).at_least > limit:
                return found
        if not walk.branch(step, limit):
            return walk.examples()
    outputs = walk.outputs()
    return Outputs(outputs, True, len(outputs))


def find_any_schedule(scenario: Scenario, stdout: bytes, steps: int, is_instant: bool = False) -> Chain | None:
    """Return a schedule for an output, if there is one. Raises BudgetExhaustedError if the search is inconclusive.

    With *is_instant*, it has only exchanges that a script can force.
    """
    walk = _Walk(scenario, Budget(steps), stdout, is_instant=is_instant)
    while step := walk.run_to_open_step():
        walk.follow(step)
    state = walk.outputs().get(stdout)
    if state is None and walk.is_greedy:
        raise BudgetExhaustedError
    return None if state is None else state.schedule


def find_schedule(scenario: Scenario, stdout: bytes, budget: Budget, max_exchanges: int) -> Chain | None:
    """Return a schedule of at most *max_exchanges* for an output, if there is one. Raises BudgetExhaustedError."""
    walk = _Walk(scenario, budget, stdout, max_exchanges)
    while step := walk.run_to_open_step():
        walk.execute(step)
    state = walk.outputs().get(stdout)
    return None if state is None else state.schedule


class _Walk:
    """The reachable states at one point of a script. With *wanted*, only those that have printed a prefix of it.

    A step is *open* if it may have several answers. `run_to_open_step` stops before each one, and `execute`, `branch`
    or `follow` executes it.
    """

    def __init__(
        self,
        scenario: Scenario,
        budget: Budget,
        wanted: bytes | None = None,
        max_exchanges: float = math.inf,
        is_instant: bool = False,
    ) -> None:
        self.is_greedy = False
        """Whether `follow` has dropped states. The walk can then still find an output, but can't rule it out."""
        self._full_budget = budget.left
        self._budget = budget
        self._position = 0  # the index of the next step
        self._frontier: _Frontier = {(): {SearchState(): None}}
        self._common: list[bytes] = []  # output that all states share; the prefixes of the frontier continue from it
        self._scenario = scenario
        self._wanted = None if wanted is None else tuple(io.BytesIO(wanted))
        self._hidden = 0 if self._wanted is None else scenario.hidden_puts(self._wanted)
        self._search = OutcomeSearch(
            scenario.network,
            scenario.projection,
            budget,
            scenario.sessions,
            keep_past=True,
            max_exchanges=max_exchanges,
            with_surplus=max_exchanges < math.inf,
            is_instant=is_instant,
        )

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

    def scout(self, limit: int) -> Outputs:
        """Branch a copy of this walk to the end, with only the simplest state of each prefix. Return its examples."""
        scout = copy(self)
        scout._common, scout._search = [*self._common], copy(self._search)
        scout._search.budget = Budget(self._budget.left / 4)
        while step := scout.run_to_open_step():
            scout._frontier = {printed: {_simplest(states): None} for printed, states in scout._frontier.items()}
            if not scout.branch(step, limit):
                break
        return scout.examples()

    def execute(self, step: Get | Print) -> None:
        """Execute an open step in every way. Raises BudgetExhaustedError, and has then changed nothing."""
        after: _Frontier = {}
        _fill(after, self._successors(step))
        self._finish_step(after)

    def follow(self, step: Get | Print) -> None:
        """Execute an open step, greedily if the budget runs out. Raises BudgetExhaustedError if that fails too."""
        try:
            self.execute(step)
        except BudgetExhaustedError:
            self._turn_greedy()
            self.execute(step)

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
        reads = (step for step in fixed if isinstance(step, Get | Print))
        lines = tuple(line for step in reads for line in self._scenario.output(step, self._scenario.only_answer(step)))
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
                printed: {self._after(state, step): None for state in states}
                for printed, states in self._frontier.items()
            }

    def _after(self, state: SearchState, step: PlanStep) -> SearchState:
        if isinstance(step, Get):
            return self._search.reads(state, step, self._scenario.only_answer(step))
        return state if isinstance(step, Print) else self._search.advance(state, step)

    # -- queries -------------------------------------------------------------------------------------------

    def count_states(self) -> int:
        """Count the states of all prefixes."""
        return sum(map(len, self._frontier.values()))

    def _is_wanted(self, printed: Lines) -> bool:
        start = len(self._common)
        return self._wanted is None or self._wanted[start : start + len(printed)] == printed

    def _successors(self, step: Get | Print) -> Iterator[tuple[Lines, SearchState]]:
        """Yield each prefix and state after a step; if greedy, only one per state. Raises BudgetExhaustedError."""
        cache_size = 1 + _CACHED_LINES // len(self._scenario.plan.puts)  # a store has at most one line per put
        output = lru_cache(cache_size)(partial(self._scenario.output, step))
        for printed, states in self._frontier.items():
            for state in states:
                for successor, answer in self._results(state, step):
                    total = printed + output(answer)
                    if self._is_wanted(total):
                        yield total, successor
                        if self.is_greedy:
                            break

    def _results(self, state: SearchState, step: Get | Print) -> Iterator[tuple[SearchState, int]]:
        """Yield each possible result of an open step: the next state, and the answer for `Scenario.output`."""
        if isinstance(step, Get):
            return self._search.gets(state, step)
        puts = self._scenario.open_puts(step)
        return self._search.prints(state.limited(step.server, step.time, self._hidden & puts), step, puts)

    def outputs(self) -> dict[bytes, SearchState]:
        """Return everything that can have been printed so far, each with its simplest state."""
        return {b"".join((*self._common, *printed)): _simplest(states) for printed, states in self._frontier.items()}

    def _sample(self, count: int) -> list[tuple[Lines, SearchState]]:
        """Return roughly *count* prefixes, including the first, each with its simplest state."""
        some = list(self._frontier.items())[:: max(1, len(self._frontier) // count)]
        return [(printed, _simplest(states)) for printed, states in some]

    def examples(self) -> Outputs:
        """Complete a few prefixes without adding exchanges."""
        count = max(1, min(EXAMPLES, STEPS_FOR_EXAMPLES // self._scenario.size))
        outputs: dict[bytes, SearchState] = {}
        for _, state in self._sample(count):
            outputs.setdefault(self._scenario.stdout(state.schedule), state)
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
