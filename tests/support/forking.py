"""`subprocess.run` and `subprocess.Popen`, but Daadkvs's programs are forked with their modules already imported.

Starting Python and importing take more than half of a short run. A forked program skips both, but is otherwise a real
process with its own streams, directory and environment. It differs from a new interpreter in these ways:

- It is not a child of the test, and inherits nothing from it, such as a umask or a resource limit.
- `ps` shows it as support/fork_server.py.
- All forks of one program share a hash seed, so they can't show that an output is independent of it.

Any other command, or a call with an option or a variable that a fork can't honour, goes to `subprocess`.
"""

import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from importlib import import_module
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Any

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from scripts.subcommands import PROGRAMS
from support import fork_server

CAN_FORK = os.uname().sysname == "Linux"
"""macOS can lose a socket that is closed while it is being passed. Its emulation can't, so this asks the kernel."""

PIPE_BYTES = 1 << 16 if sys.platform == "linux" else select.PIPE_BUF
"""How much an empty pipe takes without blocking."""

MASTER_MODULES = ("master", "server", "client", "watchdog")
PROMPT_MODULES = ("control.console.interactive.prompt", "control.console.interactive.line_editor")

FREE_VARIABLES = {
    *("PYTEST_CURRENT_TEST", "DAADKVS_PATIENCE", "DAADKVS_FORCE_BATCHES", "TMPDIR", "PATH", "HOME", "TERM"),
    *("COLUMNS", "LINES", "NO_COLOR", "FORCE_COLOR", "XDG_STATE_HOME", "BROWSER", "DISPLAY", "WAYLAND_DISPLAY"),
}
"""Environment variables that no preloaded module reads on import, so that each fork may have its own."""


class ForkedProcess:
    """A forked program, with the part of `subprocess.Popen` that tests use."""

    def __init__(self, server: socket.socket, request: list[Any], streams: list[Any], text: bool) -> None:
        self.args = request[0]
        self.returncode: int | None = None
        self._channel, other_end = socket.socketpair()
        with ExitStack() as theirs:
            theirs.enter_context(other_end)
            opened = [_open_stream(stream, number, text, theirs) for number, stream in enumerate(streams)]
            socket.send_fds(server, [b"."], [other_end.fileno(), *(descriptor for _, descriptor in opened)])
        self.stdin, self.stdout, self.stderr = (ours for ours, _ in opened)
        self._channel.sendall(json.dumps(request).encode() + b"\n")
        self.pid = self._read_number()

    def _read_number(self) -> int:
        line = b""
        while not line.endswith(b"\n"):
            byte = self._channel.recv(1)
            assert byte, "fork_server.py has failed"
            line += byte
        return int(line)

    def wait(self, timeout: float | None = None) -> int:
        if self.returncode is None:
            if not select.select([self._channel], [], [], timeout)[0]:
                raise subprocess.TimeoutExpired(self.args, timeout or 0)
            with self._channel:
                self.returncode = self._read_number()
        return self.returncode

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def send_signal(self, signum: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signum)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def communicate(self, input: Any = None, timeout: float | None = None) -> tuple[Any, Any]:
        """Send the input and collect the output. Raises TimeoutExpired, after killing the process."""
        with ThreadPoolExecutor(3) as pool:
            if self.stdin:
                pool.submit(self._send, input)
            stdout, stderr = (stream and pool.submit(stream.read) for stream in (self.stdout, self.stderr))
            try:
                self.wait(timeout)
            except subprocess.TimeoutExpired as error:
                self.kill()
                error.stderr = stderr and stderr.result()
                raise
            finally:
                self.kill()
            return stdout and stdout.result(), stderr and stderr.result()

    def _send(self, input: Any) -> None:
        with suppress(BrokenPipeError), self.stdin:  # a program may exit without reading
            if input:
                self.stdin.write(input)

    def __enter__(self) -> ForkedProcess:
        return self

    def __exit__(self, *_: object) -> None:
        for stream in filter(None, (self.stdin, self.stdout, self.stderr)):
            with suppress(BrokenPipeError):
                stream.close()
        self.wait()


def _open_stream(stream: Any, number: int, text: bool, theirs: ExitStack) -> tuple[Any, int]:
    """Return our end of a standard stream, if it is a pipe, and the program's descriptor."""
    if stream == PIPE:
        reader, writer = os.pipe()
        ours, its, mode = (writer, reader, "w") if number == 0 else (reader, writer, "r")
        theirs.callback(os.close, its)
        return open(ours, mode if text else f"{mode}b"), its
    if stream == DEVNULL:
        stream = theirs.enter_context(open(os.devnull, "r+b"))  # noqa: SIM115
    return None, number if stream is None else stream if isinstance(stream, int) else stream.fileno()


