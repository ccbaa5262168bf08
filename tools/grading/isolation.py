"""What keeping a program apart takes of Linux: a world of its own, and finding and ending all that it has forked.

May live here: system calls, which folders a program has for itself, what is read off /proc, and signals to processes
that were found there. May not: what is run, and why it is to end (tools/grading/sandbox.py).

**Namespaces.** With a network of its own, each of thirty submissions can listen on the same fixed port. With process
ids of its own, all that a submission has forked ends when the first process of that world does, whatever it did to get
away (pid_namespaces(7)). With mounts of its own, it has folders for temporary files that nobody else sees, and that end
with it (mount_namespaces(7)). A user namespace lets somebody who isn't root have the others (user_namespaces(7)).

**Descendants.** A process whose parent has ended becomes a child of its next *subreaper* (prctl(2)). So a program that
forks twice, and leaves its session and its process group, still descends from whoever asked to be the subreaper.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import re
import shutil
import signal
import socket
import struct
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

_LIBC = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> None:
    """Raises OSError where a function of the C library says that it has failed."""
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


# -- what a process asks for itself -------------------------------------------------------------------------

_PR_SET_PDEATHSIG = 1
_PR_SET_DUMPABLE = 4
_PR_SET_CHILD_SUBREAPER = 36
_PR_SET_NO_NEW_PRIVS = 38


def _prctl(option: int, value: int) -> None:
    _checked(_LIBC.prctl(option, ctypes.c_ulong(value), *[ctypes.c_ulong(0)] * 3))


def become_subreaper() -> None:
    """Have descendants whose parents have ended become children of this process. Raises OSError."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)


def end_with_parent(signum: int = signal.SIGKILL) -> None:
    """Have the kernel send this process a signal when the thread that forked it ends. Raises OSError."""
    _prctl(_PR_SET_PDEATHSIG, signum)


def gain_nothing() -> None:
    """Have nothing that this process executes gain privileges, as set-user-ID programs do. Raises OSError."""
    _prctl(_PR_SET_NO_NEW_PRIVS, 1)


def stay_dumpable() -> None:
    """Let this process write to its own files in /proc, although it has changed its user. Raises OSError."""
    _prctl(_PR_SET_DUMPABLE, 1)


# -- namespaces ---------------------------------------------------------------------------------------------

_NEW_NAMESPACES = 0x00020000 | 0x10000000 | 0x20000000 | 0x40000000
"""CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWPID and CLONE_NEWNET."""

_MS_NOSUID_NODEV = 2 | 4
_MS_NOEXEC = 8
_MS_BIND_REC = 0x1000 | 0x4000
_MS_REC_PRIVATE = 0x4000 | 1 << 18
_MOST_FILES = 1 << 16
"""In each folder that is in memory, where a file takes some even if it is empty."""

_SIOCGIFFLAGS, _SIOCSIFFLAGS, _IFF_UP = 0x8913, 0x8914, 1


def enter() -> None:
    """Take this process into namespaces of its own; its next child is the first process of a new world of ids.

    Raises OSError where that isn't allowed; the process may then be between two worlds, and should end. The process
    must have one thread.
    """
    user, group = os.geteuid(), os.getegid()
    _checked(_LIBC.unshare(_NEW_NAMESPACES))
    for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        request = fcntl.ioctl(any_socket, _SIOCGIFFLAGS, struct.pack("16sh22x", b"lo", 0))
        (flags,) = struct.unpack_from("h", request, 16)
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", flags | _IFF_UP))


def mount_proc() -> None:
    """For the first process of a new world of ids: have /proc show that world. Raises OSError."""
    _mount("none", "/", "", _MS_REC_PRIVATE)
    _mount("proc", "/proc", "proc", _MS_NOSUID_NODEV | _MS_NOEXEC)


def mount_empty(places: Sequence[str], kept: Sequence[str], size: int) -> None:
    """For the same process, after `mount_proc`: have these folders empty, but for the folders *kept* below them.

    What is written there is in memory, *size* bytes in each at most, and ends with this world. Raises OSError.
    """
    found = [(path, os.open(path, os.O_RDONLY | os.O_DIRECTORY)) for path in kept]  # which are hidden in a moment
    for place in places:
        _mount("tmpfs", place, "tmpfs", _MS_NOSUID_NODEV, f"mode=1777,size={size},nr_inodes={_MOST_FILES}")
    for path, fd in found:
        os.makedirs(path, exist_ok=True)
        _mount(f"/proc/self/fd/{fd}", path, "", _MS_BIND_REC)
        os.close(fd)


def _mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    names = (os.fsencode(name) for name in (source, target, kind))
    _checked(_LIBC.mount(*names, ctypes.c_ulong(flags), options.encode()))


def are_allowed() -> bool:
    """Whether all of it works here. Forks, and must be called by a process with one thread."""
    pid = os.fork()
    if pid:
        return os.waitpid(pid, 0)[1] == 0
    status = 1
    try:
        enter()
        first = os.fork()
        if first == 0:
            mount_proc()
            mount_empty(["/tmp"], [], 1 << 20)
            os._exit(0)
        status = os.waitstatus_to_exitcode(os.waitpid(first, 0)[1])
    except OSError:
        pass
    finally:
        os._exit(status)


# -- folders for temporary files ----------------------------------------------------------------------------

TEMPORARY = tuple(place for place in ("/tmp", "/var/tmp", "/dev/shm") if os.path.isdir(place))
"""Where programs write whatever TMPDIR says."""


