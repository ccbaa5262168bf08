"""The Dask cluster that a user brings: which hosts there are, and how agents get there.

May live here: all that is said to Dask. May not: what runs in a worker (control/remote/bootstrap.py), what an agent is
for (control/remote/agent.py), who is placed where.

Each agent is held by a task that stays as long as the agent does. So Dask never takes a worker for idle that has one.
When the master is gone, the scheduler forgets its tasks, and each ends its agent. Nothing else of a run depends on
Dask.

The function of the task is Python's own `exec`, and its first argument is the text of control/remote/bootstrap.py. (A
function of ours would be sent as what this Python has compiled, at which a worker with another Python crashes.)
"""

from __future__ import annotations

import json
import logging
import os
import queue
import socket
import ssl
import threading
import warnings
from pathlib import Path
from typing import Any

from distributed import Client, Future
from distributed.security import Security

from control.hosts import EngineError
from control.remote import bootstrap
from control.remote.host import Found, natural
from control.settings import Engine
from rpc.connection import why

ANSWER_SECONDS = 10.0
"""How long schedulers and workers may take to answer, where their machine can be reached."""

START_AGENT_SECONDS = 20.0
"""How long an agent may take to start."""

CLOSE_SECONDS = 1.0
"""How long the scheduler may take to take leave."""

TOPIC = "daadkvs"
"""The topic of the events by which agents say that they have started, of all runs."""

PROGRAM = f"{Path(bootstrap.__file__).read_text('utf-8')}\nby_dask(parcel, topic, mark)\n"


class DaskCluster:
    """A Dask cluster, which is there already (`control.remote.host.Way`)."""

    def __init__(self, engine: Engine) -> None:
        for name in ("distributed", "asyncio", "tornado"):
            logging.getLogger(name).setLevel(logging.CRITICAL + 1)  # each error is ours to tell, in one line
        warnings.simplefilter("ignore")  # such as that hosts have another version of Python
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
                self._tls = ssl.create_default_context(cafile=engine.authority)
                self._tls.check_hostname = False  # as Dask has it
                self._tls.load_cert_chain(str(engine.certificate), engine.key)
            except OSError as error:
                files = f"{engine.authority}, {engine.certificate}, {engine.key}"
                raise EngineError(f"{files}: not certificates and their key: {_reason(error)}") from error
        self._client: Client | None = None
        self._tasks: dict[str, Future] = {}
        """Host -> the task that holds its agent."""
        self._said: dict[str, queue.SimpleQueue[str]] = {}
        """What each agent says when it has started, by the mark of its events."""
        self._lock = threading.Lock()

    # -- the scheduler -------------------------------------------------------------------------------------

    def hosts(self) -> list[Found]:
        if reason := self._knock(self._address):
            raise EngineError(f"{self._address}: {reason}")
        workers = self._connected().scheduler_info(n_workers=-1)["workers"]
        found: dict[str, Found] = {}
        for address, worker in sorted(workers.items(), key=lambda item: natural(str(item[1]["name"]))):
            if worker["status"] == "running":
                name = worker["host"] if worker["name"] == address else str(worker["name"])
                found.setdefault(worker["host"], Found(name, address))
        return [*found.values()]

    def _knock(self, address: str) -> str:
        """Find out whether a scheduler or a worker can be used; returns why not, which Dask doesn't tell as clearly.

        *address*: as Dask has it, such as tls://head:8786.
        """
        name, _, port = address.rpartition("://")[2].rpartition(":")
        try:
            with socket.create_connection((name.strip("[]"), int(port)), self._timeout) as plain:
                plain.settimeout(ANSWER_SECONDS)
                with plain if self._tls is None else self._tls.wrap_socket(plain) as sock:
                    # It speaks first, once it has accepted the certificate.
                    return "" if sock.recv(1) else "it has closed the connection; is this Dask?"
        except TimeoutError:
            return "it does not answer"
        except UnicodeError:
            return "no host can have this name"
        except OSError as error:
            return _reason(error)

    def _connected(self) -> Client:
        """A client of the scheduler. Raises EngineError."""
        with self._lock:
            if self._client is None or self._client.status != "running":
                try:
                    self._client = Client(
                        self._address, security=self._security, timeout=ANSWER_SECONDS, set_as_default=False
                    )
                except Exception as error:  # Dask and tornado raise many kinds
                    raise EngineError(f"{self._address}: {why(error) or type(error).__name__}") from error
                self._client.subscribe_topic(TOPIC, self._hear)
            return self._client

    def _hear(self, event: tuple[float, Any]) -> None:
        """Take an event, which may be about another run."""
        mark, line = event[1]
        if mark in self._said:
            self._said[mark].put(line)

    # -- agents --------------------------------------------------------------------------------------------

    def start_agent(self, host: Found, parcel: bytes) -> dict[str, Any]:
        self.end_agent(host)  # one that was lost
        if reason := self._knock(host.worker):
            raise EngineError(f"its worker can't be reached from here, at {host.worker}: {reason}")
        said: queue.SimpleQueue[str] = queue.SimpleQueue()
        mark = os.urandom(8).hex()
        self._said[mark] = said
        arguments = {"parcel": parcel, "topic": TOPIC, "mark": mark}
        task = self._connected().submit(exec, PROGRAM, arguments, workers=[host.worker], pure=False)
        self._tasks[host.name] = task
        task.add_done_callback(lambda _: said.put('{"error": "its worker has failed"}'))
        try:
            about: dict[str, Any] = json.loads(said.get(timeout=START_AGENT_SECONDS))
            return about
        except queue.Empty:
            raise EngineError("its worker has not started an agent in time; perhaps it is busy") from None

    def end_agent(self, host: Found) -> None:
        task = self._tasks.pop(host.name, None)
        if task is not None:
            task.release()

    def end(self) -> None:
        if self._client is not None:
            try:
                self._client.close(CLOSE_SECONDS)
            except Exception:
                pass  # the scheduler is gone


def _reason(error: OSError) -> str:
    """Why a connection could not be made, in words."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not valid: {error.verify_message}"
    if isinstance(error, ssl.SSLError) and error.reason:
        reason = error.reason.lower().replace("_", " ")
        return f"it does not accept the certificate of --tls-cert: {reason}" if "alert" in reason else reason
    return why(error)
