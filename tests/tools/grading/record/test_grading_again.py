"""Sequences of real runs. They show the command line, and what test_record_invariant.py leaves out."""

import csv
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import chardet  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.grades import CORRECT, SCRIPT, grade, hand_in, require_namespaces

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.record.record_file import locked

pytestmark = pytest.mark.long

WRONG = "print('a:c')\n"
UNJUDGED = "import course_package\n"
EXPORT = "Student,ID,SIS Login ID,Section,Store (7),Quiz (8)\nPoints Possible,,,,1,1\n"
EXPORT += "=Ann,1,ann,,\nBob,2,bob,,\nCy,3,cy,,\nZoë,4,zoe,,\n"
FORMS = ["csv", "json", "tap", "feedback", "gradebook", *["junit"] * bool(find_spec("junitparser"))]
FIRST = {"=Ann": 0, "Bob": 1, "Cy": None, "Zoë": 0}


@pytest.fixture
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "out").mkdir()
    programs = {"ann/master.py": WRONG, "bob/master.py": CORRECT, "cy/master.py": UNJUDGED}
    hand_in(tmp_path, {"tests/tests.toml": "[defaults]\ncheck = 'guarantees'\n"})  # so that no reference run is needed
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
    text = "".join(map(Path.read_text, sorted(path.glob("*.html")))) if path.is_dir() else path.read_text("utf-8-sig")
    if form == "json":
        return {one["name"]: one["score"] for one in json.loads(text)["submissions"]}
    if form == "csv":
        cells = {row[0].lstrip("'"): row[1] for row in [*csv.reader(text.splitlines())][2:]}
    elif form == "gradebook":  # It has no row for a student without a mark.
        cells = dict.fromkeys(FIRST, "") | {row[0]: row[4] for row in [*csv.reader(text.splitlines())][1:]}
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


def score(title: str, cell: str) -> None:
    """Change a score in the CSV file."""
    path = Path("out/csv")
    path.write_text(re.sub(rf"(?m)^({title}),[^,]*", rf"\1,{cell}", path.read_text()))


@pytest.mark.search
def test_one_student_again(course: Path) -> None:
    os.remove("tests/tests.toml")
    run("ann bob cy")
    assert [*map(marks, FORMS)] == [FIRST] * len(FORMS)
    hand_in(course, {"ann/master.py": CORRECT})
    done = run("ann", ["csv", "gradebook"], "--timeout", "30")
    assert (done.returncode, done.stderr, marks("gradebook")) == (0, "", FIRST | {"=Ann": 1})
    assert "\nBob" not in done.stdout and "\n  Cy: it answered no get" in done.stdout
    run("cy")
    assert [*map(marks, FORMS)] == [FIRST | {"=Ann": 1}] * len(FORMS)


def test_hand_marks_and_kept_marks_say_so_everywhere(course: Path) -> None:
    run("ann bob cy")
    score("Cy", "0.5")
    hand_in(course, {"bob/master.py": UNJUDGED, "cy/__pycache__/master.pyc": ""})
    done = run("bob cy", FORMS, "--summary", "out/summary")
    assert "its earlier mark was kept" in done.stdout and "Cy: 0.5 of 1 points" in done.stdout
    assert marks("csv") == marks("json") == marks("gradebook") == FIRST | {"Cy": 0.5}
    for form in {*FORMS, "summary"} - {"gradebook"}:
        path = course / "out" / form
        text = "".join(map(Path.read_text, path.glob("*.html") if path.is_dir() else [path]))
        assert "0.5" in text and "entered by hand" in text and "was kept" in text, form


def without_class(*paths: str) -> subprocess.CompletedProcess[str]:
    return grade(Path("tests").absolute(), "--csv", "out/csv", "--submissions", *paths)


@pytest.mark.search
def test_work_that_is_renamed_replaced_or_deleted(course: Path) -> None:
    hand_in(course / "in", {"anne/master.py": WRONG, "bob/master.py": WRONG, "cy.py": CORRECT, "notes.py": CORRECT})
    without_class("in")  # by mistake
    without_class("in/anne", "in/bob", "in/cy.py", "in/notes.py")
    score("anne", "0.5")
    os.rename("in/anne", "in/ann")
    shutil.rmtree("in/bob")
    for name in ("cy", "notes"):
        os.remove(f"in/{name}.py")
    hand_in(
        course, {"in/bob.py": CORRECT, "out/csv": re.sub(r"(notes|anne?,0.0).*\n", "", Path("out/csv").read_text())}
    )
    assert "the files of notes are gone, but it stays with 1 of 1" in without_class("in/ann", "in/bob.py").stdout
    assert marks("csv") == {"ann": 0.5, "bob": 1, "cy": 1, "notes": 1}
    assert "no submission or former student 'nodes'" in without_class("in/ann", "--forget", "nodes").stderr
    assert grade(course / "tests", "--csv", "out/csv", "--forget", "notes", "in/cy.py").returncode == 0
    assert marks("csv") == {"ann": 0.5, "bob": 1}


