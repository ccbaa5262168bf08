"""Fork the masters of tests from a process that has already imported everything.

Starting Python and importing take more than half of a short run. A forked master skips both, but is otherwise a real
process with its own pipes, run directory and servers. It is not a child of the test, and `ps` shows it as
support/master_forker.py.
"""

from __future__ import annotations

import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from tools.dev.driver import LIMIT_SECONDS, ROOT, Starter, command


class ForkedProcess:
    """A forked master, with the part of `subprocess.Popen` that tests use."""

    def __init__(self, requests: socket.socket, argv: list[str], cwd: Path | None, script: bytes | None = None) -> None:
        """Start the master. A *script* that fits into the pipe is complete before the master can look at it."""
        self.args = argv
        self.returncode: int | None = None
        stdin, stdout, stderr = os.pipe(), os.pipe(), os.pipe()
        self.stdin = open(stdin[1], "wb")  # noqa: SIM115
        self.stdout = open(stdout[0], "rb")  # noqa: SIM115
        self.stderr = open(stderr[0], "rb")  # noqa: SIM115
        self._unsent = b"" if script is None else self._fill_stdin(script)

        self._channel, other_end = socket.socketpair()
        theirs = [other_end.detach(), stdin[0], stdout[1], stderr[1]]
        socket.send_fds(requests, [b"."], theirs)
        for descriptor in theirs:
            os.close(descriptor)
        self._channel.sendall(json.dumps([argv, str(Path(cwd or ".").absolute())]).encode() + b"\n")
        self.pid = self._read_number()

    def _fill_stdin(self, script: bytes) -> bytes:
        """Write as much as the pipe holds, and close it if that is all. Return the rest."""
        os.set_blocking(self.stdin.fileno(), False)
        rest = script[os.write(self.stdin.fileno(), script) :]
        os.set_blocking(self.stdin.fileno(), True)
        if not rest:
            self.stdin.close()
        return rest

    def _read_number(self) -> int:
        line = b""
        while not line.endswith(b"\n"):
            byte = self._channel.recv(1)
            assert byte, "master_forker.py has failed"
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

    def finish(self, timeout: float) -> subprocess.CompletedProcess[bytes]:
        """Send the rest of the script, and collect the output. Raises TimeoutExpired, after killing the master."""
        with self.stdout, self.stderr, ThreadPoolExecutor(3) as pool:
            pool.submit(self._send_rest)
            stdout, stderr = pool.submit(self.stdout.read), pool.submit(self.stderr.read)
            try:
                return subprocess.CompletedProcess(self.args, self.wait(timeout), stdout.result(), stderr.result())
            finally:
                self.kill()

    def _send_rest(self) -> None:
        with suppress(BrokenPipeError), self.stdin:  # a master may exit without reading
            if self._unsent:
                self.stdin.write(self._unsent)


class ForkingStarter(Starter):
    """Forks masters, except those with a wrapper command or other environment variables, which start as usual."""

    def __init__(self, python: str = sys.executable) -> None:
        self._program = [python, command()[1]]
        self._environment = _without_test_name(dict(os.environ))
        self._lock = threading.Lock()
        self._forker: subprocess.Popen[bytes] | None = None
        self._socket, self._its_end = socket.socketpair()

    def _requests(self) -> socket.socket:
        """Return the socket for requests. The first call starts the forking process."""
        with self._lock:
            if self._forker is None:
                argv = [self._program[0], "-P", Path(__file__).with_name("master_forker.py"), ROOT]
                with self._its_end:
                    self._forker = subprocess.Popen(argv, stdin=self._its_end, stdout=subprocess.DEVNULL)
        return self._socket

    def _can_fork(self, argv: list[str], environment: dict[str, str]) -> bool:
        if sys.platform != "linux":  # macOS can lose a socket that is closed while it is being passed
            return False
        return argv[:2] == self._program and _without_test_name(environment) == self._environment

    def start(self, argv: list[str], environment: dict[str, str]) -> Any:
        if not self._can_fork(argv, environment):
            return super().start(argv, environment)
        return ForkedProcess(self._requests(), argv, None)

    def run(
        self, argv: list[str], environment: dict[str, str], script: bytes, cwd: Path | None, timeout: float
    ) -> subprocess.CompletedProcess[bytes]:
        if not self._can_fork(argv, environment):
            return super().run(argv, environment, script, cwd, timeout)
        return ForkedProcess(self._requests(), argv, cwd, script).finish(timeout)

    def close(self) -> None:
        """Stop the forking process. Masters that it has started go on."""
        with self._socket, self._its_end:
            self._socket.shutdown(socket.SHUT_WR)
        if self._forker is not None:
            self._forker.wait(LIMIT_SECONDS)


def _without_test_name(environment: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in environment.items() if name != "PYTEST_CURRENT_TEST"}
