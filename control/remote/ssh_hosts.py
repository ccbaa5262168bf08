"""Hosts that the user reaches by ssh: how they are listed, and how agents get there.

May live here: the list of `--hosts`; the ssh command, and what it says. May not: what runs there
(control/remote/bootstrap.py, control/remote/agent.py), who is placed where.

It is the user's own ssh that is called, with all that is set for it: names, keys, jump hosts, known hosts. It never
asks for anything. Its standard input brings the code, and stays open for as long as the agent is wanted: when ssh
ends, the agent ends as well. Calls to the agent don't go through ssh, but over connections of their own.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterable
from itertools import product
from pathlib import Path
from typing import IO, Any

from control.hosts import EngineError
from control.remote import bootstrap
from control.remote.host import Found
from formats.text import NotTextError, clean
from rpc.connection import why

ANSWER_SECONDS = 20
"""How long a host may take to let ssh in, where its machine can be reached."""

ALIVE_SECONDS = 5
"""How often ssh asks whether its host is still there. It gives up after three times as long, when nobody waits for it:
the master notices much sooner what is lost."""

END_SECONDS = 2.0
"""How long ssh may take to end when its agent has ended."""

PYTHONS = ("python3", "python3.14", "python3.13", "python3.12", "python3.11", "python3.15")

COMMAND = (
    "exec sh -c '"
    f"for python in {' '.join(PYTHONS)}; do "
    '"$python" -I -S -c "import sys; sys.version_info < (3, 11) and sys.exit(99); '
    'file = sys.stdin.buffer; exec(file.read(int(file.readline())))"; '
    "case $? in 99|127) ;; *) exit; esac; "
    "done; echo it has no Python 3.11 or later >&2'"
)
"""What is run on a host, in whatever shell its user has: a Python that carries out the program which it is sent."""

PROGRAM = f"{Path(bootstrap.__file__).read_text('utf-8')}\nby_ssh()\n".encode()


class SshHosts:
    """Hosts with these names (`control.remote.host.Way`)."""

    def __init__(self, names: Iterable[str], host_timeout: float) -> None:
        """*host_timeout*: how long it may take to reach a host, in seconds. Raises EngineError."""
        if shutil.which("ssh") is None:
            raise EngineError("--hosts needs ssh, which is not installed")
        self._names = list(names)
        self._timeout = host_timeout
        self._command = [
            "ssh", "-T", "-x", "-a",
            "-o", "BatchMode=yes",
            "-o", "LogLevel=ERROR",
            "-o", "ControlMaster=no",  # one that the user has is used; one that is made here would stay
            "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",  # they are for the user's own sessions
            "-o", f"ConnectTimeout={ANSWER_SECONDS}",
            "-o", f"ServerAliveInterval={ALIVE_SECONDS}",
        ]  # fmt: skip
        self._programs: dict[str, subprocess.Popen[bytes]] = {}
        """Host -> the ssh that holds its agent."""
        self._lock = threading.Lock()
        self._has_ended = False

    def hosts(self) -> list[Found]:
        return [Found(name) for name in self._names]

    def start_agent(self, host: Found, parcel: bytes) -> dict[str, Any]:
        self.end_agent(host)  # one that was lost
        self._reach(host.name)
        with tempfile.TemporaryFile() as errors:
            program = self._call(host.name, errors)
            assert program.stdin is not None
            assert program.stdout is not None
            try:
                for part in (PROGRAM, parcel):
                    program.stdin.write(b"%d\n" % len(part) + part)
                program.stdin.flush()
            except OSError:
                pass  # it has ended, and says why
            for line in program.stdout:
                if line.startswith(bootstrap.MARK):  # others are what the user's shell prints there when it starts
                    about: dict[str, Any] = json.loads(line.removeprefix(bootstrap.MARK))
                    return about
            self.end_agent(host)
            errors.seek(0)
            raise EngineError(_reason(errors.read().decode("utf-8", "replace")))

    def _reach(self, name: str) -> None:
        """Find out whether a machine can be reached at all, for which ssh itself has one limit with all that follows.

        Raises EngineError. Does nothing if the user's settings lead there by another host.
        """
        asked = subprocess.run(["ssh", "-G", "--", name], stdin=subprocess.DEVNULL, capture_output=True, check=False)
        lines = [line.partition(" ") for line in asked.stdout.decode("utf-8", "replace").splitlines()]
        settings = {name: value for name, _, value in lines if value != "none"}
        if "hostname" in settings and not settings.keys() & {"proxyjump", "proxycommand"}:
            try:
                socket.create_connection((settings["hostname"], int(settings["port"])), self._timeout).close()
            except OSError as error:
                place = f"port {settings['port']} of {settings['hostname']}"
                raise EngineError(f"no connection to {place}: {why(error)}") from error

    def _call(self, name: str, errors: IO[bytes]) -> subprocess.Popen[bytes]:
        with self._lock:
            if self._has_ended:
                raise EngineError("the run has ended")
            try:
                program = subprocess.Popen(
                    [*self._command, "--", name, COMMAND],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=errors,
                    start_new_session=True,  # a Ctrl-C at the terminal is not for it
                )
            except OSError as error:
                raise EngineError(f"ssh can't be started: {error.strerror}") from error
            self._programs[name] = program
            return program

    def end_agent(self, host: Found) -> None:
        program = self._programs.pop(host.name, None)
        if program is not None:
            program.kill()
            program.wait()

    def end(self) -> None:
        with self._lock:
            self._has_ended = True
        for name, program in [*self._programs.items()]:
            try:
                program.wait(END_SECONDS)
            except subprocess.TimeoutExpired:
                pass  # the host can't be reached
            self.end_agent(Found(name))


def _reason(errors: str) -> str:
    """Why a host can't be used, out of all that ssh has said."""
    lines = [line.strip() for line in errors.splitlines() if line.strip()]
    if len(lines) > 1 and lines[-1].startswith("kex_exchange_identification"):
        return lines[-2]  # the last one only says that a jump host can't be used
    return lines[-1] if lines else "ssh has ended"


