"""A virtual environment whose Python imitates macOS, or a minimal Linux build that only lacks some APIs.

    python -m support.elsewhere FOLDER      create one for macOS, with the packages of this Python

The imitation is based on Apple's sources, and has never been compared with a real Mac. It covers only
Python: other programs, such as `sh` and `ps`, still see Linux.
"""

# That Python imports a copy of this file at start-up, so import only the standard library at the top. Leave out
# modules such as shutil, which would note the Linux-only APIs before they are removed.

import errno
import fcntl
import functools
import os
import resource
import select
import signal
import socket
import sys
import sysconfig
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

LINUX_ONLY: dict[ModuleType, tuple[str, ...]] = {
    os: (
        *("pidfd_open", "memfd_create", "eventfd", "pipe2", "splice", "copy_file_range", "fdatasync", "getrandom"),
        *("posix_fadvise", "posix_fallocate", "sched_getaffinity", "sched_setaffinity", "setns", "unshare"),
        *("getresuid", "getresgid", "setresuid", "setresgid", "O_PATH", "O_TMPFILE", "O_DIRECT", "O_NOATIME"),
        *("getxattr", "setxattr", "listxattr", "removexattr"),
    ),
    fcntl: ("F_GETPIPE_SZ", "F_SETPIPE_SZ"),
    resource: ("prlimit",),
    select: ("POLLRDHUP", "epoll"),
    signal: ("pidfd_send_signal", "sigtimedwait", "sigwaitinfo", "SIGRTMIN", "SIGRTMAX", "SIGPWR", "SIGSTKFLT"),
    socket: ("SO_PEERCRED", "SOCK_SEQPACKET", "SOCK_CLOEXEC", "SOCK_NONBLOCK", "TCP_KEEPIDLE", "TCP_USER_TIMEOUT"),
}
"""The APIs that macOS doesn't have, by module."""

LINUX_PATHS = ("/proc/", "/sys/", "/dev/full/", "/dev/shm/")
PATH_MAX = 1024
SOCKET_PATH_BYTES = 103
SOCKET_BUFFER_BYTES = 8192
F_FULLFSYNC = 51
LOCAL_PEERPID = (0, 2)
"""The level and the name of that socket option."""


def environment(folder: Path, is_macos: bool = True) -> Path:
    """Create the environment in *folder* and return its Python. Pass is_macos=False for a minimal Linux build."""
    import shutil
    import venv

    from base.environment import OPTIONAL

    for package in OPTIONAL:  # without them, programs would leave this environment for .venv
        import_module(package)
    venv.create(folder, symlinks=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(folder), "platbase": str(folder)}))
    shutil.copy(__file__, packages)
    ours = dict.fromkeys(path for path in sys.path if path.endswith("-packages"))
    begin = f"import elsewhere; elsewhere.{(imitate_macos if is_macos else remove_linux_apis).__name__}()"
    (packages / "elsewhere.pth").write_text("\n".join([*ours, begin, ""]))
    return folder / "bin" / "python"


def remove_linux_apis() -> None:
    """Remove the Linux-only APIs from this process."""
    for module, names in LINUX_ONLY.items():
        for name in names:
            vars(module).pop(name, None)
    os.process_cpu_count = os.cpu_count  # as Python defines it without sched_getaffinity


def imitate_macos() -> None:
    """Make this process behave as on macOS, unless it already does."""
    if sys.platform == "darwin":
        return
    _imitate_paths()
    _imitate_full_fsync()
    _imitate_poll()
    _imitate_unix_sockets()
    _imitate_killpg()
    remove_linux_apis()
    select.PIPE_BUF = 512
    sysconfig.get_config_vars()  # loads a module that is named after the real platform
    sys.modules["_scproxy"] = SimpleNamespace(_get_proxies=dict, _get_proxy_settings=dict)  # urllib needs it there
    sys.platform = "darwin"


def _error(number: int, *path: str) -> OSError:
    return OSError(number, os.strerror(number), *path)


# -- files -------------------------------------------------------------------------------------------------


def _is_linux_path(path: Any) -> bool:
    return f"{os.fsdecode(path)}/".startswith(LINUX_PATHS)


def _check_path(path: object, is_new: bool = False) -> None:
    """Raise the OSError that macOS would have for a path. Descriptors pass."""
    if not isinstance(path, str | bytes | os.PathLike):
        return
    name = os.fsdecode(path)
    if _is_linux_path(name):
        raise _error(errno.ENOENT, name)
    if len(os.fsencode(name)) >= PATH_MAX:
        raise _error(errno.ENAMETOOLONG, name)
    if is_new and os.fsencode(name).decode(errors="ignore").encode() != os.fsencode(name):  # APFS requires UTF-8
        raise _error(errno.EILSEQ, name)


