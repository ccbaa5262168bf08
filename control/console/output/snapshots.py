"""The `snapshot` command: what has changed in the cluster since the previous snapshot (docs/json.md).

The cost of a snapshot depends on how much has changed, not on the size of the stores:

- The master sends each server the context that it reported last time, and gets only the keys that have changed.
- With gossip off, a put changes only the server that accepted it, so the other servers are not queried.
- A client is asked only about the keys that it has used.

Exchanges and lost messages are read from the trace files.
"""

import codecs
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any

from base.diagnostics import tracing
from base.formats.commands import Command
from base.formats.delta import unpack_delta
from base.formats.messages import EMPTY_CONTEXT, BriefWrite, CommandOutcome, Stored, shown_once, unpack_context
from control.cluster import Cluster
from control.console.output.versions import clock_to_json, version_to_json
from control.membership import Overview
from vector_clock import VectorClock

MAX_VALUE_BYTES = 100
"""Longer values are truncated."""

Json = dict[str, Any]


@dataclass
class _Baseline:
    """What earlier snapshots have reported, and where it may be out of date."""

    status: Json | None = None
    pids: dict[int, int] = field(default_factory=dict)
    """The process of each server and client. A new process is reported in full."""
    contexts: dict[int, bytes] = field(default_factory=dict)
    clocks: dict[int, VectorClock] = field(default_factory=dict)
    """The vector clock of each server and client."""
    trace_offsets: dict[str, int] = field(default_factory=dict)
    dirty_servers: set[int] = field(default_factory=set)
    dirty_keys: dict[int, set[bytes]] = field(default_factory=lambda: defaultdict(set))
    """The keys that each client has written or asked for."""
    may_have_replicated: bool = True


class SnapshotTracker:
    """Takes the snapshots of one run."""

    def __init__(self, start: int, describe: Callable[[Overview], Json]) -> None:
        """Track a run that began at *start*, in monotonic nanoseconds. *describe* returns the `status` field."""
        self.number = 0
        """The number of the latest snapshot."""
        self._start = start
        self._describe = describe
        self._baseline: _Baseline | None = None

    def note(self, command: Command, outcome: CommandOutcome) -> None:
        """Record what a successful command may have changed."""
        if self._baseline is None:
            return
        match command.name:
            case "put" | "get":  # any reply may change the client's clock
                self._baseline.dirty_keys[command.ids[0]].add(command.key)
                if isinstance(outcome, Stored):
                    self._baseline.dirty_servers.add(outcome.server)
            case "printStore" | "killServer" | "joinClient" | "breakConnection" | "createConnection":
                pass  # they change no store, and every snapshot compares the status
            case _:
                self._baseline.may_have_replicated = True

    def note_failure(self) -> None:
        """Record a failed command. An uncertain put or an interrupted stabilize may have changed any store."""
        if self._baseline is not None:
            self._baseline.may_have_replicated = True

    def take(self, cluster: Cluster, since: int) -> Json:
        """Return the changes since snapshot *since* if that is the latest one, and otherwise the whole state."""
        baseline = self._baseline if self._baseline and since == self.number else _Baseline()
        self.number += 1
        self._baseline = None  # if this snapshot fails, the next one is complete
        cluster.supervisor.report_deaths_promptly()
        overview = cluster.members.overview()
        may_have_replicated = baseline.may_have_replicated or cluster.gossips
        if may_have_replicated:
            baseline.dirty_servers.update(overview.servers)
        reported = dict(baseline.clocks)
        fields = {**_stores(cluster, overview, baseline), "sessions": _sessions(cluster, overview, baseline)}
        fields["node_clocks"] = [
            {"id": node_id, "clock": clock_to_json(clock)}
            for node_id, clock in sorted(baseline.clocks.items())
            if clock != reported.get(node_id)
        ]
        if may_have_replicated or overview.shapes:
            fields |= self._messages(overview, baseline)
        status = self._describe(cluster.members.overview())
        if status != baseline.status:
            fields = {"status": status, **fields}
        baseline.status, baseline.may_have_replicated = status, False
        self._baseline = baseline
        return {name: value for name, value in fields.items() if value}

    def _messages(self, overview: Overview, baseline: _Baseline) -> Json:
        """Return the fields `told`, `exchanges`, `empty_exchanges` and `lost`."""
        told, exchanges, empty, lost = [], [], [], []
        for node_id, event in sorted(_new_events(overview, baseline), key=lambda pair: pair[1].time):
            time, details = max(0, event.time - self._start), event.details
            if event.name == "learnt":
                writes = unpack_delta(details["delta"], from_disk=True).writes
                hop = {"time": time, "from": details["neighbour"], "to": node_id}
                exchange = hop | {
                    "vector": details["context"][0],
                    "versions": [version_to_json(write.key, write.version) for write in writes],
                    "clock": clock_to_json(VectorClock.from_wire(details["carried"])),
                    "merged": clock_to_json(VectorClock.from_wire(details["clock"])),
                }
                if writes:
                    told.append({**hop, "keys": [_decode(write.key) for write in writes]})
                    exchanges.append(exchange)
                else:
                    empty.append(exchange)
            else:
                peer_id = int(details["peer"].removeprefix("server "))
                sender, receiver = (node_id, peer_id) if details["way"] == "call" else (peer_id, node_id)
                lost.append({"time": time, "from": sender, "to": receiver})
        return {"told": told, "exchanges": exchanges, "empty_exchanges": empty, "lost": lost}


