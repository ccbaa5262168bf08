"""Matching output lines to commands, and the marks that result."""

from collections.abc import Iterator
from functools import cache
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.cases import CORRECT, SCRIPT, case, marked, small_script, wrong_lines

from checking.outcomes.analysis import outcomes
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, is_correct, mark
from tools.grading.judging.matching import match
from tools.grading.judging.output import ParsedOutput, with_keys
from tools.grading.running.program import RunResult

QUIET = b"joinServer 0\njoinClient 5 0\nput 5 a x"
"""A script without output."""

TRACEBACK = b"""\
Traceback (most recent call last):
  File "master.py", line 1, in <module>
KeyError: 'a'
"""


def crashed(output: bytes, script: bytes, status: int = 1, stderr: bytes = TRACEBACK, **settings: object) -> Mark:
    return mark(case(script, **settings), RunResult(output, stderr, "ended", status))


# -- matching ------------- --------------------------------------------------------------------------------


def test_correct_output() -> None:
    assert marked(CORRECT) == Mark(True, 6, 6)
    assert marked(CORRECT.replace(b"\n", b"\r\n")) == Mark(True, 6, 6)
    assert marked(CORRECT.rstrip()) == Mark(True, 6, 6)


@pytest.mark.parametrize("missing", range(6))
def test_missing_line_costs_one_answer(missing: int) -> None:
    lines = CORRECT.splitlines(keepends=True)
    result = marked(b"".join(lines[:missing] + lines[missing + 1 :]))
    assert (result.correct, result.gained, result.total) == (False, 5, 6)
    assert wrong_lines(result) == [[7], [9], [10], [10], [11], [12]][missing]


@pytest.mark.parametrize("index", range(6))
def test_wrong_line_costs_one_answer(index: int) -> None:
    lines = CORRECT.splitlines()
    lines[index] = lines[index].partition(b":")[0] + b":other"
    result = marked(b"\n".join(lines))
    assert (result.correct, result.gained, result.total) == (False, 5, 6)
    assert wrong_lines(result) == [[7], [9], [10], [10], [11], [12]][index]


@pytest.mark.parametrize("index", range(7))
def test_extra_line_costs_one_answer(index: int) -> None:
    """Otherwise, printing every possible answer would earn all points."""
    lines = CORRECT.splitlines()
    result = marked(b"\n".join([*lines[:index], b"b:another", *lines[index:]]))
    assert not result.correct
    assert result.gained == 5


def test_printing_every_answer_scores_zero() -> None:
    result = marked(b"".join(b"a:red\na:ERR_DEP\nb:big\nc:ERR_KEY\nc:ERR_DEP\n" for _ in range(8)))
    assert (result.correct, result.gained) == (False, 0)


def test_log_lines_fail_but_cost_no_points() -> None:
    result = marked(b"Server 0 started\n" + CORRECT)
    assert (result.correct, result.gained, result.differences) == (False, 6, ())
    assert result.notes[0] == "It printed a line that is not an answer: output line 1 ('Server 0 started')."


def test_empty_output_scores_zero() -> None:
    """Not even an empty store gets credit."""
    result = marked(b"", script=b"joinServer 3\nprintStore 3\n" + SCRIPT)
    assert (result.correct, result.gained, result.total) == (False, 0, 7)
    assert wrong_lines(result) == [2, 9, 11, 12, 13, 14]
    assert {difference.got for difference in result.differences} == {""}


def test_difference_fields() -> None:
    (difference,) = marked(CORRECT.replace(b"c:ERR_KEY", b"c:other")).differences
    assert difference._replace(why=()) == (11, "get 6 c", ("c:ERR_KEY",), "c:other", (), (), 0, 0, 0, (), 0)


def test_lagging_answers_are_not_realigned() -> None:
    """If no line is missing, none is shifted."""
    script = b"joinServer 0\njoinClient 5 0\n" + b"\n".join(b"put 5 k v%d\nget 5 k" % number for number in range(9))
    lines = [b"k:ERR_KEY", *(b"k:v%d" % number for number in range(9))]
    assert marked(b"\n".join(lines[1:]), script=script) == Mark(True, 9, 9)
    assert marked(b"\n".join(lines[:-1]), script=script).gained == 0
    assert marked(b"\n".join(lines[1:-1]), script=script).gained == 8


