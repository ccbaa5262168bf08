"""Building and starting submissions, and reporting why that fails."""

import csv
import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, SHELL, grade, hand_in, marks, scores, tarred, zipped


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


REFUSED = {
    "no program": (
        {"README": "text", "report.pdf": "%PDF"},
        "there is no master or master.py in it, only README and report.pdf",
    ),
    "broken link": (
        {"kvs.tgz": tarred({"README": "text"}, {"master.py": "gone.py"})},
        "there is no master or master.py in it, only README and a broken link master.py",
    ),
    "too deep": (
        {"a/b/c/d/e/f/g/h/i/j/k/" * 2 + "master": SHELL},
        "its folders are nested more than 10 deep, which is as far as the grader searches",
    ),
    "no interpreter": (
        {"master": "#!/usr/bin/env python99\n"},
        "master can't be started: its #! line names 'python99', which is not on this machine",
    ),
    "macos": ({"master": b"\xcf\xfa\xed\xfe\x07\0\0\1"}, "master can't be started: it was built for macOS"),
    "no shebang": (
        {"master": "echo a:b\n"},
        "master can't be started: it is not a binary, and has no first line such as #!/bin/sh",
    ),
    "corrupt": (
        {"kvs.zip": "PK"},
        "kvs.zip can't be unpacked: it is not a valid zip or tar archive, or its compression is not supported",
    ),
    "rar and report": (
        {"kvs.rar": "Rar!\0", "report.pdf": "%PDF"},
        "kvs.rar can't be unpacked: it is not a valid zip or tar archive, or its compression is not supported",
    ),
}


@pytest.mark.long
def test_problems_reach_every_format(tests: Path, tmp_path: Path) -> None:
    folders = [hand_in(tmp_path / name, files) for name, (files, _) in REFUSED.items()]
    problems = [(name, problem) for name, (_, problem) in REFUSED.items()]
    done = grade(tests, "--submissions", *folders, "--csv", tmp_path / "marks.csv", "--json", tmp_path / "marks.json")
    assert done.returncode == 2
    assert done.stderr.splitlines() == [f"error: {tmp_path / name}: {problem}" for name, problem in problems]
    assert done.stdout.startswith("".join(f"{name}: no mark\n  {problem}\n" for name, problem in problems))
    rows = list(csv.reader((tmp_path / "marks.csv").read_text().splitlines()))
    assert rows[2:] == [[name, "", "", problem] for name, problem in problems]
    results = json.loads((tmp_path / "marks.json").read_text())["submissions"]
    assert [(result["name"], result["problem"]) for result in results if result["score"] is None] == problems


@pytest.mark.long
@pytest.mark.parametrize("settings", ["", "build = 'make'\nfiles = ['README']"], ids=["plain", "build"])
def test_empty_submission_is_not_an_error(tests: Path, tmp_path: Path, settings: str) -> None:
    hand_in(tests, {"tests.toml": f"[defaults]\n{settings}\n"})
    folder = hand_in(tmp_path / "in", {"a.zip": zipped({}), "b.zip": "", "c/desktop.ini": "x", "d.py": ""})
    (folder / "e").mkdir()
    done = grade(tests, "--submissions", *folder.iterdir(), "--json", "-")
    assert done.returncode == 0 and "error" not in done.stderr and "is empty, so the mark is 0" in done.stderr
    results = json.loads(done.stdout)["submissions"]
    assert [(result["score"], result["problem"]) for result in results] == [(0, "the submission is empty")] * 5


@pytest.mark.parametrize("setting", ["master", "build"])
@pytest.mark.long
def test_missing_tool_is_one_error(tests: Path, tmp_path: Path, setting: str) -> None:
    hand_in(tests, {"tests.toml": f"[defaults]\n{setting} = 'no-such-tool x'\n[submissions.eve]\n{setting} = ''\n"})
    folder = hand_in(tmp_path / "in", dict.fromkeys(("ann.sh", "bob.sh", "eve.sh"), SHELL))
    done = grade(tests, "--submissions", *folder.iterdir())
    (error,) = done.stderr.splitlines()
    assert done.returncode == 2 and "no-such-tool" in error
    assert "eve: 1 of 1" in done.stdout


@pytest.mark.long
@pytest.mark.parametrize("check", [pytest.param("outputs", marks=pytest.mark.search), "guarantees"])
def test_missing_package_needs_attention(tests: Path, tmp_path: Path, check: str) -> None:
    hand_in(tests, {"tests.toml": f"[defaults]\ncheck = '{check}'\n"})
    folder = hand_in(tmp_path / "in", {"ann.py": "import coursework", "bob.py": "print('a:c')"})
    done = grade(tests, "--submissions", *folder.iterdir(), "--quiet")
    (line,) = [line for line in done.stderr.splitlines() if "it answered no get" in line]
    assert line.startswith("  ann: ") and "coursework" in line and "Needs your attention:\n" in done.stderr


