"""A hand mark stays with its student, whatever happens to the class list and the work."""

import os
import re
from pathlib import Path

import pytest
from support.cases import case
from support.course import (
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    grade,
    hand_marked,
    marks,
    score,
    submit,
)
from support.grades import hand_in
from support.record_runs import SCRIPT

from tools.grading.record.hand_marks import join_hand_marks
from tools.grading.record.record import HandMark, RowKey
from tools.grading.record.recorded_submission import RecordedSubmission
from tools.grading.record.student_keys import KeyKind, StudentKey


@pytest.mark.parametrize(
    ("before", "after", "holders"),
    [
        ("ann,Ann,;,Max,", "ann,Ann,;ann,Max,", ["Ann"]),
        ("ann,Ann,;ann,Max,", "bob,Ann,;ann,Max,", ["Ann"]),
        ("ann,Ann,;,Max,", "bob,Ann,;ann,Max,", ["Ann"]),
        ("ann,Ann,;,Max,", "ann,Max,", []),
        ("ann,Ann,1", "ann,Max,2", []),
        ("ann,Ann,", "ann,Anne,", ["Anne"]),
        ("ann,Ann,", "ann,Anne,1", ["Anne"]),
        ("ann,Ann,1", "ann,Anne,", ["Anne"]),
        ("ann,Ann,", "ann,Anne,;ann,Max,", []),
        ("ann,Ann,;ann,Max,", "ann,Jo,", []),
        ("ann,Ann,1;ann,Max,2", "ann,Ann,8;ann,Max,9", ["Ann"]),
        ("ann,Ann,1", "ann,Ann,8;ann,Ann,9", []),
        (",Ann,", "bob,Ann,", ["Ann"]),
        (",Ann,", ",Max,", []),
        ("ann,Ann,", "bob,Bob,", ["ann"]),
        ("ann,Ann,", "ann,Ann,;bob,Ann,", ["Ann (ann)"]),
        ("ann,Ann,", "bob,Ann,;ann,Ann,", ["Ann (ann)"]),
    ],
)
def test_hand_mark_belongs_to_its_student(before: str, after: str, holders: list[str]) -> None:
    class_list(before)
    grade("in/ann in/bob")
    score("Ann", 0.5)
    class_list(after)
    for _ in range(2):
        assert sum("0.5" in entry for entry in grade("in/ann in/bob").attention) == 1
        assert hand_marked() == holders


def test_hand_marks_of_two_owners_of_one_work_are_not_guessed() -> None:
    for rows, name in (("ann,Ann,1", "Ann"), ("ann,Max,2", "Max")):
        class_list(rows)
        grade("in/ann")
        score(name, 0.5)
    class_list("ann,Jo,")
    assert len(grade("in/ann").attention) == 2 and marks() == {"Jo": 1}


def test_hand_mark_of_work_passes_to_its_students_and_ends_when_emptied() -> None:
    grade("in/ann")
    score("ann", 0.5)
    class_list("ann,Jo;ann,Max")
    grade("in/ann")
    assert hand_marked() == ["Jo", "Max"]
    score("Jo", "")
    score("Max", "")
    class_list("ann,Jo")
    assert (grade("in/ann").attention, marks()) == ([], {"Jo": 1})


def test_hand_marks_wait_for_the_class_list_to_return() -> None:
    class_list("ann,Ann;bob,Bob")
    grade()
    score("Ann", 0.5)
    score("Bob", 0.5)
    os.remove("class.csv")
    grade()
    assert hand_marked() == ["ann", "bob"]
    class_list("cy,Ann;ann,Max")
    grade()
    assert hand_marked() == ["Ann", "bob"]


