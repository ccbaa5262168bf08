"""Record and read traces: what each process did, when, and which earlier events may have caused it.

Theory of operation
-------------------
Each process numbers its events. Every call and reply carries a *stamp*: the sender's name and the number of the send
event. The receive event records that stamp. From these direct dependencies, `with_vector_clocks` reconstructs each
event's vector clock when the traces are read, so no message has to carry one. This *tracing clock* counts events per
process, and is unrelated to the vector clock of a write. Without --trace there are no events and no stamps.

Readers assume that a cause has an earlier time than its effect. Clocks on different hosts disagree, and their offsets
can be measured only to within the network latency. `align_clocks` therefore shifts all traces to one clock, and then
delays any event that would still precede its cause or an earlier event of its own process.

File format
-----------
Each process writes DIR/NAME.trace ("master", "server-0", "client-5"), a sequence of msgpack arrays:

    [time, number, event, details]

The time is in nanoseconds on the monotonic clock, which all processes on a host share. Event numbers start at 1 in each
process. The details are a map:

| event    | process | meaning and details                                                                        |
|----------|---------|--------------------------------------------------------------------------------------------|
| run      | master  | the run starts. version; options; scripts: file names, "standard input" or "the prompt"    |
| command  | master  | a command starts. where: "line 12"; line: 12; text: the command as a script line, or as a  |
|          |         | JSON object if a line cannot express its key or value                                      |
| group    | master  | a batch starts. commands: [[where, text], …]; lines: their line numbers                    |
| issued   | master  | timestamps: one for each put and get of the last command or batch                          |
| discarded| master  | the last batch had no effect, and its commands run again with new timestamps. first: its   |
|          |         | first timestamp; count: its size; cause: "failover", "aborted" or "failure"                |
| printed  | master  | text: the output of commands                                                               |
| error    | master  | text: the line on stderr; its parts where, line, command_name and reason; cause and node   |
|          |         | (base/formats/causes.py). The event "warning" has the same form                                 |
| killed   | master  | server: the id of a server that killServer stopped or that was found dead                  |
| switched | master  | is_paused: whether pauseGossip is in effect from now on                                    |
| stable   | master  | a stabilize has finished                                                                   |
| started  | server  | incarnation; delta: the recovered data (base/formats/delta.py); damages: any corruption found;  |
|          |         | clock: the recovered vector clock                                                          |
| linked   | server  | neighbours: the links of a server that has just started; or neighbour: one restored link,  |
|          |         | which both ends record                                                                     |
| unlinked | server  | neighbour                                                                                  |
| executed | server  | parts: [[client or nil, packed operations, packed answers], …]. An operation is [key,      |
|          |         | value or nil for a get, timestamp]. A put's answer is [*dot, past], where past is nil if   |
|          |         | it equals that of the part's previous put. A get's is the winner, [value, timestamp, dot], |
|          |         | or "ERR_KEY"; the client may reject either. clock: the vector clock afterwards             |
| learnt   | server  | an answer brought writes or changed the clock. neighbour: its sender; delta; context: the  |
|          |         | [vector, cloud] that this server had sent; carried: the sender's clock; clock: afterwards  |
| operated | client  | operations: packed [[key, value or nil for a get, timestamp], …]; outcomes: a packed list  |
|          |         | of messages.outcome_to_wire; clock: the vector clock afterwards                            |
| call     | any     | a call is sent. name: the method; within: the number of the `command`, `group` or `called` |
|          |         | event that the sender is working on, or 0 if there is none, as for background gossip       |
| called   | any     | a call is received. name; by: the sender; number: the send event                           |
| answer   | any     | a reply is sent. name: the method; within: the number of its `called` event                |
| answered | any     | a reply is received. name; by: the sender; number: the send event                          |
| delayed  | server, | a shaped link delays a message. way: "call" or "answer"; name; peer: the other process;    |
|          | client  | number: the send event; wait: nanoseconds until delivery. The caller records both ways     |
| lost     | server, | a shaped link drops a message. The details are as for delayed, but wait is the time until  |
|          | client  | it can be retransmitted                                                                    |

Keys, values and lines are bytes. Invalid UTF-8 in file names uses Python's surrogateescape. An operation is identified
by its timestamp, which is the same in every process. If a process is killed or the disk fills up (which ends that
process's trace), the last event may be incomplete and is ignored. A later process with the same name truncates it and
appends to the file.

Vector clocks of writes, servers and clients have the form of `VectorClock.to_wire`.

Servers and clients record a batch when they prepare it, so only the master's `discarded` shows that it had no effect.

Releases up to 0.13.0 record no `within`.
In releases up to 0.4.0, servers kept no siblings and checked the session guarantees: an operation has a fourth field,
what the session had seen, and the answer to a get may be "ERR_DEP".
Releases up to 0.3.0 store line numbers and causes only inside texts; control/trace_events.py reads both forms. They
record no `clock`, and only the dot of a put; tools/report/executed.py rebuilds the clocks that their writes had.
In older formats, a client records `undone` when its share of a batch is rolled back, and both ends record every link,
even when a server starts. The oldest format stores the whole vector clock, {process name: event number, …}, in place of
the number; `read` extracts the process's own entry.
"""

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
_thread = threading.local()
"""Its attribute `within` is the number of the event that this thread is working on."""

