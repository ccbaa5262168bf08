"""Continues the courses in tests/promises/stored/ without starting a process."""

import shutil
from pathlib import Path

import pytest

from scripts.dev.driver import ROOT
from support.course import grade
from tools.grading.judging.marking import mark
from tools.grading.judging.suite import read_suite
from tools.grading.record.recorded_submission import result_to_record
from tools.grading.results.scoring import CaseResult, result_of
from tools.grading.running.program import RunResult


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def enter(name):
    """Copy a course into the current folder."""
    shutil.copytree(ROOT / "tests/promises/stored" / name, ".", dirs_exist_ok=True)


def judge(submission, test):
    """Mark what the submission's only file would echo."""
    (file,) = submission.origin.rglob("*master")
    run = RunResult(file.read_bytes().partition(b"\n")[2].replace(b"echo ", b""), b"", "ended")
    return result_to_record(submission, result_of(submission, [CaseResult(test, 1, (mark(test, run),), 0)], [test]))


def regrade(paths, step=grade, **options):
    return step(paths, test=read_suite(Path("tests")).cases[0], judge=judge, **options)
