"""Explain the outcome of each put and get in a timeline.

For a get, this module only collects the facts. The sentences come from control/why/explain.py, as at the prompt.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from itertools import dropwhile
from operator import attrgetter, itemgetter
from typing import NamedTuple, assert_never

from base.formats.causes import Cause
from base.formats.commands import Command
from base.system.display import capital
from control.why.explain import Dependency, GetFacts, explain
from control.why.spread import Spread
from control.why.whereabouts import Cite, DataLoss, HeldWrite, Outage, Whereabouts, cite_from, in_line
from tools.report.timeline import RunTimeline, ServerAnswer, TimelineEvent, TimelineOperation, Uptime


def explain_operations(timeline: RunTimeline) -> None:
    """Fill in `why` for every operation of a complete timeline."""
    explainer = _Explainer(timeline)
    for operation in timeline.operations:
        operation.why = explainer.explain(operation)


class _Winner(NamedTuple):
    """The write that a server has for a key, from a position in the script on."""

    position: int
    write: int | None


class _Restart(NamedTuple):
    """A restart after which a server no longer had its winner of a key."""

    server: int
    write: int
    event: int


class _Explainer:
    """Servers, writes and events are indexes into the timeline. `_id` turns a process into the id that users know."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._id = timeline.id_of
        self._commands = [number for number, event in enumerate(timeline.events) if event.kind == "command"]
        self._servers = {
            self._id(index): index for index, name in enumerate(timeline.processes) if name.startswith("server")
        }
        self._partitions_by_id = [
            [[*map(self._id, one)] for one in partitions] for _, partitions in timeline.partitions
        ]
        self._uptimes: dict[int, list[Uptime]] = defaultdict(list)  # by server
        for uptime in timeline.uptimes:
            self._uptimes[uptime.process].append(uptime)
        self._reached: dict[int, set[int]] = defaultdict(set)  # by timestamp: a fail-over can store one put twice
        for write in timeline.writes:
            self._reached[write.timestamp].update([arrival.server for arrival in write.arrivals])
        self._index_winners()
        self._index_events()
        self._missed = self._find_missed_puts()
        self._gossiped_from = self._find_gossiped_answers()
        self._connections = _connections_of_operations(timeline)

    def _index_winners(self) -> None:
        """List each key's winners on each server, and the restarts that lost one."""
        self._winners: dict[str, dict[int, list[_Winner]]] = defaultdict(lambda: defaultdict(list))
        self._losses: dict[str, list[_Restart]] = defaultdict(list)
        for position, change in self._timeline.changes_in_script_order():
            winners = self._winners[change.key][change.server]
            previous = winners[-1].write if winners else None
            if previous is not None and self._timeline.events[change.event].kind == "started":
                self._losses[change.key].append(_Restart(change.server, previous, change.event))
            winners.append(_Winner(position, change.write))

    def _index_events(self) -> None:
        """List the deaths by the end of the command that noticed them, and the siblings by server and key."""
        self._deaths: dict[int, set[int]] = defaultdict(set)
        self._siblings: dict[tuple[int, str], list[tuple[int, tuple[int, ...]]]] = defaultdict(list)
        for number, event in enumerate(self._timeline.events):
            if event.problem and event.problem.cause.kind == "died" and event.problem.cause.node in self._servers:
                self._deaths[self._end_of_command(number)].add(self._servers[event.problem.cause.node])
            for conflict in event.conflicts:
                self._siblings[event.process, conflict.key].append((event.position, conflict.siblings))

    def explain(self, operation: TimelineOperation) -> list[str]:
        if operation.outcome == "unusable" and not operation.asked:
            return [self._explain_no_server(operation)]
        match operation.name:
            case "put":
                return self._explain_put(operation)
            case "get":
                if operation.outcome in ("value", "ERR_KEY", "ERR_DEP"):
                    return list(explain(self._facts(operation)))
                return ["The get failed after a server had answered." if operation.asked else "No server answered."]
            case _:
                assert_never(operation.name)

    def _explain_no_server(self, operation: TimelineOperation) -> str:
        """Quote the master's error for a client without a usable server, and add why each server was down."""
        start, client = operation.event or 0, self._id(operation.client)
        cause = Cause("no_usable_server", client)
        for number in range(start, len(self._timeline.events)):
            if (problem := self._timeline.events[number].problem) and problem.cause == cause:
                text, servers = problem.reason, sorted(self._connections[operation.command])
                break
        else:
            text, servers = f"client {client} had no running server", []
        for server in servers:
            if server in self._servers:
                outage = self._outage(self._servers[server], start)
                subject = "it" if len(servers) == 1 else f"server {server}"
                text += f"; {subject} {outage}{in_line(outage.where, self._cite(operation))}"
        return f"{capital(text)}."

    def _explain_put(self, operation: TimelineOperation) -> list[str]:
        if operation.write is None:
            return ["No server is known to have stored it."]
        servers = " and then ".join(self._timeline.processes[answer.server] for answer in operation.asked)
        reached = self._reached[operation.timestamp]
        return [
            f"{capital(servers)} stored it.",
            f"In this run it reached {len(reached)} of {len(self._servers)} servers.",
        ]

    def _facts(self, get: TimelineOperation) -> GetFacts:
        # A server may have answered well, and failed before the client had the answer.
        heard = [one for one in get.asked if one.verdict == "ERR_DEP"]
        heard += get.asked[-1:] if get.outcome != "ERR_DEP" else []
        asked = [(self._id(one.server), None if one.held is None else self._held_write(one.held)) for one in heard]
        facts = GetFacts(self._id(get.client), get.key, self._dependency(get), asked, cite=self._cite(get))
        facts.gossiped_from = self._gossiped_from.get(get.command)
        facts.is_err_dep = get.outcome == "ERR_DEP"
        if not heard:
            return facts
        if facts.is_err_dep and facts.dependency and get.seen is not None:
            facts.whereabouts = self._whereabouts(get, get.seen, heard)
        elif get.write is not None:
            # The timeline's winner differs from the answer if the trace comes from a store with another conflict rule.
            answer = self._held_write(get.write)
            facts.asked[-1] = self._id(heard[-1].server), answer
            facts.losers = self._other_siblings(answer, heard[-1])
        if (missed := self._missed.get(get.command)) is not None:
            facts.missed = self._held_write(missed)
            facts.whereabouts = self._whereabouts(get, missed, heard[-1:])
            facts.not_asked = [*dropwhile(lambda one: one != asked[-1][0], self._connections[get.command])][1:]
        return facts

    def _dependency(self, get: TimelineOperation) -> Dependency | None:
        if get.seen is None or get.seen_by is None:
            return None
        write, source = self._timeline.writes[get.seen], self._timeline.operations[get.seen_by]
        return Dependency(write.value, write.timestamp, source.is_write, source.where)

    def _other_siblings(self, write: HeldWrite, answer: ServerAnswer) -> list[HeldWrite]:
        """Return the siblings of a write on the server that answered, or none if it doesn't have that write."""
        siblings = [self._held_write(one) for one in (answer.held, *answer.losers) if one is not None]
        return [other for other in siblings if other != write] if write in siblings else []

    def _cite(self, operation: TimelineOperation) -> Cite:
        return partial(cite_from, operation.where, is_prompt=self._timeline.scripts == ["the prompt"])

    def _find_missed_puts(self) -> dict[int, int]:
        """Return, by the command event of each stale read, the write of the key's last acknowledged put."""
        writes, missed = self._timeline.writes, {}
        last_puts: dict[str, int] = {}
        for operation in self._timeline.operations:
            if operation.outcome == "stored" and operation.write is not None:
                last_puts[operation.key] = operation.write
            elif (last := last_puts.get(operation.key)) is not None and not operation.is_write:
                is_earlier = operation.write is not None and writes[operation.write].timestamp < writes[last].timestamp
                if is_earlier or operation.outcome == "ERR_KEY":
                    missed[operation.command] = last
        return missed

    def _find_gossiped_answers(self) -> dict[int, int]:
        """Return, by the command event of each get that needed background gossip, the server that accepted the put."""
        timeline, spread, found = self._timeline, Spread(), {}
        times: dict[int, int] = {}  # by operation
        for number in self._commands:
            if (index := timeline.events[number].operation) is None:
                self._follow_copies(number, spread)
                continue
            times[index], get = spread.now, timeline.operations[index]
            if get.is_write or get.write is None or not get.asked:
                continue
            write, server = timeline.writes[get.write], get.asked[-1].server
            put = write.operation
            if put is not None and put in times and server in self._reached[write.timestamp]:  # or its disk is a copy
                origins = [self._id(stored.server) for stored in timeline.operations[put].asked]
                if not spread.has_reached(self._id(server), origins, times[put]):
                    found[number] = origins[-1]
        return found

    def _follow_copies(self, event: int, spread: Spread) -> None:
        """Record what the command in an event can have replicated."""
        command = self._timeline.events[event].command
        if command is None or command.name not in ("stabilize", "gossip"):
            return
        kinds = {later.kind for later in self._timeline.events[event : self._end_of_command(event)]}
        if command.name == "stabilize":
            for group in [[*self._servers]] if "error" in kinds else self._partitions(event):
                spread.copy(group, group)
        elif "learnt" in kinds or "error" not in kinds:
            spread.copy(command.ids, command.ids[1:])

    def _partitions(self, event: int) -> list[list[int]]:
        """Return the partitions after an event, by server id."""
        count = bisect_right(self._timeline.partitions, event, key=itemgetter(0))
        return self._partitions_by_id[count - 1] if count else []

    def _held_write(self, index: int) -> HeldWrite:
        write = self._timeline.writes[index]
        if write.operation is None:
            return HeldWrite(write.value, write.timestamp)
        put = self._timeline.operations[write.operation]
        return HeldWrite(write.value, write.timestamp, self._id(put.client), put.where)

    def _whereabouts(self, get: TimelineOperation, wanted: int, asked: Sequence[ServerAnswer]) -> Whereabouts:
        """Find the servers with the write *wanted* or a later one, when the first of the *asked* servers answered.

        Gossip may reach that server before the last one answers.
        """
        events, writes, event, key = self._timeline.events, self._timeline.writes, asked[0].event, get.key
        position, required = events[event].position, writes[wanted].timestamp
        holders = self._holders(key, required, position)
        lost = {
            server: self._loss(write, restart)
            for server, write, restart in self._losses[key]
            if restart < event and writes[write].timestamp >= required and server not in holders
        }
        # The master reports a death that the get has noticed, and removes the server's links, only afterwards.
        found_dead = self._found_dead(event)
        uptimes = {server: self._uptime(server, event) for server in self._uptimes}
        running = {server for server, uptime in uptimes.items() if uptime and uptime.includes(event)} - found_dead
        now = self._end_of_command(event) - 1 if found_dead else event
        reached = {one.server for one in writes[wanted].arrivals if events[one.event].position <= position}
        return Whereabouts(
            running={self._id(server): holders[server] for server in running & holders.keys()},
            as_sibling=[
                self._id(server)
                for server in running & holders.keys()
                if required in self._loser_timestamps(server, key, position)
            ],
            down={
                self._id(one): (write, self._outage(one, now)) for one, write in holders.items() if one not in running
            },
            lost={self._id(server): loss for server, loss in lost.items()},
            partitions=self._partitions(now),
            is_any_down=any(uptime and server not in running for server, uptime in uptimes.items()),
            has_gossip=get.has_gossip,
            was_delivered=any(one.server in reached and one.server not in lost for one in asked),
        )

    def _holders(self, key: str, required: int, position: int) -> dict[int, HeldWrite]:
        """Return the servers whose winner at a position has at least the *required* timestamp, with that winner."""
        holders = {}
        for server, winners in self._winners[key].items():
            count = bisect_right(winners, position, key=attrgetter("position"))
            winner = winners[count - 1].write if count else None
            if winner is not None and self._timeline.writes[winner].timestamp >= required:
                holders[server] = self._held_write(winner)
        return holders

    def _loser_timestamps(self, server: int, key: str, position: int) -> list[int]:
        changes = self._siblings[server, key]
        count = bisect_right(changes, position, key=itemgetter(0))
        return [self._timeline.writes[loser].timestamp for loser in changes[count - 1][1][1:]] if count else []

    def _loss(self, write: int, restart: int) -> DataLoss:
        command = self._command_before(restart)
        return DataLoss(self._held_write(write), command.where if command else "")

    def _found_dead(self, event: int) -> set[int]:
        """Return the servers whose deaths were noticed by the command that was running at *event*."""
        return self._deaths[self._end_of_command(event)]

    def _uptime(self, server: int, event: int) -> Uptime | None:
        """Return a server's last uptime that began no later than *event*."""
        count = bisect_right(self._uptimes[server], event, key=attrgetter("began"))
        return self._uptimes[server][count - 1] if count else None

    def _outage(self, server: int, event: int) -> Outage:
        """Return why a server is down at *event*."""
        uptime = self._uptime(server, event)
        if uptime is None or uptime.ended is None or uptime.ended > event or server in self._found_dead(uptime.ended):
            return Outage()
        command = self._command_before(uptime.ended)
        if command is not None and command.command == Command("killServer", (self._id(server),)):
            return Outage(killed=True, where=command.where)
        return Outage()

    def _end_of_command(self, event: int) -> int:
        """Return the first command event after *event*, or else the number of events."""
        count = bisect_right(self._commands, event)
        return self._commands[count] if count < len(self._commands) else len(self._timeline.events)

    def _command_before(self, event: int) -> TimelineEvent | None:
        count = bisect_right(self._commands, event)
        return self._timeline.events[self._commands[count - 1]] if count else None


