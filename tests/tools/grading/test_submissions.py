"""What was handed in is started as it was meant, or the marks say why it can't be."""

from __future__ import annotations

import csv
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import RIGHT, SCRIPT, SHELL, grade, hand_in, marks

pytestmark = pytest.mark.long


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    folder = tmp_path / "tests"
    folder.mkdir()
    (folder / "one.txt").write_text(SCRIPT)
    return folder


# -- how it is started --------------------------------------------------------------------------------------

STARTED = {
    "one folder too deep": ({"kvs-main/master": SHELL, "__MACOSX/x": "", ".DS_Store": ""}, ""),
    "another letter case": ({"Master.py": RIGHT, "README": ""}, "Master.py was taken for master.py."),
    "a single program": ({"kvs.py": RIGHT}, ""),
    "Windows lines in Python": ({"master.py": "#!/usr/bin/env python3\r\n" + RIGHT}, ""),
}


@pytest.mark.parametrize("how", STARTED)
def test_it_is_started_all_the_same(tests: Path, tmp_path: Path, how: str) -> None:
    files, note = STARTED[how]
    (found,) = marks(tests, "--submissions", hand_in(tmp_path / "ann", files)).values()
    assert (found["score"], found["notes"], found["problem"]) == (1, [note] if note else [], None)


def test_a_program_that_is_not_executable_is_started_and_stays_as_it_is(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master": SHELL, "README": ""}, executable=False)
    (found,) = marks(tests, "--submissions", ann).values()
    assert (found["score"], found["notes"]) == (1, ["master is not executable, and was started all the same."])
    assert not os.access(ann / "master", os.X_OK)


@pytest.mark.parametrize("folder", ["kvs", "."], ids=["a folder in it", "files in it"])
def test_a_zip_file_is_unpacked(tests: Path, tmp_path: Path, folder: str) -> None:
    hand_in(tmp_path / "made" / folder, {"master": SHELL, "README": ""})
    shutil.make_archive(str(tmp_path / "in" / "ann"), "zip", tmp_path / "made")
    moodle = tmp_path / "in" / "bob"  # as learning platforms do it
    moodle.mkdir()
    shutil.copy(tmp_path / "in" / "ann.zip", moodle)
    found = marks(tests, "--submissions", tmp_path / "in" / "ann.zip", moodle)
    assert {name: one["score"] for name, one in found.items()} == {"ann": 1, "bob": 1}


# -- why it can't be started --------------------------------------------------------------------------------

REFUSED = {
    "nothing": ({}, "there is no master or master.py in it: it is empty"),
    "another name": (
        {"kvs.py": RIGHT, "util.py": ""},
        "there is no master or master.py in it, only kvs.py, util.py",
    ),
    "one folder too deep, beside others": (
        {"code/master.py": RIGHT, "README": ""},
        "there is no master or master.py in it, but there is code/master.py",
    ),
    "several submissions": (
        {"ann/master.py": RIGHT, "bob/master.py": RIGHT},
        "there is no master or master.py in it; if it is a folder of submissions, give {folder}/*",
    ),
    "Windows lines": (
        {"master": SHELL.replace("\n", "\r\n")},
        "master can't be started: its first line ends as on Windows (CR LF), and the system takes the CR for a part of "
        "'/bin/sh'",
    ),
    "no interpreter": (
        {"master": "#!/usr/bin/env python99\n"},
        "master can't be started: its first line names 'python99', which is not on this machine",
    ),
    "built for another system": (
        {"master": b"\xcf\xfa\xed\xfe\x07\0\0\1"},
        "master can't be started: it was built for macOS",
    ),
    "no first line": (
        {"master": "echo a:b\n"},
        "master can't be started: it is no program, and has no first line such as #!/bin/sh",
    ),
    "a damaged zip file": ({"kvs.zip": "PK"}, "kvs.zip can't be unpacked: File is not a zip file"),
}


@pytest.mark.parametrize("why", REFUSED)
def test_the_marks_say_why_it_cannot_be_started(tests: Path, tmp_path: Path, why: str) -> None:
    files, told = REFUSED[why]
    folder = tmp_path / "in"
    folder.mkdir()
    hand_in(folder, files)
    told = told.format(folder=folder)
    done = grade(tests, "--submissions", folder, "--csv", tmp_path / "marks.csv", "--json", tmp_path / "marks.json")
    assert (done.returncode, done.stderr) == (2, f"error: {folder}: {told}\n")
    assert done.stdout == f"in: 0 of 1 points\n  {told}\n"
    assert list(csv.reader((tmp_path / "marks.csv").open()))[2] == ["in", "0", "0", told]
    (found,) = json.loads((tmp_path / "marks.json").read_text())["submissions"]
    assert (found["score"], found["max_score"], found["problem"]) == (0, 1, told)


def test_a_command_looks_for_the_file_that_it_names(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"Kvs.py": RIGHT, "util.py": ""})
    bob = hand_in(tmp_path / "bob", {"other.py": RIGHT, "util.py": ""})
    found = marks(tests, "--submissions", ann, bob, "--master", "python3 kvs.py")
    assert (found["ann"]["score"], found["ann"]["notes"]) == (1, ["Kvs.py was taken for kvs.py."])
    assert found["bob"]["problem"] == "there is no kvs.py in it, only other.py, util.py"
    found = marks(tests, "--submissions", ann, "--master", "no-such-program kvs.py")
    assert found["ann"]["problem"] == "there is no program no-such-program on this machine"


# -- which Python runs it -----------------------------------------------------------------------------------


