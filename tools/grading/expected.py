"""What a script may print: the one place where grading asks what is right.

May live here: what is asked, who is asked, and which writes may stand where. May not: how programs are run, and how
their output counts.

Everything else in grading works with `Allowed`, be it a given output or all that the contract allows.

Theory of operation
-------------------
Who runs, who is linked to whom, and which servers a client asks don't depend on gossip: checking/outcomes/plan.py
tells. The contract binds nobody across keys, so each key is followed by itself.

For each server there is a write that it certainly has, and there are others that gossip may have brought from any
server of its component. An answer shows which write it was, and rules out older ones. After stabilize, the same write
stands on all servers of a component. Where there is a choice, such as which write is left by stabilize, all *cases* are
followed. Writes that are nowhere any more are forgotten, so that cases become equal, and stay few.

The later of two writes stands. Where any of several concurrent puts may stand, not all is known about their order: a
put is later than what its author had seen, and than what its server had. An answer may tell more. If a server that had
one write shows another, that is the later one, from then on and everywhere. So an order is decided only when somebody
can see it, and forty concurrent puts are one case, not as many as there are orders.

What can't be seen any more is forgotten as well. A server shows nothing older than what it has, and after stabilize
nothing stands that is older than what one of the servers had. So a write that is too old for all servers that are asked
later makes no difference, wherever it may be, and cases that differ only in such writes are equal.

What may be printed next depends only on the cases that are possible after the answers so far. So these sets of cases
are the states of an automaton that reads answers. `Allowed` has such an automaton for each key.

This allows a little more than Daadkvs prints. Writes of several keys need not arrive together, a write may have skipped
the server through which it had to come, and what was on its way when a link broke may still arrive.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, permutations
from typing import NamedTuple

from checking.outcomes.plan import Get, Plan, Print, Put, Stabilize, make_plan
from router import components
from tools.grading.allowed import Allowed, Step
from tools.grading.case import ERRORS, Question, to_text
from tools.grading.matching import match, read_lines, with_keys
from tools.grading.settings import CONFLICTS

MAX_CASES = 200_000
"""How many cases are followed for all keys of a script; that takes some seconds."""


class ExpectationError(ValueError):
    """An expected output doesn't fit its script, or it can't be said what the script prints."""


def allowed(lines: Sequence[bytes], conflicts: str = CONFLICTS[0]) -> tuple[Allowed, list[int]]:
    """What a script may print, however gossip runs, and the numbers of its lines that are errors.

    Raises ExpectationError where that is too much to find out.
    """
    plan = make_plan(_joined(lines))
    return _by_key(plan, any_order=conflicts != CONFLICTS[0]), sorted(plan.errors)


def allowed_by_output(
    output: bytes,
    lines: Sequence[bytes],
    questions: Sequence[Question],
    keys: frozenset[bytes],
    reference: Allowed,
    keyless: bool = False,
) -> Allowed:
    """What a script may print where its expected output is given. Raises ExpectationError.

    *reference*: what it may print otherwise; it tells where the answer of a printStore ends if that isn't plain.
    *keyless*: whether answers may lack their keys.
    """
    puts = make_plan(_joined(lines)).puts
    printed = [b":" * keyless + line for line in read_lines(output)]
    said, others = with_keys(printed, keys, frozenset([*ERRORS, *(put.value for put in puts)] if keyless else ()))
    matched = match(questions, said, reference, free=True)
    for line in (*others, *matched.extra):
        raise ExpectationError(f"no command of the script prints {to_text(line)!r}, or not at this place")
    put_in = {put.key + b":" + put.value: put.line for put in reversed(puts)}
    whole = []
    for question, answer in zip(questions, matched.answers, strict=True):
        if answer is None:
            raise ExpectationError(f"the answer to line {question.line} is missing: {to_text(question.text)}")
        errors = [question.key + b":" + error for error in ERRORS] if question.key is not None else []
        for line in answer:
            if line not in errors and put_in.get(line, question.line) >= question.line:
                raise ExpectationError(
                    f"line {question.line} can't print {to_text(line)!r}: nobody has put that by then"
                )
        whole.append(dict(with_keys(answer, keys)[0]))
        if len(whole[-1]) < len(answer):
            raise ExpectationError(
                f"line {question.line} can't print several values of one key: {to_text(question.text)}"
            )
    return Allowed.only(whole)


def _joined(lines: Iterable[bytes]) -> bytes:
    return b"".join(line + b"\n" for line in lines)


# -- what is right about each key ---------------------------------------------------------------------------


class _Links(NamedTuple):
    """From this line on, the servers of each component can reach each other."""

    line: int
    components: tuple[frozenset[int], ...]


_Event = Put | Get | Print | Stabilize | _Links


_Order = dict[int, int]
"""For each write those that are known to be earlier, as a set of bits. 0 is none, which is earlier than all."""

_Stores = dict[int, tuple[int, int]]
"""For each server the latest write that it certainly has, and those that may have come to it, as a set of bits."""

_Seen = dict[int, int]
"""For each client the latest write that it has put or read."""


class _Case(NamedTuple):
    """Which writes of a key may be where: an order, stores and what is seen, as values that can be compared."""

    order: tuple[tuple[int, int], ...]
    stores: tuple[tuple[int, tuple[int, int]], ...]
    seen: tuple[tuple[int, int], ...]


_FIRST = _Case(((0, 0),), (), ())
_EMPTY = (0, 0)


def _bits(writes: int) -> Iterator[int]:
    """The writes in a set of bits."""
    while writes:
        lowest = writes & -writes
        yield lowest.bit_length() - 1
        writes ^= lowest


def _with(order: _Order, one: int, other: int) -> _Order | None:
    """The order if *one* is earlier than *other*, or the same write; None if that can't be."""
    if one == other or order[other] >> one & 1:
        return order
    if order[one] >> other & 1:
        return None
    more = order[one] | 1 << one
    return {write: known | more if write == other or known >> other & 1 else known for write, known in order.items()}


