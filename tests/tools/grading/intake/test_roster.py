"""Reading class lists and matching their students with submissions."""

import random
import re
from collections.abc import Sequence
from pathlib import Path

import chardet  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.grades import CORRECT, SCRIPT, SHELL, find_submissions, grade, hand_in, zipped

from tools.grading.intake.owners import match_students
from tools.grading.intake.roster import Roster, RosterError, read_roster
from tools.grading.intake.submissions import Submission

HEADER = "submission,name\r\n"


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


@pytest.mark.long
def test_every_student_is_listed(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "name,submission\nZoë,team\nEve,eve\nAnn,ann.zip\nMax,\nJo,team\n"})
    folder = hand_in(
        tmp_path / "in", {"ann.zip": zipped({"master.py": CORRECT}), "guest.py": CORRECT, "team.py": CORRECT}
    )
    options = ["--class", tmp_path / "class.csv", "--csv", tmp_path / "marks.csv"]
    done = grade(tests, "--submissions", *folder.iterdir(), *options)
    assert done.returncode == 0
    assert done.stderr == f"warning: {tmp_path}/class.csv: no row matches the submission 'guest'\n"
    attention = done.stdout.partition("Needs your attention:\n")[2].splitlines()
    assert [line.split()[0] for line in attention] == ["Eve:", "Max:", "guest:"]
    doubt = "no work was found, but a submission that matches no row may be this student's"
    assert (tmp_path / "marks.csv").read_text("utf-8-sig").splitlines()[2:] == [
        "Zoë,1.0,1.0,",
        f'Eve,,,"{doubt}"',
        "Ann,1.0,1.0,",
        f'Max,,,"{doubt}"',
        "Jo,1.0,1.0,",
        "guest,1.0,1.0,",
    ]


@pytest.mark.long
def test_ambiguous_row(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "name,submission\nAnn Lee,ann\n"})
    folder = hand_in(tmp_path / "in", {"ann.py": CORRECT, "ann.sh": SHELL})
    done = grade(tests, "--submissions", *sorted(folder.iterdir()), "--class", tmp_path / "class.csv")
    assert done.returncode == 0
    assert "\n  Ann Lee: several submissions match this student: ann.py and ann.sh\n" in done.stdout
    assert done.stdout.endswith("  ann.sh: it is not certain whose submission this is\n")


def matches(tmp_path: Path, content: str | bytes, *submissions: Submission) -> list[tuple[str, int | str | None]]:
    """List each student with the index of their submission, "?" if that is uncertain, or None if there is none."""
    roster = read_roster(hand_in(tmp_path, {"class.csv": content}) / "class.csv")
    found = match_students(roster, submissions).items()
    return [(student.name, "?" if match.doubt else match.submission) for student, match in found]


def owners(tmp_path: Path, content: str, *files: str) -> list[int | str | None]:
    """Match files by their names, as `matches` does, and leave out the students' names."""
    folder = hand_in(tmp_path / "in", dict.fromkeys(files, CORRECT))
    submissions = find_submissions([folder / Path(file).parts[0] for file in files], tmp_path, "canvas")
    return [owner for _, owner in matches(tmp_path, content, *submissions)]


@pytest.mark.parametrize(
    ("cell", "owner"),
    [
        ("ann.zip", 0),
        ("Ann", 0),
        ("ann ", 0),
        ("ANN.tar.gz", 0),
        ("ann.tar.zst", 0),
        ("ann.lee", None),
        ("Bob", 2),
        ("BOB", "?"),
        ("zoë", 3),
    ],
)
def test_loose_matching(tmp_path: Path, cell: str, owner: int | str | None) -> None:
    submissions = map(Submission, ("ann", "bob", "Bob", "zoe\u0308"))
    assert matches(tmp_path, f"submission,name\n{cell},X\n", *submissions) == [("X", owner)]


def test_team_with_two_spellings_needs_attention(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"class.csv": "name,submission\nAnn,al\nAl,AL\n", "al.py": CORRECT})
    stdout = grade(tests, "--submissions", tmp_path / "al.py", "--class", tmp_path / "class.csv").stdout
    assert stdout.count("1 of 1 points") == stdout.count("AL and al in the class list were taken for one team's") == 2


