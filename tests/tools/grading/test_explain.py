"""What a student is told about a wrong answer explains this answer."""

from __future__ import annotations

from pathlib import Path

import pytest

from tools.grading.explain import explain
from tools.grading.marking import mark
from tools.grading.sandbox import RunResult
from tools.grading.suite import read_suite

SERVERS = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"

STORES = SERVERS + "put 5 b big\nput 5 a red\nstabilize\nbreakConnection 0 1\nput 5 a blue\nprintStore 1\nget 6 a\n"

PUT_APART = (
    "Client 5 had put a = red in line 6; it came to server 1 from server 0 with stabilize in line 7.",
    "Client 5 had put a = blue in line 9, but nothing had brought that to server 1, from which those who had it were "
    "cut off.",
)
"""Why the store of server 1 has another colour than that of server 0."""

CONFLICT = '#: conflicts = "any, but everywhere the same"\n' + SERVERS
CONFLICT += "breakConnection 0 1\nput 5 k a\nput 6 k c\ncreateConnection 0 1\nstabilize\nget 5 k\nget 6 k\nget 5 k\n"


def why(folder: Path, script: str, output: str, ending: str = "ended") -> list[tuple[str, ...]]:
    """The reasons for each difference."""
    (folder / "script.txt").write_text(script)
    (case,) = read_suite(folder).cases
    return [difference.why for difference in mark(explain(case), RunResult(output.encode(), b"", ending)).differences]


def test_a_value_is_explained_by_who_has_put_it(tmp_path: Path) -> None:
    """And not by what the session could have read."""
    (reasons,) = why(tmp_path, STORES, "a:red\nb:big\na:blue\n")
    assert reasons == ("Server 1 had red, put by client 5 in line 6.",)


def test_a_store_is_explained_as_far_as_it_differs(tmp_path: Path) -> None:
    assert why(tmp_path, STORES, "a:blue\nb:big\na:red\n") == [PUT_APART]
    assert why(tmp_path, STORES, "b:big\na:red\na:red\n") == [
        ("These lines are right, but a store has to be printed in the order of its keys.",)
    ]


def test_err_dep_is_explained_where_it_is_wrong(tmp_path: Path) -> None:
    (reasons,) = why(tmp_path, STORES, "a:red\nb:big\na:ERR_DEP\n")
    assert reasons[0] == "ERR_DEP is right only if the client has put or read a newer value than its servers have."


def test_where_any_value_may_stand_none_is_explained_by_the_last_put(tmp_path: Path) -> None:
    reasons = why(tmp_path, CONFLICT, "k:a\nk:c\nk:a\n")
    assert reasons == [("This could be right about k, but not together with other answers about it.",)]


def test_a_crash_blames_nothing_that_came_before_it(tmp_path: Path) -> None:
    script = SERVERS + "put 5 a red\nget 5 a\nprintStore 1\nkillServer 0\nget 6 a\n"
    script = script.replace("put 5 a red", "breakConnection 0 1\nput 5 a red")
    assert why(tmp_path, script, "a:red\n", "time") == [
        ("Silence is right here, but nothing that was printed later shows that the program got so far.",),
        (),
    ]


@pytest.mark.parametrize(
    ("came", "difference"),
    [
        ("a: red", "U+0020 (space) instead of U+0072 (latin small letter r)"),
        ("a:r\u0435d", "U+0435 (cyrillic small letter ie) instead of U+0065 (latin small letter e)"),
        ("a:red\u200b", "U+200B (zero width space) instead of the end of the line"),
        ("a:\x1bred", "U+001B (a control character) instead of U+0072 (latin small letter r)"),
    ],
)
def test_differences_that_nobody_sees_are_named(tmp_path: Path, came: str, difference: str) -> None:
    assert why(tmp_path, STORES, f"a:red\nb:big\n{came}\n") == [(f"The first difference is {difference}.",)]
