"""The scripts work without Linux-only APIs, or report that they need Linux."""

import subprocess
from pathlib import Path

import pytest
from support.elsewhere import environment

from scripts.dev.driver import LIMIT_SECONDS, ROOT

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\n"


@pytest.fixture(scope="module")
def pythons(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    folder = tmp_path_factory.mktemp("pythons")
    return {"another system": environment(folder / "one"), "another build": environment(folder / "two", False)}


@pytest.fixture
def script(tmp_path: Path) -> Path:
    path = tmp_path / "scripts" / "script.txt"
    path.parent.mkdir()
    path.write_text(SCRIPT)
    return path


def tool(python: Path, name: str, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    command = [str(python), str(ROOT / "scripts" / name), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)


@pytest.mark.long
@pytest.mark.parametrize("which", ["another system", "another build"])
def test_tools_run_with_every_python(pythons: dict[str, Path], which: str, script: Path) -> None:
    python = pythons[which]
    outcomes = tool(python, "outcomes.py", script)
    assert (outcomes.returncode, outcomes.stderr) == (0, "")
    fuzz = tool(python, "fuzz.py", "--lines", "2000")
    assert (fuzz.returncode, fuzz.stderr) == (0, "")
    script.write_text("")  # a run without servers
    many = tool(python, "many.py", script)
    assert (many.returncode, many.stderr) == (0, "")
    assert many.stdout.startswith(f"{script}: status 0, ")


@pytest.mark.long
def test_programs_are_graded_with_every_python_on_linux(pythons: dict[str, Path], script: Path) -> None:
    peer = ROOT / "tests" / "support" / "peers" / "right.py"
    done = tool(
        pythons["another build"], "grade.py", script.parent, "--master", f"python3 {peer}", "--fail-under", "100"
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_grading_says_that_it_needs_linux(pythons: dict[str, Path], script: Path) -> None:
    done = tool(pythons["another system"], "grade.py", script.parent, "--master", "true")
    assert (done.returncode, done.stdout) == (2, "")
    assert (
        done.stderr
        == "error: grading requires Linux, because it uses /proc to find the processes that a program starts\n"
    )
