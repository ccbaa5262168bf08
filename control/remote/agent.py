"""The agent: the process that starts all others of a run on one host, for a master on another machine.

May live here: what an agent does from its start to its end, and its *terms*: what the master tells it before they know
each other. May not: how it gets to its host (control/remote/bootstrap.py), and the master's side
(control/remote/placement.py).

The agent does what the spawner does on one machine, and besides what the master does itself there: it kills by process
id, and it looks into the folders of servers. It leads a session of its own, and whoever has started it holds the other
end of its standard input. The master connects to it; it connects to nobody. When either of them is gone, the agent ends
every process of the run on this host, and removes the run's files. The system tells the agent when the master's machine
has not been heard of for a while.
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import time
from pathlib import Path
from typing import Any, NamedTuple, NoReturn
from urllib.parse import quote

from setproctitle import setproctitle

from control.run_directory import RunDirectory, check_length, process
from formats.limits import END_TIMEOUT_SECONDS
from formats.wal import StorageError
from rpc import process_table, tls, tracing, transport
from rpc.spawner import (
    GC_THRESHOLDS,
    Roles,
    SpawnerService,
    allow_descriptors,
    inherit,
    kill_in_session,
)
from rpc.tls import Credentials
from storage import Lock, cut_batch, folder_of, holds_store, make_folder

TETHER = 0
"""The descriptor whose other end is held by who has started the agent."""

ADOPTS_ORPHANS = 36
"""The option PR_SET_CHILD_SUBREAPER of prctl(2)."""

MASTER_SECONDS = 30.0
"""How long an agent waits for its master to connect, which may have to wait for the agents on other hosts."""

TRACE_BYTES = 1 << 20
"""How much of a trace is sent at once."""


class Terms(NamedTuple):
    """What an agent is started with. Times are in seconds."""

    host: str
    """What users call its host."""
    ip: str
    """Where it listens, and all processes that it starts; empty for the address to which ssh has connected."""
    credentials: Credentials
    data_directory: str
    """The folder of the stores on its host; empty for one that goes with the run."""
    lock_wait: float
    """How long to wait for that folder, if another agent still uses it."""
    traced: bool
    host_timeout: float
    """After how long without a sign of the master's machine the run is over here."""

    def to_bytes(self) -> bytes:
        credentials = [part.decode("ascii") for part in self.credentials]
        return json.dumps(self._replace(credentials=Credentials(*credentials))._asdict()).encode("ascii")  # type: ignore[arg-type]

    @classmethod
    def from_bytes(cls, packed: bytes) -> Terms:
        values = json.loads(packed)
        values["credentials"] = Credentials(*(part.encode("ascii") for part in values["credentials"]))
        return cls(**values)


# -- what the master asks for ------------------------------------------------------------------------------


class AgentService(SpawnerService):
    """What the master asks an agent for."""

    def __init__(self, roles: Roles, run_directory: str, place: str, stores: Path) -> None:
        super().__init__(roles, run_directory, place)
        self._stores = stores
        self.ended = False
        """Whether the master has said that the run is over."""

    def exposed_kill_process(self, pid: int, patience: float) -> bool:
        """Kill a process of the run on this host; returns whether it was gone within *patience* seconds."""
        return kill_in_session(os.getpid(), pid, patience)

    def exposed_activity(self, pid: int) -> tuple[int, bool]:
        """What a process on this host does (`process_table.activity`)."""
        return process_table.activity(pid)

    def exposed_has_store(self, server: int) -> bool:
        """Whether there is anything in the folder of a server's store."""
        return holds_store(folder_of(self._stores, server))

    def exposed_cut_batch(self, server: int, group: int, fsync: str) -> str | None:
        """Take a group back from the log of a server that has ended; returns why that could not be done, if so."""
        try:
            cut_batch(folder_of(self._stores, server), group, fsync)
        except StorageError as error:
            return str(error)
        return None

    def exposed_clock(self) -> int:
        """The time by which processes on this host are traced, in nanoseconds."""
        return time.monotonic_ns()

    def exposed_trace_files(self) -> tuple[str, ...]:
        """The names of the traces that processes of this host have written."""
        folder = tracing.folder()
        return () if folder is None else tuple(sorted(path.name for path in folder.glob("*.trace")))

    def exposed_read_trace(self, name: str, offset: int) -> bytes:
        """What follows in a trace from *offset* on; empty at its end."""
        folder = tracing.folder()
        if folder is None or name not in self.exposed_trace_files():
            raise ValueError("there is no such trace")
        with open(folder / name, "rb") as file:
            file.seek(offset)
            return file.read(TRACE_BYTES)

    def exposed_end(self) -> None:
        """Note that the run is over. The agent then ends all processes, removes the run's files, and ends itself."""
        self.ended = True


# -- the process -------------------------------------------------------------------------------------------


