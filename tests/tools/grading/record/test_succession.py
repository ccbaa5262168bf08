"""Which version of an account's work counts, and which row it continues."""

from pathlib import Path

import pytest
from support.course import MOODLE, course, export, grade, marks, score, submit  # noqa: F401 (a fixture)
from support.grades import hand_in
from support.record_runs import by_title


def download(folder: str, name: str, work: str) -> str:
    classmate = f"Zoe_199{MOODLE}" if MOODLE in name else "zoe_199_999_master"
    hand_in(Path(folder), {name: f"work {work}", classmate: "zoe right"})
    return folder


def moodle(*works: str) -> None:
    for number, work in enumerate(works, 1):
        download(f"d{number}", f"Hal_8{MOODLE}", work)


def test_lower_file_id_is_skipped() -> None:
    old, new = download("old", "hal_108_930_master", "poor"), download("new", "hal_108_940_master", "fair")
    skipped = ["the work of hal (108) in old was skipped, because new has a later upload"]
    for given in (f"{new} {old}", old):
        assert (grade(given).warnings, marks()["hal"]) == (skipped, 0.75)


def test_earlier_files_count_if_they_are_uploaded_again() -> None:
    for file_id, work in ((930, "poor"), (940, "fair"), (950, "poor")):
        grade(download(str(file_id), f"hal_108_{file_id}_master", work))
    assert marks()["hal"] == 0.25


def test_replaced_work_is_skipped() -> None:
    moodle("poor", "fair", "right")
    for given in ("d1", "d2", "d3", "d1", "d3 d2"):
        warnings = grade(given).warnings
    assert marks()["Hal"] == 1
    assert warnings == [
        "the work of Hal (8) in d2 was skipped, because the record has already replaced it, and has newer work from d3"
    ]


def test_replaced_work_is_skipped_when_its_files_are_given() -> None:
    moodle("poor", "fair")
    for given in ("d1/Hal*", "d2/Hal*", "d1/Hal*"):
        grade(given)
    assert marks()["Hal"] == 0.75


def test_groups_with_different_names_keep_their_rows() -> None:
    export(ann="", bob="")
    for folder, group in (("d1", "red_101_901"), ("d2", "blue_102_902")):
        grade(download(folder, f"{group}_master", "right"))
    assert len(grade("in/cy").sheet.works) == 4


def test_all_files_count_again_after_some_of_them() -> None:
    hand_in(Path(download("all", "hal_108_930_master", "fair")), {"hal_108_929_README.md": ""})
    assert [grade(given).warnings for given in ("all", "all/hal*master", "all")] == [[], [], []]


def test_otherwise_the_last_counts() -> None:
    moodle("poor", "fair")
    assert grade("d2 d1").warnings == ["the work of Hal (8) in d2 was skipped, because d1 was given after it"]
    grade("d2")
    assert marks()["Hal"] == 0.25


def test_email_or_upload_whichever_changed_last() -> None:
    export(ann="", zoe="")
    for change, given, mark in (
        (lambda: download("d1", "ann_101_901_master", "poor"), "in/ann d1/ann*", 0.25),
        (lambda: None, "d1/ann* in/ann", 0.25),
        (lambda: submit("in/ann fair"), "in/ann", 0.75),
        (lambda: None, "d1/ann*", 0.75),
        (lambda: download("d2", "ann_101_902_master", "poor"), "d2/ann*", 0.25),
    ):
        change()
        entries = grade(given).attention
        assert marks()["Ann"] == mark and "because it was the last to change" in by_title(entries)["Ann"]


@pytest.mark.parametrize(
    ("old", "new", "rows", "is_told"),
    [
        ("ann_101_901_master", "anne_101_902_master", ["anne"], True),
        ("ann_101_901_master", "ann_LATE_101_902_master", ["ann"], False),
        ("red_101_901_master", "red_102_901_master", ["red"], True),
        ("red_101_901_master", "red_102_902_master", ["red_101", "red_102"], True),
        ("red_101_901_master", "blue_102_901_master", ["red", "blue"], False),
        ("ann_101_901_master", f"Ann_101{MOODLE}", ["ann", "Ann"], False),
        (f"Participant_101{MOODLE}", f"Ann_101{MOODLE}", ["Ann"], True),
        (f"Ann_101{MOODLE}", f"Ann_102{MOODLE}", ["Ann_101", "Ann_102"], False),
        (f"Red{MOODLE}", f"Blue{MOODLE}", ["Red", "Blue"], False),
    ],
)
def test_account_in_the_next_download(old: str, new: str, rows: list[str], is_told: bool) -> None:
    grade(download("d1", old, "right"))
    outcome = grade(download("d2", new, "fair"))
    assert [title for title in marks() if title.lower() != "zoe"] == rows
    assert bool(outcome.warnings + outcome.attention) == is_told


@pytest.mark.parametrize(("name", "expected"), [("red", [None, 0.75]), ("ann", [1, None])])
def test_export_tells_a_group_from_a_student(name: str, expected: list[float | None]) -> None:
    export(ann="", bob="")
    grade(download("d1", f"{name}_101_901_master", "right"))
    grade(download("d2", f"{name}_102_902_master", "fair"))
    assert [marks()["Ann"], marks()["Bob"]] == expected


def test_groups_with_one_name_are_joined_only_by_a_download_that_lacks_one() -> None:
    export(ann="", bob="")
    hand_in(Path(download("d1", "red_101_901_master", "right")), {"red_102_902_master": "work fair"})
    for given, expected in (("d1", 1), ("d1/red_102*", 1), (download("d2", "red_102_903_master", "fair"), None)):
        grade(given)
        assert (marks()["Ann"], marks()["Bob"]) == (expected, 0.75)


def test_late_group_under_two_members_is_listed() -> None:
    for name in ("red_101_901_master", "red_102_902_master"):
        entries = grade(f"{download('d', name, 'right')}/{name}").attention
    assert "may be one group" in entries[0]


def test_file_of_its_own_becomes_an_account_with_its_hand_mark() -> None:
    grade(download("late", "hal_108_930_master", "poor") + "/hal*")
    score("hal_108_930_master", 0.5)
    outcome = grade(download("all", "hal_108_930_master", "poor"))
    assert marks() == {"hal": 0.5, "zoe": 1} and "changed" not in outcome.attention[0]
    assert outcome.warnings == [
        "the work of hal (108) in all has replaced the earlier hal_108_930_master (late/hal_108_930_master)"
    ]