def test_keys_with_colons() -> None:
    script = b"joinServer 0\njoinClient 5 0\nput 5 a x\nput 5 a:b y\nget 5 a\nget 5 a:b\nprintStore 0"
    assert marked(b"a:x\na:b:y\na:x\na:b:y\n", script=script).correct
    result = marked(b"a:b:y\na:x\na:b:y\n", script=script)
    assert (result.gained, wrong_lines(result)) == (3, [5])


def test_store_order() -> None:
    other = b"a:red\nb:big\nb:big\na:red\nc:ERR_KEY\na:red\n"
    assert marked(other).gained == 5
    assert not marked(other).correct
    assert marked(other, order="free") == Mark(True, 6, 6)


def test_empty_store_is_an_answer() -> None:
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 a x\nget 5 a"
    assert marked(b"a:x\n", script=script) == Mark(True, 2, 2)
    assert marked(b"a:y\na:x\n", script=script).gained == 1


def test_pattern() -> None:
    pattern = r"^\[.*\] (?P<key>\S+) = (?P<value>.*)$"
    output = b"Welcome!\n[client 5] a = red\n[6] b = big\n..\n[1] a = red\n[1] b = big\n[6] c = ERR_KEY\n[5] a = red\n"

    assert marked(output, pattern=pattern) == Mark(True, 6, 6)
    assert marked(output).gained == 0


KEYLESS = "^(?P<value>.*)$"


@pytest.mark.parametrize(
    ("output", "gained", "wrong"),
    [
        ("red big red big ERR_KEY red", 6, []),
        ("red big a:red b:big ERR_KEY red", 6, []),
        ("red big big red ERR_KEY red", 5, [10]),
        ("red big big ERR_KEY red", 5, [10]),
        ("red big red big none red", 5, [11]),
        ("hello red big red big ERR_KEY", 5, [12]),
        ("ERR_KEY big red big ERR_KEY red", 5, [7]),
        ("red big red big red ERR_KEY red", 5, [10]),
    ],
)
def test_answers_without_keys(output: str, gained: int, wrong: list[int]) -> None:
    result = marked("\n".join(output.split()).encode(), pattern=KEYLESS)
    assert (result.gained, wrong_lines(result), result.correct) == (gained, wrong, gained == 6)


@pytest.mark.long
def test_every_correct_output_works_without_keys() -> None:
    for seed in range(100):
        script = small_script(Random(seed), 3, (b"a", b"b"))
        test = case(script, pattern=KEYLESS)
        for stdout in outcomes(script, limit=10).stdouts:
            bare = b"\n".join(line.partition(b":")[2] for line in stdout.splitlines())
            assert mark(test, RunResult(bare, b"", "ended")).correct, (script, bare)


@pytest.mark.parametrize("settings", [{}, {"order": "free"}], ids=["sorted", "free"])
def test_quick_check_agrees_with_the_mark(settings: dict) -> None:
    """Gossip decides how long these stores are, so even a correct output may have to be aligned."""
    verdicts = set()
    for seed in range(12):
        rng = Random(seed)
        script = small_script(rng, 2, (b"a", b"b")) + b"\nprintStore 1\nprintStore 0\nprintStore 1"
        test = case(script, **settings)
        for stdout in outcomes(script, limit=5).stdouts:
            lines = stdout.splitlines()
            at = rng.randrange(len(lines) + 1)
            head, tail = lines[:at], lines[at:]
            for changed in (lines, head + tail[1:], head + tail[:1] + tail, head + tail[::-1], [*head, b"hi", *tail]):
                output = b"\n".join(changed)
                verdicts.add(verdict := is_correct(test, ParsedOutput(test, output)))
                assert verdict == mark(test, RunResult(output, b"", "ended")).correct, (script, output)
    assert verdicts == {True, False}


