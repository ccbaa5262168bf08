"""Combine the answers of single lines into whole outputs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from itertools import pairwise
from typing import NamedTuple

from checking.outcomes.plan import Get, Print, Put, Stabilize
from checking.outcomes.scenario import Scenario
from checking.outcomes.search import (
    STEPS,
    Budget,
    BudgetExhaustedError,
    OutcomeSearch,
    SearchState,
    live_puts,
)

EXAMPLES = 20
"""Roughly how many outputs are kept as examples if there are too many to list."""


class Outputs(NamedTuple):
    """The result of the search for whole outputs."""

    outputs: dict[bytes, SearchState]
    is_complete: bool
    at_least: int


def find_outputs(scenario: Scenario, limit: int, steps: int, wanted: bytes | None = None) -> Outputs:
    """Search for all outputs, or only for the *wanted* one."""
    projection = scenario.projection(live_puts(scenario.plan, scenario.open_keys))
    sessions = {(s.client, s.key) for s in scenario.plan.steps if isinstance(s, Get) and scenario.open_keys(s)}
    walk = _Walk(scenario, OutcomeSearch(projection, Budget(steps), sessions, keep_past=True), limit, wanted)
    result = walk.run()
    scenario.is_decided = scenario.is_decided and not walk.exhausted
    return result


class _Walk:
    """Steps through a plan, keeping the reachable states for each output prefix."""

    def __init__(self, scenario: Scenario, search: OutcomeSearch, limit: int, wanted: bytes | None) -> None:
        self._scenario = scenario
        self._search = search
        self._limit = limit
        self._wanted = wanted
        self._common = bytearray()  # output that all states share; the keys of `_states` continue from it
        self._states: dict[bytes, dict[SearchState, None]] = {b"": {SearchState(): None}}
        self._sampling = False
        self._at_least = 0
        self.exhausted = False

    def run(self) -> Outputs:
        """Process all steps and return the outputs."""
        for step in self._scenario.plan.steps:
            if isinstance(step, Put | Stabilize):
                advance = self._search.advance
                self._states = {
                    printed: {advance(state, step): None for state in states}
                    for printed, states in self._states.items()
                }
                continue
            try:
                self._states = self._after(step)
            except BudgetExhaustedError:
                self.exhausted = True
                self._start_sampling()
                self._states = self._after(step)
            if len(self._states) == 1:
                printed, states = self._states.popitem()
                self._common += printed
                self._states = {b"": states}
            if len(self._states) > self._limit and not self._sampling:
                distinct = _count_distinct(self._states)
                if distinct > self._limit:
                    self._start_sampling()
        common = bytes(self._common)
        outputs = {
            common + printed: min(states, key=lambda state: state.size)
            for printed, states in self._states.items()
            if self._wanted in (None, common + printed)
        }
        return Outputs(outputs, not self._sampling, max(self._at_least, len(outputs)))

    def _start_sampling(self) -> None:
        """Stop enumerating, and complete only a few prefixes as examples, without adding exchanges."""
        self._sampling = True
        self._at_least = _count_distinct(self._states)
        some = list(self._states.items())[:: max(1, len(self._states) // EXAMPLES)]
        self._states = {printed: {min(states, key=lambda s: s.size): None} for printed, states in some}
        self._search.budget = Budget(STEPS)

    def _after(self, step: Get | Print) -> dict[bytes, dict[SearchState, None]]:
        after: dict[bytes, dict[SearchState, None]] = {}
        answers = self._gets(step) if isinstance(step, Get) else self._prints(step)
        for printed, states in self._states.items():
            for state in states:
                for successor, chunk in answers(state):
                    total = printed + chunk
                    if self._wanted is None or self._wanted.startswith(total, len(self._common)):
                        after.setdefault(total, {})[successor] = None
                        if self._sampling:
                            break
        return after

    def _gets(self, step: Get) -> Callable[[SearchState], Iterator[tuple[SearchState, bytes]]]:
        scenario, search = self._scenario, self._search
        is_open = bool(scenario.open_keys(step))

        def answer(state: SearchState) -> Iterator[tuple[SearchState, bytes]]:
            if is_open:
                for successor, version in search.gets(state, step):
                    yield successor, scenario.chunk(step, {step.key: version})
            else:
                yield search.reads(state, step, scenario.only_version(step)), scenario.chunk(step, {})

        return answer

    def _prints(self, step: Print) -> Callable[[SearchState], Iterator[tuple[SearchState, bytes]]]:
        keys = self._scenario.open_keys(step)

        def answer(state: SearchState) -> Iterator[tuple[SearchState, bytes]]:
            for successor, versions in self._search.prints(state, step, keys):
                yield successor, self._scenario.chunk(step, dict(zip(keys, versions, strict=True)))

        return answer


def _count_distinct(printed: Collection[bytes]) -> int:
    """Count the prefixes that must lead to distinct outputs: those that are not a prefix of another."""
    ordered = sorted(printed)
    return len(ordered) - sum(after.startswith(before) for before, after in pairwise(ordered))
