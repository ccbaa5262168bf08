"""Run pytest in a small copy of the suite."""

import os
import sys
from importlib.util import find_spec
from pathlib import Path

from scripts.dev.driver import LIMIT_SECONDS
from support import forking

LIBRARIES = [name for name in ("pytest", "hypothesis", "rpyc") if find_spec(name)]
"""Importing them would take most of a short run. The project's own modules must come from the copy."""


def run_pytest(project: Path, *arguments: str, **variables: str) -> tuple[int, str]:
    """Return the exit status, and stdout followed by stderr."""
    command = [sys.executable, "-m", "pytest", "-W", "ignore::pytest.PytestAssertRewriteWarning", *arguments]
    options = {"cwd": project, "env": os.environ | variables, "capture_output": True, "text": True}
    done = forking.run(command, preload=LIBRARIES, timeout=LIMIT_SECONDS, **options)
    return done.returncode, done.stdout + done.stderr
