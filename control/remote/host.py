"""One host of a cluster, as the master has it: the agent there, and all connections to that host.

May live here: what is asked of an agent, noticing that it can't be asked any more, and what ssh and Dask have to offer
for starting one (`Way`). May not: which hosts there are (control/remote/placement.py).

The master's thread may be waiting for a server when the server's host is lost. So a thread for each host waits for the
end of the connection to the agent, and then ends all other connections to that host. This is the only thing that the
threads do.
"""

from __future__ import annotations

import errno
import os
import re
import select
import signal
import socket
import threading
import time
import weakref
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from control.remote.bootstrap import END_SECONDS
from formats.limits import EXIT_TIMEOUT_SECONDS
from formats.wal import StorageError
from rpc import tls, transport
from rpc.spawner import start
from storage import folder_of

UNREACHABLE = (errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH, errno.ENETDOWN)
"""How the system says that nothing is heard of a machine."""


ACTIVITY_SECONDS = 0.5
"""How long an agent may take to say what a process does."""


class Found(NamedTuple):
    """A host: what it is called, and the address of the Dask worker there, if it has one."""

    name: str
    worker: str = ""

    @property
    def ip(self) -> str:
        """The IP address of that worker; empty without one."""
        return self.worker.rpartition("://")[2].rpartition(":")[0].strip("[]")


class Way(Protocol):
    """How agents get to hosts. Every method may block; several threads may call them at the same time."""

    def hosts(self) -> list[Found]:
        """The hosts that there are now. Raises EngineError."""

    def start_agent(self, host: Found, parcel: bytes) -> dict[str, Any]:
        """Start an agent (`agent_start.deliver`); returns what it says of itself. Raises EngineError."""

    def end_agent(self, host: Found) -> None:
        """Have the agent that was started last on a host killed, also if it is still being started. Raises nothing."""

    def end(self) -> None:
        """End what is here of all this: the agents have ended, as far as they can be reached. Raises nothing."""


def natural(name: str) -> list[str | int]:
    """A key by which hosts are sorted, so that worker-2 comes before worker-10."""
    return [int(part) if part.isdigit() else part for part in re.split("([0-9]+)", name)]


