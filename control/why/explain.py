"""Explain the answer to a get, ERR_DEP above all, in plain sentences.

`explain` turns a `GetFacts` record into sentences. A report fills that record from the traces of all processes
(tools/report/explanations.py). A running master fills it with `SessionTracker`, which knows only the outcomes of
commands and what the running servers hold just after the get. If gossip reaches one of the client's servers in between,
the explanation says so. No other command may change a store in between, so a get that returns ERR_DEP runs alone.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from base.formats.commands import Command
from base.formats.messages import EMPTY_CONTEXT, BriefWrite, CommandOutcome, NoValue, Stored, Value, shown_once
from base.formats.omissions import abridged
from base.rpc.errors import CallError
from base.system.display import SHOWN_BYTES, capital, listed, shown
from control.why.replication_record import ReplicationRecord, Transfer
from control.why.whereabouts import Cite, HeldWrite, Outage, Whereabouts, cite_from, in_line, line_of, locate

if TYPE_CHECKING:
    from control.inspector import Inspector

MAX_EXPLANATIONS = 10_000
"""The number of recent gets that `why` can explain."""

MAX_VALUE_BYTES = 1000
"""How much of a sibling's value is fetched, which is more than is shown."""

MAX_LOSERS = 5
"""The number of an answer's siblings that are listed."""

MAX_SUGGESTED_LINES = 5
"""The number of ERR_DEP lines that `why` suggests when it is asked about a line without a get."""

_STOPPED_GOSSIP = {"held": "Gossip was held, because a script had not ended.", "paused": "Gossip was paused."}


# -- from facts to sentences -------------------------------------------------------------------------------


class Dependency(NamedTuple):
    """The newest write to a key that a session has seen, and the line in which it first wrote or read it."""

    value: str
    timestamp: int
    is_own: bool
    where: str


@dataclass(slots=True)
class GetFacts:
    """What is known about one get. Servers and clients are given by id."""

    client: int
    key: str
    dependency: Dependency | None
    asked: Sequence[tuple[int, HeldWrite | None]]
    """The servers that the client tried, in order, and the write that each held."""
    gossiped_from: int | None = None
    """The server that accepted the put of the answer, if only background gossip can have brought it from there."""
    cite: Cite = line_of
    interrupted: Sequence[tuple[Command, str]] = ()
    """The client's later puts and gets of the key whose outcome is unknown, each with its location."""
    losers: Sequence[HeldWrite] = ()
    """The other siblings of the answer."""
    is_err_dep: bool = False
    whereabouts: Whereabouts | None = None
    """For ERR_DEP, the servers that could have answered, if known."""


def explain(facts: GetFacts) -> Iterator[str]:
    """Yield what the session required, what each server held and, for ERR_DEP, where the required write was."""
    if facts.dependency is not None:
        verb, guarantee = ("wrote", "Read Your Writes") if facts.dependency.is_own else ("read", "Monotonic Reads")
        where = in_line(facts.dependency.where, facts.cite)
        yield (
            f"Client {facts.client} {verb} {facts.key} = {facts.dependency.value}{where}. "
            f"It must never read an older value ({guarantee})."
        )
    elif not facts.interrupted:
        yield describe_unconstrained(f"client {facts.client}", facts.key)
    for command, where in facts.interrupted:
        yield (
            f"Ctrl-C interrupted {shown(command.line)}{in_line(where, facts.cite)}. "
            "If that took effect, the client must never read an older value than it wrote or read there."
        )
    asked = [server for server, _ in facts.asked]
    for server, write in facts.asked:
        yield f"Server {server} {_describe_held(write, facts, is_rejected=facts.is_err_dep or server != asked[-1])}."
    if facts.gossiped_from is not None:
        yield (
            f"That write could not have come from server {facts.gossiped_from} without background gossip, "
            "so the answer depends on timing."
        )
    if facts.losers and (winner := facts.asked[-1][1]):
        losers = abridged([write.with_author(facts.cite) for write in facts.losers], MAX_LOSERS, mark="{}")
        yield f"The key is in conflict: server {asked[-1]} also holds {listed(losers)}."
        yield (
            f"These writes are concurrent, so none has replaced another. {winner.value} wins because it "
            "has the latest timestamp, and the next put there replaces them all."
        )
    if facts.whereabouts and facts.dependency:
        yield from locate(facts.whereabouts, facts.key, facts.dependency.timestamp, asked, facts.cite)


def describe_unconstrained(client: str, key: str) -> str:
    """Say that no session guarantee constrains a get."""
    return f"{capital(client)} had not read or written {key} before, so its session accepts any answer."


