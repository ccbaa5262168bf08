"""Drive a real master from tests and developer tools, and find and signal its processes.

`run` pipes in a whole script. `MasterProcess.do` feeds a running master and waits without sleeping: it sends an unknown
command as a sentinel, and waits for the resulting error.
"""

import os
import queue
import re
import select
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple, Self

from base import environment
from base.system.process_table import commands, descendants, started
from base.system.process_table import states as states  # re-exported
from scripts.dev import waiting
from scripts.dev.waiting import LIMIT_SECONDS as LIMIT_SECONDS
from scripts.dev.waiting import wait_until as wait_until

ROOT = Path(environment.ROOT)

TRACEBACK = b"Traceback (most recent call last)"

_IS_MACOS = sys.platform == "darwin"
_HAS_TITLES = not _IS_MACOS and find_spec("setproctitle") is not None


class Result(NamedTuple):
    """The output and exit status of a finished master."""

    stdout: bytes
    stderr: str
    status: int

    @property
    def errors(self) -> list[str]:
        return self.stderr.splitlines()


def command(*options: str) -> list[str]:
    """Return the command line that starts a master."""
    return [sys.executable, str(ROOT / "master.py"), *options]


def command_with_titles(*options: str) -> list[str]:
    """Return the command line of a master whose processes can be found by name, even on macOS."""
    if _IS_MACOS:
        return [sys.executable, str(ROOT / "scripts" / "dev" / "master_with_titles.py"), *options]
    return command(*options)


launcher: Any = subprocess
"""Provides `run` and `Popen` for masters. tests/conftest.py substitutes a module that forks them."""

stderr_log: dict[object, list[bytes]] | None = None
"""If this is a dictionary, it collects the stderr of each master. tests/support/stderr_report.py sets it."""


def _log_stderr(master: object, data: bytes) -> None:
    if stderr_log is not None:
        stderr_log.setdefault(master, []).append(data)


def run(
    script: str | bytes,
    *options: str,
    cwd: Path | None = None,
    timeout: float = LIMIT_SECONDS,
    environment: dict[str, str] | None = None,
    prefix: tuple[str, ...] = (),
) -> Result:
    """Pipe a script into a master and wait for it to exit.

    *environment* adds variables. *prefix* is a wrapper command that execs the master.
    """
    data = script.encode() if isinstance(script, str) else script
    variables = {**os.environ, **(environment or {})}
    argv = [*prefix, *command(*options)]
    try:
        done = launcher.run(argv, input=data, capture_output=True, cwd=cwd, timeout=timeout, env=variables)
    except subprocess.TimeoutExpired as error:
        _log_stderr(object(), error.stderr or b"")
        raise
    _log_stderr(object(), done.stderr)
    return Result(done.stdout, done.stderr.decode("utf-8", "surrogateescape"), done.returncode)


class Output(NamedTuple):
    """The output of some commands: raw stdout, and the errors without their `error: line N: ` prefix."""

    stdout: bytes
    errors: list[str]

    @property
    def lines(self) -> list[str]:
        return self.stdout.decode("utf-8", "surrogateescape").splitlines()


