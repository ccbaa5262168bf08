"""Collect the facts about a get in a running master.

The master knows only the outcomes of commands, and what the running servers hold just after the get. No other command
may change a store in between, so a get that returns ERR_DEP runs alone.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

from base.formats.commands import Command, is_command_name
from base.formats.limits import PROBE_SECONDS
from base.formats.messages import EMPTY_CONTEXT, BriefWrite, CommandOutcome, NoValue, Stored, Value, shown_once
from base.rpc.errors import CallError
from control.why.explain import Dependency, GetFacts, explain, format_key, format_value
from control.why.replication_record import ReplicationRecord
from control.why.whereabouts import HeldWrite, Outage, Whereabouts, cite_from
from vector_clock import Context

if TYPE_CHECKING:
    from control.inspector import Inspector

MAX_VALUE_BYTES = 1000
"""How much of a sibling's value is fetched, which is more than is shown."""

KILL_DELAY_SECONDS = 0.05
"""How long a kill waits for the server's context. Without it, the restart only takes longer."""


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
        self._just_died: list[int] = []  # during the current command
        self._killed_with: dict[int, Context] = {}  # by server
        self._unknown: tuple[str, str] | None = None  # the name and location of the first added command

    def begin(self, command: Command, where: str) -> None:
        """Record that a command is about to run. The commands of a batch need not be announced."""
        self._just_died.clear()
        if command.name == "killServer":
            if (context := self._inspector().context(command.ids[0], KILL_DELAY_SECONDS)) is not None:
                self._killed_with[command.ids[0]] = context
        elif not (self._unknown or is_command_name(command.name)):
            self._unknown = command.name, where

    def done(self, command: Command, outcome: CommandOutcome, where: str) -> None:
        """Record the outcome of the command at *where*."""
        if self._unknown:
            return
        if command.name == "killServer":
            self._stopped(command.ids[0], Outage(killed=True, where=where))
        elif command.name == "stabilize":
            if self._just_died:  # it may have passed writes on first
                self.replication_failed(command)
            for partition in self._inspector().overview().partitions():
                self._record.copied(partition, partition)
        elif command.name == "gossip":
            self._record.copied(command.ids, command.ids[1:])
        elif command.name == "joinServer" and command.ids[0] in self._outages:
            self._restarted(command.ids[0], where)
        elif isinstance(outcome, Stored):
            write = self._record_put(command, outcome.timestamp, where, self._servers_of_put(command, outcome))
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
            self._record.copied(overview.servers, overview.servers, is_certain=False)
        elif self._just_died or command.ids[0] in overview.links.get(command.ids[1], ()):  # or it never began
            self._record.copied(command.ids, command.ids[1:], is_certain=False)

    def uncertain(self, command: Command, timestamp: int, where: str) -> None:
        """Record a put that may or may not have been stored."""
        self._record_put(command, timestamp, where, ())

    def shown(self, server: int, key: bytes, timestamp: int) -> None:
        """Record a winner that a snapshot has shown. No command reveals where background gossip has taken a write."""
        if write := self._record.write(timestamp):
            self._record.held(key, server, write)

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
        if (before := self._killed_with.pop(server, None)) is not None:
            after = self._inspector().context(server, PROBE_SECONDS)
            if after is not None and after.includes(before):  # it has lost nothing
                return
        writes = self._siblings([server], key=None, max_value_bytes=0).get(server)
        oldest_first = sorted((write.version.timestamp, write.key) for write in writes or ())
        self._record.restarted(server, where, None if writes is None else {key: time for time, key in oldest_first})

    def _servers_of_put(self, put: Command, outcome: Stored) -> tuple[int, ...]:
        """Return the server that acknowledged a put, and those that its client tried before and that died meanwhile."""
        if not self._just_died:
            return (outcome.server,)
        connections = self._inspector().overview().clients[put.ids[0]].connections
        tried = takewhile(lambda server: server != outcome.server, connections)
        return outcome.server, *(server for server in tried if server in self._just_died)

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
        """Explain the last command. Queries the servers that were rejected or have siblings, and all if it is stale."""
        if self._unknown:
            return [self._cannot_tell(*self._unknown, get.where)]
        key, outcome, inspector = get.command.key, get.outcome, self._inspector()
        facts = self._facts(get.command, get.where, get.dependency, get.interrupted)
        servers = inspector.servers_of(facts.client)
        rejected: list[int] = []
        if outcome.server in servers:  # it may have died
            position = servers.index(outcome.server)
            rejected, facts.not_asked = servers[:position], servers[position + 1 :]
        has_siblings = isinstance(outcome, Value) and outcome.has_siblings
        found = self._siblings(rejected + [outcome.server] * has_siblings, key)
        held = {server: [self._from_brief(write) for write in writes] for server, writes in found.items()}
        self._add_rejected(facts, key, {one: next(iter(held[one]), None) for one in rejected if one in held})
        winner = self._write_at(outcome.value, outcome.timestamp) if isinstance(outcome, Value) else None
        facts.asked.append((outcome.server, winner))
        if winner and winner.timestamp <= inspector.gossiped_until():
            facts.gossiped_from = self._record.gossiped_from(winner.timestamp, outcome.server)
        if held.get(outcome.server, [])[:1] == [winner]:
            facts.losers = held[outcome.server][1:]
        last_put = self._record.last_puts.get(key)
        if last_put and (winner is None or winner.timestamp < last_put.timestamp):
            facts.missed = last_put
            if outcome.server in (winners := self._current_winners(key)):
                facts.whereabouts = self._whereabouts(key, last_put.timestamp, winners, [outcome.server])
        return list(explain(facts))

    def why(self, command: Command, where: str) -> list[str]:
        """Explain a get that has just returned ERR_DEP. Queries every server; returns [] if none answers properly."""
        if self._unknown:
            return [self._cannot_tell(*self._unknown, where)]
        facts = self._facts(command, where, *self._session(command))
        if not (winners := self._current_winners(command.key)) or not (facts.dependency or facts.interrupted):
            return []
        asked = [server for server in self._inspector().servers_of(facts.client) if server in winners]
        self._add_rejected(facts, command.key, {server: winners[server] for server in asked})
        facts.is_err_dep = True
        if facts.dependency and not facts.interrupted:  # or the required write is unknown
            facts.whereabouts = self._whereabouts(command.key, facts.dependency.timestamp, winners, asked)
        return list(explain(facts))

    def _cannot_tell(self, name: str, where: str, get_where: str) -> str:
        line = cite_from(get_where, where, self._is_prompt)
        return f"why can't tell: the store has the command {name} ({line}), but why doesn't know what it does."

    def _add_rejected(self, facts: GetFacts, key: bytes, winners: Mapping[int, HeldWrite | None]) -> None:
        """Add what the servers whose answers the client has rejected hold now."""
        for server, write in winners.items():
            facts.asked.append((server, write))
            if write and not self._record.has_received(server, key, write.timestamp):
                facts.maybe_updated.add(server)

    def _current_winners(self, key: bytes) -> dict[int, HeldWrite | None]:
        replies = self._inspector().current_values(key)
        return {server: reply and self._write_at(*reply) for server, reply in replies.items()}

    def _whereabouts(
        self, key: bytes, required: int, winners: Mapping[int, HeldWrite | None], asked: Sequence[int]
    ) -> Whereabouts:
        running = {server: write for server, write in winners.items() if write and write.timestamp >= required}
        later = self._siblings([server for server, write in running.items() if write.timestamp > required], key)
        overview, gossiped_until = self._inspector().overview(), self._inspector().gossiped_until()
        stopped = {
            server: self._outages.get(server, (Outage(), 0)) for server, pid in overview.servers.items() if pid is None
        }
        down = {
            server: (write, stopped[server][0])
            for server, write in self._record.winners(key, stopped, gossiped_until).items()
            if write.timestamp >= required
        }
        losses = self._record.losses(key, required, gossiped_until)
        found = Whereabouts(
            running,
            as_sibling=[one for one, writes in later.items() if any(w.version.timestamp == required for w in writes)],
            down=down,
            lost={server: loss for server, loss in losses.items() if server not in running and server not in down},
            partitions=overview.partitions(),
            unresponsive=overview.links.keys() - winners.keys(),
            is_any_down=bool(stopped),
            has_gossip=self._inspector().has_gossip(),
            was_delivered=any(self._record.has_received(server, key, required) for server in asked),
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
        """Return a write that a server holds. A changed store may hold another value than the one that was put."""
        put = self._record.write(timestamp) or HeldWrite("", timestamp)
        return HeldWrite(format_value(value), timestamp, put.author, put.where)
