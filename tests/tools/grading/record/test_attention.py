"""The entries of the teacher's list, and their remedies."""

import os
import shutil
from pathlib import Path

import pytest
from support.cases import case
from support.course import (
    MOODLE,
    class_list,
    course,  # noqa: F401 (a fixture)
    download,
    export,
    forgettable,
    grade,
    marks,
    refusal,
    score,
    submit,
)
from support.grades import hand_in
from support.record_runs import SCRIPT, by_title

from tools.grading.intake.submissions import Submission
from tools.grading.record.marksheet import errors_of
from tools.grading.running.grader_failures import BugError


def test_students_without_a_mark_come_first_and_many_share_an_entry() -> None:
    class_list(",Al;,Bo;,Cy;ann,Ann;di,Di;ed,Ed")
    submit("in/di broken", "in/ed broken")
    entries = grade("in/ann in/di in/ed").attention
    assert [entry.partition(":")[0] for entry in entries] == ["Di", "Ed", "3 students"]
    assert entries[0] == "Di: broken; to change its mark, grade it again or type a score into the CSV"
    assert "correct the class list" in entries[2] and entries[2].endswith("They are Al; Bo; Cy")
    assert grade("in/ann in/di in/ed", "").attention[0] == "Di: broken"


@pytest.mark.parametrize(("given", "deleted", "cause"), [("all.zip", "all.zip", " in all.zip"), ("in/*", "in", "")])
def test_many_deleted_submissions_are_one_entry(given: str, deleted: str, cause: str) -> None:
    download("ann_101 right", "bob_102 fair", "cy_103 poor")
    submit("late/di broken")
    grade(given)
    os.rename(deleted, "elsewhere")
    late, gone = grade("late/di").attention
    assert late.startswith("di: ") and gone.startswith(f"the files of 3 submissions{cause} are gone")
    assert grade("late/di", forget=next(forgettable(gone))).attention == [late]


def test_forget_removes_the_hand_mark_of_a_former_student() -> None:
    class_list("ann,Jo,1;ann,Jo,2;ann,bob,3;ann,Max,4;bob,Bob,5")
    grade("in/ann in/bob")
    for title in ("Jo (1)", "Jo (2)", "bob (3)", "Max", "Bob (5)"):
        score(title, 0.5)
    class_list("ann,Ann,6;bob,Bob,5")
    names = [name for entry in grade("in/ann").attention for (name,) in forgettable(entry)]
    assert names == [*(f"student with the id {number}" for number in (1, 2, 3)), "Max"]
    for name in ("Jo", "Bob"):
        assert "no submission or former student" in refusal("in/ann", forget=[name])
    assert len(grade("in/ann", forget=names[1:]).attention) == 2
    assert len(grade("in/ann", forget=["Jo"]).attention) == 1 and marks() == {"Ann": 1, "Bob": 0.5}


@pytest.mark.parametrize(("rows", "is_removed"), [("bob,Bob", True), ("ann,Ann;bob,Bob", False), ("", False)])
def test_forgotten_work_takes_the_hand_mark_only_of_a_former_student(rows: str, is_removed: bool) -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy")
    grade()
    score("Ann", 0.5)
    score("Cy", 0.5)
    class_list(rows) if rows else os.remove("class.csv")
    shutil.rmtree("in/cy")
    grade("in/bob", forget=["ann"])
    class_list("ann,Ann;bob,Bob;cy,Cy")
    grade("in/bob")
    assert marks() == {"Ann": 0 if is_removed else 0.5, "Bob": 0.75, "Cy": 0.5}


def test_change_to_work_that_does_not_count_is_reported() -> None:
    class_list("ann,Ann;bob,Bob")
    submit("late/bob poor")
    for given in ("in/ann in/bob", "late/bob", "in/bob"):
        entries = grade(given).attention
    assert "counts instead of" in entries[0] and "has changed" not in entries[0]
    submit("in/bob right")
    for given in ("in/ann", "in/bob", "late/bob"):
        (entry,) = grade(given).attention
        assert "has changed" in entry and marks()["Bob"] == 0.25
    assert "other work counted then" in grade("", forget=next(forgettable(entry))).attention[0]
    assert (grade("in/bob").attention, marks()["Bob"]) == ([], 1)


def test_change_to_work_that_was_not_given_is_reported() -> None:
    class_list("ann,Ann")
    submit("late/ann fair")
    grade("in/ann")
    assert "has changed" not in grade("late/ann").attention[0]
    submit("in/ann poor")
    assert "has changed" in grade("late/ann").attention[0]


def test_new_work_at_an_old_path_does_not_overtake_later_work() -> None:
    class_list("ann,Ann")
    submit("late/ann fair")
    for given in ("in/ann", "late/ann"):
        grade(given)
    submit("in/ann empty")
    grade("in/ann")
    assert marks() == {"Ann": 0.75}


