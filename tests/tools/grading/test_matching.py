"""The pure parts of grading: whose answer a line is, and what it is worth."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import cache
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.cases import RIGHT, SCRIPT, case, marked, small_script, wrong_lines

from checking.outcomes.analysis import outcomes
from tools.grading.case import Case
from tools.grading.marking import Mark, mark
from tools.grading.matching import match, read_lines, with_keys
from tools.grading.sandbox import RunResult
from tools.grading.settings import SettingError, Settings

STARTS = b"joinServer 0\njoinClient 5 0\nput 5 a x"
"""A script that asks nothing."""

TRACEBACK = b"""\
Traceback (most recent call last):
  File "master.py", line 1, in <module>
KeyError: 'a'
"""


def crashed(output: bytes, script: bytes, status: int = 1, stderr: bytes = TRACEBACK, **settings: object) -> Mark:
    return mark(case(script, **settings), RunResult(output, stderr, "ended", status))


# -- whose answer a line is --------------------------------------------------------------------------------


def test_what_is_right_gets_everything() -> None:
    assert marked(RIGHT) == Mark(True, 6, 6)
    assert marked(RIGHT.replace(b"\n", b"\r\n")) == Mark(True, 6, 6)
    assert marked(RIGHT.rstrip()) == Mark(True, 6, 6)


@pytest.mark.parametrize("missing", range(6))
def test_a_missing_line_costs_one_answer_and_shifts_nothing(missing: int) -> None:
    lines = RIGHT.splitlines(keepends=True)
    found = marked(b"".join(lines[:missing] + lines[missing + 1 :]))
    assert (found.right, found.gained, found.total) == (False, 5, 6)
    assert wrong_lines(found) == [[7], [9], [10], [10], [11], [12]][missing]


@pytest.mark.parametrize("place", range(6))
def test_a_wrong_line_costs_one_answer(place: int) -> None:
    lines = RIGHT.splitlines()
    lines[place] = lines[place].partition(b":")[0] + b":other"
    found = marked(b"\n".join(lines))
    assert (found.right, found.gained, found.total) == (False, 5, 6)
    assert wrong_lines(found) == [[7], [9], [10], [10], [11], [12]][place]


@pytest.mark.parametrize("place", range(7))
def test_a_line_that_nobody_asked_for_takes_one_answer_back(place: int) -> None:
    """Or else who prints every possible answer would have all points."""
    lines = RIGHT.splitlines()
    found = marked(b"\n".join([*lines[:place], b"b:another", *lines[place:]]))
    assert not found.right
    assert found.gained == 5


def test_every_answer_that_there_could_be_is_worth_nothing() -> None:
    found = marked(b"".join(b"a:red\na:ERR_DEP\nb:big\nc:ERR_KEY\nc:ERR_DEP\n" for _ in range(8)))
    assert (found.right, found.gained) == (False, 0)


def test_chatter_costs_no_answer_but_is_not_right() -> None:
    found = marked(b"Server 0 started\n" + RIGHT)
    assert (found.right, found.gained, found.differences) == (False, 6, ())
    assert found.notes == ("It printed a line that answers nothing: 'Server 0 started'.",)


def test_nothing_is_worth_nothing() -> None:
    """Not even where an empty store is right."""
    found = marked(b"", script=b"joinServer 3\nprintStore 3\n" + SCRIPT)
    assert (found.right, found.gained, found.total) == (False, 0, 7)
    assert wrong_lines(found) == [2, 9, 11, 12, 13, 14]
    assert {difference.came for difference in found.differences} == {"(nothing)"}


def test_a_difference_says_what_was_expected_and_what_came() -> None:
    (difference,) = marked(RIGHT.replace(b"c:ERR_KEY", b"c:other")).differences
    assert difference == (11, "get 6 c", ("c:ERR_KEY",), "c:other", ())


def test_the_value_before_is_no_right_answer() -> None:
    """If no line is missing, none is shifted."""
    script = b"joinServer 0\njoinClient 5 0\n" + b"\n".join(b"put 5 k v%d\nget 5 k" % number for number in range(9))
    lines = [b"k:ERR_KEY", *(b"k:v%d" % number for number in range(9))]
    assert marked(b"\n".join(lines[1:]), script=script) == Mark(True, 9, 9)
    assert marked(b"\n".join(lines[:-1]), script=script).gained == 0
    assert marked(b"\n".join(lines[1:-1]), script=script).gained == 8


def test_keys_may_have_colons_in_them() -> None:
    script = b"joinServer 0\njoinClient 5 0\nput 5 a x\nput 5 a:b y\nget 5 a\nget 5 a:b\nprintStore 0"
    assert marked(b"a:x\na:b:y\na:x\na:b:y\n", script=script).right
    found = marked(b"a:b:y\na:x\na:b:y\n", script=script)
    assert (found.gained, wrong_lines(found)) == (3, [5])


def test_the_order_of_a_store_counts_unless_it_is_free() -> None:
    other = b"a:red\nb:big\nb:big\na:red\nc:ERR_KEY\na:red\n"
    assert marked(other).gained == 5
    assert not marked(other).right
    assert marked(other, order="free") == Mark(True, 6, 6)


def test_an_empty_store_is_an_answer() -> None:
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 a x\nget 5 a"
    assert marked(b"a:x\n", script=script) == Mark(True, 2, 2)
    assert marked(b"a:y\na:x\n", script=script).gained == 1


def test_lines_are_read_by_a_pattern() -> None:
    pattern = r"^\[.*\] (?P<key>\S+) = (?P<value>.*)$"
    output = b"Welcome!\n[client 5] a = red\n[6] b = big\n..\n[1] a = red\n[1] b = big\n[6] c = ERR_KEY\n[5] a = red\n"
    assert read_lines(output, pattern)[:2] == [b"a:red", b"b:big"]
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
def test_answers_may_lack_their_keys(output: str, gained: int, wrong: list[int]) -> None:
    found = marked("\n".join(output.split()).encode(), pattern=KEYLESS)
    assert (found.gained, wrong_lines(found), found.right) == (gained, wrong, gained == 6)


def test_what_is_right_with_keys_is_right_without() -> None:
    """However gossip runs, and whatever a store has by then."""
    for seed in range(100):
        script = small_script(Random(seed), 3, (b"a", b"b"))
        one = case(script, pattern=KEYLESS)
        for stdout in outcomes(script, limit=10).stdouts:
            bare = b"\n".join(line.partition(b":")[2] for line in stdout.splitlines())
            assert mark(one, RunResult(bare, b"", "ended")).right, (script, bare)


def test_a_master_that_does_not_end_keeps_its_answers() -> None:
    found = marked(RIGHT, ending="time")
    assert (found.right, found.gained) == (False, 6)
    assert found.notes == ("It had not ended after 0 s, and was killed.",)


# -- programs that crash ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("status", "stderr"),
    [
        (1, TRACEBACK),
        (1, b'  File "master.py", line 1\n    if\n      ^\nSyntaxError: invalid syntax\n'),
        (1, b'Exception in thread "main" java.lang.NullPointerException\n\tat Master.main(Master.java:5)\n'),
        (2, b"panic: assignment to entry in nil map\n\ngoroutine 1 [running]:\n"),
        (-11, b""),
        (1, b"Error: Unable to access jarfile kvs.jar\n"),
    ],
    ids=["python", "syntax", "java", "go", "signal", "no-jar"],
)
def test_a_crash_is_worth_nothing_where_nothing_is_asked(status: int, stderr: bytes) -> None:
    found = crashed(b"", STARTS, status, stderr)
    assert (found.right, found.share) == (False, 0)


def test_an_exit_status_alone_is_no_crash() -> None:
    """Daadkvs itself ends with 1 after an error in a script."""
    assert crashed(RIGHT, SCRIPT, 1, b"error: line 3: some error\n").right
    assert crashed(b"", STARTS, 1, b"error: line 3: some error\n", errors=True).right
    assert crashed(b"", STARTS, 0, TRACEBACK).right  # of an exception that was caught


def test_a_program_that_gives_up_says_so_by_its_status() -> None:
    found = crashed(b"a:red\nb:big\n", SCRIPT, 3, b"a key needs a value\n")
    assert found.notes == ("It ended with exit status 3.", "Its last words on stderr: a key needs a value")
    assert "It ended with exit status 3." not in crashed(RIGHT.replace(b"red", b"blue"), SCRIPT, 3, b"").notes


def test_answers_before_a_crash_count() -> None:
    found = crashed(RIGHT, SCRIPT)
    assert (found.right, found.gained, found.total) == (False, 6, 6)
    assert found.notes == (
        "It crashed, with exit status 1.",
        "Its last words on stderr: KeyError: 'a'; File \"master.py\", line 1",
    )
    assert crashed(b"a:red\nb:big\n", SCRIPT).gained == 2


def test_silence_is_an_answer_only_of_who_got_so_far() -> None:
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 a x\nget 5 a\njoinServer 1\nprintStore 2"
    script = script.replace(b"joinServer 1", b"breakConnection 5 0\njoinServer 2")
    assert marked(b"a:x\n", script=script) == Mark(True, 3, 3)
    assert (marked(b"a:x\n", "time", script).gained, crashed(b"a:x\n", script).gained) == (2, 2)
    found = crashed(b"", script)
    assert (found.gained, wrong_lines(found)) == (0, [3, 5, 8])


# -- the best reading ---------------------------------------------------------------------------------------


def test_of_all_readings_the_one_with_the_best_mark_counts() -> None:
    """A right line isn't worth it if three others are extra for it."""
    gets = b"\n".join(b"put 5 a v%d\nget 5 a" % number for number in range(4))
    script = b"joinServer 0\njoinClient 5 0\n" + gets + b"\nget 5 b\nget 5 c"
    found = marked(b"a:no\na:no\na:no\na:v0\nb:ERR_KEY\nc:ERR_KEY\n", script=script)
    assert (found.gained, found.total, wrong_lines(found)) == (2, 6, [4, 6, 8, 10])