def _describe_held(write: HeldWrite | None, facts: GetFacts, is_rejected: bool) -> str:
    required = facts.dependency
    if write is None:
        return "had no value for the key" + (", which counts as older than any value" if is_rejected else ": ERR_KEY")
    held = f"had {write.value}"
    if write.author is not None:
        held += f", written by client {write.author}{in_line(write.where, facts.cite)}"
    if required is None or facts.interrupted:
        return held
    if write.timestamp < required.timestamp:
        return f"{held}. That write has an earlier timestamp, so the client must not read it"
    if is_rejected:
        return f"was out of date at the time, but has since received {write.value} by gossip"
    if write.timestamp == required.timestamp:
        return f"{held}. That is the write that the client had already seen"
    return f"{held}. That write has a later timestamp, so the client may read it"


def format_value(value: bytes, limit: int = SHOWN_BYTES) -> str:
    """Format up to *limit* bytes of a value on one line, quoted if it is empty, has a newline or outer whitespace."""
    is_plain = value and b"\n" not in value and value[0] not in b" \t" and value[-1] not in b" \t"
    return shown(value, limit) if is_plain else _quote(value, limit)


def format_key(key: bytes) -> str:
    """Format a key on one line, in quotes unless it is a single word."""
    return _quote(key) if b" " in key or b"\t" in key else format_value(key)


def _quote(data: bytes, limit: int = SHOWN_BYTES) -> str:
    return '"' + shown(data, limit).replace("\t", r"\t") + '"'


# -- collecting the facts in a running master --------------------------------------------------------------


class Answered(NamedTuple):
    """A get that has returned a value or ERR_KEY, and what the session required before."""

    command: Command
    outcome: Value | NoValue
    where: str
    dependency: Dependency | None
    interrupted: Sequence[tuple[Command, str]]


