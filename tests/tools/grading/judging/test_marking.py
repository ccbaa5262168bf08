"""Feedback that names the bug: unmatched lines, closest matches and excerpts."""

import cProfile
import re
from random import Random

import pytest
from support.cases import CORRECT, case, marked

from tools.grading.judging.marking import mark
from tools.grading.results.reporters import failure_details, to_dict
from tools.grading.results.scoring import CaseResult, SubmissionResult
from tools.grading.running.program import RunResult

CUT = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nbreakConnection 0 1\nput 5 x a\n"


@pytest.mark.parametrize("pattern", ["", r"(?P<key>\w):(?P<value>.*)"])
def test_unmatched_lines_are_shown(pattern: str) -> None:
    output = b"hello\n" + CORRECT.replace(b"c:ERR_KEY", b"not found")
    result = CaseResult(case(), 1, (marked(output, pattern=pattern),), 0)
    text = "\n".join(failure_details(result))
    assert "unmatched not found" in text and "(nothing)" not in text
    (difference,) = to_dict([SubmissionResult("ann", (result,))], [])["submissions"][0]["tests"][0]["differences"]
    assert (difference["came"], difference["unmatched"]) == ("(nothing)", ["not found"])


@pytest.mark.parametrize(
    ("questions", "output", "status", "is_closest_match"),
    [
        (b"get 5 x\nprintStore 1\nget 5 z", b"x:a\nx:a\nz:ERR_KEY\n", 0, False),
        (b"get 5 x\nget 5 z\nget 5 x", b"x:b\n", -11, False),
        (b"get 5 x\nget 5 x", b"x:a\n", 0, True),
        (b"printStore 0\nprintStore 0", b"x:a\n", 0, True),
        (b"get 5 x", b"x:b\nx:b\n", 0, True),
        (b"printStore 0", b"x = a\n", 0, True),
    ],
    ids=["one division", "crash", "missing answer", "two stores", "extra answer", "other format"],
)
def test_answer_is_quoted_only_if_there_is_one_division(
    questions: bytes, output: bytes, status: int, is_closest_match: bool
) -> None:
    test = case(CUT + questions)
    result = CaseResult(test, 1, (mark(test, RunResult(output, b"", "ended", status)),), 0)
    labels = {line.split()[0] for line in failure_details(result)} & {"got", "closest"}
    assert labels == {"closest" if is_closest_match else "got"}


def test_natural_division_wins_a_tie() -> None:
    """Replication takes only one hop, so each store lacks the keys from the far end of the chain."""
    script = [f"joinServer {server}\njoinClient {server + 5} {server}" for server in range(3)]
    script += ["breakConnection 0 2", "put 5 c 0", "put 6 b 1", "put 7 a 2", "stabilize"]
    script += [f"printStore {server}" for server in range(3)]
    stores = [["b:1", "c:0"], ["a:2", "b:1", "c:0"], ["a:2", "b:1"]]
    result = marked(printed(stores), script="\n".join(script).encode())
    assert [row.got.split() for row in result.differences] == [stores[0], stores[2]]


@pytest.mark.parametrize(("value", "hint"), [(b"old", True), (b"b", True), (b"null", False), (b" ERR_KEY", False)])
def test_value_from_nowhere_suggests_all_causes(value: bytes, hint: bool) -> None:
    result = marked(b"y:" + value, script=CUT + b"get 5 y\nput 5 y b", check="guarantees")
    feedback = str((result.notes, result.differences))
    assert [cause in feedback for cause in ("alter", "a server", "a data file")] == [hint] * 3


@pytest.mark.parametrize(
    ("order", "stores"),
    [
        ("sorted", ["v:c\nw:d\nx:b"] * 2),
        ("free", ["w:d\nv:c\nx:b"] * 2),
        ("sorted", ["w:d\nx:b", "v:c\nw:d\nx:b"]),
    ],
)
def test_wrong_stores_are_quoted_as_printed(order: str, stores: list[str]) -> None:
    script = CUT + b"put 5 w d\nput 6 v c\nput 6 x b\nprintStore 0\nprintStore 0"
    result = marked("\n".join(stores).encode(), script=script, order=order)
    assert [difference.got for difference in result.differences] == stores


def test_hint_about_the_machine_is_only_for_the_teacher() -> None:
    result = mark(case(check="guarantees"), RunResult(b"", b"denied", "ended", 1, hint="Set TMPDIR."))
    assert "Set TMPDIR." in result.notes and "TMPDIR" not in str(result.for_student().notes)


def stores_that_lose_keys(keys: int, writers: int, has_gossip: bool, lost: list[int]) -> tuple[bytes, list[list[str]]]:
    """Return a script that prints five stores before and after stabilize, and stores of which the last lose a key."""
    prints = [f"printStore {server}" for server in range(5)]
    script = [f"joinServer {server}\njoinClient {server + 5} {server}" for server in range(5)]
    script += [*(f"put {5 + key % writers} k{key:03} v{key}" for key in range(keys)), *prints, "stabilize", *prints]
    stores = [[key for key in range(keys) if has_gossip or key % writers == server] for server in range(5)]
    stores += [[key for key in range(keys) if key != one] for one in lost]
    return "\n".join(script).encode(), [[f"k{key:03}:v{key}" for key in store] for store in stores]