def _anywhere(group: Iterable[int], stores: _Stores) -> int:
    """All writes that any server of a group may have."""
    found = 0
    for server in group:
        has, may = stores.get(server, _EMPTY)
        found |= may | 1 << has
    return found


def _by_key(plan: Plan, any_order: bool) -> Allowed:
    """All that may be printed about each key. Raises ExpectationError where that is too much."""
    about: dict[bytes, list[_Event]] = {}
    common: list[_Event] = [*_links(plan)]
    steps: dict[int, dict[bytes, Step]] = {}  # by line
    for event in plan.steps:
        if isinstance(event, Get | Print):
            steps[event.line] = {}
        if isinstance(event, Put | Get):
            about.setdefault(event.key, []).append(event)
        else:
            common.append(event)
    common.sort(key=_line)
    left = MAX_CASES
    for key, own in sorted(about.items()):
        first = bisect_left(common, own[0].line, key=_line)
        links = [event for event in common[:first] if isinstance(event, _Links)][-1:]
        follower = _Follower(key, any_order, left)
        for line, step in follower.follow([*links, *sorted([*own, *common[first:]], key=_line)]):
            steps[line][key] = step
        left = follower.left
    return Allowed(tuple(steps.values()))


def _line(event: _Event) -> int:
    return event.line


def _following(events: Sequence[_Event]) -> list[_Event | None]:
    """For each event the next one that is no put."""
    found: list[_Event | None] = [None]
    for event in events[:0:-1]:
        found.append(found[-1] if isinstance(event, Put) else event)
    return found[::-1]


def _showing_later(events: Sequence[_Event]) -> list[frozenset[frozenset[int]]]:
    """For each event the groups of servers that may show a write after it.

    Such a group is a server that is asked, or all that have to agree in a stabilize before one of them is asked.
    """
    found = [frozenset[frozenset[int]]()]
    for event in events[:0:-1]:
        groups = found[-1]
        if isinstance(event, Stabilize):
            groups = frozenset(event.components) | {
                group for group in groups if not any(group <= other for other in event.components)
            }
        elif isinstance(event, Get):
            groups |= {frozenset([ask.server]) for ask in event.asks}
        elif isinstance(event, Print):
            groups |= {frozenset([event.server])}
        found.append(groups)
    return found[::-1]


def _links(plan: Plan) -> Iterator[_Links]:
    """Who can reach whom, after each line that changes it."""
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
        yield _Links(line, tuple(frozenset(group) for group in components(graph) if len(group) > 1))


