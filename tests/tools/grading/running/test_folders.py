"""Folders with very long paths or without permissions."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tools.dev.driver import ROOT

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
