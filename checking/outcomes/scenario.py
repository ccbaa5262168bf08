"""Find the possible answers of each line of a script separately, under one sequence of crashes."""

from __future__ import annotations

from functools import cache
from itertools import islice
from typing import NamedTuple

from checking.outcomes.knowledge import Projection
from checking.outcomes.plan import Death, Get, PlanStep, Print, Put, make_plan
from checking.outcomes.search import (
    FEW_STEPS,
    STEPS_FOR_ALL_LINES,
    STEPS_PER_LINE,
    Budget,
    BudgetExhaustedError,
    OutcomeSearch,
    SearchState,
)
from model import CHUNK_BYTES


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


Answers = dict[int, dict[bytes, set[int]]]
"""Line number -> key -> the possible versions (0 for none), or BEHIND."""


Lines = tuple[bytes, ...]
"""Lines of output. Equal answers share one object, so that a large value is neither copied nor hashed again."""


class _Read(NamedTuple):
    """A get, and the number of the same client's last put to its key (0 for none)."""

    get: Get
    own_put: int


class Scenario:
    """The analysis of a script under one particular sequence of crashes."""

    def __init__(self, script: bytes, deaths: tuple[Death, ...], gossip: bool) -> None:
        self.plan = make_plan(script, deaths)
        self._gossip = gossip
        self.is_chunked = gossip and self.plan.bytes_put > CHUNK_BYTES
        self._undecided: set[int] = set()  # lines
        self._steps: float = STEPS_FOR_ALL_LINES
        self._answers = self._find_answers()
        self._open_keys = {
            line: [key for key, versions in answers.items() if len(versions) > 1 or line in self._undecided]
            for line, answers in self._answers.items()
        }
        self._output_line = cache(lambda key, value: key + b":" + value + b"\n")
        self.size = len(self.plan.steps) + sum(map(len, self._answers.values()))
        """The number of steps and answers, which measures the cost of executing the script once."""

    def projection(self, live: list[Put]) -> Projection:
        """Return the plan restricted to some of its puts."""
        return Projection(self.plan, live, self._gossip, CHUNK_BYTES)

    # -- the answers of each line --------------------------------------------------------------------------

    def _find_answers(self) -> Answers:
        answers: Answers = {}
        puts: dict[bytes, list[Put]] = {}
        for put in self.plan.puts:
            puts.setdefault(put.key, []).append(put)
        projection_of = cache(lambda key: self.projection(puts[key]))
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
        return self._open_keys.get(step.line, [])

    def output(self, step: PlanStep, versions: tuple[int, ...]) -> Lines:
        """Return a step's output, given the versions of its open keys."""
        chosen = dict(zip(self.open_keys(step), versions, strict=True))
        printed = []
        for key, possible in self._answers.get(step.line, {}).items():
            (version,) = (chosen[key],) if key in chosen else possible
            value = self._answer_text(step, version)
            if value is not None:
                printed.append(self._output_line(key, value))
        return tuple(printed)

    def only_version(self, step: Get) -> int:
        """Return the version of a get that has only one possible answer."""
        (version,) = self._answers[step.line][step.key]
        return version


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
        states = {search.reads(state, get, own_put): None for state in states}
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
