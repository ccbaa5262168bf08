"""Computing the correct outputs of a script, from Daadkvs's semantics or from a given expected output.

Theory of operation
-------------------
Which servers run, how they are linked and which ones a client asks don't depend on gossip; checking/outcomes/plan.py
computes that. No guarantee spans keys, so each key is tracked separately. Keys that the script treats alike share
the result.

Each server has one write for certain, and may have received others by gossip from its partition. An answer reveals
which write it had, and rules out older ones. After stabilize, all servers of a partition hold the same write. If there
is a choice, such as which write wins in a stabilize, every *scenario* is tracked. Writes that no longer exist anywhere
are dropped, so scenarios merge and stay few.

The later of two writes wins. If any of several concurrent puts may win, their order is only partly known: a put is
later than what its client had seen and what its server had. Answers add to this. If a server that had one write shows
another, that one is later, everywhere and from then on. An order is thus decided only when it becomes observable, and
forty concurrent puts are one scenario instead of one per permutation.

Writes that can no longer be observed are dropped too. A server never shows a write older than its current one, and the
winner of a stabilize is at least as new as every server's write. A write that is too old for all servers that are asked
later is therefore irrelevant, and scenarios that differ only in such writes merge.

The next answer depends only on the scenarios that are consistent with the answers so far. These sets of scenarios are
the states of an automaton that reads answers. `Allowed` has one such automaton per key.

This allows slightly more than Daadkvs can print: writes to different keys need not arrive together, a write may skip an
intermediate server, and a write that was in flight when a link broke may still arrive.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby, permutations
from typing import NamedTuple

from base.system.text import to_text
from checking.outcomes.plan import Get, Plan, Print, Put, Stabilize
from router import find_partitions
from tools.grading.judging.allowed import Allowed, Transitions
from tools.grading.judging.case import ERRORS, Case
from tools.grading.judging.matching import match
from tools.grading.judging.output import read_lines, with_keys
from tools.grading.judging.write_order import bits

MAX_SCENARIOS = 200_000
"""The limit for all keys of a script together. Reaching it takes a few seconds."""


class ExpectationError(ValueError):
    """The correct outputs of a script can't be determined, or an expected output doesn't match it."""


class TooManyOutputsError(ExpectationError):
    """A script can print too many different outputs to list them."""


def allowed_by_output(case: Case, output: bytes) -> Allowed:
    """Allow only the given expected output. Raises ExpectationError if the script can't print it.

    The outputs that the case allows so far decide where a store ends, if that is ambiguous.
    """
    keyless = case.settings.keyless
    lines = [b":" * keyless + line for line in read_lines(output)]
    printed, others = with_keys(lines, case.keys, case.values if keyless else frozenset())
    matched = match(case.questions, printed, case.allowed, free=True)
    for line in (*others, *matched.extra):
        raise ExpectationError(f"no command prints {to_text(line)!r} at that point")
    first_put = {
        command.key + b":" + command.value: number
        for number, command in sorted(case.commands.items(), reverse=True)
        if command.name == "put"
    }
    answers = []
    for question, answer in zip(case.questions, matched.answers, strict=True):
        if answer is None:
            raise ExpectationError(f"the answer to line {question.line} is missing: {to_text(question.text)}")
        errors = [question.key + b":" + error for error in ERRORS] if question.key is not None else []
        for line in answer:
            if line not in errors and first_put.get(line, question.line) >= question.line:
                raise ExpectationError(f"line {question.line} can't print {to_text(line)!r}: no earlier put writes it")
        answers.append(dict(with_keys(answer, case.keys)[0]))
        if len(answers[-1]) < len(answer):
            raise ExpectationError(
                f"line {question.line} can't print several values of one key: {to_text(question.text)}"
            )
    return Allowed.only(answers)


class _Partitions(NamedTuple):
    """The partitions from this line on."""

    line: int
    components: tuple[frozenset[int], ...]


_Event = Put | Get | Print | Stabilize | _Partitions


_Order = dict[int, int]
"""For each write, a bit set of the writes known to be earlier. Write 0 means "no value" and precedes all others."""

_Stores = dict[int, tuple[int, int]]
"""For each server, the latest write that it has for certain, and a bit set of those that it may have received."""

_Seen = dict[int, int]
"""For each client, the latest write that it has written or read."""


class _KeyScenario(NamedTuple):
    """One possible state of a key: an `_Order`, `_Stores` and `_Seen` in hashable form."""

    order: tuple[tuple[int, int], ...]
    stores: tuple[tuple[int, tuple[int, int]], ...]
    seen: tuple[tuple[int, int], ...]


class _Tracked(NamedTuple):
    """The automaton of one key."""

    lines: list[bytes]
    """The lines that it may read, sorted."""
    steps: list[Transitions]
    scenarios: int
    """How many it took to compute."""


_INITIAL = _KeyScenario(((0, 0),), (), ())
_EMPTY = (0, 0)


def _ordered(order: _Order, earlier: int, later: int) -> _Order | None:
    """Extend the order so that *earlier* precedes or equals *later*. Return None if that is a contradiction."""
    if earlier == later or order[later] >> earlier & 1:
        return order
    if order[earlier] >> later & 1:
        return None
    more = order[earlier] | 1 << earlier
    return {write: known | more if write == later or known >> later & 1 else known for write, known in order.items()}


def _anywhere(partition: Iterable[int], stores: _Stores) -> int:
    """Return the writes that any of these servers may have."""
    found = 0
    for server in partition:
        has, may = stores.get(server, _EMPTY)
        found |= may | 1 << has
    return found


def allowed_by_plan(plan: Plan, any_order: bool) -> Allowed:
    """Compute what a script may print, however gossip runs. With *any_order*, any concurrent put may win.

    Raises ExpectationError if there are too many possibilities.
    """
    by_key: dict[bytes, list[Put | Get]] = {}
    common: list[_Event] = [*_links(plan)]
    steps: dict[int, dict[bytes, Transitions]] = {}  # by line
    for event in plan.steps:
        if isinstance(event, Get | Print):
            steps[event.line] = {}
        if isinstance(event, Put | Get):
            by_key.setdefault(event.key, []).append(event)
        elif isinstance(event, Print | Stabilize):  # a test has no other commands
            common.append(event)
    common.sort(key=_line)
    budget = MAX_SCENARIOS
    tracked: dict[Hashable, _Tracked] = {}
    for key, own in sorted(by_key.items()):
        first = bisect_left(common, own[0].line, key=_line)
        links = [event for event in common[:first] if isinstance(event, _Partitions)][-1:]
        events = [*links, *sorted([*own, *common[first:]], key=_line)]
        values = sorted({*ERRORS, *(event.value for event in own if isinstance(event, Put))})
        lines = [key + b":" + value for value in values]
        usage = _usage(own, common, values)
        if usage not in tracked or tracked[usage].scenarios > budget:
            tracker = _KeyTracker(key, any_order, budget)
            tracked[usage] = _Tracked(lines, [*tracker.track(events)], budget - tracker.budget)
        alike = tracked[usage]
        budget -= alike.scenarios
        renamed: dict[bytes | None, bytes] = dict(zip(alike.lines, lines, strict=True))
        questions = (event for event in events if isinstance(event, Get | Print))
        for question, step in zip(questions, alike.steps, strict=True):
            steps[question.line][key] = tuple({renamed.get(line): after for line, after in one.items()} for one in step)
    return Allowed(tuple(steps.values()))


def _usage(own: Sequence[Put | Get], common: Sequence[_Event], values: Sequence[bytes]) -> Hashable:
    """Describe a key's puts and gets without its name. A value or error is its rank among the sorted *values*."""
    ranks = {value: rank for rank, value in enumerate(values)}
    usage: list[Hashable] = [ranks[error] for error in ERRORS]
    for event in own:
        place = bisect_left(common, event.line, key=_line)
        if isinstance(event, Put):
            usage.append(("put", place, event.client, event.server, ranks[event.value]))
        else:
            usage.append(("get", place, event.client, *(ask.server for ask in event.asks)))
    return tuple(usage)


