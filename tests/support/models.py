"""A replica for tests that need no log."""

from __future__ import annotations

from formats.messages import Operation, Write
from model import Model
from vector_clock import NodeClock


class UnloggedModel(Model):
    def put(self, key: bytes, value: bytes, timestamp: int, client_clock: NodeClock | None = None) -> Write:
        """Create a write and apply it at once."""
        decision = self.decide([Operation(key, value, timestamp, clock=client_clock)])
        self.commit(decision)
        return decision.writes[0]
