"""Explanations of wrong answers."""

from dataclasses import replace
from pathlib import Path

import pytest
from support.cases import case as make_case

from tools.grading.judging.allowed import Allowed
from tools.grading.judging.marking import Difference, mark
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
    return [difference.why for difference in differences(folder, script, output, ending)]


def differences(folder: Path, script: str, output: str, ending: str = "ended") -> tuple[Difference, ...]:
    (folder / "script.txt").write_text(script)
    (case,) = read_suite(folder).cases
    return mark(explain(case), RunResult(output.encode(), b"", ending)).differences


@pytest.mark.long
def test_wrong_and_expected_answers_are_explained_apart(tmp_path: Path) -> None:
    (leak,) = differences(tmp_path, STORES, "a:red\nb:big\na:blue\n")
    assert leak.why[0].startswith("A correct store can't print a:blue here: a = blue was put in line 9, when client 5")
    assert "no link between servers has led from there to server 1 since (line 8)" in leak.why[0]
    assert leak.reasons == ("Client 6 asked server 1, which had red.", *PARTITIONED)


@pytest.mark.long
def test_only_differing_keys_are_explained(tmp_path: Path) -> None:
    assert [one.reasons for one in differences(tmp_path, STORES, "a:blue\nb:big\na:red\n")] == [PARTITIONED]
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
        ("Client 6 asked server 1, which had no value for a.",),
        (missing + "2, which was cut off from the servers that had it.",),
        ("Client 5 wrote a = red in line 7; server 0 accepted it.",),
        (),
        (),
    ]
    assert len(reasons[14][b"a"]) == 1


def test_guarantees_need_no_reasons() -> None:
    assert not explain(make_case(check="guarantees")).reasons


@pytest.mark.parametrize(
    ("script", "output", "rule"),
    [
        (
            "put 5 k a, put 6 k b, stabilize, get 5 k",
            "k:a",
            "that value was put in line 5, and the later put in line 6",
        ),
        ("put 5 k a, put 5 j b, get 6 j, get 6 k", "j:b\nk:ERR_DEP", "ERR_DEP requires that the client has written"),
    ],
)
def test_answer_that_only_daadkvs_rules_out(script: str, output: str, rule: str) -> None:
    test = make_case((SERVERS + script.replace(", ", "\n")).encode())
    (difference,) = mark(test, RunResult(output.encode(), b"", "ended")).differences
    assert f" here: {rule}" in difference.why[0]


def test_repeated_key_in_a_store() -> None:
    test = make_case(b"joinServer 0\njoinClient 5 0\nput 5 a b\nput 5 c d\nput 5 c e\nprintStore 0")
    (difference,) = mark(test, RunResult(b"a:b\nc:d\nc:e\n", b"", "ended")).differences
    assert difference.why == ("A store must print only one line for each key.",)


@pytest.mark.long
def test_free_conflicts_do_not_cite_the_last_put(tmp_path: Path) -> None:
    reasons = why(tmp_path, CONFLICT, "k:a\nk:c\nk:a\n")
    assert reasons == [("This value of k is possible, but it contradicts other answers for that key.",)]


@pytest.mark.long
def test_answers_before_a_hang_are_not_blamed(tmp_path: Path) -> None:
    script = SERVERS + "put 5 a red\nget 5 a\nprintStore 1\nkillServer 0\nget 6 a\n"
    script = script.replace("put 5 a red", "breakConnection 0 1\nput 5 a red")
    assert why(tmp_path, script, "a:red\n", "time") == [
        ("A correct store is empty here, but no later output shows that the program got this far.",),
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
    (difference,) = differences(tmp_path, script, f"{first}:v\n")
    assert "in line 6" in difference.why[0] and "in line 6" in difference.reasons[0]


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
def test_read_of_the_correct_run_is_not_attributed_to_the_program() -> None:
    script = SERVERS + "breakConnection 0 1\njoinClient 7 0\nput 5 a b\nget 7 a\n"
    case = explain(make_case(f"{script}createConnection 7 1\nbreakConnection 7 0\nget 7 a".encode()))
    last = mark(case, RunResult(b"a:ERR_KEY\na:ERR_KEY\n", b"", "ended")).differences[-1]
    assert "read a = b in line 8" in last.reasons[0] and "line 8" not in str(last.why)
