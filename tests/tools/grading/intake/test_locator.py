"""Finding the program in a submission, however it was packaged."""

import json
import os
import sys
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, SHELL, Files, grade, hand_in, marks, scores, tarred, zipped
from support.record_runs import by_title

from tools.grading.intake.locator import Locator
from tools.grading.judging.settings import SubmissionSettings


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


PROGRAM = {"master.py": "import store\n", "store.py": CORRECT}

FOUND = {
    "wrapped": ({"kvs-main/master": SHELL, "__MACOSX/x": "", ".DS_Store": ""}, ""),
    "letter case": ({"Master.py": CORRECT, "README": ""}, "Master.py was used as master.py."),
    "single file": ({"kvs.py": CORRECT}, ""),
    "single program": ({"kvs.py": CORRECT, "report.pdf": "%PDF"}, "kvs.py was used."),
    "crlf": ({"master.py": "#!/usr/bin/env python3\r\n" + CORRECT}, ""),
    "src": ({"src/master.py": "print(open('../README').read())", "README": "a:b"}, "src/master.py was used."),
    "shallowest": ({"src/master.py": CORRECT, "old/v1/master.py": "1 / 0"}, "src/master.py was used."),
    "desktop": ({"kvs/master.py": CORRECT, "desktop.ini": "x"}, "kvs/master.py was used."),
    "zip": ({"kvs.zip": zipped(PROGRAM)}, ""),
    "zip and report": ({"kvs.zip": zipped(PROGRAM), "report.pdf": "%PDF"}, "kvs.zip/master.py was used."),
    "corrupt extra": ({"kvs.zip": zipped(PROGRAM), "logs.zip": "PK"}, "kvs.zip/master.py was used."),
    "backslashes": ({"kvs.zip": zipped({"k\\": "", "k\\master.py": "import lib.a", "k\\lib\\a.py": CORRECT})}, ""),
    "symlink": ({"kvs.zip": zipped({"src/main.py": CORRECT}, {"master.py": "src/main.py"})}, ""),
    "tar": ({"kvs.tar": tarred(PROGRAM, compression="")}, ""),
    "nested": ({"kvs.ZIP": zipped({"kvs.tar.gz": tarred(PROGRAM)})}, ""),
}


@pytest.mark.long
def test_program_is_found(tests: Path, tmp_path: Path) -> None:
    results = marks(tests, "--submissions", *(hand_in(tmp_path / name, files) for name, (files, _) in FOUND.items()))
    assert {name: (result["score"], " ".join(result["notes"])) for name, result in results.items()} == {
        name: (1, note) for name, (_, note) in FOUND.items()
    }


@pytest.mark.parametrize(
    ("files", "is_empty"),
    [
        ({".kvs/master.py": CORRECT}, False),
        ({"__kvs/src/Master.java": "class"}, False),
        ({".master.py": CORRECT}, False),
        ({".git/objects/a": "work"}, False),
        ({"kvs/.keep": "", ".old/master.py": CORRECT}, False),
        ({"kvs.zip": zipped({"kvs/.src/master.py": CORRECT})}, False),
        ({".kvs/master.py": "", ".gitignore": "*.pyc", "kvs/Thumbs.db": "x"}, True),
        ({"kvs.zip": zipped({"kvs/.DS_Store": "x", "kvs/._a": "x", "__MACOSX/kvs/a": "x"})}, True),
    ],
)
def test_hidden_work_is_not_empty(tmp_path: Path, files: Files, is_empty: bool) -> None:
    assert Locator(hand_in(tmp_path, files), SubmissionSettings()).is_empty() == is_empty


@pytest.mark.long
def test_ambiguity_names_candidates(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {"new/master.py": CORRECT, "old.zip": zipped(PROGRAM)})
    bob = hand_in(tmp_path / "bob", {"kvs.py": CORRECT, "util.py": ""})
    done = grade(tests, "--submissions", ann, bob, hand_in(tmp_path / "eve", PROGRAM))
    assert done.returncode == 2
    assert "eve: 1 of 1" in done.stdout
    assert done.stdout.splitlines()[-3:] == [
        "Needs your attention:",
        "  ann: the program is ambiguous: the candidates are new/master.py and old.zip/master.py",
        "  bob: the program is ambiguous: the candidates are kvs.py and util.py",
    ]


