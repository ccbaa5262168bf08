"""`grade` checks its output paths before it grades anything."""

from collections.abc import Callable
from pathlib import Path

import chardet  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.grades import CORRECT, SCRIPT, grade, hand_in

pytestmark = pytest.mark.long

EXPORT = "Student,ID,Section,Store (7)\nPoints Possible,,,5\nAnn,101,\n"
FILES = {
    "tests/one.txt": SCRIPT,
    "tests/one.out": "a:b\n",
    "tests/tests.toml": "[defaults]\n",
    "class.csv": EXPORT,
    "ann/master.py": CORRECT,
    "ann/Ann.html": "<!DOCTYPE html>\n<title>My report</title>\n",
    "other.txt": SCRIPT,
}


def grade_class(folder: Path, *options: str | Path) -> tuple[int, str, str]:
    done = grade(folder / "tests", "--submissions", folder / "ann", "--class", folder / "class.csv", *options)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize(
    ("option", "path", "cause"),
    [
        ("--csv", "class.csv", "an input"),
        ("--gradebook", "class.csv", "an input"),
        ("--json", "tests/one.out", "an input"),
        ("--gradebook", "tests/tests.toml", "an input"),
        ("--tap", "ann/master.py", "an input"),
        ("--summary", "other.txt", "this script"),
        ("--csv", "missing/marks.csv", "No such file"),
        ("--feedback", "class.csv", "Not a directory"),
    ],
)
def test_refused_before_grading(tmp_path: Path, option: str, path: str, cause: str) -> None:
    csv = ["--csv", tmp_path / "marks.csv"] * (option == "--gradebook")
    status, stdout, stderr = grade_class(hand_in(tmp_path, FILES), option, tmp_path / path, *csv)
    assert (status, stdout) == (2, "")
    assert stderr.startswith(f"error: {tmp_path / path}: ") and cause in stderr
    assert {name: (tmp_path / name).read_text() for name in FILES} == FILES


@pytest.mark.parametrize("link", [pytest.param(Path.symlink_to, marks=pytest.mark.search), Path.hardlink_to])
def test_upload_cannot_reach_the_class_list_by_a_link(tmp_path: Path, link: Callable[[Path, Path], None]) -> None:
    link(hand_in(tmp_path, FILES) / "upload.csv", tmp_path / "class.csv")
    status, _, stderr = grade_class(tmp_path, "--csv", tmp_path / "marks.csv", "--gradebook", tmp_path / "upload.csv")
    assert (status, (tmp_path / "class.csv").read_text()) == (2, EXPORT) and "an input" in stderr


@pytest.mark.parametrize("folder", ["tests", "ann"])
def test_no_record_where_students_may_get_it(tmp_path: Path, folder: str) -> None:
    status, stdout, stderr = grade_class(hand_in(tmp_path, FILES), "--csv", tmp_path / folder / "marks.csv")
    assert (status, stdout) == (2, "") and "would give away hidden tests" in stderr


def test_page_replaces_only_a_page(tmp_path: Path) -> None:
    ann = hand_in(tmp_path, FILES) / "ann"
    error = f"error: {ann}/Ann.html: the output would overwrite an input of this run\n"
    assert grade_class(tmp_path, "--feedback", ann) == (2, "", error)
    (ann / "Ann.html").rename(ann / "report.html")
    assert [grade_class(tmp_path, "--feedback", ann)[0] for _ in range(2)] == [0, 0]
    assert (ann / "report.html").read_text() == FILES["ann/Ann.html"]


@pytest.mark.parametrize(("option", "path"), [("--json", "Ann.html"), ("--gradebook", "Ann.html"), ("--feedback", "")])
def test_two_results_in_one_file(tmp_path: Path, option: str, path: str) -> None:
    found = grade_class(hand_in(tmp_path, FILES), "--csv", tmp_path / "Ann.html", option, tmp_path / path)
    assert found == (2, "", f"error: {tmp_path}/Ann.html: two outputs would be written to this file\n")


def test_empty_files_may_be_replaced(tmp_path: Path) -> None:
    hand_in(tmp_path, {**FILES, "ann/marks.json": "", "tests/marks.tap": ""})
    options = ["--json", tmp_path / "ann/marks.json", "--tap", tmp_path / "tests/marks.tap"]
    options += ["--feedback", tmp_path / "new", "--csv", tmp_path / "new/marks.csv"]
    options += ["--junit", "-", "--summary", "-"]
    assert (
        grade_class(
            tmp_path,
            *options,
        )[0]
        == 0
    )
    assert {path.name for path in (tmp_path / "new").glob("[!.]*")} == {"Ann.html", "marks.csv"}
