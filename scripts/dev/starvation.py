"""Starve processes of CPU, as an overloaded grading machine does. Linux only."""

import os
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

LOWEST_PRIORITY = 19

BUSY_LOOP = "import signal, sys\nsignal.setitimer(signal.ITIMER_REAL, float(sys.argv[1]))\nwhile True: pass"


def last_core() -> int:
    """Return the core on which processes are starved. The others remain free for whatever else runs."""
    if sys.platform != "linux":
        raise NotImplementedError
    return max(os.sched_getaffinity(0))


@contextmanager
def busy_loops(count: int, seconds: float) -> Iterator[None]:
    """Keep the last core busy within a block. The loops end after *seconds* even if this process is killed."""
    argv = ["taskset", "-c", str(last_core()), sys.executable, "-I", "-S", "-c", BUSY_LOOP, str(seconds)]
    with ExitStack() as stack:
        for _ in range(count):
            stack.callback(stack.enter_context(subprocess.Popen(argv)).kill)
        yield


def deprioritize(pids: Iterable[int]) -> None:
    """Move processes and their future children to the last core, where a busy loop leaves each about 1% of the time.

    Only root could undo this.
    """
    if sys.platform != "linux":
        raise NotImplementedError
    for pid in pids:
        with suppress(OSError):  # it has exited
            for thread in map(int, os.listdir(f"/proc/{pid}/task")):
                with suppress(ProcessLookupError):
                    os.sched_setaffinity(thread, {last_core()})
                    os.setpriority(os.PRIO_PROCESS, thread, LOWEST_PRIORITY)


@contextmanager
def deprioritized_session(pid: int) -> Iterator[None]:
    """Lower the priority of a process's whole session within a block, if the kernel shares the CPU by session.

    Without this, the priority of a process counts only against its own session, which has no busy loop.
    """

    def set_priority(nice: int) -> None:
        with suppress(OSError):  # there is no such feature, or the process has exited
            Path(f"/proc/{pid}/autogroup").write_text(str(nice))

    set_priority(LOWEST_PRIORITY)
    try:
        yield
    finally:
        set_priority(0)
