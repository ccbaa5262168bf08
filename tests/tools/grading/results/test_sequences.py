"""Single histories of a record, each for one rule. They start no process (support/record_runs.py)."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, chdir
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from support import record_runs
from support.cases import case
from support.grades import hand_in, zipped
from support.record_runs import SCRIPT, Outcome, by_title, contents, rows_of

from control.output_paths import OutputError
from control.own_outputs import write_own
from scripts.dev.driver import ROOT
from tools.grading.intake.roster import Table
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.marking import Mark
from tools.grading.judging.suite import read_suite
from tools.grading.results.csv_edits import _positions
from tools.grading.results.marksheet import errors_of
from tools.grading.results.record import stamp_of
from tools.grading.results.record_file import locked
from tools.grading.results.recorded_submission import digest_of, result_to_record
from tools.grading.results.scoring import CaseResult, SubmissionResult
from tools.grading.results.typed_json import from_json, to_json
from tools.grading.running.grader_failures import BUG

TEST, EDITED_TEST = case(SCRIPT), case(b"joinServer 1\n" + SCRIPT)
PATHS = {"csv": "marks.csv", "json": "marks.json", "tap": "marks.tap", "feedback": "pages", "gradebook": "upload.csv"}
CSV, RECORD, UPLOAD = Path("marks.csv"), Path(".marks.csv.record"), Path("upload.csv")


@pytest.fixture(autouse=True)
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    submit("in/ann right", "in/bob fair", "in/cy poor")


def submit(*works: str) -> None:
    """Write each "FOLDER QUALITY", or "FILE.py QUALITY"."""
    for path, quality in map(str.split, works):
        hand_in(Path(), {path if path.endswith(".py") else f"{path}/master": f"{Path(path).stem} {quality}"})


def download(*uploads: str) -> None:
    """Write a download with each "NAME_ID QUALITY", as Canvas does."""
    files = {f"{account}_90{account[-1]}_master": f"work {quality}" for account, quality in map(str.split, uploads)}
    Path("all.zip").write_bytes(zipped(files))


def class_list(rows: str, header: str = "submission,name,id") -> None:
    Path("class.csv").write_text(f"{header}\n{rows.replace(';', '\n')}\n")


def export(**cells: str) -> None:
    """Write a Canvas gradebook. Ann has the id 101, Bob 102, and so on."""
    rows = [f"{name.title()},{ord(name[0]) + 4},{name},{cell}" for name, cell in cells.items()]
    class_list(";".join(["Points Possible,,,100", *rows]), "Student,ID,SIS Login ID,Store (7)")


def grade(paths: str = "in/*", outputs: str = "csv", test: Any = TEST, **options: Any) -> Outcome:
    """Grade with class.csv, if there is one. Each of the *outputs* is a form, or "FORM=PATH"."""
    given = [one for path in paths.split() for one in sorted(Path().glob(path))]
    named = {form: path or PATHS[form] for form, _, path in (one.partition("=") for one in outputs.split())}
    return record_runs.run(Path(), given, test, "class.csv" * Path("class.csv").exists(), named, **options)


def refusal(*arguments: Any, **options: Any) -> str:
    before = contents(Path())
    with pytest.raises(OutputError) as error:
        grade(*arguments, **options)
    assert contents(Path()) == before
    return str(error.value)


def marks() -> dict[str, float | None]:
    return {row[0].lstrip("'"): float(row[1]) if row[1] else None for row in rows_of(CSV)[2:]}


def uploaded() -> dict[str, str]:
    """Return the grades in the upload, by the first cell of their rows."""
    return {row[0]: row[-1] for row in rows_of(UPLOAD)[1:]}


def edit(old: str, new: str, path: Path = CSV) -> None:
    text, count = re.subn(old, new, path.read_text("utf-8"), flags=re.MULTILINE)
    assert count
    path.write_text(text, "utf-8")


def score(title: str, cell: object) -> None:
    edit(f"^({re.escape(title)}),[^,]*", rf"\1,{cell}")


def pages(folder: str = "pages") -> list[str]:
    return sorted(path.stem for path in Path(folder).glob("*.html"))


def forgettable(entry: str) -> Iterator[list[str]]:
    """Yield the names of each --forget that an entry suggests."""
    return (shlex.split(names) for names in re.findall(r"--forget (.*?)(?= or |;|$)", entry))


FIRST = {"ann": 1, "bob": 0.75, "cy": 0.25}


# -- the upload ---------------------------------------------------------------------------------------------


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


# -- which record counts ------------------------------------------------------------------------------------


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


# -- the teacher's changes ----------------------------------------------------------------------------------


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


# -- the teacher's list -------------------------------------------------------------------------------------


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
    export(ann="", bob="")
    download("ann_101 right", "bob_102 poor")
    submit("late/bob fair")
    for given in ("all.zip", "late/bob", "all.zip"):
        entries = grade(given).attention
    assert "counts instead of" in entries[0] and "has changed" not in entries[0]
    download("ann_101 right", "bob_102 right")
    for given in ("all.zip", "all.zip", "late/bob"):
        (entry,) = grade(given).attention
        assert "has changed" in entry and marks()["Bob"] == 0.75
    assert "other work counted then" in grade("", forget=next(forgettable(entry))).attention[0]
    assert (grade("all.zip").attention, marks()["Bob"]) == ([], 1)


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
    problems = [(name, problem, Fault.SETUP) for problem in ("no space", BUG, "") for name in "ab"]
    assert errors_of(problems) == ["no space", f"a: {BUG}", f"b: {BUG}"]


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
    results = grade("in/* all.zip").sheet.results()
    assert [(one.title, one.id) for one in results] == [
        ("Jo (jo)", "1"),
        ("Jo (2)", "2"),
        ("Jo (cy)", ""),
        ("Jo (row 5)", ""),
        ("all", "104"),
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
    entries = sorted(grade("all", "csv gradebook" if is_canvas else "csv").attention)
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


# -- which work is the same as an earlier one ---------------------------------------------------------------


def hand_marked() -> list[str]:
    return [name for name, mark in marks().items() if mark == 0.5]


def replace_by(path: str, quality: str) -> Callable[[], object]:
    return lambda: (shutil.rmtree("in/ann"), submit(f"{path} {quality}"))


@pytest.mark.parametrize(
    ("change", "given", "rows"),
    [
        (lambda: os.rename("in/ann", "in/zoe"), "in/zoe", ["*zoe", "bob", "cy"]),
        (
            lambda: (os.rename("in/ann", "in/zoe"), edit("right", "fair", Path("in/zoe/master"))),
            "in/zoe",
            ["*ann", "bob", "cy", "zoe"],
        ),
        (
            lambda: (shutil.copytree("in/ann", "in/zoe"), shutil.rmtree("in/ann")),
            "in/zoe",
            ["*ann", "bob", "cy", "zoe"],
        ),
        (lambda: shutil.copytree("in/ann", "new/ann"), "new/ann", ["*in/ann", "bob", "cy", "new/ann"]),
        (replace_by("new/ann", "right"), "new/ann", ["*ann", "bob", "cy"]),
        (replace_by("new/ann", "fair"), "new/ann", ["*in/ann", "bob", "cy", "new/ann"]),
        (replace_by("in/ann.py", "fair"), "in/ann.py", ["*ann", "bob", "cy"]),
        (replace_by("in/ann.v2", "fair"), "in/ann.v2", ["*ann", "ann.v2", "bob", "cy"]),
        (
            lambda: (replace_by("in/ann.py", "fair")(), submit("new/ann right")),
            "in/ann.py new/ann",
            ["*ann.py", "bob", "cy", "ann"],
        ),
    ],
    ids=["renamed", "renamed and edited", "other's copy", "copy", "moved", "namesake", "replaced", "other name", "two"],
)
def test_work_at_a_new_path(change: Callable[[], object], given: str, rows: list[str]) -> None:
    """A star marks the row that has the hand mark of in/ann."""
    grade()
    score("ann", 0.5)
    change()
    grade(given)
    assert ["*" * (mark == 0.5) + name for name, mark in marks().items()] == rows


MOODLE = "_assignsubmission_file_master"


@pytest.mark.parametrize(
    ("old", "new", "quality", "is_same"),
    [
        ("ann_101_901_master", "anne_101_902_master", "fair", True),
        ("ann_101_901_master", "ann_102_901_master", "right", False),
        ("team_1_104_901_master", "crew_1_905_master", "fair", False),
        ("crew_1_905_master", "team_1_104_901_master", "fair", False),
        ("ann_101_901_master", f"Ann_101{MOODLE}", "right", False),
        (f"Ann_101{MOODLE}", f"Anne_101{MOODLE}", "right", True),
        (f"Ann_101{MOODLE}", f"Team_101{MOODLE}", "fair", False),
        (f"Red{MOODLE}", f"Blue{MOODLE}", "right", False),
    ],
)
def test_work_in_a_new_download(old: str, new: str, quality: str, is_same: bool) -> None:
    for name, text in ((old, "work right"), (new, f"work {quality}")):
        grade(hand_in(Path(f"all-{name == new}"), {name: text}).name)
    assert len(marks()) == 2 - is_same


def test_account_is_not_confused_with_a_path() -> None:
    download("ann_101 right")
    grade("all.zip")
    os.remove("all.zip")
    hand_in(Path("ann"), {"master": "work right"})
    submit("all.py right")
    grade("ann all.py")
    shutil.rmtree("ann")
    download("bob_102 right")
    grade("all.zip")
    assert len(marks()) == 4


def test_only_a_new_version_at_a_new_path_counts_as_later() -> None:
    class_list("ann,Ann")
    submit("late/ann fair")
    for given in ("in/ann", "late/ann"):
        grade(given)
    os.renames("in/ann", "old/ann")
    grade("old/ann")
    assert marks() == {"Ann": 0.75}
    shutil.rmtree("old/ann")
    submit("old/ann.py poor")
    grade("old/ann.py")
    assert marks() == {"Ann": 0.25}


def test_two_versions_that_arrive_together_need_a_choice() -> None:
    class_list("ann,Ann;bob,Bob")
    submit("late/ann fair")
    grade("in/bob")
    entries = grade("in/ann late/ann").attention
    assert marks()["Ann"] is None and "it is not certain whose submission this is; correct the list" in entries[1]
    grade("in/ann")
    assert marks() == {"Ann": 1, "Bob": 0.75}


def test_work_that_a_team_still_needs_is_not_superseded() -> None:
    export_header = "Identifier,Full name,Group,Maximum Grade,Grade"
    class_list("Participant 1,Ann,cy,1,;Participant 2,Di,cy,1,", export_header)
    grade("in/cy")
    grade("in/ann")
    assert marks() == {"Ann": None, "Di": 0.25, "ann": 1}


def test_later_work_inherits_marks() -> None:
    grade("in/ann in/bob")
    score("ann", 0.5)
    class_list("ann,Ann;bob,Bob")
    submit("late/ann right", "late/bob.py broken")
    entries = by_title(grade("late/*").attention)
    assert marks() == {"Ann": 0.5, "Bob": 0.75} and "its earlier mark was kept" in entries["Bob"]


def test_order_of_rows() -> None:
    submit("in/al right", "in/bo right")
    for given, order in (
        ("in/ann in/cy", "ann cy"),
        ("in/bob", "ann bob cy"),
        ("in/cy in/ann in/bob", "cy ann bob"),
        ("in/al", "cy ann bob al"),
    ):
        grade(given)
        assert [*marks()] == order.split()


def test_late_upload_is_sorted_into_its_download() -> None:
    for uploads in (["ann_101 right", "cy_103 right"], ["bob_102 right"]):
        download(*uploads)
        entries = by_title(grade("all.zip").attention)
    assert ([*marks()], [*entries]) == (["ann", "bob", "cy"], ["ann", "cy"])
    assert "it stays with 1 of 1 points (--forget ann removes it)" in entries["ann"]
    assert "no submission" in refusal("", forget=["all.zip"])


@pytest.mark.parametrize(
    ("quality", "after", "stays"),
    [("broken", "", False), ("right", "", True), ("right", "edit", True), ("broken", "mark", True)],
)
def test_folder_that_was_taken_for_a_submission(quality: str, after: str, stays: bool) -> None:
    submit(f"in {quality}", "late broken")
    grade("in late")
    if after == "mark":
        score("in", 0.5)
    if after == "edit":
        class_list("ann,Ann")
    grade("in/ann", test=EDITED_TEST if after == "edit" else TEST)
    assert ("in" in marks(), "late" in marks()) == (stays, True)


def test_withdrawn_upload_without_a_mark_stays() -> None:
    for upload in ("ann_101 broken", "bob_102 right"):
        download(upload)
        grade("all.zip")
    assert marks() == {"ann": None, "bob": 1}


def test_stray_file_in_a_download_is_not_gone() -> None:
    Path("all.zip").write_bytes(
        zipped({"a_101_901_master": "a right", "b_102_902_master": "b right", "c.py": "c right"})
    )
    grade("all.zip")
    assert grade("in/ann").attention == []


def test_class_list_may_name_an_earlier_spelling_of_the_path() -> None:
    class_list("in/ann,Ann")
    grade("in/ann")
    with chdir("in"):
        record_runs.run(Path(".."), [Path("ann")], TEST, "class.csv", {"csv": "marks.csv"})
    assert marks() == {"Ann": 1}


def test_stopped_run_keeps_results() -> None:
    grade()
    submit("in/bob right", "in/di right")
    entries = by_title(grade(finished=0).attention)
    assert marks() == FIRST | {"di": None} and [*entries] == ["di", "bob"]
    assert "the run was stopped" in grade("in/ann").attention[0]
    submit("in/bob broken", "in/cy empty")
    entries = by_title(grade().attention)
    assert marks() == FIRST | {"cy": 0, "di": 1} and entries["cy"].startswith("empty, so the mark is 0")
    submit("in/cy broken")
    grade()
    assert marks()["cy"] is None


@pytest.mark.parametrize(
    ("name", "is_change"),
    [
        ("notes", True),
        ("__pycache__/x", False),
        ("._master", False),
        ("page.html", True),
        ("folder/", False),
        ("link", True),
    ],
)
def test_what_changes_a_submission(name: str, is_change: bool) -> None:
    outputs = "csv json=in/ann/marks.json feedback=in/ann"
    os.symlink("master", "in/ann/link")
    grade("in/ann", outputs)
    score("ann", 0.5)
    if name == "link":
        os.remove("in/ann/link")
        os.symlink("other", "in/ann/link")
    else:
        hand_in(Path("in/ann", name), {}) if name.endswith("/") else hand_in(Path("in/ann"), {name: ""})
    for given in ("in/bob", "in/ann"):
        assert ("its files have changed" in grade(given, outputs).attention[0]) == is_change


def test_forget_by_path_and_not_what_is_given() -> None:
    grade()
    assert "is also given" in refusal("in/ann", forget=["ann"])
    grade("in/ann", forget=["in/bob"])
    assert [*marks()] == ["ann", "cy"]


def test_work_that_vanishes_during_its_run_is_not_listed() -> None:
    """Nor is the program of --master, which has no path."""
    assert grade(meanwhile=lambda: shutil.rmtree("in")).attention == []


def test_forgotten_work_without_a_student_leaves_no_hand_mark() -> None:
    grade()
    score("ann", 0.5)
    assert grade("in/bob", forget=["ann"]).attention == []
    assert refusal("in/bob", forget=["ann"]).endswith("it has bob and cy")


def test_upload_that_is_given_alone_is_read_like_the_others() -> None:
    """A file id that is repeated in the class isn't from Canvas."""
    for name in ("ann", "bob"):
        hand_in(Path("all"), {f"hw_1_2025_{name}.py": f"{name} right"})
    grade("all/*")
    grade("all/hw_1_2025_ann.py")
    assert [*marks()] == ["hw_1_2025_ann", "hw_1_2025_bob"]


