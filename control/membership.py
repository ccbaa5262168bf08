"""The servers and clients of a run: their ids, their processes, and their connections.

May live here: what the master remembers of them, the errors for an id that can't be used, and the state of the cluster
at one moment, as values. May not: calls to other processes; noticing a death, and what follows from it
(control/supervisor.py); how a state is shown (console/status.py); the shapes of links (protocol/shaping.py).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgpack

import router
from control.grammar import CommandError
from control.hosts import Host
from protocol.shaping import Shapes
from router import Links
from rpc import transport
from vector_clock import Context


class ServerEntry:
    """A server id, with its watchdog and its server process, as long as these exist."""

    kind = "server"

    def __init__(self, ident: int) -> None:
        self.id = ident
        self.host: Host | None = None
        """Where its processes are, or were last."""
        self.watchdog: transport.Remote | None = None
        self.watchdog_pid = 0
        self.pid = 0
        """The id of the server process; 0 if there is none."""
        self.address = ""
        self.told = 0
        """The number up to which its process was told the book of links."""
        self.remote: transport.Remote | None = None
        self.loss: transport.CallError | None = None
        """How it was lost within a group, until this has been reported. None also if it died by itself."""
        self.uncut: int | None = None
        """The group that must be taken back from its log before it is started again, where its host was lost."""

    @property
    def running(self) -> bool:
        return self.remote is not None


class ClientEntry:
    """A client id, with its process, as long as that exists, and its connections in order."""

    kind = "client"

    def __init__(self, ident: int) -> None:
        self.id = ident
        self.host: Host | None = None
        """Where its process is, or was last."""
        self.pid = 0
        self.remote: transport.Remote | None = None
        self.loss: transport.CallError | None = None
        """How it was lost within a group, until this has been reported. None also if it died by itself."""
        self.connections: list[int] = []

    @property
    def running(self) -> bool:
        return self.remote is not None


class Membership:
    """All servers and clients that have been started in this run, including those that are dead."""

    def __init__(self) -> None:
        self.shapes: Shapes | None = None
        """The shapes of links; None as long as none has one."""
        self.servers: dict[int, ServerEntry] = {}
        self.clients: dict[int, ClientEntry] = {}
        self.links = Links()
        """The book of links: each running server's neighbours."""

    # -- questions -----------------------------------------------------------------------------------------

    def check_server_may_join(self, ident: int) -> None:
        """Raise CommandError unless a server with this id may be started. An id keeps its kind for the whole run."""
        if ident in self.clients:
            raise CommandError(f"id {ident} is taken by a client")
        if ident in self.servers and self.servers[ident].running:
            raise CommandError(f"server {ident} is already running")

    def check_client_may_join(self, ident: int) -> None:
        """Raise CommandError unless a client may have this id. It may be running already."""
        if ident in self.servers:
            raise CommandError(f"id {ident} is taken by a server")

    def running_server(self, ident: int) -> ServerEntry:
        """The server with this id. Raises CommandError if it is not running."""
        if ident in self.clients:
            raise CommandError(f"id {ident} is a client's, not a server's")
        server = self.servers.get(ident)
        if server is None or not server.running:
            raise CommandError(f"server {ident} is not running")
        return server

    def running_client(self, ident: int) -> ClientEntry:
        """The client with this id. Raises CommandError if it is not running."""
        if ident in self.servers:
            raise CommandError(f"id {ident} is a server's, not a client's")
        client = self.clients.get(ident)
        if client is None or not client.running:
            raise CommandError(f"client {ident} is not running")
        return client

    def ends_of_connection(self, idents: Sequence[int]) -> tuple[ServerEntry | ClientEntry, ServerEntry | ClientEntry]:
        """The members with these two ids, running or not. Raises CommandError if they can't be connected."""
        ends: list[ServerEntry | ClientEntry] = []
        for ident in idents:
            end = self.servers.get(ident) or self.clients.get(ident)
            if end is None:
                raise CommandError(f"id {ident} is unknown: neither a server nor a client of this run")
            ends.append(end)
        first, second = ends
        if first is second:
            raise CommandError(f"{first.kind} {first.id} has no connection to itself")
        if isinstance(first, ClientEntry) and isinstance(second, ClientEntry):
            raise CommandError(f"client {first.id} and client {second.id} are both clients; one end must be a server")
        return first, second

    def news_of_links(self, ident: int) -> bytes:
        """What a server has to be told now of the book of links, packed, so that its copy is up to date."""
        server = self.servers[ident]
        told, server.told = server.told, self.links.number
        packed: bytes = msgpack.packb(self.links.since(told))
        return packed

    def overview(self) -> Overview:
        """The state of the cluster, as far as the master knows."""
        return Overview(
            {ident: server.pid if server.running else None for ident, server in self.servers.items()},
            {ident: frozenset(others) for ident, others in self.links.items()},
            {
                ident: ClientOverview(client.pid if client.running else None, tuple(client.connections))
                for ident, client in self.clients.items()
            },
            {},
            {},
            *(self.shapes.shown() if self.shapes is not None else ("", {})),
            self._hosts(),
        )

    def awaited(self) -> str:
        """Whose answer is waited for, as text; empty where that is nobody's here. May be called by any thread."""
        for server in [*self.servers.values()]:
            if server.remote is not None and server.remote.waiting:
                return f"server {server.id}"
            if server.watchdog is not None and server.watchdog.waiting:
                return f"the watchdog of server {server.id}"
        for client in [*self.clients.values()]:
            if client.remote is not None and client.remote.waiting:
                asked = [str(server) for server in [*client.connections] if self.servers[server].running]
                return f"client {client.id}" + (f", which asks server {' or '.join(asked)}" if asked else "")
        return ""

    def _hosts(self) -> dict[int, str]:
        members: dict[int, ServerEntry | ClientEntry] = {**self.servers, **self.clients}
        hosts = {ident: member.host for ident, member in members.items()}
        return {ident: host.name for ident, host in hosts.items() if host is not None and host.name}


# -- the state of the cluster at one moment ----------------------------------------------------------------


class ClientOverview(NamedTuple):
    """The state of one client."""

    pid: int | None
    """The id of its process; None if it has died."""
    connections: tuple[int, ...]
    """The servers that it is connected to, in the order in which the connections were made."""


class Overview(NamedTuple):
    """The state of a cluster at one moment."""

    servers: Mapping[int, int | None]
    """Server id -> the id of its process; None if it has been killed."""
    links: Mapping[int, frozenset[int]]
    """Running server -> its neighbours."""
    clients: Mapping[int, ClientOverview]
    contexts: Mapping[int, Context]
    """Running server -> its context, for those servers that have answered."""
    reachable: Mapping[int, frozenset[int]]
    """Running server -> the servers that it believes it can reach, including itself, for those that have answered."""
    usual_shape: str = ""
    """The shape of links between servers that have no other, such as `20ms 5ms 2%`; empty if they have none."""
    shapes: Mapping[tuple[int, int], str] = {}
    """The ends of links whose shape is another than the usual one, the lower id first -> the shape."""
    hosts: Mapping[int, str] = {}
    """Server or client -> the name of its host; empty where all processes are on one machine."""

    def partitions(self) -> list[list[int]]:
        """The running servers that can reach each other, each part sorted."""
        return sorted(sorted(part) for part in router.components(self.links))