class RemoteHost:
    """A host with an agent (`control.hosts.Host`)."""

    def __init__(
        self,
        found: Found,
        about: dict[str, Any],
        way: Way,
        timeout: float,
        host_timeout: float,
    ) -> None:
        """Connect to an agent, *about* which this is known (`_Agent.about`). Raises Failure, OSError.

        *timeout* of each call, *host_timeout* until the host counts as lost, in seconds.
        """
        self.found = found
        self.can_be_reached = True
        """False if it was lost since nothing was heard of its machine."""
        self.endpoint: tuple[str, int] = (about["ip"], int(about["address"].rpartition(":")[2]))
        """The IP address and port at which the agent listens."""
        self._host_timeout = host_timeout
        self._stores = Path(about["stores"])
        self._way = way
        self._timeout = timeout
        self._ended = threading.Event()
        self._lock = threading.Lock()
        self._remotes: weakref.WeakSet[transport.Remote] = weakref.WeakSet()
        socket.create_connection(self.endpoint, host_timeout).close()  # the agent may take longer, but not its machine
        sock = tls.connect(about["address"], timeout)
        tls.detect_loss(sock, host_timeout)
        watched = socket.socket(fileno=os.dup(sock.fileno()))
        self._agent = transport.Remote(sock, timeout)
        threading.Thread(target=self._watch, args=(watched,), daemon=True).start()

    @property
    def name(self) -> str:
        return self.found.name

    # -- the loss of the host ------------------------------------------------------------------------------

    @property
    def is_lost(self) -> bool:
        with self._lock:  # so that all connections have ended, if it is
            return self._ended.is_set()

    def _watch(self, watched: socket.socket) -> None:
        """Wait for the end of the connection to the agent, and then end all others to this host."""
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        poller = select.poll()
        poller.register(watched, transport.ENDED)
        poller.poll()
        with watched:
            if watched.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) in UNREACHABLE:
                self.can_be_reached = False
        with self._lock:
            for remote in self._remotes:
                remote.abort()
            self._ended.set()

    def connect(self, address: str, timeout: float) -> transport.Remote:
        if self.is_lost:
            raise transport.UnreachableError(f"host {self.name} is gone")
        remote = transport.Remote(address, timeout)
        with self._lock:
            if not self._ended.is_set():
                self._remotes.add(remote)
                return remote
        remote.close()
        raise transport.UnreachableError(f"host {self.name} is gone")

    def answers(self) -> bool:
        """Whether its machine can be reached now. Blocks."""
        try:
            socket.create_connection(self.endpoint, self._host_timeout).close()
        except ConnectionRefusedError:
            pass  # by the machine itself
        except OSError:
            return False
        return True

    # -- what is done there --------------------------------------------------------------------------------

    def start(self, role: str, ident: int, name: str) -> tuple[int, str]:
        return start(self._agent, f"the agent on host {self.name}", role, ident, name)

    def new_address(self, name: str) -> str:
        return transport.new_address(f"tls:{self.endpoint[0]}", name)

    def kill(self, pid: int, patience: float) -> bool:
        """If the agent does not answer, it is ended, with all that is on its host."""
        try:
            return bool(self._agent.call("kill_process", pid, patience, timeout=2 * patience))
        except transport.CallInterruptedError:
            return True  # the agent has the call, and carries it out before anything that it is asked later
        except transport.UnresponsiveError:
            return self.end_by_force()
        except transport.CallError:
            return True  # the agent is gone, and with it what it has started

    def activity(self, pid: int) -> tuple[int, bool]:
        try:
            time, wants = self._agent.call("activity", pid, timeout=ACTIVITY_SECONDS)
            return time, wants
        except (transport.CallError, transport.CallInterruptedError):
            return 0, False

    def end_by_force(self) -> bool:
        """Have the agent killed, and all that it has started; returns whether that is certain. Blocks."""
        self._way.end_agent(self.found)
        return self._ended.wait(END_SECONDS + EXIT_TIMEOUT_SECONDS)

    def folder(self, server: int) -> str:
        return str(folder_of(self._stores, server))

    def has_store(self, server: int) -> bool:
        return bool(self._agent.call("has_store", server))

    def cut_batch(self, server: int, group: int, fsync: str) -> None:
        why = self._agent.call("cut_batch", server, group, fsync)
        if why is not None:
            raise StorageError(why)

    # -- the end of the run --------------------------------------------------------------------------------

    def fetch_traces(self, folder: Path) -> dict[str, int]:
        """Copy the traces of this host to a folder here. Blocks. Raises OSError, Failure.

        Returns what must be added to the times in each file, to have them in the time of this machine.
        """
        difference = self._difference()
        names = self._agent.call("trace_files")
        for name in names:
            with open(folder / os.path.basename(name), "wb") as file:
                while piece := self._agent.call("read_trace", name, file.tell()):
                    file.write(piece)
        return dict.fromkeys(names, difference)

    def _difference(self) -> int:
        """What must be added to this host's time, in nanoseconds; 0 if its clock is that of this machine. Blocks."""
        sent = time.monotonic_ns()
        there = int(self._agent.call("clock"))
        received = time.monotonic_ns()
        return 0 if sent <= there <= received else (sent + received) // 2 - there

    def tell_end(self) -> None:
        """Tell the agent that the run is over. Does not wait."""
        try:
            self._agent.tell("end")
        except transport.CallError:
            pass  # it is gone

    def wait_end(self) -> bool:
        """Wait until the agent is gone; returns whether that was in time."""
        gone = self._ended.wait(EXIT_TIMEOUT_SECONDS)
        self._agent.close()
        return gone