def saved(tmp_path: Path, names: Sequence[str], encoding: str) -> Roster:
    content = HEADER + "".join(f"s{number},{name}\r\n" for number, name in enumerate(names))
    return read_roster(hand_in(tmp_path, {"class.csv": content.encode(encoding)}) / "class.csv")


@pytest.mark.parametrize(
    ("encoding", "title", "names"),
    [
        ("cp1250", "Windows-1250", ["José", "Łukasz Wałęsa", "Małgorzata Wójcik"]),
        ("cp1251", "Windows-1251", ["Иван Петров"]),
        ("cp1252", "Windows-1252", ["Ann", "José García", "Søren Åberg"]),
        ("cp1253", "Windows-1253", ["Γιώργος Παπαδόπουλος"]),
        ("mac_roman", "Mac Roman", ["José García", "François Müller"]),
        ("gbk", "GBK", ["王伟", "李娜", "张敏", "刘洋"]),
        ("cp932", "Shift JIS", ["佐藤 さくら", "高橋 健"]),
        ("cp949", "Windows-949", ["김민준", "이서연"]),
        ("cp950", "Big5", ["陳志明", "林淑芬", "黃俊傑"]),
    ],
)
def test_code_page(tmp_path: Path, encoding: str, title: str, names: list[str]) -> None:
    roster = saved(tmp_path, names, encoding)
    assert [student.name for student in roster.students()] == names
    assert re.search(f"{title} was assumed, which gives '({'|'.join(names)})'.*CSV UTF-8", roster.encoding_doubt())


def test_note_shows_ten_names_that_are_not_ascii(tmp_path: Path) -> None:
    names = [f"José Müller {number}" for number in range(12)]
    assert re.findall("'(.*?)'", saved(tmp_path, ["Ann", *names], "cp1252").encoding_doubt()) == names[:10]


def test_names_are_right_or_in_doubt(tmp_path: Path) -> None:
    rng = random.Random(0)
    letters = "".join(map(chr, [*range(0xC0, 0x17F), *range(0x410, 0x450), *range(0x4E00, 0x4E80)]))
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-32", "cp1250", "cp1252", "cp850", "koi8_r", "gbk") * 10:
        alphabet = letters.encode(encoding, "ignore").decode(encoding)
        names = ["An" + "".join(rng.choices(alphabet, k=4)) + "n" for _ in range(rng.randint(1, 4))]
        roster = saved(tmp_path, names, encoding)
        read = [student.name for student in roster.students()]
        if encoding.startswith("utf"):
            assert (read, roster.encoding_doubt()) == (names, "")
        else:
            assert all(name.isascii() or f"'{name}'" in roster.encoding_doubt() for name in read)


