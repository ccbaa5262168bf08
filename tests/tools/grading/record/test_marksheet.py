"""In generated classes with awkward names, a gradebook cell has its own student's grade, or is listed as unchanged."""

import csv
import html
from dataclasses import dataclass
from pathlib import Path
from random import Random

import chardet  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.cases import case
from support.record_runs import by_title

from tools.grading.intake.accounts import find_sources
from tools.grading.intake.roster import read_roster
from tools.grading.judging.marking import Mark
from tools.grading.record.attention import AttentionList
from tools.grading.record.marksheet import Marksheet
from tools.grading.record.record import ClassRecord, stamp_of
from tools.grading.record.recorded_submission import RecordedResult, RecordedRuns, RecordedSubmission
from tools.grading.results.gradebook import Gradebook

PEOPLE = {  # with their spelling in a Canvas download
    "Ann Lee": "annlee",
    "ann lee": "annlee",
    "An Nlee": "annlee",
    "Zoë O'Neil": "zoëoneil",
    "राम शर्मा": "रामशर्मा",
    "रमा शर्मा": "रमाशर्मा",
    "ใจดี สมชาย": "ใจดีสมชาย",
    "3": "3",
    "Late": "late",
    "Anon": "anon",
    "Red": "red",
}
TEAMS = ["Lab 1-11", "Lab 11-1", "C++", "C#", "c#", "🦀", "🐍", "Ann & Bob", "Ann Bob", "Ann Lee", "3", "Red", "a > b"]
LOOKALIKE_TEAMS = ["T_1", "T 1", "T: 1", "Ann amp; Bob"]
"""Moodle gives some of these the same folder name as another team."""

LINES = 50
"""Each submission gets a different number of this many lines right, so a grade shows whose it is."""


@dataclass
class Person:
    name: str
    id: int
    team: str
    work: int = 0
    """The number of the student's submission, from 1, or 0 if nothing was handed in."""


def moodle_folder(name: str, number: int, is_team: bool) -> str:
    name = html.escape(name, quote=False) if is_team else name
    return name.translate(str.maketrans("_", " ", "&':")) + f"_{number}_assignsubmission_file"


def hand_in_class(rng: Random, platform: str, teams: list[str], lose: bool) -> tuple[list[Person], dict[str, int]]:
    """Return a class, and the submission number of each file. Ids are small, so that different kinds collide."""
    people = [Person(rng.choice([*PEOPLE]), n, rng.choice(teams)) for n in rng.sample(range(100, 112), 8)]
    if platform != "Moodle teams":
        people = [Person(person.name, person.id, "") for person in people]
    team_ids = dict(zip(teams, rng.sample(range(100, 112), len(teams)), strict=True))
    files = {}
    for work, owner in enumerate(dict.fromkeys(person.team or person.id for person in people), 1):
        members = [person for person in people if owner in (person.team, person.id)]
        if work > 1 and rng.random() < 0.3:
            continue
        for person in members:
            person.work = work
        if work > 1 and lose and rng.random() < 0.2:
            continue  # It was handed in after the download.
        if platform == "Canvas":
            name = f"{PEOPLE[person.name]}_{rng.choice(['', 'LATE_'])}{person.id}_{9000 + work}_master.py"
        else:
            number = team_ids[person.team] if person.team else person.id
            name = moodle_folder(person.team or person.name, number, bool(person.team)) + "_master.py"
        files[name] = work
    return people, files


def export(people: list[Person], platform: str, maximum: str) -> list[list[object]]:
    if platform == "Canvas":
        rows = [[person.name, person.id, f"u{person.id}", ""] for person in people]
        return [["Student", "ID", "SIS Login ID", "Store (7)"], ["    Points Possible", "", "", maximum], *rows]
    status = ["No submission", "Submitted for grading"]
    rows = [[f"Participant {p.id}", p.name, f"u{p.id}", status[p.work > 0], p.team, maximum, ""] for p in people]
    return [["Identifier", "Full name", "Username", "Status", "Group", "Maximum Grade", "Grade"], *rows]


