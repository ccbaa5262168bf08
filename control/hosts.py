"""The interface to the machines of a run, and its implementation for the local machine.

Process ids and file paths only have a meaning on one machine, so everything that uses them goes through a `Host`.
control/remote/ implements the same interface over ssh and Dask.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Protocol

from base.diagnostics import module_output
from base.formats.limits import EXIT_TIMEOUT_SECONDS
from base.formats.store_folder import cut_batch, folder_of, holds_store
from base.processes.run_directory import RunDirectory, check_length
from base.processes.spawner import ForkServer, RoleName, Roles
from base.rpc import addresses, transport
from control.language.grammar import CommandError


class EngineError(Exception):
    """The remote hosts, or one of them, can't be used."""


class Host(Protocol):
    """A machine that runs servers and clients."""

    @property
    def name(self) -> str:
        """The name shown to users; empty for the local host."""

    @property
    def is_local(self) -> bool:
        """Whether this is the master's own machine, whose processes it can sample."""

    @property
    def is_lost(self) -> bool:
        """Whether the host has become unreachable. All its processes are then considered dead."""

    def start(self, role: RoleName, node_id: int, name: str) -> tuple[int, str]:
        """Start a "watchdog" or a "client" and return its pid and address.

        *name* must be unique in the run. Raises CallError or CallInterruptedError, leaving no process behind.
        """

    def new_address(self, name: str) -> str:
        """Return an address for a new server to listen on. Its watchdog reports the actual address."""

    def connect(self, address: str, timeout: float) -> transport.Remote:
        """Connect to a process on this host. The connection closes if the host is lost. Raises CallError."""

    def kill(self, pid: int, timeout: float) -> bool:
        """Kill a process of this run. Return True if it exits within *timeout* seconds or the host is lost."""

    def exit_signal(self, pid: int) -> int:
        """Return the signal that has just killed a watchdog or client, or 0 if none is known."""

    def find_network_fault(self, address: str) -> str:
        """Describe which other host can't reach the live server at *address*; return "" if there is none."""

    def folder(self, server_id: int) -> str:
        """Return the path of a server's store on this host."""

    def has_store(self, server_id: int) -> bool:
        """Return whether the server's folder has any files. Raises OSError, CallError."""

    def cut_batch(self, server_id: int, batch: int, persistent: bool) -> None:
        """Remove a batch from a dead server's log. Raises StorageError, or CallError if the host doesn't answer."""


class Hosts(Protocol):
    """All hosts of a run."""

    def host_for_server(self, server_id: int) -> Host:
        """Choose the host for a server: the one with its store, if it has one. Raises CommandError."""

    def host_for_client(self, client_id: int) -> Host:
        """Choose the host for a client. Raises CommandError."""

    def has_new_loss(self) -> bool:
        """Return whether a host has been lost since the previous call."""

    def record_placement(self, server_id: int) -> None:
        """Record the host of a server that has started, for revivals and later runs. Raises StorageError."""

    def end(self) -> None:
        """Fetch the traces, stop the remaining processes and remove the run's files on all hosts. Blocks."""


def load_roles() -> Roles:
    """Import the entry points that the fork server runs. The master itself never loads them."""
    with module_output.importing():
        import client
        import watchdog

    return {"watchdog": watchdog.main, "client": client.main}


class LocalHost:
    """The only host of a run without `--hosts` or `--engine`. Implements both `Host` and `Hosts`."""

    name = ""
    is_local = True
    is_lost = False

    def __init__(
        self, data_directory: Path | None, timeout: float, run: RunDirectory, remote_stores: Mapping[int, str]
    ) -> None:
        """Start the fork server. This forks, so call it before starting any thread. Raises OSError.

        *remote_stores* maps server ids to the other machines on which earlier runs left their stores.
        """
        self._run = run
        self._remote_stores = remote_stores
        self._stores = data_directory or run.make_stores()
        check_length(self._stores)
        addresses.check_socket_directory(run.path)
        self._fork_server = ForkServer(load_roles, run.path, run.remove_folders, timeout)
        try:
            run.record_fork_server(self._fork_server.pid)
        except OSError:
            self.end()
            raise

    def start(self, role: RoleName, node_id: int, name: str) -> tuple[int, str]:
        return self._fork_server.start(role, node_id, name)

    def new_address(self, name: str) -> str:
        return addresses.new_address(self._run.path, name)

    def connect(self, address: str, timeout: float) -> transport.Remote:
        return transport.Remote(address, timeout)

    def kill(self, pid: int, timeout: float) -> bool:
        return self._fork_server.kill(pid, timeout)

    def exit_signal(self, pid: int) -> int:
        return self._fork_server.exit_signal(pid)

    def find_network_fault(self, address: str) -> str:
        return ""

    def folder(self, server_id: int) -> str:
        return str(folder_of(self._stores, server_id))

    def has_store(self, server_id: int) -> bool:
        return holds_store(folder_of(self._stores, server_id))

    def cut_batch(self, server_id: int, batch: int, persistent: bool) -> None:
        cut_batch(folder_of(self._stores, server_id), batch, persistent)

    def host_for_server(self, server_id: int) -> Host:
        if server_id in self._remote_stores:
            raise CommandError(
                f"its store is on host {self._remote_stores[server_id]}, so it needs --hosts or --engine"
            )
        return self

    def host_for_client(self, client_id: int) -> Host:
        return self

    def has_new_loss(self) -> bool:
        return False

    def record_placement(self, server_id: int) -> None:
        pass

    def end(self) -> None:
        self._fork_server.end(EXIT_TIMEOUT_SECONDS)
