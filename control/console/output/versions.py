"""The command `versions`: the vector clock of a server or client, and the versions that it holds or remembers."""

from collections.abc import Iterable, Iterator
from itertools import chain, groupby
from typing import Any

from base.formats.limits import MAX_VALUE
from base.formats.messages import BriefWrite, ServerChanges, SessionState, shown_once
from base.system.display import SHOWN_BYTES
from base.system.text import to_text
from control.cluster import Cluster
from control.why.explain import format_key, format_value
from vector_clock import Replica, VectorClock, Version, clock_of

RESTART_MARKS = ("", "′", "″", "‴")


def versions_to_json(cluster: Cluster, node_id: int, key: bytes | None) -> dict[str, Any]:
    """Return the fields `clock` and `versions`, for one key or for all. Raises CommandError."""
    found = cluster.inspector.versions(node_id, key)
    if isinstance(found, SessionState):
        versions = [version_to_json(*item) for item in sorted(found.versions.items())]
    else:
        versions = [version_to_json(one.key, one.version) | {"value": to_text(one.value)} for one in _siblings(found)]
    return {"clock": clock_to_json(found.clock), "versions": versions}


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


def versions_to_lines(cluster: Cluster, node_id: int, key: bytes | None) -> Iterator[str]:
    """Return the lines for the prompt, for one key or for all. They are formatted lazily. Raises CommandError."""
    found = cluster.inspector.versions(node_id, key)
    notation = _Notation([*cluster.launcher.started, *(dot.replica for dot in found.clock.entries)])
    of_key = "" if key is None else f" for {format_key(key)}"
    lines: Iterator[str]
    if isinstance(found, SessionState):
        lines = (f"{format_key(one)}: {notation.version(version)}" for one, version in sorted(found.versions.items()))
        kind, nothing = "client", f"(it remembers no version{of_key})"
    else:
        lines = _server_lines(found, notation, SHOWN_BYTES if key is None else MAX_VALUE)
        kind, nothing = "server", f"(it holds no value{of_key})"
    return chain([f"{kind} {node_id} has the clock {notation.clock(found.clock)}", next(lines, nothing)], lines)


def _server_lines(found: ServerChanges, notation: _Notation, max_value_bytes: int) -> Iterator[str]:
    for key, group in groupby(_siblings(found), lambda write: write.key):
        winner, *losers = (
            f"{format_value(write.value, max_value_bytes)}  {notation.version(write.version)}" for write in group
        )
        if losers:
            yield f"{format_key(key)}: a conflict of {len(losers) + 1} siblings"
            yield f"  wins   {winner}"
            yield from (f"  loses  {loser}" for loser in losers)
        else:
            yield f"{format_key(key)}: {winner}"


class _Notation:
    """Writes clocks as {S0: 2, S1: 1, S1′: 3}, with the marks for restarts that play uses."""

    def __init__(self, replicas: Iterable[Replica]) -> None:
        """Prepare for clocks whose entries all belong to these *replicas*."""
        self._names: dict[Replica, str] = {}
        for server, incarnations in groupby(sorted({*replicas}), lambda replica: replica.server):
            for restarts, replica in enumerate(incarnations):
                mark = RESTART_MARKS[restarts] if restarts < len(RESTART_MARKS) else f"({restarts})"
                self._names[replica] = f"S{server}{mark}"

    def clock(self, clock: VectorClock) -> str:
        return "{" + ", ".join(f"{self._names[replica]}: {counter}" for replica, counter in clock.entries) + "}"

    def version(self, version: Version) -> str:
        return f"{self.clock(clock_of(version))}  timestamp {version.timestamp}"
