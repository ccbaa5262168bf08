"""Calling scripts/grade.py and scripts/autograder.py, with small tests and submissions.

May live here: what several files of tests about grading need. May not: any test.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tools.dev.driver import LIMIT_SECONDS, ROOT

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\n"
RIGHT = 'print("a:b")\n'
"""A program in Python that is right for that script."""
SHELL = "#!/bin/sh\necho a:b\n"


def grade(tests: Path, *options: str | Path, script: str = "grade.py") -> subprocess.CompletedProcess[str]:
    """Call it; temporary files are beside the folder of tests."""
    return subprocess.run(
        [sys.executable, str(ROOT / "scripts" / script), str(tests), *map(str, options)],
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        check=False,
        env={**os.environ, "TMPDIR": str(tests.parent)},
    )


def marks(tests: Path, *options: str | Path) -> dict[str, Any]:
    """What the JSON says of each submission, by name."""
    done = grade(tests, *options, "--json", "-")
    return {one["name"]: one for one in json.loads(done.stdout)["submissions"]}


def hand_in(folder: Path, files: Mapping[str, str | bytes], executable: bool = True) -> Path:
    """Write files into a folder, which is returned."""
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        path.chmod(0o755 if executable else 0o644)
    return folder
