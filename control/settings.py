"""The options of a run: their defaults, and what follows from them before the run begins.

May live here: the options, as typed values; the settings and the trace that they ask for; why a run can't begin with
them. May not: parsing a command line (console/command_line.py); writing a trace (rpc/tracing.py); the history
(control/history.py); the list of `--hosts` (control/remote/ssh_hosts.py).
"""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import NamedTuple

from formats.limits import HOST_TIMEOUT_SECONDS, TIMEOUT_SECONDS
from protocol.batch import ANSWER_BYTES
from protocol.gossip_timer import INTERVAL_SECONDS
from rpc import tracing

ENGINE = "dask:"
"""How an --engine begins."""


class StartupError(Exception):
    """The run can't begin. The text says why."""


class Arguments:
    """A parsed command line. The values here are those of an empty one. Times are in seconds."""

    data_dir: Path | None = None
    gossip_interval = INTERVAL_SECONDS
    fsync = "never"
    timeout = TIMEOUT_SECONDS
    json = False
    record = False
    show = False
    no_pipeline = False
    trace: Path | None = None
    quiet = False
    history: Path | None = None
    delay = 0.0
    jitter = 0.0
    loss = 0.0
    seed: int | None = None
    batch_limit = ANSWER_BYTES
    engine: str | None = None
    hosts: str | None = None
    tls_ca: Path | None = None
    tls_cert: Path | None = None
    tls_key: Path | None = None
    insecure_engine = False
    place: Path | None = None
    host_timeout = HOST_TIMEOUT_SECONDS

    def __init__(self) -> None:
        self.scripts: list[str] = []


class Engine(NamedTuple):
    """The machines on which a run takes place (`--engine`, `--hosts`)."""

    hosts: tuple[str, ...]
    """What ssh calls them; empty if they are those of a Dask cluster."""
    scheduler: str
    """The address of the Dask scheduler, as Dask takes it; empty if the hosts are reached by ssh."""
    authority: Path | None
    """Certificates for the scheduler in PEM, and the key; None where it is reached without TLS (--insecure-engine)."""
    certificate: Path | None
    key: Path | None
    places: Path | None
    """The file that says which process is on which host; None where they take turns."""
    host_timeout: float
    """After how many seconds without a sign of it a host counts as lost."""


class Settings(NamedTuple):
    """What the rooms of control/ need to know of the options. Times are in seconds."""

    data_directory: Path | None
    """None for stores that are removed at the end of the run."""
    gossip_interval: float
    fsync: str
    timeout: float
    history: bool
    """Whether the run records a history. Then printStore must fetch the versions, and not only the values."""
    record: bool
    """Whether history and trace are kept in the run's own directory, as long as it lasts."""
    shape: tuple[float, float, float]
    """The delay, jitter and loss of links between servers (`delay_and_loss.Shape`)."""
    seed: int
    """What delays and losses are drawn from."""
    batch_limit: int
    """See `rpc.spawner.Options`."""
    engine: Engine | None
    """None for a run on this machine alone."""


def _engine_of(arguments: Arguments) -> Engine | None:
    """Raises StartupError if a file can't be read."""
    if arguments.engine is None and arguments.hosts is None:
        return None
    files = [path and absolute(path) for path in (arguments.tls_ca, arguments.tls_cert, arguments.tls_key)]
    check_files([str(path) for path in files if path])
    places = arguments.place and absolute(arguments.place)
    hosts = () if arguments.hosts is None else _hosts_of(arguments.hosts)
    scheduler = (arguments.engine or "").removeprefix(ENGINE)
    return Engine(hosts, scheduler, files[0], files[1], files[2], places, arguments.host_timeout)


def _hosts_of(text: str) -> tuple[str, ...]:
    """The hosts that are listed here, or in the file with this name. Raises StartupError."""
    from control.remote.ssh_hosts import listed_hosts  # not at the top: few runs have hosts

    try:
        return tuple(listed_hosts(text))
    except ValueError as error:
        raise StartupError(str(error)) from error


def settings_of(arguments: Arguments) -> Settings:
    """The settings that follow from the options. If no seed is given, one is chosen. Raises StartupError."""
    if arguments.seed is None:
        arguments.seed = int.from_bytes(os.urandom(4))
    return Settings(
        data_directory=arguments.data_dir and absolute(arguments.data_dir),
        gossip_interval=arguments.gossip_interval,
        fsync=arguments.fsync,
        timeout=arguments.timeout,
        history=arguments.history is not None or arguments.json,
        record=arguments.record,
        shape=(arguments.delay, arguments.jitter, arguments.loss),
        seed=arguments.seed,
        batch_limit=arguments.batch_limit,
        engine=_engine_of(arguments),
    )


def check_files(names: list[str]) -> None:
    """Raise CannotBegin if one of these files can't be read; - is standard input."""
    for name in names:
        try:
            if name == "-" or stat.S_ISFIFO(os.stat(name).st_mode):
                continue
            fd = os.open(name, os.O_RDONLY | os.O_CLOEXEC)
            try:
                os.read(fd, 0)
            finally:
                os.close(fd)
        except OSError as error:
            raise StartupError(f"{name}: {error.strerror}") from error


def absolute(path: Path) -> Path:
    """The absolute path. Raises StartupError if the current folder does not exist any more."""
    try:
        return path.absolute()
    except OSError as error:
        raise StartupError(f"{path}: {error.strerror}") from error


# -- the trace ---------------------------------------------------------------------------------------------


def enable_trace(folder: Path) -> None:
    """Have all processes of the run traced. Raises StartupError."""
    try:
        tracing.enable(absolute(folder))
    except OSError as error:
        raise StartupError(f"{folder}: {error.strerror}") from error


def begin_trace() -> None:
    """Begin the trace of this process, if the run is traced. Raises StartupError where the file can't be written."""
    try:
        tracing.clear()
        tracing.begin("master")
    except OSError as error:
        raise StartupError(f"{error.filename}: {error.strerror}") from error
