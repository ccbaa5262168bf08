"""Which work is the same as an earlier one, which of two counts, and in which order."""

import os
import shutil
from collections.abc import Callable
from contextlib import chdir
from pathlib import Path

import pytest
from support import record_runs
from support.course import (
    EDITED_TEST,
    FIRST,
    TEST,
    class_list,
    course,  # noqa: F401 (a fixture)
    download,
    edit,
    grade,
    marks,
    refusal,
    score,
    submit,
)
from support.grades import hand_in, zipped
from support.record_runs import by_title


def replace_by(path: str, quality: str) -> Callable[[], object]:
    return lambda: (shutil.rmtree("in/ann"), submit(f"{path} {quality}"))


@pytest.mark.parametrize(
    ("change", "given", "rows"),
    [
        (lambda: os.rename("in/ann", "in/zoe"), "in/zoe", ["*zoe", "bob", "cy"]),
        (
            lambda: (os.rename("in/ann", "in/zoe"), edit("right", "fair", Path("in/zoe/master"))),
            "in/zoe",
            ["*ann", "bob", "cy", "zoe"],
        ),
        (
            lambda: (shutil.copytree("in/ann", "in/zoe"), shutil.rmtree("in/ann")),
            "in/zoe",
            ["*ann", "bob", "cy", "zoe"],
        ),
        (lambda: shutil.copytree("in/ann", "new/ann"), "new/ann", ["*in/ann", "bob", "cy", "new/ann"]),
        (replace_by("new/ann", "right"), "new/ann", ["*ann", "bob", "cy"]),
        (replace_by("new/ann", "fair"), "new/ann", ["*in/ann", "bob", "cy", "new/ann"]),
        (replace_by("in/ann.py", "fair"), "in/ann.py", ["*ann", "bob", "cy"]),
        (replace_by("in/ann.v2", "fair"), "in/ann.v2", ["*ann", "ann.v2", "bob", "cy"]),
        (
            lambda: (replace_by("in/ann.py", "fair")(), submit("new/ann right")),
            "in/ann.py new/ann",
            ["*ann.py", "bob", "cy", "ann"],
        ),
    ],
    ids=["renamed", "renamed and edited", "other's copy", "copy", "moved", "namesake", "replaced", "other name", "two"],
)
def test_work_at_a_new_path(change: Callable[[], object], given: str, rows: list[str]) -> None:
    """A star marks the row that has the hand mark of in/ann."""
    grade()
    score("ann", 0.5)
    change()
    grade(given)
    assert ["*" * (mark == 0.5) + name for name, mark in marks().items()] == rows


def test_account_is_not_confused_with_a_path() -> None:
    download("ann_101 right")
    grade("all.zip", platform="canvas")
    os.remove("all.zip")
    hand_in(Path("ann"), {"master": "work right"})
    submit("all.py right")
    grade("ann all.py")
    shutil.rmtree("ann")
    download("bob_102 right")
    grade("all.zip", platform="canvas")
    assert len(marks()) == 4


def test_only_a_new_version_at_a_new_path_counts_as_later() -> None:
    class_list("ann,Ann")
    submit("late/ann fair")
    for given in ("in/ann", "late/ann"):
        grade(given)
    os.renames("in/ann", "old/ann")
    grade("old/ann")
    assert marks() == {"Ann": 0.75}
    shutil.rmtree("old/ann")
    submit("old/ann.py poor")
    grade("old/ann.py")
    assert marks() == {"Ann": 0.25}


def test_two_versions_that_arrive_together_need_a_choice() -> None:
    class_list("ann,Ann;bob,Bob")
    submit("late/ann fair")
    grade("in/bob")
    entries = grade("in/ann late/ann").attention
    assert marks()["Ann"] is None and "it is not certain whose submission this is; correct the list" in entries[1]
    grade("in/ann")
    assert marks() == {"Ann": 1, "Bob": 0.75}


def test_work_that_a_team_still_needs_is_not_superseded() -> None:
    export_header = "Identifier,Full name,Group,Maximum Grade,Grade"
    class_list("Participant 1,Ann,cy,1,;Participant 2,Di,cy,1,", export_header)
    grade("in/cy")
    grade("in/ann")
    assert marks() == {"Ann": None, "Di": 0.25, "ann": 1}


def test_later_work_inherits_marks() -> None:
    grade("in/ann in/bob")
    score("ann", 0.5)
    class_list("ann,Ann;bob,Bob")
    submit("late/ann right", "late/bob.py broken")
    entries = by_title(grade("late/*").attention)
    assert marks() == {"Ann": 0.5, "Bob": 0.75} and "its earlier mark was kept" in entries["Bob"]


def test_order_of_rows() -> None:
    submit("in/al right", "in/bo right")
    for given, order in (
        ("in/ann in/cy", "ann cy"),
        ("in/bob", "ann bob cy"),
        ("in/cy in/ann in/bob", "cy ann bob"),
        ("in/al", "cy ann bob al"),
    ):
        grade(given)
        assert [*marks()] == order.split()


def test_late_upload_is_sorted_into_its_download() -> None:
    for uploads in (["ann_101 right", "cy_103 right"], ["bob_102 right"]):
        download(*uploads)
        entries = by_title(grade("all.zip", platform="canvas").attention)
    assert ([*marks()], [*entries]) == (["ann", "bob", "cy"], ["ann", "cy"])
    assert "it stays with 1 of 1 points (--forget ann removes it)" in entries["ann"]
    assert "no submission" in refusal("", forget=["all.zip"])


