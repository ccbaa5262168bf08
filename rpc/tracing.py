"""The trace of a run: what each process did, when it did so, and which earlier events may have been the cause.

May live here: the events of this process, and the files that events are written to and read from. May not: which events
there are (each room records its own, by `event`), and how traces get here from other machines
(control/remote/host.py).

Theory of operation
-------------------
Each process numbers its events. Every call and every answer carries a *stamp*: the name of its sender, and the number
of the event in which it was sent. The event in which it arrives records the stamp. From these direct causes, the vector
clock of each event follows when the traces are read (Fowler and Zwaenepoel, 1990; `with_vector_clocks`), so that no
message has to carry one. Without --trace, there are no events and no stamps.

Whoever reads traces takes the cause of an event to be older than the event (tools/report/builder.py). The clocks of
several machines differ, and by how much is known only as exactly as a message is fast. So their traces are put into the
time of one clock, and an event that would still be older than its cause, or than an earlier event of its process, is
moved behind that (`align_clocks`).

The files
---------
Each process has a file, DIR/NAME.trace ("master", "server-0", "client-5"). It is a sequence of msgpack arrays

    [time, number, event, details]

The time is in nanoseconds of the machine's monotonic clock, which is the same for all processes of
a machine. The number is that of the event among those of its process, from 1. The details are a map:

| event    | of     | details                                                                                    |
|----------|--------|--------------------------------------------------------------------------------------------|
| run      | master | version, options: how the run was started; scripts: the names of the files, "standard      |
|          |        | input" or "the prompt"                                                                     |
| command  | master | a command begins; where: "line 12"; text: the command as a line                            |
| group    | master | a group begins; commands: [[where, text], …]                                               |
| issued   | master | timestamps: those of the puts and gets of the last command or group                        |
| printed  | master | text: what commands have printed                                                           |
| error    | master | text: the line on stderr; a "warning" has the same form                                    |
| killed   | master | server: one that has been killed by killServer, or found dead                              |
| stable   | master | a stabilize has ended                                                                      |
| started  | server | incarnation; delta: the content of its disk (model.pack_delta); damages                    |
| linked   | server | neighbours: this server has just started, and these are linked to it; or neighbour: a link |
|          |        | was made again, which both ends record                                                     |
| unlinked | server | neighbour                                                                                  |
| executed | server | parts: [[client or nil, operations, answers], …], both packed. Operations: [[key, value or |
|          |        | nil for a get, timestamp, version that the session had seen or nil], …]. Answers: a put    |
|          |        | has its dot, a get [value, timestamp, dot, past] or the name of the reason why there is no |
|          |        | value                                                                                      |
| learnt   | server | a delta has been applied; neighbour: who has sent it; delta                                |
| operated | client | operations: packed [[key, value or nil for a get, timestamp], …]; outcomes: a packed list  |
|          |        | of messages.outcome_to_wire                                                                   |
| undone   | client | the last operations are undone: their server was lost before all clients had an answer     |
| call     | any    | this process makes a call; name: the method                                                |
| called   | any    | a call has arrived; name; by: the calling process; number: its event                       |
| answer   | any    | this process answers a call; name: the method                                              |
| delayed  | server | a message over a link with a shape is under way; way: "call" or "answer"; name: the method; |
|          | client | peer: the process at the other end; number: the event of its sender in which it was sent;   |
|          |        | wait: the nanoseconds until it arrives. The process that calls records this for both ways   |
| lost     | server | such a message was lost; the details are those of delayed; wait: the nanoseconds until it   |
|          | client | can be sent again                                                                           |
| answered | any    | an answer has arrived; name; by: the answering process; number: its event                  |

Keys, values and lines are bytes. In the names of files, bytes that are not valid UTF-8 are escaped (Python's
surrogateescape). If a process is killed, or the disk is full (which ends the trace of this process), the file may end
in the middle of an array, and this event is lost. A later process of the same name cuts it off and continues the file.
An operation has the same timestamp in all processes, which identifies it.

In older formats, both ends record each link, also when a server starts. In the oldest, the vector clock of the event,
{name of a process: number of an event, …}, stands in place of the number, which is the clock's entry for the event's
own process. `read` gives such events with their numbers.
"""

from __future__ import annotations

import heapq
import os
import re
import threading
import time
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice, repeat
from pathlib import Path
from typing import Any, NamedTuple

import msgpack

from formats.messages import Missing, Operation, Write

on = False
"""Whether this run is traced."""
failure = ""
"""Why the trace of this process ended early; empty if it did not."""

_folder: Path
_process = ""
_file = -1
_number = 0
"""The number of the last event."""
_packer: msgpack.Packer
_lock = threading.Lock()

LARGE_BYTES = 1 << 20
"""How large an event is after which the packer is replaced: it would keep that much memory for the next one."""

Stamp = tuple[str, int]
"""Who sent a message, and the number of the event in which it was sent. A process that is not traced has no name."""


