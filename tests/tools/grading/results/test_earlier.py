"""No run replaces a mark that it didn't grade."""

from __future__ import annotations

import csv
import json
import os
import re
import signal
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import charset_normalizer  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.grades import CORRECT, SCRIPT, grade, hand_in

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.long

WRONG = "print('a:c')\n"
UNJUDGED = "import course_package\n"
EXPORT = "Student,ID,SIS Login ID,Store (7),Quiz (8)\nPoints Possible,,,1,1\n"
EXPORT += "=Ann,1,ann,,\nBob,2,bob,,\nCy,3,cy,,\nZoë,4,zoe,,\n"
FORMS = ["csv", "json", "tap", "feedback", "gradebook", *["junit"] * bool(find_spec("junitparser"))]
FIRST = {"=Ann": 0, "Bob": 1, "Cy": None, "Zoë": 0}


@pytest.fixture
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "out").mkdir()
    programs = {"ann/master.py": WRONG, "bob/master.py": CORRECT, "cy/master.py": UNJUDGED}
    return hand_in(tmp_path, {"tests/one.txt": SCRIPT, "export.csv": EXPORT, **programs})


def options(names: str, forms: list[str] = FORMS) -> list[str]:
    outputs = [argument for form in forms for argument in (f"--{form}", f"out/{form}")]
    outputs += ["--column", "Store"] * ("gradebook" in forms)
    return ["--class", "export.csv", *outputs, "--submissions", *names.split()]


def run(names: str, forms: list[str] = FORMS, *more: str, tests: str = "tests") -> subprocess.CompletedProcess[str]:
    return grade(Path(tests).absolute(), *more, *options(names, forms))


def marks(form: str) -> dict[str, float | None]:
    """Read the marks from an output without the grader's help."""
    path = Path("out", form)
    text = "".join(map(Path.read_text, sorted(path.iterdir()))) if path.is_dir() else path.read_text("utf-8-sig")
    if form == "json":
        return {one["name"]: one["score"] for one in json.loads(text)["submissions"]}
    if form in ("csv", "gradebook"):
        cells = {row[0].lstrip("'"): row[1 if form == "csv" else 3] for row in [*csv.reader(text.splitlines())][2:]}
    elif form == "feedback":
        cells = dict(re.findall(r"<h1>(.*): (?:(\d) of 1 points|no mark)</h1>", text))
    elif form == "tap":
        points = re.findall(r"(?m)^(not )?ok (\d+) - (.*?): (no mark)?", text)
        assert [int(number) for _, number, *_ in points] == [*range(1, int(re.search(r"1\.\.(\d+)", text)[1]) + 1)]
        cells = {name: "" if is_open else str(int(not failed)) for failed, _, name, is_open in points}
    else:
        suites = re.findall(r'<testsuite name="(.*?)".*? errors="(\d)" failures="(\d)"', text)
        cells = {name: "" if int(errors) else str(1 - int(failures)) for name, errors, failures in suites}
    return {name: float(cell) if cell else None for name, cell in cells.items()}


def files() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path("out").rglob("*") if path.is_file()}


@pytest.mark.parametrize("form", FORMS)
def test_one_student_again(course: Path, form: str) -> None:
    run("ann bob cy", [form])
    assert marks(form) == FIRST
    hand_in(course, {"ann/master.py": CORRECT})
    done = run("ann", [form], "--timeout", "30")
    assert (done.returncode, done.stderr, marks(form)) == (0, "", FIRST | {"=Ann": 1})
    assert "Bob" not in done.stdout and "\n  Cy: " in done.stdout


def test_no_mark_replaces_no_mark_and_a_new_output_has_no_false_zero(course: Path) -> None:
    run("ann bob cy", ["csv", "feedback"])
    before = files()
    hand_in(course, {"bob/master.py": UNJUDGED})
    assert "its earlier mark was kept" in run("bob").stdout
    assert before.items() <= files().items()
    assert marks("gradebook") == marks("json") == {"=Ann": None, "Bob": None, "Cy": None, "Zoë": 0}


def test_late_work_without_a_mark_ends_the_zero(course: Path) -> None:
    run("ann bob")
    run("cy")
    assert [*map(marks, FORMS)] == [FIRST] * len(FORMS)


def test_marks_entered_by_hand_stay(course: Path) -> None:
    run("ann bob cy")
    for form, old, new in (("csv", "Cy,,", "Cy,0.5,"), ("csv", "Zoë,0,", "Zoë,1,"), ("gradebook", "cy,,", "cy,0.5,")):
        path = course / "out" / form
        path.write_text(path.read_text().replace(old, new))
    run("ann bob cy")
    assert (marks("csv"), marks("gradebook")) == (FIRST | {"Cy": 0.5, "Zoë": 1}, FIRST | {"Cy": 0.5})