class MasterProcess:
    """A running master. Leaving the `with` block stops it and asserts that it left nothing behind."""

    def __init__(
        self,
        *options: str,
        environment: dict[str, str] | None = None,
        prefix: tuple[str, ...] = (),
        begin: tuple[str, ...] = (),
    ) -> None:
        """Start a master. *prefix* is a wrapper that execs it; *begin* replaces `python master.py`."""
        argv = [*prefix, *((*begin, *options) if begin else command_with_titles(*options))]
        pipe, variables = subprocess.PIPE, {**os.environ, **(environment or {})}
        self.process: subprocess.Popen[bytes] = launcher.Popen(
            argv, stdin=pipe, stdout=pipe, stderr=pipe, env=variables
        )
        assert self.process.stderr is not None
        self._errors: queue.Queue[str | None] = queue.Queue()
        self._has_traceback = False
        self._reader = threading.Thread(target=self._read_errors, daemon=True)
        self._reader.start()
        self._marks = 0
        self._sent = 0  # lines
        self._printed = bytearray()
        self.numbers: list[int] = []
        """The line of each error of the last `do`, relative to its script, or 0 if the error names none."""
        self.run_directory: str | None = None

    def _read_errors(self) -> None:
        assert self.process.stderr is not None
        for line in self.process.stderr:
            _log_stderr(self, re.sub(rb"error: .*unknown command: mark-\d+\n", b"", line))
            self._has_traceback |= TRACEBACK in line
            self._errors.put(line.decode("utf-8", "surrogateescape").rstrip("\n"))
        self._errors.put(None)

    def _failure(self) -> str:
        """Describe a bug, or an exit that neither a signal nor the end of the input has caused."""
        assert self.process.stdin is not None
        if self._has_traceback:
            return "the run has printed a traceback"
        if self._reader.is_alive() or self.process.stdin.closed:
            return ""
        status = self.process.poll()
        return f"the master has exited with status {status}" if status in range(128) else ""

    def send(self, script: str | bytes) -> None:
        """Send commands without waiting for them."""
        data = script.encode() if isinstance(script, str) else script
        self.send_raw(data if data.endswith(b"\n") else data + b"\n")

    def send_raw(self, data: bytes) -> None:
        """Send raw bytes, draining stdout meanwhile so that neither pipe fills up."""
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self._sent += data.count(b"\n")
        stdin = self.process.stdin.fileno()
        os.set_blocking(stdin, False)
        with memoryview(data) as view:
            done = 0
            while done < len(view):
                _, writable, _ = select.select([self.process.stdout], [stdin], [], LIMIT_SECONDS)
                self._printed += self._available()
                if writable:
                    done += os.write(stdin, view[done : done + select.PIPE_BUF])
        os.set_blocking(stdin, True)

    def do(self, script: str | bytes = b"") -> Output:
        """Send commands, wait until all of them are done, and return what they printed."""
        self._marks += 1
        mark = f"mark-{self._marks}"
        data = script.encode() if isinstance(script, str) else script
        before = self._sent
        self.send(data + b"\n" + mark.encode())
        errors: list[str] = []
        self.numbers = []
        wait = waiting.Wait()
        while True:
            self._printed += self._available()  # keep the pipe from filling up
            try:
                line = self._errors.get(timeout=0.02 if self._printed else 0.2)
            except queue.Empty:
                wait.check(lambda: f"no answer to {data[:200]!r}; the last errors: {errors[-5:]}")
                continue
            assert line is not None, f"the master ended: {errors}"
            if line.endswith(f"unknown command: {mark}"):
                self._printed += self._available()
                stdout, self._printed = bytes(self._printed), bytearray()
                return Output(stdout, errors)
            match = re.match(r"(?:(?:error|warning): (?:line (\d+): )?)?", line)
            assert match is not None
            errors.append(line[match.end() :])
            self.numbers.append(int(match[1]) - before if match[1] else 0)

    def _available(self) -> bytes:
        """Read stdout without blocking."""
        assert self.process.stdout is not None
        fd = self.process.stdout.fileno()
        data = bytearray()
        while select.select([fd], [], [], 0)[0]:
            chunk = os.read(fd, 1 << 20)
            if not chunk:
                break
            data += chunk
        return bytes(data)

    def pids(self) -> dict[str, int]:
        """Find the processes of this run: name ("spawner", "watchdog 3", "server 3", "client 5") -> process id."""
        found = {}
        for pid, title in titles().items():
            match = re.match(r"daadkvs (\w+(?: \d+)?) \((\S+)\)", title)
            if match and self._owns(match[2]):
                found[match[1]] = pid
        return found

    def _owns(self, directory: str) -> bool:
        if self.run_directory is None:
            try:
                owner = Path(directory, "owner").read_text().split()
            except OSError:
                return False
            if owner[:2] != ["master", str(self.process.pid)]:
                return False
            self.run_directory = directory
        return self.run_directory == directory

    def signal(self, name: str, signum: int) -> None:
        """Send a signal to one process by its name, and wait until it has taken effect."""
        send_signal(self.pids()[name], signum, name)

    def end(self) -> int:
        """Close stdin, and return the exit status."""
        assert self.process.stdin is not None
        self.process.stdin.close()
        self._reader.join(LIMIT_SECONDS)  # faster than `wait` with a timeout, which polls
        return self.process.wait(LIMIT_SECONDS)

    def stderr_until_exit(self) -> list[str]:
        """Close stdin, and return the lines of stderr that `do` has not returned."""
        self.end()
        return list(iter(self._errors.get_nowait, None))

    def __enter__(self) -> Self:
        waiting.watched.append(self._failure)
        return self

    def __exit__(self, *_: object) -> None:
        waiting.watched.remove(self._failure)
        if _HAS_TITLES:
            self.pids()  # learns the run's directory
            self._stop()
            wait_until(lambda: not self.pids(), f"the end of {self.pids()}")
            assert self.run_directory is None or not Path(self.run_directory).exists()
        else:  # this misses the orphans of a master that has already died
            pids, directory = descendants(self.process.pid), run_directory(self.process.pid)
            self._stop()
            wait_until(lambda: all(state(pid) in "xXZ" for pid in pids), f"the end of {pids}")
            assert directory is None or not directory.exists()

    def _stop(self) -> None:
        try:
            if self.process.poll() is None:
                self.end()
        finally:
            self.process.kill()
            self.process.wait()
            self._reader.join(LIMIT_SECONDS)
            for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
                if stream is not None:
                    stream.close()


