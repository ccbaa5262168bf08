"""Reading the records of release 0.12.0 and earlier, which are in tests/promises/stored/."""

from pathlib import Path

import pytest
from support.course import CSV, RECORD, class_list, marks, refusal, score
from support.stored_courses import enter, in_empty_folder, regrade  # noqa: F401 (a fixture)

from tools.grading.intake.submissions import Cause
from tools.grading.judging.suite import read_suite
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import read_record
from tools.grading.record.student_keys import KeyKind, StudentKey

MERGED = {"Assignment_1": 2, "kvs_assignment_2": 2, "hw_3": None}
EARNED = {
    **{"Assignment_1_20260011_AnnLee": 4, "Assignment_1_20260022_BobRay": 2, "cy": 4, "di": 2},
    **{"hw_3_20260055_master": 4, "hw_3_20260066_master": 2},
}


@pytest.mark.parametrize("version", [1, 2, 3, 4])
def test_causes_and_students_of_each_version(version):
    enter(f"record-{version}")
    if version == 1:
        suite = read_suite(Path("tests"))
        GradingRun(
            GradeOutputs({"csv": str(CSV)}, None, stamp_of(Path("tests"), [], suite.cases), True, []),
            suite.cases,
            None,
            [],
        )
    record = read_record(RECORD, Path("tests"), [])
    assert [work.result.cause for work in record.works[:4]] == [None, None, Cause.NO_ANSWER, Cause.NO_ANSWER]
    (student,) = {mark.subject.student for mark in record.hand_marks}
    assert student == StudentKey(KeyKind.ID, "102") or (version, student) == (1, StudentKey(KeyKind.NAME, "Bob"))


def test_other_causes_and_keys():
    enter("record-3-cases/causes")
    record = read_record(RECORD, Path("tests"), [])
    causes = {work.source.path.name: work.result.cause for work in record.works}
    assert causes == {"ann": None} | {name: Cause[name.upper()] for name in ("ambiguous", "outdated", "unfinished")}
    assert StudentKey(KeyKind.NAME, "Twin", 5) in [row.subject.student for row in record.tables[0][2:]]
    (entry,) = [entry for entry in regrade("").attention if entry.startswith("outdated: ")]
    assert entry.count("grade it again") == 1


def test_merged_rows_open_and_are_corrected():
    enter("record-3-cases/merged")
    regrade("")
    assert marks() == MERGED
    assert "--platform none" in regrade("in/*", refusal)
    outcome = regrade("in/*", platform="none")
    assert (marks(), outcome.attention) == (EARNED, [])
    assert [warning.split()[2] for warning in outcome.warnings] == [*MERGED]


def test_merged_row_is_divided_only_as_a_whole():
    """Until a student's own work is graded, the student has no mark: neither another's, nor 0."""
    enter("record-3-cases/merged")
    class_list("Assignment_1_20260011_AnnLee,Ann;Assignment_1_20260022_BobRay,Bob")
    regrade("")
    assert (marks()["Ann"], marks()["Bob"]) == (None, None)
    assert regrade("in/*AnnLee", refusal).endswith("so give in/Assignment_1_20260022_BobRay too")
    regrade("in/Assignment*")
    assert (marks()["Ann"], marks()["Bob"]) == (4, 2)


def test_hand_mark_of_a_merged_row_passes_to_nobody():
    enter("record-3-cases/merged")
    score("kvs_assignment", 3)
    for _ in range(2):
        (entry,) = regrade("in/*", platform="none").attention
        assert marks() == EARNED and entry.startswith("the hand mark 3 of the former row kvs_assignment_2 ")
