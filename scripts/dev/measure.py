"""Building blocks of the benchmarks: result rows, scripts, timed runs, and CPU and memory readings."""

import ctypes
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from base.system.process_table import descendants
from scripts.dev.driver import ROOT, titles

MASTER = ["env", "MALLOC_ARENA_MAX=1", sys.executable, "-E", str(ROOT / "master.py")]
"""The command that ./master runs (scripts/master.sh), with the current interpreter."""


class Row(NamedTuple):
    """A benchmark result. *goal*, if there is one, bounds *ratio*; *baseline* describes its denominator."""

    name: str
    figure: str
    baseline: str
    ratio: float
    unit: str
    goal: float | None = None
    at_least: bool = False

    @property
    def met(self) -> bool:
        if self.goal is None:
            return True
        return self.ratio >= self.goal if self.at_least else self.ratio <= self.goal


def run_script(script: str, *options: str, prefix: tuple[str, ...] = (), expected: str | None = None) -> float:
    """Return the seconds that a script takes, including start-up and exit. Raises RuntimeError if it fails.

    *prefix* is a wrapper command that execs the master. If *expected* is given, the script must print that.
    """
    with tempfile.TemporaryFile() as file:  # a pipe that stays open for long would release gossip
        file.write(script.encode())
        file.seek(0)
        start = time.perf_counter()
        done = subprocess.run([*prefix, *MASTER, *options], stdin=file, capture_output=True, check=False)
        seconds = time.perf_counter() - start
    if done.returncode or done.stderr:
        raise RuntimeError(done.stderr.decode())
    if expected is not None and done.stdout.decode() != expected:
        raise RuntimeError("the script printed the wrong output")
    return seconds


class TimedMaster:
    """A running master whose commands are timed. Unlike `driver.MasterProcess`, it never polls."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout

    def do(self, script: str, client: int = 99) -> float:
        """Execute commands and return the elapsed seconds. *client* must be connected: its get marks the end."""
        data = f"{script}\nget {client} done\n".encode()
        start = time.perf_counter()
        writing = threading.Thread(target=self._write, args=(data,))  # avoid a deadlock on full pipes
        writing.start()
        answer = b""
        while not answer.endswith(b"done:ERR_KEY\n"):
            answer = answer[-64:] + os.read(self.output.fileno(), 1 << 20)
        writing.join()
        return time.perf_counter() - start

    def _write(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            view = view[self.input.write(view) :]

    def pids(self, what: str) -> list[int]:
        """Find the processes of this run whose title begins with "daadkvs " and *what*."""
        found = titles(self.process.pid, *descendants(self.process.pid))
        return sorted(pid for pid, title in found.items() if title.startswith(f"daadkvs {what}"))


@contextmanager
def timed_master(*options: str, prefix: tuple[str, ...] = (), program: Sequence[str] = MASTER) -> Iterator[TimedMaster]:
    """Start a master. At the end of the block, close its stdin and wait for it to exit."""
    master = TimedMaster([*prefix, *program, *options])
    try:
        yield master
    finally:
        master.input.close()
        master.process.wait()


def cluster(servers: int, clients: int, first: int = 100) -> str:
    """Return commands that start servers and spread clients over them. Client ids start at *first*."""
    lines = [f"joinServer {server}" for server in range(servers)]
    lines += [f"joinClient {first + client} {client % servers}" for client in range(clients)]
    return "\n".join(lines) + "\n"


def puts(count: int, keys: int, size: int, clients: int, prefix: str = "k", first: int = 100) -> str:
    """Return puts of *size* bytes, issued round-robin by the clients from id *first* on."""
    fill = "v" * max(0, size - 8)
    return "".join(
        f"put {first + number % clients} {prefix}{number % keys} {number:08d}{fill}\n" for number in range(count)
    )


def prints(servers: int) -> str:
    return "".join(f"printStore {server}\n" for server in range(servers))


def put_script(count: int, keys: int, size: int) -> str:
    """Return a script that starts 5 servers and 5 clients, puts, stabilizes and prints every store."""
    return cluster(5, 5) + puts(count, keys, size, 5) + "stabilize\n" + prints(5)


def restart_script(count: int) -> str:
    """Return a script that starts 3 servers, and repeats a cycle of put, kill, join and stabilize."""
    return cluster(3, 1) + "put 100 k v\nkillServer 0\njoinServer 0\nstabilize\n" * count


def median(measure: Callable[[], float], times: int = 5) -> float:
    return statistics.median(measure() for _ in range(times))


def alternate(
    measure: Callable[[], float], baseline: Callable[[], float], times: int = 5
) -> tuple[float, float, float]:
    """Alternate a measurement with its baseline. Return both medians and the median ratio."""
    pairs = [(measure(), baseline()) for _ in range(times)]
    one, other = (statistics.median(column) for column in zip(*pairs, strict=True))
    return one, other, statistics.median(measured / base for measured, base in pairs)


def compare_times(
    name: str, measure: Callable[[], float], baseline: Callable[[], float], goal: float | None, times: int = 5
) -> Row:
    """Alternate two measurements in seconds, and return the row of their ratio."""
    seconds, base, ratio = alternate(measure, baseline, times)
    return Row(name, duration(seconds), duration(base), ratio, "×", goal)


def duration(seconds: float) -> str:
    """Format a duration in the unit that suits it."""
    if seconds >= 1:
        return f"{seconds:.2f} s"
    return f"{seconds * 1e3:.1f} ms" if seconds >= 1e-3 else f"{seconds * 1e6:.1f} µs"


def cpu_seconds(pids: list[int]) -> float:
    """Return the total CPU time of these processes.

    This reads their CPU clocks, because /proc/PID/stat rounds down to 10 ms and misses most of a new process's time.
    """
    clock, seconds = ctypes.c_int(), 0.0
    for pid in pids:
        if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
            raise OSError(error, os.strerror(error))
        seconds += time.clock_gettime(clock.value)
    return seconds
