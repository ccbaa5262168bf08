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
from support.record_runs import contents, rows_of

from control.output_paths import OutputError
from scripts.dev.driver import ROOT
from tools.grading.judging.suite import read_suite
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of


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


def migrate_and_be_refused(outputs: str, options: dict[str, Any]) -> None:
    with pytest.raises(OutputError, match="--forget"):
        grade(outputs=outputs, forget=["nobody"], **options)


def test_run_that_is_refused_after_the_migration_loses_no_hand_mark() -> None:
    options = enter("among-pages")
    table = Path("out/marks.csv").read_bytes()
    migrate_and_be_refused("csv=out/marks.csv", options)
    assert records() == ["out/.marks.csv.record"] and Path("out/marks.csv").read_bytes() == table
    assert "from a record" in refusal(outputs="tap", is_class=False, **options)
    assert "from another record" in refusal(outputs="csv tap", **options)
    assert grade(outputs="csv=out/marks.csv feedback=out tap", **options).errors == []
    assert [row[1] for row in rows_of(Path("out/marks.csv"))[2:]] == ["4.0", "1.5", "0.5", "2.5", "4.0", "3.0"]


@pytest.mark.parametrize("undone", ["*", "*.record", ".marks.tap.record"])
def test_killed_migration_is_finished_by_the_next_run(undone: str) -> None:
    """The record was saved, but the files that match *undone* weren't stamped or deleted yet."""
    options = enter("among-pages")
    before = contents(Path())
    migrate_and_be_refused("csv=out/marks.csv", options)
    migrated = contents(Path())
    for name, data in before.items():
        if Path(name).match(undone):
            Path(name).write_bytes(data)
    migrate_and_be_refused("csv=out/marks.csv", options)
    assert records() == ["out/.marks.csv.record"]
    for name in ("out/.marks.csv.record", "out/marks.csv", "out/Cy.html", "marks.tap"):
        assert Path(name).read_bytes() == migrated[name]


@pytest.mark.parametrize(
    ("name", "old", "new", "cause"),
    [
        (".marks.csv.record", '"works"', '"other"', "is damaged"),
        (
            ".marks.csv.record",
            '"tests", "only": \\[\\], "digest": "',
            '"exam", "only": [], "digest": "0',
            "suite, exam;",
        ),
        ("marks.csv", "^bob,", "robert,", "Only scores may be changed"),
    ],
)
def test_refused_migration_changes_nothing(name: str, old: str, new: str, cause: str) -> None:
    options = enter("joined")
    edit(old, new, Path(name))
    assert cause in refusal(outputs="csv tap", **options)


def test_version_1_is_not_migrated_into_a_submission_or_to_a_foreign_file() -> None:
    options = enter("without-csv")
    assert "would give away hidden tests" in refusal(outputs="csv=in/bob/marks.csv tap=in/ann/marks.tap", **options)
    assert "has no record of marks" in refusal(outputs="csv=export.csv tap=in/ann/marks.tap", **options)


def test_copy_that_is_not_migrated_is_hidden_and_protects_its_output() -> None:
    options = enter("without-csv")
    assert "from a record" in refusal(outputs="tap=in/ann/marks.tap", is_class=False, **options)
    cases = [options["test"]]
    outputs = GradeOutputs({"tap": "in/ann/marks.tap"}, None, stamp_of(Path("tests"), [], cases), True, [])
    assert Path("in/.ann%marks.tap.record").resolve() in GradingRun(outputs, cases, None, []).private_paths()


def test_version_1_without_any_output_starts_afresh_but_survives_a_refusal() -> None:
    options = enter("joined")
    os.remove("marks.tap")
    os.rename(CSV, "away.csv")
    migrate_and_be_refused("csv", options)
    os.rename("away.csv", CSV)
    grade(**options)
    assert marks() == {"ann": 1, "bob": 2}
    CSV.unlink()
    shutil.copy(".marks.tap.record", RECORD)
    grade(**options)
    assert marks() == {}


def test_edited_output_keeps_its_copy_until_it_is_moved_away() -> None:
    options = enter("joined")
    Path("marks.tap").write_text("notes")
    with pytest.raises(OutputError, match="not an unchanged output"):
        grade(outputs="csv tap", **options)
    assert "from a record" in refusal(outputs="tap", is_class=False, **options)
    os.rename("marks.tap", "notes.txt")
    assert (grade(outputs="csv tap", **options).errors, records()) == ([], [".marks.csv.record"])


def test_current_record_is_no_leftover() -> None:
    grade(outputs="csv json")
    CSV.unlink()
    assert "from a record" in refusal("in/ann", "csv json", is_class=False)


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
