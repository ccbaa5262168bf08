"""Correct multi-process solutions pass `daadkvs test` with the command that starts them in a shell."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in, own_network

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.long

COMMANDS = {
    "python": ["--master", "python3 master.py", "--scripts", "2"],
    "go": ["--master", "go run *.go"],
    "java": ["--build", "javac *.java", "--master", "java Master"],
    "node": ["--master", "node master.js"],
}
"""The solutions share one design, so only the one that starts fastest gets random scripts."""

FAIL_OVER = SCRIPT + "joinServer 1\nstabilize\nkillServer 0\ncreateConnection 5 1\nget 5 a\n"


@pytest.mark.parametrize("language", COMMANDS)
def test_correct_solution_passes(language: str, tmp_path: Path) -> None:
    """Like those of students, the solutions use fixed ports."""
    tool = COMMANDS[language][1].split()[0]
    if not shutil.which(tool):
        pytest.skip(f"needs {tool}")
    folder = ROOT / "tests" / "solutions" / language
    if language == "go":  # Its author has run it before, which fills Go's cache.
        subprocess.run(["go", "run", "main.go"], cwd=folder, stdin=subprocess.DEVNULL, check=True)
    suite = hand_in(tmp_path, {"one.txt": FAIL_OVER})
    command = [*own_network(), sys.executable, ROOT / "scripts" / "test.py", "--scripts", "0", *COMMANDS[language]]
    for mode in (["--no-namespaces"], []):
        options = [*mode, "--tests", suite, "--seed", "0", "--output", tmp_path / "failures"]
        done = subprocess.run([*command, *options], cwd=folder, capture_output=True, timeout=10 * LIMIT_SECONDS)
        assert (done.returncode, done.stderr) == (0, b""), done.stdout
