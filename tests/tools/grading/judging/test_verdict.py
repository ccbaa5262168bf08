"""Checking a run that hung, crashed or printed in the wrong place."""

import signal
from itertools import islice

import pytest
from submissions.variants import Plain
from support.cases import CORRECT, SCRIPT, case, guarantee_case, run_variant

from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import mark
from tools.grading.judging.verdict import check_run
from tools.grading.random_scripts import random_scripts
from tools.grading.running.program import RunResult

CASE = case(check="guarantees")


@pytest.mark.long
@pytest.mark.parametrize(("ending", "status"), [("time", 0), ("memory", 0), ("ended", -signal.SIGSEGV)])
def test_output_that_is_cut_off_violates_nothing(ending: str, status: int) -> None:
    for script in islice(random_scripts(3), 4):
        test = guarantee_case(script, durable=True, client_cache=False)
        output = run_variant(Plain(), test).stdout
        for size in range(min(len(output), 50)):
            (violation,) = check_run(test, RunResult(output[:size], b"", ending, status)).violations
            assert violation.kind in (Kind.HANG, Kind.CRASH)


def test_store_that_is_cut_off_violates_nothing() -> None:
    test = case(b"joinServer 0\njoinClient 5 0\nput 5 x v1\nput 5 y v22\nprintStore 0", check="guarantees")
    for size in range(len(b"x:v1\ny:v22\n")):
        (hang,) = check_run(test, RunResult(b"x:v1\ny:v22"[:size], b"", "time")).violations
        assert hang.unanswered == 5


def test_hang_after_the_last_answer_leaves_no_store_unanswered() -> None:
    """Only the second store can have printed the line, if the third is complete."""
    script = b"joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\nput 5 x a"
    test = case(script + b"\nprintStore 1\nprintStore 2\nprintStore 1", check="guarantees")
    assert check_run(test, RunResult(b"x:a\n", b"", "time")).answers_correct


def test_wrong_answer_before_a_hang_is_reported() -> None:
    violations = check_run(CASE, RunResult(b"a:ERR_KEY\n", b"", "time")).violations
    assert [violation.kind for violation in violations] == [Kind.READ_YOUR_WRITES, Kind.HANG]
    result = mark(CASE, RunResult(b"a:ERR_KEY\n", b"", "time"))
    assert (*result.leading[0].why, *result.notes) == (violations[0].message, violations[0].hint, violations[1].message)


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
@pytest.mark.parametrize(("ending", "status"), [("ended", -signal.SIGSEGV), ("memory", 0), ("ended", 1)])
@pytest.mark.parametrize("output", [b"", b"x:ERR_KEY\n"])
def test_crash_is_not_placed_where_the_output_ends(check: str, ending: str, status: int, output: bytes) -> None:
    script = b"joinServer 0\njoinClient 5 0" + (b"\nget 5 x" + b"\nput 5 y v" * 30) * 2
    result = mark(case(script, check=check), RunResult(output, b"", ending, status, cut_off=ending != "ended"))
    assert not result.excerpt and ("may have got further" in " ".join(result.notes)) == (status < 1)


def test_crash_without_output_has_no_correct_answers() -> None:
    result = mark(case(b"joinServer 0\nprintStore 0", check="guarantees"), RunResult(b"", b"", "ended", 1))
    assert result.notes == ("It exited with status 1 without any output.",)


@pytest.mark.parametrize(("lines", "unanswered"), [(0, 7), (1, 9), (2, 10), (3, 10), (4, 11), (5, 12)])
def test_hang_names_the_first_unanswered_line(lines: int, unanswered: int) -> None:
    verdict = check_run(CASE, RunResult(b"".join(CORRECT.splitlines(True)[:lines]), b"", "time"))
    (hang,) = verdict.violations
    assert hang.unanswered == unanswered and f"at or before line {unanswered} (" in hang.message
    assert not verdict.answers_correct


def test_program_that_does_not_exit() -> None:
    verdict = check_run(CASE, RunResult(CORRECT, b"", "time", may_buffer=True))
    (hang,) = verdict.violations
    assert "It printed every answer, but did not exit" in hang.message
    assert verdict.answers_correct and not hang.unanswered


@pytest.mark.parametrize(
    ("script", "output", "may_buffer", "hint"),
    [
        (SCRIPT, b"", True, True),
        (SCRIPT, b"", False, False),
        (SCRIPT, b"a:red\n", True, False),
        (b"joinServer 0", b"", True, False),
    ],
)
def test_flushing_is_mentioned_if_it_could_be_the_cause(
    script: bytes, output: bytes, may_buffer: bool, hint: bool
) -> None:
    run = RunResult(output, b"", "time", may_buffer=may_buffer, cut_off=True)
    (hang,) = check_run(case(script, check="guarantees"), run).violations
    assert ("flush" in hang.message) == hint


@pytest.mark.parametrize("answer", ["a:red", "12:00:01 result: a = red"])
def test_answers_on_stderr(answer: str) -> None:
    (violation,) = check_run(CASE, RunResult(b"", f"put 5 a red\n{answer}\nbye".encode(), "ended")).violations
    assert violation.message.endswith(f"belong on stdout, but it printed '{answer}' on stderr. End of stderr: bye")


@pytest.mark.parametrize(
    ("stdout", "stderr", "ending", "status", "is_misplaced"),
    [
        (b"", b"a:red", "ended", 1, True),
        (b"a:red\n", b"a:red", "ended", 0, False),
        (b"", b"KeyError: red", "ended", 1, False),
        (b"", b"waiting for red", "time", 0, False),
    ],
)
def test_log_is_not_taken_for_answers(
    stdout: bytes, stderr: bytes, ending: str, status: int, is_misplaced: bool
) -> None:
    (violation,) = check_run(CASE, RunResult(stdout, stderr, ending, status)).violations
    assert ("belong on stdout" in violation.message) == is_misplaced


@pytest.mark.parametrize("stdout", [CORRECT.replace(b"a:red", b"a:ERR_KEY", 1), b"a:red\n"])
def test_stderr_is_quoted_once(stdout: bytes) -> None:
    result = mark(CASE, RunResult(stdout, b"bye", "ended"))
    assert " ".join([*result.notes, *(str(row.why) for row in result.differences)]).count("bye") == 1


def test_hang_after_wrong_answers() -> None:
    _, hang = check_run(CASE, RunResult(CORRECT.replace(b"a:red", b"a:ERR_KEY"), b"", "time")).violations
    assert "every answer" not in hang.message


@pytest.mark.parametrize(("lines", "known"), [(1, [7]), (3, [7, 9])])
def test_answers_that_may_be_cut_off_are_unknown(lines: int, known: list[int]) -> None:
    assert [*check_run(CASE, RunResult(b"".join(CORRECT.splitlines(True)[:lines]), b"", "time")).answers] == known


def test_log_line_leaves_the_answers_correct() -> None:
    verdict = check_run(CASE, RunResult(CORRECT + b"bye\n", b"", "ended"))
    assert verdict.answers_correct and [violation.output_line for violation in verdict.violations] == [7]
