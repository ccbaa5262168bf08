"""Run the examples in a program's --help."""

import os
import re
import subprocess
from pathlib import Path

from scripts.dev.driver import LIMIT_SECONDS


def assert_examples_work(command: list[str], folder: Path, path: Path | None = None, options: str = "") -> None:
    """Assert that every example succeeds in *folder*, the last with more *options*. *path* is prepended to PATH."""
    environment = {**os.environ, "PATH": f"{path}:{os.environ['PATH']}"} if path else dict(os.environ)

    def run(argv: list[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            argv, cwd=folder, env=environment, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False
        )

    shown = run([*command, "--help"])
    assert (shown.stderr, shown.returncode) == ("", 0)
    assert shown.stdout.startswith(f"usage: {command[0]} ")
    (lines,) = re.findall(r"^examples?:\n((?:  .*\n)+)", shown.stdout, re.MULTILINE)
    for line in f"{lines.rstrip()} {options}".splitlines():
        done = run(["sh", "-c", line.strip()])
        # Status 1 can be a regular result, such as a script with several possible outputs.
        assert "error" not in done.stderr and done.returncode in (0, 1), f"{line}: {done}"