class SessionTracker:
    """Tracks what each session has written and read. It must be given every outcome, in execution order."""

    def __init__(self, inspector: Callable[[], Inspector], is_prompt: bool = False) -> None:
        """Create a tracker. A line without a file was typed if *is_prompt*, and otherwise came from standard input."""
        self._inspector = inspector
        self._is_prompt = is_prompt
        self._sessions: dict[int, dict[bytes, Dependency]] = {}
        self._interrupted: dict[int, dict[bytes, list[tuple[Command, str]]]] = {}  # by client and key
        self._outages: dict[int, tuple[Outage, int]] = {}  # each with the timestamp of the last put before it
        self._record = ReplicationRecord()
        self._just_died: list[int] = []  # since the last successful command

    def done(self, command: Command, outcome: CommandOutcome, where: str) -> None:
        """Record the outcome of the command at *where*."""
        if command.name == "killServer":
            self._stopped(command.ids[0], Outage(killed=True, where=where))
        elif command.name == "stabilize":
            if self._just_died:  # it may have passed writes on first
                self.replication_failed(command)
            self._record.transferred(Transfer.within(self._inspector().overview().partitions()))
        elif command.name == "gossip":
            self._record.transferred(Transfer.between(command.ids[0], command.ids[1]))
        elif command.name == "joinServer" and command.ids[0] in self._outages:
            self._restarted(command.ids[0], where)
        elif isinstance(outcome, Stored):
            write = self._record_put(command, outcome.timestamp, where, (outcome.server, *self._just_died))
            self._observe(command, Dependency(write.value, write.timestamp, is_own=True, where=where))
        elif isinstance(outcome, Value):
            write = self._write_at(outcome.value, outcome.timestamp)
            self._record.held(command.key, outcome.server, write)
            self._observe(command, Dependency(write.value, write.timestamp, is_own=False, where=where))
        if isinstance(outcome, Stored | Value | NoValue):  # the outcome shows what the session requires now
            self._interrupted.get(command.ids[0], {}).pop(command.key, None)
        self._just_died.clear()

    def interrupted(self, command: Command, where: str) -> None:
        """Record a command that the master stopped waiting for. A kill is then forced, and any other may still run."""
        if command.name == "killServer":
            self._stopped(command.ids[0], Outage(killed=True, where=where))
        elif command.name in ("put", "get"):
            self._interrupted.setdefault(command.ids[0], {}).setdefault(command.key, []).append((command, where))
        if command.name == "put":
            self._record.interrupted_put(command.key)

    def replication_failed(self, command: Command) -> None:
        """Record a failed `stabilize` or `gossip`, which may have moved some writes."""
        overview = self._inspector().overview()
        if command.name == "stabilize":
            self._record.transferred(Transfer.within([list(overview.servers)], is_certain=False))
        elif self._just_died or command.ids[0] in overview.links.get(command.ids[1], ()):  # or it never began
            self._record.transferred(Transfer.between(command.ids[0], command.ids[1], is_certain=False))

    def uncertain(self, command: Command, timestamp: int, where: str) -> None:
        """Record a put that may or may not have been stored."""
        self._record_put(command, timestamp, where, ())

    def died(self, node_id: int) -> None:
        """Record that a server or client died. A client's session dies with it."""
        self._sessions.pop(node_id, None)
        self._interrupted.pop(node_id, None)
        self._stopped(node_id, Outage())
        self._just_died.append(node_id)

    def _stopped(self, node_id: int, outage: Outage) -> None:
        self._outages[node_id] = outage, self._record.latest_put

    def _restarted(self, server: int, where: str) -> None:
        """Ask a server what it has recovered. Nothing else would show that its folder has been replaced."""
        writes = self._siblings([server], key=None, max_value_bytes=0).get(server)
        winners = None if writes is None else {write.key: write.version.timestamp for write in reversed(writes)}
        self._record.restarted(server, where, winners)

    def _record_put(self, put: Command, timestamp: int, where: str, servers: tuple[int, ...]) -> HeldWrite:
        write = HeldWrite(format_value(put.value), timestamp, put.ids[0], where)
        self._record.put(put.key, write, servers)
        return write

    def _observe(self, command: Command, dependency: Dependency) -> None:
        session = self._sessions.setdefault(command.ids[0], {})
        if command.key not in session or session[command.key].timestamp != dependency.timestamp:
            session[command.key] = dependency  # a repeated read keeps the first line

    def _session(self, get: Command) -> tuple[Dependency | None, Sequence[tuple[Command, str]]]:
        """Return what a session requires of a get, and its commands on that key whose outcome is unknown."""
        client = get.ids[0]
        return self._sessions.get(client, {}).get(get.key), self._interrupted.get(client, {}).get(get.key, ())

    def _facts(
        self, get: Command, where: str, dependency: Dependency | None, interrupted: Sequence[tuple[Command, str]]
    ) -> GetFacts:
        cite = partial(cite_from, where, is_prompt=self._is_prompt)
        return GetFacts(get.ids[0], format_key(get.key), dependency, [], cite=cite, interrupted=interrupted)

    def answered(self, command: Command, outcome: Value | NoValue, where: str) -> Answered:
        """Prepare `why_answered`, which few gets need. Call this before `done` adds the read to the session."""
        return Answered(command, outcome, where, *self._session(command))

    def why_answered(self, get: Answered) -> list[str]:
        """Explain the last command. Queries the servers whose answers were rejected, and one that has siblings."""
        command, outcome = get.command, get.outcome
        facts = self._facts(command, get.where, get.dependency, get.interrupted)
        servers = self._inspector().servers_of(facts.client)
        rejected = servers[: servers.index(outcome.server)] if outcome.server in servers else []  # it may have died
        has_siblings = isinstance(outcome, Value) and outcome.has_siblings
        found = self._siblings(rejected + [outcome.server] * has_siblings, command.key)
        held = {server: [self._from_brief(write) for write in writes] for server, writes in found.items()}
        winner = self._write_at(outcome.value, outcome.timestamp) if isinstance(outcome, Value) else None
        stale = [(server, next(iter(held[server]), None)) for server in rejected if server in held]
        facts.asked = [*stale, (outcome.server, winner)]
        if winner and winner.timestamp <= self._inspector().gossiped_until():
            facts.gossiped_from = self._record.gossiped_from(winner.timestamp, outcome.server)
        if held.get(outcome.server, [])[:1] == [winner]:
            facts.losers = held[outcome.server][1:]
        return list(explain(facts))

    def why(self, command: Command, where: str) -> list[str]:
        """Explain a get that has just returned ERR_DEP. Queries every server; returns [] after a malformed reply."""
        inspector, facts = self._inspector(), self._facts(command, where, *self._session(command))
        if (replies := inspector.current_values(command.key)) is None or not (facts.dependency or facts.interrupted):
            return []
        held = {server: reply and self._write_at(*reply) for server, reply in replies.items()}
        facts.asked = [(server, held[server]) for server in inspector.servers_of(facts.client) if server in held]
        facts.is_err_dep = True
        if facts.dependency and not facts.interrupted:  # or the required write is unknown
            required = facts.dependency.timestamp
            running = {server: write for server, write in held.items() if write and write.timestamp >= required}
            if not any(server in running for server, _ in facts.asked):  # or gossip has changed the stores since
                facts.whereabouts = self._whereabouts(command.key, required, running, held.keys())
        return list(explain(facts))

    def _whereabouts(
        self, key: bytes, required: int, running: dict[int, HeldWrite], replied: Iterable[int]
    ) -> Whereabouts:
        later = self._siblings([server for server, write in running.items() if write.timestamp > required], key)
        overview, gossiped_until = self._inspector().overview(), self._inspector().gossiped_until()
        stopped = {
            server: self._outages.get(server, (Outage(), 0)) for server, pid in overview.servers.items() if pid is None
        }
        down = {
            server: (write, stopped[server][0])
            for server, write in self._record.winners(key, gossiped_until).items()
            if server in stopped and write.timestamp >= required
        }
        losses = self._record.losses(key, required, gossiped_until)
        found = Whereabouts(
            running,
            as_sibling=[one for one, writes in later.items() if any(w.version.timestamp == required for w in writes)],
            down=down,
            lost={server: loss for server, loss in losses.items() if server not in running and server not in down},
            partitions=overview.partitions(),
            unresponsive=overview.links.keys() - replied,
            is_any_down=bool(stopped),
        )
        if not self._record.is_complete(required, gossiped_until):
            is_old = self._record.write(required) is None
            candidates = {server for server, (_, last_put) in stopped.items() if is_old or last_put >= required}
            found.unknown = candidates - down.keys()
        return found

    def _siblings(
        self, servers: Sequence[int], key: bytes | None, max_value_bytes: int = MAX_VALUE_BYTES
    ) -> dict[int, list[BriefWrite]]:
        """Return the siblings of a key, or of all keys, on those of the servers that answer. Each winner is first."""
        try:
            found = self._inspector().changes_since(dict.fromkeys(servers, EMPTY_CONTEXT), max_value_bytes, key)
        except CallError:  # the next command reports a malformed reply
            return {}
        return {server: shown_once(changes.siblings) for server, changes in found.items()}

    def _from_brief(self, write: BriefWrite) -> HeldWrite:
        # The padding is not shown, but restores the size.
        return self._write_at(write.value.ljust(write.size, b"."), write.version.timestamp)

    def _write_at(self, value: bytes, timestamp: int) -> HeldWrite:
        return self._record.write(timestamp) or HeldWrite(format_value(value), timestamp)


