"""A client's session: its connections, fail-over between them, and the versions that it has seen.

Every put and get starts at the first connection. It fails over to the next one if the server is down, or cannot answer
without violating a session guarantee (see model.py). A restarted server keeps its position in the order.

This module does no I/O: client.py passes in the function that calls a server.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from formats.messages import (
    Missing,
    Operation,
    OperationOutcome,
    Refusal,
    Stored,
    UncertainPut,
    Unsatisfied,
    Unusable,
    outcome_of,
)
from vector_clock import Version

Token = tuple[Any, ...] | None
"""The fields of the `Version` that a session has seen of a key, as a server returned them; None if it has seen none."""


class RefusedError(Exception):
    """The server refused the operation, for example because its disk is full. The message gives the reason."""


class ServerLostError(Exception):
    """The server did not answer and is now considered down.

    *may_have_executed* is true if the request may have reached it.
    """

    def __init__(self, may_have_executed: bool) -> None:
        super().__init__(may_have_executed)
        self.may_have_executed = may_have_executed


Ask = Callable[[int, Operation], tuple[Any, Token]]
"""A blocking call that executes an operation on a server.

It returns the answer to a get (see `messages.answer_to_get`) and the version that the session has seen afterwards. It
raises RefusedError or ServerLostError if there is no answer.
"""


class Session:
    """One client's connections and the versions that it has seen. Only `execute` may block."""

    def __init__(self) -> None:
        self._servers: dict[int, bool] = {}  # id -> whether it is up, in connection order
        self._seen: dict[bytes, Token] = {}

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
        """Remove a connection, if it exists. The session still remembers the versions that it saw there."""
        self._servers.pop(server, None)

    def mark(self, server: int, up: bool) -> None:
        """Mark a connected server as up or down, without changing its position. Ignore other servers."""
        if server in self._servers:
            self._servers[server] = up

    # -- versions seen -------------------------------------------------------------------------------------

    def seen(self, key: bytes) -> Version | None:
        """Return the largest version of *key* that the session has read or written, if any."""
        token = self._seen.get(key)
        return None if token is None else Version._make(token)

    def tokens(self, keys: Iterable[bytes]) -> list[Token]:
        """Return the tokens to send with operations on these keys."""
        return list(map(self._seen.get, keys))

    def versions(self, keys: Iterable[bytes] | None) -> list[tuple[bytes, Version]]:
        """Return the version that the session has seen of each of these keys, or of all keys. Omit unseen keys."""
        return [(key, seen) for key in (self._seen if keys is None else keys) if (seen := self.seen(key))]

    def remember(self, keys: Iterable[bytes], tokens: Iterable[Token]) -> None:
        """Store the tokens that a server has returned for these keys."""
        self._seen.update(zip(keys, tokens, strict=True))

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, key: bytes, value: bytes | None, timestamp: int, ask: Ask) -> OperationOutcome:
        """Execute a put (or a get if *value* is None) on the first server that can, and return the outcome.

        A put that fails over keeps its timestamp, because it is still the same write.
        """
        operation = Operation(key, value, timestamp, self.seen(key))
        may_have_executed = unsatisfied = False
        for server in self.usable:
            try:
                answer, seen = ask(server, operation)
            except RefusedError as refusal:
                if may_have_executed and value is not None:  # a server that failed earlier may have stored it
                    return UncertainPut(timestamp)
                return Refusal(f"server {server}: {refusal}")
            except ServerLostError as loss:
                self.mark(server, False)
                may_have_executed = may_have_executed or loss.may_have_executed
            else:
                if answer != Missing.DEPENDENCY.value:
                    self._seen[key] = seen
                    return Stored(server, timestamp) if value is not None else outcome_of(answer, server)
                unsatisfied = True
        if unsatisfied:
            return Unsatisfied()
        return UncertainPut(timestamp) if may_have_executed and value is not None else Unusable()
