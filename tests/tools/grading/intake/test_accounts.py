"""Which names are an account's, and when the teacher is asked."""

from pathlib import Path

import pytest
from support.course import MOODLE, class_list, course, export, grade, marks, refusal  # noqa: F401 (a fixture)
from support.grades import CORRECT, SCRIPT, hand_in, zipped
from support.grades import grade as run_grade

from tools.grading.intake.platforms import NameReader, canvas_name, readings

CLASS = ["ann_101_901_master", "bob_102_902_master", "cy_103_903_master"]
HAL = ["hal_108_930_master", "hal_108_931_README.md"]


def files(folder: str, *names: str, quality: str = "right") -> None:
    hand_in(Path(folder), {name: f"{name.split()[0]} {quality}" for name in names})


@pytest.mark.parametrize(
    ("names", "given", "rows"),
    [
        (CLASS[:1] + HAL, "d", ["ann", "hal"]),
        (CLASS[:2] + HAL, "d/* in/cy", ["ann", "bob", "hal", "cy"]),
        (CLASS[:2], "d/*", CLASS[:2]),
        (CLASS[:1] + HAL, "d/*", None),
        (CLASS + HAL, "d/[abh]*", None),
        ([*CLASS, *HAL, "master"], "d/*", None),
        (HAL, "d", None),
        (HAL[:1], "d", ["d"]),
        (["kvs_1_901_master", "report_2_902_a.pdf"], "d", None),
        (["hw_1_901_master", "lab_1_902_master"], "d/*", None),
        (["g_1_901_master", "g_2_902_master", "g_3_903_master", "g_3_904_master"], "d/*", None),
        ([f"Hal_8{MOODLE}", "Hal_8_assignsubmission_file_README.md"], "d/*", ["Hal"]),
        ([f"Hal_8{MOODLE}", "my_master"], "d", ["Hal", "my_master"]),
    ],
)
def test_first_run(names: list[str], given: str, rows: list[str] | None) -> None:
    files("d", *names)
    if rows:
        grade(given)
        assert [*marks()] == rows
    else:
        assert "add --platform canvas" in refusal(given)


def test_question_names_the_files_and_both_answers() -> None:
    files("d", *HAL)
    files("all", *CLASS)
    first, second = refusal("d/*").splitlines()
    assert first == "d/hal_108_930_master and d/hal_108_931_README.md may be the work of Canvas's user 108"
    assert "--platform canvas" in second and "--platform none" in second and "another run" not in second
    assert "another run" in refusal("all d/*")
    assert grade("d/*", platform="canvas").warnings == [
        f"because of --platform canvas, {first.replace('may be', 'counted as')}"
    ]
    assert (grade("d/*", platform="canvas").warnings, grade("d/*").warnings, marks()) == ([], [], {"hal": 1})


def test_export_settles_only_an_id_with_its_name() -> None:
    export(ann="", bob="")
    files("d", "ann_101_901_master", "ann_101_902_README.md", "cs_102_2026_master", "notes_master")
    grade("d/ann*")
    assert marks() == {"Ann": 1, "Bob": None}
    assert "user 102 (Bob)" in refusal("d/cs*")
    grade("d/cs*", platform="none")
    assert marks() == {"Ann": 1, "Bob": None, "cs_102_2026_master": 1}


def test_plain_list_that_names_an_account_is_a_reason_to_ask() -> None:
    class_list("hal,Hal")
    files("d", HAL[0])
    assert "user 108 (Hal)" in refusal("d/*")


def test_id_of_an_account_in_the_same_run_is_a_reason_to_ask() -> None:
    files("all", *CLASS)
    files("d", "cs_102_2026_master")
    assert "user 102 (bob)" in refusal("all d/*")


def test_class_list_may_name_the_folder_of_one_account() -> None:
    class_list("late,Hal")
    files("late", *HAL)
    grade("late", platform="canvas")
    assert marks() == {"Hal": 1}


def test_file_from_before_the_export_is_matched() -> None:
    files("d", "ann_101_901_master")
    grade("d/*")
    export(ann="", bob="")
    grade("in/bob")
    assert marks() == {"Ann": 1, "Bob": 0.75}


