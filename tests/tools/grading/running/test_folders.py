"""Folders with very long paths or without permissions."""

import os
import subprocess
import sys
from contextlib import chdir

import pytest

from scripts.dev.driver import ROOT
from tools.grading.running import folders

LOCKED_FOLDERS = """\
import os, tempfile
from pathlib import Path
from tools.grading.running.folders import remove

if os.geteuid() == 0:  # Permissions don't apply to root.
    os.setuid(65534)
with tempfile.TemporaryDirectory(dir="/tmp") as top:
    other = Path(top, "other")
    other.mkdir()
    other.chmod(0o755)
    (other / "file").touch()
    os.chdir(top)
    for name in ["run", *["d" * {length}] * {depth}]:
        os.mkdir(name)
        os.symlink(other, f"{{name}}/link")
        parent = os.open(".", os.O_RDONLY)
        os.chdir(name)
        if name != "run":
            os.chmod(parent, {mode})
        os.close(parent)
    os.chdir("/")
    remove(Path(top, "run"))
    print(os.listdir(top), os.listdir(other), oct(other.stat().st_mode & 0o777))
"""


@pytest.mark.parametrize("mode", [0o000, 0o300, 0o400, 0o500], ids=oct)
@pytest.mark.parametrize(("length", "depth"), [(1, 1200), (255, 20)], ids=["deep", "long"])
def test_remove_locked_folders(mode, length, depth):
    program = LOCKED_FOLDERS.format(mode=mode, length=length, depth=depth)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, cwd=ROOT)
    assert (done.stdout, done.stderr) == ("['other'] ['file'] 0o755\n", "")


def nest(folder, length):
    """Create a file whose path has exactly this many bytes."""
    while len(bytes(folder)) < length - 250:
        folder /= "d" * 200
    folder.mkdir(parents=True)
    with chdir(folder):
        open("f" * (length - len(bytes(folder)) - 1), "x").close()


@pytest.mark.parametrize(("excess", "spare", "expected"), [(0, 0, False), (1, 0, True), (0, 1, True), (-1, 1, False)])
def test_too_long_a_path_is_found(excess, spare, expected, tmp_path):
    nest(tmp_path, os.pathconf(tmp_path, "PC_PATH_MAX") - 1 + excess)  # The limit includes a NUL byte.
    assert folders.has_too_long_path(tmp_path, spare) == expected
    folders.remove(tmp_path)


def test_mirror_links_a_folder_that_is_too_deep_to_rebuild(tmp_path):
    source, target = tmp_path / "source", tmp_path / "a longer name"
    nest(source / "deep", os.pathconf(tmp_path, "PC_PATH_MAX") - 1)
    target.mkdir()
    folders.mirror(source, target)
    assert (target / "deep").readlink() == source / "deep"
