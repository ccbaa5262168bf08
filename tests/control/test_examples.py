"""The short names of the example scripts."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from control.examples import EXAMPLES, script_path


def test_every_path_but_a_folder_hides_an_example(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for folder in ("tour", "mine"):
        os.mkdir(folder)
    os.symlink("mine", "first-steps")
    for name in ("tour", "first-steps"):
        assert script_path(name) == os.path.join(EXAMPLES, f"{name}.txt")
    Path("1-partition").touch()
    os.mkfifo("2-sessions")
    os.symlink("nowhere", "5-chain")
    for name in ("1-partition", "2-sessions", "5-chain", "mine"):
        assert script_path(name) == name
