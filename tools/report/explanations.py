"""Explain the outcome of each put and get in a timeline.

For a get, this module only collects the facts. The sentences come from control/why/explain.py, as at the prompt.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from itertools import takewhile
from operator import itemgetter
from typing import assert_never

from base.formats.causes import Cause
from base.formats.commands import Command
from base.system.display import capital
from control.why.explain import Dependency, GetFacts, explain
from control.why.replication_record import Transfer, may_have_carried
from control.why.whereabouts import Cite, DataLoss, HeldWrite, Outage, Whereabouts, cite_from, in_line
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
        self._siblings: dict[tuple[int, str], list[tuple[int, tuple[int, ...]]]] = defaultdict(list)  # by position
        for event in timeline.events:
            for conflict in event.conflicts:
                self._siblings[event.process, conflict.key].append((event.position, conflict.siblings))
        transfers = list(self._find_transfers())
        self._transfer_events = [event for event, _ in transfers]
        self._transfers = [transfer for _, transfer in transfers]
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
        dependency = None
        if get.seen is not None and get.seen_by is not None:
            write, source = self._timeline.writes[get.seen], self._timeline.operations[get.seen_by]
            dependency = Dependency(write.value, write.timestamp, source.is_write, source.where)
        # A server may have answered well, and failed before the client had the answer.
        heard = [one for one in get.asked if one.verdict == "ERR_DEP"]
        heard += get.asked[-1:] if get.outcome != "ERR_DEP" and get.asked[-1:] != heard[-1:] else []
        asked = [(self._id(one.server), None if one.held is None else self._held_write(one.held)) for one in heard]
        facts = GetFacts(self._id(get.client), get.key, dependency, asked, self._gossiped_from(get), self._cite(get))
        facts.is_err_dep = get.outcome == "ERR_DEP"
        if facts.is_err_dep and dependency and asked:
            facts.whereabouts = self._whereabouts(get, dependency.timestamp)
        elif get.outcome == "value" and asked:
            facts.losers = [self._held_write(loser) for loser in get.asked[-1].losers]
        return facts

    def _cite(self, operation: TimelineOperation) -> Cite:
        return partial(cite_from, operation.where, is_prompt=self._timeline.scripts == ["the prompt"])

    def _find_transfers(self) -> Iterator[tuple[int, Transfer]]:
        """Yield what each command that replicates writes can have moved, with its event."""
        for number, event in enumerate(self._timeline.events):
            if event.command is None or event.command.name not in ("stabilize", "gossip"):
                continue
            kinds = {later.kind for later in self._rest_of_command(number + 1)}
            if event.command.name == "gossip":
                if "learnt" in kinds or "error" not in kinds:
                    yield number, Transfer.between(event.command.ids[0], event.command.ids[1])
            elif "error" in kinds:
                yield number, Transfer.within([self._servers], is_certain=False)
            else:
                yield number, Transfer.within(self._partitions(number))

    def _partitions(self, event: int) -> list[list[int]]:
        """Return the partitions after an event, by server id."""
        count = bisect_right(self._timeline.partitions, event, key=itemgetter(0))
        partitions = self._timeline.partitions[count - 1][1] if count else []
        return [[self._id(server) for server in partition] for partition in partitions]

    def _gossiped_from(self, get: TimelineOperation) -> int | None:
        """Return the server that accepted the put of an answer, unless commands can have brought it from there."""
        if get.write is None or not get.asked or (number := self._timeline.writes[get.write].operation) is None:
            return None
        put, server = self._timeline.operations[number], get.asked[-1].server
        if server not in self._reached[put.timestamp]:  # it came from a copied disk
            return None
        origins = [self._id(stored.server) for stored in put.asked]
        between = range(*(bisect_left(self._transfer_events, one.command) for one in (put, get)))
        return None if may_have_carried(self._transfers, between, origins, self._id(server)) else origins[-1]

    def _held_write(self, index: int) -> HeldWrite:
        write = self._timeline.writes[index]
        if write.operation is None:
            return HeldWrite(write.value, write.timestamp)
        put = self._timeline.operations[write.operation]
        return HeldWrite(write.value, write.timestamp, self._id(put.client), put.where)

    def _whereabouts(self, get: TimelineOperation, required: int) -> Whereabouts:
        """Find the servers with a write as recent as *required* when the first server answered the get.

        Gossip may reach that server before the last one answers.
        """
        event = get.asked[0].event
        position = self._timeline.events[event].position
        holders, losses = self._replay(get.key, required, position)
        found_dead = self._found_dead(event)
        started = {uptime.process for uptime in self._timeline.uptimes if uptime.began <= event}
        running = {uptime.process for uptime in self._timeline.uptimes if uptime.includes(event)} - found_dead
        # The master reports a death that the get has noticed, and removes the server's links, only afterwards.
        end = event + sum(1 for _ in self._rest_of_command(event + 1)) if found_dead else event
        return Whereabouts(
            running={self._id(server): self._held_write(holders[server]) for server in running & holders.keys()},
            as_sibling=[
                self._id(server)
                for server in running & holders.keys()
                if required in self._loser_timestamps(server, get.key, position)
            ],
            down={
                self._id(server): (self._held_write(write), self._outage(server, end))
                for server, write in holders.items()
                if server not in running
            },
            lost={self._id(server): self._loss(write, restart) for server, (write, restart) in losses.items()},
            partitions=self._partitions(end),
            is_any_down=started != running,
        )

    def _replay(self, key: str, timestamp: int, last: int) -> tuple[dict[int, int], dict[int, tuple[int, int]]]:
        """Replay the changes to *key* up to the position *last*, looking for writes at least as recent as *timestamp*.

        Return the servers that hold such a write, and those that have lost one, with the event of their restart.
        """
        holders: dict[int, int] = {}
        losses: dict[int, tuple[int, int]] = {}
        for position, change in self._changes[key]:
            if position > last:
                break
            if change.write is not None and self._timeline.writes[change.write].timestamp >= timestamp:
                holders[change.server] = change.write
                losses.pop(change.server, None)
            elif change.server in holders:
                losses[change.server] = holders.pop(change.server), change.event
        return holders, losses

    def _loser_timestamps(self, server: int, key: str, position: int) -> list[int]:
        changes = self._siblings[server, key]
        count = bisect_right(changes, position, key=itemgetter(0))
        return [self._timeline.writes[loser].timestamp for loser in changes[count - 1][1][1:]] if count else []

    def _loss(self, write: int, restart: int) -> DataLoss:
        command = self._command_before(restart)
        return DataLoss(self._held_write(write), command.where if command else "")

    def _found_dead(self, start: int) -> set[int]:
        """Return the servers that the get at event *start* found dead. The master reports them only afterwards."""
        dead: set[int | None] = set()
        for event in self._rest_of_command(start):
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

    def _rest_of_command(self, start: int) -> Iterator[TimelineEvent]:
        """Yield the events from *start* until the next command."""
        events = self._timeline.events
        return takewhile(lambda event: event.kind != "command", map(events.__getitem__, range(start, len(events))))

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
