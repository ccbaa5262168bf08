"""Migrating the records of release 0.9.0, which tests/promises/stored/make_records.sh has made."""

import os
import shutil
from pathlib import Path
from typing import Any

import pytest
from support.course import (
    CSV,
    RECORD,
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    grade,
    hand_marked,
    marks,
    pages,
    refusal,
    score,
    uploaded,
)
from support.record_runs import rows_of

from scripts.dev.driver import ROOT
from tools.grading.judging.suite import read_suite


def enter(name: str) -> dict[str, Any]:
    """Go into a copy of a stored course. Return the options for a run that grades nobody."""
    os.chdir(shutil.copytree(ROOT / "tests/promises/stored/record-1-places" / name, name))
    return {"paths": "", "test": read_suite(Path("tests")).cases[0]}


def records() -> list[str]:
    return sorted(map(str, Path().rglob("*.record")))


def test_version_1_gets_stamps_instead_of_copies() -> None:
    options = enter("among-pages")
    assert "from a record" in refusal(outputs="tap", **options)
    assert "belong to --csv out/marks.csv" in refusal(outputs="csv feedback=out", **options)
    edit("<h1>", "<h1>Good. ", Path("out/Jo.html"))
    class_list("ann,Ann;bob,Robert;cy,Cy;team,Jo;team,Max;,Eve")
    os.rename("out/Jo.html", "Jo.html")
    Path("marks.tap").write_text("notes")
    assert grade(outputs="csv=out/marks.csv feedback=out", **options).errors == []
    assert records() == ["out/.marks.csv.record"] and Path("marks.tap").read_text() == "notes"
    assert pages("out") == ["Ann", "Cy", "Eve", "Max"] and Path("out/Cy.html").read_text().count("made from") == 1
    assert [row[1] for row in rows_of(Path("out/marks.csv"))[2:]] == ["4.0", "1.5", "0.5", "2.5", "4.0", "3.0"]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ("team,Bob;bob,Max;ann,Jo;cy,Eve", {"Bob": 1.5, "Max": 4, "Jo": 2.5, "Eve": 3, "ann": None}),
        ("team,Joe;team,Max", {"Joe": 4, "Max": 4, "bob": 1.5, "cy": 0.5}),
        ("", {"team": 4, "bob": 1.5}),
    ],
)
def test_hand_marks_of_version_1_in_another_class_list(rows: str, expected: dict[str, float | None]) -> None:
    options = enter("among-pages")
    class_list(rows) if rows else os.remove("class.csv")
    grade(outputs="csv=out/marks.csv", **options)
    found = {row[0]: float(row[1]) for row in rows_of(Path("out/marks.csv"))[2:]}
    assert {name: found.get(name) for name in expected} == expected
    assert grade(outputs="csv=out/marks.csv tap", **options).errors == []
    assert "made from a record of marks (" in Path("marks.tap").read_text()


def test_version_1_without_its_csv() -> None:
    options = enter("among-pages")
    os.remove("out/marks.csv")
    os.remove(".out%marks.csv.record")
    assert grade(outputs="csv feedback=out", **options).errors == []
    assert (marks()["Bob"], records()) == (1.5, [".marks.csv.record"])


def test_copy_of_version_1_serves_each_of_its_csv_files() -> None:
    options = enter("among-pages")
    os.remove(".out%marks.csv.record")
    edit('"outputs": \\[', '"outputs": [{"path": "class.csv", "form": "csv", "tables": []}, ', Path(".out.record"))
    assert grade(outputs="csv=out/marks.csv feedback=out", **options).errors == []
    assert '"form": "csv"' not in Path("out/.marks.csv.record").read_text()


def test_version_1_that_was_copied_out_of_the_tests() -> None:
    options = enter("in-tests")
    shutil.copy("tests/marks.csv", CSV)
    os.rename(".tests%marks.csv.record", RECORD)
    class_list("ann,Ann;bob,Jo;bob,Max")
    grade(**options)
    assert marks() == {"Ann": 4, "Jo": 3, "Max": 3}


def test_copy_of_version_1_beside_the_upload() -> None:
    options = enter("without-csv")
    os.rename("export.csv", "class.csv")
    grade(outputs="csv gradebook", **options)
    assert (marks(), uploaded()) == ({"Ann": 4, "Bob": 2}, {})


def test_copy_of_version_1_ends_with_its_output() -> None:
    options = enter("without-csv")
    os.remove("upload.csv")
    os.rename("export.csv", "class.csv")
    grade(outputs="csv gradebook", **options)
    assert marks() == {"Ann": 0, "Bob": 0} and ".upload.csv.record" not in records()


def test_version_1_with_a_moved_csv() -> None:
    options = enter("joined")
    os.mkdir("moved")
    shutil.copy(CSV, "moved")
    shutil.copy(RECORD, "moved")
    edit('"time": 1', '"time": 2', Path(".marks.tap.record"))  # It has gone its own way.
    edit("^bob,2.0", "bob,3", Path("moved/marks.csv"))
    grade(outputs="csv=moved/marks.csv tap", **options)
    assert [row[1] for row in rows_of(Path("moved/marks.csv"))[2:]] == ["1.0", "3.0"]
    assert ".marks.tap.record" in records()


@pytest.mark.parametrize(
    ("before", "after", "holders"),
    [
        ("ann,Ann;ann,Max", "bob,Ann;ann,Max", []),
        ("ann,Ann;ann,Max", "ann,Ann", ["Ann"]),
        ("ann,Ann;ann,Max", "bob,Max", []),
        ("ann,Ann", "bob,Ann", ["Ann"]),
    ],
)
def test_nameless_hand_mark_ends_with_its_team(before: str, after: str, holders: list[str]) -> None:
    class_list(before)
    grade("in/ann in/bob")
    score("Ann", 0.5)
    grade("in/ann")
    edit(', "name": "Ann"', "", RECORD)
    class_list(after)
    grade("in/ann")
    assert hand_marked() == holders
