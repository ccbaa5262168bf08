"""The Dask backend: starts agents as tasks on the workers of an existing cluster.

Each task lasts as long as its agent, so Dask never considers the worker idle. If the master dies, the scheduler
releases its tasks, and each task stops its agent. Nothing else in a run depends on Dask.

The task is the built-in `exec` applied to the source of bootstrap.py. A function of ours would be sent as bytecode,
which crashes a worker with a different Python version.
"""

import json
import logging
import os
import queue
import socket
import ssl
import threading
import warnings
from collections import defaultdict
from collections.abc import Container
from pathlib import Path
from typing import Any

from distributed import Client, Future, __version__
from distributed.security import Security

from base.rpc.errors import describe_error
from base.system.deadline import Deadline
from control.hosts import EngineError
from control.remote import bootstrap
from control.remote.backend import HostInfo
from control.remote.host_list import natural_key
from control.settings import Engine

ANSWER_SECONDS = 10.0
"""How long a reachable scheduler or worker may take to answer."""

START_AGENT_SECONDS = 20.0
"""How long an agent may take to start."""

CLOSE_SECONDS = 1.0
"""How long disconnecting from the scheduler may take."""

TOPIC = "daadkvs"
"""The Dask event topic for agents' greetings. All runs share it."""

NOT_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
"""How different versions of OpenSSL report a peer that answers in plain text."""

PAUSED = "paused, probably for lack of memory"

PROGRAM = f"{Path(bootstrap.__file__).read_text('utf-8')}\nrun_from_dask(payload, topic, tag)\n"