LARGE_BYTES = 1 << 20
"""The packer is replaced after an event of this size, because it never shrinks its buffer."""

BATCH_CALLS = ("prepare_batch", "execute_group")
OPERATION_CALLS = ("put", "get", "execute", *BATCH_CALLS)
"""The calls that carry puts and gets. Up to 0.6.0, they were `execute` and `execute_group`."""

Stamp = tuple[str, int]
"""The sender of a message ("" if it is not traced) and the number of its send event."""


class TraceEvent(NamedTuple):
    """One event, as it is read from a file."""

    time: int
    number: int
    name: str
    details: dict[str, Any]


Traces = Mapping[str, Iterable[TraceEvent]]
"""The events of each process, by process name."""


def enable(folder: Path) -> None:
    """Enable tracing into *folder*, creating it if necessary. Raises OSError.

    Processes forked from now on are traced once they call `begin`.
    """
    global on, _folder
    folder.mkdir(parents=True, exist_ok=True)
    _folder, on = folder, True


def disable() -> None:
    """Stop tracing and reset the state for another run."""
    global on, failure, _file
    on, failure = False, ""
    if _file >= 0:
        os.close(_file)
        _file = -1


def folder() -> Path | None:
    """Return the trace directory, or None if tracing is off."""
    return _folder if on else None


def file_of(process: str) -> str:
    """Return the file name of a process's trace."""
    return f"{process.replace(' ', '-')}.trace"


def process_of(path: Path) -> str:
    """Return the name of the process that wrote a trace file."""
    return path.stem.replace("-", " ")


def files_in(folder: Path) -> list[Path]:
    """List the files in *folder* that are named like our traces. Other programs use the suffix too."""
    return sorted(path for path in folder.glob("*.trace") if PROCESS.fullmatch(path.stem))


def clear() -> None:
    """Remove an earlier run's traces from the directory, if tracing is on. Raises OSError."""
    if on:
        for path in files_in(_folder):
            path.unlink()


def begin(process: str) -> None:
    """Open this process's trace under a name such as "server 0", if tracing is on. Raises OSError."""
    global _process, _file, _number, _packer
    if not on:
        return
    path = _folder / file_of(process)
    _process, _number, _packer = process, 0, _new_packer()
    if path.exists():  # an earlier process had the same name
        valid_size = 0
        for earlier, end in read_from(path):
            _number, valid_size = earlier.number, end
        os.truncate(path, valid_size)
    _file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)


def event(name: str, /, **details: Any) -> None:
    """Record an event, if this process is traced. Does not raise: after a failed write, the trace ends."""
    if on:
        with _lock:
            _write(name, details)


def _write(name: str, details: dict[str, Any]) -> None:
    global _file, _number, _packer, failure
    if _file < 0:  # this process is not traced, or its trace has ended
        return
    _number += 1
    if name in ("command", "group", "called"):
        _thread.within = _number
    packed = _packer.pack((time.monotonic_ns(), _number, name, details))
    if len(packed) > LARGE_BYTES:
        _packer = _new_packer()
    try:
        if os.write(_file, packed) < len(packed):
            failure = "no space left"
    except OSError as error:
        failure = str(error.strerror)
    if failure:  # the run continues, but nothing may follow an incomplete event
        os.close(_file)
        _file = -1


def _new_packer() -> msgpack.Packer:
    return msgpack.Packer(unicode_errors="surrogateescape")


def stamp(name: str, message: str) -> Stamp:
    """Record sending a call or reply of the method *message* as the event *name*, and return its stamp."""
    with _lock:
        _write(name, {"name": message, "within": getattr(_thread, "within", 0)})
        return _process, _number


def end_command() -> None:
    """Stop attributing this thread's calls to the last command or batch."""
    _thread.within = 0


def called(name: str, message: str, stamp: Stamp) -> None:
    """Record receiving a call or reply of the method *message* as the event *name*."""
    sender, number = stamp
    event(name, name=message, by=sender, number=number)


def read(path: Path) -> Iterator[TraceEvent]:
    """Iterate over the events in a file. Raises OSError, or ValueError or TypeError if it is not a trace."""
    return (event for event, _ in read_from(path))


