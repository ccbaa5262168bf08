"""The developer scripts reject invalid options, report missing packages and exit cleanly on Ctrl-C."""

import os
import shlex
import signal
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
from support import forking

from base.system.process_table import children
from scripts.dev.driver import LIMIT_SECONDS, ROOT, wait_until


def run_script(name: str, *options: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "scripts" / name), *options]
    return forking.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "options", "message"),
    [
        ("simulate.py", "--servers 0", "argument --servers: not a whole number from 1 up: '0'"),
        ("simulate.py", "--schedules -1", "argument --schedules: not a whole number from 1 up: '-1'"),
        ("simulate.py", "--jobs many", "argument --jobs: not a whole number from 1 up: 'many'"),
        ("simulate.py", "--servers 9 --writes 0", "argument --writes: not a whole number from 1 up: '0'"),
        (
            "simulate.py",
            "--topology ring",
            "--topology and --writes require --servers, and cannot be used with --plot",
        ),
        ("simulate.py", "--seed x", "argument --seed: not a whole number from 0 up: 'x'"),
        ("chaos.py", "--rounds 0", "argument --rounds: not a whole number from 1 up: '0'"),
        ("chaos.py", "--kills -3", "argument --kills: not a whole number from 1 up: '-3'"),
        ("chaos.py", "--minutes -1", "argument --minutes: not a number of minutes above 0: '-1'"),
        ("chaos.py", "--minutes 0", "argument --minutes: not a number of minutes above 0: '0'"),
        ("chaos.py", "--minutes nan", "argument --minutes: not a number of minutes above 0: 'nan'"),
        ("fuzz.py", "--lines -5", "argument --lines: not a whole number from 1 up: '-5'"),
        ("fuzz.py", "--minutes soon", "argument --minutes: not a number of minutes above 0: 'soon'"),
        ("load.py", "--operations 0", "argument --operations: not a whole number from 1 up: '0'"),
        ("load.py", "--cycles 1.5", "argument --cycles: not a whole number from 0 up: '1.5'"),
        ("generate.py", "--clients 0", "argument --clients: not a whole number from 1 up: '0'"),
        ("generate.py", "--kill-every -1", "argument --kill-every: not a whole number from 0 up: '-1'"),
    ],
)
def test_wrong_numbers(name: str, options: str, message: str) -> None:
    done = run_script(name, *options.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.splitlines()[-1] == f"{name}: error: {message}"


@pytest.mark.long
@pytest.mark.parametrize(
    ("package", "name", "options", "requirements"),
    [
        ("matplotlib", "bench.py", "--plot x.svg", "requirements-plots.txt"),
        ("matplotlib", "simulate.py", "--plot x.svg", "requirements-plots.txt"),
        ("mkdocs", "book.py", "", "requirements-book.txt"),
        ("atheris", "fuzz.py", "--coverage", "requirements-fuzz.txt"),
        ("junitparser", "grade.py", "tests --junit x.xml", "requirements-grading.txt"),
    ],
)
def test_missing_package(package: str, name: str, options: str, requirements: str) -> None:
    hide = f"import runpy, sys; sys.modules[{package!r}] = None; runpy.run_path(sys.argv.pop(1), run_name='__main__')"
    command = [sys.executable, "-c", hide, ROOT / "scripts" / name, *options.split()]
    done = forking.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS)
    assert (done.returncode, done.stdout) == (2, "")
    how = f".venv/bin/python -m pip install -r scripts/{requirements}"
    assert done.stderr == f"error: the package {package} is missing: {how}\n"
    assert (ROOT / "scripts" / requirements).exists()


@pytest.mark.long
def test_missing_package_advice_quotes_the_python(checkout: Path) -> None:
    (checkout / ".venv").unlink()
    python = checkout / "python"
    python.symlink_to(sys.executable)
    command = [python, "-c", "from tools.cli.shared import need; need('absent', 'requirements-book.txt')"]
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    assert shlex.split(done.stderr.partition(" is missing: ")[2])[:3] == [str(python), "-m", "pip"]


def test_ctrl_c_is_silent() -> None:
    import_module("hypothesis")  # simulate.py needs it
    command = [sys.executable, str(ROOT / "scripts" / "simulate.py"), "--schedules", "1000000", "--jobs", "1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True) as process:
        try:
            wait_until(lambda: children(process.pid), "the search to begin")
            os.killpg(process.pid, signal.SIGINT)  # as a terminal does
            stdout, stderr = process.communicate(timeout=LIMIT_SECONDS)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
    assert (stdout, stderr, process.returncode) == (b"", b"", 130)
