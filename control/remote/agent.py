"""The agent: the process that starts a run's servers and clients on one remote host.

It is the host's fork server. It also does what the master does itself on a single machine: it kills processes by pid
and inspects the servers' folders. The master connects to the agent, so the host never needs to reach the master.

The agent leads its own session. It kills everything in that session and removes the run's files when the master's
connection closes or times out, when its parent (bootstrap.py) closes its standard input, and on SIGTERM.
"""

import ctypes
import json
import os
import select
import signal
import socket
import time
import traceback
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple, NoReturn
from urllib.parse import quote

from setproctitle import setproctitle

from base.diagnostics import debugging, module_output, tagged_output, tracing
from base.formats.limits import END_TIMEOUT_SECONDS
from base.formats.store_folder import cut_batch, folder_of, holds_store, largest_timestamp
from base.formats.wal import StorageError
from base.processes.forking import inherit
from base.processes.run_directory import RunDirectory, check_length
from base.processes.spawner import ForkService, Roles, kill_in_session, prepare_to_fork
from base.rpc import addresses, tls, transport
from base.rpc.tls import Credentials
from base.system import process_table
from base.system.deadline import Deadline
from base.system.descriptors import raise_descriptor_limit, wait_for
from base.system.files import IN_USE_REMEDY, Lock, make_folder
from control.remote import fingerprint

PARENT_SENTINEL = 0
"""The descriptor that closes when the parent is gone."""

PR_SET_CHILD_SUBREAPER = 36
"""An option of prctl(2)."""

MASTER_SECONDS = 30.0
"""How long the master may take to authenticate, counted from the first connection to the agent."""

TRACE_CHUNK_BYTES = 1 << 20
"""The size of the chunks in which a trace is sent."""


class AgentConfig(NamedTuple):
    """The settings that the master sends to a new agent. Times are in seconds."""

    host: str
    """The host name shown to users."""
    ip: str
    """The address that the agent and its children listen on; empty for the one that ssh connected to."""
    credentials: Credentials
    data_directory: str
    """The folder for the stores; empty for a temporary one."""
    lock_wait: float
    """How long to wait for another agent to release that folder."""
    traced: bool
    host_timeout: float
    """How long the master's machine may be unreachable before the agent shuts down."""

    def to_bytes(self) -> bytes:
        credentials = [part.decode("ascii") for part in self.credentials]
        return json.dumps(self._asdict() | {"credentials": credentials}).encode("ascii")

    @classmethod
    def from_bytes(cls, packed: bytes) -> AgentConfig:
        values = json.loads(packed)
        values["credentials"] = Credentials(*(part.encode("ascii") for part in values["credentials"]))
        return cls(**values)


# -- the service -----------------------------------------------------------------------------------------


class AgentService(ForkService):
    """The calls that the master makes to an agent."""

    def __init__(self, roles: Roles, run_directory: str, address_prefix: str, stores: Path) -> None:
        super().__init__(roles, run_directory, address_prefix)
        self._stores = stores
        self.ended = False
        """Whether the master has requested a shutdown."""

    def exposed_kill_process(self, pid: int, timeout: float) -> bool:
        """Kill a process of the run. Return whether it exited within *timeout* seconds."""
        return kill_in_session(os.getpid(), pid, timeout)

    def exposed_has_store(self, server_id: int) -> bool:
        """Return whether a server's folder has any files."""
        return holds_store(folder_of(self._stores, server_id))

    def exposed_cut_batch(self, server_id: int, batch: int, persistent: bool) -> str | None:
        """Remove a batch from a dead server's log. Return the error text if that fails."""
        try:
            cut_batch(folder_of(self._stores, server_id), batch, persistent)
        except StorageError as error:
            return str(error)
        return None

    def exposed_fingerprint(self, server_id: int) -> str:
        """Return the fingerprint of a server's store, or "" if there is none."""
        return fingerprint.compute(self._stores, server_id)

    def exposed_renew_fingerprint(self, server_id: int) -> str:
        """Give a server's store a new fingerprint, and return it."""
        return fingerprint.renew(self._stores, server_id)

    def exposed_try_connect(self, address: str, timeout: float) -> str:
        """Return why this host can't connect to *address*, or "" if it can."""
        error = tls.try_connect(tls.endpoint_of(address), timeout)
        return "" if error is None else transport.describe_error(error)

    def exposed_clock(self) -> int:
        """Read the clock that this host's traces use, in nanoseconds."""
        return time.monotonic_ns()

    def exposed_trace_files(self) -> tuple[str, ...]:
        """List the trace files written on this host."""
        folder = tracing.folder()
        return () if folder is None else tuple(path.name for path in tracing.files_in(folder))

    def exposed_read_trace(self, name: str, offset: int) -> bytes:
        """Return the chunk of a trace at *offset*, or b"" at its end."""
        folder = tracing.folder()
        if folder is None or name not in self.exposed_trace_files():
            raise ValueError("there is no such trace")
        with open(folder / name, "rb") as file:
            file.seek(offset)
            return file.read(TRACE_CHUNK_BYTES)

    def exposed_end(self) -> None:
        """Request a shutdown: the agent stops all processes, removes the run's files and exits."""
        self.ended = True