def _connections_of_operations(timeline: RunTimeline) -> dict[int, tuple[int, ...]]:
    """Return, by the command event of each put and get, the ids of its client's servers in the order of use."""
    found: dict[int, tuple[int, ...]] = {}
    connections: dict[int, tuple[int, ...]] = {}  # by client
    pending: Command | None = None  # it takes effect unless an error follows
    for number, event in enumerate(timeline.events):
        if event.command is not None:
            if pending is not None:
                _apply(pending, connections)
            pending = event.command
            if event.operation is not None:
                found[number] = connections.get(pending.ids[0], ())
        elif event.kind == "error" and event.problem is not None:
            kind, node = event.problem.cause
            if kind == "died" and node in connections:
                del connections[node]
            elif kind != "died" and event.problem.command_name:
                pending = None
    return found


def _apply(command: Command, connections: dict[int, tuple[int, ...]]) -> None:
    """Update the connections of the client that a successful command names, if it names one."""
    if command.name == "joinClient":
        connections.setdefault(command.ids[0], ())
    if command.name in ("joinClient", "createConnection", "breakConnection"):
        for client, server in (command.ids, command.ids[::-1]):
            if client not in connections:
                continue
            if command.name == "breakConnection":
                connections[client] = tuple(one for one in connections[client] if one != server)
            elif server not in connections[client]:
                connections[client] += (server,)
