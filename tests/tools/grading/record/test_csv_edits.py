"""Reading the teacher's changes from the CSV file."""

import re

import pytest
from support.course import (
    CSV,
    FIRST,
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    grade,
    hand_marked,
    marks,
    refusal,
    score,
    submit,
)

from tools.grading.intake.roster import Table
from tools.grading.record.csv_edits import _positions


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("1.10", "1.10"), ("1.1", "1.1"), ("0429", "0429"), ("429", "0429"), ("7", "7"), ("007", "007")],
)
def test_name_is_matched_as_text_first(typed: str, meant: str) -> None:
    submit(*(f"teams/{name} right" for name in ("007", "0429", "1.1", "1.10", "7")))
    grade("teams/*")
    CSV.write_text(f"submission,score\n{typed},0.5\n")
    grade("teams/*")
    assert [name for name, mark in marks().items() if mark == 0.5] == [meant]


def test_names_that_became_the_same_number_are_not_guessed() -> None:
    submit("teams/1.1 right", "teams/1.10 right")
    grade("teams/*")
    CSV.write_text("submission,score\n1.1,0.5\n1.1,1\n")
    assert "the row '1.1' was added or renamed; delete this row" in refusal("teams/*")


def test_stale_rows_are_refused_at_once() -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy;di,Di")
    grade("in/ann")
    stale = CSV.read_text()
    class_list("ann,Ann;bob,Bob;cy,Cy;di,Diana")
    grade()
    CSV.write_text(stale)
    score("Ann", 0.5)
    message = refusal("in/ann")
    assert (
        re.findall(r"row (?:of |')(\w+).*; delete this row", message) == ["Bob", "Cy", "Di"] and "undo" not in message
    )
    edit("^(Bob|Cy|Di),.*\n", "")
    grade("in/ann")
    assert marks() == {"Ann": 0.5, "Bob": 0.75, "Cy": 0.25, "Diana": 0}


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("submission;one;score\nbob;x;0,5\n", "in column 2, which was added"),
        ("score;submission;case;\n0,5;bob;0,75;\n;;;\n", 0.5),
        ("submission,score,case,problem\nbob,0.754,,anything\n", 0.75),
        ("submission,score\nbob,0.756\n", 0.756),
        ("submission,score\nbob,good\n", "not a number"),
        ("submission,score,case\nbob,0.75,good\n", "case was changed from '0.75' to 'good'"),
        ("submission,score\n(points),2\n", "score was changed from '1.0' to '2'"),
        ("submission,score\n(points),\n", 0.75),
        ("Submission,score\n", "was renamed"),
        ("submission,points\n", "no longer has the columns"),
        ("submission,score\nbob,0.5\nbob,0.6\n", "the row 'bob' was added or renamed; delete"),
    ],
)
def test_saved_csv(content: str, expected: str | float) -> None:
    grade()
    CSV.write_text(content)
    if isinstance(expected, str):
        assert expected in refusal()
    else:
        grade()
        assert marks() == FIRST | {"bob": expected}


def test_csv_in_a_code_page() -> None:
    pytest.importorskip("chardet")
    class_list("ann,Ян Ли;bob,Ив;cy,Юн")
    grade()
    CSV.write_text("submission,score\n?? ??,0.5\n")
    assert refusal().partition("\n")[0].endswith("was added or renamed; delete this row")
    CSV.write_bytes(b"submission,score\n??,0.5\n\xa0\n")
    assert "its name was damaged" in refusal()
    CSV.write_bytes(b"submission,score\n?? ??,0.5\n\xa0\n")
    grade()
    assert hand_marked() == ["Ян Ли"]


def test_damaged_name_beside_an_intact_one_keeps_its_hand_mark() -> None:
    pytest.importorskip("chardet")
    class_list("ann,Müller;bob,Műller")
    grade("in/ann in/bob")
    score("Műller", 0.5)
    CSV.write_bytes(CSV.read_text("utf-8-sig").encode("cp1252", "replace"))
    grade("in/ann")
    assert marks() == {"Müller": 1, "Műller": 0.5}


def test_tests_whose_names_became_the_same_number() -> None:
    table = Table(CSV, [], 0, ",", b"", "utf-8")
    assert _positions(["1", "1"], ["01", "1"], table, in_order=True) == [0, 1]
    assert _positions(["1.0", "1"], ["1", "01"], table, in_order=True) == [1, 0]
    assert _positions(["?"], ["я"], table) == [None]
