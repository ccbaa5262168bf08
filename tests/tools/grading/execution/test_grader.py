"""What the grader sends to programs, what it notices in their output, and when it reports their results."""

import sys
from pathlib import Path

import pytest
from support.cases import case

from tools.grading.execution.grader import Grader, has_answers
from tools.grading.execution.inputs import input_of
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.running.program import Limits
from tools.grading.running.workers import Workers

START = b"joinServer 0\njoinClient 5 0\nput 5 a b\nput 5 c d\nget 5 a\n"

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")


def test_input_is_held_back_only_with_per_line() -> None:
    assert [input_of(case(per_line=seconds)).pause for seconds in (0, 0.5)] == [None, 0.5]


@pytest.mark.parametrize(
    ("rest", "pattern", "output", "expected"),
    [
        (b"", "", b"c:wrong", True),
        (b"printStore 0", "", b"a:wrong", True),
        (b"printStore 0", "", b"c:d", False),
        (b"printStore 0", "^(?P<value>.*)$", b"d", True),
        (b"", "", b"a is b", True),
        (b"", "", b"plan b", False),
    ],
)
def test_has_answers(rest: bytes, pattern: str, output: bytes, expected: bool) -> None:
    assert has_answers(case(START + rest, pattern=pattern), output) == expected


@needs_linux
@pytest.mark.long
@pytest.mark.parametrize("output", ["a:wrong", "a -> ERR_KEY"])
def test_each_submission_has_one_final_result(output: str) -> None:
    explained: list[Case] = []
    submissions = [Submission(fault.name, problem="no", fault=fault) for fault in (Fault.EMPTY, Fault.REVIEW)]
    submissions.append(Submission("bob", command=("echo", output)))
    with Workers(1) as workers:
        cases = [case(START, runs=2)]
        grader = Grader(submissions, cases, workers, Limits(), lambda test: explained.append(test) or test)
        empty, doubtful, bob = (result for _, result, is_final in grader.grade() if is_final)
    assert [(one.is_empty, one.advice) for one in (empty, doubtful)] == [(True, ()), (False, ("no",))]
    assert (len(bob.cases[0].marks), bob.cases[0].has_answers, len(explained)) == (2, True, 1)


@needs_linux
@pytest.mark.long
def test_without_namespaces_reruns_wait_for_all_marks(tmp_path: Path) -> None:
    """Each run notes its student in a log."""
    log = tmp_path / "log"
    submissions = [Submission(name, command=("sh", "-c", f"printf {name} >> {log}")) for name in "AB"]
    with Workers(1, isolate=False) as workers:
        graded = [*Grader(submissions, [case(START)] * 9, workers, Limits()).grade()]
    assert log.read_text().startswith("A" * 9 + "B" * 9 + "A")
    assert [(one.position, one.is_final) for one in graded] == [(0, False), (1, False), (0, True), (1, True)]