def main(terms: bytes, folder: str) -> NoReturn:
    """Be the agent of the run with these packed `Terms`, in *folder*. Says on stdout where it listens, or why not."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    agent = None
    try:
        agent = _Agent(Terms.from_bytes(terms), folder)
        _say(agent.about())
        agent.serve()
    except BaseException as error:
        if agent is None:
            _say({"error": _described(error), "in use": isinstance(error, _InUse)})
    finally:
        os._exit(0)


class _InUse(StorageError):
    """Another master uses the data directory on this host."""


def _described(error: BaseException) -> str:
    named = f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else None
    return named or transport.why(error) or type(error).__name__


def _say(what: dict[str, Any]) -> None:
    os.write(1, json.dumps(what).encode() + b"\n")


def _adopt_orphans() -> None:
    """Be the parent of every process of the run whose own parent has ended, so that somebody reaps it.

    Otherwise that would be the first process of the host, which is perhaps a worker in a container, and reaps nobody.
    """
    import ctypes  # not at the top: nothing else here needs it

    ctypes.CDLL(None).prctl(ADOPTS_ORPHANS, 1, 0, 0, 0)


class _Agent:
    def __init__(self, terms: Terms, folder: str) -> None:
        """Raises OSError, StorageError."""
        os.umask(0o077)
        allow_descriptors()
        _adopt_orphans()
        self._terms = terms
        self._run = RunDirectory(folder)
        self._run.note_spawner(os.getpid())
        self._stores = Path(terms.data_directory) if terms.data_directory else self._run.make_stores()
        check_length(self._stores)
        if terms.data_directory:
            self._lock_data_directory()
        if terms.traced:
            tracing.enable(Path(folder, "trace"))
        setproctitle(f"daadkvs agent ({folder})")
        tls.use(terms.credentials, terms.host_timeout)
        self._gone, self._alive = os.pipe()
        master_lives, self._lives = os.pipe()
        inherit(self._alive, master_lives)
        transport.let_in(None, master_lives)
        self._ip = terms.ip or os.environ["SSH_CONNECTION"].split()[2]
        self._place = f"tls:{self._ip}"
        self._listener = transport.listen(transport.new_address(self._place, "agent"))

    def _lock_data_directory(self) -> None:
        make_folder(self._stores, sync=True)
        self._lock = Lock(self._stores / f"lock-{quote(self._terms.host, safe='')}")
        if not self._lock.acquire(self._terms.lock_wait):
            raise _InUse(f"{self._stores}: in use by another master")

    def about(self) -> dict[str, Any]:
        """What the master has to know of this agent."""
        named = process(os.getpid())
        return {
            "address": self._listener.address,
            "ip": self._ip,
            "pid": os.getpid(),
            "started": named.started if named else "",
            "folder": self._run.path,
            "stores": str(self._stores),
        }

    def serve(self) -> None:
        """Serve the master until it is gone, or who has started this, or the run is over. Then clean up."""
        import client  # once, for all processes that are forked from here; the master connects meanwhile
        import watchdog

        roles = {"watchdog": watchdog.main, "client": client.main}
        self._service = AgentService(roles, self._run.path, self._place, self._stores)
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        gc.enable()
        patience = END_TIMEOUT_SECONDS
        try:
            self._serve()
            if not self._service.ended:  # nobody else knows that it is over
                patience = 0.0
        except (EOFError, OSError):
            pass
        finally:
            self._clean_up(patience)

    def _serve(self) -> None:
        """Raises EOFError or OSError when the master is gone; returns when the other is, or when the run is over."""
        self._listener.settimeout(MASTER_SECONDS)
        sock = transport.accept_only(self._listener)
        tls.detect_loss(sock, self._terms.host_timeout)
        fd, self._serve_call = transport.serve_polled(sock, self._service)  # kept, since its end would wait for answers
        poller = select.poll()
        poller.register(fd, select.POLLIN)
        poller.register(TETHER, 0)
        while not self._service.ended:
            ready = [readable for readable, _ in poller.poll()]
            if TETHER in ready:
                return
            self._serve_call()

    def _clean_up(self, patience: float) -> None:
        """End all processes of the run on this host, and remove its files.

        For *patience* seconds, processes may end by themselves, as they do when the master is gone.
        """
        os.close(self._alive)
        os.close(self._lives)
        poller = select.poll()
        poller.register(self._gone, select.POLLIN)
        while not poller.poll(patience * 1000):
            self._kill_all()
            patience = 0.05
        try:
            while True:
                os.waitpid(-1, 0)
        except ChildProcessError:
            pass  # all have been reaped
        self._run.remove()

    def _kill_all(self) -> None:
        """Kill every other process of this session."""
        for name in os.listdir("/proc"):
            if name.isdigit() and int(name) != os.getpid():
                try:
                    if os.getsid(int(name)) == os.getpid():
                        os.kill(int(name), signal.SIGKILL)
                except (ProcessLookupError, PermissionError):
                    pass
