"""The ssh backend: starts agents with the user's own ssh and its configuration, without ever prompting.

ssh's standard input delivers the code and then stays open, so the agent exits when ssh does. Calls to the agent use
separate TLS connections.

Nothing but ssh connects to the ssh port, because sshd penalizes clients that disconnect without logging in
(PerSourcePenalties).
"""

import json
import math
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Container, Iterable
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, NamedTuple

from base.system.deadline import Deadline
from base.system.display import printable
from control.hosts import EngineError
from control.remote import bootstrap
from control.remote.backend import HostInfo

MAX_LOGINS = 6
"""Concurrent logins through one sshd. By default it starts dropping connections at 10, counting all users."""

SLOW_CONNECT_SECONDS = 20
"""The connect timeout for a slow sshd, or for a host behind a proxy, where it includes logging in to the proxy."""

START_SECONDS = 25.0
"""The time allowed for logging in and starting the agent, in addition to the connect timeout."""

EXIT_SECONDS = 2.0
"""How long ssh may outlive its agent."""

MIN_ALIVE_SECONDS = 5
"""The shortest ServerAliveInterval. An orphaned ssh exits after four intervals, which must exceed the host timeout."""

SSH = (
    "ssh", "-T", "-x", "-a",
    "-o", "BatchMode=yes",
    "-o", "LogLevel=ERROR",
    "-o", "ControlMaster=no",  # use an existing control master, but don't leave a new one behind
    "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",  # these are meant for interactive sessions
)  # fmt: skip

PYTHONS = ("python3", "python3.15", "python3.14")

NO_PYTHON = "it has no Python 3.14 or later"

SSH_FAILED = 255
"""The exit status for ssh's own errors. Any other is the remote command's."""

LAUNCHER = (
    "for python; do "
    'case $python in "~/"*) python=$HOME${python#?};; esac; '
    '"$python" -I -S -c "import sys; sys.version_info < (3, 14) and sys.exit(99); '
    'file = sys.stdin.buffer; exec(file.read(int(file.readline())))"; '
    "case $? in 2|99|126|127) ;; *) exit; esac; "  # Python 2, too old, not executable, not found
    f"done; echo {NO_PYTHON} >&2"
)
"""A shell script that tries each argument as an interpreter for the program on standard input."""

PROGRAM = f"{Path(bootstrap.__file__).read_text('utf-8')}\nrun_from_ssh()\n".encode()


class _Route(NamedTuple):
    """Where the user's ssh configuration sends a connection."""

    hostname: str
    port: str
    is_proxied: bool


class _SlowServerError(EngineError):
    """The host accepted the connection, but its sshd didn't send a banner in time."""


