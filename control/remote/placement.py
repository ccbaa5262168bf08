"""The hosts of a run with an engine: which there are, and which process is placed on which of them.

May live here: agents on hosts, and who is placed where. May not: how agents get there (control/remote/ssh_hosts.py and
control/remote/dask_cluster.py), what an agent does for the master (control/remote/host.py).

Servers and clients take turns over the hosts, in the order of the hosts' names, as they are started for the first time;
`--place` names a host for some of them. A server stays where its store is, also in later runs with the same data
directory. A host that was lost gets a new agent when a process has to be there.

A line of the file of `--place` is `ID: HOST` or `FIRST-LAST: HOST`. Blanks don't count, nor do empty lines and those
that begin with `#`. If several lines name an id, the last one counts.
"""

from __future__ import annotations

import pickle
import re
import time
from collections.abc import Callable, Collection, Iterable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from control.data_directory import DataDirectory
from control.grammar import CommandError
from control.hosts import EngineError, Host, lacking
from control.remote.agent import Terms
from control.remote.host import Found, RemoteHost, Way, natural
from control.run_directory import Agent, RunDirectory, checkout_hash
from control.settings import Engine, Settings
from formats.limits import EXIT_TIMEOUT_SECONDS
from formats.text import NotTextError, clean
from rpc import tls, tracing, transport
from rpc.spawner import Spawner
from storage import folder_of, holds_store

if TYPE_CHECKING:
    from control.remote.bundle import Authority, Code

T = TypeVar("T")

START_SECONDS = 25.0
"""How long it may take to start agents, where their hosts can be reached."""

INTERRUPT_SECONDS = 0.05
"""How often to look for a Ctrl-C while something is waited for."""