# -- the process -------------------------------------------------------------------------------------------


def main(config: bytes, folder: str) -> NoReturn:
    """Run an agent in *folder* with an encoded `AgentConfig`. Print its greeting, or an error, to stdout."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    tagged_output.process = "agent"
    run, has_greeted = None, False
    try:
        run = RunDirectory(folder)
        _clean_up_on_sigterm(run)
        roles = _load_roles()
        module_output.note_open_files()
        agent = _Agent(AgentConfig.from_bytes(config), run)
        _report(agent.greeting())
        has_greeted = True
        agent.serve(roles)
    except BaseException as error:
        if has_greeted:
            debugging.report_bug(error)
        else:
            _report({"error": _describe(error), "in use": isinstance(error, _DirectoryLockedError)})
    finally:
        if run is not None:
            run.remove_folders()
        os._exit(0)


def _clean_up_on_sigterm(run: RunDirectory) -> None:
    """Handle the end of a job, which terminates the parent too. forking.py resets the handler in children."""

    def terminate(*_: object) -> None:  # an exception could be caught by the call that it interrupts
        try:
            _kill_others()
            run.remove_folders()
        finally:
            os.killpg(0, signal.SIGKILL)

    signal.signal(signal.SIGTERM, terminate)


def _kill_others() -> None:
    """Kill every other process of this session."""
    for pid in process_table.all_pids():
        with suppress(ProcessLookupError, PermissionError):
            if pid != os.getpid() and os.getsid(pid) == os.getpid():
                os.kill(pid, signal.SIGKILL)


def _load_roles() -> Roles:
    with module_output.importing():  # here, because the master imports this module too
        import client
        import watchdog

    return {"watchdog": watchdog.main, "client": client.main}


class _DirectoryLockedError(StorageError):
    """Another master uses the data directory on this host."""


def _describe(error: BaseException) -> str:
    """Describe a failed start in one line. A bug gets its place, since the user doesn't see an agent's stderr."""
    if not isinstance(error, OSError | StorageError | MemoryError):
        frame = traceback.extract_tb(error.__traceback__)[-1]
        return f'{type(error).__name__}: {transport.describe_error(error)} ("{frame.filename}", line {frame.lineno})'
    named = f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else None
    return named or transport.describe_error(error) or type(error).__name__


def _report(message: dict[str, Any]) -> None:
    os.write(1, json.dumps(message).encode() + b"\n")


def _adopt_orphans() -> None:
    """Become the parent of orphaned descendants in order to reap them.

    They would otherwise go to pid 1, which in a container may be a Dask worker that never reaps.
    """
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def _ssh_server_ip() -> str:
    """Return the address at which ssh reached this host. Raises OSError."""
    try:
        _client_ip, _client_port, server_ip, _server_port = os.environ["SSH_CONNECTION"].split()
    except KeyError, ValueError:
        raise OSError("its address is unknown, because its login did not set SSH_CONNECTION") from None
    return server_ip


class _Agent:
    def __init__(self, config: AgentConfig, run: RunDirectory) -> None:
        """Prepare the folders and start listening. Raises OSError, StorageError."""
        os.umask(0o077)
        raise_descriptor_limit()
        _adopt_orphans()
        self._config = config
        self._run = run
        self._run.record_fork_server(os.getpid())
        self._stores = Path(config.data_directory) if config.data_directory else self._run.make_stores()
        check_length(self._stores)
        if config.data_directory:
            self._lock_data_directory()
        if config.traced:
            tracing.enable(Path(run.path, "trace"))
        setproctitle(f"daadkvs agent ({run.path})")
        tls.use(config.credentials, config.host_timeout)
        self._children_sentinel, self._children_writer = os.pipe()
        agent_sentinel, self._agent_writer = os.pipe()
        inherit(self._children_writer, agent_sentinel)
        addresses.allow_master(None, agent_sentinel)
        self._address_prefix = f"tls:{config.ip or _ssh_server_ip()}"
        self._listener = addresses.listen(addresses.new_address(self._address_prefix, "agent"))

    def _lock_data_directory(self) -> None:
        try:
            make_folder(self._stores, sync=True)
            self._lock = Lock(self._stores / f"lock-{quote(self._config.host, safe='')}")
        except OSError as error:
            raise StorageError(
                f"{_describe(error)}; --data-dir is {self._stores} on every host "
                "(a relative path is resolved against the master's current directory)"
            ) from error
        if not self._lock.acquire(self._config.lock_wait):
            raise _DirectoryLockedError(f"{self._stores}: in use by another master; {IN_USE_REMEDY}")

    def greeting(self) -> dict[str, Any]:
        """Return what the master needs to know to use this agent."""
        largest, _ = largest_timestamp(self._stores)
        return {"address": self._listener.address, "stores": str(self._stores), "largest timestamp": largest}

    def serve(self, roles: Roles) -> None:
        """Serve the master until the run is over, and then stop its processes."""
        self._service = AgentService(roles, self._run.path, self._address_prefix, self._stores)
        prepare_to_fork()
        timeout = END_TIMEOUT_SECONDS
        try:
            self._serve()
            if not self._service.ended:  # the children don't know that the run is over
                timeout = 0.0
        except EOFError, OSError:
            pass
        finally:
            self._stop_children(timeout)

    def _serve(self) -> None:
        """Serve until a shutdown request or the parent's death. Raises EOFError or OSError if the master is gone."""
        sock = self._accept_master()
        if sock is None:
            return
        tls.detect_loss(sock, self._config.host_timeout)
        fd, self._serve_call = transport.serve_polled(sock, self._service)  # kept alive: its finalizer would block
        poller = select.poll()
        poller.register(fd, select.POLLIN)
        poller.register(PARENT_SENTINEL, 0)
        while not self._service.ended:
            ready = [readable for readable, _ in poller.poll()]
            if PARENT_SENTINEL in ready:
                return
            self._serve_call()

    def _accept_master(self) -> socket.socket | None:
        """Return the master's connection, or None if only others connect. Raises EOFError if the parent dies.

        The first wait has no timeout, because the master may be paused. If Dask has rerun the task, no master comes.
        """
        poller = select.poll()
        poller.register(self._listener, select.POLLIN)
        poller.register(PARENT_SENTINEL, 0)
        poller.poll()

        def admit(seconds: float) -> socket.socket | None:
            if PARENT_SENTINEL in dict(poller.poll(0)):
                raise EOFError
            self._listener.settimeout(seconds)
            with suppress(TimeoutError):
                return self._listener.admit()
            return None

        with self._listener:
            return Deadline(MASTER_SECONDS).wait(admit)

    def _stop_children(self, timeout: float) -> None:
        """Give the run's processes *timeout* seconds to exit, and kill the rest."""
        os.close(self._children_writer)
        os.close(self._agent_writer)
        while not wait_for(self._children_sentinel, select.POLLIN, timeout):
            _kill_others()
            timeout = 0.05
        try:
            while True:
                os.waitpid(-1, 0)
        except ChildProcessError:
            pass  # all have been reaped