def printed(stores: list[list[str]]) -> bytes:
    return "".join(f"{line}\n" for store in stores for line in store).encode()


@pytest.mark.parametrize(
    ("check", "writers", "has_gossip", "is_sorted"),
    [
        ("guarantees", 5, False, True),
        ("guarantees", 5, False, False),
        ("guarantees", 1, True, True),
        ("outputs", 5, False, True),
        ("outputs", 5, True, True),
    ],
)
def test_feedback_names_the_lost_keys(check: str, writers: int, has_gossip: bool, is_sorted: bool) -> None:
    lost = [39, 0, 17, 1, 17] if check == "guarantees" else [9, 30, 17, 1, 17]
    script, stores = stores_that_lose_keys(40, writers, has_gossip, lost)
    if not is_sorted:
        stores = [Random(number).sample(store, len(store)) for number, store in enumerate(stores)]
    result = marked(printed(stores), script=script, check=check)
    if check == "guarantees":  # The stores can be divided in several ways, so none is quoted.
        ((key, server),) = re.findall(r"printed no k(\d+) for server (\d)", result.notes[0])
        assert int(key) == lost[int(server)] and not result.differences
        return
    differences = result.differences
    assert [wrong.got.split() for wrong in differences] == stores[5:]
    assert [re.findall(r"leave out k(\d+)", str(wrong.why)) for wrong in differences] == [[f"{key:03}"] for key in lost]


@pytest.mark.long
@pytest.mark.parametrize("check", ["outputs", "guarantees"])
def test_lost_keys_cost_little_more_than_none(check: str) -> None:
    def count_calls(lost: list[int]) -> int:
        script, stores = stores_that_lose_keys(200, 5, False, lost)
        test = case(script, check=check)
        with cProfile.Profile() as profile:
            mark(test, RunResult(printed(stores), b"", "ended"))
        return sum(entry.callcount for entry in profile.getstats())

    assert count_calls([90, 30, 170, 10, 17]) < 4 * count_calls([-1] * 5) < 4 * 500 * 1200


def test_excerpt_of_a_leak_has_the_break() -> None:
    script = CUT + b"put 5 y b\n" * 60 + b"get 6 x\nget 5 z"
    assert 5 in dict(marked(b"x:a\nz:ERR_KEY\n", script=script).excerpt)


@pytest.mark.parametrize(("output", "has_excerpt"), [(b"x:b\n", True), (b"x:a\n", False), (b"x:", False)])
def test_wrong_answer_before_a_crash_has_an_excerpt(output: bytes, has_excerpt: bool) -> None:
    test = case(CUT + b"get 5 x\n" + b"put 5 y b\n" * 60 + b"get 5 y")
    excerpt = dict(mark(test, RunResult(output, b"", "ended", -11)).excerpt)
    assert excerpt.keys() >= {6, 7} if has_excerpt else not excerpt


def test_excerpt_of_an_unclear_failure_has_the_lines_that_its_example_cites() -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 x a\nstabilize\n" + b"createConnection 0 1\n" * 60
    result = marked(b"x:a\n", script=script + b"printStore 0\nprintStore 1", check="guarantees")
    assert "One possible division" in result.notes[0] and {4, 5} <= dict(result.excerpt).keys()


@pytest.mark.parametrize(("cut_off", "notes"), [(True, 1), (False, 2)])
def test_last_line_is_noise_unless_it_was_cut_off(cut_off: bool, notes: int) -> None:
    assert len(mark(case(), RunResult(CORRECT + b"by", b"", "ended", -9, cut_off=cut_off)).notes) == notes


def test_answers_are_kept_only_for_a_diagram() -> None:
    assert not marked(CORRECT, "time", check="guarantees").answers
    assert [bool(marked(output).answers) for output in (CORRECT + b"bye", CORRECT[6:])] == [False, True]


@pytest.mark.parametrize(
    ("output", "ending", "status", "lines"),
    [
        (b"x:a\nz:ERR", "ended", -11, [8]),
        (b"x:a\nz:ERR\n", "ended", -11, []),
        (b"x:b\n", "time", 0, [7]),
    ],
)
def test_answer_that_a_kill_may_have_cut_short(output: bytes, ending: str, status: int, lines: list[int]) -> None:
    result = mark(case(CUT + b"printStore 0\nget 5 z"), RunResult(output, b"", ending, status, cut_off=not status))
    assert [row.line for row in result.differences if "may be incomplete" in str(row.why)] == lines


def test_extra_answer_is_quoted() -> None:
    assert marked(CORRECT + b"a:red").notes == ("Output line 7 ('a:red') counts as an extra answer.",)
