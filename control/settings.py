"""The options of a run, their defaults, and the settings derived from them."""

import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from base.diagnostics import tracing
from base.formats.limits import HOST_TIMEOUT_SECONDS, SAFE_HOST_TIMEOUT_SECONDS, TIMEOUT_SECONDS
from control.output_paths import OutputError, check_outputs
from node.protocol.batches.messages import ANSWER_BYTES
from node.protocol.gossip_timer import INTERVAL_SECONDS

ENGINE = "dask:"
"""The prefix of an --engine address."""


class StartupError(Exception):
    """The run can't start."""


class Arguments:
    """The parsed command line. The class attributes are the defaults. Times are in seconds."""

    data_dir: Path | None = None
    gossip_interval = INTERVAL_SECONDS
    fsync = "never"
    """`make_settings` makes it "always" for persisted data, unless it is given."""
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
    hosts: list[str] | None = None
    host_python: str | None = None
    tls_ca: Path | None = None
    tls_cert: Path | None = None
    tls_key: Path | None = None
    insecure_engine = False
    place: Path | None = None
    host_timeout = HOST_TIMEOUT_SECONDS

    def __init__(self) -> None:
        self.scripts: list[str] = []

    def is_given(self, name: str) -> bool:
        """Check whether the option with this attribute name was on the command line, even with its default value."""
        return name in vars(self)

    @property
    def batching(self) -> bool:
        """Whether puts and gets may run in batches."""
        return not (self.no_pipeline or self.show)


class Engine(NamedTuple):
    """The settings of a run on several machines (`--engine` or `--hosts`)."""

    hosts: tuple[str, ...]
    """The ssh destinations. Empty with Dask."""
    scheduler: str
    """The address of the Dask scheduler. Empty with ssh."""
    authority: Path | None
    """The scheduler's CA certificate. This and the next two are PEM files, or None with --insecure-engine."""
    certificate: Path | None
    key: Path | None
    places: Path | None
    """The placement file, or None for round-robin placement."""
    host_timeout: float
    """How many seconds a host may be unreachable before it is considered lost."""
    python: str | None
    """The interpreter to run on ssh hosts, or None to search for one."""


class Settings(NamedTuple):
    """The options that the cluster needs. Times are in seconds."""

    data_directory: Path | None
    """None if the stores are temporary."""
    gossip_interval: float
    is_gossip_explicit: bool
    """Whether --gossip-interval was given. Gossip is then never held back for a script."""
    fsync: str
    timeout: float
    is_timeout_explicit: bool
    """Whether --timeout was given. It then also applies to slow disks during stabilize."""
    history: bool
    """Whether printStore must fetch timestamps as well as values, for a history or for JSON output."""
    record: bool
    """Whether the run is recorded in its temporary directory."""
    shape: tuple[float, float, float]
    """The default delay, jitter and loss of links between servers (`node.protocol.shaping.Shape`)."""
    seed: int
    """The random seed for delays and losses."""
    batch_limit: int
    """A server aborts a batch whose answers exceed this many bytes."""
    engine: Engine | None
    """None for a run on one machine."""


def _make_engine(arguments: Arguments) -> Engine | None:
    """Build the engine settings, or return None for a local run. Raises StartupError if a file can't be read."""
    if arguments.engine is None and arguments.hosts is None:
        return None
    from control.remote.host_list import read_hosts  # a local run starts faster without it

    tls_files = [path and absolute(path) for path in (arguments.tls_ca, arguments.tls_cert, arguments.tls_key)]
    check_files([str(path) for path in tls_files if path])
    authority, certificate, key = tls_files
    try:
        hosts = [host for argument in arguments.hosts or () for host in read_hosts(argument)]
    except ValueError as error:
        raise StartupError(str(error)) from error
    return Engine(
        hosts=tuple(dict.fromkeys(hosts)),
        scheduler=(arguments.engine or "").removeprefix(ENGINE),
        authority=authority,
        certificate=certificate,
        key=key,
        places=arguments.place and absolute(arguments.place),
        host_timeout=max(arguments.host_timeout, SAFE_HOST_TIMEOUT_SECONDS),
        python=arguments.host_python,
    )


