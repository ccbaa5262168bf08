"""A run's temporary directories: creating them, and recognizing those of this user's own runs.

This module needs no installed packages, because tools/cleanup.py must work without them.

    /tmp/daadkvs-UID-HASH-RANDOM                   the *run directory*, with sockets and temporary stores. HASH
                                                   identifies the checkout. If /tmp is unusable, it is in TMPDIR.
    /tmp/daadkvs-UID-HASH-RANDOM/owner             identifies the run; see below
    TMPDIR/daadkvs-UID-HASH-RANDOM-stores-RANDOM   temporary stores, if TMPDIR is a different directory

Each line of `owner` is written as soon as its content is known:

    master PID START    the master's process id and start time
    stores-in "FOLDER"  the parent of the stores' directory, as a JSON string
    spawner PID START   the fork server, which leads the session of all other processes
    agent [...]         one line per remote agent, with its fields as JSON

The master holds an flock on the run directory. The lock proves that it is alive, even across containers, and keeps
systemd-tmpfiles from removing the directory.

Other users can create and swap entries in /tmp at any moment. So a directory is trusted only after it has been opened
without following links, and found to belong to this user and be closed to everyone else.
"""

import binascii
import errno
import fcntl
import json
import os
import re
import shutil
import stat
import tempfile
from pathlib import Path
from typing import NamedTuple

from base.environment import ROOT
from base.system import process_table

LONGEST_NAME = f"server-{'9' * 18}/snapshot.{'9' * 20}.damaged-{'9' * 20}"
"""The longest path of a file, relative to a folder of stores."""

OWNER_BYTES = 1 << 20
"""An upper bound on the size of the file `owner`."""


class Process(NamedTuple):
    """The identity of a process. Ids are reused, but not with the same start time."""

    pid: int
    started: str


class Agent(NamedTuple):
    """A remote agent: its host, its address and the host timeout in seconds."""

    host: str
    ip: str
    port: int
    host_timeout: float


class Owner(NamedTuple):
    """The content of the file `owner`. *spawner* and *stores_in* are None until they are known."""

    master: Process
    spawner: Process | None
    stores_in: str | None
    agents: tuple[Agent, ...] = ()


def process(pid: int) -> Process | None:
    """Identify the process that has this id now, or return None if there is no such visible process."""
    started = process_table.started(pid)
    return Process(pid, started) if started else None


class RunDirectory:
    """The private run directory of a master or an agent."""

    def __init__(self, path: str | None = None) -> None:
        """Create the run directory, or adopt the one at *path*. Raises OSError, leaving no directory."""
        try:
            self._claim(path or _make_directory("/tmp"))  # not TMPDIR, because sockets need short paths
        except OSError:
            if path:
                raise
            self._claim(_make_directory(_temporary_folder()))

    def _claim(self, path: str) -> None:
        """Lock a directory and record its owner. Raises OSError, after removing it."""
        self.path = path
        """The absolute path."""
        self._folder = open_private(self.path)
        self.temporary = [self.path]
        """The directories to remove at the end, in order. The run directory is last, because it names the others."""
        try:
            fcntl.flock(self._folder, fcntl.LOCK_EX)
            self._record_process("master", process(os.getpid()))
        except BaseException:
            self.remove()
            raise

    def make_stores(self) -> Path:
        """Return the directory for temporary stores, creating it if it is separate. Raises OSError."""
        base = _temporary_folder()
        if base == os.path.dirname(self.path):
            return Path(self.path, "stores")
        self._append(f"stores-in {json.dumps(base)}\n")  # first, so that cleanup.py can find the folder in any case
        stores = tempfile.mkdtemp(prefix=stores_prefix(os.path.basename(self.path)), dir=base)
        os.close(open_private(stores))
        self.temporary.insert(0, stores)
        return Path(stores)

    def record_fork_server(self, pid: int) -> None:
        """Record the fork server in `owner`. Raises OSError."""
        self._record_process("spawner", process(pid))

    def record_agent(self, agent: Agent) -> None:
        """Record an agent in `owner`. It replaces any earlier agent on its host. Raises OSError."""
        self._append(f"agent {json.dumps(agent)}\n")

    def _record_process(self, label: str, identity: Process | None) -> None:
        if identity is None:
            raise FileNotFoundError(errno.ENOENT, "shows no processes, and neither does ps", "/proc")
        self._append(f"{label} {identity.pid} {identity.started}\n")

    def _append(self, line: str) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC
        with open(os.open("owner", flags, 0o600, dir_fd=self._folder), "ab", buffering=0) as file:
            file.write(line.encode("ascii"))

    def remove(self) -> None:
        """Remove all folders in `temporary`, and release the lock."""
        self.remove_folders()
        os.close(self._folder)

    def remove_folders(self) -> None:
        """Remove all folders in `temporary`, ignoring errors."""
        for folder in self.temporary:
            shutil.rmtree(folder, ignore_errors=True)


