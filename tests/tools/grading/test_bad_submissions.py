"""Whatever one student hands in or leaves behind, the others get their marks."""

import csv
import json
import os
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from support.grades import (
    CORRECT,
    SCRIPT,
    SHELL,
    UNSHARE,
    USES_LINKS,
    grade,
    hand_in,
    link_to,
    require_namespaces,
    special_files,
    zipped,
)

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.running import folders

pytestmark = pytest.mark.long

RECURSION_LIMIT = 200
DEPTH = RECURSION_LIMIT + 20
"""With names of one byte, the path still fits into PATH_MAX."""

_LOWER_THE_LIMIT = f"""
import runpy, sys
sys.path.insert(0, {str(ROOT)!r})
from tools.grading.running import workers
lower = "import sys; sys.setrecursionlimit({RECURSION_LIMIT})"
workers._BOOTSTRAP = lower + workers._BOOTSTRAP
exec(lower)
del sys.argv[:2]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
LOW_LIMIT = (sys.executable, "-c", _LOWER_THE_LIMIT)
"""Runs the grader and its workers with that limit, since the time for nested folders is quadratic in DEPTH."""

DEEP = "d/" * DEPTH + "f"
TOO_LONG = f"{'d' * 255}/" * 20 + "f"


def nesting(name: str = "d", depth: int = DEPTH) -> str:
    """Return a correct program that also nests folders."""
    return f"import os\nfor _ in range({depth}):\n    os.mkdir({name!r})\n    os.chdir({name!r})\n{CORRECT}"


@pytest.fixture
def tests(tmp_path: Path):
    hand_in(tmp_path, {"ann/master": SHELL, "cat/master": SHELL})
    yield hand_in(tmp_path / "tests", {"one.txt": SCRIPT, "two.txt": SCRIPT})
    folders.remove(tmp_path)  # pytest's own removal is recursive


def grade_class(tests: Path, bob: str, *options: str, **keywords):
    """Grade *bob* between two correct submissions. Return his result, the exit status and stderr."""
    paths = [tests.with_name(name) for name in ("ann", bob, "cat")]
    (marks := tests.with_name("marks.json")).touch()  # so that it is compared with every file that was handed in
    done = grade(tests, "--submissions", *paths, "--jobs=1", "--json", marks, *options, **keywords)
    assert "Traceback" not in done.stderr
    ann, result, cat = json.loads(marks.read_text())["submissions"]
    assert (ann["score"], cat["score"]) == (2, 2)
    return result, done.returncode, done.stderr


def assert_all_pass(tests: Path, bob: str, *options: str, **keywords) -> None:
    result, status, errors = grade_class(tests, bob, *options, **keywords)
    assert (result["score"], status, errors) == (2, 0, "")
    assert not [*tests.parent.glob("daadkvs-grade-*")]


@pytest.mark.parametrize("length", [pytest.param(1, marks=pytest.mark.search), 255])
def test_program_nests_folders(length, tests):
    hand_in(tests.parent, {"bob/master.py": nesting("d" * length)})
    assert_all_pass(tests, "bob", wrapper=LOW_LIMIT)


@pytest.mark.search
def test_build_nests_folders(tests):
    hand_in(tests.parent, {"bob/master.py": CORRECT, "bob/nest": nesting()})
    hand_in(tests, {"tests.toml": f"[submissions.bob]\nbuild = '{sys.executable} nest'"})
    assert_all_pass(tests, "bob", "--python", sys.executable, wrapper=LOW_LIMIT)


def test_build_leaves_too_long_a_path(tests):
    hand_in(tests.parent, {"bob/master.py": CORRECT, "bob/nest": nesting("d" * 30)})
    hand_in(tests, {"tests.toml": f"[submissions.bob]\nbuild = '{sys.executable} nest'"})
    result, status, errors = grade_class(tests, "bob", "--csv", tests.with_name("marks.csv"), wrapper=LOW_LIMIT)
    problem = f"its build ({sys.executable} nest) nested folders so deeply that a path is too long"
    assert (result["problem"], result["tests"], status) == (problem, [], 2)
    assert errors == f"error: {tests.with_name('bob')}: {problem}\n"
    rows = csv.DictReader(tests.with_name("marks.csv").read_text().splitlines())
    assert [row["problem"] for row in rows][1:] == ["", problem, ""]


@pytest.mark.parametrize(
    "options", [[], pytest.param(["--no-namespaces"], marks=pytest.mark.search)], ids=["default", "no namespaces"]
)
def test_links_to_special_files(options, tests):
    bob = hand_in(tests.with_name("bob"), {"master": USES_LINKS})
    link_to(special_files(bob / "special"), bob)
    assert_all_pass(tests, "bob", *options)


def test_special_files_among_uploads(tests):
    download = hand_in(tests.with_name("download"), {"bob_101_9000_master": SHELL, "cat_102_9100_master": SHELL})
    for number, target in enumerate(filter(os.path.exists, special_files(tests.with_name("special"))), 9001):
        (download / f"bob_101_{number}_{target.name}").symlink_to(target)
    done = grade(tests, "--submissions", download, "--fail-under=100", wrapper=["prlimit", "--fsize=10000000"])
    assert (done.returncode, done.stderr) == (0, "")


def test_deep_archive(tests):
    hand_in(tests.parent, {"bob.zip": zipped({"master.py": CORRECT, DEEP: ""})})
    assert_all_pass(tests, "bob.zip", wrapper=LOW_LIMIT)


@pytest.mark.search
def test_deep_folder(tests):
    bob = hand_in(tests.with_name("bob"), {"master.py": CORRECT})
    subprocess.run([sys.executable, "-c", nesting()], cwd=bob, check=True, stdout=subprocess.DEVNULL)
    assert_all_pass(tests, "bob", wrapper=LOW_LIMIT)


@pytest.mark.parametrize(("member", "score"), [(DEEP, 2), (TOO_LONG, None)], ids=["deep", "too long"])
def test_bulk_download(member, score, tests):
    bob, cat = (f"{name}_{number}_assignsubmission_file" for number, name in enumerate(("Bob", "Cat"), 1))
    files = {f"{bob}/master": SHELL, f"{bob}/{member}": "", f"{cat}/master": SHELL}
    hand_in(tests.parent, {"class.zip": zipped(files)})
    done = grade(tests, "--submissions", tests.with_name("class.zip"), "--json", "-", wrapper=LOW_LIMIT)
    assert [result["score"] for result in json.loads(done.stdout)["submissions"]] == [score, 2]
    assert done.stderr == ("" if score else "error: Bob: it can't be unpacked: one of its paths is too long\n")


def test_upload_with_too_long_a_name(tests):
    files = {f"bob_101_9001_{'x' * 250}.py": CORRECT, "cat_102_9002_master": SHELL}
    hand_in(tests.parent, {"class.zip": zipped(files)})
    done = grade(tests, "--submissions", tests.with_name("class.zip"), "--json", "-")
    assert [result["score"] for result in json.loads(done.stdout)["submissions"]] == [None, 2]
    assert done.stderr.startswith("error: bob: ")


@pytest.mark.parametrize(
    "obstacle",
    [
        "long name",
        pytest.param("long name in a new folder", marks=pytest.mark.search),
        "NUL",
        pytest.param("folder", marks=pytest.mark.search),
        "FIFO",
        pytest.param("full disk", marks=pytest.mark.search),
    ],
)
def test_feedback_page_that_cannot_be_written(obstacle, tests):
    name = "x" * 300 if "long" in obstacle else "B\0b" if obstacle == "NUL" else "Bob"
    roster = f"submission,name\nann,Ann\nbob,{name}\ncat,Cat\n"
    hand_in(tests.parent, {"bob/master": SHELL, "class.csv": roster})
    pages = tests.with_name("pages")
    if "new folder" not in obstacle:
        pages.mkdir()
    create = {"folder": os.mkdir, "FIFO": os.mkfifo, "full disk": partial(os.symlink, "/dev/full")}
    if obstacle in create:
        create[obstacle](pages / "Bob.html")
    result, status, errors = grade_class(tests, "bob", "--class", tests.with_name("class.csv"), "--feedback", pages)
    assert (result["score"], status, errors.count("\n")) == (2, 2, 1)
    assert errors.startswith(f"error: {pages}/{name[0]}") and ".html: " in errors
    assert sorted(page.name for page in pages.glob("*.html") if page.is_file()) == ["Ann.html", "Cat.html"]


def test_feedback_folder_that_cannot_be_created(tests):
    pages = tests.with_name("new") / ("x" * 300)
    hand_in(tests.parent, {"bob/master": SHELL})
    _, status, errors = grade_class(tests, "bob", "--feedback", pages)
    assert (status, errors) == (2, f"error: {pages}: File name too long\n")


@pytest.mark.search
def test_replay_of_a_program_that_nests_folders(tests):
    bob = hand_in(tests.with_name("bob"), {"master.py": nesting(depth=1200)})
    command = [sys.executable, ROOT / "scripts" / "test.py", "--jobs=1", *tests.iterdir()]
    variables = {**os.environ, "TMPDIR": str(tests)}
    done = subprocess.run(command, cwd=bob, env=variables, capture_output=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, done.stderr, sorted(os.listdir(tests))) == (0, b"", ["one.txt", "two.txt"])


@pytest.mark.parametrize("place", [".", pytest.param("$TMPDIR", marks=pytest.mark.search)])
def test_folder_that_cannot_be_removed(place, tests):
    """Nobody can remove a mount point. This one lasts as long as the wrapper's mount namespace."""
    require_namespaces()
    program = f"#!/bin/sh\nmkdir {place}/stuck && mount -t tmpfs tmpfs {place}/stuck && echo a:b\n"
    hand_in(tests.parent, {"bob/master": program})
    result, status, errors = grade_class(tests, "bob", "--no-namespaces", wrapper=UNSHARE)
    (left,) = tests.parent.glob("daadkvs-grade-*")
    assert (result["score"], status, errors) == (2, 0, f"warning: the temporary folder {left} could not be removed\n")


@pytest.mark.parametrize(("line", "score"), [("#!/bin/sh -e\0", 2), ("#!/bin/sh\0", None)])
def test_nul_in_the_first_line(line, score, tests):
    hand_in(tests.parent, {"bob/master": f"{line}\necho a:b\n"})
    result, _, errors = grade_class(tests, "bob")
    assert result["score"] == score and "bug" not in errors
