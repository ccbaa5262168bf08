"""Which grades an upload has, and when none is written."""

import json
from pathlib import Path
from typing import Any

import pytest
from support.course import (
    CSV,
    RECORD,
    UPLOAD,
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    export,
    grade,
    score,
    submit,
    uploaded,
)
from support.record_runs import by_title


def upload(paths: str = "in/*", **cells: str) -> tuple[dict[str, str], dict[str, str]]:
    """Grade with an export of these cells. Return the upload's grades and the teacher's list."""
    export(**cells)
    entries = by_title(grade(paths, "csv gradebook").attention)
    return uploaded(), entries


def test_grade_that_was_changed_on_the_platform_stays_until_the_mark_changes() -> None:
    cells, entries = upload("in/bob", bob="10")
    assert cells == {"Bob": "75.00"} and entries == {"Bob": "the gradebook had 10, which was replaced by 75.00"}
    assert upload("in/bob", bob="10")[0] == {"Bob": "75.00"}  # It wasn't uploaded.
    assert upload("in/bob", bob="75") == ({}, {})
    for cell, shown in (("10", "10"), ("", "nothing")):
        cells, entries = upload("in/bob", bob=cell)
        assert cells == {} and entries["Bob"].startswith(f"its grade was changed to {shown} after")
    assert entries["Bob"].endswith("correct it on the platform (gradebook unchanged)")
    score("Bob", 1.5)
    assert upload("", bob="20")[0] == {"Bob": "150.00"}


def test_old_mark_replaces_no_grade() -> None:
    grade()
    score("cy", 0.5)
    grade()
    cells, entries = upload("in/ann", ann="10", bob="10", cy="10")
    assert cells == {"Ann": "100.00"} and "may be newer" in entries["Bob"]
    assert upload("in/ann", ann="100", bob="", cy="50")[0] == {"Bob": "75.00"}


def test_cells_of_students_without_a_mark_or_work() -> None:
    submit("in/ann broken")
    cells, entries = upload("in/ann in/bob", ann="", bob="EX", cy="EX", di="10", ed="0", flo="", gus="")
    assert cells == {"Flo": "0.00", "Gus": "0.00"}
    assert (
        entries["Ann"]
        == "broken; to change its mark, grade it again or type a score into the CSV (gradebook unchanged)"
    )
    assert [entries[name].partition(";")[0] for name in ("Bob", "Cy", "Di")] == [
        "it was graded, but the cell is EX",
        "nothing was handed in, but the cell is EX",
        "nothing was handed in, but the cell is 10",
    ]
    score("Di", 0.5)
    assert upload("in/ann", ann="", bob="", di="10")[0] == {"Bob": "75.00", "Di": "50.00"}


@pytest.mark.parametrize(("cell", "is_reported"), [("", True), ("0", True), ("60", False)])
def test_grade_that_has_lost_its_mark_is_reported(cell: str, is_reported: bool) -> None:
    assert upload("in/bob", ann="", bob="75")[0] == {"Ann": "0.00"}
    submit("in/ann broken")
    cells, entries = upload("in/ann", ann=cell, bob="75")
    assert cells == {} and ("its earlier mark of 0 may be on the platform" in entries["Ann"]) == is_reported


@pytest.mark.parametrize("first", ["25", "10"], ids=["same export", "export that no run has seen"])
def test_mark_that_equals_an_old_export_replaces_our_earlier_grade(first: str) -> None:
    assert upload("in/bob", bob=first)[0] == {"Bob": "75.00"}
    submit("in/bob poor")
    for _ in range(2):  # The second run replaces the file before it is uploaded.
        assert upload("in/bob", bob="25") == ({"Bob": "25.00"}, {})
    assert upload("in/bob", bob="75")[0] == {"Bob": "25.00"}  # Only the first upload has arrived.


def test_every_new_export_shows_which_grade_has_arrived() -> None:
    for quality, cell in (("fair", "25"), ("fair", "75"), ("poor", "75"), ("poor", "25")):
        submit(f"in/bob {quality}")
        upload("in/bob", bob=cell)
    assert upload("in/bob", bob="75")[0] == {}


def test_student_cannot_state_the_scale() -> None:
    class_list("Points Possible,,,100;Bob,102,Points Possible,5", "Student,ID,Section,Store (7)")
    grade("in/bob", "csv gradebook")
    assert uploaded() == {"Bob": "75.00"}


def test_each_assignment_has_its_own_grades() -> None:
    upload("in/bob", bob="")
    class_list("Points Possible,,,100;Bob,102,bob,10", "Student,ID,SIS Login ID,Resit (8)")
    grade("in/bob", "csv gradebook")
    assert uploaded() == {"Bob": "75.00"}


@pytest.mark.parametrize(
    ("rows", "cause"),
    [
        ("", "it has no Points Possible"),
        ("Points Possible,,,5;Points Possible,,,6;", "its Points Possible is '5' and '6'"),
    ],
)
def test_no_grade_without_a_scale(rows: str, cause: str) -> None:
    class_list(f"{rows}Ann,101,ann,", "Student,ID,SIS Login ID,Store (7)")
    (entry,) = grade("in/ann", "csv gradebook").attention
    assert cause in entry and uploaded() == {}


def add_comment() -> None:
    edit("^(Bob.*)", r"\1,copied")


def block(path: Path) -> None:
    """Make writing a file fail, even for root."""
    path.unlink(missing_ok=True)
    path.mkdir()


@pytest.mark.parametrize("upload", ["upload.csv", "-"])
@pytest.mark.parametrize(
    "accident", [add_comment, lambda: block(CSV), lambda: block(RECORD)], ids=["edit", "csv", "record"]
)
def test_no_upload_without_the_csv(accident: Any, upload: str, capsys: pytest.CaptureFixture[str]) -> None:
    export(ann="50", bob="", cy="")
    grade()
    outcome = grade(outputs=f"csv gradebook={upload}", meanwhile=accident)
    assert (UPLOAD.exists(), capsys.readouterr().out, outcome.sheet.gradebook, outcome.attention) == (
        False,
        "",
        None,
        [],
    )
    assert outcome.errors


def test_refusal_at_the_end_keeps_a_file_name_in_one_error() -> None:
    name = "two\nlines.json"
    errors = grade(outputs=f"csv json={name}", meanwhile=lambda: Path(name).write_text("notes")).errors
    assert len(errors) == 1 and errors[0].startswith(name)


def test_refused_csv_loses_no_mark_and_enters_no_grade() -> None:
    export(ann="", bob="", cy="")
    grade("in/ann in/bob")
    score("Ann", 0)
    errors = grade("in/cy", "csv json gradebook", meanwhile=add_comment).errors
    assert errors[1:] == ["upload.csv: it was not written, because marks.csv wasn't"]
    assert [one["score"] for one in json.loads(Path("marks.json").read_text())["submissions"]] == [0, 0.75, 0.25]
    edit(",copied", "")
    export(ann="", bob="10", cy="")
    grade("in/bob", "csv gradebook")
    assert uploaded() == {"Ann": "0.00", "Bob": "75.00", "Cy": "25.00"}


@pytest.mark.parametrize("accident", [lambda: UPLOAD.write_text("notes"), lambda: block(UPLOAD)], ids=["edit", "error"])
def test_unwritten_upload_is_not_announced(accident: Any) -> None:
    export(ann="50", bob="", cy="")
    outcome = grade(outputs="csv gradebook", meanwhile=accident)
    assert (len(outcome.errors), outcome.sheet.gradebook, outcome.attention) == (1, None, [])
    assert "upload.csv: " in outcome.errors[0] and json.loads(RECORD.read_text())["entered"] == {}