class EngineHosts:
    """All hosts of a run with an engine (`control.hosts.Hosts`)."""

    def __init__(
        self,
        engine: Engine,
        settings: Settings,
        run: RunDirectory,
        data: DataDirectory | None,
        warn: Callable[[str], None],
    ) -> None:
        """Start an agent on each host. Forks, so no thread may have been started.

        *warn* is called with a description of what is lost on hosts, later on.

        Raises EngineError, OSError, StorageError.
        """
        self._engine = engine
        self._settings = settings
        self._run = run
        self._data = data
        self._warn = warn
        self._places = _read_places(engine.places)
        self._stores: dict[int, str] = data.read_hosts() if data else {}
        """Server id -> the name of the host with its store."""
        self._servers: dict[int, RemoteHost] = {}
        """Where each server of this run was started last."""
        self._clients: dict[int, str] = {}
        self._turn = 0
        self._hosts: dict[str, RemoteHost] = {}
        """Every host that there has been, by name."""
        self._former: list[RemoteHost] = []
        """Hosts that were lost, and have another agent now."""
        self._lost = 0  # how many hosts had been lost when that was last asked
        self._why: dict[str, str] = {}
        """Why a host could not be used when it was last tried."""
        self.missing: list[str] = []
        """Warnings about hosts that could not be used from the beginning."""
        # It starts nothing here, but removes the run's files if the master is killed.
        self._spawner = Spawner(dict, run.path, run.remove_folders, settings.timeout)
        try:
            run.note_spawner(self._spawner.pid)
            self._way = _way_of(engine)
            self._authority, self._code = _provide("--engine" if engine.scheduler else "--hosts")
            self._start()
        except BaseException:
            self._spawner.end(EXIT_TIMEOUT_SECONDS)
            raise

    def _start(self) -> None:
        """Start an agent on each host that there is. Raises EngineError."""
        tls.use(self._authority.issue("master"), self._engine.host_timeout)
        try:
            self._start_agents(self._find_hosts(), lock_wait=0.0)
            if not self._hosts:
                if not self._why:
                    raise EngineError(f"{self._engine.scheduler}: this cluster has no workers")
                name = min(self._why, key=natural)
                raise EngineError(f"host {name}: {self._why[name]}")
            self._refuse_mixed_addresses()
        except EngineError:
            self._end_agents()
            self._way.end()
            raise
        self.missing = [f"host {name} is not used: {why}" for name, why in self._why.items()]

    def _refuse_mixed_addresses(self) -> None:
        """Raise EngineError if one host is this machine under an address that the others can't reach."""
        local = [host for host in self._hosts.values() if ip_address(host.endpoint[0]).is_loopback]
        if local and len(local) < len(self._hosts):
            name, ip = local[0].name, local[0].endpoint[0]
            raise EngineError(
                f"host {name}: the others can't reach its address, {ip}; use the name that they have for it"
            )

    # -- agents --------------------------------------------------------------------------------------------

    def lost_one(self) -> bool:
        before, self._lost = self._lost, sum(host.is_lost for host in (*self._hosts.values(), *self._former))
        return self._lost > before

    def _find_hosts(self) -> list[Found]:
        """The hosts that there are now. Raises EngineError, Interrupted."""
        (found,) = _together([self._way.hosts], START_SECONDS)
        if not found.done():
            raise EngineError(f"{self._engine.scheduler}: it does not answer")
        return found.result()

    def _start_agents(self, found: Iterable[Found], lock_wait: float) -> None:
        """Start an agent on each of these hosts.

        Raises EngineError if another master uses a data directory, and Interrupted.
        """
        calls = {host: partial(self._start_agent, host, self._pack(host, lock_wait)) for host in found}
        try:
            results = _together(calls.values(), START_SECONDS + self._engine.host_timeout)
        except BaseException:
            for host in calls:
                self._way.end_agent(host)
            raise
        in_use = ""
        for host, result in zip(calls, results, strict=True):
            if not result.done():
                self._why[host.name] = "no agent has started there in time"
                self._way.end_agent(host)
                continue
            try:
                made = result.result()
            except _InUse as error:
                in_use = f"host {host.name}: {error}"
                continue
            except EngineError as error:
                self._why[host.name] = str(error)
                continue
            self._run.note_agent(Agent(host.name, *made.endpoint, self._engine.host_timeout))
            if host.name in self._hosts:
                self._former.append(self._hosts[host.name])
            self._hosts[host.name] = made
            self._why.pop(host.name, None)
        if in_use:
            raise EngineError(in_use)

    def _start_agent(self, host: Found, parcel: bytes) -> RemoteHost:
        """Start an agent, and connect to it. Blocks. Raises EngineError."""
        about = self._way.start_agent(host, parcel)
        if "error" in about:
            raise (_InUse if about.get("in use") else EngineError)(about["error"])
        try:
            return RemoteHost(host, about, self._way, self._settings.timeout, self._engine.host_timeout)
        except (transport.CallError, OSError) as error:
            self._way.end_agent(host)
            reason = transport.why(error)
            raise EngineError(f"its agent can't be reached from here at {about['ip']}: {reason}") from error

    def _pack(self, host: Found, lock_wait: float) -> bytes:
        """All that is sent to a host, as `agent_start.deliver` takes it."""
        terms = Terms(
            host=host.name,
            ip=host.ip,
            credentials=self._authority.issue(host.name),
            data_directory=str(self._settings.data_directory or ""),
            lock_wait=lock_wait,
            traced=tracing.on,
            host_timeout=self._engine.host_timeout,
        )
        return pickle.dumps((*self._code, terms.to_bytes(), checkout_hash()))

    def _host(self, name: str) -> RemoteHost | None:
        """The host with this name, with a new agent if it was lost; None if it isn't there, and `_why` says why."""
        host = self._hosts.get(name)
        if host is not None and not host.is_lost:
            return host
        self._why[name] = "it is not in the cluster" if self._engine.scheduler else "--hosts does not name it"
        try:
            # The last agent there may take as long to notice that its master is gone.
            found = [each for each in self._find_hosts() if each.name == name]
            self._start_agents(found, lock_wait=self._engine.host_timeout + 1.0)
        except EngineError as error:
            self._why[name] = str(error)
        host = self._hosts.get(name)
        return None if host is None or host.is_lost else host

    # -- places --------------------------------------------------------------------------------------------

    def of_server(self, ident: int) -> Host:
        place, placed = self._stores.get(ident), self._places.of(ident)
        if place is None:
            host = self._choose(ident, placed)
            self._refuse_local_store(ident, host)
        else:
            if placed not in (None, place):
                raise CommandError(f"its store is on host {place}, but {self._engine.places} places it on {placed}")
            found = self._host(place)
            if found is None:
                raise CommandError(f"its store is on host {place}, which can't be used: {self._why[place]}")
            host = found
            if self._servers.get(ident) is not host:
                self._refuse_to_begin_anew(ident, host)
        self._servers[ident] = host
        return host

    def _refuse_to_begin_anew(self, ident: int, host: RemoteHost) -> None:
        """Raise CommandError if the kept store of a server is not on its host; perhaps another machine has its name."""
        if self._data is not None and not host.has_store(ident):
            lost = f"if it is lost for good, remove the line of server {ident} from {self._data.path / 'hosts'}"
            raise CommandError(f"its store should be in {host.folder(ident)} on host {host.name}, but is not; {lost}")

    def _refuse_local_store(self, ident: int, host: RemoteHost) -> None:
        """Raise CommandError if a server's store is on this machine, and not on its host."""
        folder = self._settings.data_directory and folder_of(self._settings.data_directory, ident)
        if folder and holds_store(folder) and not host.has_store(ident):
            raise CommandError(f"its store is {folder} on this machine, but not on host {host.name}")

    def keep_place(self, ident: int) -> None:
        if ident not in self._stores:
            self._stores[ident] = self._servers[ident].name
            if self._data is not None:
                self._data.write_hosts(self._stores)

    def of_client(self, ident: int) -> Host:
        host = self._hosts.get(self._clients.get(ident, ""))
        if host is None or host.is_lost:
            host = self._choose(ident, self._places.of(ident))
        self._clients[ident] = host.name
        return host

    def _choose(self, ident: int, placed: str | None) -> RemoteHost:
        """The host that is *placed* for a process, or whose turn it is. Raises CommandError."""
        if placed is not None:
            host = self._host(placed)
            if host is None:
                raise CommandError(f"host {placed} can't be used: {self._why[placed]}")
            return host
        names = sorted(self._hosts, key=natural)
        for again in (False, True):
            for _ in names:
                name = names[self._turn % len(names)]
                self._turn += 1
                host = self._host(name) if again else self._hosts[name]
                if host is not None and not host.is_lost:
                    return host
        raise CommandError("there is no host left")

    # -- the end -------------------------------------------------------------------------------------------

    def end(self) -> None:
        self._end_agents()
        self._way.end()
        self._spawner.end(EXIT_TIMEOUT_SECONDS)

    def _end_agents(self) -> None:
        """End all agents, by force if they have not ended by themselves, or if that isn't known."""
        lost = [host for host in self._hosts.values() if host.is_lost]
        there = [host for host in self._hosts.values() if host not in lost]
        self._fetch_traces(there)
        for host in there:
            host.tell_end()
        left = [host for host in there if not host.wait_end()]
        if left:
            _together([host.end_by_force for host in left], START_SECONDS)
        for host in lost:
            self._way.end_agent(host.found)
        seconds = self._engine.host_timeout
        for host in (*lost, *there):
            if host.is_lost and not host.can_be_reached and not (host in lost and host.answers()):
                self._warn(f"host {host.name} can't be reached; what is left there ends by itself after {seconds:g} s")

    def _fetch_traces(self, hosts: list[RemoteHost]) -> None:
        folder = tracing.folder()
        if folder is None:
            return
        differences: dict[str, int] = {}
        for host in hosts:
            try:
                differences |= host.fetch_traces(folder)
            except (OSError, transport.CallError) as error:
                self._warn(f"the traces of host {host.name} could not be fetched: {transport.why(error)}")
        try:
            tracing.align_clocks(folder, differences)
        except (OSError, ValueError, TypeError) as error:
            self._warn(f"the traces in {folder} have the times of several machines: {transport.why(error)}")


