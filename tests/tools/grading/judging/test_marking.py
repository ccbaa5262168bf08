"""Feedback that names the bug: unmatched lines, leaks and divergence."""

import cProfile
import re
from random import Random

import pytest
from support.cases import CORRECT, case, marked
from support.faulty_programs import FaultyProgram, explained

from tools.grading.judging.marking import mark
from tools.grading.judging.settings import CONFLICTS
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


@pytest.mark.parametrize("questions", [b"printStore 1", b"get 6 x\nget 6 y"])
def test_leak_names_the_break(questions: bytes) -> None:
    (note,) = marked(b"x:a\ny:b\n", script=CUT + b"put 5 y b\n" + questions).notes
    assert note.endswith("crossed the link that was broken in line 5.")


@pytest.mark.parametrize("conflicts", CONFLICTS)
def test_divergence_names_both_lines(conflicts: str) -> None:
    script = CUT + b"put 6 x b\ncreateConnection 0 1\nstabilize\nprintStore 0\nprintStore 1"
    assert marked(b"x:a\nx:b\n", script=script, conflicts=conflicts).notes == (
        "The answers to lines 10 and 11 can't both be right. "
        "After the stabilize in line 9, server 0 had x = a in line 10, but server 1 had x = b in line 11.",
    )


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
    test = case(script, check=check)
    program = FaultyProgram({question.line: store for question, store in zip(test.questions, stores, strict=True)})
    differences = explained(test, program)[0].differences
    first = int(check == "guarantees" and has_gossip)  # Until the next store, another division is valid.
    lost = lost[first : first + 1] if check == "guarantees" else lost  # Only one violation is reported.
    assert [wrong.got.split() for wrong in differences] == stores[5 + first : 5 + first + len(lost)]
    assert [re.findall(r"k(\d+)", str(wrong.why)) for wrong in differences] == [[f"{key:03}"] for key in lost]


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
    script = script.replace(b"get 6 x", b"get 5 y\nget 6 x")
    assert dict(marked(b"y:ERR_DEP\nx:a\nz:ERR_KEY\n", script=script).excerpt).keys() & {67, 68} == {67}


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


@pytest.mark.parametrize(
    ("extra", "note"),
    [
        (b"a:red", "Output line 7 ('a:red') counts as an extra answer. It may repeat the answer to line 12 (get 5 a)."),
        (b"c:big", "Output line 7 ('c:big') counts as an extra answer."),
    ],
)
def test_extra_answer_is_quoted(extra: bytes, note: str) -> None:
    assert marked(CORRECT + extra).notes == (note,)
