"""A client's session: its connections, fail-over between them, its vector clock, and the versions that it has seen.

A server may be out of date, but a session must never read a value older than one that it has written (*Read Your
Writes*) or read (*Monotonic Reads*). The session therefore remembers, for each key, the version of the last write that
it made or read. Every answer comes with its version, and the session rejects one that is older. Keys are independent.

Every put and get starts at the first connection. It fails over to the next one if the server is down or its answer is
rejected. If all answers are rejected, the result is ERR_DEP. A restarted server keeps its position in the order.

This module does no I/O: client.py passes in the functions that call a server.
"""

from collections.abc import Callable, Iterable, Mapping

from base.formats.messages import (
    GetAnswer,
    Missing,
    NoUsableServer,
    OperationOutcome,
    Refusal,
    RefusedError,
    Reply,
    StaleAnswers,
    Stored,
    UncertainPut,
    outcome_of,
)
from vector_clock import NodeClock, Version, is_older


class ServerLostError(Exception):
    """The server did not answer and is now considered down.

    *may_have_executed* is true if the request may have reached it.
    """

    def __init__(self, may_have_executed: bool) -> None:
        super().__init__(may_have_executed)
        self.may_have_executed = may_have_executed


# These send an operation to a server, and wait for its reply. They raise RefusedError or ServerLostError without one.
SendPut = Callable[[int, bytes, bytes, int, NodeClock], Reply]
SendGet = Callable[[int, bytes, int], Reply]


class Session:
    """One client's connections and what it has seen. Only `put` and `get` may block."""

    def __init__(self) -> None:
        self._servers: dict[int, bool] = {}  # id -> whether it is up, in connection order
        self._versions: dict[bytes, Version] = {}  # key -> the last version written or read
        self.clock = NodeClock()
        """The client's vector clock: the merge of the clocks of all replies."""

    # -- puts and gets -------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes, timestamp: int, send: SendPut) -> OperationOutcome:
        """Store a value on the first server that answers. A put that fails over keeps its timestamp."""
        may_have_executed = False
        for server in self.usable:
            try:
                self.receive([key], send(server, key, value, timestamp, self.clock))
                return Stored(server, timestamp)
            except RefusedError as refusal:
                reason = f"server {server}: {refusal}"
                if refusal.is_uncertain:
                    return UncertainPut(timestamp, reason)
                return UncertainPut(timestamp) if may_have_executed else Refusal(reason)  # a lost server may have it
            except ServerLostError as loss:
                self.mark(server, False)
                may_have_executed = may_have_executed or loss.may_have_executed
        return UncertainPut(timestamp) if may_have_executed else NoUsableServer()

    def get(self, key: bytes, timestamp: int, send: SendGet) -> OperationOutcome:
        """Read from the first server whose answer is not older than what the session has seen."""
        has_stale_answers = False
        for server in self.usable:
            try:
                reply = send(server, key, timestamp)
                (answer,) = self.receive([key], reply)
                if answer != Missing.DEPENDENCY.value:
                    return outcome_of(answer, server, reply.has_siblings)
                has_stale_answers = True
            except RefusedError as refusal:
                return Refusal(f"server {server}: {refusal}")
            except ServerLostError:
                self.mark(server, False)
        return StaleAnswers() if has_stale_answers else NoUsableServer()

    # -- session guarantees --------------------------------------------------------------------------------

    def receive(self, keys: Iterable[bytes], reply: Reply) -> list[GetAnswer]:
        """Process the reply to one or more operations on these keys, and return what their gets print."""
        self.clock = self.clock.merge(reply.clock)
        gets: list[GetAnswer] = []
        for key, value, version in zip(keys, reply.values, reply.versions, strict=True):
            if value is None and version is not None:  # a put
                self._versions[key] = version
            elif self._is_stale(key, version):
                gets.append(Missing.DEPENDENCY.value)
            elif value is None or version is None:
                gets.append(Missing.KEY.value)
            else:
                self._versions[key] = version
                gets.append((value, version.timestamp))
        return gets

    def _is_stale(self, key: bytes, found: Version | None) -> bool:
        """Return whether a get has found an older version than the session has seen, or none although it has."""
        seen = self._versions.get(key)
        return seen is not None and (found is None or is_older(found, seen))

    def versions(self, keys: Iterable[bytes] | None = None) -> dict[bytes, Version]:
        """Return the remembered versions of these keys, or of all keys. Unseen keys are left out."""
        if keys is None:
            return dict(self._versions)
        return {key: self._versions[key] for key in keys if key in self._versions}

    def restore(self, keys: Iterable[bytes], versions: Mapping[bytes, Version]) -> None:
        """Reset these keys to an earlier result of `versions`."""
        for key in keys:
            self._versions.pop(key, None)
        self._versions.update(versions)

    # -- connections ---------------------------------------------------------------------------------------

    @property
    def connections(self) -> tuple[int, ...]:
        """The connected servers, oldest connection first."""
        return tuple(self._servers)

    @property
    def usable(self) -> tuple[int, ...]:
        """The connected servers that are up, in the order in which they are tried."""
        return tuple(server for server, up in self._servers.items() if up)

    def connect(self, server: int) -> None:
        """Append a connection to a running server. An existing connection keeps its position."""
        self._servers[server] = True

    def disconnect(self, server: int) -> None:
        """Remove a connection, if it exists. The session still remembers what it saw there."""
        self._servers.pop(server, None)

    def mark(self, server: int, up: bool) -> None:
        """Mark a connected server as up or down, without changing its position. Ignore other servers."""
        if server in self._servers:
            self._servers[server] = up
