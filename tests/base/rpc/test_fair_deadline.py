"""A fair deadline counts the time in which a process sleeps or uses a CPU, but not the time in which it is starved."""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from base.rpc.fair_deadline import FairDeadline
from base.system import process_table
from base.system.deadline import STEPS
from scripts.dev.driver import wait_until
from scripts.dev.starvation import busy_loops, deprioritize

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="not applicable without /proc")

SECONDS = 0.2

Start = Callable[[str], int]


@pytest.fixture
def start() -> Iterator[Start]:
    """Yield a function that runs one line of Python in a new process, and returns its id."""
    with ExitStack() as stack:

        def start_process(line: str) -> int:
            argv = [sys.executable, "-S", "-c", f"import time\nprint(flush=True)\n{line}"]
            process = stack.enter_context(subprocess.Popen(argv, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            assert process.stdout is not None and process.stdout.readline()
            return process.pid

        yield start_process


def sleeper(start: Start) -> int:
    pid = start("time.sleep(300)")
    wait_until(lambda: process_table.states(pid) == "S", "it to sleep")
    return pid


def steps_until_expiry(*pids: int, limit: int) -> int:
    """Wait for an answer that never comes, and return the number of steps, or *limit* if there would be more."""
    steps: list[None] = []

    def attempt(seconds: float) -> bool:
        steps.append(time.sleep(seconds))
        return len(steps) == limit

    FairDeadline(SECONDS, lambda: pids).wait(attempt)
    return len(steps)


def test_sleeping_process_runs_out_of_time(start: Start) -> None:
    assert STEPS < steps_until_expiry(sleeper(start), limit=3 * STEPS) <= STEPS + 2


def test_spinning_process_runs_out_of_time(start: Start) -> None:
    pid = start("while True: pass")
    assert steps_until_expiry(pid, limit=5000) < 5000
    assert process_table.activity(pid)[0] >= 0.9 * SECONDS


@pytest.mark.long
@pytest.mark.parametrize("is_awaited_directly", [True, False])
def test_starved_process_keeps_its_time(start: Start, is_awaited_directly: bool) -> None:
    waiting_for_it = [] if is_awaited_directly else [sleeper(start)]
    pid = start("while True: pass")
    with busy_loops(1, seconds=60):
        deprioritize([pid])
        assert steps_until_expiry(*waiting_for_it, pid, limit=2 * STEPS) == 2 * STEPS


def test_step_with_an_answer_is_free() -> None:
    deadline = FairDeadline(SECONDS, list)
    assert deadline.wait(lambda seconds: [time.sleep(seconds)])
    assert deadline.remaining == SECONDS
