"""A failure of the machine or of the grader is an error with status 2, and never a verdict on a program."""

import io
import json
import os
import signal
import subprocess
import sys
import zipfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from support import cases
from support.grades import SCRIPT, SHELL, UNSHARE, Files, grade, hand_in, require_namespaces, zipped
from support.sources import copy_sources, edit

import scripts.grade
from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.execution.grader import Grader
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.running.program import Input, Limits
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

pytestmark = pytest.mark.long

MIB = 1 << 20


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {f"{name}.txt": SCRIPT for name in ("one", "two", "three")})


def small_disk(tmp_path: Path, options: str = "size=5M") -> list[str]:
    """Return a wrapper that runs a command with a small temporary folder."""
    require_namespaces()
    setup = f'mkdir "$0"; mount -t tmpfs -o {options} tmpfs "$0"; TMPDIR=$0 exec "$@"'
    return [*UNSHARE, "sh", "-ec", setup, str(tmp_path / "small")]


def disk_is_full(tmp_path: Path) -> str:
    return f"the temporary folder {tmp_path}/small is full; free some space, or set TMPDIR to a larger folder"


FILL = "head -c 9000000 /dev/zero > data"
TOO_LARGE: dict[str, tuple[str, Files]] = {
    "first copy": ("ann", {"ann/master": SHELL, "ann/data": bytes(6 * MIB)}),
    "working copy": ("ann", {"ann/master": SHELL, "ann/data": bytes(3 * MIB)}),
    "archive": ("ann.zip", {"ann.zip": zipped({"master": SHELL, "data": bytes(3 * MIB)})}),
    "download": ("ann.zip", {"ann.zip": zipped({"ann_101_9001_master": bytes(6 * MIB)})}),
    "upload": ("ann_101_9001_master", {"ann_101_9001_master": bytes(6 * MIB)}),
    "build": ("ann", {"ann/master": SHELL, "ann/build": f"{FILL} || {{ rm data; exit 1; }}"}),
    "run": ("ann", {"ann/master": f"#!/bin/sh\n{FILL} 2> /dev/null && echo a:b"}),
}


@pytest.mark.parametrize("step", TOO_LARGE)
def test_full_disk_affects_only_the_large_submission(tests: Path, tmp_path: Path, step: str) -> None:
    name, files = TOO_LARGE[step]
    hand_in(tests, {"tests.toml": "[submissions.ann]\nbuild = 'sh build'\n" * (step == "build")})
    hand_in(tmp_path, {**files, "bob/master": SHELL})
    options: list[str | Path] = ["--submissions", tmp_path / name, tmp_path / "bob", "--jobs", "2", "--json", "-"]
    done = grade(tests, *options, wrapper=small_disk(tmp_path))
    errors = [line for line in done.stderr.splitlines() if line.startswith("error: ")]
    assert (done.returncode, errors) == (2, [f"error: {disk_is_full(tmp_path)}"])
    ann, bob = json.loads(done.stdout)["submissions"]
    assert (ann["problem"], ann["tests"], bob["score"]) == (disk_is_full(tmp_path), [], 3)


def test_gradebook_cell_is_unchanged(tests: Path, tmp_path: Path) -> None:
    export = "Student,ID,Section,Store (7)\nPoints Possible,,,3\nAnn,101,\n"
    path = hand_in(tmp_path, {**TOO_LARGE["working copy"][1], "class.csv": export}) / "class.csv"
    options = ["--class", path, "--gradebook", tmp_path / "upload.csv", "--csv", tmp_path / "marks.csv"]
    done = grade(tests, "--submissions", tmp_path / "ann", *options, wrapper=small_disk(tmp_path))
    assert (done.returncode, (tmp_path / "upload.csv").read_text()) == (2, "Student,ID,Section,Store (7)\n")