@pytest.mark.parametrize(
    ("quality", "after", "stays"),
    [("broken", "", False), ("right", "", True), ("right", "edit", True), ("broken", "mark", True)],
)
def test_folder_that_was_taken_for_a_submission(quality: str, after: str, stays: bool) -> None:
    submit(f"in {quality}", "late broken")
    grade("in late")
    if after == "mark":
        score("in", 0.5)
    if after == "edit":
        class_list("ann,Ann")
    warnings = grade("in/ann", test=EDITED_TEST if after == "edit" else TEST).warnings
    assert [warning.startswith("the row in was removed") for warning in warnings] == [True] * (not stays)
    assert ("in" in marks(), "late" in marks()) == (stays, True)


def test_withdrawn_upload_without_a_mark_stays() -> None:
    for upload in ("ann_101 broken", "bob_102 right"):
        download(upload)
        grade("all.zip", platform="canvas")
    assert marks() == {"ann": None, "bob": 1}


def test_stray_file_in_a_download_is_not_gone() -> None:
    Path("all.zip").write_bytes(
        zipped({"a_101_901_master": "a right", "b_102_902_master": "b right", "c.py": "c right"})
    )
    grade("all.zip")
    assert grade("in/ann").attention == []


def test_class_list_may_name_an_earlier_spelling_of_the_path() -> None:
    class_list("in/ann,Ann")
    grade("in/ann")
    with chdir("in"):
        record_runs.run(Path(".."), [Path("ann")], TEST, "class.csv", {"csv": "marks.csv"})
    assert marks() == {"Ann": 1}


def test_stopped_run_keeps_results() -> None:
    grade()
    submit("in/bob right", "in/di right")
    entries = by_title(grade(finished=0).attention)
    assert marks() == FIRST | {"di": None} and [*entries] == ["di", "bob"]
    assert "the run was stopped" in grade("in/ann").attention[0]
    submit("in/bob broken", "in/cy empty")
    entries = by_title(grade().attention)
    assert marks() == FIRST | {"cy": 0, "di": 1} and entries["cy"].startswith("empty, so the mark is 0")
    submit("in/cy broken")
    grade()
    assert marks()["cy"] is None


def test_forget_by_path_and_not_what_is_given() -> None:
    grade()
    assert "is also given" in refusal("in/ann", forget=["ann"])
    grade("in/ann", forget=["in/bob"])
    assert [*marks()] == ["ann", "cy"]


def test_work_that_vanishes_during_its_run_is_not_listed() -> None:
    """Nor is the program of --master, which has no path."""
    assert grade(meanwhile=lambda: shutil.rmtree("in")).attention == []


def test_forgotten_work_without_a_student_leaves_no_hand_mark() -> None:
    grade()
    score("ann", 0.5)
    assert grade("in/bob", forget=["ann"]).attention == []
    assert refusal("in/bob", forget=["ann"]).endswith("it has bob and cy")


def test_upload_that_is_given_alone_is_read_like_the_others() -> None:
    """A file id that is repeated in the class isn't from Canvas."""
    for name in ("ann", "bob"):
        hand_in(Path("all"), {f"hw_1_2025_{name}_master": f"{name} right"})
    grade("all/*")
    grade("all/hw_1_2025_ann_master")
    assert [*marks()] == ["hw_1_2025_ann_master", "hw_1_2025_bob_master"]


def test_later_work_in_a_folder_that_is_named_like_all_others() -> None:
    submit("in/ann/kvs right", "in/bob/kvs right", "late/Ann/kvs fair")
    class_list("ANN,Ann;bob,Bob")
    grade("in/*/kvs")
    grade("late/Ann/kvs")
    assert marks() == {"Ann": 0.75, "Bob": 1}


def test_superseded_result_returns_when_its_successor_is_forgotten() -> None:
    class_list("ann,Ann;bob,Bob")
    submit("late/ann fair")
    for given in ("in/ann", "late/ann"):
        grade(given)
    assert "the run was stopped" in grade("in/bob", forget=["late/ann"], finished=0).attention[0]
    assert marks() == {"Ann": 1, "Bob": None}


@pytest.mark.parametrize("given", ["all.zip", "in/ann"])
def test_files_that_cannot_be_read_have_not_changed(given: str) -> None:
    download("ann_101 right")
    grade(given, platform="canvas")
    score("ann", 0.5)
    shutil.rmtree("in/ann")
    assert "have changed" not in grade("in/bob").attention[0]


def test_later_work_keeps_its_own_mark_first() -> None:
    class_list("ann,Ann")
    grade("in/ann")
    for quality in ("fair", "broken"):
        submit(f"late/ann {quality}")
        grade("late/ann")
    assert marks() == {"Ann": 0.75}


def test_renamed_work_loses_its_old_name() -> None:
    class_list("ann,Ann")
    grade("in/ann")
    os.rename("in/ann", "in/zoe")
    grade("in/zoe")
    assert marks() == {"Ann": None, "zoe": 1}


def test_uploads_that_are_sorted_by_student_keep_the_names_of_their_folders() -> None:
    hand_in(Path("all"), {"lee/ann_101_901_master": "ann right", "roe/bob_102_902_master": "bob right"})
    for given, names in (("all/lee", ["lee"]), ("all/*", ["lee", "roe"]), ("all/lee", ["lee", "roe"])):
        grade(given)
        assert [*marks()] == names