@pytest.mark.parametrize("cell", ["# coding: cp1252", "<meta charset=windows-1251>", "Ann\x01\x02\x03"])
def test_valid_utf8_is_utf8(tmp_path: Path, cell: str) -> None:
    roster = saved(tmp_path, [cell, "José"], "utf-8")
    assert ([student.name for student in roster.students()], roster.encoding_doubt()) == ([cell, "José"], "")


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le"])
def test_no_byte_order_mark(tmp_path: Path, encoding: str) -> None:
    assert [student.name for student in saved(tmp_path, ["Ann"], encoding).students()] == ["Ann"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("delimiter", ",;\t")
def test_spreadsheet_exports(tmp_path: Path, encoding: str, delimiter: str) -> None:
    text = "Distributed systems, spring\r\n\r\nid| Name |SUBMISSION\r\n||\r\n1|Søren Åberg|zoe\r\n\r\n2|Eve\r\n"
    content = text.replace("|", delimiter).encode(encoding)
    assert matches(tmp_path, content, Submission("zoe")) == [("Søren Åberg", 0), ("Eve", None)]


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("leeann_102_900_a.py", [None, 0, None]),
        ("red_102_900_a.py", [None, 0, None]),  # a group
        ("leeann_102_900_kvs/master.py", [None, 0, None]),
        ("cs_102_900_kvs/master.py", [None, None, None]),
        ("leeann_102_900_2025_a.py", [None, 0, None]),
        ("शर्माराम_103_900_a.py", [None, None, 0]),
        ("JD.py", [None, None, 0]),
        ("jd@example.com.py", [None, None, 0]),
        ("शर्मा, राम.py", [None, None, 0]),
        ("Lee, Ann.py", ["?", "?", None]),
        ("leeann_103_900_a.py", [None, None, "?"]),  # The name contradicts the id.
        ("team_101_102_900_a.py", ["?", None, None]),  # The group may be called team_101.
        ("102.py", ["?", "?", None]),  # One student's SIS id is another's Canvas id.
        ("101.py", [0, None, None]),
        ("Ann Lee_101_assignsubmission_file_a.py", [None, None, None]),
        ("anon_10001_900_a.py", [None, None, None]),
    ],
)
def test_canvas_owner(tmp_path: Path, file: str, expected: list[int | str | None]) -> None:
    rows = "Lee,Ann,101,102,al1\nLee,Ann,102,,al2\nशर्मा,राम,103,,jd@example.com\nDoe,Jo,10001,,doe\n"
    assert owners(tmp_path, "LastName,FirstName,ID,SIS User ID,SIS Login ID\n" + rows, file) == [*expected, None]


def test_team_in_a_canvas_download_is_matched_by_id(tmp_path: Path) -> None:
    files = ("team_one_102_900_a.py", "team_two_101_901_a.py")
    assert owners(tmp_path, "Student,ID\nAnn,101\nBob,102\n", *files) == [1, 0]


def test_ids_that_pandas_has_saved(tmp_path: Path) -> None:
    content = "Student,ID,SIS User ID\nAnn,101.0,2601.0\nBob,102.0,2602.0\n"
    assert owners(tmp_path, content, "ann_101_900_a.py", "2602.py") == [0, 1]


def test_upload_counts_instead_of_its_unpacked_copy(tmp_path: Path) -> None:
    names = ("ann_101_900_kvs", "bob_102_901_kvs")
    hand_in(tmp_path / "all", {name + end: CORRECT for name in names for end in (".zip", "/master.py")})
    submissions = find_submissions([tmp_path / "all"], tmp_path)
    found = matches(tmp_path, "Student,ID\nAnn,101\nBob,102\n", *submissions)
    assert [submissions[at].name for _, at in found] == ["ann", "bob"]


def test_parts_of_one_submission_in_different_rows_give_no_mark(tmp_path: Path) -> None:
    files = ("hw_1_2601_master.py", "hw_1_2602_bob.py", "cs_451_2603_cy.py")
    for cell, expected in (("hw_1_2602_bob", ["?", "?"]), (files[0], [0, 0])):
        assert owners(tmp_path, f"submission,name\n{files[0]},Ann\n{cell},Bob\n", *files) == expected


@pytest.mark.parametrize(
    ("teams", "folder", "expected"),
    [
        (["T_1", "T_1", "T_2"], "T 1_3", [0, 0, None]),
        (["Ann & Bob", "Ann & Bob", "Red"], "Ann amp; Bob_3", [0, 0, None]),
        (["Lab 1-11", "Lab 11-1", "C#"], "Lab 1-11_3", [0, None, None]),
        (["C++", "C#", "c#"], "C#_1", [None, 0, None]),
        (["a > b", "I <3 KVS", "a < b"], "a gt; b_9", [0, None, None]),
        (["a > b", "I <3 KVS", "a < b"], "I _9", [None, 0, None]),
        (["T_1", "T 1", "T1"], "T 1_9", ["?", "?", None]),
        (["A* Team", "A Team", "Why?"], "A_ Team_9", [0, None, None]),
        (["A* Team", "Why", "Why?"], "Why__9", [None, None, 0]),
        (["Team 1.", "Team 1.", "Team 2."], "Team 1_3", [0, 0, None]),
        (["C++", "Go", "Go"], "C#_9", ["?", None, None]),
        (["Red", "Red", "Blue"], "Green_3", [None, None, None]),
        (["Red", "Red", "Blue"], "Blue-Cy ONeil_3", [None, None, 0]),
        (["Default group", "Red", "Red"], "Default group", [0, None, None]),
        (["", "", ""], "Green_3", [None, None, None]),
        (["", "", ""], "Participant_3", [None, None, 0]),
        (["", "", ""], "Doe, Zoe_1", [0, None, None]),
    ],
)
def test_moodle_owner(tmp_path: Path, teams: list[str], folder: str, expected: list[int | str | None]) -> None:
    rows = "Participant 1,Zoë Doe,{},\nParticipant 2,Bob Roy,{},\nParticipant 3,Cy O'Neil,{},\n".format(*teams)
    file = f"{folder}_assignsubmission_file_master.py"
    assert owners(tmp_path, "Identifier,Full name,Group,Grade\n" + rows, file) == expected