def test_answers_before_a_timeout_count() -> None:
    result = marked(CORRECT, ending="time")
    assert (result.correct, result.gained) == (False, 6)
    assert result.notes == ("It exceeded the time limit of 10 s and was killed.",)


# -- programs that crash ------------------------------------------------------------------------------------


@pytest.mark.parametrize("check", ["outputs", "guarantees"])
@pytest.mark.parametrize("stderr", [b"", TRACEBACK, b"panic: EOF\n", b"panic: server 1 is slow, retrying\n"])
def test_stderr_never_decides(check: str, stderr: bytes) -> None:
    def passes(output: bytes, script: bytes, status: int) -> bool:
        return crashed(output, script, status, stderr, check=check).correct

    assert [passes(CORRECT, SCRIPT, status) for status in (0, 1, -11)] == [True, True, False]
    assert [passes(b"", QUIET, status) for status in (0, 1, -11)] == [True, False, False]
    assert passes(CORRECT.rstrip(), SCRIPT, 1)


@pytest.mark.parametrize("check", ["outputs", "guarantees"])
@pytest.mark.parametrize(
    ("end", "is_crash"),
    [(b"", True), (b"a:red\n", True), (b"a:red\nbye\n", True), (b"a:red\nb:red\n", False), (b"a = red\n", False)],
)
def test_error_status_is_a_crash_if_answers_are_missing(check: str, end: bytes, is_crash: bool) -> None:
    notes = " ".join(crashed(CORRECT + end, SCRIPT + b"\nprintStore 0", 3, check=check).notes)
    assert f"It exited with status 3{' before it had printed every answer' * is_crash}." in notes
    assert notes.endswith("End of stderr: KeyError: 'a'; File \"master.py\", line 1")


def test_answers_before_a_crash_count() -> None:
    result = crashed(CORRECT, SCRIPT, -11)
    assert (result.correct, result.gained, result.total) == (False, 6, 6)
    assert crashed(b"a:red\nb:big\n", SCRIPT).gained == 2


def test_empty_store_after_a_crash() -> None:
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 a x\nget 5 a\njoinServer 1\nprintStore 2"
    script = script.replace(b"joinServer 1", b"breakConnection 5 0\njoinServer 2")
    assert marked(b"a:x\n", script=script) == Mark(True, 3, 3)
    assert (marked(b"a:x\n", "time", script).gained, crashed(b"a:x\n", script, -9).gained) == (2, 2)
    assert crashed(b"a:x\n", script).gained == 3
    longer = script.replace(b"get 5 a", b"get 5 a\nget 5 a")
    assert [crashed(b"a:x\n", longer, status, b"").gained for status in (0, 1, -9)] == [3, 3, 2]
    result = crashed(b"", script)
    assert (result.gained, wrong_lines(result)) == (0, [3, 5, 8])


# -- the best alignment -------------------------------------------------------------------------------------


def test_best_alignment_counts() -> None:
    """Matching one correct line isn't worth making three others extra."""
    gets = b"\n".join(b"put 5 a v%d\nget 5 a" % number for number in range(4))
    script = b"joinServer 0\njoinClient 5 0\n" + gets + b"\nget 5 b\nget 5 c"
    result = marked(b"a:no\na:no\na:no\na:v0\nb:ERR_KEY\nc:ERR_KEY\n", script=script)
    assert (result.gained, result.total, wrong_lines(result)) == (2, 6, [4, 6, 8, 10])


def test_ties_prefer_a_get_to_a_store() -> None:
    """This program has its own format for stores."""
    script = b"joinServer 0\njoinClient 5 0\nput 5 a 1\nput 5 b 2\nprintStore 0\nget 5 a"
    assert wrong_lines(marked(b"{a: 1, b: 2}\na:1\n", script=script)) == [5]