@pytest.fixture
def python(tmp_path: Path) -> Path:
    """An environment with a package that no other has."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tmp_path / "course")], check=True)
    (packages,) = (tmp_path / "course").glob("lib/python*/site-packages")
    (packages / "coursework.py").write_text(RIGHT)
    return tmp_path / "course" / "bin" / "python"


def test_a_program_has_the_packages_that_the_teacher_names(tests: Path, tmp_path: Path, python: Path) -> None:
    class_ = [
        hand_in(tmp_path / "plain", {"master.py": "import coursework\n"}, executable=False),
        hand_in(tmp_path / "executable", {"master.py": "#!/usr/bin/env python3\nimport coursework\n"}),
        hand_in(tmp_path / "shell", {"master": "#!/bin/sh\nexec python3 -c 'import coursework'\n"}),
    ]
    found = marks(tests, "--submissions", *class_, "--python", python)
    assert {name: one["score"] for name, one in found.items()} == {"plain": 1, "executable": 1, "shell": 1}
    found = marks(tests, "--submissions", *class_)
    assert {name: one["score"] for name, one in found.items()} == {"plain": 0, "executable": 0, "shell": 0}
    notes = found["plain"]["tests"][0]["notes"]
    assert "Its last words on stderr: ModuleNotFoundError: No module named 'coursework'" in notes[-1]


def test_a_program_does_not_have_the_packages_of_daadkvs(tests: Path, tmp_path: Path) -> None:
    if sys.prefix == sys.base_prefix:
        pytest.skip("needs an environment of its own")
    program = "from importlib.util import find_spec\nprint('a:b' if find_spec('setproctitle') is None else 'a:c')\n"
    (found,) = marks(tests, "--submissions", hand_in(tmp_path / "ann", {"master.py": program}, False)).values()
    assert found["score"] == 1


def test_a_python_that_is_not_there_is_one_error(tests: Path) -> None:
    done = grade(tests, "--master", "true", "--python", "python99")
    assert (done.returncode, done.stderr) == (2, "error: python99: there is no such Python\n")


# -- what tests.toml says of submissions --------------------------------------------------------------------


def test_a_submission_is_built_once_and_its_output_is_in_the_marks(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"two.txt": SCRIPT, "tests.toml": "[defaults]\nbuild = 'make'\nbuild_timeout = 20\n"})
    makefile = "master: master.sh\n\tdate +%N >> built\n\tcp master.sh master\n\tchmod +x master\n"
    program = '#!/bin/sh\necho a:b\ntest "$(wc -l < built)" -eq 1 || echo built again\n'
    ann = hand_in(tmp_path / "ann", {"Makefile": makefile, "master.sh": program})
    bob = hand_in(tmp_path / "bob", {"Makefile": "master:\n\techo master.c:3:1: error: no main >&2; exit 3\n"})
    slow = hand_in(tmp_path / "slow", {"Makefile": "master:\n\techo is slow; sleep 100\n"})
    hand_in(tests, {"tests.toml": (tests / "tests.toml").read_text() + "[submissions.slow]\nbuild_timeout = 0.5\n"})
    found = marks(tests, "--submissions", ann, bob, slow)
    assert (found["ann"]["score"], found["ann"]["problem"]) == (2, None)
    assert "cp master.sh master" in found["ann"]["build"]
    assert not (ann / "master").exists()
    assert found["bob"]["problem"] == "its build (make) failed with exit status 2: master.c:3:1: error: no main"
    assert found["slow"]["problem"].startswith("its build (make) had not ended after ")
    assert "is slow" in found["slow"]["build"]


def test_required_files_are_missed_by_name(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nfiles = ['master.py', 'README*', '*.pdf']\n"})
    ann = hand_in(tmp_path / "ann", {"master.py": RIGHT, "README.md": "", "report.pdf": ""})
    bob = hand_in(tmp_path / "bob", {"master.py": RIGHT})
    found = marks(tests, "--submissions", ann, bob)
    assert found["ann"]["score"] == 1
    assert found["bob"]["problem"] == "it lacks README* and *.pdf"


def test_a_submission_may_have_a_pattern_and_a_command_of_its_own(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"kvs.py": "print('> a is b')\n", "util.py": ""})
    bob = hand_in(tmp_path / "bob", {"master.py": RIGHT})
    own = "[submissions.ann]\nmaster = 'python3 kvs.py'\npattern = '^> (?P<key>.*) is (?P<value>.*)$'\n"
    hand_in(tests, {"tests.toml": own})
    found = marks(tests, "--submissions", ann, bob)
    assert {name: one["score"] for name, one in found.items()} == {"ann": 1, "bob": 1}
    done = grade(tests, "--submissions", bob)
    assert (done.returncode, done.stderr) == (0, f"warning: {tests}/tests.toml: there is no submission 'ann'\n")


@pytest.mark.parametrize(
    ("settings", "told"),
    [
        ("[defaults]\nfiles = 'a'\n", "files is a list of strings, not 'a'"),
        ("[submissions.ann]\npoints = 3\n", "submission 'ann': there is no setting 'points'; there are build, "),
        ("[tests.one]\nbuild = 'make'\n", "test 'one': there is no setting 'build'; there are "),
        ("submissions = 3\n", "settings stand in tables [submissions.NAME]"),
        ("tests = 3\n", "settings stand in tables [tests.NAME]"),
        ("defaults = 3\n", "[defaults] is a table"),
    ],
)
def test_a_wrong_setting_is_one_clear_line(tests: Path, settings: str, told: str) -> None:
    hand_in(tests, {"tests.toml": settings})
    done = grade(tests, "--master", "true")
    assert done.returncode == 2
    (line,) = done.stderr.splitlines()
    assert line.startswith(f"error: {tests}/tests.toml: {told}")
