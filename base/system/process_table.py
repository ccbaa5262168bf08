"""Inspect and kill processes, through /proc on Linux and `ps` elsewhere.

This module needs no installed packages, because tools/cleanup.py must work without them.
"""

import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from base.system.deadline import Deadline

EXIT_POLL_SECONDS = 0.002


def read(path: str) -> str:
    """Return the content of a file in /proc, or "" if its process has exited."""
    try:
        with open(f"/proc/{path}", "rb", buffering=0) as file:
            return file.readall().decode(errors="replace")
    except OSError:
        return ""


HAS_PROC = bool(read("self/stat"))
"""Whether /proc describes processes, as on Linux."""

LISTS_CHILDREN = os.path.exists(f"/proc/self/task/{os.getpid()}/children")
"""Whether the kernel lists each thread's children."""


def all_pids() -> list[int]:
    """Return the ids of all visible processes, in ascending order."""
    names = os.listdir("/proc") if HAS_PROC else ps(["-A"], "pid").split()
    return sorted(int(name) for name in names if name.isdigit())


def children(pid: int) -> list[int]:
    """Return the children of a process, including zombies."""
    return _child_finder()(pid)


def descendants(pid: int) -> list[int]:
    """Return the descendants of a process, parents first and zombies included. A brand-new one may be missed."""
    children_of = _child_finder()
    found = children_of(pid)
    for descendant in found:
        found += children_of(descendant)
    return found


def started(pid: int) -> str | None:
    """Return the start time of a process as one opaque word, or None if there is no such visible process.

    Process ids are reused, but an id and a start time together are unique.
    """
    if HAS_PROC:
        return stat(pid).start_time
    return "-".join(ps(["-p", str(pid)], "lstart").split()) or None


def states(pid: int) -> str:
    """Return one state letter per thread (R: runnable, T: stopped, Z: zombie), or "" if there is no such process.

    Without /proc, there is one letter for the whole process.
    """
    if not HAS_PROC:
        state = ps(["-p", str(pid)], "stat")
        # Linux's `ps` describes the main thread, which may exit first, and adds "l" while there are others.
        return "R" if state.startswith("Z") and "l" in state else state[:1]
    # The list can skip a live thread if another exits meanwhile, so any that are missing count as runnable.
    count = stat(pid).thread_count
    letters = "".join(stat(thread).state for thread in threads(pid))
    return letters.ljust(count, "R") if letters else ""


def activity(pid: int) -> tuple[float, bool]:
    """Return the CPU seconds that a process has used, and whether any of its threads is running or waiting for a CPU.

    The result is (0, False) if there is no such visible process.
    """
    if not HAS_PROC:
        cpu_time, _, state = ps(["-p", str(pid)], "time", "stat").partition(" ")
        return _seconds(cpu_time), state.lstrip().startswith("R")
    return stat(pid).cpu_ticks / os.sysconf("SC_CLK_TCK"), "R" in states(pid)  # with the time of exited threads


def commands(*pids: int, user: int | None = None) -> dict[int, list[str]]:
    """Return the argv of each live process by id: of *pids*, or by default of all.

    *user* selects the processes whose real, effective and saved user ids all equal it. Without /proc, an argument that
    contains spaces appears as several.
    """
    found = {}
    if not HAS_PROC:
        selection = ["-p", ",".join(map(str, pids))] if pids else ["-A"]
        for line in ps(selection, "pid", "uid", "ruid", "svuid", "stat", "command").splitlines():
            number, effective, real, saved, state, *argv = line.split()
            if state[0] != "Z" and (user is None or {effective, real, saved} == {str(user)}):
                found[int(number)] = argv
        return found
    for pid in pids or all_pids():
        try:
            text = Path(f"/proc/{pid}/cmdline").read_bytes()  # empty for a zombie or a kernel thread
            if text and (user is None or set(status(pid)["Uid"].split()) == {str(user)}):
                found[pid] = os.fsdecode(text).split("\0")
        except OSError:
            pass  # it has just exited
    return found


def working_directory(pid: int) -> str | None:
    """Return a path to the working directory of a process, valid even after its removal, or None without /proc."""
    return f"/proc/{pid}/cwd" if HAS_PROC else None


def is_traced(pid: int) -> bool:
    """Return whether a debugger such as gdb is attached to a process. Without /proc, return False."""
    try:
        return status(pid).get("TracerPid", "0").strip() != "0"
    except OSError:
        return False


