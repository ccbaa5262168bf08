"""`daadkvs grade` from end to end, with the sample programs in support/peers."""

import csv
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from support.grades import grade, zipped

from scripts.dev.driver import LIMIT_SECONDS, ROOT, titles, wait_until

PEERS = ROOT / "tests" / "support" / "peers"

SESSIONS = """\
#: tags = ["sessions"]
joinServer 0
joinServer 1
joinClient 5 0
put 5 a old
stabilize
breakConnection 0 1
put 5 a new
createConnection 5 1
breakConnection 5 0
get 5 a
put 5 a own
createConnection 0 1
stabilize
get 5 a
printStore 0
"""

CONFLICT = """\
# Client 5 puts last, at the server with the lower id.
joinServer 0
joinServer 1
joinClient 5 0
joinClient 6 1
breakConnection 0 1
put 6 k first
put 5 k last
createConnection 0 1
stabilize
get 5 k
printStore 1
"""

MARKS = {
    "right.py": (2, 2),
    "orphans.py": (2, 2),
    "forgets.py": (1.3333, 2),
    "rereads.py": (1.6667, 2),
    "by_id.py": (1, 2),
    "hangs.py": (None, 2),
    "binary.py": (None, 2),
    "endless.py": (0, 2),
    "forks.py": (None, 2),
}
"""The expected score and maximum of each sample program."""

WRONG_ANSWERS = "forgets.py", "rereads.py", "by_id.py"


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    folder = tmp_path / "tests"
    folder.mkdir()
    (folder / "conflict.txt").write_text(CONFLICT)
    (folder / "sessions.txt").write_text(SESSIONS)
    return folder


@pytest.fixture(autouse=True)
def no_leftovers(tmp_path: Path) -> Iterator[None]:
    yield
    wait_until(lambda: not [title for title in titles().values() if str(tmp_path) in title], "the end of all programs")
    assert not list(tmp_path.glob("daadkvs-grade-*"))


def results(tests: Path, *options: str) -> dict[str, Any]:
    """Grade without errors, and return the JSON of each submission by name."""
    done = grade(tests, *options, "--json", "-")
    assert done.returncode == 0, done.stderr
    return {one["name"]: one for one in json.loads(done.stdout)["submissions"]}


def hand_in(folder: Path, peer: str) -> Path:
    """Make a submission folder from a sample program."""
    submission = folder / peer
    submission.mkdir(parents=True)
    shutil.copy(PEERS / peer, submission / "master.py")
    shutil.copy(PEERS / "right.py", submission / "right.py")
    return submission


# -- marks -------------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize(
    "namespaces", [True, pytest.param(False, marks=pytest.mark.search)], ids=["namespaces", "no-namespaces"]
)
def test_sample_programs(tests: Path, tmp_path: Path, namespaces: bool) -> None:
    """A wrong answer is judged alike in both modes, so only one has those programs."""
    marks = {peer: mark for peer, mark in MARKS.items() if namespaces or peer not in WRONG_ANSWERS}
    submissions = [str(hand_in(tmp_path / "in", peer)) for peer in marks]
    options = ["--submissions", *submissions, "--timeout", "5", "--processes", "40", "--output", "1"]
    found = results(tests, *options, *([] if namespaces else ["--no-namespaces"]))
    scores = {name: (one["score"], one["max_score"]) for name, one in found.items()}
    assert scores == marks
    notes = {name: one["problem"] or " ".join(one["tests"][0]["notes"]) for name, one in found.items()}
    assert notes["right.py"] == ""
    assert notes["orphans.py"] == "It left 2 processes running, which were killed."
    assert "It exceeded the time limit of 5 s" in notes["hangs.py"]
    assert "It printed binary data." in notes["binary.py"]
    assert "It exceeded the output limit and was killed." in notes["endless.py"]
    assert "It exceeded the process limit and was killed." in notes["forks.py"]


