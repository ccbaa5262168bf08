"""Observe the fsyncs of real processes, which `PowerLossDisk` can't see."""

import sys
from pathlib import Path

from scripts.dev.driver import ROOT, MasterProcess
from scripts.dev.lab_cluster import LabCluster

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
import master, base.processes.forking, base.processes.spawner, server
if sys.platform == "darwin":
    from scripts.dev.master_with_titles import record_title
    base.processes.forking.setproctitle = record_title
"""

NO_PERIODIC_SYNC = "server.SYNC_SECONDS = 1e6\n"

HOST_PYTHON = """\
#!{python}
import subprocess, sys
real_popen = subprocess.Popen
def popen(argv, **options):
    *python, program, folder = argv
    return real_popen([*python, {setup!r} + program, folder], **options)
subprocess.Popen = popen
exec(sys.argv[sys.argv.index("-c") + 1])
"""


def install_host_python(cluster: LabCluster, setup: str) -> str:
    """Give each host an interpreter whose agent first executes the code *setup*. Return the option that selects it."""
    for host in cluster.workers:
        host.path("/tmp/home/python").write_text(HOST_PYTHON.format(python=sys.executable, setup=setup))
        host.path("/tmp/home/python").chmod(0o755)
    return "--host-python=/tmp/home/python"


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
