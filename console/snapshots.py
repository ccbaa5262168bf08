"""Track what has changed in the cluster since the last `snapshot` command."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, NamedTuple

import msgpack

from control.cluster import Cluster
from model import unpack_delta
from rpc import tracing
from vector_clock import Context

BRIEF_VALUE = 100
"""How many bytes of a value a snapshot has at most."""

MOVING = ("stabilize", "joinServer")
"""The commands that may change any store."""

NOTHING: bytes = msgpack.packb(Context().to_wire())
"""The context of who knows nothing."""


class Told(NamedTuple):
    """A server has told another something."""

    time: int
    """When it had arrived, in nanoseconds of the machine's monotonic clock."""
    source: int
    target: int
    keys: list[bytes]


class Change(NamedTuple):
    """What has changed since the last snapshot."""

    stores: dict[int, tuple[bool, list[Any]]]
    """By server: whether that is the whole store, and its entries (`messages.brief_chunks`)."""
    told: list[Told]


class Snapshots:
    """Those that one program takes. The first one has everything."""

    def __init__(self) -> None:
        self._known: dict[int, tuple[int, bytes]] = {}
        """By server: its process, and its context."""
        self._read: dict[int, int] = {}
        """How far the trace of a server has been read."""

    def take(self, cluster: Cluster, writers: set[int] | None) -> Change:
        """Look at the cluster, also for deaths.

        *writers*: the servers that have taken puts meanwhile; None if there was a command of `MOVING`.
        """
        cluster.notice_deaths()
        is_spread = writers is None or cluster.gossips
        running = {
            ident: pid
            for ident, pid in cluster.overview().servers.items()
            if pid is not None and (is_spread or ident in (writers or ()))
        }
        known = {ident: flat for ident, (pid, flat) in self._known.items() if running.get(ident) == pid}
        news = cluster.news({ident: known.get(ident, NOTHING) for ident in running}, BRIEF_VALUE)
        stores: dict[int, tuple[bool, list[Any]]] = {}
        for ident, (context, entries) in sorted(news.items()):
            if entries or ident not in known:
                stores[ident] = ident not in known, entries
            self._known[ident] = running[ident], context
        return Change(stores, self._told(cluster) if is_spread else [])

    def _told(self, cluster: Cluster) -> list[Told]:
        """Who has told whom since the last time, in order; nothing where the run isn't traced on this machine."""
        folder = tracing.folder()
        if folder is None:
            return []
        return sorted(told for ident in cluster.overview().servers for told in self._heard(folder, ident))

    def _heard(self, folder: Path, server: int) -> list[Told]:
        path = folder / tracing.file_of(f"server {server}")
        found = []
        if os.path.exists(path):
            for event, end in tracing.read_on(path, self._read.get(server, 0)):
                self._read[server] = end
                if event.name == "learnt":
                    writes, _ = unpack_delta(event.details["delta"], from_disk=True)
                    found.append(Told(event.time, event.details["neighbour"], server, [write.key for write in writes]))
        return found
