"""The output of `--json`: JSON Lines on stdout, as described in docs/json.md.

Each input line gets exactly one reply, in order, when it has finished. Deaths and warnings are separate objects that
are written immediately, before the reply to the command that noticed them. Field names and the encoding of bytes match
the history format (control/history.py).
"""

import json
import time
from typing import Any, assert_never

from base.diagnostics import tracing
from base.formats.commands import Command
from base.formats.messages import (
    CommandOutcome,
    Done,
    Missing,
    NoValue,
    PrintedStore,
    StaleAnswers,
    Store,
    Stored,
    Value,
)
from base.system.text import from_text, to_text
from control.cluster import Cluster
from control.console.output.snapshots import SnapshotTracker
from control.console.output.status import count_missing
from control.console.output.streams import OutputClosedError, write_to_stream
from control.console.output.text_output import TrackedOutput
from control.console.output.versions import ask_versions
from control.language.grammar import QUERIES, Inspection, UncertainPutError, data_field_names
from control.language.script_reader import ScriptStep
from control.membership import Overview
from control.why.tracker import SessionTracker

FORMAT = 1
"""The version of this format, in the first object of each run."""


class JsonOutput(TrackedOutput):
    """Writes one JSON object for each line and each event."""

    def __init__(self, tracker: SessionTracker) -> None:
        super().__init__(tracker)
        self._lines: list[str] = []
        self._file: str | None = None
        self._start = self._step_start = time.monotonic_ns()
        self._snapshots = SnapshotTracker(self._start, lambda overview: _status(overview, with_lacks=False))

    def begin_run(self, header: dict[str, str]) -> None:
        self._add({"type": "run", "json": FORMAT, **header})
        self._write()

    def begin_file(self, name: str | None) -> None:
        self._file = name

    def end_file(self) -> None:
        self._step = None

    def begin_step(self, step: ScriptStep) -> None:
        self._step_start = time.monotonic_ns()
        super().begin_step(step)
        if step.inspection and step.inspection.name not in QUERIES:  # their replies and events name no line
            self._step = None

    # -- replies -------------------------------------------------------------------------------------------

    def answer(self, step: ScriptStep, command: Command, outcome: CommandOutcome) -> None:
        super().answer(step, command, outcome)
        self._snapshots.note(command, outcome)
        fields, now = self._reply_fields(step, "ok"), time.monotonic_ns()
        match outcome:
            case Stored(server, timestamp):
                fields |= {"server": server, "timestamp": timestamp}
            case Value(value, server, timestamp):
                fields |= {"value": to_text(value), "server": server, "timestamp": timestamp}
            case NoValue(server):
                fields |= {"answer": Missing.KEY.value, "server": server}
            case StaleAnswers():
                fields |= {"answer": Missing.DEPENDENCY.value, "why": self.tracker.why(command, step.where)}
            case Store():
                fields |= _store(outcome)
            case PrintedStore() | Done():
                pass
            case _:
                assert_never(outcome)
        self._add_timed(fields, now)

    def inspect(self, step: ScriptStep, inspection: Inspection, cluster: Cluster) -> None:
        try:
            self._answer_inspection(step, inspection, cluster)
        except Exception:
            self._step = step  # the error is the reply; without a line, it would concern the whole run
            raise

    def _answer_inspection(self, step: ScriptStep, inspection: Inspection, cluster: Cluster) -> None:
        match inspection.name:
            case "status":
                self._reply(step, {"status": _status(cluster.inspector.status())})
            case "versions":
                found = ask_versions(cluster, inspection)
                self._reply(step, found.to_json())
                if inspection.is_line and tracing.on:  # a trace has what a plain script would print
                    self.append(found.printed())
            case "printStore":
                store = cluster.execute(Command("printStore", inspection.ids))
                assert isinstance(store, Store)
                self._reply(step, _store(store))
            case "snapshot":
                self._snapshot(cluster, *inspection.ids)
            case "pauseGossip" | "resumeGossip" | "replayGossip" | "repeatPull":
                self._control_gossip(cluster, inspection)
            case _:
                assert_never(inspection.name)

    def _reply(self, step: ScriptStep, fields: dict[str, Any]) -> None:
        self._add_timed(self._reply_fields(step, "ok") | fields)

    def _snapshot(self, cluster: Cluster, since: int) -> None:
        fields: dict[str, Any] = {"type": "snapshot", "number": self._snapshots.number + 1}
        if why := self._explain_answer():
            fields["why"] = why
        fields |= self._snapshots.take(cluster, since)
        for store in fields.get("stores", ()) if cluster.inspector.gossiped_until() else ():
            for key, _, timestamp, _ in store["entries"]:
                self.tracker.shown(store["id"], from_text(key), timestamp)
        self._add_timed(fields)

    def _control_gossip(self, cluster: Cluster, request: Inspection) -> None:
        self._snapshots.note_failure()  # gossip may have changed any store since the last snapshot
        if request.name == "resumeGossip":
            cluster.resume_gossip()
        elif request.name == "repeatPull":
            cluster.repeat_pull(*request.ids)
        else:
            cluster.pause_gossip("paused" if request.name == "pauseGossip" else "replayed")
        self._add_timed({"type": "gossip", "paused": cluster.gossip != "running"})

    def skip(self, step: ScriptStep) -> None:
        self._add_timed(self._reply_fields(step, "skipped"))

    def fail(self, text: str, message: str, uncertain: Exception | None = None) -> None:
        self._track_failure(uncertain)
        self._snapshots.note_failure()
        fields = self._reply_fields(self._step, "error" if uncertain is None else "uncertain")
        if isinstance(uncertain, UncertainPutError):
            fields["timestamp"] = uncertain.timestamp
        self._add_timed({**fields, "error": text})

    # -- events --------------------------------------------------------------------------------------------

    def died(self, node_id: int, text: str, message: str) -> None:
        self.tracker.died(node_id)
        self._event({"type": "died", **self._location(), "ids": [node_id], "error": text})

    def warn(self, text: str, message: str) -> None:
        try:
            self._event({"type": "warning", **self._location(), "error": text})
        except OutputClosedError:  # a warning may come during clean-up, which must finish
            super().warn(text, message)

    def _event(self, fields: dict[str, Any]) -> None:
        self._add({**fields, "time": time.monotonic_ns() - self._start})
        self._write()

    # -- objects -------------------------------------------------------------------------------------------

    def _location(self) -> dict[str, Any]:
        """Return the fields that identify the current line."""
        location: dict[str, Any] = {"line": self._step.number} if self._step else {}
        return location if self._file is None else {**location, "file": self._file}

    def _reply_fields(self, step: ScriptStep | None, kind: str) -> dict[str, Any]:
        """Make *step* the current step, and return the fields that describe it."""
        self._step = step
        fields = {"type": kind, **self._location()}
        if step is None:
            return fields
        fields["text"] = to_text(step.text)
        if step.inspection is not None:
            fields |= {"f": step.inspection.name, "ids": list(step.inspection.ids)}
            if step.inspection.key is not None:
                fields["key"] = to_text(step.inspection.key)
        elif step.command is not None:
            fields |= {"f": step.command.name, "ids": list(step.command.ids)}
            for name in data_field_names(step.command.name)[:1]:  # a put's value is not repeated
                fields[name] = to_text(step.command.key)
        return fields

    def _add_timed(self, fields: dict[str, Any], now: int | None = None) -> None:
        now = now or time.monotonic_ns()
        self._add({**fields, "time": now - self._start, "took": now - self._step_start})

    def _add(self, fields: dict[str, Any]) -> None:
        self._lines.append(json.dumps(fields) + "\n")

    def flush(self) -> None:
        self._take_printed()
        self._write()

    def _write(self) -> None:
        if self._lines:
            data, self._lines = "".join(self._lines).encode("ascii"), []
            write_to_stream(1, data)


