"""Takes a class through the steps of tools/grading/grade.py without starting a process.

A submission's file `master` says whose it is, how good it is (see `judge`), and anything else that sets it apart.
"""

import csv
import os
import re
import tempfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest

from tools.grading.intake.accounts import PlatformOption, find_sources
from tools.grading.intake.roster import read_roster
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.judging.verdict import describe_symptoms
from tools.grading.record.attention import AttentionList
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.marksheet import Marksheet
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import locked
from tools.grading.record.recorded_submission import RecordedResult, result_to_record
from tools.grading.results.gradebook import Gradebook, check_is_not_upload
from tools.grading.results.scoring import CaseResult, SubmissionResult, result_of
from tools.grading.running.program import RunResult

SCRIPT = b"joinServer 0\njoinClient 999 0\nput 999 a b" + b"\nget 999 a" * 4
SCORES = {"right": 1.0, "fair": 0.75, "poor": 0.25, "empty": 0.0, "broken": None}
_FAULTS = {"empty": Fault.EMPTY, "broken": Fault.SUBMISSION, "unclear": Fault.REVIEW, "unlucky": Fault.SETUP}


class Outcome(NamedTuple):
    """What a run has told the teacher."""

    attention: list[str]
    errors: list[str]
    graded: set[str]
    """The owners of the work that was graded."""
    printed: list[SubmissionResult]
    """The rows as they complete, if the results arrive in reverse."""
    sheet: Marksheet
    warnings: list[str]


def judge(submission: Submission, test: Case) -> RecordedResult:
    """Mark a submission on a test like `SCRIPT`. Extra answers cost points, and need no diagram."""
    file = next(submission.origin.glob("*master")) if submission.origin.is_dir() else submission.origin
    owner, quality, *_ = file.read_text().split()
    submission, tests = replace(submission, built=owner), []
    if quality in _FAULTS:
        submission = replace(submission, problem=quality, fault=_FAULTS[quality])
    elif quality == "silent":
        error = f'Traceback (most recent call last):\n  File "{owner}.py", line 1, in <module>\nImportError: grpc\n'
        run = RunResult(b"", error.encode(), "ended", 1)
        tests = [CaseResult(test, 1, (mark(test, run),), 0, False, symptoms=tuple(describe_symptoms(test, run)))]
    else:
        run = RunResult(b"a:b\n" * int(8 - 4 * SCORES[quality]), b"", "ended")
        tests = [CaseResult(test, 1, (mark(test, run),), 0)]
    return result_to_record(submission, result_of(submission, tests, [test]))


def run(
    top: Path,
    paths: list[Path],
    test: Case,
    roster: str,
    named: Mapping[str, str],
    finished: int = 99,
    forget: Sequence[str] = (),
    meanwhile: Callable[[], object] = lambda: None,
    on_wait: Callable[[], object] = lambda: pytest.fail("the lock was not released"),
    without_errors: bool = False,
    is_class: bool = True,
    column: str | None = None,
    judge: Callable[[Submission, Case], RecordedResult] = judge,
    platform: PlatformOption = None,
) -> Outcome:
    """Grade up to *finished* submissions, and call *meanwhile* before the *named* outputs are written."""
    top = Path(os.path.relpath(top))
    students = read_roster(top / roster) if roster else None
    if students:
        check_is_not_upload(students)
    files = {form: path if path == "-" else str(top / path) for form, path in named.items() if form != "feedback"}
    pages = top / named["feedback"] if "feedback" in named else None
    paths = [Path(os.path.relpath(path)) for path in paths]
    outputs = GradeOutputs(files, pages, stamp_of(top / "tests", [], [test]), is_class, [])
    with locked(outputs.csv, on_wait) if outputs.csv else nullcontext(), tempfile.TemporaryDirectory() as scratch:
        grading = GradingRun(outputs, [test], students, paths, forget)
        found, joined = find_sources(paths, Path(scratch), grading.sources(), students, platform)
        grading.warnings += joined
        sheet, due = grading.plan(found)
        grading.check(sheet)
        results = {position: judge(submission, test) for position, submission in enumerate(due[:finished])}
        printed = [*sheet.fill(reversed(results.items()))]
        meanwhile()
        gradebook = Gradebook(students, test.settings.points, column) if "gradebook" in named else None
        sheet, errors = grading.finish(results, gradebook, lambda _: None)
    errors += outputs.write_streams(sheet)
    attention = [*AttentionList(sheet, grading.current_digest, without_errors).entries()]
    return Outcome(attention, errors, {result.built for result in results.values()}, printed, sheet, grading.warnings)


def contents(top: Path) -> dict[str, bytes]:
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


def rows_of(path: Path) -> list[list[str]]:
    text = path.read_text("utf-8-sig")
    return [
        *csv.reader(text.splitlines(), delimiter=text[text.index("submission") + 10] if "submission" in text else ",")
    ]


def by_title(attention: Iterable[str]) -> dict[str, str]:
    """Return the entry of each row, in the order of the teacher's list."""
    entries = {}
    for line in attention:
        title, _, entry = line.strip().partition(": ")
        entry, _, titles = entry.partition(". They are ") if re.fullmatch(r"\d+ students", title) else (entry, "", "")
        entries |= dict.fromkeys(titles.split("; ") if titles else [title], entry)
    return entries
