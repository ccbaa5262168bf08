"""Decides which remote host runs each server and client.

New processes are assigned round-robin in the order of the host names, unless `--place` names a host. A server then
stays with its store, in later runs too. It changes hosts only at its first start in a run, and only if the new host
sees the very same store on a shared disk (fingerprint.py).
"""

from collections.abc import Callable, Iterator

from base.formats.limits import EXIT_TIMEOUT_SECONDS
from base.formats.store_folder import folder_of, holds_store
from base.processes.run_directory import RunDirectory
from base.processes.spawner import ForkServer
from control.data_directory import DataDirectory
from control.hosts import EngineError, Host
from control.language.grammar import CommandError
from control.remote import fingerprint
from control.remote.host import RemoteHost
from control.remote.host_list import PlacementRules, natural_key
from control.remote.pool import HostPool
from control.settings import Engine, Settings


class Placement:
    """The `Hosts` of a run with `--hosts` or `--engine`."""

    def __init__(
        self,
        engine: Engine,
        settings: Settings,
        run: RunDirectory,
        data: DataDirectory | None,
        warn: Callable[[str], None],
    ) -> None:
        """Start an agent on each host. Raises EngineError, OSError, StorageError.

        This forks, so call it before starting any thread. *warn* reports problems that the run survives.
        """
        self._engine = engine
        self._data = data
        self._warn = warn
        try:
            self._rules = PlacementRules.read(engine.places) if engine.places else PlacementRules()
        except ValueError as error:
            raise EngineError(str(error)) from error
        self._store_hosts: dict[int, str] = data.read_hosts() if data else {}
        self._chosen: dict[int, RemoteHost] = {}
        """Server or client id -> the host most recently chosen for it."""
        self._started: dict[int, RemoteHost] = {}
        """Server id -> the host of its latest successful start in this run."""
        self._turn = 0
        self._known_losses = 0
        # This fork server starts nothing. It only removes the run's local files if the master is killed.
        self._janitor = ForkServer(dict, run.path, run.remove_folders, settings.timeout)
        try:
            run.record_fork_server(self._janitor.pid)
            self._pool = HostPool(engine, settings, run, warn)
        except BaseException:
            self._janitor.end(EXIT_TIMEOUT_SECONDS)
            raise
        self.missing = [f"host {name} is not used: {reason}" for name, reason in self._pool.errors.items()]
        """Warnings about the hosts that could not be used at the start."""
        self.largest_timestamp = max(host.largest_timestamp for host in self._pool.hosts.values())
        """The largest timestamp that was stored on any host at the start."""

    def has_new_loss(self) -> bool:
        before, self._known_losses = self._known_losses, self._pool.count_losses()
        return self._known_losses > before

    def host_for_server(self, server_id: int) -> Host:
        if server_id not in self._store_hosts:
            host = self._choose(server_id)
            self._check_local_store(server_id, host)
        else:
            try:
                host = self._previous_host(server_id)
            except CommandError:
                sharing = self._host_sharing_store(server_id)
                if sharing is None:
                    raise
                host = sharing
        self._chosen[server_id] = host
        return host

    def host_for_client(self, client_id: int) -> Host:
        previous = self._chosen.get(client_id)
        host = self._pool.hosts[previous.name] if previous else None
        if host is None or host.is_lost:
            host = self._choose(client_id)
        self._chosen[client_id] = host
        return host

    def record_placement(self, server_id: int) -> None:
        host = self._chosen[server_id]
        if self._data is not None:
            if self._store_hosts.get(server_id) != host.name:
                self._data.write_hosts(self._store_hosts | {server_id: host.name})
            fingerprint.save(self._data.path, server_id, host.renew_fingerprint(server_id))
        self._store_hosts[server_id] = host.name
        self._started[server_id] = host

    def end(self) -> None:
        self._pool.close()
        self._janitor.end(EXIT_TIMEOUT_SECONDS)

    # -- servers that have a store -------------------------------------------------------------------------

    def _previous_host(self, server_id: int) -> RemoteHost:
        """Return the host on which a server last ran. Raises CommandError if it can't run there again."""
        name, placed = self._store_hosts[server_id], self._rules.host_of(server_id)
        if placed not in (None, name):
            raise CommandError(f"its store is on host {name}, but {self._engine.places} places it on {placed}")
        host = self._pool.get(name)
        if host is None:
            raise CommandError(f"its store is on host {name}, which can't be used: {self._pool.errors[name]}")
        is_new_agent = self._started.get(server_id) is not host  # the name may now belong to another machine
        if self._data is not None and is_new_agent and not host.has_store(server_id):
            raise CommandError(
                f"its store should be in {host.folder(server_id)} on host {name}, but is not; "
                f"if it is lost for good, remove the line of server {server_id} from {self._data.path / 'hosts'}"
            )
        return host

    def _host_sharing_store(self, server_id: int) -> RemoteHost | None:
        """Find a host that sees the store which an earlier run left on another host.

        The server locks the store when it starts, and fails if it is still in use. A server that has started in this
        run never moves, because its old process may still be writing on a host that is merely unreachable.
        """
        if self._data is None or server_id in self._started:
            return None
        expected = fingerprint.load(self._data.path, server_id)
        if not expected:
            return None
        placed = self._rules.host_of(server_id)
        candidates = [self._pool.get(placed)] if placed else self._round_robin()
        return next((host for host in candidates if host and host.fingerprint(server_id) == expected), None)

    def _check_local_store(self, server_id: int, host: RemoteHost) -> None:
        """Refuse to start a server empty on *host* while its store is on the master's machine.

        If the host has another store, only warn: that may be a leftover, or a copy that the user has put there.
        """
        if self._data is None or not holds_store(folder := folder_of(self._data.path, server_id)):
            return
        if not host.has_store(server_id):
            raise CommandError(f"its store is {folder} on this machine, but not on host {host.name}")
        if not fingerprint.is_shared(self._data.path, server_id, host.renew_fingerprint(server_id)):
            self._warn(
                f"server {server_id} has two stores; from now on it uses {host.folder(server_id)} on host {host.name}, "
                f"and ignores {folder} on this machine"
            )

    # -- new processes -------------------------------------------------------------------------------------

    def _choose(self, node_id: int) -> RemoteHost:
        """Return the host that `--place` names, or else the next live one. Raises CommandError."""
        if placed := self._rules.host_of(node_id):
            host = self._pool.get(placed)
            if host is None:
                raise CommandError(f"host {placed} can't be used: {self._pool.errors[placed]}")
            return host
        for host in self._round_robin():
            if not host.is_lost:
                return host
        for lost in self._round_robin():
            if host := self._pool.get(lost.name):
                return host
        raise CommandError("there is no host left")

    def _round_robin(self) -> Iterator[RemoteHost]:
        """Yield each host once, continuing after the one that was yielded last."""
        names = sorted(self._pool.hosts, key=natural_key)
        for _ in names:
            name = names[self._turn % len(names)]
            self._turn += 1
            yield self._pool.hosts[name]
