"""What a run tells of its commands to a program: JSON Lines on stdout, one object for each line of the script.

May live here: how that is spelled (docs/json.md has each field); what has changed since the last `snapshot`. May not:
when it is told (master.py), and why a get is ERR_DEP (control/explain.py). Fields that the history has as well
(control/history.py) have its names, and bytes are spelled as there.

Each line that comes in gets exactly one object, in the order of the lines, when it is done: so a program that sends a
line and reads until an object with its number knows all that there is to know. What happens by itself is an object of
its own, written at once, before that of the command that has noticed it.
"""

from __future__ import annotations

import codecs
import json
import time
from typing import Any

from console.snapshots import MOVING, Snapshots
from console.text_output import TrackedOutput, write_all
from control.cluster import Cluster
from control.explain import SessionTracker
from control.grammar import UncertainPutError
from control.membership import Overview
from control.script_reader import Step
from formats.messages import Command, Missing, NoValue, Outcome, Store, Stored, Unsatisfied, Value

_DECODER = codecs.getincrementaldecoder("utf-8")

FORMAT = 1
"""The version of this format, in the first object of each run."""


class JsonOutput(TrackedOutput):
    """Writes one JSON object for each line and each event."""

    def __init__(self, witness: SessionTracker) -> None:
        super().__init__(witness)
        self._lines: list[str] = []
        self._file: str | None = None
        self._start = self._since = time.monotonic_ns()
        self._writers: set[int] | None = None
        """The servers that have taken puts since the last snapshot; None if a command may have changed any store."""
        self._number = 0
        """How many snapshots there have been."""
        self._known: int | None = None
        """The snapshot whose changes are known to whom the output is for: the last one, if nothing went wrong."""
        self._snapshots = Snapshots()
        self._shown: dict[str, Any] | None = None
        """The status in the last snapshot that had one."""

    # -- what is under way ---------------------------------------------------------------------------------

    def begin_run(self, **facts: Any) -> None:
        """The run has begun; *facts* stand in its first object."""
        self._add({"type": "run", "json": FORMAT, **facts})
        self._write()

    def begin_file(self, name: str | None) -> None:
        """Steps are of this file from now on; None for standard input."""
        self._file, self._step = name, None

    def under_way(self, step: Step, begins: bool) -> None:
        self._step = step if step.number else None  # a snapshot is no line
        if step.command is not None and step.command.name in MOVING:
            self._writers = None
        if begins:
            self._since = time.monotonic_ns()

    def may_batch(self, client: int, key: bytes, value: bytes | None) -> bool:
        """A get that may be ERR_DEP is under way alone, so that its reasons can be found."""
        return value is not None or self.witness.is_sure(client, key)

    # -- what has come of it -------------------------------------------------------------------------------

    def answer(self, step: Step, command: Command, outcome: Outcome) -> None:
        super().answer(step, command, outcome)
        found, now = self._about(step, "ok"), time.monotonic_ns()
        match outcome:
            case Stored(server, timestamp):
                if self._writers is not None:
                    self._writers.add(server)
                found |= {"server": server, "timestamp": timestamp}
            case Value(value, server, timestamp):
                found |= {"value": _text(value), "server": server, "timestamp": timestamp}
            case NoValue(server):
                found |= {"answer": Missing.KEY.value, "server": server}
            case Unsatisfied():
                found |= {"answer": Missing.DEPENDENCY.value, "why": self.witness.why(command)}
            case Store(server, entries):
                found |= {
                    "store": [[_text(key), _text(value)] for key, value, _ in entries],
                    "server": server,
                    "timestamps": [timestamp for _, _, timestamp in entries],
                }
        self._add_timed(found, now)

    def status(self, step: Step, overview: Overview) -> None:
        """What there is, for the command `status`."""
        self._add_timed({**self._about(step, "ok"), "status": _status(overview)})

    def snapshot(self, cluster: Cluster, since: int) -> None:
        """What has changed since the last snapshot, if that has the number *since*, or else all there is."""
        if since != self._known:
            self._snapshots, self._shown, self._writers = Snapshots(), None, None
        self._number, self._known = self._number + 1, None
        found: dict[str, Any] = {"type": "snapshot", "number": self._number}
        try:
            found |= self._changes(cluster)
            self._known = self._number
        finally:  # whoever has asked gets an answer, whatever goes wrong
            self._add_timed(found)

    def _changes(self, cluster: Cluster) -> dict[str, Any]:
        change = self._snapshots.take(cluster, self._writers)
        self._writers = set()
        found: dict[str, Any] = {}
        status = _status(cluster.overview(), with_lacks=False)
        if status != self._shown:
            found["status"] = self._shown = status
        if change.stores:
            found["stores"] = [_news(ident, *news) for ident, news in change.stores.items()]
        if change.told:
            found["told"] = [
                {"time": max(0, at - self._start), "from": source, "to": target, "keys": list(map(_text, keys))}
                for at, source, target, keys in change.told
            ]
        return found

    def skip(self, step: Step) -> None:
        """The line is empty, or a comment."""
        self._add_timed(self._about(step, "skipped"))

    def fail(self, text: str, placed: str, uncertain: Exception | None = None) -> None:
        self.note_failure(uncertain)
        if uncertain is not None:
            self._writers = None
        found = self._about(self._step, "error" if uncertain is None else "uncertain")
        if isinstance(uncertain, UncertainPutError):
            found["timestamp"] = uncertain.timestamp
        self._add_timed({**found, "error": text})

    # -- what happens by itself ----------------------------------------------------------------------------

    def died(self, ident: int, text: str, placed: str) -> None:
        self.witness.died(ident)
        self._event({"type": "died", **self._place(), "ids": [ident], "error": text})

    def warn(self, text: str, placed: str) -> None:
        self._event({"type": "warning", **self._place(), "error": text})

    def _event(self, found: dict[str, Any]) -> None:
        self._add({**found, "time": time.monotonic_ns() - self._start})
        self._write()

    # -- objects -------------------------------------------------------------------------------------------

    def _place(self) -> dict[str, Any]:
        """Which line is under way."""
        place: dict[str, Any] = {"line": self._step.number} if self._step else {}
        return place if self._file is None else {**place, "file": self._file}

    def _about(self, step: Step | None, kind: str) -> dict[str, Any]:
        """What a line said, and what kind of object this is."""
        self._step = step
        found = {"type": kind, **self._place()}
        if step is None:
            return found
        found["text"] = _text(step.text)
        if step.command is not None:
            found |= {"f": step.command.name, "ids": list(step.command.ids)}
            if step.command.key:
                found["shape" if step.command.name == "shapeConnection" else "key"] = _text(step.command.key)
        return found

    def _add_timed(self, found: dict[str, Any], now: int | None = None) -> None:
        now = now or time.monotonic_ns()
        self._add({**found, "time": now - self._start, "took": now - self._since})

    def _add(self, found: dict[str, Any]) -> None:
        self._lines.append(json.dumps(found) + "\n")

    def flush(self) -> None:
        self.trace_printed()
        self._write()

    def _write(self) -> None:
        if self._lines:
            data, self._lines = "".join(self._lines).encode("ascii"), []
            write_all(1, data)


