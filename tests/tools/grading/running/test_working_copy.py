"""Repairing a worker's copy of a submission."""

import os
import subprocess
from pathlib import Path

import pytest
from support.grades import hand_in, link_to, special_files

from tools.grading.running.working_copy import WorkingCopy


def contents(folder: Path) -> dict[Path, object]:
    def content(path: Path) -> object:
        return os.readlink(path) if path.is_symlink() else path.is_dir() or path.read_bytes()

    return {path.relative_to(folder): (path.lstat().st_mode, content(path)) for path in folder.rglob("*")}


@pytest.fixture
def source(tmp_path: Path) -> Path:
    folder = hand_in(tmp_path / "source", {"data": "old", "a/b/c": "deep", "unused": ""})
    (folder / "link").symlink_to("data")
    os.utime(folder / "data", (0, 0))
    return folder


@pytest.mark.parametrize(
    "change",
    [
        "touch new a/b/new; mkdir -p x/y",
        "printf new > data",
        "rm data link; rm -r a",
        "rm -r a; ln -s ../source/a a",
        "rm data; mkdir data; mv a/b data",
        "ln -sf unused link",
        "chmod 0 data a/b a",
        'rm -r "$PWD"',
    ],
)
def test_changes_are_undone(source: Path, tmp_path: Path, change: str) -> None:
    copy, original = WorkingCopy(tmp_path / "copy"), contents(source)
    copy.reset(source)
    for _ in range(2):
        subprocess.run(change, shell=True, cwd=copy.path, check=True)
        copy.reset(source)
        assert contents(copy.path) == original == contents(source)


def test_links_are_copied_whatever_they_point_to(source: Path, tmp_path: Path) -> None:
    copy = WorkingCopy(tmp_path / "copy")
    link_to(special_files(tmp_path / "special"), source)
    for _ in ("copied", "repaired"):
        copy.reset(source)
        assert contents(copy.path) == contents(source)
        subprocess.run("rm *.py", shell=True, cwd=copy.path, check=True)


def test_unused_files_are_copied_once(source: Path, tmp_path: Path) -> None:
    copy = WorkingCopy(tmp_path / "copy")
    copy.reset(source)
    (source / "unused").unlink()  # Another copy would fail, or lack it.
    (copy.path / "data").write_text("new")
    copy.reset(source)
    assert (copy.path / "unused").exists()


def test_another_source_replaces_everything(source: Path, tmp_path: Path) -> None:
    copy, other = WorkingCopy(tmp_path / "copy"), hand_in(tmp_path / "other", {"data": "new"})
    copy.reset(source)
    copy.reset(other)
    assert contents(copy.path) == contents(other)