def _line(event: _Event) -> int:
    return event.line


def _following(events: Sequence[_Event]) -> list[_Event | None]:
    """Return, for each event, the next event that is not a put."""
    found: list[_Event | None] = [None]
    for event in events[:0:-1]:
        found.append(found[-1] if isinstance(event, Put) else event)
    return found[::-1]


def _observed_later(events: Sequence[_Event]) -> list[frozenset[frozenset[int]]]:
    """Return, for each event, the sets of servers whose value may be observed after it.

    Each set is a single server that is asked, or a partition that must agree in a stabilize first.
    """
    found = [frozenset[frozenset[int]]()]
    for event in events[:0:-1]:
        partitions = found[-1]
        if isinstance(event, Stabilize):
            partitions = frozenset(event.components) | {
                partition for partition in partitions if not any(partition <= other for other in event.components)
            }
        elif isinstance(event, Get):
            partitions |= {frozenset([ask.server]) for ask in event.asks}
        elif isinstance(event, Print):
            partitions |= {frozenset([event.server])}
        found.append(partitions)
    return found[::-1]


def _links(plan: Plan) -> Iterator[_Partitions]:
    """Yield the partitions after each line that changes them."""
    graph: dict[int, set[int]] = {}
    for line, changes in groupby(plan.changes, lambda change: change.line):
        for change in changes:
            if change.what == "start":
                graph[change.ids[0]] = set()
            elif change.what == "kill":
                del graph[change.ids[0]]
            elif change.what in ("link", "unlink"):
                for one, other in permutations(change.ids):
                    (graph[one].add if change.what == "link" else graph[one].discard)(other)
        yield _Partitions(
            line, tuple(frozenset(partition) for partition in find_partitions(graph) if len(partition) > 1)
        )