def test_rows_are_printed_in_order_and_only_those_of_this_run() -> None:
    class_list("ann,Ann;,Di;bob,Bob;cy,Cy")
    grade()
    submit("in/ann fair")
    outcome = grade("in/ann in/cy")
    assert [(one.title, one.score) for one in outcome.printed] == [("Ann", 0.75), ("Di", 0), ("Cy", 0.25)]
    assert outcome.printed == outcome.sheet.results(only_due=True)
    assert grade("in/ann in/cy", finished=0).printed == []


def test_reported_errors_are_not_listed_again() -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy;di,Di;,Ed")
    submit("in/bob broken", "in/cy unclear", "in/di broken", "in/stray right")
    grade("in/ann in/di")
    submit("in/ann broken")
    outcome = grade("in/ann in/bob in/cy in/stray", without_errors=True)
    entries = by_title(outcome.attention)
    assert {title: entry.partition(";")[0] for title, entry in entries.items() if title != "Ed"} == {
        "Cy": "unclear",
        "Di": "broken",
        "Ann": "broken",
    }
    assert outcome.sheet.problems() == ["ann: broken", "bob: broken", "di: broken"]


def test_reported_error_that_leaves_a_cell_empty_has_a_remedy() -> None:
    export(ann="")
    submit("in/ann broken")
    (entry,) = grade("in/ann", "csv gradebook", without_errors=True).attention
    assert "to change its mark, grade it again" in entry
    assert grade("in/ann", without_errors=True).attention == []


def test_failure_of_the_machine_is_reported_once() -> None:
    bug = BugError()
    findings = [(name, Submission(name).ungraded(problem)) for problem in ("no space", bug, "") for name in "ab"]
    assert errors_of(findings) == ["no space", f"a: {bug}", f"b: {bug}"]


def test_missing_answer_is_explained_once() -> None:
    export(ann="")
    submit("in/ann silent")
    (entry,) = grade("in/ann", "csv gradebook", case(SCRIPT, visibility="hidden")).attention
    assert entry.count("it answered no get") == 1


def test_missing_package_is_one_entry() -> None:
    submit("in/ann silent", "in/bob silent")
    assert "ann.py" in grade().attention[0]
    submit("in/di silent")
    (entry,) = grade().attention
    assert entry.startswith("3 students: it answered no get") and "ImportError: grpc" in entry


def test_team_with_two_spellings() -> None:
    class_list("ann,Ann;ANN,Jo;x,Max;y,Sam")
    entries = by_title(grade("in/ann").attention)
    assert [title for title, entry in entries.items() if "spell them alike" in entry] == ["Ann", "Jo"]


def test_namesakes_and_accounts_are_labelled() -> None:
    class_list("ann,Jo,1,jo;bob,Jo,2,;cy,Jo,,;,Jo,,", "submission,name,id,login")
    download("dan_104 right")
    results = grade("in/* all.zip", platform="canvas").sheet.results()
    assert [(one.title, one.id) for one in results] == [
        ("Jo (jo)", "1"),
        ("Jo (2)", "2"),
        ("Jo (cy)", ""),
        ("Jo (row 5)", ""),
        ("dan", "104"),
    ]


@pytest.mark.parametrize(
    ("name", "is_canvas", "causes"),
    [
        ("ann_101_901_master", True, ["Bob: no submission was found; in a group assignment"]),
        ("ann_101_901_master", False, ["Bob: nothing was handed in"]),
        ("anon_aB3dE_901_master", True, ["The download comes from Canvas's anonymous grading", "anon: broken"]),
        ("anon_aB3dE_901_master", False, ["Ann: no work was found", "Bob: no work was found", "anon: broken"]),
    ],
)
def test_students_who_are_missing_from_a_canvas_download(name: str, is_canvas: bool, causes: list[str]) -> None:
    export(ann="", bob="") if is_canvas else class_list("ann,Ann;bob,Bob")
    hand_in(Path("all"), {name: "work broken" if name.startswith("anon") else "work right"})
    entries = sorted(grade("all", "csv gradebook" if is_canvas else "csv", platform="canvas").attention)
    assert [entry[: len(cause)] for entry, cause in zip(entries, causes, strict=True)] == causes
    assert any("matches no row" in entry for entry in entries) == (len(causes) == 3)


def test_status_in_moodle() -> None:
    statuses = {
        "Ann": "Submitted for grading - 2 hours late",
        "Bob": "Draft",
        "Di": "Draft - 1 hour late",
        "Ed": "No submission - Extension granted until: 1 May",
        "Flo": "No submission",
    }
    rows = (f"Participant {number},{name},{status},1," for number, (name, status) in enumerate(statuses.items()))
    class_list(";".join(rows), "Identifier,Full name,Status,Maximum Grade,Grade")
    hand_in(Path("all"), {f"Ann_0{MOODLE}": "ann right", f"Bob_1{MOODLE}": "bob right"})
    outcome = grade("all")
    notes = [("Moodle marked it as 2 hours late.",), ("Its status in Moodle is 'Draft'.",), (), (), ()]
    assert ([one.notes for one in outcome.sheet.results()], [*marks().values()]) == (notes, [1, 1, None, None, 0])
    assert [title for title, entry in by_title(outcome.attention).items() if "it was graded" in entry] == ["Bob"]
    assert "status in Moodle" in grade("all in/cy").attention[0]
