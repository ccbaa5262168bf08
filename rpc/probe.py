"""A client's connection to a server, which probes the server before reporting it as unresponsive.

The master kills a server that a client reports. The probe can't be left to the master: by then the client has failed
over, and the first server must not execute the abandoned call later.
"""

from __future__ import annotations

from contextlib import closing
from typing import Any

from formats.limits import PROBE_SECONDS
from rpc.connection import Reply
from rpc.deadline import Deadline
from rpc.transport import CallError, Remote, ResourceLimitError, UnresponsiveError


class ProbingRemote(Remote):
    """A `Remote` that extends an expired timeout once if the server turns out to be merely busy."""

    def __init__(self, address: str, timeout: float) -> None:
        super().__init__(address, timeout)
        self._address = address
        self.grace_period = timeout / 2
        """The seconds that the probe and the extension may take together."""

    def wait_for(self, reply: Reply, deadline: Deadline) -> Any:
        try:
            return super().wait_for(reply, deadline)
        except UnresponsiveError:
            ping_timeout = min(PROBE_SECONDS, self.grace_period / 2)
            extension = Deadline(self.grace_period - ping_timeout)
            if not self.alive or not self._is_healthy(ping_timeout, extension):
                raise
        return super().wait_for(reply, extension)

    def _is_healthy(self, ping_timeout: float, deadline: Deadline) -> bool:
        """Check that the server answers on a new connection and isn't stuck in a write to its log."""
        try:
            with closing(Remote(self._address, ping_timeout)) as probe:
                probe.call("ping")
                return not probe.send("is_hung", self.timeout).wait(deadline)
        except CallError as failure:
            return isinstance(failure, ResourceLimitError)