def checkout_hash() -> str:
    """Return the hash of this checkout's path that appears in the names of its run directories."""
    checkout = os.fsencode(ROOT)
    return f"{binascii.crc32(checkout):08x}{binascii.crc_hqx(checkout, 0):04x}"


def _name_prefix() -> str:
    """Return the name prefix of this user's run directories for this checkout."""
    return f"daadkvs-{os.geteuid()}-{checkout_hash()}-"


def is_run_name(name: str) -> bool:
    """Check whether *name* could be one of this user's run directories for this checkout."""
    return re.fullmatch(re.escape(_name_prefix()) + "[a-z0-9_]+", name) is not None


def stores_prefix(run: str) -> str:
    """Return the name prefix of the stores' directory, given the name of the run directory."""
    return f"{run}-stores-"


def _temporary_folder() -> str:
    """Return the temporary folder's absolute path. Raises OSError."""
    return os.path.abspath(tempfile.gettempdir())  # it returns "." for TMPDIR=.


def _make_directory(parent: str) -> str:
    return tempfile.mkdtemp(prefix=_name_prefix(), dir=parent)


def search_paths() -> list[str]:
    """Return the usual parents of this user's run directories."""
    try:
        return sorted({"/tmp", _temporary_folder()})
    except OSError:  # nothing can be written anywhere
        return ["/tmp"]


def open_private(path: str, dir_fd: int | None = None) -> int:
    """Open a directory that only this user can enter, optionally relative to *dir_fd*, and return its descriptor.

    Raises PermissionError for anything else, including a symlink, and OSError if it can't be opened.
    """
    try:
        fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=dir_fd)
    except OSError as error:
        if error.errno in (errno.ENOTDIR, errno.ELOOP):
            raise _not_private(path) from error
        raise
    if not _is_private(fd):
        os.close(fd)
        raise _not_private(path)
    return fd


def _is_private(folder: int) -> bool:
    info = os.fstat(folder)
    return stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid() and info.st_mode & 0o777 == 0o700


def _not_private(path: str) -> PermissionError:
    return PermissionError(errno.EPERM, "not a private folder of this user", path)


def check_length(stores: Path) -> None:
    """Raise OSError if the path *stores* is too long to hold the files of stores."""
    try:
        os.lstat(stores / LONGEST_NAME)
    except OSError as error:
        if error.errno == errno.ENAMETOOLONG:
            raise OSError(error.errno, "the path is too long for the servers' data files", str(stores)) from error


def is_in_use(folder: int) -> bool:
    """Check whether a master holds the lock on this open run directory. Without lock support, return False."""
    try:
        fcntl.flock(folder, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except OSError:
        return False
    fcntl.flock(folder, fcntl.LOCK_UN)
    return False


def read_owner(folder: int) -> Owner | None:
    """Parse the file `owner` in this open run directory. Return None if it is missing, foreign or invalid."""
    try:
        fd = os.open("owner", os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, dir_fd=folder)
    except OSError:
        return None
    try:
        info = os.fstat(fd)
        if not stat.S_ISREG(info.st_mode) or info.st_uid != os.geteuid():
            return None
        text = os.read(fd, OWNER_BYTES).decode("ascii", "replace")
    except OSError:
        return None
    finally:
        os.close(fd)
    return _parse_owner(text)


def _parse_owner(text: str) -> Owner | None:
    lines = [line.split(" ", 1) for line in text.split("\n") if " " in line]
    entries = {label: value for label, value in lines if label != "agent"}
    master = _parse_process(entries.get("master", ""))
    if master is None:
        return None
    agents = (_parse_agent(value) for label, value in lines if label == "agent")
    return Owner(
        master,
        _parse_process(entries.get("spawner", "")),
        _parse_folder(entries.get("stores-in", "")),
        tuple(agent for agent in agents if agent is not None),
    )


def _parse_process(value: str) -> Process | None:
    match = re.fullmatch(r"([0-9]{1,18}) (\S{1,40})", value)
    return match and Process(int(match[1]), match[2])


def _parse_folder(value: str) -> str | None:
    try:
        folder = json.loads(value)
    except ValueError:
        return None
    return folder if isinstance(folder, str) and os.path.isabs(folder) and "\0" not in folder else None


def _parse_agent(value: str) -> Agent | None:
    try:
        host, ip, port, host_timeout = json.loads(value)
        return Agent(str(host), str(ip), int(port), float(host_timeout))
    except ValueError, TypeError:
        return None
