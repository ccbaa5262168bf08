"""Removing the folder of a run."""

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
    other, inner = Path(top, "other"), Path(top, "run", "outer", "inner")
    other.mkdir()
    other.chmod(0o755)
    inner.mkdir(parents=True)
    (inner / "link").symlink_to(other)
    for folder in (inner, *inner.parents[:2]):
        folder.chmod({mode})
    remove(Path(top, "run"))
    print(os.listdir(top), oct(other.stat().st_mode & 0o777))
"""


@pytest.mark.parametrize("mode", [0o000, 0o300, 0o400, 0o500], ids=oct)
def test_remove_locked_folders(mode):
    program = LOCKED_FOLDERS.format(mode=mode)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, cwd=ROOT)
    assert (done.stdout, done.stderr) == ("['other'] 0o755\n", "")