def kill(pid: int, timeout: float, is_target: Callable[[int], bool]) -> bool:
    """Kill a process, which need not be our child, if *is_target* confirms its identity.

    Return whether the target is gone within *timeout* seconds. A zombie counts as gone, and so does a process whose id
    has been reused.
    """
    start_time = started(pid)
    try:
        if start_time is None or not is_target(pid) or started(pid) != start_time:
            return True
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        return True

    def is_gone() -> bool:
        return set(states(pid)) <= set("ZX") or started(pid) != start_time  # the main thread may exit first

    return Deadline(timeout).poll(is_gone, EXIT_POLL_SECONDS)


# -- resource usage: Linux only; these raise OSError if the process is gone --------------------------------


def status(pid: int) -> dict[str, str]:
    """Return the fields of /proc/PID/status, such as "Threads"."""
    return _named_fields(f"/proc/{pid}/status")


def memory(pid: int, field: str = "VmRSS") -> int:
    """Return the resident memory of a process in bytes, or another size from `status`, such as the peak, "VmHWM"."""
    return _bytes(status(pid)[field])


def private_memory(pid: int) -> int:
    """Return the bytes of resident memory that a process shares with no other."""
    fields = _named_fields(f"/proc/{pid}/smaps_rollup")
    return _bytes(fields["Private_Clean"]) + _bytes(fields["Private_Dirty"])


def descriptors(pid: int) -> list[int]:
    """Return the open file descriptors of a process."""
    return sorted(map(int, os.listdir(f"/proc/{pid}/fd")))


# -- parsing -----------------------------------------------------------------------------------------------


class Stat(NamedTuple):
    """The fields of /proc/PID/stat that Daadkvs uses. The defaults describe a process that is gone."""

    state: str = ""
    parent: int = 0
    cpu_ticks: int = 0
    child_ticks: int = 0
    """The CPU time of the children that it has reaped."""
    child_faults: int = 0
    """Their page faults."""
    ignored_signals: int = 0
    start_time: str | None = None
    thread_count: int = 0


def stat(process: int | str) -> Stat:
    """Parse the stat file of a process, or of one of its `threads`."""
    fields = read(f"{process}/stat").rpartition(")")[2].split()  # the name in parentheses may contain anything
    if not fields:
        return Stat()
    own, reaped = sum(map(int, fields[11:13])), sum(map(int, fields[13:15]))
    return Stat(fields[0], int(fields[1]), own, reaped, int(fields[8]), int(fields[30]), fields[19], int(fields[17]))


def threads(pid: int) -> list[str]:
    """List the folders of a process's threads, relative to /proc."""
    try:
        return [f"{pid}/task/{thread}" for thread in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return []  # it has exited


def _named_fields(path: str) -> dict[str, str]:
    with open(path, encoding="utf-8", errors="replace") as file:
        return {name: value.strip() for name, _, value in (line.partition(":") for line in file)}


def _bytes(size: str) -> int:
    return int(size.removesuffix(" kB")) << 10


def _child_finder() -> Callable[[int], list[int]]:
    """Return a function that lists a process's children. Unless the kernel lists them, all processes are read now."""
    if HAS_PROC and LISTS_CHILDREN:
        return _listed_children
    if HAS_PROC:
        parents = {pid: stat(pid).parent for pid in all_pids()}
    else:
        parents = {int(pid): int(parent) for pid, parent in map(str.split, ps(["-A"], "pid", "ppid").splitlines())}
    by_parent: dict[int, list[int]] = {}
    for pid, parent in parents.items():
        by_parent.setdefault(parent, []).append(pid)
    return lambda pid: by_parent.pop(pid, [])


def _listed_children(pid: int) -> list[int]:
    """Read the kernel's list. gVisor's also has the children's threads, whose ids differ from their `Tgid`."""
    listed = (child for thread in threads(pid) for child in read(f"{thread}/children").split())
    return [int(child) for child in listed if f"\nTgid:\t{child}\n" in read(f"{child}/status")]


def ps(selection: list[str], *columns: str) -> str:
    """Run `ps` and return these columns, one line per selected process."""
    options = [option for column in columns for option in ("-o", f"{column}=")]
    try:
        result = subprocess.run(
            ["/bin/ps", "-ww", *selection, *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={"LC_ALL": "C", "TZ": "UTC0"},
            check=False,
        )
    except OSError:
        return ""  # `ps` is missing, or the process limit is reached
    return os.fsdecode(result.stdout).strip()


def _seconds(cpu_time: str) -> float:
    """Parse a time from `ps`: [[days-]hours:]minutes:seconds, with optional hundredths."""
    days, _, clock = cpu_time.rpartition("-")
    seconds = 0.0
    for part in clock.split(":"):
        seconds = 60 * seconds + float(part or 0)
    return int(days or 0) * 86400 + seconds
