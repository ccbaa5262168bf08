"""Run a script while its processes are briefly paused.

Pausing a client for more than half the timeout makes its server abort the batch. The master is paused for that time
too. It doesn't count such time against the client, so nobody is killed if a busy machine makes the pause longer.
"""

import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

from scripts.dev.driver import LIMIT_SECONDS, Result, command, processes, run_directory
from support import forking

TIMEOUT_SECONDS = 1.0

HEAD_START_SECONDS = 0.05
"""How long the others run on after a process is paused, so that they come to wait for it."""

CLIENT_PAUSE_SECONDS = 0.6 * TIMEOUT_SECONDS
"""How much longer a client stays paused: too long for its server."""

TIMEOUT_ERRORS = re.compile("made no progress|could not be started|uncertain")
"""The errors about processes that did not answer in time."""


def run_file(script: Path, *options: str) -> Result:
    """Run a script with stdin from a file, so that batches are as large as possible and reproducible."""
    return run_stalling(script, *options, random=Random(), stops=0)


def run_stalling(script: Path, *options: str, random: Random, stops: int) -> Result:
    """Run a script while pausing up to *stops* processes in turn.

    Only ids in the same hundred as the largest id are paused, so that a script can retire processes.
    """
    limit = ("--timeout", str(TIMEOUT_SECONDS)) if stops else ()
    with script.open("rb") as stdin, tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
        with forking.Popen(command(*limit, *options), stdin=stdin, stdout=stdout, stderr=stderr) as master:
            try:
                _stall(master, random, stops)
                status = master.wait(LIMIT_SECONDS)
            finally:
                master.kill()
        for printed in (stdout, stderr):
            printed.seek(0)
        return Result(stdout.read(), stderr.read().decode("utf-8", "surrogateescape"), status)


def _stall(master: subprocess.Popen[bytes], random: Random, stops: int) -> None:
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
                if _still_runs_after(master, HEAD_START_SECONDS) and name in clients:
                    with stopped(master.pid):
                        time.sleep(CLIENT_PAUSE_SECONDS)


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