@lru_cache
def private_folders(
    command: Sequence[str], origin: Path | None, work: Path, variables: Sequence[str]
) -> tuple[list[str], list[str]]:
    """Which of these folders a program can have for itself, and the folders below them that it sees all the same.

    It needs what its command names, the Python that runs us, and what was handed in, to which its files may refer. Each
    is there with all that stands around it, up to the folder for temporary files. A program that lies in that folder
    itself may need everything there, so it can't have one of its own.

    *variables*: the names of those that it gets of our environment, which may name paths as well.
    """
    named = "\n".join(_named(command, origin, work, variables)).replace(str(work), ".")
    private, kept = [], [str(work.parent)]
    for place in TEMPORARY:
        found = [entry for entry in os.scandir(place) if _names(named, entry.path)]
        if all(entry.is_dir() for entry in found) and not _names(named, place, alone=True):
            private.append(place)
            kept += [entry.path for entry in found]
    return private, [path for path in kept if path.startswith(tuple(f"{place}/" for place in private))]


def _named(command: Sequence[str], origin: Path | None, work: Path, variables: Sequence[str]) -> Iterator[str]:
    """Texts with the paths of all that a program needs."""
    yield from (os.environ[name] for name in variables if name in os.environ)
    words = [*command, sys.prefix, sys.base_prefix, *sys.path]  # where its packages may be, too
    if origin and origin.is_dir():
        words.append(str(origin))
    program = str(work / command[0]) if "/" in command[0] else shutil.which(command[0]) or command[0]
    words.append(program)
    with suppress(OSError), open(program, "rb") as file:
        start = file.readline(256)
        words += os.fsdecode(start[2:]).split() if start.startswith(b"#!") else []
    for word in words:
        yield word
        yield from _steps(str(work / word))


def _steps(path: str) -> Iterator[str]:
    """A path, and where it leads, one link after the other."""
    path = os.path.normpath(path)
    yield path
    link = next((place for place in (*map(str, reversed(Path(path).parents)), path) if os.path.islink(place)), None)
    if link and os.path.exists(path):  # which links in a circle don't
        yield from _steps(os.path.join(os.path.dirname(link), os.readlink(link)) + path[len(link) :])


def _names(text: str, path: str, alone: bool = False) -> bool:
    """Whether a text names a path, or one below it. *alone*: only the path itself."""
    more = r"/?(?![\w.+@~%/-])" if alone else r"(?![\w.+@~%-])"
    return path in text and re.search(r"(?<![\w.+@~%/-])" + re.escape(path) + more, text) is not None


# -- descendants --------------------------------------------------------------------------------------------


def descendants(ancestor: int) -> list[int]:
    """The ids of all processes that descend from one, without zombies, parents before their children.

    A process that is forked meanwhile may be missing.
    """
    children = _children if _LISTS_CHILDREN else _every_parent().__getitem__
    found, border = [], [ancestor]
    while border:
        border = [child for parent in border for child in children(parent)]
        found += border
    return [pid for pid in found if not _is_zombie(pid)]


_LISTS_CHILDREN = os.path.exists(f"/proc/self/task/{os.getpid()}/children")
"""Whether the kernel lists the children of a thread (proc(5)); most do. Where it doesn't, we look at every process."""


def _children(parent: int) -> list[int]:
    found: list[int] = []
    try:
        for thread in os.listdir(f"/proc/{parent}/task"):
            with open(f"/proc/{parent}/task/{thread}/children", "rb", buffering=0) as file:
                found += map(int, file.readall().split())
    except OSError:
        pass  # it has just ended
    return found


def _every_parent() -> defaultdict[int, list[int]]:
    """The children of every process on this machine."""
    children: defaultdict[int, list[int]] = defaultdict(list)
    for name in os.listdir("/proc"):
        if name.isdigit() and (found := _state(int(name))):
            children[int(found[1])].append(int(name))
    return children


def _is_zombie(pid: int) -> bool:
    found = _state(pid)
    return found is None or found[0] in b"ZX"


def _state(pid: int | str) -> list[bytes] | None:
    """The state of a process, and its parent's id; None where it has just ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            return file.read().rpartition(b")")[2].split(maxsplit=2)[:2]
    except OSError:
        return None


def most_memory(pid: int) -> int:
    """The most memory that a process has had resident at a time, in bytes; 0 where it has just ended."""
    try:
        with open(f"/proc/{pid}/status", "rb", buffering=0) as file:
            _, _, rest = file.readall().partition(b"\nVmHWM:")
    except OSError:
        return 0
    return int(rest.split(maxsplit=1)[0]) << 10 if rest else 0


def processor_time(pid: int) -> float:
    """How long a process and the children that it has waited for have run, in seconds; 0 where it has just ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            ticks = file.read().rpartition(b")")[2].split()[11:15]
    except OSError:
        return 0.0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def is_at_work(pid: int) -> bool:
    """Whether any thread of a process runs, or would if it had a processor or its data from a disk."""
    try:
        threads = os.listdir(f"/proc/{pid}/task")
    except OSError:
        return False
    return any((_state(f"{pid}/task/{thread}") or b"?")[0] in (b"R", b"D") for thread in threads)


def has_children(wait: bool = False) -> bool:
    """Whether this process has children that run, after it has taken leave of those that have ended.

    *wait*: block until one ends, if any runs.
    """
    try:
        while os.waitpid(-1, 0 if wait else os.WNOHANG)[0]:
            wait = False
        return True
    except ChildProcessError:
        return False


def end_descendants() -> None:
    """Kill all that descends from this process, which must be a subreaper, and wait until nothing is left.

    Each round first stops what it finds, so that fewer fork meanwhile; who was forked between is found in the next one.
    """
    while has_children():
        found = descendants(os.getpid())
        for signum in (signal.SIGSTOP, signal.SIGKILL):
            for pid in found:
                try:
                    os.kill(pid, signum)
                except ProcessLookupError:
                    pass
        has_children(wait=True)
