"""What a story says in sentences: what has just happened, for each event, and why an operation was answered as it was.

May live here: sentences that are read off a story that is complete. May not: the events of a trace
(tools/report/builder.py), and the sentences that a master says as well (control/explain.py).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import islice

from control import explain
from control.explain import line_of, place
from formats.messages import Write
from formats.text import capital, listed
from tools.report.story import ServerAnswer, Story, StoryEvent, StoryOperation, StoryWrite

MOST_WRITES = 3
"""How many writes a sentence names."""


def say(story: Story) -> None:
    """Give each event that is more than a call or an answer its sentence."""
    sentences = _Sentences(story)
    for number, event in enumerate(story.events):
        event.said = sentences.of(number, event)


class _Sentences:
    """What the sentences of one story need to know."""

    def __init__(self, story: Story) -> None:
        self._story = story
        self._partitions = dict(story.partitions)
        self._asked = {asked.event: (done, asked) for done in story.operations for asked in done.asked}
        self._known: set[str] = set()  # clients that have been named so far

    def of(self, number: int, event: StoryEvent) -> str:
        told: Callable[[int, StoryEvent], str] | None = getattr(self, f"_on_{event.kind}", None)
        sentence = told(number, event) if told is not None else ""
        return " ".join([sentence, *self._parted(number)]).strip()

    def _name(self, process: int) -> str:
        return self._story.processes[process]

    def _capital(self, process: int) -> str:
        return self._name(process).capitalize()

    def _of_id(self, ident: str) -> str:
        """The name of the process with this id."""
        names = (f"server {int(ident)}", f"client {int(ident)}") if ident.isdecimal() else ()
        return next((name for name in names if name in self._story.processes), ident)

    def _pair(self, write: int) -> str:
        return f"{self._story.writes[write].key} = {self._story.writes[write].value}"

    def _parted(self, number: int) -> Iterator[str]:
        """How the servers are partitioned from this event on, if that has changed."""
        parts = self._partitions.get(number)
        if parts is not None and len(parts) > 1:
            names = "; ".join(listed(map(self._name, part)) for part in parts)
            yield f"The servers are now in {len(parts)} partitions: {names}."
        elif parts is not None and len(parts[0] if parts else ()) > 1:
            before = [len(found) for event, found in self._story.partitions if event < number]
            if before and before[-1] > 1:
                yield "All running servers can reach each other again."

    # -- the master ----------------------------------------------------------------------------------------

    def _on_command(self, _: int, event: StoryEvent) -> str:
        where = capital(line_of(event.where)) or "The prompt"
        name, *words = event.text.split(" ", 3)
        sentence = self._of_command(name, words)
        return f"{where} {sentence}." if sentence else f"{where}: {event.text}."

    def _of_command(self, name: str, words: list[str]) -> str:
        match name, words:
            case "joinServer", [ident, *_]:
                return f"starts server {ident}"
            case "killServer", [ident, *_]:
                return f"kills server {ident}"
            case "joinClient", [client, server, *_]:
                if client in self._known:
                    return f"gives client {client} a connection to server {server}"
                self._known.add(client)
                return f"starts client {client}, with a connection to server {server}"
            case "breakConnection", [one, other, *_]:
                return f"breaks the connection between {self._of_id(one)} and {self._of_id(other)}"
            case "createConnection", [one, other, *_]:
                return f"connects {self._of_id(one)} and {self._of_id(other)}"
            case "stabilize", []:
                return "lets servers that can reach each other exchange writes until all of them hold the same"
            case "printStore", [ident, *_]:
                return f"prints the store of server {ident}"
            case "put", [client, key, value]:
                return f"has client {client} put {key} = {value}"
            case "get", [client, key, *_]:
                return f"has client {client} get {key}"
        return ""

    def _on_printed(self, _: int, event: StoryEvent) -> str:
        return f"The master prints {event.text}." if event.text else ""

    def _on_error(self, _: int, event: StoryEvent) -> str:
        return f"The master says: {event.kind}: {event.text}."

    _on_warning = _on_error

    def _on_stable(self, _: int, __: StoryEvent) -> str:
        return "stabilize is done: servers that can reach each other hold the same."

    def _on_killed(self, _: int, event: StoryEvent) -> str:
        return f"{event.text.capitalize()}: its links are gone, and its disk stays."

    # -- messages ------------------------------------------------------------------------------------------

    def _on_lost(self, _: int, event: StoryEvent) -> str:
        name, way, *peer = event.text.replace(":", "").split(" ")
        here, there = self._name(event.process), " ".join(peer[1:-1])
        if way == "call":
            return f"A call from {here} to {there} ({name}) is lost on its way."
        return f"The answer from {there} to {here} ({name}) is lost on its way."

    # -- clients -------------------------------------------------------------------------------------------

    def _on_operated(self, _: int, event: StoryEvent) -> str:
        if event.operation is None:
            return ""
        done, client = self._story.operations[event.operation], self._capital(event.process)
        match done.outcome:
            case "stored":
                return f"{client} is told that {done.key} = {done.value} is stored."
            case "value":
                return f"{client} reads {done.key} = {done.value}."
            case "ERR_KEY":
                return f"{client} is answered ERR_KEY: there is no value for {done.key}."
            case "ERR_DEP":
                return (
                    f"{client} is answered ERR_DEP: {self._seen(done)}, and no server that it asked has that or newer."
                )
        if done.outcome == "unusable":
            return f"{client} gets no answer. {done.why[-1]}"
        return f"{client} is left without an answer: its {'put' if done.put else 'get'} is {done.outcome}."

    def _seen(self, done: StoryOperation) -> str:
        """What the session of an operation had seen."""
        if done.seen is None:
            return "it has seen a value"
        by = self._story.operations[done.seen_by] if done.seen_by is not None else None
        return f"it has {'put' if by and by.put else 'read'} {self._pair(done.seen)}{place(by.where) if by else ''}"

    def _on_undone(self, _: int, event: StoryEvent) -> str:
        return f"{self._capital(event.process)} {event.text}."

    # -- servers -------------------------------------------------------------------------------------------

    def _on_started(self, _: int, event: StoryEvent) -> str:
        how = event.text.replace("revived", "is revived").replace(" empty", " with an empty store")
        return f"{self._capital(event.process)} {how}."

    def _on_linked(self, _: int, event: StoryEvent) -> str:
        whom = event.text.removeprefix("link to ")
        whom = "all other servers" if whom == "all others" else f"server {whom}"
        return f"{self._capital(event.process)} can now exchange writes with {whom}."

    def _on_unlinked(self, _: int, event: StoryEvent) -> str:
        return f"{self._capital(event.process)} no longer reaches server {event.text.rpartition(' ')[2]} directly."

    def _on_executed(self, number: int, event: StoryEvent) -> str:
        server = self._capital(event.process)
        done, asked = self._asked.get(number, (None, None))
        if done is None or asked is None:
            return f"{server} carries out an operation: {event.text}."
        return f"{server} {self._answered(done, asked)}."

    def _answered(self, done: StoryOperation, asked: ServerAnswer) -> str:
        standing = self._story.writes[asked.standing].value if asked.standing is not None else None
        match asked.answer:
            case "stored":
                instead = "" if standing is None else f", where {standing} stood"
                return f"stores {done.key} = {done.value}{instead}"
            case "ERR_KEY":
                return f"has no value for {done.key}, so it answers ERR_KEY"
            case "ERR_DEP":
                has = f"has only {standing}, which is older" if standing is not None else f"has no value for {done.key}"
                client = self._name(done.client)
                return f"{has}; since {client} has seen a newer one, it must not answer: ERR_DEP"
        return f"answers that {done.key} is {standing if standing is not None else done.value}"

    def _on_learnt(self, number: int, event: StoryEvent) -> str:
        if not event.writes:
            return f"{self._capital(event.process)} learns nothing new."
        arrivals = self._story.writes[event.writes[0]].arrivals
        arrival = next((one for one in arrivals if one.event == number), None)
        origin = f" from {self._name(arrival.source)}" if arrival and arrival.source is not None else ""
        pairs = [self._pair(write) for write in event.writes[:MOST_WRITES]]
        rest = len(event.writes) - len(pairs)
        named = listed([*pairs, f"{rest} more"] if rest else pairs)
        late = ""
        if len(event.writes) == 1 and arrival:
            again = any(one.server == arrival.server and one.event < number for one in arrivals)
            late = ", which it has already" if again else "" if arrival.stood else ", but holds a later one already"
        return f"{self._capital(event.process)} learns {named}{origin}{late}."


# -- why an operation was answered as it was ----------------------------------------------------------------


class Reasons:
    """The reasons in one story."""

    def __init__(
        self, story: Story, versions: list[Write], changes: dict[str, list[tuple[int, int, int | None]]]
    ) -> None:
        """*versions*: the writes, in the order of `story.writes`. *changes*: key -> (event, server, new write)."""
        self.story = story
        self._versions = versions
        self._changes = changes

    def of(self, operation: StoryOperation) -> Iterator[str]:
        """Explain why an operation was answered as it was."""
        processes, writes = self.story.processes, self.story.writes
        if operation.outcome == "unusable" and not operation.asked:
            yield self._explain_silence(operation)
            return
        if operation.put:
            yield from self._explain_put(operation)
            return
        client = processes[operation.client]
        seen = writes[operation.seen] if operation.seen is not None else None
        if seen is not None and operation.seen_by is not None:
            by = self.story.operations[operation.seen_by]
            yield explain.bound_by(client, operation.key, explain.Seen(seen.value, by.put, by.where))
        else:
            yield explain.unbound(client, operation.key)
        if not operation.asked:
            yield f"No server answered ({operation.outcome})."
        for asked in operation.asked:
            yield self._explain_answer(operation, asked, seen)
        if operation.outcome == "ERR_DEP" and operation.seen is not None and operation.asked:
            yield from self._explain_where(operation, operation.seen)

    def _explain_silence(self, operation: StoryOperation) -> str:
        """Say why the client could ask no server, in the master's words, and how each server that these name ended."""
        number, client = operation.event or 0, self.story.processes[operation.client]
        said = (
            event.text.rpartition("get: " if not operation.put else "put: ")[2]
            for event in islice(self.story.events, number, None)
            if event.kind == "error" and operation.where in event.text and f"{client} " in event.text
        )
        text = next(said, f"{client} had no server that was running")
        ends = []
        for server in filter(self.story.processes.__contains__, re.findall(r"server \d+", text)):
            end, where = self._end_of(self.story.processes.index(server), number)
            ends.append(f"; it {end}{explain.place(where)}")
        return f"{capital(text)}{''.join(ends)}."

    def _explain_put(self, operation: StoryOperation) -> Iterator[str]:
        write = self.story.writes[operation.write] if operation.write is not None else None
        if write is None:
            yield f"No server is known to have stored it ({operation.outcome})."
            return
        took = [self.story.processes[asked.server] for asked in operation.asked]
        yield f"{' and then '.join(took).capitalize()} stored it."
        reached = {arrival.server for arrival in write.arrivals}
        servers = sum(name.startswith("server") for name in self.story.processes)
        yield f"In this run it reached {len(reached)} of {servers} servers."
        for rival in write.concurrent:
            other = self.story.writes[rival]
            stands = "the other one" if other.timestamp > write.timestamp else "this one"
            yield (
                f"It is concurrent with {other.value}: neither author had seen the other's write. "
                f"By their timestamps, {stands} is later, and stands."
            )

    def _explain_answer(self, operation: StoryOperation, asked: ServerAnswer, seen: StoryWrite | None) -> str:
        server, bound = self.story.processes[asked.server], seen is not None
        if asked.standing is None:
            return explain.had(server, explain.Had(None), bound)
        write = self.story.writes[asked.standing]
        by = self.story.operations[write.operation] if write.operation is not None else None
        author, where = (self.story.processes[by.client], by.where) if by else ("", "")
        age = ""
        if seen is not None and operation.seen is not None:
            age = (
                "same" if asked.standing == operation.seen else "older" if write.timestamp < seen.timestamp else "later"
            )
        return explain.had(server, explain.Had(write.value, author, where, age), bound)

    def _explain_where(self, operation: StoryOperation, seen: int) -> Iterator[str]:
        """Explain which servers held what the session asked for, and why the server that it asked did not."""
        event = operation.asked[-1].event
        least = self._versions[seen].timestamp
        held: dict[int, int | None] = {}
        lost: dict[int, int] = {}  # server -> the event at which it had lost the write
        for changed, server, write in self._changes.get(operation.key, ()):
            if changed > event:
                break
            if self._is_since(held.get(server), least) and not self._is_since(write, least):
                lost[server] = changed
            elif self._is_since(write, least):
                lost.pop(server, None)
            held[server] = write
        found_dead = self._found_dead_by(operation)
        running = {
            life.process
            for life in self.story.lives
            if life.began <= event and (life.ended is None or life.ended > event) and life.process not in found_dead
        }
        having = [server for server, write in sorted(held.items()) if self._is_since(write, least)]
        able = [server for server in having if server in running]
        if able:
            yield explain.somebody_could(self._names(able))
            yield self._explain_way(operation, able)
            return
        yield explain.NOBODY_COULD
        for server in having:
            end = ("had died", "") if server in found_dead else self._end_of(server, event)
            yield explain.had_but(self.story.processes[server], *end)
        for server, started in sorted(lost.items()):
            damaged = "damaged" if "damaged" in self.story.events[started].text else "lost"
            back = f"came back without it{self._line_of(started)}: its disk was {damaged}"
            yield explain.had_but(self.story.processes[server], back)
        if lost and not having:
            yield explain.nobody_has(operation.key)

    def _found_dead_by(self, operation: StoryOperation) -> set[int]:
        """The servers whose deaths this get has noticed. The master says so after the answer, but they were dead."""
        found: set[str] = set()
        for event in islice(self.story.events, operation.asked[-1].event, None):
            if event.kind == "command":
                break
            if event.kind == "error":
                found |= {*re.findall(r"get: (server \d+) ", event.text)}
        return {process for process, name in enumerate(self.story.processes) if name in found}

    def _is_since(self, write: int | None, timestamp: int) -> bool:
        return write is not None and self._versions[write].timestamp >= timestamp

    def _explain_way(self, operation: StoryOperation, able: list[int]) -> str:
        """Explain why the write that these servers had was not at the server that was asked."""
        event = operation.asked[-1].event
        asked = {one.server for one in operation.asked}
        components = next((parts for at, parts in reversed(self.story.partitions) if at <= event), [])
        near = [server for server in able if any(server in part and asked & {*part} for part in components)]
        if not near:
            return explain.PARTITIONED
        return explain.not_moved(self._names(near))

    def _end_of(self, server: int, event: int) -> tuple[str, str]:
        """How the last life of a server that is down at an event has ended, and in which line."""
        ends = [life.ended for life in self.story.lives if life.process == server and life.ended is not None]
        end = max((end for end in ends if end <= event), default=None)
        command = self._command_of(end) if end is not None else None
        if command is None or command.text != f"killServer {self.story.processes[server].removeprefix('server ')}":
            return "had died", ""
        return "had been killed", command.where

    def _command_of(self, event: int) -> StoryEvent | None:
        """Return the last command before an event."""
        before = (self.story.events[number] for number in range(event - 1, -1, -1))
        return next((moment for moment in before if moment.kind == "command"), None)

    def _line_of(self, event: int) -> str:
        """The line of the last command before an event, in brackets."""
        command = self._command_of(event)
        return f" ({explain.line_of(command.where)})" if command is not None and command.where else ""

    def _names(self, processes: list[int]) -> list[str]:
        return [self.story.processes[process] for process in processes]