@pytest.mark.parametrize(
    ("settings", "files"),
    [
        ("master = 'sh src/run.sh'\nfiles = ['*.pdf', 'src']", {"kvs/src/run.sh": SHELL}),
        ("build = 'make'", {"kvs/Makefile": "master:\n\tcp source master\n", "kvs/source": SHELL}),
        ("build = 'cd src && cp *.sh ../master'", {"src/kvs.sh": SHELL}),
        (f"master = '{sys.executable} -m kvs.main'", {"project/kvs/main.py": CORRECT}),
        ("build = 'cp */*.sh .'\nmaster = 'sh run.sh'", {"src/run.sh": SHELL}),
        ("build = 'COURSE/build'", {"src/master": SHELL}),
    ],
    ids=["command", "makefile", "named folder", "module", "glob", "teacher's script"],
)
@pytest.mark.long
def test_search_follows_commands(tests: Path, tmp_path: Path, settings: str, files: dict[str, str]) -> None:
    settings = settings.replace("COURSE", str(hand_in(tmp_path, {"build": "#!/bin/sh\ncp src/master .\n"})))
    hand_in(tests, {"tests.toml": f"[defaults]\n{settings}\n"})
    assert scores(tests, "--submissions", hand_in(tmp_path / "ann", files | {"report.pdf": "%PDF"})) == {"ann": 1}


@pytest.mark.long
def test_linked_folder(tests: Path, tmp_path: Path) -> None:
    ann = hand_in(tmp_path / "ann", {})
    (ann / "kvs").symlink_to(hand_in(tmp_path / "elsewhere", {"kvs.zip": zipped(PROGRAM)}))
    assert scores(tests, "--submissions", ann) == {"ann": 1}
    assert os.listdir(tmp_path / "elsewhere") == ["kvs.zip"]


@pytest.mark.long
def test_hint_for_folder_of_submissions(tests: Path, tmp_path: Path) -> None:
    folder = hand_in(tmp_path / "in", {"ann/master.py": CORRECT, "bob/master.py": CORRECT})
    assert grade(tests, "--submissions", folder).stderr.endswith(f"a folder of submissions, give {folder}/*\n")


@pytest.mark.long
def test_project_that_is_a_virtual_environment(tests: Path, tmp_path: Path) -> None:
    project = {"kvs/pyvenv.cfg": "home = /usr/bin\n", "kvs/master.py": CORRECT}
    ann, bob = hand_in(tmp_path / "ann", project), hand_in(tmp_path / "bob", project | {"report.pdf": "%PDF"})
    assert scores(tests, "--submissions", ann, bob) == {"ann": 1, "bob": 1}


@pytest.mark.long
def test_build_unpacks_the_archive(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'tar xf *.tgz'\n"})
    assert scores(tests, "--submissions", hand_in(tmp_path / "ann", {"kvs.tgz": tarred(PROGRAM)})) == {"ann": 1}


@pytest.mark.long
def test_only_a_failed_guess_has_no_mark(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nvisibility = 'hidden'\n"})  # so that there are no reruns
    wrong = "print('a:c')"
    submissions = {
        "other program": ({"setup.py": "pass", "src/kvs.py": CORRECT}, None),
        "other language": ({"plot.py": "pass", "Master.java": "class Master {}"}, None),
        "other version": ({"old/master.py": wrong, "new/src/master.py": CORRECT}, None),
        "damaged version": ({"old/master.py": wrong, "new.zip": "PK"}, None),
        "right guess": ({"README": "text", "src/kvs.py": CORRECT}, 1),
        "only master": ({"README": "text", "src/master.py": wrong}, 0),
        "top master": ({"master.py": wrong, "old/master.py": CORRECT}, 0),
        "only file": ({"kvs.py": wrong}, 0),
    }
    folders = [hand_in(tmp_path / name, files) for name, (files, _) in submissions.items()]
    done = grade(tests, "--submissions", *folders, "--json", "-")
    expected = {name: score for name, (_, score) in submissions.items()}
    assert {one["name"]: one["score"] for one in json.loads(done.stdout)["submissions"]} == expected
    entries = by_title(done.stderr.partition("Needs your attention:\n")[2].splitlines())
    listed = [name for name, entry in entries.items() if entry != "it failed one while the machine was busy"]
    assert listed == [name for name, score in expected.items() if score is None]
