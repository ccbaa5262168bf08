"""The scripts in tests/commands/, which users pipe into the master: NAME.txt must print exactly NAME.out.

They use only the nine standard commands, cause no errors, and have one possible output however gossip runs. Scripts
that need more are transcripts (see test_transcripts.py). Each pair is also a test itself (support/command_pairs.py).
A pair in a subfolder is only that, so it may use any command.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from support.command_pairs import COMMAND_FILES, copy_command_files

from checking.outcomes.analysis import outcomes
from control import grammar
from formats.text import clean
from tools.dev.driver import ROOT

each_script = pytest.mark.parametrize("script", COMMAND_FILES, ids=lambda path: path.stem)


def test_python3_master_py() -> None:
    """The command of the README, in a new interpreter. test_slow_machines.py runs all scripts that way."""
    script, path = COMMAND_FILES[0], f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    with script.open("rb") as stdin:
        done = subprocess.run(
            ["python3", "master.py"], stdin=stdin, capture_output=True, cwd=ROOT, env=os.environ | {"PATH": path}
        )
    assert (done.returncode, done.stderr, done.stdout) == (0, b"", script.with_suffix(".out").read_bytes())


@each_script
def test_no_other_output_is_possible(script: Path) -> None:
    found = outcomes(script.read_bytes())
    assert found.is_always_the_same
    assert found.stdouts == {script.with_suffix(".out").read_bytes()}


def test_exactly_the_nine_commands_are_used() -> None:
    lines = [line for script in COMMAND_FILES for line in clean(script.read_bytes()).split(b"\n")]
    used = {command.name for command in map(grammar.parse, lines) if command}
    assert used == {
        *("joinServer", "killServer", "joinClient", "breakConnection", "createConnection"),
        *("stabilize", "printStore", "put", "get"),
    }


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
def test_grade_gives_full_marks(tmp_path: Path) -> None:
    command = [sys.executable, "scripts/grade.py", copy_command_files(tmp_path), "--master", ROOT / "master.py"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=ROOT)
    unexpected = [line for line in done.stderr.splitlines() if " is sent as written, " not in line]
    assert (done.returncode, unexpected) == (0, [])  # some files test unusual spellings
    assert f"{len(COMMAND_FILES)} of {len(COMMAND_FILES)} points" in done.stdout
