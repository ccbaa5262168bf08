"""Find the possible answers of each line of a script separately, under one sequence of crashes."""

from collections.abc import Iterator
from functools import cache, cached_property
from typing import NamedTuple

from checking.outcomes.knowledge import Chain, Knowledge, Projection, select
from checking.outcomes.network import Network
from checking.outcomes.plan import Death, Get, PlanStep, Print, Put, make_plan
from checking.outcomes.search import (
    BEHIND,
    FEW_STEPS,
    STEPS_FOR_ALL_LINES,
    STEPS_PER_GET,
    STEPS_PER_LINE,
    Budget,
    BudgetExhaustedError,
    OutcomeSearch,
    SearchState,
    live_puts,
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

    def union(self, other: LineAnswers) -> LineAnswers:
        """Add the answers that the same line has in another scenario. A key that one of them lacks can be omitted."""
        ours, theirs = dict(self.keys), dict(other.keys)
        keys = []
        for key in sorted(ours | theirs):
            answers = ours.get(key, (None,)) + theirs.get(key, (None,))
            keys.append((key, tuple(dict.fromkeys(answers))))
        return self._replace(keys=tuple(keys), is_complete=self.is_complete and other.is_complete)


Answers = dict[int, dict[bytes, set[int]]]
"""Line number -> key -> the possible versions (0 for none), or BEHIND."""


Lines = tuple[bytes, ...]
"""Lines of output. Equal answers share one object, so that a large value is neither copied nor hashed again."""


class _Reader(NamedTuple):
    """A client that reads a key, and the number of its last put to that key (0 for none).

    That put is newer than anything that the client has read before, so its earlier gets don't affect the later ones.
    """

    client: int
    key: bytes
    own_put: int


class Scenario:
    """The analysis of a script under one particular sequence of crashes."""

    def __init__(self, script: bytes, deaths: tuple[Death, ...], gossip: bool) -> None:
        self.plan = make_plan(script, deaths)
        self.network = Network(self.plan)
        self._gossip = gossip
        self.is_chunked = gossip and sum(len(put.key) + len(put.value) for put in self.plan.puts) > CHUNK_BYTES
        self._undecided: set[int] = set()  # lines
        self._steps: float = STEPS_FOR_ALL_LINES
        self._answers = self._find_answers()
        self._open_keys = {
            line: [key for key, versions in answers.items() if len(versions) > 1 or line in self._undecided]
            for line, answers in self._answers.items()
        }
        self._output_line = cache(lambda key, value: key + b":" + value + b"\n")
        self._fixed_store = cache(self._make_fixed_store)
        self.open_puts = cache(self._find_open_puts)
        self.size = len(self.plan.steps) + sum(map(len, self._answers.values()))
        """The number of steps and answers, which measures the cost of executing the script once."""

    # -- the answers of each line --------------------------------------------------------------------------

    def _find_answers(self) -> Answers:
        answers: Answers = {}
        puts: dict[bytes, list[Put]] = {}
        for put in self.plan.puts:
            puts.setdefault(put.key, []).append(put)
        projection_of = cache(lambda key: Projection(self.plan, puts[key], self._gossip, self.is_chunked))
        own_puts: dict[tuple[int, bytes], int] = {}
        written: set[bytes] = set()
        readers: dict[_Reader, list[Get]] = {}
        for step in self.plan.steps:
            if isinstance(step, Put):
                own_puts[step.client, step.key] = step.number
                written.add(step.key)
            elif isinstance(step, Get):
                answers[step.line] = {step.key: set() if step.key in puts else {0}}
                reader = _Reader(step.client, step.key, own_puts.get((step.client, step.key), 0))
                readers.setdefault(reader, []).append(step)
            elif isinstance(step, Print):
                answers[step.line] = {key: self._printed(projection_of(key), step, key) for key in sorted(written)}
        for reader, gets in readers.items():
            if reader.key in puts:
                self._find_gets(projection_of(reader.key), reader, gets, answers)
        return answers

    def _printed(self, projection: Projection, step: Print, key: bytes) -> set[int]:
        search = OutcomeSearch(self.network, projection, self._budget(), ())
        initial_budget = search.budget.left
        found: set[int] = set()
        try:
            found.update(version for _, version in search.holds(SearchState(), step.server, step.time, key, 0))
        except BudgetExhaustedError:
            self._undecided.add(step.line)
        self._steps -= initial_budget - search.budget.left
        return found

    def _budget(self, gets: int = 0) -> Budget:
        return Budget((STEPS_PER_LINE if self._steps > 0 else FEW_STEPS) + STEPS_PER_GET * gets)

    def _find_gets(self, projection: Projection, reader: _Reader, gets: list[Get], answers: Answers) -> None:
        """Add the possible answers of one reader's gets to *answers*."""
        search = OutcomeSearch(self.network, projection, self._budget(len(gets)), [(reader.client, reader.key)])
        initial_budget = search.budget.left
        try:
            _follow_session(search, projection, reader, gets, answers, is_exhaustive=True)
        except BudgetExhaustedError:
            self._undecided.update(get.line for get in gets)
            cheap_search = OutcomeSearch(self.network, projection, Budget(0), [(reader.client, reader.key)])
            _follow_session(cheap_search, projection, reader, gets, answers, is_exhaustive=False)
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

    @cached_property
    def projection(self) -> Projection:
        """The plan restricted to the puts that can affect the output: those to the open keys of a later step."""
        return Projection(self.plan, live_puts(self.plan, self.open_keys), self._gossip, self.is_chunked)

    @cached_property
    def sessions(self) -> list[tuple[int, bytes]]:
        """The (client, key) pairs that have a get with several answers."""
        return [(step.client, step.key) for step in self.plan.steps if isinstance(step, Get) and self.open_keys(step)]

    @cached_property
    def _live_lines(self) -> list[tuple[bytes, bytes]]:
        return [(put.key, self._output_line(put.key, put.value)) for put in self.projection.live]

    def _find_open_puts(self, step: Print) -> int:
        """Return the set of the earlier puts to the open keys of a printStore."""
        puts = 0
        for key in self.open_keys(step):
            puts |= self.projection.newer(key, 0)
        return puts & self.projection.written(step.time)

    def hidden_puts(self, stdout: Lines) -> int:
        """Return the set of the puts that no printStore can have known, if the script prints these lines."""
        printed, shown = set(stdout), 0
        for position, (_, line) in enumerate(self._live_lines):
            shown |= (line in printed) << position
        return self.projection.updates((1 << len(self._live_lines)) - 1, shown)

    def output(self, step: Get | Print, answer: int) -> Lines:
        """Return a step's output. *answer* is a get's version, or the set of the open puts that a printStore knows."""
        if isinstance(step, Get):
            return (self._output_line(step.key, self._answer_text(step, answer)),)
        store = self._fixed_store(step).copy()
        store.update(select(self._live_lines, answer))
        return tuple(filter(None, store.values()))

    def _make_fixed_store(self, step: Print) -> dict[bytes, bytes]:
        """Return the line that a printStore has for each key, which is empty if the key is open or absent."""
        store = {}
        for key, versions in self._answers[step.line].items():
            version = max(versions, default=0)
            store[key] = self._output_line(key, self._answer_text(step, version)) if version else b""
        return store | dict.fromkeys(self.open_keys(step), b"")

    def only_answer(self, step: Get | Print) -> int:
        """Return the argument of `output` for a step without open keys."""
        if isinstance(step, Print):
            return 0
        (version,) = self._answers[step.line][step.key]
        return version

    def run(self, schedule: Chain) -> Iterator[tuple[int, Lines]]:
        """Yield the number and the output of each line that reads, in the run that has exactly these exchanges."""
        knowledge = self.projection.knowledge_of_run(schedule)
        seen: dict[tuple[int, bytes], int] = {}
        for step in self.plan.steps:
            if isinstance(step, Put):
                seen[step.client, step.key] = step.number
            elif isinstance(step, Print):
                yield step.line, self.output(step, knowledge.at(step.server, step.time) & self.open_puts(step))
            elif isinstance(step, Get):
                minimum = seen.get((step.client, step.key), 0)
                version = self._read(knowledge, step, minimum) if self.open_keys(step) else self.only_answer(step)
                seen[step.client, step.key] = max(minimum, version)
                yield step.line, self.output(step, version)

    def stdout(self, schedule: Chain) -> bytes:
        """Return the output of the run that has exactly these exchanges."""
        return b"".join([line for _, lines in self.run(schedule) for line in lines])

    def _read(self, knowledge: Knowledge, step: Get, minimum: int) -> int:
        """Return the version of the first server that has at least *minimum*, or BEHIND."""
        for time, server in step.asks:
            if (version := self.projection.version(knowledge.at(server, time), step.key)) >= minimum:
                return version
        return BEHIND


def _follow_session(
    search: OutcomeSearch,
    projection: Projection,
    reader: _Reader,
    gets: list[Get],
    answers: Answers,
    is_exhaustive: bool,
) -> None:
    """Add answers of one reader's gets to *answers*. An exhaustive search raises BudgetExhaustedError.

    Otherwise each get has a small budget of its own, and continues from just one state. That may miss answers, but
    every answer that it finds is possible.

    A get needn't be remembered if its first server answers it and is the first of the next get too. That server's
    version can only grow, so it satisfies the session then, whatever it has answered now.
    """
    states = [search.reads(SearchState(), gets[0], reader.own_put)]
    previous_epoch = None
    for get, following in zip(gets, [*gets[1:], gets[-1]], strict=True):
        epoch = projection.epoch_at(get.asks[0].time)
        if epoch is not previous_epoch:
            states = [search.start_epoch(state, epoch) for state in states]
        if not is_exhaustive:
            states, search.budget.left = states[:1], STEPS_PER_GET + FEW_STEPS // len(gets)
        stays = following.asks[0].server == get.asks[0].server
        after: list[SearchState] = []
        try:
            for state in dict.fromkeys(states) if len(states) > 1 else states:
                is_forgotten = stays and search.is_satisfied_at_once(state, get)
                for successor, version in search.gets(state, get):
                    after.append(state if is_forgotten else successor)
                    answers[get.line][get.key].add(version)
        except BudgetExhaustedError:
            if is_exhaustive:
                raise
        states, previous_epoch = after, epoch