def best_mark(test: Case, lines: list[bytes]) -> int:
    """Find the best mark by brute force, unless the output has exactly the expected keys."""
    expected = [[*answer.values()] for answer in test.allowed.nearest([{} for _ in test.questions])]
    keys = [[line.partition(b":")[0] for line in answer] for answer in (lines, *expected)]

    def score(got: list[bytes], correct: list[bytes]) -> int:
        """Count the correct lines, minus one for a wrong order and one per extra line."""
        result = [line for line in dict.fromkeys(got) if line in correct]
        if not got:
            return int(not correct)
        return len(result) - (result != sorted(result)) - max(0, len(got) - max(1, len(correct)))

    @cache
    def best(number: int, start: int) -> int:
        """Return the best mark from this question and line on."""
        if number == len(expected):
            return start - len(lines)
        result = [best(number, start + 1) - 1] if start < len(lines) else []
        key = test.questions[number].key
        for end in range(start, len(lines) + 1):
            if key is None or keys[0][start:end] in ([], [key]):
                result.append(score(lines[start:end], expected[number]) + best(number + 1, end))
        return max(result)

    if keys[0] == [key for answer in keys[1:] for key in answer]:
        rest = iter(lines)
        return sum(score([next(rest) for _ in correct], correct) for correct in expected)
    return best(0, 0)


@pytest.mark.long
@given(st.lists(st.sampled_from((b"a:red", b"a:blue", b"b:big", b"b:bad", b"c:ERR_KEY")), min_size=1, max_size=9))
def test_alignment_matches_brute_force(lines: list[bytes]) -> None:
    script = SCRIPT.replace(b"put 5 a red", b"printStore 0\nput 5 a red").replace(b"get 6 c", b"printStore 0\nget 6 c")
    assert marked(b"\n".join(lines), script=script).gained == max(0, best_mark(case(script), lines))


@pytest.mark.long
@given(st.lists(st.sampled_from((b"a:red", b"a:blue", b"b:big", b"c:ERR_KEY", b"hello", b"")), max_size=12))
def test_each_line_is_used_once_in_order(lines: list[bytes]) -> None:
    test = case()
    printed, noise = with_keys(lines, test.keys)
    matched = match(test.questions, printed, test.allowed)
    taken = [line for answer in matched.answers for line in answer or ()]
    assert sorted(taken + matched.extra + noise) == sorted(lines)
    rest: Iterator[bytes] = iter(lines)
    assert all(line in rest for line in taken)  # a subsequence
    for question, answer in zip(test.questions, matched.answers, strict=True):
        if question.key is not None and answer is not None:
            assert len(answer) == 1 and answer[0].startswith(question.key + b":")


@pytest.mark.long
def test_missing_line_in_a_long_output() -> None:
    """A missing line shifts nothing, even if the search can't be exhaustive."""
    script = b"\n".join([b"joinServer 0", b"joinClient 5 0", *(b"put 5 k v%d\nget 5 k" % n for n in range(1500))])
    lines = [b"k:v%d" % n for n in range(1500)]
    lines[0] = b"k:no"
    lines[-1] = b"k:nor"
    del lines[700]
    result = marked(b"\n".join(lines), script=script)
    assert (result.gained, len(result.differences)) == (1497, 3)


def test_long_correct_output() -> None:
    """Even after many empty stores."""
    script = [b"joinServer 0", b"joinClient 5 0", *[b"printStore 0"] * 25]
    script += [b"put 5 k v%d\nget 5 k" % number for number in range(700)]
    output = b"".join(b"k:v%d\n" % number for number in range(700)) + b"k:v699\n"
    assert marked(output, script=b"\n".join([*script, b"printStore 0"])) == Mark(True, 726, 726)


def test_tie_goes_to_the_better_mark() -> None:
    """One line is lost either way, but an empty store counts as a line of its own."""
    script = b"joinServer 0, joinServer 1, joinServer 2, joinClient 5 2, joinClient 6 1, printStore 0, put 5 a x, "
    script += b"put 6 b y, printStore 0, printStore 0, printStore 1, printStore 2"
    result = marked(b"a:x\nb:y\nb:y\n", script=script.replace(b", ", b"\n"), order="free")
    assert (result.gained, result.total) == (6, 7)