@pytest.mark.long
def test_difference_is_explained(tests: Path) -> None:
    found = results(tests, "--only", "sessions", "--master", f"{sys.executable} {PEERS / 'rereads.py'}")
    (difference,) = found[Path(sys.executable).name]["tests"][0]["differences"]
    assert (difference["line"], difference["command"]) == (11, "get 5 a")
    assert (difference["expected"], difference["came"]) == (["a:ERR_DEP"], "a:old")
    why = " ".join(difference["why"])
    assert "can't print a:old here: client 5 wrote a = new in line 8" in why
    assert "Client 5 asked server 1, which had old." in why.partition("in a correct run:")[2]


@pytest.mark.long
def test_settings(tests: Path, tmp_path: Path) -> None:
    """Points, runs, free conflicts, and patterns, from tests.toml and from headers."""
    pattern = r"^\[.*\] (?P<key>\S+) = (?P<value>.*)$"
    (tests / "tests.toml").write_text(
        f"[defaults]\npattern = '{pattern}'\norder = 'free'\nruns = 2\n[tests.conflict]\npoints = 3\n"
    )
    found = results(tests, "--submissions", str(hand_in(tmp_path / "in", "decorated.py")))["decorated.py"]
    assert [(one["score"], one["runs"], one["right_runs"]) for one in found["tests"]] == [(3, 2, 2), (1, 2, 2)]
    assert found["tests"][1]["tags"] == ["sessions"]
    (tests / "tests.toml").write_text("[tests.conflict]\nconflicts = 'any, but everywhere the same'\n")
    found = results(tests, "--submissions", str(hand_in(tmp_path / "in", "by_id.py")))
    assert found["by_id.py"]["score"] == 2


@pytest.mark.long
def test_line_by_line(tests: Path) -> None:
    master = f"{sys.executable} {PEERS / 'right.py'}"
    (found,) = results(tests, "--master", master, "--per-line", "0.01").values()
    assert found["score"] == 2


@pytest.mark.long
def test_expected_output_file(tests: Path) -> None:
    (tests / "conflict.out").write_text("k:first\nk:first\n")
    (found,) = results(tests, "--master", f"{sys.executable} {PEERS / 'by_id.py'}").values()
    assert found["tests"][0]["passed"]


# -- formats -----------------------------------------------------------------------------------------------


@pytest.mark.long
def test_formats_agree(tests: Path, tmp_path: Path) -> None:
    submissions = [str(hand_in(tmp_path / "in", peer)) for peer in ("right.py", "by_id.py")]
    files = {name: str(tmp_path / f"out.{name}") for name in ("csv", "tap", "summary")}
    if find_spec("junitparser"):
        files["junit"] = str(tmp_path / "out.junit")
    options = [arg for name, path in files.items() for arg in (f"--{name}", path)]
    done = grade(tests, "--submissions", *submissions, *options, "--fail-under", "90")
    assert (done.returncode, done.stderr) == (1, "")
    assert re.findall(r"^\S.*points$", done.stdout, re.MULTILINE) == [
        "right.py: 2 of 2 points",
        "by_id.py: 1 of 2 points",
    ]
    rows = list(csv.reader(Path(files["csv"]).read_text().splitlines()))
    assert rows[0] == ["submission", "score", "conflict", "sessions", "problem"]
    assert rows[2:] == [["right.py", "2.0", "1.0", "1.0", ""], ["by_id.py", "1.0", "0.0", "1.0", ""]]
    points = re.findall("^(ok|not ok) (.*)$", Path(files["tap"]).read_text(), re.MULTILINE)
    assert [status for status, _ in points] == ["ok", "ok", "not ok", "ok"]
    assert points[2][1] == "3 - by_id.py: conflict"
    assert "## by\\_id.py: 1 of 2 points" in Path(files["summary"]).read_text()
    if "junit" in files:
        suites = ElementTree.parse(files["junit"]).getroot().findall("testsuite")
        assert [(one.get("name"), one.get("failures")) for one in suites] == [("right.py", "0"), ("by_id.py", "1")]


