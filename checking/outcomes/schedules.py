"""Plays a script with a given schedule of exchanges, in the rooms that real servers and clients run.

May live here: when these rooms do what, and which schedule of an output is the shortest and plainest. May not: which
outputs there are (analysis.py), how a schedule is told (render.py), and how servers are run in memory, which
checking/simulator/cluster.py does.

This is what makes an outcome more than an opinion: each schedule that is shown has been played here, and has printed
that output.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checking.outcomes.knowledge import Chain, Exchange, World
from checking.outcomes.plan import Change, Get, Plan, Print, Put, Stabilize
from checking.outcomes.search import Budget, BudgetExhaustedError, Search, State
from checking.simulator.cluster import GOSSIP_INTERVAL, MemoryLog, SimulatedCluster
from control.stabilize import stabilize
from formats.messages import NoValue, Operation, OperationOutcome, Unsatisfied, Value, answer_to_get
from formats.output import store_lines
from protocol.peer import Exchange as PeerExchange
from protocol.peer import GossipAnswer, Peer
from protocol.session import Session
from vector_clock import Replica, Version

STEPS = 50_000
"""How many steps the search for a shorter schedule may take."""


def play(plan: Plan, schedule: Sequence[Exchange]) -> dict[int, bytes]:
    """What each line that prints prints with these exchanges. Raises NotLinked, KeyError where one can't be."""
    return _Play(plan, schedule).run()


class _Play:
    """One run of a script."""

    def __init__(self, plan: Plan, schedule: Sequence[Exchange]) -> None:
        self._plan = plan
        self._cluster = SimulatedCluster()
        self._logs: dict[int, MemoryLog] = {}
        self._sessions: dict[int, Session] = {}
        self._numbers = 0
        points = [
            (time, 2 * number + is_taken, exchange)
            for number, exchange in enumerate(schedule)
            for is_taken, time in enumerate((exchange.shown, exchange.taken))
        ]
        self._points = sorted(points, key=lambda point: point[:2], reverse=True)
        self._under_way: dict[int, tuple[PeerExchange, GossipAnswer | None]] = {}
        self._printed: dict[int, bytes] = {}

    def run(self) -> dict[int, bytes]:
        for happening in sorted([*self._plan.changes, *self._plan.steps], key=_time):
            self._exchange_until(_time(happening))
            if isinstance(happening, Change):
                self._change(happening)
            elif isinstance(happening, Stabilize):
                stabilize(self._cluster)
            elif isinstance(happening, Print):
                writes = self._cluster.peers[happening.server].model.writes()
                self._printed[happening.line] = b"".join(store_lines(writes))
            else:
                self._operate(happening)
        return self._printed

    def _number(self) -> int:
        """A timestamp, or an incarnation: larger than all before."""
        self._numbers += 1
        return self._numbers

    def _change(self, change: Change) -> None:
        """Carry out a change of who is there and connected."""
        one, *other = change.ids
        if change.what == "start":
            log = self._logs.setdefault(one, MemoryLog())
            peer = Peer(Replica(one, self._number()), GOSSIP_INTERVAL)
            peer.recover(list(log.deltas), damaged=False)
            self._cluster.start(peer, log)
            self._mark(one, True)
        elif change.what == "kill":
            self._cluster.stop(one)
            self._mark(one, False)
        elif change.what == "link":
            self._cluster.link(one, *other)
        elif change.what == "unlink":
            self._cluster.unlink(one, *other)
        elif change.what == "connect":
            self._sessions.setdefault(one, Session()).connect(*other)
        else:
            self._sessions[one].disconnect(*other)

    def _mark(self, server: int, up: bool) -> None:
        for session in self._sessions.values():
            session.mark(server, up)

    def _exchange_until(self, time: int) -> None:
        while self._points and self._points[-1][0] < time:
            _, number, exchange = self._points.pop()
            if number % 2 == 0:
                self._cluster.tell(exchange.target, exchange.source)
                begun = self._cluster.peers[exchange.target].exchange(exchange.source, is_gossip=True)
                self._under_way[number] = begun, self._cluster.answer(begun)
            else:
                begun, answer = self._under_way.pop(number - 1)
                begun.receive(answer, 0.0)

    def _operate(self, step: Put | Get) -> None:
        asked = iter(step.asks if isinstance(step, Get) else ())

        def ask(server: int, operation: Operation) -> tuple[Any, Version | None]:
            if isinstance(step, Get):
                self._exchange_until(next(asked).time)
            decision = self._cluster.peers[server].execute([operation], 0.0)
            return answer_to_get(decision.answers[0]), decision.seen[0]

        value = step.value if isinstance(step, Put) else None
        outcome = self._sessions[step.client].execute(step.key, value, self._number(), ask)
        if isinstance(step, Get):
            self._printed[step.line] = step.key + b":" + _shown(outcome) + b"\n"