def make_settings(arguments: Arguments, interactive: bool) -> Settings:
    """Derive the settings from the options, and fill in the seed and --fsync. Raises StartupError."""
    if arguments.seed is None:
        arguments.seed = int.from_bytes(os.urandom(4))
    if arguments.data_dir and not arguments.is_given("fsync"):
        arguments.fsync = "always"
    return Settings(
        data_directory=arguments.data_dir and absolute(arguments.data_dir),
        gossip_interval=arguments.gossip_interval,
        is_gossip_explicit=arguments.is_given("gossip_interval"),
        fsync=arguments.fsync,
        timeout=arguments.timeout,
        is_timeout_explicit=arguments.is_given("timeout"),
        history=arguments.history is not None or arguments.json,
        record=arguments.record or interactive,  # the prompt's `report` needs a trace
        shape=(arguments.delay, arguments.jitter, arguments.loss),
        seed=arguments.seed,
        batch_limit=arguments.batch_limit,
        engine=_make_engine(arguments),
    )


def check_files(names: list[str]) -> None:
    """Raise StartupError if one of the files can't be read. Standard input ("-") and pipes are not checked."""
    for name in names:
        try:
            if name == "-" or stat.S_ISFIFO(os.stat(name).st_mode):
                continue
            with open(name, "rb", buffering=0) as file:
                os.read(file.fileno(), 0)
        except OSError as error:
            raise StartupError(f"{name}: {error.strerror}") from error


def check_output_paths(arguments: Arguments) -> None:
    """Raise StartupError if the history or the trace can't be written, or would destroy a file."""
    folders = [arguments.trace, arguments.history and arguments.data_dir]  # the history may lie in either
    try:
        check_outputs([arguments.history], folders=folders, inputs=input_files(arguments))
        if arguments.trace:
            check_trace_folder(arguments.trace)
    except OutputError as error:
        raise StartupError(str(error)) from error


def input_files(arguments: Arguments) -> Iterator[str | Path | int | None]:
    """Yield the files that the run reads."""
    yield from (0 if name == "-" else name for name in arguments.scripts or ["-"])
    yield from (arguments.tls_ca, arguments.tls_cert, arguments.tls_key, arguments.place)
    yield from map(os.path.expanduser, arguments.hosts or ())
    if arguments.data_dir:
        for pattern in ("lock", "clock", "hosts", "fingerprint-*", "discarded-[0-9]*-[0-9]*", "server-*/*"):
            yield from arguments.data_dir.glob(pattern)


def absolute(path: Path) -> Path:
    """Make a path absolute. Raises StartupError if the current directory no longer exists."""
    try:
        return path.absolute()
    except OSError as error:
        raise StartupError(f"{path}: {error.strerror}") from error


# -- the trace ---------------------------------------------------------------------------------------------


def check_trace_folder(folder: Path) -> None:
    """Raise OutputError if a file in *folder* is named like one of our traces, but isn't one."""
    for path in tracing.files_in(folder):
        if not _is_trace(path):
            raise OutputError(f"{path}: the trace would overwrite this file, which is not a Daadkvs trace")


def _is_trace(path: Path) -> bool:
    """Check whether a file starts with an event. A process that was killed may have left an incomplete one, or none."""
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            if file.read(1) not in (b"", b"\x94"):  # a msgpack array of four elements
                return False
        next(tracing.read(path), None)
    except OSError, ValueError, TypeError:
        return False
    return True


def enable_trace(folder: Path) -> None:
    """Enable tracing for all processes of the run. Raises StartupError."""
    try:
        tracing.enable(absolute(folder))
    except OSError as error:
        raise StartupError(f"{folder}: {error.strerror}") from error


def begin_trace() -> None:
    """Remove any old trace and open the master's trace file. Raises StartupError."""
    try:
        tracing.clear()
        tracing.begin("master")
    except OSError as error:
        raise StartupError(f"{error.filename}: {error.strerror}") from error
