"""The entries of the teacher's list, and their remedies."""

import os
import shutil
from pathlib import Path

import pytest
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
from support.record_runs import by_title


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