def test_export_that_is_filled_in_place(course: Path) -> None:
    (course / "out/gradebook").symlink_to(course / "export.csv")
    run("ann bob cy", ["gradebook"])
    run("ann", ["gradebook"])
    assert marks("gradebook") == FIRST and (course / "out/gradebook").is_symlink()


@pytest.mark.parametrize("form", [form for form in FORMS if form != "gradebook"])
def test_other_tests(course: Path, form: str) -> None:
    run("ann bob cy", [form])
    before, script = files(), SCRIPT.replace("a b", "a c")
    hand_in(course, {"tests/one.txt": script, "exam/one.txt": script})
    for done in (run("ann", [form]), run("ann bob cy", [form], tests="exam"), run("ann bob", [form], "--only", "one")):
        assert (done.returncode, done.stdout, files()) == (2, "", before) and "another suite" in done.stderr
    assert run("ann bob cy", [form]).returncode == 0
    assert marks(form) == FIRST | {"=Ann": 1, "Bob": 0}


@pytest.mark.parametrize(
    ("form", "old", "new"),
    [("csv", ",", ";"), ("csv", ",one,", ",one,bonus,"), ("json", "]", ""), ("gradebook", "bob,1.00,", "bob,,1.00")],
)
def test_results_that_cannot_be_kept(course: Path, form: str, old: str, new: str) -> None:
    run("bob")
    path = course / "out" / form
    path.write_text(path.read_text().replace(old, new))
    before, done = files(), run("ann")
    assert (done.returncode, done.stdout, files()) == (2, "", before)
    assert done.stderr.startswith(f"error: out/{form}: ")


@pytest.mark.parametrize("arguments", [["--submissions", "ann", "bbo"], ["--master", "./mastr"]])
def test_missing_input(course: Path, arguments: list[str]) -> None:
    done = grade(course / "tests", *arguments, "--csv", "out/csv", "--feedback", "out/pages")
    assert (done.returncode, done.stdout, os.listdir("out")) == (2, "", [])


def test_one_program_may_replace_its_result_from_other_tests(course: Path) -> None:
    for tests in (course / "tests", hand_in(course / "exam", {"two.txt": SCRIPT})):
        assert grade(tests, "--master", "echo a:b", "--csv", "out/csv").returncode == 0
    assert Path("out/csv").read_text().startswith("submission,score,two,")


def test_submission_keeps_its_name_and_page(course: Path) -> None:
    hand_in(course / "in", {"Bo/kvs/master.py": CORRECT, "bo/kvs/master.py": WRONG})
    outputs = ["--csv", "out/csv", "--feedback", "out/feedback"]
    grade(course / "tests", "--submissions", "in/Bo/kvs", "in/bo/kvs", *outputs)
    before = files()
    hand_in(course, {"in/bo/kvs/master.py": CORRECT})
    grade(course / "tests", "--submissions", "in/bo/kvs", *outputs)
    assert marks("csv") == marks("feedback") == {"Bo": 1, "bo": 1} and files().keys() == before.keys()


def test_page_replaces_no_other_file(course: Path) -> None:
    hand_in(course, {"out/feedback/Bob.html": "<p>My notes"})
    assert (run("ann").returncode, [*files().values()]) == (2, [b"<p>My notes"])


@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM], ids=lambda signum: signum.name)
def test_signal_writes_those_who_are_finished(course: Path, signum: signal.Signals) -> None:
    run("bob", ["csv"])
    hangs = "import time\ntime.sleep(1000)\n"
    hand_in(course, {"ann/master.py": CORRECT, "bob/master.py": hangs, "cy/master.py": hangs})
    command = [sys.executable, ROOT / "scripts/grade.py", "tests", "--timeout=1000", "--no-namespaces"]
    with subprocess.Popen([*command, *options("ann bob cy")], stdout=subprocess.PIPE, text=True) as grader:
        assert grader.stdout.readline() == "=Ann: 1 of 1 points\n"
        grader.send_signal(signum)
        assert grader.wait(LIMIT_SECONDS) == 128 + signum
        assert "\n  Cy: the run was stopped" in grader.stdout.read()
    for form in FORMS:
        assert marks(form) == {"=Ann": 1, "Bob": 1 if form == "csv" else None, "Cy": None, "Zoë": 0}, form