class _InUse(EngineError):
    """Another master uses the data directory on this host."""


def _together(calls: Collection[Callable[[], T]], seconds: float) -> list[Future[T]]:
    """Carry out calls that may block, all at the same time; returns what has come of each after *seconds* at most.

    Raises Interrupted.
    """
    pool = ThreadPoolExecutor(len(calls) or 1)
    results = [pool.submit(call) for call in calls]
    pool.shutdown(wait=False)
    until = time.monotonic() + seconds
    while wait(results, INTERRUPT_SECONDS).not_done and time.monotonic() < until:
        transport.check_interrupt()
    return results


def _way_of(engine: Engine) -> Way:
    """How agents get to the hosts of this engine. Raises EngineError."""
    if not engine.scheduler:
        from control.remote.ssh_hosts import SshHosts

        return SshHosts(engine.hosts, engine.host_timeout)
    try:
        from control.remote.dask_cluster import DaskCluster  # not at the top: the user is told if a package is missing
    except ImportError as error:
        raise lacking(error, "--engine") from error
    return DaskCluster(engine)


def _provide(option: str) -> tuple[Authority, Code]:
    """An authority for this run, and the code of its agents. Raises EngineError, OSError."""
    try:
        from control.remote import bundle  # not at the top: the user is told if a package is missing
    except ImportError as error:
        raise lacking(error, option) from error
    return bundle.Authority(), bundle.packed_code()


# -- the file of --place ---------------------------------------------------------------------------------

_LINE = re.compile(r"(\d{1,18})\s*(?:-\s*(\d{1,18})\s*)?:\s*(\S(?:.*\S)?)", re.ASCII)


class _Range(NamedTuple):
    first: int
    last: int
    host: str


class Places:
    """Where processes are to be, as far as a file says."""

    def __init__(self, ranges: Iterable[_Range] = ()) -> None:
        self._ranges = list(ranges)

    @classmethod
    def parse(cls, lines: Iterable[str]) -> Places:
        """What the lines of a file say. Raises ValueError, with the number of the line, if one of them says nothing."""
        ranges = []
        for number, line in enumerate(lines, 1):
            text = line.strip()
            if not text or text.startswith("#"):
                continue
            match = _LINE.fullmatch(text)
            if match is None:
                raise ValueError(f"line {number}: not of the form `ID: HOST` or `FIRST-LAST: HOST`: {text}")
            first, last = int(match[1]), int(match[2] or match[1])
            if last < first:
                raise ValueError(f"line {number}: no ids are from {first} to {last}")
            ranges.append(_Range(first, last, match[3]))
        return cls(ranges)

    def of(self, ident: int) -> str | None:
        """The host on which a process is to be; None if that is not said."""
        for first, last, host in reversed(self._ranges):
            if first <= ident <= last:
                return host
        return None


def _read_places(path: Path | None) -> Places:
    """Raises EngineError."""
    if path is None:
        return Places()
    try:
        return Places.parse(clean(path.read_bytes()).decode("utf-8", "replace").splitlines())
    except OSError as error:
        raise EngineError(f"{path}: {error.strerror}") from error
    except (ValueError, NotTextError) as error:
        raise EngineError(f"{path}: {error}") from error