@pytest.mark.parametrize(
    ("earlier", "later", "is_asked"),
    [
        ("d/hw_1_2601_master", "d/hw_1_2602_master", True),
        ("d/hw_1_2601_master", "d/hw_1_2601_master", False),
        ("d/hw_1_2601_master", "d/lab_1_2602_master", False),
        ("d/red_101_901_master", "e/red_102_901_master", True),
        ("d/red_101_901_master", "e/red_102_902_master", False),
        ("all/bob_102_902_master", "d/cs_102_2026_master", True),
        ("all/bob_102_902_master", "d/bob_109_909_master", True),
    ],
)
def test_later_file_of_its_own(earlier: str, later: str, is_asked: bool) -> None:
    files(".", earlier, later, "all/ann_101_800_master")
    grade("all" if earlier.startswith("all") else earlier)
    if is_asked:
        assert "(the row " in refusal(later)
    rows = len(marks())
    grade(later, platform="none" if is_asked else None)
    assert len(marks()) == rows + (later != earlier)


@pytest.mark.parametrize(("later", "is_asked"), [("hal_108_940", False), ("hal_108_920", True), ("jo_109_940", True)])
def test_archive_that_is_overwritten(later: str, is_asked: bool) -> None:
    Path("late.zip").write_bytes(zipped({"hal_108_930_master": "hal poor"}))
    grade("late.zip")
    Path("late.zip").write_bytes(zipped({f"{later}_master": "other right"}))
    (refusal if is_asked else grade)("late.zip")
    assert marks() == {"late": 0.25 if is_asked else 1}


def test_none_overrules_a_download_and_the_record() -> None:
    files("d", *CLASS[:2], f"Hal_8{MOODLE}")
    grade("d")
    assert grade("d", platform="none").warnings == []
    assert marks() == dict.fromkeys(["Hal", *CLASS[:2]], 1)


def test_uploads_from_different_downloads_are_not_mixed() -> None:
    files("d", *CLASS[:2], "bob_102_903_store.py", "bob_LATE_102_910_master")
    files("e", "ann_101_920_store.py", "ann_101_921_master")
    works = grade("d e/*").sheet.works
    assert [[part.name for part in work.source.parts] for work in works] == [
        ["ann_101_920_store.py", "ann_101_921_master"],
        ["bob_LATE_102_910_master"],
    ]


@pytest.mark.parametrize(
    ("known", "ids", "name"),
    [
        ("", "", "ann"),
        ("ann_101", "101 102", "ann_101"),
        ("ann", "101 102", "ann"),
        ("", "101 102", "ann_101"),
        ("", "101", "ann"),
    ],
)
def test_name_with_two_readings(known: str, ids: str, name: str) -> None:
    path = Path("ann_101_102_9004_master.py")
    accounts = [upload.account for upload in readings(path.name) if upload.account.name == known]
    assert NameReader(accounts, ids.split()).read([path], lambda _: False)[path].account.name == name


def test_canvas_drops_the_underscores_around_a_number() -> None:
    assert [*map(canvas_name, ("Lab_1_b", "Team_1", "Müller, Zoe\u0308"))] == ["lab1b", "team_1", "müllerzoë"]


@pytest.mark.long
def test_folder_that_looks_like_a_download_names_the_option(tmp_path: Path) -> None:
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT})
    names = ["cs_451_2603_cy", "hw_1_2601_ann", "hw_1_2602_bob"]
    folder = hand_in(tmp_path / "mail", {f"{name}.py": CORRECT for name in names})

    def run(*options: str | Path) -> tuple[int, str]:
        done = run_grade(tests, "--csv", tmp_path / "marks.csv", "--submissions", *options)
        return done.returncode, done.stderr

    status, errors = run(*folder.iterdir())
    assert (status, errors.count("error: "), Path("marks.csv").exists()) == (2, 2, False)
    status, errors = run(folder)
    assert status == 2 and errors.startswith("error: hw: the program is ambiguous") and "--platform none" in errors
    assert (run(folder, "--platform", "none")[0], marks()) == (0, dict.fromkeys(names, 1))
