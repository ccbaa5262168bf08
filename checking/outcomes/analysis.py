"""List all outputs that a script can have. Programs call `outcomes`.

The analysis first finds the possible answers of each line separately, and then searches for the combinations that can
occur in one run. For example:

    from checking.outcomes.analysis import outcomes
    found = outcomes(b"joinServer 0\\n…", limit=1000, deaths=0)
    found.is_always_the_same, found.stdouts, found.lines, found.allows(b"colour:red\\n")
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cache
from itertools import islice, pairwise
from typing import NamedTuple

from checking.outcomes.knowledge import Chain, Projection, ScheduledExchange
from checking.outcomes.plan import Death, Get, Plan, PlanStep, Print, Put, Stabilize, make_plan, possible_deaths
from checking.outcomes.schedules import shortest
from checking.outcomes.search import (
    FEW_STEPS,
    STEPS,
    STEPS_FOR_ALL_LINES,
    STEPS_PER_LINE,
    Budget,
    BudgetExhaustedError,
    OutcomeSearch,
    SearchState,
    live_puts,
)
from model import CHUNK_BYTES

__all__ = ["LIMIT", "LineAnswers", "Outcome", "Outcomes", "outcomes"]

LIMIT = 1000
"""The default maximum number of outputs to list."""

EXAMPLES = 20
"""Roughly how many outputs are kept as examples if there are too many to list."""


class LineAnswers(NamedTuple):
    """What a get or printStore can print."""

    line: int
    command: bytes
    keys: tuple[tuple[bytes, tuple[bytes | None, ...]], ...]
    """Each key with its possible answers: values, ERR_KEY, ERR_DEP, or None if a printStore can omit the key."""
    is_complete: bool
    """False if the search ran out of steps, so that there may be other answers."""
    is_get: bool

    @property
    def depends(self) -> bool:
        """Whether the line is known to have several possible outputs."""
        return any(len(answers) > 1 for _, answers in self.keys)

    @property
    def may_depend(self) -> bool:
        """Whether the line has several possible outputs, or the search could not rule that out."""
        return self.depends or not self.is_complete


class Outcome(NamedTuple):
    """One output, with crashes and exchanges that produce it."""

    stdout: bytes
    plan: Plan
    deaths: tuple[Death, ...]
    exchanges: Chain
    """Not necessarily minimal; see `schedule`."""

    def schedule(self) -> Chain:
        """Return a shortest schedule of exchanges for this output, verified against the real protocol code."""
        return shortest(self.plan, self.stdout, self.exchanges)


class Outcomes(NamedTuple):
    """Everything that a script can print."""

    outcomes: list[Outcome]
    """The distinct outputs, starting with those that need no crash."""
    is_complete: bool
    """Whether these are all outputs."""
    at_least: int
    """A lower bound on the number of outputs, which is exact if `is_complete`."""
    lines: list[LineAnswers]
    """The possible answers of each get and printStore, if no server crashes."""
    errors: dict[int, str]
    """Line number -> error message, if no server crashes."""
    is_exact: bool
    """Whether every listed output can occur. False if there is so much data that exchanges are split into chunks."""
    script: bytes
    deaths: int
    gossip: bool

    @property
    def stdouts(self) -> set[bytes]:
        """The outputs."""
        return {outcome.stdout for outcome in self.outcomes}

    @property
    def is_always_the_same(self) -> bool:
        """Whether there is one output, whatever happens."""
        return self.is_complete and len(self.outcomes) == 1

    def allows(self, stdout: bytes) -> bool | None:
        """Return whether the script can print *stdout*, even if not all outputs are listed. None means undecided."""
        if self.is_complete:
            return stdout in self.stdouts
        undecided = False
        for deaths in possible_deaths(self.script, self.deaths):
            scenario = _Scenario(self.script, deaths, self.gossip)
            if scenario.find_outputs(LIMIT, STEPS, wanted=stdout).outputs:
                return True
            undecided = undecided or not scenario.is_decided
        return None if undecided else False


def outcomes(
    script: bytes, *, limit: int = LIMIT, deaths: int = 0, gossip: bool = True, steps: int = STEPS
) -> Outcomes:
    """List up to *limit* outputs of a script.

    Up to *deaths* servers may crash between any two commands. *gossip=False* corresponds to --gossip-interval 0. After
    *steps* search steps, only some outputs are listed. A script with few outputs takes seconds at most. As in a real
    run, a line with an error prints nothing. Raises NotTextError if the script is not text.
    """
    found: dict[bytes, Outcome] = {}
    is_complete, at_least = True, 0
    first: _Scenario | None = None
    for dead in possible_deaths(script, deaths):
        scenario = _Scenario(script, dead, gossip)
        first = first or scenario
        result = scenario.find_outputs(limit, steps)
        is_complete = is_complete and result.is_complete
        at_least = max(at_least, result.at_least)
        for stdout, state in result.outputs.items():
            found.setdefault(stdout, Outcome(stdout, scenario.plan, dead, (*_joined(state.past), *state.exchanges)))
        if len(found) > limit:
            is_complete = False
            break
    assert first is not None
    return Outcomes(
        list(found.values())[:limit],
        is_complete,
        max(at_least, len(found)),
        first.lines(),
        first.plan.errors,
        not first.is_chunked,
        script,
        deaths,
        gossip,
    )


def _joined(chains: Iterable[Chain]) -> Iterator[ScheduledExchange]:
    for chain in chains:
        yield from chain


class _Outputs(NamedTuple):
    """The result of the search for whole outputs."""

    outputs: dict[bytes, SearchState]
    is_complete: bool
    at_least: int


Answers = dict[int, dict[bytes, set[int]]]
"""Line number -> key -> the possible versions (0 for none), or BEHIND."""


class _Read(NamedTuple):
    """A get, and the number of the same client's last put to its key (0 for none)."""

    get: Get
    own_put: int