def _stores(cluster: Cluster, overview: Overview, baseline: _Baseline) -> Json:
    """Return the fields `stores`, `clocks` and `siblings`. A server that does not answer stays dirty."""
    pids = {server_id: pid for server_id in baseline.dirty_servers if (pid := overview.servers[server_id])}
    new = {server_id for server_id, pid in pids.items() if baseline.pids.get(server_id) != pid}
    known = {server_id: EMPTY_CONTEXT if server_id in new else baseline.contexts[server_id] for server_id in pids}
    stores, clocks, siblings = [], [], []
    for server_id, (context, clock, writes) in sorted(cluster.inspector.changes_since(known, MAX_VALUE_BYTES).items()):
        baseline.pids[server_id], baseline.contexts[server_id] = pids[server_id], context
        baseline.clocks[server_id] = clock
        baseline.dirty_servers.remove(server_id)
        by_key = [list(group) for _, group in groupby(writes, lambda write: write.key)]
        reported = unpack_context(known[server_id])
        winners = [winner for winner, *_ in by_key if not reported.covers(winner.version.dot)]
        winners.sort(key=lambda winner: winner.version.dot)
        if winners or server_id in new:
            entries = [[_decode(one.key), _value(one), one.version.timestamp, one.size] for one in winners]
            stores.append({"id": server_id, **({"whole": True} if server_id in new else {}), "entries": entries})
            clocks.append({"id": server_id, "versions": [version_to_json(one.key, one.version) for one in winners]})
        if conflicting := [write for group in by_key if len(group) > 1 for write in shown_once(group)]:
            versions = [
                version_to_json(one.key, one.version) | {"value": _value(one), "size": one.size} for one in conflicting
            ]
            siblings.append({"id": server_id, "versions": versions})
    return {"stores": stores, "clocks": clocks, "siblings": siblings}


def _value(write: BriefWrite) -> str:
    return _decode(write.value, is_truncated=len(write.value) < write.size)


def _sessions(cluster: Cluster, overview: Overview, baseline: _Baseline) -> list[Json]:
    """Return the field `sessions`. A client that does not answer stays dirty."""
    pids = {client_id: client.pid for client_id, client in overview.clients.items() if client.pid}
    new = {client_id for client_id, pid in pids.items() if baseline.pids.get(client_id) != pid}
    used = {client_id: tuple(sorted(keys)) for client_id, keys in baseline.dirty_keys.items()}
    sessions = []
    for client_id, (clock, seen) in sorted(cluster.inspector.sessions({**used, **dict.fromkeys(new)}).items()):
        baseline.pids[client_id], baseline.clocks[client_id] = pids[client_id], clock
        baseline.dirty_keys.pop(client_id, None)
        if seen or client_id in new:
            entries = clock_to_json(clock)
            versions = [
                {"key": _decode(key), "timestamp": one.timestamp, "clock": entries} for key, one in seen.items()
            ]
            sessions.append({"id": client_id, **({"whole": True} if client_id in new else {}), "versions": versions})
    return sessions


def _new_events(overview: Overview, baseline: _Baseline) -> Iterator[tuple[int, tracing.TraceEvent]]:
    """Yield the unread `learnt` and `lost` events with the id of their process, if the traces are on this machine."""
    folder = tracing.folder()
    if folder is None:
        return
    for node_id in (*overview.servers, *overview.clients):
        name = tracing.file_of(f"{'server' if node_id in overview.servers else 'client'} {node_id}")
        if (folder / name).exists():
            for event, end in tracing.read_from(folder / name, baseline.trace_offsets.get(name, 0)):
                baseline.trace_offsets[name] = end
                if event.name in ("learnt", "lost"):
                    yield node_id, event


def _decode(data: bytes, is_truncated: bool = False) -> str:
    """Decode UTF-8, with a lone surrogate for each invalid byte. Drop a character that truncation has split."""
    return codecs.getincrementaldecoder("utf-8")("surrogateescape").decode(data, final=not is_truncated)
