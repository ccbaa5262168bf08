"""Runs of graded programs share nothing, and are held to the memory that they use, not to what they reserve."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tools.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading import isolation
from tools.grading.sandbox import Input, Limits
from tools.grading.workers import Job, Workers

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\n"

PLACES = ("/tmp", "/var/tmp", "/dev/shm")

needs_namespaces = pytest.mark.skipif(not isolation.are_allowed(), reason="the kernel forbids namespaces")

KEEPS = """\
import os, pathlib, sys
print("a:b")
for place in {places}:
    path = pathlib.Path(place, "{name}")
    if path.exists():
        print("found", path)
    path.write_text("state")
"""
"""A program that is right once, and then finds what it had left."""


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    folder = tmp_path / "tests"
    folder.mkdir()
    for name in ("one", "two"):
        (folder / f"{name}.txt").write_text(SCRIPT)
    return folder


def grade(tests: Path, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, str(ROOT / "scripts" / "grade.py"), str(tests), "--jobs", "1", *options],
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        check=False,
        env={**os.environ, "TMPDIR": str(tests.parent), **variables},
    )


def results(tests: Path, *options: str, **variables: str) -> list[dict[str, Any]]:
    done = grade(tests, *options, "--json", "-", **variables)
    assert (done.returncode, done.stderr) == (0, "")
    found: list[dict[str, Any]] = json.loads(done.stdout)["submissions"]
    return found


def hand_in(path: Path, program: str) -> str:
    path.parent.mkdir(exist_ok=True)
    path.write_text(program)
    return str(path)


FORKED_AND_STARTED = """\
import os, sys
from pathlib import Path
from tools.grading.sandbox import Input, Limits, Program, run

SAY = "print(*(line for line in open('/proc/self/status') if line.startswith('SigIgn')), flush=True)"

def fork(_):
    exec(SAY)
    os._exit(0)

for own in (fork, None):
    print(run(Program([sys.executable, "-c", SAY], Path("."), {}, Limits(), own=own), Input([])).stdout.decode())