@pytest.mark.search
def test_upload_is_no_class_list(course: Path) -> None:
    run("ann bob cy", ["csv", "gradebook"])
    before, done = (
        files(),
        grade(course / "tests", "--class", "out/gradebook", "--csv", "out/csv", "--submissions", "ann"),
    )
    assert (done.returncode, files()) == (2, before) and "out/gradebook: it is an upload" in done.stderr


@pytest.mark.search
def test_other_tests(course: Path) -> None:
    run("bob", ["csv"])
    before = files()
    hand_in(course, {"exam/one.txt": SCRIPT.replace("a b", "a c"), "tests/two.txt": SCRIPT})
    for done, cause in (
        (run("ann", ["csv"]), "doesn't grade Bob again"),
        (run("bob", ["csv"], tests="exam"), "another suite"),
        (run("bob", ["csv"], "--only", "two"), "another suite"),
    ):
        assert (done.returncode, done.stdout, files()) == (2, "", before) and cause in done.stderr


@pytest.mark.search
def test_new_comment_in_a_test_leaves_the_other_pages(course: Path) -> None:
    run("ann bob", ["csv", "feedback"])
    before = Path("out/feedback/=Ann.html").read_text()
    hand_in(course, {"tests/one.txt": f"# a comment\n{SCRIPT}"})
    assert run("bob", ["csv", "feedback"]).returncode == 0
    assert Path("out/feedback/=Ann.html").read_text() == before


@pytest.mark.search
def test_run_without_a_record_loses_no_marks(course: Path) -> None:
    """test_replacing_outputs.py tries each form alone."""
    forms = sorted({*FORMS} - {"csv", "gradebook"})
    assert run("ann bob", forms).returncode == 0
    assert not [*course.rglob("*.record")]
    before, done = files(), run("ann", forms)
    assert (done.returncode, files()) == (2, before) and "--csv" in done.stderr
    assert run("ann bob", ["csv", *forms]).returncode == 0
    before, done = files(), run("ann bob cy", forms, "--csv", "-")
    assert (done.returncode, files()) == (2, before) and "--csv" in done.stderr


@pytest.mark.parametrize("csv", [[], ["--csv", "-"], ["--csv", "/dev/null"]])
def test_gradebook_needs_a_record(course: Path, csv: list[str]) -> None:
    assert "--gradebook needs --csv FILE" in run("ann", ["gradebook"], *csv).stderr


def test_unwritten_upload_is_not_announced(course: Path) -> None:
    done = run("bob", ["csv"], "--gradebook", "/dev/full", "--column", "Store")
    assert done.returncode == 2 and "/dev/full has" not in done.stdout and "empty cell" not in done.stdout


def test_record_has_the_mode_and_group_of_its_csv(course: Path) -> None:
    run("ann", ["csv"])
    for mode in (0o600, 0o664):
        os.chmod("out/csv", mode)
        os.chown("out/csv", -1, 54321 if os.geteuid() == 0 and os.getegid() == 0 and mode == 0o664 else -1)
        run("ann", ["csv"])
        assert len({(path.stat().st_mode, path.stat().st_gid) for path in files()}) == 1
    assert sorted(os.listdir("out")) == [".csv.record", "csv"]


@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
def test_second_run_waits_and_says_so(course: Path) -> None:
    command = [sys.executable, ROOT / "scripts/grade.py", "tests", "--no-namespaces", *options("ann", ["csv"])]
    with locked(course / "out/csv", pytest.fail):
        second = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        assert "waiting for another run" in second.stderr.readline()
        assert grade(course / "tests", "--submissions", "ann", "--csv", "out/other").returncode == 0
        assert not Path("out/csv").exists()
    with second:
        assert (second.wait(LIMIT_SECONDS), marks("csv")["=Ann"]) == (0, 0)