# -- the interactive command `why` -------------------------------------------------------------------------


class _Explanation(NamedTuple):
    where: str
    heading: str
    reasons: list[str]
    is_err_dep: bool


class Explanations:
    """The explanations of the most recent gets."""

    def __init__(self) -> None:
        self._recent: deque[_Explanation] = deque(maxlen=MAX_EXPLANATIONS)

    def add(
        self, where: str, command: Command, reasons: list[str], outcome: Value | NoValue | None, gossip: str
    ) -> None:
        """Remember the explanation of the get at *where*. Without an *outcome*, it returned ERR_DEP.

        *gossip* is the state of gossip at that time (`Cluster.gossip`).
        """
        if isinstance(outcome, Value):
            answer = format_value(outcome.value)
        else:
            answer = "ERR_DEP" if outcome is None else "ERR_KEY"
        heading = f"{where}: {shown(command.line)} returned {answer}."
        reasons = reasons or ["The servers' values could not be determined."]
        if gossip in _STOPPED_GOSSIP:
            reasons = [*reasons, _STOPPED_GOSSIP[gossip]]
        self._recent.append(_Explanation(where, heading, reasons, outcome is None))

    def add_failure(self, where: str, line: bytes, error: str) -> None:
        """Remember that the get in *line* failed with an *error*, so that an older get isn't explained instead."""
        reasons = [f"The error was: {error}."]
        self._recent.append(_Explanation(where, f"{where}: {shown(line)} failed.", reasons, is_err_dep=False))

    def of(self, line: str) -> list[str]:
        """Return a heading and the reasons for the last get, or the last in line number *line*; [] if there is none."""
        for entry in reversed(self._recent):
            if not line or int(entry.where.rpartition(" ")[2]) == int(line):
                return [entry.heading, *entry.reasons]
        return []

    def none_in(self, line: str) -> str:
        """Return the message to show when `of` finds nothing."""
        locations = [entry.where for entry in self._recent if entry.is_err_dep][-MAX_SUGGESTED_LINES:]
        hint = f"; ERR_DEP was returned in {', '.join(locations)}" if locations else ""
        return f"(no get to explain {f'in line {line}' if line else 'yet'}{hint})"
