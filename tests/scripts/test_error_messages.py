"""No tool lets a file name or an argument act on the terminal, or break an error message into two lines."""

import subprocess
import sys
from pathlib import Path

import pytest
from support import forking

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from scripts.subcommands import PROGRAMS

pytestmark = pytest.mark.long

NAME = "one\ntwo\x1b[2J\x9b\u202e"
SHOWN = "\\ntwo\\x1b[2J\\x9b\\u202e"

BAD_FILES = {
    "run": [f"{NAME}/missing"],
    "play": [f"{NAME}/missing", "--no-browser"],
    "lesson": [f"{NAME}/missing"],
    "report": [f"{NAME}/missing"],
    "check": [f"{NAME}/missing"],
    "outcomes": [f"{NAME}/missing"],
    "many": [f"{NAME}/missing"],
    "test": ["--master=true", f"--replay={NAME}/missing"],
    "assignment": [NAME],
    "grade": [f"{NAME}/missing", "--master=true"],
    "autograder": [f"{NAME}/missing"],
}
"""Arguments with which a subcommand complains about a file."""

WITHOUT_FILES = {"generate", "cleanup"}


def errors_of(folder: Path, *arguments: str) -> list[str]:
    command = [sys.executable, str(ROOT / "scripts" / "subcommands.py"), *arguments]
    done = forking.run(
        command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=LIMIT_SECONDS
    )
    assert done.returncode in (1, 2)
    return done.stderr.decode().removesuffix("\n").split("\n")


def assert_is_escaped(line: str) -> None:
    assert line.isprintable()
    assert "error: " in line
    assert f"one{SHOWN}" in line


@pytest.mark.parametrize("program", sorted(PROGRAMS.keys() - WITHOUT_FILES))
def test_file_name_stays_on_one_line(program: str, tmp_path: Path) -> None:
    if program == "grade" and sys.platform != "linux":
        pytest.skip("not applicable: grading needs Linux")
    (tmp_path / NAME / "tests").mkdir(parents=True)
    assert_is_escaped(errors_of(tmp_path, program, *BAD_FILES[program])[-1])


def test_long_message_keeps_its_cause(tmp_path: Path) -> None:
    (error,) = errors_of(tmp_path, "run", "folder/" * 140 + "x" * 30)
    assert error.startswith("error: folder/") and error.endswith("x: No such file or directory")
    assert len(error) <= 1000


@pytest.mark.parametrize("program", PROGRAMS)
def test_unknown_option_stays_on_one_line(program: str, tmp_path: Path) -> None:
    assert_is_escaped(errors_of(tmp_path, program, *BAD_FILES.get(program, []), f"--{NAME}")[-1])


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: grading needs Linux")
@pytest.mark.parametrize(
    "arguments",
    [("grade", NAME, "--master=true"), ("autograder", NAME), ("test", "--master=true", f"--tests={NAME}")],
    ids=lambda arguments: arguments[0],
)
def test_each_problem_has_its_own_line(arguments: tuple[str, ...], tmp_path: Path) -> None:
    (tmp_path / NAME).mkdir()
    for test in ("a.txt", "b.txt"):
        (tmp_path / NAME / test).write_text("joinServer 0\nnonsense\n")
    lines = errors_of(tmp_path, *arguments)
    assert len(lines) == 2
    for line in lines:
        assert_is_escaped(line)
