"""Starting servers and clients, reviving servers, and undoing a start that has failed.

May live here: starting the processes of one id, until they can be called; the errors of a start, and the warnings about
a store that was lost or damaged. May not: links, connections, and who learns of them (control/cluster.py); how a store
is read (storage.py).
"""

from __future__ import annotations

from collections.abc import Callable

import msgpack

from control.grammar import CommandError
from control.hosts import Host, Hosts
from control.membership import ClientEntry, Membership, ServerEntry
from control.settings import Settings
from control.supervisor import Supervisor
from formats.limits import RECOVERY_TIMEOUTS
from formats.wal import StorageError
from rpc import transport
from rpc.spawner import Options
from vector_clock import HybridClock


class Launcher:
    """Starts the processes of servers and clients."""

    def __init__(
        self,
        settings: Settings,
        members: Membership,
        supervisor: Supervisor,
        hosts: Hosts,
        clock: HybridClock,
        warn: Callable[[str], None],
    ) -> None:
        """*warn* is called with a description of damage, or of the loss of a folder, that a server has survived."""
        self._settings = settings
        self._members = members
        self._supervisor = supervisor
        self._hosts = hosts
        self._clock = clock
        self._warn = warn

    def start_server(self, server: ServerEntry) -> None:
        """Start or revive a server, and wait until it is ready. Raises CommandError; then the start is undone."""
        ident = server.id
        try:
            server.host = self._hosts.of_server(ident)
            lost = ident in self._members.servers and not server.host.has_store(ident)
            self._clock.observe(self._start_on_host(server))
            self._hosts.keep_place(ident)
        except (transport.CallError, StorageError, OSError, MemoryError, CommandError) as error:
            self._discard(server)
            raise CommandError(f"server {ident} could not be started: {transport.why(error)}") from error
        except transport.CallInterruptedError:
            self._discard(server)
            raise CommandError(f"gave up waiting; server {ident} was not started") from None
        if lost:
            folder = server.host.folder(ident)
            self._warn(f"{folder}: missing or empty; what server {ident} had will be fetched from servers that have it")

    def _start_on_host(self, server: ServerEntry) -> int:
        """Start a server on its host, and wait until it is ready; returns the largest timestamp in its store.

        Raises Failure, StorageError, OSError, CommandError, MemoryError or Interrupted; then call `_discard`.
        """
        host = server.host
        assert host is not None
        if server.uncut is not None and host.has_store(server.id):
            host.cut_batch(server.id, server.uncut, self._settings.fsync)
        server.uncut = None
        incarnation = self._clock.next()
        if server.watchdog is None:
            server.watchdog_pid, address = host.start("watchdog", server.id, f"watchdog-{server.id}-{incarnation}")
            server.watchdog = host.connect(address, self._supervisor.limit)
            self._supervisor.watch(server.watchdog, server)
        address = host.new_address(f"server-{server.id}-{incarnation}")
        started = server.watchdog.call("start", address, self._options(server.id, host, incarnation))
        if isinstance(started, str):
            raise transport.ResourceLimitError(started)
        server.pid, server.address = started
        server.remote = host.connect(server.address, self._supervisor.limit)
        self._supervisor.watch(server.remote, server)
        return self._await_recovery(server.remote)

    def _options(self, ident: int, host: Host, incarnation: int) -> bytes:
        """What a server is started with, packed."""
        options = Options(
            server=ident,
            incarnation=incarnation,
            folder=host.folder(ident),
            gossip_interval=self._settings.gossip_interval,
            fsync=self._settings.fsync,
            timeout=self._settings.timeout,
            kept=self._settings.data_directory is not None,
            batch_limit=self._settings.batch_limit,
            shape=self._settings.shape,
            seed=self._settings.seed,
        )
        packed: bytes = msgpack.packb(options._asdict(), unicode_errors="surrogateescape")
        return packed

    def _await_recovery(self, remote: transport.Remote) -> int:
        """Wait until a server has recovered, as long as it makes progress; returns the largest timestamp found."""
        interval = min(1.0, self._settings.timeout / 2)
        progress = 0
        stalled = 0.0  # counted in intervals, so that a pause of the whole run adds nothing
        while stalled <= RECOVERY_TIMEOUTS * self._settings.timeout:
            state, *details = remote.call("state", interval)
            if state == "failed":
                raise CommandError(details[0])
            if state == "ready":
                largest, damages = details
                for damage in damages:
                    self._warn(
                        f"{damage}; the file is set aside, and what is lost will be fetched from servers that have it"
                    )
                return int(largest)
            (bytes_done,) = details
            stalled = stalled + interval if bytes_done == progress else 0.0
            progress = bytes_done
        raise CommandError("no progress in reading its store")

    def _discard(self, server: ServerEntry) -> None:
        """Undo a start that has failed. A server that is known from before keeps its watchdog."""
        self._supervisor.kill([server])
        self._supervisor.forget_process(server)
        if server.id not in self._members.servers:
            self._supervisor.drop_watchdog(server)

    def start_client(self, ident: int) -> ClientEntry:
        """Start a client. Raises CommandError; then no process of it remains."""
        client = ClientEntry(ident)
        try:
            client.host = host = self._hosts.of_client(ident)
            client.pid, address = host.start("client", ident, f"client-{ident}-{self._clock.next()}")
            client.remote = host.connect(address, self._settings.timeout)
            self._supervisor.watch(client.remote, client)
        except (transport.CallError, StorageError, MemoryError, CommandError) as error:
            self._supervisor.kill_client(client)
            raise CommandError(f"client {ident} could not be started: {transport.why(error)}") from error
        except transport.CallInterruptedError:
            raise CommandError(f"gave up waiting; client {ident} was not started") from None
        return client