def test_forgotten_work_does_not_decide_how_new_work_is_read() -> None:
    """Two files with one file id aren't from Canvas, but one is."""
    export(ann="")
    copies = ["old/ann_101_901_a.py", "old/ann_101_901_b.py"]
    hand_in(Path(), dict.fromkeys(copies, "ann poor") | {"new/ann_101_901_master": "ann right"})
    grade("old/*")
    grade("new/*", forget=copies)
    assert marks() == {"Ann": 1}


def test_later_work_in_a_folder_that_is_named_like_all_others() -> None:
    submit("in/ann/kvs right", "in/bob/kvs right", "late/Ann/kvs fair")
    class_list("ANN,Ann;bob,Bob")
    grade("in/*/kvs")
    grade("late/Ann/kvs")
    assert marks() == {"Ann": 0.75, "Bob": 1}


def test_superseded_result_returns_when_its_successor_is_forgotten() -> None:
    class_list("ann,Ann;bob,Bob")
    submit("late/ann fair")
    for given in ("in/ann", "late/ann"):
        grade(given)
    assert "the run was stopped" in grade("in/bob", forget=["late/ann"], finished=0).attention[0]
    assert marks() == {"Ann": 1, "Bob": None}


@pytest.mark.parametrize("given", ["all.zip", "in/ann"])
def test_files_that_cannot_be_read_have_not_changed(given: str) -> None:
    download("ann_101 right")
    grade(given)
    score("ann", 0.5)
    shutil.rmtree("in/ann")
    assert "have changed" not in grade("in/bob").attention[0]


