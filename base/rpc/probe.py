"""Probes: the last chance of a server that has missed a timeout.

A probe opens a new connection and makes two calls. `ping` shows that the process runs, and `await_progress` that it is
not stuck, for example on its disk. A server that passes is only busy, and gets more time. `await_progress` also
returns a count of merge steps, by which the master tells a long merge from an endless loop.

The master probes for its own calls (control/supervisor.py), and kills a server that a client reports. So a client must
probe too: afterwards it fails over, and the first server must not execute the abandoned call later.
"""

import threading
from contextlib import closing
from typing import Any

from base.formats.limits import PROBE_SECONDS
from base.formats.messages import ServerLoss
from base.rpc.connection import ResultSlot
from base.rpc.stubs import SERVER, Call
from base.rpc.transport import CallError, Remote, RemoteError, ResourceLimitError, UnresponsiveError
from base.system.deadline import TimeBudget


class WorkInProgress:
    """Counts a server's log writes and answers to pulls. Enter it for each one, from any thread."""

    def __init__(self) -> None:
        self._changed = threading.Condition(threading.Lock())
        self._started = self._finished = 0

    def __enter__(self) -> None:
        with self._changed:
            self._started += 1

    def __exit__(self, *_: object) -> None:
        with self._changed:
            self._finished += 1
            self._changed.notify_all()

    def await_progress(self) -> None:
        """Wait until one of the tasks in progress has ended, if there are any."""
        with self._changed:
            before = self._finished
            self._changed.wait_for(lambda: self._finished > before or self._finished == self._started)


class ProbingRemote(Remote):
    """A client's `Remote`, which extends an expired timeout once if the server turns out to be merely busy."""

    def __init__(self, address: str, timeout: float) -> None:
        super().__init__(address, timeout)
        self._address = address
        self.grace_period = timeout / 2
        """The seconds that the probe and the extension may take together."""

    def wait_for(self, reply: ResultSlot, deadline: TimeBudget) -> Any:
        try:
            return super().wait_for(reply, deadline)
        except UnresponsiveError:
            ping_timeout = min(PROBE_SECONDS, self.grace_period / 2)
            extension = self.new_deadline(self.grace_period - ping_timeout)
            if not self.alive or not self._is_healthy(ping_timeout, extension):
                raise
        return super().wait_for(reply, extension)

    def _is_healthy(self, ping_timeout: float, deadline: TimeBudget) -> bool:
        """Check that the server answers on a new connection and isn't stuck."""
        try:
            with closing(Remote(self._address, ping_timeout)) as probe:
                probe.call(Call(SERVER.exposed_ping))
                probe.send(Call(SERVER.exposed_await_progress)).wait(deadline)
                return True
        except CallError as failure:
            return isinstance(failure, ResourceLimitError)


def loss_of(failure: CallError) -> ServerLoss:
    """Describe a client's failed call for the master."""
    if isinstance(failure, RemoteError):
        return ServerLoss("failed", str(failure))
    return ServerLoss("unresponsive" if isinstance(failure, UnresponsiveError) else "died")