def write(path: Path, events: Iterable[TraceEvent]) -> None:
    """Atomically replace a trace with *events*. Raises OSError."""
    part = path.with_suffix(".part")
    packer = _new_packer()
    with part.open("wb") as file:
        for event in events:
            file.write(packer.pack(event))
    part.rename(path)


def read_from(path: Path, position: int = 0) -> Iterator[tuple[TraceEvent, int]]:
    """Yield the events from byte offset *position* on, each with its end offset. Raises the same errors as `read`."""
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
    """The traces are missing or unreadable."""


def read_run(folder: Path) -> dict[str, list[TraceEvent]]:
    """Read the events of each process. Raises TraceError."""
    return {name: list(events) for name, events in stream_run(folder).items()}


def stream_run(folder: Path) -> dict[str, Iterator[TraceEvent]]:
    """Return a lazy iterator over each process's events. Raises TraceError, also during iteration."""
    try:
        os.scandir(folder).close()
    except OSError as error:
        reason = error.strerror if isinstance(error, PermissionError) else "no such folder"
        raise TraceError(f"{folder}: {reason}") from error
    traces: dict[str, Iterator[TraceEvent]] = {}
    is_empty = True
    for path in files_in(folder):
        events = _events(path)
        first = list(islice(events, 1))
        is_empty = is_empty and not first
        traces[process_of(path)] = chain(first, events)
    if is_empty:
        raise TraceError(f"{folder}: no traces found; run a script with --trace {folder} first")
    return traces


def _events(path: Path) -> Iterator[TraceEvent]:
    try:
        yield from read(path)
    except OSError as error:
        raise TraceError(f"{path}: {error.strerror}") from error
    except (MemoryError, msgpack.BufferFull) as error:
        raise TraceError(f"{path}: an event is too large to read; the file may be corrupt") from error
    except msgpack.StackError as error:
        raise TraceError(f"{path}: this is not a trace: an event is nested too deeply") from error
    except (ValueError, TypeError) as error:  # msgpack.FormatError has no text
        raise TraceError(f"{path}: this is not a trace: {str(error) or 'it is not valid msgpack'}") from error


def with_vector_clocks(traces: Traces) -> Iterator[tuple[str, TraceEvent, dict[str, int]]]:
    """Yield (process, event, changed entries of its tracing clock) for all events in chronological order.

    An event's clock holds, for each process, the number of its last event that happened before this one. It is the
    merge of the clock of the previous event in the same process and, for a received message, the clock of the send
    event. Comparing two clocks shows whether one event may have caused the other.
    """
    clocks: dict[str, dict[str, int]] = {process: {} for process in traces}
    in_flight: dict[tuple[str, int], dict[str, int]] = {}  # stamp -> the clock of the event in which it was sent
    streams = [zip(repeat(process), events) for process, events in traces.items()]
    for process, event in heapq.merge(*streams, key=lambda entry: entry[1].time):  # streams, to save memory
        clock, new = clocks[process], {process: event.number}
        if event.name in ("called", "answered"):
            stamp = event.details["by"], event.details["number"]
            for other, number in in_flight.pop(stamp, dict([stamp])).items():
                if other != process and number > clock.get(other, 0):
                    new[other] = number
        clock |= new
        if event.name in ("call", "answer"):
            in_flight[process, event.number] = dict(clock)
        yield process, event, new


def count_batches(trace: Path) -> int:
    """Count the batches that the master has started."""
    return sum(event.name == "group" for event in read(trace / "master.trace"))


def count_aborted_batches(trace: Path) -> int:
    """Count the batches that were discarded because a server aborted them or a process failed."""
    events = read(trace / "master.trace")
    return sum(event.name == "discarded" and event.details["cause"] != "failover" for event in events)


# -- traces from several machines --------------------------------------------------------------------------


def align_clocks(folder: Path, offsets: Mapping[str, int]) -> None:
    """Convert the traces in *folder*, which come from several hosts, to one clock. Raises OSError.

    *offsets* maps a file name to the nanoseconds to add to its times (default: 0).
    """
    if not any(offsets.values()):
        return
    traces = {process_of(path): list(read(path)) for path in files_in(folder)}
    moved = {
        process: [event._replace(time=event.time + offsets.get(file_of(process), 0)) for event in events]
        for process, events in traces.items()
    }
    for process, events in _enforce_causality(moved).items():
        write(folder / file_of(process), events)


def _enforce_causality(traces: Mapping[str, list[TraceEvent]]) -> dict[str, list[TraceEvent]]:
    """Delay events as needed, so that each follows its cause and the previous event of its process."""
    times: dict[tuple[str, int], int] = {}  # stamp -> final time, for events already placed
    recorded = {(process, event.number) for process, events in traces.items() for event in events}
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
            this = process, event.number
            times[this] = done[-1].time
            ready.extend(waiting.pop(this, ()))
    return ordered