def test_room_for_one_copy_is_enough(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master": SHELL, "data": bytes(2 * MIB)})
    done = grade(tests, "--submissions", ann, "--jobs", "3", "--fail-under", "100", wrapper=small_disk(tmp_path))
    assert (done.returncode, done.stderr) == (0, "")
    assert "one at a time, because the temporary folder" in done.stdout


@pytest.mark.parametrize("limit", ["size=5M", pytest.param("nr_inodes=3", marks=pytest.mark.search)])
def test_search_reports_no_violation(tmp_path: Path, limit: str) -> None:
    ann = hand_in(tmp_path, TOO_LARGE["working copy"][1]) / "ann"
    command = [*small_disk(tmp_path, limit), sys.executable, str(ROOT / "scripts" / "test.py")]
    done = subprocess.run(command, cwd=ann, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (2, "", f"error: {disk_is_full(tmp_path)}\n")


def test_full_disk_for_a_result_is_named(tests: Path) -> None:
    done = grade(tests, "--master", "echo a:b", "--csv", "/dev/full")
    assert (done.returncode, done.stderr) == (2, "error: /dev/full: No space left on device\n")


def buggy_explanation(case: Case) -> Case:
    raise TypeError


@pytest.mark.parametrize(
    ("command", "explain"), [((1,), None), (("echo", "a:b"), buggy_explanation)], ids=["in a worker", "in marking"]
)
def test_bug_affects_only_one_submission(
    command: Sequence[str], explain: Callable[[Case], Case] | None, capfd: pytest.CaptureFixture[str]
) -> None:
    """The bug is a caller that passes a wrong argument."""
    bob = Submission("bob", command=("echo", cases.CORRECT.decode()))
    submissions, suite = [replace(bob, command=tuple(command)), bob], [cases.case()] * 3
    with Workers(1) as workers:
        (_, first, _), (_, second, _) = Grader(submissions, suite, workers, Limits(), explain).grade()
    assert (first.cases, second.score) == ((), second.max_score) and "bug in Daadkvs" in first.problem
    assert "Traceback" in capfd.readouterr().err


def test_bug_has_status_2(tests: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr("signal.signal", lambda *_: None)
    monkeypatch.setattr(sys, "stdout", io.BytesIO())  # It refuses text.
    assert scripts.grade.main([str(tests), "--init"]) == 2
    assert "TypeError" in capfd.readouterr().err


SANDBOX = {
    "trial": "    os.environ.clear()",
    "init": "    isolation.mount_proc()",
    "program": "            os.execvpe(",
    "report": "    os.write(reports, ",
}


def run_changed(folder: Path, place: str, statement: str, tool: str, *options: str) -> subprocess.CompletedProcess[str]:
    """Run a tool in a folder with a correct submission, after adding a statement to a copy of the sandbox."""
    if place != "program":
        require_namespaces()
    copy_sources(hand_in(folder / "copy", {}))
    line = SANDBOX[place]
    edit(
        folder / "copy/tools/grading/running/launch.py",
        line,
        line.replace(line.strip(), f"{statement}; {line.strip()}"),
    )
    command = [sys.executable, str(folder / "copy" / "scripts" / f"{tool}.py"), *options]
    cwd = hand_in(folder / "submission", {"master": SHELL})
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)


@pytest.mark.parametrize(
    ("place", "command"),
    [
        pytest.param("trial", "grade ../tests --master ../copy/master.py", marks=pytest.mark.search),
        ("program", "grade ../tests --submissions ../submission --jobs 1"),
        ("init", "test --jobs 1"),
    ],
)
def test_bug_in_the_sandbox(place: str, command: str, tests: Path, tmp_path: Path) -> None:
    done = run_changed(tmp_path, place, "1 / 0", *command.split())
    assert (done.returncode, "a bug in Daadkvs" in done.stderr, "1 / 0; " in done.stderr) == (2, True, True), done


@pytest.mark.parametrize(
    ("file", "line", "error", "reason"),
    [
        ("launch.py", "    if program.entry_point is None:", "OSError('own text')", "own text"),
        pytest.param(
            "workers.py",
            "        ours, theirs = socket.socketpair()",
            "OSError('own text')",
            "own text",
            marks=pytest.mark.search,
        ),
        pytest.param(
            "workspace.py",
            "        self._home.reset(self._home_template)\n        self._c",
            "OSError('own')",
            "own",
            marks=pytest.mark.search,
        ),
        ("workspace.py", "        variables = self._inherited |", "OSError(5, 'own', '/a/b')", "/a/b: own"),
    ],
)
def test_error_keeps_its_text(file: str, line: str, error: str, reason: str, tests: Path, tmp_path: Path) -> None:
    copy_sources(hand_in(tmp_path / "copy", {}))
    indent = line[: len(line) - len(line.lstrip())]
    edit(tmp_path / "copy/tools/grading/running" / file, line, f"{indent}raise {error}\n{line}")
    command = [sys.executable, "copy/scripts/grade.py", str(tests), "--master=echo a:b"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, done.stderr.endswith(f": {reason}\n")) == (2, True), done


def test_failed_start_names_the_file_as_in_the_submission(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'rm -r ../src; test -n start'\nmaster = 'echo a:b'\n"})
    hand_in(tmp_path, {"ann/src/start": "", "ann/README": "a file"})
    done = grade(tests, "--submissions", tmp_path / "ann")
    assert "It could not be started: src: No such file or directory." in done.stdout


def test_bug_that_cannot_be_reported(tests: Path, tmp_path: Path) -> None:
    done = run_changed(tmp_path, "report", "1 / 0", "grade", str(tests), "--submissions", "../submission", "--jobs=1")
    assert (done.returncode, "a bug in Daadkvs" in done.stderr) == (2, True), done


@pytest.mark.parametrize("target", ["1", "0", "$$"], ids=["init", "group", "itself"])
def test_no_signal_or_status_looks_like_a_bug(target: str) -> None:
    require_namespaces()
    guard = "[ $$ = 2 ] || exit 99"  # Outside a PID namespace, this would signal other processes.
    stopping = {signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU}
    signals = sorted({*signal.Signals} - stopping)  # Of the real-time signals, this has the first and the last.
    commands = [f"{guard}; kill -{int(signum)} {target}; exit 127" for signum in signals]
    with Workers(2) as workers:
        jobs = [Job(None, ("/bin/sh", "-c", command), None, None, Input(()), Limits()) for command in commands]
        results = [result for _, result in workers.run(jobs)]
    assert {result.ending for result in results} == {"ended"} and 99 not in {result.status for result in results}


@pytest.mark.parametrize(
    ("file", "line"),
    [
        pytest.param("intake/submissions.py", "    program, *arguments = submission.command", marks=pytest.mark.search),
        ("judging/marking.py", "    advice = [run.hint] if run.hint else []"),
        pytest.param("results/reporters.py", "    width = max(", marks=pytest.mark.search),
    ],
    ids=["intake", "marking", "results"],
)
def test_bug_names_the_submission(file: str, line: str, tests: Path, tmp_path: Path) -> None:
    copy_sources(hand_in(tmp_path / "copy", {}))
    edit(tmp_path / "copy/tools/grading" / file, line, f"    1 / 0\n{line}")
    hand_in(tmp_path, {"ann/master": SHELL})
    command = [sys.executable, "copy/scripts/grade.py", str(tests), "--submissions", "ann"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, "\nerror: ann: a bug in Daadkvs" in done.stderr) == (2, True), done


@pytest.mark.search
def test_bug_in_the_packed_sandbox(tests: Path, tmp_path: Path) -> None:
    run_changed(tmp_path, "program", "1 / 0", "autograder", str(tests), "-o", "../packed.zip")
    with zipfile.ZipFile(tmp_path / "packed.zip") as packed:
        packed.extractall(tmp_path / "source")
    (tmp_path / "source" / "interpreter").write_text(sys.executable)  # as setup.sh would
    variables = {"AUTOGRADER_ROOT": str(tmp_path), "PATH": os.defpath}
    subprocess.run(["sh", tmp_path / "source" / "run_autograder"], env=variables, timeout=LIMIT_SECONDS, check=True)
    assert "a bug in Daadkvs" in json.loads((tmp_path / "results" / "results.json").read_text())["output"]


@pytest.mark.parametrize(
    "statement", [pytest.param("os.close(-1)", marks=pytest.mark.search), "os.kill(os.getpid(), signal.SIGSYS)"]
)
def test_refused_trial_means_no_namespaces(statement: str, tests: Path, tmp_path: Path) -> None:
    done = run_changed(tmp_path, "trial", statement, "grade", str(tests), "--master=./master", "--fail-under=100")
    assert (done.returncode, done.stderr, "the runs shared" in done.stdout) == (0, "", True)
