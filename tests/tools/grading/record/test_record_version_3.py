"""Reading the records of release 0.12.0 and earlier, which are in tests/promises/stored/."""

import shutil
from pathlib import Path

import pytest
from support.course import CSV, RECORD, class_list, grade, marks, score

from scripts.dev.driver import ROOT
from tools.grading.intake.submissions import Cause
from tools.grading.judging.marking import mark
from tools.grading.judging.suite import read_suite
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import read_record
from tools.grading.record.recorded_submission import result_to_record
from tools.grading.record.student_keys import KeyKind, StudentKey
from tools.grading.results.scoring import CaseResult, result_of
from tools.grading.running.program import RunResult

MERGED = {"Assignment": 2, "kvs_assignment": 2, "hw": None}
EARNED = {
    **{"Assignment_1_20260011_AnnLee": 4, "Assignment_1_20260022_BobRay": 2, "cy": 4, "di": 2},
    **{"hw_3_20260055_master": 4, "hw_3_20260066_master": 2},
}


@pytest.fixture
def enter(tmp_path, monkeypatch):
    return lambda name: monkeypatch.chdir(shutil.copytree(ROOT / "tests/promises/stored" / name, tmp_path / "course"))


def judge(submission, test):
    """Mark what the submission's only file would echo."""
    (file,) = submission.origin.rglob("master")
    run = RunResult(file.read_bytes().partition(b"\n")[2].replace(b"echo ", b""), b"", "ended")
    return result_to_record(submission, result_of(submission, [CaseResult(test, 1, (mark(test, run),), 0)], [test]))


def regrade(paths):
    return grade(paths, test=read_suite(Path("tests")).cases[0], judge=judge)


@pytest.mark.parametrize("version", [1, 2, 3, 4])
def test_causes_and_students_of_each_version(enter, version):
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


def test_other_causes_and_keys(enter):
    enter("record-3-cases/causes")
    record = read_record(RECORD, Path("tests"), [])
    causes = {work.source.path.name: work.result.cause for work in record.works}
    assert causes == {"ann": None} | {name: Cause[name.upper()] for name in ("ambiguous", "outdated", "unfinished")}
    assert StudentKey(KeyKind.NAME, "Twin", 5) in [row.subject.student for row in record.tables[0][2:]]
    (entry,) = [entry for entry in regrade("").attention if entry.startswith("outdated: ")]
    assert entry.count("grade it again") == 1


def test_merged_rows_open_and_are_corrected(enter):
    enter("record-3-cases/merged")
    regrade("")
    assert marks() == MERGED
    outcome = regrade("in/*")
    assert (marks(), outcome.attention) == (EARNED, [])
    assert [warning.split()[2] for warning in outcome.warnings] == [*MERGED]


@pytest.mark.parametrize("order", [1, -1])
def test_merged_rows_are_corrected_one_student_at_a_time(enter, order):
    """Until a student's own work is graded, the student has no mark: neither another's, nor 0."""
    enter("record-3-cases/merged")
    earned = {name: points for name, points in EARNED.items() if name.startswith(("Assignment", "hw"))}
    class_list(";".join(f"{name},{name}!" for name in earned))
    graded = {}
    for name in [*earned][::order]:
        regrade(f"in/{name}")
        graded[name] = earned[name]
        assert {one: marks()[f"{one}!"] for one in earned} == dict.fromkeys(earned) | graded
    assert marks().keys() == {*(f"{name}!" for name in earned), "kvs_assignment"}


def test_hand_mark_of_a_merged_row_passes_to_nobody(enter):
    enter("record-3-cases/merged")
    score("hw", 3)
    for _ in range(2):
        (entry,) = regrade("in/*").attention
        assert marks() == EARNED | {"hw_3": 3} and entry.startswith("hw_3: its hand mark is 3")