class DaskCluster:
    """A `Backend` for the workers of a running Dask cluster."""

    def __init__(self, engine: Engine) -> None:
        for name in [*logging.root.manager.loggerDict]:  # Dask gives some child loggers their own levels
            if name.partition(".")[0] in ("distributed", "asyncio", "tornado"):
                logging.getLogger(name).setLevel(logging.CRITICAL + 1)  # we report each error ourselves, in one line
        warnings.simplefilter("ignore")  # for example about different Python versions
        self._address = engine.scheduler
        self._timeout = engine.host_timeout
        self._security, self._tls = Security(), None
        if engine.authority is not None:
            self._security = Security(
                tls_ca_file=str(engine.authority),
                tls_client_cert=str(engine.certificate),
                tls_client_key=str(engine.key),
                require_encryption=True,
            )
            try:
                self._tls = self._security.get_connection_args("client")["ssl_context"]
            except OSError as error:
                files = f"{engine.authority}, {engine.certificate}, {engine.key}"
                raise EngineError(f"{files}: can't load the certificates and key: {_reason(error)}") from error
        self._client: Client | None = None
        self._tasks: dict[str, Future] = {}
        """Host name -> the task that runs its agent."""
        self._greetings: dict[str, queue.SimpleQueue[str]] = {}
        """Event tag -> the greeting of the agent started with that tag."""
        self._lock = threading.Lock()

    # -- the scheduler -------------------------------------------------------------------------------------

    def hosts(self) -> list[HostInfo]:
        running, paused = self._list_workers()
        if not running:
            hint = f" that accept tasks; they are {PAUSED}" if paused else ""
            raise EngineError(f"{self._address}: this cluster has no workers{hint}")
        by_ip: dict[str, HostInfo] = {}
        for worker in running:
            by_ip.setdefault(worker.ip, worker)
        return [*by_ip.values()]

    def find_host(self, name: str, used: Container[str]) -> HostInfo:
        running, paused = self._list_workers()
        host = next((worker for worker in running if worker.name == name), None)
        if host is None:
            is_paused = any(worker.name == name for worker in paused)
            raise EngineError(f"its worker is {PAUSED}" if is_paused else "it is not in the cluster")
        on_machine = [worker.name for worker in running if worker.ip == host.ip]
        allowed = [each for each in on_machine if each in used] or on_machine[:1]
        if name not in allowed:
            raise EngineError(f"it shares a machine with {allowed[0]}, and a run uses only one worker per machine")
        return host

    def _list_workers(self) -> tuple[list[HostInfo], list[HostInfo]]:
        """Return the running and the paused workers, in the order of their names. Raises EngineError."""
        if reason := self._probe(self._address):
            raise EngineError(f"{self._address}: {reason}")
        info = Deadline(ANSWER_SECONDS).poll(self._ask_scheduler, 0.01)
        if info is None:
            raise EngineError(f"{self._address}: it does not answer")
        by_status: defaultdict[str, list[HostInfo]] = defaultdict(list)
        for address, worker in sorted(info["workers"].items(), key=lambda item: natural_key(str(item[1]["name"]))):
            name = worker["host"] if worker["name"] == address else str(worker["name"])
            by_status[worker["status"]].append(HostInfo(name, address))
        return by_status["running"], by_status["paused"]

    def _ask_scheduler(self) -> dict[str, Any] | None:
        """Return `scheduler_info`, or None if Dask returns its cache, which counts the workers but lists none."""
        info: dict[str, Any] = self._connected().scheduler_info(n_workers=-1)
        return None if info.get("n_workers") and not info["workers"] else info

    def _probe(self, address: str) -> str:
        """Return why the scheduler or worker at a Dask address can't be used, or "". Dask's own errors are vaguer."""
        name, _, port = address.rpartition("://")[2].rpartition(":")
        may_be_wrong_scheme = False
        try:
            with socket.create_connection((name.strip("[]"), int(port)), self._timeout) as plain:
                may_be_wrong_scheme = self._client is None  # the port is open, but has never worked
                plain.settimeout(ANSWER_SECONDS)
                with plain if self._tls is None else self._tls.wrap_socket(plain) as sock:
                    # Dask speaks first, once it has accepted our certificate.
                    return "" if sock.recv(1) else "it has closed the connection; is this Dask?"
        except TimeoutError:
            if may_be_wrong_scheme and self._tls is None:
                return "it does not answer; does the scheduler use tls:// instead of tcp://?"
            return "it does not answer"
        except UnicodeError:
            return "invalid host name"
        except OSError as error:
            if may_be_wrong_scheme and isinstance(error, ssl.SSLError) and error.reason in NOT_TLS:
                return f"{_reason(error)}; does the scheduler use tcp:// instead of tls://?"
            return _reason(error)

    def _connected(self) -> Client:
        """Return a client, reconnecting if necessary. Raises EngineError."""
        with self._lock:
            if self._client is None or self._client.status != "running":
                try:
                    self._client = Client(
                        self._address, security=self._security, timeout=ANSWER_SECONDS, set_as_default=False
                    )
                except Exception as error:  # Dask and tornado raise many kinds
                    reason = describe_error(error) or type(error).__name__
                    if "unexpected keyword argument" in reason:
                        reason += f"; the scheduler needs the same version of Dask as this machine ({__version__})"
                    raise EngineError(f"{self._address}: {reason}") from error
            self._client.subscribe_topic(TOPIC, self._on_event)  # each time: a restarted scheduler has forgotten it
            return self._client

    def _on_event(self, event: tuple[float, Any]) -> None:
        """Deliver a greeting, unless it belongs to another run."""
        tag, line = event[1]
        if tag in self._greetings:
            self._greetings[tag].put(line)

    # -- agents --------------------------------------------------------------------------------------------

    def start_agent(self, host: HostInfo, payload: bytes) -> dict[str, Any]:
        self.stop_agent(host)
        if reason := self._probe(host.worker):
            raise EngineError(f"its worker can't be reached from here, at {host.worker}: {reason}")
        greetings: queue.SimpleQueue[str] = queue.SimpleQueue()
        tag = os.urandom(8).hex()
        self._greetings[tag] = greetings
        arguments = {"payload": payload, "topic": TOPIC, "tag": tag}
        task = self._connected().submit(exec, PROGRAM, arguments, workers=[host.worker], pure=False)
        self._tasks[host.name] = task
        task.add_done_callback(lambda _: greetings.put('{"error": "its worker has failed"}'))
        if not Deadline(START_AGENT_SECONDS).poll(greetings.qsize, 0.01):
            self.stop_agent(host)
            raise EngineError("its worker has not started an agent in time; perhaps it is busy")
        return dict(json.loads(greetings.get()))

    def stop_agent(self, host: HostInfo) -> None:
        task = self._tasks.pop(host.name, None)
        if task is not None:
            task.release()

    def close(self) -> None:
        if self._client is not None:
            try:
                self._client.close(CLOSE_SECONDS)
            except Exception:
                pass  # the scheduler is gone


def _reason(error: OSError) -> str:
    """Describe a connection error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not valid: {error.verify_message}"
    if isinstance(error, ssl.SSLError) and error.reason:
        reason = error.reason.lower().replace("_", " ")
        return f"it does not accept the certificate of --tls-cert: {reason}" if "alert" in reason else reason
    return describe_error(error)
