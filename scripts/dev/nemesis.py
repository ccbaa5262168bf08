"""Fault injection for chaos tests, named after Jepsen's nemesis."""

import os
import signal
import sys
import threading
import time
from collections import Counter
from contextlib import ExitStack
from random import Random

from scripts.dev.chaos_checker import Freeze, InjectedFaults
from scripts.dev.driver import MasterProcess, states, wait_until
from scripts.dev.starvation import busy_loops, deprioritize, deprioritized_session

TIMEOUT_SECONDS = 1.0

FREEZES_SECONDS = {0.01: 6, 0.05: 6, 0.2: 6, 0.4: 3, 0.6 * TIMEOUT_SECONDS: 4, 1.6 * TIMEOUT_SECONDS: 1}
"""Freeze durations and their weights.

After half a timeout a server stops waiting for a client; after a whole one the process is considered dead.
"""

EVENTS_PER_SECOND = 25

CALM_EVENTS_PER_SECOND = 8

STARVED_EPOCHS = 0.5 if sys.platform == "linux" else 0.0
"""The fraction of calm epochs that begin with a starved server."""

STARVATION_SECONDS = 2.5 * TIMEOUT_SECONDS


class Nemesis:
    """Kills, freezes and starves processes of a run at random instants until `stop` is called."""

    def __init__(
        self, master: MasterProcess, random: Random, log: list[str], calm: bool, faults: InjectedFaults
    ) -> None:
        """Start injecting faults, and record them in *faults*. A *calm* nemesis acts rarely, and mostly on clients."""
        self.kills: Counter[str] = Counter()
        self._master = master
        self._random = random
        self._log = log
        self._calm = calm
        self._faults = faults
        self._over = threading.Event()
        self._frozen: list[tuple[float, int, Freeze]] = []  # (when to wake it, process id, its record)
        self._starvation = ExitStack()
        self._starved_until = 0.0
        if calm and random.random() < STARVED_EPOCHS:
            self._starve()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def stop(self) -> None:
        """Stop injecting faults and resume all frozen processes."""
        self._over.set()
        self._thread.join()
        self._wake(float("inf"))

    def _run(self) -> None:
        rate, weights = (CALM_EVENTS_PER_SECOND, (6, 1, 93)) if self._calm else (EVENTS_PER_SECOND, (86, 4, 10))
        while not self._over.wait(self._random.expovariate(rate)):
            self._wake(time.monotonic())
            self._act(weights)

    def _act(self, weights: tuple[int, int, int]) -> None:
        """Kill or freeze a random process. *weights* are for servers, watchdogs and clients."""
        found = self._master.pids()
        (kind,) = self._random.choices(("server", "watchdog", "client"), weights)
        victims = sorted(name for name in found if name.startswith(kind))
        freeze = self._random.random() < (0.95 if kind == "client" else 0.25)
        (seconds,) = self._random.choices(tuple(FREEZES_SECONDS), tuple(FREEZES_SECONDS.values()))
        if victims:
            self._hit(name := self._random.choice(victims), found[name], seconds if freeze else 0.0)

    def _starve(self) -> None:
        """Leave a server almost no CPU for a while. Then kill it, because its priority can't be raised again."""
        found = self._master.pids()
        name = self._random.choice(sorted(name for name in found if name.startswith("server")))
        self._log.append(f"{time.monotonic():.4f} starve {name}")
        self._starvation.callback(self._hit, name, found[name], 0.0)
        self._starvation.enter_context(deprioritized_session(found["spawner"]))
        self._starvation.enter_context(busy_loops(3, 2 * STARVATION_SECONDS))
        deprioritize([found[name]])
        self._starved_until = time.monotonic() + STARVATION_SECONDS

    def _hit(self, name: str, pid: int, freeze: float) -> None:
        record = Freeze(name, time.monotonic())
        if not freeze:
            self._faults.kills.append(name)
        try:
            os.kill(pid, signal.SIGSTOP if freeze else signal.SIGKILL)
        except ProcessLookupError:
            return
        self._log.append(f"{time.monotonic():.4f} {f'freeze for {freeze} s' if freeze else 'kill'} {name}")
        if freeze:
            self._faults.freezes.append(record)
            self._frozen.append((time.monotonic() + freeze, pid, record))
        else:
            self.kills[name.split()[0]] += 1
            wait_until(lambda: all(state in "ZXx" for state in states(pid)), f"the end of {name}")

    def _wake(self, now: float) -> None:
        for when, pid, record in [frozen for frozen in self._frozen if frozen[0] <= now]:
            self._frozen.remove((when, pid, record))
            wake(pid)
            record.end = time.monotonic()
        if self._starved_until <= now:
            self._starvation.close()


def wake(pid: int) -> None:
    """Resume a process, if it still exists."""
    try:
        os.kill(pid, signal.SIGCONT)
    except ProcessLookupError:
        pass
