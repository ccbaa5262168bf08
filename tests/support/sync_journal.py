"""Observe the fsyncs of real processes, which `PowerLossDisk` can't see."""

from __future__ import annotations

import sys
from pathlib import Path

from tools.dev.driver import ROOT, MasterProcess

RECORDER = """
import fcntl, os
vars(fcntl).pop("F_FULLFSYNC", None)
real_fsync = os.fsync
def fsync(fd):
    before = os.fstat(fd)
    real_fsync(fd)
    with open({journal!r}, "a") as journal:
        print(before.st_dev, before.st_ino, before.st_size, file=journal)
os.fsync = fsync
"""

MASTER = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import master, rpc.forking, rpc.spawner, server
if sys.platform == "darwin":
    from tools.dev.master_with_titles import record_title
    rpc.forking.setproctitle = record_title
"""


class SyncJournal:
    """A file with a line for each completed fsync: which file it was, and how much of it the sync covered."""

    def __init__(self, path: Path) -> None:
        self._path = path
        path.touch()
        self.recorder = RECORDER.format(journal=str(path))
        """Python code that records the syncs of its process, and of all that are forked from it."""

    def start_master(self, *options: str, setup: str = "") -> MasterProcess:
        """Start a recorded master, which first executes the Python code *setup*."""
        program = f"{self.recorder}{MASTER}{setup}\nsys.exit(master.main())"
        return MasterProcess(*options, begin=(sys.executable, "-c", program))

    def covers(self, path: Path) -> bool:
        """Check whether a file has been synced at its current size."""
        status = path.stat()
        return f"{status.st_dev} {status.st_ino} {status.st_size}" in self._path.read_text().splitlines()