def test_a_line_answers_a_get_rather_than_a_part_of_a_store() -> None:
    """This program prints stores in a way of its own."""
    script = b"joinServer 0\njoinClient 5 0\nput 5 a 1\nput 5 b 2\nprintStore 0\nget 5 a"
    assert wrong_lines(marked(b"{a: 1, b: 2}\na:1\n", script=script)) == [5]


def best_mark(one: Case, lines: list[bytes]) -> int:
    """The best mark of all readings, each of which is tried, unless each line has a question of its own."""
    whole = [[*answer.values()] for answer in one.allowed.nearest([{} for _ in one.questions])]
    keys = [[line.partition(b":")[0] for line in answer] for answer in (lines, *whole)]

    def worth(came: list[bytes], right: list[bytes]) -> int:
        """Right lines, one less if they are not in order, and one less for each line that is too many."""
        found = [line for line in dict.fromkeys(came) if line in right]
        if not came:
            return int(not right)
        return len(found) - (found != sorted(found)) - max(0, len(came) - max(1, len(right)))

    @cache
    def best(number: int, start: int) -> int:
        """From this question and this line on."""
        if number == len(whole):
            return start - len(lines)
        found = [best(number, start + 1) - 1] if start < len(lines) else []
        key = one.questions[number].key
        for end in range(start, len(lines) + 1):
            if key is None or keys[0][start:end] in ([], [key]):
                found.append(worth(lines[start:end], whole[number]) + best(number + 1, end))
        return max(found)

    if keys[0] == [key for answer in keys[1:] for key in answer]:
        rest = iter(lines)
        return sum(worth([next(rest) for _ in right], right) for right in whole)
    return best(0, 0)


