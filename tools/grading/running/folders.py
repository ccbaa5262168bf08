"""Copies and removes folders with whatever students and their programs have put into them.

Folders may be nested to any depth. `shutil.copytree` and `mkdir(parents=True)` are recursive, and `shutil.rmtree` keeps
a file open for each level, so use the functions here instead.
"""

import errno
import os
import shutil
import stat
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path

_SMALL_FOLDER = 100
"""How many entries a folder may have, at any depth, for `mirror` to rebuild it."""

_MAX_MIRRORED = 1_000
"""Each entry costs one `lstat` per run."""

_MAX_NESTED_BYTES = 200
"""How much longer than a folder's own path a path inside it may be, for `rmtree` to stay within its limits."""

_PATH_MAX = os.pathconf("/", "PC_PATH_MAX")
"""The system refuses a path of this many bytes."""

_GUARDED = ("Desktop", "Documents", "Downloads", "Library", "Movies", "Music", "Pictures")
"""macOS asks the user before it lets a program list these."""


class LeftoverError(OSError):
    """A path is needed again, but what a program has left there can't be removed."""


def copy(source: Path, target: Path, exclude: Path | None = None, link_environments: bool = False) -> None:
    """Copy a folder's contents, keeping symbolic links and skipping sockets, FIFOs and devices. Raises OSError.

    With *link_environments*, Python's virtual environments become links to the originals.
    """
    remaining = [(source, target)]
    while remaining:
        source, target = remaining.pop()
        create(target)
        for path in source.iterdir():
            mode = path.lstat().st_mode  # `is_file` would hide a PermissionError
            if stat.S_ISLNK(mode) or stat.S_ISREG(mode):
                copy_entry(path, target / path.name)
            elif link_environments and is_only_environment(path):
                (target / path.name).symlink_to(path)
            elif stat.S_ISDIR(mode) and path != exclude:
                remaining.append((path, target / path.name))


def copy_entry(source: Path, target: Path) -> None:
    """Copy a regular file, or a symbolic link as a link, whatever it points to. Raises OSError."""
    if source.is_symlink():  # `copy2` looks at the link's target, and refuses a FIFO.
        os.symlink(os.readlink(source), target)
        shutil.copystat(source, target, follow_symlinks=False)
    else:
        shutil.copy2(source, target)


def create(folder: Path) -> None:
    """Create a folder and its parents, as far as they are missing. Raises OSError."""
    missing = [folder]
    while missing:
        try:
            missing[-1].mkdir(exist_ok=True)
            missing.pop()
        except FileNotFoundError:
            if os.path.lexists(missing[-1].parent):
                raise
            missing.append(missing[-1].parent)


def head(file: Path, size: int) -> bytes:
    """Return the first *size* bytes of a file. Raises OSError."""
    with file.open("rb") as opened:
        return opened.read(size)


def is_only_environment(folder: Path) -> bool:
    """Check whether a folder is a virtual environment without a program in it, as `python -m venv .` would have."""
    return os.path.exists(folder / "pyvenv.cfg") and not any(folder.glob("*.py"))


def anchor_links(copy: Path, source: Path) -> None:
    """Make the links in a copy of *source* lead to the same files as before, or to their copies. Raises OSError."""
    for path, status in walk(copy):
        if stat.S_ISLNK(status.st_mode) and (original := source / Path(path).relative_to(copy)).is_symlink():
            target = Path(os.path.normpath(original.parent / original.readlink()))
            real = Path(os.path.realpath(original))
            inside = next((found for found in (target, real) if found.is_relative_to(source)), None)
            if inside or not original.readlink().is_absolute():  # An absolute link to the outside is right as it is.
                os.unlink(path)
                os.symlink(os.path.relpath(inside, original.parent) if inside else real, path)


