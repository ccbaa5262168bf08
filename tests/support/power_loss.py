"""A model of what a disk may hold after a power loss at any moment.

`with PowerLossDisk(root) as disk:` records the calls that change files under *root*, and executes all of them except
fsync. `disk.cuts()` then replays them one by one, and at each step `image` writes a possible outcome of a power loss to
a new folder. The model assumes only what POSIX guarantees:

- Data is durable once its file has been synced. Before that, any prefix of the writes may be on the disk, ending in the
  middle of one, and the file may already have its new size, padded with zeros.
- Creating, renaming or deleting a name is durable once its directory has been synced. Before that, each such change may
  or may not be on the disk. Syncing a file says nothing about its name.
- After a failed sync, the data may be lost even though a later sync succeeds.

`disk.failing` injects sync failures. Only calls through `os` are recorded: pathlib's are, the built-in open's aren't.
"""

import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

WATCHED = ("open", "close", "pwrite", "ftruncate", "truncate", "fsync", "mkdir", "rename", "unlink")


class _File:
    """Durable content, and pending changes: (offset, data), or (size, None) for a truncation."""

    def __init__(self, content: bytes = b"") -> None:
        self.durable = content
        self.pending: list[tuple[int, bytes | None]] = []

    def sync(self) -> None:
        content = bytearray(self.durable)
        for change in self.pending:
            _apply(content, *change)
        self.durable, self.pending = bytes(content), []

    def lose(self, rng: Random) -> None:
        """Model a failed sync, which drops some pending writes for good."""
        self.pending = [change for change in self.pending if change[1] is None or rng.random() < 0.3]

    def survivor(self, rng: Random | None, zeros: bool) -> bytes:
        content = bytearray(self.durable)
        if rng is None or not self.pending:
            return bytes(content)
        whole = rng.randrange(len(self.pending) + 1)
        for change in self.pending[:whole]:
            _apply(content, *change)
        for offset, data in self.pending[whole : whole + 1]:
            if data is not None:
                length = max(len(content), offset + len(data))
                _apply(content, offset, data[: rng.randrange(len(data))])
                if zeros:
                    content.extend(bytes(length - len(content)))
        return bytes(content)


class _Folder:
    """Durable directory entries, and pending changes, each of which is atomic."""

    def __init__(self) -> None:
        self.durable: dict[str, _File | _Folder] = {}
        self.pending: list[dict[str, _File | _Folder | None]] = []

    def sync(self) -> None:
        self.durable, self.pending = self.survivors(None, everything=True), []

    def survivors(self, rng: Random | None, everything: bool = False) -> dict[str, _File | _Folder]:
        names: dict[str, Any] = dict(self.durable)
        for change in self.pending:
            if everything or (rng is not None and rng.random() < 0.5):
                names.update(change)
        return {name: node for name, node in names.items() if node is not None}


def _apply(content: bytearray, offset: int, data: bytes | None) -> None:
    content.extend(bytes(max(0, offset - len(content))))
    if data is None:
        del content[offset:]
    else:
        content[offset : offset + len(data)] = data


