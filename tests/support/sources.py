"""Copies of the source tree, for tests that need a second or a modified checkout."""

from __future__ import annotations

import shutil
from pathlib import Path

from tools.dev.driver import ROOT

FOLDERS = sorted(path.parent.name for path in ROOT.glob("*/__init__.py"))
"""The packages of the product."""


def copy_sources(folder: Path) -> None:
    """Copy all modules and their data files into a folder."""
    for source in ROOT.glob("*.py"):
        shutil.copy2(source, folder)
    for name in FOLDERS:
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