def _imitate_paths() -> None:
    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open":
            _check_path(arguments[0], is_new=bool(arguments[2] & os.O_CREAT))
        elif event in ("os.listdir", "os.scandir", "os.mkdir"):
            _check_path(arguments[0], is_new=event == "os.mkdir")

    def with_check(function: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(function)
        def checked(path: Any, **options: Any) -> Any:
            _check_path(path)
            return function(path, **options)

        for supporting in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):  # shutil looks there
            if function in supporting:
                supporting.add(checked)
        return checked

    sys.addaudithook(audit)
    os.stat, os.lstat, os.readlink = map(with_check, (os.stat, os.lstat, os.readlink))  # these have no audit events
    access, pathconf = os.access, os.pathconf
    os.access = lambda path, mode, **options: not _is_linux_path(path) and access(path, mode, **options)
    os.pathconf = lambda path, name: PATH_MAX if name == "PC_PATH_MAX" else pathconf(path, name)


def _imitate_full_fsync() -> None:
    control, fsync = fcntl.fcntl, os.fsync  # a later replacement of os.fsync must not see these syncs

    def control_or_sync(fd: int, command: int, *argument: Any) -> Any:
        if command != F_FULLFSYNC:
            return control(fd, command, *argument)
        fsync(fd)
        return 0

    fcntl.F_FULLFSYNC, fcntl.fcntl = F_FULLFSYNC, control_or_sync


# -- sockets and processes ---------------------------------------------------------------------------------


def _imitate_poll() -> None:
    """Report POLLHUP as soon as the peer has stopped writing, which Linux calls POLLRDHUP."""
    linux_poll, half_closed = select.poll, select.POLLRDHUP

    class Poll:
        def __init__(self) -> None:
            self._poller = linux_poll()
            self.unregister = self._poller.unregister

        def register(self, fd: Any, events: int = select.POLLIN | select.POLLPRI | select.POLLOUT) -> None:
            self._poller.register(fd, events | half_closed if events & (select.POLLIN | select.POLLHUP) else events)

        modify = register

        def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
            return [
                (fd, (events ^ half_closed) | select.POLLHUP if events & half_closed else events)
                for fd, events in self._poller.poll(timeout)
            ]

    select.poll = Poll


def _imitate_unix_sockets() -> None:
    """Give them short paths, small buffers, a refusal if the backlog is full, and LOCAL_PEERPID."""
    create, connect, get_option = socket.socket.__init__, socket.socket.connect, socket.socket.getsockopt
    credentials = socket.SO_PEERCRED

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event in ("socket.bind", "socket.connect") and arguments[0].family == socket.AF_UNIX:
            _check_path(arguments[1])
            if len(os.fsencode(arguments[1])) > SOCKET_PATH_BYTES:
                raise OSError("AF_UNIX path too long")

    def create_with_small_buffer(sock: socket.socket, *arguments: Any, **options: Any) -> None:
        create(sock, *arguments, **options)
        if sock.family == socket.AF_UNIX:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SOCKET_BUFFER_BYTES)

    def connect_or_refuse(sock: socket.socket, address: Any) -> None:
        try:
            connect(sock, address)
        except BlockingIOError:
            if sock.family == socket.AF_UNIX:
                raise _error(errno.ECONNREFUSED) from None
            raise

    def get_option_or_peer(sock: socket.socket, level: int, name: int, *size: int) -> Any:
        if sock.family != socket.AF_UNIX or (level, name) != LOCAL_PEERPID:
            return get_option(sock, level, name, *size)
        hangup = select.poll()
        hangup.register(sock, 0)
        if hangup.poll(0):  # the peer has closed
            raise _error(errno.ENOTCONN)
        return get_option(sock, socket.SOL_SOCKET, credentials, *size)

    sys.addaudithook(audit)
    socket.socket.__init__ = create_with_small_buffer
    socket.socket.connect = connect_or_refuse
    socket.socket.getsockopt = get_option_or_peer


def _imitate_killpg() -> None:
    """Refuse to signal a process group that has only zombies."""
    killpg = os.killpg

    def killpg_unless_dead(group: int, signum: int) -> None:
        if group:  # the caller's own group is alive
            with os.popen("/bin/ps -A -o pgid= -o stat=") as table:
                states = {state[0] for pgid, state in map(str.split, table) if int(pgid) == group}
            if states == {"Z"}:
                raise _error(errno.EPERM)
        killpg(group, signum)

    os.killpg = killpg_unless_dead


if __name__ == "__main__":
    environment(Path(sys.argv[1]).absolute())
