"""Single histories of a record, each for one rule. They start no process (support/record_runs.py)."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import record_runs
from support.cases import case
from support.grades import hand_in, zipped
from support.record_runs import SCRIPT, Outcome, contents, rows_of

from control.output_paths import OutputError
from control.own_outputs import write_own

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


def uploaded(path: Path = UPLOAD) -> list[str]:
    return [row[-1] for row in rows_of(path)[2:]]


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
    assert uploaded() == ["0.00", "75.00", "25.00"]


@pytest.mark.parametrize("accident", [lambda: UPLOAD.write_text("notes"), lambda: block(UPLOAD)], ids=["edit", "error"])
def test_unwritten_upload_is_not_announced(accident: Any) -> None:
    export(ann="50", bob="", cy="")
    outcome = grade(outputs="csv gradebook", meanwhile=accident)
    assert (len(outcome.errors), outcome.sheet.gradebook, outcome.attention) == (1, None, [])
    assert json.loads(RECORD.read_text())["entered"] == {}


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