# -- the list of --hosts ---------------------------------------------------------------------------------

MOST_IN_RANGE = 10_000
"""How many hosts a range may stand for."""


def listed_hosts(text: str) -> list[str]:
    """The hosts in this list, or in the file with this name, which may have comments. Raises ValueError."""
    what = "--hosts"
    try:
        if os.path.isfile(text):
            what = text
            lines = clean(Path(text).read_bytes()).decode("utf-8", "replace").splitlines()
            text = "\n".join(line for line in lines if not line.lstrip().startswith("#"))
        return host_names(text)
    except OSError as error:
        raise ValueError(f"{text}: {error.strerror}") from error
    except (ValueError, NotTextError) as error:
        raise ValueError(f"{what}: {error}") from error


def host_names(text: str) -> list[str]:
    """The hosts in a list such as `alpha,me@beta` or, as Slurm writes it, `node[01-03,07],gpu1`; each once.

    Commas, blanks and line ends separate them. Raises ValueError.
    """
    names: dict[str, None] = {}
    for word in re.split(r"[,\s]+(?![^\[\]]*\])", text):
        literals = re.split(r"\[([^\[\]]*)\]", word)  # what is in brackets has the odd places
        if re.search(r"[\[\]]", "".join(literals[::2])):
            raise ValueError(f"not a host, or a range of hosts: {word!r}")
        parts = [_numbers(part) if place % 2 else [part] for place, part in enumerate(literals)]
        names |= dict.fromkeys(map("".join, product(*parts)))
    names.pop("", None)
    for name in names:
        if name.startswith("-"):
            raise ValueError(f"not a host: {name!r}")
    if not names:
        raise ValueError("no host is named")
    return list(names)


def _numbers(ranges: str) -> list[str]:
    """The numbers in `01-03,07`, with their leading zeros. Raises ValueError."""
    numbers = []
    for part in ranges.split(","):
        match = re.fullmatch(r"([0-9]{1,18})(?:-([0-9]{1,18}))?", part)
        first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, -1)
        if match is None or not 0 <= last - first < MOST_IN_RANGE:
            raise ValueError(f"not a range of hosts: [{ranges}]")
        numbers += [f"{number:0{len(match[1])}}" for number in range(first, last + 1)]
    return numbers
