"""A plugin for coverage.py that keeps the measurements of processes that end by SIGKILL.

Every run ends that way for its servers and its fork server. With this plugin, the fork server saves its data before it
kills its own process group, and a watchdog first asks its server to save. `make coverage` copies this file into .venv,
because subprocesses must be able to import it from any directory. Servers are measured on Linux only.
"""

import os
import signal
import sys
import time

from coverage import Coverage

SAVE_SECONDS = 1.0
"""How long a server gets to save its data. A frozen one never does."""

_kill, _killpg = os.kill, os.killpg


def coverage_init(registry: object, options: object) -> None:
    """Install the hooks. coverage.py calls this in each process."""
    os.kill, os.killpg = _kill_after_saving, _killpg_after_saving
    signal.signal(signal.SIGUSR2, _save_and_die)


def _save() -> None:
    if current := Coverage.current():
        current.save()


def _save_and_die(signum: int, frame: object) -> None:
    try:
        _save()
    finally:
        _kill(os.getpid(), signal.SIGKILL)


def _is_watchdog() -> bool:
    from setproctitle import getproctitle  # not in every process: a test checks which ones import it

    return bool(getproctitle().startswith("daadkvs watchdog"))


def _kill_after_saving(pid: int, signum: int, /) -> None:
    if sys.platform == "linux" and signum == signal.SIGKILL and _is_watchdog():
        _kill(pid, signal.SIGUSR2)
        end = time.monotonic() + SAVE_SECONDS
        while time.monotonic() < end and not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            time.sleep(0.005)
    _kill(pid, signum)


def _killpg_after_saving(group: int, signum: int, /) -> None:
    if group == 0:
        _save()
    _killpg(group, signum)
