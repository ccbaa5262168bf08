"""The agents of a run: starts one on each host, replaces lost ones on demand, and stops them all at the end."""

import math
import pickle
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future, wait
from functools import partial
from ipaddress import ip_address

from base.diagnostics import tracing
from base.processes.run_directory import Agent, RunDirectory, checkout_hash
from base.rpc import interrupts, tls, transport
from base.system.deadline import Deadline
from control.hosts import EngineError
from control.remote.agent import AgentConfig
from control.remote.backend import Backend, HostInfo
from control.remote.bundle import build_bundle
from control.remote.host import RemoteHost
from control.remote.host_list import natural_key
from control.remote.ssh_hosts import SshHosts
from control.settings import Engine, Settings

BACKEND_SECONDS = 25.0
"""How long a backend may take to list its hosts or to kill agents."""

INTERRUPT_SECONDS = 0.05
"""How often a wait checks for Ctrl-C."""


class _DirectoryInUseError(EngineError):
    """Another master uses the data directory on a host."""


class HostPool:
    """The remote hosts of a run, by name."""

    def __init__(self, engine: Engine, settings: Settings, run: RunDirectory, warn: Callable[[str], None]) -> None:
        """Start an agent on every host. Raises EngineError if no host can be used, and OSError."""
        self._engine = engine
        self._settings = settings
        self._run = run
        self._warn = warn
        self.hosts: dict[str, RemoteHost] = {}
        """Every host that has had an agent, including lost ones."""
        self.errors: dict[str, str] = {}
        """Host name -> why the latest attempt to use it failed."""
        self._replaced = 0
        try:
            from control.remote.certificates import CertificateAuthority  # needs an optional package

            self._bundle = build_bundle()
            self._backend = _open_backend(engine)
        except ImportError as error:
            option = "--engine" if engine.scheduler else "--hosts"
            package = (error.name or str(error)).partition(".")[0]
            raise EngineError(
                f"{option} needs the package {package}, which is missing; `pip install '.[cluster]'` installs it"
            ) from error
        self._authority = CertificateAuthority()
        tls.use(self._authority.issue("master"), engine.host_timeout)
        try:
            self._start_agents(self._ask_backend(self._backend.hosts), lock_wait=0.0)
            self._check_usable()
        except BaseException:
            self.close()
            raise

    def _check_usable(self) -> None:
        if not self.hosts:
            name = min(self.errors, key=natural_key)
            raise EngineError(f"host {name}: {self.errors[name]}")
        local = [host for host in self.hosts.values() if ip_address(host.endpoint.ip).is_loopback]
        if local and len(local) < len(self.hosts):
            raise EngineError(
                f"host {local[0].name}: the other hosts can't reach it at {local[0].endpoint.ip}; use its network name"
            )

    def get(self, name: str) -> RemoteHost | None:
        """Return a host, starting a new agent if it was lost. If that fails, return None and update `errors`."""
        host = self.hosts.get(name)
        if host is not None and not host.is_lost:
            return host
        try:
            info = self._ask_backend(partial(self._backend.find_host, name, self.hosts))
            # The previous agent holds its lock until it notices that the master is gone.
            self._start_agents([info], lock_wait=self._engine.host_timeout + 1.0)
        except EngineError as error:
            self.errors[name] = str(error)
        host = self.hosts.get(name)
        return None if host is None or host.is_lost else host

    def count_losses(self) -> int:
        """Return how many agents have been lost so far."""
        return self._replaced + sum(host.is_lost for host in self.hosts.values())

    # -- starting ------------------------------------------------------------------------------------------

    def _ask_backend[T](self, query: Callable[[], T]) -> T:
        (future,) = _in_parallel([query], BACKEND_SECONDS)
        if not future.done():
            raise EngineError(f"{self._engine.scheduler}: it does not answer")
        return future.result()

    def _start_agents(self, infos: list[HostInfo], lock_wait: float) -> None:
        """Start agents in parallel. Raises EngineError if a data directory is in use, and CallInterruptedError."""
        try:
            # The backend times each start separately, since logins may have to queue.
            futures = _in_parallel([partial(self._start_agent, info, lock_wait) for info in infos], math.inf)
        except BaseException:
            for info in infos:
                self._backend.stop_agent(info)
            raise
        in_use = ""
        for info, future in zip(infos, futures, strict=True):
            try:
                self._add(future.result())
            except _DirectoryInUseError as error:
                in_use = f"host {info.name}: {error}"
            except EngineError as error:
                self.errors[info.name] = str(error)
        if in_use:
            raise EngineError(in_use)

    def _start_agent(self, info: HostInfo, lock_wait: float) -> RemoteHost:
        """Start one agent and connect to it. Blocks. Raises EngineError."""
        config = AgentConfig(
            host=info.name,
            ip=info.ip,
            credentials=self._authority.issue(info.name),
            data_directory=str(self._settings.data_directory or ""),
            lock_wait=lock_wait,
            traced=tracing.on,
            host_timeout=self._engine.host_timeout,
        )
        greeting = self._backend.start_agent(info, pickle.dumps((*self._bundle, config.to_bytes(), checkout_hash())))
        if "error" in greeting:
            raise (_DirectoryInUseError if greeting.get("in use") else EngineError)(greeting["error"])
        try:
            return RemoteHost(info, greeting, self._backend, self.hosts, self._settings.timeout, config.host_timeout)
        except (transport.CallError, OSError) as error:
            self._backend.stop_agent(info)
            ip, port = tls.endpoint_of(greeting["address"])
            reason = transport.describe_error(error)
            raise EngineError(f"its agent can't be reached from here at {ip}: {reason} (port {port})") from error

    def _add(self, host: RemoteHost) -> None:
        self._run.record_agent(Agent(host.name, *host.endpoint, self._engine.host_timeout))
        if host.name in self.hosts:
            self._replaced += 1
        self.hosts[host.name] = host
        self.errors.pop(host.name, None)

    # -- stopping ------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Fetch the traces and stop all agents, killing those that don't exit."""
        lost = [host for host in self.hosts.values() if host.is_lost]
        live = [host for host in self.hosts.values() if host not in lost]
        self._fetch_traces(live)
        for host in live:
            host.request_shutdown()
        _in_parallel([host.kill_agent for host in live if not host.wait_for_shutdown()], BACKEND_SECONDS)
        for host in lost:
            self._backend.stop_agent(host.info)
        seconds = self._engine.host_timeout
        for host in (*lost, *live):
            if host.is_lost and host.timed_out and not (host in lost and host.is_reachable()):
                self._warn(f"host {host.name} can't be reached; its processes exit by themselves after {seconds:g} s")
        self._backend.close()

    def _fetch_traces(self, hosts: list[RemoteHost]) -> None:
        folder = tracing.folder()
        if folder is None:
            return
        offsets: dict[str, int] = {}
        for host in hosts:
            try:
                offsets |= host.fetch_traces(folder)
            except (OSError, transport.CallError) as error:
                self._warn(f"the traces of host {host.name} could not be fetched: {transport.describe_error(error)}")
        try:
            tracing.align_clocks(folder, offsets)
        except (OSError, ValueError, TypeError) as error:
            self._warn(f"the clocks of the traces in {folder} could not be aligned: {transport.describe_error(error)}")


def _open_backend(engine: Engine) -> Backend:
    if not engine.scheduler:
        return SshHosts(engine.hosts, engine.host_timeout, engine.python)
    from control.remote.dask_cluster import DaskCluster  # needs an optional package

    return DaskCluster(engine)


def _in_parallel[T](calls: Iterable[Callable[[], T]], timeout: float) -> list[Future[T]]:
    """Run blocking calls concurrently and wait up to *timeout* seconds for them. Raises CallInterruptedError.

    The threads are daemons, unlike an executor's, so an abandoned call doesn't delay the master's exit.
    """
    futures: list[Future[T]] = []

    def run(call: Callable[[], T], future: Future[T]) -> None:
        try:
            future.set_result(call())
        except BaseException as error:
            future.set_exception(error)

    def all_done(seconds: float) -> bool:
        pending = wait(futures, min(seconds, INTERRUPT_SECONDS)).not_done
        if pending:
            interrupts.check_interrupt()
        return not pending

    for call in calls:
        futures.append(Future())
        threading.Thread(target=run, args=(call, futures[-1]), daemon=True).start()
    Deadline(timeout).wait(all_done)
    return futures
