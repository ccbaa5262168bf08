"""A course in the current folder, and what a teacher does to it. No process is started (record_runs.py).

A test module that imports the fixture `course` starts each test with the work of Ann, Bob and Cy in `in/`.
"""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from control.output_paths import OutputError
from support import record_runs
from support.cases import case
from support.grades import hand_in, zipped
from support.record_runs import SCRIPT, Outcome, contents, rows_of
from tools.grading.intake.accounts import UnclearNamesError

TEST, EDITED_TEST = case(SCRIPT), case(b"joinServer 1\n" + SCRIPT)
PATHS = {"csv": "marks.csv", "json": "marks.json", "tap": "marks.tap", "feedback": "pages", "gradebook": "upload.csv"}
CSV, RECORD, UPLOAD = Path("marks.csv"), Path(".marks.csv.record"), Path("upload.csv")
FIRST = {"ann": 1, "bob": 0.75, "cy": 0.25}
"""The marks of the work that the course starts with."""

MOODLE = "_assignsubmission_file_master"
"""The end of a file's name in a Moodle download."""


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
    named = {form: path or PATHS[form] for form, _, path in (one.partition("=") for one in outputs.split(" ") if one)}
    return record_runs.run(Path(), given, test, "class.csv" * Path("class.csv").exists(), named, **options)


def refusal(*arguments: Any, **options: Any) -> str:
    before = contents(Path())
    with pytest.raises((OutputError, UnclearNamesError)) as error:
        grade(*arguments, **options)
    assert contents(Path()) == before
    return "\n".join(error.value.args)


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


def hand_marked() -> list[str]:
    return [name for name, mark in marks().items() if mark == 0.5]