class TraceEvent(NamedTuple):
    """One event, as it is read from a file."""

    time: int
    number: int
    name: str
    details: dict[str, Any]


def enable(folder: Path) -> None:
    """Trace this run, in a folder that is made if it does not exist. Raises OSError.

    Processes that are forked from now on are traced once they call `begin`.
    """
    global on, _folder
    folder.mkdir(parents=True, exist_ok=True)
    _folder, on = folder, True


def disable() -> None:
    """Trace nothing any more: what comes next is another run's."""
    global on, failure, _file
    on, failure = False, ""
    if _file >= 0:
        os.close(_file)
        _file = -1


def folder() -> Path | None:
    """Where the run is traced; None where it isn't."""
    return _folder if on else None


def file_of(process: str) -> str:
    """The name of the file with the trace of a process."""
    return f"{process.replace(' ', '-')}.trace"


def process_of(path: Path) -> str:
    """The name of the process whose trace is in this file."""
    return path.stem.replace("-", " ")


def clear() -> None:
    """If this run is traced, remove the traces that an earlier run has left in the folder. Raises OSError."""
    if on:
        for path in _folder.glob("*.trace"):
            path.unlink()


def begin(process: str) -> None:
    """If this run is traced, begin the trace of this process, under the name *process*, such as "server 0".

    Raises OSError.
    """
    global _process, _file, _number, _packer
    if not on:
        return
    path = _folder / file_of(process)
    _process, _number, _packer = process, 0, _new_packer()
    if path.exists():  # an earlier process had the same name
        whole = 0
        for earlier, end in read_on(path):
            _number, whole = earlier.number, end
        os.truncate(path, whole)
    _file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)


def event(name: str, /, **details: Any) -> None:
    """Record an event, if this process is traced. Does not raise: after a failed write, the trace ends."""
    if on:
        with _lock:
            _write(name, details)


def operations(asked_for: list[Operation], answers: list[Write | Missing], session: int | None = None) -> list[Any]:
    """Operations and their answers, as the event `executed` has them; of several sessions, those of one."""
    asked: list[Any] = []
    told: list[Any] = []
    for operation, answer in zip(asked_for, answers, strict=True):
        if session is not None and operation.session != session:
            continue
        asked.append(operation[:4])
        if isinstance(answer, Missing):
            told.append(answer.value)
            continue
        dot = [answer.server, answer.incarnation, answer.counter]
        told.append(dot if operation.value is not None else [answer.value, answer.timestamp, dot, answer.past])
    return [session, msgpack.packb(asked), msgpack.packb(told)]


def _write(name: str, details: dict[str, Any]) -> None:
    global _file, _number, _packer, failure
    if _file < 0:  # this process is not traced, or its trace has ended
        return
    _number += 1
    packed = _packer.pack((time.monotonic_ns(), _number, name, details))
    if len(packed) > LARGE_BYTES:
        _packer = _new_packer()
    try:
        if os.write(_file, packed) < len(packed):
            failure = "no space left"
    except OSError as error:
        failure = str(error.strerror)
    if failure:  # the run goes on; no event may be written after a torn one
        os.close(_file)
        _file = -1


def _new_packer() -> msgpack.Packer:
    return msgpack.Packer(unicode_errors="surrogateescape")


def stamp(name: str, message: str) -> Stamp:
    """Record the event *name*: a call or answer about the method *message* is sent. Returns the stamp to send along."""
    with _lock:
        _write(name, {"name": message})
        return _process, _number


def called(name: str, message: str, stamp: Stamp) -> None:
    """Record the event *name*: a call or answer about the method *message* has arrived, with this stamp."""
    sender, number = stamp
    event(name, name=message, by=sender, number=number)


def read(path: Path) -> Iterator[TraceEvent]:
    """The events of one process, in order. Raises OSError, and ValueError or TypeError if the file is not a trace."""
    return (event for event, _ in read_on(path))


def write(path: Path, events: Iterable[TraceEvent]) -> None:
    """Replace a trace by these events, at once. Raises OSError."""
    part = path.with_suffix(".part")
    packer = _new_packer()
    with part.open("wb") as file:
        for event in events:
            file.write(packer.pack(event))
    part.rename(path)


def read_on(path: Path, position: int = 0) -> Iterator[tuple[TraceEvent, int]]:
    """The events of one process from a position on, in order, each with the position of its end. Raises as `read`."""
    with path.open("rb") as file:
        file.seek(position)
        unpacker = msgpack.Unpacker(file, strict_map_key=False, max_buffer_size=0, unicode_errors="surrogateescape")
        for time_, number, name, details in unpacker:
            if type(number) is dict:  # the older format: a vector clock
                number = number.get(process_of(path))
            if type(number) is not int:
                raise ValueError("an event without a number")
            yield TraceEvent(time_, number, name, details), position + unpacker.tell()


# -- the traces of a run -----------------------------------------------------------------------------------

PROCESS = re.compile(r"master|client-\d+|server-\d+")
"""The names of the processes that leave a trace."""


