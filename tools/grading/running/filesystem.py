"""Builds the private file system of a run, from the rules of a `View` (view.py).

Theory of operation
-------------------
The new root is assembled in a tmpfs that disappears with the run's mount namespace. Each visible folder becomes
the lower layer of an overlay mount whose upper layer is in that tmpfs.

In a user namespace, the kernel refuses a lower layer that has mount points below it, so one overlay of `/` won't do.
Such a folder is rebuilt entry by entry instead: subfolders are mirrored in turn, and files are mounted read-only.

If an overlay is refused for another reason (before Linux 5.11, or on some file systems), the real folder is mounted
read-only, and reported.

Writes reach the disk only in the paths that the view shares, and in the run's own folder, which the worker resets.
"""

import os
import re
import stat
from contextlib import suppress
from itertools import count
from pathlib import Path

from tools.grading.running.isolation import (
    MS_BIND,
    MS_MOVE,
    MS_NODEV,
    MS_NOEXEC,
    MS_NOSUID,
    MS_RDONLY,
    MS_REC,
    MS_REMOUNT,
    mount,
)
from tools.grading.running.view import Access, View

_KERNEL_FOLDERS = ("/proc", "/sys", "/dev")

_MAX_FILES = 1 << 18
"""Even an empty file in a tmpfs takes memory."""


def enter_private_root(view: View, size: int) -> list[str]:
    """Switch to a private file system that holds *size* bytes of writes.

    Return the writable folders that had to become read-only. The caller must have its own mount namespace
    (`isolation.enter`). Raises OSError.
    """
    root = _PrivateRoot(view.mount_point, size)
    for rule in view.rules:
        if rule.access is Access.HIDDEN:
            root.hide(rule.path)
        elif rule.access is Access.PRIVATE:
            root.mirror(rule.path)
        else:
            root.bind(rule.path, source=rule.source)
    root.bind(str(view.folder))
    for path, content in view.files.items():
        root.replace_file(path, content)
    root.switch()
    for alias in view.aliases:
        alias.parent.mkdir(parents=True, exist_ok=True)
        alias.symlink_to(view.folder)
    return sorted(root.read_only)


class _PrivateRoot:
    """A root folder under construction. Its methods take absolute paths of the machine's file system."""

    def __init__(self, mount_point: Path, size: int) -> None:
        self.read_only: set[str] = set()
        self._mounts = _mount_table()
        self._above_mounts = {"/"} | {str(parent) for path in self._mounts for parent in Path(path).parents}
        self._names = map(str, count())
        mount("tmpfs", mount_point, "tmpfs", MS_NOSUID | MS_NODEV, f"size={size},nr_inodes={_MAX_FILES}")
        os.chdir(mount_point)  # From here on, relative paths are in the tmpfs.
        self._root = self._new_folder()

    def mirror(self, path: str) -> None:
        """Show a path, but keep writes away from it. Sockets, FIFOs and inaccessible paths are left out."""
        try:
            mode = os.lstat(path).st_mode
        except OSError:
            return
        with suppress(FileNotFoundError, PermissionError):  # It was just removed, or the user can't reach it anyway.
            if stat.S_ISDIR(mode):
                self._mirror_folder(path, stat.S_IMODE(mode))
            elif stat.S_ISREG(mode):
                self.bind(path, read_only=True)
            elif stat.S_ISLNK(mode) and not os.path.lexists(self._root + path):
                os.makedirs(self._root + os.path.dirname(path), exist_ok=True)
                os.symlink(os.readlink(path), self._root + path)

    def hide(self, path: str) -> None:
        """Cover a folder or a file with an empty one."""
        if os.path.isdir(path):
            mount(self._new_folder(0o1777), self._mount_point(path), flags=MS_BIND)
            self.read_only = {folder for folder in self.read_only if not Path(folder).is_relative_to(path)}
        else:
            self.replace_file(path, b"")

    def replace_file(self, path: str, content: bytes) -> None:
        """Cover a file, if it exists, with one that has this content."""
        if os.path.isfile(self._root + path):
            file = Path(next(self._names))
            file.write_bytes(content)
            mount(file, self._root + path, flags=MS_BIND)

    def bind(self, path: str, read_only: bool = False, source: str = "") -> None:
        """Mount the real path, or *source* in its place, with all mounts below it."""
        target = self._mount_point(path)
        mount(source or path, target, flags=MS_BIND | MS_REC)
        if read_only:
            locked = os.statvfs(target).f_flag & (MS_NOSUID | MS_NODEV | MS_NOEXEC)  # A remount must repeat these.
            mount("none", target, flags=MS_REMOUNT | MS_BIND | MS_RDONLY | locked)

    def switch(self) -> None:
        """Make this the root folder of the process."""
        os.chdir(self._root)
        mount(".", "/", flags=MS_MOVE)
        os.chroot(".")

    def _mirror_folder(self, path: str, mode: int) -> None:
        if path in _KERNEL_FOLDERS:
            self.bind(path, read_only=path != "/proc")
        elif self._mounts.get(path) == "autofs":  # Listing it would mount every network share.
            self._protect(path)
        elif path not in self._above_mounts:
            try:
                self._overlay(path, mode)
            except OSError:
                self._protect(path)
        elif os.access(path, os.R_OK):
            mount(self._new_folder(mode), self._mount_point(path), flags=MS_BIND)
            for name in os.listdir(path):
                self.mirror(os.path.join(path, name))
        else:
            self._protect(path)

    def _overlay(self, path: str, mode: int) -> None:
        lower = re.sub(r"[\\,:]", r"\\\g<0>", path)
        layers = f"lowerdir={lower},upperdir={self._new_folder(mode)},workdir={self._new_folder()},userxattr"
        mount("overlay", self._mount_point(path), "overlay", options=layers)

    def _protect(self, path: str) -> None:
        """Mount the real folder read-only. That doesn't extend to the mounts below it, so mirror those."""
        self.bind(path, read_only=True)
        if os.access(path, os.W_OK):
            self.read_only.add(path)
        for child in {*self._mounts, *self._above_mounts} - {path}:
            if os.path.dirname(child) == path:
                self.mirror(child)

    def _mount_point(self, path: str) -> str:
        """Return the place of a path in the new root, creating it if necessary."""
        target = self._root + path
        if os.path.isdir(path):
            os.makedirs(target, exist_ok=True)
        elif not os.path.exists(target):
            os.makedirs(os.path.dirname(target), exist_ok=True)
            Path(target).touch()
        return target

    def _new_folder(self, mode: int = 0o700) -> str:
        name = next(self._names)
        os.mkdir(name)
        os.chmod(name, mode)
        return name


def _mount_table() -> dict[str, str]:
    """Map each mount point to the type of its file system."""
    table = {}
    for line in Path("/proc/self/mounts").read_bytes().splitlines():
        _, escaped, kind, *_ = line.split(b" ")
        path = re.sub(rb"\\([0-7]{3})", lambda octal: bytes([int(octal[1], 8)]), escaped)
        table[os.fsdecode(path)] = os.fsdecode(kind)
    return table