@pytest.mark.parametrize(
    ("teams", "names", "expected"),
    [
        (["Team 1", "Team 1", "Team 2"], ["team-1", "Team2"], [0, 0, 1]),
        (["A* Team", "R&D", "Lab 1-11"], ["a_team", "rd", "lab111"], [0, 1, 2]),
        (["Lab 1-11", "Lab 11-1", "Red"], ["lab111"], ["?", "?", None]),
        (["Lab 1-11", "Lab 11-1", "Red"], ["lab111", "Lab 1-11"], [1, "?", None]),
        (["Lab 1-11", "Red", "Red"], ["lab-11-1"], ["?", None, None]),
        (["Team 1", "Red", "Red"], ["team-1", "team_1"], ["?", None, None]),
        (["Team 1", "Red", "Red"], ["team-1", "team 1"], [1, None, None]),
        (["", "", ""], ["3", "ann"], [1, None, 0]),
        (["Team 3", "Team 3", "Red"], ["3"], [None, None, "?"]),
    ],
)
def test_loosely_named_submissions(
    tmp_path: Path, teams: list[str], names: list[str], expected: list[int | str | None]
) -> None:
    rows = "Participant 1,Ann,{},\nParticipant 2,Bob,{},\nParticipant 3,Cy,{},\n".format(*teams)
    assert owners(tmp_path, "Identifier,Full name,Group,Grade\n" + rows, *(f"{name}.py" for name in names)) == expected


def test_long_cell(tmp_path: Path) -> None:
    content = "Identifier,Full name,Grade,Online text\nParticipant 1,Ann,," + "x" * 200_000
    assert owners(tmp_path, content, "Ann.py") == [0]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("login,student\nann,Ann\n", "needs columns named submission and name"),
        (zipped({"xl/workbook.xml": ""}), 'not plain text; save it as "CSV UTF-8"'),
        ('submission,name\nann,"Ann\nbob,Bob\n', "a quotation mark in row 2 is never closed"),
        ("submission,name\n" + "a,b\n" * 100_000, "more than 100,000 lines"),
        (HEADER.encode("utf-8-sig") + "zoe,Zoë Roy\r\n".encode("cp1252"), "line 2 is not valid UTF-8;"),
        (f"{HEADER}ann,Ann\r\n".encode("utf-16") + b"\n", "line 3 is not valid UTF-16-LE;"),
        (HEADER.encode("utf-32")[:-1], "not valid UTF-32-LE;"),
        (f"{HEADER}jose,José\r\nzoe,Zoë".encode()[:-1], "line 3 is not valid UTF-8;"),
    ],
    ids=["columns", "xlsx", "open quote", "many rows", "mixed", "appended byte", "cut UTF-32", "cut UTF-8"],
)
def test_unusable_list(tmp_path: Path, content: str | bytes, message: str) -> None:
    with pytest.raises(RosterError, match=message):
        matches(tmp_path, content)


def test_oversized_list_is_one_error(tests: Path) -> None:
    done = grade(tests, "--submissions", tests, "--class", "/dev/zero")
    assert (done.returncode, done.stderr) == (2, "error: /dev/zero: the file is larger than the limit of 16 MiB\n")