def _text(data: bytes, is_cut: bool = False) -> str:
    """Bytes as text: each one that isn't UTF-8 becomes a lone surrogate. A cut leaves no part of a character."""
    return _DECODER("surrogateescape").decode(data) if is_cut else data.decode("utf-8", "surrogateescape")


def _news(ident: int, is_whole: bool, entries: list[Any]) -> dict[str, Any]:
    """What has come to a server's store; *is_whole*: that is all there is in it."""
    listed = [[_text(key), _text(value, len(value) < size), stamp, size] for key, value, stamp, size in entries]
    return {"id": ident, **({"whole": True} if is_whole else {}), "entries": listed}


def _status(overview: Overview, with_lacks: bool = True) -> dict[str, Any]:
    from console.status import lacking  # not at the top: few scripts ask for the status

    partitions = overview.partitions()
    part_of = {ident: part for part in partitions for ident in part}
    servers: list[dict[str, Any]] = []
    for ident, pid in sorted(overview.servers.items()):
        if pid is None:
            servers.append({"id": ident, "state": "killed"})
            continue
        lacks = lacking(overview, ident, part_of[ident]) if with_lacks else None
        servers.append(
            {
                "id": ident,
                "state": "up",
                "pid": pid,
                **_host(overview, ident),
                "links": sorted(overview.links[ident]),
                **({"lacks": lacks and lacks._asdict()} if with_lacks else {}),
            }
        )
    clients = [
        {
            "id": ident,
            "state": "died" if client.pid is None else "up",
            **({} if client.pid is None else {"pid": client.pid, **_host(overview, ident)}),
            "connections": list(client.connections),
        }
        for ident, client in sorted(overview.clients.items())
    ]
    found: dict[str, Any] = {"servers": servers, "partitions": partitions, "clients": clients}
    if overview.usual_shape:
        found["shape"] = overview.usual_shape
    if overview.shapes:
        found["shapes"] = [{"ids": list(ends), "shape": shape} for ends, shape in overview.shapes.items()]
    return found


def _host(overview: Overview, ident: int) -> dict[str, str]:
    """On which host a process is, if there are several."""
    return {"host": overview.hosts[ident]} if ident in overview.hosts else {}


#
# A snapshot costs what has changed, not what there is: each server is told what was known of it, and answers with what
# is new. Without gossip, stores change by commands only: after puts, only the servers that have taken them are asked.
