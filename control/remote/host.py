"""The master's handle on one remote host: the calls to its agent, and all connections to that host.

The master may be waiting for a server when that server's host is lost. So one thread per host watches the agent's
connection, and aborts all other connections to the host when it closes.
"""

import errno
import os
import signal
import socket
import threading
import time
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from base.formats.limits import AGENT_KILL_TIMEOUTS, EXIT_TIMEOUT_SECONDS
from base.formats.store_folder import folder_of
from base.formats.wal import StorageError
from base.processes.spawner import RoleName, exit_signal, start
from base.rpc import addresses, tls, transport
from base.rpc.stubs import Call, stub
from base.system.deadline import Deadline
from base.system.descriptors import wait_for
from control.remote.backend import Backend, HostInfo
from control.remote.bootstrap import EXIT_SECONDS

if TYPE_CHECKING:
    from control.remote.agent import AgentService

_AGENT: AgentService = stub()

UNREACHABLE = (errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH, errno.ENETDOWN)
"""The socket errors that mean that a machine isn't responding."""


PROBE_SECONDS = 0.5
"""The timeout for diagnostic calls and test connections, and for the watching thread to notice a lost agent."""


class RemoteHost:
    """A `Host` that is controlled through an agent."""

    is_local = False

    def __init__(
        self,
        info: HostInfo,
        greeting: dict[str, Any],
        backend: Backend,
        peers: Mapping[str, RemoteHost],
        timeout: float,
        host_timeout: float,
    ) -> None:
        """Connect to the agent that sent *greeting*. Raises CallError, OSError.

        *peers* is a live view of all hosts of the run. *timeout* applies to each call, and the host is lost after it
        has been unreachable for *host_timeout* seconds.
        """
        self.info = info
        self.name = info.name
        self.timed_out = False
        """Whether the host was lost because its machine stopped responding."""
        self.endpoint = tls.endpoint_of(greeting["address"])
        """The IP address and port at which the agent listens."""
        self.largest_timestamp = int(greeting["largest timestamp"])
        """The largest timestamp in the host's stores when its agent started."""
        self._stall_seconds = AGENT_KILL_TIMEOUTS * timeout
        self._host_timeout = host_timeout
        self._stores = Path(greeting["stores"])
        self._backend = backend
        self._peers = peers
        self._disconnected = threading.Event()
        self._lock = threading.Lock()
        self._remotes: weakref.WeakSet[transport.Remote] = weakref.WeakSet()
        if error := tls.try_connect(self.endpoint, host_timeout):  # the handshake below may take longer
            raise error
        sock = tls.connect(greeting["address"], timeout)
        tls.detect_loss(sock, host_timeout)
        watched = socket.socket(fileno=os.dup(sock.fileno()))
        self._agent = transport.Remote(sock, timeout)
        threading.Thread(target=self._watch, args=(watched,), daemon=True).start()

    # -- connections -----------------------------------------------------------------------------------------

    @property
    def is_lost(self) -> bool:
        with self._lock:  # held until all connections are aborted
            return self._disconnected.is_set()

    def _watch(self, watched: socket.socket) -> None:
        """Wait until the agent's connection closes, and then abort all other connections to this host."""
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        wait_for(watched.fileno(), transport.HANGUP)
        with watched:
            if watched.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) in UNREACHABLE:
                self.timed_out = True
        with self._lock:
            for remote in self._remotes:
                remote.abort()
            self._disconnected.set()

    def connect(self, address: str, timeout: float) -> transport.Remote:
        if self.is_lost:
            raise transport.UnreachableError(f"host {self.name} is gone")
        remote = transport.Remote(address, timeout)
        with self._lock:
            if not self._disconnected.is_set():
                self._remotes.add(remote)
                return remote
        remote.close()
        raise transport.UnreachableError(f"host {self.name} is gone")

    def is_reachable(self) -> bool:
        """Return whether the machine responds now, if only by refusing the connection. Blocks."""
        error = tls.try_connect(self.endpoint, self._host_timeout)
        return error is None or isinstance(error, ConnectionRefusedError)

    def find_network_fault(self, address: str) -> str:
        endpoint = tls.endpoint_of(address)

        def is_listening() -> bool:
            return not self.is_lost and tls.try_connect(endpoint, PROBE_SECONDS) is None

        if not is_listening():
            return ""
        for peer in self._peers.values():
            reason = peer._try_connect(address)
            if reason and is_listening():  # the server may have died in the meantime
                return f"host {peer.name} can't reach port {endpoint.port} of host {self.name}: {reason}"
        return ""

    def _try_connect(self, address: str) -> str:
        """Return why this host can't connect to *address*, or "" if it can or its agent doesn't answer."""
        try:
            return self._agent.call(Call(_AGENT.exposed_try_connect, address, PROBE_SECONDS), timeout=2 * PROBE_SECONDS)
        except transport.CallError, transport.CallInterruptedError:
            return ""

    # -- processes and stores --------------------------------------------------------------------------------

    def start(self, role: RoleName, node_id: int, name: str) -> tuple[int, str]:
        return start(self._agent, f"the agent on host {self.name}", role, node_id, name)

    def new_address(self, name: str) -> str:
        return addresses.new_address(f"tls:{self.endpoint.ip}", name)

    def kill(self, pid: int, timeout: float) -> bool:
        """Kill a process. If the agent doesn't answer, kill the agent and everything that it started."""
        try:
            return self._agent.call(
                Call(_AGENT.exposed_kill_process, pid, timeout), timeout=2 * timeout + self._stall_seconds
            )
        except transport.CallInterruptedError:
            return True  # the agent will execute this call before any later one
        except transport.UnresponsiveError:
            return self.kill_agent()
        except transport.CallError:  # the agent is gone, and so are its children
            Deadline(PROBE_SECONDS).wait(self._disconnected.wait)  # `is_lost` decides how their deaths are reported
            return True

    def exit_signal(self, pid: int) -> int:
        return exit_signal(self._agent, pid)

    def kill_agent(self) -> bool:
        """Kill the agent and its children. Return whether they are known to be gone. Blocks."""
        self._stall_seconds = 0.0  # nothing is left to save, so later kills must not wait as long again
        self._backend.stop_agent(self.info)
        return Deadline(EXIT_SECONDS + EXIT_TIMEOUT_SECONDS).wait(self._disconnected.wait)

    def folder(self, server_id: int) -> str:
        return str(folder_of(self._stores, server_id))

    def has_store(self, server_id: int) -> bool:
        return self._agent.call(Call(_AGENT.exposed_has_store, server_id))

    def fingerprint(self, server_id: int) -> str:
        """Return the fingerprint of a store on this host, or "" if there is none or the agent doesn't answer."""
        try:
            return self._agent.call(Call(_AGENT.exposed_fingerprint, server_id))
        except transport.CallError:
            return ""

    def renew_fingerprint(self, server_id: int) -> str:
        """Give a store on this host a new fingerprint, and return it. Raises CallError."""
        return self._agent.call(Call(_AGENT.exposed_renew_fingerprint, server_id))

    def cut_batch(self, server_id: int, batch: int, persistent: bool) -> None:
        error = self._agent.call(Call(_AGENT.exposed_cut_batch, server_id, batch, persistent))
        if error is not None:
            raise StorageError(error)

    # -- shutdown --------------------------------------------------------------------------------------------

    def fetch_traces(self, folder: Path) -> dict[str, int]:
        """Copy this host's traces to a local folder, and return each file's clock offset. Raises OSError, CallError."""
        offset = self._clock_offset()
        names = self._agent.call(Call(_AGENT.exposed_trace_files))
        for name in names:
            with open(folder / os.path.basename(name), "wb") as file:
                while chunk := self._agent.call(Call(_AGENT.exposed_read_trace, name, file.tell())):
                    file.write(chunk)
        return dict.fromkeys(names, offset)

    def _clock_offset(self) -> int:
        """Estimate the nanoseconds to add to this host's clock to get ours; 0 if they appear to be the same clock."""
        sent = time.monotonic_ns()
        remote_time = self._agent.call(Call(_AGENT.exposed_clock))
        received = time.monotonic_ns()
        return 0 if sent <= remote_time <= received else (sent + received) // 2 - remote_time

    def request_shutdown(self) -> None:
        """Ask the agent to shut down, without waiting."""
        try:
            self._agent.notify(Call(_AGENT.exposed_end))
        except transport.CallError:
            pass  # it is gone

    def wait_for_shutdown(self) -> bool:
        """Wait for the agent to exit, and return whether it did in time."""
        gone = Deadline(EXIT_TIMEOUT_SECONDS).wait(self._disconnected.wait)
        self._agent.close()
        return gone
