"""Time the same scripts in Daadkvs and in another implementation (`scripts/bench.py --against`)."""

import os
import select
import shlex
import signal
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import IO, NamedTuple

from scripts.dev.measure import MASTER, cluster, put_script

LIMIT_SECONDS = 120.0

GETS = 500


class Comparison(NamedTuple):
    """The median seconds of both programs for one script, or None for a program that failed."""

    name: str
    ours: float | None
    theirs: float | None
    note: str = ""

    def __str__(self) -> str:
        ours, theirs = ("failed" if seconds is None else f"{seconds:.3f} s" for seconds in (self.ours, self.theirs))
        ratio = f"{self.theirs / self.ours:.2f} ×" if self.theirs and self.ours else ""
        return f"| {self.name} | {ours} | {theirs} | {ratio} | {self.note} |"


def compare(command: str, runs: int = 5) -> Iterator[Comparison]:
    """Run each comparison with the program that *command* starts."""
    theirs = shlex.split(command)
    scripts = {
        "start 5 servers and 5 clients, 40 puts, stabilize, print": put_script(40, 40, 16),
        "4,000 puts of 16 bytes": put_script(4000, 1000, 16),
        "4,000 puts of 800 bytes": put_script(4000, 1000, 800),
    }
    for name, script in scripts.items():
        yield _compare_script(name, script, theirs, runs)
    yield _compare_runs(f"{GETS} gets, one at a time", theirs, _lock_step, runs)


def _compare_script(name: str, script: str, theirs: list[str], runs: int) -> Comparison:
    outputs: set[bytes] = set()

    def run(command: list[str]) -> float:
        start = time.perf_counter()
        done = subprocess.run(command, input=script.encode(), capture_output=True, check=True, timeout=LIMIT_SECONDS)
        outputs.add(done.stdout)
        return time.perf_counter() - start

    found = _compare_runs(name, theirs, run, runs)
    return found._replace(note="different output") if len(outputs) > 1 and not found.note else found


def _compare_runs(name: str, theirs: list[str], run: Callable[[list[str]], float], runs: int) -> Comparison:
    note = ""
    times: tuple[list[float], list[float]] = [], []
    for _ in range(runs):
        for command, found in zip((MASTER, theirs), times, strict=True):
            try:
                found.append(run(command))
            except (OSError, EOFError, subprocess.SubprocessError) as error:
                note = _failure_reason(error)
        if note:
            break
    medians = [statistics.median(found) if len(found) == runs else None for found in times]
    return Comparison(name, medians[0], medians[1], note)


def _failure_reason(error: Exception) -> str:
    if isinstance(error, subprocess.TimeoutExpired):
        return f"timed out after {LIMIT_SECONDS:.0f} s"
    if isinstance(error, subprocess.CalledProcessError):
        return f"exit status {error.returncode}"
    return str(error) or "exited early"


def _lock_step(command: list[str]) -> float:
    """Return the seconds for `GETS` gets, sent one at a time. Raises OSError or EOFError."""
    program = subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        bufsize=0,
        start_new_session=True,  # so that its children can be killed too
    )
    assert program.stdin and program.stdout
    try:
        program.stdin.write((cluster(2, 1) + "put 100 k v\nget 100 k\n").encode())
        _await_line(program.stdout)
        start = time.perf_counter()
        for _ in range(GETS):
            program.stdin.write(b"get 100 k\n")
            _await_line(program.stdout)
        seconds = time.perf_counter() - start
        program.stdin.close()
        program.wait(LIMIT_SECONDS)
        return seconds
    finally:
        if program.poll() is None:
            with suppress(PermissionError):  # macOS, if it has just exited
                os.killpg(program.pid, signal.SIGKILL)
            program.wait()
        program.stdout.close()


def _await_line(stdout: IO[bytes]) -> None:
    answer = b""
    while not answer.endswith(b"\n"):
        if not select.select([stdout], [], [], LIMIT_SECONDS)[0]:
            raise EOFError("it did not answer while its input was open")
        chunk = stdout.read(1 << 16)
        if not chunk:
            raise EOFError("exited without answering")
        answer += chunk