# -- bad input ---------------------------------------------------------------------------------------------


@pytest.mark.long
def test_problems_do_not_stop_grading(tests: Path, tmp_path: Path) -> None:
    (tests / "wrong.txt").write_text("joinServer 0\njump 1\n")
    (tests / "later.txt").write_text("joinServer 0\nkillServer 3\n")
    correct = hand_in(tmp_path / "in", "right.py")
    idle = tmp_path / "in" / "idle"
    idle.mkdir()
    (idle / "master").write_text("#!/bin/sh\n")
    missing = tmp_path / "in" / "nobody"
    missing.symlink_to("nowhere")
    done = grade(tests, "--submissions", *map(str, (correct, idle, missing)))
    assert done.returncode == 2
    wanted = "set `errors = true` if that is intended"
    assert [line.replace(f"{tmp_path}/", "") for line in done.stderr.splitlines()] == [
        f"error: tests/later.txt: line 2 is an error (it can't be executed); {wanted}",
        f"error: tests/wrong.txt: line 2 is an error (unknown command: jump); {wanted}",
        "error: in/nobody: no such submission",
    ]
    assert "right.py: 2 of 2 points" in done.stdout
    assert "idle: no mark" in done.stdout
    assert "master is not executable, but was started anyway." in done.stdout


@pytest.mark.long
def test_program_on_path(tests: Path) -> None:
    done = grade(tests, "--master", "true")
    assert (done.stderr, done.returncode) == ("", 0)
    assert done.stdout.startswith("true: ")


@pytest.mark.long
@pytest.mark.parametrize(
    "options", [" --gossip-interval 0", pytest.param(" --no-such-option", marks=pytest.mark.search)]
)
def test_warm_start_gives_same_marks(tests: Path, options: str) -> None:
    own = str(ROOT / "master.py")
    (warm,) = results(tests, "--only", "sessions", "--master", f"{own}{options}").values()
    (cold,) = results(tests, "--only", "sessions", "--master", f"{sys.executable} {own}{options}").values()
    assert warm["score"] == cold["score"] == (None if options == " --no-such-option" else 1)


