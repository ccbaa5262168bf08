"""Collect each NAME.txt under tests/commands/ as a test: piped into the master, it must print exactly NAME.out."""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from control.batches import guard
from scripts.dev.driver import ROOT, run

COMMAND_FILES = sorted(path for path in ROOT.glob("tests/commands/[!.]*.txt") if path.with_suffix(".out").is_file())
"""The scripts of the pairs. One without its output fails its own test, and no other."""

AS_A_USER = {guard.OVERRIDE: ""}
"""A pair runs as ./master runs it: in batches only if the store is unedited."""

GRADER_RULE = "get no warning or error from the grader"


def copy_command_files(folder: Path) -> Path:
    """Copy the pairs for the grader, which might object to a user's other files and subfolders, such as answers/."""
    for script in COMMAND_FILES:
        shutil.copy(script, folder)
        shutil.copy(script.with_suffix(".out"), folder)
    return folder


def fail_rule(rule: str, problems: str, copy: Path = ROOT / "tests/commands") -> NoReturn:
    """Fail because of a rule for `COMMAND_FILES`. *problems* names the files, or those in a *copy* of their folder."""
    problems = problems.strip().replace(str(copy), "tests/commands")
    advice = "A pair in a subfolder is only run and compared."
    pytest.fail(f"{problems}\nA pair directly in tests/commands/ must {rule}. {advice}", pytrace=False)


def needs_test(path: Path) -> bool:
    """Return whether a file is a script, or an expected output without one, which must not be skipped in silence."""
    if path.name.startswith("."):
        return False
    if path.suffix.lower() != ".out":
        return path.suffix == ".txt"
    return f"{path.stem}.txt" not in os.listdir(path.parent)  # not is_file(), because a Mac's disk ignores case


def without_notice(stderr: str) -> str:
    """Remove the line with which an edited store says that it runs no batches. That is not an error."""
    return re.sub(r"(?m)^\[master] .*, so commands run one at a time .*\n", "", stderr)


class CommandPair(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        yield pytest.Function.from_parent(self, name="output", callobj=check_output)


def check_output(request: pytest.FixtureRequest) -> None:
    script, expected = request.path.with_suffix(".txt"), request.path.with_suffix(".out")
    if not script.is_file():
        pytest.fail(f"no test uses {request.path}, because {script} is missing", pytrace=False)
    if not expected.is_file():
        pytest.fail(f"{expected} is missing; it holds the expected output", pytrace=False)
    result = run(script.read_bytes(), environment=AS_A_USER)
    assert result.stdout.splitlines(keepends=True) == expected.read_bytes().splitlines(keepends=True)
    assert (without_notice(result.stderr), result.status) == ("", 0)
