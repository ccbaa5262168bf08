"""The one way to write an output file.

A regular file is written as a draft beside it and then renamed, so a write that fails or is killed leaves the earlier
file. The draft takes that file's owner, group and permissions. If it can't, or if the file is a mount point or has a
hard link, the file is overwritten in place. Everything else is a stream, and is simply written to.
"""

import errno
import fcntl
import os
import shutil
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from base.system.descriptors import possible_descriptors, write_fully
from base.system.files import write_at
from base.system.stop_signals import deferred_signals

AnyPath = str | os.PathLike[str]

_IRREPLACEABLE = (errno.EBUSY, errno.EXDEV, errno.EACCES, errno.EROFS, errno.EPERM, errno.EINVAL, errno.ENOTSUP)
"""How a replacement fails for a mount point, in a folder that we can't change, or for another user's file."""


class _Permissions(NamedTuple):
    owner: int
    group: int
    mode: int
    acls: dict[str, bytes]
    """The extended attributes in which Linux keeps access control lists."""


def write_file(path: AnyPath, data: bytes, *, append: bool = False, like: Path | None = None) -> None:
    """Make *data* the content of a file, or *append* it. Follows links. Raises OSError, which names *path*.

    The file takes the permissions of the file *like*, if that is given, instead of keeping its own.
    """
    with naming(path):
        if append or is_stream(path):
            _write_stream(path, data, os.O_APPEND if append else os.O_TRUNC)
        else:
            _write_regular(Path(os.path.realpath(path)), data, like)


@contextmanager
def naming(path: AnyPath) -> Iterator[None]:
    """Make an OSError of this block name *path*, instead of a temporary file or none."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror, os.fspath(path)) from error


def is_stream(path: AnyPath) -> bool:
    """Check whether an output is a pipe, a socket, a device or a descriptor from the shell. Writing it may block."""
    if not os.path.isfile(path):
        return os.path.exists(path)
    is_descriptor = any(full(path).startswith(("/dev/fd/", "/proc/")) for full in (os.path.abspath, os.path.realpath))
    return is_descriptor or _inherited(path) is not None


def open_output(path: AnyPath, flags: int) -> int:
    """Open an output that is written as a run goes on. Raises OSError.

    If the shell has opened the file for us, as with `/dev/stdout >> FILE`, this shares that descriptor's position.
    Opening the file again would empty it, and Linux can't open a socket at all.
    """
    fd = _inherited(path)
    return os.open(path, flags, 0o666) if fd is None else os.dup(fd)


def _inherited(path: AnyPath) -> int | None:
    """Return the descriptor that we were given for writing to this regular file or socket, if any."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    for fd in possible_descriptors() if stat.S_ISREG(status.st_mode) or stat.S_ISSOCK(status.st_mode) else ():
        with suppress(OSError):  # such as the descriptor that has listed the others
            is_writable = fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY
            if is_writable and os.path.samestat(os.fstat(fd), status) and os.get_inheritable(fd):
                return fd
    return None


def _write_stream(path: AnyPath, data: bytes, flags: int) -> None:
    with open(open_output(path, os.O_WRONLY | os.O_CREAT | flags), "wb", buffering=0) as file:
        write_fully(file.fileno(), data)


def _write_regular(target: Path, data: bytes, like: Path | None) -> None:
    """Create or replace a file. A signal waits until that is done, so only SIGKILL can leave a draft behind."""
    with deferred_signals():
        if not os.path.lexists(target):
            _write_and_rename(target, data, like, is_new=True)
        elif target.stat().st_nlink > 1 or not _try_to_replace(target, data, like):
            if like and not _copy_permissions(like, target) and _may_be_wider(target, like):
                raise OSError(errno.EPERM, f"only its owner can give it the permissions of {like.name}")
            with target.open("r+b", buffering=0) as file:
                _overwrite(file.fileno(), data, file.readall())


def _try_to_replace(target: Path, data: bytes, like: Path | None) -> bool:
    """Return False, and change nothing, if a new file can't take the place of the *target*."""
    try:
        if not like:
            target.open("r+b").close()  # fails for a file that is write-protected
        _write_and_rename(target, data, like or target, is_new=False)
    except OSError as error:
        if error.errno in _IRREPLACEABLE:
            return False
        raise
    return True


def _write_and_rename(target: Path, data: bytes, like: Path | None, *, is_new: bool) -> None:
    draft = target.with_name(f".daadkvs-{os.urandom(6).hex()}.tmp")
    fd = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if like else 0o666)
    try:
        with open(fd, "wb", buffering=0):
            if like and not _copy_permissions(like, draft) and not is_new:
                raise OSError(errno.EPERM, os.strerror(errno.EPERM))
            write_at(fd, data, 0)
            if not is_new:
                os.fsync(fd)  # or a power failure could leave neither version
        draft.replace(target)
    except BaseException:
        draft.unlink(missing_ok=True)
        raise


def _copy_permissions(source: Path, target: Path) -> bool:
    """Give a file the permissions of another, and return whether it has them all.

    This never widens them: a file that can't have the group or an access control list becomes private.
    """
    wanted = _permissions_of(source)
    with suppress(OSError):
        target.chmod(0o600)
        os.chown(target, -1, wanted.group)
        if sys.platform == "linux":
            for name in _permissions_of(target).acls.keys() - wanted.acls.keys():
                os.removexattr(target, name)
            for name, acl in wanted.acls.items():
                os.setxattr(target, name, acl)  # If copystat fails at this, it gives the list's mask to the group.
        shutil.copystat(source, target)
        os.utime(target)
        os.chown(target, wanted.owner, -1)
    return _permissions_of(target) == wanted


def _permissions_of(path: Path) -> _Permissions:
    status = path.stat()
    acls: dict[str, bytes] = {}
    if sys.platform == "linux":
        with suppress(OSError):  # Not every file system has extended attributes.
            acls = {name: os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("system.")}
    return _Permissions(status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode), acls)


def _may_be_wider(path: Path, other: Path) -> bool:
    """Check whether a file is shared, and not in the same way as another."""
    one, wanted = _permissions_of(path), _permissions_of(other)
    return bool(one.mode & 0o077) and one._replace(owner=wanted.owner) != wanted


def _overwrite(fd: int, data: bytes, earlier: bytes) -> None:
    """Write over a file's content. If that fails, put the *earlier* content back, which still has its disk space."""
    try:
        write_at(fd, data, 0)
    except OSError:
        os.ftruncate(fd, len(earlier))
        write_at(fd, earlier, 0)
        raise
    os.ftruncate(fd, len(data))