class ForkServers:
    """One fork server for each interpreter and set of modules, started on first use."""

    def __init__(self) -> None:
        self.environment: dict[str, str] = {}
        """The variables of the servers, as conftest.py has set them before any test."""
        self._servers: dict[tuple[str, ...], tuple[socket.socket, subprocess.Popen[bytes]]] = {}
        self._lock = threading.Lock()

    def find(self, argv: list[str], environment: Mapping[str, str], modules: Sequence[str]) -> socket.socket | None:
        """Return the socket of the server that can fork this command, if any can."""
        changed = {name for name, _ in environment.items() ^ self.environment.items()}
        if not modules or changed - FREE_VARIABLES:
            return None
        if not CAN_FORK:
            return None
        key = (argv[0], "-P", fork_server.__file__, str(ROOT), *modules)
        with self._lock:
            if key not in self._servers:
                ours, theirs = socket.socketpair()
                with theirs:
                    self._servers[key] = ours, subprocess.Popen(key, stdin=theirs, stdout=DEVNULL, env=self.environment)
            return self._servers[key][0]

    def close(self) -> None:
        """Stop the servers. The programs that they have started go on."""
        while self._servers:
            _, (requests, server) = self._servers.popitem()
            requests.close()
            server.wait(LIMIT_SECONDS)


servers = ForkServers()


def _modules_of(argv: list[str], terminal: bool) -> Sequence[str]:
    """Return the modules to preload for a program of this checkout in a virtual environment, and otherwise none."""
    if len(argv) < 2 or not (Path(argv[0]).parent.parent / "pyvenv.cfg").exists():
        return ()
    program = Path(argv[1])
    if program in (ROOT / "master.py", ROOT / "scripts" / "dev" / "master_with_titles.py"):
        return (*MASTER_MODULES, *PROMPT_MODULES) if terminal else MASTER_MODULES
    if program == ROOT / "scripts" / "subcommands.py" and argv[2:] and argv[2] in PROGRAMS.keys() - {"run"}:
        program = program.with_stem(argv[2])
    return (f"scripts.{program.stem}",) if program.parent == ROOT / "scripts" else ()


def Popen(command: Sequence[Any], *, terminal: bool = False, preload: Sequence[str] = (), **options: Any) -> Any:
    """Start a command. With *terminal*, it leads a session whose terminal is one of its standard streams.

    Any other Python program is forked too if *preload* names the modules to import for it.
    """
    argv, environment = list(map(os.fsdecode, command)), options.get("env") or os.environ
    if str(ROOT / "scripts" / "simulate.py") in argv:
        import_module("hypothesis")  # the program needs it, so the test is skipped without it
    can_fork = options.keys() <= {"stdin", "stdout", "stderr", "text", "cwd", "env"}
    can_fork = can_fork and options.get("stderr") != subprocess.STDOUT
    server = servers.find(argv, environment, preload or _modules_of(argv, terminal)) if can_fork else None
    if server is None:
        return subprocess.Popen(argv, preexec_fn=fork_server.take_terminal if terminal else None, **options)
    request = [argv, os.path.abspath(options.get("cwd") or "."), dict(environment), terminal]
    streams = [options.get(name) for name in ("stdin", "stdout", "stderr")]
    return ForkedProcess(server, request, streams, options.get("text", False))


def run(
    command: Sequence[Any],
    *,
    input: str | bytes | None = None,
    capture_output: bool = False,
    timeout: float | None = None,
    check: bool = False,
    **options: Any,
) -> subprocess.CompletedProcess[Any]:
    """Run a command to its end. An *input* that fits into a pipe is complete before the program starts."""
    if capture_output:
        options |= {"stdout": PIPE, "stderr": PIPE}
    with ExitStack() as stack:
        if input is not None:
            options["stdin"] = PIPE
            if len(data := os.fsencode(input)) <= PIPE_BYTES:
                reader, writer = os.pipe()
                stack.callback(os.close, reader)
                with open(writer, "wb") as pipe:
                    pipe.write(data)
                options["stdin"], input = reader, None
        process = stack.enter_context(Popen(command, **options))
        stack.callback(process.kill)
        stdout, stderr = process.communicate(input, timeout)
    done = subprocess.CompletedProcess(command, process.returncode, stdout, stderr)
    if check:
        done.check_returncode()
    return done
