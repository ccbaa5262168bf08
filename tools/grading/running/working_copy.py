"""A worker's copy of a submission, which is repaired between runs instead of being copied again.

Every change to a file updates its ctime, which a program can't set. A file that no run touches therefore costs one
`lstat` per run, however large it is.
"""

import os
import stat
from collections.abc import Iterator
from pathlib import Path

from tools.grading.running import folders

_Stamp = tuple[int, ...]
"""The mode of an entry, followed by whatever else reveals a change to it."""


class WorkingCopy:
    """A folder that can be made equal to another."""

    def __init__(self, path: Path, owner: tuple[int, int] | None = None) -> None:
        """Keep the copy at *path*. *owner* is the user and group that get its files."""
        self.path = path
        self._owner = owner
        self._source: Path | None = None
        self._stamps: dict[str, _Stamp] = {}  # by path, parents first

    def reset(self, source: Path | None) -> None:
        """Make this a copy of *source*, which must not change between calls, or an empty folder. Raises OSError."""
        stamps, self._stamps = self._stamps, {}  # After an error, the next call starts afresh.
        if source and source == self._source and stamps:
            self._repair(source, stamps)
            self._stamps = stamps
            return
        folders.vacate(self.path)
        self.path.mkdir(mode=0o700)
        if source:
            folders.copy(source, self.path)
        if self._owner:
            folders.change_owner(self.path, *self._owner)
        self._source, self._stamps = source, dict(self._walk())

    def discard(self) -> None:
        """Remove the copy."""
        self._stamps = {}
        folders.remove(self.path)

    def links(self) -> list[str]:
        """List the symbolic links in the copy."""
        return [path for path, (mode, *_) in self._stamps.items() if stat.S_ISLNK(mode)]

    def _repair(self, source: Path, stamps: dict[str, _Stamp]) -> None:
        """Remove what is new or changed, copy what is then missing, and update *stamps*."""
        intact = set()
        for path, stamp in self._walk():
            if stamp == stamps.get(path):
                intact.add(path)
            else:
                folders.vacate(Path(path))
        for path in [path for path in stamps if path not in intact]:
            mode = stamps[path][0]
            if stat.S_ISDIR(mode):
                os.mkdir(path, stat.S_IMODE(mode))
            else:
                folders.copy_entry(source / os.path.relpath(path, self.path), Path(path))
            if self._owner:
                os.chown(path, *self._owner, follow_symlinks=False)
            stamps[path] = _stamp(os.lstat(path))

    def _walk(self) -> Iterator[tuple[str, _Stamp]]:
        for path, status in folders.walk(self.path):
            yield path, _stamp(status)


def _stamp(status: os.stat_result) -> _Stamp:
    if stat.S_ISDIR(status.st_mode):  # Its entries are checked one by one.
        return (status.st_mode,)
    return status.st_mode, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