def test_hand_mark_of_one_team_member() -> None:
    class_list("ann,Jo;ann,Max")
    grade("in/ann")
    score("Max", 2)
    assert grade("in/ann").attention[0].startswith("Max: its hand mark is 2, and the tests give 1 of 1 points; ")
    os.remove("class.csv")
    assert "hand mark 2 for the student with the name Max is in no output" in " ".join(grade("in/ann").attention)
    class_list("ann,Jo;ann,Max")
    grade("in/ann")
    assert marks() == {"Jo": 1, "Max": 2}


def test_rounded_scores_are_not_hand_marks() -> None:
    test = case(SCRIPT, points=0.125)
    grade("in/ann", test=test)
    edit(r"0\.125", "0.13")
    assert (grade("in/ann", test=test).errors, marks()) == ([], {"ann": 0.125})
    score("ann", 0.131)
    assert (grade("in/ann", test=test).errors, marks()) == ([], {"ann": 0.131})


def test_hand_mark_is_neither_kept_nor_zero() -> None:
    grade()
    score("ann", 0.5)
    score("bob", 0.5)
    submit("in/ann broken", "in/bob empty")
    outcome = grade()
    assert not outcome.sheet.results()[0].is_kept
    assert not re.search("so the mark is 0|more than", " ".join(outcome.attention))


def test_entry_of_a_hand_mark() -> None:
    submit("in/ann broken")
    grade("in/ann")
    score("ann", 2)
    start, end = "ann: its hand mark is 2, and the tests give no mark; ", "; to remove the hand mark, empty its score"
    assert grade("in/ann").attention == [f"{start}the hand mark is more than the tests' 1 points{end}"]
    hand_in(Path("in/ann"), {"notes": ""})
    assert grade("in/ann", test=case(SCRIPT, points=3)).attention == [
        f"{start}its files have changed since the hand mark; "
        f"the hand mark was given when the tests were worth 1 points; broken{end}"
    ]


def test_namesakes_who_have_left_each_keep_a_hand_mark() -> None:
    class_list("ann,Jo,1;bob,Jo,2")
    grade()
    for title in marks():
        score(title, 0.5)
    class_list("ann,Max,3;bob,Eve,4")
    assert sum("is in no output" in entry for entry in grade().attention) == 2


ANN = StudentKey(KeyKind.ID, "1")
ROW_A, ROW_B, JOINED = (RowKey(work, "") for work in ("a", "b", "joined"))
FORMER_A, OTHER_FORMER = (RowKey("", "", name=name) for name in ("row a", "other"))
ANN_IN_B, ANN_IN_JOINED, ANN_ELSEWHERE, ANN_WITHOUT_WORK = (RowKey(work, "", ANN) for work in ("b", "joined", "c", ""))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ([(ROW_A, 1), (ROW_A, 2)], [(JOINED, 2)]),
        ([(ROW_A, 1), (ROW_B, 2), (ROW_B, None)], [(JOINED, 1)]),
        ([(ANN_IN_B, 1), (ANN_IN_B, None)], [(ANN_IN_JOINED, 1), (ANN_IN_JOINED, None)]),
        ([(ROW_A, 1), (ANN_WITHOUT_WORK, 2)], [(FORMER_A, 1), (ANN_WITHOUT_WORK, 2)]),
        ([(ROW_A, 1), (ANN_ELSEWHERE, 2)], [(JOINED, 1), (ANN_ELSEWHERE, 2)]),
        ([(ROW_A, 1), (OTHER_FORMER, 2)], [(JOINED, 1), (OTHER_FORMER, 2)]),
    ],
    ids=["changed", "one emptied", "emptied for a student", "student without work", "other work", "other former row"],
)
def test_hand_marks_of_rows_that_are_joined(before, after) -> None:
    *rows, joined = (RecordedSubmission(source=None, id=key.work) for key in (ROW_A, ROW_B, JOINED))
    given = [HandMark(key, points, out_of=4, time=0) for key, points in before]
    found = join_hand_marks(given, rows, joined, {"a": "row a", "b": "row b"})
    assert [(mark.subject, mark.score) for mark in found] == after