def _store(store: Store) -> dict[str, Any]:
    entries = [[to_text(key), to_text(value)] for key, value, _ in store.entries]
    return {"store": entries, "server": store.server, "timestamps": [timestamp for _, _, timestamp in store.entries]}


def _status(overview: Overview, with_lacks: bool = True) -> dict[str, Any]:
    partitions = overview.partitions()
    partition_of = {node_id: partition for partition in partitions for node_id in partition}
    servers: list[dict[str, Any]] = []
    for node_id, pid in sorted(overview.servers.items()):
        if pid is None:
            servers.append({"id": node_id, "state": "killed"})
            continue
        lacks = count_missing(overview, node_id, partition_of[node_id]) if with_lacks else None
        servers.append(
            {
                "id": node_id,
                "state": "up",
                "pid": pid,
                **_host(overview, node_id),
                "links": sorted(overview.links[node_id]),
                **({"lacks": lacks and lacks._asdict()} if with_lacks else {}),
            }
        )
    clients = [
        {
            "id": node_id,
            "state": "died" if client.pid is None else "up",
            **({} if client.pid is None else {"pid": client.pid, **_host(overview, node_id)}),
            "connections": list(client.connections),
        }
        for node_id, client in sorted(overview.clients.items())
    ]
    fields: dict[str, Any] = {"servers": servers, "partitions": partitions, "clients": clients}
    if overview.default_shape:
        fields["shape"] = overview.default_shape
    if overview.shapes:
        fields["shapes"] = [{"ids": list(ends), "shape": shape} for ends, shape in overview.shapes.items()]
    return fields


def _host(overview: Overview, node_id: int) -> dict[str, str]:
    """Return the `host` field of a process, if the run uses several machines."""
    return {"host": overview.hosts[node_id]} if node_id in overview.hosts else {}
