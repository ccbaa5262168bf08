"""Describe each event of a timeline in a sentence, for the report's player."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from control.explain import in_line, line_of
from formats.text import capital, listed
from tools.report.timeline import RunTimeline, ServerAnswer, TimelineEvent, TimelineOperation

MAX_LISTED_WRITES = 3
"""The number of writes that one sentence lists."""


def narrate(timeline: RunTimeline) -> None:
    """Fill in `narration` for every event other than calls and replies."""
    narrator = _Narrator(timeline)
    for number, event in enumerate(timeline.events):
        event.narration = narrator.describe(number, event)


class _Narrator:
    """Describes the events of one timeline, which must be passed in order."""

    def __init__(self, timeline: RunTimeline) -> None:
        self._timeline = timeline
        self._partitions = dict(timeline.partitions)
        self._asked = {
            asked.event: (operation, asked) for operation in timeline.operations for asked in operation.asked
        }
        self._joined: set[str] = set()  # clients that have joined so far

    def describe(self, number: int, event: TimelineEvent) -> str:
        handler: Callable[[int, TimelineEvent], str] | None = getattr(self, f"_on_{event.kind}", None)
        sentence = handler(number, event) if handler is not None else ""
        return " ".join([sentence, *self._describe_partitions(number)]).strip()

    def _name(self, process: int) -> str:
        return self._timeline.processes[process]

    def _capital(self, process: int) -> str:
        return self._name(process).capitalize()

    def _name_of_id(self, node_id: str) -> str:
        """Return the name of the process with this id."""
        names = (f"server {int(node_id)}", f"client {int(node_id)}") if node_id.isdecimal() else ()
        return next((name for name in names if name in self._timeline.processes), node_id)

    def _pair(self, write: int) -> str:
        return f"{self._timeline.writes[write].key} = {self._timeline.writes[write].value}"

    def _describe_partitions(self, number: int) -> Iterator[str]:
        """Describe the partitions, if this event changed them."""
        partitions = self._partitions.get(number)
        if partitions is not None and len(partitions) > 1:
            names = "; ".join(listed(map(self._name, partition)) for partition in partitions)
            yield f"The servers are now in {len(partitions)} partitions: {names}."
        elif partitions is not None and len(partitions[0] if partitions else ()) > 1:
            before = [len(found) for event, found in self._timeline.partitions if event < number]
            if before and before[-1] > 1:
                yield "All running servers can reach each other again."

    # -- the master ----------------------------------------------------------------------------------------

    def _on_command(self, _: int, event: TimelineEvent) -> str:
        where = capital(line_of(event.where)) or "The prompt"
        name, *args = event.text.split(" ", 3)
        if event.operation is not None:  # a quoted key may contain spaces
            operation = self._timeline.operations[event.operation]
            args[1:] = operation.key, operation.value
        sentence = self._describe_command(name, args)
        return f"{where} {sentence}." if sentence else f"{where}: {event.text}."

    def _describe_command(self, name: str, args: list[str]) -> str:
        match name, args:
            case "joinServer", [node_id, *_]:
                return f"starts server {node_id}"
            case "killServer", [node_id, *_]:
                return f"kills server {node_id}"
            case "joinClient", [client, server, *_]:
                if client in self._joined:
                    return f"gives client {client} a connection to server {server}"
                self._joined.add(client)
                return f"starts client {client}, with a connection to server {server}"
            case "breakConnection", [one, other, *_]:
                return f"breaks the connection between {self._name_of_id(one)} and {self._name_of_id(other)}"
            case "createConnection", [one, other, *_]:
                return f"connects {self._name_of_id(one)} and {self._name_of_id(other)}"
            case "stabilize", []:
                return "replicates writes until the stores in each partition are identical"
            case "printStore", [node_id, *_]:
                return f"prints the store of server {node_id}"
            case "put", [client, key, value]:
                return f"tells client {client} to put {key} = {value}"
            case "get", [client, key, *_]:
                return f"tells client {client} to get {key}"
        return ""

    def _on_printed(self, _: int, event: TimelineEvent) -> str:
        return f"The master prints {event.text}." if event.text else ""

    def _on_error(self, _: int, event: TimelineEvent) -> str:
        return f"The master reports {'an error' if event.kind == 'error' else 'a warning'}: {event.text}."

    _on_warning = _on_error

    def _on_stable(self, _: int, __: TimelineEvent) -> str:
        return "stabilize is done: the stores in each partition are identical."

    def _on_killed(self, _: int, event: TimelineEvent) -> str:
        return f"{event.text.capitalize()}: its links are gone, but its data stays on disk."

    # -- messages ------------------------------------------------------------------------------------------

    def _on_lost(self, _: int, event: TimelineEvent) -> str:
        name, direction, *peer = event.text.replace(":", "").split(" ")
        here, there = self._name(event.process), " ".join(peer[1:-1])
        if direction == "call":
            return f"A call from {here} to {there} ({name}) is lost in transit."
        return f"The reply from {there} to {here} ({name}) is lost in transit."

    # -- clients -------------------------------------------------------------------------------------------

    def _on_operated(self, _: int, event: TimelineEvent) -> str:
        if event.operation is None:
            return ""
        operation, client = self._timeline.operations[event.operation], self._capital(event.process)
        match operation.outcome:
            case "stored":
                return f"{client} receives the acknowledgement for {operation.key} = {operation.value}."
            case "value":
                return f"{client} reads {operation.key} = {operation.value}."
            case "ERR_KEY":
                return f"{client} gets ERR_KEY: there is no value for {operation.key}."
            case "ERR_DEP":
                seen = self._seen(operation)
                return f"{client} gets ERR_DEP: {seen}, and none of its servers has that write or a later one."
        if operation.outcome == "unusable":
            return f"{client} gets no answer. {operation.why[-1]}"
        return f"{client} gets no answer: its {'put' if operation.put else 'get'} is {operation.outcome}."

    def _seen(self, operation: TimelineOperation) -> str:
        """Describe the write that the session had seen before an operation."""
        if operation.seen is None:
            return "it has seen a value"
        source = self._timeline.operations[operation.seen_by] if operation.seen_by is not None else None
        verb = "wrote" if source and source.put else "read"
        return f"it {verb} {self._pair(operation.seen)}{in_line(source.where) if source else ''}"

    def _on_undone(self, _: int, event: TimelineEvent) -> str:
        return f"{self._capital(event.process)} {event.text}."

    # -- servers -------------------------------------------------------------------------------------------

    def _on_started(self, _: int, event: TimelineEvent) -> str:
        how = event.text.replace("revived", "is revived").replace(" empty", " with an empty store")
        return f"{self._capital(event.process)} {how}."

    def _on_linked(self, _: int, event: TimelineEvent) -> str:
        peers = event.text.removeprefix("link to ")
        peers = "all other servers" if peers == "all others" else f"server {peers}"
        return f"{self._capital(event.process)} can now exchange writes with {peers}."

    def _on_unlinked(self, _: int, event: TimelineEvent) -> str:
        return f"{self._capital(event.process)} no longer reaches server {event.text.rpartition(' ')[2]} directly."

    def _on_executed(self, number: int, event: TimelineEvent) -> str:
        server = self._capital(event.process)
        operation, asked = self._asked.get(number, (None, None))
        if operation is None or asked is None:
            return f"{server} executes an operation: {event.text}."
        return f"{server} {self._answered(operation, asked)}."

    def _answered(self, operation: TimelineOperation, asked: ServerAnswer) -> str:
        held = self._timeline.writes[asked.held].value if asked.held is not None else None
        match asked.answer:
            case "stored":
                instead = "" if held is None else f", replacing {held}"
                return f"stores {operation.key} = {operation.value}{instead}"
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
        return f"answers that {operation.key} is {held if held is not None else operation.value}"

    def _on_learnt(self, number: int, event: TimelineEvent) -> str:
        if not event.writes:
            return f"{self._capital(event.process)} receives nothing new."
        arrivals = self._timeline.writes[event.writes[0]].arrivals
        arrival = next((one for one in arrivals if one.event == number), None)
        origin = f" from {self._name(arrival.source)}" if arrival and arrival.source is not None else ""
        pairs = [self._pair(write) for write in event.writes[:MAX_LISTED_WRITES]]
        rest = len(event.writes) - len(pairs)
        named = listed([*pairs, f"{rest} more"] if rest else pairs)
        remark = ""
        if len(event.writes) == 1 and arrival:
            again = any(one.server == arrival.server and one.event < number for one in arrivals)
            remark = ", which it already has" if again else "" if arrival.won else ", but already has a later write"
        return f"{self._capital(event.process)} receives {named}{origin}{remark}."
