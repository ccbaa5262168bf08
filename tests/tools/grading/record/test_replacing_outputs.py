"""Which files and pages a run writes, and which it must not replace."""

import json
import os
from pathlib import Path

import pytest
from support.course import (
    CSV,
    FIRST,
    RECORD,
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    export,
    grade,
    marks,
    pages,
    refusal,
)

from control.own_outputs import write_own


@pytest.mark.parametrize("form", ["json", "tap", "feedback", "junit"])
def test_output_without_a_record_is_replaced_only_by_as_much_work(form: str) -> None:
    if form == "junit":
        pytest.importorskip("junitparser")
        form = "junit=marks.xml"
    class_list("ann,Ann;bob,Bob;cy,Cy")
    for given in ("in/ann", "in/ann in/bob", "in/ann in/bob"):
        assert grade(given, form).errors == []
    assert "whose work this run doesn't have" in refusal("in/ann", form)
    assert grade(outputs=f"csv {form}").errors == []
    for other in ("", "csv=-", "csv=other.csv"):
        assert "--csv" in refusal(outputs=f"{other} {form}")


@pytest.mark.parametrize("name", ["marks.json", "upload.csv", "pages/Ann.html"])
def test_edited_output_is_refused(name: str) -> None:
    export(ann="")
    grade("in/ann", "csv json feedback gradebook")
    Path(name).write_text("notes")
    assert refusal("in/ann", "csv json feedback gradebook").startswith(f"{name}: it is not an unchanged output")


def test_page_without_a_record_counts_only_its_own_student() -> None:
    grade(outputs="feedback")
    assert grade("in/ann", "feedback").errors == []


def test_repeated_run_adds_no_pages() -> None:
    grade()
    for _ in range(2):
        grade("in/ann", "csv feedback")
    assert pages() == ["ann"]


def test_one_program_has_no_record_and_replaces_no_marks_of_a_class() -> None:
    for _ in range(2):
        assert grade("in/ann", "csv json feedback", is_class=False).errors == []
    assert [*Path().glob(".*")] == [] and "made from" not in Path("pages/ann.html").read_text()
    Path("marks.json").write_text("submission,score\n" * 4)
    CSV.write_text("notes")
    assert grade("in/ann", "csv json", is_class=False).errors == []
    Path("pages/ann.html").write_text("notes")
    assert "not an unchanged output" in refusal("in/ann", "feedback", is_class=False)
    grade(outputs="csv=class-marks.csv tap")
    assert "only --csv updates those" in refusal("in/ann", "csv=class-marks.csv", is_class=False)
    assert "name the --csv FILE" in refusal("in/ann", "tap")


def test_one_program_may_take_the_path_of_a_class_that_starts_afresh() -> None:
    grade()
    CSV.unlink()
    for _ in range(2):
        assert grade("in/ann", is_class=False).errors == []


def test_one_program_keeps_a_record_whose_other_outputs_are_left() -> None:
    grade(outputs="csv json")
    CSV.unlink()
    grade("in/ann", is_class=False)
    assert RECORD.exists()


def test_upload_of_another_record_is_refused() -> None:
    export(ann="")
    grade("in/ann", "csv gradebook")
    assert "no record of marks to restore it from" in refusal("in/ann", "csv=other.csv gradebook")


def test_summary_and_streams_are_no_outputs_of_the_record(capsys: pytest.CaptureFixture[str]) -> None:
    grade("in/ann", "csv json")
    for _ in range(2):
        assert grade("in/ann", "csv json=/dev/null tap=- summary=summary.md").errors == []
    assert capsys.readouterr().out.count("TAP version") == Path("summary.md").read_text().count("## ann") == 2
    assert json.loads(RECORD.read_text())["outputs"] == [{"path": "marks.json", "form": "json"}]


def test_which_pages_are_written() -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy;,Di")
    grade()
    grade("in/ann", "csv json feedback")
    grade("in/bob", "csv feedback=other")
    assert (pages(), pages("other")) == (["Ann"], ["Bob"])
    grade("in/ann in/bob", "csv feedback")
    assert pages() == ["Ann", "Bob", "Di"]
    class_list("ann,Ann;bob,Robert;cy,Cy;,Di;,Ed")
    edit("<h1>", "<h1>Good. ", Path("pages/Bob.html"))
    grade("in/ann", "csv feedback")
    assert pages() == ["Ann", "Bob", "Di", "Robert"] and pages("other") == ["Bob"] and Path("marks.json").exists()


def test_folder_of_one_student_gets_only_that_page() -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy")
    for name in ("ann", "bob", "ann"):
        grade(f"in/{name}", f"csv feedback=in/{name}/feedback")
    assert {str(path) for path in Path().rglob("*.html")} == {"in/ann/feedback/Ann.html", "in/bob/feedback/Bob.html"}


def test_outputs_of_a_deleted_record_are_not_replaced() -> None:
    export(ann="")
    grade("in/ann", "csv json tap feedback gradebook")
    RECORD.unlink()
    for form in ("json", "tap", "feedback", "gradebook"):
        assert "to start afresh" in refusal("in/ann", f"csv=new.csv {form}").lower()


def test_page_follows_a_renamed_student_without_work() -> None:
    for rows, given in (("ann,Ann,1;bob,Bob,2;,Di,3", "in/ann in/bob"), ("ann,Ann,1;bob,Bob,2;,Diana,3", "in/ann")):
        class_list(rows)
        grade(given, "csv feedback")
    assert pages() == ["Ann", "Bob", "Diana"]


def test_page_that_is_edited_or_blocked_during_a_run_costs_only_itself() -> None:
    page = Path("pages/cy.html")
    grade("in/ann", "csv feedback")
    errors = grade(
        outputs="csv feedback", meanwhile=lambda: (page.write_text("notes"), os.mkfifo("pages/bob.html"))
    ).errors
    assert (len(errors), page.read_text(), pages(), marks()) == (2, "notes", ["ann", "bob", "cy"], FIRST)
    assert "cy.html" not in RECORD.read_text()
    assert len(grade(outputs="csv feedback=other", meanwhile=Path("other").touch).errors) == 1


def test_pages_whose_folder_could_not_be_made_are_not_recorded() -> None:
    """Otherwise the record would later claim the pages of release 0.10.0 that are moved there."""
    grade(outputs="csv feedback", meanwhile=Path("pages").touch)
    os.remove("pages")
    os.mkdir("pages")
    write_own(Path("pages/ann.html").absolute(), b"<p><!-- made from a record of marks -->\n")
    assert "this record doesn't list it" in refusal(outputs="csv feedback")
