"""The short names of the example scripts."""

import os
from pathlib import Path

import pytest

from control.language.examples import EXAMPLES, script_path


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


def test_no_other_file_stands_in_for_a_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    ring = tmp_path / "ring"
    ring.with_suffix(".txt").touch()
    outside = ("../requirements", "../tests/commands/example.txt", "examples/exercises/../../requirements.txt")
    for name in ("ring", str(ring), f"{ring}/", f"examples/{ring}", os.path.relpath(ring, EXAMPLES), *outside):
        assert script_path(name) == name


def test_only_a_bare_name_means_an_example(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("tour.txt", "./tour", "examples/tour", "examples/tour.txt", "exercises/5-chain", f"{tmp_path}/tour"):
        assert script_path(name) == name