def test_later_work_keeps_its_own_mark_first() -> None:
    class_list("ann,Ann")
    grade("in/ann")
    for quality in ("fair", "broken"):
        submit(f"late/ann {quality}")
        grade("late/ann")
    assert marks() == {"Ann": 0.75}


def test_renamed_work_loses_its_old_name() -> None:
    class_list("ann,Ann")
    grade("in/ann")
    os.rename("in/ann", "in/zoe")
    grade("in/zoe")
    assert marks() == {"Ann": None, "zoe": 1}


def test_uploads_that_are_sorted_by_student_keep_the_names_of_their_folders() -> None:
    hand_in(Path("all"), {"lee/ann_101_901_master": "ann right", "roe/bob_102_902_master": "bob right"})
    for given, names in (("all/lee", ["ann"]), ("all/*", ["lee", "roe"]), ("all/lee", ["lee", "roe"])):
        grade(given)
        assert [*marks()] == names


def test_digest_follows_only_a_sole_link_to_a_folder() -> None:
    hand_in(Path(), {"nested/code/master": "ann right"})
    links = {"sole/code": "in/ann", "two/code": "in/ann", "two/more": "in/ann", "file/code": "in/ann/master"}
    for link, target in links.items():
        Path(link).parent.mkdir(exist_ok=True)
        Path(link).symlink_to(Path(target).absolute())
    os.mkfifo("two/pipe")
    digests = {name: digest_of(Path(name), []) for name in ("in/ann", "in/ann/master", "sole", "two", "file", "nested")}
    assert digests.pop("sole") == digests["in/ann"] and len({*digests.values(), digest_of(None, [])}) == 6


