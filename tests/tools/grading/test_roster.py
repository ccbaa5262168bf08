"""Reading class lists and matching their students with submissions."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.grades import (
    CORRECT,
    SCRIPT,
    SHELL,
    grade,
    hand_in,
    zipped,
)

from tools.grading.roster import RosterError, read_roster
from tools.grading.submissions import Account, Submission


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


def test_every_student_is_listed(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "name,submission\nZoë,team\nEve,eve\nAnn,ann.zip\nMax,\nJo,team\n"})
    folder = hand_in(
        tmp_path / "in", {"ann.zip": zipped({"master.py": CORRECT}), "guest.py": CORRECT, "team.py": CORRECT}
    )
    options = ["--class", tmp_path / "class.csv", "--csv", tmp_path / "marks.csv"]
    done = grade(tests, "--submissions", *folder.iterdir(), *options)
    assert done.returncode == 0
    assert done.stderr == f"warning: {tmp_path}/class.csv: no row matches the submission 'guest'\n"
    assert done.stdout.endswith("Needs your attention:\n  guest: it matches no row of the class list\n")
    assert (tmp_path / "marks.csv").read_text("utf-8-sig").splitlines() == [
        "submission,score,one,problem",
        "(points),1.0,1.0,",
        "Zoë,1.0,1.0,",
        "Eve,0,0,nothing was handed in",
        "Ann,1.0,1.0,",
        "Max,0,0,nothing was handed in",
        "Jo,1.0,1.0,",
        "guest,1.0,1.0,",
    ]


def test_ambiguous_row(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "name,submission\nAnn Lee,ann\n"})
    folder = hand_in(tmp_path / "in", {"ann.py": CORRECT, "ann.sh": SHELL})
    done = grade(tests, "--submissions", *sorted(folder.iterdir()), "--class", tmp_path / "class.csv")
    assert done.returncode == 0
    assert "\n  Ann Lee: several submissions match this student: ann.py and ann.sh\n" in done.stdout


def matches(tmp_path: Path, content: str | bytes, *submissions: Submission) -> list[tuple[str, list[int]]]:
    roster = read_roster(hand_in(tmp_path, {"class.csv": content}) / "class.csv")
    return [(student.name, indexes) for student, indexes in roster.match(submissions).items()]


@pytest.mark.parametrize(
    ("cell", "indexes"),
    [
        ("ann.zip", [0]),
        ("Ann", [0]),
        ("ann ", [0]),
        ("ANN.tar.gz", [0]),
        ("ann.lee", []),
        ("Bob", [2]),
        ("BOB", [1, 2]),
        ("zoë", [3]),
    ],
)
def test_loose_matching(tmp_path: Path, cell: str, indexes: list[int]) -> None:
    submissions = map(Submission, ("ann", "bob", "Bob", "zoe\u0308"))
    assert matches(tmp_path, f"submission,name\n{cell},X\n", *submissions) == [("X", indexes)]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("delimiter", ",;\t")
def test_spreadsheet_exports(tmp_path: Path, encoding: str, delimiter: str) -> None:
    text = "Distributed systems, spring\r\n\r\nid| Name |SUBMISSION\r\n||\r\n1|Zoë Š|zoe\r\n\r\n2|Eve\r\n"
    content = text.replace("|", delimiter).encode(encoding)
    assert matches(tmp_path, content, Submission("zoe")) == [("Zoë Š", [0]), ("Eve", [])]


def test_canvas_namesakes_and_logins(tmp_path: Path) -> None:
    content = "LastName,FirstName,ID,SIS Login ID\nLee,Ann,1,al1\nLee,Ann,2,al2\nDoe,Jo,3,jd@example.com\n"
    submissions = Submission("leeann", account=Account("leeann", "2")), Submission("JD")
    assert matches(tmp_path, content, *submissions) == [("Lee, Ann", []), ("Lee, Ann", [0]), ("Doe, Jo", [1])]


def test_moodle_team_id_is_not_a_participant(tmp_path: Path) -> None:
    content = "Identifier,Full name,Group,Grade\nParticipant 1,A,T_1,\nParticipant 2,B,T_1,\nParticipant 3,C,T_2,\n"
    team = Submission("T 1", account=Account("T 1", "3"))
    assert matches(tmp_path, content, team) == [("A", [0]), ("B", [0]), ("C", [])]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("login,student\nann,Ann\n", "needs columns named submission and name"),
        (zipped({"xl/workbook.xml": ""}), "export the class list as CSV"),
        ("submission,name\n" + "x" * 200_000, "not valid CSV"),
        ("submission,name\n" + "a,b\n" * 100_000, "more than 100,000 lines"),
    ],
    ids=["columns", "xlsx", "long cell", "many rows"],
)
def test_unusable_list(tmp_path: Path, content: str | bytes, message: str) -> None:
    with pytest.raises(RosterError, match=message):
        matches(tmp_path, content)


def test_oversized_list_is_one_error(tests: Path) -> None:
    done = grade(tests, "--submissions", tests, "--class", "/dev/zero")
    assert (done.returncode, done.stderr) == (2, "error: /dev/zero: the file is larger than the limit of 16 MiB\n")
