"""The simulator's ghost state: a record of what has really happened, kept only for checking.

It is maintained outside the store and shares none of its logic, so that it cannot share its bugs.
"""

from collections.abc import Callable, Collection
from copy import copy
from typing import Any

from base.formats.messages import Write
from vector_clock import Dot, Replica, Version


class InvariantError(AssertionError):
    """An invariant does not hold."""


class GhostState:
    """Every write that has been logged, and what each server and session must remember."""

    def __init__(self) -> None:
        self.writes: dict[Dot, Write] = {}
        self.held: dict[int, dict[bytes, Version]] = {}
        """Server -> key -> the largest version logged by any of its incarnations since it last lost its disk."""
        self.received: dict[int, set[Dot]] = {}
        """Server -> all writes that it has logged, or found in its files after it lost part of its disk."""
        self.acknowledged: dict[int, dict[bytes, int]] = {}
        """Server -> key -> the timestamp of the last put that it has acknowledged since its disk was lost."""
        self.seen: dict[tuple[int, bytes], int] = {}
        """(Client, key) -> the largest timestamp that the client's session has read or written."""
        self.issued: dict[bytes, int] = {}
        """Value -> the timestamp that its put was issued with. (No two puts have the same value.)"""
        self._prepared: list[tuple[Replica, list[Write]]] = []  # of the batch in progress
        self._executed: set[tuple[int, int]] = set()  # (server, timestamp) of each executed put

    def write_of(self, value: bytes) -> Write | None:
        """Return the logged write with this value, if any."""
        return next((write for write in self.writes.values() if write.value == value), None)

    def logged(self, replica: Replica, writes: list[Write]) -> None:
        """Record and check writes that a replica has logged."""
        held = self.held.setdefault(replica.server, {})
        for write in writes:
            dot = write.dot
            known = self.writes.setdefault(dot, write)
            if known != write:
                raise InvariantError(f"{dot} names both {known} and {write}")
            if known is write:
                self._check_new(replica, write)
            self.received.setdefault(replica.server, set()).add(dot)
            held[write.key] = max(held.get(write.key, write.version), write.version)

    def _check_new(self, replica: Replica, write: Write) -> None:
        """Check that a write logged for the first time is a put that this replica has just executed."""
        server, timestamp = replica.server, write.timestamp
        if write.dot.replica != replica:
            raise InvariantError(f"server {server} has received {write}, which no server created")
        if timestamp != self.issued[write.value]:
            raise InvariantError(f"{write} was issued with the timestamp {self.issued[write.value]}")
        if (server, timestamp) in self._executed:
            raise InvariantError(f"server {server} has executed the put of {write} twice")
        self._executed.add((server, timestamp))

    def acknowledge(self, client: int, server: int, key: bytes, timestamp: int) -> None:
        """Record that a server has acknowledged a client's put."""
        self.seen[client, key] = timestamp
        self.acknowledged.setdefault(server, {})[key] = timestamp

    def prepared(self, replica: Replica, writes: list[Write]) -> None:
        """Record the writes that a replica has logged for a batch. They don't exist until `end_batch`."""
        self._prepared.append((replica, writes))

    def end_batch(self, kept_by: Collection[int]) -> list[Write]:
        """Record which servers' logs keep the batch in progress, and return the writes that exist from now on."""
        kept = [(replica, writes) for replica, writes in self._prepared if replica.server in kept_by]
        self._prepared = []
        for replica, writes in kept:
            self.logged(replica, writes)
        return [write for _, writes in kept for write in writes]

    def forget_disk(self, server: int) -> None:
        """Waive durability for a server that has lost all or part of its disk."""
        self.held.pop(server, None)
        self.received.pop(server, None)
        self.acknowledged.pop(server, None)

    def save_disk(self, server: int) -> Callable[[], None]:
        """Return a function that restores what a stopped server must remember to what it is now."""
        records: list[dict[int, Any]] = [self.held, self.received, self.acknowledged]
        saved = [copy(record.get(server)) for record in records]

        def restore() -> None:
            self.forget_disk(server)
            for record, state in zip(records, saved, strict=True):
                if state is not None:
                    record[server] = copy(state)

        return restore

    def forget_session(self, client: int) -> None:
        """Forget a dead client's session. The next client with its id starts a new one."""
        self.seen = {(owner, key): timestamp for (owner, key), timestamp in self.seen.items() if owner != client}
