"""Explanations of wrong answers."""

from dataclasses import replace
from pathlib import Path

import pytest
from support.cases import case as make_case

from tools.grading.judging.allowed import Allowed
from tools.grading.judging.marking import mark
from tools.grading.judging.suite import read_suite
from tools.grading.results.explain import explain, reference_timeline
from tools.grading.running.program import RunResult

SERVERS = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"

STORES = SERVERS + "put 5 b big\nput 5 a red\nstabilize\nbreakConnection 0 1\nput 5 a blue\nprintStore 1\nget 6 a\n"

PARTITIONED = (
    "Client 5 wrote a = red in line 6; it reached server 1 from server 0 during stabilize in line 7.",
    "Client 5 wrote a = blue in line 9, but that write had not reached server 1, which was cut off from the servers "
    "that had it.",
)
"""Why server 1 has a different colour than server 0."""

CONFLICT = '#: conflicts = "any, but everywhere the same"\n' + SERVERS
CONFLICT += "breakConnection 0 1\nput 5 k a\nput 6 k c\ncreateConnection 0 1\nstabilize\nget 5 k\nget 6 k\nget 5 k\n"


def why(folder: Path, script: str, output: str, ending: str = "ended") -> list[tuple[str, ...]]:
    """Return the explanation of each difference."""
    (folder / "script.txt").write_text(script)
    (case,) = read_suite(folder).cases
    return [difference.why for difference in mark(explain(case), RunResult(output.encode(), b"", ending)).differences]


@pytest.mark.long
def test_value_names_its_writer(tmp_path: Path) -> None:
    (reasons,) = why(tmp_path, STORES, "a:red\nb:big\na:blue\n")
    assert reasons == (
        "Server 1 had red, written by client 5 in line 6.",
        "This is a stale read: the last acknowledged put to a was blue (by client 5 in line 9).",
        "Server 0 had that put. A network partition separated server 1 from that server.",
    )


@pytest.mark.long
def test_only_differing_keys_are_explained(tmp_path: Path) -> None:
    assert why(tmp_path, STORES, "a:blue\nb:big\na:red\n") == [PARTITIONED]
    assert why(tmp_path, STORES, "b:big\na:red\na:red\n") == [
        ("These lines are correct, but a store must be sorted by key.",)
    ]


@pytest.mark.long
def test_reasons_of_an_expected_output(tmp_path: Path) -> None:
    """It fixes the answers that gossip could change. Daadkvs itself doesn't print its last two."""
    script = SERVERS + "joinServer 2\nprintStore 0\nput 5 a red\nprintStore 1\nget 6 a\nbreakConnection 0 2\n"
    script += "breakConnection 1 2\nprintStore 2\nstabilize\nprintStore 0\ncreateConnection 1 2\nstabilize\n"
    script += "put 6 a blue\nprintStore 1\nget 6 a\n"
    (tmp_path / "script.txt").write_text(script)
    (case,) = read_suite(tmp_path).cases
    lines = [None, None, b"a:ERR_KEY", None, b"a:red", b"a:red", b"a:red"]
    reasons = explain(replace(case, allowed=Allowed(tuple({b"a": ({line: 0},)} for line in lines)))).reasons
    missing = "Client 5 wrote a = red in line 7, but that write had not reached server "
    assert [why[b"a"][:1] for why in reasons.values()] == [
        (),
        (missing + "1: stabilize had not run since.",),
        ("Server 1 had no value for the key: ERR_KEY.",),
        (missing + "2, which was cut off from the servers that had it.",),
        ("Client 5 wrote a = red in line 7; server 0 accepted it.",),
        (),
        (),
    ]
    assert len(reasons[14][b"a"]) == 1


def test_guarantees_need_no_reasons() -> None:
    assert not explain(make_case(check="guarantees")).reasons


def test_wrong_err_dep(tmp_path: Path) -> None:
    (reasons,) = why(tmp_path, STORES, "a:red\nb:big\na:ERR_DEP\n")
    assert reasons[0] == "ERR_DEP requires that the client has written or read a newer value than its servers have."


@pytest.mark.long
def test_free_conflicts_do_not_cite_the_last_put(tmp_path: Path) -> None:
    reasons = why(tmp_path, CONFLICT, "k:a\nk:c\nk:a\n")
    assert reasons == [("This value of k is possible, but it contradicts other answers for that key.",)]


@pytest.mark.long
def test_answers_before_a_hang_are_not_blamed(tmp_path: Path) -> None:
    script = SERVERS + "put 5 a red\nget 5 a\nprintStore 1\nkillServer 0\nget 6 a\n"
    script = script.replace("put 5 a red", "breakConnection 0 1\nput 5 a red")
    assert why(tmp_path, script, "a:red\n", "time") == [
        ("The store is empty here, but no later output shows that the program got this far.",),
        (),
    ]


@pytest.mark.long
@pytest.mark.parametrize(
    ("got", "difference"),
    [
        ("a: red", "U+0020 (space) instead of U+0072 (latin small letter r)"),
        ("a:r\u0435d", "U+0435 (cyrillic small letter ie) instead of U+0065 (latin small letter e)"),
        ("a:red\u200b", "U+200B (zero width space) instead of the end of the line"),
        ("a:\x1bred", "U+001B (a control character) instead of U+0072 (latin small letter r)"),
    ],
)
def test_invisible_differences_are_named(tmp_path: Path, got: str, difference: str) -> None:
    assert why(tmp_path, STORES, f"a:red\nb:big\n{got}\n") == [(f"The first difference is {difference}.",)]


@pytest.mark.long
def test_keys_that_look_alike(tmp_path: Path) -> None:
    first, second = (f"{'k' * 200}{end}" for end in "ab")
    script = f"{SERVERS}put 5 {first} v\nput 5 {second} v\nprintStore 0\n"
    ((reason,),) = why(tmp_path, script, f"{first}:v\n")
    assert "in line 6" in reason


@pytest.mark.long
def test_run_that_fails_in_a_valid_line_explains_nothing() -> None:
    """Daadkvs gets a script in which the client doesn't start, as on a machine without free descriptors."""
    case = make_case(b"joinServer 0\njoinClient 5 0\nget 5 a")
    failing = replace(case, script=(b"joinServer 0", b"joinClient 5 1", b"get 5 a"))
    assert reference_timeline(failing) is None and not explain(failing).reasons


@pytest.mark.long
def test_intended_error_keeps_the_explanations() -> None:
    assert explain(make_case(b"joinServer 0\nkillServer 3\njoinClient 5 0\nput 5 a b\nget 5 a", errors=True)).reasons[5]


@pytest.mark.long
def test_reason_cites_no_read_that_the_program_did_not_make() -> None:
    script = SERVERS + "breakConnection 0 1\njoinClient 7 0\nput 5 a b\nget 7 a\n"
    case = explain(make_case(f"{script}createConnection 7 1\nbreakConnection 7 0\nget 7 a".encode()))
    for first, is_cited in ((b"a:b", True), (b"a:ERR_KEY", False), (b"hello\na:b", False)):
        last = mark(case, RunResult(first + b"\na:ERR_KEY\n", b"", "ended")).differences[-1]
        assert (last.line, "read a = b in line 8" in str(last.why)) == (11, is_cited)
