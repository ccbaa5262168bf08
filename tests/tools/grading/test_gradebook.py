"""Writing grades back into Canvas and Moodle exports."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.grades import (
    CORRECT,
    SCRIPT,
    grade,
    hand_in,
    zipped,
)

from tools.grading.gradebook import Gradebook
from tools.grading.roster import RosterError, read_roster


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


CANVAS = """\
Student,ID,SIS User ID,SIS Login ID,Section,Quiz (70),Store (71),Current Score
,,,,,,Manual Posting,
    Points Possible,,,,,5.00,20.00,(read only)
"Doe, Jo",104,007,jdoe,A,4.00,{correct},80.00
"Lee, Ann",105,008,alee,A,,{missing},
"Ambiguous, Al",106,009,al,A,,,
"Excused, Eve",107,010,eve,A,,EX,
"Graded, Gus",108,011,gus,A,,12.00,
"""

MOODLE = """\
\ufeffIdentifier,Full name,Email address,Status,Grade,Maximum Grade,Last modified (grade),Feedback comments\r
Participant 11,Zoë Doe,zoe@example.com,Submitted for grading,{correct},"100,00",-,"Good, thanks"\r
Participant 12,Ann Lee,ann@example.com,No submission,{missing},"100,00",-,\r
"""


def filled(tests: Path, template: str, download: dict[str, str], *options: str) -> str:
    folder = hand_in(tests.parent, {"in.csv": template.format(correct="", missing=""), "all.zip": zipped(download)})
    files = ["--submissions", folder / "all.zip", "--class", folder / "in.csv", "--gradebook", folder / "out.csv"]
    assert "scaled from 1 to " in grade(tests, *files, *options).stdout
    return (folder / "out.csv").read_bytes().decode()


def test_canvas_round_trip(tests: Path) -> None:
    uploads = ("doejo_104_900_master.py", "al_106_901_a.py", "al_106_902_b.py", "eve_107_903_master.py")
    written = filled(tests, CANVAS, dict.fromkeys(uploads, CORRECT), "--column", "store")
    assert written == CANVAS.format(correct="20.00", missing="")


def test_moodle_round_trip(tests: Path) -> None:
    written = filled(tests, MOODLE, {"Zoë Doe_11_assignsubmission_file/master.py": CORRECT})
    assert written == MOODLE.format(correct='"100,00"', missing='"0,00"')


@pytest.mark.parametrize(
    ("content", "column", "message"),
    [
        (CANVAS, None, r"--column; it has 'Quiz \(70\)' and 'Store \(71\)'"),
        (CANVAS, "Current Score", "choose one assignment"),
        ("Student,ID\n", None, "it has no assignment"),
        ("Identifier,Grade,Scale\n", None, "must be graded in points"),
        ("submission,name\n", None, "needs a Canvas gradebook"),
    ],
    ids=["several", "unknown", "none", "scale", "plain"],
)
def test_no_column_to_fill(tmp_path: Path, content: str, column: str | None, message: str) -> None:
    with pytest.raises(RosterError, match=message):
        Gradebook(read_roster(hand_in(tmp_path, {"in.csv": content}) / "in.csv"), column)


def test_no_zeros_while_a_submission_is_unmatched(tests: Path) -> None:
    written = filled(tests, MOODLE, {"Ann Lee_99_assignsubmission_file/master.py": CORRECT})
    assert written == MOODLE.format(correct="", missing="")


@pytest.mark.parametrize(("file", "missing"), [("team1_104_900_master.py", ""), ("jdoe.py", "0.00")])
def test_canvas_group_member_gets_no_zero(tests: Path, tmp_path: Path, file: str, missing: str) -> None:
    """Only a bulk download can hide a group's other members."""
    hand_in(tmp_path, {"in.csv": CANVAS.format(correct="", missing=""), file: CORRECT})
    options = ["--class", tmp_path / "in.csv", "--gradebook", tmp_path / "out.csv", "--column", "71", "--quiet"]
    done = grade(tests, "--submissions", tmp_path / file, *options)
    assert done.returncode == 0
    assert ("\n  Lee, Ann: " in done.stderr) == (not missing)
    written = (tmp_path / "out.csv").read_text()
    assert f"alee,A,,{missing},\n" in written and "gus,A,,12.00,\n" in written
