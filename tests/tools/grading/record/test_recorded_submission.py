"""What the record keeps of one submission: the digest of its files, and its result."""

import os
from dataclasses import replace
from pathlib import Path

import pytest
from support.cases import case
from support.course import (
    TEST,
    course,  # noqa: F401 (a fixture)
    grade,
    score,
)
from support.grades import hand_in
from support.record_runs import SCRIPT

from control.own_outputs import write_own
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.marking import Mark
from tools.grading.record.recorded_submission import digest_of, result_to_record
from tools.grading.results.scoring import CaseResult, SubmissionResult


def test_digest_follows_only_a_sole_link_to_a_folder() -> None:
    hand_in(Path(), {"nested/code/master": "ann right"})
    links = {"sole/code": "in/ann", "two/code": "in/ann", "two/more": "in/ann", "file/code": "in/ann/master"}
    for link, target in links.items():
        Path(link).parent.mkdir(exist_ok=True)
        Path(link).symlink_to(Path(target).absolute())
    os.mkfifo("two/pipe")
    digests = {name: digest_of(Path(name), []) for name in ("in/ann", "in/ann/master", "sole", "two", "file", "nested")}
    assert digests.pop("sole") == digests["in/ann"] and len({*digests.values(), digest_of(None, [])}) == 6


def test_only_our_own_outputs_are_left_out_of_a_digest() -> None:
    before, file = digest_of(Path("in/ann"), []), Path("in/ann/marks.json").resolve()
    write_own(file, b"{}")
    assert digest_of(Path("in/ann"), [file]) == before != digest_of(Path("in/ann"), [])


def test_marks_keep_their_line_numbers_when_a_comment_is_added() -> None:
    old, new = case(b"# one\n" + SCRIPT), case(b"# one\n# two\n" + SCRIPT)
    grade(test=old)
    (result,) = grade("in/ann", test=new).sheet.results()[1].cases
    assert (result.case.numbers, result.case.questions) == (old.numbers, old.questions)


def test_what_is_recorded_of_a_failure_or_a_doubt() -> None:
    submission = Submission("ann", doubts=("it has two programs",))
    failed = result_to_record(submission, SubmissionResult("ann", (), "no space"))
    assert (failed.fault, failed.has_mark) == (Fault.SETUP, False)
    for has_answers, advice in ((True, submission.doubts), (False, ())):
        tests = (CaseResult(TEST, 1, (Mark(False, 1, 4),), 0, has_answers),)
        result = result_to_record(submission, SubmissionResult("ann", tests))
        assert (result.has_mark, result.advice) == (False, advice)
    assert result_to_record(Submission("ann"), SubmissionResult("ann", (replace(tests[0], has_answers=True),))).has_mark


@pytest.mark.parametrize(
    ("name", "is_change"),
    [
        ("notes", True),
        ("__pycache__/x", False),
        ("._master", False),
        ("page.html", True),
        ("folder/", False),
        ("link", True),
    ],
)
def test_what_changes_a_submission(name: str, is_change: bool) -> None:
    outputs = "csv json=in/ann/marks.json feedback=in/ann"
    os.symlink("master", "in/ann/link")
    grade("in/ann", outputs)
    score("ann", 0.5)
    if name == "link":
        os.remove("in/ann/link")
        os.symlink("other", "in/ann/link")
    else:
        hand_in(Path("in/ann", name), {}) if name.endswith("/") else hand_in(Path("in/ann"), {name: ""})
    for given in ("in/bob", "in/ann"):
        assert ("its files have changed" in grade(given, outputs).attention[0]) == is_change
