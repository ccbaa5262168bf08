"""The form of an upload, and the scale of its grades."""

import json
import os
from pathlib import Path

import chardet  # noqa: F401 (the grader needs it for class lists)
import pytest
from support.grades import CORRECT, SCRIPT, grade, hand_in, zipped
from support.record_runs import by_title

from control.own_outputs import write_own
from tools.grading.intake.roster import RosterError, read_roster
from tools.grading.results.gradebook import Gradebook, check_is_importable, check_is_not_upload


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


CANVAS = """\
Student,ID,SIS User ID,SIS Login ID,Section,Quiz (70),Store (71),Current Score
,,,,,,Manual Posting,
    Points Possible,,,,,5.00,20.00,(read only)
"Doe, Jo",104,007,jdoe,A,4.00,,80.00
"Lee, Ann",105,008,alee,A,,,
"Ambiguous, Al",106,009,al,A,,,
"Excused, Eve",107,010,eve,A,,EX,
"Graded, Gus",108,011,gus,A,,12.00,
"""

MOODLE = """\
\ufeffIdentifier,Full name,Email address,Status,Grade,Maximum Grade,Last modified (grade),Feedback comments\r
Participant 11,Zoë Doe,zoe@example.com,Submitted for grading,,"100,00",-,"Good, thanks"\r
Participant 12,Ann Lee,ann@example.com,No submission,,"100,00",-,\r
"""

MOODLE_UPLOAD = "\ufeffIdentifier,Full name,Grade,Last modified (grade)\r\n"


def filled(tests: Path, export: str, download: dict[str, str], *options: str) -> tuple[str, str]:
    """Grade a download, and return the filled gradebook and stdout."""
    folder = hand_in(tests.parent, {"in.csv": export, "all.zip": zipped(download)})
    files = ["--submissions", folder / "all.zip", "--class", folder / "in.csv", "--gradebook", folder / "out.csv"]
    stdout = grade(tests, *files, "--csv", folder / "marks.csv", *options).stdout
    return (folder / "out.csv").read_bytes().decode(), stdout


@pytest.mark.long
def test_canvas_round_trip(tests: Path) -> None:
    uploads = ("doejo_104_900_master.py", "al_106_901_a.py", "al_106_902_b.py", "eve_107_903_master.py")
    written, stdout = filled(tests, CANVAS, dict.fromkeys(uploads, CORRECT), "--column", "store")
    assert "scaled from 1 to 20 points" in stdout
    assert "  Excused, Eve: it was graded, but the cell is EX; if the cell is wrong, correct it" in stdout
    assert written == 'Student,ID,SIS User ID,SIS Login ID,Section,Store (71)\n"Doe, Jo",104,007,jdoe,A,20.00\n'


@pytest.mark.long
def test_replaced_grades_are_listed(tests: Path) -> None:
    export = "Student,ID,Section,Store (7)\nPoints Possible,,,20.00\nAnn,101,,12.5\nBob,102,,20\nCy,103\nDi,104,,B+\n"
    uploads = ("ann_101_900_master.py", "bob_102_901_master.py", "cy_103_902_master.py", "di_104_903_master.py")
    written, stdout = filled(tests, export, dict.fromkeys(uploads, CORRECT))
    assert written.splitlines()[1:] == ["Ann,101,,20.00", "Cy,103,,20.00", "Di,104,,20.00"]
    assert stdout.partition("was exported.\n")[2].splitlines()[0] == "  Cy: 20.00 in an empty cell"
    assert stdout.partition("Needs your attention:\n")[2].splitlines() == [
        "  Ann: the gradebook had 12.5, which was replaced by 20.00",
        "  Di: the gradebook had B+, which was replaced by 20.00",
    ]


@pytest.mark.long
def test_moodle_round_trip(tests: Path) -> None:
    written, _ = filled(tests, MOODLE, {"Zoë Doe_11_assignsubmission_file/master.py": CORRECT})
    assert written == f'{MOODLE_UPLOAD}Participant 11,Zoë Doe,"100,00",-\r\nParticipant 12,Ann Lee,"0,00",-\r\n'


