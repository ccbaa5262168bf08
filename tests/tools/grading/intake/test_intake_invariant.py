"""Each student gets the mark that their work earns alone, or has none and is listed. No row disappears unannounced.

Every program of a generated class has its own score, so a mark shows whose work was graded. No process is started.
"""

import csv
import os
import re
import zipfile
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest
from support import record_runs
from support.cases import case
from support.grades import hand_in, zipped
from support.record_runs import rows_of

from tools.grading.judging.marking import Mark
from tools.grading.record.recorded_submission import result_to_record
from tools.grading.results.scoring import CaseResult, result_of

pytestmark = pytest.mark.long

TEST = case(record_runs.SCRIPT, points=100)
PEOPLE = ["Ann Lee", "Bob Ray", "Cy Poe", "Di Fox", "Ed Kim"]

STARTS = [
    *("Assignment_1", "assignment_1", "hw_1", "HW_1", "lab_1", "cs_451", "CS451_2026", "kvs_2026", "group_{group}"),
    *("kvs_assignment_1", "hw_LATE_1", "anon_cs451", "{login}_1", "cs_102", "2026_03", "Lab 1_1_assignsubmission"),
]
NUMBERS = ["{number}", "{number}", "2026", "202603{day}", "{day}0", "file"]
ENDS = ["{login}", "{Login}", "group{day}", "group-{group}", "kvs", "master", "{number}_{login}"]

FORMS = {
    "folder": lambda name, login, work: {f"{name}/master.py": work},
    "archive": lambda name, login, work: {f"{name}.zip": zipped({"master.py": work})},
    "file": lambda name, login, work: {f"{name}.py": work},
    "inner folder": lambda name, login, work: {f"{login}/{name}/master.py": work},
    "zipped folder": lambda name, login, work: {f"{login}.zip": zipped({f"{name}/master.py": work})},
    "inner file": lambda name, login, work: {f"{login}/{name}.py": work},
    "zipped file": lambda name, login, work: {f"{login}.zip": zipped({f"{name}.py": work})},
    "with a report": lambda name, login, work: {
        f"{login}.zip": zipped({f"{name}.py": work, "report_9_2027_final.pdf": ""})
    },
}


class Student(NamedTuple):
    name: str
    score: int
    paths: list[Path]


def judge(submission, test):
    """Run a master if there is one, and else the only program, as the grader does."""
    origin, programs = submission.origin, {}
    for file in [origin] if origin.is_file() else origin.rglob("*.*"):
        if file.suffix == ".zip":
            with zipfile.ZipFile(file) as archive:
                programs |= {f"{file}/{name}": archive.read(name) for name in archive.namelist() if ".py" in name}
        elif file.suffix == ".py":
            programs[str(file)] = file.read_bytes()
    texts = {text for name, text in programs.items() if name.endswith("/master.py")} or {*programs.values()}
    if len(texts) != 1:
        return result_to_record(submission, result_of(submission.ungraded("no single program"), [], [test]))
    tests = [CaseResult(test, 1, (Mark(False, int(min(texts).split()[-1]), 100),), 0)]
    return result_to_record(submission, result_of(submission, tests, [test]))


