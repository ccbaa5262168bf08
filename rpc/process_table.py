"""What the system says of processes, and killing one of which another process is the parent.

May live here: this, for any process of the machine. May not: what a process is to Daadkvs, and anything that is not
part of Python itself, since control/cleanup.py uses this file and must work without any packages.

Linux tells it by the files in /proc; where there are none, `ps` does.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable


def _has_proc() -> bool:
    try:
        with open("/proc/self/stat", "rb"):
            return True
    except OSError:
        return False


HAS_PROC = _has_proc()
"""Whether /proc tells of processes, as on Linux."""


def started(pid: int) -> str | None:
    """When a process began, as text without blanks; None if there is none, or the system does not show it.

    The id of a process may be used again for another one later, but not together with this text.
    """
    if HAS_PROC:
        fields = _fields(pid)
        return fields[19] if fields else None
    return "-".join(_ps(["-p", str(pid)], "lstart").split()) or None


def states(pid: int) -> str:
    """The states of the threads of a process, a letter for each, as `ps` has them; empty if there is no such process.

    R: it runs, or would if others did not use all processors. T: it was stopped. Z: it has ended, and its parent has
    not waited for it yet. Where there is no /proc, the letter is that of the process.
    """
    if not HAS_PROC:
        return _ps(["-p", str(pid)], "stat")[:1]
    return "".join(fields[0] for thread in _threads(pid) if (fields := _fields(f"{pid}/task/{thread}")))


def activity(pid: int) -> tuple[int, bool]:
    """What a process does: the processor time that its threads have had, and whether one of them wants more.

    The time is in nanoseconds. A thread wants a processor if it runs, or would if others did not use all of them. (0,
    False) if there is no such process, or the system does not show it.
    """
    if not HAS_PROC:
        return _nanoseconds(_ps(["-p", str(pid)], "time")), "R" in states(pid)
    total = 0
    for thread in _threads(pid):
        try:
            with open(f"/proc/{pid}/task/{thread}/schedstat", "rb") as file:
                total += int(file.read().split()[0])
        except (OSError, IndexError):
            pass  # it has ended
    return total, "R" in states(pid)


def commands(*pids: int, user: int | None = None) -> dict[int, list[str]]:
    """The processes that have not ended, by id, with the words of their command lines.

    *pids*: only these. *user*: only those all of whose user ids are this one, also those that it could take back. (`ps`
    joins the words by blanks; a word that has some is then several.)
    """
    found = {}
    if not HAS_PROC:
        which = ["-p", ",".join(map(str, pids))] if pids else ["-A"]
        for line in _ps(which, "pid", "uid", "ruid", "svuid", "stat", "command").splitlines():
            pid, *users, state = line.split(maxsplit=5)[:5]
            if state[0] != "Z" and (user is None or set(users) == {str(user)}):
                found[int(pid)] = line.split()[5:]
        return found
    for number in pids or sorted(int(name) for name in os.listdir("/proc") if name.isdigit()):
        try:
            with open(f"/proc/{number}/status", encoding="utf-8", errors="replace") as file:
                status = dict(line.split(":", 1) for line in file)
            with open(f"/proc/{number}/cmdline", "rb") as content:
                words = os.fsdecode(content.read()).split("\0")
        except OSError:
            continue  # it has just ended
        if status["State"].split()[0] not in "ZX" and (user is None or set(status["Uid"].split()) == {str(user)}):
            found[number] = words
    return found


def folder(pid: int) -> str | None:
    """A path that leads to the current folder of a process, even if that was removed; None if the system has none."""
    return f"/proc/{pid}/cwd" if HAS_PROC else None


def kill(pid: int, patience: float, is_meant: Callable[[int], bool]) -> bool:
    """Kill a process, which need not be a child of this one, if *is_meant* says that it is the one to be killed.

    Returns whether it is gone, *patience* seconds later at most. That is also so if it had ended before, and the id is
    free or another process's. (One that its parent has not waited for yet is gone.)
    """
    deadline = time.monotonic() + patience
    began = started(pid)
    try:
        if began is None or not is_meant(pid) or started(pid) != began:
            return True
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        return True
    pause = 0.001
    while set(states(pid)) - set("ZX") and started(pid) == began:  # its first thread may end before others
        if time.monotonic() >= deadline:
            return False
        time.sleep(pause)
        pause = min(2 * pause, 0.05)
    return True


def _threads(pid: int) -> list[str]:
    try:
        return os.listdir(f"/proc/{pid}/task")
    except OSError:
        return []  # it has ended


def _fields(process: int | str) -> list[str]:
    """What /proc/…/stat says, from the third field on, of a process or PID/task/THREAD; [] if there is none."""
    try:
        with open(f"/proc/{process}/stat", encoding="utf-8", errors="replace") as file:
            return file.read().rpartition(")")[2].split()
    except OSError:
        return []


def _ps(which: list[str], *columns: str) -> str:
    """These columns of `ps` for *which* processes, a line for each; nothing if there are none."""
    words = [word for column in columns for word in ("-o", f"{column}=")]
    try:
        done = subprocess.run(
            ["/bin/ps", "-ww", *which, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={"LC_ALL": "C", "TZ": "UTC0"},
            check=False,
        )
    except OSError:
        return ""  # there is no `ps`, or no more processes are allowed
    return os.fsdecode(done.stdout).strip()


def _nanoseconds(used: str) -> int:
    """A time as `ps` writes it: [[days-]hours:]minutes:seconds, with or without hundredths."""
    days, _, clock = used.rpartition("-")
    seconds = 0.0
    for part in clock.split(":"):
        seconds = 60 * seconds + float(part or 0)
    return int((int(days or 0) * 86400 + seconds) * 1e9)
