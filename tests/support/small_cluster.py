"""A running cluster of two servers and two clients, for tests of process lifetimes."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scripts.dev.driver import MasterProcess, processes, run_directory, state, wait_until

CLUSTER = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\n"
EXTRAS = ("client 5", "client 6", "spawner")


def is_gone(pid: int) -> bool:
    return state(pid) in "Zx"


@contextmanager
def cluster(*options: str, environment: dict[str, str] | None = None) -> Iterator[tuple[MasterProcess, dict[str, int]]]:
    """Provide a master with two servers and two clients, and their process ids. Kill them afterwards."""
    master = MasterProcess(*options, environment=environment)
    pids: dict[str, int] = {}
    directory = None
    try:
        master.do(CLUSTER)
        pids = master.pids()
        assert sorted(pids) == sorted([*(f"{w} {i}" for w in ("server", "watchdog") for i in (0, 1)), *EXTRAS])
        directory = run_directory(master.process.pid)
        yield master, pids
    finally:
        master.process.kill()
        master.process.wait()
        wait_until(lambda: all(map(is_gone, pids.values())), "the end of all processes")
        if directory is not None and directory.exists():  # possible after SIGKILL
            subprocess.run(["rm", "-rf", directory], check=True)


def assert_all_exited(master: MasterProcess, pids: dict[str, int], directory: Path, seconds: float) -> None:
    """Check that all processes and files of a run are gone within *seconds*."""
    wait_until(lambda: all(map(is_gone, pids.values())), f"the end of {pids}", seconds)
    assert processes(directory) == {}
    assert not directory.exists()
