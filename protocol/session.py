"""Which of its servers a client asks, and which one next.

May live here: a client's session: its connections in order, which of them are usable, and what it has seen of each key.
May not: what a server may answer (model.py); sockets, threads, files or the time of day. The function that
asks a server is handed in by client.py.

Every put and get starts at the first connection. It goes on to the next one if the server is down, or can't answer
without breaking a guarantee. A server that comes back has kept its place.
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


class RefusedError(Exception):
    """The server could not carry out the operation, for instance because its disk is full. The text says why."""


class ServerLostError(Exception):
    """The server gave no answer, and counts as down from now on.

    *cut_short*: whether it may have carried out the operation.
    """

    def __init__(self, cut_short: bool) -> None:
        super().__init__(cut_short)
        self.cut_short = cut_short


Ask = Callable[[int, Operation], tuple[Any, Version | None]]
"""A function that has a server carry out an operation; returns the answer to a get (`messages.answer_to_get`), and what
the session has seen of the key afterwards.

It may block. It raises RefusedError or ServerLost if there is no answer.
"""


class Session:
    """The connections of one client, and what it has seen. Only `execute` may block."""

    def __init__(self) -> None:
        self._servers: dict[int, bool] = {}  # id -> whether it is up; the order of the dict is that of the connections
        self._seen: dict[bytes, Version | None] = {}

    # -- connections ---------------------------------------------------------------------------------------

    @property
    def connections(self) -> tuple[int, ...]:
        """The servers that the session is connected to, in the order in which the connections were made."""
        return tuple(self._servers)

    @property
    def usable(self) -> tuple[int, ...]:
        """The servers to try, in this order: those of all connections, except servers that are down."""
        return tuple(server for server, up in self._servers.items() if up)

    def connect(self, server: int) -> None:
        """Add a connection at the end, to a server that is up. A connection that exists keeps its position."""
        self._servers[server] = True

    def disconnect(self, server: int) -> None:
        """Remove a connection, if it exists. The session keeps what it has seen through it."""
        self._servers.pop(server, None)

    def mark(self, server: int, up: bool) -> None:
        """Note whether *server* is up. It keeps its position. A server without a connection is ignored."""
        if server in self._servers:
            self._servers[server] = up

    # -- what has been seen --------------------------------------------------------------------------------

    def seen(self, key: bytes) -> Version | None:
        """What the session has seen of *key*; None if it has neither read a value of the key nor written one."""
        return self._seen.get(key)

    def versions(self, keys: Iterable[bytes] | None) -> list[tuple[bytes, Version]]:
        """Return the version that the session has seen of each of these keys, or of all keys. Omit unseen keys."""
        return [(key, seen) for key in (self._seen if keys is None else keys) if (seen := self.seen(key))]

    def saw(self, keys: Iterable[bytes], versions: Iterable[Version | None]) -> None:
        """Note what the session has seen of these keys, as a server says."""
        self._seen.update(zip(keys, versions, strict=True))

    # -- puts and gets -------------------------------------------------------------------------------------

    def execute(self, key: bytes, value: bytes | None, timestamp: int, ask: Ask) -> OperationOutcome:
        """Carry out a put (or a get if *value* is None) at the first server that can do so; returns the outcome.

        Blocks as long as *ask* does, which is called for one server after another. A put that is tried again at another
        server keeps its timestamp, since it is the same write.
        """
        operation = Operation(key, value, timestamp, self.seen(key))
        cut_short = unsatisfied = False
        for server in self.usable:
            try:
                answer, seen = ask(server, operation)
            except RefusedError as refusal:
                if cut_short and value is not None:  # a server that was lost may have stored it
                    return UncertainPut(timestamp)
                return Refusal(f"server {server}: {refusal}")
            except ServerLostError as loss:
                self.mark(server, False)
                cut_short = cut_short or loss.cut_short
            else:
                if answer != Missing.DEPENDENCY.value:
                    self._seen[key] = seen
                    return Stored(server, timestamp) if value is not None else outcome_of(answer, server)
                unsatisfied = True
        if unsatisfied:
            return Unsatisfied()
        return UncertainPut(timestamp) if cut_short and value is not None else Unusable()
