"""Which record a run uses, and which it refuses."""

import json
import os
import re
import shutil
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
from support import record_runs
from support.cases import case
from support.course import (
    CSV,
    EDITED_TEST,
    FIRST,
    PATHS,
    RECORD,
    TEST,
    class_list,
    course,  # noqa: F401 (a fixture)
    edit,
    export,
    grade,
    marks,
    pages,
    refusal,
    score,
    submit,
)
from support.record_runs import SCRIPT, by_title

from control.own_outputs import write_own
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import locked
from tools.grading.record.typed_json import from_json, to_json


@pytest.mark.parametrize("form", ["json", "feedback", "gradebook"])
def test_record_counts_while_any_output_is_left(form: str) -> None:
    export(ann="", bob="", cy="")
    grade(outputs=f"csv {form}")
    score("Bob", 0.5)
    CSV.chmod(0o600)
    grade("in/ann")
    CSV.unlink()
    grade("in/ann")
    assert marks() == {"Ann": 1, "Bob": 0.5, "Cy": 0.25}
    assert CSV.stat().st_mode & 0o777 == RECORD.stat().st_mode & 0o777 == 0o600
    for path in (CSV, *Path().glob("pages/*.html"), *Path().glob(PATHS[form] if form != "feedback" else "none")):
        path.unlink()
    grade("in/ann")
    assert marks() == {"Ann": 1, "Bob": 0, "Cy": 0} and CSV.stat().st_mode == Path("class.csv").stat().st_mode


@pytest.mark.parametrize("is_class", [True, False], ids=["class", "one program"])
def test_record_without_outputs_is_set_aside_and_can_be_put_back(is_class: bool) -> None:
    grade()
    score("bob", 0.5)
    CSV.chmod(0o640)
    grade("in/cy")
    CSV.unlink()
    (warning,) = grade("in/ann", is_class=is_class).warnings
    kept, own = re.search(r"rename (\S+) to (\S+),", warning).groups()
    assert marks() == {"ann": 1} and os.stat(kept).st_mode & 0o777 == 0o640
    CSV.unlink()
    grade("in/cy")  # Starting afresh once more doesn't replace it.
    outputs = GradeOutputs({"csv": str(CSV)}, None, stamp_of(Path("tests"), [], [TEST]), True, [])
    assert Path(kept).absolute() in GradingRun(outputs, [TEST], None, []).private_paths()
    os.rename(kept, own)
    assert refusal("in/ann").endswith("move it away")
    CSV.unlink()
    for _ in range(2):
        assert (grade("in/ann").warnings, marks()) == ([], FIRST | {"bob": 0.5})
    assert CSV.stat().st_mode & 0o777 == 0o640


def test_renamed_pages_stay_with_their_record() -> None:
    class_list("ann,Ann,1;bob,Bob,2;cy,Cy,3")
    grade(outputs="csv feedback")
    os.rename("pages", "sent")
    CSV.unlink()
    class_list("ann,Ann,1;bob,Robert,2;cy,Cy,3")
    grade("in/ann", "csv feedback=sent")
    assert (pages("sent"), marks()["Cy"]) == (["Ann", "Cy", "Robert"], 0.25)


@pytest.mark.parametrize("form", ["json", "tap", "feedback"])
def test_output_of_another_record_is_refused_even_at_a_listed_path(form: str) -> None:
    grade(outputs=f"csv {form}")
    (shutil.rmtree if form == "feedback" else os.remove)(PATHS[form])
    grade(outputs=f"csv=other.csv {form}")
    assert "from another record" in refusal(outputs=f"csv {form}")
    assert "from a record" in refusal(outputs=form)


def test_stamp_without_an_id_counts_where_it_is_listed() -> None:
    grade("in/ann", "csv feedback")
    write_own(Path("pages/ann.html").absolute(), b"<p><!-- made from a record of marks -->\n")
    shutil.copytree("pages", "sent")
    assert "this record doesn't list it" in refusal("in/ann", "csv feedback=sent")
    assert "from a record" in refusal("in/ann", "feedback=sent")
    assert grade("in/ann", "csv feedback").errors == []


def test_refusal_after_a_deleted_record_says_how_to_start_afresh() -> None:
    grade(outputs="csv json feedback")
    CSV.unlink()
    RECORD.unlink()
    assert refusal(outputs="csv json feedback").endswith("To start afresh, delete marks.json and the pages in pages")
    os.remove("marks.json")
    for page in Path("pages").glob("*.html"):
        page.unlink()
    assert (grade("in/ann", "csv json feedback").errors, marks()) == ([], {"ann": 1})