@pytest.mark.parametrize(
    ("content", "column", "message"),
    [
        (CANVAS, None, r"--column; it has 'Quiz \(70\)' and 'Store \(71\)'"),
        (CANVAS, "Current Score", "choose one assignment"),
        ("Student,ID,Final Grade 2 (7)\nPoints Possible,,5\n", None, "Canvas would not import 'Final Grade 2'"),
        ("Student,ID,Quiz (6),Final Grade (7)\nPoints Possible,,5,5\n", None, "choose one assignment"),
        ("Student,ID\n", None, "it has no assignment"),
        ("Identifier,Grade,Scale\n", None, "must be graded in points"),
        ("Identifier,Grade,Grade,Maximum Grade\n", None, "2 columns named Grade"),
        ("submission,name\n", None, "needs a Canvas gradebook"),
    ],
    ids=["several", "unknown", "reserved", "one reserved", "none", "scale", "twice", "plain"],
)
def test_no_column_to_fill(tmp_path: Path, content: str, column: str | None, message: str) -> None:
    with pytest.raises(RosterError, match=message):
        Gradebook(read_roster(hand_in(tmp_path, {"in.csv": content}) / "in.csv"), 1, column)


def test_worksheet_that_moodle_would_not_take_back_is_refused(tmp_path: Path) -> None:
    hand_in(tmp_path, {"whole.csv": MOODLE, "cut.csv": MOODLE.replace("(grade)", "(submission)")})
    check_is_importable(read_roster(tmp_path / "whole.csv"))
    with pytest.raises(RosterError, match=r"no column Last modified \(grade\)"):
        check_is_importable(read_roster(tmp_path / "cut.csv"))


@pytest.mark.long
def test_export_without_section_is_refused_before_grading(tests: Path, tmp_path: Path) -> None:
    hand_in(tmp_path, {"in.csv": "Student,ID,Store (7)\nPoints Possible,,5\nann,1,\n", "ann.py": CORRECT})
    options = ["--class", tmp_path / "in.csv", "--gradebook", tmp_path / "out.csv", "--csv", tmp_path / "marks.csv"]
    done = grade(tests, "--submissions", tmp_path / "ann.py", *options)
    assert (done.returncode, done.stdout) == (2, "") and "no column Section" in done.stderr


def entered(folder: Path, export: str | bytes) -> tuple[str, list[str]]:
    """Give everyone full marks. Return the upload, and why each cell was left unchanged."""
    roster = read_roster(hand_in(folder, {"in.csv": export}) / "in.csv")
    gradebook = Gradebook(roster, 1)
    reasons = [gradebook.enter(student, 1) for student in roster.students()]
    return gradebook.to_text(), reasons


def test_upload_has_the_form_that_canvas_reads(tmp_path: Path) -> None:
    header = "Student,ID,Store (7),Labs Final Score (2027),Override Score (2027)\nPoints Possible,,5,(read only),\n"
    export = f"Spring term\n\n{header}\nAnn,1\n".replace(",", "\t").encode("utf-16")
    assert entered(tmp_path, export) == ("Student,ID,Store (7)\nAnn,1,5.00\n", [""])


def test_upload_restores_the_ids_that_pandas_has_saved(tmp_path: Path) -> None:
    export = "Student,ID,SIS User ID,Section,Store (7)\nPoints Possible,,,,10.0\nAnn,101.0,2601.0,A,\n"
    roster = read_roster(hand_in(tmp_path, {"class.csv": export}) / "class.csv")
    gradebook = Gradebook(roster, 1)
    gradebook.enter(next(roster.students()), 1)
    assert gradebook.to_text().endswith("\nAnn,101,2601,A,10.00\n")


def test_upload_keeps_all_columns_that_identify_a_student(tmp_path: Path) -> None:
    """Canvas finds the column Section by counting those before it."""
    names = "LastName,FirstName,ID,SIS User ID,SIS Login ID,Integration ID,Root Account,Section"
    export = f"{names},Notes,Store (7)\nPoints Possible,,,,,,,,,5\nLee,Ann,1,2,3,4,5,A,late,\n"
    assert entered(tmp_path, export)[0] == f"{names},Store (7)\nLee,Ann,1,2,3,4,5,A,5.00\n"


@pytest.mark.parametrize(
    "export",
    [
        "Student,ID,Section,Store (7)\nPoints Possible,,,5\nAnn,1,A,\n",
        "Student,ID,Section,Store (7)\nPoints Possible,,,5\n",
        MOODLE,
    ],
    ids=["Canvas", "no grades", "Moodle"],
)
def test_copy_of_an_upload_is_refused_as_a_class_list(tmp_path: Path, export: str) -> None:
    upload, _ = entered(tmp_path, export)
    check_is_not_upload(read_roster(tmp_path / "in.csv"))
    with pytest.raises(RosterError, match="it is an upload"):
        check_is_not_upload(read_roster(hand_in(tmp_path, {"copy.csv": upload}) / "copy.csv"))


