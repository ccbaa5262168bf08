"""A virtual environment whose Python has no Linux-only APIs, to approximate macOS and minimal Linux builds.

/proc can be hidden from `open` and directory listings, but not from `os.stat` and `os.readlink`.
"""

# That Python imports a copy of this file at start-up, so import only the standard library at the top.

from __future__ import annotations

import os
import select
import shutil
import signal
import socket
import sys
import sysconfig
import venv
from importlib import import_module
from pathlib import Path
from types import ModuleType

LINUX_ONLY: dict[ModuleType, tuple[str, ...]] = {
    os: (
        *("pidfd_open", "memfd_create", "eventfd", "pipe2", "splice", "copy_file_range", "fdatasync", "getrandom"),
        *("posix_fadvise", "posix_fallocate", "sched_getaffinity", "sched_setaffinity", "setns", "unshare"),
        *("getresuid", "getresgid", "setresuid", "setresgid", "O_PATH", "O_TMPFILE"),
    ),
    select: ("POLLRDHUP", "epoll"),
    signal: ("pidfd_send_signal", "sigtimedwait", "sigwaitinfo"),
    socket: ("SO_PEERCRED", "SOCK_SEQPACKET", "SOCK_CLOEXEC", "SOCK_NONBLOCK"),
}
"""The APIs that macOS doesn't have, by module."""


def environment(folder: Path, hides_proc: bool = True) -> Path:
    """Create the environment in *folder* and return its Python. Pass hides_proc=False for a minimal Linux build."""
    from console.environment import OPTIONAL

    for package in OPTIONAL:  # without them, programs would leave this environment for .venv
        import_module(package)
    venv.create(folder, symlinks=True)
    paths = {"base": str(folder), "platbase": str(folder)}
    packages = Path(sysconfig.get_path("purelib", "venv", paths))
    shutil.copy(__file__, packages)
    ours = dict.fromkeys(sysconfig.get_path(kind) for kind in ("purelib", "platlib"))
    begin = f"import elsewhere; elsewhere.remove_linux_apis({hides_proc})"
    (packages / "elsewhere.pth").write_text("\n".join([*ours, begin, ""]))
    return folder / "bin" / "python"


def remove_linux_apis(hides_proc: bool) -> None:
    """Remove the Linux-only APIs from this process."""
    for module, names in LINUX_ONLY.items():
        for name in names:
            if hasattr(module, name):
                delattr(module, name)
    if hides_proc:
        sys.addaudithook(_hide_proc)


def _hide_proc(event: str, arguments: tuple[object, ...]) -> None:
    if event in ("open", "os.listdir", "os.scandir") and isinstance(arguments[0], str | bytes | os.PathLike):
        path = os.fsdecode(arguments[0])
        if path == "/proc" or path.startswith("/proc/"):
            raise FileNotFoundError(2, os.strerror(2), path)