@given(st.lists(st.sampled_from((b"a:red", b"a:blue", b"b:big", b"b:bad", b"c:ERR_KEY")), min_size=1, max_size=9))
def test_no_reading_gives_a_better_mark(lines: list[bytes]) -> None:
    script = SCRIPT.replace(b"put 5 a red", b"printStore 0\nput 5 a red").replace(b"get 6 c", b"printStore 0\nget 6 c")
    assert marked(b"\n".join(lines), script=script).gained == max(0, best_mark(case(script), lines))


@given(st.lists(st.sampled_from((b"a:red", b"a:blue", b"b:big", b"c:ERR_KEY", b"hello", b"")), max_size=12))
def test_each_line_is_taken_once_and_in_order(lines: list[bytes]) -> None:
    one = case()
    said, chatter = with_keys(lines, one.keys)
    matched = match(one.questions, said, one.allowed)
    taken = [line for answer in matched.answers for line in answer or ()]
    assert sorted(taken + matched.extra + chatter) == sorted(lines)
    rest: Iterator[bytes] = iter(lines)
    assert all(line in rest for line in taken)  # a subsequence
    for question, answer in zip(one.questions, matched.answers, strict=True):
        if question.key is not None and answer is not None:
            assert len(answer) == 1 and answer[0].startswith(question.key + b":")


