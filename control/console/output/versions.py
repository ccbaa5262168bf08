"""The command `versions`: the vector clock of a server or client, and the versions that it holds or remembers."""

from collections.abc import Iterable, Iterator
from itertools import chain, groupby
from typing import Any, NamedTuple

from base.formats.messages import BriefWrite, ServerChanges, SessionState, shown_once
from base.system.text import to_text
from control.cluster import Cluster
from control.language.grammar import Inspection
from control.why.explain import format_key, format_value, format_whole_value
from vector_clock import Replica, VectorClock, Version, clock_of

RESTART_MARKS = ("", "′", "″", "‴")


class NodeVersions(NamedTuple):
    """The answer to `versions`."""

    node_id: int
    key: bytes | None
    state: ServerChanges | SessionState
    started: list[Replica]
    """The incarnations that have started in this run."""

    def to_json(self) -> dict[str, Any]:
        """Return the fields `clock` and `versions`."""
        state = self.state
        if isinstance(state, SessionState):
            versions = [version_to_json(*item) for item in sorted(state.versions.items())]
        else:
            versions = [
                version_to_json(one.key, one.version) | {"value": to_text(one.value)} for one in _siblings(state)
            ]
        return {"clock": clock_to_json(state.clock), "versions": versions}

    def chunks(self, with_timestamps: bool) -> Iterator[str]:
        """Return the text, which is formatted lazily. A chunk is a line, or part of one with a whole value."""
        node_id, key, state, started = self
        notation = _Notation([*started, *(dot.replica for dot in state.clock.entries)], with_timestamps)
        of_key = "" if key is None else f" for {format_key(key)}"
        chunks: Iterator[str]
        if isinstance(state, SessionState):
            chunks = (f"{format_key(one)}: {notation.version(seen)}\n" for one, seen in sorted(state.versions.items()))
            kind, nothing = "client", f"(it remembers no version{of_key})\n"
        else:
            chunks = _server_chunks(state, notation, with_whole_values=key is not None)
            kind, nothing = "server", f"(it holds no value{of_key})\n"
        return chain([f"{kind} {node_id} has the clock {notation.clock(state.clock)}\n", next(chunks, nothing)], chunks)

    def printed(self) -> list[bytes]:
        """Return what a script prints. That has no timestamps, since they differ between any two runs."""
        return [chunk.encode() for chunk in self.chunks(with_timestamps=False)]


def ask_versions(cluster: Cluster, request: Inspection) -> NodeVersions:
    """Ask a server or client for its versions, of one key or of all. Raises CommandError."""
    (node_id,), key = request.ids, request.key
    return NodeVersions(node_id, key, cluster.inspector.versions(node_id, key), cluster.launcher.started)


def version_to_json(key: bytes, version: Version) -> dict[str, Any]:
    """Return the key, the timestamp and the vector clock of a write."""
    return {"key": to_text(key), "timestamp": version.timestamp, "clock": clock_to_json(clock_of(version))}


def clock_to_json(clock: VectorClock) -> list[list[int]]:
    """Return [server, incarnation, counter] for each entry of a clock."""
    return [[*replica, counter] for replica, counter in clock.entries]


def _siblings(found: ServerChanges) -> list[BriefWrite]:
    """Return a server's siblings sorted by key, each key's winner first."""
    return sorted(shown_once(found.siblings), key=lambda write: write.key)


# -- text --------------------------------------------------------------------------------------------------


def _server_chunks(found: ServerChanges, notation: _Notation, with_whole_values: bool) -> Iterator[str]:
    def line(label: str, write: BriefWrite) -> Iterable[str]:
        end = f"  {notation.version(write.version)}\n"
        if with_whole_values:
            return chain([label], format_whole_value(write.value), [end])
        return [f"{label}{format_value(write.value)}{end}"]

    for key, (winner, *losers) in groupby(_siblings(found), lambda write: write.key):
        if losers:
            yield f"{format_key(key)}: a conflict of {len(losers) + 1} siblings\n"
            yield from line("  wins   ", winner)
            for loser in losers:
                yield from line("  loses  ", loser)
        else:
            yield from line(f"{format_key(key)}: ", winner)


class _Notation:
    """Writes clocks as {S0: 2, S1: 1, S1′: 3}, with the marks for restarts that play uses."""

    def __init__(self, replicas: Iterable[Replica], with_timestamps: bool) -> None:
        """Prepare for clocks whose entries all belong to these *replicas*."""
        self._with_timestamps = with_timestamps
        self._names: dict[Replica, str] = {}
        for server, incarnations in groupby(sorted({*replicas}), lambda replica: replica.server):
            for restarts, replica in enumerate(incarnations):
                mark = RESTART_MARKS[restarts] if restarts < len(RESTART_MARKS) else f"({restarts})"
                self._names[replica] = f"S{server}{mark}"

    def clock(self, clock: VectorClock) -> str:
        return "{" + ", ".join(f"{self._names[replica]}: {counter}" for replica, counter in clock.entries) + "}"

    def version(self, version: Version) -> str:
        clock = self.clock(clock_of(version))
        return f"{clock}  timestamp {version.timestamp}" if self._with_timestamps else clock
