"""A replica for tests that need no log."""

from collections.abc import Iterable

from base.formats.messages import Operation, Write
from model import Model
from vector_clock import NodeClock, clock_of


class UnloggedModel(Model):
    def write(self, key: bytes, value: bytes, timestamp: int, client_clock: NodeClock | None = None) -> Write:
        """Create a write and apply it at once."""
        decision = self.decide([Operation(key, value, timestamp, clock=client_clock)])
        self.commit(decision)
        return decision.writes[0]

    def learn(self, writes: Iterable[Write]) -> None:
        """Apply writes one at a time, each with its own clock. Unlike those of a delta, they need not be concurrent."""
        for write in writes:
            self.apply([write], None, NodeClock(clock_of(write), write.timestamp))
