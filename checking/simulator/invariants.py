"""The guarantees of docs/reliability.md, as checks on a simulated cluster.

Each check compares servers or answers with the ghost state, and raises InvariantError on a mismatch. Checks
never change a server, and never use the store's own logic to compute what they expect.
"""

from base.formats.commands import Command
from base.formats.delta import unpack_delta
from base.formats.messages import (
    NoUsableServer,
    NoValue,
    OperationOutcome,
    Refusal,
    StaleAnswers,
    Stored,
    UncertainPut,
    Value,
    Write,
)
from checking.simulator.ghost_state import GhostState, InvariantError
from checking.simulator.nodes import SimulatedClient, SimulatedServer
from vector_clock import Version


class Invariants:
    """The checks. Reads and recoveries that pass are added to the ghost state."""

    def __init__(self, ghost: GhostState) -> None:
        self._ghost = ghost
        self._shown: dict[tuple[bytes, bytes], int] = {}  # (delta, key) -> the timestamp of its sender's winner

    # -- stores --------------------------------------------------------------------------------------------

    def check_state(self, server: SimulatedServer) -> None:
        """Check that a store holds only real writes, never regresses, and matches its context."""
        store, context = server.store(), server.peer.model.context
        for write in server.peer.model.siblings():
            if self._ghost.writes.get(write.dot) != write:
                raise InvariantError(f"server {server.id} serves {write}, which nobody has written")
            if not context.covers(write.dot):
                raise InvariantError(f"server {server.id} holds {write}, but its context does not cover it")
        for key, write in store.items():
            if write.timestamp < self._ghost.held.get(server.id, {}).get(key, write).timestamp:
                raise InvariantError(f"server {server.id} has gone back to {write}")
        for dot, write in self._ghost.writes.items():
            if context.covers(dot) and (write.key not in store or store[write.key].timestamp < write.timestamp):
                raise InvariantError(f"the context of server {server.id} covers {dot}, but it is missing {write}")

    def check_files(self, server: SimulatedServer, deltas: list[bytes]) -> None:
        """Check that a server's files hold only real writes, and so nothing of a discarded batch."""
        writes = [write for delta in deltas for write in unpack_delta(delta).writes]
        self._ghost.received.setdefault(server.id, {write.dot for write in writes})
        for write in writes:
            if self._ghost.writes.get(write.dot) != write:
                raise InvariantError(f"server {server.id} has come back with {write}, which nobody has written")

    def check_recovery(self, server: SimulatedServer) -> None:
        """Check that a restarted server has exactly what it had logged, unless its disk was lost or corrupted."""
        store = server.store()
        for key, version in self._ghost.held.get(server.id, {}).items():
            if key not in store or store[key].timestamp != version.timestamp:
                raise InvariantError(f"server {server.id} has come back with {store.get(key)} instead of {version}")
        self._ghost.held[server.id] = {key: write.version for key, write in store.items()}
        self.check_acknowledged(server)

    def check_acknowledged(self, server: SimulatedServer) -> None:
        """Check that a server holds every put that it acknowledged, or a later put of the same key."""
        store = server.store()
        for key, timestamp in self._ghost.acknowledged.get(server.id, {}).items():
            if key not in store or store[key].timestamp < timestamp:
                raise InvariantError(f"server {server.id} had acknowledged a put of {key!r} at {timestamp}; it is lost")

    def check_convergence(self, partition: list[SimulatedServer], before: dict[int, dict[bytes, Version]]) -> None:
        """Check that a partition's siblings are equal, and include the largest versions that it held *before*."""
        first = min(partition, key=lambda server: server.id)
        store, siblings = first.store(), sorted(first.peer.model.siblings())
        for server in partition:
            if (own := sorted(server.peer.model.siblings())) != siblings or server.store() != store:
                raise InvariantError(
                    f"servers {first.id} and {server.id} know of the same writes, but hold {siblings} and {own}"
                )
            for key, version in before.get(server.id, {}).items():
                if key not in store or store[key].timestamp < version.timestamp:
                    raise InvariantError(f"server {server.id} held {version} of {key!r}; now all hold {store.get(key)}")
                last = self._ghost.issued[self._ghost.writes[version.dot].value]
                if self._ghost.issued[store[key].value] < last:
                    raise InvariantError(f"{store[key]} has won over a later put, which server {server.id} held")
            self.check_acknowledged(server)

    def delta_sent(self, server: SimulatedServer, delta: bytes) -> None:
        """Record what a server shows for the keys in its answer to a pull. Another may have sent an equal one."""
        store = server.store()
        for key in {write.key for write in unpack_delta(delta).writes}:
            self._shown[delta, key] = min(store[key].timestamp, self._shown.get((delta, key), store[key].timestamp))

    def check_delta_received(self, server: SimulatedServer, delta: bytes) -> None:
        """Check that a delta has not made a server show a sibling that had lost at its sender."""
        store = server.store()
        for key in {write.key for write in unpack_delta(delta).writes}:
            if key not in store or store[key].timestamp < self._shown[delta, key]:
                raise InvariantError(f"server {server.id} shows {store.get(key)}, but was sent a loser of {key!r}")

    # -- answers -------------------------------------------------------------------------------------------

    def expected_answer(
        self, client: SimulatedClient, key: bytes, current: dict[int, Write | None]
    ) -> OperationOutcome:
        """Compute the correct outcome of a get from the *current* write on each usable server, in connection order."""
        seen = self._ghost.seen.get((client.id, key), 0)
        for server, write in current.items():
            if write is None and not seen:
                return NoValue(server)
            if write is not None and write.timestamp >= seen:
                return Value(write.value, server, write.timestamp)
        return StaleAnswers() if current else NoUsableServer()

    def check_get(
        self, client: SimulatedClient, key: bytes, outcome: OperationOutcome, expected: OperationOutcome
    ) -> None:
        """Check the outcome of a get, and the session guarantees."""
        if type(outcome) is not type(expected) or (outcome != expected and not isinstance(expected, StaleAnswers)):
            raise InvariantError(f"get {client.id} {key!r}: {outcome}, not {expected}")
        if isinstance(outcome, Value):
            self._check_read(client, key, outcome.value)

    def _check_read(self, client: SimulatedClient, key: bytes, value: bytes) -> None:
        """Check Read Your Writes and Monotonic Reads."""
        write = self._ghost.write_of(value)
        if write is None or write.key != key:
            raise InvariantError(f"get {client.id} {key!r}: {value!r}, which nobody has put there")
        seen = self._ghost.seen.get((client.id, key), 0)
        if write.timestamp < seen:
            raise InvariantError(f"get {client.id} {key!r}: {value!r}, older than what the session has seen")
        self._ghost.seen[client.id, key] = write.timestamp

    def check_failed_put(
        self, client: SimulatedClient, asked: list[SimulatedServer], outcome: OperationOutcome
    ) -> None:
        """Check that a put had a reason to fail. *asked* are the client's servers that ran when it was issued."""
        survivors = [server for server in asked if server.running]
        if not asked:
            expected: type[OperationOutcome] = NoUsableServer
        elif survivors and not survivors[0].full:
            expected = Stored
        else:  # a server that crashed during the put may have logged it
            expected = UncertainPut if len(survivors) < len(asked) else Refusal
        if type(outcome) is not expected:
            raise InvariantError(f"a put of {client.id}: {outcome}, not {expected.__name__}")

    def check_batch_command(
        self,
        client: SimulatedClient,
        server: int,
        command: Command,
        outcome: OperationOutcome,
        current: dict[bytes, Write],
    ) -> None:
        """Check the outcome of a command that *server* executed in a batch that has committed.

        *current* is that server's store before the command, and is updated in place.
        """
        key = command.key
        if command.name == "get":
            self.check_get(client, key, outcome, self.expected_answer(client, key, {server: current.get(key)}))
            return
        if not isinstance(outcome, Stored) or outcome.server != server:
            raise InvariantError(f"a put of {client.id} in a batch: {outcome}")
        self._ghost.acknowledge(client.id, server, key, outcome.timestamp)
        write = self._ghost.write_of(command.value)
        if write is None:
            raise InvariantError(f"a put of {client.id} in a batch: {outcome}, but it was never logged")
        current[key] = max(write, current.get(key, write), key=lambda write: write.version)
