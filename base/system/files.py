"""File system primitives for persisted data: safe opening, fsync, free space and locks."""

import errno
import fcntl
import math
import os
import shutil
import stat
import time
from contextlib import suppress
from pathlib import Path

LOCK_RETRY_SECONDS = 0.01

IN_USE_REMEDY = "end the other run (it may be suspended), and don't delete the lock"
"""What an error advises if a `Lock` is taken. A lock ends with its process, so it is never stale."""

_NO_FULL_SYNC = (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL)
"""How F_FULLFSYNC fails on volumes that support only fsync: network file systems, FUSE and some external disks."""


def write_at(fd: int, data: bytes, offset: int) -> None:
    """Write all of *data* at *offset*. Raises OSError."""
    done = 0
    with memoryview(data) as view:
        while done < len(data):
            done += os.pwrite(fd, view[done:], offset + done)


def remove(path: Path) -> None:
    """Delete a file if possible. Recovery ignores the leftovers of a failed deletion."""
    with suppress(OSError):
        path.unlink()


def open_file(path: Path, flags: int) -> int:
    """Open a store's file and return its descriptor. Raises OSError, also for a pipe or another user's symlink.

    Such a link could trick this user into reading or overwriting their own files elsewhere.
    """
    flags |= os.O_NONBLOCK | os.O_CLOEXEC  # opening a pipe would block otherwise
    try:
        fd = os.open(path, flags | os.O_NOFOLLOW, 0o600)
    except OSError as error:
        if error.errno != errno.ELOOP:
            raise
        fd = os.open(link_target(path), flags, 0o600)
    if stat.S_ISFIFO(os.fstat(fd).st_mode):
        os.close(fd)
        raise OSError(errno.EINVAL, "a pipe, not a file", str(path))
    return fd


def link_target(link: Path) -> Path:
    """Return the target of a symlink that belongs to this user or root. Raises OSError for anything else.

    The link is examined before and after it is read, because someone could replace it in between.
    """
    before = link.lstat()
    target = link.parent / link.readlink()
    after = link.lstat()
    if before.st_uid not in (0, os.geteuid()):
        raise PermissionError(errno.EPERM, "a symbolic link owned by another user", str(link))
    if (before.st_ino, before.st_ctime_ns) != (after.st_ino, after.st_ctime_ns):
        raise PermissionError(errno.EPERM, "the symbolic link changed while it was read", str(link))
    return target


def sync(fd: int) -> None:
    """Flush a file or directory to stable storage. Raises OSError.

    On macOS, fsync stops at the drive's cache, and only F_FULLFSYNC flushes that.
    """
    full_sync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_sync is not None:
        try:
            fcntl.fcntl(fd, full_sync)
            return
        except OSError as error:
            if error.errno not in _NO_FULL_SYNC:
                raise
    os.fsync(fd)


def write_synced(path: Path, flags: int, content: bytes) -> None:
    """Open a file with `open_file`, write *content* at its start, and flush it to stable storage. Raises OSError."""
    fd = open_file(path, flags)
    try:
        write_at(fd, content, 0)
        sync(fd)
    finally:
        os.close(fd)


def sync_path(path: Path) -> None:
    """Flush the file or directory at *path* to stable storage. Raises OSError."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        sync(fd)
    finally:
        os.close(fd)


def sync_folder(folder: Path) -> None:
    """Flush a directory's entries, if permissions and the file system allow it. Raises OSError."""
    try:
        sync_path(folder)
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.EBADF, errno.EINVAL):
            raise


def has_free_space(folder: Path, size: int) -> bool:
    """Check whether the disk can take *size* more bytes. Assume so if the file system doesn't report its size."""
    try:
        usage = shutil.disk_usage(folder)
    except OSError:
        return True
    return usage.free >= size or not usage.total


def exists(path: Path) -> bool:
    """Check whether a path leads anywhere. Unlike `Path.exists`, raise PermissionError if that can't be told."""
    try:
        path.stat()
    except PermissionError:
        raise
    except OSError:
        return False
    return True


def make_folder(path: Path, sync: bool) -> None:
    """Create a directory and its parents; with *sync*, durably. Raises OSError."""
    missing = [folder for folder in (path, *path.parents) if not exists(folder)]
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    except FileExistsError as error:
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), str(path)) from error
    if sync:
        for folder in reversed(missing or [path]):
            sync_folder(folder.parent)


def trusted_owners(path: Path) -> tuple[int, ...]:
    """Return the users who may own *path*: root, this user, and the owner of its parent. Raises OSError."""
    return 0, os.geteuid(), path.parent.stat().st_uid


def check_owner(folder: Path) -> None:
    """Raise OSError unless a directory belongs to one of its `trusted_owners`.

    If it is a symlink, the link must belong to this user or root.
    """
    if folder.is_symlink():
        link_target(folder)
    if folder.stat().st_uid not in trusted_owners(folder):
        raise PermissionError(errno.EPERM, "a folder owned by another user", str(folder))


class Lock:
    """An exclusive lock on a file.

    It is a POSIX record lock. Unlike flock, forked children don't inherit it, so it never outlives its holder.
    """

    def __init__(self, path: Path) -> None:
        """Open or create the lock file. Raises OSError."""
        self._fd = open_file(path, os.O_RDWR | os.O_CREAT)

    def acquire(self, wait: float = 0.0) -> bool:
        """Take the lock, and return whether that succeeded within *wait* seconds. Raises OSError."""
        for _ in range(math.ceil(wait / LOCK_RETRY_SECONDS)):  # counted, so that a pause of the run uses up no time
            if self._try_acquire():
                return True
            time.sleep(LOCK_RETRY_SECONDS)
        return self._try_acquire()

    def _try_acquire(self) -> bool:
        try:
            fcntl.lockf(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError, PermissionError:
            return False
        return True

    def is_at(self, path: Path) -> bool:
        """Check whether *path* leads to this lock's file."""
        try:
            return os.path.samestat(os.fstat(self._fd), path.stat())
        except OSError:
            return False

    def read(self) -> bytes:
        """Return the short note that `write` has left in the file. Raises OSError."""
        return os.pread(self._fd, 100, 0)

    def write(self, note: bytes) -> None:
        """Try to overwrite the start of the file with a note.

        This uses the lock's own descriptor: closing a second one for the same file would release the lock.
        """
        with suppress(OSError):
            os.pwrite(self._fd, note, 0)

    def is_marked(self) -> bool:
        """Check whether any process has called `mark` on this file."""
        return os.fstat(self._fd).st_size > 0

    def mark(self) -> None:
        """Try to record that the directory holds data, so that the loss of all other files can be detected."""
        if not self.is_marked():
            self.write(b"in use\n")

    def release(self) -> None:
        """Release the lock, unless that has been done."""
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)


class FolderLock(Lock):
    """A `Lock` that also holds an flock on the file's folder, so that deleting the file lets nobody else in.

    The record lock is still needed: other machines see only that one.

    The holder must not fork without exec, because the child would share the flock and could outlive it.
    """

    def __init__(self, path: Path) -> None:
        """Open or create the lock file, and open its folder. Raises OSError."""
        super().__init__(path)
        try:
            self._folder_fd = os.open(path.parent, os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            super().release()
            raise

    def _try_acquire(self) -> bool:
        try:
            fcntl.flock(self._folder_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        except OSError:
            pass  # not every file system can lock a folder
        return super()._try_acquire()

    def release(self) -> None:
        """Release both locks."""
        os.close(self._folder_fd)
        super().release()