class TraceError(Exception):
    """There are no traces, or none that can be read; the text says why."""


def read_run(folder: Path) -> dict[str, list[TraceEvent]]:
    """Read the events of each process. Raises TraceError."""
    return {name: list(events) for name, events in stream_run(folder).items()}


def stream_run(folder: Path) -> dict[str, Iterator[TraceEvent]]:
    """The events of each process, which are read as they are asked for. Raises TraceError, also while they are read."""
    if not folder.is_dir():
        raise TraceError(f"{folder}: no such folder")
    traces: dict[str, Iterator[TraceEvent]] = {}
    is_empty = True
    for path in sorted(folder.glob("*.trace")):
        if not PROCESS.fullmatch(path.stem):
            raise TraceError(f"{path}: this is not the trace of a process")
        events = _events(path)
        first = list(islice(events, 1))
        is_empty = is_empty and not first
        traces[process_of(path)] = chain(first, events)
    if is_empty:
        raise TraceError(f"{folder}: there are no traces in it; a run with --trace {folder} writes them")
    return traces


def _events(path: Path) -> Iterator[TraceEvent]:
    try:
        yield from read(path)
    except OSError as error:
        raise TraceError(f"{path}: {error.strerror}") from error
    except (ValueError, TypeError) as error:
        raise TraceError(f"{path}: this is not a trace: {error}") from error


def with_vector_clocks(traces: Mapping[str, Iterable[TraceEvent]]) -> Iterator[tuple[str, TraceEvent, dict[str, int]]]:
    """All events in the order of their times: the process, the event, and what is new in the vector clock.

    The *vector clock* of an event says for each process which is its last event that can be a cause of this one (Fidge,
    1988; Mattern, 1988). So for any two events, their clocks show whether one may have caused the other. The vector
    clocks of writes are others. An event is caused by the one before it in its process, and the arrival of a message by
    its being sent; so it knows what these two know.
    """
    clocks: dict[str, dict[str, int]] = {process: {} for process in traces}
    under_way: dict[tuple[str, int], dict[str, int]] = {}  # stamp -> the clock of the event in which it was sent
    each = [zip(repeat(process), events) for process, events in traces.items()]
    for process, event in heapq.merge(*each, key=lambda entry: entry[1].time):  # so that no event has to be kept
        clock, new = clocks[process], {process: event.number}
        if event.name in ("called", "answered"):
            stamp = event.details["by"], event.details["number"]
            for other, number in under_way.pop(stamp, dict([stamp])).items():
                if other != process and number > clock.get(other, 0):
                    new[other] = number
        clock |= new
        if event.name in ("call", "answer"):
            under_way[process, event.number] = dict(clock)
        yield process, event, new


def given_up(trace: Path) -> int:
    """Count the groups that were given up, in part or as a whole, so that commands were carried out one by one."""
    under_way: set[str] = set()
    count = 0
    for event in read(trace / "master.trace"):
        if event.name == "group":
            under_way = {where for where, _ in event.details["commands"]}
        elif event.name == "command" and event.details["where"] in under_way:
            count += 1
            under_way = set()
    return count


# -- traces from several machines --------------------------------------------------------------------------


def align_clocks(folder: Path, differences: Mapping[str, int]) -> None:
    """Put all traces in a folder, which come from several machines, into the time of one clock. Raises OSError.

    *differences*: the name of a file -> what is to be added to its times, in nanoseconds; 0 if it isn't there.
    """
    if not any(differences.values()):
        return
    traces = {process_of(path): list(read(path)) for path in folder.glob("*.trace")}
    moved = {
        process: [event._replace(time=event.time + differences.get(file_of(process), 0)) for event in events]
        for process, events in traces.items()
    }
    for process, events in _in_order(moved).items():
        write(folder / file_of(process), events)


def _in_order(traces: Mapping[str, list[TraceEvent]]) -> dict[str, list[TraceEvent]]:
    """The same events, each later than its cause and than the event before it: one that isn't is moved behind these."""
    numbers = {process: [event.number for event in events] for process, events in traces.items()}
    times: dict[tuple[str, int], int] = {}  # of the events that are in order
    recorded = {(process, number) for process, listed in numbers.items() for number in listed}
    ordered: dict[str, list[TraceEvent]] = {process: [] for process in traces}
    waiting: dict[tuple[str, int], list[str]] = defaultdict(list)
    ready = deque(traces)
    while ready:
        process = ready.popleft()
        done = ordered[process]
        while len(done) < len(traces[process]):
            event = traces[process][len(done)]
            cause = event.details.get("by", ""), event.details.get("number", 0)
            if cause in recorded and cause not in times:
                waiting[cause].append(process)
                break
            earliest = max(times.get(cause, -1), done[-1].time if done else -1) + 1
            done.append(event._replace(time=max(event.time, earliest)))
            this = process, numbers[process][len(done) - 1]
            times[this] = done[-1].time
            ready.extend(waiting.pop(this, ()))
    return ordered