class PowerLossDisk:
    """Records the changes to a folder, whose initial content is durable."""

    def __init__(self, root: Path) -> None:
        self.events: list[Callable[[], None]] = []
        """The recorded changes. An index into this list serves as a point in time."""
        self.failing: Callable[[], bool] = lambda: False
        """Decides at each sync of a file whether it fails."""
        self._root = root
        self._top = _Folder()
        self._now: dict[Path, _File | _Folder] = {}
        self._open: dict[int, _File | _Folder] = {}
        self._real: dict[str, Any] = {}
        self._read(root, self._top)

    def _read(self, path: Path, folder: _Folder) -> None:
        self._now[path] = folder
        for entry in path.iterdir():
            if entry.is_dir():
                child = folder.durable[entry.name] = _Folder()
                self._read(entry, child)
            else:
                self._now[entry] = folder.durable[entry.name] = _File(entry.read_bytes())

    # -- watching ------------------------------------------------------------------------------------------

    def __enter__(self) -> PowerLossDisk:
        self._real = {name: getattr(os, name) for name in WATCHED}
        for name in WATCHED:
            setattr(os, name, getattr(self, f"_{name}_call"))
        return self

    def __exit__(self, *_: object) -> None:
        for name, real in self._real.items():
            setattr(os, name, real)

    def _names(self, folder: Path, change: dict[str, _File | _Folder | None]) -> None:
        node = self._now[folder]
        assert isinstance(node, _Folder)
        self.events.append(lambda: node.pending.append(change))

    def _changed(self, node: _File | _Folder | None, offset: int, data: bytes | None) -> None:
        if isinstance(node, _File):
            self.events.append(lambda: node.pending.append((offset, data)))

    def _created(self, path: Path, node: _File | _Folder) -> None:
        self._now[path] = node
        self._names(path.parent, {path.name: node})

    def _open_call(self, path: Any, flags: int, *mode: int, **options: Any) -> int:
        existed = os.path.lexists(path)
        fd: int = self._real["open"](path, flags, *mode, **options)
        path = Path(path)
        if self._root in (path, *path.parents):
            if not existed:
                self._created(path, _File())
            elif flags & os.O_TRUNC:
                self._changed(self._now[path], 0, None)
            self._open[fd] = self._now[path]
        return fd

    def _close_call(self, fd: int) -> None:
        self._open.pop(fd, None)
        self._real["close"](fd)

    def _pwrite_call(self, fd: int, data: Any, offset: int) -> int:
        done: int = self._real["pwrite"](fd, data, offset)
        self._changed(self._open.get(fd), offset, bytes(data[:done]))
        return done

    def _ftruncate_call(self, fd: int, size: int) -> None:
        self._real["ftruncate"](fd, size)
        self._changed(self._open.get(fd), size, None)

    def _truncate_call(self, path: Any, size: int) -> None:
        self._real["truncate"](path, size)
        self._changed(self._now.get(Path(path)), size, None)

    def _fsync_call(self, fd: int) -> None:
        node = self._open.get(fd)
        if isinstance(node, _File) and self.failing():
            seed = len(self.events)
            self.events.append(lambda: node.lose(Random(seed)))
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        if node is not None:  # a real fsync would only cost time
            self.events.append(node.sync)

    def _mkdir_call(self, path: Any, *mode: int, **options: Any) -> None:
        self._real["mkdir"](path, *mode, **options)
        if self._root in Path(path).parents:
            self._created(Path(path), _Folder())

    def _rename_call(self, old: Any, new: Any, **options: Any) -> None:
        self._real["rename"](old, new, **options)
        old, new = Path(old), Path(new)
        if old in self._now:
            assert old.parent == new.parent, "not needed so far"
            node = self._now[new] = self._now.pop(old)
            self._names(old.parent, {old.name: None, new.name: node})

    def _unlink_call(self, path: Any, **options: Any) -> None:
        self._real["unlink"](path, **options)
        if self._now.pop(Path(path), None) is not None:
            self._names(Path(path).parent, {Path(path).name: None})

    # -- cutting -------------------------------------------------------------------------------------------

    def cuts(self) -> Iterator[int]:
        """Replay `events` once, yielding the time before the first and after each."""
        yield 0
        for time, event in enumerate(self.events, 1):
            event()
            yield time

    def image(self, folder: Path, rng: Random | None = None, zeros: bool = False) -> None:
        """Write the state after a power loss now: the durable data, and with *rng* a random part of the rest.

        With *zeros*, files may be padded with zeros.
        """
        self._write(self._top, folder, rng, zeros)

    def final_image(self, folder: Path) -> Path:
        """Replay all events, write only the durable data to *folder*, and return that."""
        for _ in self.cuts():
            pass
        self.image(folder)
        return folder

    def _write(self, node: _Folder, path: Path, rng: Random | None, zeros: bool) -> None:
        path.mkdir(parents=True)
        for name, child in node.survivors(rng).items():
            if isinstance(child, _Folder):
                self._write(child, path / name, rng, zeros)
            else:
                (path / name).write_bytes(child.survivor(rng, zeros))
