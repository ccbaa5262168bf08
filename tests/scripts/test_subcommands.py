"""The `daadkvs` command in a checkout: dispatch, help and exit behaviour."""

import os
import re
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from support import forking, tiers
from support.checkouts import SCRIPT, make, needs_venv
from support.examples import assert_examples_work

from scripts.dev.driver import LIMIT_SECONDS, ROOT, wait_until
from scripts.subcommands import PROGRAMS

pytestmark = pytest.mark.long


@needs_venv
def test_help_shows_invoked_name(checkout: Path) -> None:
    assert make(checkout).returncode == 0
    for called, name in ((["./master"], "./master"), ([sys.executable, "master.py"], "master.py")):
        done = subprocess.run([*called, "--help"], cwd=checkout, capture_output=True, text=True, check=True)
        assert done.stdout.startswith(f"usage: {name} [-h]")
        assert done.stderr == ""


@needs_venv
@pytest.mark.parametrize("name", ["", "cleanup"])
def test_help_examples_run(name: str, checkout: Path) -> None:
    """tests/install/test_packaging.py runs the examples of the other subcommands."""
    assert make(checkout).returncode == 0
    assert_examples_work(["./daadkvs", *name.split()], checkout)


@tiers.parametrize("name", ci=["run"], search=["", "grade"])
def test_help_without_make(name: str, checkout: Path) -> None:
    (checkout / ".venv").unlink()
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    shell = partial(subprocess.run, shell=True, cwd=checkout, env={"PATH": path}, capture_output=True, text=True)
    shown = shell(f"python3 -m daadkvs {name} --help").stdout
    assert shown.startswith("usage: python3 -m daadkvs") and "./daadkvs" not in shown
    examples = re.search(r"^examples?:\n((?:  .*\n)+)", shown, re.MULTILINE)[1]
    for example in examples.replace("homework/tests ", "homework/tests --fail-under=100 ").splitlines():
        done = shell(example)
        assert done.returncode == 0, done
        for test in checkout.glob("homework/tests/[1-9]*"):  # test_assignment.py grades them all
            test.unlink()


@needs_venv
def test_script_names_and_typos(checkout: Path) -> None:
    assert make(checkout).returncode == 0
    (checkout / "check").write_bytes(SCRIPT)
    for arguments, stdout, stderr, status in (
        (["run", "check"], "k:v\n", "", 0),
        (["./check"], "k:v\n", "", 0),
        (["reprot"], "", "error: reprot: no such file or subcommand; did you mean `./daadkvs report`?\n", 2),
        (["zzz"], "", "error: zzz: no such file or subcommand; `./daadkvs --help` lists the subcommands\n", 2),
        (["missing.txt"], "", "error: missing.txt: No such file or directory\n", 2),
    ):
        done = subprocess.run(["./daadkvs", *arguments], cwd=checkout, capture_output=True, text=True, check=False)
        assert (done.stdout, done.stderr, done.returncode) == (stdout, stderr, status)


@pytest.mark.parametrize("name", [name for name in PROGRAMS if name not in ("run", "cleanup")])
def test_broken_pipe_is_silent(name: str) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    argv = [sys.executable, ROOT / "scripts" / "subcommands.py", name, "--help"]
    done = forking.run(argv, stdout=writer, stderr=subprocess.PIPE, check=False)
    os.close(writer)
    assert (done.stderr, done.returncode) == (b"", 2)


@pytest.mark.search
@needs_venv
def test_ctrl_c_stops_lesson(checkout: Path) -> None:
    assert make(checkout).returncode == 0
    (checkout / "long").write_bytes(SCRIPT + b"put 5 k v\nget 5 k\n" * 100_000)
    argv = [str(checkout / "daadkvs"), "lesson", "long"]
    with subprocess.Popen(
        argv, cwd=checkout, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
    ) as lesson:
        wait_until((checkout / "lesson" / "trace" / "client-5.trace").exists, "the run to be up")
        os.killpg(lesson.pid, signal.SIGINT)
        assert (*lesson.communicate(timeout=LIMIT_SECONDS), lesson.returncode) == (b"", b"", 130)


@pytest.mark.parametrize("name", ["test", "assignment"])
def test_subcommand_wins_over_a_file(name: str, tmp_path: Path) -> None:
    def daadkvs(*arguments: str) -> tuple[int, str]:
        command = [sys.executable, ROOT / "scripts" / "subcommands.py", *arguments]
        done = forking.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout

    (tmp_path / name).write_bytes(SCRIPT)
    assert daadkvs(name) == (2, "")
    assert daadkvs("run", name) == (0, "k:v\n")
