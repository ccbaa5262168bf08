"""`report`, `lesson` and `outcomes` refuse oversized input in one line, within a memory limit."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support import forking

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="ulimit -v works only on Linux")


def run_limited(folder: Path, tool: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    limit = ["sh", "-c", 'ulimit -v 1500000 && exec "$@" < input', "sh"]
    command = [*limit, sys.executable, str(ROOT / "scripts" / f"{tool}.py"), *arguments]
    return forking.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.long
@pytest.mark.parametrize("limit", ["128 MiB", "500,000 lines"])
@pytest.mark.parametrize(
    "command", ["outcomes input", "outcomes -", "lesson input", "lesson -", "report trace --script input"]
)
def test_oversized_script(command: str, limit: str, trace: Path, tmp_path: Path) -> None:
    (tmp_path / "trace").symlink_to(trace)
    (tmp_path / "input").write_bytes(b"x\n" * 500_001)
    if limit == "128 MiB":
        os.truncate(tmp_path / "input", 2 << 30)
    result = run_limited(tmp_path, *command.split())
    assert result.returncode == (1 if command.startswith("report") else 2)
    assert re.fullmatch(rf"error: (input|-): .* the limit of {limit}\n", result.stderr)


def test_deeply_nested_history(trace: Path, tmp_path: Path) -> None:
    (tmp_path / "input").write_bytes((trace / "history").read_bytes() + b"[" * 5000 + b"\n")
    result = run_limited(tmp_path, "report", str(trace), "--history", "input")
    assert (result.returncode, result.stderr) == (0, "Report: report.html\n")  # the verdict names the malformed line


@pytest.mark.long
def test_oversized_history(trace: Path, tmp_path: Path) -> None:
    with (tmp_path / "input").open("wb") as file:
        file.truncate(2 << 30)
    result = run_limited(tmp_path, "report", str(trace), "--history", "input")
    assert result.returncode == 1
    assert re.fullmatch(r"error: input: line 1 .* the limit of \d+ MiB\n", result.stderr)


@pytest.mark.long
@pytest.mark.parametrize(
    ("content", "option"),
    [
        pytest.param(b"\xdd\x7f\xff\xff\xf0", "--output", id="huge"),
        pytest.param(b"\x91" * 5000, "--output", id="nested"),
        pytest.param(b"\xc1", "--shiviz", id="invalid byte"),
        pytest.param(b"\x94\x01\x01\xa6called\x80", "--output", id="no details"),
        pytest.param(b"\x94\x01\x01\xa6called\x80", "--shiviz", id="no details for ShiViz"),
    ],
)
def test_corrupt_trace(content: bytes, option: str, tmp_path: Path) -> None:
    (tmp_path / "input").touch()
    (tmp_path / "master.trace").write_bytes(content)
    result = run_limited(tmp_path, "report", ".", option, "out")
    assert result.returncode == 1
    assert re.fullmatch(r"error: .*[^: ]\n", result.stderr)