class _Scenario:
    """The analysis of a script under one particular sequence of crashes."""

    def __init__(self, script: bytes, deaths: tuple[Death, ...], gossip: bool) -> None:
        self.plan = make_plan(script, deaths)
        self._gossip = gossip
        self.is_chunked = gossip and self.plan.bytes_put > CHUNK_BYTES
        self._undecided: set[int] = set()  # lines
        self._steps = STEPS_FOR_ALL_LINES
        self.is_decided = True
        self._answers = self._find_answers()

    def _projection(self, live: list[Put]) -> Projection:
        return Projection(self.plan, live, self._gossip, CHUNK_BYTES)

    # -- the answers of each line --------------------------------------------------------------------------

    def _find_answers(self) -> Answers:
        answers: Answers = {}
        puts: dict[bytes, list[Put]] = {}
        for put in self.plan.puts:
            puts.setdefault(put.key, []).append(put)
        projection_of = cache(lambda key: self._projection(puts[key]))
        own_puts: dict[tuple[int, bytes], int] = {}
        written: set[bytes] = set()
        sessions: dict[tuple[int, bytes], list[_Read]] = {}
        for step in self.plan.steps:
            if isinstance(step, Put):
                own_puts[step.client, step.key] = step.number
                written.add(step.key)
            elif isinstance(step, Get):
                answers[step.line] = {step.key: set() if step.key in puts else {0}}
                session = step.client, step.key
                sessions.setdefault(session, []).append(_Read(step, own_puts.get(session, 0)))
            elif isinstance(step, Print):
                answers[step.line] = {key: self._printed(projection_of(key), step, key) for key in sorted(written)}
        for (client, key), reads in sessions.items():
            if key in puts:
                self._find_gets(projection_of(key), client, key, reads, answers)
        return answers

    def _printed(self, projection: Projection, step: Print, key: bytes) -> set[int]:
        search = OutcomeSearch(projection, self._budget(), ())
        initial_budget = search.budget.left
        found: set[int] = set()
        try:
            found.update(versions[0] for _, versions in search.prints(SearchState(), step, [key]))
        except BudgetExhaustedError:
            self._undecided.add(step.line)
        self._steps -= initial_budget - search.budget.left
        return found

    def _budget(self) -> Budget:
        return Budget(STEPS_PER_LINE if self._steps > 0 else FEW_STEPS)

    def _find_gets(self, projection: Projection, client: int, key: bytes, reads: list[_Read], answers: Answers) -> None:
        """Add the possible answers of one client's gets of one key to *answers*."""
        search = OutcomeSearch(projection, self._budget(), [(client, key)])
        initial_budget = search.budget.left
        try:
            _follow_session(search, projection, reads, answers, is_exhaustive=True)
        except BudgetExhaustedError:
            self._undecided.update(read.get.line for read in reads)
            cheap_search = OutcomeSearch(projection, Budget(FEW_STEPS), [(client, key)])
            _follow_session(cheap_search, projection, reads, answers, is_exhaustive=False)
        self._steps -= initial_budget - search.budget.left

    def lines(self) -> list[LineAnswers]:
        """Return the possible answers of each get and printStore."""
        found = []
        for step in self.plan.steps:
            if isinstance(step, Get | Print):
                keys = []
                for key, versions in self._answers[step.line].items():
                    shown = dict.fromkeys(
                        self._answer_text(step, version) for version in sorted(versions, reverse=True)
                    )
                    keys.append((key, tuple(shown)))
                found.append(
                    LineAnswers(
                        step.line,
                        self.plan.texts[step.line],
                        tuple(keys),
                        step.line not in self._undecided,
                        isinstance(step, Get),
                    )
                )
        return found

    def _answer_text(self, step: PlanStep, version: int) -> bytes | None:
        if version > 0:
            return self.plan.puts[version - 1].value
        if isinstance(step, Print):
            return None
        return b"ERR_KEY" if version == 0 else b"ERR_DEP"

    # -- whole outputs -------------------------------------------------------------------------------------

    def open_keys(self, step: PlanStep) -> list[bytes]:
        """Return the keys for which a step may have several answers."""
        if not isinstance(step, Get | Print):
            return []
        answers = self._answers[step.line]
        return [key for key, versions in answers.items() if len(versions) > 1 or step.line in self._undecided]

    def find_outputs(self, limit: int, steps: int, wanted: bytes | None = None) -> _Outputs:
        """Search for all outputs, or only for the *wanted* one."""
        projection = self._projection(live_puts(self.plan, self.open_keys))
        sessions = {(s.client, s.key) for s in self.plan.steps if isinstance(s, Get) and self.open_keys(s)}
        walk = _Walk(self, OutcomeSearch(projection, Budget(steps), sessions, keep_past=True), limit, wanted)
        result = walk.run()
        self.is_decided = self.is_decided and not walk.exhausted
        return result

    def chunk(self, step: Get | Print, versions: dict[bytes, int]) -> bytes:
        """Return a step's output, given the versions of its open keys."""
        answers = self._answers[step.line]
        printed = []
        for key in answers:
            (version,) = (versions[key],) if key in versions else answers[key]
            value = self._answer_text(step, version)
            if value is not None:
                printed.append(key + b":" + value + b"\n")
        return b"".join(printed)

    def only_version(self, step: Get) -> int:
        """Return the version of a get that has only one possible answer."""
        (version,) = self._answers[step.line][step.key]
        return version


