"""Run a script while its processes are briefly paused.

Pausing a client for more than half the timeout makes its server abort the batch. No pause lasts a whole timeout,
because the process would then be killed as unresponsive.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

from tools.dev.driver import LIMIT_SECONDS, Result, command, processes, run_directory

CLIENT_PAUSE = 0.75
"""As a fraction of the timeout: too long for the client's server, but not for the master."""

SERVER_PAUSE = 0.3
"""As a fraction of the timeout. It is shorter because several processes wait for a server in turn."""

TIMEOUT_ERRORS = re.compile("made no progress|could not be started|uncertain")
"""The errors about processes that did not answer in time."""

TIMEOUTS_SECONDS = (0.4, 1.5, 5.0)
"""The first one suffices unless the machine is busy; otherwise the next one is tried."""


def run_file(script: Path, *options: str) -> Result:
    """Run a script with stdin from a file, so that batches are as large as possible and reproducible."""
    return _run(script, options, Random(), 0, None)


def run_stalling(script: Path, *options: str, random: Random, stops: int) -> Result:
    """Run a script while pausing up to *stops* processes in turn. Retry with a longer timeout if one is killed.

    Only ids in the same hundred as the largest id are paused, so that a script can retire processes.
    """
    for timeout in TIMEOUTS_SECONDS if stops else (None,):
        done = _run(script, options, random, stops, timeout)
        if not TIMEOUT_ERRORS.search(done.stderr):
            break
    return done


def _run(script: Path, options: tuple[str, ...], random: Random, stops: int, timeout: float | None) -> Result:
    limit = () if timeout is None else ("--timeout", str(timeout))
    with script.open("rb") as stdin, tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
        with subprocess.Popen(command(*limit, *options), stdin=stdin, stdout=stdout, stderr=stderr) as master:
            try:
                if timeout is not None:
                    _stall(master, random, stops, timeout)
                status = master.wait(LIMIT_SECONDS)
            finally:
                master.kill()
        for printed in (stdout, stderr):
            printed.seek(0)
        return Result(stdout.read(), stderr.read().decode("utf-8", "surrogateescape"), status)


def _stall(master: subprocess.Popen[bytes], random: Random, stops: int, timeout: float) -> None:
    directory = None
    while stops and _still_runs_after(master, random.expovariate(50)):
        directory = directory or run_directory(master.pid)
        found = _latest(processes(directory)) if directory else {}
        clients = [name for name in found if name.startswith("client")]
        if clients:
            servers = [name for name in found if name.startswith("server")]
            stops -= 1
            name = random.choice(servers if servers and random.random() < 0.2 else clients)
            with stopped(found[name]):
                _still_runs_after(master, timeout * (CLIENT_PAUSE if name in clients else SERVER_PAUSE))


def _latest(found: dict[str, int]) -> dict[str, int]:
    """Select the clients and servers whose ids are in the same hundred as the largest id."""
    hundreds = {name: int(name.split()[1]) // 100 for name in found if name.startswith(("client", "server"))}
    return {name: found[name] for name, hundred in hundreds.items() if hundred == max(hundreds.values())}


def _still_runs_after(master: subprocess.Popen[bytes], seconds: float) -> bool:
    """Wait up to *seconds* for the master to exit, and return whether it is still running."""
    try:
        master.wait(seconds)
    except subprocess.TimeoutExpired:
        return True
    return False


@contextmanager
def stopped(pid: int) -> Iterator[None]:
    """Pause a process within this block. It may exit before or during the block."""
    _signal(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        _signal(pid, signal.SIGCONT)


def _signal(pid: int, signum: int) -> None:
    try:
        os.kill(pid, signum)
    except ProcessLookupError:
        pass


def slept(pid: int) -> int:
    """Return how many times a process has blocked, which it does once per message that it waits for."""
    found = re.search(r"^voluntary_ctxt_switches:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    assert found is not None
    return int(found[1])
