"""Helpers for tests that inject faults into a running cluster."""

import fcntl
import sys
import termios
from pathlib import Path

from base.system.process_table import descendants, read, threads
from scripts.dev.driver import ROOT, MasterProcess, Output, wait_until


def wait_until_read(master: MasterProcess) -> None:
    """Wait until the master has read all input sent to it."""
    assert master.process.stdin is not None
    fd = master.process.stdin.fileno()
    wait_until(
        lambda: not int.from_bytes(fcntl.ioctl(fd, termios.FIONREAD, b"\0" * 4), sys.byteorder), "the master to read"
    )


def wait_until_idle(master: MasterProcess) -> None:
    """Wait until the master has read its input, and all that can be done about it has been done.

    That is so if no thread is runnable in two samples, and none has run in between.
    """

    def sample() -> list[str]:
        pids = [master.process.pid, *descendants(master.process.pid)]
        lines = (line for pid in pids for thread in threads(pid) for line in read(f"{thread}/status").splitlines())
        return [line for line in lines if line.startswith(("State", "voluntary", "nonvoluntary"))]

    def is_idle() -> bool:
        first = sample()
        return not any(line.startswith(("State:\tR", "State:\tD")) for line in first) and first == sample()

    wait_until_read(master)
    wait_until(is_idle, "the run to be idle")


def assert_clear(output: Output) -> None:
    """Check that no error is a traceback or an internal error."""
    for error in output.errors:
        assert "Traceback" not in error and "internal error" not in error, output
        assert ": " in error, output


HANGING = """
import os, sys, time
sys.path.insert(0, {root!r})
import master
real_pwrite = os.pwrite
def pwrite(fd, data, offset):
    store = os.path.basename(os.path.dirname(os.readlink("/proc/self/fd/%d" % fd)))
    while os.path.exists(os.path.join({folder!r}, store)):
        time.sleep(0.01)
    return real_pwrite(fd, data, offset)
os.pwrite = pwrite
sys.exit(master.main())
"""


def master_with_hanging_disks(folder: Path, *options: str) -> MasterProcess:
    """Start a master whose servers block in disk writes while *folder* contains a file such as `server-0`."""
    return MasterProcess(*options, begin=(sys.executable, "-c", HANGING.format(root=str(ROOT), folder=str(folder))))