class _Walk:
    """Steps through a plan, keeping the reachable states for each output prefix."""

    def __init__(self, scenario: _Scenario, search: OutcomeSearch, limit: int, wanted: bytes | None) -> None:
        self._scenario = scenario
        self._search = search
        self._limit = limit
        self._wanted = wanted
        self._common = bytearray()  # output that all states share; the keys of `_states` continue from it
        self._states: dict[bytes, dict[SearchState, None]] = {b"": {SearchState(): None}}
        self._sampling = False
        self._at_least = 0
        self.exhausted = False

    def run(self) -> _Outputs:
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
        return _Outputs(outputs, not self._sampling, max(self._at_least, len(outputs)))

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


def _follow_session(
    search: OutcomeSearch, projection: Projection, reads: list[_Read], answers: Answers, is_exhaustive: bool
) -> None:
    """Add answers of one session's gets to *answers*. An exhaustive search raises BudgetExhaustedError.

    Otherwise each get has a small budget of its own, and continues from just one state. That may miss answers, but
    every answer that it finds is possible.
    """
    states = {SearchState(): None}
    previous_epoch = None
    for get, own_put in reads:
        states = {state.sees(get.client, get.key, own_put): None for state in states}
        epoch = projection.epoch_at(get.asks[0].time)
        after: dict[SearchState, None] = {}
        if not is_exhaustive:
            states, search.budget.left = dict.fromkeys(islice(states, 1)), FEW_STEPS
        try:
            if epoch is not previous_epoch:
                states = {search.start_epoch(state, epoch): None for state in states}
            for state in states:
                for successor, version in search.gets(state, get):
                    after[successor] = None
                    answers[get.line][get.key].add(version)
        except BudgetExhaustedError:
            if is_exhaustive:
                raise
        states, previous_epoch = after, epoch
