"""Copies of the checkout in which tests can run make."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from support.sources import HIDDEN_OR_COMPILED, copy_sources, link

SCRIPT = b"joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"

NAME = """a "checkout" of $HOME's 'own' $(it)"""

needs_venv = pytest.mark.skipif(
    not (ROOT / ".venv" / "ready").exists()
    or (ROOT / ".venv" / "ready").read_bytes() != (ROOT / "requirements.txt").read_bytes(),
    reason="needs .venv: make",
)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Copy the checkout to a path with spaces, quotes and dollar signs, sharing its .venv."""
    copy = tmp_path / NAME
    copy.mkdir()
    copy_sources(copy)
    for source in (ROOT / "Makefile", *ROOT.glob("requirements*.txt")):
        shutil.copy2(source, copy)
    shutil.copytree(ROOT / "examples", copy / "examples")
    shutil.copytree(ROOT / "tests", copy / "tests", copy_function=link, ignore=HIDDEN_OR_COMPILED)
    (copy / ".venv").symlink_to(ROOT / ".venv")
    return copy


def make(folder: Path, *arguments: str, stdin: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    """Run make as a user would, not as a part of the make that runs the tests."""
    known = {name: value for name, value in os.environ.items() if "MAKE" not in name and name not in LOCAL}
    return subprocess.run(
        ["make", "-C", str(folder), *arguments],
        input=stdin,
        env={**known, **variables},
        capture_output=True,
        text=True,
        check=False,
        timeout=2 * LIMIT_SECONDS,
    )


LOCAL = ("python", "script", "lesson", "words", "title")
"""Variables that our Makefile exports."""


def errors(done: subprocess.CompletedProcess[str]) -> list[str]:
    """Return the lines on stderr, without make's own messages."""
    return [line for line in done.stderr.splitlines() if not line.startswith("make: ")]


def bare_python() -> str:
    """Return the base interpreter of this virtual environment, which has no packages."""
    return str(Path(sys.base_prefix) / "bin" / f"python{sys.version_info[0]}.{sys.version_info[1]}")
