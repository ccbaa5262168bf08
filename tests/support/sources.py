"""Copies of the source tree, for tests that need a second or a modified checkout."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from scripts.dev.driver import ROOT

FOLDERS = sorted(path.parent.name for path in ROOT.glob("*/__init__.py"))
"""The packages in the checkout, including a user's own, which changed code may import."""

HIDDEN_OR_COMPILED = shutil.ignore_patterns(".*", "__pycache__")
"""What to leave out of a copy of tests/. An editor's lock may be a dangling symlink, which can't be copied."""


def link(path: str, to: str) -> None:
    """Hard-link a file if possible, which is faster than a copy. Unlink it before changing it."""
    try:
        os.link(path, to)
    except OSError:  # another file system
        shutil.copy2(path, to)


def copy_sources(folder: Path) -> None:
    """Copy all modules and their data files into a folder.

    Compiled modules are copied too: compiling them again would take longer than most tests.
    """
    for source in filter(Path.is_file, ROOT.glob("*.py")):  # an editor's lock may be a dangling symlink
        shutil.copy2(source, folder)
    unfinished = shutil.ignore_patterns("*.pyc.*")  # another process is about to rename these
    for source in [*ROOT.glob("__pycache__"), *(ROOT / name for name in FOLDERS)]:
        shutil.copytree(source, folder / source.name, ignore=unfinished)


def copy_test_support(folder: Path) -> None:
    """Copy pytest's configuration and the tests' helpers, but no tests, into a folder."""
    shutil.copytree(ROOT / "tests/support", folder / "tests/support", ignore=shutil.ignore_patterns("*.pyc.*"))
    for name in ("pyproject.toml", "tests/conftest.py"):
        shutil.copy(ROOT / name, folder / name)


def refresh_checksums(folder: Path) -> None:
    """Make a copy count as unedited, whatever this checkout's user has changed (control/batches/guard.py)."""
    program = "from scripts.dev import checksums; checksums.FILE.write_text(checksums.listing())"
    subprocess.run([sys.executable, "-c", program], cwd=folder, check=True)


def edit(file: Path, old: str, new: str) -> None:
    """Replace the one occurrence of a text in a copied module."""
    text = file.read_text()
    assert text.count(old) == 1, f"{file.name} has {text.count(old)} times: {old}"
    file.write_text(text.replace(old, new))
