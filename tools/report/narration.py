"""Describe each event of a timeline in a sentence, for the report's player."""

from collections.abc import Callable, Iterator
from typing import assert_never

from base.formats.commands import Command
from base.system.display import capital, counted, listed, shown
from control.why.explain import format_key, format_value
from control.why.whereabouts import in_line
from tools.report.siblings import describe_conflict, list_some, list_values
from tools.report.timeline import FAILURES, RunTimeline, ServerAnswer, TimelineEvent, TimelineOperation


def narrate(timeline: RunTimeline) -> None:
    """Fill in `narration` for every event other than calls and replies, and the `sentence` of every conflict."""
    narrator = _Narrator(timeline)
    for number, event in enumerate(timeline.events):
        for conflict in event.conflicts:
            conflict.sentence = describe_conflict(timeline, conflict)
        event.narration = narrator.describe(number, event)


class _Narrator:
    """Describes the events of one timeline, which must be passed in order."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._partitions = dict(timeline.partitions)
        self._asked = {
            asked.event: (operation, asked) for operation in timeline.operations for asked in operation.asked
        }
        self._joined: set[int] = set()  # clients that have joined so far
        self._losses = {loss.event: loss for loss in timeline.losses}
        answered = max((message.received for message in timeline.messages if message.is_commanded), default=0)
        self._fruitless = {  # the `gossip` commands that succeeded and changed nothing
            line.event
            for line in timeline.lines
            if line.command and line.command.name == "gossip" and line.result is None and line.event < answered
        }

    def describe(self, number: int, event: TimelineEvent) -> str:
        handler: Callable[[int, TimelineEvent], str] | None = getattr(self, f"_on_{event.kind}", None)
        if handler is None:
            return ""
        sentence = handler(number, event)
        if event.conflicts:
            sentence = " ".join([sentence, *self._describe_conflicts(event)])
        if number in self._partitions:
            sentence = " ".join([sentence, *self._describe_partitions(number)])
        return sentence.strip()

    def _name(self, process: int) -> str:
        return self._timeline.processes[process]

    def _capital(self, process: int) -> str:
        return self._name(process).capitalize()

    def _name_of_id(self, node_id: int) -> str:
        """Return the name of the process with this id."""
        names = (f"server {node_id}", f"client {node_id}")
        return next((name for name in names if name in self._timeline.processes), str(node_id))

    def _pair(self, write: int) -> str:
        return f"{self._timeline.writes[write].key} = {self._timeline.writes[write].value}"

    def _describe_conflicts(self, event: TimelineEvent) -> Iterator[str]:
        """Describe the one conflict of an event, or name the keys of several."""
        if len(event.conflicts) == 1:
            yield event.conflicts[0].sentence
            return
        if keys := [conflict.key for conflict in event.conflicts if conflict.is_open]:
            yield f"It keeps concurrent writes to {list_some(keys)} as siblings."
        if keys := [conflict.key for conflict in event.conflicts if conflict.is_resolved]:
            yield f"This resolves the conflict{'s' * (len(keys) > 1)} on {list_some(keys)} at this server."

    def _describe_partitions(self, number: int) -> Iterator[str]:
        """Describe the partitions that an event has changed."""
        partitions = self._partitions[number]
        if len(partitions) > 1:
            names = "; ".join(listed(map(self._name, partition)) for partition in partitions)
            yield f"The servers are now in {len(partitions)} partitions: {names}."
        elif partitions and len(partitions[0]) > 1:
            before = [len(found) for event, found in self._timeline.partitions if event < number]
            if before and before[-1] > 1:
                yield "All running servers can reach each other again."

    # -- the master ----------------------------------------------------------------------------------------

    def _on_command(self, number: int, event: TimelineEvent) -> str:
        assert event.command is not None
        remark = ", which has nothing new for it" if number in self._fruitless else ""
        return (
            f"{f'Line {event.line}' if event.line else 'The prompt'} {self._describe_command(event.command)}{remark}."
        )

    def _describe_command(self, command: Command) -> str:
        ids = command.ids
        if command.name == "versions":
            of_key = f" of {format_key(command.key)}" if command.key else ""
            return f"prints the clock of {self._name_of_id(ids[0])}, and its versions{of_key}"
        match command.known_name:
            case "joinServer":
                return f"starts server {ids[0]}"
            case "killServer":
                return f"kills server {ids[0]}"
            case "joinClient":
                if ids[0] in self._joined:
                    return f"gives client {ids[0]} a connection to server {ids[1]}"
                self._joined.add(ids[0])
                return f"starts client {ids[0]}, with a connection to server {ids[1]}"
            case "breakConnection":
                return f"breaks the connection between {listed(map(self._name_of_id, ids))}"
            case "createConnection":
                return f"connects {listed(map(self._name_of_id, ids))}"
            case "shapeConnection":
                return f"sets the delay and loss between {listed(map(self._name_of_id, ids))} to {shown(command.key)}"
            case "gossip":
                return f"has server {ids[1]} pull from server {ids[0]}"
            case "stabilize":
                return "replicates writes until the stores in each partition are identical"
            case "printStore":
                return f"prints the store of server {ids[0]}"
            case "put":
                return f"tells client {ids[0]} to put {format_key(command.key)} = {format_value(command.value)}"
            case "get":
                return f"tells client {ids[0]} to get {format_key(command.key)}"
            case _:
                assert_never(command.known_name)

    def _on_discarded(self, _: int, event: TimelineEvent) -> str:
        return f"{capital(event.text)}. None of its commands took effect, and they run again."

    def _on_printed(self, _: int, event: TimelineEvent) -> str:
        return f"The master prints {event.text}." if event.text else ""

    def _on_error(self, _: int, event: TimelineEvent) -> str:
        return f"The master reports {'an error' if event.kind == 'error' else 'a warning'}: {event.text}."

    _on_warning = _on_error

    def _on_stable(self, _: int, __: TimelineEvent) -> str:
        return "stabilize is done: the stores in each partition are identical."

    def _on_killed(self, _: int, event: TimelineEvent) -> str:
        return f"{capital(event.text)}: its links are gone, but its data stays on disk."

    # -- messages ------------------------------------------------------------------------------------------

    def _on_lost(self, number: int, _: TimelineEvent) -> str:
        if (loss := self._losses.get(number)) is None:  # the other process left no trace
            return ""
        what = "The reply" if loss.answer else "A call"
        return f"{what} from {self._name(loss.sender)} to {self._name(loss.receiver)} ({loss.name}) is lost in transit."

    # -- clients -------------------------------------------------------------------------------------------

    def _on_operated(self, _: int, event: TimelineEvent) -> str:
        if event.operation is None:
            return ""
        operation, client = self._timeline.operations[event.operation], self._capital(event.process)
        if rejected := [self._name(asked.server) for asked in operation.asked if asked.is_rejected]:
            client += f" rejects the answer{'s' * (len(rejected) > 1)} of {listed(rejected)}, and"
        match operation.outcome:
            case "stored":
                return f"{client} receives the acknowledgement for {operation.key} = {operation.value}."
            case "value":
                return f"{client} reads {operation.key} = {operation.value}."
            case "ERR_KEY":
                server = self._name(operation.asked[-1].server) if operation.asked else "its server"
                return f"{client} gets ERR_KEY: {server} has no value for {operation.key}."
            case "ERR_DEP":
                seen = self._seen(operation)
                return f"{client} gets ERR_DEP: {seen}, and no server that answered has that write or a later one."
        if operation.outcome == "unusable":
            return f"{client} gets no answer. {operation.why[-1]}"
        what = f"{self._capital(event.process)}'s {operation.name}"
        if operation.outcome == "uncertain":
            return f"{what} is uncertain: its server failed before answering, and may have stored the value."
        return f"{what} is {FAILURES[operation.outcome]}."

    def _seen(self, operation: TimelineOperation) -> str:
        """Describe the write that the session had seen before an operation."""
        if operation.seen is None:
            return "it has seen a value"
        source = self._timeline.operations[operation.seen_by] if operation.seen_by is not None else None
        verb = "wrote" if source and source.is_write else "read"
        return f"it {verb} {self._pair(operation.seen)}{in_line(source.where) if source else ''}"

    def _on_undone(self, _: int, event: TimelineEvent) -> str:
        return f"{self._capital(event.process)} {event.text}."

    # -- servers -------------------------------------------------------------------------------------------

    def _on_started(self, _: int, event: TimelineEvent) -> str:
        assert event.recovery is not None
        is_revival, corruptions = event.recovery.is_revival, event.recovery.corruptions
        store = event.recovery.contents or "an empty store"
        damage = f", after skipping {counted(corruptions, 'corrupt record')}" if corruptions else ""
        return f"{self._capital(event.process)} {'is revived' if is_revival else 'starts'} with {store}{damage}."

    def _on_linked(self, _: int, event: TimelineEvent) -> str:
        peers = f"server {event.peers[0]}" if len(event.peers) == 1 else "all other servers"
        return f"{self._capital(event.process)} can now exchange writes with {peers}."

    def _on_unlinked(self, _: int, event: TimelineEvent) -> str:
        return f"{self._capital(event.process)} loses its link to server {event.peers[0]}."

    def _on_executed(self, number: int, event: TimelineEvent) -> str:
        server = self._capital(event.process)
        operation, asked = self._asked.get(number, (None, None))
        if operation is None or asked is None:
            return f"{server} executes an operation: {event.text}."
        sentence = f"{server} {self._answered(operation, asked)}."
        if asked.is_rejected:
            seen = "a value" if asked.held is None else "a later write"
            sentence += f" {self._capital(operation.client)} has seen {seen}, so it will reject this answer."
        return sentence

    def _answered(self, operation: TimelineOperation, asked: ServerAnswer) -> str:
        held = self._timeline.writes[asked.held].value if asked.held is not None else None
        match asked.answer:
            case "stored":
                (write,) = self._timeline.events[asked.event].writes
                effect = "" if asked.losers else self._effect(write, asked.event)  # else, a conflict says it
                return f"stores {operation.key} = {operation.value}{effect}"
            case "ERR_KEY":
                return f"has no value for {operation.key}, so it answers ERR_KEY"
            case "ERR_DEP":
                has = (
                    f"has only {held}, which has an earlier timestamp"
                    if held is not None
                    else f"has no value for {operation.key}"
                )
                client = self._name(operation.client)
                return f"{has}. {capital(client)} has seen a later write, so the answer is ERR_DEP"
        answer = f"answers that {operation.key} is {held if held is not None else operation.value}"
        if losers := asked.losers:
            answer += f", which wins over its sibling{'s' * (len(losers) > 1)} {list_values(self._timeline, losers)}"
        return answer

    def _on_learnt(self, number: int, event: TimelineEvent) -> str:
        if not event.writes and self._timeline.steps:
            return (
                f"{self._capital(event.process)} receives no writes from server {event.peers[0]}, but merges its clock."
            )
        if not event.writes:
            return f"{self._capital(event.process)} receives nothing new."
        arrivals = self._timeline.writes[event.writes[0]].arrivals
        arrival = next((one for one in arrivals if one.event == number), None)
        origin = f" from {self._name(arrival.source)}" if arrival and arrival.source is not None else ""
        named = list_some([self._pair(write) for write in event.writes])
        remark = self._effect(event.writes[0], number) if len(event.writes) == 1 else ""
        return f"{self._capital(event.process)} receives {named}{origin}{'' if event.conflicts else remark}."

    def _effect(self, number: int, event: int) -> str:
        """Finish a sentence with what a write did when it reached a server, given that it changed no siblings."""
        write = self._timeline.writes[number]
        arrival = next(one for one in write.arrivals if one.event == event)
        held = self._timeline.writes[arrival.held] if arrival.held is not None else None
        if held is None:
            return ""
        is_repeated = any(one.server == arrival.server and one.event < arrival.event for one in write.arrivals)
        if held.timestamp == write.timestamp or (is_repeated and not arrival.won):
            return ", which it already has"
        if not arrival.won:
            return ", but already has a later write"
        if held.clock <= write.clock:
            return f", replacing {held.value}"
        return f", which is concurrent with {held.value} and wins by its timestamp"
