"""Copies and removes folders with whatever students and their programs have put into them."""

from __future__ import annotations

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

_GUARDED = ("Desktop", "Documents", "Downloads", "Library", "Movies", "Music", "Pictures")
"""macOS asks the user before it lets a program list these."""


def copy(source: Path, target: Path, exclude: Path | None = None, link_environments: bool = False) -> None:
    """Copy a folder's contents, keeping symbolic links and skipping sockets, FIFOs and devices. Raises OSError.

    With *link_environments*, Python's virtual environments become links to the originals.
    """
    target.mkdir(parents=True, exist_ok=True)
    for path in source.iterdir():
        if path.is_symlink() or path.is_file():
            shutil.copy2(path, target / path.name, follow_symlinks=False)
        elif link_environments and is_only_environment(path):
            (target / path.name).symlink_to(path)
        elif path.is_dir() and path != exclude:
            copy(path, target / path.name, exclude, link_environments)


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
        if not 0 < len(tree) <= _SMALL_FOLDER:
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
    for parent, folders, files in os.walk(folder):
        for name in (".", *folders, *files):
            os.chown(os.path.join(parent, name), uid, gid, follow_symlinks=False)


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
    """Remove a folder or a file, even if a program has made parts of it inaccessible."""
    with suppress(OSError):  # It is a folder.
        folder.unlink()
        return
    shutil.rmtree(folder, ignore_errors=True)
    remaining = [folder]
    while remaining:
        path = remaining.pop()
        with suppress(OSError):  # It belongs to another user.
            if path.is_dir() and not path.is_symlink():
                path.chmod(0o700)
                remaining += path.iterdir()
    shutil.rmtree(folder, ignore_errors=True)


def visible_entries(folder: Path) -> list[Path]:
    """List a folder without hidden files, `__MACOSX` and `__pycache__`. Raises OSError."""
    return sorted(path for path in folder.iterdir() if not path.name.startswith((".", "__")))


def student_entries(folder: Path) -> list[Path]:
    """List a folder without its clutter. Raises OSError."""
    return sorted(path for path in folder.iterdir() if not is_clutter(path.name))


def is_clutter(name: str) -> bool:
    """Check whether a file was left by an operating system or a tool, rather than written by a student."""
    return name.startswith((".", "__")) or name.lower() in ("desktop.ini", "thumbs.db")