def test_a_long_output_is_compared_in_time_that_grows_no_faster() -> None:
    """Where there are too many pairs, a missing line still shifts nothing."""
    script = b"\n".join([b"joinServer 0", b"joinClient 5 0", *(b"put 5 k v%d\nget 5 k" % n for n in range(1500))])
    lines = [b"k:v%d" % n for n in range(1500)]
    lines[0] = b"k:no"
    lines[-1] = b"k:nor"
    del lines[700]
    found = marked(b"\n".join(lines), script=script)
    assert (found.gained, len(found.differences)) == (1497, 3)


def test_a_long_output_that_is_right_gets_everything() -> None:
    """Also where a line is far behind the silence before it."""
    script = [b"joinServer 0", b"joinClient 5 0", *[b"printStore 0"] * 25]
    script += [b"put 5 k v%d\nget 5 k" % number for number in range(700)]
    output = b"".join(b"k:v%d\n" % number for number in range(700)) + b"k:v699\n"
    assert marked(output, script=b"\n".join([*script, b"printStore 0"])) == Mark(True, 726, 726)


# -- values ------------------------------------------------------------------------------------------------


def test_a_case_comes_back_from_json() -> None:
    script = b"joinServer 0\njoinClient 5 0\nput 5 \xff\xfe caf\xe9\nget 5 \xff\xfe\nprintStore 0"
    one = case(script, tags=["a", "b"], points=2)
    assert Case.from_dict(json.loads(json.dumps(one.plain()))) == one


@pytest.mark.parametrize(
    ("given_settings", "why"),
    [
        ({"pionts": 1}, "there is no setting 'pionts'; there are comments, conflicts, "),
        ({"points": "two"}, "points is a number, not 'two'"),
        ({"points": -1}, "points is at least 0, not -1.0"),
        ({"points": True}, "points is a number, not True"),
        ({"runs": 1_000_000}, "runs is less than a million, not 1000000"),
        ({"runs": 0}, "runs is at least 1, not 0"),
        ({"runs": 1.5}, "runs is a whole number, not 1.5"),
        ({"timeout": 0}, "timeout is at least 0.001, not 0.0"),
        (
            {"visibility": "secret"},
            "visibility is one of 'visible', 'hidden', 'after_due_date', 'after_published', not",
        ),
        ({"tags": "one"}, "tags is a list of strings, not 'one'"),
        ({"conflicts": "first"}, "conflicts is one of 'last put', 'any, but everywhere the same', not 'first'"),
        ({"pattern": "("}, "the pattern '(' is no regular expression: "),
        ({"pattern": "(?P<key>.)"}, "the pattern '(?P<key>.)' lacks the group (?P<value>…)"),
    ],
)
def test_a_wrong_setting_is_refused(given_settings: dict[str, object], why: str) -> None:
    with pytest.raises(SettingError) as refused:
        Settings().changed(given_settings)
    assert str(refused.value).startswith(why)
