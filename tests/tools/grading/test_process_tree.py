"""Finding the descendants of a process."""

from __future__ import annotations

import subprocess
import sys

from tools.grading.process_tree import descendants


def test_descendants_with_and_without_scan() -> None:
    script = "import os\nfor _ in range(3): os.fork()\nos.write(1, b'1\\n')\nos.read(0, 1)"
    with subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert [process.stdout.readline() for _ in range(8)] == [b"1\n"] * 8
        pids = sorted(descendants(process.pid))
        assert len(pids) == 7
        assert sorted(descendants(process.pid, scan=True)) == pids
