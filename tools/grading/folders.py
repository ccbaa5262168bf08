"""Copies and removes folders with whatever students and their programs have put into them."""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


def copy(source: Path, target: Path, exclude: Path | None = None) -> None:
    """Copy a folder's contents, keeping symbolic links and skipping sockets, FIFOs and devices. Raises OSError."""
    target.mkdir(parents=True, exist_ok=True)
    for path in source.iterdir():
        if path.is_symlink() or path.is_file():
            shutil.copy2(path, target / path.name, follow_symlinks=False)
        elif path.is_dir() and path != exclude:
            copy(path, target / path.name, exclude)


def anchor_links(copy: Path, source: Path) -> None:
    """Make the relative links that lead out of a copy of *source* point to their original targets. Raises OSError."""
    for path, status in walk(copy):
        if stat.S_ISLNK(status.st_mode):
            target = os.path.join(os.path.relpath(os.path.dirname(path), copy), os.readlink(path))
            if Path(os.path.normpath(target)).parts[:1] == ("..",):
                os.unlink(path)
                os.symlink(os.path.realpath(source / target), path)


def link_entries(source: Path, target: Path) -> None:
    """Give *target* a link to each entry of *source* that it lacks, except .git: git would take it for a work tree."""
    with suppress(OSError):  # It is missing or unreadable.
        for name in {*os.listdir(source)} - {*os.listdir(target), ".git"}:
            os.symlink(os.path.join(source, name), os.path.join(target, name))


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
