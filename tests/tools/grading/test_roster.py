"""Submissions have names by which a teacher knows them, in the marks of a class and in spreadsheets."""

from __future__ import annotations

import csv
from pathlib import Path

import pytest
from support.grades import RIGHT, SCRIPT, grade, hand_in, marks


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


@pytest.mark.parametrize(
    ("paths", "names"),
    [
        (("ann/kvs/master.py", "bob/kvs/master.py"), ("ann", "bob")),
        (("ann/kvs/master.py", "bob/kvs/master.py", "eve/store/master.py"), ("ann/kvs", "bob/kvs", "store")),
    ],
    ids=["all alike", "two alike"],
)
def test_submissions_of_one_name_are_told_apart(
    tests: Path, tmp_path: Path, paths: tuple[str, ...], names: tuple[str, ...]
) -> None:
    hand_in(tmp_path / "in", dict.fromkeys(paths, RIGHT))
    folders = [(tmp_path / "in" / path).parent for path in paths]
    assert tuple(marks(tests, "--submissions", *folders)) == names


def test_files_of_one_name_are_told_apart_by_their_endings(tests: Path, tmp_path: Path) -> None:
    folder = hand_in(tmp_path / "in", {"ann.py": RIGHT, "ann.sh": "#!/bin/sh\n", "bob.py": RIGHT})
    assert list(marks(tests, "--submissions", *sorted(folder.iterdir()))) == ["ann.py", "ann.sh", "bob"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_class_list_gives_names_and_an_order(tests: Path, tmp_path: Path, encoding: str) -> None:
    listed = tmp_path / "class.csv"
    listed.write_text("id;name;submission\r\n1;Zoë Ångström;zoe\r\n2;Eve;eve\r\n3;Ann;ann\r\n", encoding, newline="")
    class_ = [hand_in(tmp_path / name, {"master.py": RIGHT}) for name in ("ann", "guest", "zoe")]
    done = grade(tests, "--submissions", *class_, "--class", listed, "--csv", tmp_path / "marks.csv")
    assert (done.returncode, done.stderr) == (0, "")
    with (tmp_path / "marks.csv").open(encoding="utf-8-sig") as file:
        rows = [(row["submission"], float(row["score"]), row["problem"]) for row in csv.DictReader(file)]
    assert rows[1:] == [("Zoë Ångström", 1, ""), ("Eve", 0, "nothing was handed in"), ("Ann", 1, ""), ("guest", 1, "")]


def test_a_class_list_that_cannot_be_used_is_one_error(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "login,student\nann,Ann\n"})
    done = grade(tests, "--submissions", tests, "--class", tmp_path / "class.csv")
    told = "it needs columns named submission and name in its first line"
    assert (done.returncode, done.stderr) == (2, f"error: {tmp_path}/class.csv: {told}\n")


def test_names_stay_as_they_are_in_a_spreadsheet(tests: Path, tmp_path: Path) -> None:
    """The apostrophe keeps it from taking them for numbers, dates and formulas."""
    names = ["007", "3-4", "12", "1e5", "Mar1", "mark1", "=1+1", "202300001234567"]
    class_ = [hand_in(tmp_path / "in" / name, {"master.py": RIGHT}) for name in names]
    grade(tests, "--submissions", *class_, "--csv", tmp_path / "marks.csv", "--feedback", tmp_path / "pages")
    with (tmp_path / "marks.csv").open() as file:
        written = [row[0] for row in csv.reader(file)][2:]
    assert written == ["'007", "'3-4", "12", "'1e5", "'Mar1", "mark1", "'=1+1", "'202300001234567"]
    assert sorted(path.stem for path in (tmp_path / "pages").iterdir()) == sorted(names)


def test_a_summary_on_github_is_never_too_long(tests: Path, tmp_path: Path) -> None:
    """It would be dropped as a whole; so the marks are there, and as many explanations as there is room for."""
    hand_in(tests, {f"{number}.txt": SCRIPT for number in range(4)})
    class_ = [hand_in(tmp_path / "in" / name, {"master.py": "print('a:c')\n"}) for name in ("ann", "bob")]
    summary = tmp_path / "summary.md"
    summary.write_text("x" * ((1024 << 10) - 2_500))
    grade(tests, "--submissions", *class_, "--summary", summary)
    text = summary.read_text().lstrip("x")
    assert summary.stat().st_size <= 1024 << 10
    assert "## ann: 0 of 5 points" in text and "## bob: 0 of 5 points" in text
    assert text.endswith(" explanations are left out: GitHub shows 1,024 KB.\n")
    assert text.count("<details>") == text.count("</details>") > 0