def mirror(source: Path, target: Path) -> None:
    """Give *target* a link to each entry of *source* that it lacks, except .git: git would take it for a work tree.

    Small folders are rebuilt instead, newest first, with a link to each file. A program can then remove or empty such a
    folder, as it may do with its old state, and the real one stays intact.
    """
    entries = {}
    with suppress(OSError):  # It is missing or unreadable.
        for name in {*os.listdir(source)} - {*os.listdir(target), ".git"}:
            with suppress(OSError):
                entries[source / name] = os.lstat(source / name)
    budget = _MAX_MIRRORED
    for entry in sorted(entries, key=lambda entry: -entries[entry].st_mtime):
        is_guarded = sys.platform == "darwin" and entry.name in _GUARDED
        can_rebuild = budget > 0 and entries[entry].st_uid == os.geteuid() and not is_guarded
        tree = [*islice(walk(entry), _SMALL_FOLDER + 1)] if can_rebuild and not os.path.ismount(entry) else []
        is_deep = any(len(os.fsencode(path)) > _PATH_MAX // 2 for path, _ in tree)  # Its copy has longer paths.
        if is_deep or not 0 < len(tree) <= _SMALL_FOLDER:
            (target / entry.name).symlink_to(entry)
            continue
        budget -= len(tree) - 1
        for path, status in tree:
            if stat.S_ISDIR(status.st_mode):
                (target / Path(path).relative_to(source)).mkdir(stat.S_IMODE(status.st_mode) | stat.S_IRWXU)
            else:
                (target / Path(path).relative_to(source)).symlink_to(path)


def is_large(folder: Path) -> bool:
    """Check whether copying a folder or a file may take more than a few seconds."""
    sizes = [status.st_size for _, status in islice(walk(folder), 5_000)]
    return len(sizes) == 5_000 or sum(sizes) > 500 << 20


def has_too_long_path(folder: Path, spare: int) -> bool:
    """Check whether a folder has a path that the system refuses, or would refuse with *spare* more bytes."""
    for path, status in walk(folder):
        with suppress(OSError):  # It is inaccessible.
            names = os.listdir(path) if stat.S_ISDIR(status.st_mode) else ()
            if any(len(os.fsencode(f"{path}/{name}")) + spare >= _PATH_MAX for name in names):
                return True
    return False


def walk(folder: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the path and `lstat` of a folder and of all that is accessible in it, parents first."""
    remaining = [str(folder)]
    while remaining:
        path = remaining.pop()
        try:
            status = os.lstat(path)
            yield path, status
            if stat.S_ISDIR(status.st_mode):
                remaining += [f"{path}/{name}" for name in os.listdir(path)]
        except OSError:
            continue


def change_owner(folder: Path, uid: int, gid: int) -> None:
    """Give a folder and its contents to a user. Raises OSError."""
    for path, _ in walk(folder):
        os.chown(path, uid, gid, follow_symlinks=False)


@contextmanager
def new_folder(parent: Path) -> Iterator[Path]:
    """Create a folder for the body to fill, and free its space again if that fails. Raises OSError."""
    folder = Path(tempfile.mkdtemp(dir=parent))
    try:
        yield folder
    except Exception:
        remove(folder)
        raise


def remove(folder: Path) -> None:
    """Remove a folder or a file as far as possible, even if parts of it are inaccessible. Never follows a link."""
    with suppress(OSError):  # It is a folder.
        folder.unlink()
        return
    _flatten(folder)
    shutil.rmtree(folder, ignore_errors=True)


def vacate(path: Path) -> None:
    """Remove whatever is at a path. Raises LeftoverError."""
    remove(path)
    if os.path.lexists(path):
        raise LeftoverError(errno.EBUSY, os.strerror(errno.EBUSY), str(path))


def _flatten(folder: Path) -> None:
    """Make all subfolders accessible, and move those with long paths to the top."""
    remaining, limit = [str(folder)], len(bytes(folder)) + _MAX_NESTED_BYTES
    while remaining:
        path = remaining.pop()
        with suppress(OSError):  # It belongs to another user.
            if stat.S_ISDIR(os.lstat(path).st_mode):
                os.chmod(path, 0o700)
                if len(os.fsencode(path)) > limit:
                    nested, path = path, f"{folder}/{os.urandom(8).hex()}"
                    os.rename(nested, path)
                remaining += [f"{path}/{name}" for name in os.listdir(path)]


def visible_entries(folder: Path) -> list[Path]:
    """List a folder without hidden files, `__MACOSX` and `__pycache__`. Raises OSError."""
    return sorted(path for path in folder.iterdir() if not path.name.startswith((".", "__")))


def student_entries(folder: Path) -> list[Path]:
    """List a folder without its clutter. Raises OSError."""
    return sorted(path for path in folder.iterdir() if not is_clutter(path.name))


def is_clutter(name: str) -> bool:
    """Check whether a file was left by an operating system or a tool, rather than written by a student."""
    return name.startswith((".", "__")) or name.lower() in ("desktop.ini", "thumbs.db")