class SshHosts:
    """A `Backend` for a fixed list of ssh destinations."""

    def __init__(self, names: Iterable[str], host_timeout: float, python: str | None) -> None:
        """Prepare to log in. *python* is the hosts' interpreter, or None to search for one. Raises EngineError."""
        if shutil.which("ssh") is None:
            raise EngineError("--hosts needs ssh, which is not installed")
        self._names = list(names)
        self._host_timeout = host_timeout
        self._python = python
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        """Host name -> the ssh process that keeps its agent alive."""
        self._login_slots: dict[_Route | None, threading.Semaphore] = {}
        self._lock = threading.Lock()
        self._is_closed = False

    def hosts(self) -> list[HostInfo]:
        return [HostInfo(name) for name in self._names]

    def find_host(self, name: str, used: Container[str]) -> HostInfo:
        if name not in self._names:
            raise EngineError("--hosts does not name it")
        return HostInfo(name)

    def start_agent(self, host: HostInfo, payload: bytes) -> dict[str, Any]:
        self.stop_agent(host)
        try:
            route = _route_to(host.name)
            with self._slots_for(route):
                if not route.is_proxied:
                    # ssh has one timeout for connecting and for the banner, but only the first means a lost host.
                    with suppress(_SlowServerError):
                        return self._log_in(host, route, payload, self._host_timeout)
                return self._log_in(host, route, payload, max(SLOW_CONNECT_SECONDS, self._host_timeout))
        except OSError as error:
            raise EngineError(f"ssh can't be started: {error.strerror}") from error

    def _slots_for(self, route: _Route) -> threading.Semaphore:
        """Return the semaphore for the first sshd on a route. All proxies share one, as they may be one machine."""
        with self._lock:
            return self._login_slots.setdefault(None if route.is_proxied else route, threading.Semaphore(MAX_LOGINS))

    def _log_in(self, host: HostInfo, route: _Route, payload: bytes, connect_timeout: float) -> dict[str, Any]:
        """Run ssh once and return the agent's greeting. Raises EngineError, OSError."""
        request = b"".join(b"%d\n" % len(part) + part for part in (PROGRAM, payload))
        with tempfile.TemporaryFile() as stderr:
            process = self._spawn(host.name, connect_timeout, stderr)
            greeting = _exchange(process, request, Deadline(connect_timeout + START_SECONDS))
            if greeting:
                return dict(json.loads(greeting))
            if greeting is not None:
                _wait(process)  # its error message may follow the end of its output
            _kill(process)
            if greeting is None:
                raise EngineError("its agent did not start in time")
            stderr.seek(0)
            raise self._login_error(host.name, route, process.returncode, stderr.read().decode("utf-8", "replace"))

    def _spawn(self, name: str, connect_timeout: float, stderr: IO[bytes]) -> subprocess.Popen[bytes]:
        command = shlex.join(["exec", "sh", "-c", LAUNCHER, "sh", *self._interpreters()])
        interval = max(MIN_ALIVE_SECONDS, math.ceil(self._host_timeout))
        timeouts = ["-o", f"ServerAliveInterval={interval}", "-o", f"ConnectTimeout={math.ceil(connect_timeout)}"]
        with self._lock:
            if self._is_closed:
                raise EngineError("the run has ended")
            process = self._processes[name] = subprocess.Popen(
                [*SSH, *timeouts, "--", name, command],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=stderr,
                env={"SSH_ASKPASS_REQUIRE": "never", **os.environ},  # the ssh for a jump host doesn't get BatchMode
                start_new_session=True,  # shield it from Ctrl-C at the terminal
            )
            return process

    def _interpreters(self) -> list[str]:
        """List the interpreters to try on a host, in order."""
        if self._python:
            return [self._python]
        return [*PYTHONS, sys.executable, os.path.realpath(sys.executable)]  # they differ in a virtual environment

    def _login_error(self, name: str, route: _Route, status: int, stderr: str) -> EngineError:
        """Pick the cause of a failed login out of ssh's error output."""
        lines = [line.strip() for line in stderr.splitlines() if line.strip()]
        lines = [line for line in lines if not line.startswith("** ")]  # warnings about a jump host's key exchange
        if not lines:  # at our log level, ssh is silent about many causes
            closed = f"the connection was closed; `ssh -v {shlex.quote(name)}` shows more"
            return EngineError(closed if status == SSH_FAILED else "ssh exited")
        while len(lines) > 1 and lines[-1].startswith(("kex_exchange_identification", "Connection closed by UNKNOWN")):
            lines.pop()  # these only say that the proxy failed
        reason = printable(lines[-1], 500)
        if reason.endswith(NO_PYTHON):
            where = f"at {self._python}" if self._python else f"on its non-interactive PATH or at {sys.executable}"
            return EngineError(f"{NO_PYTHON} {where}; name one with --host-python")
        if "timed out during banner exchange" in stderr:
            return _SlowServerError(reason)
        failure = re.fullmatch(r"ssh: (?:connect to host|Could not resolve hostname) .*: (.*)", reason)
        if failure and not route.is_proxied:
            cause = failure[1].replace("Connection timed out", "timed out")
            return EngineError(f"no connection to port {route.port} of {route.hostname}: {cause}")
        return EngineError(reason)

    def stop_agent(self, host: HostInfo) -> None:
        if process := self._processes.pop(host.name, None):
            _kill(process)

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
        processes = list(self._processes.values())
        _wait(*processes)
        for process in processes:
            _kill(process)
        self._processes.clear()  # which closes their pipes, once no login thread uses them


def _route_to(name: str) -> _Route:
    """Look up a destination in the user's ssh configuration, without connecting. Raises OSError."""
    result = subprocess.run(["ssh", "-G", "--", name], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    lines = (line.partition(" ") for line in result.stdout.decode("utf-8", "replace").splitlines())
    config = {key: value for key, _, value in lines if value != "none"}
    is_proxied = "proxyjump" in config or "proxycommand" in config
    return _Route(config.get("hostname", name), config.get("port", "22"), is_proxied)


def _exchange(process: subprocess.Popen[bytes], request: bytes, deadline: Deadline) -> bytes | None:
    """Send the request and return the agent's greeting: b"" if ssh exits first, None on timeout.

    The remote shell's start-up files may print any amount before it reads, so this reads and writes concurrently.
    """
    assert process.stdin is not None and process.stdout is not None
    stdin, stdout = process.stdin.fileno(), process.stdout.fileno()
    os.set_blocking(stdin, False)
    poller = select.poll()
    poller.register(stdin, select.POLLOUT)
    poller.register(stdout, select.POLLIN)
    output = b""
    while deadline.remaining:
        ready = dict(deadline.wait(lambda seconds: poller.poll(seconds * 1000)))
        if stdin in ready:
            try:
                request = request[os.write(stdin, request) :]
            except BrokenPipeError:
                request = b""  # ssh has exited
            if not request:
                poller.unregister(stdin)
        if stdout in ready:
            chunk = os.read(stdout, 1 << 16)
            if not chunk:
                return b""
            output = output[-(1 << 16) :] + chunk
            if greeting := re.search(bootstrap.MARKER.encode() + rb"(.+)\n", output):
                return greeting[1]
    return None


def _wait(*processes: subprocess.Popen[bytes]) -> None:
    Deadline(EXIT_SECONDS).poll(lambda: all(process.poll() is not None for process in processes), 0.005)


def _kill(process: subprocess.Popen[bytes]) -> None:
    """Kill ssh together with its proxy command."""
    if process.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