"""


def test_our_own_program_ignores_the_signals_that_any_program_in_python_ignores() -> None:
    """It is forked, not started. A server that dies of SIGPIPE where it has lost a connection costs marks."""
    done = subprocess.run([sys.executable, "-c", FORKED_AND_STARTED], capture_output=True, text=True, cwd=ROOT)
    forked, started = done.stdout.split("\n\n", 1)
    assert forked.startswith("SigIgn:")
    assert forked.strip() == started.strip()


# -- folders for temporary files ----------------------------------------------------------------------------


@needs_namespaces
def test_no_run_finds_what_another_has_left(tests: Path, tmp_path: Path) -> None:
    program = KEEPS.format(places=PLACES, name=f"{tmp_path.name}.state")
    class_ = [hand_in(tmp_path / "in" / f"{name}.py", program) for name in ("ann", "bob")]
    assert [one["score"] for one in results(tests, "--submissions", *class_)] == [2, 2]
    assert not [place for place in PLACES if Path(place, f"{tmp_path.name}.state").exists()]


def test_without_namespaces_the_output_says_once_what_is_shared(tests: Path, tmp_path: Path) -> None:
    program = hand_in(tmp_path / "in" / "ann.py", 'print("a:b")\n')
    done = grade(tests, "--submissions", program, "--no-namespaces")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.count("note: the runs shared /dev/shm, /tmp, /var/tmp, the network, ") == 1


@needs_namespaces
def test_with_namespaces_nothing_is_said(tests: Path, tmp_path: Path) -> None:
    program = hand_in(tmp_path / "in" / "ann.py", 'print("a:b")\n')
    assert "shared" not in grade(tests, "--submissions", program).stdout


@pytest.mark.parametrize("how", ["beside it", "its interpreter", "on the path", "a link", "in a shell", "with a blank"])
def test_a_program_finds_what_it_needs_below_tmp(tests: Path, tmp_path: Path, how: str) -> None:
    """All of this lies in tmp_path, which is below /tmp as a rule."""
    folder = tmp_path / ("a program" if how == "with a blank" else "program")
    main = Path(hand_in(folder / "main.py", f"#!{sys.executable}\nimport answer\n"))
    (folder / "answer.py").write_text('print("a:b")\n')
    main.chmod(0o755)
    options = ["--master", f"{sys.executable} '{main}'"]
    variables = {}
    if how == "its interpreter":
        (folder / "python").symlink_to(sys.executable)
        handed_in = Path(hand_in(tmp_path / "in" / "ann", f'#!{folder / "python"}\nprint("a:b")\n'))
        handed_in.chmod(0o755)
        options = ["--submissions", str(handed_in)]
    elif how == "on the path":
        options, variables = ["--master", "main.py"], {"PATH": f"{folder}:{os.environ['PATH']}"}
    elif how == "a link":
        (tmp_path / "link").symlink_to(main)
        options = ["--master", str(tmp_path / "link")]
    elif how == "in a shell":
        options = ["--master", f"sh -c 'cd {folder}&&./main.py'"]
    (found,) = results(tests, *options, **variables)
    assert found["score"] == 2, found


# -- the end of the input -----------------------------------------------------------------------------------


def test_an_exception_at_the_end_of_the_input_costs_nothing(tests: Path, tmp_path: Path) -> None:
    (tests / "two.txt").write_text("joinServer 0\nprintStore 0\n")  # is answered by silence
    reads = "while True:\n    if input().startswith('get'):\n        print('a:b')\n"
    class_ = [hand_in(tmp_path / "in" / name, text) for name, text in (("reads.py", reads), ("fails.py", "{}['a']"))]
    reader, failure = results(tests, "--submissions", *class_)
    assert [(one["passed"], one["notes"]) for one in reader["tests"]] == [(True, []), (True, [])]
    assert failure["score"] == 0


# -- time ---------------------------------------------------------------------------------------------------

BUSY = "import time\nwhile time.process_time() < {seconds}: pass\nprint('a:b')\n"


@pytest.mark.long
def test_time_in_which_others_have_the_processor_does_not_count() -> None:
    """So a program gets the same marks on a machine that is busy."""
    allowed = os.sched_getaffinity(0)
    ended = []
    with subprocess.Popen([sys.executable, "-c", BUSY.format(seconds=1_000)]) as other:
        os.sched_setaffinity(0, {min(allowed)})  # the programs inherit it
        os.sched_setaffinity(other.pid, {min(allowed)})
        try:
            for overtime in (0, 1_000):
                with Workers(1) as workers:
                    command = (sys.executable, "-c", BUSY.format(seconds=0.7))
                    limits = Limits(seconds=1, overtime=overtime)
                    ((_, ran),) = workers.run([Job(None, command, None, None, Input(()), limits)])
                    ended.append((ran.ending, ran.stdout))
        finally:
            os.sched_setaffinity(0, allowed)
            other.kill()
    assert ended == [("time", b""), ("ended", b"a:b\n")]


# -- memory -------------------------------------------------------------------------------------------------


def test_memory_counts_that_is_used(tests: Path, tmp_path: Path) -> None:
    reserves = "import mmap, time\nkept = mmap.mmap(-1, 1 << 30, mmap.MAP_PRIVATE)\ntime.sleep(0.3)\nprint('a:b')\n"
    uses = "import time\nprint('a:b', flush=True)\nkept = b'x' * (200 << 20)\ntime.sleep(9)\n"
    class_ = [hand_in(tmp_path / "in" / name, text) for name, text in (("reserves.py", reserves), ("uses.py", uses))]
    right, wrong = results(tests, "--submissions", *class_, "--memory", "100")
    assert (right["score"], right["tests"][0]["notes"]) == (2, [])
    assert not wrong["tests"][0]["passed"]
    assert "It used more memory than it may, and was killed." in wrong["tests"][0]["notes"]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("java"), reason="needs Java")
def test_java_may_reserve_what_it_likes(tests: Path, tmp_path: Path) -> None:
    program = 'class Main { public static void main(String[] words) { System.out.println("a:b"); } }\n'
    source = hand_in(tmp_path / "in" / "Main.java", program)
    (found,) = results(tests, "--master", f"java -Xms2g {source}", "--memory", "512")
    assert found["score"] == 2, found


LOCKED_FOLDERS = """\
import os, tempfile
from pathlib import Path
from tools.grading.workers import remove

if os.geteuid() == 0:  # to whom no folder is closed
    os.setuid(65534)
with tempfile.TemporaryDirectory(dir="/tmp") as top:
    other, inner = Path(top, "other"), Path(top, "run", "outer", "inner")
    other.mkdir()
    other.chmod(0o755)
    inner.mkdir(parents=True)
    (inner / "link").symlink_to(other)
    for folder in (inner, *inner.parents[:2]):
        folder.chmod({mode})
    remove(Path(top, "run"))
    print(os.listdir(top), oct(other.stat().st_mode & 0o777))
"""


@pytest.mark.parametrize("mode", [0o000, 0o300, 0o400, 0o500], ids=oct)
def test_folders_that_a_program_has_locked_are_removed_and_nothing_else_is_changed(mode):
    program = LOCKED_FOLDERS.format(mode=mode)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, cwd=ROOT)
    assert (done.stdout, done.stderr) == ("['other'] 0o755\n", "")
