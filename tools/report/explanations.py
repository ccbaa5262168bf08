"""Explain the outcome of each put and get in a timeline.

For a get, this module only collects the facts. The sentences come from control/explain.py, as they do at the prompt.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from typing import assert_never

from base.formats.causes import Cause
from base.formats.commands import Command
from base.system.display import capital
from control.explain import DataLoss, Dependency, GetFacts, HeldWrite, Outage, explain, in_line
from tools.report.timeline import RunTimeline, StoreChange, TimelineEvent, TimelineOperation


def explain_operations(timeline: RunTimeline) -> None:
    """Fill in `why` for every operation of a complete timeline."""
    explainer = _Explainer(timeline)
    for operation in timeline.operations:
        operation.why = explainer.explain(operation)


class _Explainer:
    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._id = timeline.id_of
        self._changes: dict[str, list[tuple[int, StoreChange]]] = defaultdict(list)
        for position, change in timeline.changes_in_script_order():
            self._changes[change.key].append((position, change))
        self._reached: dict[int, set[int]] = defaultdict(set)  # by timestamp: a fail-over can store one put twice
        for write in timeline.writes:
            self._reached[write.timestamp].update([arrival.server for arrival in write.arrivals])
        self._servers = {
            self._id(index): index for index, name in enumerate(timeline.processes) if name.startswith("server")
        }
        self._stabilizes = [number for number, event in enumerate(timeline.events) if event.command_name == "stabilize"]
        self._connections = _connections_at_failures(timeline)

    def explain(self, operation: TimelineOperation) -> list[str]:
        if operation.outcome == "unusable" and not operation.asked:
            return [self._explain_no_server(operation)]
        match operation.name:
            case "put":
                return self._explain_put(operation)
            case "get":
                sentences = list(explain(self._facts(operation)))
                return sentences if operation.asked else [*sentences, "No server answered."]
            case _:
                assert_never(operation.name)

    def _explain_no_server(self, operation: TimelineOperation) -> str:
        """Quote the master's error for a client without a usable server, and add why each server was down."""
        start, client = operation.event or 0, self._id(operation.client)
        cause = Cause("no_usable_server", client)
        for number in range(start, len(self._timeline.events)):
            if (problem := self._timeline.events[number].problem) and problem.cause == cause:
                text, servers = problem.reason, self._connections.get(number, [])
                break
        else:
            text, servers = f"client {client} had no running server", []
        for server in servers:
            if server in self._servers:
                outage = self._outage(self._servers[server], start)
                text += f"; {'it' if len(servers) == 1 else f'server {server}'} {outage}{in_line(outage.where)}"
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
        dependency = None
        if get.seen is not None and get.seen_by is not None:
            write, source = self._timeline.writes[get.seen], self._timeline.operations[get.seen_by]
            dependency = Dependency(write.value, write.timestamp, source.is_write, source.where)
        asked = [(self._id(answer.server), self._held_write(answer.held)) for answer in get.asked]
        facts = GetFacts(self._id(get.client), get.key, dependency, asked, self._gossiped_from(get))
        if get.outcome == "ERR_DEP" and dependency and asked:
            self._add_err_dep_facts(facts, get, dependency.timestamp)
        return facts

    def _gossiped_from(self, get: TimelineOperation) -> int | None:
        """Return the server that accepted the put of an answer, if it is another one and no stabilize has run since."""
        if get.write is None or not get.asked or (number := self._timeline.writes[get.write].operation) is None:
            return None
        put, answer = self._timeline.operations[number], get.asked[-1]
        if any(stored.server == answer.server for stored in put.asked):
            return None
        if bisect_left(self._stabilizes, put.asked[0].event) < bisect_left(self._stabilizes, answer.event):
            return None
        return self._id(put.asked[-1].server)

    def _held_write(self, index: int | None) -> HeldWrite | None:
        if index is None:
            return None
        write = self._timeline.writes[index]
        if write.operation is None:
            return HeldWrite(write.value, write.timestamp)
        put = self._timeline.operations[write.operation]
        return HeldWrite(write.value, write.timestamp, self._id(put.client), put.where)

    def _add_err_dep_facts(self, facts: GetFacts, get: TimelineOperation, timestamp: int) -> None:
        """Record which servers held a write as recent as *timestamp* when the last server answered the get."""
        timeline, event = self._timeline, get.asked[-1].event
        holders, restarts = self._replay(get.key, timestamp, event)
        found_dead = self._found_dead(event)
        running = {uptime.process for uptime in timeline.uptimes if uptime.includes(event)} - found_dead
        partitions = next((partitions for since, partitions in reversed(timeline.partitions) if since <= event), [])
        facts.is_err_dep = True
        facts.up_to_date = [self._id(server) for server in holders & running]
        facts.partitions = [[self._id(server) for server in partition] for partition in partitions]
        for server in holders - running:
            facts.down[self._id(server)] = Outage() if server in found_dead else self._outage(server, event)
        for server, restart in restarts.items():
            recovery = timeline.events[restart].recovery
            cause = "corrupted" if recovery and recovery.corruptions else "lost"
            command = self._command_before(restart)
            facts.lost[self._id(server)] = DataLoss(cause, command.where if command else "")

    def _replay(self, key: str, timestamp: int, event: int) -> tuple[set[int], dict[int, int]]:
        """Replay the changes to *key* up to *event*, looking for writes at least as recent as *timestamp*.

        Return the servers that hold such a write and, for each server that has lost it, the event of its restart.
        """
        holders: set[int] = set()
        restarts: dict[int, int] = {}
        last = self._timeline.events[event].position
        for position, change in self._changes[key]:
            if position > last:
                break
            if change.write is not None and self._timeline.writes[change.write].timestamp >= timestamp:
                holders.add(change.server)
                restarts.pop(change.server, None)
            elif change.server in holders:
                holders.remove(change.server)
                restarts[change.server] = change.event
        return holders, restarts

    def _found_dead(self, start: int) -> set[int]:
        """Return the servers that the get at event *start* found dead. The master reports them only afterwards."""
        dead: set[int | None] = set()
        for event in self._events_from(start):
            if event.kind == "command":
                break
            if event.problem and event.problem.cause.kind == "died":
                dead.add(event.problem.cause.node)
        return {process for server, process in self._servers.items() if server in dead}

    def _outage(self, server: int, event: int) -> Outage:
        """Return why a server is down at *event*."""
        ends = [uptime.ended for uptime in self._timeline.uptimes if uptime.process == server]
        command = self._command_before(max((end for end in ends if end is not None and end <= event), default=0))
        if command is not None and command.command == Command("killServer", (self._id(server),)):
            return Outage(killed=True, where=command.where)
        return Outage()

    def _events_from(self, start: int) -> Iterator[TimelineEvent]:
        events = self._timeline.events
        return (events[index] for index in range(start, len(events)))

    def _command_before(self, end: int) -> TimelineEvent | None:
        earlier = (self._timeline.events[index] for index in reversed(range(end)))
        return next((event for event in earlier if event.kind == "command"), None)


def _connections_at_failures(timeline: RunTimeline) -> dict[int, list[int]]:
    """Return, for each error event that says that a client has no usable server, the ids of that client's servers."""
    found: dict[int, list[int]] = {}
    connected: set[frozenset[int]] = set()
    pending: Command | None = None  # it takes effect unless an error follows
    for number, event in enumerate(timeline.events):
        if event.command is not None:
            if pending is not None:
                _apply(pending, connected)
            pending = event.command
        elif event.kind == "error" and event.problem is not None and event.problem.command_name:
            kind, node = event.problem.cause
            if kind != "died":
                pending = None
            elif f"client {node}" in timeline.processes:
                connected = {ends for ends in connected if node not in ends}
            if kind == "no_usable_server":
                found[number] = sorted(end for ends in connected if node in ends for end in ends if end != node)
    return found


def _apply(command: Command, connected: set[frozenset[int]]) -> None:
    match command.known_name:
        case "joinClient" | "createConnection":
            connected.add(frozenset(command.ids))
        case "breakConnection":
            connected.discard(frozenset(command.ids))
