"""Inspect and kill processes, through /proc on Linux and `ps` elsewhere.

This module needs no installed packages, because control/cleanup.py must work without them.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from rpc.deadline import Deadline

EXIT_POLL_SECONDS = 0.002


def _has_proc() -> bool:
    try:
        with open("/proc/self/stat", "rb"):
            return True
    except OSError:
        return False


HAS_PROC = _has_proc()
"""Whether /proc describes processes, as on Linux."""


def all_pids() -> list[int]:
    """Return the ids of all visible processes, in ascending order."""
    names = os.listdir("/proc") if HAS_PROC else _ps(["-A"], "pid").split()
    return sorted(int(name) for name in names if name.isdigit())


def children(pid: int) -> list[int]:
    """Return the children of a process, including zombies."""
    return _children_by_parent().get(pid, [])


def descendants(pid: int) -> list[int]:
    """Return the descendants of a process, parents before their children."""
    by_parent = _children_by_parent()
    found = by_parent.pop(pid, [])
    for descendant in found:
        found += by_parent.pop(descendant, [])
    return found


def started(pid: int) -> str | None:
    """Return the start time of a process as one opaque word, or None if there is no such visible process.

    Process ids are reused, but an id and a start time together are unique.
    """
    if HAS_PROC:
        stat = _stat(pid)
        return stat.start_time if stat else None
    return "-".join(_ps(["-p", str(pid)], "lstart").split()) or None


def states(pid: int) -> str:
    """Return one state letter per thread (R: runnable, T: stopped, Z: zombie), or "" if there is no such process.

    Without /proc, there is one letter for the whole process.
    """
    if not HAS_PROC:
        return _ps(["-p", str(pid)], "stat")[:1]
    return "".join(stat.state for thread in _threads(pid) if (stat := _stat(f"{pid}/task/{thread}")))


def activity(pid: int) -> tuple[float, bool]:
    """Return the CPU seconds that a process has used, and whether any of its threads is running or waiting for a CPU.

    The result is (0, False) if there is no such visible process.
    """
    if not HAS_PROC:
        cpu_time, _, state = _ps(["-p", str(pid)], "time", "stat").partition(" ")
        return _seconds(cpu_time), state.lstrip().startswith("R")
    stat = _stat(pid)  # this includes the time of threads that have exited
    return (stat.cpu_ticks / os.sysconf("SC_CLK_TCK"), "R" in states(pid)) if stat else (0.0, False)


def commands(*pids: int, user: int | None = None) -> dict[int, list[str]]:
    """Return the argv of each live process by id: of *pids*, or by default of all.

    *user* selects the processes whose real, effective and saved user ids all equal it. Without /proc, an argument that
    contains spaces appears as several.
    """
    found = {}
    if not HAS_PROC:
        selection = ["-p", ",".join(map(str, pids))] if pids else ["-A"]
        for line in _ps(selection, "pid", "uid", "ruid", "svuid", "stat", "command").splitlines():
            number, effective, real, saved, state, *argv = line.split()
            if state[0] != "Z" and (user is None or {effective, real, saved} == {str(user)}):
                found[int(number)] = argv
        return found
    for pid in pids or all_pids():
        try:
            fields = status(pid)
            argv = os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")
        except OSError:
            continue  # it has just exited
        if fields["State"][0] not in "ZX" and (user is None or set(fields["Uid"].split()) == {str(user)}):
            found[pid] = argv
    return found


def working_directory(pid: int) -> str | None:
    """Return a path to the working directory of a process, valid even after its removal, or None without /proc."""
    return f"/proc/{pid}/cwd" if HAS_PROC else None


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


class _ProcessStat(NamedTuple):
    state: str
    parent: int
    cpu_ticks: int
    start_time: str


def _stat(process: int | str) -> _ProcessStat | None:
    """Parse the stat file of a process or of PID/task/THREAD. Return None if it has exited."""
    try:
        with open(f"/proc/{process}/stat", encoding="utf-8", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()  # the name in parentheses may contain anything
    except OSError:
        return None
    if not fields:
        return None
    return _ProcessStat(fields[0], parent=int(fields[1]), cpu_ticks=sum(map(int, fields[11:13])), start_time=fields[19])


def _named_fields(path: str) -> dict[str, str]:
    with open(path, encoding="utf-8", errors="replace") as file:
        return {name: value.strip() for name, _, value in (line.partition(":") for line in file)}


def _bytes(size: str) -> int:
    return int(size.removesuffix(" kB")) << 10


def _threads(pid: int) -> list[str]:
    try:
        return os.listdir(f"/proc/{pid}/task")
    except OSError:
        return []  # it has exited


def _children_by_parent() -> dict[int, list[int]]:
    if HAS_PROC:
        parents = {pid: stat.parent for pid in all_pids() if (stat := _stat(pid))}
    else:
        parents = {int(pid): int(parent) for pid, parent in map(str.split, _ps(["-A"], "pid", "ppid").splitlines())}
    by_parent: dict[int, list[int]] = {}
    for pid, parent in parents.items():
        by_parent.setdefault(parent, []).append(pid)
    return by_parent


def _ps(selection: list[str], *columns: str) -> str:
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