def test_only_our_own_outputs_are_left_out_of_a_digest() -> None:
    before, file = digest_of(Path("in/ann"), []), Path("in/ann/marks.json").resolve()
    write_own(file, b"{}")
    assert digest_of(Path("in/ann"), [file]) == before != digest_of(Path("in/ann"), [])


def test_marks_keep_their_line_numbers_when_a_comment_is_added() -> None:
    old, new = case(b"# one\n" + SCRIPT), case(b"# one\n# two\n" + SCRIPT)
    grade(test=old)
    (result,) = grade("in/ann", test=new).sheet.results()[1].cases
    assert (result.case.numbers, result.case.questions) == (old.numbers, old.questions)


def test_what_is_recorded_of_a_failure_or_a_doubt() -> None:
    submission = Submission("ann", doubts=("it has two programs",))
    failed = result_to_record(submission, SubmissionResult("ann", (), "no space"))
    assert (failed.fault, failed.has_mark) == (Fault.SETUP, False)
    for has_answers, advice in ((True, submission.doubts), (False, ())):
        tests = (CaseResult(TEST, 1, (Mark(False, 1, 4),), 0, has_answers),)
        result = result_to_record(submission, SubmissionResult("ann", tests))
        assert (result.has_mark, result.advice) == (False, advice)
    assert result_to_record(Submission("ann"), SubmissionResult("ann", (replace(tests[0], has_answers=True),))).has_mark