def fill_in(folder: Path, rows: list[list[object]], files: dict[str, int]) -> tuple[list[str], dict[str, bool]]:
    """Return each student's grade in the upload or "", and by id whether a student is listed as unchanged."""
    (folder / "download").mkdir(parents=True)
    for name, work in files.items():
        (folder / "download" / name).write_text(str(work))
    with (folder / "class.csv").open("w", encoding="utf-8", newline="") as file:
        csv.writer(file).writerows(rows)
    roster = read_roster(folder / "class.csv")
    works = []
    for source, submission in find_sources([folder / "download"], folder, roster=roster).found:
        correct_lines = int((submission.origin / "master.py").read_text())
        runs = RecordedRuns((Mark(False, correct_lines, LINES),), 0, ())
        works.append(RecordedSubmission(source, id=str(correct_lines), result=RecordedResult((runs,))))
    sheet, gradebook = (
        Marksheet(ClassRecord(stamp_of(folder, [], []), 0, tuple(works)), [case()], roster),
        Gradebook(roster, 1),
    )
    sheet.fill_in(gradebook)
    students = [result for result in sheet.results() if result.login]
    uploaded = {
        row["ID" if "ID" in row else "Identifier"]: row for row in csv.DictReader(gradebook.to_text().splitlines())
    }
    grades = {key.removeprefix("Participant "): row[rows[0][-1]] for key, row in uploaded.items()}
    entries = by_title(AttentionList(sheet, lambda work: work.digest).entries())
    listed = {one.id: entries.get(one.title, "").endswith("(gradebook unchanged)") for one in students}
    return [grades.get(one.id, "") for one in students], listed


@pytest.mark.parametrize(("column", "not_overdue"), [("Due date", ""), ("Last modified (grade)", "0.00")])
def test_with_due_dates_only_overdue_work_gets_zero(tmp_path: Path, column: str, not_overdue: str) -> None:
    rows: list[list[object]] = [
        ["Identifier", "Full name", "Username", "Status", column, "Maximum Grade", "Grade"],
        ["Participant 1", "Ann", "ann", "Submitted for grading", "1 May", "10", ""],
        ["Participant 2", "Bob", "bob", "No submission - Assignment is overdue by: 2 days -  - ", "1 May", "10", ""],
        ["Participant 3", "Cy", "cy", "No submission -  - ", "1 June", "10", ""],
        ["Participant 4", "Di", "di", "No submission", "", "10", ""],
    ]
    cells, listed = fill_in(tmp_path, rows, {"Ann_1_assignsubmission_file_master.py": LINES})
    assert cells == ["10.00", "0.00", not_overdue, not_overdue]
    assert [*listed.values()] == [not cell for cell in cells]


@pytest.mark.long
@pytest.mark.parametrize("platform", ["Canvas", "Moodle", "Moodle teams"])
@pytest.mark.parametrize("is_certain", [True, False], ids=["certain", "doubtful"])
def test_no_cell_is_guessed(tmp_path: Path, platform: str, is_certain: bool) -> None:
    for seed in range(40):
        rng = Random(seed)
        teams = rng.sample(TEAMS, 5) + ([] if is_certain else rng.sample(LOOKALIKE_TEAMS, 3))
        people, files = hand_in_class(rng, platform, teams, lose=not is_certain)
        maximum = rng.choice(["100.00", "7,50", "1000"] + ["100.000"] * (platform != "Canvas"))
        cells, listed = fill_in(tmp_path / str(seed), export(people, platform, maximum), files)
        for person, cell in zip(people, cells, strict=True):
            context = f"seed {seed}: {person}"
            assert listed[str(person.id)] == (not cell), context
            if cell:
                grade = person.work / LINES * float(maximum.replace(",", "."))
                assert float(cell.replace(",", ".")) == pytest.approx(grade, abs=0.005), context
            elif is_certain:  # Only a Canvas download can't show that a student handed in nothing.
                assert platform == "Canvas" and not person.work, context