def test_upload_of_an_earlier_release_is_refused_until_an_export_replaces_it(tmp_path: Path) -> None:
    write_own(tmp_path / "export.csv", CANVAS.encode())
    (tmp_path / "link.csv").symlink_to("export.csv")
    with pytest.raises(RosterError, match="it is an upload"):
        check_is_not_upload(read_roster(tmp_path / "link.csv"))
    (tmp_path / "export.csv").write_text(CANVAS.replace("80.00", "90.00"))
    check_is_not_upload(read_roster(tmp_path / "link.csv"))


@pytest.mark.parametrize(
    "header", ["Student,ID,Section", "Student,ID,Section,Notes", "Identifier,Full name,Grade", "submission,name"]
)
def test_shortened_class_list_from_a_pipe_is_not_an_upload(header: str) -> None:
    reader, writer = os.pipe()
    with open(reader), open(writer, "w") as pipe:
        pipe.write(header)
        pipe.close()
        check_is_not_upload(read_roster(Path(f"/dev/fd/{reader}")))


@pytest.mark.parametrize(
    ("export", "score", "grade"),
    [
        ("Identifier,Maximum grade,Grade\nParticipant 1,5,\n", 2, "5.0"),
        ("Student,ID,Quiz (6),Store (7)\nPoints Possible,,1,5\nAnn,1,,\n", 2, "10.00"),
        ("Identifier,Maximum grade,Grade\nParticipant 1,0.666,\n", 1, "0.666"),
    ],
)
def test_only_canvas_takes_extra_credit(tmp_path: Path, export: str, score: float, grade: str) -> None:
    roster = read_roster(hand_in(tmp_path, {"in.csv": export}) / "in.csv")
    gradebook = Gradebook(roster, 1, "store")
    gradebook.enter(*roster.students(), score)
    assert [*gradebook.grades.values()] == [grade] and "worth 0 points" in Gradebook(roster, 0, "store").problem


def test_locked_moodle_grade(tmp_path: Path) -> None:
    export = "Identifier,Grade,Maximum grade,Grade can be changed\nParticipant 1,,5,Yes\nParticipant 2,3,5,No\n"
    upload, reasons = entered(tmp_path, export)
    assert (upload, [*map(bool, reasons)]) == ("Identifier,Grade\nParticipant 1,5.00\n", [False, True])


@pytest.mark.long
@pytest.mark.parametrize(("files", "options"), [({}, ["--only", "one"]), ({"two.txt": "gett 5 a\n"}, [])])
def test_gradebook_needs_the_whole_suite(tests: Path, tmp_path: Path, files: dict, options: list[str]) -> None:
    hand_in(tmp_path, {"in.csv": "Student,ID,Store (7)\nPoints Possible,,5\nann,1,\n", "ann.py": CORRECT})
    options = [*options, "--class", tmp_path / "in.csv", "--gradebook", tmp_path / "out.csv"]
    options += ["--csv", tmp_path / "marks.csv"]
    done = grade(hand_in(tests, files), "--submissions", tmp_path / "ann.py", *options)
    assert done.returncode == 2 and "needs the whole suite" in done.stderr
    assert not (tmp_path / "out.csv").exists()


def test_no_zeros_while_a_submission_is_unmatched(tests: Path) -> None:
    written, stdout = filled(tests, MOODLE, {"Ann Lee_99_assignsubmission_file/master.py": CORRECT})
    assert "  Ann Lee: no work was found, but a submission that matches no row may be" in stdout
    assert written == MOODLE_UPLOAD and "there is nothing to upload" in stdout


@pytest.mark.long
@pytest.mark.parametrize(("file", "missing"), [("doejo_104_900_master.py", ""), ("jdoe.py", "0.00")])
def test_canvas_group_member_gets_no_zero(tests: Path, tmp_path: Path, file: str, missing: str) -> None:
    """Only a bulk download can hide a group's other members."""
    hand_in(tmp_path, {"in.csv": CANVAS, file: CORRECT})
    options = ["--class", tmp_path / "in.csv", "--gradebook", tmp_path / "out.csv", "--column", "71", "--quiet"]
    done = grade(tests, "--submissions", tmp_path / file, "--csv", tmp_path / "marks.csv", *options)
    assert done.returncode == 0
    entry = by_title(done.stderr.splitlines())["Lee, Ann"]
    assert entry.startswith("nothing was handed in" if missing else "no submission was found")
    written = (tmp_path / "out.csv").read_text()
    assert ("alee,A,0.00\n" in written) == bool(missing) and "gus" not in written