def test_stored_values() -> None:
    value = (b"\xff", 1)
    assert from_json(tuple[bytes, float], json.loads(json.dumps(to_json(value, Path()))), Path()) == value
    with pytest.raises(TypeError):
        from_json(str, 1, Path())
    grade("in/ann", "csv tap")
    assert '"starved"' not in RECORD.read_text() and '"is_whole": true' in RECORD.read_text()
    assert Path("marks.tap").read_text().splitlines()[-1].startswith("# made from a record")


# -- hand marks ---------------------------------------------------------------------------------------------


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


# -- other tests, and other records -------------------------------------------------------------------------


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
        ('"version": 3', '"version": 4', "from a newer release"),
        ('"version": 3', '"version": 0', "is damaged"),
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


# -- outputs ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("form", ["json", "tap", "feedback"])
def test_output_without_a_record_is_replaced_only_by_as_much_work(form: str) -> None:
    class_list("ann,Ann;bob,Bob;cy,Cy")
    for given in ("in/ann", "in/ann in/bob", "in/ann in/bob"):
        assert grade(given, form).errors == []
    assert "whose work this run doesn't have" in refusal("in/ann", form)
    assert grade(outputs=f"csv {form}").errors == []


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


# -- the gradebook ------------------------------------------------------------------------------------------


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


# -- the records of release 0.9.0 (tests/promises/stored/make_records.sh) -----------------------------------


def enter(course: str) -> dict[str, Any]:
    """Go into a copy of a stored course. Return the options for a run that grades nobody."""
    os.chdir(shutil.copytree(ROOT / "tests/promises/stored/record-1-places" / course, course))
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
