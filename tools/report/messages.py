"""List the messages in the traces of a run, for `Run.messages`.

A message is a send event. Its receiver comes from the matching receive event or, on a shaped link, from the event that
delays or drops it. Its line comes from the event that the sender was working on: a command, or a call that it had
received. Background gossip works on neither, so it has the line 0 even while a command is running.
"""

import heapq
from itertools import repeat
from typing import Any, Literal, TypedDict

from base.diagnostics.tracing import Stamp, TraceError, TraceEvent, Traces


class Message(TypedDict):
    """One transmission of a call or an answer. A process that leaves no trace, such as a watchdog, has the name ""."""

    time: float
    """When it was sent, in seconds since the start of the trace."""
    sender: str
    receiver: str
    """Also "" if a call has not been received."""
    name: str
    kind: Literal["call", "answer"]
    lost: bool
    line: int


def list_messages(traces: Traces, until: int) -> list[Message]:
    """Return the messages in the order in which they were sent. Raises TraceError if a process's trace is missing.

    Events after the time *until* are ignored: the traces of a live run keep growing while they are read.
    """
    reader = _MessageReader()
    streams = [zip(repeat(process), events) for process, events in traces.items()]
    for process, event in heapq.merge(*streams, key=lambda entry: entry[1].time):
        if event.time > until:
            break
        if (sender := event.details.get("by")) and sender not in traces:
            raise TraceError(f"the trace of {sender} is not on this machine")
        reader.read(process, event)
    return reader.messages


class _MessageReader:
    """Collects the messages from all events, which it must be given in chronological order."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self._start: int | None = None
        self._sent: dict[Stamp, Message] = {}  # send event -> the latest transmission
        self._lines: dict[Stamp, int] = {}  # `command`, `group` or `called` event -> its line
        self._callers: dict[Stamp, str] = {}  # `called` event -> the sender of the call
        self._last_line: dict[str, int] = {}  # process -> the line of the last message that it sent
        self._now = 0.0

    def read(self, process: str, event: TraceEvent) -> None:
        if self._start is None:
            self._start = event.time
        self._now = (event.time - self._start) / 1e9
        this, details = (process, event.number), event.details
        match event.name:
            case "command":
                self._lines[this] = details["line"]
            case "group":
                self._lines[this] = details["lines"][0]
            case "call" | "answer" as kind:
                within = process, details["within"]
                receiver = self._callers.get(within, "") if kind == "answer" else ""
                line = self._last_line[process] = self._lines.get(within, 0)
                self._sent[this] = self._add(process, receiver, details["name"], kind, line)
            case "called":
                self._callers[this] = details["by"]
                if call := self._sent.get((details["by"], details["number"])):  # unless a full disk ended that trace
                    call["receiver"], self._lines[this] = process, call["line"]
            case "answered" if not details["by"]:  # only the arrival is traced
                self._add("", process, details["name"], "answer", self._last_line[process])
            case "delayed" | "lost":
                self._transmit(process, details, is_lost=event.name == "lost")

    def _transmit(self, caller: str, details: dict[str, Any], is_lost: bool) -> None:
        """Record what a shaped link has done with a message. After a loss, this is a new transmission."""
        sender, receiver = (caller, details["peer"]) if details["way"] == "call" else (details["peer"], caller)
        stamp = sender, details["number"]
        if message := self._sent.get(stamp):
            if message["lost"]:
                message = self._add(sender, receiver, message["name"], message["kind"], message["line"])
            message["receiver"], message["lost"] = receiver, is_lost
            self._sent[stamp] = message

    def _add(self, sender: str, receiver: str, name: str, kind: Literal["call", "answer"], line: int) -> Message:
        message = Message(time=self._now, sender=sender, receiver=receiver, name=name, kind=kind, lost=False, line=line)
        self.messages.append(message)
        return message