def test_damaged_record_is_not_replaced() -> None:
    grade()
    CSV.unlink()
    RECORD.write_text("{")
    assert "restore it, or delete it" in refusal()


def test_edited_tests_need_everyone_whose_mark_depends_on_them() -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy;di,Di;,Ed")
    submit("in/di broken", "in/stray right")
    grade()
    score("Cy", 0.5)
    assert "doesn't grade Bob again" in refusal("in/ann", test=EDITED_TEST)
    entries = by_title(grade("in/ann in/bob", test=EDITED_TEST).attention)
    assert "the tests have changed" in entries["stray"] and entries["Di"].startswith("broken")


def test_digest_of_a_suite_is_that_of_earlier_releases() -> None:
    assert stamp_of(Path(), [], [TEST]).digest == "45142896c4b65997"
    assert stamp_of(Path(), [], [replace(TEST, expected_output=b"a:b")]).digest != stamp_of(Path(), [], [TEST]).digest


def test_adjustable_settings_are_no_edit() -> None:
    grade()
    grade("in/ann", test=case(SCRIPT, timeout=99))
    assert marks() == FIRST and "the tests have changed" in refusal("in/ann", test=case(SCRIPT, points=2))


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ('"version": 5', '"version": 6', "from a newer release"),
        ('"version": 5', '"version": 0', "is damaged"),
        ('"works"', '"other"', "is damaged"),
        ('"gained": 4', '"gained": "4"', "is damaged"),
        ('"seconds": 0', '"seconds": "0"', "is damaged"),
        ('"seconds": 0', '"seconds": false', "is damaged"),
        ('"time": ', '"time": 0.5, "other": ', "is damaged"),
        ('"notes": \\[\\]', '"notes": ""', "is damaged"),
        ('"outputs": \\[\\]', '"outputs": {}', "is damaged"),
        ('"tests": \\[(.*?"skipped_lines": \\[\\]})', r'"tests": [\1, \1', "is damaged"),
        ('"tests", "only": \\[\\], "digest": "', '"exam", "only": ["one"], "digest": "0', "suite, exam --only one;"),
        ('"tests", "only": \\[\\], "digest": "', '"exam", "only": [], "digest": "0', "suite, exam;"),
    ],
)
def test_unusable_record(old: str, new: str, cause: str) -> None:
    grade("in/ann")
    edit(old, new, RECORD)
    assert cause in refusal()


def test_csv_without_a_record_or_in_a_submission_is_refused() -> None:
    grade(outputs="csv=in/ann/marks.csv", paths="in/bob")
    assert "would give away hidden tests" in refusal(outputs="csv=in/ann/marks.csv")
    CSV.write_text("submission,score\n")
    assert "has no record of marks" in refusal()
    CSV.write_text("")
    RECORD.write_text("")  # Release 0.10.0 could leave that.
    assert grade().errors == []


@pytest.mark.parametrize("with_course", [False, True])
def test_moved_record(with_course: bool) -> None:
    grade(outputs="csv json")
    submit("new/late/di right")
    for name in (*["in"] * with_course, CSV, RECORD, "marks.json", ".daadkvs-outputs"):
        os.rename(name, Path("new", name))
    top, prefix = (Path("new"), "") if with_course else (Path(), "new/")
    named = {"csv": f"{prefix}marks.csv", "json": f"{prefix}marks.json"}
    assert record_runs.run(top, [Path("new/late/di")], TEST, "", named).attention == []


def test_lock_file_is_made_again_after_its_holder_has_deleted_it() -> None:
    with ExitStack() as first:
        first.enter_context(locked(CSV.absolute(), pytest.fail))
        with locked(CSV.absolute(), on_wait=first.close):
            assert Path(".marks.csv.lock").exists()


def test_stored_values() -> None:
    value = (b"\xff", 1)
    assert from_json(tuple[bytes, float], json.loads(json.dumps(to_json(value, Path()))), Path()) == value
    with pytest.raises(TypeError):
        from_json(str, 1, Path())
    grade("in/ann", "csv tap")
    assert '"starved"' not in RECORD.read_text() and '"is_withdrawn": false' in RECORD.read_text()
    assert Path("marks.tap").read_text().splitlines()[-1].startswith("# made from a record")
