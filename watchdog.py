"""The watchdog process: it starts its one server, guards it, and kills it when the master asks for that.

May live here: starting, guarding and killing one server process. May not: when it is to be killed
(control/supervisor.py), and anything that the server does.

The watchdog is the server's parent. Therefore it can kill the server reliably, and wait until it is gone. The two
processes hold the ends of a socket pair, the *tether*. When one end is closed, its process is dead. A server ends when
its watchdog is gone. A watchdog whose master is gone kills its server, even a frozen one, and ends. Nothing is sent
over the tether.
"""

from __future__ import annotations

import os
import select
import signal
import socket

import server
from rpc import transport
from rpc.spawner import Options, fork_listening


class _Watchdog(transport.Service):
    """The calls that the master makes to a watchdog. There is one thread, and no call blocks for long."""

    def __init__(self, ident: int, run_directory: str) -> None:
        self._ident = ident
        self._run_directory = run_directory
        self._pid = 0
        self._address = ""
        self.tether: socket.socket | None = None
        """Readable when the server has ended; None while there is none."""

    def exposed_start(self, address: str, options: bytes) -> tuple[int, str] | str:
        """Start the server, listening at *address*.

        Returns its process id and where it listens, or the reason why it could not be started. The server then recovers
        by itself. *options*: see `rpc.spawner.Options.from_bytes`.
        """
        if self.tether is not None:
            raise RuntimeError("the server is already running")
        unpacked = Options.from_bytes(options)
        ours, theirs = socket.socketpair()
        started = fork_listening(
            f"daadkvs server {self._ident} ({self._run_directory})",
            address,
            (theirs.fileno(),),
            lambda listener: server.main(listener, theirs, unpacked),
        )
        theirs.close()
        if isinstance(started, str):
            ours.close()
        else:
            self.tether = ours
            self._pid, self._address = started
        return started

    def exposed_kill(self) -> None:
        """Kill the server, and return when it is gone. Does nothing if it has already ended."""
        if self.tether is not None:
            os.kill(self._pid, signal.SIGKILL)
            self.server_ended()

    def server_ended(self) -> None:
        """Reap the server, which is dead or dying, and remove its address. Blocks until it is gone."""
        assert self.tether is not None
        os.waitpid(self._pid, 0)
        self.tether.close()
        self.tether = None
        transport.discard(self._address)


def main(listener: transport.Listener, ident: int, run_directory: str) -> None:
    """Guard the server *ident* until the master's connection, the first one, ends."""
    watchdog = _Watchdog(ident, run_directory)
    fd, on_readable = transport.serve_polled(transport.accept_only(listener), watchdog)
    try:
        while True:
            poller = select.poll()
            poller.register(fd, select.POLLIN)
            if watchdog.tether is not None:
                poller.register(watchdog.tether, select.POLLIN)
            ready = {readable for readable, _ in poller.poll()}
            if watchdog.tether is not None and watchdog.tether.fileno() in ready:
                watchdog.server_ended()
            if fd in ready:
                on_readable()
    except EOFError:
        watchdog.exposed_kill()