@pytest.mark.parametrize(
    ("platform", "maximum", "half"),
    [
        ("Moodle", "100.000", "50.00"),
        ("Moodle", "100,00000", "50,00"),
        ("Moodle", "15", "7.50"),
        ("Moodle", "1,000.00", None),
        ("Moodle", "", None),
        ("Canvas", "1,000.00", "500.00"),
        ("Canvas", "1.000,00", "500,00"),
        ("Canvas", "1\u202f000,00", "500,00"),
        ("Canvas", "2.5", "1.25"),
        ("Canvas", "1.000", None),
        ("Canvas", "1.000.00", None),
        ("Canvas", "0.00", None),
        ("Canvas", "-5.00", None),
    ],
)
def test_scale(tmp_path: Path, platform: str, maximum: str, half: str | None) -> None:
    templates = {
        "Moodle": "Identifier;Grade;Maximum Grade\nParticipant 1;{grade};{maximum}\n",
        "Canvas": "Student;ID;Store (7)\nPoints Possible;;{maximum}\nAnn;1;{grade}\n",
    }
    path = hand_in(tmp_path, {"in.csv": templates[platform].format(grade="", maximum=maximum)}) / "in.csv"
    roster = read_roster(path)
    gradebook = Gradebook(roster, 8)
    assert bool(gradebook.problem) == (half is None)
    if half:
        gradebook.enter(*roster.students(), 4)
        assert gradebook.to_text().endswith(f";{half}\n")


@pytest.mark.long
@pytest.mark.parametrize(
    ("export", "file", "reason"),
    [
        ("Student,ID,Section,Store (7),Quiz\nJo,104,\n", "jo_104_900_master.py", "it has no Points Possible"),
        (
            "Student,ID,Section,Store (7)\nPoints Possible,,,5\nJo,104,\n",
            "anon_aB3dE_900_master.py",
            "anonymous grading",
        ),
    ],
)
def test_no_cell_is_certain(tests: Path, export: str, file: str, reason: str) -> None:
    written, stdout = filled(tests, export, {file: CORRECT}, "--platform", "canvas")
    (line,) = stdout.partition("Needs your attention:\n")[2].splitlines()
    assert written == "Student,ID,Section,Store (7)\n" and reason in line


@pytest.mark.long
def test_moodle_status(tests: Path) -> None:
    statuses = {
        "Late": "Submitted for grading - 2 hours late",
        "Draft": "Draft (not submitted)",
        "Lost": "Submitted for grading",
        "Reopened": "Reopened",
        "Extended": "No submission - Extension granted until: 1 May",
        "Absent": "No submission - Assignment is overdue by: 2 days",
    }
    rows = (f"Participant {number},{name},{status},10,\n" for number, (name, status) in enumerate(statuses.items()))
    download = {f"{name}_assignsubmission_file/master.py": CORRECT for name in ("Late_0", "Draft_1")}
    written, stdout = filled(
        tests, "Identifier,Full name,Status,Maximum Grade,Grade,Last modified (grade)\n" + "".join(rows), download
    )
    assert [row.partition(",")[2] for row in written.splitlines()[1:]] == [
        "Late,10.00,",
        "Draft,10.00,",
        "Absent,0.00,",
    ]
    results, _, attention = stdout.partition("Needs your attention:\n")
    assert "Moodle marked it as 2 hours late." in results and "'Draft (not submitted)'" in results
    assert [line.split()[0] for line in attention.splitlines()] == [
        "Lost:",
        "Reopened:",
        "Extended:",
        "Draft:",
        "Absent:",
    ]


@pytest.mark.long
def test_namesakes_can_be_told_apart(tests: Path, tmp_path: Path) -> None:
    export = 'Student,ID,SIS Login ID,Section,Store (7),Quiz\n"Lee, Ann",101,al1,\n"Lee, Ann",102,,\nJo,103,jo,\n'
    download = {"leeann_101_900_master.py": CORRECT, "leeann_102_901_master.py": "print('a:c')"}
    filled(tests, export, download, "--feedback", str(tmp_path / "pages"), "--json", str(tmp_path / "marks.json"))
    pages = {path.stem: path.read_text() for path in (tmp_path / "pages").glob("*.html")}
    assert pages.keys() == {"Lee, Ann (al1)", "Lee, Ann (102)", "Jo"}
    assert "1 of 1 points</h1>\n<p>ID: 101, Login: al1</p>" in pages["Lee, Ann (al1)"]
    results = json.loads((tmp_path / "marks.json").read_text())["submissions"]
    assert [(one["name"], one["id"], one["login"], one["score"]) for one in results[:2]] == [
        ("Lee, Ann", "101", "al1", 1),
        ("Lee, Ann", "102", None, 0),
    ]