@pytest.mark.long
def test_sockets_and_fifos_are_skipped(tests: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(hand_in(tmp_path / "ann", {"master": SHELL}))
    os.mkfifo("pipe")
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("socket")
    assert scores(tests, "--submissions", tmp_path / "ann") == {"ann": 1}


@pytest.mark.long
def test_rpyc_and_msgpack_are_available(tests: Path, tmp_path: Path) -> None:
    program = "import os, rpyc\nfrom msgpack import packb\n" + CORRECT
    folder = hand_in(tmp_path / "in", {"ann.py": program, "bob.py": "#!/usr/bin/env python3\n" + program})
    results = marks(tests, "--submissions", *folder.iterdir()).values()
    note = "It imports msgpack and rpyc; on Gradescope, that needs `autograder --requirements`."
    assert [(result["score"], result["notes"]) for result in results] == [(1, [note])] * 2


@pytest.mark.long
def test_python_option_replaces_our_packages(tests: Path, tmp_path: Path, python: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master.py": "import rpyc\n" + CORRECT})
    assert scores(tests, "--submissions", ann, "--python", python) == {"ann": None}


@pytest.mark.long
def test_missing_execute_permission(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"master": SHELL, "README": ""}, executable=False)
    (found,) = marks(tests, "--submissions", ann).values()
    assert (found["score"], found["notes"]) == (1, ["master is not executable, but was started anyway."])
    assert not os.access(ann / "master", os.X_OK)


@pytest.mark.long
def test_command_names_the_file(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"Kvs.py": CORRECT, "util.py": ""})
    bob = hand_in(tmp_path / "bob", {"other.py": CORRECT, "util.py": ""})
    found = marks(tests, "--submissions", ann, bob, "--master", "python3 kvs.py")
    assert (found["ann"]["score"], found["ann"]["notes"]) == (1, ["Kvs.py was used as kvs.py."])
    assert found["bob"]["problem"] == "there is no kvs.py in it, only other.py and util.py"
    found = marks(tests, "--submissions", ann, "--master", "no-such-program kvs.py")
    assert found["ann"]["problem"] == "there is no program no-such-program on this machine"


@pytest.fixture
def python(tmp_path: Path) -> Path:
    """Create a virtual environment with a package of its own."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tmp_path / "course")], check=True)
    (packages,) = (tmp_path / "course").glob("lib/python*/site-packages")
    (packages / "coursework.py").write_text(CORRECT)
    return tmp_path / "course" / "bin" / "python"


@pytest.mark.long
def test_python_option(tests: Path, tmp_path: Path, python: Path) -> None:
    submissions = [
        hand_in(tmp_path / "plain", {"master.py": "import coursework\n"}, executable=False),
        hand_in(tmp_path / "executable", {"master.py": "#!/usr/bin/env python3\nimport coursework\n"}),
        hand_in(tmp_path / "shell", {"master": "#!/bin/sh\nexec python3 -c 'import coursework'\n"}),
    ]
    found = marks(tests, "--submissions", *submissions, "--python", python)
    assert {name: one["score"] for name, one in found.items()} == {"plain": 1, "executable": 1, "shell": 1}
    found = marks(tests, "--submissions", *submissions)
    assert {name: one["score"] for name, one in found.items()} == dict.fromkeys(("plain", "executable", "shell"))
    assert "End of stderr: ModuleNotFoundError: No module named 'coursework'" in found["plain"]["problem"]


def test_missing_python(tests: Path) -> None:
    done = grade(tests, "--master", "true", "--python", "python99")
    assert (done.returncode, done.stderr) == (2, "error: python99: there is no such Python\n")


@pytest.mark.long
def test_build_runs_once(tests: Path, tmp_path: Path) -> None:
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
    assert found["slow"]["problem"].startswith("its build (make) timed out after ")
    assert "is slow" in found["slow"]["build"]


@pytest.mark.long
def test_required_files(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nfiles = ['master.py', 'README*', '*.pdf']\n"})
    ann = hand_in(tmp_path / "ann", {"master.py": CORRECT, "README.md": "", "report.pdf": ""})
    bob = hand_in(tmp_path / "bob", {"master.py": CORRECT})
    found = marks(tests, "--submissions", ann, bob)
    assert found["ann"]["score"] == 1
    assert found["bob"]["problem"] == "it is missing README* and *.pdf"


@pytest.mark.long
def test_settings_per_submission(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"kvs.py": "print('> a is b')\n", "util.py": ""})
    bob = hand_in(tmp_path / "bob", {"master.py": CORRECT})
    own = "[submissions.ann]\nmaster = 'python3 kvs.py'\npattern = '^> (?P<key>.*) is (?P<value>.*)$'\n"
    hand_in(tests, {"tests.toml": own})
    found = marks(tests, "--submissions", ann, bob)
    assert {name: one["score"] for name, one in found.items()} == {"ann": 1, "bob": 1}
    done = grade(tests, "--submissions", bob)
    assert (done.returncode, done.stderr) == (0, f"warning: {tests}/tests.toml: there is no submission 'ann'\n")


TWO_PROGRAMS = {"new/master.py": CORRECT, "old/master.py": CORRECT}
UNUSABLE_ARCHIVES = {
    "a.rar": b"Rar!\0",
    "b.7z": b"7z\0",
    "c.zip": zipped({"kvs.rar": b"Rar!\0"}),
    "d.tgz": tarred(TWO_PROGRAMS)[:40],
    "e.tgz": tarred(TWO_PROGRAMS),
}


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "other"),
    [
        ((), {"f.tgz": tarred({"README": "text", "report.pdf": "%PDF"})}),
        (("--master", f"{sys.executable} -m master"), {"f.zip": zipped(TWO_PROGRAMS)}),
    ],
    ids=["default", "command"],
)
def test_unusable_archive_is_an_error(
    tests: Path, tmp_path: Path, options: tuple[str, ...], other: dict[str, bytes]
) -> None:
    folder = hand_in(tmp_path / "in", UNUSABLE_ARCHIVES | other)
    done = grade(tests, "--submissions", *folder.iterdir(), *options, "--json", "-")
    report = json.loads(done.stdout)
    assert (done.returncode, len(report["problems"])) == (2, 6)
    assert [result["score"] for result in report["submissions"]] == [None] * 6