@pytest.fixture(autouse=True)
def course(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def grade(paths, roster):
    """Return the mark of each row, and all that the run has told the teacher."""
    outcome = record_runs.run(Path(), paths, TEST, roster, {"csv": "marks.csv"}, judge=judge)
    marks = {row[0].lstrip("'"): float(row[1]) if row[1] else None for row in rows_of(Path("marks.csv"))[2:]}
    return marks, "\n".join([*outcome.attention, *outcome.warnings])


def write_list(kind, students):
    rows = {
        "plain": [["submission", "name"], *([one.paths[0].name, one.name] for one in students)],
        "Canvas": [["Student", "ID"], *([one.name, 101 + at] for at, one in enumerate(students))],
        "Moodle": [
            ["Identifier", "Full name", "Grade"],
            *([f"Participant {101 + at}", one.name] for at, one in enumerate(students)),
        ],
    }
    if kind:
        with open("class.csv", "w", newline="") as file:
            csv.writer(file).writerows(rows[kind])
    return "class.csv" * bool(kind)


def name_class(rng):
    """Let students name their work. Most follow one convention, or each follows one of two or three."""
    conventions = [("_".join(map(rng.choice, (STARTS, NUMBERS, ENDS))), rng.choice([*FORMS])) for _ in range(3)]
    conventions, students = conventions[: rng.choice([1, 1, 2, 3])], []
    for at, person in enumerate(PEOPLE[: rng.randint(2, 5)], 1):
        template, form = rng.choice(conventions)
        login = person.replace(" ", "")
        name = template.format(login=login.lower(), Login=login, number=20260000 + 11 * at, day=10 + at, group=at)
        files = FORMS[form](name, login.lower(), f"# {at}")
        path = Path("in", *Path(*files).parts[:1])
        if not path.exists():
            hand_in(Path("in"), files)
            students.append(Student(person, at, [path]))
    return students


def names_of(student):
    return {student.name, student.paths[0].name, student.paths[0].name.removesuffix(".zip").removesuffix(".py")}


@pytest.mark.parametrize("class_list", ["", "plain", "Canvas"])
@pytest.mark.parametrize("runs", ["one run", "several runs"])
def test_no_student_gets_the_mark_of_another(tmp_path, request, class_list, runs):
    for seed in range(5 * request.config.getoption("seeds")):
        os.chdir(hand_in(tmp_path / str(seed), {}))
        rng = Random(f"{seed} {class_list} {runs}")
        students = name_class(rng)
        roster = write_list(class_list, students)
        batches = [students]
        if runs == "several runs":
            cut = rng.randrange(len(students))
            batches = [students[:cut], *([one] for one in students[cut:]), rng.sample(students, 1)]
        given, told = [], ""
        for batch in filter(None, batches):
            marks, said = grade([path for one in batch for path in one.paths], roster)
            given, told = given + batch, told + said
            for student in given:
                context = f"seed {seed}: {student} in {[one.paths for one in students]}: {marks}\n{told}"
                own = [mark for title, mark in marks.items() if title in names_of(student)]
                assert {*own} <= {student.score, None}, context
                is_listed = any(name in told for name in names_of(student))
                assert student.score in marks.values() or is_listed, context
                assert class_list != "plain" or marks[student.name] or student.name in said, context
            for student in students:
                assert student in given or not marks.get(student.name), f"seed {seed}: {marks}"


UPLOADS = [
    {"master.py": "# {}"},
    {"kvs.zip": "# {}", "report.pdf": ""},
    {"master.py": "import store\n# {}", "store.py": "# 0", "README.md": ""},
    {"master.py": "# {}", "test_kvs.py": "# 0"},
]


def write_download(rng, folder, platform, students, attempt):
    """Write what the platform would, and return the paths to give, in one of the forms that a teacher may use."""
    files = {}
    for at, (person, score, uploads) in students.items():
        start = f"{person.replace(' ', '').lower()}_{rng.choice(['', 'LATE_'])}{101 + at}"
        for number, (name, text) in enumerate(uploads.items()):
            if platform == "Canvas":
                entry = (
                    f"{start}_{9000 + 100 * attempt + 10 * at + number}_{name.replace('.', '-1.') if attempt else name}"
                )
            else:
                entry = f"{person}_{101 + at}_assignsubmission_file/{name}"
            files[entry] = zipped({"master.py": text.format(score)}) if name.endswith(".zip") else text.format(score)
    form = rng.choice(["zip", "folder", "entries"])
    if form == "zip":
        return [hand_in(folder, {"submissions.zip": zipped(files)}) / "submissions.zip"]
    return sorted(hand_in(folder, files).iterdir()) if form == "entries" else [hand_in(folder, files)]


@pytest.mark.parametrize("has_export", [False, True])
@pytest.mark.parametrize("platform", ["Canvas", "Moodle"])
def test_real_downloads_give_each_student_one_mark(tmp_path, request, platform, has_export):
    """Some students hand in again, and the second download has only those."""
    for seed in range(2 * request.config.getoption("seeds")):
        os.chdir(hand_in(tmp_path / str(seed), {}))
        rng = Random(f"{seed} {platform} {has_export}")
        first = {at: (person, at + 1, rng.choice(UPLOADS)) for at, person in enumerate(PEOPLE[: rng.randint(2, 5)])}
        again = {at: (first[at][0], 50 + at, first[at][2]) for at in rng.sample([*first], rng.randint(1, len(first)))}
        roster = write_list(platform * has_export, [Student(one[0], 0, [Path()]) for one in first.values()])
        for attempt, (handed_in, latest) in enumerate([(first, first), (again, first | again)]):
            marks, told = grade(write_download(rng, Path(str(attempt)), platform, handed_in, attempt), roster)
            found = {re.sub(r"_.*| ", "", title).lower(): mark for title, mark in marks.items()}
            expected = {person.replace(" ", "").lower(): score for person, score, _ in latest.values()}
            assert (found, len(marks)) == (expected, len(expected)), f"seed {seed}: {told}"