def _time(happening: Change | Put | Get | Print | Stabilize) -> int:
    return happening.asks[0].time if isinstance(happening, Get) else happening.time


def _shown(outcome: OperationOutcome) -> bytes:
    """What a get prints behind the key."""
    if isinstance(outcome, Value):
        return outcome.value
    return b"ERR_KEY" if isinstance(outcome, NoValue) else b"ERR_DEP" if isinstance(outcome, Unsatisfied) else b"?"


# -- the shortest schedule that brings an output about ------------------------------------------------------


def shortest(plan: Plan, stdout: bytes, known: Chain) -> Chain:
    """The fewest exchanges with which a script prints this; *known* are some.

    It has been played in the real rooms, and has printed that, but for one whose exchanges come in parts.
    """
    if any(exchange.part for exchange in known):
        return known
    try:
        best = _fewest(plan, stdout, len(known))
    except BudgetExhaustedError:
        best = None
    plainest = _plain(plan, stdout, _without_surplus(plan, stdout, known) if best is None else best)
    return tuple(sorted(plainest, key=lambda exchange: exchange.taken))


def _prints(plan: Plan, stdout: bytes, schedule: Chain) -> bool:
    return b"".join(play(plan, schedule).values()) == stdout


def _fewest(plan: Plan, stdout: bytes, enough: int) -> Chain | None:
    """Tries none, then one, then two, …: as many as are known to be enough at most."""
    world = World(plan, plan.puts, True, plan.bytes_put)
    sessions = {(step.client, step.key) for step in plan.steps if isinstance(step, Get)}
    budget = Budget(STEPS)
    for most in range(enough + 1):
        search = Search(world, budget, sessions, keeps=True, most=most, with_surplus=True)
        for state in _walk(plan, search, stdout):
            schedule = (*(exchange for chain in state.past for exchange in chain), *state.exchanges)
            if _prints(plan, stdout, schedule):
                return schedule
    return None


def _walk(plan: Plan, search: Search, stdout: bytes) -> list[State]:
    """The states in which a script has printed this."""
    states: dict[tuple[State, int], None] = {(State(), 0): None}
    keys: set[bytes] = set()
    for step in plan.steps:
        after: dict[tuple[State, int], None] = {}
        for state, place in states:
            if isinstance(step, Put | Stabilize):
                after[search.passes(state, step), place] = None
                continue
            if isinstance(step, Get):
                found = [(then, [(step.key, version)]) for then, version in search.gets(state, step)]
            else:
                found = [
                    (then, list(zip(sorted(keys), versions, strict=True)))
                    for then, versions in search.prints(state, step, sorted(keys))
                ]
            for then, versions in found:
                chunk = _chunk(plan, step, versions)
                if stdout.startswith(chunk, place):
                    after[then, place + len(chunk)] = None
        if isinstance(step, Put):
            keys.add(step.key)
        states = after
    return [state for state, place in states if place == len(stdout)]


def _chunk(plan: Plan, step: Get | Print, versions: list[tuple[bytes, int]]) -> bytes:
    missing = {0: b"ERR_KEY", -1: b"ERR_DEP"} if isinstance(step, Get) else {}
    values = [(key, plan.puts[version - 1].value if version > 0 else missing.get(version)) for key, version in versions]
    return b"".join(key + b":" + value + b"\n" for key, value in values if value is not None)


def _without_surplus(plan: Plan, stdout: bytes, schedule: Chain) -> Chain:
    """Without exchanges that make no difference."""
    for exchange in schedule:
        shorter = tuple(other for other in schedule if other is not exchange)
        if _prints(plan, stdout, shorter):
            schedule = shorter
    return schedule


def _plain(plan: Plan, stdout: bytes, schedule: Chain) -> Chain:
    """With answers that arrive at once, where that makes no difference."""
    for place, exchange in enumerate(schedule):
        for prompt in _at_once(exchange):
            plainer = (*schedule[:place], prompt, *schedule[place + 1 :])
            if prompt != exchange and _prints(plan, stdout, plainer):
                schedule = plainer
                break
    return schedule


def _at_once(exchange: Exchange) -> tuple[Exchange, Exchange]:
    """Late, or early."""
    return exchange._replace(shown=exchange.taken), exchange._replace(taken=exchange.shown)