class _KeyTracker:
    """Tracks one key through a script."""

    def __init__(self, key: bytes, any_order: bool, limit: int) -> None:
        """Track at most *limit* scenarios. With *any_order*, any of several concurrent puts may win."""
        self._key = key
        self._any_order = any_order
        self._partitions: tuple[frozenset[int], ...] = ()  # where gossip may run
        self._later: frozenset[frozenset[int]] = frozenset()  # see `_observed_later`
        self._lines = [b""]  # the printed line of each write
        self.budget = limit

    def track(self, events: Sequence[_Event]) -> Iterator[Transitions]:
        """Yield the automaton step of each question. Raises ExpectationError."""
        states = [frozenset([_INITIAL])]  # each is the set of scenarios that fit some sequence of answers
        partitions: tuple[frozenset[int], ...] = ()
        for event, following, self._later in zip(events, _following(events), _observed_later(events), strict=True):
            if isinstance(event, _Partitions):
                partitions = event.components
            elif isinstance(event, Put):
                self._lines.append(self._key + b":" + event.value)
            # Gossip just before a stabilize is unobservable.
            self._partitions = () if isinstance(following, Stabilize) else partitions
            if isinstance(event, Get | Print):
                numbers: dict[frozenset[_KeyScenario], int] = {}
                step = []
                for scenarios in states:
                    answers = sorted(self._answers(event, scenarios).items(), key=lambda answer: answer[0] or b"")
                    step.append({line: numbers.setdefault(frozenset(after), len(numbers)) for line, after in answers})
                yield tuple(step)
                states = [*numbers]
            else:
                states = [
                    frozenset(after for scenario in scenarios for after in self._after(event, scenario))
                    for scenarios in states
                ]

    def _answers(self, event: Get | Print, scenarios: Iterable[_KeyScenario]) -> dict[bytes | None, set[_KeyScenario]]:
        """Map each possible answer to the scenarios that remain after it."""
        answers: dict[bytes | None, set[_KeyScenario]] = defaultdict(set)
        for order, stores, seen in scenarios:
            if isinstance(event, Get):
                servers = [ask.server for ask in event.asks]
                for line, after in self._get(event.client, servers, dict(order), dict(stores), dict(seen)):
                    answers[line].add(after)
            else:
                for write, known, new_stores in self._showing(event.server, dict(order), dict(stores)):
                    answers[self._lines[write] or None].add(self._scenario(known, new_stores, dict(seen)))
        return answers

    def _get(
        self, client: int, servers: Sequence[int], order: _Order, stores: _Stores, seen: _Seen
    ) -> Iterator[tuple[bytes, _KeyScenario]]:
        """Yield each answer, with its scenario, that a client can get by asking these servers in order."""
        if not servers:
            yield self._key + b":ERR_DEP", self._scenario(order, stores, seen)
            return
        server, *others = servers
        minimum = seen.get(client, 0)
        too_old = []
        for write, known, new_stores in self._showing(server, order, stores):
            if (fitting := _ordered(known, minimum, write)) is not None:
                line = self._lines[write] or self._key + b":ERR_KEY"
                yield line, self._scenario(fitting, new_stores, {**seen, client: write})
            if write != minimum and (older := _ordered(known, write, minimum)) is not None:
                too_old.append((older, new_stores))
        if self._is_linked(server):  # gossip may still change its value
            too_old = [(older, stores) for older, _ in too_old[:1]]
        for older, new_stores in too_old:
            yield from self._get(client, others, older, new_stores, seen)

    def _showing(self, server: int, order: _Order, stores: _Stores) -> Iterator[tuple[int, _Order, _Stores]]:
        """Yield each write that a server may show, with the resulting state. The certain write comes first."""
        has, may = stores.get(server, _EMPTY)
        in_flight = may if self._is_linked(server) else 0
        for write in (has, *bits(may)):
            if (known := _ordered(order, has, write)) is not None:
                yield write, known, {**stores, server: (write, in_flight)}

    def _is_linked(self, server: int) -> bool:
        return any(server in partition for partition in self._partitions)

    def _after(self, event: _Event, scenario: _KeyScenario) -> Iterator[_KeyScenario]:
        """Yield the possible results of an event that prints nothing."""
        order, stores, seen = dict(scenario.order), dict(scenario.stores), dict(scenario.seen)
        if isinstance(event, Put):
            write = len(self._lines) - 1
            known = (seen.get(event.client, 0), stores.get(event.server, _EMPTY)[0]) if self._any_order else [*order]
            order[write] = 0
            for one in known:
                order[write] |= order[one] | 1 << one
            in_flight = stores.get(event.server, _EMPTY)[1] if self._is_linked(event.server) else 0
            yield self._scenario(order, {**stores, event.server: (write, in_flight)}, {**seen, event.client: write})
        elif isinstance(event, Stabilize):
            possible = [(order, stores)]
            for partition in event.components:
                possible = [after for one in possible for after in _stabilized(partition, *one)]
            yield from (self._scenario(known, new_stores, seen) for known, new_stores in possible)
        else:
            yield self._scenario(order, stores, seen)

    def _scenario(self, order: _Order, stores: _Stores, seen: _Seen) -> _KeyScenario:
        """Apply possible gossip, drop irrelevant writes, and freeze the state.

        Raises ExpectationError when the limit is reached.
        """
        self.budget -= 1
        if self.budget < 0:
            raise TooManyOutputsError(
                "it can print too many different outputs, depending on how gossip runs and which of several concurrent "
                "puts wins; add a stabilize between its puts and gets"
            )
        stores = dict(stores)
        for partition in self._partitions:
            anywhere = _anywhere(partition, stores)
            stores.update({server: (stores.get(server, _EMPTY)[0], anywhere) for server in partition})
        shown = 0  # the writes that may still be observed
        for partition in self._later:
            older = 0
            for server in partition:
                older |= order[stores.get(server, _EMPTY)[0]]
            shown |= ~older
        kept = []
        live = 1
        for server, (has, may) in sorted(stores.items()):
            may &= shown & ~(order[has] | 1 << has)
            live |= may | 1 << has
            if has or may:
                kept.append((server, (has, may)))
        for write in seen.values():
            live |= 1 << write
        return _KeyScenario(
            tuple([(write, known & live) for write, known in order.items() if live >> write & 1]),
            tuple(kept),
            tuple(sorted([one for one in seen.items() if one[1]])),
        )


def _stabilized(partition: Iterable[int], order: _Order, stores: _Stores) -> Iterator[tuple[_Order, _Stores]]:
    """Yield each write that may win in a partition, with the resulting state."""
    for write in bits(_anywhere(partition, stores)):
        known: _Order | None = order
        for server in partition:
            known = known and _ordered(known, stores.get(server, _EMPTY)[0], write)
        if known:
            yield known, {**stores, **dict.fromkeys(partition, (write, 0))}
