"""The Linux system calls that isolate a run. Each raises OSError on failure.

Other systems have no namespaces, and the functions that merely set a process attribute do nothing there.

| namespace | what it provides |
|---|---|
| network | thirty submissions can listen on the same fixed port |
| PID | everything that a submission has forked dies with the namespace's init process |
| mount | a private file system (filesystem.py) |
| IPC | System V shared memory and message queues are discarded with the run |
| user | an ordinary user can create the others |
"""

import ctypes
import fcntl
import os
import signal
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

_LIBC = ctypes.CDLL(None, use_errno=True)

_PR_SET_PDEATHSIG = 1
_PR_GET_PDEATHSIG = 2
_PR_SET_DUMPABLE = 4
_PR_SET_CHILD_SUBREAPER = 36
_PR_SET_NO_NEW_PRIVS = 38

MS_RDONLY = 0x1
MS_NOSUID = 0x2
MS_NODEV = 0x4
MS_NOEXEC = 0x8
MS_REMOUNT = 0x20
MS_BIND = 0x1000
MS_MOVE = 0x2000
MS_REC = 0x4000
MS_PRIVATE = 0x40000

_SIOCGIFFLAGS = 0x8913
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1


def become_subreaper() -> None:
    """Adopt descendants whose parents exit."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)


def die_with_parent(signum: int = signal.SIGKILL) -> None:
    """Ask the kernel for a signal when the thread that forked this process exits."""
    _prctl(_PR_SET_PDEATHSIG, signum)


def forbid_new_privileges() -> None:
    """Prevent set-user-ID programs from gaining privileges in this process and its descendants."""
    _prctl(_PR_SET_NO_NEW_PRIVS, 1)


def stay_dumpable() -> None:
    """Keep this process's files in /proc writable after it has changed its user."""
    _prctl(_PR_SET_DUMPABLE, 1)


def hide_memory() -> None:
    """Keep other processes from reading this one's memory and environment in /proc."""
    _prctl(_PR_SET_DUMPABLE, 0)


@contextmanager
def acting_as(uid: int, gid: int) -> Iterator[None]:
    """Take another effective user and group for the body, which requires root. Signals wait until it is over."""
    parent, death_signal = os.getppid(), ctypes.c_int()
    _prctl(_PR_GET_PDEATHSIG, ctypes.addressof(death_signal))

    def watch_parent_again() -> None:  # Every change of identity cancels `die_with_parent`.
        die_with_parent(death_signal.value)
        if os.getppid() != parent:
            os.kill(os.getpid(), death_signal.value)

    with ExitStack() as restore:
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        restore.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
        restore.callback(watch_parent_again)
        restore.callback(os.setegid, os.getegid())
        restore.callback(os.seteuid, os.geteuid())
        os.setegid(gid)
        os.seteuid(uid)
        yield


def enter() -> None:
    """Move this single-threaded process into new namespaces. Its next child becomes their init process.

    After a failure the namespaces may be half set up, so the process should exit.
    """
    _unshare(user=True, network=True)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        request = fcntl.ioctl(control, _SIOCGIFFLAGS, struct.pack("16sh22x", b"lo", 0))
        (flags,) = struct.unpack_from("h", request, 16)
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", flags | _IFF_UP))


def enter_with_network() -> None:
    """Like `enter`, but keep the machine's network."""
    try:
        _unshare(user=False, network=False)  # In a user namespace, root couldn't change a file's owner, as tar does.
    except PermissionError:
        _unshare(user=True, network=False)


def _unshare(*, user: bool, network: bool) -> None:
    """Enter new mount, PID and IPC namespaces, and optionally a user and a network namespace."""
    if sys.platform != "linux" or not hasattr(os, "unshare"):
        raise OSError("this Python has no os.unshare")
    uid, gid = os.geteuid(), os.getegid()
    optional = (os.CLONE_NEWUSER if user else 0) | (os.CLONE_NEWNET if network else 0)
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWPID | os.CLONE_NEWIPC | optional)
    if user:
        for name, text in (("setgroups", "deny"), ("uid_map", f"{uid} {uid} 1"), ("gid_map", f"{gid} {gid} 1")):
            with open(f"/proc/self/{name}", "w") as file:
                file.write(text)
    mount("none", "/", flags=MS_REC | MS_PRIVATE)


def mount(
    source: str | os.PathLike[str], target: str | os.PathLike[str], kind: str = "", flags: int = 0, options: str = ""
) -> None:
    """Call mount(2). Use this only after `enter`."""
    names = (os.fsencode(name) for name in (source, target, kind))
    _check(_LIBC.mount(*names, ctypes.c_ulong(flags), os.fsencode(options)))


def mount_proc() -> None:
    """Make /proc show the PID namespace of this process."""
    mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)


def _prctl(option: int, value: int) -> None:
    if sys.platform == "linux":
        _check(_LIBC.prctl(option, ctypes.c_ulong(value), *[ctypes.c_ulong(0)] * 3))


def _check(result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