def run_directory(master: int) -> Path | None:
    """Return a master's run directory, or None if it doesn't exist."""
    identity = ["master", str(master), started(master)]
    for owner in Path("/tmp").glob(f"daadkvs-{os.geteuid()}-*/owner"):
        try:
            if owner.parent.lstat().st_uid == os.geteuid() and owner.read_text().split()[:3] == identity:
                return owner.parent
        except OSError:
            pass  # removed in the meantime
    return None


def processes(directory: Path) -> dict[str, int]:
    """Find the processes of a run, as `MasterProcess.pids` does; the master is not among them."""
    found = {}
    for pid, title in titles().items():
        match = re.fullmatch(r"daadkvs (\w+(?: \d+)?) \((\S+)\)", title)
        if match and match[2] == str(directory):
            found[match[1]] = pid
    return found


def state(pid: int) -> str:
    """Return a process's state letter as in `ps`, or "x" if it has exited."""
    return states(pid)[:1] or "x"


def send_signal(pid: int, signum: int, name: str) -> None:
    """Send SIGKILL, SIGSTOP or SIGCONT to a process, and wait until it has taken effect."""
    os.kill(pid, signum)
    wanted = {signal.SIGKILL: "ZX", signal.SIGSTOP: "T", signal.SIGCONT: "RSDIUZ"}[signal.Signals(signum)]
    wait_until(lambda: all(letter in wanted for letter in states(pid)), f"{name} after signal {signum}")


def titles(*pids: int) -> dict[int, str]:
    """Return the command lines of these processes (default: all), by pid.

    On macOS, only a run that was started by `command_with_titles` has titles, and only while its directory exists.
    Elsewhere, raises ModuleNotFoundError without setproctitle, since a search for a title would silently find nothing.
    """
    if not _HAS_TITLES and not _IS_MACOS:
        raise ModuleNotFoundError("No module named 'setproctitle'", name="setproctitle")
    recorded = _recorded_titles() if _IS_MACOS else {}
    return {pid: recorded.get(pid) or " ".join(words).strip() for pid, words in commands(*pids).items()}


def _recorded_titles() -> dict[int, str]:
    """Read the titles that master_with_titles.py has written for this user's runs."""
    found = {}
    for path in Path("/tmp").glob(f"daadkvs-{os.geteuid()}-*/titles"):
        try:
            lines = path.read_text("utf-8").splitlines()
        except OSError:
            continue  # removed in the meantime
        run = {int(pid): title for pid, _, title in (line.partition(" ") for line in lines)}
        for pid, title in run.items():
            with suppress(ProcessLookupError):
                if os.getsid(pid) in run:  # the spawner leads the session; otherwise the id has been reused
                    found[pid] = title
    return found
