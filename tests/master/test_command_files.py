"""The scripts in tests/commands/, which users pipe into the master: NAME.txt must print exactly NAME.out.

These tests check the rules for the pairs directly in that folder, which CONTRIBUTING.md lists. Each pair, in a
subfolder too, is also a test itself (support/command_pairs.py).
"""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from support.command_pairs import AS_A_USER, COMMAND_FILES, GRADER_RULE, copy_command_files, fail_rule, without_notice

from base.formats.commands import UnsupportedCommandError
from base.system.text import clean
from checking.outcomes.analysis import outcomes
from control.batches import guard
from control.language import grammar
from scripts.dev.driver import ROOT

NINE_COMMANDS = {
    *("joinServer", "killServer", "joinClient", "breakConnection", "createConnection"),
    *("stabilize", "printStore", "put", "get"),
}
NINE_COMMANDS_RULE = "use only the nine standard commands"

each_script = pytest.mark.parametrize("script", COMMAND_FILES, ids=lambda path: path.stem)


def test_python3_master_py() -> None:
    """The command of the README, in a new interpreter. test_slow_machines.py runs all scripts that way."""
    script, path = COMMAND_FILES[0], f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = os.environ | AS_A_USER | {"PATH": path}
    with script.open("rb") as stdin:
        done = subprocess.run(["python3", "master.py"], stdin=stdin, capture_output=True, cwd=ROOT, env=environment)
    assert (done.returncode, without_notice(done.stderr.decode())) == (0, "")
    assert done.stdout == script.with_suffix(".out").read_bytes()


@each_script
def test_no_other_output_is_possible(script: Path) -> None:
    try:
        found = outcomes(script.read_bytes())
    except UnsupportedCommandError as error:
        fail_rule(NINE_COMMANDS_RULE, f"{script}: {error}")
    if not found.is_always_the_same:
        problem = f"{script}: other outputs may be possible; see `./daadkvs outcomes {shlex.quote(str(script))}`"
        fail_rule("have one possible output, however gossip runs", problem)
    expected = script.with_suffix(".out").read_bytes()
    if found.stdouts != {expected} and (edit := guard.find_edit()):
        pytest.skip(f"not applicable: {edit}, and `outcomes` knows only the original rules")
    assert found.stdouts == {expected}


def test_exactly_the_nine_commands_are_used() -> None:
    used = set()
    for script in COMMAND_FILES:
        for number, line in enumerate(clean(script.read_bytes()).split(b"\n"), 1):
            try:
                command = grammar.parse(line)
            except grammar.CommandError as error:  # wrong in a subfolder too
                pytest.fail(f"{script}: line {number}: {error}", pytrace=False)
            if command:
                if command.name not in NINE_COMMANDS:
                    fail_rule(NINE_COMMANDS_RULE, f"{script}: line {number} uses {command.name}")
                used.add(command.name)
    assert used == NINE_COMMANDS


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
def test_grade_gives_full_marks(tmp_path: Path) -> None:
    command = [sys.executable, "scripts/grade.py", copy_command_files(tmp_path), "--master", ROOT / "master.py"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=ROOT)
    unexpected = done.stderr.splitlines()
    if any(str(tmp_path) in line for line in unexpected):
        fail_rule(GRADER_RULE, "\n".join(unexpected), tmp_path)
    assert (done.returncode, unexpected) == (0, [])
    assert f"{len(COMMAND_FILES)} of {len(COMMAND_FILES)} points" in done.stdout