SPOILT = [
    ("csv", "Bob,1.0,1.0", "Bob,0.0,0.0", "one was changed from '1.0' to '0.0'"),
    ("csv", "Bob,1.0,1.0,", "Bob,1.0,1.0,,well done", "column 5, which was added"),
    ("feedback/Bob.html", "</h1>", "</h1>Well done", "not an unchanged output"),
    (".csv.record", "}\n", "", "is damaged"),
]
"""test_csv_edits.py, test_replacing_outputs.py and test_record_file.py have more."""


@pytest.mark.search
def test_nothing_is_destroyed(course: Path) -> None:
    run("bob")
    for name, old, new, cause in SPOILT:
        path = course / "out" / name
        good = path.read_text()
        path.write_text(good.replace(old, new))
        before, done = files(), run("ann")
        assert (done.returncode, done.stdout, files()) == (2, "", before), name
        assert done.stderr.startswith(f"error: out/{name}: ") and cause in done.stderr
        path.write_text(good)
    assert "marks of a class" in grade(course / "tests", "--master", "echo a:b", "--json", "out/json").stderr
    for path in Path("out").glob(".*.record"):
        path.unlink()
    before = files()
    assert "has no record" in run("ann", ["csv"]).stderr
    assert run("bob", FORMS[1:], "--csv", "new.csv").returncode == 2
    assert "marks of a class" in grade(course / "tests", "--master", "echo a:b", "--csv", "out/csv").stderr
    assert files() == before


@pytest.mark.search
def test_csv_that_was_saved_in_a_code_page(course: Path) -> None:
    hand_in(course, {"export.csv": "submission,name\nann,Иван Петров\nbob,Bob\n".encode("cp1251")})
    assert "Windows-1251 was assumed" in run("ann bob", ["csv"]).stdout
    score("Иван Петров", "0.5")
    hand_in(course, {"out/csv": Path("out/csv").read_text("utf-8-sig").encode("cp1252", "replace") + b"\xa0\n"})
    run("bob", ["csv"])
    assert marks("csv") == {"Иван Петров": 0.5, "Bob": 1}


def test_no_submission_gets_the_record(course: Path) -> None:
    require_namespaces()
    looks = f"import glob\nprint('a:c' if glob.glob('.*.record') + glob.glob('{course}/.*.record') else 'a:b')"
    outputs = ["--csv", "marks.csv", "--json", "tests/marks.json", "--feedback", "out", "--tap", "out/marks.tap"]
    hand_in(course, {"ann/master.py": looks})
    for _ in range(2):
        assert grade(course / "tests", "--submissions", "ann", *outputs, "--fail-under=100").returncode == 0
    assert {path.parent for path in course.rglob("*.record")} == {course}


@pytest.mark.parametrize("arguments", [["--submissions", "ann", "bbo"], ["--master", "./mastr"]])
def test_missing_input(course: Path, arguments: list[str]) -> None:
    done = grade(course / "tests", *arguments, "--csv", "out/csv", "--feedback", "out/pages")
    assert (done.returncode, done.stdout, os.listdir("out")) == (2, "", [])


def test_one_program_may_replace_its_result_from_other_tests(course: Path) -> None:
    for tests in (course / "tests", hand_in(course / "exam", {"two.txt": SCRIPT})):
        assert grade(tests, "--master", "echo a:b", "--csv", "out/csv").returncode == 0
    assert Path("out/csv").read_text().startswith("submission,score,two,")


def test_page_replaces_no_other_file(course: Path) -> None:
    hand_in(course, {"out/feedback/Bob.html": "<p>My notes"})
    assert (run("bob").returncode, [*files().values()]) == (2, [b"<p>My notes"])


@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
@pytest.mark.parametrize(
    "signum", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.search)], ids=lambda signum: signum.name
)
def test_signal_writes_those_who_are_finished(course: Path, signum: signal.Signals) -> None:
    hangs = "import time\ntime.sleep(1000)\n"
    hand_in(course, {"ann/master.py": CORRECT, "bob/master.py": hangs, "cy/master.py": hangs})
    command = [sys.executable, ROOT / "scripts/grade.py", "tests", "--timeout=1000", "--no-namespaces"]
    with subprocess.Popen([*command, *options("ann bob cy")], stdout=subprocess.PIPE, text=True) as grader:
        assert grader.stdout.readline() == "=Ann: 1 of 1 points\n"
        grader.send_signal(signum)
        assert grader.wait(LIMIT_SECONDS) == 128 + signum
        assert "\n  Cy: the run was stopped" in grader.stdout.read()
    for form in FORMS:
        assert marks(form) == {"=Ann": 1, "Bob": None, "Cy": None, "Zoë": 0}, form
