"""Finds, measures and kills the descendants of a process, through base/system/process_table.py.

An orphan is adopted by its nearest *subreaper* ancestor (prctl(2)). A program that forks twice and leaves its session
and process group therefore still descends from the worker that started it.

Any process may exit while it is being inspected. It then has no children and uses no memory or CPU time. A measurement
that is unavailable counts as zero too, so that it can't make a program exceed a limit.

Without /proc (on macOS), nothing is measured, and `ps` finds the processes to kill. That system has no subreapers, so
an orphan escapes if it has also left its session.
"""

import os
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext, suppress

from base.system import process_table
from base.system.process_table import HAS_PROC, read, stat, threads
from tools.grading.running.isolation import acting_as

_KILL_SECONDS = 5.0
"""How long to keep killing processes that `ps` still lists."""


def descendants(ancestor: int) -> list[int]:
    """List the live descendants of a process, parents first."""
    return [pid for pid in process_table.descendants(ancestor) if stat(pid).state not in "ZX"] if HAS_PROC else []


def peak_memory(pid: int) -> int:
    """Return the peak resident set size of a process, in bytes. gVisor has only the current one."""
    return _size(f"{pid}/status", "VmHWM") or _size(f"{pid}/status", "VmRSS")


def exceeds_memory(pids: Sequence[int], limit: int) -> bool:
    """Check whether the processes together use more than *limit* bytes, counting shared pages once."""
    if sum(_size(f"{pid}/status", "VmRSS") for pid in pids) <= limit:  # an upper bound that is much cheaper to read
        return False
    total = 0
    for pid in pids:
        with suppress(OSError), _as_owner_of(pid):
            total += _size(f"{pid}/smaps_rollup", "Pss")
    return total > limit


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and of the children that it has reaped."""
    found = stat(pid)
    return (found.cpu_ticks + found.child_ticks) / os.sysconf("SC_CLK_TCK")


def is_busy(pid: int) -> bool:
    """Check whether any thread of a process is running, runnable or waiting for a disk."""
    return any(stat(thread).state in ("R", "D") for thread in threads(pid))


def count_threads(pids: Sequence[int]) -> int:
    """Count the threads of these processes."""
    return sum(len(threads(pid)) for pid in pids)


def count_all_threads() -> int:
    """Count the threads on this machine."""
    return int(read("loadavg").split()[3].partition("/")[2])


def available_memory_share() -> float:
    """Return the share of the machine's memory that new processes could use without swapping."""
    return _size("meminfo", "MemAvailable") / (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"))


def open_files(pid: int) -> list[os.stat_result]:
    """Return the status of each file that a process has open."""
    files = []
    with suppress(OSError), _as_owner_of(pid):
        for fd in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):
                files.append(os.stat(f"/proc/{pid}/fd/{fd}"))
    return files


def _as_owner_of(pid: int) -> AbstractContextManager[None]:
    """Take the identity of a process. Raises OSError.

    Without CAP_SYS_PTRACE, which Docker drops, even root can't see the memory map or the open files of another user's.
    """
    owner = os.stat(f"/proc/{pid}")
    return nullcontext() if owner.st_uid == os.geteuid() else acting_as(owner.st_uid, owner.st_gid)


def reap(child: int, options: int = 0) -> tuple[int, int, bool]:
    """Like `os.waitpid`, but return the exit code instead of the status, and whether the child ever forked."""
    forked = True  # if there is no way to tell
    if sys.platform == "linux" and HAS_PROC:
        exited = os.waitid(os.P_PID if child > 0 else os.P_ALL, max(child, 0), options | os.WEXITED | os.WNOWAIT)
        if exited is None:
            return 0, 0, False
        child, forked = exited.si_pid, _has_forked(exited.si_pid)
    pid, status = os.waitpid(child, options)
    return pid, os.waitstatus_to_exitcode(status), forked


def _has_forked(child: int) -> bool:
    """Check whether our only child, which has exited but is not yet reaped, ever started a process.

    It has either reaped that process or left it to us. If it ignored SIGCHLD, there is no trace, so assume that it did.
    """
    found = stat(child)  # every process causes page faults
    if found.child_faults or found.ignored_signals >> (signal.SIGCHLD - 1) & 1:
        return True
    return len(process_table.children(os.getpid())) > 1


def has_children(wait: bool = False) -> bool:
    """Reap the children that have exited, and check whether any remain. With *wait*, first block until one exits."""
    try:
        while os.waitpid(-1, 0 if wait else os.WNOHANG)[0]:
            wait = False
        return True
    except ChildProcessError:
        return False


def kill_descendants(session: int = 0) -> None:
    """Kill and reap all descendants of this process, which must be a subreaper.

    Each round stops its processes before killing them, to limit further forks. The next round catches the rest.
    Without /proc, orphans are found by their session, so pass the *session* of a child that is already reaped.
    """
    if not HAS_PROC:
        _kill_sessions(session)
    while has_children():
        pids = descendants(os.getpid())
        for signum in (signal.SIGSTOP, signal.SIGKILL):
            for pid in pids:
                with suppress(ProcessLookupError, PermissionError):
                    os.kill(pid, signum)
        has_children(wait=True)


def _kill_sessions(session: int) -> None:
    """Kill our descendants, the members of *session*, and all that descends from them or is in their sessions."""
    family, deadline = {os.getpid(), session} - {0}, time.monotonic() + _KILL_SECONDS
    while time.monotonic() < deadline:
        table, found = _list_with_ps(), set[int]()
        while new := {pid for pid, relatives in table.items() if relatives & family} - found - {os.getpid()}:
            found |= new
            family |= new
        if not found:
            return
        for pid in found:
            with suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)


def _list_with_ps() -> dict[int, set[int]]:
    """Map each live process to its parent and the leader of its session."""
    table = {}
    for line in process_table.ps(["-A"], "pid", "ppid", "stat").splitlines():
        pid, parent, state = line.split()
        with suppress(OSError):  # It has exited, as `ps` itself has.
            if not state.startswith("Z"):
                table[int(pid)] = {int(parent), os.getsid(int(pid))}
    return table


def _size(path: str, field: str) -> int:
    """Read a line such as `VmRSS: 12 kB`, and return bytes."""
    _, _, rest = read(path).partition(f"\n{field}:")
    return int(rest.split(maxsplit=1)[0]) << 10 if rest else 0
