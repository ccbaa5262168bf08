"""Tracks the servers, clients and connections of a history, and checks that each command was possible."""

from typing import assert_never

from base.formats.causes import Cause, CauseKind
from base.formats.commands import CommandName
from base.system.display import printable
from checking.history.timeline import TICKS_PER_LINE, Timeline


class InvalidHistoryError(Exception):
    """The history violates a guarantee. *lines* are the evidence."""

    def __init__(self, text: str, *lines: int) -> None:
        super().__init__(text)
        self.lines = sorted({line for line in lines if line > 0})


class RecordedClient:
    """A client's session, and its connections in order."""

    def __init__(self, session: int) -> None:
        self.session = session
        self.connections: dict[int, int] = {}
        """Server -> the line that made the connection."""
        self.broken: dict[int, int] = {}
        """Server -> the last line that broke the connection."""


class RecordedMembership:
    """The servers and clients after the lines read so far. The checks raise InvalidHistoryError."""

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        self.clients: dict[int, RecordedClient] = {}
        self._dead_clients: dict[int, tuple[int, RecordedClient]] = {}  # id -> line of its death, and the client
        self._sessions = 0
        self._deaths: list[tuple[int, int]] = []
        self._kinds: dict[int, tuple[str, int]] = {}  # id -> "server" or "client", and the line that made it one
        self._last_events: dict[int, tuple[int, str]] = {}  # id -> line and description

    def join_server(self, line: int, node_id: int) -> None:
        """Check and apply a successful joinServer."""
        self._require_kind(line, node_id, "server")
        if node_id in self.timeline.running:
            raise InvalidHistoryError(f"line {line}: server {node_id} was started, but it was already running", line)
        self.timeline.start(node_id, TICKS_PER_LINE * line)
        self._last_events[node_id] = line, "was started"

    def kill_server(self, line: int, node_id: int) -> None:
        """Check and apply a successful killServer."""
        self.require_running(line, node_id)
        self.timeline.stop(node_id, TICKS_PER_LINE * line)
        self._last_events[node_id] = line, "was killed"

    def join_client(self, line: int, node_id: int, server: int) -> None:
        """Check and apply a successful joinClient."""
        self._require_kind(line, node_id, "client")
        self.require_running(line, server)
        if node_id not in self.clients:
            self._sessions += 1
            self.clients[node_id] = RecordedClient(self._sessions)
            self._last_events[node_id] = line, "was started"
        self.clients[node_id].connections.setdefault(server, line)

    def change_connection(self, line: int, make: bool, one: int, other: int) -> None:
        """Check and apply a successful createConnection (*make*) or breakConnection."""
        for node_id in (one, other):
            if node_id not in self._kinds:
                raise InvalidHistoryError(f"line {line}: {node_id} is neither a server nor a client", line)
        if self._kinds[other][0] == "client":
            one, other = other, one
        client = self.clients.get(one)
        if one == other or self._kinds[other][0] == "client":
            what = "itself" if one == other else "another client"
            raise InvalidHistoryError(f"line {line}: {self._kinds[one][0]} {one} cannot be connected to {what}", line)
        if make:
            self.require_running(line, other)
            if client is not None:
                client.connections.setdefault(other, line)
            else:
                self.require_running(line, one, self._kinds[one][0])
                self.timeline.link(one, other, TICKS_PER_LINE * line)
        elif client is None:
            self.timeline.unlink(one, other, TICKS_PER_LINE * line)
        elif client.connections.pop(other, None):
            client.broken[other] = line

    def gossip(self, line: int, source: int, target: int) -> None:
        """Check and apply a successful gossip command."""
        self.require_running(line, source)
        self.require_running(line, target)
        if not self.timeline.are_linked(source, target):
            text = f"line {line}: server {target} pulled from server {source}, but they were not connected"
            raise InvalidHistoryError(text, line)
        self.timeline.pull(source, target, TICKS_PER_LINE * line)

    def died(self, line: int, node_id: int, f: str, ids: list[int]) -> None:
        """Record that a process was found dead during the command *f* with the arguments *ids*."""
        is_starting = f in ("joinServer", "joinClient") and ids[0] == node_id
        if is_starting:
            self._require_kind(line, node_id, "server" if f == "joinServer" else "client")
        if node_id not in self.timeline.running and node_id not in self.clients:
            if not is_starting:
                why, since = self.last_event(node_id, "server")
                raise InvalidHistoryError(f"line {line}: {node_id} cannot have died: {why}", since, line)
            if f == "joinServer":
                self.timeline.start(node_id, TICKS_PER_LINE * line - 2)  # it had its links for a moment
        self._last_events[node_id] = line, "died"
        client = self.clients.pop(node_id, None)
        if client is not None:
            self._dead_clients[node_id] = line, client
        if node_id in self.timeline.running:
            self._deaths.append((line, node_id))
            self._replicate_partly(line, f, ids)
            self.timeline.die(node_id, TICKS_PER_LINE * line)

    def _require_kind(self, line: int, node_id: int, kind: str) -> None:
        """Check that an id isn't used for both a server and a client."""
        known, since = self._kinds.setdefault(node_id, (kind, line))
        if known != kind:
            raise InvalidHistoryError(
                f"line {line}: {node_id} cannot be a {kind}: it has been a {known} since line {since}", since, line
            )

    def require_running(self, line: int, node_id: int, kind: str = "server") -> None:
        """Check that the id belongs to a running server."""
        if node_id not in self.timeline.running:
            why, since = self.last_event(node_id, kind)
            raise InvalidHistoryError(f"line {line}: {why}, so this command cannot have succeeded", since, line)

    def last_event(self, node_id: int, kind: str) -> tuple[str, int]:
        """Return a description of the last event of a server or client, and its line (0 if there is none)."""
        known, since = self._kinds.get(node_id, (kind, 0))
        if known != kind:
            return f"{node_id} is a {known}'s id, not a {kind}'s (line {since})", since
        since, what = self._last_events.get(node_id, (0, ""))
        return f"{kind} {node_id} {f'{what} in line {since}' if since else 'was never started'}", since

    def failed(self, line: int, f: CommandName, ids: list[int], error: str, cause: Cause) -> None:
        """Check that the *cause* of a failed command is true. *error* is its message."""
        self._replicate_partly(line, f, ids)
        if cause.node is not None and (refutation := self._refute(cause.kind, cause.node)):
            why, since = refutation
            raise InvalidHistoryError(f'line {line}: {f} failed with "{printable(error, 200)}", but {why}', since, line)

    def _replicate_partly(self, line: int, f: str, ids: list[int]) -> None:
        """Allow for the updates that a command may have moved before it failed, or before a server died."""
        if f == "stabilize":
            self.timeline.burst(TICKS_PER_LINE * line)
        elif f == "gossip":
            self.timeline.burst(TICKS_PER_LINE * line, ids)

    def _refute(self, cause: CauseKind, node_id: int) -> tuple[str, int] | None:
        """Return the evidence against a cause and its line (or 0), or None if the cause may be true."""
        kind, since = self._kinds.get(node_id, ("nobody", 0))
        actual_kind = (f"it has been a {kind} since line {since}" if since else "the id is unused"), since
        match cause:
            case "not_running":
                is_up = node_id in self.timeline.running or node_id in self.clients
                return self.last_event(node_id, kind) if is_up else None
            case "already_running":
                return None if node_id in self.timeline.running else self.last_event(node_id, "server")
            case "no_usable_server":
                connections = self.clients[node_id].connections if node_id in self.clients else {}
                made, server = min(
                    ((at, one) for one, at in connections.items() if one in self.timeline.running), default=(0, 0)
                )
                return (f"it has been connected to server {server} since line {made}", made) if made else None
            case "is_client":
                return None if kind == "client" else actual_kind
            case "is_server":
                return None if kind == "server" else actual_kind
            case "unknown_id":
                return None if kind == "nobody" else actual_kind
            case "died" | "other":
                return None
            case _:
                assert_never(cause)

    def usable(self, line: int, began: int, client: int) -> tuple[RecordedClient, list[int], list[int]]:
        """Return a client, the servers that it may have used, and those of them that were certainly running.

        A server found dead after line *began* may have answered before it died. The client must have been running.
        """
        asked = self.asked(began, client)
        if asked is None:
            why, since = self.last_event(client, "client")
            raise InvalidHistoryError(f"line {line}: {why}, so it cannot have got an answer", since, line)
        connections, running = asked.connections, self.timeline.running
        certain = [server for server in connections if server in running]
        died = self.died_since(began)
        usable = [server for server in connections if server in running or server in died] if died else certain
        return asked, usable, certain

    def asked(self, began: int, client: int) -> RecordedClient | None:
        """Return the client that was running at line *began*, if any.

        It may have died since: the answers of a batch are recorded in script order, possibly after the death.
        """
        if client in self.clients:
            return self.clients[client]
        died_at, dead_client = self._dead_clients.get(client, (0, None))
        return dead_client if died_at > began else None

    def died_since(self, began: int) -> set[int]:
        """Return the servers that were found dead after a line."""
        if not self._deaths or self._deaths[-1][0] < began:
            return set()
        return {node_id for at, node_id in self._deaths if at > began}

    def wrong_server(
        self, line: int, client: int, asked: RecordedClient, usable: list[int], server: int, what: str
    ) -> InvalidHistoryError:
        """Build the error for an operation that went to the wrong server."""
        connections, broken = asked.connections, asked.broken
        if server not in connections:
            since = broken.get(server, 0)
            why = f"client {client} " + (
                f"was disconnected from it in line {since}" if since else "is not connected to it"
            )
        elif server not in self.timeline.running:
            why, since = self.last_event(server, "server")
        else:
            since = connections[server]
            first = connections[usable[0]]
            why = f"client {client} connected to server {usable[0]} first (line {first}, before line {since})"
            return InvalidHistoryError(f"line {line}: server {server} {what}, but {why}", first, since, line)
        return InvalidHistoryError(f"line {line}: server {server} {what}, but {why}", since, line)
