"""A client's session: its connections, fail-over between them, its vector clock, and the timestamps that it has seen.

Every put and get starts at the first connection. It fails over to the next one if the server is down, or cannot answer
without violating a session guarantee (see model.py). A restarted server keeps its position in the order.

This module does no I/O: client.py passes in the function that calls a server.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from formats.messages import (
    Missing,
    Operation,
    OperationOutcome,
    Refusal,
    Reply,
    Stored,
    UncertainPut,
    Unsatisfied,
    Unusable,
    Value,
    outcome_of,
)
from vector_clock import NodeClock


class RefusedError(Exception):
    """The server refused the operation, for example because its disk is full. The message gives the reason."""


class ServerLostError(Exception):
    """The server did not answer and is now considered down.

    *may_have_executed* is true if the request may have reached it.
    """

    def __init__(self, may_have_executed: bool) -> None:
        super().__init__(may_have_executed)
        self.may_have_executed = may_have_executed


Ask = Callable[[int, Operation], Reply]
"""A blocking call that executes an operation on a server.

It raises RefusedError or ServerLostError if there is no reply.
"""


class Session:
    """One client's connections and what it has seen. Only `execute` may block."""

    def __init__(self) -> None:
        self._servers: dict[int, bool] = {}  # id -> whether it is up, in connection order
        self._seen: dict[bytes, int | None] = {}  # key -> the largest timestamp read or written
        self.clock = NodeClock()
        """The client's vector clock: the merge of the clocks of all replies."""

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

    # -- timestamps seen -----------------------------------------------------------------------------------

    def seen(self, keys: Iterable[bytes]) -> list[int | None]:
        """Return the largest timestamp that the session has read or written of each key, if any."""
        return list(map(self._seen.get, keys))

    def seen_by_key(self, keys: Iterable[bytes] | None) -> list[tuple[bytes, int]]:
        """Return each of these keys, or of all keys, with its largest timestamp. Omit unseen keys."""
        return [(key, seen) for key in (self._seen if keys is None else keys) if (seen := self._seen.get(key))]

    def remember(self, keys: Iterable[bytes], timestamps: Iterable[int | None]) -> None:
        """Set the largest timestamps of these keys."""
        self._seen.update(zip(keys, timestamps, strict=True))

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, key: bytes, value: bytes | None, timestamp: int, ask: Ask) -> OperationOutcome:
        """Execute a put (or a get if *value* is None) on the first server that can, and return the outcome.

        A put that fails over keeps its timestamp, because it is still the same write.
        """
        operation = Operation(key, value, timestamp, self._seen.get(key), clock=None if value is None else self.clock)
        may_have_executed = unsatisfied = False
        for server in self.usable:
            try:
                answer, clock = ask(server, operation)
            except RefusedError as refusal:
                if may_have_executed and value is not None:  # a server that failed earlier may have stored it
                    return UncertainPut(timestamp)
                return Refusal(f"server {server}: {refusal}")
            except ServerLostError as loss:
                self.mark(server, False)
                may_have_executed = may_have_executed or loss.may_have_executed
            else:
                self.clock = self.clock.merge(clock)
                if answer != Missing.DEPENDENCY.value:
                    outcome = Stored(server, timestamp) if value is not None else outcome_of(answer, server)
                    if isinstance(outcome, Stored | Value):
                        self._seen[key] = outcome.timestamp
                    return outcome
                unsatisfied = True
        if unsatisfied:
            return Unsatisfied()
        return UncertainPut(timestamp) if may_have_executed and value is not None else Unusable()