class _Follower:
    """Follows one key through a script."""

    def __init__(self, key: bytes, any_order: bool, most: int) -> None:
        """*any_order*: whether any of several concurrent puts may stand. *most*: how many cases are followed."""
        self._key = key
        self._any_order = any_order
        self._groups: tuple[frozenset[int], ...] = ()  # of servers between which there may be gossip
        self._later: frozenset[frozenset[int]] = frozenset()  # groups of servers that may show a write later
        self._lines = [b""]  # what is printed of each write
        self.left = most

    def follow(self, events: Sequence[_Event]) -> Iterator[tuple[int, Step]]:
        """The step of each question, with its line. Raises ExpectationError."""
        states = [frozenset([_FIRST])]  # each has all cases that are possible after certain answers
        groups: tuple[frozenset[int], ...] = ()
        for event, following, self._later in zip(events, _following(events), _showing_later(events), strict=True):
            if isinstance(event, _Links):
                groups = event.components
            elif isinstance(event, Put):
                self._lines.append(self._key + b":" + event.value)
            self._groups = (
                groups if not isinstance(following, Stabilize) else ()
            )  # nobody could tell that there was any
            if isinstance(event, Get | Print):
                numbers: dict[frozenset[_Case], int] = {}
                step = []
                for cases in states:
                    answers = sorted(self._answers(event, cases).items(), key=lambda answer: answer[0] or b"")
                    step.append({line: numbers.setdefault(frozenset(after), len(numbers)) for line, after in answers})
                yield event.line, tuple(step)
                states = [*numbers]
            else:
                states = [frozenset(after for case in cases for after in self._after(event, case)) for cases in states]

    def _answers(self, event: Get | Print, cases: Iterable[_Case]) -> dict[bytes | None, set[_Case]]:
        """What may be printed, and the cases that are possible after it."""
        answers: dict[bytes | None, set[_Case]] = defaultdict(set)
        for order, stores, seen in cases:
            if isinstance(event, Get):
                servers = [ask.server for ask in event.asks]
                for line, after in self._get(event.client, servers, dict(order), dict(stores), dict(seen)):
                    answers[line].add(after)
            else:
                for write, known, then in self._showing(event.server, dict(order), dict(stores)):
                    answers[self._lines[write] or None].add(self._case(known, then, dict(seen)))
        return answers

    def _get(
        self, client: int, servers: Sequence[int], order: _Order, stores: _Stores, seen: _Seen
    ) -> Iterator[tuple[bytes, _Case]]:
        """Each server that may answer, in their order, with each write that isn't older than what was seen."""
        if not servers:
            yield self._key + b":ERR_DEP", self._case(order, stores, seen)
            return
        server, *others = servers
        least = seen.get(client, 0)
        too_old = []
        for write, known, then in self._showing(server, order, stores):
            if (fitting := _with(known, least, write)) is not None:
                line = self._lines[write] or self._key + b":ERR_KEY"
                yield line, self._case(fitting, then, {**seen, client: write})
            if write != least and (older := _with(known, write, least)) is not None:
                too_old.append((older, then))
        if self._is_linked(server):  # what it has now says nothing about later
            too_old = [(older, stores) for older, _ in too_old[:1]]
        for older, then in too_old:
            yield from self._get(client, others, older, then, seen)

    def _showing(self, server: int, order: _Order, stores: _Stores) -> Iterator[tuple[int, _Order, _Stores]]:
        """Each write that a server may show, first the one that it certainly has, and what is known then."""
        has, may = stores.get(server, _EMPTY)
        coming = may if self._is_linked(server) else 0
        for write in (has, *_bits(may)):
            if (known := _with(order, has, write)) is not None:
                yield write, known, {**stores, server: (write, coming)}

    def _is_linked(self, server: int) -> bool:
        return any(server in group for group in self._groups)

    def _after(self, event: _Event, case: _Case) -> Iterator[_Case]:
        """What can come of an event that prints nothing."""
        order, stores, seen = dict(case.order), dict(case.stores), dict(case.seen)
        if isinstance(event, Put):
            write = len(self._lines) - 1
            known = (seen.get(event.client, 0), stores.get(event.server, _EMPTY)[0]) if self._any_order else [*order]
            order[write] = 0
            for one in known:
                order[write] |= order[one] | 1 << one
            coming = stores.get(event.server, _EMPTY)[1] if self._is_linked(event.server) else 0
            yield self._case(order, {**stores, event.server: (write, coming)}, {**seen, event.client: write})
        elif isinstance(event, Stabilize):
            possible = [(order, stores)]
            for group in event.components:
                possible = [after for one in possible for after in _stabilized(group, *one)]
            yield from (self._case(known, then, seen) for known, then in possible)
        else:
            yield self._case(order, stores, seen)

    def _case(self, order: _Order, stores: _Stores, seen: _Seen) -> _Case:
        """A case after gossip may have run, without the writes that nobody has or has seen.

        Raises ExpectationError if there are too many.
        """
        self.left -= 1
        if self.left < 0:
            raise ExpectationError(
                "it can print too many different outputs, depending on how gossip runs and which of several concurrent "
                "puts stands; it needs a stabilize between its puts and gets"
            )
        stores = dict(stores)
        for group in self._groups:
            anywhere = _anywhere(group, stores)
            stores.update({server: (stores.get(server, _EMPTY)[0], anywhere) for server in group})
        shown = 0  # what is not too old to be shown later
        for group in self._later:
            older = 0
            for server in group:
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
        return _Case(
            tuple([(write, known & live) for write, known in order.items() if live >> write & 1]),
            tuple(kept),
            tuple(sorted([one for one in seen.items() if one[1]])),
        )


def _stabilized(group: Iterable[int], order: _Order, stores: _Stores) -> Iterator[tuple[_Order, _Stores]]:
    """Each write that may stand on all servers of a group, and what is known then."""
    for write in _bits(_anywhere(group, stores)):
        known: _Order | None = order
        for server in group:
            known = known and _with(known, stores.get(server, _EMPTY)[0], write)
        if known:
            yield known, {**stores, **dict.fromkeys(group, (write, 0))}