@pytest.mark.long
@pytest.mark.parametrize(
    ("files", "options", "message"),
    [
        ({}, ["--master", "true"], "it has no scripts"),
        ({"a.txt": "stabilize\n"}, [], "there is nothing to grade"),
        ({"a.txt": "stabilize\n"}, ["--master", "no-such-program"], "no-such-program: no such program"),
        (
            {"a.txt": "stabilize\n", "tests.toml": "[defaults]\npoints = 'x'\n"},
            ["--master", "true"],
            "points must be a number",
        ),
        ({"a.txt": "stabilize\n", "tests.toml": "[[[\n"}, ["--master", "true"], "tests.toml: "),
        (
            {"a.txt": "stabilize\n", "tests.toml": "[defaults]\npoints\u00a0= 2\n"},
            ["--master", "true"],
            "; it contains U+00A0 (no-break space), which is invisible",
        ),
        ({"a.txt": "#: points\n"}, ["--master", "true"], "its header is not TOML"),
        ({"a.txt": "stabilize\n", "a.out": "k:v\n"}, ["--master", "true"], "a.out doesn't match the script"),
        ({"a.txt": "stabilize\n"}, ["--master", "true", "--only", "b"], "there is no test 'b'"),
        ({"a.txt": "stabilize\n"}, ["--master", "true", "--user", "nobody-like-that"], "there is no user"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bad_input_is_one_error(tmp_path: Path, files: dict[str, str], options: list[str], message: str) -> None:
    folder = tmp_path / "tests"
    folder.mkdir()
    for name, text in files.items():
        (folder / name).write_text(text)
    done = grade(folder, *options)
    assert done.returncode == 2
    (line,) = done.stderr.splitlines()
    assert line.startswith("error: ") and message in line


@pytest.mark.long
@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda signum: signum.name)
def test_signal_leaves_nothing(tests: Path, tmp_path: Path, signum: signal.Signals) -> None:
    peer = hand_in(tmp_path / "in", "hangs.py")
    mark = f"--mark={tmp_path}"
    command = [sys.executable, str(ROOT / "scripts" / "grade.py"), str(tests), "--submissions", str(peer)]
    command += ["--master", f"{sys.executable} master.py {mark}", "--timeout", "1000"]
    variables = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=variables) as grader:
        wait_until(lambda: any(title.endswith(f"master.py {mark}") for title in titles().values()), "a program")
        grader.send_signal(signum)
        stdout, stderr = grader.communicate(timeout=LIMIT_SECONDS)
    assert (stdout, stderr) == (b"", b"")
    assert grader.returncode == {signal.SIGINT: 130, signal.SIGTERM: 143, signal.SIGKILL: -9}[signum]
    wait_until(lambda: not list(tmp_path.glob("daadkvs-grade-*")), "the end of the private folders")


# -- the manual --------------------------------------------------------------------------------------------


@pytest.mark.long
def test_commands_in_manual(tmp_path: Path) -> None:
    manual = "".join((ROOT / "docs" / page).read_text() for page in ("grading.md", "writing-tests.md"))
    commands = "".join(re.findall(r"```sh\n(.*?)```", manual, re.DOTALL)).splitlines()
    (tmp_path / "requirements.txt").touch()
    students = "rereads.py,101,\nright.py,102,\nAnn,103,\nJo,104,\n"
    (tmp_path / "export.csv").write_text(f"Student,ID,Section,Store (7)\nPoints Possible,,,10.00\n{students}")
    (tmp_path / "submissions.zip").write_bytes(zipped({"jo_104_9004_master.py": (PEERS / "right.py").read_text()}))
    launcher = f'daadkvs() {{ {sys.executable} {ROOT / "scripts" / "subcommands.py"} "$@"; }}; '
    master = tmp_path / "master"
    master.write_text(f'#!/bin/sh\nexec {sys.executable} {ROOT / "master.py"} "$@"\n')
    master.chmod(0o755)
    (tmp_path / "lessons").mkdir()
    shutil.copy(ROOT / "examples" / "2-sessions.txt", tmp_path / "lessons")
    for peer in ("right.py", "rereads.py"):
        hand_in(tmp_path / "handed-in", peer)
    (tmp_path / "handed-in" / "ann.zip").write_bytes(zipped({"master.py": (PEERS / "right.py").read_text()}))
    variables = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "TMPDIR": str(tmp_path)}
    for command in commands:
        if "--gradebook" in command:  # Ann gets a hand mark first.
            marks = tmp_path / "marks.csv"
            marks.write_text(re.sub(r"(?m)^ann,[^,]*", "ann,0", marks.read_text()))
        if command.endswith("--init"):  # The examples go on with another suite.
            assert "\nrereads.py," in (tmp_path / "marks.csv").read_text()  # although Ann was graded again
            assert (tmp_path / "upload.csv").read_text().endswith("Ann,103,,0.00\nJo,104,,10.00\n")
            for output in ("marks.csv", ".marks.csv.record", "upload.csv"):
                (tmp_path / output).unlink()
            shutil.rmtree(tmp_path / "pages")
        done = subprocess.run(
            launcher + command,
            shell=True,
            cwd=tmp_path,
            env=variables,
            capture_output=True,
            text=True,
            timeout=3 * LIMIT_SECONDS,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, ""), command
        for path in tmp_path.glob("homework/tests/[0-9]*"):
            if not path.name.startswith(("01-", "02-")):  # two tests of the assignment are enough
                path.unlink()
    assert "rereads.py,0.8571,0.8571," in (tmp_path / "marks.csv").read_text()
    assert "0.86 of 1 points" in (tmp_path / "pages" / "rereads.py.html").read_text()
